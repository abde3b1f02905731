//! The tail's state machine, which decides on the next request from the responses so far.
//!
//! ```text
//!   looking --- a controller leads ---> fetching --- the log's beginning is gone ---> loading
//!      ^                                 |   ^                                          |
//!      |<--- an error, silence, ---------+   +------- the snapshot is complete ---------+
//!      |     a closed connection                                                        |
//!      +<-------------------------------------------------------------------------------+
//! ```
//!
//! Any controller may claim leadership at any time, but only an epoch above all known ones replaces
//! the current leader. The machine does no I/O: `tail` has the sockets, and `ledger` the log.

#[cfg(test)]
mod model;
#[cfg(test)]
pub(super) mod recorder;
mod responses;
#[cfg(test)]
mod tests;

use std::time::Duration;

use super::event::{ImageReason, TailEvent, TailObserver};
use super::fetch::{FetchParams, SnapshotParams};
use super::local_log::{LocalLog, Skipped};
use super::snapshot::SnapshotReader;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, LeaderEpoch};

/// The pause before retrying a controller that claims leadership but has sent no valid response
/// since the last attempt.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
const DOUBLINGS_MAX: u32 = 7;
/// While a record stays uncommitted for this long, the tail checks at this interval whether another
/// controller has become the leader.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TailAction {
    FindLeader,
    /// Fetch from the controller at this address.
    Fetch(usize, FetchParams),
    Snapshot(usize, SnapshotParams),
    Pause(Moment),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ActiveController {
    address: usize,
    node: BrokerId,
    epoch: i32,
}

#[derive(Debug)]
enum TailState {
    Searching { not_before: Moment },
    Fetching(ActiveController),
    Loading(ActiveController, Box<SnapshotReader>),
}

#[derive(Debug)]
pub(super) struct TailMachine {
    state: TailState,
    log: LocalLog,
    epoch: i32,
    /// Whether to report every record from the start of the log, instead of one initial image.
    emits_history: bool,
    /// The reason for an image that is yet to be reported. While `None`, records are reported
    /// individually.
    image_due: Option<ImageReason>,
    last_response_at: Option<Moment>,
    uncommitted_since: Option<Moment>,
    leader_checked_at: Moment,
    is_loss_reported: bool,
    /// Each controller's status since the leader was lost, by address index.
    statuses: Vec<Option<String>>,
    /// How often a leader was lost since the last valid response.
    failures: u32,
}

impl TailMachine {
    pub(super) fn new(controllers: usize, emits_history: bool, now: Moment) -> Self {
        Self {
            state: TailState::Searching { not_before: now },
            log: LocalLog::default(),
            epoch: 0,
            emits_history,
            image_due: Some(ImageReason::First),
            last_response_at: None,
            uncommitted_since: None,
            leader_checked_at: now,
            is_loss_reported: false,
            statuses: vec![None; controllers],
            failures: 0,
        }
    }

    pub(super) fn skipped(&self) -> &Skipped {
        self.log.skipped()
    }

    pub(super) fn next(&self, now: Moment) -> TailAction {
        match &self.state {
            TailState::Searching { not_before } if now < *not_before => {
                TailAction::Pause(*not_before)
            }
            TailState::Searching { .. } => TailAction::FindLeader,
            TailState::Fetching(leader) => {
                TailAction::Fetch(leader.address, self.fetch_params(leader, now))
            }
            TailState::Loading(leader, snapshot) => {
                let params = SnapshotParams {
                    leader_epoch: leader.epoch,
                    at: snapshot.at,
                    position: snapshot.position,
                };
                TailAction::Snapshot(leader.address, params)
            }
        }
    }

    fn fetch_params(&self, leader: &ActiveController, now: Moment) -> FetchParams {
        FetchParams {
            leader_epoch: leader.epoch,
            from: self.log.end(),
            high_watermark: Some(self.log.committed_to()).filter(|offset| *offset > 0),
            uncommitted_for: self.uncommitted_since.map(|since| now.since(since)),
        }
    }

    /// Whether the tail still fetches from this address in this epoch.
    pub(super) fn still_fetches(&self, address: usize, epoch: i32) -> bool {
        matches!(
            self.state,
            TailState::Fetching(leader) if (leader.address, leader.epoch) == (address, epoch)
        )
    }

    /// Whether to check for a newer leader alongside the current request. Returning `true` restarts
    /// the interval.
    pub(super) fn take_leader_check(&mut self, now: Moment) -> bool {
        let is_late = |since: Moment| now.since(since) >= LEADER_CHECK_INTERVAL;
        let is_due = self.uncommitted_since.is_some_and(is_late) && is_late(self.leader_checked_at);
        if is_due {
            self.leader_checked_at = now;
        }
        is_due
    }

    /// Handles a claim by the controller at this address that `node` leads in `epoch`. Only an
    /// active controller makes this claim.
    pub(super) fn on_leader_claim(
        &mut self,
        now: Moment,
        address: usize,
        node: BrokerId,
        epoch: LeaderEpoch,
        observer: &dyn TailObserver,
    ) {
        let is_accepted = match &self.state {
            TailState::Searching { .. } => epoch.0 >= self.epoch,
            TailState::Fetching(_) | TailState::Loading(..) => epoch.0 > self.epoch,
        };
        if !is_accepted {
            let status = format!(
                "node {node} claims leadership in epoch {}, but the latest known epoch is {}",
                epoch.0, self.epoch
            );
            return self.on_not_leader(now, address, status, observer);
        }
        self.epoch = epoch.0;
        self.state = TailState::Fetching(ActiveController {
            address,
            node,
            epoch: epoch.0,
        });
        self.is_loss_reported = false;
        self.leader_checked_at = now;
        let detail = format!("node {node} claims leadership in epoch {}", epoch.0);
        observer.event(
            now,
            &TailEvent::Followed {
                controller: Some(node),
                epoch: Some(epoch),
                detail: &detail,
            },
        );
    }

    /// Records that the controller at this address is not the leader or does not respond, as
    /// described by `status`.
    pub(super) fn on_not_leader(
        &mut self,
        now: Moment,
        address: usize,
        status: String,
        observer: &dyn TailObserver,
    ) {
        let TailState::Searching { .. } = self.state else {
            return;
        };
        self.statuses[address] = Some(status);
        if let Some(statuses) = self
            .statuses
            .iter()
            .map(Option::as_deref)
            .collect::<Option<Vec<_>>>()
        {
            let detail = format!("the quorum has no leader: {}", statuses.join("; "));
            self.report_loss(now, &detail, observer);
        }
    }

    pub(super) fn on_leader_lost(&mut self, now: Moment, why: &str, observer: &dyn TailObserver) {
        // Back off if attempts keep failing without a valid response in between.
        let pause = self
            .failures
            .checked_sub(1)
            .map_or(Duration::ZERO, |doublings| {
                RETRY_BACKOFF * (1 << doublings.min(DOUBLINGS_MAX))
            });
        self.failures = self.failures.saturating_add(1);
        self.state = TailState::Searching {
            not_before: now + pause,
        };
        self.statuses.fill(None);
        self.report_loss(now, why, observer);
    }

    fn report_loss(&mut self, now: Moment, why: &str, observer: &dyn TailObserver) {
        if !std::mem::replace(&mut self.is_loss_reported, true) {
            observer.event(
                now,
                &TailEvent::Followed {
                    controller: None,
                    epoch: None,
                    detail: why,
                },
            );
        }
    }
}
