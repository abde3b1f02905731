//! The outage of one client in one incident, whether it is a producer group, a consumer group or
//! an application.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::count::Count;
use crate::explanation::model::{Advice, CauseSegment, Change, Parts, Subject, WaitState};
use crate::groups::model::GroupTotals;
use chaos_causes::Cause;
use chaos_common::digits::grouped;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientKind {
    #[default]
    Producers,
    /// Producers that only write the input of an application.
    Feeder,
    Application,
    /// A built-in one. Its pairs are its partitions, and its outages its pauses.
    ConsumerGroup,
    /// The group of an application, whose own outage includes these pauses.
    ApplicationGroup,
}

#[derive(Clone, Debug, Default)]
pub struct ClientOutage {
    /// Empty if no client was affected.
    pub(crate) client: String,
    pub kind: ClientKind,
    /// The cause with the largest part of the longest outage. The next four fields say where it
    /// was.
    pub cause: Cause,
    pub layer: Option<String>,
    pub node: Option<i32>,
    /// The recorded group: the reads of an application have their own.
    pub group: Option<String>,
    pub partition: Option<String>,
    pub stalled_pairs: u64,
    pub total_pairs: u64,
    pub never_recovered: u64,
    /// Of an outage that spans several incidents, only this incident's share counts.
    pub longest_outage_ms: i64,
    /// Single batches were stuck while later ones were acknowledged, so `recovery.csv` has no
    /// outage for it.
    pub is_partial: bool,
    /// An application hung, although none of its partitions has an outage.
    pub is_hang: bool,
    pub overlap: Option<Overlap>,
    /// `None` unless one of its outages spans several incidents.
    pub(crate) whole_outages: Option<WholeOutages>,
    /// The longest outage, and those that follow each other around it.
    pub(crate) stall_us: Range<i64>,
    /// Consecutive parts of the longest outage.
    pub breakdown: Vec<CauseSegment>,
    pub explanation: String,
    pub(crate) parts: Parts,
    pub advice: Vec<Advice>,
    /// What changed for the client, and in the cluster. The closest match with the stall comes
    /// first.
    pub changes: Vec<Change>,
    /// They cover the longest outage, once for each instance.
    pub(crate) wait_states: Vec<WaitState>,
    /// `None` unless it is a consumer group.
    pub(crate) group_totals: Option<GroupTotals>,
}

impl ClientOutage {
    /// Before any stall is measured.
    pub(super) fn without_stall() -> Self {
        Self {
            explanation: "No producer stalled for longer than the outage threshold.".to_owned(),
            ..Self::default()
        }
    }

    pub fn is_of_app(&self) -> bool {
        self.kind == ClientKind::Application
    }

    pub fn is_of_group(&self) -> bool {
        matches!(
            self.kind,
            ClientKind::ConsumerGroup | ClientKind::ApplicationGroup
        )
    }

    /// Whether the stall lasted until the end of the run.
    pub fn is_open(&self) -> bool {
        self.never_recovered > 0 || self.is_hang
    }

    /// The length of the longest outage. It is a lower bound if a stall never ended.
    pub fn outage_ms(&self) -> Count {
        Count {
            at_least: self.longest_outage_ms.unsigned_abs(),
            is_exact: !self.is_open(),
        }
    }

    /// The same with its shares in other incidents, for an application.
    pub(crate) fn length_ms(&self) -> i64 {
        match &self.overlap {
            Some(overlap) if self.is_of_app() => overlap.outage_ms,
            _ => self.longest_outage_ms,
        }
    }

    pub(crate) fn skipped(&self) -> Option<u64> {
        self.group_totals.as_ref()?.skipped
    }

    /// `2/4`. The wire does not show the records that an application would have sent, so its count
    /// is a lower bound: `2+/4`.
    pub fn stalled_text(&self) -> String {
        if self.is_hang {
            return "-".to_owned();
        }
        let more = if self.is_of_app() && self.stalled_pairs < self.total_pairs {
            "+"
        } else {
            ""
        };
        let [stalled, total] = [self.stalled_pairs, self.total_pairs].map(grouped);
        format!("{stalled}{more}/{total}")
    }

    /// Adds an observation to the explanation.
    pub(super) fn remark(&mut self, text: String) {
        self.remark_on(Subject::Other, text);
    }

    pub(super) fn remark_on(&mut self, subject: Subject, text: String) {
        self.explanation += &self.parts.remark(subject, text);
    }

    /// The breakdown summed by cause, in order of first appearance.
    pub fn by_cause(&self) -> Vec<(Cause, i64)> {
        let mut sums: Vec<(Cause, i64)> = Vec::new();
        for segment in &self.breakdown {
            match sums.iter_mut().find(|(cause, _)| *cause == segment.cause) {
                Some((_, sum)) => *sum += segment.duration_ms,
                None => sums.push((segment.cause, segment.duration_ms)),
            }
        }
        sums
    }
}

/// The longest outage that an incident shares with others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Overlap {
    pub incidents: Vec<u32>,
    pub outage_ms: i64,
}

/// A client's outages that began in one incident, including their shares in other incidents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WholeOutages {
    pub longest_ms: i64,
    /// One of them never ended.
    pub is_open: bool,
    /// An outage that began in an earlier incident continued in this one.
    pub continues_earlier: bool,
}
