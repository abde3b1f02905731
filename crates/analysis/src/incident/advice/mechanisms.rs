//! The proofs that a client's own settings harmed an application. Only these constructors make a
//! [`ClientCause`], each from the events that show its mechanism.

use std::ops::Range;

use super::libraries::Library;
use super::{Case, Proven};
use crate::apps::model::App;
use crate::apps::stops::{InstanceStop, StopKind};
use crate::explanation::model::Mechanism;
use crate::incident::damage::model::DamageCause;
use crate::incident::model::Incident;
use crate::incident::outage::ClientOutage;
use crate::settings::MIN_SESSION_TIMEOUT;
use chaos_causes::Cause;
use chaos_causes::Why;
use chaos_common::clock::SECOND_US;
use chaos_common::digits::moment_ms;
use chaos_common::ids::GroupProtocol;
use chaos_kafka::wire::error::ErrorCode;
use chaos_kafka::wire::names::error_named;
use chaos_recording::apps::{ClientWork, SkipReason};

/// The causes of an outage that a producer outlasts by retrying. Failing connections are not among
/// them: a batch that is too large can be their cause.
const TEMPORARY_CAUSES: [Cause; 11] = [
    Cause::SessionTimeout,
    Cause::ControllerElection,
    Cause::NoQuorum,
    Cause::NoLiveReplica,
    Cause::NotEnoughReplicas,
    Cause::FollowerLag,
    Cause::StaleBroker,
    Cause::LeaderNotReady,
    Cause::StaleClientMetadata,
    Cause::SlowBroker,
    Cause::ProtocolFault,
];

/// A failover with the brokers' defaults can take a third of this, whatever one run has seen.
const RETRY_MS_MIN: i64 = 30_000;
/// Logs and reported failures are counted by the second, and follow the failure.
const LOG_DELAY_MS: i64 = 2_000;

/// The refresh interval that the fix sets. It cannot help a client that already refreshes this often.
const REFRESH_MS: i64 = 5_000;
/// A member can need this long after its refresh to begin a rebalance.
const DISCOVERY_MS: i64 = 3_000;
/// It holds three heartbeats at their usual interval.
const SESSION_MS: i64 = 10_000;
const REQUEST_TIMEOUT_MS_MIN: i64 = 5_000;

#[derive(Clone, Debug)]
pub(crate) struct ClientCause {
    mechanism: Mechanism,
    /// The time to advise, in whole seconds. 0 for a setting that is no time.
    advised_ms: i64,
    /// The present value, where the wire shows it.
    present: Option<String>,
}

impl ClientCause {
    fn new(mechanism: Mechanism, advised_ms: i64) -> Self {
        Self {
            mechanism,
            advised_ms,
            present: None,
        }
    }

    pub(super) fn mechanism(&self) -> Mechanism {
        self.mechanism
    }

    pub(super) fn advised_ms(&self) -> i64 {
        self.advised_ms
    }

    pub(super) fn present(&self) -> Option<String> {
        self.present.clone()
    }

    /// The mechanism behind a proven outage or damage, if the application's requests show one.
    pub(super) fn behind(proven: Proven, case: &Case<'_>, app: &App) -> Option<Self> {
        match proven {
            Proven::Damage(DamageCause::AcksBeforeReplication) => Self::from_acks(app),
            Proven::Damage(
                DamageCause::RetryWithoutIdempotence | DamageCause::RequestsInFlight,
            ) => Some(Self::new(Mechanism::Idempotence, 0)),
            Proven::Damage(DamageCause::OffsetReset) => Self::from_skips(app),
            Proven::Damage(DamageCause::CommittedBeforeAcknowledgement) => {
                Some(Self::new(Mechanism::CommitOrder, 0))
            }
            Proven::Pause(Cause::StaleClientMetadata) => Self::from_late_partition(case, app),
            Proven::Pause(Cause::MemberSessionTimeout) => Self::from_session(case, app),
            Proven::RequestTimeout | Proven::Outage(Why::TimedOut | Why::RefreshedOnTimeout) => {
                Self::from_request_timeout(case)
            }
            Proven::Outage(Why::OneBootstrapAddress) => {
                Some(Self::new(Mechanism::BootstrapServers, 0))
            }
            _ => None,
        }
    }

    /// A producer gave up on records although the errors were temporary. `shortfall` can be 0.
    pub(crate) fn from_dropped_records(
        app: &App,
        incidents: &[Incident],
        shortfall: u64,
    ) -> Option<Self> {
        let periods_ms = failovers(app, incidents)?;
        let is_proven = app.given_up_records() > 0
            || has_reported_failures(app, &periods_ms)
            || has_logged_about(shortfall, app, &periods_ms);
        is_proven.then(|| Self::new(Mechanism::Retries, retry_ms(app.longest_outage_ms)))
    }

    /// The same, if that accounts for the outputs that a flow lacks. A process that ends loses
    /// outputs however long it would have retried.
    pub(crate) fn from_missing_outputs(
        app: &App,
        incidents: &[Incident],
        missing: u64,
    ) -> Option<Self> {
        let periods_ms = failovers(app, incidents).filter(|_| app.exits.is_empty())?;
        (is_about(app.given_up_records(), missing) || has_logged_about(missing, app, &periods_ms))
            .then(|| Self::new(Mechanism::Retries, retry_ms(app.longest_outage_ms)))
    }

    /// An instance stopped after an error, and did not try again. With the second in which the
    /// cluster served such a request again.
    pub(crate) fn from_stop(stop: &InstanceStop) -> Option<(i64, Self)> {
        // A library that goes on sending requests may never have passed the error to the program.
        if matches!(stop.kind, StopKind::Stalled) && stop.logged.is_none() {
            return None;
        }
        let second = stop.failure.as_ref()?.served_second?;
        Some((second, Self::new(Mechanism::ErrorHandling, 0)))
    }

    fn from_acks(app: &App) -> Option<Self> {
        app.acks.contains(&1).then(|| Self {
            present: Some("1".to_owned()),
            ..Self::new(Mechanism::Acks, 0)
        })
    }

    /// It had no valid offset, asked for the latest one, and fetched from there.
    fn from_skips(app: &App) -> Option<Self> {
        let mut skips = app.skips.iter().map(|skip| &skip.what);
        skips
            .any(|skip| skip.reason == SkipReason::Jump && skip.is_reset && skip.is_to_end)
            .then(|| Self::new(Mechanism::OffsetReset, 0))
    }

    /// No Metadata response showed it the partition, or only a late one did.
    /// A library that needs a watch for that sent too few requests to have one.
    fn from_late_partition(case: &Case<'_>, app: &App) -> Option<Self> {
        let partition = case.partition.as_ref()?;
        let mut responses = app.partition_counts.iter().filter(|seen| {
            let (topic, count) = &seen.what;
            *topic == partition.topic && i64::from(*count) > i64::from(partition.partition.0)
        });
        let late_ms = case.during_us.start / 1_000 + REFRESH_MS + DISCOVERY_MS;
        let has_waited_for_refresh = if case.has_resumed {
            responses.any(|seen| (late_ms..=case.during_us.end / 1_000).contains(&seen.at_ms))
        } else if Library::of_app(app, Some(ClientWork::Reads))
            .is_some_and(|library| library.only_watch_finds_partitions)
        {
            let refreshing = app.seconds.iter().filter(|second| {
                second.counts.metadata_requests > 0
                    && case.during_us.contains(&(second.second * SECOND_US))
            });
            refreshing.count() as i64 * (REFRESH_MS + DISCOVERY_MS) < case.cause_ms
        } else {
            app.has_history && responses.next().is_none()
        };
        (has_waited_for_refresh
            && case.protocol() == Some(GroupProtocol::Classic)
            && case.cause_ms > REFRESH_MS + DISCOVERY_MS)
            .then(|| Self::new(Mechanism::MetadataRefresh, REFRESH_MS))
    }

    /// The coordinator waited for the session that a killed member had asked for in JoinGroup.
    fn from_session(case: &Case<'_>, app: &App) -> Option<Self> {
        let present_ms = app.group()?.session_timeout_ms?.cast_signed();
        let minimum_ms = case.analysis.settings.of_brokers(MIN_SESSION_TIMEOUT);
        let advised_ms = rounded_up(SESSION_MS.max(minimum_ms.unwrap_or(0)), 1_000);
        (case.protocol()? == GroupProtocol::Classic
            && case.has_lost_member()
            && present_ms > advised_ms)
            .then(|| Self {
                present: Some(moment_ms(present_ms)),
                ..Self::new(Mechanism::SessionTimeout, advised_ms)
            })
    }

    /// A write had no response until the client closed its connection, and the retry succeeded.
    fn from_request_timeout(case: &Case<'_>) -> Option<Self> {
        let usual_ms = case.analysis.basis(case.client).threshold_us / 1_000;
        let advised_ms = rounded_up(REQUEST_TIMEOUT_MS_MIN.max(4 * usual_ms), 1_000);
        let apps = &case.analysis.apps;
        let waited_ms = apps.longest_unanswered_write_us(case.client, &case.during_us)? / 1_000;
        // The gain must be worth the retries of slow requests.
        (case.has_resumed && waited_ms > 3 * advised_ms)
            .then(|| Self::new(Mechanism::RequestTimeout, advised_ms))
    }
}

/// Whether an outage has ended, and a producer could have outlasted it by retrying.
pub(crate) fn is_failover(outage: &ClientOutage) -> bool {
    let mut causes = outage.breakdown.iter().map(|part| part.cause);
    !outage.is_open() && causes.any(|cause| TEMPORARY_CAUSES.contains(&cause))
}

/// The times of an application's failovers, in milliseconds. `None` if more retries cannot help it.
/// A transaction's timeout limits them anyway.
fn failovers(app: &App, incidents: &[Incident]) -> Option<Vec<Range<i64>>> {
    let is_retriable = |error: &str| error_named(error).is_some_and(ErrorCode::is_retriable);
    let mut rejections = app.rejected_records.iter();
    let outages = incidents
        .iter()
        .filter_map(|incident| incident.outage_of(&app.name));
    if !rejections.all(|rejected| is_retriable(&rejected.error))
        || outages.clone().any(ClientOutage::is_open)
        || !app.transactional_ids.is_empty()
    {
        return None;
    }
    let failovers = outages.filter(|outage| is_failover(outage));
    Some(Vec::from_iter(failovers.map(|outage| {
        outage.stall_us.start / 1_000..outage.stall_us.end / 1_000
    })))
}

/// How long a producer should retry: three times the outage that was seen.
pub(super) fn retry_ms(outage_ms: i64) -> i64 {
    rounded_up(3 * outage_ms, 10_000).max(RETRY_MS_MIN)
}

fn rounded_up(ms: i64, step_ms: i64) -> i64 {
    (ms + step_ms - 1) / step_ms * step_ms
}

fn overlaps(during_ms: &Range<i64>, periods_ms: &[Range<i64>]) -> bool {
    periods_ms
        .iter()
        .any(|period| period.start < during_ms.end && during_ms.start < period.end + LOG_DELAY_MS)
}

fn has_reported_failures(app: &App, periods_ms: &[Range<i64>]) -> bool {
    app.seconds.iter().any(|second| {
        let during_ms = second.second * 1_000..(second.second + 1) * 1_000;
        second.counts.reported_failed > 0 && overlaps(&during_ms, periods_ms)
    })
}

/// Whether its errors, or its lines of one kind, are about this many. A sender that
/// blocks misses as many records, and drops none.
fn has_logged_about(records: u64, app: &App, periods_ms: &[Range<i64>]) -> bool {
    let logged = app
        .logged
        .iter()
        .filter(|lines| overlaps(&(lines.start_ms..lines.end_ms), periods_ms));
    let errors = logged.clone().filter(|lines| lines.is_error);
    let error_count: u64 = errors.map(|lines| lines.count).sum();
    let mut counts = logged.map(|lines| lines.count).chain([error_count]);
    counts.any(|count| is_about(count, records))
}

pub(crate) fn is_about(count: u64, records: u64) -> bool {
    records > 0 && 4 * count.abs_diff(records) <= records
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apps::model::RejectedRecords;
    use crate::explanation::model::{CauseSegment, LogLines};

    /// `billing` stalled from 8 to 20 s.
    fn outage(cause: Cause) -> [Incident; 1] {
        let seen = ClientOutage {
            client: "billing".to_owned(),
            stall_us: 8 * SECOND_US..20 * SECOND_US,
            breakdown: vec![CauseSegment {
                cause,
                layer: None,
                node: None,
                start_ms: 8_000,
                duration_ms: 12_000,
            }],
            ..ClientOutage::default()
        };
        [Incident {
            outages: vec![seen],
            ..Incident::default()
        }]
    }

    fn logging(count: u64, start_ms: i64) -> App {
        App {
            name: "billing".to_owned(),
            longest_outage_ms: 12_000,
            logged: vec![LogLines {
                count,
                start_ms,
                end_ms: start_ms + 5_000,
                message: "could not publish".to_owned(),
                is_error: true,
                kinds: Vec::new(),
            }],
            ..App::default()
        }
    }

    fn advised_ms(app: &App, cause: Cause) -> Option<i64> {
        Some(ClientCause::from_dropped_records(app, &outage(cause), 240)?.advised_ms)
    }

    #[test]
    fn a_shortfall_needs_about_as_many_errors_during_a_failover() {
        let failover = Cause::SessionTimeout;
        assert_eq!(advised_ms(&logging(230, 9_000), failover), Some(40_000));
        assert_eq!(advised_ms(&logging(12, 9_000), failover), None);
        assert_eq!(advised_ms(&logging(900, 9_000), failover), None);
        assert_eq!(advised_ms(&logging(230, 30_000), failover), None);
        assert_eq!(advised_ms(&logging(230, 9_000), Cause::MemberDown), None);
    }

    #[test]
    fn missing_outputs_must_be_about_those_that_it_dropped() {
        let is_explained = |missing| {
            let incidents = outage(Cause::SessionTimeout);
            ClientCause::from_missing_outputs(&logging(230, 9_000), &incidents, missing).is_some()
        };
        assert_eq!([240, 1_000].map(is_explained), [true, false]);
    }

    #[test]
    fn only_a_retriable_error_is_helped_by_retries() {
        let rejected = |error: &str| App {
            rejected_records: vec![RejectedRecords {
                error: error.to_owned(),
                records: 3,
                message: String::new(),
                first_ms: 9_000,
            }],
            ..logging(230, 9_000)
        };
        let advised_ms = |error| advised_ms(&rejected(error), Cause::SessionTimeout);
        assert_eq!(advised_ms("NOT_LEADER_OR_FOLLOWER"), Some(40_000));
        assert_eq!(advised_ms("MESSAGE_TOO_LARGE"), None);
    }
}
