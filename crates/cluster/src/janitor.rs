//! Removes clusters orphaned by a killed `chaos`. It never touches resources that a live process
//! owns, that are kept on purpose, or that lack our label.

use std::time::Duration;

use serde::Serialize;

use super::daemon::Daemon;
use super::inventory::{self, RunObjects};
use super::owner::{Liveness, Owner};
use super::{ClusterError, remove};

/// Timeout for removing one orphan. It is short, because it delays a cluster start and longer waits
/// rarely help.
const SWEEP_TIMEOUT: Duration = Duration::from_secs(15);

/// The janitor's classification of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fate {
    /// Its owner is dead and it is not kept, so it is removed.
    Leftover,
    /// It is meant to outlive its owner.
    Kept,
    /// Its owner is still running.
    InUse,
    /// Its owner is not in the labels or cannot be checked from here, so the user must decide.
    Unknown,
}

impl Fate {
    /// Whether a sweep removes it. A normal sweep removes only orphans; `all` adds kept clusters
    /// and those with an unknown owner.
    pub fn is_swept(self, all: bool) -> bool {
        match self {
            Self::Leftover => true,
            Self::Kept | Self::Unknown => all,
            Self::InUse => false,
        }
    }

    /// A description for listings.
    pub fn words(self) -> &'static str {
        match self {
            Self::Leftover => "orphaned (its process has exited)",
            Self::Kept => "kept",
            Self::InUse => "in use",
            Self::Unknown => "unknown owner",
        }
    }
}

/// Classifies one run's resources.
#[must_use]
pub fn fate_of(objects: &RunObjects) -> Fate {
    decide(
        objects.is_kept(),
        objects.owner().as_ref().map(Owner::liveness),
    )
}

/// A live owner takes precedence: a kept cluster is in use until the run that created it ends.
fn decide(is_kept: bool, owner: Option<Liveness>) -> Fate {
    match (is_kept, owner) {
        (_, Some(Liveness::Alive)) => Fate::InUse,
        (true, _) => Fate::Kept,
        (false, Some(Liveness::Dead)) => Fate::Leftover,
        (false, Some(Liveness::Unknown) | None) => Fate::Unknown,
    }
}

/// The result of a sweep.
#[derive(Debug, Default)]
pub(crate) struct Sweep {
    /// The runs that were removed.
    pub(crate) removed: Vec<String>,
    /// The runs that could not be removed completely, with the error.
    pub(crate) left: Vec<(String, ClusterError)>,
}

/// Removes orphaned clusters. One that cannot be removed does not block the others, and stays for
/// the next sweep.
///
/// # Errors
/// If the engine cannot list the resources.
pub(crate) async fn sweep(daemon: &Daemon) -> Result<Sweep, ClusterError> {
    let mut sweep = Sweep::default();
    for (run, objects) in inventory::all(daemon).await? {
        if fate_of(&objects).is_swept(false) {
            match remove::run_within(daemon, &run, SWEEP_TIMEOUT).await {
                Ok(_) => sweep.removed.push(run),
                Err(error) => sweep.left.push((run, error)),
            }
        }
    }
    Ok(sweep)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fake::FakeEngine;
    use crate::labels;
    use crate::owner::Place;

    /// Two clusters of dead owners; the network of the first cannot be removed.
    #[tokio::test(start_paused = true)]
    async fn a_failed_removal_does_not_block_the_others() {
        let place = Place::current().to_label();
        let network = move |run: &str| {
            let labels = [
                (labels::RUN, run),
                (labels::OWNER_PID, "4294967290"),
                (labels::OWNER_START, "7"),
                (labels::OWNER_PLACE, &place),
            ];
            let labels = labels
                .map(|(label, value)| format!(r#""{label}":"{value}""#))
                .join(",");
            format!(r#"{{"Id":"{run}","Name":"{run}","Labels":{{{labels}}}}}"#)
        };
        let gone = std::sync::atomic::AtomicBool::new(false);
        let engine = FakeEngine::start(move |path| {
            let is_gone = gone.load(std::sync::atomic::Ordering::Relaxed);
            let networks = if is_gone || path.contains("first") {
                vec!["first"]
            } else {
                vec!["first", "second"]
            };
            let networks: Vec<_> = networks
                .into_iter()
                .filter(|run| !path.contains("%3D") || path.contains(run))
                .map(&network)
                .collect();
            match path {
                "/networks/first" => Some((
                    "500 Internal Server Error",
                    r#"{"message":"so it is"}"#.to_owned(),
                )),
                "/networks/second" => {
                    gone.store(true, std::sync::atomic::Ordering::Relaxed);
                    Some(("204 No Content", String::new()))
                }
                _ if path.starts_with("/networks") => {
                    Some(("200 OK", format!("[{}]", networks.join(","))))
                }
                _ if path.starts_with("/volumes") => {
                    Some(("200 OK", r#"{"Volumes":[]}"#.to_owned()))
                }
                _ => Some(("200 OK", "[]".to_owned())),
            }
        });
        let daemon = Daemon::connect_to(&engine.address()).await.unwrap();
        let sweep = sweep(&daemon).await.unwrap();
        assert_eq!(sweep.removed, ["second"], "{:?}", engine.requests());
        let [(run, error)] = &sweep.left[..] else {
            panic!("{sweep:?}")
        };
        assert!(
            run == "first" && error.to_string().contains("network first"),
            "{error}"
        );
    }

    #[test]
    fn only_orphaned_clusters_are_swept_by_default() {
        let cases = [
            (false, Some(Liveness::Alive), Fate::InUse, false, false),
            (false, Some(Liveness::Dead), Fate::Leftover, true, true),
            (false, Some(Liveness::Unknown), Fate::Unknown, false, true),
            (false, None, Fate::Unknown, false, true),
            (true, Some(Liveness::Alive), Fate::InUse, false, false),
            (true, Some(Liveness::Dead), Fate::Kept, false, true),
            (true, Some(Liveness::Unknown), Fate::Kept, false, true),
            (true, None, Fate::Kept, false, true),
        ];
        for (is_kept, owner, fate, by_janitor, by_all) in cases {
            let name = format!("kept {is_kept}, owner {owner:?}");
            assert_eq!(decide(is_kept, owner), fate, "{name}");
            assert_eq!(
                (fate.is_swept(false), fate.is_swept(true)),
                (by_janitor, by_all),
                "{name}"
            );
        }
    }
}
