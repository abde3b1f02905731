//! The state that all probes share. It takes their observations, emits the changes as events, and
//! schedules the next poll.
//!
//! ```text
//! tail, quorum, brokers (tasks) -> state -> snapshot (pure: where the layers differ) -> cadence (pure: how often to poll)
//! tail, quorum, brokers (tasks) -> state -> events
//! ```
//!
//! Everything here runs on the probe thread, except the notifications from steps.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::sleep_until;

use super::cadence::Cadence;
use super::metadata_diff;
use super::serving::{Leadership, OffsetResult};
use super::snapshot::LayerSnapshot;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{BrokerId, TopicName, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::{ClusterView, QuorumView};
use chaos_recording::channel::EventSink;
use chaos_recording::event::Event;
use chaos_recording::layer_events::BrokerReport;
use chaos_recording::steps::RunEvent;

/// The maximum number of watched topics that the plan does not name.
const ADOPTED_MAX: usize = 100;

#[derive(Debug)]
pub(super) struct ProbeState {
    pub(super) clock: Clock,
    pub(super) events: EventSink,
    watched: ArcSwap<Watched>,
    /// New topics whose names begin with this are watched too.
    pub(super) adopted_prefix: Option<String>,
    state: Mutex<Inner>,
    /// Wakes the probes that wait for their next poll.
    pub(super) changed: Notify,
    /// Notified when a step completes. Wakes the probes that wait for an overdue response.
    pub(super) step_completed: Notify,
}

#[derive(Clone, Debug)]
pub(super) struct Watched {
    pub(super) list: Vec<TopicName>,
    pub(super) set: BTreeSet<TopicName>,
    adopted: usize,
}

#[derive(Debug)]
pub(super) struct Inner {
    pub(super) cadence: Cadence,
    pub(super) snapshot: LayerSnapshot,
    /// The active controller.
    pub(super) controller: Option<BrokerId>,
    /// When the last completed request to each broker was sent, whether it succeeded or failed.
    last_sent: BTreeMap<BrokerId, Moment>,
}

impl ProbeState {
    pub(super) fn new(topics: Vec<TopicName>, clock: Clock, events: EventSink) -> Self {
        let state = Inner {
            cadence: Cadence::new(clock.now()),
            snapshot: LayerSnapshot::default(),
            controller: None,
            last_sent: BTreeMap::new(),
        };
        let watched = ArcSwap::from_pointee(Watched {
            set: topics.iter().cloned().collect_tree(),
            list: topics,
            adopted: 0,
        });
        Self {
            clock,
            events,
            watched,
            adopted_prefix: None,
            state: Mutex::new(state),
            changed: Notify::new(),
            step_completed: Notify::new(),
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, Inner> {
        self.state.lock()
    }

    pub(super) fn watched(&self) -> Arc<Watched> {
        self.watched.load_full()
    }

    /// Starts to watch a topic that an application may have created.
    pub(super) fn adopt(&self, topic: &TopicName) {
        let has_prefix = self
            .adopted_prefix
            .as_ref()
            .is_some_and(|prefix| topic.as_str().starts_with(prefix));
        let known = self.watched();
        if has_prefix
            && !topic.as_str().starts_with("__")
            && !known.set.contains(topic)
            && known.adopted < ADOPTED_MAX
        {
            let mut watched = Watched::clone(&known);
            watched.list.push(topic.clone());
            watched.set.insert(topic.clone());
            watched.adopted += 1;
            self.watched.store(Arc::new(watched));
        }
    }

    /// The active controller, which reports how far the nodes have fetched.
    pub(super) fn controller(&self) -> Option<BrokerId> {
        self.state().controller
    }

    /// Returns once `node` is no longer the active controller.
    pub(super) async fn controller_changed(&self, node: BrokerId) {
        loop {
            let changed = self.changed.notified();
            if self.controller() != Some(node) {
                return;
            }
            changed.await;
        }
    }

    pub(super) fn on_quorum_response(&self, quorum: &QuorumView, sent_at: Moment) {
        let now = self.clock.now();
        let mut state = self.state();
        for progress in state.snapshot.on_quorum_response(quorum, sent_at) {
            let event = Event::NodeFetched {
                node: progress.node,
                is_voter: progress.is_voter,
                log_end_offset: progress.log_end_offset,
                not_before_us: progress
                    .not_before
                    .map(|moment| self.events.time_us(moment)),
            };
            self.events.emit(now, event);
        }
        state.compare(now);
    }

    /// Handles a response that repeats an earlier one. Returns false if the broker has been marked
    /// as silent since then.
    pub(super) fn on_same_metadata(&self, node: BrokerId, sent_at: Moment) -> bool {
        let mut state = self.state();
        let is_current = state.snapshot.metadata(node).is_some();
        if is_current {
            state.last_sent.insert(node, sent_at);
        }
        is_current
    }

    /// Handles a broker's Metadata response. Returns whether it differs from the previous one.
    pub(super) fn on_metadata(&self, node: BrokerId, view: ClusterView, sent_at: Moment) -> bool {
        let now = self.clock.now();
        let view = metadata_diff::normalized(view);
        let mut state = self.state();
        let not_before = state.last_sent.insert(node, sent_at);
        let changes = metadata_diff::changes(state.snapshot.metadata(node), &view);
        if changes.is_empty() {
            return false;
        }
        for report in changes {
            self.emit_metadata(now, node, not_before, report);
        }
        state.snapshot.set_metadata(node, Some(view));
        state.compare(now);
        true
    }

    /// Marks a broker as not responding. `is_pending` means that the request is still in flight.
    pub(super) fn on_broker_silent(
        &self,
        node: BrokerId,
        why: String,
        sent_at: Moment,
        is_pending: bool,
    ) {
        let now = self.clock.now();
        let mut state = self.state();
        let last_sent = state.last_sent.get(&node).copied();
        // A pending request may still return the old state, so it is no lower bound for a change.
        if !is_pending {
            state.last_sent.insert(node, sent_at);
        }
        if state.snapshot.is_silent(node) {
            return;
        }
        if is_pending {
            self.events
                .emit(now, RunEvent::BrokerTimedOut { node }.into_event());
        }
        self.emit_metadata(
            now,
            node,
            last_sent,
            BrokerReport::Nothing {
                why,
                is_timeout: is_pending,
            },
        );
        state.snapshot.set_metadata(node, None);
        state.compare(now);
    }

    fn emit_metadata(
        &self,
        now: Moment,
        node: BrokerId,
        not_before: Option<Moment>,
        report: BrokerReport,
    ) {
        let not_before_us = not_before.map(|moment| self.events.time_us(moment));
        self.events.emit(
            now,
            Event::BrokerReported {
                node,
                not_before_us,
                report,
            },
        );
    }

    pub(super) fn on_list_offsets(
        &self,
        node: BrokerId,
        requested: &[(TopicPartition, Leadership)],
        results: &BTreeMap<TopicPartition, OffsetResult>,
        sent_at: Moment,
    ) {
        let now = self.clock.now();
        let mut state = self.state();
        for change in state
            .snapshot
            .serving(node)
            .on_response(requested, results, sent_at)
        {
            let event = Event::Servable {
                node,
                topic: change.partition.topic,
                partition: change.partition.partition,
                leader_epoch: change.epoch,
                not_before_us: change.not_before.map(|moment| self.events.time_us(moment)),
                error: change.result.err().map(|code| code.0),
                high_watermark: change.result.ok(),
            };
            self.events.emit(now, event);
        }
        state.compare(now);
    }

    /// Waits until the next poll is due, and at least for `min_pause`. The previous poll started at
    /// `began` and has just ended.
    pub(super) async fn pause(&self, began: Moment, min_pause: Duration) {
        let ended = self.clock.now();
        loop {
            let changed = self.changed.notified();
            let now = self.clock.now();
            let due = self
                .state()
                .cadence
                .next_poll(began, ended, now)
                .max(ended + min_pause);
            if now >= due {
                return;
            }
            tokio::select! {
                () = sleep_until(self.clock.instant_of(due)) => {}
                () = changed => {}
            }
        }
    }

    /// The time spent in fast polling since the last call, and the remaining difference between
    /// layers if polling gave up on it.
    pub(super) fn take_fast_time(&self, now: Moment) -> (Duration, Option<String>) {
        let mut state = self.state();
        let fast = state.cadence.take_fast_time(now);
        let unsettled = if state.cadence.take_expiry(now) {
            state.snapshot.difference().map(str::to_owned)
        } else {
            None
        };
        (fast, unsettled)
    }
}

impl Inner {
    /// Updates the cadence with whether the layers agree.
    pub(super) fn compare(&mut self, now: Moment) {
        let agrees = self.snapshot.difference().is_none();
        self.cadence.compared(now, agrees);
    }
}
