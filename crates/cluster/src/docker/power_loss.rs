//! Truncates the partition logs of a stopped node from a helper container that mounts its volume.
//! `unflushed` decides where.

use std::collections::BTreeSet;

use bollard::models::{ContainerCreateBody, HostConfig};

use super::DockerCluster;
use super::unflushed::{self, BatchBoundary, UnflushedTail};
use crate::daemon::engine_error;
use crate::owner::Owner;
use crate::properties::LOG_DIR;
use crate::runtime::Truncation;
use crate::{Cluster, ClusterError, NodeState, labels, remove};
use chaos_common::ids::{BrokerId, TopicName};

/// The images run as different users.
const ROOT: Option<&str> = Some("0");

/// A script is one argument, and Linux limits its length.
const COMMANDS_PER_SCRIPT: usize = 200;

impl DockerCluster {
    pub(super) async fn truncate_logs(
        &self,
        node: BrokerId,
        flushed: &BTreeSet<TopicName>,
    ) -> Result<Truncation, ClusterError> {
        if !matches!(self.state(node).await?, NodeState::Exited { .. }) {
            return Err(ClusterError::refused(node, "cut", "it is not stopped"));
        }
        let container = self.container(node)?;
        let helper = format!("{container}-disk");
        let request = ContainerCreateBody {
            image: Some(self.image.clone()),
            entrypoint: Some(vec!["sleep".to_owned()]),
            cmd: Some(vec!["300".to_owned()]),
            labels: Some(labels::run_labels(&self.run, &Owner::current())),
            host_config: Some(HostConfig {
                volumes_from: Some(vec![container]),
                network_mode: Some("none".to_owned()),
                ..HostConfig::default()
            }),
            ..ContainerCreateBody::default()
        };
        let remove = async || {
            remove::container(&self.daemon, &helper, true)
                .await
                .map_err(engine_error(format!("remove the container {helper}")))
        };
        // A kept cluster may still have the helper of a cancelled step.
        remove().await?;
        self.daemon.create(&helper, request).await?;
        let cut = self.truncate_with_helper(&helper, node, flushed).await;
        let removed = remove().await;
        cut.and_then(|cut| removed.map(|_| cut))
    }

    async fn truncate_with_helper(
        &self,
        helper: &str,
        node: BrokerId,
        flushed: &BTreeSet<TopicName>,
    ) -> Result<Truncation, ClusterError> {
        let failed = |command: &str, code, output: &[u8]| {
            let text = String::from_utf8_lossy(output).into_owned();
            ClusterError::CommandFailed {
                node,
                command: command.to_owned(),
                code,
                output: text,
            }
        };
        let run = async |command: &str, script: &str| match self
            .daemon
            .shell(helper, ROOT, &format!("cd {LOG_DIR} || exit; {script}"))
            .await?
        {
            (0, output) => Ok(String::from_utf8_lossy(&output).into_owned()),
            (code, output) => Err(failed(command, code, &output)),
        };
        self.daemon.start(helper).await?;
        let mut cut = Truncation::default();
        let mut commands = Vec::new();
        for UnflushedTail {
            recovery_point,
            first,
            later,
        } in unflushed::tails(&run("find", unflushed::LISTING).await?, flushed)
        {
            let mut boundary = BatchBoundary::at(recovery_point);
            if recovery_point > first.base_offset {
                let script = format!("cat {LOG_DIR}/{}.log", first.stem);
                match self
                    .daemon
                    .stream_shell(helper, ROOT, &script, &mut |chunk| boundary.read(chunk))
                    .await?
                {
                    0 => {}
                    code => return Err(failed(&script, code, &[])),
                }
            }
            let bytes = first.bytes.saturating_sub(boundary.position())
                + later.iter().map(|segment| segment.bytes).sum::<u64>();
            if bytes > 0 {
                // Kafka rebuilds the indexes of the remaining segment when it recovers the log.
                commands.extend(
                    later
                        .iter()
                        .rev()
                        .map(|segment| format!("rm ./{}.*", segment.stem)),
                );
                commands.push(format!(
                    "truncate -s {} ./{}.log",
                    boundary.position(),
                    first.stem
                ));
                cut = Truncation {
                    bytes: cut.bytes + bytes,
                    partitions: cut.partitions + 1,
                };
            }
        }
        for commands in commands.chunks(COMMANDS_PER_SCRIPT) {
            run("truncate", &commands.join(" && ")).await?;
        }
        Ok(cut)
    }
}
