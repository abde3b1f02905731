//! The families of the page: names, help and where each value comes from.

use prometheus::proto::Metric;
use prometheus::proto::MetricType::{self, COUNTER, GAUGE, HISTOGRAM};

use super::{Page, histogram, sample, seconds};
use crate::analyze::live::LiveGroup;
use crate::analyze::meters::{GROUPS_MAX, Meters, RequesterMeters};
use crate::record::fact::{Phase, Totals};

/// A family with a sample for each group of one kind: name, kind, help, and where the value is.
type OfGroups<'f, T> = (&'f str, MetricType, &'f str, fn(&T) -> u64);

/// Phases by their names in facts; before the first of them the load has not begun.
const PHASES: [(Option<Phase>, &str); 7] = [
    (None, "before"),
    (Some(Phase::Warmup), "warmup"),
    (Some(Phase::Steady), "steady"),
    (Some(Phase::Steps), "steps"),
    (Some(Phase::Recovery), "recovery"),
    (Some(Phase::Drain), "drain"),
    (Some(Phase::End), "end"),
];

/// What the run is, where it is, and what it has lost of its own facts.
pub(super) fn run(page: &mut Page, meters: &Meters) {
    if !meters.run.is_empty() {
        let labels: Vec<(&str, &str)> = meters.run.iter().map(|(label, text)| (*label, text.as_str())).collect();
        page.family("chaos_run_info", GAUGE, "What the run is; always 1.", [sample(&labels, 1.0)]);
    }
    let phases = PHASES.map(|(phase, name)| sample(&[("phase", name)], f64::from(phase == meters.phase)));
    page.family("chaos_phase", GAUGE, "1 for the phase that the run is in, 0 for the others.", phases);
    let lost = "Facts that did not fit into the run's stream: the verdict is UNKNOWN then.";
    page.single("chaos_facts_lost_total", COUNTER, lost, Some(meters.facts_lost as f64));
    let left_out = format!("Groups beyond the first {GROUPS_MAX} of each kind, of which nothing is told here.");
    page.single("chaos_groups_left_out", GAUGE, &left_out, Some(meters.groups_left_out as f64));
    let unreadable = "Histograms of a second that could not be read and are missing here.";
    page.single("chaos_histograms_unreadable_total", COUNTER, unreadable, Some(meters.unreadable as f64));
}

/// Records of each group of producers.
pub(super) fn records(page: &mut Page, live: &[LiveGroup]) {
    let families: [OfGroups<'_, Totals>; 5] = [
        ("chaos_records_due_total", COUNTER, "Records that became due, sent or not.", |totals| totals.due),
        ("chaos_records_sent_total", COUNTER, "Records that were handed to the client.", |totals| totals.sent),
        ("chaos_records_ok_total", COUNTER, "Records that were acknowledged.", |totals| totals.ok),
        ("chaos_records_failed_total", COUNTER, "Records that are certainly not in the log.", |totals| totals.failed),
        ("chaos_records_indeterminate_total", COUNTER, "Records that may be in the log.", |totals| totals.indeterminate),
    ];
    for (name, kind, help, count) in families {
        page.family(name, kind, help, by_group(live, |group| Some(count(&group.totals) as f64)));
    }
    let in_flight = "Records handed over and not yet known.";
    page.family("chaos_records_in_flight", GAUGE, in_flight, by_group(live, |group| Some(group.in_flight as f64)));
}

/// What the clients of each group do and wait for.
pub(super) fn clients(page: &mut Page, meters: &Meters, live: &[LiveGroup]) {
    let stalled = "Pairs of producer and partition whose oldest unserved record has been due for longer than 500 ms.";
    page.family("chaos_stalled_pairs", GAUGE, stalled, by_group(live, |group| Some(group.stalled_pairs? as f64)));
    let longest = "How long that record of the worst pair has been due.";
    page.family("chaos_stalled_max_seconds", GAUGE, longest, by_group(live, |group| Some(group.stalled_max_ms? as f64 / 1e3)));
    let (mut requests, mut responses) = (Vec::new(), Vec::new());
    for group in &meters.groups {
        let reasons = group.metadata_requests.iter().flatten();
        requests.extend(reasons.map(|(reason, count)| sample(&[("group", &group.name), ("reason", reason)], *count as f64)));
        let outcomes = [("ok", &group.response_ok), ("bad", &group.response_bad)];
        responses.extend(outcomes.map(|(outcome, classes)| histogram(&[("group", &group.name), ("outcome", outcome)], classes)));
    }
    let sent = "Metadata requests that the group's clients sent, by what made them necessary.";
    page.family("chaos_metadata_requests_total", COUNTER, sent, requests);
    page.family("chaos_response_seconds", HISTOGRAM, "From when a record was due to its outcome, `ok` if it was acknowledged.", responses);
}

/// Groups that do nothing but ask; no family without any.
pub(super) fn requesters(page: &mut Page, meters: &Meters) {
    if meters.requesters.is_empty() {
        return;
    }
    let families: [OfGroups<'_, RequesterMeters>; 5] = [
        ("chaos_requester_requests_due_total", COUNTER, "Metadata requests of requesters that became due.", |group| group.due),
        ("chaos_requester_requests_sent_total", COUNTER, "Metadata requests that requesters sent.", |group| group.sent),
        ("chaos_requester_requests_ok_total", COUNTER, "Metadata requests of requesters that were answered.", |group| group.ok),
        ("chaos_requester_requests_failed_total", COUNTER, "Metadata requests that were sent and never answered.", |group| group.failed),
        ("chaos_requester_requests_in_flight", GAUGE, "Metadata requests of requesters on their way.", |group| group.in_flight),
    ];
    for (name, kind, help, count) in families {
        page.family(name, kind, help, meters.requesters.iter().map(|group| sample(&[("group", &group.name)], count(group) as f64)));
    }
}

/// Steps, their parts included.
pub(super) fn steps(page: &mut Page, meters: &Meters) {
    let steps = &meters.steps;
    let requested = steps.requested.iter().map(|(action, count)| sample(&[("action", action)], *count as f64));
    page.family("chaos_steps_requested_total", COUNTER, "Steps that were requested, their parts included, by action.", requested);
    let finished = steps.finished.iter().map(|(outcome, count)| sample(&[("outcome", outcome)], *count as f64));
    page.family("chaos_steps_finished_total", COUNTER, "Steps that are over, by outcome.", finished);
    page.single("chaos_steps_running", GAUGE, "Steps that are requested and not over.", Some(steps.open.len() as f64));
    let latest = "Number of the step that was requested last, as in the run's files; 0 before the first.";
    page.single("chaos_step_number", GAUGE, latest, Some(steps.latest.map_or(0.0, |(step, _)| step.0.into())));
    let at = "When it was requested, in seconds since the start of `steady`.";
    page.single("chaos_step_requested_seconds", GAUGE, at, steps.latest.map(|(_, at_us)| at_us as f64 / 1e6));
}

/// The load generator: this process.
pub(super) fn generator(page: &mut Page, meters: &Meters) {
    let late = "How late records were handed over: what is late here is the generator's own doing.";
    page.family("chaos_generator_lateness_seconds", HISTOGRAM, late, [histogram(&[], &meters.generator.lateness)]);
    let process = meters.generator.process;
    let cpu = "CPU time of this process.";
    page.single("chaos_generator_cpu_seconds_total", COUNTER, cpu, process.map(|(cpu_us, _, _)| seconds(cpu_us)));
    let memory = "Resident memory of this process.";
    page.single("chaos_generator_resident_memory_bytes", GAUGE, memory, process.map(|(_, rss_bytes, _)| rss_bytes as f64));
    page.single("chaos_generator_threads", GAUGE, "Threads of this process.", process.map(|(_, _, threads)| threads as f64));
}

/// A sample for each of the first [`GROUPS_MAX`] groups whose value is known.
fn by_group(live: &[LiveGroup], value: impl Fn(&LiveGroup) -> Option<f64>) -> impl Iterator<Item = Metric> {
    live.iter().take(GROUPS_MAX).filter_map(move |group| Some(sample(&[("group", &group.name)], value(group)?)))
}
