//! A core in a simulation driven by random events, and the invariants that hold after every step.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};

use super::lab::{
    START, SentRequest, cluster_metadata, config, partition, read_request, response_frame, topic,
    topic_error, topic_metadata,
};
use super::leader_hints::{Hint, hinting_frame};
use crate::core::accumulator::{Append, Appended};
use crate::core::client::ProducerCore;
use crate::core::connections::{ConnectAttempt, ConnectionId};
use crate::core::memory::MemoryTicket;
use crate::core::output::{Action, Publication};
use crate::event::{Outcome, RecordTag};
use crate::wire::headers::Headers;
use crate::wire::producer_messages::DecodedMetadata;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, HostPort, PartitionIndex, UpdateVersion};
use chaos_metadata::Snapshot;

pub(super) const BROKERS: i32 = 3;
const ENDPOINTS: [(i32, &str, i32); 3] = [
    (1, "127.0.0.1", 9001),
    (2, "127.0.0.1", 9002),
    (3, "127.0.0.1", 9003),
];
const TOPICS: [&str; 2] = ["orders", "more"];

/// A core, its simulated network, and the state needed to check the invariants.
pub(super) struct World {
    pub(super) core: ProducerCore,
    pub(super) now: Moment,
    next: Option<Moment>,
    connecting: Vec<ConnectAttempt>,
    links: Vec<SimConnection>,
    /// Responses that arrive after their connection has closed.
    late: Vec<(BrokerId, ConnectionId, Bytes)>,
    /// All versions of the cluster's metadata; the last is current.
    history: Vec<DecodedMetadata>,
    in_flight_max: usize,
    acks_none: bool,
    last_snapshot: Arc<Snapshot>,
    /// The update versions that waiting `send` calls need to see exceeded.
    waiters: Vec<UpdateVersion>,
    tickets: Vec<MemoryTicket>,
    outcomes: BTreeMap<u64, Option<Outcome>>,
    acknowledged: BTreeMap<(String, i32), u64>,
}

struct SimConnection {
    id: ConnectionId,
    node: BrokerId,
    unwritten: VecDeque<SentRequest>,
    outstanding: VecDeque<SentRequest>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Reply {
    Normal,
    Code(i16),
    /// Metadata from this many changes ago.
    Stale(usize),
    NoBrokers,
    Garbage,
    WrongId,
    /// A Produce request gets a leader hint; other requests succeed.
    Hint {
        leader: i32,
        epoch: i32,
    },
}

impl World {
    pub(super) fn new(properties: &[(&str, &str)], seed: u64) -> Self {
        let config = config(properties);
        let cluster = cluster_metadata(
            BROKERS,
            vec![topic_metadata(
                "orders",
                7,
                vec![partition(0, 1, 5), partition(1, 2, 5), partition(2, 3, 5)],
            )],
        );
        let in_flight_max = config.in_flight_max;
        let acks_none = properties.contains(&("acks", "0"));
        let core = ProducerCore::new(
            config,
            vec![HostPort::new("127.0.0.1", 9001)],
            "world",
            seed,
        );
        Self {
            now: START,
            next: None,
            connecting: Vec::new(),
            links: Vec::new(),
            late: Vec::new(),
            history: vec![cluster],
            in_flight_max,
            acks_none,
            last_snapshot: Arc::clone(core.snapshot()),
            waiters: Vec::new(),
            tickets: Vec::new(),
            outcomes: BTreeMap::new(),
            acknowledged: BTreeMap::new(),
            core,
        }
    }

    /// Simulates `send`: appends if the topic is in the snapshot, otherwise requests it and waits.
    pub(super) fn send(&mut self, which: usize, index: Option<i32>, bytes: usize) {
        let name = topic(TOPICS[which % TOPICS.len()]);
        let Some(view) = self
            .core
            .snapshot()
            .topic(&name)
            .filter(|view| view.partition_count() > 0)
            .cloned()
        else {
            let version = self.core.request_topic(&name, self.now);
            self.waiters.push(version);
            return;
        };
        let mark = self.outcomes.len() as u64;
        let record = Append {
            topic: &name,
            partition: index.map(|index| {
                PartitionIndex(index % i32::try_from(view.partition_count()).unwrap())
            }),
            key: None,
            value: Some(&vec![b'v'; bytes]),
            headers: Headers::default(),
            timestamp_ms: 0,
            tag: RecordTag {
                mark,
                number: 0,
                sent_at: self.now,
            },
        };
        match self.core.append(&record, &view, None, self.now) {
            Appended::Done { .. } => {
                self.outcomes.insert(mark, None);
            }
            Appended::NeedsMemory { bytes } => self.tickets.push(self.core.queue_for_memory(bytes)),
        }
    }

    /// Redeems granted tickets, optionally abandons the others, and releases the redeemed memory.
    pub(super) fn release_memory(&mut self, abandon: bool) {
        let mut redeemed = 0;
        for ticket in std::mem::take(&mut self.tickets) {
            match self.core.redeem_memory(ticket) {
                Some(bytes) => redeemed += bytes,
                None if abandon => self.core.abandon_memory(ticket),
                None => self.tickets.push(ticket),
            }
        }
        self.core.accumulator.memory.give_back(redeemed);
    }

    pub(super) fn change(&mut self, change: impl FnOnce(&mut DecodedMetadata)) {
        let mut cluster = self.cluster();
        change(&mut cluster);
        self.history.push(cluster);
    }

    pub(super) fn cluster(&self) -> DecodedMetadata {
        self.history.last().unwrap().clone()
    }

    pub(super) fn advance(&mut self, duration: Duration) {
        self.now = self.now + duration;
    }

    pub(super) fn advance_to_next(&mut self) {
        self.now = self.next.map_or(self.now, |next| next.max(self.now));
    }

    pub(super) fn connect(&mut self, which: usize, succeeds: bool) {
        if self.connecting.is_empty() {
            return;
        }
        let attempt = self.connecting.remove(which % self.connecting.len());
        if succeeds {
            self.links.push(SimConnection {
                id: attempt.id,
                node: attempt.node,
                unwritten: VecDeque::new(),
                outstanding: VecDeque::new(),
            });
            self.core.on_connected(attempt.node, attempt.id, self.now);
        } else {
            self.core
                .on_connect_failed(attempt.node, attempt.id, self.now);
        }
    }

    pub(super) fn disconnect(&mut self, which: usize) {
        if self.links.is_empty() {
            return;
        }
        let link = self.links.remove(which % self.links.len());
        self.keep_late_responses(&link);
        self.core.on_disconnected(link.node, link.id, self.now);
    }

    fn keep_late_responses(&mut self, link: &SimConnection) {
        let responses = link
            .outstanding
            .iter()
            .map(|written| (link.node, link.id, self.frame(written, Reply::Normal)));
        let responses: Vec<_> = responses.collect();
        self.late.extend(responses);
    }

    pub(super) fn late_response(&mut self) {
        if let Some((node, id, frame)) = self.late.pop() {
            self.core.on_frame(node, id, frame, self.now);
        }
    }

    pub(super) fn write(&mut self, which: usize) {
        if self.links.is_empty() {
            return;
        }
        let at = which % self.links.len();
        let link = &mut self.links[at];
        if let Some(written) = link.unwritten.pop_front() {
            if written.api_key != 0 || !self.acks_none {
                link.outstanding.push_back(written);
            }
            self.core.on_written(link.node, link.id, self.now);
        }
    }

    pub(super) fn reply(&mut self, which: usize, reply: Reply) {
        if self.links.is_empty() {
            return;
        }
        let at = which % self.links.len();
        if let Some(written) = self.links[at].outstanding.pop_front() {
            let frame = self.frame(&written, reply);
            self.core
                .on_frame(written.node, written.connection, frame, self.now);
        }
    }

    fn frame(&self, written: &SentRequest, reply: Reply) -> Bytes {
        let cluster = match reply {
            Reply::Stale(steps) => {
                self.history[self.history.len() - 1 - steps % self.history.len()].clone()
            }
            Reply::NoBrokers => DecodedMetadata {
                brokers: Vec::new(),
                ..self.cluster()
            },
            Reply::Code(code) => DecodedMetadata {
                topics: TOPICS.map(|name| topic_error(name, code)).into(),
                ..self.cluster()
            },
            _ => self.cluster(),
        };
        let frame = match reply {
            Reply::Hint { leader, epoch } if written.api_key == 0 => hinting_frame(
                written,
                Hint {
                    code: 6,
                    leader,
                    epoch,
                    endpoints: &ENDPOINTS,
                },
            ),
            Reply::Code(code) => response_frame(written, code, &cluster, true),
            _ => response_frame(written, 0, &cluster, true),
        };
        let mut bytes = BytesMut::from(&frame[..]);
        match reply {
            Reply::Garbage => bytes.truncate(6),
            Reply::WrongId => bytes[3] ^= 0x55,
            _ => {}
        }
        bytes.freeze()
    }

    /// Runs the core as the driver does until it is idle, then checks the invariants.
    pub(super) fn step(&mut self) {
        for pass in 0.. {
            assert!(pass < 20, "the core does not come to rest at one moment");
            self.next = self.core.turn(self.now);
            let has_actions = self.take_output();
            if !has_actions && self.next.is_none_or(|next| next > self.now) {
                break;
            }
        }
        self.check();
    }

    /// Processes the output that events have produced, without running a pass. Returns whether it
    /// had actions.
    pub(super) fn take_output(&mut self) -> bool {
        let output = self.core.take_output();
        let has_actions = !output.actions.is_empty();
        for publication in output.publications {
            self.published(&publication);
        }
        for delivery in &output.deliveries {
            let seen = delivery.as_seen();
            for tag in seen.records {
                let outcome = self
                    .outcomes
                    .get_mut(&tag.mark)
                    .expect("a record that was appended");
                assert!(
                    outcome.is_none(),
                    "record {} has two outcomes: {outcome:?} and {:?}",
                    tag.mark,
                    seen.outcome
                );
                *outcome = Some(seen.outcome.clone());
                if matches!(seen.outcome, Outcome::Ok { .. }) && self.in_flight_max == 1 {
                    let last = self
                        .acknowledged
                        .insert((seen.topic.to_string(), seen.partition.0), tag.mark);
                    assert!(
                        last.is_none_or(|last| last < tag.mark),
                        "record {} was overtaken by {last:?}",
                        tag.mark
                    );
                }
            }
        }
        for action in output.actions {
            match action {
                Action::Connect(attempt) => self.connecting.push(attempt),
                Action::Write { connection, frame } => {
                    let link = self
                        .links
                        .iter_mut()
                        .find(|link| link.id == connection)
                        .expect("a connection that is up");
                    link.unwritten.push_back(read_request(
                        link.node,
                        connection,
                        &frame.to_bytes(),
                    ));
                }
                Action::Close { connection } => {
                    self.connecting.retain(|attempt| attempt.id != connection);
                    if let Some(at) = self.links.iter().position(|link| link.id == connection) {
                        let link = self.links.remove(at);
                        self.keep_late_responses(&link);
                    }
                }
            }
        }
        has_actions
    }

    fn published(&mut self, publication: &Publication) {
        let snapshot = &publication.snapshot;
        let last_version = self.last_snapshot.update_version;
        if publication.wake {
            assert!(
                snapshot.update_version > last_version,
                "a waiter of version {last_version:?} is woken for nothing"
            );
            assert!(
                self.waiters
                    .iter()
                    .all(|version| *version < snapshot.update_version),
                "a sender waits past {:?}",
                snapshot.update_version
            );
            self.waiters.clear();
        }
        assert!(snapshot.update_version >= last_version, "the version fell");
        for (name, new) in snapshot.topics() {
            let Some(old) = self
                .last_snapshot
                .topic(name)
                .filter(|old| old.id.is_some() && old.id == new.id)
            else {
                continue;
            };
            for partition in &new.partitions {
                let known = old.partition(partition.index).and_then(|old| old.epoch);
                if let (Some(known), Some(epoch)) = (known, partition.epoch) {
                    assert!(
                        epoch >= known,
                        "{name}-{}: epoch {epoch:?} replaced {known:?}",
                        partition.index
                    );
                }
            }
        }
        self.last_snapshot = Arc::clone(snapshot);
    }

    fn check(&self) {
        let pending = |link: &'_ SimConnection, api_key| {
            link.unwritten
                .iter()
                .chain(&link.outstanding)
                .filter(|written| written.api_key == api_key)
                .count()
        };
        let metadata: usize = self.links.iter().map(|link| pending(link, 3)).sum();
        assert!(metadata <= 1, "{metadata} Metadata requests in flight");
        for link in &self.links {
            let in_flight = link.unwritten.len() + link.outstanding.len();
            assert!(
                in_flight <= self.in_flight_max,
                "{in_flight} requests in flight to {}",
                link.node
            );
        }
        let reserved: usize = self
            .core
            .accumulator
            .batches()
            .chain(self.core.batches_in_flight())
            .map(|batch| batch.reserved_bytes)
            .sum();
        let (total, free) = self.core.memory_bytes();
        let granted = self.core.accumulator.memory.granted_bytes();
        assert_eq!(
            free + reserved + granted,
            total,
            "buffer.memory does not add up"
        );
        assert!(
            self.next.is_none_or(|next| next > self.now),
            "the core's next deadline is in the past"
        );
    }

    fn describe_pending(&self) -> String {
        let open = self
            .outcomes
            .values()
            .filter(|outcome| outcome.is_none())
            .count();
        format!(
            "{open} records and {} waiters are left; {:?}",
            self.waiters.len(),
            self.core.connections
        )
    }

    /// Whether no sender is waiting and every record has its outcome.
    pub(super) fn is_idle(&self) -> bool {
        self.waiters.is_empty()
            && self.core.is_drained()
            && self.outcomes.values().all(Option::is_some)
    }

    /// Makes the cluster healthy and the network fast, and runs the core only at the times that it
    /// returns.
    pub(super) fn heal(&mut self) {
        self.change(|cluster| {
            *cluster = cluster_metadata(BROKERS, std::mem::take(&mut cluster.topics));
            for (topic, id) in cluster.topics.iter_mut().zip([70, 80]) {
                *topic = topic_metadata(
                    topic.name.as_str(),
                    id,
                    vec![
                        partition(0, 1, 90),
                        partition(1, 2, 90),
                        partition(2, 3, 90),
                    ],
                );
            }
            if cluster.topics.len() < TOPICS.len() {
                cluster
                    .topics
                    .push(topic_metadata("more", 80, vec![partition(0, 1, 90)]));
            }
        });
        self.run_until_idle();
    }

    /// Sends a record to every partition and waits for the outcomes.
    pub(super) fn warm_up(&mut self) {
        self.send(0, Some(0), 10);
        self.run_until_idle();
        for index in 0..3 {
            self.send(0, Some(index), 10);
        }
        self.run_until_idle();
    }

    /// Runs with a fast network and successful responses until nothing is pending.
    fn run_until_idle(&mut self) {
        let deadline = self.now + Duration::from_secs(20);
        while !self.is_idle() {
            while !self.connecting.is_empty() {
                self.connect(0, true);
            }
            for at in 0..self.links.len() {
                while self
                    .links
                    .get(at)
                    .is_some_and(|link| !link.unwritten.is_empty())
                {
                    self.write(at);
                }
                while self
                    .links
                    .get(at)
                    .is_some_and(|link| !link.outstanding.is_empty())
                {
                    self.reply(at, Reply::Normal);
                }
            }
            self.release_memory(true);
            self.step();
            assert!(
                self.now < deadline,
                "not at rest after 20 s in which all was well: {}",
                self.describe_pending()
            );
            let is_quiet = self.connecting.is_empty()
                && self.links.iter().all(|link| link.unwritten.is_empty());
            if is_quiet && !self.is_idle() {
                self.now = self
                    .next
                    .expect("work is pending, but the core has no deadline");
            }
        }
        // Memory freed by the last responses may have been granted to a waiter.
        self.release_memory(true);
        let (total, free) = self.core.memory_bytes();
        assert_eq!(free, total, "all is done, and memory is still held");
    }

    pub(super) fn shut_down(&mut self) {
        self.core.begin_close();
        self.core.shut_down(self.now);
        self.take_output();
        assert!(
            self.links.is_empty() && self.connecting.is_empty(),
            "connections are left"
        );
        assert!(
            self.outcomes.values().all(Option::is_some),
            "records without an outcome are left"
        );
    }

    pub(super) fn appended(&self) -> usize {
        self.outcomes.len()
    }
}
