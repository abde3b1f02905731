//! Reads and changes the CPU and memory limits of a running node.

use bollard::models::{ContainerUpdateBody, HostConfig};

use super::{DockerCluster, action_result};
use crate::{ClusterError, Limits};
use chaos_common::ids::BrokerId;

/// The CFS period to which the CPU quota applies.
const CPU_PERIOD_US: i64 = 100_000;
const CPU_UNLIMITED: i64 = -1;

impl DockerCluster {
    pub(super) async fn read_limits(&self, node: BrokerId) -> Result<Limits, ClusterError> {
        Ok(limits_of(
            &self
                .daemon
                .inspect(&self.container(node)?)
                .await?
                .host_config
                .unwrap_or_default(),
        ))
    }

    /// Sets a node's limits. They persist across restarts.
    pub(super) async fn set_limits(
        &self,
        node: BrokerId,
        limits: Limits,
    ) -> Result<(), ClusterError> {
        action_result(
            node,
            "limited",
            self.daemon
                .client()
                .update_container(&self.container(node)?, update(limits))
                .await,
        )
    }
}

fn limits_of(host: &HostConfig) -> Limits {
    let positive = |value: Option<i64>| {
        value
            .and_then(|value| u64::try_from(value).ok())
            .filter(|value| *value > 0)
    };
    let period = positive(host.cpu_period).unwrap_or(CPU_PERIOD_US.unsigned_abs());
    let by_quota = positive(host.cpu_quota).map(|quota| quota * 1000 / period);
    Limits {
        cpu_thousandths: by_quota
            .or_else(|| positive(host.nano_cpus).map(|nanos| nanos / 1_000_000)),
        memory_bytes: positive(host.memory),
    }
}

/// Uses a quota rather than `NanoCpus`, because the engine ignores an update of that to 0, so the
/// limit could never be removed.
fn update(limits: Limits) -> ContainerUpdateBody {
    let share = |thousandths: u64| {
        i64::try_from(thousandths).unwrap_or(i64::MAX / CPU_PERIOD_US) * CPU_PERIOD_US / 1000
    };
    let memory = limits
        .memory_bytes
        .map(|bytes| i64::try_from(bytes).unwrap_or(i64::MAX));
    ContainerUpdateBody {
        cpu_period: Some(CPU_PERIOD_US),
        cpu_quota: Some(limits.cpu_thousandths.map_or(CPU_UNLIMITED, share)),
        memory,
        // No swap, as at startup.
        memory_swap: memory,
        ..ContainerUpdateBody::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_round_trip() {
        for limits in [
            Limits {
                cpu_thousandths: Some(500),
                memory_bytes: Some(512 << 20),
            },
            Limits {
                cpu_thousandths: Some(10),
                memory_bytes: Some(1),
            },
            Limits {
                cpu_thousandths: None,
                memory_bytes: Some(768 << 20),
            },
        ] {
            let ContainerUpdateBody {
                cpu_period,
                cpu_quota,
                memory,
                memory_swap,
                ..
            } = update(limits);
            assert_eq!(memory, memory_swap);
            let host = HostConfig {
                cpu_period,
                cpu_quota,
                memory,
                ..HostConfig::default()
            };
            assert_eq!(limits_of(&host), limits);
        }
        assert_eq!(
            limits_of(&HostConfig::default()),
            Limits {
                cpu_thousandths: None,
                memory_bytes: None
            }
        );
        let host = HostConfig {
            nano_cpus: Some(1_500_000_000),
            ..HostConfig::default()
        };
        assert_eq!(limits_of(&host).cpu_thousandths, Some(1500));
    }
}
