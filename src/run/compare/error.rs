//! Why a comparison could not be carried out or told.

use std::io;
use std::path::{Path, PathBuf};

use crate::cluster::ClusterError;
use crate::plan::vary::VaryError;
use crate::record::error::RecordError;
use crate::report::replay::ReplayError;
use crate::run::RunError;

/// Why a comparison could not be carried out or told. What its runs measured is not among these.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CompareError {
    /// A run could not be carried out.
    #[error("{run} could not be completed: {source}{}", kept(*finished, folder))]
    Run {
        /// Which run of how many.
        run: String,
        /// How many are finished.
        finished: usize,
        /// The comparison's folder.
        folder: PathBuf,
        /// What the last attempt said.
        source: Box<RunError>,
    },
    /// The plan cannot be varied so. The arguments' fault: exit code 2.
    #[error(transparent)]
    Vary(#[from] VaryError),
    /// The cluster that the runs share could not be removed.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The folder holds another comparison. The arguments' fault: exit code 2.
    #[error("{} contains a comparison that differs in {what}\n  choose another directory with --out, or resume that comparison: chaos compare --resume {}", folder.display(), folder.display())]
    OtherComparison {
        /// The folder.
        folder: PathBuf,
        /// What differs.
        what: String,
    },
    /// The folder holds no comparison. The arguments' fault: exit code 2.
    #[error("{} is not a comparison directory: comparison.json is missing", folder.display())]
    NoComparison {
        /// The folder.
        folder: PathBuf,
    },
    /// A single run has nothing to be compared with. The arguments' fault: exit code 2.
    #[error(
        "{} is not a comparison directory, and one run cannot be compared; pass a second run, or a plan with --vary",
        folder.display()
    )]
    OneRun {
        /// Its folder.
        folder: PathBuf,
    },
    /// A folder was named twice. The arguments' fault: exit code 2.
    #[error("{} is listed twice: a run cannot be compared with itself", folder.display())]
    FolderTwice {
        /// The folder.
        folder: PathBuf,
    },
    /// Two cells have one name. The arguments' fault: exit code 2.
    #[error("two variants are named `{name}`; give each --cell a different name")]
    CellTwice {
        /// The name.
        name: String,
    },
    /// A comparison was named where runs are. The arguments' fault: exit code 2.
    #[error("{} is a comparison, not a run; pass it alone, or pass runs from {}", folder.display(), folder.join("runs").display())]
    AmongRuns {
        /// Its folder.
        folder: PathBuf,
    },
    /// Another process works on the comparison. The arguments' fault: exit code 2.
    #[error("process {pid} is running the comparison in {}; wait for it to finish", folder.display())]
    InUse {
        /// The folder.
        folder: PathBuf,
        /// The process.
        pid: u32,
    },
    /// A process works on the comparison, or did, that cannot be seen from here. The arguments' fault: exit code 2.
    #[error("process {pid} on {host} has locked this comparison and cannot be checked from this host\n  if it has exited, remove {}", file.display())]
    PerhapsInUse {
        /// The file that says so.
        file: PathBuf,
        /// The process.
        pid: u32,
        /// Its machine.
        host: String,
    },
    /// The manifest is of another version.
    #[error("{} has format {found}, but this version of chaos supports format {known}\n  upgrade chaos to read it", path.display())]
    Format {
        /// The file.
        path: PathBuf,
        /// Its format.
        found: u32,
        /// The only one that is known.
        known: u32,
    },
    /// The manifest says what cannot be.
    #[error("{} is damaged: {what}\n  the runs are unaffected; compare them with: chaos compare --cell NAME=DIR,DIR", path.display())]
    Flawed {
        /// The file.
        path: PathBuf,
        /// What cannot be.
        what: String,
    },
    /// This version of `chaos` makes other runs of the same arguments.
    #[error("chaos {chaos} started the comparison in {}, and this version would schedule different runs\n  resume with that version, or report the finished runs: chaos compare {}", folder.display(), folder.display())]
    MadeOtherwise {
        /// The folder.
        folder: PathBuf,
        /// The version that began it.
        chaos: String,
    },
    /// The manifest cannot be read or written as JSON.
    #[error("{} is not a valid comparison manifest: {source}\n  the runs are unaffected; compare them with: chaos compare --cell NAME=DIR,DIR", path.display())]
    Manifest {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        source: serde_json::Error,
    },
    /// A file or folder of the comparison could not be used.
    #[error("{}: {source}", path.display())]
    File {
        /// Which.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// The comparison's folder could not be made.
    #[error(transparent)]
    Folder(#[from] RecordError),
    /// A run could not be read back.
    #[error(transparent)]
    Replay(#[from] ReplayError),
}

/// What to do next, if anything is there to go on with.
fn kept(finished: usize, folder: &Path) -> String {
    let next = format!("resume with: chaos compare --resume {}", folder.display());
    match finished {
        0 => String::new(),
        1 => format!("\n  the finished run is kept; {next}"),
        several => format!("\n  the {several} finished runs are kept; {next}"),
    }
}

impl CompareError {
    /// Whether an argument or the plan is at fault, as opposed to the environment (exit codes 2 and 3).
    #[must_use]
    pub fn is_request_fault(&self) -> bool {
        match self {
            Self::Run { source, .. } => source.is_request_fault(),
            Self::Cluster(error) => error.is_request_fault(),
            Self::Vary(_) | Self::OneRun { .. } | Self::FolderTwice { .. } | Self::CellTwice { .. } | Self::AmongRuns { .. } => true,
            Self::OtherComparison { .. } | Self::NoComparison { .. } | Self::InUse { .. } | Self::PerhapsInUse { .. } => true,
            Self::Format { .. } | Self::Manifest { .. } | Self::Flawed { .. } | Self::MadeOtherwise { .. } => true,
            Self::Folder(error) => matches!(error, RecordError::FolderInUse { .. }),
            Self::File { .. } => false,
            // As `chaos report` has it.
            Self::Replay(_) => false,
        }
    }
}
