//! Requesters against brokers on the loopback, in virtual time.

use std::collections::BTreeMap;
use std::time::Duration;

use super::*;
use crate::fixtures;
use chaos_common::clock::Clock;
use chaos_kafka::admin::fake::{FakeBroker, Shared as FakeState, shared as fake_state};
use chaos_model::Active;
use chaos_recording::channel::{self, EventSource};
use chaos_recording::counts::add_all;
use chaos_recording::event::{Event, RequesterSecond};
use chaos_recording::histogram::LatencyHistogram;

struct Fixture {
    state: FakeState,
    brokers: Vec<FakeBroker>,
    context: EngineContext,
    source: EventSource,
}

impl Fixture {
    async fn new() -> Self {
        let state = fake_state(1);
        state
            .lock()
            .unwrap()
            .topics
            .insert("orders".to_owned(), vec![vec![1]; 20]);
        let brokers = vec![
            FakeBroker::start(1, 0, &state).await,
            FakeBroker::start(2, 0, &state).await,
        ];
        let clock = Clock::real();
        let load_start = clock.now() + Duration::from_millis(20);
        let (events, source) = channel::channel(load_start, 0, 1_024);
        let context = fixtures::context(&clock, load_start, events);
        Self {
            state,
            brokers,
            context,
            source,
        }
    }

    fn listeners(&self) -> Vec<(BrokerId, HostPort)> {
        (1..)
            .map(BrokerId)
            .zip(self.brokers.iter().map(FakeBroker::host_port))
            .collect()
    }

    fn start(&self, groups: &[RequesterGroup]) -> Box<dyn GroupHandle> {
        let (handle, work) =
            work(groups, &self.listeners(), &self.context).split(self.context.clone());
        tokio::spawn(work);
        Box::new(handle)
    }

    /// Sums over all seconds, by group. Gauges have their last values.
    fn reported(&mut self) -> BTreeMap<String, RequesterSecond> {
        let mut sums: BTreeMap<String, RequesterSecond> = BTreeMap::new();
        while let Some(timed) = self.source.try_next() {
            let Event::RequesterSecond(second) = timed.event else {
                panic!("{timed:?}")
            };
            let sum = sums.entry(second.group.clone()).or_default();
            assert_eq!(
                second
                    .round_trips()
                    .unwrap()
                    .map_or(0, |times| times.count()),
                second.ok
            );
            sum.due += second.due;
            sum.sent += second.sent;
            sum.ok += second.ok;
            sum.failed += second.failed;
            sum.response_bytes += second.response_bytes;
            sum.request_bytes += second.request_bytes;
            sum.topics_max = sum.topics_max.max(second.topics_max);
            sum.partitions_max = sum.partitions_max.max(second.partitions_max);
            sum.in_flight = second.in_flight;
            sum.connected = second.connected;
            add_all(&mut sum.by_node, &second.by_node);
            add_all(&mut sum.errors, &second.errors);
        }
        sums
    }
}

fn group(name: &str, count: u32, rate_per_second: f64, list: TopicList) -> RequesterGroup {
    let active = Active {
        from: Duration::ZERO,
        until: None,
    };
    RequesterGroup {
        name: name.to_owned(),
        count,
        rate_per_second,
        list,
        active,
    }
}

#[tokio::test(start_paused = true)]
async fn every_due_request_is_sent_completed_and_counted_by_node() {
    let mut fixture = Fixture::new().await;
    let mut late = group("late", 1, 100.0, TopicList::Nothing);
    late.active = Active {
        from: Duration::from_millis(100),
        until: Some(Duration::from_millis(200)),
    };
    let handle = fixture.start(&[group("storm", 4, 50.0, TopicList::All), late]);
    let end = fixture.context.load_start + Duration::from_millis(400);
    handle.stop_sending(end);
    tokio::time::sleep_until(fixture.context.clock.instant_of(end)).await;
    handle.finish(Duration::from_secs(5)).await;
    let reported = fixture.reported();
    let storm = &reported["storm"];
    // Each of the four sends every 20 ms, starting 5 ms apart. None is due exactly at the end.
    assert_eq!(
        (storm.due, storm.sent, storm.ok, storm.failed),
        (80, 80, 80, 0),
        "{storm:?}"
    );
    assert_eq!((storm.in_flight, storm.connected), (0, 0));
    assert_eq!(
        storm.by_node,
        BTreeMap::from([("1".to_owned(), 40), ("2".to_owned(), 40)])
    );
    assert_eq!(storm.errors, BTreeMap::new());
    let late = &reported["late"];
    assert_eq!((late.due, late.ok), (10, 10));
    assert_eq!(
        (storm.topics_max, storm.partitions_max, late.topics_max),
        (Some(1), Some(20), Some(0))
    );
    assert!(
        storm.response_bytes / storm.ok > late.response_bytes / late.ok,
        "all topics against none"
    );
    let clients = fixture
        .state
        .lock()
        .unwrap()
        .requests
        .iter()
        .map(|(client, ..)| client.clone())
        .collect::<Vec<_>>();
    assert!(clients.contains(&"storm-3".to_owned()) && clients.contains(&"late-0".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn a_requester_that_loses_its_broker_moves_to_the_next_and_skips_nothing() {
    let mut fixture = Fixture::new().await;
    let handle = fixture.start(&[group(
        "storm",
        2,
        50.0,
        TopicList::Named(vec!["nothing".into()]),
    )]);
    tokio::time::sleep(Duration::from_millis(150)).await;
    fixture.brokers.remove(0).stop().await;
    tokio::time::sleep(Duration::from_millis(300)).await;
    handle.finish(Duration::from_secs(5)).await;
    let storm = fixture.reported().remove("storm").unwrap();
    assert_eq!(storm.due, storm.sent, "{storm:?}");
    assert_eq!(storm.sent, storm.ok + storm.failed);
    assert!(
        storm.failed >= 1 && storm.errors.contains_key("disconnected"),
        "{storm:?}"
    );
    assert!(storm.by_node["2"] > storm.by_node["1"]);
    assert_eq!(
        storm.errors["3"], storm.ok,
        "each response reports an unknown topic"
    );
}

#[tokio::test(start_paused = true)]
async fn requests_in_flight_at_the_end_are_reported_as_failed() {
    let mut fixture = Fixture::new().await;
    for broker in &fixture.brokers {
        broker.freeze(true);
    }
    let handle = fixture.start(&[group("storm", 2, 100.0, TopicList::All)]);
    tokio::time::sleep(Duration::from_millis(200)).await;
    // Frozen brokers do not respond to ApiVersions either, so no request is sent.
    handle.finish(Duration::from_millis(10)).await;
    let storm = fixture.reported().remove("storm").unwrap();
    assert!(storm.due >= 30 && storm.sent == 0, "{storm:?}");

    for broker in &fixture.brokers {
        broker.freeze(false);
    }
    let handle = fixture.start(&[group("storm", 2, 100.0, TopicList::All)]);
    tokio::time::sleep(Duration::from_millis(200)).await;
    for broker in &fixture.brokers {
        broker.freeze(true);
    }
    tokio::time::sleep(Duration::from_millis(100)).await;
    handle.finish(Duration::from_millis(10)).await;
    let storm = fixture.reported().remove("storm").unwrap();
    assert_eq!(
        (storm.in_flight, storm.failed, storm.errors["unanswered"]),
        (0, 2, 2),
        "{storm:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_slow_connection_does_not_count_as_generator_lateness() {
    const FROZEN: Duration = Duration::from_millis(600);
    let mut fixture = Fixture::new().await;
    for broker in &fixture.brokers {
        broker.freeze_for(FROZEN);
    }
    let handle = fixture.start(&[group("storm", 2, 20.0, TopicList::All)]);
    tokio::time::sleep(FROZEN * 2).await;
    handle.finish(Duration::from_secs(5)).await;
    let storm = fixture.reported().remove("storm").unwrap();
    assert!(storm.ok >= 20 && storm.ok == storm.due, "{storm:?}");
    let mut lateness = LatencyHistogram::new();
    fixture.context.generator.take_second(0, &mut lateness);
    assert!(
        lateness.count() >= 1 && lateness.max_us() <= 1_000,
        "{} us",
        lateness.max_us()
    );
}

#[tokio::test]
async fn a_dropped_group_ends_at_once_and_reports_nothing_more() {
    let mut fixture = Fixture::new().await;
    // No second ends before the drop, however slow the machine is.
    fixture.context.load_start = fixture.context.load_start + Duration::from_secs(3_600);
    drop(
        start(
            &[group("storm", 50, 10.0, TopicList::All)],
            &fixture.listeners(),
            &fixture.context,
        )
        .unwrap(),
    );
    assert!(fixture.reported().is_empty());
}
