//! The end of an application's run: how long to wait for its recovery, and the evidence if it does not recover. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kafka_protocol::messages::ApiKey;

use super::in_flight::Pending;
use super::instance::{Instance, OPEN_STALL_MIN};
use super::rhythm::Rhythm;
use super::tracker::{Connection, Tracker, instance_of};
use crate::clock::Moment;
use crate::engine::workload::Ending;
use crate::ids::BrokerId;
use crate::kafka::proxy::Call;
use crate::kafka::wire::error::ErrorCode;
use crate::kafka::wire::names::api_name;
use crate::record::apps::{AppEvent, ProcessState, Response, Stall, Symptom};

/// The request timeout of most clients. Only Produce requests show theirs.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// librdkafka's, which is the longest. It applies while a request is unanswered.
const SOCKET_TIMEOUT: Duration = Duration::from_secs(60);

/// After a timer has fired, the client must still reconnect, rejoin and fetch.
const RESUME_MARGIN: Duration = Duration::from_secs(5);

/// A routine error for a transaction that closely follows another.
const CONCURRENT_TRANSACTIONS: i16 = 51;

const RESPONSES_MAX: usize = 6;
const PARTITIONS_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub(super) struct Recovery {
    pub(super) is_job: bool,
    pub(super) writes_irregularly: bool,
    grace: Duration,
    /// The longest timeout in its requests, other than the session timeout.
    timer: Duration,
    /// Records waited for it at the last tick.
    pub(super) has_backlog: bool,
    extended_until: Moment,
    /// The verdict on its stalls is fixed, so that neither its shutdown nor a pause at that moment changes it.
    pub(super) is_concluded: bool,
    /// Shortly before the start of its first stall that never ended.
    stalled_from: Option<Moment>,
}

impl Recovery {
    pub(super) fn note_timer(&mut self, timer: Duration) {
        self.timer = self.timer.max(timer);
    }
}

impl Tracker {
    pub(super) fn configure(&mut self, at: Moment, spec: &super::input::Settings) {
        self.recovery =
            Recovery { is_job: spec.is_job, writes_irregularly: spec.writes_irregularly, grace: spec.grace, ..Recovery::default() };
        if let Some(rules) = &spec.rules {
            self.follow_rules(at, rules.clone());
        }
    }

    pub(super) fn note_response(&mut self, at: Moment, index: u32, api: i16, errors: &BTreeSet<i16>) {
        let instance = instance_of(&mut self.instances, index);
        instance.responses.insert((api, errors.first().copied()), at);
        if matches!(ApiKey::try_from(api), Ok(ApiKey::InitProducerId | ApiKey::AddPartitionsToTxn | ApiKey::AddOffsetsToTxn)) {
            if !errors.is_empty() {
                instance.pace.rejected(at);
            } else if let Some(from) = instance.pace.prepared(at) {
                instance.report_silence(at, from, Some(at), &mut self.outbox);
            }
        }
        // A client can keep requesting a missing topic and still work.
        if errors.iter().any(|code| *code != CONCURRENT_TRANSACTIONS) && api != ApiKey::Metadata as i16 {
            instance.interrupt(at);
            self.reads.profile.disturbed_at = at;
        }
    }

    pub(super) fn note_unanswered(&mut self, at: Moment, index: u32, connection: &mut Connection, call: &Call) {
        if let Some(pending) = connection.in_flight.ended(at, call) {
            self.report_unanswered(at, index, connection.node, pending);
        }
    }

    fn report_unanswered(&mut self, at: Moment, instance: u32, node: BrokerId, Pending { api, due, .. }: Pending) {
        self.instance(instance).interrupt(at);
        self.reads.profile.disturbed_at = at;
        if self.state(instance) != ProcessState::Exited {
            self.outbox.event(at, AppEvent::Unanswered { instance, api: api_name(api), node, for_us: at.micros_from(due) });
        }
    }

    fn connections_of(&self, instance: &Instance) -> impl Iterator<Item = &Connection> {
        self.connections.values().filter(|one| one.instance == Some(instance.index) && one.generation == instance.generation)
    }

    fn running(&self) -> impl Iterator<Item = &Instance> {
        self.instances.values().filter(|instance| instance.is_running())
    }

    /// Since when it is unproven that an instance still writes. A reader's overdue requests are judged by its partitions instead.
    fn writing_unproven(&self, instance: &Instance, now: Moment, after: Moment) -> Option<(Moment, Symptom)> {
        let stalls = instance.stalls(now).filter(|(_, from, _)| now.since(*from) >= OPEN_STALL_MIN || *from < after);
        let stalls = stalls.map(|(_, from, is_waiting)| (from, if is_waiting { Symptom::Unacknowledged } else { Symptom::Silent }));
        let due = instance.pace.due_since();
        let due = due.filter(|_| instance.silent_since(now).is_some() || !instance.pace.has_advanced(after));
        let unanswered = self.connections_of(instance).filter_map(|connection| connection.in_flight.unanswered(now));
        let unanswered = unanswered.filter(|pending| self.reads.all.is_empty() && !instance.pace.has_advanced(pending.due));
        let trying = instance.pace.trying_since().filter(|_| !instance.pace.is_irregular).map(|from| (from, Symptom::CannotWrite));
        let unanswered = unanswered.map(|pending| (pending.due, Symptom::Unacknowledged));
        let unfinished = instance.pace.unfinished_since().map(|from| (from, Symptom::InTransaction));
        let all: Vec<_> = stalls.chain(due).chain(unfinished).chain(trying).chain(unanswered).collect();
        all.iter().map(|(from, _)| *from).min().zip(all.iter().map(|(_, symptom)| *symptom).min())
    }

    /// By when a client that is only waiting for one of its own timers has recovered from a stall that began at this time.
    fn recovers_by(&self, from: Moment, now: Moment, ending: Ending) -> Moment {
        let profile = &self.reads.profile;
        let connections = || self.running().flat_map(|instance| self.connections_of(instance));
        let unanswered = connections().any(|connection| connection.in_flight.unanswered(now).is_some()).then_some(SOCKET_TIMEOUT);
        let timers = [Some(self.recovery.timer), self.groups.session_timeout(), unanswered];
        let timer = timers.into_iter().flatten().fold(REQUEST_TIMEOUT, Duration::max);
        let rhythms = [&profile.commits, &profile.fetches].into_iter().chain(self.running().map(|instance| &instance.pace.rhythm));
        let longest_wait = rhythms.map(Rhythm::longest).max().unwrap_or_default();
        let by = from.max(ending.steps_ended) + (timer + longest_wait).max(2 * longest_wait);
        connections().filter_map(|connection| connection.in_flight.joins_by()).fold(by, Moment::max) + RESUME_MARGIN
    }

    /// Until when the run should continue for this application. `None`: it works, has no process, or its time has run out.
    pub(super) fn awaited_until(&mut self, now: Moment, ending: Ending) -> Option<Moment> {
        if self.rules.is_acting() {
            return Some(now + RESUME_MARGIN);
        }
        let for_rules = self.rules.awaited_until(ending.steps_ended);
        let ending = self.rules.ending(ending, now);
        let is_following_rule = now < ending.planned && self.rules.has_fired();
        if self.running().next().is_none() {
            return is_following_rule.then_some(ending.planned);
        }
        let profile = &self.reads.profile;
        let reads = self.reads.all.values().filter_map(|read| read.unproven_since(now, profile, ending));
        let writes = self.running().filter_map(|instance| Some(self.writing_unproven(instance, now, ending.steps_ended)?.0));
        let unproven = reads.chain(writes).chain(self.rules.interrupted_since()).chain(self.resends.pending_since()).max();
        let until = unproven.map(|from| self.recovers_by(from, now, ending).min(ending.planned + self.recovery.grace));
        let Some(until) = until.filter(|until| *until > now.max(ending.planned)) else {
            let for_rules = for_rules.filter(|until| *until > now && self.rules.interrupted_since().is_none());
            return for_rules.or(is_following_rule.then_some(ending.planned));
        };
        self.recovery.extended_until = now;
        Some(until)
    }

    /// Decides which stalls never ended. One that began in the grace period counts only if it has lasted a full recovery time.
    pub(super) fn conclude(&mut self, now: Moment, ending: Ending) {
        let ending = self.rules.ending(ending, now);
        if self.recovery.extended_until > ending.planned {
            self.outbox.event(now, AppEvent::Grace { for_us: self.recovery.extended_until.micros_from(ending.planned) });
        }
        let waited = self.recovers_by(now, now, ending).since(now);
        let has_process = self.running().next().is_some();
        let is_hang =
            |from: Moment, allowed| has_process && now.since(from) > allowed && (from < ending.planned || now.since(from) >= waited);
        self.conclude_reads(now, ending, &is_hang);
        for index in Vec::from_iter(self.instances.keys().copied()) {
            self.conclude_writes(now, index, ending.steps_ended, &is_hang);
            self.report_lost_coordinator(now, index);
        }
        self.conclude_rules(now, &is_hang);
        let unanswered =
            |connection: &mut Connection| Some((connection.instance?, connection.node, connection.in_flight.take_unanswered(now)?));
        for (index, node, pending) in Vec::from_iter(self.connections.values_mut().filter_map(unanswered)) {
            self.report_unanswered(now, index, node, pending);
        }
        self.recovery.is_concluded = true;
    }

    /// These need no rhythm. An application that reads is judged by its backlog.
    fn conclude_rules(&mut self, now: Moment, is_hang: &dyn Fn(Moment, Duration) -> bool) {
        let must_work = !self.recovery.is_job && !self.recovery.writes_irregularly && self.reads.all.is_empty();
        let interrupted =
            self.rules.interrupted_since().filter(|from| must_work && is_hang(*from, self.recovery.grace.min(REQUEST_TIMEOUT)));
        if let Some(from) = interrupted.filter(|_| self.recovery.stalled_from.is_none()) {
            self.report_stall(now, Stall { for_us: now.micros_from(from), ..stall(Symptom::NotResumed, None) });
        }
        let dropped = self.resends.take_dropped(|from| is_hang(from, OPEN_STALL_MIN));
        if let Some((at, event)) = dropped.filter(|_| self.recovery.stalled_from.is_none()) {
            self.outbox.event(at, event);
        }
    }

    /// The stalls of reads end here in any case. `is_hang` gets the start of one, and the wait that the application's rhythm allows.
    pub(super) fn conclude_reads(&mut self, now: Moment, ending: Ending, is_hang: &dyn Fn(Moment, Duration) -> bool) {
        if self.outbox.ignores_read_stalls {
            return;
        }
        let has_process = self.running().next().is_some();
        let mut stalls: BTreeMap<Symptom, Stall> = BTreeMap::new();
        for (name, read) in &mut self.reads.all {
            let allowed = read.allowed(&self.reads.profile);
            let stalled = read.wait.stalled_since(now, allowed).filter(|from| now.since(*from) >= OPEN_STALL_MIN);
            let unproven = read.unproven_since(now, &self.reads.profile, ending);
            let hung = unproven.filter(|from| is_hang(*from, if stalled.is_some() { OPEN_STALL_MIN } else { allowed }));
            read.is_abandoned |= hung.is_some() || !has_process;
            if let Some(from) = hung {
                let symptom = read.symptom(now);
                let stall = stalls.entry(symptom).or_insert_with(|| stall(symptom, read.reader.map(|(instance, _)| instance)));
                stall.for_us = stall.for_us.max(now.micros_from(from));
                stall.unread = stall.unread.zip(read.unread(now, true)).map(|(sum, unread)| sum + unread);
                stall.partitions.extend((stall.partitions.len() < PARTITIONS_MAX).then(|| name.clone()));
            }
            let open = hung.or(stalled).filter(|_| has_process || !self.recovery.is_job);
            open.into_iter().for_each(|from| read.report_one(now, name, from..now, hung.is_none(), &mut self.outbox));
            let earlier = read.wait.finish(open.unwrap_or(now));
            read.report(now, name, earlier, &mut self.outbox);
        }
        self.outbox.ignores_read_stalls = true;
        stalls.into_values().for_each(|stall| self.report_stall(now, stall));
    }

    fn conclude_writes(&mut self, now: Moment, index: u32, after: Moment, is_hang: &dyn Fn(Moment, Duration) -> bool) {
        let instance = &self.instances[&index];
        let unproven = self.writing_unproven(instance, now, after).filter(|_| instance.is_running());
        let allowed = if instance.stalls(now).next().is_some() { OPEN_STALL_MIN } else { instance.pace.allowed() };
        let hung = unproven.filter(|(from, _)| is_hang(*from, allowed));
        let has_process = self.running().next().is_some();
        let instance = instance_of(&mut self.instances, index);
        if !instance.is_up() {
            // A step that ends the last process for good has stopped all writes. A crash is reported at its own time.
            let until = (instance.stopping_at.is_some() && !has_process).then_some(now);
            instance.end_downtime(now, until, &mut self.outbox);
            return;
        }
        let until = |from, _| Some((hung.is_none() || !is_hang(from, OPEN_STALL_MIN)).then_some(now));
        let mut partitions = instance.end_stalls(now, until, &mut self.outbox);
        let Some((from, symptom)) = hung else { return };
        if partitions.is_empty() {
            instance.report_silence(now, from, None, &mut self.outbox);
            partitions.extend(instance.pace.partition.clone());
        }
        partitions.truncate(PARTITIONS_MAX);
        self.report_stall(now, Stall { for_us: now.micros_from(from), partitions, ..stall(symptom, Some(index)) });
    }

    /// Attaches the most informative responses: errors around the start of the stall, then the latest successes.
    fn report_stall(&mut self, now: Moment, stall: Stall) {
        if self.outbox.role != super::Role::App {
            return;
        }
        let from = now - Duration::from_micros(stall.for_us.unsigned_abs()) - RESUME_MARGIN;
        let instances = self.instances.values().filter(|instance| stall.instance.is_none_or(|index| index == instance.index));
        let mut responses: Vec<_> = instances.flat_map(|instance| &instance.responses).map(|(key, at)| (*at, *key)).collect();
        responses.retain(|(at, (api, error))| *api != ApiKey::ApiVersions as i16 && (error.is_none() || *at >= from));
        responses.sort_by_key(|(at, (_, error))| (error.is_none(), std::cmp::Reverse(*at)));
        responses.truncate(RESPONSES_MAX);
        responses.sort_unstable();
        let response = |(at, (api, error)): (Moment, (i16, Option<i16>))| Response {
            api: api_name(api),
            error: error.map(|code| ErrorCode(code).name()),
            ago_us: now.micros_from(at),
        };
        self.recovery.stalled_from = Some(self.recovery.stalled_from.map_or(from, |earlier| earlier.min(from)));
        self.outbox.event(now, AppEvent::Stall(Box::new(Stall { responses: responses.into_iter().map(response).collect(), ..stall })));
    }

    /// An instance is about to be stopped. What it prints after that says nothing about its stall.
    pub(super) fn note_output(&mut self, at: Moment, instance: u32, lines: Vec<String>, error: Option<(String, Moment)>) {
        if let Some(from) = self.recovery.stalled_from {
            let error = error.filter(|(_, logged_at)| *logged_at >= from).map(|(line, _)| line);
            self.outbox.event(at, AppEvent::LastOutput { instance, lines, error });
        }
    }

    /// The open connections of an instance's last process. One with an unanswered request can be cut off by a fault, and is left out.
    pub(in crate::engine) fn open_connections(&self, now: Moment, index: u32) -> usize {
        let connections = self.instances.get(&index).into_iter().flat_map(|instance| self.connections_of(instance));
        connections.filter(|connection| connection.is_established && connection.in_flight.unanswered(now).is_none()).count()
    }
}

fn stall(symptom: Symptom, instance: Option<u32>) -> Stall {
    Stall { symptom, instance, for_us: 0, partitions: Vec::new(), unread: Some(0), responses: Vec::new() }
}
