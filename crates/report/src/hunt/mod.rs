//! The result of `chaos hunt` as a document and as JUnit XML.

mod diagram;
mod junit;
mod layout;
mod problems;

use std::path::Path;

pub use self::junit::junit;
pub use self::layout::document;
pub use self::problems::Problems;
use chaos_common::digits::{counted, listed, shell_quote};
use chaos_hunt::{FaultResult, Finding, Summary};

pub fn trial_folder(number: u32) -> String {
    format!("trials/{number}")
}

/// The prefix of a trial's topics and groups, on a cluster that chaos has started.
pub fn trial_namespace(number: u32) -> String {
    format!("trial-{number}-")
}

fn time(ms: u64) -> String {
    let seconds = ms / 1_000;
    if seconds < 120 {
        format!("{seconds} s")
    } else {
        format!("{} min", (seconds + 30) / 60)
    }
}

/// `found 1 problem in 8 trials (3 min), with 41 % of the faults tried; the rest would take about 6
/// min`.
fn headline(summary: &Summary) -> String {
    let counts = [
        (summary.findings.len(), "problem"),
        (summary.unconfirmed.len(), "unconfirmed symptom"),
    ];
    let mut seen = Vec::from_iter(
        counts
            .into_iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, noun)| counted(count, noun)),
    );
    if summary.fails_without_fault {
        seen.push("a failure without any fault".to_owned());
    }
    let found = match () {
        () if !seen.is_empty() => listed(&seen),
        () if summary.remarks.is_empty() => "no problem".to_owned(),
        () => format!(
            "only stops or delays that can be by design ({})",
            counted(summary.remarks.len(), "note")
        ),
    };
    // Without a healthy run, there is no list.
    let percent =
        (100 * summary.faults_tried).checked_div(summary.faults_tried + summary.faults_left);
    let tried = percent.map_or("before any fault was tried".to_owned(), |percent| {
        format!("with {percent} % of the faults tried")
    });
    let rest = summary
        .time_left_ms
        .filter(|_| summary.faults_left > 0)
        .map(|ms| format!("; the rest would take about {}", time(ms)));
    let trials = counted(summary.trials as usize, "trial");
    let took = time(summary.duration_ms);
    let opening = if summary.is_out_of_time {
        let left = counted(summary.single_faults_left, "single fault");
        format!("ran out of time with {left} left; found")
    } else {
        "found".to_owned()
    };
    format!(
        "{opening} {found} in {trials} ({took}), {tried}{}",
        rest.unwrap_or_default()
    )
}

fn coverage(summary: &Summary) -> String {
    if summary.coverage.is_empty() {
        return "0 faults tried".to_owned();
    }
    let never_fired = summary
        .coverage
        .iter()
        .filter(|fault| fault.result == FaultResult::NeverFired)
        .count();
    let explained = summary.faults_not_tried - summary.faults_left - never_fired;
    let others = [
        (explained, "explained by a finding or a note"),
        (never_fired, "never fired"),
    ];
    let others = String::from_iter(
        others
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, what)| format!(", {count} {what}")),
    );
    format!(
        "{} tried, {} left{others}",
        counted(summary.faults_tried, "fault"),
        summary.faults_left
    )
}

fn repeats(finding: &Finding) -> String {
    let Finding {
        reproduced,
        repeats,
        reproduced_without_fault,
        repeats_without_fault,
        ..
    } = finding;
    format!(
        "{reproduced} of {repeats} with the fault, {reproduced_without_fault} of \
         {repeats_without_fault} without."
    )
}

fn command(finding: &Finding, folder: &Path) -> String {
    format!(
        "chaos run {} --allow-exec",
        shell_quote(&folder.join(&finding.plan).display().to_string())
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_hunt::{Search, Settings};

    #[test]
    fn a_hunt_that_ends_before_its_first_trial_reports_only_what_it_knows() {
        let [timed_out, interrupted] = [false, true]
            .map(|is_interrupted| Search::new(Settings::default()).summary(is_interrupted));
        assert_eq!(
            timed_out.reasons,
            ["no fault was tried; allow more time with --for"]
        );
        assert!(interrupted.reasons.is_empty(), "{:?}", interrupted.reasons);
        assert_eq!(coverage(&interrupted), "0 faults tried");
    }
}
