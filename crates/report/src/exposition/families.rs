//! The metric families: their names, help texts and sources.

use prometheus::proto::Metric;
use prometheus::proto::MetricType::{self, COUNTER, GAUGE, HISTOGRAM};

use super::{MetricsPage, histogram, sample, seconds};
use chaos_analysis::live::LiveGroup;
use chaos_analysis::meters::{GROUPS_MAX, Meters, RequesterMeters};
use chaos_recording::event::{Phase, Totals};

/// A family with one sample per group: name, type, help text and accessor.
type GroupFamily<'f, T> = (&'f str, MetricType, &'f str, fn(&T) -> u64);

/// Phases with their names in events. `None` is the time before the load begins.
const PHASES: [(Option<Phase>, &str); 7] = [
    (None, "before"),
    (Some(Phase::Warmup), "warmup"),
    (Some(Phase::Steady), "steady"),
    (Some(Phase::Steps), "steps"),
    (Some(Phase::Recovery), "recovery"),
    (Some(Phase::Drain), "drain"),
    (Some(Phase::End), "end"),
];

/// The run's identity, its current phase, and counts of dropped data.
pub(super) fn run(page: &mut MetricsPage, meters: &Meters) {
    if !meters.run.is_empty() {
        let labels: Vec<(&str, &str)> = meters
            .run
            .iter()
            .map(|(label, text)| (*label, text.as_str()))
            .collect();
        page.family(
            "chaos_run_info",
            GAUGE,
            "Run information as labels; always 1.",
            [sample(&labels, 1.0)],
        );
    }
    let phases =
        PHASES.map(|(phase, name)| sample(&[("phase", name)], f64::from(phase == meters.phase)));
    page.family(
        "chaos_phase",
        GAUGE,
        "1 for the current phase, 0 for the others.",
        phases,
    );
    let lost = "Events dropped because the event queue was full. Any dropped event makes the \
                verdict UNKNOWN.";
    page.single(
        "chaos_facts_lost_total",
        COUNTER,
        lost,
        Some(meters.events_lost as f64),
    );
    let omitted =
        format!("Groups omitted from these metrics because of the limit of {GROUPS_MAX} per kind.");
    page.single(
        "chaos_groups_left_out",
        GAUGE,
        &omitted,
        Some(meters.groups_left_out as f64),
    );
    let unreadable = "Per-second histograms omitted because they could not be decoded.";
    page.single(
        "chaos_histograms_unreadable_total",
        COUNTER,
        unreadable,
        Some(meters.unreadable as f64),
    );
}

/// Records of each group of producers.
pub(super) fn records(page: &mut MetricsPage, live: &[LiveGroup]) {
    let families: [GroupFamily<'_, Totals>; 5] = [
        (
            "chaos_records_due_total",
            COUNTER,
            "Records scheduled so far, whether sent or not.",
            |totals| totals.due,
        ),
        (
            "chaos_records_sent_total",
            COUNTER,
            "Records passed to the client's send().",
            |totals| totals.sent,
        ),
        (
            "chaos_records_ok_total",
            COUNTER,
            "Records acknowledged.",
            |totals| totals.ok,
        ),
        (
            "chaos_records_failed_total",
            COUNTER,
            "Records that failed and were not written to the log.",
            |totals| totals.failed,
        ),
        (
            "chaos_records_indeterminate_total",
            COUNTER,
            "Records with an unknown outcome, which may have been written to the log.",
            |totals| totals.indeterminate,
        ),
    ];
    for (name, kind, help, count) in families {
        page.family(
            name,
            kind,
            help,
            by_group(live, |group| Some(count(&group.totals) as f64)),
        );
    }
    let in_flight = "Records sent and awaiting an outcome.";
    page.family(
        "chaos_records_in_flight",
        GAUGE,
        in_flight,
        by_group(live, |group| Some(group.in_flight as f64)),
    );
}

/// Stalls, Metadata requests and latency of each group's clients.
pub(super) fn clients(page: &mut MetricsPage, meters: &Meters, live: &[LiveGroup]) {
    let stalled = "Producer-partition pairs that have been stalled for more than 500 ms.";
    page.family(
        "chaos_stalled_pairs",
        GAUGE,
        stalled,
        by_group(live, |group| Some(group.stalled_pairs? as f64)),
    );
    let longest =
        "Duration of the longest current stall, from the scheduled send time of its oldest record.";
    page.family(
        "chaos_stalled_max_seconds",
        GAUGE,
        longest,
        by_group(live, |group| Some(group.stalled_max_ms? as f64 / 1e3)),
    );
    let mut requests = Vec::new();
    let mut responses = Vec::new();
    for group in &meters.groups {
        let reasons = group.metadata_requests.iter().flatten();
        requests.extend(reasons.map(|(reason, count)| {
            sample(&[("group", &group.name), ("reason", reason)], *count as f64)
        }));
        let outcomes = [("ok", &group.response_ok), ("bad", &group.response_bad)];
        responses.extend(outcomes.map(|(outcome, buckets)| {
            histogram(&[("group", &group.name), ("outcome", outcome)], buckets)
        }));
    }
    let sent = "Metadata requests sent by the group's clients, by reason.";
    page.family("chaos_metadata_requests_total", COUNTER, sent, requests);
    page.family(
        "chaos_response_seconds",
        HISTOGRAM,
        "Latency from a record's scheduled send time to its outcome; `ok` means acknowledged.",
        responses,
    );
}

/// Requester groups, which send only Metadata requests. Emits nothing if there are none.
pub(super) fn requesters(page: &mut MetricsPage, meters: &Meters) {
    if meters.requesters.is_empty() {
        return;
    }
    let families: [GroupFamily<'_, RequesterMeters>; 5] = [
        (
            "chaos_requester_requests_due_total",
            COUNTER,
            "Metadata requests scheduled by requesters.",
            |group| group.due,
        ),
        (
            "chaos_requester_requests_sent_total",
            COUNTER,
            "Metadata requests sent by requesters.",
            |group| group.sent,
        ),
        (
            "chaos_requester_requests_ok_total",
            COUNTER,
            "Requester Metadata requests that received a response.",
            |group| group.ok,
        ),
        (
            "chaos_requester_requests_failed_total",
            COUNTER,
            "Requester Metadata requests that failed without a response.",
            |group| group.failed,
        ),
        (
            "chaos_requester_requests_in_flight",
            GAUGE,
            "Requester Metadata requests in flight.",
            |group| group.in_flight,
        ),
    ];
    for (name, kind, help, count) in families {
        page.family(
            name,
            kind,
            help,
            meters
                .requesters
                .iter()
                .map(|group| sample(&[("group", &group.name)], count(group) as f64)),
        );
    }
}

/// Steps, including nested ones.
pub(super) fn steps(page: &mut MetricsPage, meters: &Meters) {
    let steps = &meters.steps;
    let requested = steps
        .requested
        .iter()
        .map(|(action, count)| sample(&[("action", action)], *count as f64));
    page.family(
        "chaos_steps_requested_total",
        COUNTER,
        "Steps requested, including nested steps, by action.",
        requested,
    );
    let finished = steps
        .finished
        .iter()
        .map(|(outcome, count)| sample(&[("outcome", outcome)], *count as f64));
    page.family(
        "chaos_steps_finished_total",
        COUNTER,
        "Steps finished, by outcome.",
        finished,
    );
    page.single(
        "chaos_steps_running",
        GAUGE,
        "Steps in progress.",
        Some(steps.open.len() as f64),
    );
    let latest =
        "Number of the most recently requested step, as in the result files; 0 before the first.";
    page.single(
        "chaos_step_number",
        GAUGE,
        latest,
        Some(steps.latest.map_or(0.0, |(step, _)| step.0.into())),
    );
    let at = "Time of the most recent step request, in seconds from the start of the steady phase.";
    page.single(
        "chaos_step_requested_seconds",
        GAUGE,
        at,
        steps.latest.map(|(_, at_us)| at_us as f64 / 1e6),
    );
}

pub(super) fn generator(page: &mut MetricsPage, meters: &Meters) {
    let late =
        "Delay that the load generator adds between a record's scheduled time and its send() call.";
    page.family(
        "chaos_generator_lateness_seconds",
        HISTOGRAM,
        late,
        [histogram(&[], &meters.generator.lateness)],
    );
    let process = meters.generator.process;
    let cpu = "CPU time of this process.";
    page.single(
        "chaos_generator_cpu_seconds_total",
        COUNTER,
        cpu,
        process.map(|(cpu_us, _, _)| seconds(cpu_us)),
    );
    let memory = "Resident memory of this process.";
    page.single(
        "chaos_generator_resident_memory_bytes",
        GAUGE,
        memory,
        process.map(|(_, rss_bytes, _)| rss_bytes as f64),
    );
    page.single(
        "chaos_generator_threads",
        GAUGE,
        "Threads of this process.",
        process.map(|(_, _, threads)| threads as f64),
    );
}

/// A sample for each of the first [`GROUPS_MAX`] groups whose value is known.
fn by_group(
    live: &[LiveGroup],
    value: impl Fn(&LiveGroup) -> Option<f64>,
) -> impl Iterator<Item = Metric> {
    live.iter()
        .take(GROUPS_MAX)
        .filter_map(move |group| Some(sample(&[("group", &group.name)], value(group)?)))
}
