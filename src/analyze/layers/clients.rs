//! What producers knew and did: leaders and partition counts in their caches, whom they asked and why, where their requests went, and the first
//! acknowledgement after each change. Before the first step only partition counts and signs of trouble are kept.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use super::index::{Index, Part, Room, Who};
use super::log::{Change, Kind};
use crate::ids::{BrokerId, LeaderEpoch};
use crate::record::fact::{AuditPair, Fact, Stamped};

/// Sightings of each kind that are kept; what comes on top is counted.
const KEPT_MAX: usize = 1_000_000;

/// NETWORK_EXCEPTION: the client's own word for a request that was cut off, which no broker says.
const CUT_OFF: i16 = 13;

/// OUT_OF_ORDER_SEQUENCE_NUMBER: an idempotent producer's batch came before one that goes first.
pub(super) const OUT_OF_ORDER: i16 = 45;

/// REQUEST_TIMED_OUT: from a broker, or from the client itself when it closes the connection.
const TIMED_OUT: i16 = 7;

/// A timeout and the disconnection that it causes are recorded within this time.
const SAME_EVENT_US: i64 = 50_000;

/// A producer's own end closes its connections, which says nothing of the way to a broker.
const OWN_END: &str = "closing";

/// A leader in a producer's cache.
#[derive(Clone, Copy, Debug)]
struct Seen {
    time_us: i64,
    topic_id: Option<u32>,
    leader: Option<BrokerId>,
    epoch: Option<LeaderEpoch>,
    node: Option<BrokerId>,
    version: u64,
}

/// A partition count in a producer's cache.
#[derive(Clone, Copy, Debug)]
struct Counted {
    time_us: i64,
    who: Who,
    topic_id: Option<u32>,
    to: u32,
    node: Option<BrokerId>,
    reason: Option<u32>,
}

/// A Metadata request that ended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Asked {
    pub(crate) time_us: i64,
    /// When it was handed over.
    pub(crate) sent_us: i64,
    pub(crate) node: BrokerId,
    pub(crate) reason: u32,
    version: u64,
    /// Whether an answer came and was taken in.
    pub(crate) is_answered: bool,
}

/// An acknowledgement on a producer's partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct At {
    pub(crate) time_us: i64,
    pub(crate) who: Who,
    /// `None`: not known.
    pub(crate) node: Option<BrokerId>,
    /// When the record was due, where it is an acknowledgement.
    pub(crate) due_us: i64,
}

/// The end of a client's connection to a node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ended {
    pub(crate) time_us: i64,
    pub(crate) node: BrokerId,
    /// The client closed it when `request.timeout.ms` expired.
    pub(crate) is_timeout: bool,
    /// Whether requests were under way.
    pub(crate) has_in_flight: bool,
}

/// An error response to a batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchError {
    pub(crate) time_us: i64,
    pub(crate) node: BrokerId,
    pub(crate) code: i16,
}

/// A client's attempt to use a connection to a node, in vain.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt {
    pub(crate) began_us: i64,
    pub(crate) ended_us: i64,
    pub(crate) node: BrokerId,
}

/// How a producer came to know of a change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Learned {
    pub(crate) time_us: i64,
    /// Who told it; `None`: nobody, or it does not say.
    pub(crate) node: Option<BrokerId>,
    /// Why it asked, by its number among the words; `None`: it does not say, or did not ask.
    pub(crate) reason: Option<u32>,
    /// It did not ask: a broker named the new leader in its answer to Produce.
    pub(crate) is_hint: bool,
}

/// All that is known of one partition.
#[derive(Clone, Debug, Default)]
struct OfPart {
    seen: BTreeMap<Who, Vec<Seen>>,
    /// When each client's requests first went to another node.
    routed: BTreeMap<Who, Vec<(i64, BrokerId)>>,
    delivered: Vec<At>,
    /// In order of time.
    errors: BTreeMap<Who, Vec<BatchError>>,
    /// For audited producers with errors: whether every record was acknowledged and is in order.
    is_in_order: BTreeMap<Who, bool>,
}

/// All that producers told.
#[derive(Clone, Debug, Default)]
pub(crate) struct Clients {
    parts: BTreeMap<Part, OfPart>,
    counts: BTreeMap<u32, Vec<Counted>>,
    asked: BTreeMap<Who, Vec<Asked>>,
    disconnected: BTreeMap<Who, Vec<Ended>>,
    attempts: BTreeMap<Who, Vec<Attempt>>,
    /// Clients that tell of the leaders in their caches.
    telling: BTreeSet<Who>,
    has_begun: bool,
    pub(crate) room: Room<KEPT_MAX>,
}

impl Clients {
    /// Takes in a fact.
    pub(crate) fn fold(&mut self, stamped: &Stamped, index: &mut Index) {
        let time_us = stamped.time_us;
        match &stamped.fact {
            Fact::StepRequested { .. } => self.has_begun = true,
            Fact::PartitionCount { group, producer, topic, topic_id, to, node, reason, .. } if self.room.take() => {
                let who = index.who(group, *producer);
                let topic_id = topic_id.as_ref().map(|id| index.topic_ids.number(id));
                let reason = reason.as_ref().map(|reason| index.word(reason));
                let counted = Counted { time_us, who, topic_id, to: *to, node: *node, reason };
                self.counts.entry(index.topics.number(topic)).or_default().push(counted);
            }
            Fact::LeaderSeen { group, producer, topic, partition, topic_id, to, epoch, node, update_version, .. } => {
                let who = index.who(group, *producer);
                self.telling.insert(who);
                if (self.has_begun || time_us >= 0) && self.room.take() {
                    let topic_id = topic_id.as_ref().map(|id| index.topic_ids.number(id));
                    let version = update_version.0;
                    let seen = Seen { time_us, topic_id, leader: *to, epoch: *epoch, node: *node, version };
                    // There is a list for each producer and partition, and most stay short.
                    let of_part = self.parts.entry(index.part(topic, *partition)).or_default();
                    of_part.seen.entry(who).or_insert_with(|| Vec::with_capacity(1)).push(seen);
                }
            }
            Fact::MetadataRequest { outcome, .. } if !self.has_begun && outcome == "updated" => {}
            Fact::RouteChanged { .. } | Fact::DeliveredAfterChange { .. } | Fact::PartitionFirstUsed { .. } if !self.has_begun => {}
            Fact::MetadataRequest { group, producer, reason, round_trip_us, node, update_version, outcome, .. } if self.room.take() => {
                let who = index.who(group, *producer);
                let sent_us = time_us - i64::try_from(*round_trip_us).unwrap_or(0);
                let (reason, version, is_answered) = (index.word(reason), update_version.0, outcome == "updated");
                self.asked.entry(who).or_default().push(Asked { time_us, sent_us, node: *node, reason, version, is_answered });
            }
            Fact::Disconnected { group, producer, node, cause, in_flight, not_ready_us, .. } if self.room.take() => {
                let who = index.who(group, *producer);
                if let Some(not_ready_us) = not_ready_us {
                    let began_us = time_us - i64::try_from(*not_ready_us).unwrap_or(0);
                    self.attempts.entry(who).or_default().push(Attempt { began_us, ended_us: time_us, node: *node });
                }
                if cause != OWN_END {
                    let (is_timeout, has_in_flight) = (cause == "request_timeout", *in_flight > 0 && not_ready_us.is_none());
                    self.disconnected.entry(who).or_default().push(Ended { time_us, node: *node, is_timeout, has_in_flight });
                }
            }
            Fact::AuditPair(pair) => self.fold_audit(pair, index),
            _ => self.fold_of_part(stamped, index),
        }
    }

    /// The errors of a shared client carry the number of its first producer.
    fn fold_audit(&mut self, AuditPair { group, producer, topic, partition, counts }: &AuditPair, index: &mut Index) {
        let who = index.who(group, *producer);
        let senders = [Some(who), self.client_of(who)];
        let Some(of_part) = index.find_part(topic, *partition).and_then(|part| self.parts.get_mut(&part)) else { return };
        for who in senders.into_iter().flatten().filter(|who| of_part.errors.contains_key(who)) {
            *of_part.is_in_order.entry(who).or_insert(true) &= counts.failed + counts.indeterminate + counts.out_of_order == 0;
        }
    }

    fn fold_of_part(&mut self, stamped: &Stamped, index: &mut Index) {
        let time_us = stamped.time_us;
        let (group, producer, topic, partition, node, due_us) = match &stamped.fact {
            Fact::RouteChanged { group, producer, topic, partition, to, .. } => (group, producer, topic, partition, Some(*to), time_us),
            Fact::BatchError { group, producer, topic, partition, node, code, .. } if *code != CUT_OFF => {
                (group, producer, topic, partition, Some(*node), time_us)
            }
            Fact::DeliveredAfterChange { group, producer, topic, partition, node, due_us } => {
                (group, producer, topic, partition, *node, *due_us)
            }
            Fact::PartitionFirstUsed { group, producer, topic, partition, due_us } => (group, producer, topic, partition, None, *due_us),
            _ => return,
        };
        if !self.room.take() {
            return;
        }
        let at = At { time_us, who: index.who(group, *producer), node, due_us };
        let of_part = self.parts.entry(index.part(topic, *partition)).or_default();
        match &stamped.fact {
            Fact::RouteChanged { to, .. } => of_part.routed.entry(at.who).or_default().push((time_us, *to)),
            Fact::BatchError { node, code, .. } => {
                let errors = of_part.errors.entry(at.who).or_default();
                errors.insert(errors.partition_point(|error| error.time_us <= time_us), BatchError { time_us, node: *node, code: *code });
            }
            _ => of_part.delivered.push(at),
        }
    }

    /// The client that a producer sends through: several may share one, which speaks as the first of them. `None`: it tells of no leader.
    pub(crate) fn client_of(&self, who: Who) -> Option<Who> {
        self.telling.range(..=who).next_back().copied().filter(|client| client.group == who.group)
    }

    /// Clients whose caches held a topic at that time.
    pub(crate) fn knowing(&self, topic: u32, time_us: i64) -> BTreeSet<Who> {
        let mut knowing = BTreeSet::new();
        for counted in self.counts.get(&topic).into_iter().flatten().filter(|counted| counted.time_us < time_us) {
            if counted.to > 0 {
                knowing.insert(counted.who)
            } else {
                knowing.remove(&counted.who)
            };
        }
        knowing
    }

    /// How each client first came to know that a topic is gone, or another one under its name.
    pub(crate) fn forgot(&self, topic: u32, topic_id: u32, since_us: i64) -> BTreeMap<Who, Learned> {
        let mut forgot = BTreeMap::new();
        let is_gone = |counted: &&Counted| counted.to == 0 || counted.topic_id.is_some_and(|id| id != topic_id);
        for counted in self.counts.get(&topic).into_iter().flatten().filter(|counted| counted.time_us >= since_us).filter(is_gone) {
            forgot.entry(counted.who).or_insert(counted.how());
        }
        forgot
    }

    /// How each client first came to know of a change, or of what came after it.
    pub(crate) fn learned(&self, change: &Change, index: &Index) -> BTreeMap<Who, Learned> {
        let mut learned = BTreeMap::new();
        if change.kind == Kind::Made {
            self.counted_since(change, index).for_each(|counted| _ = learned.entry(counted.who).or_insert(counted.how()));
        } else {
            let clients = self.parts.get(&change.part).into_iter().flat_map(|part| part.seen.keys());
            learned.extend(clients.filter_map(|client| Some((*client, self.learned_by(*client, change, index)?))));
        }
        learned
    }

    /// The same of one client.
    pub(crate) fn learned_by(&self, client: Who, change: &Change, index: &Index) -> Option<Learned> {
        if change.kind == Kind::Made {
            self.counted_since(change, index).find(|counted| counted.who == client).map(Counted::how)
        } else {
            let mut seen = self.parts.get(&change.part)?.seen.get(&client)?.iter();
            seen.find(|seen| seen.time_us >= change.made.earliest_us() && seen.reflects(change)).map(|seen| self.how_learned(client, seen))
        }
    }

    /// Counts of a topic's partitions that hold one that was made.
    fn counted_since<'a>(&'a self, change: &'a Change, index: &Index) -> impl Iterator<Item = &'a Counted> {
        let of_part = index.of_part(change.part);
        let counts = of_part.and_then(|(topic, _)| self.counts.get(&topic)).into_iter().flatten();
        counts.filter(move |counted| {
            counted.time_us >= change.made.earliest_us()
                && of_part.is_some_and(|(_, partition)| i64::from(counted.to) > i64::from(partition))
                && counted.topic_id.is_none_or(|id| id == change.after.topic_id)
        })
    }

    /// The answer to a Metadata request is told with the same version at the same time; a leader named in an answer to Produce comes later.
    fn how_learned(&self, client: Who, seen: &Seen) -> Learned {
        let asked = self.asked.get(&client).into_iter().flatten().find(|asked| asked.is_answered && asked.version == seen.version);
        let is_hint = seen.node.is_some() && asked.is_none_or(|asked| asked.time_us < seen.time_us);
        let reason = asked.filter(|_| !is_hint).map(|asked| asked.reason);
        Learned { time_us: seen.time_us, node: seen.node, reason, is_hint }
    }

    /// A client's Metadata requests that ended between two times, or were under way then.
    pub(crate) fn asked(&self, client: Who, from_us: i64, until_us: i64) -> impl Iterator<Item = &Asked> {
        let asked = self.asked.get(&client).into_iter().flatten();
        asked.filter(move |asked| asked.time_us >= from_us && asked.sent_us <= until_us)
    }

    /// A client's vain attempts to use a connection between two times that lasted at least so long, and during which it asked nobody: as long as
    /// one is under way and no other connection can be used, it waits.
    pub(crate) fn attempts(&self, client: Who, from_us: i64, until_us: i64, least_us: i64) -> impl Iterator<Item = &Attempt> {
        let attempts = self.attempts.get(&client).into_iter().flatten();
        attempts.filter(move |tried| {
            let is_within = tried.ended_us > from_us && tried.began_us < until_us && tried.ended_us - tried.began_us >= least_us;
            let during = tried.began_us..tried.ended_us;
            is_within && !self.asked(client, tried.began_us, tried.ended_us).any(|asked| during.contains(&asked.sent_us))
        })
    }

    /// Metadata requests of all clients that were answered between two times by one broker.
    pub(crate) fn answered_by(&self, node: BrokerId, from_us: i64, until_us: i64) -> impl Iterator<Item = (Who, &Asked)> {
        let asked = self.asked.iter().flat_map(|(who, asked)| asked.iter().map(|asked| (*who, asked)));
        asked.filter(move |(_, asked)| asked.is_answered && asked.node == node && asked.sent_us >= from_us && asked.time_us <= until_us)
    }

    /// When a client's requests for a partition first went to a node after a time.
    pub(crate) fn routed(&self, part: Part, client: Who, to: BrokerId, after_us: i64) -> Option<i64> {
        let routed = self.parts.get(&part)?.routed.get(&client)?.iter();
        routed.filter(|(time_us, node)| *node == to && *time_us >= after_us).map(|(time_us, _)| *time_us).min()
    }

    /// Acknowledgements on a partition that were the first after a change, since a time.
    pub(crate) fn delivered(&self, part: Part, after_us: i64) -> impl Iterator<Item = &At> {
        self.parts.get(&part).into_iter().flat_map(|part| &part.delivered).filter(move |at| at.time_us >= after_us)
    }

    /// The errors that brokers returned for a producer's batches. The client's own timeouts are left out.
    pub(crate) fn errors(&self, part: Part, who: Who, during: RangeInclusive<i64>) -> Vec<BatchError> {
        let is_own_timeout = |error: &BatchError| {
            let around = error.time_us - SAME_EVENT_US..=error.time_us + SAME_EVENT_US;
            error.code == TIMED_OUT && self.connections_ended(self.client_of(who).unwrap_or(who), around).any(|ended| ended.is_timeout)
        };
        let errors = self.parts.get(&part).and_then(|part| part.errors.get(&who)).into_iter().flatten();
        errors.filter(|error| during.contains(&error.time_us) && !is_own_timeout(error)).copied().collect()
    }

    /// Whether the audit shows that no batch of a pair with errors was left behind.
    pub(super) fn is_in_order(&self, part: Part, who: Who) -> bool {
        self.parts.get(&part).and_then(|part| part.is_in_order.get(&who)) == Some(&true)
    }

    pub(crate) fn pairs_with_errors(&self) -> impl Iterator<Item = (Part, Who)> {
        self.parts.iter().flat_map(|(part, of_part)| of_part.errors.keys().map(|who| (*part, *who)))
    }

    /// A client's connections that ended or failed, in order.
    pub(crate) fn connections_ended(&self, client: Who, during: RangeInclusive<i64>) -> impl Iterator<Item = &Ended> {
        let ended = self.disconnected.get(&client).map_or(&[][..], Vec::as_slice);
        let first = ended.partition_point(|ended| ended.time_us < *during.start());
        ended[first..].iter().take_while(move |ended| ended.time_us <= *during.end())
    }
}

impl Counted {
    fn how(&self) -> Learned {
        Learned { time_us: self.time_us, node: self.node, reason: self.reason, is_hint: false }
    }
}

impl Seen {
    fn reflects(&self, change: &Change) -> bool {
        if self.topic_id.is_some_and(|id| id != change.after.topic_id) {
            return false;
        }
        self.epoch.map_or(self.leader == change.after.leader, |epoch| epoch >= change.after.epoch)
    }
}

#[cfg(test)]
mod tests;
