//! `elect-leaders`. The controller reports which partitions changed; a broker confirms it by a
//! higher leader epoch.

use super::prelude::*;
use chaos_kafka::admin;

static KEYS: Table = arguments(
    "`elect-leaders`",
    "elect-leaders",
    "Triggers a partition leader election.",
    &[
        TOPIC,
        key(
            "partition",
            Kind::PartitionOrAll,
            Default("all"),
            "partition = 0",
            "Partition for which to elect a leader.",
        ),
        key(
            "election",
            Kind::Choice {
                words: &["preferred", "unclean"],
            },
            Default("preferred"),
            "election = \"preferred\"",
            "`preferred` elects the first replica if it is in sync. `unclean` elects any live \
             replica of a leaderless partition and can lose records.",
        ),
        key(
            "unchanged",
            Kind::Choice {
                words: &["fail", "continue"],
            },
            Default("fail"),
            "unchanged = \"continue\"",
            "What the run does if no partition needs an election.",
        ),
    ],
    &[],
);

const FOOTPRINT: Footprint = Footprint::OWN.needs(&[(ApiKey::ElectLeaders, 1)]);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::AdminChange,
    FOOTPRINT,
    read,
    "elect-leaders = { topic = \"orders\", election = \"preferred\" }",
);

/// A partition, and its leader's epoch before an election.
type Before = (PartitionIndex, Option<LeaderEpoch>);

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let election = arguments.choice("election");
    let may_change_nothing = arguments.choice("unchanged") == Some("continue");
    let (topic, partition) = targets::partitions(arguments, plan_state)?;
    let election = if election? == "unclean" {
        Election::Unclean
    } else {
        Election::Preferred
    };
    Some(Operation {
        may_change_nothing,
        ..operation(&topic, partition, election)
    })
}

pub(crate) fn operation(
    topic: &TopicName,
    partition: Option<PartitionIndex>,
    election: Election,
) -> Operation {
    let call = Call::new(perform, (topic.clone(), partition, election));
    let operation = Operation::admin(
        KIND.kind(),
        text::partitions(topic, partition),
        format!(": {}", election.name()),
        call,
    );
    operation
        .about(Subject::of_topic(topic, TopicChange::Partitions))
        .details(format!("({})", election.name()))
}

async fn perform(
    step: Attempt,
    (topic, partition, election): (TopicName, Option<PartitionIndex>, Election),
) -> Confirmed {
    let before = step
        .inject(elect(&step.injector, &topic, partition, election))
        .await?;
    step.confirm(|| {
        step.poller
            .poll_topic(&topic, |view| check_elected(&topic, &before, view))
    })
    .await
}

/// Elects leaders of one partition of a topic, or of all.
async fn elect(
    injector: &Injector,
    name: &TopicName,
    partition: Option<PartitionIndex>,
    election: Election,
) -> Result<Vec<Before>, Outcome> {
    let (topic, _) = injector.topic(name).await?;
    let mut before: Vec<Before> = topic
        .partitions
        .iter()
        .map(|view| (view.partition, view.leader_epoch))
        .collect();
    if let Some(wanted) = partition {
        before.retain(|(partition, _)| *partition == wanted);
        // This broker may not show the partition yet, so let the controller decide whether it
        // exists.
        if before.is_empty() {
            before.push((wanted, None));
        }
    }
    let partitions: Vec<PartitionIndex> = before.iter().map(|(partition, _)| *partition).collect();
    let (kind, state) = match election {
        Election::Preferred => (admin::Election::Preferred, "has its preferred leader"),
        Election::Unclean => (admin::Election::Unclean, "has a leader"),
    };
    let elected = injector
        .admin
        .elect_leaders(kind, name, &partitions)
        .await?;
    if elected.is_empty() {
        return Err(Outcome::NoOp(format!(
            "every selected partition already {state}"
        )));
    }
    Ok(before
        .into_iter()
        .filter(|(partition, _)| elected.contains(partition))
        .collect())
}

fn check_elected(name: &TopicName, before: &[Before], view: &ClusterView) -> Result<(), String> {
    let topic = view
        .topic(name)
        .ok_or_else(|| format!("does not show topic {name}"))?;
    for (partition, epoch) in before {
        let shown = topic
            .partition(*partition)
            .filter(|shown| shown.leader.is_some())
            .ok_or_else(|| format!("shows no leader for {name}/{partition}"))?;
        // Without leader epochs, the only evidence of an election is that the preferred replica
        // leads.
        let is_elected = match (epoch, shown.leader_epoch) {
            (Some(before), Some(now)) => now > *before,
            _ => shown.leader == shown.replicas.first().copied(),
        };
        if !is_elected {
            return Err(format!(
                "does not show the election result for {name}/{partition}"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::inject::tests::partition;

    #[test]
    fn a_higher_leader_epoch_confirms_an_election() {
        let rows = [
            (Some(3), partition(0, &[1, 2], Some(1), 4), ""),
            (Some(3), partition(0, &[1, 2], Some(2), 5), ""),
            (
                Some(3),
                partition(0, &[1, 2], Some(2), 3),
                "does not show the election result for orders/0",
            ),
            (
                Some(3),
                partition(0, &[1, 2], None, 4),
                "shows no leader for orders/0",
            ),
            (
                Some(3),
                partition(1, &[1, 2], Some(1), 4),
                "shows no leader for orders/0",
            ),
            (None, partition(0, &[1, 2], Some(1), -1), ""),
            (
                None,
                partition(0, &[1, 2], Some(2), -1),
                "does not show the election result for orders/0",
            ),
        ];
        for (before, shown, why) in rows {
            let view = ClusterView {
                topics: vec![TopicView::orders(vec![shown])],
                ..ClusterView::default()
            };
            let before = [(PartitionIndex(0), before.map(LeaderEpoch))];
            assert_eq!(
                check_elected(&"orders".into(), &before, &view)
                    .err()
                    .unwrap_or_default(),
                why
            );
        }
    }
}
