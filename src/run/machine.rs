//! Describes the load generator's machine from `/proc`. Values that cannot be read are omitted.

use std::collections::BTreeMap;
use std::fs;
use std::thread::available_parallelism;

use procfs_core::{CpuInfo, FromRead, Meminfo};

use chaos_common::ordering::CollectTree;

/// The machine, for `run.json`: `cores`, `memory_bytes`, `cpu`.
pub(super) fn machine() -> BTreeMap<String, String> {
    let events = [
        (
            "cores",
            available_parallelism().ok().map(|cores| cores.to_string()),
        ),
        (
            "memory_bytes",
            Meminfo::from_file("/proc/meminfo")
                .ok()
                .map(|memory| memory.mem_total.to_string()),
        ),
        (
            "cpu",
            CpuInfo::from_file("/proc/cpuinfo")
                .ok()
                .and_then(|cpus| cpus.model_name(0).map(str::to_owned)),
        ),
    ];
    events
        .into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?)))
        .collect_tree()
}

/// The kernel's release; `None` where it cannot be read.
pub(super) fn kernel() -> Option<String> {
    fs::read_to_string("/proc/sys/kernel/osrelease")
        .ok()
        .map(|release| release.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn this_machine_has_cores_and_memory() {
        let machine = machine();
        assert!(
            machine.contains_key("cores") && machine.contains_key("memory_bytes"),
            "{machine:?}"
        );
    }
}
