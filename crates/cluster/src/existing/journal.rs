//! The journal of a run on an existing cluster: the changes that must be undone if the process is
//! killed.
//!
//! A fault is written to disk before it is injected, and removed when its repair is confirmed. The
//! file is deleted when the cluster is restored.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::prefix_of;
use crate::owner::{Liveness, Owner};
use crate::{ClusterError, RunId, labels};
use chaos_common::digits::shell_quote;
use chaos_common::files::{self, WriteMode};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_model::{NodeAction, NodeControl, secret};

const FORMAT: u32 = 1;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Journal {
    format: u32,
    pub(super) run: String,
    pub(super) cluster_id: String,
    /// The bootstrap servers and advertised listeners, which identify the cluster while it is down.
    pub(super) addresses: Vec<String>,
    owner: HashMap<String, String>,
    pub(super) directory: PathBuf,
    pub(super) has_groups: bool,
    /// The run's topics existed when it first changed a node, and their deletion has not begun.
    #[serde(default)]
    pub(super) has_topics: bool,
    /// In the order of injection.
    pub(super) faults: Vec<NodeFault>,
    pub(super) configs: Vec<ConfigRestore>,
    /// The run's groups whose configuration a program has changed. Deleting a group does not remove
    /// that.
    #[serde(default)]
    pub(super) configured_groups: BTreeSet<String>,
    /// The IDs whose transactions may be open. `None`: the brokers list them.
    #[serde(default)]
    pub(super) transactional_ids: Option<BTreeSet<String>>,
    /// Clients or applications of the run may be running in containers.
    #[serde(default)]
    pub(super) has_containers: bool,
    /// How long its workers and other writers can outlive the run's process.
    #[serde(default)]
    pub(super) writers_stop_time: Duration,
    /// The properties of the lease's topic. The topic that releases it needs the same, and the user
    /// may be unable to read them.
    #[serde(default)]
    pub(super) lease_config: Option<BTreeMap<String, String>>,
    /// The brokers that have a fault. In older journals, also those whose repair was not confirmed.
    pub(super) disturbed: BTreeSet<BrokerId>,
    /// Time since the file was last written.
    #[serde(skip)]
    pub(super) age: Duration,
    /// This process has deleted the run's topics and groups.
    #[serde(skip)]
    pub(super) is_deleted: bool,
    #[serde(skip)]
    path: PathBuf,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct NodeFault {
    pub(super) node: BrokerId,
    pub(super) action: NodeAction,
    pub(super) grace: Duration,
    pub(super) control: NodeControl,
    pub(super) stage: FaultStage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum FaultStage {
    /// The action may still be running.
    Begun,
    Done,
    /// The action reported an error, but may have had an effect.
    Failed,
    /// The repair was performed, but the node is not back yet.
    Repairing,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct ConfigRestore {
    pub(super) broker: BrokerId,
    pub(super) set: BTreeMap<String, String>,
    pub(super) unset: BTreeSet<String>,
}

pub fn directory() -> Result<PathBuf, ClusterError> {
    let variable = |name| {
        std::env::var_os(name)
            .filter(|value| !value.is_empty())
            .map(PathBuf::from)
    };
    let state = variable("XDG_STATE_HOME").or_else(|| Some(variable("HOME")?.join(".local/state")));
    let missing = || {
        ClusterError::unusable(
            "there is no directory for the journal of faults; set HOME or XDG_STATE_HOME"
                .to_owned(),
        )
    };
    Ok(state.ok_or_else(missing)?.join("chaos/journal"))
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> ClusterError {
    move |source| ClusterError::File {
        path: path.to_owned(),
        source,
    }
}

impl Journal {
    /// Creates the file in `folder`.
    pub(super) fn begin(
        folder: &Path,
        run: &RunId,
        cluster_id: &str,
        addresses: &[HostPort],
        has_groups: bool,
    ) -> Result<Self, ClusterError> {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(folder)
            .map_err(failed(folder))?;
        let journal = Self {
            format: FORMAT,
            run: run.to_string(),
            cluster_id: cluster_id.to_owned(),
            addresses: addresses.iter().map(ToString::to_string).collect(),
            owner: labels::run_labels(run, &Owner::current()),
            directory: std::env::current_dir().map_err(failed(Path::new(".")))?,
            has_groups,
            path: folder.join(format!("{run}.json")),
            ..Self::default()
        };
        journal.save().map(|()| journal)
    }

    /// All journals in `folder`, ordered by run ID.
    pub(super) fn all(folder: &Path) -> Result<Vec<Self>, ClusterError> {
        let entries = match fs::read_dir(folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.and_then(|entries| {
                entries
                    .map(|entry| Ok(entry?.path()))
                    .collect::<io::Result<BTreeSet<_>>>()
            }),
        };
        let paths = entries
            .map_err(failed(folder))?
            .into_iter()
            .filter(|path| path.extension().is_some_and(|ending| ending == "json"));
        paths
            .filter_map(|path| Self::read(&path).map_err(failed(&path)).transpose())
            .collect()
    }

    /// `None` if the file is gone because its run has just ended.
    fn read(path: &Path) -> io::Result<Option<Self>> {
        let bytes = match fs::read(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            bytes => bytes?,
        };
        let invalid = |why: String| {
            io::Error::other(format!(
                "{why}; restore the cluster by hand, then remove this journal"
            ))
        };
        let journal: Self = serde_json::from_slice(&bytes)
            .map_err(|error| invalid(format!("line {} is invalid", error.line())))?;
        if journal.format != FORMAT || RunId::new(&journal.run).is_err() {
            return Err(invalid("this version of chaos did not write it".to_owned()));
        }
        let age = fs::metadata(path)
            .and_then(|file| file.modified())
            .ok()
            .and_then(|time| time.elapsed().ok())
            .unwrap_or_default();
        Ok(Some(Self {
            path: path.to_owned(),
            age,
            ..journal
        }))
    }

    /// Applies a change and writes the file. Only its owner can read it, because commands can
    /// contain secrets.
    pub(super) fn update(&mut self, change: impl FnOnce(&mut Self)) -> Result<(), ClusterError> {
        change(self);
        self.save()
    }

    /// The same for the progress of a fault or of its repair. A full disk must not stop that, and
    /// repeating a repair is harmless.
    pub(super) fn note(&mut self, change: impl FnOnce(&mut Self)) {
        if let Err(error) = self.update(change) {
            tracing::info!(%error, "the journal is behind");
        }
    }

    pub(super) fn folder(&self) -> PathBuf {
        self.path.with_file_name("")
    }

    /// Whether a node or a broker property has yet to be restored.
    pub(super) fn has_changed_brokers(&self) -> bool {
        !self.faults.is_empty() || !self.configs.is_empty()
    }

    pub(super) fn may_have_transactions(&self) -> bool {
        self.transactional_ids
            .as_ref()
            .is_none_or(|ids| !ids.is_empty())
    }

    /// Removes the node's faults that match `is_over`.
    pub(super) fn forget(&mut self, node: BrokerId, is_over: impl Fn(&NodeFault) -> bool) {
        self.faults
            .retain(|fault| fault.node != node || !is_over(fault));
        if self.faults.iter().all(|fault| fault.node != node) {
            self.disturbed.remove(&node);
        }
    }

    pub(super) fn has_any(&self, addresses: &[HostPort]) -> bool {
        addresses
            .iter()
            .any(|address| self.addresses.contains(&address.to_string()))
    }

    pub(super) fn servers(&self) -> impl Iterator<Item = HostPort> {
        let parsed = |(host, port): (&str, &str)| {
            Some(HostPort::new(
                host.trim_matches(['[', ']']),
                port.parse().ok()?,
            ))
        };
        self.addresses
            .iter()
            .filter_map(|address| address.rsplit_once(':'))
            .filter_map(parsed)
    }

    /// Each changed property of each broker, with the value that it had before the run. `None`: the
    /// broker had no value of its own.
    pub(super) fn original_properties(&self) -> BTreeMap<(BrokerId, &str), Option<String>> {
        let mut originals = BTreeMap::new();
        for ConfigRestore { broker, set, unset } in self.configs.iter().rev() {
            originals.extend(
                secret::mask_properties(set)
                    .into_iter()
                    .map(|(name, value)| ((*broker, name), Some(value))),
            );
            originals.extend(unset.iter().map(|name| ((*broker, name.as_str()), None)));
        }
        originals
    }

    /// What is left to undo and how, as further lines of an error.
    pub(super) fn by_hand(&self) -> String {
        let server = shell_quote(self.addresses.first().map_or("HOST:PORT", String::as_str));
        let nodes = self.faults.iter().filter_map(|fault| {
            Some(format!(
                "{} node {}",
                fault.action.repair()?.name(),
                fault.node
            ))
        });
        let properties = self
            .original_properties()
            .into_iter()
            .map(|((broker, name), value)| {
                let change = match value {
                    Some(value) => {
                        format!("--add-config {}", shell_quote(&format!("{name}=[{value}]")))
                    }
                    None => format!("--delete-config {}", shell_quote(name)),
                };
                format!(
                    "kafka-configs.sh --bootstrap-server {server} --alter --broker {broker} \
                     {change}"
                )
            });
        let names = (!self.is_deleted).then(|| {
            format!(
                "delete the topics and groups that begin with {}",
                prefix_of(&self.run)
            )
        });
        let groups = self.configured_groups.iter().map(|group| {
            format!(
                "delete the configuration of the group {}",
                group.escape_debug()
            )
        });
        let containers = self.has_containers.then(|| {
            format!(
                "remove the run's containers: chaos clean --run {}",
                self.run
            )
        });
        let transactions = self.may_have_transactions().then(|| {
            format!(
                "abort the open transactions whose IDs begin with {}, or let them time out",
                prefix_of(&self.run)
            )
        });
        let lines = String::from_iter(
            nodes
                .chain(containers)
                .chain(transactions)
                .chain(properties)
                .chain(groups)
                .chain(names)
                .map(|line| format!("\n    {line}")),
        );
        if lines.is_empty() {
            lines
        } else {
            format!("\n  or undo what run {} has left by hand:{lines}", self.run)
        }
    }

    pub(super) fn save(&self) -> Result<(), ClusterError> {
        let write = || {
            files::replace(
                &self.path,
                &serde_json::to_vec_pretty(self)?,
                WriteMode::PrivateAndSynced,
            )
        };
        write().map_err(failed(&self.path))
    }

    pub(super) fn remove(&self) -> Result<(), ClusterError> {
        [&files::partial_path(&self.path), &self.path]
            .into_iter()
            .try_for_each(|path| match fs::remove_file(path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(path)(error)),
                _ => Ok(()),
            })
    }

    /// The ID of its run's process, if a signal has stopped that.
    pub(super) fn suspended_process(&self) -> Option<u32> {
        labels::owner_of(&self.owner)
            .filter(Owner::is_suspended)
            .map(|owner| owner.pid)
    }

    pub(super) fn liveness(&self) -> Liveness {
        labels::owner_of(&self.owner).map_or(Liveness::Unknown, |owner| owner.liveness())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_journal_of_a_release_has_what_its_run_must_restore() {
        let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/data/released");
        for (release, run, has_lease_config) in [
            ("e4750a79", "28b2bbebgvkkpm", false),
            ("7d58ba32", "ba59b881npjjry", true),
        ] {
            let journal = Journal::all(&releases.join(release)).unwrap().remove(0);
            let restore = ConfigRestore {
                broker: BrokerId(1),
                set: BTreeMap::new(),
                unset: ["num.io.threads".to_owned()].into(),
            };
            assert_eq!(journal.lease_config.is_some(), has_lease_config);
            assert_eq!(
                (journal.run.as_str(), journal.configs),
                (run, vec![restore])
            );
        }
    }

    #[test]
    fn a_journal_is_private_and_is_read_back_until_it_is_removed() {
        let folder = tempfile::tempdir().unwrap();
        let mut journal = Journal::begin(
            folder.path(),
            &RunId::new("1a2b3c4d").unwrap(),
            "id",
            &[HostPort::new("k", 1)],
            false,
        )
        .unwrap();
        let control = NodeControl::Commands {
            commands: [(NodeAction::Start, vec!["up".to_owned()])].into(),
            shell: Vec::new(),
            secrets: Vec::new(),
        };
        let fault = NodeFault {
            node: BrokerId(2),
            action: NodeAction::Kill,
            grace: Duration::ZERO,
            control,
            stage: FaultStage::Begun,
        };
        journal
            .update(|journal| journal.faults.push(fault))
            .unwrap();
        let read = Journal {
            age: Duration::ZERO,
            ..Journal::all(folder.path()).unwrap().remove(0)
        };
        assert_eq!((&read, journal.liveness()), (&journal, Liveness::Alive));
        assert_eq!(
            fs::metadata(&journal.path).unwrap().permissions().mode() & 0o077,
            0
        );
        journal.update(|journal| journal.format += 1).unwrap();
        assert!(
            Journal::all(folder.path())
                .unwrap_err()
                .to_string()
                .contains("1a2b3c4d.json: this version of chaos did not write it")
        );
        journal.remove().unwrap();
        assert_eq!(Journal::all(folder.path()).unwrap(), []);
    }
}
