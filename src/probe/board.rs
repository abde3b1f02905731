//! What all probes share: it takes what was seen, tells what of it is news as facts, and says when to look next.
//!
//! ```text
//! tail, quorum, brokers (tasks) -> board -> picture (pure: what is known, where layers differ) -> cadence (pure: how often to look)
//!                                    \-> facts
//! ```
//!
//! Not here: how anybody is asked (`quorum`, `broker`, `kafka::raft`). All of it runs on the probes' own thread, but for the call of a step.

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

/// Topics that are watched although the plan does not name them.
const ADOPTED_MAX: usize = 100;

/// The shared state.
#[derive(Debug)]
pub(super) struct Board {
    pub(super) clock: Clock,
    pub(super) facts: FactSink,
    watched: ArcSwap<Watched>,
    /// New topics whose names begin with this are watched too.
    pub(super) adopted_prefix: Option<String>,
    state: Mutex<State>,
    /// Wakes all who wait for their next look.
    pub(super) stirred: Notify,
    /// Wakes all who wait for an answer that is overdue.
    pub(super) mended: Notify,
}

/// The topics that are watched.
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
    /// When each broker was last asked, in vain or not: the moment at which the question was sent.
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

    /// A step was asked for.
    pub(super) fn step_fired(&self) {
        self.state().cadence.step_fired(self.clock.now());
        self.stirred.notify_waiters();
    }

    /// A step is done.
    pub(super) fn step_done(&self) {
        self.mended.notify_waiters();
    }

    /// Whom to ask how far nodes have fetched.
    pub(super) fn controller(&self) -> Option<BrokerId> {
        self.state().controller
    }

    /// Returns once another controller than this one is the active one, or none is.
    pub(super) async fn follows_another(&self, node: BrokerId) {
        loop {
            let stirred = self.stirred.notified();
            if self.controller() != Some(node) {
                return;
            }
            stirred.await;
        }
    }

    /// The active controller has answered a question that was sent at `asked_at`.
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

    /// A broker has answered a question that was sent at `asked_at`, with what it said before. Returns whether that still was its last word.
    pub(super) fn broker_repeated(&self, node: BrokerId, asked_at: Moment) -> bool {
        let mut state = self.state();
        let is_last = state.picture.shown(node).is_some();
        if is_last {
            state.asked.insert(node, asked_at);
        }
        is_last
    }

    /// A broker has answered a question that was sent at `asked_at`. Returns whether it shows something else than before.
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

    /// A broker does not answer a question that was sent at `asked_at`; whoever still waits for it says so by `is_pending`.
    pub(super) fn broker_silent(&self, node: BrokerId, why: String, asked_at: Moment, is_pending: bool) {
        let now = self.clock.now();
        let mut state = self.state();
        let last_asked = state.asked.get(&node).copied();
        // As long as a question may yet be answered with the old state, it bounds nothing.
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

    /// Partitions that a broker is to lead and is not known to serve.
    pub(super) fn open_questions(&self, node: BrokerId) -> Vec<(TopicPartition, Lead)> {
        self.state().picture.open_questions(node)
    }

    /// A broker has answered for these partitions.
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

    /// Waits for the next look of one who began the last one at `began` and has just ended it; at least for `least`.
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

    /// For how long looks were fast since this was last asked, and what layers still disagreed on if they have turned slow for that.
    pub(super) fn take_fast(&self, now: Moment) -> (Duration, Option<String>) {
        let mut state = self.state();
        let fast = state.cadence.take_fast(now);
        let unsettled = if state.cadence.lost_patience(now) { state.picture.difference().map(str::to_owned) } else { None };
        (fast, unsettled)
    }
}

impl State {
    /// Tells the cadence whether layers agree now.
    pub(super) fn compare(&mut self, now: Moment) {
        let agrees = self.picture.difference().is_none();
        self.cadence.compared(now, agrees);
    }
}
