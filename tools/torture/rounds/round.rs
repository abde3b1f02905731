//! One round: starts `chaos`, waits for the moment, injects the fault, waits for the exit, and
//! checks the results.

use std::path::{Path, PathBuf};
use std::process::{Command as Program, ExitStatus};
use std::time::Duration;

use serde::Serialize;

use super::checks;
use super::child::Child;
use super::folder::read;
use super::foreign::UnrelatedResources;
use super::schedule::{Command, Trial, Trigger};
use super::tail::Tail;

/// A generous timeout for reaching the moment, and for exiting after the fault.
const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Debug)]
pub(crate) struct Environment<'a> {
    pub(crate) chaos: &'a Path,
    pub(crate) kafka: &'a str,
    pub(crate) work: &'a Path,
    pub(crate) runtime: &'a tokio::runtime::Runtime,
    pub(crate) foreign: &'a UnrelatedResources,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Outcome {
    pub(crate) round: u32,
    pub(crate) command: &'static str,
    pub(crate) blow: &'static str,
    pub(crate) moment: &'static str,
    pub(crate) after_ms: u128,
    /// The exit code, or the signal.
    pub(crate) ended: String,
    /// The verdict in `run.json`, or `none` if the file is missing.
    pub(crate) verdict: String,
    #[serde(serialize_with = "joined")]
    pub(crate) reasons: Vec<String>,
    /// The complete lines of `facts.jsonl`, summed over the runs of a comparison.
    pub(crate) facts: usize,
    /// The number of Docker resources that `chaos clean` had to remove.
    pub(crate) cleaned: usize,
    /// The violated invariants.
    #[serde(serialize_with = "joined")]
    pub(crate) problems: Vec<String>,
}

impl Outcome {
    /// A one-line summary.
    pub(crate) fn line(&self) -> String {
        let what = if self.problems.is_empty() {
            "survived".to_owned()
        } else {
            self.problems.join("; ")
        };
        let ended = &self.ended;
        let verdict = &self.verdict;
        let facts = self.facts;
        let cleaned = self.cleaned;
        let how = format!(
            "{}, {}, {} ms after: {}",
            self.command, self.blow, self.after_ms, self.moment
        );
        format!(
            "round {}: {how}: ended with {ended}, {verdict}, {facts} events, {cleaned} left to \
             clean: {what}",
            self.round
        )
    }
}

fn joined<S: serde::Serializer>(texts: &[String], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&texts.join("; "))
}

/// Runs one round.
///
/// # Errors
/// The round could not be run. Misbehaviour of `chaos` is not an error, but a problem in the
/// outcome.
pub(crate) fn run_round(trial: &Trial, site: &Environment<'_>) -> anyhow::Result<Outcome> {
    let out = site.work.join(format!("round-{}", trial.number));
    let plans = Path::new(env!("CARGO_MANIFEST_DIR")).join("tools/torture/plans");
    let plan = plans.join(if trial.command == Command::ThreeNodes {
        "three-nodes.toml"
    } else {
        "one-node.toml"
    });
    let mut program = Program::new(site.chaos);
    program.env("NO_COLOR", "1").current_dir(site.work);
    match trial.command {
        Command::Compare => program
            .arg("compare")
            .arg(&plan)
            .args(["--vary", "seed=1,2", "--repeat", "1"]),
        Command::OneNode | Command::ThreeNodes => program.arg("run").arg(&plan),
    };
    program.args(["--kafka", site.kafka, "--out"]).arg(&out);
    let mut child = Child::start(&mut program)?;
    // A comparison's run folders are not known in advance, so their events are read just before the
    // fault instead.
    let tail = Tail::follow(&out.join("facts.jsonl"));
    let mut problems = Vec::new();
    let mut seen = Vec::new();
    if wait_for_trigger(trial, &mut child, &tail, &out)? {
        std::thread::sleep(trial.after);
        seen.extend(runs_of(&out).into_iter().map(|run| (read(&run).bytes, run)));
        trial.fault.inject(&mut child)?;
    } else {
        problems.push(format!(
            "the run never reached the trigger point; output:\n{}",
            child.stderr_text()
        ));
    }
    let status = child.end(TIMEOUT)?;
    if status.is_none() {
        problems.push(format!(
            "the run did not end within {} s; output:\n{}",
            TIMEOUT.as_secs(),
            child.stderr_text()
        ));
    }
    let pid = child.pid();
    let output = child.stderr_text();
    drop(child);
    seen.push((tail.seen().unwrap_or_default(), out.clone()));
    let results = checks::after(&checks::RoundState {
        trial,
        site,
        out: &out,
        status,
        pid,
        seen: &seen,
        stderr: &output,
    })?;
    problems.extend(results.problems);
    Ok(Outcome {
        round: trial.number,
        command: trial.command.label(),
        blow: trial.fault.label(),
        moment: trial.moment.label(),
        after_ms: trial.after.as_millis(),
        ended: status.map_or_else(|| "no end".to_owned(), ended),
        verdict: results.verdict,
        reasons: results.reasons,
        facts: results.events,
        cleaned: results.cleaned,
        problems,
    })
}

/// Waits for the trial's moment. Returns `false` if `chaos` exits or the wait times out.
fn wait_for_trigger(
    trial: &Trial,
    child: &mut Child,
    tail: &Tail,
    out: &Path,
) -> anyhow::Result<bool> {
    let text = match trial.moment.trigger(trial.command) {
        Trigger::Line(text) => return Ok(child.wait_for_line(text, TIMEOUT)),
        Trigger::Event(text) => text,
    };
    for _ in 0..TIMEOUT.as_millis() / POLL_INTERVAL.as_millis() {
        // For a single run, `run_ended` is the only event that is ever awaited.
        if tail.is_complete() || comparison_has_event(text, out) {
            return Ok(true);
        }
        if child.has_ended()? {
            return Ok(false);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(false)
}

/// Whether any run of a comparison has recorded an event that contains this text.
fn comparison_has_event(text: &str, out: &Path) -> bool {
    let facts = runs_of(out)
        .into_iter()
        .filter_map(|run| std::fs::read(run.join("facts.jsonl")).ok());
    facts.into_iter().any(|facts| {
        facts
            .windows(text.len())
            .any(|window| window == text.as_bytes())
    })
}

pub(crate) fn runs_of(out: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(out.join("runs"))
        .into_iter()
        .flatten()
        .flatten();
    let mut runs: Vec<PathBuf> = entries
        .map(|entry| entry.path())
        .filter(|path| path.is_dir())
        .collect();
    runs.sort();
    runs
}

fn ended(status: ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt as _;
    match (status.code(), status.signal()) {
        (Some(code), _) => code.to_string(),
        (None, Some(9)) => "SIGKILL".to_owned(),
        (None, signal) => format!("signal {}", signal.unwrap_or_default()),
    }
}
