use super::model::LimitKind;
use super::results::growth;
use crate::analyze::Analysis;
use crate::record::consumers::{ConsumerInfo, ConsumerSecond};
use crate::record::event::{Event, GeneratorSecond, Totals};
use crate::record::load_test::{LoadEvent, ProduceCounts};
use crate::record::sample::Sample;

#[test]
fn a_queue_grows_only_if_it_does_not_recover() {
    let of = |left: [u32; 6]| growth(left.into_iter().map(|left| (1_000.0, f64::from(left))));
    assert_eq!(of([900; 6]), Some(100.0));
    assert_eq!(of([990; 6]), None, "1 % is within the margin");
    assert_eq!(of([1_000, 1_000, 0, 2_000, 1_000, 1_000]), None);
    assert_eq!(of([1_000, 1_000, 1_000, 1_000, 1_000, 0]), None, "a pause at the end is no trend");
    assert_eq!(of([1_500, 900, 900, 900, 900, 1_000]), None, "the queue of the warm-up has shrunk");
    assert_eq!(growth([(5.0, 4.0); 6].into_iter()), None, "a few records are no trend");
}

/// Each second of ten, in which 1,000 records of 1,000 bytes are written.
#[derive(Clone, Copy)]
struct Seconds {
    throttle_ms: u64,
    requests_in_flight: f64,
    generator_cores: f64,
    busy_us: u64,
    machine_percent: u64,
    read: u64,
    has_lag: bool,
    link_bytes_per_second: u64,
}

const WAITING: Seconds = Seconds {
    throttle_ms: 0,
    requests_in_flight: 5.0,
    generator_cores: 0.1,
    busy_us: 50_000,
    machine_percent: 20,
    read: 1_000,
    has_lag: true,
    link_bytes_per_second: 100_000_000,
};

fn limit(seconds: Seconds) -> (LimitKind, bool, Vec<String>) {
    let plan = "name = 'p'\nphases = { warmup = '0s', steady = '10s', recovery = '0s' }\ntopic = [{ name = 't', partitions = 6, replication = 3 }]\n\
                producers = [{ name = 'g', topics = ['t'], rate = 'max', record = { size = '1000 B' } }]\n\
                consumers = [{ name = 'c', topics = ['t'] }]\n";
    let mut sample = Sample::new(&[("g", 1)]).started(|run| {
        (run.plan_text, run.phases_us) = (plan.to_owned(), [0, 10_000_000, 0]);
        run.consumers = vec![ConsumerInfo { name: "c".to_owned(), topics: vec!["t".to_owned()] }];
    });
    sample = sample.at(0, LoadEvent::Started.into_event());
    for (second, elapsed) in (0..10).zip(1..) {
        let round_trips_us = [(1, (seconds.requests_in_flight * 1e6) as u64)].into();
        let requests = ProduceCounts { requests: 62, batches: 62, bytes: 1_000_000, round_trips_us, busy_us: Some(seconds.busy_us) };
        let cpu_us_total = (seconds.generator_cores * 1e6) as u64 * elapsed;
        let behind = Some(u64::from(seconds.has_lag) * (1_000 - seconds.read) * elapsed);
        sample = sample.second("g", second, |row| {
            (row.counts, row.blocked_memory) = (Totals { due: 1_000, sent: 1_000, ok: 1_000, ..Totals::default() }, Some(1));
        });
        for event in [
            LoadEvent::Produce { group: "g".to_owned(), second, throttle_ms: seconds.throttle_ms, requests }.into_event(),
            LoadEvent::Machine { second, busy_ticks: seconds.machine_percent, all_ticks: 100 }.into_event(),
            Event::Generator(Box::new(GeneratorSecond { second, cpu_us_total, ..GeneratorSecond::default() })),
            Event::ConsumerSecond(Box::new(ConsumerSecond {
                group: "c".to_owned(),
                second,
                records: seconds.read,
                behind,
                ..Default::default()
            })),
        ] {
            sample = sample.at((second + 1) * 1_000, event);
        }
    }
    sample = sample.at(11_000, LoadEvent::Link { bytes_per_second: vec![seconds.link_bytes_per_second] }.into_event());
    let limit = Analysis::of_sample(&sample).load_test().unwrap().limit.unwrap();
    (limit.kind, limit.is_confirmed, limit.changes)
}

#[test]
fn each_limit_is_named_only_with_its_own_evidence() {
    use LimitKind::*;
    let busy_generator = Seconds { generator_cores: 1.0, requests_in_flight: 0.2, ..WAITING };
    for (seconds, expected) in [
        (WAITING, (Batching, false, Some("producers.g.config.\"batch.size\"=262144"))),
        (Seconds { throttle_ms: 300, ..WAITING }, (Quota, true, None)),
        (Seconds { link_bytes_per_second: 1_050_000, ..WAITING }, (Link, true, None)),
        (Seconds { link_bytes_per_second: 1_050_000, machine_percent: 99, ..WAITING }, (MachineCpu, false, None)),
        (Seconds { read: 500, ..WAITING }, (Consumers, true, Some("consumers.c.count=2"))),
        (Seconds { read: 500, has_lag: false, ..WAITING }, (Replication, true, Some("cluster.config.\"num.replica.fetchers\"=4"))),
        (busy_generator, (Generator, true, Some("producers.g.count=2"))),
        (Seconds { generator_cores: 1.0, busy_us: 950_000, ..WAITING }, (Generator, true, Some("producers.g.count=2"))),
        (Seconds { machine_percent: 99, ..busy_generator }, (MachineCpu, false, None)),
        (Seconds { requests_in_flight: 5.0, ..busy_generator }, (Batching, false, Some("producers.g.config.\"batch.size\"=262144"))),
    ] {
        let (kind, is_confirmed, changes) = limit(seconds);
        assert_eq!((kind, is_confirmed, changes.first().map(String::as_str)), expected);
    }
}

/// Each of two groups has 1,000 records due per second. `outcomes` are its acknowledged and failed records per second, and their error.
fn names_a_limit(outcomes: [(u64, u64, &str); 2]) -> bool {
    let plan = "name = 'p'\nphases = { warmup = '0s', steady = '10s', recovery = '0s' }\n\
                topic = [{ name = 't', partitions = 6, replication = 3 }]\n\
                producers = [{ name = 'a', topics = ['t'], rate = '1000/s' }, { name = 'b', topics = ['t'], rate = '1000/s' }]\n";
    let mut sample = Sample::new(&[("a", 1), ("b", 1)]).started(|run| {
        (run.plan_text, run.phases_us) = (plan.to_owned(), [0, 10_000_000, 0]);
    });
    sample = sample.at(0, LoadEvent::Started.into_event());
    for second in 0..10 {
        for (group, (ok, failed, kind)) in ["a", "b"].into_iter().zip(outcomes) {
            sample = sample.second(group, second, |row| row.counts = Totals { due: 1_000, sent: 1_000, ok, failed, ..Totals::default() });
            if failed > 0 {
                let [group, outcome, kind, text] = [group, "failed", kind, ""].map(str::to_owned);
                let at_us = second * 1_000_000;
                let errors = Event::RecordErrors { group, outcome, kind, code: None, text, count: failed, first_us: at_us, last_us: at_us };
                sample = sample.at((second + 1) * 1_000, errors);
            }
        }
    }
    let test = Analysis::of_sample(&sample).load_test().unwrap();
    assert_eq!(test.is_sustained, Some(false));
    test.limit.is_some()
}

#[test]
fn only_records_that_wait_for_a_working_topic_show_a_limit() {
    let (healthy, queueing, missing_topic) = ((1_000, 0, ""), (700, 0, ""), (0, 1, "TimeoutException"));
    assert!(names_a_limit([healthy, queueing]));
    assert!(names_a_limit([healthy, (700, 300, "TimeoutException")]));
    assert!(names_a_limit([missing_topic, queueing]));
    assert!(!names_a_limit([missing_topic, healthy]));
    assert!(!names_a_limit([healthy, (700, 300, "RecordTooLargeException")]));
}
