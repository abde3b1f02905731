//! Metrics from the audit. An incomplete audit makes them unknown: no loss in the readable part
//! does not mean no loss.

use super::Unknown;
use super::scope::{Scope, count};
use crate::analyze::apps::model::App;
use crate::model::{Audited, FlowMetric};
use crate::record::effects::FlowResult;

impl Scope<'_> {
    pub(super) fn audited(&self, what: Audited) -> Result<f64, Unknown> {
        let Some(audit) = &self.measured.findings.audit else {
            let why = self
                .measured
                .analysis
                .audit
                .skipped()
                .unwrap_or("the run ended before that");
            return Err(Unknown::NotAudited(why.to_owned()));
        };
        let group = self
            .group
            .filter(|_| !matches!(what, Audited::Corrupt | Audited::Foreign));
        if let Some(gap) = audit.gap(group) {
            return Err(Unknown::NotWhole(gap));
        }
        let counts = audit.counts(group);
        let of_producers = match what {
            Audited::Found => counts.found,
            Audited::Lost => counts.lost,
            Audited::Duplicated => counts.duplicated,
            Audited::OutOfOrder => counts.out_of_order,
            Audited::FailedFound => counts.failed_found,
            Audited::IndeterminateFound => counts.indeterminate_found,
            Audited::Corrupt => audit.corrupt,
            Audited::Foreign => {
                let of_apps = self
                    .measured
                    .analysis
                    .apps
                    .iter()
                    .flat_map(|app| [app.audit.found, app.audit.written_without_ack]);
                audit.foreign.saturating_sub(of_apps.flatten().sum())
            }
        };
        let deleted = if what == Audited::Lost {
            self.measured.findings.deleted_records(group)
        } else {
            0
        };
        let total = (of_producers + self.of_apps(what)?).saturating_sub(deleted);
        match what {
            Audited::OutOfOrder => self
                .bounded_by_apps(
                    total,
                    |app| app.audit.out_of_order.is_some(),
                    |flow| flow.keeps_order,
                )
                .map(count),
            _ => Ok(count(total)),
        }
    }

    pub(super) fn of_flows(&self, metric: FlowMetric) -> Result<f64, Unknown> {
        let of_flow = |FlowResult { name, outcome, .. }: &FlowResult| {
            let known = match metric {
                FlowMetric::Missing => outcome.counts.missing,
                FlowMetric::Duplicated => outcome.counts.duplicated,
                FlowMetric::OutOfOrder => outcome.counts.out_of_order,
            };
            match outcome.unknown.first() {
                // Nothing was found in the part that was checked, which says nothing about the
                // rest.
                Some(why) if known.unwrap_or(0) == 0 => {
                    Err(Unknown::NotWhole(format!("flow `{name}`: {why}")))
                }
                _ => known.ok_or(Unknown::NotSeen),
            }
        };
        let flows = self.measured.analysis.effects.flow_results();
        if flows.is_empty() {
            return Err(Unknown::NotSeen);
        }
        flows.iter().map(of_flow).sum::<Result<u64, _>>().map(count)
    }

    /// Applications for which the wire cannot show the count are skipped. It is unknown only if no
    /// other group has it.
    fn of_apps(&self, what: Audited) -> Result<u64, Unknown> {
        let mut sum = 0;
        let mut is_counted = self.groups().next().is_none();
        for group in self.groups() {
            let Some(app @ App { name, audit, .. }) =
                self.measured.analysis.apps.process(&group.name)
            else {
                is_counted = true;
                continue;
            };
            if !app.writes() && !matches!(what, Audited::Corrupt | Audited::Foreign) {
                if self.group.is_some() {
                    return Err(Unknown::NotWhole(format!(
                        "`{name}` writes nothing, and the wire does not show what it does with \
                         what it reads"
                    )));
                }
                continue;
            }
            let why = || match (&audit.not_audited, audit.identical) {
                (Some(why), _) => why.clone(),
                (None, Some(0)) => {
                    format!("a flow has found duplicates of `{name}` whose contents differ")
                }
                (None, _) => format!(
                    "`{name}` wrote identical records, and does not report whether they are copies"
                ),
            };
            let required =
                |count: Option<u64>| count.map(Some).ok_or_else(|| Unknown::NotWhole(why()));
            let count = match what {
                Audited::Found => required(audit.found)?,
                Audited::Lost => required(audit.lost)?,
                Audited::Duplicated => required(audit.duplicated)?,
                Audited::OutOfOrder => audit.out_of_order,
                Audited::FailedFound => audit.failed_found,
                Audited::IndeterminateFound => None,
                Audited::Corrupt | Audited::Foreign => Some(0),
            };
            sum += count.unwrap_or(0);
            is_counted = is_counted || count.is_some();
        }
        if is_counted {
            Ok(sum)
        } else {
            Err(Unknown::NotReported)
        }
    }
}
