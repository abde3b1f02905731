//! Why records were lost, skipped, duplicated or reordered, in which incident, and what to change.
//!
//! The audit gives the position of lost records in the log, and the metadata log gives the election
//! that removed them. The audit cannot date duplicates, so they are attributed to the incidents in
//! which their producers retried.

mod finding;
pub(crate) mod model;
mod proof;
pub(super) mod skips;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use self::finding::{DamageBuilder, DamageFinding};
use self::model::{Damage, DamageCause};
use self::proof::loss::Loss;
use self::proof::{DamageProof, flows};
use self::skips::Skipped;
use super::advice::{Case, Proven};
use super::model::Incident;
use crate::Analysis;
use crate::apps::model::{App, Skip};
use crate::effects::Flow;
use crate::groups::model::ConsumerGroup;
use chaos_common::digits::counted;
use chaos_common::ids::TopicPartition;
use chaos_common::ordering::Order;
use chaos_model::problem::Kind;
use chaos_recording::apps::{SkipReason, owner_of};
use chaos_recording::audit::AuditCounts;

/// A request that a step interrupts was sent this long before it, at most.
const IN_FLIGHT_MS: i64 = 1_000;

/// All damage, the worst first.
pub(crate) fn find_all(
    analysis: &Analysis,
    incidents: &[Incident],
    apps: &[App],
    flows: &[Flow],
) -> Vec<Damage> {
    let builder = DamageBuilder {
        analysis,
        incidents,
    };
    let mut findings = builder.losses();
    for (group, by_partition) in analysis.audit.damaged() {
        findings.extend(builder.repeats(group, by_partition));
    }
    findings.extend(
        analysis
            .consumer_groups()
            .iter()
            .flat_map(|group| builder.skips(group)),
    );
    for app in apps.iter().filter(|app| app.is_process()) {
        findings.extend(builder.app_findings(app));
        findings.extend(DamageBuilder::not_fetched(app));
    }
    let mut all = Vec::from_iter(findings.into_iter().map(|finding| (None, finding)));
    all.extend(flows.iter().flat_map(|flow| {
        flows::findings(flow, apps)
            .into_iter()
            .map(|finding| (Some(flow.name.clone()), finding))
    }));
    all.retain(|(_, finding)| finding.records > 0);
    all.order_by_key(|(_, finding)| (finding.kind, Reverse(finding.records)));
    all.into_iter()
        .map(|(flow, finding)| builder.complete(finding, flow))
        .collect()
}

impl DamageBuilder<'_> {
    /// The last incident with a step that began by this time.
    fn incident_at(&self, at_ms: i64) -> Option<&Incident> {
        let mut incidents = self.incidents.iter();
        incidents.rfind(|incident| incident.is_step() && incident.start_ms <= at_ms)
    }

    /// One finding per group and cause, with the partition and reason of its largest part.
    fn losses(&self) -> Vec<DamageFinding> {
        let mut parts: BTreeMap<(&str, DamageCause, bool), Vec<DamageFinding>> = BTreeMap::new();
        for lost in self.analysis.audit.lost_by_position() {
            let finding =
                self.explain_loss(&Loss::from_position(self.analysis, &lost), lost.records);
            parts
                .entry((lost.group, finding.proof.cause(), finding.is_planned))
                .or_default()
                .push(finding);
        }
        let merged = |mut parts: Vec<DamageFinding>| {
            parts.order_by_key(|part| Reverse(part.records));
            let incidents = ranked(parts.iter().flat_map(|part| {
                part.incidents
                    .iter()
                    .map(|incident| (*incident, part.records))
            }));
            DamageFinding {
                records: parts.iter().map(|part| part.records).sum(),
                incidents,
                ..parts.swap_remove(0)
            }
        };
        let without_position = DamageFinding::new(
            Kind::Lost,
            DamageProof::UNKNOWN,
            self.analysis.audit.lost_without_position(),
            None,
        );
        parts
            .into_values()
            .map(merged)
            .chain([without_position])
            .collect()
    }

    /// The incidents in which a group retried batches. For clients that do not report retries,
    /// their stalls are used instead.
    fn retrying(&self, group: &str) -> Vec<u32> {
        let during = |(at_ms, weight): (i64, u64)| {
            Some((self.incident_at(at_ms + IN_FLIGHT_MS)?.number, weight))
        };
        let retried = ranked(self.analysis.audit.retries_of(group).filter_map(during));
        if !retried.is_empty() {
            return retried;
        }
        let intervals = &self.analysis.intervals;
        let stalls = intervals
            .intervals
            .iter()
            .filter(|interval| owner_of(intervals.groups.name(interval.pair.group)) == group);
        ranked(
            stalls
                .map(|interval| (interval.first_due_us / 1_000, 1))
                .filter_map(during),
        )
    }

    fn repeats(
        &self,
        group: &str,
        by_partition: &BTreeMap<TopicPartition, AuditCounts>,
    ) -> [DamageFinding; 2] {
        let finding = |kind, count: fn(&AuditCounts) -> u64| {
            let proof = DamageProof::from_retries(kind, group, self.analysis);
            DamageFinding {
                partition: by_partition
                    .iter()
                    .max_by_key(|(_, counts)| count(counts))
                    .map(|(partition, _)| partition.clone()),
                incidents: self.retrying(group),
                ..DamageFinding::new(
                    kind,
                    proof,
                    by_partition.values().map(count).sum(),
                    Some(group),
                )
            }
        };
        [
            finding(Kind::Duplicated, |counts| counts.duplicated),
            finding(Kind::Reordered, |counts| counts.out_of_order),
        ]
    }

    fn skipping(&self, group: &str) -> Vec<u32> {
        let skipped = |incident: &Incident| {
            let mut outages = incident.group_outages();
            let skipped = outages.find(|outage| outage.client == group)?.skipped()?;
            (skipped > 0).then_some((incident.number, skipped))
        };
        ranked(self.incidents.iter().filter_map(skipped))
    }

    fn skip_finding(&self, group: &str, records: u64, proof: DamageProof) -> DamageFinding {
        DamageFinding {
            incidents: self.skipping(group),
            ..DamageFinding::new(Kind::Skipped, proof, records, Some(group))
        }
    }

    fn skips(&self, group: &ConsumerGroup) -> Vec<DamageFinding> {
        let finding = |skipped: Skipped| {
            let proof = DamageProof::from_skipped(&skipped);
            let finding = self.skip_finding(&group.name, skipped.records, proof);
            if skipped.cause == DamageCause::Retention {
                DamageFinding {
                    partition: skipped.partition,
                    incidents: Vec::new(),
                    ..finding
                }
            } else {
                finding
            }
        };
        skips::by_cause(self.analysis, group, &|_| true)
            .into_iter()
            .map(finding)
            .collect()
    }

    /// The audit of an application has counts, but no log positions.
    fn app_findings(&self, app: &App) -> Vec<DamageFinding> {
        let App { name, audit, .. } = app;
        let finding = |kind, (records, proof): (u64, DamageProof)| DamageFinding {
            incidents: self.retrying(name),
            ..DamageFinding::new(kind, proof, records, Some(name))
        };
        let retried = |kind, records: Option<u64>| {
            finding(
                kind,
                (
                    records.unwrap_or(0),
                    DamageProof::from_app_retries(kind, app),
                ),
            )
        };
        let dropped = finding(Kind::Lost, DamageProof::from_unacknowledged(app));
        let displaced = finding(Kind::Lost, DamageProof::from_reused_sequences(app));
        let other_losses = audit
            .lost
            .unwrap_or(0)
            .saturating_sub(dropped.records + displaced.records);

        let (skipped_ms, proof) = DamageProof::from_reported_skips(app);
        let mut skips = self.skip_finding(name, audit.skipped.unwrap_or(0), proof);
        if skips.incidents.is_empty() {
            let incident = skipped_ms.and_then(|at_ms| self.incident_at(at_ms));
            skips
                .incidents
                .extend(incident.map(|incident| incident.number));
        }
        vec![
            dropped,
            displaced,
            self.explain_loss(&Loss::from_app(self.analysis, app), other_losses),
            retried(Kind::Duplicated, audit.duplicated),
            retried(Kind::Reordered, audit.out_of_order),
            skips,
        ]
    }

    /// The records that an application passed over on the wire.
    fn not_fetched(app: &App) -> Vec<DamageFinding> {
        let planned = app
            .skips
            .iter()
            .map(|skip| &skip.what)
            .filter(|skip| skip.is_planned);
        let mut by_reason: BTreeMap<(SkipReason, bool), Vec<&Skip>> = BTreeMap::new();
        for skip in app.harmful_skips().chain(planned) {
            by_reason
                .entry((skip.reason, skip.is_planned))
                .or_default()
                .push(skip);
        }
        let mut findings = Vec::new();
        for skips in by_reason.into_values() {
            let Some(largest) = skips.iter().max_by_key(|skip| skip.offsets) else {
                continue;
            };
            let proof = DamageProof::from_skip(largest, app);
            let records = skips.iter().map(|skip| skip.records.at_least).sum();
            findings.push(DamageFinding {
                partition: Some(largest.partition.clone()),
                is_planned: largest.is_planned,
                ..DamageFinding::new(Kind::Skipped, proof, records, Some(&app.name))
            });
        }
        findings
    }

    fn complete(&self, finding: DamageFinding, flow: Option<String>) -> Damage {
        let cause = finding.proof.cause();
        let why = finding.proof.why().to_owned();
        let mut proofs = vec![Proven::Damage(cause)];
        if finding.had_one_replica {
            proofs.push(Proven::Damage(DamageCause::AcksBeforeReplication));
        }
        let case = Case::new(
            self.analysis,
            finding.group.as_deref().unwrap_or_default(),
            proofs,
        );
        let advice = Case {
            partition: finding.partition.clone(),
            ..case
        }
        .advice();
        let DamageFinding {
            kind,
            records,
            group,
            partition,
            incidents,
            is_planned,
            ..
        } = finding;
        let group_suffix = group
            .as_ref()
            .map_or_else(String::new, |group| format!(" of `{group}`"));
        let verb = if records == 1 { "was" } else { "were" };
        let effect = format!(
            "{}{group_suffix} {verb} {}",
            counted(records as usize, "record"),
            if is_planned {
                "deleted"
            } else {
                kind.participle()
            }
        );
        let mut explanation = match cause {
            _ if why.is_empty() => format!("{effect}."),
            DamageCause::Unknown => format!("{effect}; {why}."),
            _ => format!("{effect} because {why}."),
        };
        if let Some(first) = self
            .incidents
            .iter()
            .find(|incident| Some(&incident.number) == incidents.first())
        {
            let others = if incidents.len() > 1 {
                format!(" and {}", counted(incidents.len() - 1, "other"))
            } else {
                String::new()
            };
            explanation += &format!(
                " That was during incident {} ({}){others}.",
                first.number, first.name
            );
        }
        let is_expected = self
            .analysis
            .expected
            .iter()
            .any(|expected| expected.covers(kind, group.as_deref()));
        Damage {
            kind,
            cause,
            records,
            group,
            partition: partition.map(|name| name.to_string()),
            incidents,
            is_expected,
            is_planned,
            explanation,
            effect,
            why,
            flow,
            advice,
        }
    }
}

/// Incident numbers by their summed weight, the greatest first.
fn ranked(weights: impl Iterator<Item = (u32, u64)>) -> Vec<u32> {
    let mut sums: BTreeMap<u32, u64> = BTreeMap::new();
    for (incident, weight) in weights {
        *sums.entry(incident).or_default() += weight;
    }
    let mut incidents = Vec::from_iter(sums.keys().copied());
    incidents.order_by_key(|incident| Reverse(sums[incident]));
    incidents
}
