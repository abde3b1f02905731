//! Warnings about measurement quality that do not change the verdict.

use super::explanation::phrases::span;
use super::lateness::DELAY_MAX_US;
use super::load::GroupLoad;
use super::settings::property;
use super::workers::Worker;
use super::{ABOVE_BASELINE_US, Analysis};
use chaos_model::Window;

/// Time synchronisation adjusts the wall clock by less than this.
const CLOCK_STEP_MAX_US: u64 = 200_000;

const CLOCK_ERROR_MAX_US: u64 = 50_000;

pub(super) fn run_warnings(analysis: &Analysis) -> Vec<String> {
    let Analysis {
        generator, layers, ..
    } = analysis;
    let mut warnings = analysis.program_warnings.clone();
    warnings.extend(
        analysis
            .run()
            .into_iter()
            .flat_map(|run| run.unapplied.iter().map(ToString::to_string)),
    );
    warnings.extend(
        analysis
            .run()
            .into_iter()
            .flat_map(|run| run.warnings.clone()),
    );
    if let Some(step_us) = Some(generator.clock_step_max_us).filter(|us| *us > CLOCK_STEP_MAX_US) {
        let by = format!("{}.{} s", step_us / 1_000_000, step_us / 100_000 % 10);
        warnings.push(format!(
            "the system clock jumped by {by}: measurements use a monotonic clock, but times in \
             broker logs are shifted"
        ));
    }
    // A late baseline has a warning of its own.
    let late_in = |window| {
        generator
            .lateness(window)?
            .quantile_us(0.99)
            .filter(|us| *us > DELAY_MAX_US)
    };
    if let (None, Some(late_us)) = (late_in(&Window::Baseline), late_in(&Window::After)) {
        warnings.push(format!(
            "after the baseline the generator was late (p99 {} ms)",
            late_us / 1000
        ));
    }
    for (name, load) in analysis.loads.iter() {
        if load.out_of_range > 0 {
            warnings.push(format!(
                "group `{name}`: {} latencies exceed the histogram limit of 600 s",
                load.out_of_range
            ));
        }
        let disagreeing = analysis.requests.disagreeing(name);
        if disagreeing > 0 && analysis.events_lost == 0 {
            warnings.push(format!(
                "group `{name}`: the Metadata request totals of {disagreeing} producers differ \
                 from their recorded events"
            ));
        }
        warnings.extend(baseline(analysis, name, load));
    }
    let unacknowledged = analysis.settings.unacknowledged();
    let unacknowledged = Vec::from_iter(unacknowledged.map(|name| format!("`{name}`")));
    if !unacknowledged.is_empty() && !analysis.attribution().windows.is_empty() {
        warnings.push(format!(
            "with acks=0, the outages of {} are unknown, and those shown are lower bounds",
            chaos_common::digits::listed(&unacknowledged)
        ));
    }
    warnings.extend(analysis.app_warnings());
    if layers.infers_log && !analysis.attribution().outages.is_empty() {
        let unknown = "so controller elections and the `layer.*` metrics are unknown; add \
                       --controller to read it";
        warnings.push(format!(
            "causes are inferred from Metadata responses, without the metadata log, {unknown}"
        ));
    }
    if layers.dropped() > 0 {
        warnings.push(format!(
            "{} observations exceeded the tracking limit: causes and waterfalls may be incomplete",
            layers.dropped()
        ));
    }
    if layers.unapplied() > 0 {
        let count = layers.unapplied();
        warnings.push(format!(
            "{count} records of the metadata log could not be applied, so causes may be \
             incomplete; see layers.csv"
        ));
    }
    let more_steps = analysis.parts.merged_steps();
    if more_steps > 0 {
        warnings.push(format!(
            "the metrics of the last {more_steps} steps are combined"
        ));
    }
    if analysis.too_many_zero_rows() {
        warnings.push(
            "recovery.csv holds outages only: a row for every pair and step would be too many"
                .to_owned(),
        );
    }
    warnings
}

/// The length of an outage comes from one clock, but its causes compare a worker's times with the
/// coordinator's.
pub(super) fn clock_warning(workers: &[Worker]) -> Option<String> {
    let worst = workers
        .iter()
        .max_by_key(|worker| worker.clock_error_us)
        .filter(|worst| worst.clock_error_us > CLOCK_ERROR_MAX_US)?;
    let title = worst.title();
    let error = span(worst.clock_error_us.cast_signed());
    Some(format!(
        "the clock of {title} is known only to {error}, and so are causes and end-to-end latency; \
         run the coordinator closer to it"
    ))
}

/// The default outage threshold is derived from the baseline, so a missing or slow baseline changes
/// what counts as an outage.
fn baseline(analysis: &Analysis, name: &str, load: &GroupLoad) -> Option<String> {
    if analysis.settings.outage_threshold_us().is_some() || load.due_until_us <= 0 {
        return None;
    }
    let Some(p99_us) = load.baseline_p99_us() else {
        let has_steps = !analysis.attribution().windows.is_empty();
        return has_steps
            .then(|| format!("group `{name}` has no baseline: its outage threshold is 500 ms"));
    };
    let all = &analysis.intervals;
    let threshold_us = analysis.basis(name).threshold_us;
    let group = all.groups.find(name)?;
    let stalls = all
        .intervals
        .iter()
        .filter(|interval| interval.pair.group == group && interval.first_due_us >= 0);
    let lengths =
        stalls.map(|interval| interval.during(analysis.end_us()).end - interval.first_due_us);
    let hidden = lengths
        .filter(|length_us| (ABOVE_BASELINE_US + 1..=threshold_us).contains(length_us))
        .count();
    let linger_ms = analysis
        .settings
        .of_group(name, property("linger.ms", 0))
        .filter(|ms| ms.saturating_mul(2_000) > p99_us);
    let linger = linger_ms
        .map(|ms| format!("; its linger.ms is {ms}"))
        .unwrap_or_default();
    (hidden > 0 && 2 * p99_us > ABOVE_BASELINE_US).then(|| {
        format!(
            "the slow baseline of `{name}` (p99 {}{linger}) raises its outage threshold to {}, \
             which hides {hidden} of its stalls over 500 ms; set `outage-threshold` to see them",
            span(p99_us),
            span(threshold_us)
        )
    })
}

#[test]
fn a_step_that_timed_out_on_an_overloaded_machine_has_a_warning() {
    use chaos_recording::{sample::Sample, steps::RunEvent};
    for (percent, is_warned) in [(95, true), (30, false)] {
        let sample = Sample::new(&[]).at(
            0,
            RunEvent::CpuPressure {
                step: chaos_common::ids::StepNumber(2),
                percent,
            }
            .into_event(),
        );
        assert_eq!(
            run_warnings(&Analysis::of_sample(&sample))
                .concat()
                .contains("overloaded when a step timed out"),
            is_warned
        );
    }
}
