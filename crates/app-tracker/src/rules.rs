//! The tracker's handling of `[[rule]]`: the phase of each request, the recovery from each firing,
//! and the trace around it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::instance::Instance;
use super::tracker::Tracker;
use crate::Ending;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, ClientPhase, GroupProtocol};
use chaos_kafka::proxy::{Body, Call, Content, Membership, Reply};
use chaos_kafka::wire::error::ErrorCode;
use chaos_kafka::wire::names::api_name;
use chaos_model::{RuleAction, RuleSpec};
use chaos_recording::apps::{AppEvent, Exchange, Firing, Point};

/// While a rule's action runs, the run is extended by this much at a time.
const ACTION_WAIT: Duration = Duration::from_secs(5);
/// The first process starts for this long after its first progress, so that its usual interval is
/// known before a later rule fires.
const START_UP_TIME: Duration = Duration::from_millis(1_500);
/// A later process starts for this long after its first progress.
const RESTART_TIME: Duration = Duration::from_millis(300);
/// Requests that a client sends sooner after a fault were decided before, and show no recovery.
const REACTION_TIME: Duration = Duration::from_millis(300);
/// No client times out during a silence this short, so the fault lasts until its end.
const UNNOTICED_SILENCE: Duration = Duration::from_secs(2);
/// An application with this many writes must write again to recover from a rule.
const WRITER_REQUESTS: usize = 3;
/// That holds if its last write was at most this long before the rule fired.
const WRITER_ACTIVE_FOR: Duration = Duration::from_millis(2_500);

/// The exchanges that are recorded before and after a firing.
const TRACED_BEFORE_MAX: usize = 8;
const TRACED_AFTER_MAX: usize = 60;

/// Later firings of a rule are only counted. One that fires on every request would otherwise never
/// let the run end.
const FIRINGS_MAX: u64 = 100;

/// The first and the second request of an API in a phase are reported as points where a rule can
/// fire.
const OCCURRENCES_MAX: u8 = 2;

/// Per-process state.
#[derive(Debug, Default)]
pub(super) struct Lifetime {
    first_progress: Option<Moment>,
    member: Option<Membership>,
}

#[derive(Debug, Default)]
pub(super) struct Rules {
    specs: Vec<RuleSpec>,
    fired: Vec<u64>,
    /// Whether rules are tracked at all.
    pub(super) is_on: bool,
    /// The last rule that fired, and when its fault ended.
    last: Option<(usize, Moment)>,
    running_actions: u32,
    /// The application has not worked since that fault.
    is_interrupted: bool,
    must_write: bool,
    recovered_at: Moment,
    writes: usize,
    wrote_at: Moment,
    occurrences: BTreeMap<(ClientPhase, i16), u8>,
    recent: VecDeque<(Moment, Exchange)>,
    to_trace: usize,
}

impl Rules {
    /// When the last fault ended, unless the application has worked since.
    pub(super) fn interrupted_since(&self) -> Option<Moment> {
        if self.is_interrupted {
            self.last.map(|(_, ended)| ended)
        } else {
            None
        }
    }

    /// A firing counts as a step: the recovery phase begins again after it.
    pub(super) fn ending(&self, ending: Ending, now: Moment) -> Ending {
        let steps_ended = self.last.map_or(ending.steps_ended, |(_, ended)| {
            ended.min(now).max(ending.steps_ended)
        });
        Ending {
            steps_ended,
            planned: steps_ended + ending.planned.since(ending.steps_ended),
        }
    }

    pub(super) fn has_fired(&self) -> bool {
        self.last.is_some()
    }

    pub(super) fn is_acting(&self) -> bool {
        self.running_actions > 0
    }

    /// Until when the run waits for an action, for the recovery phase after a firing, or for the
    /// rules that can still fire.
    pub(super) fn awaited_until(
        &self,
        now: Moment,
        steps: Ending,
        has_process: bool,
    ) -> Option<Moment> {
        let planned = self.ending(steps, now).planned;
        let for_firing = self
            .may_fire_until(steps.steps_ended)
            .filter(|until| *until > now && has_process && !self.is_interrupted);
        if self.is_acting() {
            Some(now + ACTION_WAIT)
        } else if now < planned && self.has_fired() {
            for_firing.or(Some(planned))
        } else {
            for_firing
        }
    }

    fn may_fire_until(&self, steps_ended: Moment) -> Option<Moment> {
        let has_fired = |name: &String| {
            self.specs
                .iter()
                .zip(&self.fired)
                .any(|(spec, fired)| spec.name == *name && *fired > 0)
        };
        let is_pending = |(spec, fired): &(&RuleSpec, &u64)| {
            let is_past = spec.fault.phase.is_some_and(|phase| {
                phase < ClientPhase::Transaction && phase != ClientPhase::Rebalance
            });
            **fired < spec.fault.times.min(FIRINGS_MAX)
                && !is_past
                && spec.after.as_ref().is_none_or(has_fired)
        };
        let within = self
            .specs
            .iter()
            .zip(&self.fired)
            .filter(is_pending)
            .map(|(spec, _)| spec.within + spec.fault.wait())
            .max()?;
        Some(steps_ended.max(self.recovered_at) + within)
    }
}

impl Tracker {
    pub(super) fn follow_rules(&mut self, at: Moment) {
        let Some(specs) = self.settings.rules.clone() else {
            return;
        };
        self.rules = Rules {
            fired: vec![0; specs.len()],
            specs,
            is_on: true,
            ..Rules::default()
        };
        self.report_rules(at);
    }

    pub(super) fn report_rules(&mut self, at: Moment) {
        for (spec, &fired) in self.rules.specs.iter().zip(&self.rules.fired) {
            self.outbox.event(
                at,
                AppEvent::Rule {
                    name: spec.name.clone(),
                    description: spec.fault.to_string(),
                    fired,
                },
            );
        }
    }

    pub fn phase(&self, now: Moment, index: u32) -> ClientPhase {
        let Some(instance) = self.instances.get(&index) else {
            return ClientPhase::StartUp;
        };
        let start_up = if instance.process == 0 {
            START_UP_TIME
        } else {
            RESTART_TIME
        };
        if !instance.is_up() || self.liveness.is_concluded {
            ClientPhase::Shutdown
        } else if instance
            .lifetime
            .first_progress
            .is_none_or(|first| now.since(first) < start_up)
        {
            ClientPhase::StartUp
        } else if instance.is_rebalancing(now) {
            ClientPhase::Rebalance
        } else if self.rules.is_interrupted || self.resends.pending_since().is_some() {
            ClientPhase::Recovery
        } else if instance.pace.transactions.is_empty() {
            ClientPhase::Steady
        } else {
            ClientPhase::Transaction
        }
    }

    pub(super) fn rules_request(&mut self, index: u32, call: &Call) {
        let phase = self.phase(call.sent_at, index);
        if let Body::Member(member) = &call.body
            && !member.is_leaving
        {
            let known = &mut self.instance(index).lifetime.member;
            let is_static = member.is_static || known.as_ref().is_some_and(|known| known.is_static);
            *known = (!member.member.is_empty()).then(|| Membership {
                is_static,
                ..member.clone()
            });
        }
        if !call.expects_response {
            self.progressed(call.sent_at, index, call.sent_at, true);
        }
        let rules = &mut self.rules;
        let nth = rules.occurrences.entry((phase, call.api)).or_default();
        if *nth < OCCURRENCES_MAX {
            *nth += 1;
            let after = if rules.is_interrupted {
                rules.last.map(|(rule, _)| rules.specs[rule].name.clone())
            } else {
                None
            };
            let timeout = match &call.body {
                Body::Produce(produce) => Some(produce.timeout),
                Body::Member(member) if member.protocol == GroupProtocol::Classic => {
                    member.rebalance_timeout
                }
                _ => None,
            };
            let timeout_ms = timeout.map(|timeout| timeout.as_millis() as u64);
            let api = api_name(call.api);
            let preconditions = call.preconditions.clone();
            self.outbox.event(
                call.sent_at,
                AppEvent::Point(Point {
                    api,
                    phase,
                    nth: (*nth).into(),
                    after,
                    preconditions,
                    timeout_ms,
                }),
            );
        }
    }

    pub(super) fn rules_response(
        &mut self,
        at: Moment,
        index: u32,
        call: &Call,
        reply: &Reply,
        error: Option<ErrorCode>,
    ) {
        if error.is_none() && matches!(&call.body, Body::Member(member) if member.is_leaving) {
            self.instance(index).lifetime.member = None;
        }
        let has_records = matches!(
            &reply.content, Content::Partitions(all) if all.iter().any(|partition| partition.records > 0)
        );
        let is_write = match &call.body {
            _ if error.is_some() => return,
            Body::Produce(produce) if produce.transaction.is_none() => true,
            Body::EndTransaction { commits: true, .. } => true,
            Body::Fetch(_) if has_records => false,
            _ => return,
        };
        self.progressed(at, index, call.sent_at, is_write);
    }

    fn progressed(&mut self, at: Moment, index: u32, sent_at: Moment, is_write: bool) {
        self.instance(index)
            .lifetime
            .first_progress
            .get_or_insert(at);
        let rules = &mut self.rules;
        if is_write {
            rules.writes = rules.writes.saturating_add(1);
            rules.wrote_at = at;
        }
        let Some(ended) = rules
            .interrupted_since()
            .filter(|ended| !rules.is_acting() && sent_at >= *ended + REACTION_TIME)
        else {
            return;
        };
        rules.must_write &= !is_write;
        let is_ready = |instance: &Instance| {
            !instance.is_running()
                || (instance.lifetime.first_progress.is_some() && instance.joining_since.is_none())
        };
        let mut reads = self
            .reads
            .all
            .values()
            .filter(|read| !read.is_exempt && !read.is_deleted);
        if !rules.must_write
            && self.instances.values().all(is_ready)
            && reads.all(|read| read.received_at > ended || !read.backlog.has_undelivered())
        {
            rules.is_interrupted = false;
            rules.recovered_at = at;
            self.outbox.event(at, AppEvent::Recovered);
        }
    }

    pub(super) fn fired(&mut self, at: Moment, (instance, node): (u32, BrokerId), rule: usize) {
        let may_be_silent = self.may_be_silent();
        let rules = &mut self.rules;
        let Some(spec) = rules.specs.get(rule).map(|spec| &spec.fault) else {
            return;
        };
        rules.fired[rule] += 1;
        rules.running_actions += u32::from(spec.action.is_outside_proxy());
        if rules.fired[rule] > FIRINGS_MAX {
            return;
        }
        let ends = match (spec.action, spec.delay()) {
            (RuleAction::Hold | RuleAction::Delay, Some(time)) => at + time,
            (RuleAction::LoseRequest | RuleAction::LoseResponse, Some(silence))
                if silence <= UNNOTICED_SILENCE =>
            {
                at + silence
            }
            _ => at + spec.error_delay() + spec.duration(),
        };
        rules.last = Some((rule, rules.last.map_or(ends, |(_, ended)| ended.max(ends))));
        rules.is_interrupted = self.closed_at.is_none();
        rules.must_write |= rules.writes >= WRITER_REQUESTS
            && at.since(rules.wrote_at) <= WRITER_ACTIVE_FOR
            && !may_be_silent;
        rules
            .occurrences
            .retain(|(phase, _), _| *phase >= ClientPhase::Transaction);
        for (at, exchange) in rules.recent.drain(..) {
            self.outbox.event(at, AppEvent::Exchange(exchange));
        }
        rules.to_trace = TRACED_AFTER_MAX;
        self.outbox.event(
            at,
            AppEvent::Fired(Firing {
                rule: rules.specs[rule].name.clone(),
                instance,
                node,
                earlier_us: 0,
            }),
        );
    }

    /// An action on a process or on the cluster is over.
    pub(super) fn acted(&mut self, at: Moment, rule: usize, outcome: Result<(), String>) {
        self.rules.running_actions -= 1;
        if let Some((_, ended)) = self.rules.last.as_mut()
            && self.rules.fired[rule] <= FIRINGS_MAX
        {
            *ended = at.max(*ended);
        }
        self.reads.profile.disturbed_at = self.reads.profile.disturbed_at.max(at);
        if let Err(why) = outcome {
            self.emit_once(
                at,
                AppEvent::RuleFailed {
                    rule: self.rules.specs[rule].name.clone(),
                    why,
                },
            );
        }
    }

    /// `response` is `None` if there was none, and otherwise its error.
    pub(super) fn trace(
        &mut self,
        at: Moment,
        (instance, node): (u32, BrokerId),
        call: &Call,
        response: Option<Option<ErrorCode>>,
    ) {
        let exchange = Exchange {
            instance,
            node,
            api: api_name(call.api),
            took_us: at.micros_from(call.sent_at),
            has_response: response.is_some(),
            error: response.flatten().map(ErrorCode::name),
            earlier_us: 0,
        };
        let rules = &mut self.rules;
        if rules.to_trace > 0 {
            rules.to_trace -= 1;
            return self.outbox.event(at, AppEvent::Exchange(exchange));
        }
        if rules.recent.len() == TRACED_BEFORE_MAX {
            rules.recent.pop_front();
        }
        rules.recent.push_back((at, exchange));
    }

    /// The last exchanges before the end of the load.
    pub(super) fn end_trace(&mut self) {
        if self.rules.has_fired() {
            for (at, exchange) in self.rules.recent.drain(..) {
                self.outbox.event(at, AppEvent::Exchange(exchange));
            }
        }
    }

    /// The group member of an instance's last process, unless it has left.
    pub fn member(&self, index: u32) -> Option<Membership> {
        let member = self.instances.get(&index)?.lifetime.member.clone();
        member.filter(|member| {
            matches!(
                member.protocol,
                GroupProtocol::Classic | GroupProtocol::Consumer
            )
        })
    }

    /// The last time at which a member was giving up or receiving partitions.
    pub fn rebalanced_at(&self, now: Moment) -> Moment {
        self.running()
            .map(|instance| {
                if instance.is_rebalancing(now) {
                    now
                } else {
                    instance.rebalancing_until
                }
            })
            .max()
            .unwrap_or_default()
    }

    pub fn has_progressed(&self, index: u32) -> bool {
        self.instances
            .get(&index)
            .is_some_and(|instance| instance.lifetime.first_progress.is_some())
    }

    pub fn is_closed(&self) -> bool {
        self.closed_at.is_some()
    }
}
