//! Collects the events of each application.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::failure;
use super::model::{
    App, AppExit, AppWork, OffsetSample, OpenTransaction, RejectedRecords, RuleResult, Skip, Timed,
    apps_of_flow,
};
use super::stall_evidence::{StallEvidence, Unanswered};
use super::unsupported::UnsupportedRequest;
use crate::count::Count;
use chaos_app_tracker::bug::Bug;
use chaos_app_tracker::checkers::{self, Misrouted};
use chaos_common::ids::BrokerId;
use chaos_kafka::wire::error::ErrorCode;
use chaos_recording::apps::{
    AppAudit, AppEvent, AppKind, ConnectionProblem, ProcessState, owner_of,
};
use chaos_recording::effects::FlowResult;
use chaos_recording::event::{Event, Phase, TimedEvent};
use chaos_recording::files::millis;
use chaos_recording::steps::RunEvent;

/// Seconds, offsets and other entries of all applications together: about 400 MB.
const KEPT_MAX: u64 = 1_000_000;

#[derive(Clone, Debug, Default)]
pub(crate) struct Apps {
    all: BTreeMap<String, App>,
    pub(super) waits: BTreeMap<String, StallEvidence>,
    /// Bugs that a single event proves.
    pub(super) event_bugs: BTreeMap<String, Vec<Bug>>,
    /// Each group's longest stall, as observed on the wire.
    pub(super) observed_us: BTreeMap<String, i64>,
    /// The applications of the flows that have found duplicates in a topic.
    repeating: BTreeSet<String>,
    pub(super) drain_us: Option<i64>,
    entries: u64,
}

impl Apps {
    pub(crate) fn fold(&mut self, TimedEvent { time_us, event, .. }: &TimedEvent) {
        if let Some(RunEvent::Flow(flow)) = RunEvent::of(event) {
            self.add_flow(flow);
        }
        match event {
            Event::PhaseStarted {
                phase: Phase::Drain | Phase::End,
            } => _ = self.drain_us.get_or_insert(*time_us),
            Event::RecordErrors {
                group,
                code: Some(code),
                text,
                count,
                first_us,
                ..
            } => {
                if let Some(app) = self.all.get_mut(group).filter(|app| app.is_process()) {
                    app.rejected_records.push(RejectedRecords {
                        error: ErrorCode(*code).name(),
                        records: *count,
                        message: text.clone(),
                        first_ms: millis(*first_us),
                    });
                }
            }
            Event::App(envelope) => self.add_event(&envelope.app, *time_us, &envelope.event),
            _ => {}
        }
    }

    fn add_flow(&mut self, flow: &FlowResult) {
        if flow.outcome.counts.duplicated.unwrap_or(0) == 0 || flow.to.is_none() {
            return;
        }
        let names = apps_of_flow(flow, self.all.values());
        for app in self.all.values_mut() {
            if names.contains(&app.name) {
                app.leave_duplicates_to_flow();
            }
        }
        self.repeating.extend(names);
    }

    fn add_event(&mut self, name: &str, time_us: i64, event: &AppEvent) {
        let app = self.all.entry(name.to_owned()).or_insert_with(|| App {
            name: name.to_owned(),
            ..App::default()
        });
        let waits = self.waits.entry(name.to_owned()).or_default();
        let bugs = self.event_bugs.entry(name.to_owned()).or_default();
        bugs.extend(checkers::bug_in_event(name, time_us, event));
        match event {
            AppEvent::History { .. } => {}
            AppEvent::Observed { observed } => {
                if let Event::Gap {
                    first_due_us: from_us @ 0..,
                    first_ok_us,
                    ..
                } = **observed
                {
                    let longest_us = self.observed_us.entry(name.to_owned()).or_default();
                    *longest_us = (first_ok_us.unwrap_or(time_us) - from_us).max(*longest_us);
                }
            }
            _ => self.entries += 1,
        }
        let mut folding = AppFold {
            app,
            waits,
            time_us,
            is_draining: self.drain_us.is_some(),
        };
        folding.follow_processes(event);
        folding.follow_work(event);
        folding.add_result(event);
        folding.add_rule(event);
        if let AppEvent::Audit(audit) = event {
            folding.add_audit(audit.clone(), self.repeating.contains(name));
        }
        if self.entries <= KEPT_MAX {
            folding.app.processes.fold(time_us, event, self.drain_us);
            folding.add_traffic(event);
            folding.add_offsets(event);
            folding.add_wait(event);
            folding.add_trace(event);
        }
    }

    /// The records that would have ended such a gap were not seen.
    pub(crate) fn is_unmeasured_gap(&self, event: &Event) -> bool {
        matches!(
            event,
            Event::Gap { group, .. } if self.process(owner_of(group)).is_some_and(App::is_unmeasured)
        )
    }

    /// The longest wait in this time of a Produce request that never got its response.
    pub(crate) fn longest_unanswered_write_us(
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

    pub(crate) fn dropped(&self) -> u64 {
        self.entries.saturating_sub(KEPT_MAX)
    }

    /// The applications, without the results that the end of the analysis adds.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &App> {
        self.all.values()
    }

    /// An application, as opposed to a group.
    pub(crate) fn process(&self, name: &str) -> Option<&App> {
        self.all.get(name).filter(|app| app.is_process())
    }
}

/// One application at the time of an event. Each method takes the events of one subject.
struct AppFold<'a> {
    app: &'a mut App,
    waits: &'a mut StallEvidence,
    time_us: i64,
    is_draining: bool,
}

impl AppFold<'_> {
    fn timed<T>(&self, earlier_us: i64, what: T) -> Timed<T> {
        let at_ms = millis(self.time_us - earlier_us);
        Timed { at_ms, what }
    }

    fn period_us(&self, for_us: i64) -> Range<i64> {
        self.time_us - for_us..self.time_us
    }

    fn follow_processes(&mut self, event: &AppEvent) {
        let app = &mut *self.app;
        app.lives.fold(self.time_us, event, self.is_draining);
        match (event, self.is_draining) {
            (AppEvent::Process { instance, state }, false) => {
                let is_running = *state == ProcessState::Running;
                app.running.insert(*instance);
                if is_running {
                    app.active.insert(*instance);
                } else {
                    app.active.remove(instance);
                }
                self.waits.record_state(self.time_us, *instance, is_running);
            }
            (AppEvent::Process { state, .. }, true) if *state == ProcessState::Stopping => {
                app.final_stop_ms.get_or_insert(millis(self.time_us));
            }
            (AppEvent::Exit(exit), false) => {
                app.running.remove(&exit.instance);
                app.active.remove(&exit.instance);
                self.waits.record_state(self.time_us, exit.instance, false);
            }
            (AppEvent::GaveUp { instance }, _) => _ = app.given_up.insert(*instance),
            (AppEvent::ExitedAfter { instance, last }, _) => app.exit_failures.push(Timed {
                at_ms: millis(self.time_us),
                what: (*instance, failure::describe(last, self.time_us)),
            }),
            (AppEvent::CrashLoop, _) => {
                let mut exits = app.exits.iter_mut();
                if let Some(last) = exits.rfind(|exit| exit.what.exit.is_restarted) {
                    last.what.is_crash = true;
                }
            }
            _ => {}
        }
    }

    fn follow_work(&mut self, event: &AppEvent) {
        let Some(work) = &mut self.app.work else {
            return;
        };
        match event {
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

    /// The events that the verdict needs, which are kept however many there are.
    fn add_result(&mut self, event: &AppEvent) {
        match event {
            AppEvent::Started {
                kind,
                tracks_progress,
                has_history,
            } => {
                self.app.kind = *kind;
                self.app.work = (*kind == AppKind::Process).then(AppWork::default);
                self.app.tracks_progress = *tracks_progress;
                self.app.has_history = *has_history;
            }
            AppEvent::Acks { acks } => _ = self.app.acks.insert(*acks),
            AppEvent::Stall(stall) => {
                self.app.hangs_after_failure |= stall.last_failure.is_some();
                self.waits.stalls.push((self.time_us, (**stall).clone()));
            }
            AppEvent::NotDecoded { api, version } => {
                self.app.not_decoded.get_or_insert((api.clone(), *version));
            }
            AppEvent::GroupReplaced { from, to } => {
                let groups = (from.clone(), to.clone());
                self.app.replaced_group.get_or_insert(groups);
            }
            AppEvent::GroupResumed { group } => {
                _ = self
                    .app
                    .replaced_group
                    .take_if(|(former, _)| former == group);
            }
            AppEvent::RejectedForGood => self.app.was_rejected = true,
            AppEvent::SecondGroup => self.app.has_joined_several_groups = true,
            AppEvent::Undecided => self.app.is_undecided = true,
            AppEvent::OffsetHeld { partition, offset } => {
                let held = (partition.clone(), *offset);
                self.app.held_offset.get_or_insert(held);
            }
            AppEvent::TransactionalId { id } => _ = self.app.transactional_ids.insert(id.clone()),
            AppEvent::TransactionLeftOpen {
                instance,
                id,
                partitions,
                for_us,
            } => {
                let open = OpenTransaction {
                    instance: *instance,
                    id: id.clone(),
                    partitions: partitions.clone(),
                };
                self.app.open_transactions.push(self.timed(*for_us, open));
            }
            AppEvent::BehindTransaction {
                partition,
                offsets,
                for_us,
            } => {
                let hidden = self.timed(*for_us, *offsets);
                self.app.hidden.insert(partition.clone(), hidden);
            }
            AppEvent::HistoryCutOff { why } => self.app.history_cut_off = Some(why.clone()),
            _ => {}
        }
    }

    /// `has_repeated`: a flow has found duplicates among its outputs.
    fn add_audit(&mut self, audit: AppAudit, has_repeated: bool) {
        let app = &mut *self.app;
        let of_reads = AppAudit {
            skipped: audit.skipped,
            reprocessed: audit.reprocessed,
            ..AppAudit::default()
        };
        if !app.tracks_progress || app.is_verifiable() {
            app.audit = audit;
        } else if app.writes_without_acks() {
            // The log cannot show the loss of unacknowledged batches, so it cannot prove that
            // nothing was lost.
            let why = "it writes with acks=0, and prints no verifiable-client lines";
            app.audit = AppAudit {
                lost: audit.lost.filter(|lost| *lost > 0),
                not_audited: Some(why.to_owned()),
                ..of_reads
            };
        } else if app.writes() {
            app.audit = audit;
            if has_repeated {
                app.leave_duplicates_to_flow();
            }
        } else {
            // An application that writes nothing has no records to lose.
            app.audit = AppAudit {
                not_audited: audit.not_audited,
                ..of_reads
            };
            app.is_audited = true;
        }
    }

    fn add_rule(&mut self, event: &AppEvent) {
        let rules = &mut self.app.rules;
        match event {
            AppEvent::Rule {
                name,
                description,
                fired,
            } => match rules.iter_mut().find(|rule| rule.name == *name) {
                Some(rule) => rule.fired = *fired,
                None => rules.push(RuleResult {
                    name: name.clone(),
                    description: description.clone(),
                    fired: *fired,
                    failure: None,
                }),
            },
            AppEvent::RuleFailed { rule: name, why } => {
                for rule in rules.iter_mut().filter(|rule| rule.name == *name) {
                    rule.failure.get_or_insert_with(|| why.clone());
                }
            }
            // A run that is cut short has no final count.
            AppEvent::Fired(firing) => {
                for rule in rules.iter_mut().filter(|rule| rule.name == firing.rule) {
                    rule.fired += 1;
                }
            }
            _ => {}
        }
    }

    fn add_trace(&mut self, event: &AppEvent) {
        match event {
            AppEvent::Fired(firing) => {
                let firing = self.timed(firing.earlier_us, firing.clone());
                self.app.trace.firings.push(firing);
            }
            AppEvent::Recovered => self.app.trace.recoveries_ms.push(millis(self.time_us)),
            AppEvent::Point(point) => self.app.trace.points.push(point.clone()),
            AppEvent::Exchange(exchange) => {
                let exchange = self.timed(exchange.earlier_us, exchange.clone());
                self.app.trace.exchanges.push(exchange);
            }
            _ => {}
        }
    }

    /// Its clients, topics, requests, rebalances and exits.
    fn add_traffic(&mut self, event: &AppEvent) {
        let app = &mut *self.app;
        let at_ms = millis(self.time_us);
        let is_measured = self.time_us >= 0 && !self.is_draining;
        match event {
            AppEvent::Client(client) => _ = app.clients.insert(client.clone()),
            AppEvent::ClientWork { client, work } => {
                app.client_work.insert((*work, client.clone()));
            }
            AppEvent::Input { topic } => _ = app.inputs.insert(topic.clone()),
            AppEvent::Topic { topic, is_output } => {
                if *is_output {
                    app.outputs.insert(topic.clone());
                }
                app.topics.insert(topic.clone());
            }
            AppEvent::UnknownTopic { topic } => _ = app.unknown_topics.insert(topic.clone()),
            AppEvent::PartitionCount { topic, count } => {
                let what = (topic.clone(), *count);
                app.partition_counts.push(Timed { at_ms, what });
            }
            AppEvent::Capped(capped) => _ = app.capped_versions.insert(capped.clone()),
            AppEvent::Violation { detail, .. } => app.protocol_errors.push(detail.clone()),
            AppEvent::ResolverLost => app.has_lost_resolver = true,
            AppEvent::Second(second) => {
                app.counts.add(&second.counts);
                app.seconds.push((**second).clone());
            }
            AppEvent::Rebalance { took_us, .. } if is_measured => {
                app.assignments += 1;
                app.longest_rebalance_ms = app.longest_rebalance_ms.max(millis(*took_us));
            }
            AppEvent::Rejoined if is_measured => app.assignments += 1,
            AppEvent::Exit(exit) if !exit.is_planned || !self.is_draining => {
                let what = AppExit {
                    is_crash: exit.is_crash(),
                    exit: exit.clone(),
                };
                app.exits.push(Timed { at_ms, what });
            }
            _ => {}
        }
    }

    fn add_offsets(&mut self, event: &AppEvent) {
        let app = &mut *self.app;
        let at_ms = millis(self.time_us);
        match event {
            AppEvent::Progress(what) => app.progress.push(Timed { at_ms, what: *what }),
            AppEvent::Skipped {
                partition,
                from,
                to,
                reason,
                is_to_end,
                is_reset,
            } => {
                let what = Skip {
                    partition: partition.clone(),
                    offsets: to.abs_diff(*from),
                    records: Count::UNKNOWN,
                    is_planned: false,
                    to: *to,
                    is_to_end: *is_to_end,
                    is_reset: *is_reset,
                    reason: *reason,
                };
                app.skips.push(Timed { at_ms, what });
            }
            AppEvent::CommittedUnacknowledged { for_us, .. } => {
                app.early_commits.push(millis(self.time_us - for_us)..at_ms);
            }
            AppEvent::Offsets {
                partition,
                position,
                committed,
            } => {
                let samples = app.offsets.entry(partition.clone()).or_default();
                samples.push(OffsetSample {
                    at_ms,
                    position: *position,
                    committed: *committed,
                });
            }
            AppEvent::Resumed(resumed) => {
                // The reader can catch up before the next sample.
                let samples = app.offsets.entry(resumed.partition.clone()).or_default();
                samples.push(OffsetSample {
                    at_ms,
                    position: Some(resumed.offset),
                    committed: resumed.committed,
                });
                let what = resumed.clone();
                app.resumed.push(Timed { at_ms, what });
            }
            _ => {}
        }
    }

    /// The events that explain stalls.
    fn add_wait(&mut self, event: &AppEvent) {
        match event {
            AppEvent::Problem {
                node,
                problem,
                for_us,
                ..
            } => self.add_problem(*node, problem, *for_us),
            AppEvent::Unanswered {
                instance,
                api,
                node,
                for_us,
                is_late,
            } => self.waits.unanswered.push(Unanswered {
                instance: *instance,
                during: self.period_us(*for_us),
                api: api.clone(),
                node: *node,
                is_late: *is_late,
            }),
            AppEvent::CoordinatorLost { node, for_us } => {
                let lost = (self.period_us(*for_us), *node);
                self.waits.lost_coordinators.push(lost);
            }
            AppEvent::LongTransaction { for_us } => {
                self.waits.transactions.push(self.period_us(*for_us));
            }
            AppEvent::Misrouted {
                instance,
                partition,
                node,
                leader,
                known_for_us,
            } => self.add_misrouted(Misrouted {
                instance: *instance,
                partition: partition.clone(),
                node: *node,
                leader: *leader,
                known_since_us: self.time_us - known_for_us,
                during: self.period_us(0),
                requests: 1,
            }),
            _ => {}
        }
    }

    fn add_problem(&mut self, node: BrokerId, problem: &ConnectionProblem, for_us: i64) {
        match *problem {
            ConnectionProblem::Tls(ref why) => {
                self.app.tls_failure = Some(self.timed(0, (node, why.clone())));
            }
            ConnectionProblem::UnsupportedVersion {
                api,
                version,
                lowest,
                highest,
            } if self.app.unsupported.iter().all(|known| known.api != api) => {
                self.app.unsupported.push(UnsupportedRequest {
                    at_ms: millis(self.time_us),
                    node,
                    api,
                    version,
                    lowest,
                    highest,
                });
            }
            _ => {}
        }
        let problem = (self.period_us(for_us), node, problem.clone());
        self.waits.problems.push(problem);
    }

    fn add_misrouted(&mut self, new: Misrouted) {
        let is_same = |known: &&mut Misrouted| {
            (known.instance, &known.partition, known.known_since_us)
                == (new.instance, &new.partition, new.known_since_us)
        };
        let all = &mut self.waits.misrouted;
        match all.iter_mut().rev().take(1_000).find(is_same) {
            Some(known) => {
                known.during.end = new.during.end;
                known.requests += 1;
            }
            None => all.push(new),
        }
    }
}
