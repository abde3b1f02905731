//! What the wire shows about the reason for a stall. Pure.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use kafka_protocol::messages::ApiKey;

use super::Role;
use super::connection::Connection;
use super::in_flight::Request;
use super::instance::Instance;
use super::timing::{ERRORS_BEFORE_STALL, RESOLUTION};
use super::tracker::Tracker;
use chaos_common::clock::Moment;
use chaos_common::ids::BrokerId;
use chaos_common::masking::Masked;
use chaos_common::ordering::Order;
use chaos_kafka::proxy::{Body, Call};
use chaos_kafka::wire::error::ErrorCode;
use chaos_kafka::wire::names::api_name;
use chaos_recording::apps::{
    AppEvent, ConnectionProblem, LastActivity, ProcessState, Response, Stall,
};

/// Bounds the events of a client that retries without a backoff.
const PROBLEM_INTERVAL: Duration = RESOLUTION;
/// A client that reconnects or authenticates within this time has no problem.
const LASTING_PROBLEM: Duration = Duration::from_secs(2);
/// A member that can reach its coordinator sends a heartbeat within this time.
const GROUP_REQUEST_WITHIN: Duration = Duration::from_secs(10);
/// A connection is in use if it has carried records within this time.
const BUSY_CONNECTION: Duration = RESOLUTION;

const RESPONSES_MAX: usize = 6;

fn response((api, error): (i16, Option<i16>), at: Moment, now: Moment) -> Response {
    Response {
        api: api_name(api),
        error: error.map(|code| ErrorCode(code).name()),
        ago_us: now.micros_from(at),
    }
}

impl Tracker {
    /// Attaches the most informative responses: errors around the start of the stall, then the
    /// latest successes.
    pub(super) fn report_stall(&mut self, now: Moment, stall: Stall) {
        if self.outbox.role != Role::App {
            return;
        }
        let from = now - Duration::from_micros(stall.for_us.unsigned_abs()) - ERRORS_BEFORE_STALL;
        let instances = self
            .instances
            .values()
            .filter(|instance| stall.instance.is_none_or(|index| index == instance.index));
        let mut responses: Vec<_> = instances
            .flat_map(|instance| &instance.responses)
            .map(|(key, at)| (*at, *key))
            .collect();
        responses.retain(|(at, (api, error))| {
            let is_news = error
                .is_none_or(|code| *at >= from && !ErrorCode(code).is_protocol_step(Some(*api)));
            *api != ApiKey::ApiVersions as i16 && is_news
        });
        responses.order_by_key(|(at, (_, error))| (error.is_none(), Reverse(*at)));
        responses.truncate(RESPONSES_MAX);
        responses.sort_unstable();
        let responses = responses
            .into_iter()
            .map(|(at, key)| response(key, at, now))
            .collect();
        let last_failure = self
            .signals
            .attempts
            .last_failure(stall.instance, from, now);
        self.has_stalled = true;
        self.outbox.event(
            now,
            AppEvent::Stall(Box::new(Stall {
                responses,
                last_failure,
                ..stall
            })),
        );
    }

    pub(super) fn report_failure_before_exit(&mut self, now: Moment, instance: u32) {
        let responses = &self.instance(instance).responses;
        let served_at = [ApiKey::Produce, ApiKey::Fetch]
            .iter()
            .filter_map(|api| responses.get(&(*api as i16, None)))
            .max()
            .copied();
        if let Some(last) =
            self.signals
                .attempts
                .last_failure(Some(instance), served_at.unwrap_or_default(), now)
        {
            self.outbox
                .event(now, AppEvent::ExitedAfter { instance, last });
        }
    }

    /// An instance is about to be stopped. What it prints after that says nothing about its stall.
    pub(super) fn note_output(
        &mut self,
        at: Moment,
        instance: u32,
        lines: Vec<Masked>,
        error: Option<(Masked, Moment)>,
    ) {
        let (error, logged_at) = error.unzip();
        self.outbox.event(
            at,
            AppEvent::LastOutput {
                instance,
                lines,
                error,
                error_ago_us: logged_at.map(|logged_at| at.micros_from(logged_at)),
            },
        );
    }

    /// The process of an instance is about to end, or the load is.
    pub(super) fn report_last_activity(&mut self, now: Moment, index: u32) {
        let instance = self.instances.get(&index);
        if let Some(instance) = instance.filter(|instance| instance.is_up())
            && self.outbox.role == Role::App
        {
            let activity = Box::new(self.last_activity(now, instance));
            self.outbox.event(now, AppEvent::LastActivity(activity));
        }
    }

    pub(super) fn last_activity(&self, now: Moment, instance: &Instance) -> LastActivity {
        let index = instance.index;
        let own = instance.responses.iter();
        let own = own.filter(|(_, at)| **at >= instance.started_at);
        let mut waiting = BTreeSet::new();
        for connection in self.connections_of(instance) {
            waiting.extend(connection.calls.iter().map(|call| api_name(call.api)));
        }
        let attempts = &self.signals.attempts;
        let ago_us = |at: Moment| (at >= instance.started_at).then(|| now.micros_from(at));
        LastActivity {
            instance: index,
            responses: own.map(|(key, at)| response(*key, *at, now)).collect(),
            failures: attempts.failures(Some(index), instance.started_at, now),
            waiting: Vec::from_iter(waiting),
            attempted_ago_us: ago_us(attempts.last_possible_attempt(index).min(now)),
            left_ago_us: instance.left_at.and_then(ago_us),
        }
    }

    pub(super) fn report_unanswered(
        &mut self,
        at: Moment,
        instance: u32,
        node: BrokerId,
        Request { api, due, .. }: Request,
        is_late: bool,
    ) {
        self.instance(instance).interrupt(at);
        self.reads.profile.disturbed_at = at;
        if self.state(instance) != ProcessState::Exited {
            self.outbox.event(
                at,
                AppEvent::Unanswered {
                    instance,
                    api: api_name(api),
                    node,
                    for_us: at.micros_from(due),
                    is_late,
                },
            );
        }
    }

    /// Reports the waits that have outlasted the run.
    pub(super) fn report_open_waits(&mut self, now: Moment) {
        let unanswered = |connection: &mut Connection| {
            Some((
                connection.instance?,
                connection.node,
                connection.in_flight.take_unanswered(now)?,
            ))
        };
        for (index, node, request) in
            Vec::from_iter(self.connections.values_mut().filter_map(unanswered))
        {
            self.report_unanswered(now, index, node, request, false);
        }
        for index in Vec::from_iter(self.instances.keys().copied()) {
            self.report_lost_coordinator(now, index);
            self.end_lasting_problem(now, index, |_| true);
        }
    }

    /// A request or a connection has just failed. Repetitions are reported once per
    /// [`PROBLEM_INTERVAL`].
    pub(super) fn report_problem(
        &mut self,
        at: Moment,
        (instance, node): (u32, BrokerId),
        problem: ConnectionProblem,
    ) {
        let reported_at = &mut self.instance(instance).problem_reported_at;
        if at.since(*reported_at) >= PROBLEM_INTERVAL {
            *reported_at = at;
            self.outbox.event(
                at,
                AppEvent::Problem {
                    instance,
                    node,
                    problem,
                    for_us: 0,
                },
            );
        }
    }

    pub(super) fn end_lasting_problem(
        &mut self,
        at: Moment,
        instance: u32,
        is_over: impl Fn(&ConnectionProblem) -> bool,
    ) {
        let ended = self
            .instance(instance)
            .lasting_problem
            .take_if(|(.., problem)| is_over(problem));
        let Some((since, node, problem)) = ended else {
            return;
        };
        let has_lasted = if problem == ConnectionProblem::NewCoordinatorAddress {
            // A client that has stopped altogether shows nothing about its coordinator.
            self.instance(instance)
                .responses
                .get(&(ApiKey::Fetch as i16, None))
                > Some(&(since + GROUP_REQUEST_WITHIN))
        } else {
            at.since(since) >= LASTING_PROBLEM
        };
        if has_lasted {
            self.outbox.event(
                at,
                AppEvent::Problem {
                    instance,
                    node,
                    problem,
                    for_us: at.micros_from(since),
                },
            );
        }
    }

    /// It has connected to a broker. If the brokers have moved, it must still reach its group's
    /// coordinator.
    pub(super) fn follow_addresses(&mut self, at: Moment, index: u32) {
        if let Some((_, _, ConnectionProblem::NewAddress)) = self.instance(index).lasting_problem {
            self.end_lasting_problem(at, index, |_| true);
            let instance = self.instance(index);
            instance.lasting_problem = instance
                .group_coordinator
                .map(|node| (at, node, ConnectionProblem::NewCoordinatorAddress));
        }
    }

    pub(super) fn follow_coordinator(&mut self, index: u32, node: BrokerId, call: &Call) {
        if matches!(call.body, Body::Member(_)) || call.api == ApiKey::Heartbeat as i16 {
            self.instance(index).group_coordinator = Some(node);
            self.end_lasting_problem(call.sent_at, index, |problem| {
                *problem == ConnectionProblem::NewCoordinatorAddress
            });
        }
    }

    /// Finds a connection that carried records until it began to authenticate again, after which
    /// the instance moved none.
    pub(super) fn follow_authentication(
        &mut self,
        index: u32,
        connection: &mut Connection,
        call: &Call,
    ) {
        let at = call.sent_at;
        if matches!(call.body, Body::Produce(_) | Body::Fetch(_)) {
            connection.used_at = at;
            self.end_lasting_problem(at, index, |problem| {
                *problem == ConnectionProblem::Reauthentication
            });
        } else if call.api == ApiKey::SaslHandshake as i16
            && at.since(connection.used_at) <= BUSY_CONNECTION
        {
            self.instance(index).lasting_problem.get_or_insert((
                at,
                connection.node,
                ConnectionProblem::Reauthentication,
            ));
        }
    }
}
