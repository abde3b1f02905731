//! `poison` and `resend`: records that a step writes, confirmed by the leader's acknowledgement.

use super::prelude::*;
use chaos_kafka::admin::{LedPartition, MarkedBatches, NO_TOPIC_ID};

const KINDS: Kind = Kind::Choice {
    words: &["malformed", "empty", "tombstone", "oversized"],
};
static POISON_KEYS: Table = arguments(
    "`poison`",
    "poison",
    "Writes one record that an application cannot process. Flows expect no output for it.",
    &[
        TOPIC,
        key(
            "partition",
            Kind::PartitionOrAll,
            Default("all"),
            "partition = 0",
            "Partition to write to; `all` writes one record to each.",
        ),
        key(
            "kind",
            KINDS,
            Default("malformed"),
            "kind = \"empty\"",
            "`malformed` is neither JSON, UTF-8 nor Avro. `oversized` is valid JSON.",
        ),
        key(
            "size",
            Kind::Size {
                min: 16,
                max: 64 << 20,
            },
            Default("900 KiB"),
            "size = \"5 MiB\"",
            "Size of an `oversized` value.",
        ),
        key(
            "value",
            Kind::Text {
                what: "a string",
                pattern: "",
            },
            Optional,
            "value = '{\"amount\":-1}'",
            "The value, instead of `kind`.",
        ),
    ],
    &[OneOf {
        keys: &["kind", "value"],
        required: false,
    }],
);
pub(super) static POISON: Definition = define(
    &POISON_KEYS,
    Effect::AdminChange,
    Footprint::OWN,
    read_poison,
    "poison = { topic = \"orders\" }",
);

static RESEND_KEYS: Table = arguments(
    "`resend`",
    "resend",
    "Writes the latest records of a topic again, as an upstream retry would. Records of \
     transactions are left out.",
    &[
        TOPIC,
        key(
            "partition",
            Kind::PartitionOrAll,
            Default("all"),
            "partition = 0",
            "Partition whose records are sent again.",
        ),
        key(
            "records",
            Kind::Integer {
                min: 1,
                max: 10_000,
            },
            Default("10"),
            "records = 10",
            "Number of records of each partition.",
        ),
    ],
    &[],
);
pub(super) static RESEND: Definition = define(
    &RESEND_KEYS,
    Effect::AdminChange,
    Footprint::OWN,
    read_resend,
    "resend = { topic = \"orders\" }",
);

const MALFORMED: &[u8] = b"{\"poison\":\xff";

/// Retries outlast a leader election.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

#[derive(Clone, Debug)]
enum Records {
    /// `None` is a tombstone.
    Poison(Option<Vec<u8>>),
    Oversized(usize),
    Latest(i64),
}

fn read_poison(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let kind = arguments.choice("kind");
    let size = arguments.size("size");
    let value = arguments.text("value");
    if arguments.has("size") && kind != Some("oversized") {
        plan_state.error(
            arguments.key_span("size"),
            "`size` requires `kind = \"oversized\"`",
            "remove it",
        );
    }
    let (topic, partition) = targets::partitions(arguments, plan_state)?;
    let (records, what) = match (value, kind?) {
        (Some(value), _) => (
            Records::Poison(Some(value.value.into())),
            "custom".to_owned(),
        ),
        (None, "oversized") => (Records::Oversized(size? as usize), show_size(size?)),
        (None, kind @ "empty") => (Records::Poison(Some(Vec::new())), kind.to_owned()),
        (None, kind @ "tombstone") => (Records::Poison(None), kind.to_owned()),
        (None, kind) => (Records::Poison(Some(MALFORMED.into())), kind.to_owned()),
    };
    Some(operation(&POISON, &topic, partition, records, &what))
}

fn read_resend(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let records = arguments.integer("records");
    let (topic, partition) = targets::partitions(arguments, plan_state)?;
    Some(operation(
        &RESEND,
        &topic,
        partition,
        Records::Latest(records?.cast_signed()),
        &format!("the last {}", records?),
    ))
}

fn operation(
    kind: &Definition,
    topic: &TopicName,
    partition: Option<PartitionIndex>,
    records: Records,
    what: &str,
) -> Operation {
    let call = Call::new(perform, (topic.clone(), partition, records));
    let operation = Operation::admin(
        kind.kind(),
        text::partitions(topic, partition),
        format!(": {what}"),
        call,
    );
    operation
        .about(Subject::of_topic(topic, TopicChange::Partitions))
        .details(format!("({what})"))
}

async fn perform(
    step: Attempt,
    (topic, only, records): (TopicName, Option<PartitionIndex>, Records),
) -> Confirmed {
    step.request();
    let view = step.injector.topic(&topic).await?.0;
    let partitions = view
        .partitions
        .iter()
        .map(|view| view.partition)
        .filter(|index| only.is_none_or(|only| only == *index));
    let mut count = 0;
    let mut positions = Vec::new();
    for partition in Vec::from_iter(partitions.map(|partition| TopicPartition {
        topic: topic.clone(),
        partition,
    })) {
        let batches = batches(&step, &partition, &records).await?;
        count += batches.records;
        for batch in batches.finish() {
            // After these errors, the leader has certainly not written the batch.
            let may_retry = |error: &AdminError| {
                matches!(
                    error.code(),
                    Some(ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::NOT_ENOUGH_REPLICAS)
                )
            };
            let offset = on_leader(&step, &partition, may_retry, |led| {
                let admin = &step.injector.admin;
                let batch = &batch;
                async move { admin.produce(&led, batch).await }
            });
            positions.push(format!("{partition}@{}", offset.await?));
        }
    }
    if count == 0 {
        return Err(Outcome::NoOp(
            "there are no records to send again".to_owned(),
        ));
    }
    step.acknowledge(step.injector.clock.now()).await;
    let evidence = format!(
        "{} acknowledged, from {}",
        chaos_common::digits::counted(count as usize, "record"),
        positions[0]
    );
    step.confirm(|| async { PollResult::Met(evidence.clone()) })
        .await
}

async fn batches(
    step: &Attempt,
    partition: &TopicPartition,
    records: &Records,
) -> Result<MarkedBatches, Outcome> {
    let admin = &step.injector.admin;
    match records {
        Records::Poison(value) => Ok(admin.poison(value.as_deref())),
        Records::Oversized(bytes) => Ok(admin.poison(Some(
            format!("{{\"poison\":\"{}\"}}", "x".repeat(bytes - 13)).as_bytes(),
        ))),
        Records::Latest(count) => {
            on_leader(
                step,
                partition,
                |_| true,
                |led| async move { admin.copies(&led, *count).await },
            )
            .await
        }
    }
}

/// Sends a request to the partition's current leader.
async fn on_leader<T, F: Future<Output = Result<T, AdminError>>>(
    step: &Attempt,
    partition: &TopicPartition,
    may_retry: fn(&AdminError) -> bool,
    request: impl Fn(LedPartition) -> F,
) -> Result<T, Outcome> {
    let attempt = || async {
        let Some(led) = leader(step, partition).await else {
            return PollResult::NotYet(format!("{partition} has no leader"));
        };
        match request(led).await {
            Ok(done) => PollResult::Met(done),
            Err(error) if may_retry(&error) => PollResult::NotYet(format!("{partition}: {error}")),
            Err(error) => PollResult::Never(format!("{partition}: {error}")),
        }
    };
    Ok(step
        .poller
        .until(RETRY_BACKOFF, RETRY_TIMEOUT, attempt)
        .await
        .map_err(Outcome::Failed)?
        .1)
}

async fn leader(step: &Attempt, partition: &TopicPartition) -> Option<LedPartition> {
    let view = step.injector.topic(&partition.topic).await.ok()?.0;
    let id = view.partition(partition.partition)?.leader?;
    let leader = step
        .cluster()
        .nodes()
        .iter()
        .find(|node| node.id == id)?
        .client_listener
        .clone()?;
    Some(LedPartition {
        partition: partition.clone(),
        topic_id: view.id.unwrap_or(NO_TOPIC_ID),
        leader,
    })
}
