//! The rows of the headline that show throughput and latency. Each row covers one window.

use crate::document::{LabelledRow, Phrase};
use chaos_analysis::Findings;
use chaos_analysis::findings::Quantiles;
use chaos_analysis::load_test::model::{Backlog, LoadTest};
use chaos_analysis::metrics::traffic::{Traffic, WindowTraffic};
use chaos_common::digits::{bytes, counted, grouped, span_us};

use chaos_recording::run::UNOPTIMISED;

pub(super) fn rows(findings: &Findings) -> [Option<LabelledRow>; 2] {
    // An application that only reads has no throughput.
    if findings.totals.due == 0 {
        return [None, None];
    }
    let Traffic {
        baseline, after, ..
    } = &findings.traffic;
    let [baseline, after] = &[baseline, after].map(|window| without_late_times(*window, findings));
    let source = if findings.has_feeder {
        " from the feeder"
    } else {
        ""
    };
    if !findings.steps.is_empty() {
        // A rule can fire before the first step.
        let name = if findings.apps.iter().all(|app| app.rules.is_empty()) {
            "before faults"
        } else {
            "in the baseline"
        };
        return [
            row(
                "Throughput",
                rate(baseline, &format!("{source} {name}")),
                tails(baseline),
            ),
            row("With faults", rate(after, source), tails(after)),
        ];
    }
    let (window, name) = if baseline.seconds.is_some() {
        (baseline, "in the baseline")
    } else {
        (after, "after the warm-up")
    };
    let whose = if findings.has_feeder {
        " for the feeder"
    } else {
        ""
    };
    let mut latency = row(
        "Latency",
        window.latency.map(|times| distribution(times).into()),
        window.end_to_end.map(|times| tail("end-to-end ", times)),
    );
    if let Some(latency) = &mut latency {
        latency.text += &format!("{whose} {name}");
    }
    let throughput = rate(window, &format!("{source} {name}"));
    [row("Throughput", throughput, None), latency]
}

/// Leaves out the latencies that the generator's own delay can have changed. A warning says so.
fn without_late_times(mut window: WindowTraffic, findings: &Findings) -> WindowTraffic {
    for times in [&mut window.latency, &mut window.end_to_end] {
        times.take_if(|times| {
            findings.load_test.is_none() && findings.lateness.can_change_p99(times.p99_us)
        });
    }
    window
}

pub(crate) fn unoptimised() -> LabelledRow {
    LabelledRow::new("Build", UNOPTIMISED.to_owned())
}

/// `None` if no clause is known.
fn row(label: &'static str, first: Option<Phrase>, second: Option<String>) -> Option<LabelledRow> {
    let text = match (first, second) {
        (Some(first), Some(second)) => first + "; " + &second,
        (Some(first), None) => first,
        (None, second) => second?.into(),
    };
    Some(LabelledRow::new(label, text))
}

fn rate(window: &WindowTraffic, suffix: &str) -> Option<Phrase> {
    Some(per_second(window.records_per_second?, window.bytes_per_second) + suffix)
}

pub(crate) fn per_second(records: f64, bytes_per_second: Option<u64>) -> Phrase {
    let figure = if records < 10.0 {
        format!("{records:.1}")
    } else {
        grouped(records.round() as u64)
    };
    let mut text = Phrase::figure(figure) + " records/s";
    text.extend(bytes_per_second.map(|rate| format!(" ({}/s)", bytes(rate))));
    text
}

pub(super) fn lost_brokers(test: &LoadTest) -> Option<LabelledRow> {
    Some(LabelledRow::new("Brokers", test.describe_lost_brokers()?).alarming_if(true))
}

pub(crate) fn backlog(backlog: &Backlog) -> LabelledRow {
    let mut text = match backlog.records {
        Some(records) => Phrase::figure(grouped(records)) + " records",
        None => Phrase::from(
            "the topics never held the backlog; lengthen the run, or raise the rate".to_owned(),
        ),
    };
    match (backlog.records, backlog.drained) {
        (Some(_), None) => {
            text += &format!("; `{}` had not caught up by the end", backlog.consumer);
        }
        (Some(_), Some(drained)) if drained.duration_us > 0 => {
            let seconds = drained.duration_us as f64 / 1e6;
            let bytes_per_second = (drained.bytes as f64 / seconds) as u64;
            let rate = per_second(drained.records as f64 / seconds, Some(bytes_per_second));
            let time = span_us(drained.duration_us.unsigned_abs());
            text += &format!(" drained in {time} at {rate}");
        }
        _ => {}
    }
    for (effect, when) in [
        (backlog.producers_before, "; producers before: "),
        (backlog.producers_during, "; meanwhile: "),
    ] {
        text.extend(
            effect.map(|effect| format!("{when}{}", per_second(effect.records_per_second, None))),
        );
        text.extend(
            effect
                .and_then(|effect| effect.latency)
                .map(|times| tail(", ", times)),
        );
    }
    LabelledRow::new("Backlog", text).alarming_if(backlog.drained.is_none())
}

fn distribution(times: Quantiles) -> String {
    let p50 = span_us(times.p50_us);
    let max = span_us(times.max_us);
    match times.reliable_p99_us() {
        Some(p99_us) => format!("p50 {p50}, p99 {}, max {max}", span_us(p99_us)),
        None => format!("p50 {p50}, {}", tail("", times)),
    }
}

fn tails(window: &WindowTraffic) -> Option<String> {
    let tails = [
        ("latency ", window.latency),
        ("end-to-end ", window.end_to_end),
    ];
    tails
        .into_iter()
        .filter_map(|(name, times)| Some(tail(name, times?)))
        .reduce(|first, second| format!("{first}, {second}"))
}

/// The 99th percentile, or the maximum of too few records for one.
fn tail(name: &str, times: Quantiles) -> String {
    match times.reliable_p99_us() {
        Some(p99_us) => format!("{name}p99 {}", span_us(p99_us)),
        None => format!(
            "{name}max {} of {}",
            span_us(times.max_us),
            counted(times.count as usize, "record")
        ),
    }
}
