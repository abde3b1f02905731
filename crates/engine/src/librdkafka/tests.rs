//! librdkafka groups that cannot reach any broker.

use std::collections::BTreeMap;
use std::time::Duration;

use super::*;
use crate::fixtures;
use chaos_common::clock::Clock;
use chaos_model::{Arrivals, EngineKind, Load};
use chaos_recording::channel;
use chaos_recording::event::{Event, GroupSecond, Totals};

pub(super) fn group(config: &[(&str, &str)]) -> ProducerSpec {
    ProducerSpec {
        name: "c".to_owned(),
        count: 2,
        engine: EngineKind::Librdkafka,
        load: Load::Open {
            rate_per_second: 100.0,
            arrivals: Arrivals::Constant,
        },
        config: config
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect(),
        ..fixtures::group()
    }
}

#[test]
fn a_configuration_that_librdkafka_rejects_is_a_plan_error() {
    assert!(
        LibrdkafkaEngine::default()
            .check(&group(&[("linger.ms", "20"), ("acks", "all")]))
            .is_ok()
    );
    let error = LibrdkafkaEngine::default()
        .check(&group(&[("enable.idempotence", "true"), ("acks", "1")]))
        .unwrap_err();
    assert!(
        error.to_string().contains("producers `c`") && error.to_string().contains("acks"),
        "{error}"
    );
}

#[test]
fn librdkafka_accepts_every_property_in_the_table() {
    for row in chaos_config::properties::producer_config::librdkafka::table() {
        let java = row[0].trim_matches('`');
        let value = match row[2].split([',', ' ']).next().unwrap() {
            "any" | "-1" => "-1".to_owned(),
            // The minimum of a number, or the first value of an enumeration.
            first => first.to_owned(),
        };
        let config = BTreeMap::from([(java.to_owned(), value)]);
        let native = ClientConfig::new();
        for (key, value) in translate(&config) {
            let mut native = native.clone();
            native.set(&key, &value);
            assert!(
                native.create_native_config().is_ok(),
                "{java}: {key} = {value}"
            );
        }
    }
    for (key, value, _) in ALWAYS {
        assert!(
            ClientConfig::new()
                .set(key, value)
                .create_native_config()
                .is_ok(),
            "{key}"
        );
    }
}

/// A group's seconds, its producers' totals, and the counts of its errors.
type Outcome = (Vec<GroupSecond>, Vec<Totals>, BTreeMap<String, u64>);

/// Makes records due for `load`, and ends the group once its seconds satisfy `is_done`.
async fn run(
    group: &ProducerSpec,
    load: Duration,
    mut is_done: impl FnMut(&[GroupSecond]) -> bool,
) -> Outcome {
    let (_socket, closed) = chaos_common::clock::loopback::closed_port();
    let clock = Clock::real();
    let start = clock.now();
    let (events, mut source) = channel::channel(start, 0, 100_000);
    let context = EngineContext {
        bootstrap: vec![closed],
        ..fixtures::context(&clock, start, events)
    };
    let handle = LibrdkafkaEngine::default()
        .start(group, &context)
        .await
        .unwrap();
    handle.stop_sending(start + load);
    let mut seconds = Vec::new();
    let mut totals = Vec::new();
    let mut errors = BTreeMap::new();
    let mut take = |event, seconds: &mut Vec<_>| match event {
        Event::Second(second) => seconds.push(*second),
        Event::ProducerTotals { totals: of_one, .. } => totals.push(of_one),
        Event::RecordErrors {
            outcome,
            kind,
            count,
            ..
        } => *errors.entry(format!("{outcome} {kind}")).or_default() += count,
        _ => {}
    };
    while seconds.is_empty() || !is_done(&seconds) {
        assert!(
            seconds.len() < 60,
            "the condition never held: {:?}",
            seconds.last()
        );
        take(source.next().await.unwrap().event, &mut seconds);
    }
    handle.finish(Duration::from_millis(100)).await;
    for timed in std::iter::from_fn(|| source.try_next()) {
        take(timed.event, &mut seconds);
    }
    (seconds, totals, errors)
}

#[tokio::test]
async fn records_that_reach_no_broker_are_all_accounted_for() {
    let all_sent = |seconds: &[GroupSecond]| {
        seconds.iter().map(|second| second.counts.sent).sum::<u64>() >= 60
    };
    let (seconds, totals, errors) = run(&group(&[]), Duration::from_millis(300), all_sent).await;
    let mut sum = Totals::default();
    for totals in &totals {
        sum.add(totals);
    }
    assert_eq!((sum.due, sum.sent, sum.ok), (60, 60, 0));
    assert_eq!(sum.failed + sum.indeterminate, 60);
    assert_eq!(
        errors,
        BTreeMap::from([("failed PurgeQueue".to_owned(), 60)]),
        "none was ever sent"
    );
    assert!(
        seconds
            .iter()
            .all(|second| second.blocked_metadata.is_none() && second.stalled_pairs.is_none()),
        "unknown, not 0"
    );
}

#[tokio::test]
async fn a_full_queue_blocks_and_skips_nothing() {
    let mut group = group(&[("buffer.memory", "1024"), ("max.block.ms", "200")]);
    group.count = 1;
    let blocked = |seconds: &[GroupSecond]| {
        seconds
            .iter()
            .map(|second| second.blocked_memory.unwrap())
            .sum::<u64>()
    };
    let has_failed = |seconds: &[GroupSecond]| {
        seconds.iter().any(|second| second.counts.failed > 0) && blocked(seconds) >= 2
    };
    let (_, totals, errors) = run(&group, Duration::from_millis(500), has_failed).await;
    assert_eq!(totals[0].due, 50, "due is due, whatever the client takes");
    assert!(
        errors
            .get("failed QueueFull")
            .is_some_and(|count| *count >= 1),
        "{errors:?}"
    );
    assert_eq!(totals[0].sent, totals[0].failed + totals[0].indeterminate);
}

/// The CPU time in us (at a resolution of 10 ms) and the number of sleeps of the thread with this
/// name. See `proc_pid_stat(5)` and `proc_pid_status(5)`.
#[cfg(target_os = "linux")]
fn time_and_sleeps_of(name: &str) -> (u64, u64) {
    let threads = std::fs::read_dir("/proc/self/task")
        .unwrap()
        .map(|thread| thread.unwrap().path());
    let is_it = |thread: &std::path::PathBuf| {
        std::fs::read_to_string(thread.join("comm")).is_ok_and(|comm| comm.trim() == name)
    };
    let thread = threads.into_iter().find(is_it).expect("the thread runs");
    let stat = std::fs::read_to_string(thread.join("stat")).unwrap();
    let (_, after_name) = stat.rsplit_once(") ").unwrap();
    let ticks: u64 = after_name
        .split(' ')
        .skip(11)
        .take(2)
        .map(|ticks| ticks.parse::<u64>().unwrap())
        .sum();
    let status = std::fs::read_to_string(thread.join("status")).unwrap();
    let sleeps = status
        .lines()
        .find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"))
        .unwrap();
    (ticks * 10_000, sleeps.trim().parse().unwrap())
}

/// A thread that spins before sleeping would use a millisecond of CPU per sleep, however busy the
/// machine is.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn polling_an_idle_client_sleeps_and_does_not_spin() {
    let mut group = group(&[]);
    group.name = "alone".to_owned();
    group.count = 1;
    let mut first = None;
    let mut time_us = 0;
    let mut sleeps = 0;
    let has_slept = |_: &[GroupSecond]| {
        let now = time_and_sleeps_of("poll-0-alone");
        let before = first.get_or_insert(now);
        time_us = now.0 - before.0;
        sleeps = now.1 - before.1;
        sleeps >= 200
    };
    run(&group, Duration::from_secs(60), has_slept).await;
    // Allow for one tick that began earlier.
    assert!(
        time_us <= sleeps * 300 + 10_000,
        "{time_us} us of the processor for {sleeps} sleeps"
    );
}
