//! Samples what the processes of each instance use: its own process, and all that descend from it.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use procfs_core::FromRead;
use procfs_core::process::{Schedstat, Stat};

use super::app::App;
use super::outside_state::Sockets;
use crate::judge::Input;
use crate::record::apps::Resources;

const INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn sample(apps: Vec<Arc<App>>, finds_outside_state: bool) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let processes = Processes {
            sockets: finds_outside_state.then(Sockets::read),
            ..Processes::read()
        };
        for app in &apps {
            for (instance, pid) in app.pids() {
                if let Some(used) = processes.tree_of(pid) {
                    app.wire.apply(Input::Resources(instance, used));
                }
            }
        }
    }
}

/// The processes of this machine, which include those in its containers.
#[derive(Default)]
pub(super) struct Processes {
    all: BTreeMap<i32, Stat>,
    children: BTreeMap<i32, Vec<i32>>,
    sockets: Option<Sockets>,
}

impl Processes {
    pub(super) fn read() -> Self {
        let mut this = Self::default();
        let pids = fs::read_dir("/proc")
            .into_iter()
            .flatten()
            .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<i32>().ok());
        for stat in pids.filter_map(|pid| Stat::from_file(format!("/proc/{pid}/stat")).ok()) {
            this.children.entry(stat.ppid).or_default().push(stat.pid);
            this.all.insert(stat.pid, stat);
        }
        this
    }

    /// The process, and all that descend from it.
    pub(super) fn descendants(&self, root: i32) -> Vec<i32> {
        let mut found = Vec::new();
        let mut pending = vec![root];
        while let Some(pid) = pending.pop() {
            found.push(pid);
            pending.extend(
                self.children
                    .get(&pid)
                    .into_iter()
                    .flatten()
                    .filter(|child| **child != root),
            );
        }
        found
    }

    /// `None` if the process has ended.
    fn tree_of(&self, root: i32) -> Option<Resources> {
        self.all.get(&root).filter(|stat| stat.state != 'Z')?;
        let mut used = Resources {
            open_files: Some(0),
            ..Resources::default()
        };
        for stat in self
            .descendants(root)
            .iter()
            .filter_map(|pid| self.all.get(pid))
        {
            let ticks =
                stat.utime + stat.stime + stat.cutime.unsigned_abs() + stat.cstime.unsigned_abs();
            used.cpu_us += ticks * 1_000_000 / rustix::param::clock_ticks_per_second();
            used.cpu_wait_us = used
                .cpu_wait_us
                .into_iter()
                .chain(cpu_waits_us(stat.pid))
                .reduce(u64::saturating_add);
            used.rss_bytes += stat.rss * rustix::param::page_size() as u64;
            used.threads += stat.num_threads.unsigned_abs();
            used.open_files = used
                .open_files
                .zip(open_files(stat.pid))
                .map(|(sum, own)| sum + own);
            used.has_outside_state = used.has_outside_state.max(
                self.sockets
                    .as_ref()
                    .map(|sockets| sockets.has_outside_state(stat.pid)),
            );
        }
        Some(used)
    }
}

/// The time that each thread has spent in a run queue. Some kernels do not count it.
fn cpu_waits_us(pid: i32) -> impl Iterator<Item = u64> {
    let threads = fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten();
    threads.filter_map(|thread| {
        Some(
            Schedstat::from_file(thread.ok()?.path().join("schedstat"))
                .ok()?
                .run_delay
                / 1_000,
        )
    })
}

fn open_files(pid: i32) -> Option<u64> {
    match fs::read_dir(format!("/proc/{pid}/fd")) {
        Ok(entries) => Some(entries.count() as u64),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Some(0),
        Err(_) => None,
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn a_tree_has_the_threads_and_files_of_its_children_and_no_others() {
        // Two shells with one thread each wait for the end of their input. The inner one has opened
        // three more files.
        let inner = "exec 5</dev/null 6</dev/null 7</dev/null; echo; read -r _";
        let mut command = Command::new("sh");
        let mut outer = command
            .args(["-c", "sh -c \"$0\"; true", inner])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        BufReader::new(outer.stdout.as_mut().unwrap())
            .read_line(&mut String::new())
            .unwrap();
        let pid = outer.id().cast_signed();
        let used = Processes::read().tree_of(pid).unwrap();
        assert_eq!(
            (used.threads, used.open_files),
            (2, open_files(pid).map(|own| 2 * own + 3))
        );
        drop(outer.stdin.take());
        outer.wait().unwrap();
        assert_eq!(Processes::read().tree_of(pid), None);
    }
}
