//! Creates the plan's topics, and waits until every broker knows them before the first record is
//! due.
//!
//! A successful CreateTopics response comes only from the controller. A broker that lags behind
//! still responds with "unknown topic", which would look like an unplanned fault. A broker also
//! lists a topic before it has created its replicas. Up to Kafka 4.4, a leader that rejects a
//! partition's first batch for that reason and then accepts the second never accepts the first
//! (KAFKA-15591). So each leader is also queried for its end offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;

use super::RunError;
use super::error::TopicsError;
use chaos_cluster::existing::Survey;
use chaos_cluster::{ClusterError, Node, RunId};
use chaos_common::digits::listed;
use chaos_common::ids::{BrokerId, HostPort, PartitionIndex, TopicName, TopicPartition};
use chaos_common::ordering::{CollectTree, Tree};
use chaos_kafka::admin::{
    Admin, AdminError, ClusterView, Election, End, NewTopic, Placement, rejects_placement,
};
use chaos_kafka::wire::error::ErrorCode;
use chaos_model::TopicSpec;
use chaos_plan::{Scenario, canary};
use chaos_recording::steps::{Subject, TopicChange};
use chaos_recording::unapplied::Unapplied;
use chaos_steps::fault::operation;
use chaos_steps::fault::operation::TimedStep;
use chaos_steps::new_topic;

const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(60);

/// A broker creates or deletes its logs one after the other.
const TIMEOUT_PER_PARTITION: Duration = Duration::from_millis(20);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How the new topics of an existing cluster differ from what was asked for.
#[derive(Debug, Default)]
pub(super) struct Created {
    pub(super) unapplied: Vec<Unapplied>,
    pub(super) warnings: Vec<String>,
}

/// Creates the plan's topics and waits until every broker shows them with leaders and full ISRs,
/// and the leaders serve them. `survey` is that of an existing cluster.
///
/// # Errors
/// If Kafka rejects a topic, or the brokers do not agree in time.
pub(super) async fn create(
    admin: &Admin,
    nodes: &[Node],
    plan: &Scenario,
    survey: Option<&Survey>,
) -> Result<Created, RunError> {
    if plan.topics.is_empty() {
        return Ok(Created::default());
    }
    let new = new_topics(plan, survey);
    let listeners = listeners(nodes);
    if let Err(error) = admin.create_topics(&new).await {
        let replication_factor =
            canary_factor(plan, rejection(admin, &new, listeners.len(), error).await)?;
        let placement = Placement::Counted {
            partitions: plan.topics[0].partitions,
            replication_factor,
        };
        admin
            .create_topics(&[NewTopic {
                placement,
                ..new[0].clone()
            }])
            .await
            .map_err(TopicsError::from)?;
    }
    let absent = survey.map(Survey::absent_brokers).unwrap_or_default();
    until_served(admin, &listeners, &plan.topics, &absent).await?;
    let Some(survey) = survey else {
        return Ok(Created::default());
    };

    let names = Vec::from_iter(new.iter().map(|topic| topic.name.clone()));
    let view = admin
        .metadata(Some(&names))
        .await
        .map_err(TopicsError::from)?;
    let partitions = || view.topics.iter().flat_map(|topic| &topic.partitions);
    // Such a broker would copy the whole load when it returns, and nothing watches its disk.
    let used = Vec::from_iter(
        absent
            .into_iter()
            .filter(|broker| partitions().any(|partition| partition.replicas.contains(broker))),
    );
    if !used.is_empty() {
        let consequence = "the plan's topics cannot be used: the controller placed replicas \
                           there, and follows no assignment";
        return Err(survey.refused_without(&used, consequence).into());
    }
    let mut warnings = Vec::new();
    let mut idle = survey.broker_ids();
    idle.retain(|broker| partitions().all(|partition| partition.leader != Some(*broker)));
    if plan.watch.is_some() && !idle.is_empty() && partitions().count() >= survey.brokers.len() {
        let noun = if idle.len() == 1 { "broker" } else { "brokers" };
        warnings.push(format!(
            "the watch writes nothing to {noun} {}, because the cluster chose other leaders",
            listed(&idle)
        ));
    }
    Ok(Created {
        unapplied: chaos_steps::unapplied(admin, &view, &new).await,
        warnings,
    })
}

/// Where the plan leaves the placement open, a watch needs a leader on every broker. And to use
/// every rack, the controller would also choose a broker that is fenced.
fn new_topics(plan: &Scenario, survey: Option<&Survey>) -> Vec<NewTopic> {
    let mut topics: Vec<NewTopic> = plan.topics.iter().map(new_topic).collect();
    let Some(survey) = survey.filter(|survey| plan.watch.is_some() || survey.has_absent_brokers())
    else {
        return topics;
    };
    let mut placed = 0;
    for topic in &mut topics {
        if let Placement::Counted {
            partitions,
            replication_factor,
        } = topic.placement
        {
            topic.placement =
                Placement::spread(&survey.brokers, placed, partitions, replication_factor);
            placed += partitions as usize;
        }
    }
    topics
}

async fn until_served(
    admin: &Admin,
    listeners: &[(BrokerId, &HostPort)],
    topics: &[TopicSpec],
    absent: &[BrokerId],
) -> Result<(), RunError> {
    let names = Vec::from_iter(topics.iter().map(|topic| topic.name.clone()));
    let partitions = topics
        .iter()
        .map(|topic| topic.partitions)
        .fold(0, u32::saturating_add);
    until_none(partitions, async || {
        match in_views(admin, listeners, &names, |view| {
            missing(topics, view, absent)
        })
        .await
        {
            None => unserved(admin, listeners, topics).await,
            missing => missing,
        }
    })
    .await
}

/// Asks the controller whether it would create the plan's topics, and those of its steps. Returns
/// warnings.
pub(super) async fn validate(
    admin: &Admin,
    plan: &Scenario,
    survey: &Survey,
    run: &RunId,
) -> Result<Vec<String>, RunError> {
    let mut topics = new_topics(plan, Some(survey));
    topics.extend(
        operation::flatten(&plan.steps)
            .into_iter()
            .filter_map(|step| step.operation.new_topic.as_ref())
            .map(new_topic),
    );
    let mut rejects_assignments = false;
    for topic in &topics {
        if let Placement::Preferred(replicas) = &topic.placement
            && survey.has_absent_brokers()
            && !rejects_assignments
        {
            let assigned = NewTopic {
                placement: Placement::Assigned(replicas.clone()),
                ..topic.clone()
            };
            match survey
                .validated
                .validate(admin, run.as_str(), &assigned)
                .await
            {
                Ok(()) => continue,
                Err(error) if error.code().is_some_and(rejects_placement) => {
                    rejects_assignments = true;
                }
                Err(error) => return Err(TopicsError::from(error).into()),
            }
        }
        if let Err(error) = survey.validated.validate(admin, run.as_str(), topic).await {
            canary_factor(
                plan,
                rejection(
                    admin,
                    std::slice::from_ref(topic),
                    survey.brokers.len(),
                    error,
                )
                .await,
            )?;
        }
    }
    if !rejects_assignments {
        return Ok(Vec::new());
    }
    let absent = listed(&survey.absent_brokers());
    Ok(vec![format!(
        "the cluster accepts no assignment, and the run is refused if the controller places a \
         replica on broker {absent}"
    )])
}

/// Finds out whether the replicas of the first rejected topic are to blame.
async fn rejection(
    admin: &Admin,
    topics: &[NewTopic],
    brokers: usize,
    source: AdminError,
) -> TopicsError {
    let mut accepted_factor = None;
    let mut is_assigned = false;
    if let AdminError::Topics { failed } = &source
        && let Some(failure) = failed
            .iter()
            .find(|failure| rejects_placement(failure.code))
        && let Some(topic) = topics.iter().find(|topic| topic.name == failure.topic)
    {
        accepted_factor = admin.accepted_replication(topic, brokers).await;
        is_assigned = matches!(topic.placement, Placement::Assigned(_));
    }
    TopicsError {
        source,
        accepted_factor,
        is_assigned,
    }
}

/// The user cannot change the plan of `chaos watch`, so its topic takes the replication factor that
/// the cluster accepts.
fn canary_factor(plan: &Scenario, rejection: TopicsError) -> Result<u16, TopicsError> {
    match rejection.accepted_factor {
        Some(factor) if canary::is_its_plan(plan) => Ok(factor),
        _ => Err(rejection),
    }
}

/// Rejects a plan whose `existing-topics` do not exist, before a producer can make the brokers
/// create them.
pub(super) async fn require_existing(admin: &Admin, plan: &Scenario) -> Result<(), RunError> {
    if plan.existing_topics.is_empty() {
        return Ok(());
    }
    let names = Vec::from_iter(plan.existing_topics.iter().cloned());
    let view = admin
        .metadata(Some(&names))
        .await
        .map_err(TopicsError::from)?;
    let Some(name) = names
        .iter()
        .find(|name| view.topic(name).is_none_or(|topic| topic.error.is_some()))
    else {
        return Ok(());
    };
    let reason = format!(
        "the cluster has no topic `{name}` that this client may describe; check its name and the \
         ACLs"
    );
    Err(ClusterError::misuse(reason).into())
}

/// Deletes what an earlier run on a kept cluster left under the names that this plan will use.
///
/// # Errors
/// A topic could not be deleted, or a broker still shows it.
pub(super) async fn delete_leftovers(
    admin: &Admin,
    nodes: &[Node],
    plan: &Scenario,
) -> Result<(), RunError> {
    let mut names: Vec<TopicName> = plan.topics.iter().map(|topic| topic.name.clone()).collect();
    names.extend(created_by(&plan.steps));
    // Brokers auto-create the topics that producers request, if the plan allows it.
    names.extend(
        plan.producers
            .iter()
            .flat_map(|group| &group.topics)
            .cloned(),
    );
    names.sort();
    names.dedup();
    let view = admin.metadata(None).await.map_err(TopicsError::from)?;
    names.retain(|name| view.topic(name).is_some());
    delete(admin, nodes, &names).await
}

/// Deletes every topic with this prefix that is not one of Kafka's own.
///
/// # Errors
/// As [`delete_leftovers`].
pub(super) async fn delete_all(
    admin: &Admin,
    nodes: &[Node],
    prefix: &str,
) -> Result<(), RunError> {
    let view = admin.metadata(None).await.map_err(TopicsError::from)?;
    let run_topics = view
        .topics
        .into_iter()
        .filter(|topic| !topic.is_internal && topic.name.as_str().starts_with(prefix));
    delete(
        admin,
        nodes,
        &Vec::from_iter(run_topics.map(|topic| topic.name)),
    )
    .await
}

async fn delete(admin: &Admin, nodes: &[Node], names: &[TopicName]) -> Result<(), RunError> {
    if names.is_empty() {
        return Ok(());
    }
    admin
        .delete_topics(names)
        .await
        .map_err(TopicsError::from)?;
    let left = |view: &ClusterView| {
        let left = view.topics.iter().find(|topic| topic.error.is_none())?;
        Some(format!("{} still exists", left.name))
    };
    let listeners = listeners(nodes);
    until_none(names.len() as u32, async || {
        in_views(admin, &listeners, names, left).await
    })
    .await
}

fn created_by(steps: &[TimedStep]) -> Vec<TopicName> {
    let created = |step: &TimedStep| match &step.operation.subject {
        Subject::Topic {
            name,
            change: TopicChange::Create,
        } => Some(name.clone()),
        _ => None,
    };
    operation::flatten(steps)
        .into_iter()
        .filter_map(created)
        .collect()
}

/// The client listeners of the brokers that the cluster starts with.
pub(super) fn listeners(nodes: &[Node]) -> Vec<(BrokerId, &HostPort)> {
    nodes
        .iter()
        .filter(|node| !node.joins_later)
        .filter_map(|node| Some((node.id, node.client_listener.as_ref()?)))
        .collect()
}

/// Gives the internal topics their preferred leaders. Otherwise a fault of an earlier run would
/// have moved the coordinators, and the same fault would meet none in this run.
pub(super) async fn restore_coordinators(admin: &Admin, nodes: &[Node]) -> Result<(), RunError> {
    let view = admin.metadata(None).await.map_err(TopicsError::from)?;
    let listeners = listeners(nodes);
    for topic in view.topics.iter().filter(|topic| topic.is_internal) {
        let name = &topic.name;
        let partitions = Vec::from_iter(topic.partitions.iter().map(|view| view.partition));
        let moved = |view: &ClusterView| {
            let mut partitions = view.topics.iter().flat_map(|topic| &topic.partitions);
            let moved = partitions.find(|view| view.leader.as_ref() != view.replicas.first())?;
            Some(format!(
                "{name}/{} does not have its preferred leader",
                moved.partition
            ))
        };
        until_none(partitions.len() as u32, async || {
            let problem = in_views(admin, &listeners, std::slice::from_ref(name), moved).await?;
            match admin
                .elect_leaders(Election::Preferred, name, &partitions)
                .await
            {
                Ok(_) => Some(problem),
                Err(error) => Some(format!("{problem}: {error}")),
            }
        })
        .await?;
    }
    Ok(())
}

/// Deletes the groups of an earlier run. A coordinator can miss the deletion of a topic, and a
/// consumer would then resume the new topic at an offset of the old one. A group that still lists
/// the member of a killed process cannot be deleted, and stays.
pub(super) async fn delete_groups(admin: &Admin, nodes: &[Node]) -> Result<(), RunError> {
    for (_, listener) in listeners(nodes) {
        until_none(0, async || {
            let groups = match admin.groups_of(listener).await {
                Ok(groups) => groups,
                Err(error) => return Some(error.to_string()),
            };
            for group in groups {
                if let Err(error) = admin.delete_group(listener, &group).await
                    && error.code() != Some(ErrorCode::NON_EMPTY_GROUP)
                {
                    return Some(format!("the group {group} was not deleted: {error}"));
                }
            }
            None
        })
        .await?;
    }
    Ok(())
}

/// Polls until `problem` returns `None`.
async fn until_none(
    partitions: u32,
    problem: impl AsyncFn() -> Option<String>,
) -> Result<(), RunError> {
    let within = PROPAGATION_TIMEOUT + TIMEOUT_PER_PARTITION * partitions;
    let mut last = "no broker has responded".to_owned();
    let polls = async {
        while let Some(problem) = problem().await {
            last = problem;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(within, polls)
        .await
        .map_err(|_| RunError::TopicsNotAgreed {
            within,
            problem: last,
        })
}

/// Requests metadata from each broker separately, and returns the first problem.
async fn in_views(
    admin: &Admin,
    listeners: &[(BrokerId, &HostPort)],
    names: &[TopicName],
    problem: impl Fn(&ClusterView) -> Option<String>,
) -> Option<String> {
    let responses = join_all(
        listeners
            .iter()
            .map(|(_, listener)| admin.metadata_of(listener, Some(names))),
    )
    .await;
    listeners
        .iter()
        .zip(responses)
        .find_map(|((broker, _), response)| match response {
            Ok(view) => problem(&view).map(|what| format!("broker {broker}: {what}")),
            Err(error) => Some(format!("broker {broker}: {error}")),
        })
}

/// Describes what one broker's view of the topics lacks. The `absent` brokers will not join an ISR.
fn missing(topics: &[TopicSpec], view: &ClusterView, absent: &[BrokerId]) -> Option<String> {
    let known = BTreeMap::of(
        view.topics
            .iter()
            .filter(|topic| topic.error.is_none())
            .map(|topic| (&topic.name, topic)),
    );
    topics.iter().find_map(|spec| {
        let Some(topic) = known.get(&spec.name) else {
            return Some(format!("{} is unknown", spec.name));
        };
        if topic.partitions.len() < spec.partitions as usize {
            return Some(format!(
                "{} has {} of {} partitions",
                spec.name,
                topic.partitions.len(),
                spec.partitions
            ));
        }
        let mut not_full = topic
            .partitions
            .iter()
            .filter(|partition| !partition.is_full());
        let partition = not_full.find(|partition| {
            partition
                .replicas
                .iter()
                .all(|replica| !absent.contains(replica))
        })?;
        Some(format!(
            "{}/{} is under-replicated",
            spec.name, partition.partition
        ))
    })
}

/// Describes the first partition that no broker serves as leader.
async fn unserved(
    admin: &Admin,
    listeners: &[(BrokerId, &HostPort)],
    topics: &[TopicSpec],
) -> Option<String> {
    let partitions = topics.iter().flat_map(|spec| {
        (0..spec.partitions).map(|index| TopicPartition {
            topic: spec.name.clone(),
            partition: PartitionIndex(index.cast_signed()),
        })
    });
    let requested: Vec<_> = partitions.map(|partition| (partition, None)).collect();
    let responses = join_all(
        listeners
            .iter()
            .map(|(_, listener)| admin.ends_of(listener, End::HighWatermark, &requested)),
    )
    .await;
    // The partitions of a broker that does not respond count as unserved.
    let served: BTreeSet<TopicPartition> = responses
        .into_iter()
        .flatten()
        .flat_map(BTreeMap::into_keys)
        .collect_tree();
    let unserved = requested
        .iter()
        .find(|(partition, _)| !served.contains(partition));
    unserved.map(|(partition, _)| format!("{partition} has no available leader"))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use chaos_common::clock::Clock;
    use chaos_kafka::admin::fake::one_broker;
    use chaos_kafka::admin::{PartitionView, TopicView};
    use chaos_model::Replication;
    use chaos_steps::fault::operation::TimedStep;
    use chaos_steps::{create_topic, repeat};

    fn spec(partitions: u32) -> TopicSpec {
        TopicSpec {
            name: "orders".into(),
            partitions,
            replication: Replication::Factor(2),
            config: BTreeMap::new(),
        }
    }

    fn view(isrs: &[&[i32]]) -> ClusterView {
        let partition = |(index, isr): (usize, &&[i32])| {
            PartitionView::sample(index as i32, Some(0), &[1, 2], isr)
        };
        let partitions = isrs.iter().enumerate().map(partition).collect();
        let topic = TopicView::orders(partitions);
        ClusterView {
            cluster_id: None,
            controller: None,
            brokers: Vec::new(),
            topics: vec![topic],
        }
    }

    #[test]
    fn a_topic_is_known_with_all_partitions_and_full_isrs() {
        let unknown = ClusterView {
            topics: Vec::new(),
            ..view(&[])
        };
        let rows = [
            (unknown, Some("orders is unknown")),
            (view(&[&[1, 2]]), Some("orders has 1 of 2 partitions")),
            (view(&[&[1, 2], &[2]]), Some("orders/1 is under-replicated")),
            (view(&[&[1, 2], &[]]), Some("orders/1 is under-replicated")),
            (view(&[&[1, 2], &[2, 1]]), None),
        ];
        for (view, expected) in rows {
            assert_eq!(missing(&[spec(2)], &view, &[]).as_deref(), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn creation_waits_until_the_leaders_serve_the_topic() {
        let (state, broker) = one_broker().await;
        let node = chaos_cluster::fixtures::node(1, Some(broker.host_port()));
        let serving = Arc::clone(&state);
        tokio::spawn(async move {
            for index in 0..2 {
                tokio::time::sleep(Duration::from_millis(150)).await;
                serving
                    .lock()
                    .unwrap()
                    .ends
                    .insert(("orders".into(), index), (0, 0));
            }
        });
        let admin = Admin::new(vec![broker.host_port()], "test", Clock::real());
        let text = "name = 'p'\nproducers = []\ntopic = [{ name = 'orders', partitions = 2, \
                    replication = 2 }]";
        create(
            &admin,
            &[node],
            &chaos_plan::read("p.toml", text).unwrap().plan,
            None,
        )
        .await
        .unwrap();
        assert_eq!(state.lock().unwrap().ends.len(), 2, "not before");
    }

    #[test]
    fn topics_of_repeated_steps_are_found() {
        let create = TimedStep {
            at: Duration::ZERO,
            operation: create_topic::operation(&spec(1)),
            line: 1,
        };
        let repeat = TimedStep {
            at: Duration::ZERO,
            operation: repeat::operation(2, vec![create]),
            line: 1,
        };
        assert_eq!(created_by(&[repeat]), [TopicName::from("orders")]);
    }
}
