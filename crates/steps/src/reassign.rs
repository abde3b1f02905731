//! `reassign`. A move is complete when every broker shows the wanted replicas and the controller
//! lists no reassignment in progress.

use super::{node, prelude::*};
use chaos_config::grammar::raw::OneOrEach;
use chaos_kafka::admin::{PartitionView, Replicas};

static KEYS: Table = arguments(
    "`reassign`",
    "reassign",
    "Moves partitions of a topic to other brokers.",
    &[
        TOPIC,
        key(
            "partition",
            PARTITION,
            Optional,
            "partition = 0",
            "Partition to move. Default: all partitions.",
        ),
        key(
            "to",
            Kind::Replicas,
            Optional,
            "to = [[2, 1], [1, 2]]",
            "Replicas of each partition, preferred leader first. With `partition`, a single list.",
        ),
        key(
            "brokers",
            Kind::Brokers,
            Optional,
            "brokers = [1, 2, 4]",
            "Brokers to assign round-robin, keeping the replication factor.",
        ),
        key(
            "within",
            Kind::Duration,
            Default("60s"),
            "within = \"60s\"",
            "The step fails if the reassignment takes longer than this.",
        ),
        key(
            "throttle",
            BYTE_RATE_OR_NONE,
            Default("none"),
            "throttle = \"10 MB/s\"",
            "Replication throttle of each broker.",
        ),
    ],
    &[
        OneOf {
            keys: &["to", "brokers"],
            required: true,
        },
        OneOf {
            keys: &["partition", "brokers"],
            required: false,
        },
    ],
);

const FOOTPRINT: Footprint = Footprint::of(Change::MovedReplicas).needs(&[
    (ApiKey::AlterPartitionReassignments, 0),
    (ApiKey::ListPartitionReassignments, 0),
]);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::AdminChange,
    FOOTPRINT,
    read,
    "reassign = { topic = \"orders\", partition = 0, to = [2, 1] }",
)
.about("Moves partitions to other brokers.");

const MOVE: Duration = Duration::from_secs(3);

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let within = arguments.duration("within");
    let throttle = arguments.byte_rate_or_none("throttle");
    let topic = arguments.text("topic")?;
    let partitions = plan_state.topic(&topic)?;
    let to = if arguments.has("to") {
        to_replicas(arguments, &topic, partitions, plan_state)
    } else {
        over_brokers(arguments, &topic, plan_state)
    };
    let topic = TopicName::from(topic.value);
    let to = to?;
    let within = within?;
    let unthrottled = operation(&topic, &to, within);
    let Some(rate) = throttle? else {
        return Some(unthrottled);
    };
    let limit = format!("at {}/s", chaos_common::digits::bytes(rate));
    let summary = format!("{} {limit}", unthrottled.summary);
    let work = Work::Call(Call::new(perform, (topic, to, within, Some(rate))));
    Some(
        Operation {
            summary,
            work,
            ..unthrottled
        }
        .details(limit)
        .needs(Capability::Throttle),
    )
}

fn to_replicas(
    arguments: &Fields<'_>,
    topic: &At<&str>,
    partitions: Option<u32>,
    plan_state: &PlanState<'_>,
) -> Option<Reassignment> {
    let partition = arguments.integer("partition").map(|value| At {
        value,
        span: arguments.span_of("partition"),
    });
    match (arguments.one_or_each("to")?, partition) {
        (OneOrEach::One(row), Some(partition)) => {
            let partition = targets::existing(&partition, topic, partitions, plan_state);
            let replicas = topics::replicas(&row, plan_state);
            Some(Reassignment::One(partition?, replicas?))
        }
        (OneOrEach::One(row), None) => {
            let message = "a single replica list requires `partition`";
            plan_state.reject(
                row.span,
                message,
                "add `partition = 0`, or give one list per partition, as in `to = [[2, 1], [1, \
                 2]]`",
            )
        }
        (OneOrEach::Each(_), Some(_)) => {
            let message = "`to` must be a single replica list when `partition` is set";
            plan_state.reject(
                arguments.span_of("to"),
                message,
                "use `to = [2, 1]`, or remove `partition`",
            )
        }
        (OneOrEach::Each(rows), None) => {
            if let Some(partitions) =
                partitions.filter(|partitions| rows.len() != *partitions as usize)
            {
                let message = format!(
                    "topic `{}` has {partitions} partitions at this step, but `to` lists {}",
                    topic.value,
                    rows.len()
                );
                plan_state.error(
                    arguments.span_of("to"),
                    message,
                    "give one list per partition, or select a single partition with `partition`",
                );
            }
            let rows: Vec<Option<Vec<BrokerId>>> = rows
                .iter()
                .map(|row| topics::replicas(row, plan_state))
                .collect();
            rows.into_iter()
                .collect::<Option<Vec<_>>>()
                .map(Reassignment::Each)
        }
    }
}

fn over_brokers(
    arguments: &Fields<'_>,
    topic: &At<&str>,
    plan_state: &PlanState<'_>,
) -> Option<Reassignment> {
    let listed = arguments.ids_or_all("brokers");
    let brokers = listed
        .map(|ids| node::listed_brokers(&ids, arguments, plan_state))
        .unwrap_or_default();
    if let Some(replicas) = plan_state
        .topics
        .replicas_of(topic.value)
        .filter(|replicas| !brokers.is_empty() && *replicas > brokers.len())
    {
        let message = format!(
            "topic `{}` has replication factor {replicas}, but `brokers` lists only {}",
            topic.value,
            brokers.len()
        );
        plan_state.error(
            arguments.span_of("brokers"),
            message,
            "list more brokers, or change the replication factor with `to`",
        );
    }
    Some(Reassignment::Over(brokers))
}

pub(crate) fn operation(topic: &TopicName, to: &Reassignment, within: Duration) -> Operation {
    let target = text::partitions(
        topic,
        if let Reassignment::One(partition, _) = to {
            Some(*partition)
        } else {
            None
        },
    );
    let call = Call::new(perform, (topic.clone(), to.clone(), within, None));
    let operation = Operation::admin(
        KIND.kind(),
        target,
        format!(": {to} within {}", show_duration(within)),
        call,
    );
    operation
        .about(Subject::of_topic(topic, TopicChange::Partitions))
        .details(format!("({to})"))
        .takes(StepDuration::background(MOVE, within))
}

async fn perform(
    mut step: Attempt,
    (topic, to, within, throttle): (TopicName, Reassignment, Duration, Option<u64>),
) -> Confirmed {
    step.confirm_within = within;
    let work = async {
        let moving = step.inject(reassign(&step.injector, &topic, &to)).await?;
        step.confirm(|| poll_reassignment(&step.poller, &topic, &moving))
            .await
    };
    if let Some(rate) = throttle {
        super::throttle::during(&step, &topic, rate, work).await
    } else {
        work.await
    }
}

async fn reassign(
    injector: &Injector,
    name: &TopicName,
    to: &Reassignment,
) -> Result<Vec<Replicas>, Outcome> {
    let moving = injector.poll_until_some(|| async {
        let (topic, brokers) = injector.topic(name).await?;
        let mut moving = wanted(to, &topic, &brokers).map_err(Outcome::Failed)?;
        moving.retain(|wanted| {
            topic
                .partitions
                .iter()
                .any(|view| is_elsewhere(view, wanted))
        });
        Ok(Some(moving).filter(|moving| !moving.is_empty()))
    });
    let moving = moving.await?.ok_or_else(|| {
        Outcome::NoOp("every selected partition already has the requested replicas".to_owned())
    })?;
    injector.admin.reassign(name, &moving).await?;
    Ok(moving)
}

fn is_elsewhere(view: &PartitionView, (partition, replicas): &Replicas) -> bool {
    view.partition == *partition && view.replicas != *replicas
}

fn wanted(
    to: &Reassignment,
    topic: &TopicView,
    brokers: &[BrokerId],
) -> Result<Vec<Replicas>, String> {
    let count = topic.partitions.len();
    match to {
        Reassignment::One(partition, replicas) if topic.partition(*partition).is_some() => {
            Ok(vec![(*partition, replicas.clone())])
        }
        Reassignment::One(partition, _) => {
            Err(format!("topic {} has no partition {partition}", topic.name))
        }
        Reassignment::Each(rows) if rows.len() == count => Ok(topic
            .partitions
            .iter()
            .zip(rows)
            .map(|(view, replicas)| (view.partition, replicas.clone()))
            .collect()),
        Reassignment::Each(rows) => Err(format!(
            "topic {} has {count} partitions, but the step assigns {}",
            topic.name,
            rows.len()
        )),
        Reassignment::Over(listed) => {
            let over = if listed.is_empty() { brokers } else { listed };
            let spread = topic.partitions.iter().enumerate().map(|(turn, view)| {
                let needed = view.replicas.len();
                if needed > over.len() {
                    return Err(format!(
                        "{}/{} has {needed} replicas, which exceeds the number of brokers",
                        topic.name, view.partition
                    ));
                }
                // Each partition starts at the next broker, which also spreads the leaders.
                Ok((
                    view.partition,
                    over.iter()
                        .cycle()
                        .skip(turn % over.len().max(1))
                        .take(needed)
                        .copied()
                        .collect(),
                ))
            });
            spread.collect()
        }
    }
}

async fn poll_reassignment(
    poller: &Poller,
    topic: &TopicName,
    moving: &[Replicas],
) -> PollResult<String> {
    let detail = match poller
        .poll_topic(topic, |view| check_replicas(topic, moving, view))
        .await
    {
        PollResult::Met(detail) => detail,
        other => return other,
    };
    let partitions: Vec<PartitionIndex> = moving.iter().map(|(partition, _)| *partition).collect();
    let brokers = poller.running_brokers().await.unwrap_or_default();
    let mut why = "no broker is running".to_owned();
    // In ZooKeeper mode, only the controller responds without an error.
    for (_, broker) in brokers {
        match poller.probe.reassigning(broker, topic, &partitions).await {
            Ok(ongoing) if ongoing.is_empty() => return PollResult::Met(detail),
            Ok(ongoing) => {
                return PollResult::NotYet(format!(
                    "the controller is still reassigning {} partitions of {topic}",
                    ongoing.len()
                ));
            }
            Err(error) => why = error.to_string(),
        }
    }
    PollResult::NotYet(why)
}

fn check_replicas(name: &TopicName, moving: &[Replicas], view: &ClusterView) -> Result<(), String> {
    let topic = view
        .topic(name)
        .ok_or_else(|| format!("does not show topic {name}"))?;
    for (partition, replicas) in moving {
        let shown = topic
            .partition(*partition)
            .map(|shown| &shown.replicas[..])
            .unwrap_or_default();
        if shown != replicas {
            return Err(format!(
                "shows {name}/{partition} on [{}] instead of [{}]",
                text::nodes(shown),
                text::nodes(replicas)
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::inject::tests::{ids, partition};

    #[test]
    fn partitions_are_spread_with_as_many_replicas_as_before() {
        let topic = TopicView::orders(vec![
            partition(0, &[1, 2], Some(1), 0),
            partition(1, &[2, 1], Some(2), 0),
            partition(2, &[3], Some(3), 0),
        ]);
        let at = |to| {
            let rows = wanted(&to, &topic, &ids(&[1, 2, 3, 4]))?;
            Ok::<_, String>(
                rows.into_iter()
                    .map(|(_, row)| row.iter().map(|id| id.0).collect::<Vec<_>>())
                    .collect::<Vec<_>>(),
            )
        };
        assert_eq!(
            at(Reassignment::Over(ids(&[3, 4]))),
            Ok(vec![vec![3, 4], vec![4, 3], vec![3]])
        );
        assert_eq!(
            at(Reassignment::Over(vec![])),
            Ok(vec![vec![1, 2], vec![2, 3], vec![3]])
        );
        assert_eq!(
            at(Reassignment::One(PartitionIndex(1), ids(&[4]))),
            Ok(vec![vec![4]])
        );
        for (to, why) in [
            (
                Reassignment::Over(ids(&[3])),
                "orders/0 has 2 replicas, which exceeds the number of brokers",
            ),
            (
                Reassignment::One(PartitionIndex(3), ids(&[4])),
                "topic orders has no partition 3",
            ),
            (
                Reassignment::Each(vec![ids(&[1])]),
                "topic orders has 3 partitions, but the step assigns 1",
            ),
        ] {
            assert_eq!(at(to), Err(why.to_owned()));
        }
    }

    #[test]
    fn a_reassignment_is_complete_when_the_replicas_match_in_order() {
        let moving = [(PartitionIndex(0), ids(&[2, 1]))];
        for (replicas, why) in [
            (&[2, 1][..], ""),
            (&[1, 2], "shows orders/0 on [1, 2] instead of [2, 1]"),
            (&[2, 1, 3], "shows orders/0 on [2, 1, 3] instead of [2, 1]"),
        ] {
            let view = ClusterView {
                topics: vec![TopicView::orders(vec![partition(0, replicas, Some(1), 0)])],
                ..ClusterView::default()
            };
            assert_eq!(
                check_replicas(&"orders".into(), &moving, &view)
                    .err()
                    .unwrap_or_default(),
                why
            );
        }
    }
}
