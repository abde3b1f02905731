//! Applications, and groups behind the proxy: their totals, exits, bugs and share in each incident.
//!
//! Their outages are analysed with all others, because they emit the same events as producer
//! groups.

mod behaviour;
mod commits;
mod exits;
mod exposure;
mod failure;
pub(crate) mod fold;
mod hang;
pub(crate) mod lives;
pub mod model;
mod namespace;
mod skips;
mod stall_evidence;
pub(crate) mod stops;
#[cfg(test)]
mod tests;
pub(crate) mod unsupported;
mod wait_states;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use self::model::{App, AppImpact};
use super::Analysis;
use super::evidence::proof::Proof;
use super::incident::model::Incident;
use super::layers::path::OutageExplainer;
use super::layers::path::behaviour::AppBehaviour;
use super::outage::OutageInterval;
use crate::Findings;
use chaos_app_tracker::checkers::{self, BugEvidence, StallSegment};
use chaos_app_tracker::loops::{RequestLoop, loops};
use chaos_app_tracker::overload::is_overloaded;
use chaos_causes::Cause;
use chaos_common::ids::TopicName;
use chaos_common::ordering::CollectTree;
use chaos_recording::apps::{AppAudit, Stall, app_of_reader, owner_of};
use chaos_recording::files::millis;
use chaos_recording::steps::InternalTopic;

/// An application that was served within this time before an incident was exposed to it.
const ACTIVE_WITHIN: Duration = Duration::from_secs(10);

impl Analysis {
    pub(super) fn apps(
        &self,
        explainer: &OutageExplainer<'_>,
        findings: &Findings,
        incidents: &[Incident],
    ) -> Vec<App> {
        let complete = |known: &App| {
            let mut app = known.clone();
            let (stalls, longest_us) = self.stalls_of(&app.name, explainer, incidents);
            app.outages_ms = stalls
                .iter()
                .map(|stall| millis(stall.segment.from_us)..millis(stall.segment.until_us))
                .collect();
            if app.is_process() {
                app.longest_outage_ms = millis(longest_us);
                self.measure_process(&mut app);
            } else {
                self.measure_observed_group(&mut app, findings);
            }
            if !app.has_joined_several_groups {
                app.rebalances = self
                    .consumer_groups()
                    .iter()
                    .find(|group| group.name == app.name)
                    .map(|group| group.totals.rebalances);
            }
            let loops = loops(&app.seconds);
            self.find_bugs(&mut app, &stalls, &loops);
            self.count_skips(&mut app);
            let waits = &self.apps.waits[&app.name];
            if let Some(work) = &mut app.work {
                work.stalls = behaviour::hangs(known, waits, &loops, |stall, from_us| {
                    self.outage_of(&known.name, stall, from_us)
                });
                // A hang before its first write, or after a rule, has no partition.
                app.longest_outage_ms = work
                    .stalls
                    .iter()
                    .map(|hang| hang.duration_ms)
                    .fold(app.longest_outage_ms, i64::max);
                work.commit_failures = commits::failures(self, known);
            }
            app.stops = stops::find(&app, &self.signals, self.settings.may_be_job(&app.name));
            let only_hangs = !app.stalls().is_empty() && app.bugs.is_empty();
            let exchanges = app.trace.exchanges.iter().map(|exchange| &exchange.what);
            app.had_overloaded_machine =
                is_overloaded(findings.generator.standstill_max_us, only_hangs, exchanges);
            app.incidents = incidents
                .iter()
                .enumerate()
                .map(|(at, incident)| impact(&app, incident, incidents.get(at + 1)))
                .collect();
            app
        };
        self.apps.iter().map(complete).collect()
    }

    fn measure_process(&self, app: &mut App) {
        app.failed = app.is_verifiable().then_some(app.counts.reported_failed);
        app.logged = self.signals.new_log_lines(&app.name);
        app.waited_per_second = self.signals.waited_per_second(&app.name);
        if app.audit == AppAudit::default() && !app.is_audited {
            app.audit.not_audited = Some(
                self.audit
                    .skipped()
                    .unwrap_or("the run ended first")
                    .to_owned(),
            );
        }
    }

    fn measure_observed_group(&self, app: &mut App, findings: &Findings) {
        let group = findings.groups.iter().find(|group| group.name == app.name);
        let wire_us = self
            .apps
            .observed_us
            .get(&app.name)
            .filter(|us| **us > self.basis(&app.name).threshold_us);
        app.longest_outage_ms = wire_us.copied().map_or(0, millis);
        app.failed = group.map(|group| group.totals.failed);
        let audit = findings
            .audit
            .as_ref()
            .filter(|audit| group.is_some() && audit.is_complete(Some(&app.name)));
        if let Some(counts) = audit.map(|audit| audit.counts(Some(&app.name))) {
            let [found, lost, duplicated, out_of_order] = [
                counts.found,
                counts.lost,
                counts.duplicated,
                counts.out_of_order,
            ]
            .map(Some);
            app.audit = AppAudit {
                found,
                lost,
                duplicated,
                out_of_order,
                ..AppAudit::default()
            };
        }
    }

    fn find_bugs(&self, app: &mut App, stalls: &[StallSegment], loops: &[RequestLoop]) {
        let faults = self.faults_of(app);
        let waits = &self.apps.waits[&app.name];
        let steps_us: Vec<i64> = self.steps.steps().map(|step| step.requested_us).collect();
        let clients = app
            .clients
            .iter()
            .map(|client| &client.client_id)
            .collect_tree::<BTreeSet<_>>()
            .len()
            .max(1) as u64;
        let evidence = BugEvidence {
            app: &app.name,
            clients,
            seconds: &app.seconds,
            misrouted: &waits.misrouted,
            stalls,
            loops,
            steps_us: &steps_us,
            faults,
            processes: &app.processes,
        };
        (app.unseen_recoveries, app.bugs) = (
            checkers::unseen_recoveries(&evidence),
            checkers::find_bugs(&evidence),
        );
        for event_bug in self.apps.event_bugs.get(&app.name).into_iter().flatten() {
            if app.bugs.iter().all(|known| known.bug != event_bug.bug) {
                app.bugs.push(event_bug.clone());
            }
        }
    }

    /// From the first step or rule to the end of the load.
    fn faults_of(&self, app: &App) -> Option<Range<i64>> {
        let fired_us = app.trace.firings.first().map(|firing| firing.at_ms * 1_000);
        let first_us = self
            .steps
            .steps()
            .next()
            .map(|step| step.requested_us)
            .into_iter()
            .chain(fired_us)
            .min();
        first_us
            .zip(self.apps.drain_us)
            .map(|(first_us, drain_us)| first_us..drain_us)
    }

    pub(super) fn behaviours(&self) -> BTreeMap<String, AppBehaviour> {
        let of_app = |app: &App| {
            let group = self
                .consumer_groups()
                .iter()
                .find(|group| group.name == app.name);
            let mut behaviour =
                behaviour::app_behaviour(app, self.apps.waits.get(&app.name)?, group);
            if let Some(group) = group
                && app.counts.commits + app.counts.failed_commits > 0
            {
                behaviour.commits = self.layers.coordinator_blocks(
                    InternalTopic::Offsets,
                    &group.group_id,
                    &self.settings,
                );
            }
            for id in &app.transactional_ids {
                behaviour.common.splice(
                    ..0,
                    self.layers
                        .coordinator_blocks(InternalTopic::Transactions, id, &self.settings),
                );
            }
            Some((app.name.clone(), behaviour))
        };
        self.apps
            .iter()
            .filter(|app| app.tracks_progress)
            .filter_map(of_app)
            .collect_tree()
    }

    /// Whether the plan's producers write what an application reads.
    pub(super) fn has_feeder(&self) -> bool {
        let is_read = |topic: &TopicName| self.apps.iter().any(|app| app.inputs.contains(topic));
        self.settings
            .plan
            .iter()
            .flat_map(|plan| &plan.producers)
            .any(|producers| producers.topics.iter().any(is_read))
    }

    /// The longest outage that never ended among those of a stall. A stall without a partition has
    /// none, and begins at `from_us`.
    fn outage_of(&self, app: &str, stall: &Stall, from_us: i64) -> Range<i64> {
        let all = &self.intervals;
        let open = self
            .attribution()
            .outages
            .iter()
            .map(|at| &all.intervals[*at])
            .filter(|interval| interval.first_ok_us.is_none());
        let open_outages = open.filter(|OutageInterval { pair, .. }| {
            let group = all.groups.name(pair.group);
            let topic = all.topics.name(pair.topic);
            let is_of_client = if stall.symptom.is_of_reads() {
                app_of_reader(group) == Some(app)
            } else {
                group == app && stall.instance == Some(pair.producer)
            };
            is_of_client
                && stall.partitions.iter().any(|partition| {
                    partition.topic.as_str() == topic && partition.partition.0 == pair.partition
                })
        });
        let first_due_us = open_outages.map(|interval| interval.first_due_us).min();
        first_due_us.unwrap_or(from_us)..from_us + stall.for_us
    }

    /// The explained parts of an application's outages, and the length of the longest outage. A
    /// wait that ended before its first incident was part of its start-up.
    fn stalls_of(
        &self,
        app: &str,
        explainer: &OutageExplainer<'_>,
        incidents: &[Incident],
    ) -> (Vec<StallSegment>, i64) {
        let first_ms = incidents
            .iter()
            .filter(|incident| incident.outage_of(app).is_some())
            .map(|incident| incident.start_ms)
            .min();
        let all = &self.intervals;
        let mut stalls = Vec::new();
        let mut longest_us = 0;
        for interval in self
            .attribution()
            .outages
            .iter()
            .map(|at| &all.intervals[*at])
        {
            let group = all.groups.name(interval.pair.group);
            let until_us = interval.during(self.end_us()).end;
            if owner_of(group) != app || until_us < 0 {
                continue;
            }
            if first_ms
                .is_some_and(|first_ms| first_ms <= millis(until_us) || interval.first_due_us >= 0)
            {
                longest_us = longest_us.max(until_us - interval.first_due_us);
            }
            let instance = app_of_reader(group)
                .is_none()
                .then_some(interval.pair.producer);
            let partition = format!(
                "{}/{}",
                all.topics.name(interval.pair.topic),
                interval.pair.partition
            );
            let stall = |proof: Proof| StallSegment {
                instance,
                partition: partition.clone(),
                began_us: interval.first_due_us,
                segment: *proof,
            };
            stalls.extend(explainer.explain(interval).into_iter().map(stall));
        }
        (stalls, longest_us)
    }
}

fn impact(app: &App, incident: &Incident, next: Option<&Incident>) -> AppImpact {
    let start = incident.start_ms.div_euclid(1_000);
    let end = next.map_or(i64::MAX, |next| next.start_ms.div_euclid(1_000));
    let seconds = |range: Range<i64>| {
        app.seconds
            .iter()
            .filter(move |second| range.contains(&second.second))
    };
    let outage = incident.outage_of(&app.name);
    AppImpact {
        incident: incident.number,
        longest_outage_ms: outage.map_or(0, |outage| outage.longest_outage_ms),
        cause: outage.map_or(Cause::None, |outage| outage.cause),
        stalled_pairs: outage.map_or(0, |outage| outage.stalled_pairs),
        never_recovered: outage.map_or(0, |outage| outage.never_recovered),
        failed: app.is_verifiable().then(|| {
            seconds(start..end)
                .map(|second| second.counts.reported_failed)
                .sum()
        }),
        is_active: seconds(start - ACTIVE_WITHIN.as_secs().cast_signed()..start)
            .any(|second| second.counts.served > 0),
        whole_outages: outage.and_then(|outage| outage.whole_outages),
    }
}
