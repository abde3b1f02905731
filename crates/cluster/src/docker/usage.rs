//! Reads a node's resource usage from the local kernel (`process`), falling back to the engine's
//! statistics.
//!
//! On a bridge network a node's traffic is its anchor's. On the host network it cannot be separated
//! from other traffic, so it is unknown.

use bollard::models::{ContainerCpuStats, ContainerMemoryStats, ContainerStatsResponse};
use bollard::query_parameters::StatsOptionsBuilder;
use futures_util::TryStreamExt;

use super::{DockerCluster, process};
use crate::daemon::{engine_error, if_exists};
use crate::{ClusterError, NodeUsage};
use chaos_common::ids::BrokerId;

impl DockerCluster {
    pub(super) async fn read_usage(&self, node: BrokerId) -> Result<NodeUsage, ClusterError> {
        let container = self.container(node)?;
        let anchor = self.run.anchor_name(node);
        if let Some(usage) = self.process_usage(&container).await? {
            return Ok(usage);
        }
        let (node_stats, anchor) = tokio::try_join!(self.stats(&container), self.stats(&anchor))?;
        Ok(usage_of(
            &node_stats.unwrap_or_default(),
            &anchor.unwrap_or_default(),
        ))
    }

    /// Reads the usage from `/proc`; `None` if the container's process is not local.
    async fn process_usage(&self, container: &str) -> Result<Option<NodeUsage>, ClusterError> {
        let response = self.daemon.inspect(container).await?;
        let pid = response
            .state
            .and_then(|state| state.pid)
            .filter(|pid| *pid > 0);
        let network = response.host_config.and_then(|config| config.network_mode);
        Ok(pid.and_then(|pid| {
            process::usage(
                pid,
                &response.id.unwrap_or_default(),
                network.as_deref() != Some("host"),
            )
        }))
    }

    /// The engine's statistics of a container; `None` if it does not exist.
    async fn stats(&self, container: &str) -> Result<Option<ContainerStatsResponse>, ClusterError> {
        // Without `one_shot`, the engine would wait a second for a second sample.
        let options = StatsOptionsBuilder::new()
            .stream(false)
            .one_shot(true)
            .build();
        let response = std::pin::pin!(self.daemon.client().stats(container, Some(options)))
            .try_next()
            .await;
        Ok(if_exists(response.map_err(engine_error(format!(
            "read the resource usage of {container}"
        ))))?
        .flatten())
    }
}

fn usage_of(node_stats: &ContainerStatsResponse, anchor: &ContainerStatsResponse) -> NodeUsage {
    let networks = node_stats
        .networks
        .as_ref()
        .or(anchor.networks.as_ref())
        .map(|networks| networks.values());
    NodeUsage {
        cpu_us_total: node_stats.cpu_stats.as_ref().and_then(cpu_us),
        memory_bytes: node_stats.memory_stats.as_ref().and_then(memory_bytes),
        rx_bytes_total: networks.clone().and_then(|mut networks| {
            networks.try_fold(0, |sum: u64, network| Some(sum + network.rx_bytes?))
        }),
        tx_bytes_total: networks.and_then(|mut networks| {
            networks.try_fold(0, |sum: u64, network| Some(sum + network.tx_bytes?))
        }),
    }
}

/// The engine reports 0 for an exited container, and if it cannot read cgroups.
fn cpu_us(stats: &ContainerCpuStats) -> Option<u64> {
    let nanoseconds = stats.cpu_usage.as_ref()?.total_usage?;
    (nanoseconds > 0).then_some(nanoseconds / 1_000)
}

/// As in `docker stats`: excludes inactive file pages, which cgroup v1 and v2 name differently.
fn memory_bytes(stats: &ContainerMemoryStats) -> Option<u64> {
    let pages = stats.stats.as_ref().and_then(|stats| {
        stats
            .get("total_inactive_file")
            .or_else(|| stats.get("inactive_file"))
    });
    stats
        .usage
        .map(|usage| usage.saturating_sub(pages.copied().unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(json: &str) -> ContainerStatsResponse {
        serde_json::from_str(json).unwrap()
    }

    #[test]
    fn memory_excludes_inactive_file_pages() {
        let table = [
            (
                r#"{"usage":340,"stats":{"total_inactive_file":40,"inactive_file":30}}"#,
                Some(300),
            ),
            (
                r#"{"usage":340,"stats":{"inactive_file":30,"anon":1}}"#,
                Some(310),
            ),
            (r#"{"usage":340}"#, Some(340)),
            ("{}", None),
        ];
        for (json, expected) in table {
            assert_eq!(
                memory_bytes(&serde_json::from_str(json).unwrap()),
                expected,
                "{json}"
            );
        }
    }

    /// A response of Docker 20.10 (API 1.41).
    #[test]
    fn an_exited_node_reports_no_usage() {
        let ended = read(
            r#"{"read":"0001-01-01T00:00:00Z","pids_stats":{},"blkio_stats":{"io_service_bytes_recursive":null},"num_procs":0,
            "cpu_stats":{"cpu_usage":{"total_usage":0},"throttling_data":{"periods":0}},"memory_stats":{}}"#,
        );
        let usage = usage_of(&ended, &ContainerStatsResponse::default());
        assert_eq!(usage, NodeUsage::default());
    }

    #[test]
    fn traffic_is_read_from_the_anchor() {
        let node_stats = read(
            r#"{"read":"2026-11-29T10:00:02.5Z","cpu_stats":{"cpu_usage":{"total_usage":7000000}},"memory_stats":{"usage":9}}"#,
        );
        let anchor = read(
            r#"{"networks":{"eth0":{"rx_bytes":10,"tx_bytes":20},"eth1":{"rx_bytes":1,"tx_bytes":2}}}"#,
        );
        let expected = NodeUsage {
            cpu_us_total: Some(7_000),
            memory_bytes: Some(9),
            rx_bytes_total: Some(11),
            tx_bytes_total: Some(22),
        };
        assert_eq!(usage_of(&node_stats, &anchor), expected);
        let on_the_hosts_network = usage_of(&node_stats, &ContainerStatsResponse::default());
        assert_eq!(
            (
                on_the_hosts_network.rx_bytes_total,
                on_the_hosts_network.tx_bytes_total
            ),
            (None, None)
        );
    }
}
