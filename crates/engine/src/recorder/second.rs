//! Reports a group's metrics once a second.
//!
//! It reads outcomes first, then sends, then due records, so that
//! `due >= sent >= ok + failed + indeterminate` holds cumulatively.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::recorder::client::{ClientRecorder, Stalled, Unserved};
use crate::recorder::evidence::{self, MemoryWaits, RecentError};
use crate::recorder::metrics::GroupMetrics;
use crate::recorder::sender::NO_PARTITION;
use crate::recorder::{Blocked, GroupRecorder, SenderProgress};
use chaos_audit::service::GroupService;
use chaos_common::clock::{Clock, Moment, millis};
use chaos_common::ids::BrokerId;
use chaos_kafka::event::BlockedOn;
use chaos_load::arrivals::DueTimes;
use chaos_recording::event::{Event, GroupSecond, Totals};
use chaos_recording::evidence::{Observation, Source};
use chaos_recording::load_test::{LoadEvent, ProduceCounts};

#[derive(Clone, Debug, Default)]
pub(crate) struct ClientMetrics {
    /// Time since the last full Metadata response.
    pub(crate) metadata_age: Option<Duration>,
    /// Partition count of each of the group's topics in its snapshot, 0 for one that is not in it;
    /// `None`: unknown.
    pub(crate) cached: Option<Vec<u32>>,
    /// Free `buffer.memory`; `None`: unknown.
    pub(crate) buffer_free_bytes: Option<u64>,
    /// The throttle time of a broker that has recently throttled the client; otherwise 0.
    pub(crate) throttle_ms: u64,
    /// The time that it has spent on requests and responses since the last snapshot. Only the
    /// native engine counts it.
    pub(crate) busy_us: Option<u64>,
    /// The oldest record of each partition that has records without an outcome.
    pub(crate) waiting: Vec<Unserved>,
    pub(crate) waiting_requests: Vec<Observation>,
    /// How much of its buffer the records for each leader hold.
    pub(crate) held_by_leader: BTreeMap<Option<BrokerId>, u64>,
}

#[derive(Clone, Debug)]
pub(crate) struct ClientSnapshot {
    pub(crate) index: usize,
    pub(crate) recorder: Arc<ClientRecorder>,
    pub(crate) metrics: ClientMetrics,
}

#[derive(Clone, Debug)]
pub(crate) enum DueCount {
    /// By the schedule, whether or not they were sent.
    Schedule(DueTimes),
    /// Records are due when they are sent: there is no schedule to fall behind.
    AsSent,
}

#[derive(Debug)]
pub(crate) struct SecondReporter {
    group: Arc<GroupRecorder>,
    senders: Arc<[Arc<SenderProgress>]>,
    due_counts: Vec<(DueCount, u64)>,
    /// The origin of the schedules.
    active_from: Moment,
    sum: GroupMetrics,
    spare: GroupMetrics,
    reported: Totals,
    /// The end of the previous second, and the start of the latest one in which records were sent.
    previous: Option<Moment>,
    sent_after: Option<Moment>,
    is_load_test: bool,
    recent_error: RecentError,
}

impl SecondReporter {
    /// `due_counts` has one entry per sender.
    pub(crate) fn new(
        group: Arc<GroupRecorder>,
        senders: Arc<[Arc<SenderProgress>]>,
        due_counts: Vec<DueCount>,
        active_from: Moment,
    ) -> Self {
        let due_counts = due_counts.into_iter().map(|count| (count, 0)).collect();
        group
            .ledger
            .service
            .report(&group.name, GroupService::default());
        Self {
            group,
            senders,
            due_counts,
            active_from,
            sum: GroupMetrics::default(),
            spare: GroupMetrics::default(),
            reported: Totals::default(),
            previous: None,
            sent_after: None,
            is_load_test: false,
            recent_error: RecentError::default(),
        }
    }

    /// A load test reports the Produce requests of every second, and other runs only of throttled
    /// ones.
    pub(crate) fn for_load_test(self, is_load_test: bool) -> Self {
        Self {
            is_load_test,
            ..self
        }
    }

    /// Reports everything since the last call as `second`, which ended at `at`. No record is due at
    /// or after `end`.
    pub(crate) fn report(
        &mut self,
        at: Moment,
        second: i64,
        end: Moment,
        clock: &Clock,
        clients: &[ClientSnapshot],
    ) {
        self.report_as_of(|| clock.now(), at, second, end, clients);
    }

    /// The same for clients in another process. `now` is called after the send counts are read, and
    /// must not precede anything they reported.
    pub(crate) fn report_as_of(
        &mut self,
        now: impl FnOnce() -> Moment,
        at: Moment,
        second: i64,
        end: Moment,
        clients: &[ClientSnapshot],
    ) {
        let mut row = GroupSecond {
            group: self.group.name.clone(),
            second,
            ..GroupSecond::default()
        };
        self.group.shards.take_into(&mut self.sum, &mut self.spare);
        self.sum.put_into(&mut row, self.group.supported());
        let throttle_ms = clients
            .iter()
            .map(|client| client.metrics.throttle_ms)
            .max()
            .unwrap_or(0);
        if self.is_load_test || throttle_ms > 0 {
            let busy_us = clients.iter().map(|client| client.metrics.busy_us).sum();
            let requests = ProduceCounts {
                busy_us,
                ..std::mem::take(&mut self.sum.produce)
            };
            self.group.events.emit(
                at,
                LoadEvent::Produce {
                    group: row.group.clone(),
                    second,
                    throttle_ms,
                    requests,
                }
                .into_event(),
            );
        }
        let mut observed = std::mem::take(&mut self.sum.observed);
        let mut memory_waits = self.sum.blocked_memory;
        self.sum.reset();
        let sent: u64 = self.senders.iter().map(|sender| sender.sent()).sum();
        let now = now();
        let due = self.count_due(now, end);
        let Totals {
            ok,
            failed,
            indeterminate,
            ..
        } = row.counts;
        row.counts.sent = sent - self.reported.sent;
        row.counts.due = due - self.reported.due;
        self.reported.ok += ok;
        self.reported.failed += failed;
        self.reported.indeterminate += indeterminate;
        self.reported.sent = sent;
        self.reported.due = due;
        row.in_flight = sent
            .saturating_sub(self.reported.ok + self.reported.failed + self.reported.indeterminate);
        let (stalled_pairs, overdue) =
            self.sample_clients(now, clients, &mut row, &mut memory_waits);
        evidence::add_state(&mut observed, clients, memory_waits);
        if let Some(evidence) = observed.take(Source::Client(self.group.name.clone()), second) {
            self.recent_error.note(at, &evidence);
            self.group.events.emit(at, evidence.into_event());
        }
        let is_idle = at < self.active_from || at >= end;
        let sent_after = self.sent_after;
        self.group.ledger.service.report(
            &self.group.name,
            GroupService {
                at: Some(at),
                is_idle,
                stalled_pairs,
                overdue,
                sent_after,
            },
        );
        self.sent_after = self
            .previous
            .replace(at)
            .filter(|_| row.counts.sent > 0 && !clients.is_empty())
            .or(sent_after);
        self.group.record_errors.lock().flush(
            &self.group.name,
            &self.group.events,
            self.recent_error.describe(at).as_deref(),
        );
        self.group
            .batch_errors
            .lock()
            .flush(&self.group.name, &self.group.events);
        self.group.events.emit(at, Event::Second(Box::new(row)));
    }

    /// Records due and sent so far, per sender.
    pub(crate) fn counts(&self) -> Vec<(u64, u64)> {
        self.due_counts
            .iter()
            .zip(self.senders.iter())
            .map(|((_, due), sender)| (*due, sender.sent()))
            .collect()
    }

    fn count_due(&mut self, now: Moment, end: Moment) -> u64 {
        let last = now.0.min(end.0.saturating_sub(1));
        let by = last.checked_sub(self.active_from.0);
        let mut sum = 0;
        for ((count, due), sender) in self.due_counts.iter_mut().zip(self.senders.iter()) {
            match count {
                DueCount::Schedule(times) => *due += by.map_or(0, |by| times.advance_past(by)),
                DueCount::AsSent => *due = sender.sent(),
            }
            sum += *due;
        }
        sum
    }

    /// Returns the pairs that are known to be stalled, and the overdue records.
    fn sample_clients(
        &self,
        now: Moment,
        clients: &[ClientSnapshot],
        row: &mut GroupSecond,
        memory_waits: &mut MemoryWaits,
    ) -> (u64, u64) {
        row.buffer_free_bytes = from_all(clients, |metrics| metrics.buffer_free_bytes)
            .and_then(|free| free.into_iter().min());
        let cached =
            from_all(clients, |metrics| metrics.cached.clone()).map(|cached| cached.concat());
        row.cached_partitions_min = cached
            .as_ref()
            .and_then(|cached| cached.iter().copied().min());
        row.cached_partitions_max = cached.and_then(|cached| cached.into_iter().max());
        row.metadata_age_max_ms = clients
            .iter()
            .filter_map(|client| client.metrics.metadata_age)
            .max()
            .map(millis);
        let mut stalls = Stalled::default();
        let mut on_metadata = 0;
        let mut on_memory = 0;
        let mut overdue = 0;
        for client in clients {
            let mut waiting = client.metrics.waiting.clone();
            let first = self
                .senders
                .partition_point(|sender| sender.client < client.index);
            for sender in self.senders[first..]
                .iter()
                .take_while(|sender| sender.client == client.index)
            {
                overdue += client.recorder.checkpoint(sender);
                let Some(Blocked {
                    due,
                    sent_at,
                    topic,
                    on,
                }) = sender.blocked()
                else {
                    continue;
                };
                if on == BlockedOn::Memory {
                    memory_waits.add(1, now.since(sent_at));
                }
                waiting.push(Unserved {
                    slot: sender.slot as usize,
                    topic,
                    partition: NO_PARTITION,
                    due,
                });
                // One `send` may wait for metadata and then for memory, and reports that only when
                // it returns.
                let cached = client
                    .metrics
                    .cached
                    .as_ref()
                    .and_then(|cached| cached.get(topic));
                let is_memory =
                    on == BlockedOn::Memory || cached.is_some_and(|partitions| *partitions > 0);
                *(if is_memory {
                    &mut on_memory
                } else {
                    &mut on_metadata
                }) += 1;
            }
            stalls.merge(client.recorder.stalled(now, &waiting));
        }
        let supported = self.group.supported();
        row.blocked_metadata = row.blocked_metadata.map(|ended| ended + on_metadata);
        row.blocked_memory = row.blocked_memory.map(|ended| ended + on_memory);
        row.stalled_pairs = supported.unserved.then_some(stalls.pairs);
        row.stalled_max_ms = supported.unserved.then(|| millis(stalls.longest));
        (stalls.pairs, overdue)
    }
}

/// A value from every client; `None` if there are no clients or one lacks it.
fn from_all<T>(
    clients: &[ClientSnapshot],
    field: impl Fn(&ClientMetrics) -> Option<T>,
) -> Option<Vec<T>> {
    if clients.is_empty() {
        return None;
    }
    clients
        .iter()
        .map(|client| field(&client.metrics))
        .collect()
}
