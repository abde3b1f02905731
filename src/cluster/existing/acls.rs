//! Finds and names the ACLs that the user lacks. Read-only.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::ApiKey;

use super::ownership::PREFIX_START;
use crate::cluster::ClusterError;
use crate::ids::{HostPort, TopicName};
use crate::kafka::admin::{Admin, AdminError, BrokerView, ErrorCode, NewTopic, Placement};
use crate::ordering::CollectTree;

/// An ACL operation, and its bit in the authorized operations of a resource.
type Operation = (&'static str, u8);

const DESCRIBE: Operation = ("Describe", 8);
const ALTER: Operation = ("Alter", 7);
const DESCRIBE_CONFIGS: Operation = ("DescribeConfigs", 10);
const ALTER_CONFIGS: Operation = ("AlterConfigs", 11);

/// What a run needs on its topics. Create is left to Kafka, because it can also be granted on the cluster.
const OF_EVERY_TOPIC: [Operation; 4] = [DESCRIBE, ("Write", 4), ("Read", 3), ("Delete", 6)];

/// The requests of a step, from which its ACLs follow.
#[derive(Clone, Debug)]
pub(crate) struct StepAccess {
    pub(crate) line: usize,
    pub(crate) name: &'static str,
    pub(crate) apis: &'static [(ApiKey, i16)],
    /// `None`: it acts on brokers.
    pub(crate) topic: Option<TopicName>,
}

fn of_topic(api: ApiKey) -> Option<Operation> {
    match api {
        ApiKey::CreatePartitions => Some(ALTER),
        ApiKey::DescribeConfigs => Some(DESCRIBE_CONFIGS),
        ApiKey::IncrementalAlterConfigs => Some(ALTER_CONFIGS),
        _ => None,
    }
}

fn of_cluster(api: ApiKey) -> Option<Operation> {
    match api {
        ApiKey::ElectLeaders | ApiKey::AlterPartitionReassignments => Some(ALTER),
        ApiKey::ListPartitionReassignments => Some(DESCRIBE),
        _ => None,
    }
}

fn lacking(bits: i32, needed: impl IntoIterator<Item = Operation>) -> Option<String> {
    let missing = Vec::from_iter(needed.into_iter().filter(|(_, bit)| bits & (1 << bit) == 0).map(|(name, _)| name));
    (!missing.is_empty()).then(|| missing.join(", "))
}

fn prefix_hint() -> String {
    format!("allow the user all operations on topics and groups with the prefix `{PREFIX_START}`")
}

/// Checks the ACLs of the run's topics before they exist: without Delete, they could not be removed again.
pub(super) async fn check_topics(admin: &Admin, topics: &[TopicName]) -> Result<(), ClusterError> {
    let allowed = authorized(admin, topics).await?;
    allowed.iter().find_map(|(topic, bits)| missing_acls(topic, *bits)).map_or(Ok(()), |reason| Err(ClusterError::unusable(reason)))
}

async fn authorized(admin: &Admin, topics: &[TopicName]) -> Result<Vec<(TopicName, i32)>, ClusterError> {
    let allowed = admin.authorized_operations(topics).await;
    allowed.map_err(|error| ClusterError::unusable(format!("cannot check the ACLs of the run's topics: {error}")))
}

fn missing_acls(topic: &TopicName, bits: i32) -> Option<String> {
    Some(format!("an ACL is missing: {} on the topic {topic}\n  {}", lacking(bits, OF_EVERY_TOPIC)?, prefix_hint()))
}

impl StepAccess {
    fn sends(&self, api: ApiKey) -> bool {
        self.apis.iter().any(|(own, _)| *own == api)
    }

    fn needs(&self, operation_of: fn(ApiKey) -> Option<Operation>) -> impl Iterator<Item = Operation> {
        self.apis.iter().filter_map(move |(api, _)| operation_of(*api))
    }

    fn refusal(&self, operations: &str, topic: Option<&TopicName>) -> ClusterError {
        let (resource, hint) = match topic {
            Some(topic) => (format!("the topic {topic}"), prefix_hint()),
            None => ("the cluster".to_owned(), "allow the user that, or remove the step".to_owned()),
        };
        let Self { name, line, .. } = self;
        ClusterError::unusable(format!("an ACL is missing: {operations} on {resource}, which `{name}` on line {line} needs\n  {hint}"))
    }
}

/// Only a denial counts. What a broker cannot report is left to the step.
pub(super) async fn check_steps(admin: &Admin, broker: &BrokerView, steps: &[StepAccess]) -> Result<(), ClusterError> {
    let on_topics =
        || steps.iter().filter(|step| step.needs(of_topic).next().is_some()).filter_map(|step| Some((step, step.topic.as_ref()?)));
    let topics = Vec::from_iter(on_topics().map(|(_, topic)| topic.clone()).collect_tree::<BTreeSet<_>>());
    let allowed: BTreeMap<_, _> =
        if topics.is_empty() { BTreeMap::new() } else { authorized(admin, &topics).await?.into_iter().collect_tree() };
    for (step, topic) in on_topics() {
        if let Some(missing) = allowed.get(topic).and_then(|bits| lacking(*bits, step.needs(of_topic))) {
            return Err(step.refusal(&missing, Some(topic)));
        }
    }
    if steps.iter().any(|step| step.needs(of_cluster).next().is_some())
        && let Some(bits) = admin.cluster_operations().await
        && let Some((step, missing)) = steps.iter().find_map(|step| Some((step, lacking(bits, step.needs(of_cluster))?)))
    {
        return Err(step.refusal(&missing, None));
    }
    let is_denied = |outcome: Result<(), AdminError>| outcome.is_err_and(|error| error.is_authorization());
    // The cluster's operations are reported only with Describe, which these two do not need.
    if let Some(step) = steps.iter().find(|step| step.topic.is_none() && step.sends(ApiKey::IncrementalAlterConfigs))
        && is_denied(admin.validate_broker_change(broker.id, &broker.listener).await)
    {
        return Err(step.refusal(ALTER_CONFIGS.0, None));
    }
    if let Some((step, topic)) =
        steps.iter().filter(|step| step.sends(ApiKey::CreateTopics)).find_map(|step| Some((step, step.topic.as_ref()?)))
    {
        let new = NewTopic { name: topic.clone(), placement: Placement::Assigned(vec![vec![broker.id]]), config: BTreeMap::new() };
        if is_denied(admin.validate_topic(&new).await) {
            return Err(step.refusal("Create", Some(topic)));
        }
    }
    Ok(())
}

/// Any broker checks the ACLs of a group, before it checks that it is the coordinator.
pub(super) async fn check_group(admin: &Admin, broker: &HostPort, group: &str) -> Result<(), ClusterError> {
    let code = admin.describe_group(broker, group, false).await.err().and_then(|error| error.code());
    let Some(code) = code.filter(|code| code.is_authorization()) else { return Ok(()) };
    Err(ClusterError::unusable(format!("the group {group} cannot be used: {}\n  {}", code.name(), missing_acl(code))))
}

/// What an authorization error means, and what to do about it.
pub(crate) fn missing_acl(code: ErrorCode) -> String {
    let (operations, resources) = match code {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => ("Create, Describe, Write, Read and Delete", "topics"),
        ErrorCode::GROUP_AUTHORIZATION_FAILED => ("Describe, Read and Delete", "groups"),
        ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => ("Describe and Write", "transactional IDs"),
        _ => return "an ACL on the cluster is missing".to_owned(),
    };
    format!("an ACL is missing, and a run needs {operations} on {resources} with the prefix `{PREFIX_START}`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_acls_are_named() {
        let missing = |bits| missing_acls(&"t".into(), bits).map(|reason| reason.lines().next().unwrap().to_owned());
        assert_eq!(missing(0b1101_1111_1000), None);
        assert_eq!(missing(0b1_0001_1000).unwrap(), "an ACL is missing: Delete on the topic t");
        assert_eq!(missing(0).unwrap(), "an ACL is missing: Describe, Write, Read, Delete on the topic t");
    }
}
