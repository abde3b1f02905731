//! The checks of harm to records. Harm fails a run, unless the plan has an expectation on its metric, which then decides.
//!
//! A strict run accepts no lost, skipped or rejected record, whatever its expectations say.

use super::Evidence;
use super::checks::reason_if;
use crate::analyze::apps::model::RejectedRecords;
use crate::analyze::incident::damage::model::{Damage, Harm};
use crate::analyze::metrics::{MetricKey, MetricSource, Unknown};
use crate::digits::counted;
use crate::model::{Audited, Fate, GroupMetric, MetricId, ProducerSpec, Window};

fn records(count: u64) -> String {
    counted(count as usize, "record")
}

impl Evidence<'_> {
    /// Whether an expectation judges this metric for this client.
    fn expects(&self, metric: MetricId, client: &str) -> bool {
        let settings = &self.analysis.settings;
        let has_planned_groups = match metric {
            MetricId::Group(GroupMetric::NotAtomic) => settings.plan.as_ref().is_some_and(|plan| !plan.transactions.is_empty()),
            MetricId::Group(_) => !settings.consumer_groups().is_empty(),
            _ => false,
        };
        // Without a `group`, those metrics leave out the applications.
        let is_in_total = !has_planned_groups || self.process(client).is_none();
        let mut on_metric = self.analysis.expected.iter().filter(|expected| expected.is_on(metric));
        on_metric.any(|expected| expected.group().map_or(is_in_total, |group| group == client))
    }

    fn allows_loss(&self, metric: MetricId, client: &str) -> bool {
        !self.analysis.settings.is_strict() && self.expects(metric, client)
    }

    fn expects_failures(&self, client: &str) -> bool {
        self.expects(MetricId::Records(Fate::Failed), client)
            || self.expects(MetricId::RecordsFailedPercent, client)
            || self.expects_acks(client)
    }

    /// A benchmark closes its clients after the measured time, with whatever they still hold.
    fn failed_only_when_cut_off(&self, client: &str) -> bool {
        let Some(end_us) = self.analysis.load_test.chosen_end_us() else { return false };
        let mut failures = self.analysis.errors.sums().filter(|(key, _)| key.is_failure() && key.group == client);
        failures.all(|(_, sum)| sum.first_us >= end_us)
    }

    /// A flow has its own check.
    fn damage_of<'a>(&'a self, client: &'a str, kind: Harm) -> impl Iterator<Item = &'a Damage> {
        self.damage.iter().filter(move |damage| damage.kind == kind && damage.flow.is_none() && damage.group.as_deref() == Some(client))
    }

    fn is_idempotent(&self, client: &str) -> bool {
        let settings = &self.analysis.settings;
        let is_transactional = settings.plan.as_ref().is_some_and(|plan| plan.transactions.contains_key(client));
        is_transactional || settings.group(client).is_some_and(ProducerSpec::is_idempotent)
    }
}

pub(super) fn lost(run: &Evidence<'_>, name: &str) -> Vec<String> {
    let mut lost = 0;
    if !run.allows_loss(MetricId::Audited(Audited::Lost), name) {
        let of_producers = run.findings.audit.as_ref().map_or(0, |audit| audit.counts(Some(name)).lost);
        let of_app = run.process(name).and_then(|app| app.audit.lost).unwrap_or(0);
        let deleted: u64 = run.damage_of(name, Harm::Lost).filter(|damage| damage.is_planned).map(|damage| damage.records).sum();
        lost += (of_producers + of_app).saturating_sub(deleted);
    }
    if !run.allows_loss(MetricId::Group(GroupMetric::OutputLost), name) {
        lost += run.consumer_group(name).and_then(|group| group.output_lost).unwrap_or(0);
    }
    reason_if(lost > 0, format!("`{name}` lost {}", records(lost)))
}

pub(super) fn skipped(run: &Evidence<'_>, name: &str) -> Vec<String> {
    if run.allows_loss(MetricId::Group(GroupMetric::Skipped), name) {
        return Vec::new();
    }
    let skipped = match run.process(name) {
        Some(app) => app.audit.skipped.unwrap_or_else(|| app.skipped_on_wire()),
        None => run.consumer_group(name).and_then(|group| group.totals.skipped).unwrap_or(0),
    };
    reason_if(skipped > 0, format!("`{name}` skipped {}", records(skipped)))
}

/// The failures that a client reports, and its indeterminate records that the audit did not find.
pub(super) fn failed(run: &Evidence<'_>, name: &str) -> Vec<String> {
    if run.expects_failures(name) || run.process(name).is_some_and(|app| !app.is_verifiable()) || run.failed_only_when_cut_off(name) {
        return Vec::new();
    }
    let key = MetricKey { metric: MetricId::Records(Fate::Failed), group: Some(name.to_owned()), window: Window::Run };
    let failed = match MetricSource::of(run.analysis, run.findings).value_of(&key, &[]) {
        Ok(count) => count as u64,
        Err(Unknown::AtLeast { count, .. }) => count,
        // A consumer group sends nothing.
        Err(_) => 0,
    };
    reason_if(failed > 0, format!("`{name}` failed to write {}", records(failed)))
}

/// What the wire proves of an application's failures.
pub(super) fn rejected(run: &Evidence<'_>, name: &str) -> Vec<String> {
    let Some(app) = run.process(name) else { return Vec::new() };
    // An application that reports its failures has the check above.
    if !run.analysis.settings.is_strict() && (app.is_verifiable() || run.expects_failures(name)) {
        return Vec::new();
    }
    let mut reasons = Vec::new();
    for RejectedRecords { error, records: count, message, .. } in &app.rejected_records {
        let message = message.trim_end_matches('.');
        reasons.push(format!("`{name}` got {error} for {}, and did not send them again: {message}", records(*count)));
    }
    reasons
}

/// An application can repeat a record itself, which idempotence does not prevent. Only a flow can judge that.
pub(super) fn duplicated(run: &Evidence<'_>, name: &str) -> Vec<String> {
    if let Some(group) = run.consumer_group(name).filter(|group| !group.is_app) {
        let count = group.output_duplicated.unwrap_or(0);
        let is_broken = count > 0 && group.transactions.is_some() && !run.expects(MetricId::Group(GroupMetric::OutputDuplicated), name);
        return reason_if(is_broken, format!("`{name}` duplicated {} in its output, despite transactions", records(count)));
    }
    let count = run.findings.audit.as_ref().map_or(0, |audit| audit.counts(Some(name)).duplicated);
    let is_broken = count > 0 && run.is_idempotent(name) && !run.expects(MetricId::Audited(Audited::Duplicated), name);
    reason_if(is_broken, format!("`{name}` duplicated {}, despite idempotence", records(count)))
}

pub(super) fn reordered(run: &Evidence<'_>, name: &str) -> Vec<String> {
    let count = run.findings.audit.as_ref().map_or(0, |audit| audit.counts(Some(name)).out_of_order);
    let is_broken = count > 0 && run.is_idempotent(name) && !run.expects(MetricId::Audited(Audited::OutOfOrder), name);
    reason_if(is_broken, format!("`{name}` wrote {} out of order, despite idempotence", records(count)))
}

pub(super) fn not_atomic(run: &Evidence<'_>, name: &str) -> Vec<String> {
    let count = run.analysis.groups.transactions.get(name).and_then(|counts| counts.not_atomic).unwrap_or(0);
    let is_broken = count > 0 && !run.expects(MetricId::Group(GroupMetric::NotAtomic), name);
    reason_if(is_broken, format!("`{name}` had {} that the log does not hold as reported", counted(count as usize, "transaction")))
}

pub(super) fn corrupt(run: &Evidence<'_>) -> Vec<String> {
    let count = run.findings.audit.as_ref().map_or(0, |audit| audit.corrupt);
    let is_expected = run.analysis.expected.iter().any(|expected| expected.is_on(MetricId::Audited(Audited::Corrupt)));
    reason_if(count > 0 && !is_expected, format!("the audit found {} with a wrong checksum", records(count)))
}

/// The audit that these checks rely on is missing or incomplete. Only a strict run requires one that the plan has ruled out.
pub(super) fn not_audited(run: &Evidence<'_>, name: &str) -> Vec<String> {
    let Evidence { analysis, findings, .. } = run;
    // An early end has its own reason.
    let is_due = analysis.is_audit_planned(name) && analysis.ending.early().is_none() && analysis.ending.time_us().is_some();
    if !analysis.settings.is_strict() && !is_due {
        return Vec::new();
    }
    let why = match (run.process(name), run.consumer_group(name), &findings.audit) {
        (Some(app), ..) => app.audit.not_audited.clone().filter(|_| app.writes()),
        (None, Some(group), _) => group.not_audited.clone(),
        (None, None, Some(audit)) => audit.gap(Some(name)),
        (None, None, None) => Some(analysis.audit.skipped().unwrap_or("the audit is incomplete").to_owned()),
    };
    Vec::from_iter(why.map(|why| format!("it is unknown whether `{name}` lost or skipped records: {why}")))
}
