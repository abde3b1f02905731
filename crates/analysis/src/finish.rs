//! Turns the state of the folds into findings: measurements, then incidents, problems and the
//! verdict.

use std::collections::BTreeMap;

use crate::findings::{ExpectationFinding, GroupFinding, StepFinding};
use crate::layers::path::OutageExplainer;
use crate::metrics::MetricSource;
use crate::outage::metrics::OutageReport;
use crate::parts::RunPart;
use crate::roles::Roles;
use crate::{
    Analysis, Findings, account, by_setting, expect, incident, lateness, layers, load, outage,
    problems, summary, verdict, warnings,
};
use chaos_app_tracker::bug::BugKind;
use chaos_common::ids::TopicName;
use chaos_common::ordering::CollectTree;
use chaos_recording::event::{GroupInfo, RunStarted, Totals};
use chaos_recording::files::{RecoveryRow, millis};
use chaos_recording::step::StepRecord;

/// The limit on rows for pairs that a step did not affect. Beyond it, only outages are written.
pub(crate) const ZERO_ROWS_MAX: usize = 100_000;

impl Analysis {
    pub fn recovery_rows(&self, zeros: bool) -> impl Iterator<Item = RecoveryRow> {
        outage::metrics::rows(self, zeros && !self.too_many_zero_rows())
    }

    /// The findings from all events so far.
    #[must_use]
    pub fn finish(&self) -> Findings {
        self.findings().clone()
    }

    pub fn findings(&self) -> &Findings {
        self.results
            .get_or_init(|| Box::new(self.compute_findings()))
    }

    /// The findings that metrics are computed from, except the layers. It explains no outage, which
    /// is the slow part of a large run.
    pub(crate) fn measurements(&self) -> Findings {
        let groups: Vec<GroupFinding> = self
            .groups()
            .iter()
            .map(|group| self.group(group))
            .collect();
        let names: Vec<String> = groups.iter().map(|group| group.name.clone()).collect();
        let mut totals = Totals::default();
        for group in &groups {
            totals.add(&group.totals);
        }
        let generator = self.generator.finding();
        let workers = self.workers.findings(&self.generator);
        let mut findings = Findings {
            totals,
            lateness: lateness::Lateness::new(&generator, &workers),
            workers,
            requesters: self.requesters.findings(),
            consumers: self.consumers.findings(),
            storm: self.storm.findings(),
            growth: self.growth.findings(&self.steps, &names),
            probes: self.layers.probes(),
            audit: self.audit.finding(&self.steps),
            generator,
            stretches_not_kept: self.intervals.dropped
                + self.groups.dropped()
                + self.apps.dropped(),
            unplanned: self.unplanned.findings(),
            events_lost: self.events_lost,
            proxy_refused: self.proxy_refused,
            ended_ms: self.ending.time_us().map(millis),
            groups,
            ..Findings::default()
        };
        findings.accounts = account::clients::all(self, &findings);
        findings
    }

    fn compute_findings(&self) -> Findings {
        let explainer = OutageExplainer::new(self, &self.attribution().outages);
        let outages = outage::metrics::report(self);
        let mut findings = Findings {
            steps: self
                .steps
                .steps()
                .map(|step| self.step(step, &outages))
                .collect(),
            outside_steps: outages.outside.clone(),
            warm_up_stalls: outages.warm_up.clone(),
            layers: layers::bottleneck::step_findings(self, &explainer),
            warnings: warnings::run_warnings(self),
            program_warnings: self.program_warnings.clone(),
            commands: self.effects.commands(),
            main_error: self.main_error(i64::MIN..i64::MAX),
            consumer_errors: self.consumers.errors(),
            consumer_groups: self.consumer_groups().to_vec(),
            transactions: self.groups.transactions.clone(),
            machine_busy_percent: self.machine_busy_percent,
            step_labels: self.labels.findings(&self.settings),
            load_test: self.load_test(),
            watch: self.watched.clone(),
            overload: self.load_test.overload(),
            backlogs: self.load_test.backlogs(),
            has_feeder: self.has_feeder(),
            file_settings: self.settings.file_settings().to_vec(),
            unacknowledged: self.settings.unacknowledged().map(str::to_owned).collect(),
            repetition: incident::Repetition::of_run(&self.settings),
            roles: self.roles(),
            is_unoptimised: self.run().is_some_and(RunStarted::is_unoptimised),
            deleted_topics: self.deleted_topics(),
            ..self.measurements()
        };
        findings.unaudited = findings
            .groups
            .iter()
            .map(|group| &group.name)
            .filter(|name| !self.is_audit_planned(name))
            .cloned()
            .collect();
        findings
            .warnings
            .extend(warnings::clock_warning(&findings.workers));
        findings.traffic = MetricSource::of(self, &findings).traffic();
        (findings.incidents, findings.other_changes) =
            incident::incidents(self, &explainer, &findings.layers);
        findings.apps = self.apps(&explainer, &findings, &findings.incidents);
        findings.flows = self
            .effects
            .flows(&findings.incidents, &findings.apps, &self.settings);
        self.add_exposures(&mut findings);
        findings.damage =
            incident::damage::find_all(self, &findings.incidents, &findings.apps, &findings.flows);
        findings.accounts = account::clients::all(self, &findings);
        forget_made_up_errors(&mut findings);
        findings.expectations = self.check_expectations(&findings);
        self.judge(&mut findings, &outages);
        findings.summary = summary::sentences(&findings);
        findings
    }

    fn check_expectations(&self, findings: &Findings) -> Vec<ExpectationFinding> {
        let measured = MetricSource::of(self, findings);
        let mut expectations = Vec::from_iter(
            self.expected
                .iter()
                .map(|expected| expected.check(&measured)),
        );
        if let Some(worker) = self.workers.incomplete() {
            for expectation in &mut expectations {
                expect::check::invalidate(
                    expectation,
                    format!("the results of {} are incomplete", worker.title()),
                );
            }
        }
        expectations
    }

    /// Adds the problems, and the verdicts that follow from them.
    fn judge(&self, findings: &mut Findings, outages: &OutageReport) {
        let found = problems::find(findings);
        let decision = verdict::decide(&verdict::Evidence {
            analysis: self,
            findings,
            outages,
            workers: &findings.workers,
            apps: &findings.apps,
            flows: &findings.flows,
            commands: &findings.commands,
            problems: &found,
        });
        for (app, judgement) in findings.apps.iter_mut().zip(&decision.of_apps) {
            if let Some(work) = &mut app.work {
                work.verdict = judgement.verdict;
                (work.reason_codes, work.reasons) = judgement.codes_and_texts();
            }
        }
        findings.verdict = decision.of_run.verdict;
        (findings.reason_codes, findings.reasons) = decision.of_run.codes_and_texts();
        findings.checks = decision.checks;

        let reasons = &decision.of_run.reasons;
        findings.problems = problems::complete(found, reasons, self, findings);
        let is_reason = findings
            .reason_codes
            .iter()
            .any(|code| code.class == verdict::Class::GeneratorLate);
        if let Some(late) = findings.lateness.describe().filter(|_| !is_reason) {
            findings.warnings.insert(
                0,
                format!("{late}; times that this could have changed are unknown"),
            );
        }
        findings.by_setting = by_setting::BySetting::of(self, findings);
        for (position, problem) in findings.problems.iter().enumerate() {
            for case in problem
                .reasons
                .iter()
                .flat_map(|reason| &reasons[*reason].cases)
            {
                let problems = &mut findings.checks[*case].problems;
                if !problems.contains(&position) {
                    problems.push(position);
                }
            }
        }
    }

    pub(crate) fn deleted_topics(&self) -> BTreeMap<TopicName, u32> {
        let mut deleted = BTreeMap::new();
        for topic in self
            .steps
            .steps()
            .filter(|step| step.acknowledged_us.is_some())
            .filter_map(|step| step.subject.deleted_topic())
        {
            *deleted.entry(topic.clone()).or_insert(0) += 1;
        }
        deleted
    }

    pub(crate) fn too_many_zero_rows(&self) -> bool {
        self.intervals.pairs.len() * self.attribution().windows.len() > ZERO_ROWS_MAX
    }

    /// The groups that the run declared, and any others that its events mention.
    fn groups(&self) -> Vec<GroupInfo> {
        let mut groups = self
            .run
            .as_ref()
            .map_or_else(Vec::new, |run| run.groups.clone());
        for (name, load) in self.loads.iter() {
            if !groups.iter().any(|group| group.name == name) {
                let producers = u32::try_from(load.producers.len()).unwrap_or(u32::MAX);
                groups.push(GroupInfo {
                    name: name.to_owned(),
                    engine: String::new(),
                    producers,
                    share: None,
                });
            }
        }
        groups
    }

    fn group(&self, info: &GroupInfo) -> GroupFinding {
        let nothing = load::GroupLoad::default();
        let load = self.loads.get(&info.name).unwrap_or(&nothing);
        let stages = self.first_acks.finding(&info.name);
        GroupFinding {
            name: info.name.clone(),
            engine: info.engine.clone(),
            producers: info.producers,
            totals: load.totals(info.producers),
            warmup_totals: load.counts(RunPart::Warmup),
            metadata_requests: self.requests.finding(&info.name),
            first_ack_ms: stages.acknowledged,
            first_ack_stages_ms: stages,
            latency: load.latency(),
            outage_threshold_ms: millis(self.basis(&info.name).threshold_us),
            blocked_metadata_ms: load.blocked_metadata_ms(),
            blocked_memory_ms: load.blocked_memory_ms(),
            process: self.processes.finding(&info.name),
            cached_partitions: load.cached_partitions.get().copied().flatten(),
            warnings: self
                .group_warnings
                .get(&info.name)
                .into_iter()
                .flatten()
                .cloned()
                .collect(),
        }
    }

    fn step(&self, step: &StepRecord, outages: &OutageReport) -> StepFinding {
        StepFinding {
            step: step.step.0,
            parent: step.parent.map(|parent| parent.0),
            round: step.round,
            action: step.action.clone(),
            target: step.target.clone(),
            nodes: step.nodes.iter().map(|node| node.0).collect(),
            was_controller: step.was_controller,
            requested_ms: millis(step.requested_us),
            acknowledged_ms: step.acknowledged_us.map(millis),
            observed_ms: step.observed_us.map(millis),
            outcome: step.outcome.map(|outcome| outcome.name().to_owned()),
            detail: step.detail.clone(),
            has_parts: self
                .steps
                .steps()
                .any(|other| other.parent == Some(step.step)),
            outages: outages.by_step.get(&step.step).cloned().unwrap_or_default(),
        }
    }
}

/// The wire takes a retry with other contents for a record that was never sent again. Where a flow
/// has shown otherwise, that suspicion appears nowhere.
fn forget_made_up_errors(findings: &mut Findings) {
    for account in findings
        .accounts
        .iter()
        .filter(|account| account.has_made_up_errors)
    {
        findings.main_error.remove(&account.client);
        for app in findings
            .apps
            .iter_mut()
            .filter(|app| app.name == account.client)
        {
            app.rejected_records.clear();
            app.audit.never_written = 0;
            app.bugs.retain(|bug| bug.bug != BugKind::NoRetry);
        }
    }
}

impl Analysis {
    pub fn roles(&self) -> Roles {
        let plan = self.settings.plan.as_ref();
        let controllers = match plan.filter(|plan| plan.existing.is_none()) {
            // The metadata log would miss a broker that is still joining.
            Some(plan) => {
                let layout = plan.cluster.layout;
                let brokers = layout.brokers();
                let voters = layout.controllers().into_iter();
                voters
                    .filter(|node| !brokers.contains(node))
                    .map(|node| node.0)
                    .collect_tree()
            }
            None => {
                let targets = self.steps.steps().flat_map(|step| &step.nodes);
                targets
                    .filter(|node| self.layers.is_controller_only(**node))
                    .map(|node| node.0)
                    .collect_tree()
            }
        };
        Roles {
            controllers,
            uses_zookeeper: self.settings.uses_zookeeper(),
        }
    }
}
