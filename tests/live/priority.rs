//! Keeps other tests from disturbing a run's measurements.
//!
//! Starting JVMs take all the CPU time they can get, so a run under load gets priority over them.
//! That cannot prevent a pause of the whole machine: see `repeats`.

use std::process::Command;

use chaos_cluster::DockerCluster;

/// Whether a run is raised above other processes when its load starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Priority {
    Raised,
    /// As users run it. Only for tests that have the machine to themselves.
    Ordinary,
}

/// Raises the CPU weight of the containers with this label, all alike: a Java client that spins
/// must not starve its brokers. The run may be over by now, so errors are ignored.
pub(crate) fn raise_containers(label: &str) {
    let listed = Command::new("docker")
        .args([
            "ps",
            "-aq",
            &format!("--filter=label=io.kafka-chaos.{label}"),
        ])
        .output()
        .unwrap()
        .stdout;
    let _ = Command::new("docker")
        .args(["update", "--cpu-shares=3072"])
        .args(String::from_utf8_lossy(&listed).lines())
        .output();
}

/// The same for a cluster that a test has started itself.
pub(crate) fn raise_cluster(cluster: &DockerCluster) {
    raise_containers(&format!("run={}", cluster.run_id()));
}

/// Gives real-time priority to the threads that generate load in a process and its workers. Without
/// root they keep their priority.
pub(crate) fn raise_generator(pid: u32) {
    let workers = Command::new("pgrep")
        .args(["-P", &pid.to_string(), "-f", "worker -- "])
        .output()
        .unwrap()
        .stdout;
    for worker in String::from_utf8_lossy(&workers).lines() {
        raise_generator(worker.parse().unwrap());
    }
    for thread in std::fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten()
        .flatten()
    {
        let name = std::fs::read_to_string(thread.path().join("comm")).unwrap_or_default();
        if matches!(name.trim(), "chaos" | "chaos-requester" | "tokio-rt-worker")
            && thread.file_name() != pid.to_string().as_str()
        {
            let _ = Command::new("chrt")
                .args(["--reset-on-fork", "--rr", "--pid", "1"])
                .arg(thread.file_name())
                .output();
        }
    }
}
