//! Errors in running or reporting a comparison.

use std::io;
use std::path::{Path, PathBuf};

use crate::run::RunError;
use chaos_cluster::ClusterError;
use chaos_plan::vary::VaryError;
use chaos_recording::error::RecordError;
use chaos_report::replay::ReplayError;

/// Why a comparison could not be run or reported. A run's verdict is never an error.
#[derive(Debug, thiserror::Error)]
pub enum CompareError {
    /// A run could not be completed.
    #[error("{run} could not be completed: {source}{}", resume_hint(*finished, folder))]
    Run {
        /// The run's number and the total number of runs.
        run: String,
        /// The number of finished runs.
        finished: usize,
        /// The comparison's folder.
        folder: PathBuf,
        /// The error of the last attempt.
        source: Box<RunError>,
    },
    /// The requested variation does not apply to the plan. A usage error: exit code 2.
    #[error(transparent)]
    Vary(#[from] VaryError),
    /// The cluster that the runs share could not be removed.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The directory holds a different comparison. A usage error: exit code 2.
    #[error(
        "{} contains a comparison that differs in {what}\n  choose another directory with --out, \
         or resume that comparison: chaos compare --resume {}",
        folder.display(),
        folder.display()
    )]
    OtherComparison {
        /// The output directory.
        folder: PathBuf,
        /// The first difference between the two comparisons.
        what: String,
    },
    /// The directory holds no comparison. A usage error: exit code 2.
    #[error("{} is not a comparison directory: comparison.json is missing", folder.display())]
    NoComparison {
        /// The directory that was given.
        folder: PathBuf,
    },
    /// Only one run was given. A usage error: exit code 2.
    #[error(
        "{} is not a comparison directory, and one run cannot be compared; pass a second run, or \
         a plan with --vary",
        folder.display()
    )]
    OneRun {
        /// The run's directory.
        folder: PathBuf,
    },
    /// A run was listed twice. A usage error: exit code 2.
    #[error("{} is listed twice: a run cannot be compared with itself", folder.display())]
    FolderTwice {
        /// The run's directory.
        folder: PathBuf,
    },
    /// Two variants have the same name. A usage error: exit code 2.
    #[error("two variants are named `{name}`; give each --variant a different name")]
    VariantTwice {
        /// The duplicate name.
        name: String,
    },
    /// A comparison was listed among runs. A usage error: exit code 2.
    #[error(
        "{} is a comparison, not a run; pass it alone, or pass runs from {}",
        folder.display(),
        folder.join("runs").display()
    )]
    AmongRuns {
        /// The comparison's directory.
        folder: PathBuf,
    },
    /// Another process is running the comparison. A usage error: exit code 2.
    #[error(
        "process {pid} is running the comparison in {}; wait for it to finish", folder.display()
    )]
    InUse {
        /// The comparison's directory.
        folder: PathBuf,
        /// The process that holds the lock.
        pid: u32,
    },
    /// The comparison is locked by a process whose liveness cannot be checked from here. A usage
    /// error: exit code 2.
    #[error(
        "process {pid} on {host} has locked this comparison and cannot be checked from this \
         host\n  if it has exited, remove {}",
        file.display()
    )]
    PerhapsInUse {
        /// The lock file.
        file: PathBuf,
        /// The process that holds the lock.
        pid: u32,
        /// The host of that process.
        host: String,
    },
    /// The manifest has an unsupported format version.
    #[error(
        "{} has format {found}, but this version of chaos supports format {known}\n  upgrade \
         chaos to read it",
        path.display()
    )]
    Format {
        /// The manifest file.
        path: PathBuf,
        /// The file's format version.
        found: u32,
        /// The supported format version.
        known: u32,
    },
    /// The manifest parses, but is inconsistent.
    #[error(
        "{} is damaged: {what}\n  the runs are unaffected; compare them with: chaos compare \
         --variant NAME=DIR,DIR",
        path.display()
    )]
    Flawed {
        /// The manifest file.
        path: PathBuf,
        /// The inconsistency.
        what: String,
    },
    /// This version of `chaos` would schedule different runs for the same arguments.
    #[error(
        "chaos {chaos} started the comparison in {}, and this version would schedule different \
         runs\n  resume with that version, or report the finished runs: chaos compare {}",
        folder.display(),
        folder.display()
    )]
    VariedDifferently {
        /// The comparison's directory.
        folder: PathBuf,
        /// The version that started the comparison.
        chaos: String,
    },
    /// The manifest cannot be read or written as JSON.
    #[error(
        "{} is not a valid comparison manifest: {source}\n  the runs are unaffected; compare them \
         with: chaos compare --variant NAME=DIR,DIR",
        path.display()
    )]
    Manifest {
        /// The manifest file.
        path: PathBuf,
        /// The JSON error.
        source: serde_json::Error,
    },
    /// An I/O error on a file or directory of the comparison.
    #[error("{}: {source}", path.display())]
    File {
        /// The file or directory.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The comparison's directory could not be created.
    #[error(transparent)]
    Folder(#[from] RecordError),
    /// A run could not be read back.
    #[error(transparent)]
    Replay(#[from] ReplayError),
}

fn resume_hint(finished: usize, folder: &Path) -> String {
    let next = format!("resume with: chaos compare --resume {}", folder.display());
    match finished {
        0 => String::new(),
        1 => format!("\n  the finished run is kept; {next}"),
        several => format!("\n  the {several} finished runs are kept; {next}"),
    }
}

impl CompareError {
    /// Adds the path to an I/O error.
    pub(super) fn at(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::File {
            path: path.to_owned(),
            source,
        }
    }

    /// Whether an argument or the plan is at fault, as opposed to the environment (exit codes 2 and
    /// 3).
    pub(crate) fn is_request_fault(&self) -> bool {
        match self {
            Self::Run { source, .. } => source.is_request_fault(),
            Self::Cluster(error) => error.is_request_fault(),
            Self::Vary(_)
            | Self::OneRun { .. }
            | Self::FolderTwice { .. }
            | Self::VariantTwice { .. }
            | Self::AmongRuns { .. } => true,
            Self::OtherComparison { .. }
            | Self::NoComparison { .. }
            | Self::InUse { .. }
            | Self::PerhapsInUse { .. } => true,
            Self::Format { .. }
            | Self::Manifest { .. }
            | Self::Flawed { .. }
            | Self::VariedDifferently { .. } => true,
            Self::Folder(error) => matches!(error, RecordError::FolderInUse { .. }),
            Self::File { .. } => false,
            // Matches the exit code of `chaos report`.
            Self::Replay(_) => false,
        }
    }
}
