//! Executes one run as a child process with a time limit. `metrics` reads its files.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context as _, bail};
use chaos_common::clock::Clock;

use crate::metrics::{RunFile, run_file};
use crate::rows::RunKey;
use crate::run::{POLL_INTERVAL, Run};
use crate::stop::StopFlag;
use crate::variant::Variant;

/// The time to start and stop the cluster and to read the brokers' logs.
pub(crate) const RUN_OVERHEAD: Duration = Duration::from_secs(35);
/// How much longer than expected a run may take before it is interrupted. Its waits have their own
/// timeouts.
const TIMEOUT_MARGIN: Duration = Duration::from_secs(240);
/// Maximum attempts at a run that ends without results, which a busy machine can cause.
const ATTEMPTS: u32 = 2;
/// Exit codes of runs that have results: PASS, FAIL or HANG, UNKNOWN.
const WITH_RESULTS: [i32; 3] = [0, 1, 4];

/// The error after SIGINT or SIGTERM.
const STOPPED: &str =
    "stopped; completed runs are saved, and the same command resumes the measurement";

/// The program and directory that runs use.
#[derive(Debug)]
pub(crate) struct Runner<'a> {
    /// The `chaos` executable.
    pub(crate) program: &'a Path,
    /// Folder of all runs.
    pub(crate) work: &'a Path,
    pub(crate) clock: &'a Clock,
    /// Set by SIGINT or SIGTERM.
    pub(crate) stop: StopFlag,
}

impl Runner<'_> {
    /// Executes a run, and returns its results folder and `run.json`.
    ///
    /// # Errors
    /// Every attempt failed. The error includes the end of the last one's output.
    pub(crate) fn run(
        &self,
        key: &RunKey,
        variant: &Variant,
    ) -> anyhow::Result<(PathBuf, RunFile)> {
        let mut problem = String::new();
        for _ in 0..ATTEMPTS {
            if self.stop.is_requested() {
                bail!(STOPPED);
            }
            match self.attempt(key, variant) {
                Ok(done) => return Ok(done),
                Err(error) if self.stop.is_requested() => return Err(error),
                Err(error) => problem = format!("{error:#}"),
            }
        }
        bail!(
            "{} on Kafka {} failed {ATTEMPTS} times: {problem}",
            key.plan,
            key.kafka
        )
    }

    fn attempt(&self, key: &RunKey, variant: &Variant) -> anyhow::Result<(PathBuf, RunFile)> {
        let folder = self
            .work
            .join(&key.kafka)
            .join(&key.plan)
            .join(key.repeat.to_string());
        if folder.exists() {
            fs::remove_dir_all(&folder)
                .with_context(|| format!("cannot remove {}", folder.display()))?;
        }
        fs::create_dir_all(&folder)
            .with_context(|| format!("cannot create {}", folder.display()))?;
        let plan = folder.join("plan.toml");
        let out = folder.join("run");
        let progress_file = folder.join("progress.txt");
        fs::write(&plan, &variant.text)?;
        let mut command = Command::new(self.program);
        command
            .arg("run")
            .arg(&plan)
            .arg("--out")
            .arg(&out)
            .args(["--kafka", &key.kafka, "--request-log"])
            .env("NO_COLOR", "1");
        command
            .stdout(File::create(folder.join("summary.txt"))?)
            .stderr(File::create(&progress_file)?);
        let mut run = Run::start(&mut command)
            .with_context(|| format!("cannot run {}", self.program.display()))?;
        let status = self.wait(&mut run, variant.load + RUN_OVERHEAD + TIMEOUT_MARGIN)?;
        let has_results = status
            .code()
            .is_some_and(|code| WITH_RESULTS.contains(&code));
        if !has_results {
            bail!("{status}: {}", last_lines(&progress_file));
        }
        // The brokers' logs take tens of megabytes, and requests.csv has all that is needed from
        // them.
        if out.join("requests.csv").exists() {
            fs::remove_dir_all(out.join("logs"))?;
        } else {
            bail!(
                "the brokers' requests were not counted: {}",
                last_lines(&progress_file)
            );
        }
        let run = run_file(&out)?;
        Ok((out, run))
    }

    /// Waits for the run to exit. On a timeout or a stop request it is interrupted, so that it
    /// removes its cluster.
    fn wait(&self, run: &mut Run, timeout: Duration) -> anyhow::Result<ExitStatus> {
        let deadline = self.clock.now() + timeout;
        while self.clock.now() < deadline && !self.stop.is_requested() {
            if let Some(status) = run.status()? {
                return Ok(status);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        let ended = self.end(run)?;
        if self.stop.is_requested() {
            bail!(STOPPED);
        }
        Ok(ended)
    }

    /// Interrupts a run and waits. If it had to be killed, runs `chaos clean`.
    fn end(&self, run: &mut Run) -> anyhow::Result<ExitStatus> {
        let ended = run.end()?;
        if ended.code().is_some() {
            return Ok(ended);
        }
        match Command::new(self.program)
            .arg("clean")
            .stdout(Stdio::null())
            .status()
        {
            Ok(cleaned) if cleaned.success() => Ok(ended),
            _ => bail!(
                "a run did not shut down cleanly, and its containers could not be removed: `chaos \
                 clean` removes them, `docker ps` shows them"
            ),
        }
    }
}

/// The last lines of a file, for an error message.
fn last_lines(path: &Path) -> String {
    let text = fs::read_to_string(path).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(5)..].join(" | ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::tests::shell;

    fn runner<'a>(clock: &'a Clock, stop: &StopFlag) -> Runner<'a> {
        Runner {
            program: Path::new("true"),
            work: Path::new("."),
            clock,
            stop: stop.clone(),
        }
    }

    #[test]
    fn a_stop_request_ends_the_run() {
        let clock = Clock::real();
        let stop = StopFlag::default();
        stop.request();
        let mut endless = shell("-", "while :; do sleep 0.1; done");
        let error = runner(&clock, &stop)
            .wait(&mut endless, Duration::from_secs(60))
            .unwrap_err()
            .to_string();
        assert!(error.starts_with("stopped"), "{error}");
        assert!(endless.status().unwrap().is_some());
    }

    #[test]
    fn only_a_run_that_times_out_is_interrupted() {
        let clock = Clock::real();
        let stop = StopFlag::default();
        let runner = runner(&clock, &stop);
        assert_eq!(
            runner
                .wait(&mut shell("-", "exit 4"), Duration::from_secs(60))
                .unwrap()
                .code(),
            Some(4)
        );
        let mut slow = shell("exit 7", "while :; do sleep 0.1; done");
        assert_eq!(
            runner
                .wait(&mut slow, Duration::from_millis(1))
                .unwrap()
                .code(),
            Some(7)
        );
    }
}
