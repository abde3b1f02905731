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
//! Any controller may claim leadership at any time, but only an epoch above all known ones replaces the current leader. The machine does no
//! I/O: `tail` has the sockets, and `ledger` the log.

mod answers;
#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;
#[cfg(test)]
pub(super) mod told;

use std::time::Duration;

use super::event::{ImageReason, TailEvent, TailObserver};
use super::fetch::{FetchAsk, SnapshotAsk};
use super::ledger::{Ledger, Skipped};
use super::snapshot::SnapshotReader;
use crate::clock::Moment;
use crate::ids::{BrokerId, LeaderEpoch};

/// The pause before retrying a controller that claims leadership but has sent no valid response since the last attempt.
const PAUSE: Duration = Duration::from_millis(50);
/// The maximum number of times that the pause doubles.
const DOUBLINGS_MAX: u32 = 7;
/// While a record stays uncommitted for this long, the tail checks at this interval whether another controller has become the leader.
const SUSPICIOUS: Duration = Duration::from_secs(1);

/// What to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ask {
    /// Find the active controller.
    Look,
    /// Fetch from the controller at this address.
    Fetch(usize, FetchAsk),
    /// Fetch a snapshot chunk from the controller at this address.
    Snapshot(usize, SnapshotAsk),
    /// Wait until this time.
    Pause(Moment),
}

/// The active controller being followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Leader {
    /// An index into the list of controller addresses.
    address: usize,
    node: BrokerId,
    epoch: i32,
}

#[derive(Debug)]
enum Stage {
    Looking { not_before: Moment },
    Fetching(Leader),
    Loading(Leader, Box<SnapshotReader>),
}

#[derive(Debug)]
pub(super) struct Machine {
    stage: Stage,
    ledger: Ledger,
    /// The highest epoch seen.
    epoch: i32,
    /// Whether to report every record from the start of the log, instead of one initial image.
    tells_history: bool,
    /// The reason for an image that is yet to be reported. While `None`, records are reported individually.
    image_due: Option<ImageReason>,
    /// When the last valid Fetch response arrived.
    answered_at: Option<Moment>,
    /// Since when records have been waiting for a commit.
    uncommitted_since: Option<Moment>,
    /// When the tail last checked for a newer leader.
    looked_around_at: Moment,
    /// The loss of the leader has been reported.
    has_told_loss: bool,
    /// Each controller's status since the leader was lost, by address index.
    heard: Vec<Option<String>>,
    /// How often a leader was lost since the last valid response.
    failures: u32,
}

impl Machine {
    pub(super) fn new(controllers: usize, tells_history: bool, now: Moment) -> Self {
        Self {
            stage: Stage::Looking { not_before: now },
            ledger: Ledger::default(),
            epoch: 0,
            tells_history,
            image_due: Some(ImageReason::First),
            answered_at: None,
            uncommitted_since: None,
            looked_around_at: now,
            has_told_loss: false,
            heard: vec![None; controllers],
            failures: 0,
        }
    }

    pub(super) fn skipped(&self) -> &Skipped {
        self.ledger.skipped()
    }

    /// The next action.
    pub(super) fn next(&self, now: Moment) -> Ask {
        match &self.stage {
            Stage::Looking { not_before } if now < *not_before => Ask::Pause(*not_before),
            Stage::Looking { .. } => Ask::Look,
            Stage::Fetching(leader) => Ask::Fetch(leader.address, self.fetch_ask(leader, now)),
            Stage::Loading(leader, snapshot) => {
                let ask = SnapshotAsk { leader_epoch: leader.epoch, at: snapshot.at(), position: snapshot.position() };
                Ask::Snapshot(leader.address, ask)
            }
        }
    }

    fn fetch_ask(&self, leader: &Leader, now: Moment) -> FetchAsk {
        FetchAsk {
            leader_epoch: leader.epoch,
            from: self.ledger.end(),
            high_watermark: Some(self.ledger.committed_to()).filter(|offset| *offset > 0),
            uncommitted_for: self.uncommitted_since.map(|since| now.since(since)),
        }
    }

    /// Whether the tail still fetches from this address in this epoch.
    pub(super) fn still_fetches(&self, address: usize, epoch: i32) -> bool {
        matches!(self.stage, Stage::Fetching(leader) if (leader.address, leader.epoch) == (address, epoch))
    }

    /// Whether to check for a newer leader alongside the current request. Returning `true` restarts the interval.
    pub(super) fn looks_around(&mut self, now: Moment) -> bool {
        let is_late = |since: Moment| now.since(since) >= SUSPICIOUS;
        let looks = self.uncommitted_since.is_some_and(is_late) && is_late(self.looked_around_at);
        if looks {
            self.looked_around_at = now;
        }
        looks
    }

    /// Handles a claim by the controller at this address that `node` leads in `epoch`. Only an active controller makes this claim.
    pub(super) fn told(&mut self, now: Moment, address: usize, node: BrokerId, epoch: LeaderEpoch, observer: &dyn TailObserver) {
        let is_news = match &self.stage {
            Stage::Looking { .. } => epoch.0 >= self.epoch,
            Stage::Fetching(_) | Stage::Loading(..) => epoch.0 > self.epoch,
        };
        if !is_news {
            let words = format!("node {node} claims leadership in epoch {}, but the latest known epoch is {}", epoch.0, self.epoch);
            return self.heard(now, address, words, observer);
        }
        self.epoch = epoch.0;
        self.stage = Stage::Fetching(Leader { address, node, epoch: epoch.0 });
        self.has_told_loss = false;
        self.looked_around_at = now;
        let detail = format!("node {node} claims leadership in epoch {}", epoch.0);
        observer.event(now, &TailEvent::Followed { controller: Some(node), epoch: Some(epoch), detail: &detail });
    }

    /// Records that the controller at this address is not the leader or does not respond, as described by `status`.
    pub(super) fn heard(&mut self, now: Moment, address: usize, words: String, observer: &dyn TailObserver) {
        let Stage::Looking { .. } = self.stage else { return };
        self.heard[address] = Some(words);
        if let Some(heard) = self.heard.iter().map(Option::as_deref).collect::<Option<Vec<_>>>() {
            let detail = format!("the quorum has no leader: {}", heard.join("; "));
            self.tell_loss(now, &detail, observer);
        }
    }

    /// Handles the loss of the controller being followed.
    pub(super) fn lost(&mut self, now: Moment, why: &str, observer: &dyn TailObserver) {
        // Back off if attempts keep failing without a valid response in between.
        let pause = self.failures.checked_sub(1).map_or(Duration::ZERO, |doublings| PAUSE * (1 << doublings.min(DOUBLINGS_MAX)));
        self.failures = self.failures.saturating_add(1);
        self.stage = Stage::Looking { not_before: now + pause };
        self.heard.fill(None);
        self.tell_loss(now, why, observer);
    }

    fn tell_loss(&mut self, now: Moment, why: &str, observer: &dyn TailObserver) {
        if !std::mem::replace(&mut self.has_told_loss, true) {
            observer.event(now, &TailEvent::Followed { controller: None, epoch: None, detail: why });
        }
    }
}
