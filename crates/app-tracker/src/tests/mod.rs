//! Feeds scripted observations to the tracker and checks the events that it emits.

mod exceptions;
mod pending;
mod properties;
mod reading;
mod restarts;
mod retries;
mod rules;
mod shared_groups;
mod signals;
mod versions;
mod writing;

use std::time::Duration;

use kafka_protocol::messages::ApiKey;

use super::{Input, Role, Settings, Tracker};
use crate::Ending;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, GroupProtocol, LeaderEpoch, PartitionIndex, TopicPartition};
use chaos_kafka::proxy::{
    BatchHeader, Body, Call, Commit, ConnectionSource, Content, Fetch, Membership, PartitionLeader,
    PartitionReply, Produce, ProxyEvent, Reply, TopicMetadata,
};
use chaos_kafka::wire::error::ErrorCode;
use chaos_recording::apps::{AppEvent, Exit, ProcessState, Stall, StallKind};
use chaos_recording::event::Event;

const MAX_WAIT: Duration = Duration::from_secs(5);
/// The application's member ID.
const OWN: &str = "own";
const REBALANCE_IN_PROGRESS: ErrorCode = ErrorCode(27);

/// Times are in milliseconds. Connection N goes to broker N.
struct Script {
    tracker: Tracker,
    requests: i32,
}

fn at(ms: u64) -> Moment {
    Moment(ms * 1_000)
}

fn partition() -> TopicPartition {
    TopicPartition {
        topic: "orders".into(),
        partition: PartitionIndex(0),
    }
}

fn call(ms: u64, api: i16, body: Body) -> Call {
    Call {
        api,
        version: 9,
        correlation_id: 1,
        client_id: None,
        bytes: 100,
        sent_at: at(ms),
        expects_response: true,
        body,
        preconditions: Vec::new(),
    }
}

fn partition_reply(partition: TopicPartition, error: Option<ErrorCode>) -> PartitionReply {
    PartitionReply {
        partition,
        error,
        offset: Some(0),
        records: 0,
        data_end: None,
        hint: None,
        rejected: Vec::new(),
    }
}

fn reply_with(partition: PartitionReply) -> Reply {
    Reply {
        content: Content::Partitions(vec![partition]),
        ..Reply::default()
    }
}

fn result(error: Option<ErrorCode>) -> Reply {
    reply_with(partition_reply(partition(), error))
}

fn commit(offset: i64) -> Body {
    Body::Commit(Commit {
        group: "billing".to_owned(),
        offsets: vec![(partition(), offset)],
        transaction: None,
    })
}

fn service() -> Settings {
    Settings {
        name: "app".to_owned(),
        grace: Duration::from_secs(120),
        ..Settings::default()
    }
}

/// The tracker's output for a whole run. Times are in milliseconds.
#[derive(Debug)]
struct Outcome {
    /// Gaps longer than a second.
    gaps: Vec<(i64, Option<i64>)>,
    stalls: Vec<Stall>,
    events: Vec<AppEvent>,
    ended_ms: u64,
}

impl Outcome {
    fn of(script: Script, ended_ms: u64) -> Self {
        let facts = script.all_events(ended_ms);
        let gaps = facts
            .iter()
            .filter_map(gap)
            .filter(|(from, until)| until.is_none_or(|until| until - from > 1_000))
            .collect();
        let events: Vec<AppEvent> = facts.into_iter().filter_map(event).collect();
        let stalls = events.iter().filter_map(|event| {
            if let AppEvent::Stall(stall) = event {
                Some((**stall).clone())
            } else {
                None
            }
        });
        Self {
            gaps,
            stalls: stalls.collect(),
            events,
            ended_ms,
        }
    }

    fn symptoms(&self) -> Vec<StallKind> {
        self.stalls.iter().map(|stall| stall.symptom).collect()
    }
}

fn gap(event: &Event) -> Option<(i64, Option<i64>)> {
    let Event::Gap {
        first_due_us,
        first_ok_us,
        ..
    } = event
    else {
        return None;
    };
    Some((first_due_us / 1_000, first_ok_us.map(|us| us / 1_000)))
}

fn event(event: Event) -> Option<AppEvent> {
    if let Event::App(app) = event {
        Some(app.event)
    } else {
        None
    }
}

impl Script {
    fn new(role: Role) -> Self {
        Self::of(role, &service())
    }

    fn of(role: Role, settings: &Settings) -> Self {
        let mut script = Self {
            tracker: Tracker::new(settings.clone(), role, at(0), false),
            requests: 0,
        };
        script.apply(
            0,
            Input::LoadStarted {
                start: at(0),
                steady: at(0),
            },
        );
        script.start(0);
        script
    }

    /// A member of the group `billing` that subscribes to `orders`.
    fn member(owned: Option<Vec<TopicPartition>>) -> Self {
        let mut script = Self::new(Role::App);
        script.heartbeat(0, "billing", "orders", owned);
        script
    }

    /// A client that has written to broker 1 every 50 ms until 1,000 ms, with timestamps that are
    /// `lag_ms` old.
    fn regular(lag_ms: i64) -> Self {
        let mut script = Self::new(Role::App);
        for turn in 1..=20 {
            script.write(50 * turn, 1, 50 * turn.cast_signed() - lag_ms);
        }
        script
    }

    fn apply(&mut self, ms: u64, input: Input) {
        self.tracker.apply(at(ms), input);
    }

    fn observe(&mut self, ms: u64, node: i32, observation: ProxyEvent<'_>) {
        let source = ConnectionSource {
            instance: Some(0),
            connection: node.unsigned_abs().into(),
            node: BrokerId(node),
            is_bootstrap: false,
        };
        self.apply(ms, Input::of(source, observation));
    }

    fn request(&mut self, node: i32, call: Call) -> Call {
        self.requests += 1;
        let call = Call {
            correlation_id: self.requests,
            ..call
        };
        self.observe(call.sent_at.0 / 1_000, node, ProxyEvent::Request(&call));
        call
    }

    fn respond(&mut self, ms: u64, node: i32, call: &Call, reply: &Reply) {
        self.observe(
            ms,
            node,
            ProxyEvent::Response {
                call,
                reply,
                bytes: 50,
            },
        );
    }

    fn send(&mut self, ms: u64, node: i32, timestamp_ms: i64) -> Call {
        self.send_in(ms, node, timestamp_ms, None)
    }

    fn send_in(
        &mut self,
        ms: u64,
        node: i32,
        timestamp_ms: i64,
        transaction: Option<String>,
    ) -> Call {
        let batch = BatchHeader {
            records: 2,
            timestamp_ms,
            fingerprint: timestamp_ms.unsigned_abs(),
            ..BatchHeader::default()
        };
        let produce = Produce {
            acks: -1,
            transaction,
            batches: vec![(partition(), batch)],
            ..Produce::default()
        };
        self.request(node, call(ms, 0, Body::Produce(produce)))
    }

    /// A request to broker 2, which responds at once.
    fn exchange(&mut self, ms: u64, api: ApiKey, body: Body, error: Option<ErrorCode>) {
        let call = self.request(2, call(ms, api as i16, body));
        self.respond(
            ms,
            2,
            &call,
            &Reply {
                error,
                ..Reply::default()
            },
        );
    }

    fn heartbeat(&mut self, ms: u64, group: &str, topic: &str, owned: Option<Vec<TopicPartition>>) {
        let member = Membership::new(GroupProtocol::Consumer, group.to_owned(), OWN.to_owned());
        self.exchange(
            ms,
            ApiKey::ConsumerGroupHeartbeat,
            Body::Member(Membership {
                topics: vec![topic.into()],
                owned,
                ..member
            }),
            None,
        );
    }

    fn exit(&mut self, ms: u64, code: i64) {
        self.apply(
            ms,
            Input::Exited(Exit {
                instance: 0,
                code: Some(code),
                is_planned: false,
                ..Exit::default()
            }),
        );
    }

    fn kill(&mut self, ms: u64) {
        self.apply(ms, Input::Process(0, ProcessState::Stopping));
        self.apply(
            ms,
            Input::Exited(Exit {
                instance: 0,
                code: Some(137),
                is_planned: true,
                ..Exit::default()
            }),
        );
    }

    fn start(&mut self, ms: u64) {
        self.apply(ms, Input::Process(0, ProcessState::Running));
        for node in [1, 2] {
            self.observe(ms, node, ProxyEvent::Opened);
        }
    }

    /// Calls `turn` every 250 ms. The steps end at `steps_ms`, and the run 5 s later or after its
    /// grace period.
    fn run(mut self, steps_ms: u64, mut turn: impl FnMut(&mut Self, u64)) -> Outcome {
        let ending = Ending {
            steps_ended: at(steps_ms),
            planned: at(steps_ms + 5_000),
        };
        let mut ms = 0;
        while at(ms) <= ending.planned || self.is_awaited(ms, ending) {
            ms += 250;
            turn(&mut self, ms);
            self.apply(ms, Input::Tick);
        }
        self.apply(ms, Input::Concluded(ending));
        Outcome::of(self, ms)
    }

    fn is_awaited(&mut self, ms: u64, ending: Ending) -> bool {
        self.apply(ms, Input::Awaiting(ending));
        self.tracker.awaited_until().is_some()
    }

    fn write(&mut self, ms: u64, node: i32, timestamp_ms: i64) {
        let call = self.send(ms, node, timestamp_ms);
        self.respond(ms + 5, node, &call, &result(None));
    }

    fn fetch(&mut self, ms: u64, node: i32, offset: i64) -> Call {
        let fetch = Fetch {
            max_wait: MAX_WAIT,
            offsets: vec![(partition(), Some(offset))],
            ..Fetch::default()
        };
        self.request(node, call(ms, 1, Body::Fetch(fetch)))
    }

    fn learn(&mut self, ms: u64, leader: i32, epoch: i32) {
        let leaders = vec![(
            PartitionIndex(0),
            PartitionLeader {
                node: Some(BrokerId(leader)),
                epoch: Some(LeaderEpoch(epoch)),
            },
        )];
        let content = Content::Metadata(vec![TopicMetadata {
            name: "orders".into(),
            id: None,
            error: None,
            leaders,
        }]);
        let call = self.request(2, call(ms, 3, Body::Metadata(Some(1))));
        self.respond(
            ms,
            2,
            &call,
            &Reply {
                content,
                ..Reply::default()
            },
        );
    }

    fn lose(&mut self, ms: u64, node: i32) {
        self.observe(ms, node, ProxyEvent::Closed { by_client: false });
    }

    fn all_events(mut self, end_ms: u64) -> Vec<Event> {
        self.apply(end_ms, Input::Closed);
        self.apply(end_ms, Input::Finished);
        self.apply(
            end_ms,
            Input::Second {
                second: 0,
                is_refusing: false,
            },
        );
        self.tracker
            .outbox
            .take()
            .into_iter()
            .map(|(_, event)| event)
            .collect()
    }

    fn gaps(self, end_ms: u64) -> Vec<(i64, Option<i64>)> {
        self.all_events(end_ms).iter().filter_map(gap).collect()
    }

    fn events(self, end_ms: u64) -> Vec<AppEvent> {
        self.all_events(end_ms)
            .into_iter()
            .filter_map(event)
            .collect()
    }
}

#[test]
fn silence_after_one_burst_is_no_stall() {
    let mut script = Script::regular(0);
    script.write(30_000, 1, 30_000);
    assert_eq!(script.gaps(60_000), []);
}

#[test]
fn trouble_does_not_concern_an_idle_client_even_if_its_timestamps_are_old() {
    for lag_ms in [0, 7_000] {
        let mut script = Script::regular(lag_ms);
        script.lose(5_000, 1);
        script.write(30_000, 2, 30_000 - lag_ms);
        assert_eq!(script.gaps(60_000), [], "{lag_ms}");
    }
}

#[test]
fn a_stall_begins_with_the_first_record_that_waited() {
    // Pairs of the next batch's timestamp and the start of the stall. If the timestamp is too late,
    // the client's pace decides.
    for (timestamp_ms, from_ms) in [(1_030, 1_030), (10_000, 1_050), (0, 1_020)] {
        let mut script = Script::regular(0);
        script.lose(1_020, 1);
        script.write(10_000, 2, timestamp_ms);
        assert_eq!(script.gaps(10_010), [(from_ms, Some(10_005))]);
    }
    let mut idle = Script::regular(0);
    idle.lose(5_000, 1);
    idle.write(10_000, 2, 6_000);
    assert_eq!(idle.gaps(10_010), [(6_000, Some(10_005))]);
}

#[test]
fn the_stall_of_a_client_that_never_resumes_stays_open_unless_it_has_finished() {
    for (code, expected) in [
        (None, &[(1_050, None)][..]),
        (Some(1), &[(1_050, None)]),
        (Some(0), &[]),
    ] {
        let mut script = Script::regular(0);
        script.lose(1_020, 1);
        if let Some(code) = code {
            script.exit(9_000, code);
        }
        assert_eq!(script.gaps(20_000), expected, "{code:?}");
    }
}

#[test]
fn a_client_that_drops_a_record_after_a_fatal_error_is_idle() {
    for (code, expected) in [
        (ErrorCode::MESSAGE_TOO_LARGE, &[][..]),
        (ErrorCode::NOT_LEADER_OR_FOLLOWER, &[(2_000, None)]),
    ] {
        let mut script = Script::regular(0);
        let call = script.send(2_000, 1, 2_000);
        script.respond(2_005, 1, &call, &result(Some(code)));
        assert_eq!(script.gaps(20_000), expected, "{code}");
    }
}

#[test]
fn a_retry_counts_its_records_once() {
    let mut script = Script::new(Role::App);
    let call = script.send(1_000, 1, 1_000);
    script.observe(1_500, 1, ProxyEvent::Unanswered(&call));
    script.lose(1_500, 1);
    script.write(3_000, 2, 1_000);
    let events = script.all_events(3_010);
    let totals = events
        .iter()
        .find_map(|event| {
            if let Event::Second(second) = event {
                Some(second.counts)
            } else {
                None
            }
        })
        .unwrap();
    assert_eq!([totals.sent, totals.ok, totals.indeterminate], [2, 2, 0]);
    let second = |event| {
        if let AppEvent::Second(second) = event {
            Some(second.counts)
        } else {
            None
        }
    };
    let counts = events
        .into_iter()
        .filter_map(event)
        .find_map(second)
        .unwrap();
    assert_eq!(
        [
            counts.acknowledged,
            counts.unanswered_batches,
            counts.retried_batches,
            counts.lost_connections
        ],
        [2, 1, 1, 1]
    );
}

#[test]
fn a_batch_that_is_acknowledged_twice_counts_once() {
    let mut script = Script::new(Role::App);
    for (ms, timestamp_ms) in [(0, 0), (100, 0), (200, 200)] {
        script.write(ms, 1, timestamp_ms);
    }
    let totals = script
        .all_events(300)
        .iter()
        .find_map(|event| {
            if let Event::Second(second) = event {
                Some(second.counts)
            } else {
                None
            }
        })
        .unwrap();
    assert_eq!([totals.sent, totals.ok, totals.indeterminate], [4, 4, 0]);
}

#[test]
fn requests_to_a_former_leader_are_recorded_but_older_metadata_is_ignored() {
    // A broker that accepts a batch leads its partition, whatever another client of the process was
    // told.
    for (epoch, error, expected) in [
        (6, Some(ErrorCode::NOT_LEADER_OR_FOLLOWER), 2),
        (6, None, 1),
        (4, None, 0),
    ] {
        let mut script = Script::new(Role::App);
        script.learn(0, 1, 5);
        script.learn(100, 2, epoch);
        for ms in [600, 1_500, 2_500] {
            let call = script.send(ms, 1, 0);
            script.respond(ms + 5, 1, &call, &result(error));
        }
        assert_eq!(
            script
                .events(3_000)
                .iter()
                .filter(|event| matches!(event, AppEvent::Misrouted { .. }))
                .count(),
            expected
        );
    }
}

#[test]
fn a_long_poll_is_no_stall_but_an_overdue_or_lost_fetch_is() {
    let mut script = Script::new(Role::App);
    let call = script.fetch(0, 1, 0);
    script.apply(4_900, Input::Tick);
    script.respond(5_000, 1, &call, &result(None));
    let call = script.fetch(5_000, 1, 0);
    script.apply(11_000, Input::Tick);
    script.respond(20_000, 1, &call, &result(None));
    script.fetch(20_000, 1, 0);
    script.lose(22_000, 1);
    let call = script.fetch(30_000, 2, 0);
    script.respond(35_000, 2, &call, &result(None));
    assert_eq!(
        script.gaps(36_000),
        [(10_000, Some(20_000)), (22_000, Some(30_000))]
    );
}

#[test]
fn a_new_process_reports_where_it_resumes() {
    let mut script = Script::new(Role::App);
    script.fetch(0, 1, 900);
    let commit = script.request(2, call(10, 8, commit(880)));
    script.respond(20, 2, &commit, &result(None));
    script.apply(
        100,
        Input::Exited(Exit {
            instance: 0,
            code: Some(137),
            is_planned: true,
            ..Exit::default()
        }),
    );
    script.apply(200, Input::Process(0, ProcessState::Running));
    script.fetch(300, 2, 500);
    let resumed = script.events(400).into_iter().filter_map(|event| {
        if let AppEvent::Resumed(resumption) = event {
            Some(resumption)
        } else {
            None
        }
    });
    assert_eq!(
        resumed
            .map(|resumption| (
                resumption.offset,
                resumption.previous_position,
                resumption.committed
            ))
            .collect::<Vec<_>>(),
        [(500, 900, Some(880))]
    );
}

#[test]
fn a_group_gets_only_the_events_that_its_engine_lacks() {
    for (role, routes, seconds) in [
        (Role::App, 1, 1),
        (Role::ForeignProducers, 1, 0),
        (Role::Complete, 0, 0),
    ] {
        let mut script = Script::new(role);
        script.write(0, 1, 0);
        let events = script.all_events(100);
        let count = |is: fn(&&Event) -> bool| events.iter().filter(is).count();
        assert_eq!(
            (
                count(|event| matches!(event, Event::RouteChanged { .. })),
                count(|event| matches!(event, Event::Second(_)))
            ),
            (routes, seconds)
        );
    }
}
