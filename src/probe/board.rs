//! The state that all probes share. It takes their observations, emits the changes as events, and schedules the next poll.
//!
//! ```text
//! tail, quorum, brokers (tasks) -> state -> snapshot (pure: where the layers differ) -> cadence (pure: how often to poll)
//! tail, quorum, brokers (tasks) -> state -> events
//! ```
//!
//! Everything here runs on the probe thread, except the notifications from steps.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::sync::Notify;
use tokio::time::sleep_until;

use super::cadence::Cadence;
use super::picture::Picture;
use super::serving::{Lead, Said};
use super::shown;
use crate::clock::{Clock, Moment};
use crate::ids::{BrokerId, TopicName, TopicPartition};
use crate::kafka::admin::{ClusterView, QuorumView};
use crate::record::course::RunEvent;
use crate::record::fact::Fact;
use crate::record::layer::BrokerShows;
use crate::record::sink::FactSink;

/// The maximum number of watched topics that the plan does not name.
const ADOPTED_MAX: usize = 100;

#[derive(Debug)]
pub(super) struct Board {
    pub(super) clock: Clock,
    pub(super) facts: FactSink,
    watched: ArcSwap<Watched>,
    /// New topics whose names begin with this are watched too.
    pub(super) adopted_prefix: Option<String>,
    state: Mutex<State>,
    /// Wakes the probes that wait for their next poll.
    pub(super) stirred: Notify,
    /// Notified when a step completes. Wakes the probes that wait for an overdue response.
    pub(super) mended: Notify,
}

#[derive(Clone, Debug)]
pub(super) struct Watched {
    pub(super) list: Vec<TopicName>,
    pub(super) set: BTreeSet<TopicName>,
    adopted: usize,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) cadence: Cadence,
    pub(super) picture: Picture,
    /// The active controller.
    pub(super) controller: Option<BrokerId>,
    /// When the last completed request to each broker was sent, whether it succeeded or failed.
    asked: BTreeMap<BrokerId, Moment>,
}

impl Board {
    pub(super) fn new(topics: Vec<TopicName>, clock: Clock, facts: FactSink) -> Self {
        let state = State { cadence: Cadence::new(clock.now()), picture: Picture::default(), controller: None, asked: BTreeMap::new() };
        let watched = ArcSwap::from_pointee(Watched { set: topics.iter().cloned().collect(), list: topics, adopted: 0 });
        Self { clock, facts, watched, adopted_prefix: None, state: Mutex::new(state), stirred: Notify::new(), mended: Notify::new() }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn watched(&self) -> Arc<Watched> {
        self.watched.load_full()
    }

    /// Starts to watch a topic that an application may have created.
    pub(super) fn adopt(&self, topic: &TopicName) {
        let is_of_run = self.adopted_prefix.as_ref().is_some_and(|prefix| topic.as_str().starts_with(prefix));
        let known = self.watched();
        if is_of_run && !topic.as_str().starts_with("__") && !known.set.contains(topic) && known.adopted < ADOPTED_MAX {
            let mut watched = Watched::clone(&known);
            watched.list.push(topic.clone());
            watched.set.insert(topic.clone());
            watched.adopted += 1;
            self.watched.store(Arc::new(watched));
        }
    }

    /// Called when a step starts.
    pub(super) fn step_fired(&self) {
        self.state().cadence.step_fired(self.clock.now());
        self.stirred.notify_waiters();
    }

    /// Called when a step completes.
    pub(super) fn step_done(&self) {
        self.mended.notify_waiters();
    }

    /// The active controller, which reports how far the nodes have fetched.
    pub(super) fn controller(&self) -> Option<BrokerId> {
        self.state().controller
    }

    /// Returns once `node` is no longer the active controller.
    pub(super) async fn follows_another(&self, node: BrokerId) {
        loop {
            let stirred = self.stirred.notified();
            if self.controller() != Some(node) {
                return;
            }
            stirred.await;
        }
    }

    /// Handles the active controller's response to a request sent at `sent_at`.
    pub(super) fn quorum_answered(&self, quorum: &QuorumView, asked_at: Moment) {
        let now = self.clock.now();
        let mut state = self.state();
        for passed in state.picture.quorum_answered(quorum, asked_at) {
            let fact = Fact::NodeFetched {
                node: passed.node,
                is_voter: passed.is_voter,
                log_end_offset: passed.log_end_offset,
                not_before_us: passed.not_before.map(|moment| self.facts.time_us(moment)),
            };
            self.facts.emit(now, fact);
        }
        state.compare(now);
    }

    /// Handles a response that repeats an earlier one. Returns false if the broker has been marked as silent since then.
    pub(super) fn broker_repeated(&self, node: BrokerId, asked_at: Moment) -> bool {
        let mut state = self.state();
        let is_last = state.picture.shown(node).is_some();
        if is_last {
            state.asked.insert(node, asked_at);
        }
        is_last
    }

    /// Handles a broker's Metadata response. Returns whether it differs from the previous one.
    pub(super) fn broker_showed(&self, node: BrokerId, view: ClusterView, asked_at: Moment) -> bool {
        let now = self.clock.now();
        let view = shown::comparable(view);
        let mut state = self.state();
        let not_before = state.asked.insert(node, asked_at);
        let changes = shown::changes(state.picture.shown(node), &view);
        if changes.is_empty() {
            return false;
        }
        for shows in changes {
            self.tell_shown(now, node, not_before, shows);
        }
        state.picture.show(node, Some(view));
        state.compare(now);
        true
    }

    /// Marks a broker as not responding. `is_pending` means that the request is still in flight.
    pub(super) fn broker_silent(&self, node: BrokerId, why: String, asked_at: Moment, is_pending: bool) {
        let now = self.clock.now();
        let mut state = self.state();
        let last_asked = state.asked.get(&node).copied();
        // A pending request may still return the old state, so it is no lower bound for a change.
        if !is_pending {
            state.asked.insert(node, asked_at);
        }
        if state.picture.is_silent(node) {
            return;
        }
        if is_pending {
            self.facts.emit(now, RunEvent::BrokerTimedOut { node }.into_fact());
        }
        self.tell_shown(now, node, last_asked, BrokerShows::Nothing { why });
        state.picture.show(node, None);
        state.compare(now);
    }

    fn tell_shown(&self, now: Moment, node: BrokerId, not_before: Option<Moment>, shows: BrokerShows) {
        let not_before_us = not_before.map(|moment| self.facts.time_us(moment));
        self.facts.emit(now, Fact::BrokerShows { node, not_before_us, shows });
    }

    /// Partitions that a broker should lead but is not yet known to serve.
    pub(super) fn open_questions(&self, node: BrokerId) -> Vec<(TopicPartition, Lead)> {
        self.state().picture.open_questions(node)
    }

    /// Handles a broker's ListOffsets response for these partitions.
    pub(super) fn broker_served(
        &self,
        node: BrokerId,
        asked: &[(TopicPartition, Lead)],
        answers: &BTreeMap<TopicPartition, Said>,
        asked_at: Moment,
    ) {
        let now = self.clock.now();
        let mut state = self.state();
        for served in state.picture.serving(node).answered(asked, answers, asked_at) {
            let fact = Fact::Servable {
                node,
                topic: served.partition.topic,
                partition: served.partition.partition,
                leader_epoch: served.epoch,
                not_before_us: served.not_before.map(|moment| self.facts.time_us(moment)),
                error: served.said.err().map(|code| code.0),
                high_watermark: served.said.ok(),
            };
            self.facts.emit(now, fact);
        }
        state.compare(now);
    }

    /// Waits until the next poll is due, and at least for `least`. The previous poll started at `began` and has just ended.
    pub(super) async fn pause(&self, began: Moment, least: Duration) {
        let ended = self.clock.now();
        loop {
            let stirred = self.stirred.notified();
            let now = self.clock.now();
            let due = self.state().cadence.next_look(began, ended, now).max(ended + least);
            if now >= due {
                return;
            }
            tokio::select! {
                () = sleep_until(self.clock.instant_of(due)) => {}
                () = stirred => {}
            }
        }
    }

    /// The time spent in fast polling since the last call, and the remaining difference between layers if polling gave up on it.
    pub(super) fn take_fast(&self, now: Moment) -> (Duration, Option<String>) {
        let mut state = self.state();
        let fast = state.cadence.take_fast(now);
        let unsettled = if state.cadence.lost_patience(now) { state.picture.difference().map(str::to_owned) } else { None };
        (fast, unsettled)
    }
}

impl State {
    /// Updates the cadence with whether the layers agree.
    pub(super) fn compare(&mut self, now: Moment) {
        let agrees = self.picture.difference().is_none();
        self.cadence.compared(now, agrees);
    }
}
