//! The faults in which one API or one broker keeps failing while the application rebalances,
//! commits, stops or starts.

use super::catalog::{HEARTBEATS, Profile, Ranked, at};
use super::fault::{HuntFault, Injection};
use super::list::VARIANT_RANKS;
use chaos_common::ids::ClientPhase;
use chaos_kafka::proxy::errors::Origin;
use chaos_model::{ANY_API, RequestFault, RuleAction, STOP_GRACE};

/// Longer than the usual commit interval, so that a commit or a checkpoint can pass the writes that
/// are pending.
const BEFORE_KILL_MS: u64 = 6_000;
const BEFORE_STOP_MS: u64 = 1_000;

/// The client is still retrying then.
const BEFORE_ACTION_MS: u64 = 100;

/// An outage goes on for this long after a stop or a kill, and for as long after the grace period
/// that it outlasts.
const AFTER_ACTION_MS: u64 = 3_000;

/// A second instance starts, and the first learns of it by a heartbeat. Each has committed by then.
const REBALANCE_MS: u64 = 6_000;

/// A client that gives up its records does so after this many request timeouts. Java's defaults
/// allow four.
const TIMEOUTS_MAX: u64 = 3;

/// The APIs by which an application records its progress, best first.
const COMMITS: [&str; 4] = [
    "TxnOffsetCommit",
    "OffsetCommit",
    "EndTxn",
    "ShareAcknowledge",
];

fn overlap(outage: &RequestFault, action: RuleAction, wait_ms: u64, for_ms: u64) -> HuntFault {
    // No single API is certain to be sent in an outage.
    let api = ANY_API.to_owned();
    let phase = Some(ClientPhase::Recovery);
    let action = RequestFault {
        api,
        phase,
        action,
        error: None,
        wait_ms: Some(wait_ms),
        ..outage.clone()
    };
    HuntFault(
        [
            RequestFault {
                for_ms: Some(for_ms),
                ..outage.clone()
            },
            action,
        ]
        .map(Injection::Request)
        .into(),
    )
}

impl Profile {
    /// The likeliest retriable error of an API that it sends all the time.
    fn failing_api(&self, api: &str) -> Option<RequestFault> {
        let point = self.routine(api)?;
        let error = self
            .errors_in_clean_run(point)
            .into_iter()
            .find(|error| error.origin == Origin::Injected && error.outlasts_request())?;
        Some(RequestFault {
            error: Some(error.name.to_owned()),
            ..at(point, RuleAction::Error, None)
        })
    }

    pub(super) fn overlaps(&self, may_scale: bool) -> Vec<Ranked> {
        let mut all = Vec::new();
        let writes = self.failing_api("Produce");
        if let Some(outage) = &writes {
            // Only a client whose timeouts fit into the grace period has promised to stop without
            // the brokers.
            let grace_ms = STOP_GRACE.as_millis() as u64;
            let timeout_ms = self.routine("Produce").and_then(|point| point.timeout_ms);
            let outlasted_ms = if timeout_ms.is_some_and(|ms| TIMEOUTS_MAX * ms <= grace_ms) {
                grace_ms
            } else {
                0
            };
            // Only a flow shows what a kill loses.
            if self.has_flow {
                all.push((
                    0,
                    overlap(
                        outage,
                        RuleAction::Kill,
                        BEFORE_KILL_MS,
                        BEFORE_KILL_MS + AFTER_ACTION_MS,
                    ),
                ));
            }
            all.push((
                1,
                overlap(
                    outage,
                    RuleAction::Restart,
                    BEFORE_STOP_MS,
                    BEFORE_STOP_MS + outlasted_ms + AFTER_ACTION_MS,
                ),
            ));
        }
        let to_coordinator = COMMITS.into_iter().find_map(|api| self.routine(api));
        let outages = [
            (1, COMMITS.into_iter().find_map(|api| self.failing_api(api))),
            (
                2,
                self.anchor()
                    .map(|point| at(point, RuleAction::Reset, None)),
            ),
            (2, self.failing_api("Fetch")),
            // These resemble the first three.
            (
                VARIANT_RANKS + 2,
                to_coordinator.map(|point| at(point, RuleAction::Reset, None)),
            ),
            (
                VARIANT_RANKS + 2,
                HEARTBEATS.into_iter().find_map(|api| self.failing_api(api)),
            ),
            (VARIANT_RANKS + 2, writes.clone()),
        ];
        for (rank, outage) in outages
            .into_iter()
            .filter_map(|(rank, outage)| Some((rank, outage?)))
        {
            if Some(&outage) != writes.as_ref() {
                all.push((
                    rank,
                    overlap(
                        &outage,
                        RuleAction::Restart,
                        BEFORE_ACTION_MS,
                        AFTER_ACTION_MS,
                    ),
                ));
            }
            if self.is_member && may_scale {
                all.push((
                    rank,
                    overlap(
                        &outage,
                        RuleAction::AddInstance,
                        BEFORE_ACTION_MS,
                        REBALANCE_MS,
                    ),
                ));
            }
        }
        all
    }
}
