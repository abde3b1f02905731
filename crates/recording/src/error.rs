//! Errors in writing or reading a run's results.

use std::io;
use std::path::{Path, PathBuf};

use crate::format::FORMAT;
use crate::histogram::HistogramError;

/// A `Result` with `RecordError`.
pub type Result<T> = std::result::Result<T, RecordError>;

/// Why results could not be written or read.
#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    /// A file operation failed.
    #[error("cannot {action} {}: {source}{}", path.display(), fix(source))]
    Io {
        /// The operation, such as `create`.
        action: &'static str,
        /// The affected path.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// A file has reached its size limit.
    #[error(
        "{} reached the size limit of {} GiB\n  shorten the run or use fewer producers and \
         partitions; the data recorded so far is kept",
        path.display(),
        bytes_max >> 30
    )]
    TooLong {
        /// The file.
        path: PathBuf,
        /// The limit, in bytes.
        bytes_max: u64,
    },
    /// `--out` names a directory that is not empty.
    #[error("{} exists and is not empty; specify a new directory for the results", path.display())]
    FolderInUse {
        /// The directory.
        path: PathBuf,
    },
    /// A line of `facts.jsonl`, other than the last, is not a valid event.
    #[error("{} line {line}: invalid event ({source})", path.display())]
    BadEvent {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
        /// The parser's error.
        source: serde_json::Error,
    },
    /// A value could not be written as JSON.
    #[error("cannot write {} as JSON: {source}", path.display())]
    Json {
        /// The file.
        path: PathBuf,
        /// The serializer's error.
        source: serde_json::Error,
    },
    /// A row could not be written.
    #[error("cannot write {}: {source}", path.display())]
    Csv {
        /// The file.
        path: PathBuf,
        /// The CSV writer's error.
        source: csv::Error,
    },
    /// A histogram in an event cannot be decoded.
    #[error("second {second} of group `{group}`: {source}")]
    Histogram {
        /// The group; empty for the generator's own.
        group: String,
        /// The second.
        second: i64,
        /// The decoding error.
        source: HistogramError,
    },
    /// A newer version of `chaos` wrote the file.
    #[error(
        "{} has format {found}, but this version of chaos supports format {FORMAT}\n  upgrade \
         chaos to read it",
        path.display()
    )]
    Format {
        /// The file.
        path: PathBuf,
        /// Its format.
        found: u32,
    },
}

impl RecordError {
    /// For `map_err` on input and output.
    pub fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_path_buf();
        move |source| Self::Io {
            action,
            path,
            source,
        }
    }

    /// For `map_err` on the histograms of a group's second.
    pub(super) fn histogram(group: &str, second: i64) -> impl Fn(HistogramError) -> Self + Copy {
        move |source| Self::Histogram {
            group: group.to_owned(),
            second,
            source,
        }
    }
}

/// Advice to append to an error message, if there is any.
fn fix(source: &io::Error) -> &'static str {
    match source.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            "\n  free some space, or choose another directory with --out; `chaos report` can read \
             the data recorded so far"
        }
        _ => "",
    }
}
