//! Process exit codes. They are a stable interface for scripts.

use std::process::ExitCode;

use chaos_analysis::findings::Verdict;

/// The outcome of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The command succeeded. For a run, the verdict is PASS.
    Success,
    /// The verdict is FAIL or HANG, or a trace found something stuck.
    Failed,
    /// The plan or the arguments are invalid.
    Usage,
    /// An environment problem, such as a missing container engine or image, no free port, or no
    /// responding broker.
    Environment,
    /// The verdict is UNKNOWN, or a trace has too little information.
    Unknown,
    /// Stopped by a signal.
    Interrupted,
}

impl Exit {
    /// The numeric exit code.
    #[must_use]
    pub fn code(self) -> u8 {
        match self {
            Self::Success => 0,
            Self::Failed => 1,
            Self::Usage => 2,
            Self::Environment => 3,
            Self::Unknown => 4,
            Self::Interrupted => 130,
        }
    }
}

/// An invalid request on the command line. Results in [`Exit::Usage`].
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct UsageError(pub(super) String);

impl From<Verdict> for Exit {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Pass => Self::Success,
            Verdict::Fail | Verdict::Hang => Self::Failed,
            Verdict::Unknown => Self::Unknown,
            Verdict::Interrupted => Self::Interrupted,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}
