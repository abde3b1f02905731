//! The instances that stopped without a step: by an exit, by falling silent, or in a stall that
//! never ended. Each with its last errors, and whether those were temporary.

use std::time::Duration;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::ApiKey;

use super::lives::ProcessLife;
use super::model::{App, AppHang};
use crate::coverage::joined;
use crate::evidence::Signals;
use chaos_app_tracker::checkers::silent_member::{self, BACKOFF_MAX, Silence};
use chaos_app_tracker::timing::{ERRORS_BEFORE_STALL, REQUEST_TIMEOUT};
use chaos_common::clock::SECOND_US;
use chaos_common::ids::BrokerId;
use chaos_kafka::wire::error::ErrorCode;
use chaos_kafka::wire::names::{api_key, api_name};
use chaos_recording::apps::{ApiError, Exit, Failure, LastActivity, Response};
use chaos_recording::evidence::{Stage, log};
use chaos_recording::files::millis;

const BACKOFF_MAX_US: i64 = BACKOFF_MAX.as_micros() as i64;
const BEFORE_US: i64 = ERRORS_BEFORE_STALL.as_micros() as i64;
/// A client that gives up can still commit and leave its group.
const CLOSING_US: i64 = SECOND_US;

/// A member gets these in an ordinary rebalance, and joins again.
const REBALANCE_ERRORS: [ResponseError; 5] = [
    ResponseError::RebalanceInProgress,
    ResponseError::IllegalGeneration,
    ResponseError::UnknownMemberId,
    ResponseError::FencedMemberEpoch,
    ResponseError::StaleMemberEpoch,
];

/// A client sends these without any work.
const BACKGROUND_APIS: [ApiKey; 6] = [
    ApiKey::Metadata,
    ApiKey::ApiVersions,
    ApiKey::SaslHandshake,
    ApiKey::SaslAuthenticate,
    ApiKey::GetTelemetrySubscriptions,
    ApiKey::PushTelemetry,
];

#[derive(Clone, Debug)]
pub(crate) struct InstanceStop {
    pub(crate) instance: u32,
    pub(crate) at_us: i64,
    pub(crate) kind: StopKind,
    /// The last one on the wire, unless the process had got over it.
    pub(crate) failure: Option<StopFailure>,
    /// The message of its last error, and its time if that is known.
    pub(crate) logged: Option<(Option<i64>, String)>,
    /// The APIs of the requests that it still waited for at the end, if it had done nothing else for
    /// longer than a client's usual timeout, and that time.
    pub(crate) blocked: Option<(Vec<String>, i64)>,
}

#[derive(Clone, Debug)]
pub(crate) enum StopKind {
    Exited(Exit),
    Silent(Silent),
    /// It hangs, and still sends requests.
    Stalled,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Silent {
    pub(crate) for_us: i64,
    /// `None` for an instance that only writes.
    pub(crate) of_member: Option<Silence>,
    /// It lasted until the end of the load. Otherwise a step ended its process.
    pub(crate) is_open: bool,
    /// Another instance went on as a member, so it is a problem apart from any stall.
    pub(crate) is_beside_others: bool,
    /// It has made no attempt to connect either, as far as the proxy can tell.
    pub(crate) has_given_up: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct StopFailure {
    pub(crate) at_us: i64,
    pub(crate) failure: Failure,
    pub(crate) node: Option<BrokerId>,
    /// The first second after the stop in which the cluster served such a request. `None` unless
    /// the error is a temporary one, and the process never tried again.
    pub(crate) served_second: Option<i64>,
}

impl App {
    /// How often this instance exited without a step.
    pub(crate) fn exits_of(&self, instance: u32) -> usize {
        let own = self.stops.iter().filter(|stop| stop.instance == instance);
        own.filter(|stop| stop.exit().is_some()).count()
    }
}

impl InstanceStop {
    pub(crate) fn silent(&self) -> Option<Silent> {
        match self.kind {
            StopKind::Silent(silent) => Some(silent),
            _ => None,
        }
    }

    pub(crate) fn exit(&self) -> Option<&Exit> {
        match &self.kind {
            StopKind::Exited(exit) => Some(exit),
            _ => None,
        }
    }

    /// Whether it is a member that had not returned by the end, while others worked.
    pub(crate) fn is_lost_member(&self) -> bool {
        self.silent()
            .is_some_and(|silent| silent.is_open && silent.is_beside_others)
    }

    /// Whether it has had the time that a correct client needs to return.
    pub(crate) fn is_hang(&self) -> bool {
        let silence = self.silent().and_then(|silent| silent.of_member);
        self.is_lost_member() && silence.is_some_and(Silence::is_hang)
    }
}

/// The stops of an application, in order of its processes. It must already have its hangs and its
/// log. An exit with code 0 is the normal end of a job.
pub(super) fn find(app: &App, signals: &Signals, may_be_job: bool) -> Vec<InstanceStop> {
    let mut stops = Vec::new();
    for life in app.lives.iter() {
        let found = match life.own_exit() {
            Some((_, exit)) if may_be_job && exit.code == Some(0) => None,
            Some((at_us, exit)) => Some((at_us, StopKind::Exited(exit.clone()))),
            None if life.is_paused => None,
            None => running_stop(app, life, may_be_job),
        };
        let Some((at_us, kind)) = found else { continue };
        let mut stop = InstanceStop {
            instance: life.instance,
            at_us,
            kind,
            failure: None,
            logged: None,
            blocked: blocked(life),
        };
        stop.failure = last_failure(&stop, life, app, signals);
        stop.logged = last_logged(&stop, life, app);
        stops.push(stop);
    }
    stops
}

fn blocked(life: &ProcessLife) -> Option<(Vec<String>, i64)> {
    let (_, activity) = life.activity.as_ref()?;
    let idle_us = activity.attempted_ago_us?;
    let is_blocked = !activity.waiting.is_empty() && idle_us > REQUEST_TIMEOUT.as_micros() as i64;
    is_blocked.then(|| (activity.waiting.clone(), idle_us))
}

fn running_stop(app: &App, life: &ProcessLife, may_be_job: bool) -> Option<(i64, StopKind)> {
    let is_own = |stall: &&AppHang| stall.instance.is_none_or(|only| only == life.instance);
    let stall = app
        .stalls()
        .iter()
        .filter(is_own)
        .min_by_key(|stall| stall.start_ms);
    let stall = stall.filter(|_| life.has_lasted());
    let stalled = stall.map(|stall| (stall.start_ms * 1_000, StopKind::Stalled));
    let Some((reported_us, activity)) = &life.activity else {
        return stalled;
    };
    let session = app.group().and_then(|group| group.session_timeout_ms);
    let of_member = Silence::of_member(activity, session.map(Duration::from_millis));
    let silent_us = match of_member {
        Some(silence) => Some(silence.for_us),
        None if silent_member::is_member(activity) => None,
        None => writer_silence_us(activity),
    };
    let silent_us = silent_us.map(|us| us.min(reported_us - life.running_since_us));
    let Some(for_us) = silent_us.filter(|us| *us > BACKOFF_MAX_US) else {
        return stalled;
    };
    let at_us = reported_us - for_us;
    // The fault `reject` allows a process to stop.
    let is_beside_others = of_member.is_some_and(Silence::is_stop)
        && !may_be_job
        && !app.was_rejected
        && has_other_member(app, life.instance, at_us);
    let silent = Silent {
        for_us,
        of_member,
        is_open: life.has_lasted(),
        is_beside_others,
        has_given_up: of_member.is_some_and(|silence| silence.has_left)
            || activity.attempted_ago_us > Some(BACKOFF_MAX_US),
    };
    let has_reads_stalled = app.stalls().iter().any(|stall| stall.symptom.is_of_reads());
    let is_in_stall = stall.is_some() || (of_member.is_some() && has_reads_stalled);
    (is_beside_others || (is_in_stall && silent.is_open))
        .then_some((at_us, StopKind::Silent(silent)))
}

/// The time since a writer's last exchange, unless it waits for one or keeps failing.
fn writer_silence_us(activity: &LastActivity) -> Option<i64> {
    let is_work = |response: &&Response| {
        let mut background = BACKGROUND_APIS.iter();
        background.all(|api| api_name(*api as i16) != response.api)
    };
    let responses = activity.responses.iter().filter(is_work);
    let failures = activity.failures.iter().map(|failure| failure.ago_us);
    let last = responses
        .map(|response| response.ago_us)
        .chain(failures)
        .min();
    last.filter(|_| activity.waiting.is_empty())
}

/// Whether another instance worked as a member well after this time. The cluster could then have
/// served this one too.
fn has_other_member(app: &App, instance: u32, after_us: i64) -> bool {
    let others = app.lives.iter().filter(|life| life.instance != instance);
    let mut activities = others.filter_map(|life| life.activity.as_ref());
    activities.any(|(reported_us, activity)| {
        let mut served = activity.responses.iter();
        served.any(|response| {
            response.error.is_none()
                && silent_member::is_member_api(&response.api)
                && reported_us - response.ago_us > after_us + BACKOFF_MAX_US
        })
    })
}

/// The latest failure around the stop that the process had not got over.
fn last_failure(
    stop: &InstanceStop,
    life: &ProcessLife,
    app: &App,
    signals: &Signals,
) -> Option<StopFailure> {
    let (reported_us, activity) = life.activity.as_ref()?;
    let at_ms = millis(stop.at_us);
    let outages = joined(app.outages_ms.clone(), 0);
    let mut outages = outages.iter();
    let outage = outages.find(|outage| outage.start < at_ms && at_ms <= outage.end);
    let outage_us = outage.map(|outage| outage.start * 1_000);
    let from_us = outage_us.unwrap_or(i64::MAX).min(stop.at_us) - BEFORE_US;
    // What a process without requests did last can be later than its last response.
    let has_ended =
        stop.exit().is_some() || stop.silent().is_some_and(|silent| silent.has_given_up);

    let is_later =
        |response: &Response, at_us: i64| reported_us - response.ago_us > at_us + CLOSING_US;
    let mut found = Vec::new();
    for (ago_us, failure, node) in failures(activity) {
        let at_us = reported_us - ago_us;
        let mut responses = activity.responses.iter();
        let has_gone_on = match &failure {
            Failure::Response { api, .. } => {
                activity.waiting.contains(api)
                    || responses.any(|response| response.api == *api && is_later(response, at_us))
            }
            Failure::Connection { .. } => {
                let has_worked =
                    responses.any(|response| response.error.is_none() && is_later(response, at_us));
                !has_ended || (has_worked && outage_us.is_none())
            }
        };
        if !has_gone_on && (from_us..=stop.at_us + CLOSING_US).contains(&at_us) {
            found.push((at_us, failure, node));
        }
    }
    let (at_us, failure, node) = found.into_iter().max_by_key(|(at_us, ..)| *at_us)?;
    let second = at_us.max(stop.at_us).div_euclid(SECOND_US);
    Some(StopFailure {
        at_us,
        served_second: served_again(&failure, app, second, signals),
        failure,
        node,
    })
}

/// Its errors and lost connections, each with its age and its broker. The tracker counts a
/// heartbeat's notice of a rebalance as no failure, but a program can stop at it.
fn failures(activity: &LastActivity) -> Vec<(i64, Failure, Option<BrokerId>)> {
    let mut all = Vec::new();
    for last in &activity.failures {
        let is_routine = match &last.failure {
            Failure::Response { api, error } => ApiError::try_from(format!("{api} {error}"))
                .is_ok_and(|error| error.is_routine() || error.is_from(ApiKey::LeaveGroup)),
            Failure::Connection { .. } => false,
        };
        if !is_routine {
            all.push((last.ago_us, last.failure.clone(), Some(last.node)));
        }
    }
    let api = api_name(ApiKey::Heartbeat as i16);
    let error = ErrorCode(ResponseError::RebalanceInProgress.code()).name();
    let mut responses = activity.responses.iter();
    let notice =
        responses.find(|response| response.api == api && response.error.as_ref() == Some(&error));
    // A member that has joined again has heeded it.
    let has_joined = |notice: &&Response| {
        let mut responses = activity.responses.iter();
        let join = api_name(ApiKey::JoinGroup as i16);
        activity.waiting.contains(&join)
            || responses.any(|response| response.api == join && response.ago_us < notice.ago_us)
    };
    if let Some(notice) = notice.filter(|notice| !has_joined(notice)) {
        all.push((notice.ago_us, Failure::Response { api, error }, None));
    }
    all
}

/// When the cluster served such a request again, to any client. `None` for an error that no retry
/// gets over.
fn served_again(failure: &Failure, app: &App, second: i64, signals: &Signals) -> Option<i64> {
    let error = match failure {
        Failure::Response { api, error } => ApiError::try_from(format!("{api} {error}")).ok()?,
        Failure::Connection {
            stage: Stage::Login,
        } => return signals.first_served(|api| api == ApiKey::SaslAuthenticate as i16, second),
        Failure::Connection { stage: Stage::Tls } => return None,
        // A broker closes the connection at a request whose version it does not support.
        Failure::Connection { .. } if !app.unsupported.is_empty() => return None,
        Failure::Connection { .. } => {
            let is_work = |api| BACKGROUND_APIS.iter().all(|other| *other as i16 != api);
            return signals.first_served(is_work, second);
        }
    };
    if !error.is_retriable() && !error.is_any(&REBALANCE_ERRORS) {
        return None;
    }
    let failed_api = api_key(&error.api_name)?;
    let is_of_group = |api: i16| {
        silent_member::is_member_api(&api_name(api)) || api == ApiKey::OffsetCommit as i16
    };
    if !is_of_group(failed_api) {
        return signals.first_served(|api| api == failed_api, second);
    }
    // One coordinator serves all requests of a group, and also describes it to chaos.
    let served = signals.first_served(is_of_group, second);
    served.or_else(|| signals.first_group_change(&app.name, second))
}

/// Its last error, unless that was long before the stop, or is a line that it always prints.
fn last_logged(
    stop: &InstanceStop,
    life: &ProcessLife,
    app: &App,
) -> Option<(Option<i64>, String)> {
    if stop.exit().is_some() {
        let line = life.last_error().or(life.output.last())?;
        return Some((Some(millis(stop.at_us)), log::message(line)));
    }
    let from_ms = millis(stop.at_us - BEFORE_US);
    for line in life.output.iter().rev() {
        let Some(kind) = log::warning(line).map(|warning| log::kind(&warning)) else {
            continue;
        };
        let mut logged = app.logged.iter();
        if let Some(lines) = logged.find(|lines| lines.kinds.contains(&kind))
            && lines.is_error
            && lines.end_ms >= from_ms
        {
            // The log has whole seconds, and a client logs a failure after it.
            let at_ms = lines.start_ms.max(from_ms);
            let failed_ms = stop.failure.as_ref().map(|failure| millis(failure.at_us));
            let failed_ms = failed_ms.filter(|ms| (at_ms..at_ms + 1_000).contains(ms));
            let at_ms = (lines.start_ms >= from_ms).then_some(failed_ms.unwrap_or(at_ms));
            return Some((at_ms, log::message(line)));
        }
    }
    let (_, logged_us) = life.logged_error.as_ref()?;
    let is_recent = logged_us.is_none_or(|logged_us| millis(logged_us) >= from_ms);
    let line = life.last_error()?;
    is_recent.then(|| (None, log::message(line)))
}

impl App {
    /// Whether no instance read during this stall, because all that were left had stopped before.
    pub(crate) fn lost_members_explain(&self, stall: &AppHang) -> bool {
        let has_stopped = |life: &ProcessLife| {
            let mut stops = self.stops.iter();
            stops.any(|stop| stop.instance == life.instance && stop.is_hang())
        };
        let mut lasted = self
            .lives
            .iter()
            .filter(|life| life.has_lasted())
            .peekable();
        stall.symptom.is_of_reads() && lasted.peek().is_some() && lasted.all(has_stopped)
    }

    /// The stop of the running instance that this stall is about.
    pub(crate) fn stop_in(&self, stall: &AppHang) -> Option<&InstanceStop> {
        let running = self.stops.iter().filter(|stop| match stop.kind {
            StopKind::Exited(_) => false,
            StopKind::Silent(silent) => silent.is_open && !stop.is_hang(),
            StopKind::Stalled => true,
        });
        running.min_by_key(|stop| (stall.instance != Some(stop.instance), stop.at_us))
    }

    /// `` `billing/1` ``, or `` `billing` `` if it has only one instance.
    pub(crate) fn instance_name(&self, instance: Option<u32>) -> String {
        match instance.filter(|_| self.lives.has_several_instances()) {
            Some(instance) => format!("`{}/{instance}`", self.name),
            None => format!("`{}`", self.name),
        }
    }
}
