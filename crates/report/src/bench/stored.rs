//! A benchmark, read back from its directory.

use std::io;
use std::path::{Path, PathBuf};

use super::{FORMAT, JSON, Report};
use crate::replay::{Replay, ReplayError};
use chaos_analysis::bench::Bench;
use chaos_analysis::bench::stored::Stored;
use chaos_recording::run::RunStarted;

#[derive(Debug, thiserror::Error)]
pub enum StoredBenchError {
    #[error("cannot read {}: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{} has format {format}; open it with a newer version of chaos", path.display())]
    Format { path: PathBuf, format: u64 },
    #[error("{} names no run with a run_started event", path.display())]
    NoRun { path: PathBuf },
    #[error(transparent)]
    Run(#[from] ReplayError),
}

#[derive(Debug)]
pub struct StoredBench {
    /// The content of `bench.json`.
    pub json: String,
    /// The directory of its first run, which has the load as the user gave it.
    pub first_run: PathBuf,
    stored: Stored,
    bench: Bench,
    first: RunStarted,
}

impl StoredBench {
    pub fn is_in(folder: &Path) -> bool {
        folder.join(JSON).exists()
    }

    pub fn read(folder: &Path) -> Result<Self, StoredBenchError> {
        #[derive(serde::Deserialize)]
        struct Version {
            format: u64,
        }
        let path = folder.join(JSON);
        let unreadable = |source| StoredBenchError::Unreadable {
            path: path.clone(),
            source,
        };
        let damaged = |error: serde_json::Error| unreadable(error.into());
        let json = std::fs::read_to_string(&path).map_err(unreadable)?;
        let Version { format } = serde_json::from_str(&json).map_err(damaged)?;
        if format > FORMAT {
            return Err(StoredBenchError::Format { path, format });
        }
        let stored: Stored = serde_json::from_str(&json).map_err(damaged)?;
        let bench = stored.bench();
        let Some(directory) = bench.runs.iter().find_map(|run| run.run.as_ref()) else {
            return Err(StoredBenchError::NoRun { path });
        };
        let first_run = folder.join(directory);
        let first = Replay::read(&first_run)?.run().cloned();
        Ok(Self {
            first: first.ok_or(StoredBenchError::NoRun { path })?,
            first_run,
            json,
            stored,
            bench,
        })
    }

    pub fn report(&self) -> Report<'_> {
        Report {
            bench: &self.bench,
            results: self.stored.results(&self.bench),
            first: &self.first,
            option_warnings: &[],
            warnings: self.stored.warnings.clone(),
            workers: self.stored.workers.unwrap_or(1),
        }
    }
}
