//! The checks of harm to records. Harm fails a run, unless the plan has an expectation on its
//! metric, which then decides.
//!
//! A strict run accepts no lost, skipped or rejected record, whatever its expectations say.

use super::Evidence;
use super::checks::reason_if;
use crate::apps::model::RejectedRecords;
use crate::count::Count;
use crate::expect::Expected;
use crate::metrics::{MetricKey, MetricSource, Unknown};
use crate::problems::model::{Key, Problem};
use chaos_common::digits::counted;
use chaos_model::problem::Kind;
use chaos_model::{Audited, Fate, GroupMetric, MetricId, ProducerSpec, Window};

const FAILED: MetricId = MetricId::Records(Fate::Failed);

impl Evidence<'_> {
    /// Whether an expectation without a `group` counts this client. Some metrics leave out the
    /// applications if the plan has own groups.
    pub(super) fn is_in_total(&self, metric: MetricId, client: &str) -> bool {
        let settings = &self.analysis.settings;
        let has_planned_groups = match metric {
            MetricId::Group(GroupMetric::NotAtomic) => settings
                .plan
                .as_ref()
                .is_some_and(|plan| plan.has_transactional_producers()),
            MetricId::Group(_) => !settings.consumer_groups().is_empty(),
            _ => false,
        };
        !has_planned_groups || self.process(client).is_none()
    }

    /// Whether expectations judge all that this metric counts of this client. One with a `window`
    /// says nothing about the rest of the run.
    fn expects(&self, metric: MetricId, client: &str) -> bool {
        self.covers_all(metric, client, |expected| expected.is_on(metric))
    }

    fn covers_all(
        &self,
        metric: MetricId,
        client: &str,
        is_relevant: impl Fn(&Expected) -> bool,
    ) -> bool {
        let mut windows = Vec::new();
        for expected in self
            .analysis
            .expected
            .iter()
            .filter(|expected| is_relevant(expected))
        {
            if !expected
                .group()
                .map_or_else(|| self.is_in_total(metric, client), |group| group == client)
            {
                continue;
            }
            match expected.limited_window() {
                None => return true,
                Some(window) if !windows.contains(&window) => windows.push(window),
                Some(_) => {}
            }
        }
        let measured = MetricSource::of(self.analysis, self.findings);
        let proven = |window: &Window| {
            let key = MetricKey {
                metric,
                group: Some(client.to_owned()),
                window: window.clone(),
            };
            match measured.value_of(&key, &[]) {
                Ok(count) => count as u64,
                Err(Unknown::AtLeast { count, .. }) => count,
                Err(_) => 0,
            }
        };
        !windows.is_empty() && windows.into_iter().map(proven).sum::<u64>() >= proven(&Window::Run)
    }

    fn allows_loss(&self, metric: MetricId, client: &str) -> bool {
        !self.analysis.settings.is_strict() && self.expects(metric, client)
    }

    fn expects_failures(&self, client: &str) -> bool {
        self.covers_all(FAILED, client, |expected| {
            expected.is_on(FAILED)
                || expected.is_on(MetricId::RecordsFailedPercent)
                || expected.requires_failures(client)
        })
    }

    /// A benchmark closes its clients after the measured time, with whatever they still hold.
    fn failed_only_when_cut_off(&self, client: &str) -> bool {
        let Some(end_us) = self.analysis.load_test.chosen_end_us() else {
            return false;
        };
        let mut failures = self
            .analysis
            .errors
            .sums()
            .filter(|(key, _)| key.is_failure() && key.group == client);
        failures.all(|(_, sum)| sum.first_us >= end_us)
    }

    fn is_idempotent(&self, client: &str) -> bool {
        let settings = &self.analysis.settings;
        let is_transactional = settings.plan.as_ref().is_some_and(|plan| {
            plan.producer(client)
                .is_some_and(|group| group.transaction.is_some())
        });
        is_transactional
            || settings
                .group(client)
                .is_some_and(ProducerSpec::is_idempotent)
    }
}

/// The metric, the client and the count in words, if the problem is about the records of a client.
fn harmed(problem: &Problem) -> Option<(MetricId, &str, String)> {
    let Key::Records(metric, client) = &problem.key else {
        return None;
    };
    Some((*metric, client, problem.records?.records()))
}

pub(super) fn lost(run: &Evidence<'_>, problem: &Problem) -> Vec<String> {
    match harmed(problem) {
        Some((
            metric @ (MetricId::Harmed(Kind::Lost) | MetricId::Group(GroupMetric::OutputLost)),
            name,
            records,
        )) => reason_if(
            !run.allows_loss(metric, name),
            format!("`{name}` lost {records}"),
        ),
        _ => Vec::new(),
    }
}

pub(super) fn skipped(run: &Evidence<'_>, problem: &Problem) -> Vec<String> {
    let Some((metric @ MetricId::Group(GroupMetric::Skipped), name, records)) = harmed(problem)
    else {
        return Vec::new();
    };
    reason_if(
        !run.allows_loss(metric, name),
        format!("`{name}` skipped {records}"),
    )
}

/// The failures that a client reports or logs, and its indeterminate records that the audit did not find.
pub(super) fn failed(run: &Evidence<'_>, problem: &Problem) -> Vec<String> {
    let Some((FAILED, name, records)) = harmed(problem) else {
        return Vec::new();
    };
    let is_logged = run
        .findings
        .account(name)
        .is_some_and(|account| account.logged_failures().is_some());
    let is_reported = is_logged || run.process(name).is_none_or(|app| app.failed > Some(0));
    let is_allowed = run.expects_failures(name) || run.failed_only_when_cut_off(name);
    reason_if(
        is_reported && !is_allowed,
        format!("`{name}` failed to write {records}"),
    )
}

/// What the wire proves of an application's failures.
pub(super) fn rejected(run: &Evidence<'_>, problem: &Problem) -> Vec<String> {
    let Some((FAILED, name, _)) = harmed(problem) else {
        return Vec::new();
    };
    let Some(app) = run.process(name) else {
        return Vec::new();
    };
    // An application that reports its failures has the check above.
    if !run.analysis.settings.is_strict() && (app.is_verifiable() || run.expects_failures(name)) {
        return Vec::new();
    }
    let mut reasons = Vec::new();
    for RejectedRecords {
        error,
        records,
        message,
        ..
    } in &app.rejected_records
    {
        let records = Count::exactly(*records).records();
        let message = message.trim_end_matches('.');
        reasons.push(format!(
            "`{name}` got {error} for {records}, and did not send them again: {message}"
        ));
    }
    reasons.extend(app.describe_never_written());
    reasons
}

/// An application can repeat a record itself, which idempotence does not prevent. Only a flow can
/// judge that.
pub(super) fn duplicated(run: &Evidence<'_>, problem: &Problem) -> Vec<String> {
    match harmed(problem) {
        Some((metric @ MetricId::Harmed(Kind::Duplicated), name, records)) => reason_if(
            run.is_idempotent(name) && !run.expects(metric, name),
            format!("`{name}` duplicated {records}, despite idempotence"),
        ),
        Some((metric @ MetricId::Group(GroupMetric::OutputDuplicated), name, records)) => {
            let is_transactional = run
                .consumer_group(name)
                .is_some_and(|group| group.transactions.is_some());
            let text = format!("`{name}` duplicated {records} in its output, despite transactions");
            reason_if(is_transactional && !run.expects(metric, name), text)
        }
        _ => Vec::new(),
    }
}

pub(super) fn reordered(run: &Evidence<'_>, problem: &Problem) -> Vec<String> {
    let Some((metric @ MetricId::Harmed(Kind::Reordered), name, records)) = harmed(problem) else {
        return Vec::new();
    };
    reason_if(
        run.is_idempotent(name) && !run.expects(metric, name),
        format!("`{name}` wrote {records} out of order, despite idempotence"),
    )
}

pub(super) fn broken_flow(run: &Evidence<'_>, problem: &Problem) -> Vec<String> {
    let Key::Flow(name, kind) = &problem.key else {
        return Vec::new();
    };
    let flows = run.flows.iter().filter(|flow| flow.name == *name);
    let broken = flows
        .flat_map(|flow| flow.broken_kinds.iter().zip(&flow.broken))
        .filter(|(broken, _)| *broken == kind);
    broken
        .map(|(_, how)| format!("flow `{name}`: {how}"))
        .collect()
}

/// Only in a strict run. Any harm that a bug does has a check of its own.
pub(super) fn client_bug(run: &Evidence<'_>, problem: &Problem) -> Vec<String> {
    reason_if(
        matches!(problem.key, Key::Bug(..)) && run.analysis.settings.is_strict(),
        &problem.effect,
    )
}

pub(super) fn not_atomic(run: &Evidence<'_>, name: &str) -> Vec<String> {
    let count = run
        .analysis
        .groups
        .transactions
        .get(name)
        .and_then(|counts| counts.not_atomic)
        .unwrap_or(0);
    let is_broken = count > 0 && !run.expects(MetricId::Group(GroupMetric::NotAtomic), name);
    reason_if(
        is_broken,
        format!(
            "`{name}` had {} that the log does not hold as reported",
            counted(count as usize, "transaction")
        ),
    )
}

pub(super) fn corrupt(run: &Evidence<'_>) -> Vec<String> {
    let count = run.findings.audit.as_ref().map_or(0, |audit| audit.corrupt);
    let is_expected = run
        .analysis
        .expected
        .iter()
        .any(|expected| expected.is_on(MetricId::Audited(Audited::Corrupt)));
    reason_if(
        count > 0 && !is_expected,
        format!(
            "the audit found {} with a wrong checksum",
            Count::exactly(count).records()
        ),
    )
}

/// The audit that these checks rely on is missing or incomplete. Only a strict run requires one
/// that the plan has ruled out.
pub(super) fn not_audited(run: &Evidence<'_>, name: &str) -> Vec<String> {
    let Evidence {
        analysis, findings, ..
    } = run;
    // An early end has its own reason.
    let is_due = analysis.is_audit_planned(name)
        && analysis.ending.early().is_none()
        && analysis.ending.time_us().is_some();
    if !analysis.settings.is_strict() && !is_due {
        return Vec::new();
    }
    let why = match (run.process(name), run.consumer_group(name), &findings.audit) {
        (Some(app), ..) => app.audit.not_audited.clone().filter(|_| app.writes()),
        (None, Some(group), _) => group.not_audited.clone(),
        (None, None, Some(audit)) => audit.gap(Some(name)),
        (None, None, None) => Some(
            analysis
                .audit
                .skipped()
                .unwrap_or("the audit is incomplete")
                .to_owned(),
        ),
    };
    Vec::from_iter(
        why.map(|why| format!("it is unknown whether `{name}` lost or skipped records: {why}")),
    )
}
