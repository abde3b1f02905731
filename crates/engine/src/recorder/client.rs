//! The observer of one client, which turns its outcomes and callbacks into counts and events.
//!
//! It is called once per batch, which costs two rarely contended locks and a few nanoseconds per
//! record.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::recorder::lifecycle::Lifecycle;
use crate::recorder::metrics::OutcomeKind;
use crate::recorder::pair::{Pair, PairEvent};
use crate::recorder::sender::{NO_PARTITION, SenderState};
use crate::recorder::{GroupRecorder, mark};
use chaos_audit::{Outcomes, PairOutcomes, ProducerEntry};
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, PartitionIndex, ProducerIndex, TopicName, TopicPartition};
use chaos_kafka::event::{
    BatchDelivery, BlockedOn, ClientEvent, ClientObserver, Failure, Outcome, RecordTag,
};
use chaos_recording::event::{Event, Totals};

/// A pair is stalled when its oldest unacknowledged record has been due for longer than this.
const STALLED_AFTER: Duration = Duration::from_millis(500);

/// Observes one client, for all its senders.
#[derive(Debug)]
pub struct ClientRecorder {
    pub(super) group: Arc<GroupRecorder>,
    /// The client's first producer. Its senders are numbered from here, and client-wide metrics are
    /// attributed to it.
    pub(super) first: ProducerIndex,
    pub(super) state: Mutex<RecorderState>,
}

#[derive(Debug)]
pub(super) struct RecorderState {
    pub(super) lifecycle: Lifecycle,
    senders: Box<[SenderState]>,
}

/// The stalled producer-partition pairs at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stalled {
    pub(crate) pairs: u64,
    pub(crate) longest: Duration,
}

impl Stalled {
    fn add(&mut self, since_due: Duration) {
        self.merge(Self {
            pairs: 1,
            longest: since_due,
        });
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.pairs += other.pairs;
        self.longest = self.longest.max(other.longest);
    }
}

/// A pending record: its sender, topic index, partition and due time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unserved {
    pub(crate) slot: usize,
    pub(crate) topic: usize,
    pub(crate) partition: PartitionIndex,
    pub(crate) due: Moment,
}

impl ClientRecorder {
    /// An observer for a new client with `senders` senders.
    #[must_use]
    pub fn new(
        group: Arc<GroupRecorder>,
        first: ProducerIndex,
        senders: u32,
        created_at: Moment,
    ) -> Self {
        let waits = group.closed_wait.is_some();
        let senders = (0..senders).map(|_| SenderState::new(waits)).collect();
        Self {
            group,
            first,
            state: Mutex::new(RecorderState {
                lifecycle: Lifecycle::new(created_at),
                senders,
            }),
        }
    }

    /// Records a failure before the client accepted the record, which is therefore certainly not in
    /// the log.
    pub(crate) fn not_appended(
        &self,
        at: Moment,
        topic: usize,
        record: RecordTag,
        failure: &Failure,
    ) {
        let slot = mark::slot(record.mark);
        {
            let mut state = self.state.lock();
            let Some(sender) = state.senders.get_mut(slot) else {
                return;
            };
            if let Some(waiting) = &mut sender.waiting {
                waiting.settle(record.mark);
            }
            let pair = sender.pair(topic, NO_PARTITION);
            pair.error(at);
            pair.bad(std::iter::once(mark::due(record.mark)), &mut Vec::new());
            self.keep_for_audit(&mut pair.outcomes, OutcomeKind::Failed, &[record]);
            sender.complete(&[record]);
            OutcomeKind::Failed.count(&mut sender.totals, 1);
            self.record_latencies(at, OutcomeKind::Failed, &[record]);
        }
        self.group
            .record_errors
            .lock()
            .add(at, "failed", failure, 1);
    }

    /// Records that a blocked `send` was cancelled. The client does not report that wait itself.
    pub(crate) fn send_cancelled(
        &self,
        at: Moment,
        on: BlockedOn,
        topic: usize,
        record: RecordTag,
        failure: &Failure,
    ) {
        self.event(
            at,
            &ClientEvent::Blocked {
                on,
                took: at.since(record.sent_at),
                satisfied: false,
            },
        );
        self.not_appended(at, topic, record, failure);
    }

    /// Registers a closed-loop wait for this record's outcome, and returns its notifier.
    pub(crate) fn begin_wait(&self, record_mark: u64) -> Option<Arc<Notify>> {
        let mut state = self.state.lock();
        let waiting = state
            .senders
            .get_mut(mark::slot(record_mark))?
            .waiting
            .as_mut()?;
        waiting.begin(record_mark);
        Some(Arc::clone(&waiting.outcome_known))
    }

    /// Whether that outcome is still unknown.
    pub(crate) fn is_waiting(&self, record_mark: u64) -> bool {
        let state = self.state.lock();
        let sender = state.senders.get(mark::slot(record_mark));
        sender
            .and_then(|sender| sender.waiting.as_ref())
            .is_some_and(|waiting| waiting.is_waiting(record_mark))
    }

    /// Ends the wait. If the outcome is still unknown, the record permanently counts as
    /// indeterminate.
    pub(crate) fn give_up(&self, at: Moment, record: RecordTag) {
        {
            let mut state = self.state.lock();
            let Some(sender) = state.senders.get_mut(mark::slot(record.mark)) else {
                return;
            };
            if !sender
                .waiting
                .as_mut()
                .is_some_and(|waiting| waiting.give_up(record.mark))
            {
                return;
            }
            OutcomeKind::Indeterminate.count(&mut sender.totals, 1);
            self.record_latencies(at, OutcomeKind::Indeterminate, &[record]);
        }
        let wait = self.group.closed_wait.unwrap_or_default();
        let text = format!("no outcome within {} s", wait.as_secs_f64());
        let failure = Failure {
            kind: "TimeoutException".to_owned(),
            code: None,
            text,
        };
        self.group
            .record_errors
            .lock()
            .add(at, "indeterminate", &failure, 1);
    }

    /// See [`SenderState::checkpoint`]. Reading the count under the lock keeps outcomes of later
    /// records out of it.
    pub(crate) fn checkpoint(&self, sender: &super::SenderProgress) -> u64 {
        self.state
            .lock()
            .senders
            .get_mut(sender.slot as usize)
            .map_or(0, |state| state.checkpoint(sender.sent()))
    }

    /// Pairs whose oldest unacknowledged record is overdue. `waiting` are the records that the
    /// client or its senders hold.
    pub(crate) fn stalled(&self, now: Moment, waiting: &[Unserved]) -> Stalled {
        let mut stalled = Stalled::default();
        let state = self.state.lock();
        let stalled_for = |pair: &Pair| {
            pair.unserved()
                .map(|due| now.since(due))
                .filter(|since| *since > STALLED_AFTER)
        };
        for since in state
            .senders
            .iter()
            .flat_map(SenderState::pairs)
            .filter_map(|(.., pair)| stalled_for(pair))
        {
            stalled.add(since);
        }
        for record in waiting {
            let since = now.since(record.due);
            let pair = state
                .senders
                .get(record.slot)
                .and_then(|sender| sender.known_pair(record.topic, record.partition));
            if pair.and_then(stalled_for).is_some() {
                stalled.longest = stalled.longest.max(since);
            } else if since > STALLED_AFTER {
                stalled.add(since);
            }
        }
        stalled
    }

    /// Counts `more` Metadata requests of a third-party client. `reason` is an index into
    /// [`metrics::REASONS`](super::metrics::REASONS).
    #[cfg(feature = "librdkafka")]
    pub(crate) fn metadata_requests(&self, reason: usize, more: u64) {
        self.state
            .lock()
            .lifecycle
            .count_requests(reason, more, &self.group);
    }

    /// Marks a third-party client's Metadata request count as unknown, and with it the group's.
    #[cfg(feature = "librdkafka")]
    pub(crate) fn metadata_requests_unknown(&self) {
        self.group
            .requests_unknown
            .store(true, std::sync::atomic::Ordering::Relaxed);
    }

    /// Records a partition count change in a third-party client's cache.
    #[cfg(feature = "librdkafka")]
    pub(crate) fn partition_count(&self, at: Moment, topic: &TopicName, from: u32, to: u32) {
        let group = self.group.name.clone();
        let topic = topic.clone();
        let topic_id = None;
        let node = None;
        let reason = None;
        let update_version = None;
        let event = Event::PartitionCount {
            group,
            producer: self.first,
            topic,
            topic_id,
            from,
            to,
            node,
            reason,
            update_version,
        };
        self.group.events.emit(at, event);
    }

    /// Returns the final events of a closed client whose records all have outcomes. `counts` holds
    /// due and sent records per sender; `cached` is each topic's partition count in the client's
    /// metadata, if known.
    pub(crate) fn finish(
        &self,
        at: Moment,
        counts: &[(u64, u64)],
        cached: Option<&BTreeMap<String, u32>>,
    ) -> Vec<Event> {
        let mut events = Vec::new();
        let mut state = self.state.lock();
        let RecorderState { lifecycle, senders } = &mut *state;
        events.extend(lifecycle.unanswered(at, &self.group, self.first));
        for (slot, (sender, (due, sent))) in senders.iter_mut().zip(counts).enumerate() {
            let producer = self.producer(slot);
            let mut pair_events = Vec::new();
            for (topic, partition, pair) in sender.pairs_mut() {
                pair.finish(at, &mut pair_events);
                events.extend(pair_events.drain(..).map(|event| {
                    self.pair_event(producer, &self.group.topics[topic], partition, event)
                }));
            }
            self.store_outcomes(producer, *sent, sender);
            let totals = Totals {
                due: *due,
                sent: *sent,
                ..sender.totals
            };
            events.push(lifecycle.totals(&self.group, producer, slot == 0, totals, cached));
        }
        events
    }

    fn store_outcomes(&self, producer: ProducerIndex, sent: u64, sender: &mut SenderState) {
        let pair = |(topic, partition, pair): (usize, PartitionIndex, &mut Pair)| {
            let outcomes = std::mem::take(&mut pair.outcomes);
            (!outcomes.is_empty()).then(|| PairOutcomes {
                topic: self.group.topics[topic].clone(),
                partition,
                outcomes,
            })
        };
        let mut pairs: Vec<_> = sender.pairs_mut().filter_map(pair).collect();
        pairs.shrink_to_fit();
        self.group.ledger.enter(ProducerEntry {
            group: self.group.name.clone(),
            producer,
            sent,
            pairs,
        });
    }

    fn producer(&self, slot: usize) -> ProducerIndex {
        ProducerIndex(self.first.0 + slot as u32)
    }

    fn pair_event(
        &self,
        producer: ProducerIndex,
        topic: &TopicName,
        partition: PartitionIndex,
        event: PairEvent,
    ) -> Event {
        let us = |at| self.group.events.time_us(at);
        let group = self.group.name.clone();
        let topic = topic.clone();
        match event {
            PairEvent::Gap {
                last_ok,
                first_due,
                first_error,
                first_ok,
            } => Event::Gap {
                group,
                producer,
                topic,
                partition,
                last_ok_us: last_ok.map(us),
                first_due_us: us(first_due),
                first_error_us: first_error.map(us),
                first_ok_us: first_ok.map(us),
            },
            PairEvent::Run(run) => Event::AckRun {
                group,
                producer,
                topic,
                partition,
                first_ok_us: us(run.first_ok),
                last_ok_us: us(run.last_ok),
                records: run.records,
            },
        }
    }

    /// `records` are consecutive records of one sender, and at least one.
    fn complete(
        &self,
        state: &mut RecorderState,
        at: Moment,
        delivery: &BatchDelivery<'_>,
        records: &[RecordTag],
        events: &mut Vec<Event>,
    ) {
        let slot = mark::slot(records[0].mark);
        let Some(topic) = self.group.topic_index(delivery.topic) else {
            return;
        };
        let kind = kind_of(delivery.outcome);
        let producer = self.producer(slot);
        let Some(sender) = state.senders.get_mut(slot) else {
            return;
        };
        let mut pair_events = Vec::new();
        sender.complete(records);
        if kind == OutcomeKind::Ok {
            let pair = sender.pair(topic, delivery.partition);
            let due_us = || self.group.events.time_us(mark::due(records[0].mark));
            let group = &self.group.name;
            let name = delivery.topic;
            let partition = delivery.partition;
            if !pair.is_used() {
                events.push(Event::PartitionFirstUsed {
                    group: group.clone(),
                    producer,
                    topic: name.clone(),
                    partition,
                    due_us: due_us(),
                });
            } else if let Some(node) = pair.take_change() {
                let group = group.clone();
                let topic = name.clone();
                events.push(Event::DeliveredAfterChange {
                    group,
                    producer,
                    topic,
                    partition,
                    node,
                    due_us: due_us(),
                });
            }
            sender.ok(at, topic, delivery.partition, records, &mut pair_events);
        } else {
            sender.bad(topic, delivery.partition, records, &mut pair_events);
        }
        self.keep_for_audit(
            &mut sender.pair(topic, delivery.partition).outcomes,
            kind,
            records,
        );
        events.extend(
            pair_events.into_iter().map(|(partition, event)| {
                self.pair_event(producer, delivery.topic, partition, event)
            }),
        );
        if sender.waiting.is_none() {
            kind.count(&mut sender.totals, records.len() as u64);
            self.record_latencies(at, kind, records);
            self.record_errors(at, delivery.outcome, "", records.len());
        } else {
            self.complete_awaited(sender, at, kind, delivery.outcome, records);
        }
    }

    /// Stores the client's outcome for the audit, also for records whose sender stopped waiting.
    fn keep_for_audit(&self, outcomes: &mut Outcomes, kind: OutcomeKind, records: &[RecordTag]) {
        if !self.group.ledger.admit(records.len() as u64) {
            return;
        }
        let numbers = match kind {
            OutcomeKind::Ok => &mut outcomes.acknowledged,
            OutcomeKind::Failed => outcomes.failed_mut(),
            OutcomeKind::Indeterminate => outcomes.indeterminate_mut(),
        };
        let mut kept = 0;
        numbers.extend(
            records
                .iter()
                .filter_map(|record| u32::try_from(record.number).ok())
                .inspect(|_| kept += 1),
        );
        if kept < records.len() {
            self.group.ledger.refuse((records.len() - kept) as u64);
        }
    }

    /// `settle` for a closed loop. Abandoned records were already counted, so they are only
    /// reported as late.
    fn complete_awaited(
        &self,
        sender: &mut SenderState,
        at: Moment,
        kind: OutcomeKind,
        outcome: &Outcome,
        records: &[RecordTag],
    ) {
        let Some(waiting) = &mut sender.waiting else {
            return;
        };
        let counted: Vec<RecordTag> = records
            .iter()
            .filter(|record| waiting.settle(record.mark))
            .copied()
            .collect();
        kind.count(&mut sender.totals, counted.len() as u64);
        self.record_latencies(at, kind, &counted);
        self.record_errors(at, outcome, "", counted.len());
        self.record_errors(at, outcome, "late_", records.len() - counted.len());
    }

    fn record_errors(&self, at: Moment, outcome: &Outcome, prefix: &'static str, count: usize) {
        let late = !prefix.is_empty();
        let (name, failure) = match outcome {
            Outcome::Ok { .. } if !late => return,
            Outcome::Ok { .. } => {
                let text = "acknowledged after the sender stopped waiting".to_owned();
                (
                    "late_ok",
                    &Failure {
                        kind: "LateAcknowledgement".to_owned(),
                        code: None,
                        text,
                    },
                )
            }
            Outcome::Failed(failure) => (if late { "late_failed" } else { "failed" }, failure),
            Outcome::Indeterminate(failure) => (
                if late {
                    "late_indeterminate"
                } else {
                    "indeterminate"
                },
                failure,
            ),
        };
        if count > 0 {
            self.group
                .record_errors
                .lock()
                .add(at, name, failure, count as u64);
        }
    }

    /// Counts records that completed at `at`, with their latencies. A completion before the due or
    /// send time means that the client's timestamps are wrong: the latency is recorded as 0, and
    /// the record as `early`.
    fn record_latencies(&self, at: Moment, kind: OutcomeKind, records: &[RecordTag]) {
        let mut early = 0;
        {
            let mut metrics = self.group.shards.local();
            kind.count(&mut metrics.totals, records.len() as u64);
            let (response, service) = metrics.latencies(kind);
            // At high rates, consecutive records have the same times.
            let times = |record: &RecordTag| (mark::due(record.mark), record.sent_at);
            for same in records.chunk_by(|left, right| times(left) == times(right)) {
                let (due, sent_at) = times(&same[0]);
                let count = same.len() as u32;
                early += if at < due.max(sent_at) {
                    u64::from(count)
                } else {
                    0
                };
                response.record_n(at.0.saturating_sub(due.0), count);
                service.record_n(at.0.saturating_sub(sent_at.0), count);
            }
        }
        if early > 0 {
            let text = "completion time precedes the scheduled time or the send() call; latency \
                        recorded as 0"
                .to_owned();
            let failure = Failure {
                kind: "EarlyOutcome".to_owned(),
                code: None,
                text,
            };
            self.group
                .record_errors
                .lock()
                .add(at, "early", &failure, early);
        }
    }

    /// Records errors and leader or route changes on a partition's pairs, for use with their next
    /// outcomes.
    fn note_on_pairs(&self, state: &mut RecorderState, at: Moment, event: &ClientEvent) {
        match event {
            ClientEvent::BatchError { partition, .. } => {
                let Some(topic) = self.group.topic_index(&partition.topic) else {
                    return;
                };
                for sender in &mut state.senders {
                    sender.pair(topic, partition.partition).error(at);
                }
            }
            ClientEvent::LeaderChanged { partition, .. } => {
                self.note_change(state, partition, None);
            }
            ClientEvent::RouteChanged { partition, to, .. } => {
                self.note_change(state, partition, Some(*to));
            }
            _ => {}
        }
    }

    /// Marks a partition's pairs, so that their next acknowledgement is reported as the first after
    /// a change.
    fn note_change(
        &self,
        state: &mut RecorderState,
        partition: &TopicPartition,
        route: Option<BrokerId>,
    ) {
        let Some(topic) = self.group.topic_index(&partition.topic) else {
            return;
        };
        for sender in &mut state.senders {
            // A partition has a route only once the client sends to it.
            if route.is_some() || sender.known_pair(topic, partition.partition).is_some() {
                sender.pair(topic, partition.partition).changed(route);
            }
        }
    }
}

impl ClientObserver for ClientRecorder {
    fn event(&self, at: Moment, event: &ClientEvent) {
        let mut state = self.state.lock();
        self.note_on_pairs(&mut state, at, event);
        let event = state.lifecycle.event(at, event, &self.group, self.first);
        drop(state);
        if let Some(event) = event {
            self.group.events.emit(at, event);
        }
    }

    fn delivered(&self, at: Moment, delivery: &BatchDelivery<'_>) {
        let mut events = Vec::new();
        {
            let mut state = self.state.lock();
            if matches!(delivery.outcome, Outcome::Ok { .. }) {
                events.extend(state.lifecycle.first_ack(at, &self.group, self.first));
                self.group.shards.local().note_partition(delivery.partition);
            }
            for records in delivery
                .records
                .chunk_by(|left, right| mark::slot(left.mark) == mark::slot(right.mark))
            {
                self.complete(&mut state, at, delivery, records, &mut events);
            }
        }
        for event in events {
            self.group.events.emit(at, event);
        }
    }
}

fn kind_of(outcome: &Outcome) -> OutcomeKind {
    match outcome {
        Outcome::Ok { .. } => OutcomeKind::Ok,
        Outcome::Failed(_) => OutcomeKind::Failed,
        Outcome::Indeterminate(_) => OutcomeKind::Indeterminate,
    }
}

#[cfg(test)]
mod tests;
