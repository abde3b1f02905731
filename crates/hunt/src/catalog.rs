//! The faults to try at the points that runs have shown, each with a rank. A lower rank is tried
//! earlier.
//!
//! Ranks follow how often a cluster causes a fault, and how much time a correct client needs to
//! recover from it. They never depend on the client library.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::fault::{HuntFault, Injection, JOINING};
use super::steps::StepFault;
use chaos_common::ids::{ClientPhase, Precondition};
use chaos_kafka::proxy::errors::{BrokerError, Effect, Origin, Reaction, errors_of};
use chaos_model::{RequestFault, RuleAction};
use chaos_recording::apps::Point;

/// The APIs whose requests change something, so that it matters whether a request or its response
/// is lost.
const WRITING: [&str; 9] = [
    "Produce",
    "OffsetCommit",
    "TxnOffsetCommit",
    "EndTxn",
    "InitProducerId",
    "AddPartitionsToTxn",
    "AddOffsetsToTxn",
    "LeaveGroup",
    "ShareAcknowledge",
];

/// The APIs that a working application sends all the time, best first.
const DATA: [&str; 3] = ["Produce", "Fetch", "ShareFetch"];

pub(super) const HEARTBEATS: [&str; 3] =
    ["Heartbeat", "ConsumerGroupHeartbeat", "ShareGroupHeartbeat"];

/// The APIs on whose responses a consumer's position depends.
const POSITIONING: [&str; 3] = ["Fetch", "OffsetForLeaderEpoch", "OffsetFetch"];

/// Longer than the usual poll timeout, and shorter than any request timeout.
const DELAY_MS: u64 = 2_000;

/// Long enough for the client to reconnect, retry and go on.
const HOLD_MS: u64 = 500;

/// Long enough for a producer to have several batches in flight.
const SILENCE_MS: u64 = 1_000;

/// An election, or a coordinator that loads its state, outlasts several retries.
const ERROR_MS: u64 = 1_000;

/// Longer than two of the usual heartbeat intervals, at which members learn of the next rebalance.
const SETTLED_MS: u64 = 8_000;

/// The default of an application's `grace`.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(120);

/// The rank of the faults at an API that the clean run never used, which is the least tested code
/// of a client.
const RARE_API_RANK: u32 = 1;

/// Resets race with whatever the client is doing, so one is rarely enough.
const WRITE_RESETS: u64 = 16;
const READ_RESETS: u64 = 4;

/// The rank of the first fault of each kind that takes a trial of its own.
pub(super) const STEP_RANK: u32 = 1;

/// What the clean run has shown of the application.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Profile {
    pub(super) points: Vec<Point>,
    /// The longest time between two requests of an API, in seconds.
    pub(super) intervals: BTreeMap<String, u64>,
    /// From its first request to its first record.
    #[serde(default)]
    pub(super) start_seconds: u64,
    /// Why the proxy closed connections.
    #[serde(default)]
    pub(super) protocol_errors: Vec<String>,
    pub(super) is_member: bool,
    pub(super) uses_group: bool,
    pub(super) uses_transactions: bool,
    /// One partition that it reads or writes.
    pub(super) partition: Option<String>,
    /// The topics that it reads and that the hunt feeds.
    pub(super) inputs: Vec<String>,
    /// A flow or a check shows what it does with its records.
    #[serde(default)]
    pub(super) has_flow: bool,
    /// No sample of its files and sockets has shown state outside Kafka.
    #[serde(default)]
    pub(super) seems_stateless: bool,
    /// What the wire cannot show of it.
    pub(super) blind_spots: Vec<String>,
}

pub(super) type Ranked = (u32, HuntFault);

impl Profile {
    fn is_routine(&self, api: &str) -> bool {
        self.points
            .iter()
            .any(|point| point.api == api && point.phase >= ClientPhase::Transaction)
    }

    pub(super) fn interval(&self, api: &str) -> Duration {
        Duration::from_secs(
            self.intervals
                .get(api)
                .copied()
                .filter(|_| self.is_routine(api))
                .unwrap_or(1),
        )
    }

    /// A longer recovery is suspect. It may have to start again. A member notices a rebalance by
    /// its next heartbeat, and proves its progress by its next commit.
    pub(super) fn recovery_limit(&self) -> Duration {
        let of_group = HEARTBEATS
            .map(|api| self.interval(api))
            .into_iter()
            .fold(self.interval("OffsetCommit") * 3 / 2, Duration::max);
        Duration::from_secs(5 + self.start_seconds)
            + if self.uses_group {
                of_group
            } else {
                Duration::ZERO
            }
    }

    /// Roughly the time that a fault adds to a trial.
    pub(super) fn cost(&self, fault: &HuntFault) -> Duration {
        let cost = |request: &RequestFault| {
            let action = match request.action {
                RuleAction::AddInstance => 6,
                RuleAction::Restart | RuleAction::Kill | RuleAction::Evict => 2,
                _ => 0,
            };
            let wait = if request.phase >= Some(ClientPhase::Transaction) {
                self.interval(&request.api) * 3 / 4
            } else {
                Duration::ZERO
            };
            (wait
                + Duration::from_secs(action)
                + request.delay().unwrap_or_default()
                + request.duration())
                * request.times as u32
        };
        let of_steps = match &fault.0[..] {
            [Injection::Steps { steps }] => {
                let timing = steps.timing();
                timing.before + timing.during + timing.after
            }
            [Injection::Poison { .. }] => 20,
            [Injection::Broker { .. }] => 40,
            _ if fault.needs_timeout() => 40,
            _ => 0,
        };
        fault.requests().map(cost).sum::<Duration>() + Duration::from_secs(of_steps)
    }

    /// The request at which the faults that need no particular request are injected.
    pub(super) fn anchor(&self) -> Option<&Point> {
        DATA.into_iter().find_map(|api| self.routine(api))
    }

    /// The first request of an API while the application works.
    pub(super) fn routine(&self, api: &str) -> Option<&Point> {
        let points = self.points.iter().filter(|point| {
            point.api == api && point.nth == 1 && point.phase >= ClientPhase::Transaction
        });
        points.max_by_key(|point| point.phase)
    }

    /// The errors that a broker can return at a point. `seen` are the requests of its API and
    /// phase.
    fn errors_at(&self, point: &Point, seen: &[&Point]) -> Vec<&'static BrokerError> {
        // Offsets are unstable only while a transaction commits them.
        let is_met = |needed: Precondition| {
            seen.iter()
                .filter(|point| point.preconditions.contains(&needed))
                .count() as u64
                >= point.nth
                && (needed != Precondition::StableOffsets
                    || self
                        .points
                        .iter()
                        .any(|point| point.api == "TxnOffsetCommit"))
        };
        errors_of(&point.api)
            .iter()
            .filter(|error| error.precondition.is_none_or(is_met))
            .collect()
    }

    pub(super) fn errors_in_clean_run(&self, point: &Point) -> Vec<&'static BrokerError> {
        self.errors_at(
            point,
            &Vec::from_iter(
                self.points
                    .iter()
                    .filter(|other| other.api == point.api && other.phase == point.phase),
            ),
        )
    }

    /// A flow would count the inputs that a step deletes as missing.
    fn steps(&self, may_scale: bool) -> impl Iterator<Item = StepFault> {
        let input = self.inputs.first().filter(|_| !self.has_flow).cloned();
        let quota = self
            .anchor()
            .filter(|point| point.api != "ShareFetch")
            .map(|_| StepFault::Quota);
        let slow = self
            .anchor()
            .map(|point| StepFault::SlowBroker(point.api.clone()));
        let join = (self.is_member && may_scale).then_some(StepFault::SlowJoin);
        [
            input.clone().map(StepFault::RecreateTopic),
            join,
            Some(StepFault::RepeatedOutage),
            input.map(StepFault::Retention),
            quota,
            slow,
        ]
        .into_iter()
        .flatten()
    }

    pub(super) fn singles(&self, may_scale: bool) -> Vec<Ranked> {
        let mut faults = self.overlaps(may_scale);
        if let Some(anchor) = self.anchor() {
            let events = [
                (0, RuleAction::MoveLeaders, None, true),
                (0, RuleAction::Restart, Some(500), true),
                (
                    0,
                    RuleAction::AddInstance,
                    Some(SETTLED_MS),
                    self.is_member && may_scale,
                ),
                (1, RuleAction::Kill, None, true),
                (2, RuleAction::Evict, None, self.is_member),
                (5, RuleAction::Pause, Some(DELAY_MS), true),
            ];
            let possible = events.into_iter().filter(|(.., is_possible)| *is_possible);
            faults.extend(possible.map(|(rank, action, delay_ms, _)| {
                (rank, HuntFault::of(at(anchor, action, delay_ms)))
            }));
        }
        // What a shutdown breaks shows only after the next start, so those points are tried in
        // pairs with a restart.
        for point in self
            .points
            .iter()
            .filter(|point| point.phase != ClientPhase::Shutdown)
        {
            let is_routine = point.phase >= ClientPhase::Transaction;
            let has_second = self
                .points
                .iter()
                .any(|other| (&other.api, other.phase, other.nth) == (&point.api, point.phase, 2));
            let extra = match point.nth {
                1 if is_routine && !has_second && !WRITING.contains(&point.api.as_str()) => 6,
                1 => 0,
                _ if is_routine => continue,
                _ => 5,
            };
            // Faults at the first start take a trial each, and the routine requests get theirs
            // later anyway.
            let extra = extra
                + if !is_routine && self.is_routine(&point.api) {
                    4
                } else {
                    0
                };
            faults.extend(
                at_point(point, &self.errors_in_clean_run(point))
                    .into_iter()
                    .map(|(rank, request)| (rank + extra, HuntFault::of(request))),
            );
        }
        let roles = [
            self.uses_transactions
                .then(|| "transaction-coordinator-of(app)".to_owned()),
            self.uses_group.then(|| "coordinator-of(app)".to_owned()),
            self.partition
                .as_ref()
                .map(|partition| format!("leader-of({partition})")),
        ];
        let kills = roles
            .into_iter()
            .flatten()
            .map(|kill_broker| HuntFault(vec![Injection::Broker { kill_broker }]));
        faults.extend((STEP_RANK..).step_by(2).zip(kills));
        faults.extend(self.inputs.iter().map(|topic| {
            (
                STEP_RANK,
                HuntFault(vec![Injection::Poison {
                    poison: topic.clone(),
                }]),
            )
        }));
        faults.extend(
            self.steps(may_scale)
                .map(|steps| (STEP_RANK, HuntFault(vec![Injection::Steps { steps }]))),
        );
        faults
    }

    /// The second faults for a request that the application sent while it recovered from `first`.
    /// `None`: single faults cover the point.
    pub(super) fn pairs(&self, first: &RequestFault, point: &Point) -> Option<Pairs> {
        let is_routine = self.is_routine(&point.api);
        let extra = match (first.action, point.phase) {
            _ if point.nth > 1 || first.phase < Some(ClientPhase::Transaction) => return None,
            (RuleAction::Restart, ClientPhase::StartUp) if is_routine => 4,
            (RuleAction::Restart, ClientPhase::StartUp) => 1,
            (RuleAction::Restart, ClientPhase::Shutdown) => 3,
            (RuleAction::AddInstance, ClientPhase::Rebalance)
                if DATA.contains(&point.api.as_str()) =>
            {
                5
            }
            (RuleAction::AddInstance, ClientPhase::Rebalance) => {
                1 + 2 * u32::from(!WRITING.contains(&point.api.as_str()))
            }
            (
                RuleAction::Restart
                | RuleAction::Kill
                | RuleAction::AddInstance
                | RuleAction::Pause,
                _,
            ) => return None,
            (RuleAction::MoveLeaders, ClientPhase::Recovery) if !is_routine => 1,
            (_, ClientPhase::Recovery | ClientPhase::Rebalance) if !is_routine => 4,
            // The retry of a request whose outcome is unknown.
            (RuleAction::LoseResponse | RuleAction::LoseRequest, ClientPhase::Recovery)
                if point.api == first.api =>
            {
                2
            }
            _ => return None,
        };
        let trigger = if first.action.is_outside_proxy() || point.api == first.api {
            first.action.name()
        } else {
            "any"
        };
        let aim = format!("{trigger} {} {}", point.phase.name(), point.api);
        // A producer's next request often has other records, for another broker.
        let is_retry = point.api == "Produce"
            && first.api == point.api
            && point.phase == ClientPhase::Recovery;
        let point = Point {
            phase: if is_retry {
                ClientPhase::Retry
            } else {
                point.phase
            },
            ..point.clone()
        };
        let is_rare = self.points.iter().all(|known| known.api != point.api);
        // A pair needs only the request that its first fault provokes.
        let delay_ms = if first.action == RuleAction::AddInstance {
            Some(1_000)
        } else {
            first.delay_ms
        };
        let first = Injection::Request(RequestFault {
            times: 1,
            for_ms: None,
            delay_ms,
            ..first.clone()
        });
        let pair = |(rank, second)| {
            let rank = if is_rare { RARE_API_RANK } else { rank };
            (
                rank + extra,
                HuntFault(vec![first.clone(), Injection::Request(second)]),
            )
        };
        let mut faults = Vec::from_iter(
            at_point(&point, &self.errors_at(&point, &[&point]))
                .into_iter()
                .map(pair),
        );
        // A client's timeouts can be longer than the grace period.
        faults.retain(|(_, fault)| point.phase != ClientPhase::Shutdown || !fault.needs_timeout());
        Some(Pairs { aim, faults })
    }
}

pub(super) struct Pairs {
    /// Many first faults lead to the same request. Only the first of them gets pairs.
    pub(super) aim: String,
    pub(super) faults: Vec<Ranked>,
}

/// A correct client would wait longer for the response to this request than a trial waits for the
/// client.
pub(super) fn outwaits_trial(point: &Point) -> bool {
    point
        .timeout_ms
        .is_some_and(|ms| Duration::from_millis(ms) >= WAIT_MAX)
}

pub(super) fn at(point: &Point, action: RuleAction, delay_ms: Option<u64>) -> RequestFault {
    RequestFault {
        api: point.api.clone(),
        phase: Some(point.phase),
        nth: point.nth,
        times: 1,
        action,
        error: None,
        delay_ms,
        for_ms: None,
        wait_ms: None,
    }
}

fn at_point(point: &Point, errors: &[&BrokerError]) -> Vec<(u32, RequestFault)> {
    let api = point.api.as_str();
    let is_data = DATA.contains(&api);
    let is_writing = WRITING.contains(&api);
    let is_routine = point.phase >= ClientPhase::Transaction;
    let times = if is_writing {
        WRITE_RESETS
    } else {
        READ_RESETS
    };
    let resets = RequestFault {
        times: if is_data && is_routine { times } else { 1 },
        ..at(point, RuleAction::Reset, None)
    };
    let mut faults = vec![
        (if is_data { 1 } else { 3 }, resets),
        (
            if is_routine { 4 } else { 1 },
            at(point, RuleAction::Delay, Some(DELAY_MS)),
        ),
    ];
    if !outwaits_trial(point) {
        faults.push((
            if is_data { 3 } else { 5 },
            at(point, RuleAction::LoseRequest, None),
        ));
    }
    if is_writing || JOINING.contains(&api) {
        faults.push((2, at(point, RuleAction::LoseResponse, Some(0))));
    }
    // A late InitProducerId fences the producer that has repeated it, whatever the client does.
    if is_writing && !point.preconditions.contains(&Precondition::TransactionalId) {
        faults.push((
            if is_routine { 3 } else { 7 },
            at(point, RuleAction::Hold, Some(HOLD_MS)),
        ));
    }
    if api == "Produce" && is_routine {
        faults.push((1, at(point, RuleAction::LoseRequest, Some(SILENCE_MS))));
    }
    if is_writing && is_routine {
        faults.push((2, at(point, RuleAction::Kill, None)));
    }
    let (injected, real): (Vec<&BrokerError>, Vec<_>) = errors
        .iter()
        .partition(|error| error.origin == Origin::Injected);
    for (rank, error) in (1..).zip(injected) {
        let is_fatal = error.reaction == Reaction::MayStop;
        let rank = if is_fatal { 5 } else { rank };
        // A consumer that gives up its position skips only the records that have arrived meanwhile.
        let delay_ms = (is_fatal && POSITIONING.contains(&api)).then_some(DELAY_MS);
        let with = |action| RequestFault {
            error: Some(error.name.to_owned()),
            ..at(point, action, delay_ms)
        };
        let for_ms =
            (error.outlasts_request() && point.nth == 1 && point.phase != ClientPhase::Retry)
                .then_some(ERROR_MS);
        // The name of one such error says that the records were appended.
        if !error.name.ends_with("AFTER_APPEND") {
            faults.push((
                rank,
                RequestFault {
                    for_ms,
                    ..with(RuleAction::Error)
                },
            ));
        }
        if error.effect == Effect::Unknown {
            faults.push((rank + u32::from(!is_data), with(RuleAction::ErrorAfter)));
        }
    }
    if real.iter().any(|error| error.origin == Origin::LeaderMove) {
        faults.push((2, at(point, RuleAction::MoveLeaders, None)));
    }
    // At its start, only these requests show that it has joined.
    let has_joined =
        point.phase != ClientPhase::StartUp || ["SyncGroup", "OffsetFetch"].contains(&api);
    if has_joined && real.iter().any(|error| error.origin == Origin::Eviction) {
        faults.push((3, at(point, RuleAction::Evict, None)));
    }
    let extra = match api {
        "ApiVersions" => 4,
        _ if errors_of(api).is_empty() && !is_data && !is_writing => 8,
        _ => 0,
    };
    faults
        .into_iter()
        .map(|(rank, fault)| (rank + extra, fault))
        .collect()
}
