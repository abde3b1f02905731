//! The processes of this machine, which include those in its containers.

use std::collections::BTreeMap;
use std::fs;

use procfs_core::FromRead;
use procfs_core::process::Stat;

#[derive(Debug, Default)]
pub struct Processes {
    all: BTreeMap<i32, Stat>,
    children: BTreeMap<i32, Vec<i32>>,
}

pub(crate) fn stat_of(pid: i32) -> Option<Stat> {
    Stat::from_file(format!("/proc/{pid}/stat")).ok()
}

fn all_pids() -> impl Iterator<Item = i32> {
    fs::read_dir("/proc")
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
}

/// One line for each hierarchy. Empty if the process has ended.
pub(super) fn cgroups_of(pid: i32) -> String {
    fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default()
}

pub fn is_in_container(pid: i32, container: &str) -> bool {
    cgroups_of(pid).contains(container)
}

/// The processes in the containers with these IDs, also those of `exec` and of health checks. There
/// are none if the engine is in another PID namespace.
pub(crate) fn in_containers(containers: &[String]) -> Vec<i32> {
    let is_inside = |pid: &i32| {
        let cgroups = cgroups_of(*pid);
        containers.iter().any(|id| cgroups.contains(id))
    };
    all_pids().filter(is_inside).collect()
}

impl Processes {
    pub fn read() -> Self {
        let mut this = Self::default();
        for stat in all_pids().filter_map(stat_of) {
            this.children.entry(stat.ppid).or_default().push(stat.pid);
            this.all.insert(stat.pid, stat);
        }
        this
    }

    pub fn stat(&self, pid: i32) -> Option<&Stat> {
        self.all.get(&pid)
    }

    /// The process, and then all that descend from it. A parent comes before its children.
    pub fn tree(&self, root: i32) -> Vec<i32> {
        let mut found = Vec::new();
        let mut pending = vec![root];
        while let Some(pid) = pending.pop() {
            found.push(pid);
            let children = self.children.get(&pid).into_iter().flatten();
            // The list is not read at one instant, so a reused ID could close a cycle.
            pending.extend(children.filter(|child| **child != root));
        }
        found
    }
}
