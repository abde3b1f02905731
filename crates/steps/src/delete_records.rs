//! `delete-records`: Kafka's DeleteRecords, confirmed by the log start offsets that the leaders
//! report.

use std::collections::HashMap;

use futures_util::future::try_join;
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use kafka_protocol::protocol::StrBytes;

use super::prelude::*;
use chaos_kafka::admin::{End, InEpoch};

const OFFSET: Kind = Kind::Integer {
    min: 1,
    max: i64::MAX as u64,
};
const BEFORE: Key = key(
    "before",
    OFFSET,
    Optional,
    "before = 100",
    "First offset to keep. Default: the high watermark.",
);
const WHICH: Key = key(
    "partition",
    Kind::PartitionOrAll,
    Default("all"),
    "partition = 0",
    "Partition to delete records from.",
);
static KEYS: Table = arguments(
    "`delete-records`",
    "delete-records",
    "Deletes a topic's oldest records.",
    &[TOPIC, WHICH, BEFORE],
    &[],
);
const FOOTPRINT: Footprint = Footprint::OWN.needs(&[(ApiKey::DeleteRecords, 0), TOPIC_IDS]);

pub static KIND: Definition = define(
    &KEYS,
    Effect::AdminChange,
    FOOTPRINT,
    read,
    "delete-records = { topic = \"orders\" }",
);

/// Retries outlast a leader election, and a dead follower that is not fenced yet.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// How long a leader waits for its followers; below the admin client's timeout.
const TIMEOUT_MS: i32 = 4_000;

type Offsets = BTreeMap<TopicPartition, i64>;

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let before = arguments.integer("before").map(u64::cast_signed);
    let (topic, partition) = targets::partitions(arguments, plan_state)?;
    let bound = before.map_or("before the high watermark".to_owned(), |offset| {
        format!("before offset {offset}")
    });
    let call = Call::new(perform, (topic.clone(), partition, before));
    let operation = Operation::admin(
        KIND.kind(),
        text::partitions(&topic, partition),
        format!(": {bound}"),
        call,
    );
    Some(
        operation
            .about(Subject::of_topic(&topic, TopicChange::Partitions))
            .details(format!("({bound})")),
    )
}

async fn perform(
    step: Attempt,
    (topic, partition, before): (TopicName, Option<PartitionIndex>, Option<i64>),
) -> Confirmed {
    step.request();
    let list = |end| offsets(&step, &topic, partition, end);
    let both = || try_join(list(End::Start), list(End::HighWatermark)).map(PollResult::from);
    let (_, (starts, ends)) = step
        .poller
        .until(RETRY_BACKOFF, RETRY_TIMEOUT, both)
        .await
        .map_err(Outcome::Failed)?;
    let wanted = new_starts(&starts, ends, before)?;
    let id =
        step.injector.topic(&topic).await?.0.id.ok_or_else(|| {
            Outcome::Failed(format!("the brokers report no id for topic {topic}"))
        })?;
    // Recorded before the request, which may take effect even if it fails.
    for (partition, offset) in &wanted {
        step.injector
            .ledger
            .record_deletion(id, partition.partition, *offset);
    }
    let attempt = || delete(&step, &topic, partition, &wanted).unwrap_or_else(PollResult::NotYet);
    step.inject(
        step.poller
            .until(RETRY_BACKOFF, RETRY_TIMEOUT, attempt)
            .map_err(Outcome::Failed),
    )
    .await?;
    let count: i64 = wanted
        .iter()
        .map(|(partition, offset)| offset - starts[partition])
        .sum();
    let check = async |now: Offsets| match wanted
        .iter()
        .find(|(partition, offset)| now.get(partition) < Some(offset))
    {
        Some((partition, offset)) => PollResult::NotYet(format!(
            "the log start offset of {partition} is still below {offset}"
        )),
        None => PollResult::Met(format!(
            "log start offsets advanced by {count} in {} of {} partitions",
            wanted.len(),
            starts.len()
        )),
    };
    step.confirm(|| PollResult::after(list(End::Start), check))
        .await
}

/// The new log start offset of each partition that has records to delete.
fn new_starts(starts: &Offsets, ends: Offsets, before: Option<i64>) -> Result<Offsets, Outcome> {
    let mut wanted = Offsets::new();
    for (partition, end) in ends {
        let offset = before.unwrap_or(end);
        if offset > end {
            return Err(Outcome::Failed(format!(
                "offset {offset} is above the high watermark of {partition} ({end}); nothing was \
                 deleted"
            )));
        }
        if starts.get(&partition).is_some_and(|start| *start < offset) {
            wanted.insert(partition, offset);
        }
    }
    if wanted.is_empty() {
        Err(Outcome::NoOp("there are no records to delete".to_owned()))
    } else {
        Ok(wanted)
    }
}

/// The selected partitions, by the listener of their leader.
async fn leaders(
    step: &Attempt,
    topic: &TopicName,
    only: Option<PartitionIndex>,
) -> Result<HashMap<HostPort, Vec<InEpoch>>, String> {
    let (view, _) = step
        .injector
        .topic(topic)
        .await
        .map_err(|outcome| outcome.reason().to_owned())?;
    let mut leaders: HashMap<_, Vec<_>> = HashMap::new();
    for shown in view
        .partitions
        .iter()
        .filter(|shown| only.is_none_or(|only| only == shown.partition))
    {
        let partition = TopicPartition {
            topic: topic.clone(),
            partition: shown.partition,
        };
        let leader = step
            .cluster()
            .nodes()
            .iter()
            .find(|node| Some(node.id) == shown.leader);
        let listener = leader
            .and_then(|node| node.client_listener.clone())
            .ok_or_else(|| format!("{partition} has no leader"))?;
        leaders
            .entry(listener)
            .or_default()
            .push((partition, shown.leader_epoch));
    }
    if leaders.is_empty() {
        Err(format!("{} does not exist", text::partitions(topic, only)))
    } else {
        Ok(leaders)
    }
}

async fn offsets(
    step: &Attempt,
    topic: &TopicName,
    only: Option<PartitionIndex>,
    end: End,
) -> Result<Offsets, String> {
    let mut offsets = Offsets::new();
    for (leader, partitions) in leaders(step, topic, only).await? {
        offsets.extend(
            step.poller
                .probe
                .ends_of(&leader, end, &partitions)
                .await
                .map_err(|error| error.to_string())?,
        );
        if let Some((partition, _)) = partitions
            .iter()
            .find(|(partition, _)| !offsets.contains_key(partition))
        {
            return Err(format!("the leader of {partition} reports no offset"));
        }
    }
    Ok(offsets)
}

/// Sends one request to each leader. The offsets are explicit, so a retry deletes nothing more.
async fn delete(
    step: &Attempt,
    topic: &TopicName,
    only: Option<PartitionIndex>,
    wanted: &Offsets,
) -> Result<PollResult<()>, String> {
    for (leader, partitions) in leaders(step, topic, only).await? {
        let partitions = partitions.iter().filter_map(|(partition, _)| {
            Some(
                DeleteRecordsPartition::default()
                    .with_partition_index(partition.partition.0)
                    .with_offset(*wanted.get(partition)?),
            )
        });
        let entry = DeleteRecordsTopic::default()
            .with_name(StrBytes::from(topic.to_string()).into())
            .with_partitions(partitions.collect());
        let request = DeleteRecordsRequest::default()
            .with_topics(vec![entry])
            .with_timeout_ms(TIMEOUT_MS);
        let response = step
            .injector
            .admin
            .send(&leader, &request)
            .await
            .map_err(|error| error.to_string())?;
        let mut results = response.topics.iter().flat_map(|topic| &topic.partitions);
        if let Some((index, code)) = results.find_map(|result| {
            Some((
                result.partition_index,
                ErrorCode::from_wire(result.error_code)?,
            ))
        }) {
            let why = format!("DeleteRecords failed for {topic}/{index}: {code}");
            return Ok(if code.is_retriable() {
                PollResult::NotYet(why)
            } else {
                PollResult::Never(why)
            });
        }
    }
    Ok(PollResult::Met(()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_existing_records_are_deleted() {
        let offsets = |ends: &[i64]| {
            (0..)
                .zip(ends)
                .map(|(index, offset)| (chaos_common::ids::orders(index), *offset))
                .collect::<Offsets>()
        };
        let wanted = |before| new_starts(&offsets(&[2, 5]), offsets(&[9, 7]), before);
        assert_eq!(wanted(None), Ok(offsets(&[9, 7])));
        assert_eq!(wanted(Some(5)), Ok(offsets(&[5])));
        assert!(matches!(wanted(Some(2)), Err(Outcome::NoOp(_))));
        assert_eq!(
            wanted(Some(8)),
            Err(Outcome::Failed(
                "offset 8 is above the high watermark of orders/1 (7); nothing was deleted".into()
            ))
        );
    }
}
