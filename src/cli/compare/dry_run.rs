//! Formats the dry-run output of a comparison: its variants, run order and estimated duration.

use std::time::Duration;

use crate::run::compare::{Manifest, Role, RunEntry, State};
use chaos_analysis::compare::pace::{Pace, describe_time};
use chaos_analysis::compare::refresh::{self, Schedule};
use chaos_analysis::compare::{runs_min, runs_needed};
use chaos_common::digits::counted;
use chaos_plan::vary::Variant;

/// The number of primary metrics in a typical plan.
const MAIN_METRICS: f64 = 15.0;

/// Returns the text with a trailing newline. `states` describes the existing runs and is empty for
/// a new comparison. With `again`, unusable runs are repeated.
pub(super) fn text(
    manifest: &Manifest,
    variants: &[Variant],
    states: &[State],
    again: bool,
) -> String {
    let loads: Vec<Duration> = variants
        .iter()
        .map(|variant| variant.checked.plan.timeline().end_at.expected)
        .collect();
    let is_remaining = |run: &RunEntry| {
        states
            .get(run.number as usize - 1)
            .is_none_or(|state| state.is_missing(again))
    };
    let remaining: Vec<Duration> = manifest
        .runs
        .iter()
        .filter(|run| is_remaining(run))
        .map(|run| loads[run.variant])
        .collect();
    let time = if remaining.is_empty() {
        Duration::ZERO
    } else {
        Pace::new(manifest.one_cluster).expects(remaining.iter().copied(), true)
    };
    let controls = match manifest
        .runs
        .iter()
        .filter(|run| run.role == Role::Control)
        .count()
    {
        0 => String::new(),
        controls => format!(" and {controls} controls"),
    };
    let mut lines = vec![
        format!(
            "{}: {} x {}{controls} = {}{}, about {}",
            manifest.plan,
            counted(variants.len(), "variant"),
            counted(manifest.repeats as usize, "run"),
            counted(manifest.runs.len(), "run"),
            progress(states, remaining.len(), again),
            describe_time(time)
        ),
        if manifest.one_cluster {
            "All runs share one cluster. Faults are undone and topics recreated between runs."
                .to_owned()
        } else {
            "Each run starts its own cluster, because cluster settings vary or the plan adds \
             brokers."
                .to_owned()
        },
        String::new(),
        "Variants (the first is the baseline)".to_owned(),
    ];
    for (variant, load) in variants.iter().zip(&loads) {
        let settings: Vec<String> = variant
            .settings
            .iter()
            .map(|setting| format!("{} = {}", setting.path, setting.value))
            .collect();
        let settings = if settings.is_empty() {
            "no overrides".to_owned()
        } else {
            settings.join(", ")
        };
        lines.push(format!(
            "  {}  {settings}; load for about {}",
            name_of(&variant.name),
            describe_time(*load)
        ));
    }
    let in_brackets = if remaining.len() < manifest.runs.len() {
        "; finished runs in brackets"
    } else {
        ""
    };
    lines.extend([
        String::new(),
        format!("Run order, seed {}{in_brackets}", manifest.seed),
    ]);
    for block in manifest
        .runs
        .chunk_by(|before, after| before.role == after.role)
    {
        let role = match block[0].role {
            Role::Control => "control".to_owned(),
            Role::Round(round) => format!("round {round}"),
        };
        let name = |run: &RunEntry| name_of(&variants[run.variant].name).to_owned();
        let names: Vec<String> = block
            .iter()
            .map(|run| {
                if is_remaining(run) {
                    name(run)
                } else {
                    format!("[{}]", name(run))
                }
            })
            .collect();
        lines.push(format!("  {role:<9} {}", names.join("  ")));
    }
    lines.extend(advice(manifest.repeats, variants.len()));
    lines.extend(
        warnings(variants)
            .iter()
            .map(|warning| format!("Warning: {warning}.")),
    );
    lines.join("\n") + "\n"
}

/// Problems in the variants' plans that should be fixed before the runs start.
pub(super) fn warnings(variants: &[Variant]) -> Vec<String> {
    refresh::warnings(
        &variants
            .iter()
            .map(|variant| Schedule::of(&variant.checked.plan))
            .collect::<Vec<_>>(),
    )
}

/// Progress such as `; 4 finished, 2 remaining`. `states` has every scheduled run, or none for a
/// new comparison. Empty if no run has started.
fn progress(states: &[State], remaining: usize, again: bool) -> String {
    let count =
        |predicate: fn(&State) -> bool| states.iter().filter(|state| predicate(state)).count();
    if count(|state| *state == State::Missing) == states.len() {
        return String::new();
    }
    let mut text = format!(
        "; {} finished, {remaining} remaining",
        states.len() - remaining
    );
    let interrupted = count(|state| *state == State::Broken);
    let unusable = count(|state| matches!(state, State::Unusable(_)));
    if interrupted > 0 {
        text.push_str(&format!(" ({interrupted} interrupted)"));
    }
    if unusable > 0 {
        let what = if again {
            "(will be repeated)"
        } else {
            "(repeat with --again)"
        };
        text.push_str(&format!("; {unusable} unusable {what}"));
    }
    text
}

/// A note on statistical power. `None` if there are enough runs or only one variant.
fn advice(repeats: u32, variants: usize) -> Option<String> {
    let pairs = variants.checked_sub(1).filter(|pairs| *pairs > 0)?;
    let hypotheses = 2.0 * MAIN_METRICS * f64::from(u32::try_from(pairs).unwrap_or(u32::MAX));
    let needed = runs_needed(hypotheses, pairs);
    let is_few = usize::try_from(repeats).is_ok_and(|repeats| repeats < needed);
    let text = format!(
        "\nCounts and verdicts need one run. Establishing a difference in a measurement takes {} \
         runs per variant; one of two standard deviations, about {needed}.",
        runs_min(pairs)
    );
    is_few.then_some(text)
}

/// A variant without a name is the unmodified plan.
fn name_of(name: &str) -> &str {
    if name.is_empty() { "the plan" } else { name }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_analysis::findings::Verdict;
    use chaos_plan::vary;

    const PLAN: &str = "name = \"p\"\n[[topic]]\nname = \"a\"\npartitions = 1\nreplication = \
                        1\n[[producers]]\nname = \"g\"\ntopics = [\"a\"]\nrate = \"1/s\"\n";

    fn text_with(changes: &[vary::Change], states: &[State], again: bool) -> String {
        let plan = chaos_plan::read("p.toml", PLAN).unwrap().plan;
        let variants = vary::variants("p.toml", PLAN, changes).unwrap();
        text(
            &Manifest::of(&plan, changes, 2, Some(3), &variants),
            &variants,
            states,
            again,
        )
    }

    #[test]
    fn variants_order_and_duration_are_shown() {
        let changes = [
            vary::Change::Vary("topic.a.partitions=1,2".into()),
            vary::Change::Along("phases.recovery=30s,90s".into()),
        ];
        let text = text_with(&changes, &[], false);
        let lines: Vec<&str> = text.lines().collect();
        let head = [
            "p: 2 variants x 2 runs and 2 controls = 6 runs, about 7 min",
            "All runs share one cluster. Faults are undone and topics recreated between runs.",
            "",
            "Variants (the first is the baseline)",
            "  1  topic.a.partitions = 1, phases.recovery = 30s; load for about 45 s",
            "  2  topic.a.partitions = 2, phases.recovery = 90s; load for about 2 min",
            "",
            "Run order, seed 3",
            "  control   1",
        ];
        assert_eq!(lines[..9], head);
        for (line, round) in lines[9..11].iter().zip(["  round 1   ", "  round 2   "]) {
            assert!(
                ["1  2", "2  1"].contains(&line.strip_prefix(round).unwrap()),
                "{line}"
            );
        }
        assert_eq!(lines[11..13], ["  control   1", ""]);
        assert!(lines[13].starts_with(
            "Counts and verdicts need one run. Establishing a difference in a measurement takes 5 \
             runs per variant; one of two standard deviations, about "
        ));
    }

    #[test]
    fn a_started_comparison_shows_the_remaining_runs() {
        let done = State::Finished(Verdict::Pass);
        let unusable = State::Unusable(Verdict::Unknown);
        let changes = [vary::Change::Vary("topic.a.partitions=1,2".into())];
        let states = [
            done,
            unusable,
            done,
            State::Broken,
            State::Missing,
            State::Missing,
        ];
        let text = text_with(&changes, &states, false);
        let expected = "; 3 finished, 3 remaining (1 interrupted); 1 unusable (repeat with \
                        --again), about 3 min";
        assert!(text.lines().next().unwrap().ends_with(expected), "{text}");
        assert!(
            text.contains("Run order, seed 3; finished runs in brackets\n  control   [1]\n"),
            "{text}"
        );
        let rounds: Vec<&str> = text
            .lines()
            .filter_map(|line| line.strip_prefix("  round "))
            .collect();
        assert!(
            rounds[0].matches('[').count() == 2 && rounds[1].matches('[').count() == 0,
            "{text}"
        );
        let text = text_with(&changes, &states, true);
        assert!(
            text.lines()
                .next()
                .unwrap()
                .contains("; 2 finished, 4 remaining (")
                && text.contains("; 1 unusable (will be repeated)"),
            "{text}"
        );
        let text = text_with(&changes, &[done; 6], false);
        assert!(
            text.lines()
                .next()
                .unwrap()
                .ends_with("; 6 finished, 0 remaining, about 0 s"),
            "{text}"
        );
        assert_eq!(
            text_with(&changes, &[State::Missing; 6], false),
            text_with(&changes, &[], false)
        );
    }

    #[test]
    fn a_plan_without_variants_is_repeated() {
        let text = text_with(&[], &[], false);
        assert!(
            text.starts_with("p: 1 variant x 2 runs = 2 runs, about 2 min\n"),
            "{text}"
        );
        assert!(
            text.ends_with(
                "\n  the plan  no overrides; load for about 45 s\n\nRun order, seed 3\n  round \
                 1   the plan\n  round 2   the plan\n"
            ),
            "{text}"
        );
    }
}
