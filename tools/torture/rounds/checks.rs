//! The invariants that must hold after every round.

use std::path::{Path, PathBuf};
use std::process::{Command as Program, ExitStatus, Output};

use anyhow::Context as _;
use chaos_cluster::daemon::Daemon;
use chaos_cluster::inventory;

use super::fault::Fault;
use super::folder::{Folder, read};
use super::round::{Environment, runs_of};
use super::schedule::{Command, Moment, Trial};

#[derive(Debug)]
pub(crate) struct RoundState<'a> {
    pub(crate) trial: &'a Trial,
    pub(crate) site: &'a Environment<'a>,
    pub(crate) out: &'a Path,
    /// `None` if it did not exit and had to be killed.
    pub(crate) status: Option<ExitStatus>,
    pub(crate) pid: u32,
    /// The contents of each run's `facts.jsonl` as read during the round, with the run's folder.
    pub(crate) seen: &'a [(Vec<u8>, PathBuf)],
    pub(crate) stderr: &'a str,
}

#[derive(Debug, Default)]
pub(crate) struct CheckResults {
    pub(crate) verdict: String,
    pub(crate) reasons: Vec<String>,
    pub(crate) events: usize,
    pub(crate) cleaned: usize,
    pub(crate) problems: Vec<String>,
}

/// Checks the result folders, the container engine and the unrelated Docker resources, and cleans
/// up.
///
/// # Errors
/// A check could not be performed.
pub(crate) fn after(state: &RoundState<'_>) -> anyhow::Result<CheckResults> {
    let mut results = CheckResults {
        verdict: "none".to_owned(),
        ..CheckResults::default()
    };
    if state.stderr.contains("panicked") || state.stderr.contains("internal error") {
        results
            .problems
            .push(format!("a panic; output:\n{}", state.stderr));
    }
    let of_run = [state.out.to_owned()];
    let of_comparison = runs_of(state.out);
    let folders: &[PathBuf] = if state.trial.command == Command::Compare {
        &of_comparison
    } else {
        &of_run
    };
    for path in folders {
        let folder = read(path);
        results.events += folder.events;
        results.verdict = folder.verdict.clone();
        results.reasons = folder.reasons.clone();
        results.problems.extend(folder.problems.iter().cloned());
        if state.trial.fault != Fault::Kill && !folder.parts.is_empty() {
            results
                .problems
                .push(format!("incomplete files: {}", folder.parts.join(", ")));
        }
        report(state.site, path, &folder, &mut results.problems)?;
    }
    // Only the last run of a comparison is affected by the fault.
    results.problems.extend(ending(
        state,
        &read(folders.last().map_or(state.out, PathBuf::as_path)),
    ));
    for (seen, path) in state
        .seen
        .iter()
        .filter(|(seen, path)| !read(path).bytes.starts_with(seen))
    {
        results.problems.push(format!(
            "{} bytes of events disappeared from {}",
            seen.len(),
            path.display()
        ));
    }
    clean(state, &mut results)?;
    match state.site.foreign.change() {
        Ok(change) => results.problems.extend(change),
        Err(error) => results.problems.push(format!(
            "cannot inspect the unrelated Docker resources: {error:#}"
        )),
    }
    Ok(results)
}

/// Prefixes of the UNKNOWN reasons that a frozen or starved run may have. The fault can cover its
/// whole baseline.
const LATE: &[&str] = &[
    "the load generator was late:",
    "no record was acknowledged in the baseline",
];
/// The same for a run that was merely on a busy machine.
const LATE_WITHOUT_FAULT: &[&str] = &["the load generator was late: p99"];

/// Describes a wrong exit code or verdict.
fn ending(state: &RoundState<'_>, folder: &Folder) -> Option<String> {
    let code = state.status?.code();
    let wrong = match state.trial.fault {
        Fault::Kill => killed(state.trial, code, folder),
        fault if fault.ends() => stopped(state.trial, code, folder),
        _ => continued(state.trial, code, folder),
    }?;
    Some(format!(
        "{wrong}: code {code:?}, verdict {} for {:?}; output:\n{}",
        folder.verdict, folder.reasons, state.stderr
    ))
}

fn code_of(verdict: &str) -> i32 {
    match verdict {
        "PASS" => 0,
        "FAIL" | "HANG" => 1,
        "UNKNOWN" => 4,
        _ => 130,
    }
}

/// Whether the run may already be complete at the trial's moment.
fn is_late(trial: &Trial) -> bool {
    matches!(
        trial.moment,
        Moment::Drain | Moment::Audit | Moment::Report | Moment::Removal
    )
}

/// Whether `chaos` had exited before the fault. A comparison cannot have, because it has another
/// run to do.
fn is_over(trial: &Trial, code: Option<i32>, folder: &Folder) -> bool {
    trial.command != Command::Compare && is_late(trial) && code == Some(code_of(&folder.verdict))
}

fn killed(trial: &Trial, code: Option<i32>, folder: &Folder) -> Option<&'static str> {
    let has_no_load = trial.command == Command::Compare
        || matches!(
            trial.moment,
            Moment::Containers | Moment::Waiting | Moment::Topics | Moment::WarmUp
        );
    let is_verdict_valid = match folder.verdict.as_str() {
        "INTERRUPTED" => true,
        "none" => has_no_load,
        _ => folder.has_ended,
    };
    match code {
        Some(_) if !is_over(trial, code, folder) => Some("not killed"),
        None if !is_verdict_valid => Some("killed, but the verdict is not INTERRUPTED"),
        _ => None,
    }
}

fn stopped(trial: &Trial, code: Option<i32>, folder: &Folder) -> Option<&'static str> {
    let is_verdict_valid = match folder.verdict.as_str() {
        "INTERRUPTED" => true,
        "none" => trial.command == Command::Compare,
        _ => is_late(trial),
    };
    let is_valid = (code == Some(130) && is_verdict_valid) || is_over(trial, code, folder);
    (!is_valid).then_some("wrong result for an interrupted run")
}

fn continued(trial: &Trial, code: Option<i32>, folder: &Folder) -> Option<&'static str> {
    let is_unknown = folder.verdict == "UNKNOWN";
    // A closed output must not make a run UNKNOWN. Only generator lateness may.
    let allowed = if matches!(trial.fault, Fault::CloseOutput | Fault::CloseErrors) {
        LATE_WITHOUT_FAULT
    } else {
        LATE
    };
    if code != Some(code_of(&folder.verdict)) || code == Some(130) {
        Some("the run should have continued")
    } else if must_be_unknown(trial.fault, trial.moment) && !is_unknown {
        Some("the generator was late, but the verdict is not UNKNOWN")
    } else if is_unknown
        && !folder
            .reasons
            .iter()
            .all(|reason| allowed.iter().any(|prefix| reason.starts_with(prefix)))
    {
        Some("the verdict is UNKNOWN for a reason unrelated to the fault")
    } else if !is_unknown && folder.verdict != "PASS" {
        Some("unexpected verdict for this plan")
    } else {
        None
    }
}

/// Whether the fault delays the generator enough to invalidate the metrics.
fn must_be_unknown(fault: Fault, moment: Moment) -> bool {
    match fault {
        Fault::Freeze => {
            matches!(
                moment,
                Moment::WarmUp
                    | Moment::Steady
                    | Moment::Paused
                    | Moment::CutOff
                    | Moment::Disconnected
                    | Moment::Recovery
            )
        }
        // In later phases, the lateness stays below the outage threshold.
        Fault::Starve => moment == Moment::Steady,
        _ => false,
    }
}

/// `chaos report` must reproduce the run's own files, if they are complete.
fn report(
    site: &Environment<'_>,
    path: &Path,
    folder: &Folder,
    problems: &mut Vec<String>,
) -> anyhow::Result<()> {
    let path = path.to_str().context("a folder's name")?;
    let reported = chaos(site, &["report", "--json", path])?;
    if folder.events == 0 {
        if reported.status.code() != Some(3) || !text(&reported.stderr).contains("error:") {
            problems.push(format!(
                "report of a folder without events: {}, {}",
                reported.status,
                text(&reported.stderr)
            ));
        }
        return Ok(());
    }
    if !matches!(reported.status.code(), Some(0 | 1 | 4 | 130)) {
        problems.push(format!(
            "report: {}, {}",
            reported.status,
            text(&reported.stderr)
        ));
        return Ok(());
    }
    if folder.is_complete && reported.stdout != folder.run {
        problems.push("report --json differs from run.json".to_owned());
    }
    if !folder.has_ended && reported.status.code() != Some(130) {
        problems.push(format!(
            "report of a run without an end: {}",
            reported.status
        ));
    }
    let page = Path::new(path).join("report.html");
    let drawn = std::fs::read(&page).ok();
    let again = chaos(site, &["report", path])?;
    let redrawn = std::fs::read(&page).ok();
    if again.status.code() != reported.status.code() || redrawn.is_none() {
        problems.push(format!("report: {}, {}", again.status, text(&again.stderr)));
    }
    if folder.is_complete && drawn.is_some() && drawn != redrawn {
        problems.push("the regenerated report.html differs".to_owned());
    }
    Ok(())
}

/// Checks that no Docker resources remain after a clean exit, or after `chaos clean`.
fn clean(state: &RoundState<'_>, results: &mut CheckResults) -> anyhow::Result<()> {
    let before = own_resources(state)?;
    results.cleaned = before.len();
    let was_killed = state.trial.fault == Fault::Kill || state.status.is_none();
    if !was_killed && !before.is_empty() {
        results
            .problems
            .push(format!("the run left {}", before.join(", ")));
    }
    let cleaned = chaos(state.site, &["clean"])?;
    if !cleaned.status.success() {
        results.problems.push(format!(
            "chaos clean: {}, {}",
            cleaned.status,
            text(&cleaned.stderr)
        ));
    }
    let after = own_resources(state)?;
    if !after.is_empty() {
        results
            .problems
            .push(format!("chaos clean has left {}", after.join(", ")));
    }
    Ok(())
}

/// The names of the remaining Docker resources that the round's process created.
fn own_resources(state: &RoundState<'_>) -> anyhow::Result<Vec<String>> {
    let runs = state
        .site
        .runtime
        .block_on(async { inventory::all(&Daemon::connect().await?).await })?;
    let of_child = runs
        .into_values()
        .filter(|objects| objects.owner().is_none_or(|owner| owner.pid == state.pid));
    let names = of_child.flat_map(|objects| {
        let others = objects
            .networks
            .into_iter()
            .chain(objects.volumes)
            .map(|object| object.name);
        objects
            .containers
            .into_iter()
            .map(|container| container.name)
            .chain(others)
    });
    Ok(names.collect())
}

fn chaos(site: &Environment<'_>, arguments: &[&str]) -> anyhow::Result<Output> {
    Program::new(site.chaos)
        .args(arguments)
        .env("NO_COLOR", "1")
        .output()
        .context("cannot start chaos")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim().to_owned()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// The problem with a round that ended like this, if any.
    fn wrong(
        command: Command,
        fault: Fault,
        moment: Moment,
        code: Option<i32>,
        verdict: &str,
        reasons: &[&str],
    ) -> Option<&'static str> {
        let trial = Trial {
            number: 1,
            command,
            fault,
            moment,
            after: Duration::ZERO,
        };
        let reasons = reasons.iter().map(|reason| (*reason).to_owned()).collect();
        let folder = Folder {
            verdict: verdict.to_owned(),
            reasons,
            has_ended: verdict != "INTERRUPTED",
            ..Folder::default()
        };
        match fault {
            Fault::Kill => killed(&trial, code, &folder),
            _ if fault.ends() => stopped(&trial, code, &folder),
            _ => continued(&trial, code, &folder),
        }
    }

    #[test]
    fn a_killed_run_must_not_look_complete() {
        let run = |moment, code, verdict| {
            wrong(Command::OneNode, Fault::Kill, moment, code, verdict, &[]).is_none()
        };
        assert!(
            run(Moment::Steady, None, "INTERRUPTED")
                && run(Moment::Topics, None, "none")
                && run(Moment::Removal, None, "PASS")
        );
        assert!(
            run(Moment::Report, Some(0), "PASS"),
            "it was quicker than the fault"
        );
        assert!(
            !run(Moment::Steady, None, "none")
                && !run(Moment::Steady, Some(0), "PASS")
                && !run(Moment::Report, Some(1), "PASS")
        );
        assert!(
            wrong(
                Command::Compare,
                Fault::Kill,
                Moment::Report,
                None,
                "none",
                &[]
            )
            .is_none()
        );
        assert!(
            wrong(
                Command::Compare,
                Fault::Kill,
                Moment::Report,
                Some(0),
                "PASS",
                &[]
            )
            .is_some()
        );
    }

    #[test]
    fn a_stopped_run_reports_the_interruption() {
        let run = |moment, code, verdict| {
            wrong(
                Command::OneNode,
                Fault::Terminate,
                moment,
                Some(code),
                verdict,
                &[],
            )
            .is_none()
        };
        assert!(
            run(Moment::Steady, 130, "INTERRUPTED")
                && run(Moment::Drain, 130, "PASS")
                && run(Moment::Drain, 0, "PASS")
        );
        assert!(
            !run(Moment::Steady, 130, "PASS")
                && !run(Moment::Steady, 0, "PASS")
                && !run(Moment::Topics, 130, "none")
        );
        let compare = |moment, code, verdict| {
            wrong(
                Command::Compare,
                Fault::Interrupt,
                moment,
                Some(code),
                verdict,
                &[],
            )
            .is_none()
        };
        assert!(compare(Moment::Waiting, 130, "none") && compare(Moment::Report, 130, "PASS"));
        assert!(!compare(Moment::Report, 0, "PASS") && !compare(Moment::Steady, 130, "PASS"));
    }

    #[test]
    fn a_run_that_continues_is_unknown_only_because_of_the_fault() {
        let stall = "the load generator was late: it stood still for 3000 ms";
        let busy = "the load generator was late: p99 30 ms in the baseline";
        let run = |fault, moment, code, verdict, reasons: &[&str]| {
            wrong(
                Command::OneNode,
                fault,
                moment,
                Some(code),
                verdict,
                reasons,
            )
            .is_none()
        };
        assert!(
            run(Fault::Freeze, Moment::Steady, 4, "UNKNOWN", &[stall])
                && run(Fault::Freeze, Moment::Drain, 0, "PASS", &[])
        );
        let empty = "no record was acknowledged in the baseline: outages cannot be told from \
                     ordinary slowness";
        assert!(run(
            Fault::Freeze,
            Moment::WarmUp,
            4,
            "UNKNOWN",
            &[stall, empty]
        ));
        assert!(
            !run(Fault::Freeze, Moment::Steady, 0, "PASS", &[])
                && !run(
                    Fault::Freeze,
                    Moment::Steady,
                    4,
                    "UNKNOWN",
                    &[stall, "lost"]
                )
        );
        assert!(
            run(Fault::CloseOutput, Moment::Steady, 0, "PASS", &[])
                && run(Fault::CloseErrors, Moment::Steady, 4, "UNKNOWN", &[busy])
        );
        assert!(
            !run(Fault::CloseErrors, Moment::Steady, 4, "UNKNOWN", &[stall])
                && !run(Fault::CloseOutput, Moment::Steady, 1, "FAIL", &[])
        );
        assert!(
            !run(Fault::CloseOutput, Moment::Steady, 130, "INTERRUPTED", &[])
                && !run(Fault::CloseOutput, Moment::Steady, 4, "PASS", &[])
        );
    }
}
