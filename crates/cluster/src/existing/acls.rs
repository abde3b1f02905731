//! Finds and names all the ACLs that the user lacks. It changes nothing.
//!
//! Only a denial counts. What a broker cannot report is left to the run.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::ApiKey;

use super::ownership::{PREFIX_START, prefix_of};
use super::{ClusterNeeds, Lease, Survey};
use crate::{ClusterError, RunId};
use chaos_common::digits::joined;
use chaos_common::ids::{BrokerId, HostPort, TopicName};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::{Admin, AdminError, ErrorCode, NewTopic, Placement, RpcError};

/// The discriminant is its bit in the authorized operations of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
enum Operation {
    Read = 3,
    Write = 4,
    Create = 5,
    Delete = 6,
    Alter = 7,
    Describe = 8,
    DescribeConfigs = 10,
    AlterConfigs = 11,
}

use self::Operation::{
    Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, Read, Write,
};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
enum Resource {
    #[display("the topics with the prefix `{PREFIX_START}`")]
    OwnTopics,
    #[display("the topic {_0}")]
    Topic(TopicName),
    #[display("the groups with the prefix `{PREFIX_START}`")]
    Groups,
    #[display("the transactional IDs with the prefix `{PREFIX_START}`")]
    TransactionalIds,
    #[display("the cluster")]
    Cluster,
}

/// The requests of a step, from which its ACLs follow.
#[derive(Clone, Debug)]
pub struct StepAccess {
    pub line: usize,
    pub name: &'static str,
    pub apis: &'static [(ApiKey, i16)],
    /// `None`: it acts on brokers.
    pub topic: Option<TopicName>,
    pub deletes_topic: bool,
}

fn topic_operation(api: ApiKey) -> Option<Operation> {
    match api {
        ApiKey::CreatePartitions => Some(Alter),
        ApiKey::DeleteRecords => Some(Delete),
        ApiKey::DescribeConfigs => Some(DescribeConfigs),
        ApiKey::IncrementalAlterConfigs => Some(AlterConfigs),
        _ => None,
    }
}

fn cluster_operation(api: ApiKey) -> Option<Operation> {
    match api {
        ApiKey::ElectLeaders | ApiKey::AlterPartitionReassignments => Some(Alter),
        ApiKey::ListPartitionReassignments => Some(Describe),
        _ => None,
    }
}

impl StepAccess {
    fn needs(&self, operation_of: fn(ApiKey) -> Option<Operation>) -> Vec<Operation> {
        self.apis
            .iter()
            .filter_map(|(api, _)| operation_of(*api))
            .collect()
    }

    fn purpose(&self) -> String {
        format!("`{}` on line {}", self.name, self.line)
    }
}

/// The operations among `needed` that `bits` lacks. `None`: the broker did not report them.
fn lacking(bits: Option<i32>, needed: &[Operation]) -> Vec<Operation> {
    let Some(bits) = bits else { return Vec::new() };
    needed
        .iter()
        .copied()
        .filter(|operation| bits & (1 << *operation as u8) == 0)
        .collect()
}

/// What must be granted, each ACL with the first purpose that needs it.
#[derive(Debug, Default)]
struct Missing {
    acls: BTreeSet<(Resource, Operation)>,
    lines: Vec<String>,
}

impl Missing {
    fn add(&mut self, mut operations: Vec<Operation>, resource: &Resource, purpose: &str) {
        operations.retain(|operation| self.acls.insert((resource.clone(), *operation)));
        if !operations.is_empty() {
            self.lines.push(format!(
                "an ACL is missing: {} on {resource}, for {purpose}",
                joined(&operations, ", ")
            ));
        }
    }
}

fn unchecked(error: &AdminError) -> ClusterError {
    ClusterError::unusable(format!("cannot check the user's ACLs: {error}"))
}

/// Kafka checks the ACLs first, so any other error of a response means that they allow the request.
fn is_denied<T>(outcome: Result<T, AdminError>) -> Result<bool, ClusterError> {
    match outcome {
        Ok(_) | Err(AdminError::Rpc(RpcError::Unsupported { .. })) => Ok(false),
        Err(error) if error.code().is_some() => Ok(error.is_authorization()),
        Err(error) => Err(unchecked(&error)),
    }
}

pub(super) struct AclCheck<'a> {
    pub(super) admin: &'a Admin,
    pub(super) survey: &'a Survey,
    pub(super) needs: &'a ClusterNeeds,
    pub(super) run: &'a RunId,
}

impl AclCheck<'_> {
    /// Returns warnings. Without Delete, what the run creates could not be removed again, so this
    /// comes before anything exists.
    pub(super) async fn check(&self) -> Result<Vec<String>, ClusterError> {
        let mut missing = Missing::default();
        self.check_topics(&mut missing).await?;
        self.check_cluster(&mut missing).await?;
        self.check_groups(&mut missing).await?;
        for id in &self.needs.transactional_ids {
            if is_denied(self.admin.probe_transaction(self.broker().1, id).await)? {
                missing.add(vec![Write], &Resource::TransactionalIds, "transactions");
            }
        }
        if !missing.lines.is_empty() {
            return Err(ClusterError::unusable(missing.lines.join("\n  ")));
        }
        let mut warnings = Vec::new();
        // Only the run shows whether an application uses transactions, and most do not.
        if self.needs.has_apps
            && is_denied(
                self.admin
                    .probe_transaction(self.broker().1, &self.unused_name())
                    .await,
            )?
        {
            warnings.push(format!(
                "an application cannot use transactions: the user lacks Write on {}",
                Resource::TransactionalIds
            ));
        }
        Ok(warnings)
    }

    /// Any broker checks the ACLs of a group or a transactional ID, before it checks that it is the
    /// coordinator.
    fn broker(&self) -> (BrokerId, &HostPort) {
        (self.survey.brokers[0].id, &self.survey.brokers[0].listener)
    }

    /// It stands for the names that the user's programs choose.
    fn unused_name(&self) -> String {
        format!("{}absent-{}", prefix_of(self.run.as_str()), self.run)
    }

    async fn check_topics(&self, missing: &mut Missing) -> Result<(), ClusterError> {
        let ClusterNeeds {
            topics,
            read_topics,
            written_topics,
            steps,
            ..
        } = self.needs;
        let lease = Lease::of_this_process(self.run.as_str()).topic();
        let unused: TopicName = self.unused_name().as_str().into();
        let mut names: BTreeSet<TopicName> = topics
            .iter()
            .chain(read_topics)
            .chain(written_topics)
            .cloned()
            .collect_tree();
        names.extend(steps.iter().filter_map(|step| step.topic.clone()));
        if self.needs.changes_brokers() {
            names.insert(lease.clone());
        }
        if self.needs.has_programs {
            names.insert(unused.clone());
        }
        if names.is_empty() {
            return Ok(());
        }
        let reported = self
            .admin
            .authorized_operations(&Vec::from_iter(names))
            .await
            .map_err(|error| unchecked(&error))?;
        let allowed: BTreeMap<TopicName, i32> = reported.into_iter().collect_tree();
        let lacks =
            |topic: &TopicName, needed: &[Operation]| lacking(allowed.get(topic).copied(), needed);

        let mut acls = Vec::from_iter(topics.iter().map(|topic| {
            (
                topic,
                &[Create, Describe, Write, Read, Delete][..],
                "the plan's topics",
            )
        }));
        if self.needs.changes_brokers() {
            acls.push((
                &lease,
                &[Create, Describe, Delete],
                "the lease on changing the brokers",
            ));
        }
        // Create can also be granted on the cluster, which only the controller's response shows.
        let without_create = acls
            .iter()
            .map(|(topic, ..)| *topic)
            .find(|topic| !lacks(topic, &[Create]).is_empty());
        let may_create = match without_create {
            Some(topic) => self.may_create(topic).await?,
            None => true,
        };
        let is_needed = |operation: &Operation| match operation {
            Create => !may_create,
            Delete => !self.survey.is_deletion_disabled,
            _ => true,
        };
        for (topic, needed, purpose) in acls {
            missing.add(
                lacks(topic, needed).into_iter().filter(is_needed).collect(),
                &Resource::OwnTopics,
                purpose,
            );
        }
        if self.needs.has_programs {
            let for_removal = Vec::from_iter(
                lacks(&unused, &[Describe, Delete])
                    .into_iter()
                    .filter(is_needed),
            );
            if !for_removal.is_empty() && self.may_create(&unused).await? {
                missing.add(
                    for_removal,
                    &Resource::OwnTopics,
                    "deleting the topics that the plan's programs create",
                );
            }
        }
        for step in steps {
            if let Some(topic) = &step.topic {
                missing.add(
                    lacks(topic, &step.needs(topic_operation)),
                    &Resource::OwnTopics,
                    &step.purpose(),
                );
            }
        }
        for (existing, operation, purpose) in [
            (read_topics, Read, "the plan's consumers"),
            (written_topics, Write, "the plan's producers"),
        ] {
            // A hidden topic may also be misspelt, which a later check says.
            for topic in existing
                .iter()
                .filter(|topic| lacks(topic, &[Describe]).is_empty())
            {
                missing.add(
                    lacks(topic, &[operation]),
                    &Resource::Topic(topic.clone()),
                    purpose,
                );
            }
        }
        Ok(())
    }

    async fn may_create(&self, name: &TopicName) -> Result<bool, ClusterError> {
        let topic = NewTopic {
            name: name.clone(),
            placement: Placement::Assigned(vec![vec![self.broker().0]]),
            config: BTreeMap::new(),
        };
        Ok(!is_denied(self.admin.validate_topic(&topic).await)?)
    }

    async fn check_cluster(&self, missing: &mut Missing) -> Result<(), ClusterError> {
        let steps = &self.needs.steps;
        if steps
            .iter()
            .any(|step| !step.needs(cluster_operation).is_empty())
        {
            // A user without Describe gets none, and that is right: Alter would imply Describe.
            let allowed = self.admin.cluster_operations().await;
            for step in steps {
                missing.add(
                    lacking(allowed, &step.needs(cluster_operation)),
                    &Resource::Cluster,
                    &step.purpose(),
                );
            }
        }
        // AlterConfigs does not imply Describe, so the reported operations could lack it wrongly.
        let (broker, listener) = self.broker();
        if let Some(step) = steps.iter().find(|step| {
            step.topic.is_none() && step.needs(topic_operation).contains(&AlterConfigs)
        }) && is_denied(self.admin.validate_broker_change(broker, listener).await)?
        {
            missing.add(vec![AlterConfigs], &Resource::Cluster, &step.purpose());
        }
        Ok(())
    }

    async fn check_groups(&self, missing: &mut Missing) -> Result<(), ClusterError> {
        for group in &self.needs.groups {
            missing.add(
                self.lacking_on_group(group).await?,
                &Resource::Groups,
                "the plan's consumer groups",
            );
        }
        if self.needs.has_programs {
            let lacking = self.lacking_on_group(&self.unused_name()).await?;
            if self.needs.has_apps {
                missing.add(lacking, &Resource::Groups, "the groups of applications");
            } else if !lacking.contains(&Read) {
                missing.add(
                    lacking,
                    &Resource::Groups,
                    "deleting the groups that the plan's programs create",
                );
            }
        }
        Ok(())
    }

    /// The group does not exist yet, so Kafka would not report its authorized operations, and
    /// deleting it changes nothing.
    async fn lacking_on_group(&self, group: &str) -> Result<Vec<Operation>, ClusterError> {
        let (_, broker) = self.broker();
        let probes = [
            (
                Describe,
                is_denied(self.admin.describe_group(broker, group, false).await)?,
            ),
            (
                Read,
                is_denied(self.admin.probe_heartbeat(broker, group).await)?,
            ),
            (
                Delete,
                is_denied(self.admin.delete_group(broker, group).await)?,
            ),
        ];
        Ok(probes
            .into_iter()
            .filter(|(_, is_denied)| *is_denied)
            .map(|(operation, _)| operation)
            .collect())
    }
}

/// What an authorization error means, and what to do about it.
pub fn missing_acl(code: ErrorCode) -> String {
    let (operations, resources) = match code {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => {
            ("Create, Describe, Write, Read and Delete", "topics")
        }
        ErrorCode::GROUP_AUTHORIZATION_FAILED => ("Describe, Read and Delete", "groups"),
        ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => {
            ("Describe and Write", "transactional IDs")
        }
        _ => return "an ACL on the cluster is missing".to_owned(),
    };
    format!(
        "an ACL is missing, and a run needs {operations} on {resources} with the prefix \
         `{PREFIX_START}`"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_missing_acl_is_named_once() {
        let mut missing = Missing::default();
        // Read, Write and Describe.
        let bits = Some(0b1_0001_1000);
        missing.add(
            lacking(bits, &[Describe, Write, Read, Delete]),
            &Resource::OwnTopics,
            "one",
        );
        missing.add(
            lacking(bits, &[Create, Delete, Alter]),
            &Resource::OwnTopics,
            "two",
        );
        missing.add(lacking(bits, &[Delete]), &Resource::OwnTopics, "three");
        missing.add(lacking(None, &[Alter]), &Resource::Cluster, "four");
        let expected = [
            "an ACL is missing: Delete on the topics with the prefix `chaos-`, for one",
            "an ACL is missing: Create, Alter on the topics with the prefix `chaos-`, for two",
        ];
        assert_eq!(missing.lines, expected);
    }
}
