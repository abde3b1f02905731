//! Proves that the mapped nodes belong to the cluster at `--bootstrap`: a new topic must appear on
//! their disks. Cluster IDs are not unique.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::try_join_all;

use super::mapping::Mapping;
use super::survey::{ClusterEndpoint, Survey};
use super::{ClusterNeeds, prefix_of};
use crate::{ClusterError, RunId};
use chaos_common::ids::{BrokerId, TopicName};
use chaos_kafka::admin::{Admin, AdminError, NewTopic, Placement, rejects_placement};

/// The time within which a new topic must appear on every node's disk.
const MARKER_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Topic policies often require this replication factor.
const REPLICAS: usize = 3;

#[derive(Clone, Copy)]
pub(super) struct Marker<'a> {
    pub(super) endpoint: &'a ClusterEndpoint,
    pub(super) survey: &'a Survey,
    pub(super) mapping: &'a Mapping,
    pub(super) needs: &'a ClusterNeeds,
    pub(super) run: &'a RunId,
}

impl Marker<'_> {
    /// The run ID keeps it distinct from the plan's topics.
    fn name(self) -> TopicName {
        format!("{}marker-{}", prefix_of(self.run.as_str()), self.run)
            .as_str()
            .into()
    }

    /// Whether the disk of any node that the plan may act on can be read.
    fn is_needed(self) -> bool {
        let targets = self.needs.targets();
        self.mapping.unverified(&targets).len() < targets.len()
    }

    fn admin(self) -> Admin {
        self.endpoint
            .admin(self.survey.listeners())
            .with_retry_timeout(MARKER_TIMEOUT)
    }

    fn failed(self, doing: &str, error: &AdminError) -> ClusterError {
        ClusterError::unusable(format!(
            "cannot {doing} the topic {}, which identifies the nodes: {error}",
            self.name()
        ))
    }

    /// Topics with a replica on every broker, the smallest first. A topic policy may accept only a
    /// later one.
    fn candidates(self) -> Vec<NewTopic> {
        let brokers = self.survey.broker_ids();
        let factor = brokers.len().min(REPLICAS);
        let replicas = |first| {
            brokers
                .iter()
                .cycle()
                .skip(first)
                .take(factor)
                .copied()
                .collect()
        };
        let placements = [
            Placement::Assigned((0..brokers.len()).step_by(REPLICAS).map(replicas).collect()),
            Placement::Counted {
                partitions: brokers.len() as u32,
                replication_factor: factor as u16,
            },
        ];
        let mut candidates = Vec::from(placements.map(|placement| NewTopic {
            name: self.name(),
            placement,
            config: BTreeMap::new(),
        }));
        if let Some(topic) = &self.needs.first_topic {
            let (partitions, factor) = topic.placement.counts();
            let placement = Placement::spread(
                &self.survey.brokers,
                0,
                partitions.max(brokers.len() as u32),
                factor,
            );
            candidates.push(NewTopic {
                name: self.name(),
                placement,
                config: topic.config.clone(),
            });
        }
        candidates
    }

    /// Creates or validates the first candidate that the controller accepts.
    async fn submit(self, admin: &Admin, is_dry_run: bool) -> Result<(), ClusterError> {
        let mut outcome = Ok(());
        for topic in self.candidates() {
            outcome = if is_dry_run {
                self.survey
                    .validated
                    .validate(admin, self.run.as_str(), &topic)
                    .await
            } else {
                admin.create_topics(&[topic]).await
            };
            if !outcome
                .as_ref()
                .is_err_and(|error| error.code().is_some_and(rejects_placement))
            {
                break;
            }
        }
        outcome.map_err(|error| self.failed("create", &error))
    }

    /// For a dry run: whether the controller would create the topic.
    pub(super) async fn validate(self) -> Result<(), ClusterError> {
        if !self.is_needed() {
            return Ok(());
        }
        self.submit(&self.admin(), true).await
    }

    /// Creates the topic, finds it on each target's disk, and deletes it. After a failure, it is
    /// deleted with the run's topics.
    pub(super) async fn verify_identity(self) -> Result<(), ClusterError> {
        if !self.is_needed() {
            return Ok(());
        }
        let admin = self.admin();
        self.submit(&admin, false).await?;
        try_join_all(
            self.needs
                .targets()
                .into_iter()
                .map(|node| self.find_on(node, &admin)),
        )
        .await?;
        if self.survey.is_deletion_disabled {
            return Ok(());
        }
        admin
            .delete_topics(&[self.name()])
            .await
            .map_err(|error| self.failed("delete", &error))
    }

    async fn find_on(self, node: BrokerId, admin: &Admin) -> Result<(), ClusterError> {
        let name = self.name();
        let deadline = self.endpoint.clock.now() + MARKER_TIMEOUT;
        while self
            .mapping
            .storage_of(node, Some(name.as_str()))
            .await?
            .is_some_and(|storage| !storage.is_marked)
        {
            if self.endpoint.clock.now() >= deadline {
                return Err(self.why_missing(node, admin).await);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// The mapping is to blame only if the broker was given a replica.
    async fn why_missing(self, node: BrokerId, admin: &Admin) -> ClusterError {
        let name = self.name();
        let view = match admin.metadata(Some(std::slice::from_ref(&name))).await {
            Ok(view) => view,
            Err(error) => return self.failed("describe", &error),
        };
        let has_replica = view
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .any(|partition| partition.replicas.contains(&node));
        if view.lists(node) && !has_replica {
            return ClusterError::unusable(format!(
                "node {node} cannot be identified: the cluster placed no replica of the topic \
                 {name} on it\n  let the topic policy accept assignments, or inject the faults \
                 into other nodes"
            ));
        }
        self.mapping.mismatch(
            node,
            "belongs to another cluster with the same ID: it lacks a topic that was just created",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::existing::control::RuntimeClients;
    use crate::fixtures::endpoint;
    use chaos_kafka::admin::fake::one_broker;
    use chaos_model::{NodeAction, NodeControl, NodeMap};

    #[tokio::test]
    async fn the_marker_obeys_a_policy_that_the_plan_obeys_and_a_dry_run_predicts_it() {
        let output = r"cat >/dev/null; printf 'directory=/d\ncluster.id=fake\nnode.id=1\nmarked=true\ncomplete=true\n'";
        let shell = ["sh", "-c", output].map(str::to_owned).into();
        let control = NodeControl::Commands {
            commands: BTreeMap::new(),
            shell,
            secrets: Vec::new(),
        };
        let map = NodeMap {
            nodes: [(BrokerId(1), control)].into(),
            ..NodeMap::default()
        };
        let placement = Placement::Counted {
            partitions: 1,
            replication_factor: 2,
        };
        let first_topic = Some(NewTopic {
            name: "t".into(),
            placement,
            config: BTreeMap::new(),
        });
        let needs = ClusterNeeds {
            faults: [(BrokerId(1), NodeAction::Pause)].into(),
            first_topic,
            ..ClusterNeeds::default()
        };
        // The policy accepts an assignment, the marker's own counts, the plan's, or nothing.
        for (required_factor, is_accepted) in [
            (None, true),
            (Some(1), true),
            (Some(2), true),
            (Some(3), false),
        ] {
            let (state, broker) = one_broker().await;
            state.lock().unwrap().required_factor = required_factor;
            let endpoint = endpoint(vec![broker.host_port()]);
            let survey = endpoint.survey().await.unwrap();
            let mapping = Mapping::resolve(
                &map,
                RuntimeClients::default(),
                &endpoint,
                &survey,
                &needs.targets(),
            )
            .await
            .unwrap();
            let marker = Marker {
                endpoint: &endpoint,
                survey: &survey,
                mapping: &mapping,
                needs: &needs,
                run: &RunId::new("run-1").unwrap(),
            };
            for outcome in [marker.validate().await, marker.verify_identity().await] {
                assert_eq!(
                    outcome.is_ok(),
                    is_accepted,
                    "{required_factor:?}: {outcome:?}"
                );
            }
            assert!(state.lock().unwrap().topics.is_empty());
        }
    }
}
