//! The container engine restarts under a run.
//!
//! The test has its own `dockerd`, in private network and mount namespaces: with `--bridge=none` it
//! deletes the `docker0` that it can see, and it would share a `containerd` that it finds in
//! `/run`.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use chaos_cluster::daemon::Daemon;
use chaos_cluster::image;

use super::surviving::assert_unknown;
use crate::plans::one_node;
use crate::program::{Running, leftovers_at, run_command, signal};
use crate::results::{Results, events};
use crate::support::{self, KAFKA};

/// Polls for up to a minute, and returns whether the condition became true.
fn poll_until(mut holds: impl FnMut() -> bool) -> bool {
    (0..300).any(|_| {
        std::thread::sleep(Duration::from_millis(200));
        holds()
    })
}

/// What happens to containers when their engine stops.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnShutdown {
    KeepRunning,
    End,
}

/// A private container engine. It has no networks, so nodes use the loopback interface of its
/// namespace.
struct PrivateDaemon {
    folder: tempfile::TempDir,
    /// Keeps the namespaces alive until its standard input is closed.
    namespaces: Child,
    process: Option<Child>,
}

impl PrivateDaemon {
    fn start(on_shutdown: OnShutdown) -> Self {
        let script = "ip link set lo up && mount -t tmpfs tmpfs /run && echo ready && exec cat";
        let mut unshare = Command::new("unshare");
        unshare.args([
            "--net",
            "--mount",
            "--propagation",
            "slave",
            "sh",
            "-c",
            script,
        ]);
        let namespaces = unshare
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut engine = Self {
            folder: tempfile::tempdir().unwrap(),
            namespaces,
            process: None,
        };
        let ready = BufReader::new(engine.namespaces.stdout.take().unwrap())
            .lines()
            .next();
        assert!(
            ready.is_some(),
            "cannot set up namespaces; this test needs root and iproute2"
        );
        std::fs::write(engine.path("daemon.json"), "{}").unwrap();
        assert!(
            engine.up(on_shutdown),
            "dockerd does not start: {}",
            std::fs::read_to_string(engine.path("log")).unwrap()
        );
        engine
    }

    /// A command that runs in the engine's namespaces.
    fn inside(&self, program: impl AsRef<OsStr>) -> Command {
        let mut nsenter = Command::new("nsenter");
        nsenter
            .args([
                "--net",
                "--mount",
                "--target",
                &self.namespaces.id().to_string(),
            ])
            .arg(program);
        nsenter
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn host(&self) -> String {
        format!("unix://{}", self.path("engine.sock").display())
    }

    /// Starts `dockerd` and waits until it responds.
    fn up(&mut self, on_shutdown: OnShutdown) -> bool {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.path("log"))
            .unwrap();
        let mut dockerd = self.inside("dockerd");
        dockerd.args(["--bridge=none", "--iptables=false", "--ip6tables=false"]);
        dockerd.arg(format!(
            "--live-restore={}",
            on_shutdown == OnShutdown::KeepRunning
        ));
        dockerd.arg("--host").arg(self.host());
        for (option, name) in [
            ("--data-root", "data"),
            ("--exec-root", "exec"),
            ("--pidfile", "pid"),
            ("--config-file", "daemon.json"),
        ] {
            dockerd.arg(option).arg(self.path(name));
        }
        let Ok(process) = dockerd.stdout(log.try_clone().unwrap()).stderr(log).spawn() else {
            return false;
        };
        self.process = Some(process);
        poll_until(|| {
            self.docker(&["version"])
                .output()
                .is_ok_and(|output| output.status.success())
        })
    }

    /// Stops `dockerd` with SIGTERM, as a package upgrade does.
    fn down(&mut self) {
        let Some(mut process) = self.process.take() else {
            return;
        };
        signal(&process, "TERM");
        let has_ended = poll_until(|| process.try_wait().unwrap().is_some());
        let _ = process.kill();
        assert!(
            has_ended || std::thread::panicking(),
            "dockerd ignores SIGTERM"
        );
    }

    fn docker(&self, arguments: &[&str]) -> Command {
        let mut docker = Command::new("docker");
        docker.arg("--host").arg(self.host()).args(arguments);
        docker
    }

    /// Copies an image from the host's engine.
    fn load(&self, image: &str) {
        let mut saving = Command::new("docker")
            .args(["save", image])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let loaded = self
            .docker(&["load"])
            .stdin(saving.stdout.take().unwrap())
            .output()
            .unwrap();
        assert!(
            loaded.status.success() && saving.wait().unwrap().success(),
            "{loaded:?}"
        );
    }
}

impl Drop for PrivateDaemon {
    fn drop(&mut self) {
        // Containers may outlive the engine. If the test failed during a restart, start the engine
        // again to remove them.
        if self.process.is_some() || (self.path("data").exists() && self.up(OnShutdown::End)) {
            let listed = self
                .docker(&["ps", "-aq"])
                .output()
                .map(|output| String::from_utf8_lossy(&output.stdout).into_owned());
            for container in listed.unwrap_or_default().lines() {
                let _ = self.docker(&["rm", "-f", container]).output();
            }
        }
        self.down();
        // `wait` closes its standard input first. The engine's mounts disappear with the namespace.
        let _ = self.namespaces.wait();
    }
}

#[tokio::test]
async fn as_root_an_engine_that_restarts_under_a_run_is_survived_with_and_without_its_containers() {
    let _turn = support::turn(1).await;
    let host_bridge = || std::fs::read_to_string("/sys/class/net/docker0/ifindex").ok();
    let before = host_bridge();
    let mut engine = PrivateDaemon::start(OnShutdown::KeepRunning);
    engine.load(
        &image::find(&Daemon::connect().await.unwrap(), KAFKA)
            .await
            .unwrap()
            .unwrap(),
    );
    let folder = tempfile::tempdir().unwrap();
    let survived = restarted_under_a_run(
        &mut engine,
        OnShutdown::KeepRunning,
        &folder.path().join("lived-on"),
    )
    .await;
    let totals = &survived.run["totals"];
    assert!(
        totals["due"].as_u64() > Some(0) && totals["ok"] == totals["due"],
        "it is not needed under load: {totals}"
    );
    assert_eq!(survived.run["unplanned"], serde_json::json!([]));
    let states: Vec<String> = survived
        .rows("brokers.csv")
        .into_iter()
        .map(|mut row| row.remove("state").unwrap())
        .collect();
    assert!(
        states.iter().any(String::is_empty) && states.iter().any(|state| state == "running"),
        "unknown while it was away: {states:?}"
    );

    engine.down();
    assert!(engine.up(OnShutdown::End));
    let ended =
        restarted_under_a_run(&mut engine, OnShutdown::End, &folder.path().join("ended")).await;
    assert_unknown(&ended, "the container of broker 1 exited (observed at");
    assert_eq!(host_bridge(), before, "the host's docker0 is untouched");
}

/// Runs a plan, stops the engine for a few seconds under load, and asserts that nothing is left
/// behind.
async fn restarted_under_a_run(
    engine: &mut PrivateDaemon,
    on_shutdown: OnShutdown,
    folder: &Path,
) -> Results {
    std::fs::create_dir(folder).unwrap();
    let plan = one_node("25s", "[audit]\nwithin = \"5s\"")
        .replace("nodes = 1", "nodes = 1\nnetwork = \"host\"");
    let (program, out) = run_command(folder, &plan);
    let mut running = Running::of(
        engine
            .inside(program.get_program())
            .args(program.get_args())
            .env("DOCKER_HOST", engine.host()),
    );
    running.wait_for("steady");
    engine.down();
    support::until("the node's state is unknown", || {
        events(&out, &["broker"])
            .iter()
            .any(|event| event["state"].is_null())
    })
    .await;
    assert!(engine.up(on_shutdown));
    let results = running.results(&out);
    assert_eq!(leftovers_at(&engine.host(), &results.run), [""; 0]);
    results
}
