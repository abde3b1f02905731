//! Why records were lost, skipped, duplicated or reordered, in which incident, and what to change.
//!
//! The audit gives the position of lost records in the log, and the metadata log gives the election
//! that removed them. The audit cannot date duplicates, so they are attributed to the incidents in
//! which their producers retried.

mod flows;
mod loss;
pub(crate) mod model;
pub(super) mod skips;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use self::loss::Loss;
use self::model::{Damage, DamageCause, Harm};
use self::skips::Skipped;
use super::advice::{Case, Proven};
use super::model::Incident;
use crate::analyze::Analysis;
use crate::analyze::apps::model::{App, Skip, Timed};
use crate::analyze::effects::Flow;
use crate::analyze::groups::model::ConsumerGroup;
use crate::digits::{counted, listed, seconds};
use crate::ids::TopicPartition;
use crate::ordering::Order;
use crate::record::apps::{Resumed, SkipReason, owner_of};
use crate::record::audit::AuditCounts;

/// A request that a step interrupts was sent this long before it, at most.
const IN_FLIGHT_MS: i64 = 1_000;

const JUMPS_NAMED_MAX: usize = 3;

struct DamageBuilder<'a> {
    analysis: &'a Analysis,
    incidents: &'a [Incident],
}

/// Damage before its explanation and advice are added.
#[derive(Clone, Debug)]
struct DamageFinding {
    kind: Harm,
    cause: DamageCause,
    records: u64,
    group: Option<String>,
    partition: Option<TopicPartition>,
    incidents: Vec<u32>,
    /// The plan itself has deleted the records.
    is_planned: bool,
    /// The rest of a sentence after "because". Without a cause, an observation or nothing.
    why: String,
}

impl DamageFinding {
    /// Without a partition and incidents.
    fn new(kind: Harm, cause: DamageCause, records: u64, group: Option<&str>, why: &str) -> Self {
        let group = group.map(str::to_owned);
        Self {
            kind,
            cause,
            records,
            group,
            partition: None,
            incidents: Vec::new(),
            is_planned: false,
            why: why.to_owned(),
        }
    }
}

/// All damage, the worst first.
pub(in crate::analyze) fn find_all(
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
        findings.extend(builder.not_fetched(app));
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

/// `is_unprotected`: the client was seen to retry or to get no response, and not to use a producer
/// ID.
fn retry_finding(kind: Harm, is_unprotected: bool) -> (DamageCause, &'static str) {
    match kind {
        _ if !is_unprotected => (DamageCause::Unknown, ""),
        Harm::Duplicated => (
            DamageCause::RetryWithoutIdempotence,
            "the producer retried batches, and a leader wrote them a second time",
        ),
        _ => (
            DamageCause::RequestsInFlight,
            "the producer retried a batch, and a leader wrote later batches before it",
        ),
    }
}

impl DamageBuilder<'_> {
    /// The last incident with a step that began by this time.
    fn incident_at(&self, at_ms: i64) -> Option<&Incident> {
        self.incidents.iter().rfind(|incident| {
            !incident.steps.is_empty() && !incident.is_partial && incident.start_ms <= at_ms
        })
    }

    /// One finding per group and cause, with the partition and reason of its largest part.
    fn losses(&self) -> Vec<DamageFinding> {
        let mut parts: BTreeMap<(&str, DamageCause, bool), Vec<DamageFinding>> = BTreeMap::new();
        for lost in self.analysis.audit.lost_by_position() {
            let finding =
                self.explain_loss(&Loss::from_position(self.analysis, &lost), lost.records);
            parts
                .entry((lost.group, finding.cause, finding.is_planned))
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
            Harm::Lost,
            DamageCause::Unknown,
            self.analysis.audit.lost_without_position(),
            None,
            "",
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
            Some((self.incident_at(at_ms + IN_FLIGHT_MS)?.incident, weight))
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
            let has_retried = self.analysis.audit.retries_of(group).next().is_some();
            let (cause, why) = retry_finding(
                kind,
                has_retried && !self.analysis.signals.shows_producer_id(group),
            );
            DamageFinding {
                partition: by_partition
                    .iter()
                    .max_by_key(|(_, counts)| count(counts))
                    .map(|(partition, _)| partition.clone()),
                incidents: self.retrying(group),
                ..DamageFinding::new(
                    kind,
                    cause,
                    by_partition.values().map(count).sum(),
                    Some(group),
                    why,
                )
            }
        };
        [
            finding(Harm::Duplicated, |counts| counts.duplicated),
            finding(Harm::Reordered, |counts| counts.out_of_order),
        ]
    }

    fn skipping(&self, group: &str) -> Vec<u32> {
        let skipped = |incident: &Incident| {
            let impact = incident
                .consumer_groups
                .iter()
                .find(|impact| impact.name == group)?;
            Some((
                incident.incident,
                impact.totals.skipped.filter(|count| *count > 0)?,
            ))
        };
        ranked(self.incidents.iter().filter_map(skipped))
    }

    fn skip_finding(&self, group: &str, records: u64, cause: DamageCause) -> DamageFinding {
        let why = match cause {
            DamageCause::CommittedBeforeProcessing => {
                "a member committed their offsets and ended before it had processed them"
            }
            DamageCause::OffsetReset => {
                "a member began to read after them, as it does without a valid committed offset"
            }
            DamageCause::Retention => {
                "retention or DeleteRecords removed them before the group had processed them"
            }
            _ => "",
        };
        DamageFinding {
            incidents: self.skipping(group),
            ..DamageFinding::new(Harm::Skipped, cause, records, Some(group), why)
        }
    }

    fn skips(&self, group: &ConsumerGroup) -> Vec<DamageFinding> {
        let finding = |Skipped {
                           cause,
                           records,
                           partition,
                       }| {
            let finding = self.skip_finding(&group.name, records, cause);
            if cause == DamageCause::Retention {
                DamageFinding {
                    partition,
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
    fn app_findings(
        &self,
        app @ App {
            name,
            audit,
            counts,
            ..
        }: &App,
    ) -> Vec<DamageFinding> {
        let finding =
            |kind, records: Option<u64>, (cause, why): (DamageCause, &str)| DamageFinding {
                incidents: self.retrying(name),
                ..DamageFinding::new(kind, cause, records.unwrap_or(0), Some(name), why)
            };
        let dropped = if app.writes_without_acks() {
            None
        } else {
            app.lost_without_ack()
        };
        let is_unprotected = counts.retried_batches + counts.unanswered_batches > 0
            && !counts.requests.contains_key("InitProducerId");
        let jump = app
            .skips
            .iter()
            .find(|skip| skip.what.reason != SkipReason::Deleted);
        let mut skips = self.skip_finding(
            name,
            audit.skipped.unwrap_or(0),
            jump.map_or(DamageCause::Unknown, |_| DamageCause::OffsetReset),
        );
        let ended = app.exits.iter().find(|exit| {
            let is_at_commit = |resumed: &Timed<Resumed>| {
                resumed.at_ms >= exit.at_ms && resumed.what.committed == Some(resumed.what.offset)
            };
            jump.is_none() && exit.what.exit.code != Some(0) && app.resumed.iter().any(is_at_commit)
        });
        if let Some(exit) = ended {
            skips.why = format!(
                "a process ended at {} s, and the next one resumed at the committed offset",
                seconds(exit.at_ms * 1_000)
            );
        }
        if skips.incidents.is_empty() {
            let at_ms = jump.map(|jump| jump.at_ms).or(ended.map(|exit| exit.at_ms));
            skips.incidents.extend(
                at_ms
                    .and_then(|at_ms| self.incident_at(at_ms))
                    .map(|incident| incident.incident),
            );
        }
        vec![
            finding(
                Harm::Lost,
                dropped,
                (
                    DamageCause::DroppedByClient,
                    "its client reported them as sent, although no broker acknowledged them",
                ),
            ),
            finding(
                Harm::Lost,
                Some(audit.reused_sequence),
                (
                    DamageCause::ReusedSequence,
                    "its client reused sequence numbers, so the broker acknowledged different \
                     batches at one offset",
                ),
            ),
            self.explain_loss(
                &Loss::from_app(self.analysis, app),
                audit
                    .lost
                    .unwrap_or(0)
                    .saturating_sub(dropped.unwrap_or(0) + audit.reused_sequence),
            ),
            finding(
                Harm::Duplicated,
                audit.duplicated,
                retry_finding(Harm::Duplicated, is_unprotected),
            ),
            finding(
                Harm::Reordered,
                audit.out_of_order,
                retry_finding(Harm::Reordered, is_unprotected),
            ),
            skips,
        ]
    }

    /// The offsets that an application passed over on the wire. If it reports what it reads, its
    /// audit has the skipped records.
    fn not_fetched(&self, app: &App) -> Vec<DamageFinding> {
        let mut findings = Vec::new();
        let jumps = describe_jumps(app);
        for (reason, cause, why) in [
            (
                SkipReason::Deleted,
                DamageCause::Retention,
                "retention or DeleteRecords had removed them before it got there",
            ),
            (SkipReason::Jump, DamageCause::OffsetReset, jumps.as_str()),
            (
                SkipReason::TopicRecreated,
                DamageCause::TopicRecreated,
                "their topic was created again, and it did not read that from its start",
            ),
        ] {
            let skips = || {
                app.skips.iter().filter(|skip| {
                    skip.what.reason == reason
                        && (reason == SkipReason::Deleted || app.audit.skipped.is_none())
                })
            };
            findings.push(DamageFinding {
                partition: skips()
                    .max_by_key(|skip| skip.what.offsets)
                    .map(|skip| skip.what.partition.clone()),
                ..DamageFinding::new(
                    Harm::Skipped,
                    cause,
                    skips().map(|skip| skip.what.offsets).sum(),
                    Some(&app.name),
                    why,
                )
            });
        }
        findings
    }

    fn complete(&self, finding: DamageFinding, flow: Option<String>) -> Damage {
        let case = Case::new(
            self.analysis,
            finding.group.as_deref().unwrap_or_default(),
            vec![Proven::Damage(finding.cause)],
        );
        let advice = Case {
            partition: finding.partition.clone(),
            ..case
        }
        .advice();
        let DamageFinding {
            kind,
            cause,
            records,
            group,
            partition,
            incidents,
            is_planned,
            why,
        } = finding;
        let group_suffix = group
            .as_ref()
            .map_or_else(String::new, |group| format!(" of `{group}`"));
        let verb = if records == 1 { "was" } else { "were" };
        let effect = format!(
            "{}{group_suffix} {verb} {}",
            counted(records as usize, "record"),
            if is_planned { "deleted" } else { kind.word() }
        );
        let mut explanation = match cause {
            _ if why.is_empty() => format!("{effect}."),
            DamageCause::Unknown => format!("{effect}; {why}."),
            _ => format!("{effect} because {why}."),
        };
        if let Some(first) = self
            .incidents
            .iter()
            .find(|incident| Some(&incident.incident) == incidents.first())
        {
            let others = if incidents.len() > 1 {
                format!(" and {}", counted(incidents.len() - 1, "other"))
            } else {
                String::new()
            };
            explanation += &format!(
                " That was during incident {} ({}){others}.",
                first.incident, first.name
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

/// Where an application went on after the offsets that it passed over, the earliest first.
fn describe_jumps(app: &App) -> String {
    let mut jumps = Vec::from_iter(
        app.skips
            .iter()
            .filter(|skip| skip.what.reason == SkipReason::Jump),
    );
    jumps.order_by_key(|jump| jump.at_ms);
    let Some(first) = jumps.first() else {
        return String::new();
    };
    let mut places = Vec::new();
    for Timed {
        what:
            Skip {
                partition,
                offsets,
                to,
                ..
            },
        ..
    } in jumps.iter().take(JUMPS_NAMED_MAX)
    {
        places.push(format!(
            "{partition} at offset {to} instead of {}",
            to.saturating_sub_unsigned(*offsets)
        ));
    }
    if jumps.len() > places.len() {
        places.push(counted(jumps.len() - places.len(), "more jump"));
    }
    let place = if jumps.iter().all(|jump| jump.what.is_to_end) {
        "the end of the log"
    } else {
        "a later offset"
    };
    format!(
        "it went on from {place}, first at {} s: {}",
        seconds(first.at_ms * 1_000),
        listed(&places)
    )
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
