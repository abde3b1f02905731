//! The machine and commit of a benchmark run. They are recorded before measuring and read when the
//! page is generated.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use chaos_common::clock::Clock;
use serde::{Deserialize, Serialize};

use crate::source;

const FILE: &str = "about.json";

/// The benchmarks, by the names of their result files. One that was measured apart from the others
/// has its own environment.
pub(crate) const PARTS: [&str; 7] = [
    "sink",
    "producers",
    "many",
    "scale",
    "commands",
    "snapshot_swap",
    "micro",
];

fn file_of(folder: &Path, part: &str) -> PathBuf {
    folder.join(format!("{part}.{FILE}"))
}

/// The benchmark environment. A text that cannot be determined is `unknown`, never empty.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Environment {
    pub(crate) command: String,
    pub(crate) began_at: String,
    /// Ends with `+` if the sources had uncommitted changes.
    pub(crate) commit: String,
    pub(crate) rustc: String,
    pub(crate) kernel: String,
    pub(crate) processor: String,
    pub(crate) cores: usize,
    pub(crate) memory_bytes: Option<u64>,
}

impl Environment {
    /// Describes this machine at the current time.
    pub(crate) fn now(command: &str) -> anyhow::Result<Self> {
        let clock = Clock::real();
        let began_at = jiff::Timestamp::try_from(clock.wall_time_of(clock.now()))?;
        let unknown = || "unknown".to_owned();
        Ok(Self {
            command: command.to_owned(),
            began_at: format!("{began_at:.0}"),
            commit: source::commit().unwrap_or_else(unknown),
            rustc: source::output("rustc", &["--version"]).unwrap_or_else(unknown),
            kernel: read("/proc/sys/kernel/osrelease")
                .map_or_else(unknown, |text| format!("Linux {}", text.trim())),
            processor: field("/proc/cpuinfo", "model name").unwrap_or_else(unknown),
            cores: std::thread::available_parallelism()?.get(),
            memory_bytes: field("/proc/meminfo", "MemTotal")
                .and_then(|text| Some(text.split(' ').next()?.parse::<u64>().ok()? * 1_024)),
        })
    }

    /// `part` is `None` for all benchmarks.
    pub(crate) fn write(&self, folder: &Path, part: Option<&str>) -> anyhow::Result<()> {
        fs::create_dir_all(folder)?;
        if part.is_none() {
            for item in PARTS
                .iter()
                .map(|part| file_of(folder, part))
                .filter(|file| file.exists())
            {
                fs::remove_file(item)?;
            }
        }
        let path = part.map_or_else(|| folder.join(FILE), |part| file_of(folder, part));
        Ok(fs::write(path, serde_json::to_string_pretty(self)? + "\n")?)
    }

    pub(crate) fn read(folder: &Path, part: &str) -> anyhow::Result<Self> {
        let part_file = file_of(folder, part);
        let path = if part_file.exists() {
            part_file
        } else {
            folder.join(FILE)
        };
        let text = fs::read_to_string(&path).with_context(|| {
            format!(
                "cannot read {}: run `bench about` before measuring",
                path.display()
            )
        })?;
        Ok(serde_json::from_str(&text)?)
    }
}

fn read(path: &str) -> Option<String> {
    fs::read_to_string(path).ok()
}

/// Returns the value of the first `NAME : value` line in a file.
fn field(path: &str, name: &str) -> Option<String> {
    let text = read(path)?;
    let line = text.lines().find(|line| line.starts_with(name))?;
    Some(line.split_once(':')?.1.trim().to_owned())
}
