//! Runs `chaos run` once and samples its resource usage from outside, including startup, the audit
//! and the report.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use procfs_core::FromRead;
use procfs_core::process::Stat;
use serde_json::Value;
use tempfile::TempDir;

use crate::measured::status_number;
use crate::run::{POLL_INTERVAL, Run};

/// The exit codes of PASS, FAIL and UNKNOWN. A late generator is a valid result here.
pub(crate) const EXIT_CODES_WITH_RESULTS: [i32; 3] = [0, 1, 4];

/// A finished run. Dropping it removes its files.
pub(crate) struct FinishedRun {
    folder: TempDir,
    pub(crate) json: Value,
    pub(crate) usage: Usage,
}

/// The last sample before the process exited. Its children are not counted.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Usage {
    pub(crate) cpu_seconds: Option<f64>,
    pub(crate) memory_bytes_max: Option<u64>,
}

impl Usage {
    pub(crate) fn sample(&mut self, process: u32) {
        let read = |file: &str| fs::read_to_string(format!("/proc/{process}/{file}")).ok();
        let ticks = read("stat").and_then(|stat| cpu_ticks(&stat));
        self.cpu_seconds = ticks
            .map(|ticks| ticks as f64 / rustix::param::clock_ticks_per_second() as f64)
            .or(self.cpu_seconds);
        self.memory_bytes_max = read("status")
            .and_then(|status| Some(status_number(&status, "VmHWM:")? * 1_024))
            .or(self.memory_bytes_max);
    }
}

/// Returns user plus system time.
fn cpu_ticks(stat: &str) -> Option<u64> {
    Stat::from_read(stat.as_bytes())
        .ok()
        .map(|stat| stat.utime + stat.stime)
}

impl FinishedRun {
    /// `command` must start `chaos`, either directly or through a program that execs it.
    pub(crate) async fn run(
        mut command: Command,
        plan: &str,
        flags: &[&str],
    ) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let [plan_file, results, log] =
            ["plan.toml", "results", "output.txt"].map(|name| folder.path().join(name));
        fs::write(&plan_file, plan)?;
        let output = fs::File::create(&log)?;
        command
            .arg("run")
            .arg(&plan_file)
            .args(flags)
            .arg("--quiet")
            .arg("--out")
            .arg(&results);
        command
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output);
        let mut run = Run::start(&mut command)
            .with_context(|| format!("cannot run {}", command.get_program().display()))?;
        let mut usage = Usage::default();
        let status = loop {
            usage.sample(run.id());
            match run.status()? {
                Some(status) => break status,
                None => tokio::time::sleep(POLL_INTERVAL).await,
            }
        };
        let has_results = status
            .code()
            .is_some_and(|code| EXIT_CODES_WITH_RESULTS.contains(&code));
        ensure!(
            has_results,
            "chaos run ended with {status}:\n{}",
            fs::read_to_string(log).unwrap_or_default()
        );
        Ok(Self {
            json: serde_json::from_str(&fs::read_to_string(results.join("run.json"))?)?,
            folder,
            usage,
        })
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join("results").join(name)
    }

    pub(crate) fn number(&self, pointer: &str) -> Option<u64> {
        self.json.pointer(pointer).and_then(Value::as_u64)
    }
}

/// Returns `named`, or else `target/release/chaos` when this program is
/// `target/release/examples/bench`.
pub(crate) fn program(named: Option<&Path>) -> anyhow::Result<PathBuf> {
    let executable = std::env::current_exe()?;
    let beside = executable
        .parent()
        .and_then(Path::parent)
        .map(|folder| folder.join("chaos"));
    named
        .map(Path::to_owned)
        .or(beside)
        .context("cannot locate this program's directory; use --chaos")
}

pub(crate) fn write_rows(path: &Path, rows: &[impl serde::Serialize]) -> anyhow::Result<()> {
    let mut writer = csv::Writer::from_path(path)?;
    for row in rows {
        writer.serialize(row)?;
    }
    Ok(writer.flush()?)
}

#[test]
fn the_last_sample_remains_when_the_process_is_gone() {
    let mut usage = Usage::default();
    usage.sample(std::process::id());
    let sampled = (usage.cpu_seconds.unwrap(), usage.memory_bytes_max.unwrap());
    usage.sample(u32::MAX);
    assert_eq!(usage.cpu_seconds.zip(usage.memory_bytes_max), Some(sampled));
}

#[test]
fn cpu_time_is_user_and_system_time_without_children() {
    let other_fields = " 0".repeat(32);
    assert_eq!(
        cpu_ticks(&format!(
            "7 (a b) c) S 1 7 7 0 -1 4194304 90 0 0 0 120 30 500 600 20 0 1{other_fields}"
        )),
        Some(150)
    );
    assert_eq!(cpu_ticks(""), None);
}
