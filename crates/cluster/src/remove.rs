//! Removes everything that has one run's label: containers in any state, their anonymous volumes,
//! and networks.
//!
//! Idempotent, and safe while another process removes the same run.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bollard::errors::Error;
use bollard::query_parameters::{RemoveContainerOptionsBuilder, RemoveVolumeOptions};
use futures_util::future::join_all;

use super::daemon::{Daemon, engine_error, status_of};
use super::inventory::{self, RunObjects};
use super::{ClusterError, RunId};

const REMOVE_TIMEOUT: Duration = Duration::from_secs(60);
/// Time limit for the emergency cleanup to reach the engine.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// Consecutive empty listings required after an interrupted start: a busy engine may still be
/// processing its last request.
const EMPTY_LISTINGS_AFTER_INTERRUPT: u32 = 3;
/// Pause between attempts: the engine cannot remove a network while it is still busy with one of
/// its containers.
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// Counts of removed objects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Removed {
    /// The number of containers.
    pub containers: usize,
    /// The number of networks.
    pub networks: usize,
}

impl Removed {
    /// Formats the counts: "3 containers, 1 network".
    pub fn words(&self) -> String {
        let count = |count: usize, noun: &str| {
            format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
        };
        format!(
            "{}, {}",
            count(self.containers, "container"),
            count(self.networks, "network")
        )
    }
}

/// Removes a run's objects until none is listed.
///
/// # Errors
/// The engine's error or [`ClusterError::NotRemoved`] if objects remain after a minute;
/// [`ClusterError::EngineTooSlow`] if no listing returns.
pub async fn run(daemon: &Daemon, run: &str) -> Result<Removed, ClusterError> {
    run_within(daemon, run, REMOVE_TIMEOUT).await
}

/// Whether resources with this label belong to the run. The Compose projects of its applications
/// have labels of their own.
pub fn is_part_of(label: &str, run: &str) -> bool {
    label
        .strip_prefix(run)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with("-app"))
}

/// As [`run`], and also for the Compose projects of its applications.
pub(super) async fn with_projects(daemon: &Daemon, id: &str) -> Result<(), ClusterError> {
    // This comes first, because it waits for an engine that is restarting.
    run(daemon, id).await?;
    for label in inventory::all(daemon).await?.keys() {
        if is_part_of(label, id) {
            run(daemon, label).await?;
        }
    }
    Ok(())
}

/// As [`run`], with another time limit.
pub(super) async fn run_within(
    daemon: &Daemon,
    run: &str,
    within: Duration,
) -> Result<Removed, ClusterError> {
    until_gone(daemon, run, 1, within).await
}

/// Removes a run until `empty_listings` consecutive listings are empty. Errors are retried, because
/// the engine may be restarting.
async fn until_gone(
    daemon: &Daemon,
    run: &str,
    empty_listings: u32,
    within: Duration,
) -> Result<Removed, ClusterError> {
    let mut removal = Removal {
        daemon,
        run,
        removed: Removed::default(),
        left: None,
        failed: None,
        failing: None,
    };
    let attempts = async {
        let mut empty = 0;
        loop {
            empty = if removal.attempt().await {
                empty + 1
            } else {
                0
            };
            if empty == empty_listings {
                return;
            }
            // List again: a request from an interrupted start may have created another object.
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    };
    match tokio::time::timeout(within, attempts).await {
        Ok(()) => Ok(removal.removed),
        Err(_) => Err(removal.error(within)),
    }
}

#[derive(Debug)]
struct Removal<'a> {
    daemon: &'a Daemon,
    run: &'a str,
    removed: Removed,
    /// Names in the last listing.
    left: Option<String>,
    /// The first error of the last completed attempt.
    failed: Option<ClusterError>,
    /// The first error of the current attempt.
    failing: Option<ClusterError>,
}

impl Removal<'_> {
    /// Lists the run's objects and tries to remove each, even if others fail. Returns whether the
    /// listing was empty.
    async fn attempt(&mut self) -> bool {
        let left = inventory::objects_of_run(self.daemon, self.run).await;
        let is_gone = match left {
            Ok(left) => {
                self.left = Some(names(&left));
                self.containers(&left).await;
                self.networks(&left).await;
                self.volumes(&left).await;
                left == RunObjects::default()
            }
            Err(error) => {
                self.failing = Some(error);
                false
            }
        };
        self.failed = self.failing.take();
        is_gone
    }

    async fn containers(&mut self, left: &RunObjects) {
        let outcomes = join_all(
            left.containers
                .iter()
                .map(|leftover| container(self.daemon, &leftover.id, true)),
        )
        .await;
        for (container, outcome) in left.containers.iter().zip(outcomes) {
            match outcome {
                Ok(by_this_call) => self.removed.containers += usize::from(by_this_call),
                Err(error) => self.fail("container", &container.name, error),
            }
        }
    }

    async fn networks(&mut self, left: &RunObjects) {
        for network in &left.networks {
            match self.daemon.client().remove_network(&network.id).await {
                Ok(()) => self.removed.networks += 1,
                // Already gone, or a container is still attached. The next attempt checks again.
                Err(error) if matches!(status_of(&error), Some(403 | 404 | 409)) => {}
                Err(error) => self.fail("network", &network.name, error),
            }
        }
    }

    /// Removes the volume that marks a kept cluster.
    async fn volumes(&mut self, left: &RunObjects) {
        for volume in &left.volumes {
            match self
                .daemon
                .client()
                .remove_volume(&volume.id, None::<RemoveVolumeOptions>)
                .await
            {
                Ok(()) => {}
                Err(error) if matches!(status_of(&error), Some(404 | 409)) => {}
                Err(error) => self.fail("volume", &volume.name, error),
            }
        }
    }

    fn fail(&mut self, kind: &str, name: &str, error: Error) {
        self.failing
            .get_or_insert_with(|| engine_error(format!("remove the {kind} {name}"))(error));
    }

    fn error(self, within: Duration) -> ClusterError {
        match (self.failing.or(self.failed), self.left) {
            (Some(error), _) => error,
            (None, Some(left)) => ClusterError::NotRemoved {
                run: self.run.to_owned(),
                left,
                within,
            },
            (None, None) => ClusterError::EngineTooSlow {
                doing: format!("list the remaining resources of {}", self.run),
                within,
            },
        }
    }
}

/// Removes a container with its anonymous volumes. Returns `false` if it is already gone, is being
/// removed by another caller, or is running and `force` is not set.
///
/// # Errors
/// Any other error from the engine.
pub(super) async fn container(
    daemon: &Daemon,
    id_or_name: &str,
    force: bool,
) -> Result<bool, Error> {
    let options = RemoveContainerOptionsBuilder::new()
        .force(force)
        .v(true)
        .build();
    match daemon
        .client()
        .remove_container(id_or_name, Some(options))
        .await
    {
        Ok(()) => Ok(true),
        Err(error) if matches!(status_of(&error), Some(404 | 409)) => Ok(false),
        Err(error) => Err(error),
    }
}

fn names(left: &RunObjects) -> String {
    let others = left
        .networks
        .iter()
        .chain(&left.volumes)
        .map(|object| object.name.as_str());
    left.containers
        .iter()
        .map(|container| container.name.as_str())
        .chain(others)
        .collect::<Vec<_>>()
        .join(", ")
}

/// Emergency cleanup: removes a run from code that cannot await, such as a panic hook, a drop or
/// the second Ctrl-C.
///
/// Cheap to clone. It fires at most once across all clones, and never after an orderly teardown. It
/// blocks the calling thread for at most 30 s longer than [`run`].
#[derive(Clone, Debug)]
pub(crate) struct LastResort(Arc<CleanupTarget>);

#[derive(Debug)]
struct CleanupTarget {
    address: String,
    run: RunId,
    is_armed: AtomicBool,
}

impl LastResort {
    pub(crate) fn armed(address: &str, run: &RunId) -> Self {
        Self(Arc::new(CleanupTarget {
            address: address.to_owned(),
            run: run.clone(),
            is_armed: AtomicBool::new(true),
        }))
    }

    /// Disables the cleanup, because the run was removed or is kept.
    pub(crate) fn disarm(&self) {
        self.0.is_armed.store(false, Ordering::SeqCst);
    }

    /// Removes the run, unless it was already removed or is kept.
    ///
    /// # Errors
    /// As [`run`]. The janitor removes any leftovers at the next start.
    pub(crate) fn fire(&self) -> Result<(), ClusterError> {
        if !self.0.is_armed.swap(false, Ordering::SeqCst) {
            return Ok(());
        }
        let target = Arc::clone(&self.0);
        // Use a separate thread and runtime, because the caller's runtime may be shutting down.
        let removal = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .map_err(no_runtime)?;
            runtime.block_on(async {
                let daemon = connect_with_retries(&target.address).await?;
                until_gone(
                    &daemon,
                    target.run.as_str(),
                    EMPTY_LISTINGS_AFTER_INTERRUPT,
                    REMOVE_TIMEOUT,
                )
                .await
            })
        });
        removal
            .join()
            .map_err(|_| no_runtime(std::io::Error::other("the cleanup thread panicked")))?
            .map(drop)
    }
}

async fn connect_with_retries(address: &str) -> Result<Daemon, ClusterError> {
    let mut last_error = None;
    let attempts = async {
        loop {
            match Daemon::connect_to(address).await {
                Ok(daemon) => return daemon,
                Err(error) => last_error = Some(error),
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    };
    tokio::time::timeout(CONNECT_TIMEOUT, attempts)
        .await
        .map_err(|_| {
            last_error.unwrap_or_else(|| ClusterError::EngineTooSlow {
                doing: "respond".to_owned(),
                within: CONNECT_TIMEOUT,
            })
        })
}

fn no_runtime(source: std::io::Error) -> ClusterError {
    ClusterError::File {
        path: "emergency cleanup thread".into(),
        source,
    }
}

/// Runs the emergency cleanup when dropped: on a panic, an error, or cancellation of the future
/// that holds it.
#[derive(Debug)]
pub(crate) struct CleanupGuard(pub(crate) LastResort);

impl Drop for CleanupGuard {
    fn drop(&mut self) {
        // The error cannot be reported here. The janitor finds the leftovers by their labels.
        let _ = self.0.fire();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use super::*;
    use crate::fake::FakeEngine;
    use crate::labels;

    #[tokio::test(start_paused = true)]
    async fn a_restarting_engine_is_retried() {
        chaos_common::clock::loopback::pace_time();
        let requests = AtomicUsize::new(0);
        let engine = FakeEngine::start(move |path| {
            let lists = [
                ("/containers/", "[]"),
                ("/networks", "[]"),
                ("/volumes", r#"{"Volumes":[]}"#),
            ];
            let (_, nothing) = lists.into_iter().find(|(list, _)| path.starts_with(list))?;
            let is_up = requests.fetch_add(1, Ordering::SeqCst) >= 4;
            Some(if is_up {
                ("200 OK", nothing.to_owned())
            } else {
                (
                    "500 Internal Server Error",
                    r#"{"message":"not yet"}"#.to_owned(),
                )
            })
        });
        let daemon = Daemon::connect_to(&engine.address()).await.unwrap();
        assert_eq!(run(&daemon, "some-run").await.unwrap(), Removed::default());
        assert!(engine.requests().len() > 5, "{:?}", engine.requests());
    }

    #[tokio::test(start_paused = true)]
    async fn a_persistent_engine_error_is_returned_with_its_message() {
        let engine = FakeEngine::start(|_| {
            Some((
                "500 Internal Server Error",
                r#"{"message":"broken for good"}"#.to_owned(),
            ))
        });
        let daemon = Daemon::connect_to(&engine.address()).await.unwrap();
        let error = run(&daemon, "some-run").await.unwrap_err();
        assert!(error.to_string().contains("broken for good"), "{error}");
    }

    /// The run has a container that can never be removed, one that can, a network and a volume.
    #[tokio::test(start_paused = true)]
    async fn a_permanent_failure_is_reported_and_does_not_block_other_removals() {
        chaos_common::clock::loopback::pace_time();
        let object = |name: &str| {
            format!(
                r#"{{"Id":"{name}","Names":["/{name}"],"Name":"{name}","Labels":{{"{}":"some-run"}}}}"#,
                labels::RUN
            )
        };
        let volume = object("mark").replace(
            r#""Labels""#,
            r#""Driver":"local","Mountpoint":"","Scope":"local","Options":{},"Labels""#,
        );
        let lists = [
            (
                "/containers/json",
                format!("[{},{}]", object("stuck"), object("good")),
            ),
            ("/networks?", format!("[{}]", object("net"))),
            ("/volumes?", format!(r#"{{"Volumes":[{volume}]}}"#)),
        ];
        let engine = FakeEngine::start(move |path| {
            let list = lists
                .iter()
                .find(|(list, _)| path.starts_with(list))
                .map(|(_, list)| list.clone());
            let removed = if path.contains("stuck") {
                (
                    "500 Internal Server Error",
                    r#"{"message":"device or resource busy"}"#.to_owned(),
                )
            } else {
                ("204 No Content", String::new())
            };
            Some(list.map_or(removed, |list| ("200 OK", list)))
        });
        let daemon = Daemon::connect_to(&engine.address()).await.unwrap();
        let error = run_within(&daemon, "some-run", Duration::from_millis(600))
            .await
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("container stuck") && error.contains("device or resource busy"),
            "{error}"
        );
        let requests = engine.requests();
        for name in [
            "/containers/stuck",
            "/containers/good",
            "/networks/net",
            "/volumes/mark",
        ] {
            assert!(
                requests.iter().filter(|path| path.contains(name)).count() >= 2,
                "{name}: {requests:?}"
            );
        }
    }

    #[test]
    fn a_run_includes_the_projects_of_its_applications_and_no_other_run() {
        assert_eq!(
            ["r1", "r1-app0", "r10", "r10-app0", "r1-x"].map(|label| is_part_of(label, "r1")),
            [true, true, false, false, false]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_hanging_engine_times_out() {
        let engine = FakeEngine::start(|_| Some(("200 OK", "[]".to_owned())));
        let daemon = Daemon::connect_to(&engine.address()).await.unwrap();
        let address = engine.address();
        drop(engine);
        // New connections now wait in the backlog of a listener that never accepts.
        let path = std::path::PathBuf::from(address.trim_start_matches("unix://"));
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        let _listener = tokio::net::UnixListener::bind(&path).unwrap();
        let bounded = tokio::time::timeout(
            REMOVE_TIMEOUT + Duration::from_secs(1),
            run(&daemon, "some-run"),
        );
        let error = bounded.await.unwrap().unwrap_err();
        assert!(error.to_string().contains("list"), "{error}");
        std::fs::remove_dir_all(path.parent().unwrap()).unwrap();
    }

    #[tokio::test]
    async fn only_not_found_and_conflict_are_ignored_when_removing_a_container() {
        let engine = FakeEngine::start(|path| {
            let status = [
                "204 No Content",
                "409 Conflict",
                "500 Internal Server Error",
            ]
            .into_iter()
            .find(|status| path.contains(&status[..3]))?;
            Some((status, r#"{"message":"so it is"}"#.to_owned()))
        });
        let daemon = Daemon::connect_to(&engine.address()).await.unwrap();
        for (name, expected) in [
            ("of-204", Some(true)),
            ("of-409", Some(false)),
            ("of-404", Some(false)),
            ("of-500", None),
        ] {
            assert_eq!(
                container(&daemon, name, true).await.ok(),
                expected,
                "{name}"
            );
        }
    }
}
