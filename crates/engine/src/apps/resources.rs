//! Samples what the processes of each instance use: its own process, and all that descend from it.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use procfs_core::FromRead;
use procfs_core::process::Schedstat;

use super::app::App;
use super::outside_state::Sockets;
use chaos_app_tracker::Input;
use chaos_cluster::confinement::processes::Processes;
use chaos_recording::apps::Resources;

const INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn sample(apps: Vec<Arc<App>>, finds_outside_state: bool) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let processes = Processes::read();
        let sockets = finds_outside_state.then(Sockets::read);
        for app in &apps {
            for (instance, pid) in app.pids() {
                if let Some(used) = used_by(pid, &processes, sockets.as_ref()) {
                    app.wire.apply(Input::Resources(instance, used));
                }
            }
        }
    }
}

/// `None` if the process has ended. `sockets` are given to look for state outside Kafka.
fn used_by(root: i32, processes: &Processes, sockets: Option<&Sockets>) -> Option<Resources> {
    processes.stat(root).filter(|stat| stat.state != 'Z')?;
    let mut used = Resources {
        open_files: Some(0),
        ..Resources::default()
    };
    let tree = processes.tree(root);
    for stat in tree.iter().filter_map(|pid| processes.stat(*pid)) {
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
            .map(|(sum, process_files)| sum + process_files);
        used.has_outside_state = used
            .has_outside_state
            .max(sockets.map(|sockets| sockets.has_outside_state(stat.pid)));
    }
    Some(used)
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
        let used = used_by(pid, &Processes::read(), None).unwrap();
        assert_eq!(
            (used.threads, used.open_files),
            (2, open_files(pid).map(|files| 2 * files + 3))
        );
        drop(outer.stdin.take());
        outer.wait().unwrap();
        assert_eq!(used_by(pid, &Processes::read(), None), None);
    }
}
