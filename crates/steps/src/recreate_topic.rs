//! `recreate-topic`: deletes a topic and creates one with the same name and a new id.

use super::prelude::*;
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::{ConfigResource, ConfigValue, NewTopic, Placement};

static KEYS: Table = arguments(
    "`recreate-topic`",
    "recreate-topic",
    "Deletes a topic and recreates it with the same name. Omitted settings keep their values.",
    &[
        TOPIC,
        key(
            "partitions",
            PARTITIONS,
            Optional,
            "partitions = 3",
            "Partition count.",
        ),
        key(
            "replication",
            REPLICATION,
            Optional,
            "replication = 3",
            "Replication factor.",
        ),
        key(
            "assignment",
            ASSIGNMENT,
            Optional,
            "assignment = [[2, 1], [1, 2]]",
            "Replicas of each partition, preferred leader first.",
        ),
        key(
            "config",
            Kind::Config { producer: false },
            Optional,
            "config = { \"min.insync.replicas\" = 2 }",
            "Replaces all topic properties.",
        ),
    ],
    &[OneOf {
        keys: &["replication", "assignment"],
        required: false,
    }],
);

const FOOTPRINT: Footprint =
    Footprint::of(Change::NewReplicas).needs(&[(ApiKey::DescribeConfigs, 1), TOPIC_IDS]);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::AdminChange,
    FOOTPRINT,
    read,
    "recreate-topic = { topic = \"orders\" }",
)
.about("Deletes a topic and recreates it with a new topic ID.");

/// The error returned while the old topic is still being deleted.
const EXISTS: ErrorCode = ErrorCode::TOPIC_ALREADY_EXISTS;
/// Timeout for that deletion.
const DELETION_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval between attempts to create the new topic.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let topic = arguments.text("topic")?;
    let before = plan_state.topic(&topic)?;
    let shape = topics::reshape(arguments, plan_state)?;
    let partitions = shape.partitions.or(before);
    let replicas = shape
        .replication
        .as_ref()
        .map(Replication::count)
        .or_else(|| plan_state.topics.replicas_of(topic.value));
    plan_state.topics.create(topic.value, partitions);
    plan_state.topics.set_replicas(topic.value, replicas);
    Some(operation(&topic.value.into(), &shape))
}

pub(crate) fn operation(topic: &TopicName, shape: &Reshape) -> Operation {
    let call = Call::new(perform, (topic.clone(), shape.clone()));
    let mut kind = KIND.kind();
    // With its own `config`, the step does not read the old topic's.
    if shape.config.is_some() {
        kind.footprint = kind.footprint.needs(&[TOPIC_IDS]);
    }
    let operation =
        Operation::admin(kind, topic, format!(": {shape}"), call).details(format!("({shape})"));
    Operation {
        partitions: shape.partitions,
        ..operation
    }
    .about(Subject::of_topic(topic, TopicChange::Recreate))
}

/// Confirmed when all running brokers show the same new topic id.
async fn perform(step: Attempt, (name, shape): (TopicName, Reshape)) -> Confirmed {
    let (deleted_ids, new) = step.inject(step.injector.recreate(&name, &shape)).await?;
    let (partitions, _) = new.placement.counts();
    let check = || async {
        let mut first = None;
        let result = step
            .poller
            .poll_topic(&name, |view| {
                check_recreated(&name, &deleted_ids, partitions, &mut first, view)
            })
            .await;
        match (result, first) {
            (PollResult::Met(result), Some(now)) => {
                PollResult::Met(format!("{}, {result}", ids(&deleted_ids, now)))
            }
            (result, _) => result,
        }
    };
    step.with_unapplied(step.confirm(check).await, &new).await
}

impl Injector {
    /// Deletes and recreates a topic, and returns once the controller has accepted the new one.
    async fn recreate(
        &self,
        name: &TopicName,
        shape: &Reshape,
    ) -> Result<(Vec<TopicId>, NewTopic), Outcome> {
        let (before, _) = self.topic(name).await?;
        let config = match &shape.config {
            Some(config) => config.clone(),
            None => self.config_overrides(name).await?,
        };
        let new = NewTopic {
            name: name.clone(),
            placement: placement(&before, shape),
            config,
        };
        let deleted = self.admin.delete_topic(name).await?.or(before.id);
        let deleted_ids = self.record_deleted(name, deleted);
        self.create_with_retries(&new).await?;
        Ok((deleted_ids, new))
    }

    /// The topic's config overrides, once all responding brokers agree on them. A broker that lags
    /// behind could bring back a removed override.
    async fn config_overrides(
        &self,
        name: &TopicName,
    ) -> Result<BTreeMap<String, String>, Outcome> {
        let resource = ConfigResource::Topic(name.clone());
        let agreed = self.poll_until_some(|| async {
            let brokers = self.running_brokers().await?;
            let responses = join_all(
                brokers
                    .iter()
                    .map(|(_, listener)| self.admin.configs_of(listener, &resource, None)),
            )
            .await;
            let mut reported: Vec<BTreeMap<String, String>> =
                responses.into_iter().flatten().map(overrides).collect();
            reported.dedup();
            Ok(reported.pop().filter(|_| reported.is_empty()))
        });
        let why = || {
            format!(
                "the brokers disagree on the configuration of topic {name}, or none responds; \
                 wait until they agree, or set `config`"
            )
        };
        agreed.await?.ok_or_else(|| Outcome::Failed(why()))
    }

    async fn create_with_retries(&self, new: &NewTopic) -> Result<(), Outcome> {
        let deadline = self.clock.now() + DELETION_TIMEOUT;
        loop {
            match self.admin.create_topics(std::slice::from_ref(new)).await {
                Ok(()) => return Ok(()),
                Err(error) if error.code() == Some(EXISTS) && self.clock.now() < deadline => {
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
                Err(error) => {
                    return Err(Outcome::Failed(format!(
                        "the topic was deleted but could not be recreated: {error}"
                    )));
                }
            }
        }
    }
}

fn overrides(configs: BTreeMap<String, ConfigValue>) -> BTreeMap<String, String> {
    configs
        .into_iter()
        .filter(|(_, config)| config.is_own)
        .filter_map(|(key, config)| Some((key, config.value?)))
        .collect_tree()
}

/// The new topic's replica placement: the same as before, unless `shape` changes it.
fn placement(before: &TopicView, shape: &Reshape) -> Placement {
    let count = u32::try_from(before.partitions.len()).unwrap_or(u32::MAX);
    let replicas = before
        .partitions
        .iter()
        .map(|partition| partition.replicas.len())
        .min()
        .unwrap_or(1);
    let factor = u16::try_from(replicas).unwrap_or(u16::MAX);
    match (&shape.replication, shape.partitions) {
        (Some(Replication::Assignment(rows)), _) => Placement::Assigned(rows.clone()),
        (Some(Replication::Factor(factor)), partitions) => Placement::Counted {
            partitions: partitions.unwrap_or(count),
            replication_factor: *factor,
        },
        (None, Some(partitions)) if partitions != count => Placement::Counted {
            partitions,
            replication_factor: factor,
        },
        (None, _) => Placement::Preferred(
            before
                .partitions
                .iter()
                .map(|partition| partition.replicas.clone())
                .collect(),
        ),
    }
}

fn ids(deleted_ids: &[TopicId], now: TopicId) -> String {
    deleted_ids.last().map_or_else(
        || format!("topic id {}", now.0),
        |before| format!("topic id {} -> {}", before.0, now.0),
    )
}

/// Checks that a broker shows the topic with a new ID, and with the same ID as the `first` broker
/// queried.
fn check_recreated(
    name: &TopicName,
    deleted_ids: &[TopicId],
    partitions: u32,
    first: &mut Option<TopicId>,
    view: &ClusterView,
) -> Result<(), String> {
    let topic = view
        .topic(name)
        .ok_or_else(|| format!("does not show topic {name}"))?;
    let now = topic
        .id
        .ok_or_else(|| format!("does not report the ID of topic {name}"))?;
    if deleted_ids.contains(&now) {
        return Err(format!(
            "still shows topic {name} with the old ID {}",
            now.0
        ));
    }
    if *first.get_or_insert(now) != now {
        return Err(format!(
            "disagrees with other brokers on the ID of topic {name}: {}",
            now.0
        ));
    }
    let led = topic
        .partitions
        .iter()
        .filter(|partition| partition.leader.is_some())
        .count();
    // More partitions are acceptable: a later step may have added some.
    if led < partitions as usize || led < topic.partitions.len() {
        return Err(format!(
            "shows leaders for only {led} of {partitions} partitions of {name}"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::inject::tests::partition;

    fn orders(id: u128, replicas: &[&[i32]]) -> TopicView {
        let partitions = (0..)
            .zip(replicas)
            .map(|(index, replicas)| partition(index, replicas, replicas.first().copied(), -1))
            .collect();
        let id = (id > 0).then(|| TopicId(uuid::Uuid::from_u128(id)));
        TopicView {
            name: "orders".into(),
            id,
            is_internal: false,
            error: None,
            partitions,
        }
    }

    #[test]
    fn omitted_settings_keep_their_values() {
        let before = orders(1, &[&[1, 2], &[2, 1]]);
        let rows = |rows: &[&[i32]]| {
            rows.iter()
                .map(|row| row.iter().copied().map(BrokerId).collect())
                .collect::<Vec<Vec<_>>>()
        };
        let counted = |partitions, replication_factor| Placement::Counted {
            partitions,
            replication_factor,
        };
        let cases = [
            (
                Reshape::default(),
                Placement::Preferred(rows(&[&[1, 2], &[2, 1]])),
            ),
            (
                Reshape {
                    partitions: Some(2),
                    ..Reshape::default()
                },
                Placement::Preferred(rows(&[&[1, 2], &[2, 1]])),
            ),
            (
                Reshape {
                    partitions: Some(1),
                    ..Reshape::default()
                },
                counted(1, 2),
            ),
            (
                Reshape {
                    replication: Some(Replication::Factor(3)),
                    ..Reshape::default()
                },
                counted(2, 3),
            ),
            (
                Reshape {
                    replication: Some(Replication::Assignment(rows(&[&[3]]))),
                    ..Reshape::default()
                },
                Placement::Assigned(rows(&[&[3]])),
            ),
        ];
        for (shape, expected) in cases {
            assert_eq!(placement(&before, &shape), expected, "{shape:?}");
        }
    }

    #[test]
    fn a_recreated_topic_has_the_same_new_id_on_every_broker() {
        let deleted_ids = [1, 9].map(|id| TopicId(uuid::Uuid::from_u128(id)));
        let mut first = None;
        let mut is_recreated = |topic: TopicView| {
            let view = ClusterView {
                topics: vec![topic],
                ..ClusterView::default()
            };
            check_recreated(&"orders".into(), &deleted_ids, 2, &mut first, &view).is_ok()
        };
        let two: &[&[i32]] = &[&[1], &[2]];
        assert!(!is_recreated(orders(1, two)), "an old one");
        assert!(!is_recreated(orders(9, two)), "the old one");
        assert!(!is_recreated(orders(0, two)), "unknown");
        assert!(is_recreated(orders(2, two)));
        assert!(
            !is_recreated(orders(3, two)),
            "not the same as the broker before"
        );
        assert!(!is_recreated(orders(2, &[&[1]])), "a partition is missing");
        assert!(
            !is_recreated(orders(2, &[&[1], &[]])),
            "a partition has no leader"
        );
        assert!(is_recreated(orders(2, &[&[1], &[2], &[3]])));
    }
}
