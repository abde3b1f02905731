//! Turns the warnings that the nodes logged during the load into evidence.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use chaos_cluster::runtime::Deployment;
use chaos_common::clock::{Clock, Moment, SECOND_US};
use chaos_common::ids::BrokerId;
use chaos_common::masking::Masked;
use chaos_recording::channel::EventSink;
use chaos_recording::evidence::{Evidence, Observations, Source};

/// A container engine that takes longer must not delay the results.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn record(
    cluster: &dyn Deployment,
    load_start: Moment,
    clock: &Clock,
    events: &EventSink,
) {
    let steady_us = clock.unix_us_of(events.origin());
    let during_us = clock.unix_us_of(load_start)..clock.unix_us_of(clock.now());
    let Ok(logs) = tokio::time::timeout(READ_TIMEOUT, cluster.recent_logs()).await else {
        return tracing::warn!(
            "the nodes' logs could not be read in time, so no incident lists their warnings"
        );
    };
    for (node, log) in logs {
        for evidence in evidence(node, &log, steady_us, &during_us) {
            events.emit(clock.now(), evidence.into_event());
        }
    }
}

/// The time of a line such as `[2027-01-01 10:00:00,123] WARN ...`, and the rest of it. Containers
/// keep UTC.
fn entry(line: &str) -> Option<(i64, &str)> {
    let (time, message) = line.strip_prefix('[')?.split_once("] ")?;
    Some((
        time.parse::<DateTime>()
            .ok()?
            .to_zoned_datetime(TimeZone::UTC)
            .ok()?
            .timestamp()
            .as_microsecond(),
        message,
    ))
}

/// Times are in microseconds since 1970.
fn evidence(node: BrokerId, log: &str, steady_us: i64, during_us: &Range<i64>) -> Vec<Evidence> {
    let mut seconds: BTreeMap<i64, Observations> = BTreeMap::new();
    let mut lines = log.lines().peekable();
    while let Some(line) = lines.next() {
        if !["] WARN ", "] ERROR ", "] FATAL "]
            .iter()
            .any(|level| line.contains(level))
        {
            continue;
        }
        let Some((at_us, message)) = entry(line).filter(|(at_us, _)| during_us.contains(at_us))
        else {
            continue;
        };
        // The exception on the next line has the reason, and says more than the logger's name at
        // the end of this one.
        let message = message
            .rsplit_once(" (")
            .filter(|_| message.ends_with(')'))
            .map_or(message, |(message, _)| message);
        let exception =
            lines.next_if(|next| !next.starts_with(['[', '\t', ' ']) && !next.is_empty());
        let exception = exception.map(|text| text.split_once(':').unwrap_or((text, "")));
        let exception = exception.map(|(class, reason)| {
            format!(" ({}:{reason})", class.rsplit('.').next().unwrap_or(class))
        });
        seconds
            .entry((at_us - steady_us).div_euclid(SECOND_US))
            .or_default()
            .add_line(&Masked::new(&format!(
                "{message}{}",
                exception.unwrap_or_default()
            )));
    }
    seconds
        .into_iter()
        .filter_map(|(second, mut observations)| observations.take(Source::Node(node), second))
        .collect()
}

#[test]
fn warnings_during_the_load_are_counted_by_second_and_kind() {
    let log = "[1970-01-01 00:00:01,000] WARN Before the load (kafka.A)\n[1970-01-01 \
               00:00:12,100] INFO Nothing failed (kafka.A)\n[1970-01-01 00:00:12,200] ERROR \
               [ReplicaManager broker=1] Error on partition orders-0 \
               (kafka.server.ReplicaManager)\norg.apache.kafka.common.InvalidRecordException: \
               Compacted topic cannot accept message without key\n\tat \
               kafka.A.b(A.java:1)\n[1970-01-01 00:00:12,900] ERROR [ReplicaManager broker=1] \
               Error on partition orders-1 \
               (kafka.server.ReplicaManager)\norg.apache.kafka.common.InvalidRecordException: \
               Compacted topic cannot accept message without key\n[1970-01-01 00:00:14,000] WARN \
               Login with password=hunter2 (kafka.B)\n";
    let found = evidence(
        BrokerId(1),
        log,
        10 * SECOND_US,
        &(5 * SECOND_US..20 * SECOND_US),
    );
    let found = Vec::from_iter(found.iter().flat_map(|second| {
        second
            .observations
            .iter()
            .map(|observation| (second.second, observation.count, &*observation.text))
    }));
    let error = "ERROR [ReplicaManager broker=1] Error on partition orders-0 \
                 (InvalidRecordException: Compacted topic cannot accept message without key)";
    assert_eq!(found[0], (2, 2, error));
    assert!(
        found.len() == 2 && found[1].0 == 4 && !found[1].2.contains("hunter2"),
        "{found:?}"
    );
}
