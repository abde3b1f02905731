//! Metrics from the audit. An incomplete audit makes them unknown: no loss in the readable part
//! does not mean no loss.

use super::Unknown;
use super::scope::{Scope, count};
use crate::apps::model::App;
use crate::audit::findings::AuditFinding;
use crate::effects::Flow;
use chaos_model::problem::Kind;
use chaos_model::{Audited, FlowMetric};

impl Scope<'_> {
    /// The audit, if it has covered this group or all groups.
    fn audit(&self, group: Option<&str>) -> Result<&AuditFinding, Unknown> {
        let Some(audit) = &self.measured.findings.audit else {
            let why = self
                .measured
                .analysis
                .audit
                .skipped()
                .unwrap_or("the run ended before that");
            return Err(Unknown::NotAudited(why.to_owned()));
        };
        audit
            .gap(group)
            .map_or(Ok(audit), |gap| Err(Unknown::NotWhole(gap)))
    }

    pub(super) fn harmed(&self, kind: Kind) -> Result<f64, Unknown> {
        self.audit(self.group)?;
        let total = self
            .accounts()
            .map(|account| account.count(kind.metric()).at_least)
            .sum();
        match kind {
            Kind::Lost => self.of_apps(|app| required(app, app.audit.lost))?,
            Kind::Duplicated => self.of_apps(|app| required(app, app.audit.duplicated))?,
            _ => {
                self.of_apps(|app| Ok(app.audit.out_of_order))?;
                self.bounded_by_apps(
                    total,
                    |app| app.audit.out_of_order.is_some(),
                    |flow| flow.keeps_order,
                )?
            }
        };
        Ok(count(total))
    }

    pub(super) fn audited(&self, what: Audited) -> Result<f64, Unknown> {
        let group = self
            .group
            .filter(|_| !matches!(what, Audited::Corrupt | Audited::Foreign));
        let audit = self.audit(group)?;
        let counts = audit.counts(group);
        Ok(count(match what {
            Audited::Found => counts.found + self.of_apps(|app| required(app, app.audit.found))?,
            Audited::FailedFound => {
                counts.failed_found + self.of_apps(|app| Ok(app.audit.failed_found))?
            }
            Audited::IndeterminateFound => {
                counts.indeterminate_found + self.of_apps(|_| Ok(None))?
            }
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
        }))
    }

    pub(super) fn of_flows(&self, metric: FlowMetric) -> Result<f64, Unknown> {
        let of_flow = |Flow {
                           name,
                           counts,
                           unknown,
                           ..
                       }: &Flow| {
            let known = match metric {
                FlowMetric::Missing => counts.missing,
                FlowMetric::Duplicated => counts.duplicated,
                FlowMetric::OutOfOrder => counts.out_of_order,
            };
            match unknown.first() {
                // Nothing was found in the part that was checked, which says nothing about the
                // rest.
                Some(why) if known.unwrap_or(0) == 0 => {
                    Err(Unknown::NotWhole(format!("flow `{name}`: {why}")))
                }
                _ => known.ok_or(Unknown::NotSeen),
            }
        };
        let flows = &self.measured.findings.flows;
        if flows.is_empty() {
            return Err(Unknown::NotSeen);
        }
        flows.iter().map(of_flow).sum::<Result<u64, _>>().map(count)
    }

    /// Applications for which the wire cannot show the count are skipped. It is unknown only if no
    /// other group has it.
    fn of_apps(
        &self,
        count_of: impl Fn(&App) -> Result<Option<u64>, Unknown>,
    ) -> Result<u64, Unknown> {
        let mut sum = 0;
        let mut is_counted = self.groups().next().is_none();
        for group in self.groups() {
            let Some(app) = self.measured.analysis.apps.process(&group.name) else {
                is_counted = true;
                continue;
            };
            if app.writes() {
                let count = count_of(app)?;
                sum += count.unwrap_or(0);
                is_counted |= count.is_some();
            } else if self.group.is_some() {
                return Err(Unknown::NotWhole(format!(
                    "`{}` writes nothing, and the wire does not show what it does with what it reads",
                    app.name
                )));
            }
        }
        if is_counted {
            Ok(sum)
        } else {
            Err(Unknown::NotReported)
        }
    }
}

/// A count without which the sum is unknown.
fn required(App { name, audit, .. }: &App, count: Option<u64>) -> Result<Option<u64>, Unknown> {
    if count.is_some() {
        return Ok(count);
    }
    Err(Unknown::NotWhole(
        match (&audit.not_audited, audit.identical) {
            (Some(why), _) => why.clone(),
            (None, Some(0)) => {
                format!("a flow has found duplicates of `{name}` whose contents differ")
            }
            (None, _) => format!(
                "`{name}` wrote identical records, and does not report whether they are copies"
            ),
        },
    ))
}
