//! Time spent until a partition's last change had reached the quorum, the brokers and the client.
//!
//! A producer learns of a new leader from a Metadata response or from the former leader's errors. A
//! former leader that runs with stale metadata therefore delays it.

use super::delivery::{BACKOFF_US, rejection};
use super::{Update, Walk};
use crate::evidence::proof::UNOBSERVED;
use crate::layers::Layers;
use crate::layers::caches::Serving;
use crate::layers::clients::{CompletedRequest, Discovery, OUT_OF_ORDER};
use crate::layers::index::ProducerKey;
use crate::layers::log::{ChangeKind, PartitionChange};
use chaos_causes::Cause;
use chaos_causes::{Origin, OutageSegment, Reason, Why, reason};
use chaos_common::clock::SECOND_US;
use chaos_common::ids::BrokerId;
use chaos_recording::apps::app_of_reader;
use chaos_recording::layer_events::Layer;

/// A broker that fetches a committed metadata record later than this is stale.
const STALE_AFTER_US: i64 = 2 * SECOND_US;

/// The probes query a new leader for this long.
const PROBED_FOR_US: i64 = 60 * SECOND_US;

impl<'a> Walk<'a> {
    /// Follows the last change of leader and any later change that shrank the ISR, and returns the
    /// later one.
    pub(super) fn propagate(&mut self, past_blocks: &[OutageSegment]) -> Option<Update<'a>> {
        let layers = self.layers;
        let partition = self.wait.partition;
        let at_us = self.at_us;
        let earlier = || {
            layers
                .log
                .changes_of(partition)
                .rev()
                .filter(move |change| (0..=at_us).contains(&change.written.earliest_us()))
        };
        let update = |change: &'a PartitionChange| {
            let written_us = change.written.earliest_us();
            let block = past_blocks
                .iter()
                .rfind(|block| block.until_us == written_us);
            Update {
                change,
                origin: block.map_or(
                    Origin::at(change.removed(&layers.index).next(), written_us),
                    |block| block.origin,
                ),
            }
        };
        let last = update(earlier().find(|change| change.kind != ChangeKind::Other)?);
        let leader = last.change.after.leader?;
        if layers.log.is_read {
            self.until_committed(last);
        }
        if let Some(moved) = earlier().find(|change| change.moves_leader()).map(update) {
            self.until_client_moved(moved, leader);
            self.until_leader_serves(moved, leader);
        }
        self.until_leader_applied(last, leader);
        Some(last)
    }

    fn until_committed(&mut self, update: Update<'_>) {
        let committed = self
            .layers
            .quorum
            .committed(update.change.offset, update.written_us());
        // The commit can be seen late, but no broker applies a record before it.
        let applied = update
            .change
            .after
            .leader
            .and_then(|leader| self.layers.first_reported(leader, update.change));
        let seen_us = committed
            .into_iter()
            .chain(applied)
            .map(|bounds| bounds.time_us)
            .min();
        let during = self.at_us..seen_us.unwrap_or(self.limit_us);
        let gap = self
            .explainer
            .controller_gaps
            .iter()
            .find(|gap| gap.during.start < during.end && during.start < gap.during.end);
        let (cause, why) = match gap {
            Some(gap) => (gap.cause, gap.why),
            None if seen_us.is_some() => (Cause::LeaderNotReady, Why::Uncommitted),
            None => return,
        };
        self.advance(
            reason(cause, Layer::Committed, None, why),
            update.origin,
            during.end,
        );
    }

    /// When a broker had fetched a change, and when its responses showed it: `i64::MAX` if never,
    /// `i64::MIN` if it was not observed.
    fn applied_us(&self, broker: BrokerId, update: Update<'_>) -> (i64, i64) {
        let layers = self.layers;
        let change = update.change;
        let reported_us = layers
            .first_reported(broker, change)
            .map_or(i64::MAX, |bounds| bounds.time_us);
        let fetched_us = layers
            .quorum
            .fetched(broker, change.offset, update.written_us())
            .map_or(i64::MAX, |bounds| bounds.time_us);
        (
            if layers.quorum.is_reported(broker) {
                fetched_us.min(reported_us)
            } else {
                i64::MIN
            },
            if layers.caches.is_probed(broker, change.partition) {
                reported_us
            } else {
                i64::MIN
            },
        )
    }

    /// When a change had reached a broker. In ZooKeeper mode the controller sends it, which shows
    /// only in the broker's responses.
    fn received_us(&self, broker: BrokerId, update: Update<'_>) -> i64 {
        let (fetched_us, reported_us) = self.applied_us(broker, update);
        if self.layers.uses_zookeeper {
            reported_us
        } else {
            fetched_us
        }
    }

    fn is_stale(&self, broker: BrokerId, update: Update<'_>) -> bool {
        self.received_us(broker, update) > update.written_us() + STALE_AFTER_US
    }

    /// Explains the time until a broker applied a change or went down, but not past `to_us`.
    fn until_applied(
        &mut self,
        broker: BrokerId,
        update: Update<'_>,
        (cause, why): (Cause, Why),
        to_us: i64,
    ) {
        let (fetched_us, reported_us) = self.applied_us(broker, update);
        let silences = self.layers.health.silences(
            broker,
            &(update.written_us()..fetched_us.max(reported_us).min(to_us)),
        );
        let to_us = silences
            .iter()
            .filter(|silence| !silence.is_slow)
            .map(|silence| silence.during.start)
            .fold(to_us, i64::min);
        let overlap_us = |during: &std::ops::Range<i64>| {
            (during.end.min(to_us) - during.start.max(self.at_us)).max(0)
        };
        let slow_us: i64 = silences
            .iter()
            .map(|silence| overlap_us(&silence.during))
            .sum();
        let is_slow = 2 * slow_us
            > fetched_us
                .max(reported_us)
                .min(to_us)
                .saturating_sub(self.at_us);
        let (cause, why) = if is_slow {
            (Cause::SlowBroker, Why::Unresponsive)
        } else {
            (cause, why)
        };
        let origin = if self.is_stale(broker, update) {
            Origin::at(Some(broker), update.written_us())
        } else {
            update.origin
        };
        self.advance(
            reason(cause, Layer::Fetched, Some(broker), why),
            origin,
            fetched_us.min(to_us),
        );
        self.advance(
            reason(cause, Layer::BrokerCache, Some(broker), why),
            origin,
            reported_us.min(to_us),
        );
    }

    fn until_former_leader_applied(&mut self, update: Update<'_>, to_us: i64) {
        if let Some(former) = update.former_leader() {
            self.until_applied(
                former,
                update,
                (Cause::StaleBroker, Why::StaleLeader),
                to_us,
            );
        }
    }

    fn until_leader_applied(&mut self, update: Update<'_>, leader: BrokerId) {
        let cause = if self.is_stale(leader, update) {
            Cause::StaleBroker
        } else {
            Cause::LeaderNotReady
        };
        self.until_applied(leader, update, (cause, Why::NotApplied), self.limit_us);
    }

    fn until_client_moved(&mut self, update: Update<'_>, leader: BrokerId) {
        let Some(client) = self.client else {
            // Without the client's view, the former leader explains an outage only if the outage
            // ended when that broker caught up.
            let applied_us = update
                .former_leader()
                .map(|former| self.received_us(former, update));
            if applied_us.is_some_and(|applied_us| {
                applied_us.abs_diff(self.end_us) < STALE_AFTER_US.unsigned_abs()
            }) {
                self.until_former_leader_applied(update, self.end_us);
            }
            return;
        };
        let learned = self
            .layers
            .clients
            .learned_by(client, update.change, &self.layers.index);
        let Some(learned) = learned.filter(|learned| learned.time_us <= self.end_us) else {
            // A client that was acknowledged without learning of the change still had the right
            // leader.
            if !self.wait.has_ended {
                self.until_learned(update, client, None);
            }
            return;
        };
        if self.had_another_leader(update, client, learned) {
            self.until_learned(update, client, Some(learned));
        } else {
            self.advance(UNOBSERVED, update.origin, learned.time_us);
        }
        self.until_earlier_batches_end(update, client, learned);
        let routed_us =
            self.layers
                .clients
                .routed(self.wait.partition, client, leader, learned.time_us);
        if let Some(routed_us) = routed_us.filter(|routed_us| *routed_us - self.at_us <= BACKOFF_US)
        {
            self.advance(
                reason(
                    Cause::LeaderNotReady,
                    Layer::Route,
                    Some(leader),
                    Why::NotRouted,
                ),
                update.origin,
                routed_us,
            );
        }
    }

    /// Whether the client had to learn of the change. If the same leader returns, a producer that
    /// never learned of its absence still has the right one. A consumer also needs the new leader
    /// epoch.
    fn had_another_leader(
        &self,
        update: Update<'_>,
        client: ProducerKey,
        learned: Discovery,
    ) -> bool {
        let layers = self.layers;
        let partition = self.wait.partition;
        let cached = layers
            .clients
            .cached_leader(client, partition, learned.time_us)
            .unwrap_or_else(|| layers.log.state_at(partition, 0)?.leader);
        let is_reader = app_of_reader(layers.index.group_name(client.group)).is_some();
        cached != update.change.after.leader
            || update.change.kind == ChangeKind::Created
            || is_reader
    }

    fn until_learned(
        &mut self,
        update: Update<'_>,
        client: ProducerKey,
        learned: Option<Discovery>,
    ) {
        let clients = &self.layers.clients;
        let mut to_us = learned.map_or(self.end_us, |learned| learned.time_us);
        if to_us <= self.at_us {
            return;
        }
        self.until_former_leader_applied(update, to_us);
        let last_node = || {
            clients
                .requests(client, self.at_us, to_us)
                .filter(|request| request.is_applied)
                .last()
                .map(|request| request.node)
        };
        if let Some(responder) = learned.map_or_else(last_node, |learned| learned.node) {
            self.until_applied(
                responder,
                update,
                (Cause::StaleBroker, Why::NotApplied),
                to_us,
            );
        }
        match learned {
            Some(learned) => self.until_bootstrap_returned(update, learned),
            None => {
                let ends_us = [self.first_refresh_us(update), self.unused_return_us(update)];
                to_us = ends_us.into_iter().flatten().fold(to_us, i64::min);
            }
        }
        let has_timed_out = clients
            .connections_ended(client, self.at_us..=to_us)
            .any(|ended| ended.is_timeout);
        let why = if has_timed_out {
            Why::RefreshedOnTimeout
        } else {
            Why::NotRefreshed
        };
        let stale = reason(Cause::StaleClientMetadata, Layer::ClientCache, None, why);
        let requests = clients
            .requests(client, self.at_us, to_us)
            .filter(|request| !request.is_applied);
        let attempts = clients
            .attempts(client, self.at_us, to_us, SECOND_US)
            .map(|attempt| (attempt.began_us, attempt.ended_us, attempt.node));
        let mut unanswered: Vec<_> = requests
            .map(|request| (request.sent_us, request.time_us, request.node))
            .chain(attempts)
            .collect();
        unanswered.sort_unstable();
        for (from_us, until_us, node) in unanswered {
            self.advance(stale, update.origin, from_us);
            let cause = if Some(node) == update.change.after.leader {
                Cause::UnreachableLeader
            } else {
                Cause::StaleClientMetadata
            };
            self.blame(
                reason(cause, Layer::Route, Some(node), Why::Unanswered),
                until_us.min(to_us),
            );
        }
        self.advance(stale, update.origin, to_us);
    }

    /// When the former leader came back, if it then rejected no request of the client. A client that
    /// only lacked metadata would have sent it one.
    fn unused_return_us(&self, update: Update<'_>) -> Option<i64> {
        let Layers {
            clients, health, ..
        } = self.layers;
        let silences = health.silences(update.former_leader()?, &(self.at_us..self.end_us));
        let returned_us = silences.first()?.during.end;
        let afterwards = returned_us.min(self.end_us)..=self.end_us;
        clients
            .errors(self.wait.partition, self.wait.producer_key, afterwards)
            .is_empty()
            .then_some(returned_us)
    }

    /// When the client first got metadata from a broker that had the change. What it made of that
    /// is not always recorded.
    fn first_refresh_us(&self, update: Update<'_>) -> Option<i64> {
        let Layers { clients, index, .. } = self.layers;
        // Any instance of an application can read a partition, and their requests are recorded
        // under the application's name.
        let senders = match app_of_reader(index.group_name(self.wait.producer_key.group)) {
            Some(app) => clients.senders(index.groups.find(&app.to_owned())?),
            None => Vec::from_iter(self.client),
        };
        let requests = senders
            .into_iter()
            .flat_map(|sender| clients.requests(sender, update.written_us(), self.end_us));
        let has_change = |request: &&CompletedRequest| {
            let (_, reported_us) = self.applied_us(request.node, update);
            request.is_applied && request.sent_us >= reported_us.max(update.written_us())
        };
        requests
            .filter(has_change)
            .map(|request| request.time_us)
            .min()
    }

    /// Connections to a broker that is down are refused unseen. The client's return to that address
    /// shows that it was waiting for it.
    fn until_bootstrap_returned(&mut self, update: Update<'_>, learned: Discovery) {
        let group = self.layers.index.group_name(self.wait.producer_key.group);
        let Some((node, connected_us)) = self.layers.interruptions.only_bootstrap(group) else {
            return;
        };
        let during = self.at_us..learned.time_us;
        let has_returned = connected_us
            .iter()
            .any(|at_us| (learned.time_us - BACKOFF_US..=learned.time_us).contains(at_us));
        // The source of a reader's metadata is not recorded.
        if !has_returned || learned.node.is_some_and(|source| source != node) {
            return;
        }
        for silence in self.layers.health.silences(node, &during) {
            if silence.during.start <= self.at_us {
                let waiting = reason(
                    Cause::StaleClientMetadata,
                    Layer::ClientCache,
                    Some(node),
                    Why::OneBootstrapAddress,
                );
                self.advance(
                    waiting,
                    update.origin,
                    silence.during.end.min(learned.time_us),
                );
            }
        }
    }

    /// An idempotent producer's batches wait behind those in flight to the former leader. The
    /// evidence is that broker's late response, a connection that ends with requests in flight, or
    /// sequence errors from the new leader.
    fn until_earlier_batches_end(
        &mut self,
        update: Update<'_>,
        client: ProducerKey,
        learned: Discovery,
    ) {
        let Some(former) = update.former_leader() else {
            return;
        };
        // A wait that began after the client had learned of the change sent nothing to the former
        // leader.
        if self.wait.from_us > learned.time_us {
            return;
        }
        let clients = &self.layers.clients;
        let ended = clients
            .connections_ended(client, self.wait.from_us..=self.end_us)
            .find(|ended| ended.node == former);
        let errors = clients.errors(
            self.wait.partition,
            self.wait.producer_key,
            self.at_us..=self.end_us,
        );
        let responded_us = errors
            .iter()
            .find(|error| error.node == former)
            .map(|error| error.time_us);
        let is_out_of_order =
            errors.iter().any(|error| error.code == OUT_OF_ORDER) && self.is_stale(former, update);
        if responded_us.is_some()
            || is_out_of_order
            || ended.is_some_and(|ended| ended.has_in_flight)
        {
            let to_us = responded_us
                .into_iter()
                .chain(ended.map(|ended| ended.time_us))
                .fold(self.end_us, i64::min);
            self.until_former_leader_applied(update, to_us);
            if to_us - self.at_us > BACKOFF_US {
                self.blame(
                    reason(
                        Cause::UnreachableLeader,
                        Layer::Delivery,
                        Some(former),
                        Why::InFlight,
                    ),
                    to_us,
                );
            }
        }
    }

    fn until_leader_serves(&mut self, update: Update<'_>, leader: BrokerId) {
        let layers = self.layers;
        self.until_leader_applied(update, leader);
        if self.needs_followers
            && let Some(state) = layers.log.state_at(self.wait.partition, self.at_us)
        {
            for follower in layers.index.nodes(state.isr) {
                if self.is_stale(*follower, update) {
                    self.until_applied(
                        *follower,
                        update,
                        (Cause::StaleBroker, Why::NotApplied),
                        self.limit_us,
                    );
                }
            }
        }
        let (code, to_us) = match layers.caches.serving(update.change) {
            Serving::Since(bounds) => (layers.caches.first_error(update.change), bounds.time_us),
            Serving::Rejected(code) => (Some(code), update.written_us() + PROBED_FOR_US),
            Serving::NotProbed => return,
        };
        let taking_over = reason(
            Cause::LeaderNotReady,
            Layer::Servable,
            Some(leader),
            Why::NotServing,
        );
        let Some(code) = code else {
            return self.advance(
                taking_over,
                update.origin,
                to_us.min(update.written_us() + STALE_AFTER_US),
            );
        };
        // The probe's error shows the state of the leader. Only the client's own responses show
        // what the client got.
        let errors = self.brokers_errors(self.at_us..=to_us.min(self.limit_us));
        if let Some(error) = errors
            .iter()
            .find(|error| error.node == leader && error.code == code)
        {
            self.advance(
                Reason {
                    layer: Layer::Servable,
                    ..rejection(leader, error.code)
                },
                update.origin,
                to_us,
            );
        } else if rejection(leader, code).cause == Cause::LeaderNotReady {
            self.advance(taking_over, update.origin, to_us);
        }
    }
}
