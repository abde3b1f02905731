//! Groups with fake clients and paused tokio time.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::watch;

use super::*;
use crate::group::client::{Client, ClientStatus};
use crate::recorder::sender::NO_PARTITION;
use crate::recorder::supported::SupportedMetrics;
use crate::recorder::{ClientRecorder, GroupRecorder};
use crate::{GroupHandle, fixtures};
use chaos_audit::Ledger;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{PartitionIndex, TopicName};
use chaos_kafka::event::{
    BatchDelivery, BlockedOn, ClientEvent, ClientObserver, Failure, Outcome, RecordTag,
    UpdateReason,
};
use chaos_kafka::net::producer::{Record, TrySendError};
use chaos_load::payload;
use chaos_model::{Active, Arrivals, Load, RecordSpec};
use chaos_recording::channel::{self, EventSource};
use chaos_recording::event::{GroupSecond, Totals};

const LATENCY: Duration = Duration::from_millis(3);
const SLOW_SEND: Duration = Duration::from_millis(70);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Behaviour {
    /// Accepts records and acknowledges them after `LATENCY`.
    Acknowledges,
    /// Blocks every send for `SLOW_SEND`.
    Slow,
    /// Accepts no records.
    Blocks,
    /// The same, and a blocked `send` does not return even when the client is closed.
    Hangs,
    /// Accepts records but never acknowledges them.
    NeverAcknowledges,
}

/// What the clients of a group have done.
#[derive(Debug, Default)]
struct Calls {
    created: BTreeMap<String, Moment>,
    values: Vec<Vec<u8>>,
    closed: usize,
}

#[derive(Debug)]
struct Fakes {
    clock: Clock,
    /// Per client id.
    behaviours: BTreeMap<String, watch::Receiver<Behaviour>>,
    calls: Arc<Mutex<Calls>>,
}

#[derive(Clone, Debug)]
struct Fake {
    clock: Clock,
    behaviour: watch::Receiver<Behaviour>,
    closed: watch::Sender<bool>,
    observer: Arc<dyn ClientObserver>,
    calls: Arc<Mutex<Calls>>,
    in_flight: Arc<Mutex<Vec<(TopicName, RecordTag)>>>,
}

impl ClientFactory for Fakes {
    type Client = Fake;

    const SUPPORTED: SupportedMetrics = SupportedMetrics::ALL;

    fn create(&self, client_id: &str, _seed: u64, recorder: Arc<ClientRecorder>) -> Fake {
        self.calls
            .lock()
            .unwrap()
            .created
            .insert(client_id.to_owned(), self.clock.now());
        let behaviour = self
            .behaviours
            .get(client_id)
            .cloned()
            .unwrap_or_else(|| watch::channel(Behaviour::Acknowledges).1);
        let calls = Arc::clone(&self.calls);
        Fake {
            clock: self.clock.clone(),
            behaviour,
            closed: watch::channel(false).0,
            observer: recorder,
            calls,
            in_flight: Arc::default(),
        }
    }
}

impl Fake {
    fn append(&self, sent_at: Moment, record: &Record<'_>) {
        self.calls
            .lock()
            .unwrap()
            .values
            .push(record.value.unwrap().to_vec());
        let tag = RecordTag {
            mark: record.mark,
            number: record.number,
            sent_at,
        };
        self.in_flight
            .lock()
            .unwrap()
            .push((record.topic.clone(), tag));
        let this = self.clone();
        let mut behaviour = self.behaviour.clone();
        tokio::spawn(async move {
            tokio::time::sleep(LATENCY).await;
            if behaviour
                .wait_for(|behaviour| *behaviour != Behaviour::NeverAcknowledges)
                .await
                .is_err()
            {
                std::future::pending::<()>().await;
            }
            this.complete(tag.mark, &Outcome::Ok { base_offset: 0 });
        });
    }

    fn complete(&self, mark: u64, outcome: &Outcome) {
        let mut in_flight = self.in_flight.lock().unwrap();
        let Some(index) = in_flight.iter().position(|(_, tag)| tag.mark == mark) else {
            return;
        };
        let (topic, tag) = in_flight.remove(index);
        drop(in_flight);
        let delivery = BatchDelivery {
            topic: &topic,
            partition: PartitionIndex(0),
            records: &[tag],
            outcome,
            sends: 1,
        };
        self.observer.delivered(self.clock.now(), &delivery);
    }
}

fn failure(kind: &str) -> Failure {
    Failure {
        kind: kind.to_owned(),
        code: None,
        text: kind.to_owned(),
    }
}

impl Client for Fake {
    fn burst(&self) -> impl FnMut(Moment, &Record<'_>) -> Result<(), TrySendError> {
        |now, record| {
            if matches!(
                *self.behaviour.borrow(),
                Behaviour::Slow | Behaviour::Blocks | Behaviour::Hangs
            ) {
                return Err(TrySendError::WouldBlock(BlockedOn::Metadata));
            }
            self.append(now, record);
            Ok(())
        }
    }

    async fn send(&self, record: &Record<'_>) -> Result<(), Failure> {
        let sent_at = self.clock.now();
        let mut behaviour = self.behaviour.clone();
        let mut closed = self.closed.subscribe();
        if *behaviour.borrow() == Behaviour::Hangs {
            std::future::pending::<()>().await;
        }
        let accepted = async {
            if *behaviour.borrow() == Behaviour::Slow {
                tokio::time::sleep(SLOW_SEND).await;
            }
            behaviour
                .wait_for(|behaviour| *behaviour != Behaviour::Blocks)
                .await
                .is_ok()
        };
        tokio::select! {
            true = accepted => { self.append(sent_at, record); Ok(()) }
            _ = closed.wait_for(|closed| *closed) => Err(failure("KafkaException")),
        }
    }

    async fn close(&self, timeout: Duration) {
        let deadline = self.clock.instant_of(self.clock.now() + timeout);
        while !self.in_flight.lock().unwrap().is_empty()
            && self.clock.instant_of(self.clock.now()) < deadline
        {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        self.closed.send_replace(true);
        self.calls.lock().unwrap().closed += 1;
        let left: Vec<u64> = self
            .in_flight
            .lock()
            .unwrap()
            .iter()
            .map(|(_, tag)| tag.mark)
            .collect();
        for mark in left {
            self.complete(mark, &Outcome::Indeterminate(failure("TimeoutException")));
        }
    }

    fn view(&self) -> ClientStatus {
        let in_flight = self.in_flight.lock().unwrap();
        ClientStatus {
            metadata_age: Some(Duration::from_secs(1)),
            partition_counts: Some(vec![(
                TopicName::from("orders"),
                if *self.behaviour.borrow() == Behaviour::Blocks {
                    0
                } else {
                    1
                },
            )]),
            buffer_free_bytes: Some(1_000),
            unserved: in_flight
                .first()
                .map(|(topic, tag)| (topic.clone(), PartitionIndex(0), tag.mark))
                .into_iter()
                .collect(),
            ..ClientStatus::default()
        }
    }
}

/// A group of two producers; second 0 begins one second after the load.
struct Harness {
    clock: Clock,
    handle: RunningGroup<Fakes>,
    source: EventSource,
    behaviours: Vec<watch::Sender<Behaviour>>,
    calls: Arc<Mutex<Calls>>,
    start: Moment,
}

fn spec(load: Load) -> ProducerSpec {
    ProducerSpec {
        count: 2,
        load,
        record: RecordSpec {
            size_bytes: 40,
            keys: NonZeroU32::new(10),
        },
        ..fixtures::group()
    }
}

fn open(rate_per_second: f64) -> ProducerSpec {
    spec(Load::Open {
        rate_per_second,
        arrivals: Arrivals::Constant,
    })
}

fn closed_loop() -> ProducerSpec {
    ProducerSpec {
        count: 1,
        ..spec(Load::Closed {
            wait: Duration::from_secs(4),
            every: Duration::from_millis(100),
        })
    }
}

impl Harness {
    fn start(spec: &ProducerSpec) -> Self {
        let clock = Clock::real();
        let start = clock.now();
        let (events, source) = channel::channel(start + Duration::from_secs(1), 0, 100_000);
        let (behaviours, receivers): (Vec<_>, Vec<_>) = (0..2)
            .map(|_| watch::channel(Behaviour::Acknowledges))
            .unzip();
        let receivers = receivers
            .into_iter()
            .enumerate()
            .map(|(index, behaviour)| (format!("g-{index}"), behaviour));
        let calls = Arc::default();
        let fakes = Fakes {
            clock: clock.clone(),
            behaviours: receivers.collect(),
            calls: Arc::clone(&calls),
        };
        let handle = start_group(spec, &fixtures::context(&clock, start, events), fakes);
        Self {
            clock,
            handle,
            source,
            behaviours,
            calls,
            start,
        }
    }

    /// Sleeps until `ms` milliseconds after the start.
    async fn until(&self, ms: u64) {
        tokio::time::sleep_until(
            self.clock
                .instant_of(self.start + Duration::from_millis(ms)),
        )
        .await;
    }

    /// Changes a client's behaviour `ms` milliseconds after the start.
    async fn set_at(&self, ms: u64, client: usize, behaviour: Behaviour) {
        self.until(ms).await;
        self.behaviours[client].send_replace(behaviour);
    }

    async fn finish_at(self, ms: u64, drain: Duration) -> Reported {
        self.until(ms).await;
        self.finish(drain).await
    }

    async fn finish(mut self, drain: Duration) -> Reported {
        Box::new(self.handle).finish(drain).await;
        let mut reported = Reported {
            calls: std::mem::take(&mut self.calls.lock().unwrap()),
            ..Reported::default()
        };
        while let Some(timed) = self.source.try_next() {
            match timed.event {
                Event::Second(second) => reported.seconds.push(*second),
                Event::ProducerTotals { totals, .. } => reported.totals.push(totals),
                event => reported.events.push(event),
            }
        }
        reported.check();
        reported
    }
}

#[derive(Default)]
struct Reported {
    events: Vec<Event>,
    seconds: Vec<GroupSecond>,
    totals: Vec<Totals>,
    calls: Calls,
}

impl Reported {
    fn check(&self) {
        let mut sum = Totals::default();
        for second in &self.seconds {
            sum.add(&second.counts);
            assert!(sum.due >= sum.sent, "second {}: {sum:?}", second.second);
            assert_eq!(
                sum.sent,
                sum.ok + sum.failed + sum.indeterminate + second.in_flight,
                "second {}",
                second.second
            );
        }
        let mut of_producers = Totals::default();
        for totals in &self.totals {
            of_producers.add(totals);
        }
        assert_eq!(sum, of_producers, "seconds add up to the producers' totals");
        assert_eq!(self.seconds.last().unwrap().in_flight, 0);
    }

    fn gaps(&self) -> Vec<(u32, i32, i64, Option<i64>)> {
        let gap = |event: &Event| match event {
            Event::Gap {
                producer,
                partition,
                first_due_us,
                first_ok_us,
                ..
            } => Some((
                producer.0,
                partition.0,
                first_due_us / 1_000,
                first_ok_us.map(|at| at / 1_000),
            )),
            _ => None,
        };
        self.events.iter().filter_map(gap).collect()
    }

    fn errors(&self) -> BTreeMap<String, u64> {
        let mut sums = BTreeMap::new();
        for event in &self.events {
            if let Event::RecordErrors { outcome, count, .. } = event {
                *sums.entry(outcome.clone()).or_default() += count;
            }
        }
        sums
    }
}

fn all_ok(count: u64) -> Totals {
    Totals {
        due: count,
        sent: count,
        ok: count,
        failed: 0,
        indeterminate: 0,
    }
}

#[tokio::test(start_paused = true)]
async fn a_steady_group_sends_all_due_records_without_gaps() {
    let harness = Harness::start(&open(20.0));
    harness.until(3_000).await;
    harness
        .handle
        .stop_sending(harness.start + Duration::from_millis(3_000));
    let reported = harness.finish(Duration::from_secs(5)).await;
    assert_eq!(reported.totals, [all_ok(60), all_ok(60)]);
    assert_eq!(reported.gaps(), []);
    let seconds: Vec<(i64, u64)> = reported
        .seconds
        .iter()
        .map(|second| (second.second, second.stalled_pairs.unwrap()))
        .collect();
    assert_eq!(seconds[..3], [(-1, 0), (0, 0), (1, 0)]);
    // A record that is due exactly on a boundary may be counted in either second.
    assert!(
        reported.seconds[..3]
            .iter()
            .all(|second| second.counts.due.abs_diff(40) <= 1)
    );
    let responses = reported.seconds[1]
        .histogram("response_ok")
        .unwrap()
        .unwrap();
    assert!(responses.max_us() <= 5_000, "{} us", responses.max_us());
    let identities = reported
        .calls
        .values
        .iter()
        .map(|value| payload::parse(value).unwrap());
    let mut sequences: Vec<(u32, u64)> = identities
        .map(|identity| (identity.producer.0, identity.sequence.unwrap()))
        .collect();
    sequences.sort_unstable();
    assert_eq!(
        sequences,
        (0..2)
            .flat_map(|producer| (0..60).map(move |sequence| (producer, sequence)))
            .collect::<Vec<_>>()
    );
}

#[tokio::test(start_paused = true)]
async fn a_group_that_ends_just_after_a_second_reports_that_second() {
    // The end and the timer of that second are ready together, and either can be seen first.
    for _ in 0..32 {
        let harness = Harness::start(&open(20.0));
        let load_end = harness.start + Duration::from_millis(2_500);
        harness.handle.stop_sending(load_end);
        harness.until(2_990).await;
        tokio::time::advance(Duration::from_millis(15)).await;
        let reported = harness.finish(Duration::ZERO).await;
        let seconds = Vec::from_iter(reported.seconds.iter().map(|row| row.second));
        assert_eq!(seconds, [-1, 0, 1, 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_blocked_producer_delays_no_other_and_skips_nothing() {
    let harness = Harness::start(&open(20.0));
    harness.set_at(1_010, 0, Behaviour::Blocks).await;
    harness.until(2_990).await;
    let generator = Arc::clone(&harness.handle.group.generator);
    harness.behaviours[0].send_replace(Behaviour::Acknowledges);
    let reported = harness.finish_at(5_000, Duration::from_secs(5)).await;
    assert_eq!(reported.totals, [all_ok(100), all_ok(100)]);
    // The first record due while it was blocked was due at 1,050 ms, which is 50 ms after the start
    // of second 0.
    assert_eq!(reported.gaps(), [(0, 0, 50, Some(1_993))]);
    let blocked: Vec<u64> = reported
        .seconds
        .iter()
        .map(|second| second.blocked_metadata.unwrap())
        .collect();
    assert_eq!(
        blocked[..4],
        [0, 1, 0, 0],
        "still waiting at the end of second 0"
    );
    assert_eq!(
        (
            reported.seconds[1].stalled_pairs.unwrap(),
            reported.seconds[1].stalled_max_ms.unwrap() / 10
        ),
        (1, 95)
    );
    let lateness =
        generator.take_second(0, &mut chaos_recording::histogram::LatencyHistogram::new());
    assert!(
        lateness.lateness_max_us < 2_000,
        "back-pressure is not lateness: {} us",
        lateness.lateness_max_us
    );
}

#[tokio::test(start_paused = true)]
async fn a_producer_blocked_at_the_end_hangs_and_leaves_due_records_unsent() {
    let harness = Harness::start(&open(10.0));
    harness.set_at(990, 1, Behaviour::Blocks).await;
    harness.until(3_000).await;
    harness
        .handle
        .stop_sending(harness.start + Duration::from_millis(3_000));
    let reported = harness.finish(Duration::from_secs(2)).await;
    assert_eq!(reported.totals[0], all_ok(30));
    // Due at 50, 150, ..., 2,950 ms: ten were acknowledged, one was blocked, and nineteen were
    // never sent.
    assert_eq!(
        reported.totals[1],
        Totals {
            due: 30,
            sent: 11,
            ok: 10,
            failed: 1,
            indeterminate: 0
        }
    );
    assert_eq!(reported.gaps(), [(1, NO_PARTITION.0, 50, None)]);
    assert_eq!(
        reported.errors(),
        BTreeMap::from([("failed".to_owned(), 1)])
    );
}

#[tokio::test(start_paused = true)]
async fn a_producer_that_is_still_catching_up_at_the_end_of_the_drain_does_not_hang() {
    let harness = Harness::start(&ProducerSpec {
        count: 1,
        ..open(100.0)
    });
    harness.behaviours[0].send_replace(Behaviour::Slow);
    let reported = harness.finish_at(1_000, Duration::from_secs(2)).await;
    // A send starts every 70 ms until 2.8 s, which is the end of the load and nine tenths of the
    // drain.
    let totals = reported.totals[0];
    assert_eq!(
        (totals.due, totals.failed, totals.indeterminate),
        (100, 0, 0)
    );
    assert!((40..=41).contains(&totals.ok), "{totals:?}");
    assert_eq!(reported.gaps(), []);
}

#[tokio::test(start_paused = true)]
async fn the_service_time_of_a_stuck_record_starts_at_its_send_call() {
    let harness = Harness::start(&open(10.0));
    harness.set_at(1_010, 1, Behaviour::Blocks).await;
    harness.set_at(1_500, 1, Behaviour::Hangs).await;
    let reported = harness.finish_at(2_000, Duration::from_secs(2)).await;
    // Due at 1,050 ms and accepted at 1,500. The next one, due at 1,150 ms, was sent then and
    // blocked forever.
    assert_eq!(
        reported.totals[1],
        Totals {
            due: 20,
            sent: 12,
            ok: 11,
            failed: 1,
            indeterminate: 0
        }
    );
    let max_us = |series| {
        reported
            .seconds
            .iter()
            .filter_map(|second| second.histogram(series).unwrap())
            .map(|latency| latency.max_us())
            .max()
            .unwrap()
    };
    let waited_us = max_us("response_bad") - max_us("service_bad");
    assert!(
        waited_us.abs_diff(350_000) <= 2_000,
        "{waited_us} us from due time to send()"
    );
}

#[tokio::test(start_paused = true)]
async fn a_closed_loop_abandons_one_record_per_wait_and_counts_it_once() {
    let harness = Harness::start(&closed_loop());
    harness.set_at(2_050, 0, Behaviour::NeverAcknowledges).await;
    harness.set_at(15_500, 0, Behaviour::Acknowledges).await;
    let reported = harness.finish_at(17_050, Duration::from_secs(5)).await;
    // Sent at 2,100 ms and every 4 s after: abandoned at 6,100, 10,100 and 14,100; the fourth is
    // acknowledged at 15,500.
    let totals = reported.totals[0];
    assert_eq!((totals.indeterminate, totals.failed), (3, 0));
    assert_eq!(totals.due, totals.sent);
    assert_eq!(
        reported.errors(),
        BTreeMap::from([("indeterminate".to_owned(), 3), ("late_ok".to_owned(), 3)])
    );
    assert_eq!(reported.gaps(), [(0, 0, 1_100, Some(14_500))]);
}

#[tokio::test(start_paused = true)]
async fn a_closed_loop_cancels_a_send_that_stays_blocked() {
    let harness = Harness::start(&closed_loop());
    harness.set_at(2_050, 0, Behaviour::Blocks).await;
    harness.set_at(12_000, 0, Behaviour::Acknowledges).await;
    let reported = harness.finish_at(13_050, Duration::from_secs(5)).await;
    // Tried at 2,100, 6,100 and 10,100 ms; the third is accepted at 12,000.
    let totals = reported.totals[0];
    assert_eq!((totals.failed, totals.indeterminate), (2, 0));
    assert_eq!(
        reported.errors(),
        BTreeMap::from([("failed".to_owned(), 2)])
    );
    assert_eq!(
        reported.gaps(),
        [
            (0, NO_PARTITION.0, 1_100, Some(11_003)),
            (0, 0, 9_100, Some(11_003))
        ]
    );
    let blocked: u64 = reported
        .seconds
        .iter()
        .map(|second| second.blocked_metadata.unwrap())
        .sum();
    assert!(blocked >= 10, "blocked in each of ten seconds: {blocked}");
}

#[tokio::test(start_paused = true)]
async fn records_unacknowledged_at_the_end_are_indeterminate_and_count_as_a_hang() {
    let harness = Harness::start(&open(10.0));
    harness.set_at(1_990, 0, Behaviour::NeverAcknowledges).await;
    harness.until(3_000).await;
    harness
        .handle
        .stop_sending(harness.start + Duration::from_millis(3_000));
    let reported = harness.finish(Duration::from_secs(2)).await;
    assert_eq!(
        reported.totals[0],
        Totals {
            due: 30,
            sent: 30,
            ok: 20,
            failed: 0,
            indeterminate: 10
        }
    );
    assert_eq!(reported.gaps(), [(0, 0, 1_000, None)]);
}

#[tokio::test(start_paused = true)]
async fn a_client_is_created_when_its_first_record_is_due() {
    let mut group = open(2.0);
    group.active = Active {
        from: Duration::from_secs(2),
        until: Some(Duration::from_secs(3)),
    };
    let harness = Harness::start(&group);
    let start = harness.start;
    harness.until(1_999).await;
    assert!(harness.calls.lock().unwrap().created.is_empty());
    let reported = harness.finish_at(3_500, Duration::from_secs(1)).await;
    let created: Vec<u128> = reported
        .calls
        .created
        .values()
        .map(|at| at.since(start).as_millis())
        .collect();
    assert_eq!(created, [2_000, 2_250]);
    assert_eq!(reported.totals, [all_ok(2), all_ok(2)]);
}

#[tokio::test(start_paused = true)]
async fn producers_start_one_after_the_other_over_the_ramp_whatever_their_load() {
    let closed = Load::Closed {
        wait: Duration::from_secs(1),
        every: Duration::from_millis(500),
    };
    for (load, first_ms) in [(open(2.0).load, [1_000, 3_250]), (closed, [1_000, 3_000])] {
        let mut group = spec(load);
        group.count = 2;
        group.ramp = Duration::from_secs(4);
        group.active = Active {
            from: Duration::from_secs(1),
            until: Some(Duration::from_secs(5)),
        };
        let harness = Harness::start(&group);
        let start = harness.start;
        let reported = harness.finish_at(6_000, Duration::from_secs(1)).await;
        let created: Vec<u128> = reported
            .calls
            .created
            .values()
            .map(|at| at.since(start).as_millis())
            .collect();
        assert_eq!(created, first_ms);
        assert!(
            reported.totals.iter().all(|totals| totals.due == totals.ok),
            "{:?}",
            reported.totals
        );
        assert!(
            reported.totals[1].due < reported.totals[0].due,
            "{:?}",
            reported.totals
        );
    }
}

#[tokio::test(start_paused = true)]
async fn senders_of_a_shared_client_have_their_own_totals() {
    let harness = Harness::start(&ProducerSpec {
        count: 3,
        share: NonZeroU32::new(2),
        ..open(10.0)
    });
    let reported = harness.finish_at(1_000, Duration::from_secs(1)).await;
    assert_eq!(
        reported.calls.created.keys().cloned().collect::<Vec<_>>(),
        ["g-0", "g-1"]
    );
    assert_eq!(
        reported.totals.iter().map(|totals| totals.ok).sum::<u64>(),
        reported.totals.iter().map(|totals| totals.due).sum::<u64>()
    );
    assert!(
        reported.totals.len() == 3 && reported.totals.iter().all(|totals| totals.ok >= 10),
        "{:?}",
        reported.totals
    );
}

#[tokio::test(start_paused = true)]
async fn dropping_a_group_ends_it() {
    let Harness {
        handle,
        clock,
        start,
        calls,
        ..
    } = Harness::start(&open(100.0));
    tokio::time::sleep_until(clock.instant_of(start + Duration::from_secs(1))).await;
    drop(handle);
    let sent = calls.lock().unwrap().values.len();
    tokio::time::sleep(Duration::from_secs(1)).await;
    let calls = calls.lock().unwrap();
    assert_eq!((calls.values.len(), calls.closed), (sent, 2));
}

#[test]
fn metadata_requests_are_counted_when_sent_and_reported_when_they_end() {
    let (events, mut source) = channel::channel(Moment(0), 0, 64);
    let recorder = Arc::new(GroupRecorder::new(
        &open(1.0),
        events,
        Arc::new(Ledger::new(0)),
        SupportedMetrics::ALL,
    ));
    let client = ClientRecorder::new(recorder, chaos_common::ids::ProducerIndex(0), 1, Moment(0));
    let sent = |reason| ClientEvent::MetadataRequestSent {
        node: chaos_common::ids::BrokerId(1),
        reason,
        full: true,
        topics: 1,
        request_bytes: 40,
    };
    client.event(Moment(5), &sent(UpdateReason::Age));
    let events = client.finish(Moment(100), &[(0, 0)], None);
    let [
        Event::MetadataRequest {
            outcome,
            reason,
            round_trip_us: 95,
            ..
        },
        Event::ProducerTotals {
            metadata_requests, ..
        },
    ] = &events[..]
    else {
        panic!("{events:?}")
    };
    assert_eq!((outcome.as_str(), reason.as_str()), ("unanswered", "age"));
    assert_eq!(metadata_requests.as_ref().unwrap().get("age"), Some(&1));
    assert!(source.try_next().is_none());
}
