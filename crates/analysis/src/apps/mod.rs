//! Applications, and groups behind the proxy: their totals, exits, bugs and share in each incident.
//!
//! Their outages are analysed with all others, because they emit the same events as producer
//! groups.

mod behaviour;
mod commits;
pub mod exposure;
mod failure;
mod hang;
pub mod model;
mod namespace;
mod skips;
#[cfg(test)]
mod tests;
pub(crate) mod unsupported;
mod wait_states;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use self::behaviour::{StallEvidence, Unanswered};
use self::model::{
    App, AppExit, AppImpact, AppWork, OffsetSample, OpenTransaction, RejectedRecords, RuleResult,
    Skip, Timed,
};
use self::unsupported::UnsupportedRequest;
use super::Analysis;
use super::count::Count;
use super::evidence::proof::Proof;
use super::findings::Findings;
use super::incident::model::Incident;
use super::layers::path::OutageExplainer;
use super::layers::path::behaviour::AppBehaviour;
use super::outage::OutageInterval;
use chaos_app_tracker::bug::Bug;
use chaos_app_tracker::checkers::{self, BugEvidence, Misrouted, StallSegment};
use chaos_app_tracker::loops::loops;
use chaos_app_tracker::overload::is_overloaded;
use chaos_causes::Cause;
use chaos_common::ids::TopicName;
use chaos_common::ordering::CollectTree;
use chaos_kafka::wire::error::ErrorCode;
use chaos_recording::apps::{
    AppAudit, AppEvent, AppKind, ConnectionProblem, ProcessState, Stall, app_of_reader, owner_of,
};
use chaos_recording::event::{Event, Phase, TimedEvent};
use chaos_recording::files::millis;
use chaos_recording::steps::{InternalTopic, RunEvent};

/// An application that was served within this time before an incident was exposed to it.
const ACTIVE_WITHIN: Duration = Duration::from_secs(10);

/// Seconds, offsets and other entries of all applications together: about 400 MB.
const KEPT_MAX: u64 = 1_000_000;

#[derive(Clone, Debug, Default)]
pub(crate) struct Apps {
    all: BTreeMap<String, App>,
    waits: BTreeMap<String, StallEvidence>,
    /// Bugs that a single event proves.
    event_bugs: BTreeMap<String, Vec<Bug>>,
    /// Each group's longest stall, as observed on the wire.
    observed_us: BTreeMap<String, i64>,
    /// The applications of the flows that have found duplicates in a topic.
    repeating: BTreeSet<String>,
    drain_us: Option<i64>,
    entries: u64,
}

impl Apps {
    pub(super) fn fold(&mut self, TimedEvent { time_us, event, .. }: &TimedEvent) {
        if matches!(
            event,
            Event::PhaseStarted {
                phase: Phase::Drain | Phase::End
            }
        ) {
            self.drain_us.get_or_insert(*time_us);
        }
        if let Some(RunEvent::Flow(flow)) = RunEvent::of(event)
            && flow.outcome.counts.duplicated > Some(0)
            && flow.to.is_some()
        {
            let names = model::apps_of_flow(flow, self.all.values());
            for item in self
                .all
                .values_mut()
                .filter(|app| names.contains(&app.name))
            {
                item.leave_duplicates_to_flow();
            }
            self.repeating.extend(names);
        }
        if let Event::RecordErrors {
            group,
            code: Some(code),
            text,
            count,
            first_us,
            ..
        } = event
            && let Some(app) = self.all.get_mut(group).filter(|app| app.is_process())
        {
            app.rejected_records.push(RejectedRecords {
                error: ErrorCode(*code).name(),
                records: *count,
                message: text.clone(),
                first_ms: millis(*first_us),
            });
        }
        let Event::App(event) = event else { return };
        let app = self.all.entry(event.app.clone()).or_insert_with(|| App {
            name: event.app.clone(),
            ..App::default()
        });
        let at_ms = millis(*time_us);
        self.entries += u64::from(!matches!(
            event.event,
            AppEvent::Observed { .. } | AppEvent::History { .. }
        ));
        let waits = self.waits.entry(event.app.clone()).or_default();
        self.event_bugs
            .entry(event.app.clone())
            .or_default()
            .extend(checkers::bug_in_event(&event.app, *time_us, &event.event));
        match (&event.event, self.drain_us) {
            (AppEvent::Process { instance, state }, None) => {
                app.running.insert(*instance);
                _ = if *state == ProcessState::Running {
                    app.active.insert(*instance)
                } else {
                    app.active.remove(instance)
                };
                waits.record_state(*time_us, *instance, *state == ProcessState::Running);
            }
            (
                AppEvent::Process {
                    state: ProcessState::Stopping,
                    ..
                },
                Some(_),
            ) => {
                app.final_stop_ms.get_or_insert(at_ms);
            }
            (AppEvent::Exit(exit), None) => {
                app.running.remove(&exit.instance);
                app.active.remove(&exit.instance);
                waits.record_state(*time_us, exit.instance, false);
            }
            _ => {}
        }
        if self.entries <= KEPT_MAX {
            app.processes.fold(*time_us, &event.event, self.drain_us);
        }
        if let Some(work) = &mut app.work {
            match &event.event {
                AppEvent::Progress(progress) => {
                    work.unread = progress.unread;
                    work.not_fetched = progress.not_fetched;
                    work.not_committed = progress.not_committed;
                    work.committed_lag = progress.committed_lag;
                }
                AppEvent::Uncommitted { records, unknown } => {
                    work.uncommitted = Some(*records);
                    work.commit_unknown = Some(*unknown);
                }
                AppEvent::Grace { for_us } => work.grace_ms = millis(*for_us),
                AppEvent::Group(group) => work.group = Some(group.clone()),
                _ => {}
            }
        }
        match event.event.clone() {
            AppEvent::Started {
                kind,
                tracks_progress,
                has_history,
            } => {
                let work = (kind == AppKind::Process).then(AppWork::default);
                *app = App {
                    kind,
                    work,
                    tracks_progress,
                    has_history,
                    ..std::mem::take(app)
                };
            }
            AppEvent::Audit(audit) if !app.tracks_progress || app.is_verifiable() => {
                app.audit = audit;
            }
            // The log cannot show the loss of unacknowledged batches, so it cannot prove that
            // nothing was lost.
            AppEvent::Audit(audit) if app.writes_without_acks() => {
                app.audit = AppAudit {
                    lost: audit.lost.filter(|lost| *lost > 0),
                    skipped: audit.skipped,
                    reprocessed: audit.reprocessed,
                    not_audited: Some(
                        "it writes with acks=0, and prints no verifiable-client lines".to_owned(),
                    ),
                    ..AppAudit::default()
                };
            }
            AppEvent::Audit(audit) if app.writes() => {
                app.audit = audit;
                if self.repeating.contains(&app.name) {
                    app.leave_duplicates_to_flow();
                }
            }
            // An application that writes nothing has no records to lose.
            AppEvent::Audit(AppAudit {
                skipped,
                reprocessed,
                not_audited,
                ..
            }) => {
                app.audit = AppAudit {
                    skipped,
                    reprocessed,
                    not_audited,
                    ..AppAudit::default()
                };
                app.is_audited = true;
            }
            AppEvent::Acks { acks } => {
                app.acks.insert(acks);
            }
            AppEvent::GaveUp { instance } => {
                app.given_up.insert(instance);
            }
            AppEvent::ExitedAfter { instance, last } => {
                app.exit_failures.push(Timed {
                    at_ms,
                    what: (instance, failure::describe(&last, *time_us)),
                });
            }
            AppEvent::Stall(stall) => {
                app.hangs_after_failure |= stall.last_failure.is_some();
                waits.stalls.push((*time_us, *stall));
            }
            AppEvent::LastOutput {
                instance,
                lines,
                error,
                ..
            } => {
                waits.last_output.insert(instance, (lines, error));
            }
            AppEvent::Observed { observed } => {
                if let Event::Gap {
                    first_due_us: from_us @ 0..,
                    first_ok_us,
                    ..
                } = *observed
                {
                    let longest_us = self.observed_us.entry(event.app.clone()).or_default();
                    *longest_us = (first_ok_us.unwrap_or(*time_us) - from_us).max(*longest_us);
                }
            }
            AppEvent::Rule {
                name,
                description,
                fired,
            } => match app.rules.iter_mut().find(|rule| rule.name == name) {
                Some(rule) => rule.fired = fired,
                None => app.rules.push(RuleResult {
                    name,
                    description,
                    fired,
                    failure: None,
                }),
            },
            AppEvent::RuleFailed { rule, why } => {
                for app_rule in app
                    .rules
                    .iter_mut()
                    .filter(|app_rule| app_rule.name == rule)
                {
                    app_rule.failure.get_or_insert_with(|| why.clone());
                }
            }
            AppEvent::NotDecoded { api, version } => {
                app.not_decoded.get_or_insert((api, version));
            }
            AppEvent::GroupReplaced { from, to } => {
                app.replaced_group.get_or_insert((from, to));
            }
            AppEvent::GroupResumed { group } => {
                _ = app.replaced_group.take_if(|(former, _)| *former == group);
            }
            AppEvent::RejectedForGood => app.was_rejected = true,
            AppEvent::SecondGroup => app.has_joined_several_groups = true,
            AppEvent::Undecided => app.is_undecided = true,
            AppEvent::OffsetHeld { partition, offset } => {
                app.held_offset.get_or_insert((partition, offset));
            }
            AppEvent::TransactionalId { id } => {
                app.transactional_ids.insert(id);
            }
            AppEvent::TransactionLeftOpen {
                instance,
                id,
                partitions,
                for_us,
            } => {
                app.open_transactions.push(Timed {
                    at_ms: millis(time_us - for_us),
                    what: OpenTransaction {
                        instance,
                        id,
                        partitions,
                    },
                });
            }
            AppEvent::BehindTransaction {
                partition,
                offsets,
                for_us,
            } => {
                app.hidden.insert(
                    partition,
                    Timed {
                        at_ms: millis(time_us - for_us),
                        what: offsets,
                    },
                );
            }
            AppEvent::CrashLoop => {
                if let Some(last) = app
                    .exits
                    .iter_mut()
                    .rfind(|exit| exit.what.exit.is_restarted)
                {
                    last.what.is_crash = true;
                }
            }
            AppEvent::HistoryCutOff { why } => app.history_cut_off = Some(why),
            _ if self.entries > KEPT_MAX => {}
            AppEvent::Skipped {
                partition,
                from,
                to,
                reason,
                is_to_end,
                is_reset,
            } => {
                app.skips.push(Timed {
                    at_ms,
                    what: Skip {
                        partition,
                        offsets: to.abs_diff(from),
                        records: Count::UNKNOWN,
                        is_planned: false,
                        to,
                        is_to_end,
                        is_reset,
                        reason,
                    },
                });
            }
            AppEvent::PartitionCount { topic, count } => {
                let what = (topic, count);
                app.partition_counts.push(Timed { at_ms, what });
            }
            AppEvent::CommittedUnacknowledged { for_us, .. } => {
                app.early_commits.push(millis(time_us - for_us)..at_ms);
            }
            AppEvent::Problem {
                node,
                problem,
                for_us,
                ..
            } => {
                if let ConnectionProblem::Tls(why) = &problem {
                    app.tls_failure = Some(Timed {
                        at_ms,
                        what: (node, why.clone()),
                    });
                }
                if let ConnectionProblem::UnsupportedVersion {
                    api,
                    version,
                    lowest,
                    highest,
                } = problem
                    && app.unsupported.iter().all(|known| known.api != api)
                {
                    app.unsupported.push(UnsupportedRequest {
                        at_ms,
                        node,
                        api,
                        version,
                        lowest,
                        highest,
                    });
                }
                waits
                    .problems
                    .push((time_us - for_us..*time_us, node, problem));
            }
            AppEvent::Fired(what) => {
                // A run that is cut short has no final count.
                for app_rule in app.rules.iter_mut().filter(|rule| rule.name == what.rule) {
                    app_rule.fired += 1;
                }
                app.trace.firings.push(Timed {
                    at_ms: millis(time_us - what.earlier_us),
                    what,
                });
            }
            AppEvent::Recovered => app.trace.recoveries_ms.push(at_ms),
            AppEvent::Point(point) => app.trace.points.push(point),
            AppEvent::Exchange(what) => app.trace.exchanges.push(Timed {
                at_ms: millis(time_us - what.earlier_us),
                what,
            }),
            AppEvent::Exit(exit) if !exit.is_planned || self.drain_us.is_none() => {
                app.exits.push(Timed {
                    at_ms,
                    what: AppExit {
                        is_crash: exit.is_crash(),
                        exit,
                    },
                });
            }
            AppEvent::ResolverLost => app.has_lost_resolver = true,
            AppEvent::Input { topic } => {
                app.inputs.insert(topic);
            }
            AppEvent::Progress(what) => app.progress.push(Timed { at_ms, what }),
            AppEvent::Unanswered {
                instance,
                api,
                node,
                for_us,
                is_late,
            } => {
                waits.unanswered.push(Unanswered {
                    instance,
                    during: time_us - for_us..*time_us,
                    api,
                    node,
                    is_late,
                });
            }
            AppEvent::CoordinatorLost { node, for_us } => waits
                .lost_coordinators
                .push((time_us - for_us..*time_us, node)),
            AppEvent::LongTransaction { for_us } => {
                waits.transactions.push(time_us - for_us..*time_us);
            }
            AppEvent::Client(client) => {
                app.clients.insert(client);
            }
            AppEvent::Topic { topic, is_output } => {
                if is_output {
                    app.outputs.insert(topic.clone());
                }
                app.topics.insert(topic);
            }
            AppEvent::UnknownTopic { topic } => {
                app.unknown_topics.insert(topic);
            }
            AppEvent::Capped(capped) => {
                app.capped_versions.insert(capped);
            }
            AppEvent::Violation { detail, .. } => app.protocol_errors.push(detail),
            AppEvent::Second(second) => {
                app.counts.add(&second.counts);
                app.seconds.push(*second);
            }
            AppEvent::Rebalance { took_us, .. } if *time_us >= 0 && self.drain_us.is_none() => {
                app.assignments += 1;
                app.longest_rebalance_ms = app.longest_rebalance_ms.max(millis(took_us));
            }
            AppEvent::Rejoined if *time_us >= 0 && self.drain_us.is_none() => app.assignments += 1,
            AppEvent::Offsets {
                partition,
                position,
                committed,
            } => {
                app.offsets
                    .entry(partition)
                    .or_default()
                    .push(OffsetSample {
                        at_ms,
                        position,
                        committed,
                    });
            }
            AppEvent::Resumed(what) => {
                // The reader can catch up before the next sample.
                let offsets = OffsetSample {
                    at_ms,
                    position: Some(what.offset),
                    committed: what.committed,
                };
                app.offsets
                    .entry(what.partition.clone())
                    .or_default()
                    .push(offsets);
                app.resumed.push(Timed { at_ms, what });
            }
            AppEvent::Misrouted {
                instance,
                partition,
                node,
                leader,
                known_for_us,
            } => {
                let all = &mut waits.misrouted;
                let known_since_us = time_us - known_for_us;
                let is_same = |misrouted: &&mut Misrouted| {
                    (
                        misrouted.instance,
                        &misrouted.partition,
                        misrouted.known_since_us,
                    ) == (instance, &partition, known_since_us)
                };
                match all.iter_mut().rev().take(1_000).find(is_same) {
                    Some(misrouted) => {
                        misrouted.during.end = *time_us;
                        misrouted.requests += 1;
                    }
                    None => {
                        all.push(Misrouted {
                            instance,
                            partition,
                            node,
                            leader,
                            known_since_us,
                            during: *time_us..*time_us,
                            requests: 1,
                        });
                    }
                }
            }
            _ => {}
        }
    }

    /// The records that would have ended such a gap were not seen.
    pub(super) fn is_unmeasured_gap(&self, event: &Event) -> bool {
        matches!(
            event,
            Event::Gap { group, .. } if self.process(owner_of(group)).is_some_and(App::is_unmeasured)
        )
    }

    /// The longest wait in this time of a Produce request that never got its response.
    pub(super) fn longest_unanswered_write_us(
        &self,
        app: &str,
        during_us: &Range<i64>,
    ) -> Option<i64> {
        let requests = self.waits.get(app)?.unanswered.iter();
        requests
            .filter(|request| request.api == "Produce" && !request.is_late)
            .filter(|request| {
                request.during.start < during_us.end && during_us.start < request.during.end
            })
            .map(|request| request.during.end - request.during.start)
            .max()
    }

    pub(super) fn dropped(&self) -> u64 {
        self.entries.saturating_sub(KEPT_MAX)
    }

    /// The applications, without the results that [`Analysis::apps`] adds.
    pub(super) fn iter(&self) -> impl Iterator<Item = &App> {
        self.all.values()
    }

    /// An application, as opposed to a group.
    pub(super) fn process(&self, name: &str) -> Option<&App> {
        self.all.get(name).filter(|app| app.is_process())
    }
}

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
            let group = findings.groups.iter().find(|group| group.name == app.name);
            if app.is_process() {
                (app.longest_outage_ms, app.failed) = (
                    millis(longest_us),
                    app.is_verifiable().then_some(app.counts.reported_failed),
                );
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
            } else {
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
            if !app.has_joined_several_groups {
                app.rebalances = self
                    .consumer_groups()
                    .iter()
                    .find(|group| group.name == app.name)
                    .map(|group| group.totals.rebalances);
            }
            let faults = self.faults_of(known);
            let waits = &self.apps.waits[&app.name];
            let steps_us: Vec<i64> = self.steps.steps().map(|step| step.requested_us).collect();
            let loops = loops(&app.seconds);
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
                stalls: &stalls,
                loops: &loops,
                steps_us: &steps_us,
                faults,
                processes: &known.processes,
            };
            app.unseen_recoveries = checkers::unseen_recoveries(&evidence);
            app.bugs = checkers::find_bugs(&evidence);
            for event_bug in self.apps.event_bugs.get(&app.name).into_iter().flatten() {
                if app.bugs.iter().all(|known| known.bug != event_bug.bug) {
                    app.bugs.push(event_bug.clone());
                }
            }
            self.count_skips(&mut app);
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
            .filter(|incident| incident.by_client.contains_key(app))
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
    let outage = incident.by_client.get(&app.name);
    AppImpact {
        incident: incident.incident,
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
