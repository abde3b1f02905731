//! Adds to each incident what changed for each client and in the cluster, and finds the lasting
//! problems outside any incident.

use std::collections::BTreeMap;
use std::ops::Range;

use super::attribution::BACKLOG_US;
use super::model::{Incident, UnstalledClient};
use super::outage::ClientKind;
use crate::Analysis;
use crate::coverage::joined;
use crate::evidence::compare::Comparison;
use crate::evidence::proof::Proof;
use crate::explanation::model::{CauseSegment, Change, ChangeKind};
use chaos_common::ordering::Order;

/// The limit on the clients of one incident that did not stall, and on problems outside incidents.
const OTHERS_MAX: usize = 20;

/// A problem belongs to an incident if they have this much time in common. A shorter overlap can be
/// the end of an earlier problem.
const OVERLAP_MIN_US: i64 = 2_000_000;

/// A change that ended longer than this before an outage does not explain it.
const NEAR_MS: i64 = 4_000;

pub(super) struct Changes<'a> {
    analysis: &'a Analysis,
    load_us: Range<i64>,
    /// By client.
    stalls: BTreeMap<&'a str, Vec<Range<i64>>>,
    /// When a fault was in force, or any client stalled.
    unhealthy: Vec<Range<i64>>,
}

/// A stall can be a series of outages. What was over long before the longest one, or began after
/// it, does not explain that one.
fn near(longest: &[CauseSegment], mut changes: Vec<Change>) -> Vec<Change> {
    if let Some((first, last)) = longest.first().zip(longest.last()) {
        // A property keeps its new value.
        let is_over = |change: &Change| {
            change.end_ms + NEAR_MS < first.start_ms && change.kind != ChangeKind::Config
        };
        changes.retain(|change| {
            !is_over(change) && change.start_ms <= last.start_ms + last.duration_ms + 1_000
        });
    }
    changes
}

impl<'a> Changes<'a> {
    pub(super) fn new(analysis: &'a Analysis) -> Self {
        let attribution = analysis.attribution();
        let end_us = analysis.end_us();
        let mut stalls: BTreeMap<&str, Vec<Range<i64>>> = BTreeMap::new();
        for share in &attribution.shares {
            stalls
                .entry(analysis.intervals.client_of(share.interval))
                .or_default()
                .push(share.from_us..share.until_us);
        }
        for group in analysis
            .consumer_groups()
            .iter()
            .filter(|group| !group.is_app)
        {
            stalls.entry(&group.name).or_default().extend(
                group
                    .history
                    .pauses
                    .iter()
                    .map(|(_, pause)| pause.during.clone()),
            );
        }
        for (app, during, _) in &analysis.signals.hangs {
            stalls.entry(app).or_default().push(during.clone());
        }
        for periods in stalls.values_mut() {
            *periods = joined(std::mem::take(periods), 0);
        }
        let faults = attribution
            .episodes
            .iter()
            .map(|episode| episode.start_us()..episode.end_us.unwrap_or(end_us));
        let unhealthy = joined(
            stalls.values().flatten().cloned().chain(faults).collect(),
            0,
        );
        Self {
            analysis,
            load_us: analysis.run().map_or(0, |run| -run.phases_us[0])..end_us,
            stalls,
            unhealthy,
        }
    }

    fn compare(&self, during_us: &Range<i64>) -> Comparison<'a> {
        self.analysis
            .signals
            .compare(during_us.clone(), &self.load_us, &self.unhealthy)
    }

    /// The changes of the cluster and of these clients.
    fn ranked(&self, during_us: &Range<i64>, clients: &[&str]) -> Vec<Change> {
        let comparison = self.compare(during_us);
        let mut changes = Vec::new();
        for client in clients {
            changes.extend(comparison.client_changes(client));
        }
        changes.extend(comparison.node_changes());
        changes.extend(
            self.analysis
                .layers
                .changes(&comparison.around_us, self.load_us.end),
        );
        comparison.ranked(changes)
    }

    /// `until_us` is the start of the next incident.
    pub(super) fn add_to(&self, incident: &mut Incident, until_us: i64) {
        let mut stalled = Vec::new();
        for outage in &mut incident.outages {
            if outage.kind == ClientKind::ApplicationGroup || outage.stall_us.is_empty() {
                continue;
            }
            let changes = self.ranked(&outage.stall_us, &[&outage.client]);
            outage.changes = near(&outage.breakdown, changes);
            if outage.is_of_group() {
                outage.wait_states = self.analysis.wait_states(&outage.client, &outage.breakdown);
            }
            stalled.push(&*outage);
        }

        let overall = &mut incident.overall;
        let start_us = incident.start_ms * 1_000;
        let in_force = start_us
            ..incident
                .end_ms
                .map_or(i64::MAX, |ms| ms * 1_000)
                .min(until_us)
                .min(self.load_us.end)
                .max(start_us + 1);
        let is_stall = !overall.stall_us.is_empty();
        let during = if is_stall {
            overall.stall_us.clone()
        } else {
            in_force
        };
        let outage_of = |name: &str| stalled.iter().find(|outage| outage.client == name);
        let clients = self.analysis.signals.clients();
        let others = Vec::from_iter(clients.filter(|name| outage_of(name).is_none()));
        incident.unstalled = others
            .iter()
            .filter_map(|name| self.without_stall(name, &during, is_stall))
            .take(OTHERS_MAX)
            .collect();
        overall.changes = match outage_of(&overall.client) {
            Some(outage) => outage.changes.clone(),
            None if overall.group.is_some() => {
                near(&overall.breakdown, self.ranked(&during, &[&overall.client]))
            }
            None => near(&overall.breakdown, self.ranked(&during, &others)),
        };
    }

    /// A client's lasting problems, except those during one of its own stalls, whose incident has
    /// them.
    fn problems_without_stall(&self, name: &str) -> Vec<Range<i64>> {
        let stalls = self.stalls.get(name).map_or(&[][..], Vec::as_slice);
        let mut problems = joined(self.analysis.signals.lasting_problems(name), BACKLOG_US);
        problems.retain(|problem| {
            !stalls
                .iter()
                .any(|stall| stall.start < problem.end && problem.start < stall.end)
        });
        problems
    }

    /// A client without a measured stall that had a lasting problem. During the stall of others,
    /// also one that exited with a problem, or whose records came late.
    fn without_stall(
        &self,
        name: &str,
        during_us: &Range<i64>,
        is_stall: bool,
    ) -> Option<UnstalledClient> {
        let overlap_us = |problem: &Range<i64>| {
            problem.end.min(during_us.end) - problem.start.max(during_us.start)
        };
        let has_lasted = self
            .problems_without_stall(name)
            .iter()
            .any(|problem| overlap_us(problem) >= OVERLAP_MIN_US);
        let has_own_stall = self
            .stalls
            .get(name)
            .into_iter()
            .flatten()
            .any(|stall| overlap_us(stall) > 0);
        if !has_lasted && (!is_stall || has_own_stall) {
            return None;
        }
        let changes = self.ranked(during_us, &[name]);
        let kinds = Vec::from_iter(
            changes
                .iter()
                .filter(|change| change.client.is_some())
                .map(|change| change.kind),
        );
        let has_problem = kinds.iter().any(|kind| kind.is_problem())
            && (has_lasted || kinds.contains(&ChangeKind::Exited));
        let had_late_records = is_stall && kinds.contains(&ChangeKind::Late);
        if !has_problem && !had_late_records {
            return None;
        }
        let reason = Proof::dominant(&Proof::from_candidates(
            during_us,
            self.analysis.signals.evidence(name).candidates(during_us),
        ))?
        .reason;
        Some(UnstalledClient {
            name: name.to_owned(),
            cause: reason.cause,
            node: reason.node.map(|node| node.0),
            changes,
        })
    }

    /// The lasting problems that no incident lists, in order of time.
    pub(super) fn outside(&self, incidents: &[Incident]) -> Vec<Change> {
        let mut unlisted = Vec::new();
        for name in self.analysis.signals.clients() {
            let mut listed = Vec::new();
            for incident in incidents {
                let stalled = incident
                    .outages
                    .iter()
                    .filter(|outage| outage.client == name);
                let unstalled = incident
                    .unstalled
                    .iter()
                    .filter(|client| client.name == name);
                let changes = stalled
                    .flat_map(|outage| &outage.changes)
                    .chain(unstalled.flat_map(|client| &client.changes));
                listed.extend(changes.map(|change| change.start_ms * 1_000..change.end_ms * 1_000));
            }
            for problem in self
                .problems_without_stall(name)
                .into_iter()
                .take(OTHERS_MAX)
            {
                let problem = problem.start..problem.end.min(self.load_us.end);
                if problem.end > problem.start.max(0)
                    && !listed
                        .iter()
                        .any(|period| period.start <= problem.end && problem.start <= period.end)
                {
                    let changes = self.ranked(&problem, &[name]);
                    let is_client_problem = |change: &Change| {
                        change.client.is_some()
                            && (change.kind.is_problem() || change.kind == ChangeKind::Logged)
                    };
                    unlisted.extend(changes.into_iter().filter(is_client_problem).take(2));
                }
            }
        }
        unlisted.order_by_key(|change| change.start_ms);
        unlisted.truncate(OTHERS_MAX);
        unlisted
    }
}
