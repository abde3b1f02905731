//! A known answer for every metric and for every number of the summary. Each expected value comes
//! from arithmetic or from the fake broker's own counts.
//!
//! The cases of `driven` run the real engine, recorder, audit and analysis against a programmed
//! broker in virtual time. Those of `constructed` build the events that such a run cannot produce.
//! Every case must also satisfy the invariants of a stored run.

mod broker;
mod constructed;
mod driven;
mod harness;
#[path = "../../../../tests/support/invariants.rs"]
mod invariants;
mod random;

use std::collections::BTreeSet;

use self::broker::Served;
use chaos_analysis::Analysis;
use chaos_model::{MetricId, Unit, Window};
use chaos_recording::event::TimedEvent;
use chaos_recording::folder::RunFolder;
use chaos_report::replay::Replay;
use chaos_report::results::Results;
use chaos_report::summary::View;

/// A histogram rounds a time up to three significant digits.
const HISTOGRAM_ERROR: f64 = 0.001;

struct Case {
    record: fn() -> Recording,
    answers: Vec<Answer>,
    /// Consecutive parts of the summary, whatever its line breaks. `*` stands for a number that an
    /// answer gives only within a margin.
    summary: &'static [&'static str],
}

#[derive(Default)]
struct Recording {
    events: Vec<TimedEvent>,
    served: Served,
}

#[derive(Clone)]
struct Answer {
    metric: String,
    group: Option<&'static str>,
    /// `None`: the metric's default.
    window: Option<&'static str>,
    expected: Expected,
    margin: f64,
}

#[derive(Clone, Copy)]
enum Expected {
    Value(f64),
    Counted(fn(&Served) -> f64),
    Unknown,
}

fn answer(metric: &str, expected: Expected) -> Answer {
    Answer {
        metric: metric.to_owned(),
        group: None,
        window: None,
        expected,
        margin: 0.0,
    }
}

fn is(metric: &str, value: impl Into<f64>) -> Answer {
    answer(metric, Expected::Value(value.into()))
}

fn counted(metric: &str, by_broker: fn(&Served) -> f64) -> Answer {
    answer(metric, Expected::Counted(by_broker))
}

fn unknown(metric: &str) -> Answer {
    answer(metric, Expected::Unknown)
}

impl Answer {
    fn of(self, group: &'static str) -> Self {
        Self {
            group: Some(group),
            ..self
        }
    }

    fn during(self, window: &'static str) -> Self {
        Self {
            window: Some(window),
            ..self
        }
    }

    fn within(self, margin: impl Into<f64>) -> Self {
        Self {
            margin: margin.into(),
            ..self
        }
    }
}

/// Writes the events into a results directory, checks its invariants, and returns its analysis and
/// summary.
fn analysed(events: &[TimedEvent]) -> (Analysis, String) {
    let folder = tempfile::tempdir().unwrap();
    let mut results = Results::create(RunFolder::exactly(folder.path()).unwrap()).unwrap();
    for event in events {
        results.write(event).unwrap();
    }
    let (_, analysis, _) = results.finish().unwrap();
    let replay = Replay::read(folder.path()).unwrap();
    let summary = replay.view(View::Details, false, false);
    invariants::assert_hold("the run", folder.path(), &replay.json().unwrap(), &summary);
    (analysis, summary)
}

fn wrong_answers(analysis: &Analysis, answers: &[Answer], served: &Served) -> Vec<String> {
    let metrics = analysis.metrics(&analysis.finish());
    let mut wrong = Vec::new();
    for Answer {
        metric,
        group,
        window,
        expected,
        margin,
    } in answers
    {
        let info = MetricId::find(metric)
            .unwrap_or_else(|| panic!("no metric {metric}"))
            .info();
        let window = window.map_or_else(|| info.window.clone(), Window::read);
        let key = (info.metric, *group, &window);
        let found = metrics.iter().find(|entry| {
            (
                entry.key.metric,
                entry.key.group.as_deref(),
                &entry.key.window,
            ) == key
        });
        let found = found
            .unwrap_or_else(|| panic!("the run does not list {key:?}"))
            .value
            .clone();
        let expected = match expected {
            Expected::Value(value) => Some(*value),
            Expected::Counted(count) => Some(count(served)),
            Expected::Unknown => None,
        };
        // Outages and other whole milliseconds are exact.
        let is_from_histogram =
            info.unit == Unit::Ms && found.as_ref().is_ok_and(|value| value.fract() != 0.0);
        let is_right = match (&found, expected) {
            (Ok(found), Some(expected)) => {
                (found - expected).abs()
                    <= margin
                        + expected.abs()
                            * if is_from_histogram {
                                HISTOGRAM_ERROR
                            } else {
                                1e-12
                            }
            }
            (found, expected) => found.is_err() && expected.is_none(),
        };
        if !is_right {
            wrong.push(format!(
                "{metric} of {group:?} in {window} is {found:?}, not {expected:?}"
            ));
        }
    }
    wrong
}

fn contains(summary: &str, part: &str) -> bool {
    let (words, wanted): (Vec<&str>, Vec<&str>) = (
        summary.split_whitespace().collect(),
        part.split_whitespace().collect(),
    );
    words.windows(wanted.len()).any(|words| {
        words
            .iter()
            .zip(&wanted)
            .all(|(word, wanted)| word == wanted || *wanted == "*")
    })
}

fn check(case: &Case) {
    let Recording { events, served } = (case.record)();
    let (analysis, summary) = analysed(&events);
    let mut wrong = wrong_answers(&analysis, &case.answers, &served);
    wrong.extend(
        case.summary
            .iter()
            .filter(|part| !contains(&summary, part))
            .map(|part| format!("the summary lacks: {part}")),
    );
    assert!(wrong.is_empty(), "{}\n\n{summary}", wrong.join("\n"));
}

/// Makes a test of each case, and lists the cases, so that none counts without being checked.
macro_rules! cases {
    ($($module:ident::$name:ident),* $(,)?) => {
        $(#[test] fn $name() { check(&$module::$name()); })*

        fn all_cases() -> Vec<Case> {
            vec![$($module::$name()),*]
        }
    };
}

cases![
    driven::a_steady_load,
    driven::the_maximum_rate_with_a_full_buffer,
    driven::a_number_of_records,
    driven::a_schedule,
    driven::an_overload,
    driven::a_stall,
    driven::failures_and_damage,
    driven::every_record_is_rejected,
    driven::records_above_the_producers_limit,
    driven::records_above_the_brokers_limit,
    driven::a_rate_in_bytes_of_mixed_sizes,
    driven::corrupt_and_foreign_records,
    driven::a_ramp_without_warm_up_or_recovery,
    driven::a_baseline_of_zero_length,
    driven::several_groups_on_two_workers,
    driven::an_interrupted_run,
    driven::too_few_records_for_a_p99,
    constructed::every_percentile,
    constructed::requests_by_reason,
    constructed::start_up_and_growth,
    constructed::outages_of_many_pairs,
    constructed::the_layers_of_a_kill,
    constructed::a_stuck_batch_and_busy_brokers,
    constructed::a_consumer_group_and_transactions,
    constructed::an_application_with_a_feeder,
    constructed::failing_commits,
    constructed::a_backlog,
    constructed::a_watch_that_loses_a_broker_and_ends_early,
];

#[test]
fn every_metric_has_a_known_answer() {
    let answers = all_cases().into_iter().flat_map(|case| case.answers);
    let known: BTreeSet<String> = answers
        .filter(|answer| !matches!(answer.expected, Expected::Unknown))
        .map(|answer| answer.metric)
        .collect();
    let missing: Vec<&str> = MetricId::all()
        .iter()
        .map(|info| info.name)
        .filter(|name| !known.contains(*name))
        .collect();
    assert!(missing.is_empty(), "add a case for {missing:?}");
}

#[test]
fn every_row_of_the_headline_has_a_known_answer() {
    // These only quote other text.
    const QUOTES: [&str; 2] = ["Command", "Settings"];
    let source = concat!(
        include_str!("../../../../crates/report/src/headline.rs"),
        include_str!("../../../../crates/report/src/headline/traffic.rs")
    );
    let is_label = |text: &&str| {
        text.starts_with(char::is_uppercase)
            && text
                .chars()
                .skip(1)
                .all(|char| char.is_lowercase() || char == ' ')
    };
    let labels: BTreeSet<&str> = source
        .split('"')
        .filter(is_label)
        .filter(|label| !QUOTES.contains(label))
        .collect();
    assert!(
        labels.contains("Throughput") && labels.contains("Records"),
        "{labels:?}"
    );
    let parts: Vec<&str> = all_cases()
        .iter()
        .flat_map(|case| case.summary)
        .copied()
        .filter(|part| !part.contains('*'))
        .collect();
    let missing: Vec<&&str> = labels
        .iter()
        .filter(|label| {
            !parts
                .iter()
                .any(|part| part.starts_with(&format!("{label} ")))
        })
        .collect();
    assert!(missing.is_empty(), "add a case for {missing:?}");
}
