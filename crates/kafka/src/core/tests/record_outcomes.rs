//! Checks that each record's reported outcome is true, against a simulated broker that enforces
//! sequence numbers.
//!
//! All brokers share one log, as after clean elections. Requests and responses are lost, batches
//! are rejected, split or expire, and leaders move with requests in flight. In any order of these
//! faults: every record has exactly one outcome, acknowledged records are in the log, failed ones
//! are not, there are no duplicates, and each partition keeps the send order.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::lab::{Lab, SentBatch, SentRequest, ms, partition};
use crate::event::Outcome;
use chaos_common::ids::BrokerId;

#[derive(Clone, Copy, Debug)]
enum SimStep {
    Append(i32),
    /// The oldest request on the wire to this node, or to any, is handled.
    Handle(Handling, i32),
    Disconnect(i32),
    MoveLeader(i32, i32),
    Wait(u64),
}

#[derive(Clone, Copy, Debug)]
enum Handling {
    Normal,
    /// Rejected with a retriable error before anything is written.
    Reject(i16),
    /// Rejected permanently; for code 10, only in batches of at least this size.
    RejectPermanently(i16),
    /// Written, then rejected with NOT_ENOUGH_REPLICAS_AFTER_APPEND (20).
    AfterAppend,
    /// Written, then rejected as by a broker that lost the leadership, the partition or the disk
    /// while waiting for its replicas.
    LeaderMovedAfterAppend(i16),
    /// Written, but the connection breaks before the response.
    LoseResponse,
    /// The connection breaks before the request is read.
    LoseRequest,
}

/// A broker's log and producer state: epoch, next sequence number and the latest batches. A
/// partition's first sequence number must be 0, as from Kafka 4.5 on. Older brokers accept any and
/// may then lose the earlier batches (KAFKA-15591), which has its own test.
#[derive(Debug, Default)]
struct Broker {
    log: BTreeMap<i32, Vec<u64>>,
    state: BTreeMap<i32, ProducerState>,
    /// Permanently rejected records, with the smallest batch size (in records) that is rejected and
    /// the error code.
    rejected: BTreeMap<u64, (usize, i16)>,
    /// Records in the log that were resent after their batch had left the last five.
    forgotten: BTreeSet<u64>,
}

#[derive(Clone, Debug)]
struct ProducerState {
    epoch: i16,
    next: i32,
    /// Base sequences and record counts of the last five batches.
    recent: Vec<(i32, usize)>,
}

impl Broker {
    /// Rejects future batches with any of these records, unless one of them is already in the log.
    fn reject_permanently(&mut self, batch: &SentBatch, code: i16) {
        let marks = marks_of(batch);
        if !marks.iter().any(|mark| {
            self.log
                .get(&batch.partition)
                .is_some_and(|log| log.contains(mark))
        }) {
            let count = if code == 10 { marks.len() } else { 1 };
            self.rejected
                .extend(marks.into_iter().map(|mark| (mark, (count, code))));
        }
    }

    /// Appends the batch if it is valid, and returns the error code.
    fn append(&mut self, batch: &SentBatch) -> i16 {
        let rejection = marks_of(batch)
            .iter()
            .filter_map(|mark| self.rejected.get(mark))
            .find(|(count, _)| *count <= batch.values.len());
        if let Some((_, code)) = rejection {
            return *code;
        }
        let known = self.state.get(&batch.partition).cloned();
        let mut state = known.unwrap_or(ProducerState {
            epoch: batch.producer.1,
            next: 0,
            recent: Vec::new(),
        });
        if batch.producer.1 < state.epoch {
            return 47;
        }
        if batch.producer.1 > state.epoch {
            state = ProducerState {
                epoch: batch.producer.1,
                next: 0,
                recent: Vec::new(),
            };
        } else if state
            .recent
            .contains(&(batch.base_sequence, batch.values.len()))
        {
            return 0;
        }
        if batch.base_sequence != state.next {
            let log = self.log.get(&batch.partition);
            self.forgotten.extend(
                marks_of(batch)
                    .into_iter()
                    .filter(|mark| log.is_some_and(|log| log.contains(mark))),
            );
            return 45;
        }
        state.next += i32::try_from(batch.values.len()).unwrap();
        state.recent.push((batch.base_sequence, batch.values.len()));
        let surplus = state.recent.len().saturating_sub(5);
        state.recent.drain(..surplus);
        self.log
            .entry(batch.partition)
            .or_default()
            .extend(marks_of(batch));
        self.state.insert(batch.partition, state);
        0
    }
}

fn marks_of(batch: &SentBatch) -> Vec<u64> {
    batch
        .values
        .iter()
        .map(|value| u64::from_be_bytes(value[..].try_into().unwrap()))
        .collect()
}

struct Simulation {
    lab: Lab,
    broker: Broker,
    sent: u64,
    sent_to: BTreeMap<i32, Vec<u64>>,
}

impl Simulation {
    fn with(overrides: &[(&str, &str)]) -> Self {
        let properties = [
            &[
                ("linger.ms", "2"),
                ("request.timeout.ms", "400"),
                ("batch.size", "100"),
            ],
            overrides,
        ]
        .concat();
        let mut lab = Lab::new(&properties);
        lab.core.use_topic(&super::lab::topic("orders"), lab.now);
        lab.run(ms(300));
        lab.events.clear();
        Self {
            lab,
            broker: Broker::default(),
            sent: 0,
            sent_to: BTreeMap::new(),
        }
    }

    fn step(&mut self, step: SimStep) {
        match step {
            SimStep::Append(index) => {
                self.sent += 1;
                // After a rebootstrap the topic is unknown for a while, and a sender would wait.
                if self
                    .lab
                    .append_value(index, self.sent, &self.sent.to_be_bytes())
                {
                    self.sent_to.entry(index).or_default().push(self.sent);
                } else {
                    self.sent -= 1;
                }
            }
            SimStep::Handle(handling, node) => self.handle(handling, node),
            SimStep::Disconnect(node) => {
                _ = self.lab.disconnect_if(|_, linked| linked == BrokerId(node));
            }
            SimStep::MoveLeader(index, node) => {
                let orders =
                    &mut self.lab.cluster.topics[0].partitions[usize::try_from(index).unwrap()];
                let epoch = orders.epoch.unwrap().0 + 1;
                *orders = partition(index, node, epoch);
            }
            SimStep::Wait(wait_ms) => self.lab.run_silent(ms(wait_ms)),
        }
        self.lab.step();
        self.lab.serve(3);
        self.lab.serve(22);
        self.lab.step();
    }

    fn handle(&mut self, handling: Handling, node: i32) {
        let oldest = |is_wanted: &dyn Fn(&SentRequest) -> bool| {
            self.lab
                .written
                .iter()
                .position(|written| written.api_key == 0 && is_wanted(written))
        };
        let Some(position) =
            oldest(&|written| written.node == BrokerId(node)).or_else(|| oldest(&|_| true))
        else {
            return;
        };
        let written = self.lab.written.remove(position).unwrap();
        match handling {
            Handling::LoseRequest => _ = self.lab.disconnect_if(|id, _| id == written.connection),
            Handling::LoseResponse => {
                self.append(&written, 0);
                self.lab.disconnect_if(|id, _| id == written.connection);
            }
            Handling::Normal => self.respond(&written, 0),
            Handling::AfterAppend => self.respond(&written, 20),
            Handling::LeaderMovedAfterAppend(code) => self.respond(&written, code),
            Handling::Reject(code) => self.lab.respond_produce(&written, code),
            Handling::RejectPermanently(code) => {
                let batches = written.batches();
                // As in Java, a permanent failure also renumbers earlier batches, which duplicates
                // those that the broker already has.
                let may_fail = |batch: &&SentBatch| {
                    (code == 10 && batch.values.len() > 1) || !self.has_earlier_pending(batch)
                };
                let rejected: Vec<_> = batches.iter().filter(may_fail).collect();
                for batch in rejected {
                    self.broker.reject_permanently(batch, code);
                }
                self.respond(&written, 0);
            }
        }
    }

    /// Whether an earlier record of the batch's partition still has no outcome.
    fn has_earlier_pending(&self, batch: &SentBatch) -> bool {
        let first = marks_of(batch)[0];
        let has_outcome = |mark: &u64| {
            self.lab
                .outcomes
                .iter()
                .any(|(reported, _)| reported == mark)
        };
        self.sent_to
            .get(&batch.partition)
            .is_some_and(|sent| sent.iter().any(|mark| *mark < first && !has_outcome(mark)))
    }

    fn append(&mut self, written: &SentRequest, code_when_written: i16) -> BTreeMap<i32, i16> {
        let leads = |batch: &SentBatch| {
            let orders =
                &self.lab.cluster.topics[0].partitions[usize::try_from(batch.partition).unwrap()];
            orders.leader == Some(written.node)
        };
        let mut codes = BTreeMap::new();
        for batch in written.batches() {
            let code = if leads(&batch) {
                self.broker.append(&batch)
            } else {
                6
            };
            codes.insert(
                batch.partition,
                if code == 0 { code_when_written } else { code },
            );
        }
        codes
    }

    fn respond(&mut self, written: &SentRequest, code_when_written: i16) {
        let codes = self.append(written, code_when_written);
        let base_offset = |code| {
            if code == 0 || code == code_when_written {
                0
            } else {
                -1
            }
        };
        self.lab.respond_batches(written, |batch| {
            (
                codes[&batch.partition],
                base_offset(codes[&batch.partition]),
            )
        });
    }

    /// Stops injecting faults and asserts that all records get their outcomes.
    fn drain(&mut self) {
        assert!(
            self.drains(),
            "records without outcome: {:?}",
            self.lab.core.unserved()
        );
    }

    /// Stops injecting faults. Returns whether all records get their outcomes soon.
    fn drains(&mut self) -> bool {
        for _ in 0..4_000 {
            if self.lab.core.is_drained() {
                return true;
            }
            self.step(SimStep::Wait(1));
            self.step(SimStep::Handle(Handling::Normal, 1));
        }
        false
    }

    /// Partitions that are stuck until the delivery timeout, as in Java. Their oldest pending
    /// record is in the log, in a batch that the broker has forgotten, and a later one is
    /// acknowledged, so the producer sees no gap.
    fn overtaken(&self) -> BTreeSet<i32> {
        let reported: BTreeMap<u64, &Outcome> = self
            .lab
            .outcomes
            .iter()
            .map(|(mark, outcome)| (*mark, outcome))
            .collect();
        let is_overtaken = |sent: &Vec<u64>| {
            let oldest = sent.iter().find(|mark| !reported.contains_key(mark));
            let is_later_acked = |oldest| {
                sent.iter().any(|mark| {
                    mark > oldest && matches!(reported.get(mark), Some(Outcome::Ok { .. }))
                })
            };
            oldest.is_some_and(|oldest| {
                self.broker.forgotten.contains(oldest) && is_later_acked(oldest)
            })
        };
        self.sent_to
            .iter()
            .filter(|(_, sent)| is_overtaken(sent))
            .map(|(index, _)| *index)
            .collect()
    }

    /// Partitions with records that have no outcome.
    fn waiting(&self) -> BTreeSet<i32> {
        self.lab
            .core
            .unserved()
            .iter()
            .map(|(_, partition, ..)| partition.0)
            .collect()
    }

    fn verify(mut self) -> Result<(), TestCaseError> {
        let mut outcomes: BTreeMap<u64, Outcome> = BTreeMap::new();
        for (mark, outcome) in self.lab.take_outcomes() {
            prop_assert!(
                outcomes.insert(mark, outcome).is_none(),
                "a second outcome for record {mark}"
            );
        }
        prop_assert_eq!(
            outcomes.len() as u64,
            self.sent,
            "an outcome for each record"
        );
        for (index, log) in &self.broker.log {
            prop_assert!(
                log.is_sorted(),
                "order and no duplicates in partition {}: {:?}",
                index,
                log
            );
            prop_assert!(
                log.windows(2).all(|pair| pair[0] < pair[1]),
                "no duplicates in partition {}: {:?}",
                index,
                log
            );
        }
        let is_written = |mark: &u64| self.broker.log.values().any(|log| log.contains(mark));
        for (mark, outcome) in &outcomes {
            match outcome {
                Outcome::Ok { .. } => {
                    prop_assert!(is_written(mark), "record {mark} is ok and not in the log");
                }
                Outcome::Failed(failure) => prop_assert!(
                    !is_written(mark),
                    "record {mark} failed and is in the log: {failure:?}"
                ),
                Outcome::Indeterminate(_) => {}
            }
        }
        Ok(())
    }
}

fn handlings() -> impl Strategy<Value = Handling> {
    prop_oneof![
        4 => Just(Handling::Normal),
        1 => prop_oneof![Just(6_i16), Just(19), Just(3)].prop_map(Handling::Reject),
        1 => prop_oneof![Just(10_i16), Just(87)].prop_map(Handling::RejectPermanently),
        1 => Just(Handling::AfterAppend),
        1 => prop_oneof![Just(6_i16), Just(3), Just(56)].prop_map(Handling::LeaderMovedAfterAppend),
        1 => Just(Handling::LoseResponse),
        1 => Just(Handling::LoseRequest),
    ]
}

fn steps() -> impl Strategy<Value = SimStep> {
    prop_oneof![
        5 => (0..2).prop_map(SimStep::Append),
        6 => (handlings(), 1..3).prop_map(|(handling, node)| SimStep::Handle(handling, node)),
        1 => (1..3).prop_map(SimStep::Disconnect),
        1 => (0..2, 1..3).prop_map(|(index, node)| SimStep::MoveLeader(index, node)),
        4 => (1_u64..60).prop_map(SimStep::Wait),
        1 => (400_u64..900).prop_map(SimStep::Wait),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn every_reported_outcome_matches_the_log(steps in prop::collection::vec(steps(), 1..120)) {
        let mut sim = Simulation::with(&[("delivery.timeout.ms", "1500"), ("retries", "20")]);
        for step in steps {
            sim.step(step);
        }
        sim.drain();
        sim.verify()?;
    }

    /// Transient faults only cost time: once the cluster is healthy again, all records are
    /// acknowledged. Only a partition with an overtaken batch must wait for the delivery timeout.
    #[test]
    fn with_time_left_every_record_is_acknowledged(
        steps in prop::collection::vec(steps(), 1..120)
    ) {
        let mut sim = Simulation::with(&[("delivery.timeout.ms", "3600000")]);
        for step in steps {
            if !matches!(step, SimStep::Handle(Handling::RejectPermanently(_), _)) {
                sim.step(step);
            }
        }
        let mut overtaken = BTreeSet::new();
        if !sim.drains() {
            overtaken = sim.overtaken();
            prop_assert!(
                sim.waiting().is_subset(&overtaken),
                "records without outcome: {:?}",
                sim.lab.core.unserved()
            );
            sim.lab.now = sim.lab.now + ms(3_600_000);
            sim.drain();
        }
        for (mark, outcome) in &sim.lab.outcomes {
            let is_overtaken = sim
                .sent_to
                .iter()
                .any(|(index, sent)| overtaken.contains(index) && sent.contains(mark));
            prop_assert!(
                is_overtaken || matches!(outcome, Outcome::Ok { .. }),
                "record {mark}: {outcome:?}"
            );
        }
        sim.verify()?;
    }
}

/// As in Java, a new batch may be sent behind a retry. If the broker accepts both but cannot
/// respond, it remembers the new one and forgets the other. That batch is then rejected until it
/// expires, and blocks those behind it.
#[test]
fn a_batch_that_the_broker_has_forgotten_is_retried_until_it_expires() {
    let mut sim = Simulation::with(&[("delivery.timeout.ms", "3600000")]);
    for _ in 0..5 {
        sim.step(SimStep::Append(0));
        sim.step(SimStep::Wait(5));
    }
    sim.step(SimStep::Handle(Handling::AfterAppend, 1));
    sim.step(SimStep::Handle(Handling::Normal, 1));
    sim.step(SimStep::Append(0));
    // The first is retried and the sixth follows it. Then all five requests time out, but the
    // broker still processes them.
    sim.step(SimStep::Wait(130));
    let on_the_wire: Vec<i32> = sim
        .lab
        .written
        .iter()
        .flat_map(SentRequest::numbers)
        .map(|(_, _, base_sequence, _)| base_sequence)
        .collect();
    assert_eq!(on_the_wire, [2, 3, 4, 0, 5]);
    sim.step(SimStep::Wait(400));
    assert!(!sim.drains());
    assert_eq!(sim.broker.log[&0], [1, 2, 3, 4, 5, 6]);
    assert_eq!(sim.broker.forgotten, BTreeSet::from([1]));
    assert_eq!(sim.lab.outcomes, [(2, Outcome::Ok { base_offset: 0 })]);
    assert_eq!(
        (sim.waiting(), sim.overtaken()),
        (BTreeSet::from([0]), BTreeSet::from([0]))
    );
    sim.lab.now = sim.lab.now + ms(3_600_000);
    sim.drain();
    assert!(
        sim.lab
            .outcomes
            .iter()
            .any(|(mark, outcome)| *mark == 1 && matches!(outcome, Outcome::Indeterminate(_)))
    );
    sim.verify().unwrap();
}

#[test]
fn the_simulated_broker_enforces_sequence_numbers() {
    let batch = |epoch, base_sequence| SentBatch {
        partition: 0,
        producer: (7_000, epoch),
        base_sequence,
        values: vec![bytes::Bytes::copy_from_slice(&0_u64.to_be_bytes())],
    };
    let mut broker = Broker::default();
    let rows = [
        (1, 0, 0),
        (1, 0, 0),
        (1, 2, 45),
        (1, 1, 0),
        (0, 2, 47),
        (2, 3, 45),
        (2, 0, 0),
    ];
    // The broker remembers five batches: 0 is a duplicate after 4, and out of order after 5.
    let more_than_known = [
        (2, 1, 0),
        (2, 2, 0),
        (2, 3, 0),
        (2, 4, 0),
        (2, 0, 0),
        (2, 5, 0),
        (2, 0, 45),
    ];
    for (epoch, base_sequence, code) in rows.into_iter().chain(more_than_known) {
        assert_eq!(
            broker.append(&batch(epoch, base_sequence)),
            code,
            "{epoch} {base_sequence}"
        );
    }
    assert_eq!(broker.log[&0].len(), 8);
}
