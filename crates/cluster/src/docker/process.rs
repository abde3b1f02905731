//! Reads a node's resource usage from the local `/proc`. This is cheaper than querying the engine,
//! and works where the engine cannot read cgroups. It finds nothing if the engine is remote or in a
//! virtual machine.

use procfs_core::FromRead;
use procfs_core::net::InterfaceDeviceStatus;

use crate::NodeUsage;
use crate::process_usage::ProcessUsage;

/// `pid` is the container's first process, on the Docker host. `None` if that is not a local
/// process of the container. Without a network namespace of its own, its traffic cannot be told
/// from the host's.
pub(super) fn usage(pid: i64, container_id: &str, has_own_network: bool) -> Option<NodeUsage> {
    let folder = format!("/proc/{pid}");
    let read = |name: &str| std::fs::read_to_string(format!("{folder}/{name}")).ok();
    let groups = read("cgroup")?;
    if container_id.is_empty() || !groups.contains(container_id) {
        return None;
    }
    let traffic = if has_own_network {
        read("net/dev").and_then(|table| traffic(&table))
    } else {
        None
    };
    let usage = ProcessUsage::read(&folder)?;
    Some(NodeUsage {
        cpu_us_total: Some(usage.cpu_us),
        // An exiting process reports 0.
        memory_bytes: Some(usage.rss_bytes).filter(|bytes| *bytes > 0),
        rx_bytes_total: traffic.map(|(rx, _)| rx),
        tx_bytes_total: traffic.map(|(_, tx)| tx),
    })
}

/// Bytes received and sent on all non-loopback interfaces in `net/dev`. `None` if there are none,
/// as on a disconnected node.
fn traffic(table: &str) -> Option<(u64, u64)> {
    let interfaces = InterfaceDeviceStatus::from_read(table.as_bytes())
        .ok()?
        .0
        .into_values()
        .filter(|interface| interface.name != "lo");
    interfaces
        .map(|interface| (interface.recv_bytes, interface.sent_bytes))
        .reduce(|sum, next| (sum.0 + next.0, sum.1 + next.1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traffic_is_summed_without_the_loopback() {
        let row = |name: &str, rx: u64, tx: u64| {
            format!("  {name}: {rx} 1 0 0 0 0 0 0 {tx} 1 0 0 0 0 0 0\n")
        };
        let loopback = "Inter-| Receive | Transmit\n face |bytes packets\n".to_owned()
            + &row("lo", 1510, 1510);
        assert_eq!(
            traffic(&format!(
                "{loopback}{}{}",
                row("eth0", 59_815, 81_263),
                row("eth1", 5, 7)
            )),
            Some((59_820, 81_270))
        );
        assert_eq!(
            (
                traffic(&loopback),
                traffic(&format!("{loopback}eth0: 12 x"))
            ),
            (None, None)
        );
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_process_outside_the_container_has_no_usage() {
        let pid = i64::from(std::process::id());
        assert_eq!(
            [usage(pid, "0f3c", true), usage(pid, "", true)],
            [None, None]
        );
        // Every process is in some cgroup, and each line of that file contains a colon.
        let found = usage(pid, ":", true).unwrap();
        assert!(
            found.cpu_us_total.is_some() && found.memory_bytes.is_some_and(|bytes| bytes > 100_000),
            "{found:?}"
        );
        assert_eq!(usage(pid, ":", false).unwrap().rx_bytes_total, None);
    }
}
