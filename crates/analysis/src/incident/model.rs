//! Incidents as plain values. Field names and codes are an interface: `run.json` and
//! `incidents.csv` hold them.
//!
//! Times are in milliseconds since the start of `steady`.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::count::Count;
use crate::explanation::model::{Advice, CauseSegment, Change, Parts, WaitState};
use crate::groups::model::GroupTotals;
use chaos_causes::Cause;
use chaos_common::digits::grouped;

/// A fault or admin change, its repair and everything it caused; or a stall that no step explains.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Incident {
    /// Its number, from 1.
    pub incident: u32,
    pub name: String,
    /// The fault or change, then its repair.
    pub steps: Vec<u32>,
    /// Such as `the kill of broker 1`, or what a watch has detected.
    #[serde(skip)]
    pub step: Option<String>,
    pub start_ms: i64,
    /// `None`: in force until the end of the run.
    pub end_ms: Option<i64>,
    /// The cause with the largest part of the longest outage. The next four fields say where it
    /// was.
    pub cause: Cause,
    pub layer: Option<String>,
    pub node: Option<i32>,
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
    pub overlap: Option<Overlap>,
    /// Consecutive parts of the longest outage.
    pub breakdown: Vec<CauseSegment>,
    pub explanation: String,
    #[serde(skip)]
    pub parts: Parts,
    pub advice: Vec<Advice>,
    /// What changed for the client in `group`, and in the cluster. The closest match with the stall
    /// comes first.
    pub changes: Vec<Change>,
    /// They cover the longest outage, once for each instance. `run.json` has them in `clients`.
    #[serde(skip)]
    pub wait_states: Vec<WaitState>,
    /// Each affected client, the longest outage first.
    pub clients: Vec<ClientImpact>,
    /// The longest pause first. If no producer was affected, the fields above describe the first,
    /// and `layer` is [`GROUP_LAYER`].
    pub consumer_groups: Vec<GroupImpact>,
    /// The incident as each affected application or producer group saw it. `run.json` has this in
    /// `clients` and `apps`.
    #[serde(skip)]
    pub by_client: BTreeMap<String, Self>,
    /// For an entry of `by_client`, if one of its outages spans several incidents.
    #[serde(skip)]
    pub whole_outages: Option<WholeOutages>,
    /// For an entry of `by_client`: whether it is an application rather than a group.
    #[serde(skip)]
    pub is_of_app: bool,
    /// For an entry of `by_client`: whether it is a group that only writes the input of an
    /// application.
    #[serde(skip)]
    pub is_feeder: bool,
    /// An application hung, although none of its partitions has an outage.
    #[serde(skip)]
    pub is_hang: bool,
    /// The longest outage, and those that follow each other around it.
    #[serde(skip)]
    pub stall_us: Range<i64>,
    /// The group that the step acts on, which `name` therefore mentions.
    #[serde(skip)]
    pub named_group: Option<String>,
}

/// An incident as one producer group, consumer, consumer group or application saw it.
#[derive(Clone, Debug, Serialize)]
pub struct ClientImpact {
    pub(crate) name: String,
    pub(crate) cause: Cause,
    pub(crate) node: Option<i32>,
    /// This field and the next two are `None` if it had errors or late records, but no outage was
    /// measured.
    pub(crate) longest_outage_ms: Option<i64>,
    pub(crate) overlap: Option<Overlap>,
    pub(crate) explanation: Option<String>,
    pub(crate) changes: Vec<Change>,
    pub(crate) wait_states: Vec<WaitState>,
}

impl ClientImpact {
    pub(super) fn from_incident(name: &str, incident: &Incident) -> Self {
        Self {
            name: name.to_owned(),
            cause: incident.cause,
            node: incident.node,
            longest_outage_ms: Some(incident.longest_outage_ms),
            overlap: incident.overlap.clone(),
            explanation: Some(incident.explanation.clone()),
            changes: incident.changes.clone(),
            wait_states: incident.wait_states.clone(),
        }
    }
}

pub(crate) const GROUP_LAYER: &str = "consumer_group";

#[derive(Clone, Debug, Serialize)]
pub struct GroupImpact {
    pub(crate) name: String,
    pub(crate) cause: Cause,
    pub(crate) partition: Option<String>,
    pub(crate) total_partitions: u64,
    #[serde(flatten)]
    pub(crate) totals: GroupTotals,
    /// The parts of the longest pause.
    pub(crate) breakdown: Vec<CauseSegment>,
    pub(crate) explanation: String,
    #[serde(skip)]
    pub(crate) parts: Parts,
    pub(crate) advice: Vec<Advice>,
    #[serde(skip)]
    pub(crate) during: Range<i64>,
    /// The group belongs to an application, whose outages the incident already includes.
    #[serde(skip)]
    pub(crate) is_of_app: bool,
}

impl Incident {
    pub fn is_of_group(&self) -> bool {
        self.layer.as_deref() == Some(GROUP_LAYER)
    }

    /// Lost records outweigh any delay.
    pub fn has_skips(&self) -> bool {
        self.consumer_groups.iter().any(|impact| {
            self.group.as_ref() == Some(&impact.name) && impact.totals.skipped > Some(0)
        })
    }

    /// The incident as one group saw it: pairs are its partitions, and outages its pauses.
    pub(crate) fn seen_by(&self, impact: &GroupImpact) -> Self {
        let GroupImpact {
            name,
            cause,
            partition,
            total_partitions,
            totals,
            breakdown,
            explanation,
            parts,
            advice,
            during,
            ..
        } = impact.clone();
        let client = self.clients.iter().find(|client| client.name == name);
        Self {
            changes: client.map_or_else(Vec::new, |client| client.changes.clone()),
            stall_us: during,
            cause,
            layer: Some(GROUP_LAYER.to_owned()),
            node: breakdown
                .iter()
                .find(|part| part.cause == cause)
                .and_then(|part| part.node),
            group: Some(name),
            partition,
            stalled_pairs: totals.paused_partitions,
            total_pairs: total_partitions,
            never_recovered: totals.paused_at_end,
            longest_outage_ms: totals.longest_pause_ms,
            overlap: None,
            breakdown,
            explanation,
            parts,
            advice,
            ..self.clone()
        }
    }

    /// `2/4`. The wire does not show the records that an application would have sent, so its count
    /// is a lower bound: `2+/4`.
    pub fn stalled_text(&self) -> String {
        let more = if self.is_of_app && self.stalled_pairs < self.total_pairs {
            "+"
        } else {
            ""
        };
        if self.is_hang {
            "-".to_owned()
        } else {
            format!(
                "{}{more}/{}",
                grouped(self.stalled_pairs),
                grouped(self.total_pairs)
            )
        }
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

    /// Adds an observation to the explanation.
    pub(super) fn remark(&mut self, text: String) {
        self.explanation += &self.parts.remark(text);
    }

    /// Rows for a report: the incident as the worst affected application and the worst affected
    /// producers saw it; then each affected group. Producers that only feed an application have a
    /// row if they waited longer than it.
    pub fn rows(&self) -> impl Iterator<Item = Self> {
        let groups = self
            .consumer_groups
            .iter()
            .filter(|impact| !impact.is_of_app)
            .map(|impact| {
                let is_named = self.named_group.as_ref() == Some(&impact.name);
                Self {
                    name: if is_named {
                        self.name.clone()
                    } else {
                        format!("{}: {}", impact.name, self.name)
                    },
                    ..self.seen_by(impact)
                }
            });
        let severity = |view: &Self| (view.is_open(), view.longest_outage_ms);
        let row = |view: &Self| Self {
            incident: self.incident,
            ..view.clone()
        };
        let rows = match self
            .by_client
            .values()
            .filter(|view| view.is_of_app)
            .max_by_key(|view| severity(view))
        {
            Some(app) => {
                let producers = self.by_client.iter().filter(|(_, view)| {
                    !view.is_of_app && (!view.is_feeder || severity(view) > severity(app))
                });
                let worst = producers.max_by_key(|(_, view)| severity(view));
                [
                    Some(row(app)),
                    worst.map(|(name, view)| Self {
                        name: format!("{name}: {}", self.name),
                        ..row(view)
                    }),
                ]
            }
            None => [(!self.is_of_group()).then(|| self.clone()), None],
        };
        rows.into_iter().flatten().chain(groups)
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
