//! Formats the findings of a run as summary sentences, without further analysis.

use crate::Findings;
use crate::account::Written;
use crate::count::Count;
use crate::findings::GrowthFinding;
use crate::growth::non_periodic;
use crate::incident::model::{Incident, IncidentRow, by_severity};
use crate::incident::outage::Overlap;
use crate::{audit, storm};
pub(super) use chaos_common::digits::capitalize;
use chaos_common::digits::{grouped, joined, seconds};
use chaos_common::ids::TopicName;
use chaos_common::ordering::Order;
use chaos_recording::apps::APP_ENGINE;
use chaos_recording::event::{Totals, UNKNOWN_REASON};

const INCIDENTS_MAX: usize = 5;
/// An average over the run, so processes wait for a CPU before it reaches 100.
const SATURATED_PERCENT: u64 = 90;

/// All sentences, the most important first.
pub(crate) fn sentences(findings: &Findings) -> Vec<String> {
    let mut sentences = Vec::from_iter((!has_only_apps(findings)).then(|| {
        let (acknowledged, outcomes) = records(findings);
        format!("Records: {} {outcomes}.", grouped(acknowledged))
    }));
    sentences.extend(findings.errors().map(|errors| format!("Errors: {errors}.")));
    sentences.extend(
        findings
            .apps
            .iter()
            .flat_map(|app| &app.bugs)
            .map(|bug| format!("Client bug: {}", bug.evidence)),
    );
    sentences.extend(
        findings
            .damage
            .iter()
            .take(INCIDENTS_MAX)
            .map(|damage| damage.explanation.clone()),
    );
    let rows = Vec::from_iter(findings.incidents.iter().map(Incident::overall_row));
    let incidents = by_severity(rows.clone());
    sentences.extend(incidents.iter().take(INCIDENTS_MAX).map(incident));
    if incidents.is_empty() && !findings.incidents.is_empty() && findings.unacknowledged.is_empty()
    {
        sentences
            .push("No step stalled any partition for longer than the outage threshold.".to_owned());
    }
    sentences.extend(overlaps(&rows).into_iter().take(INCIDENTS_MAX));
    let never = incidents
        .iter()
        .filter(|row| !row.outage.is_of_group())
        .map(|row| row.outage.never_recovered)
        .sum();
    if never > 0 {
        sentences.push(format!("{} never recovered.", pairs(never)));
    }
    sentences.extend(audit_sentence(findings));
    sentences.extend(notes(findings));
    sentences.extend(storm::text::sentences(findings));
    sentences
}

pub fn has_only_apps(findings: &Findings) -> bool {
    !findings.groups.is_empty()
        && findings
            .groups
            .iter()
            .all(|group| group.engine == APP_ENGINE)
}

/// Where the audit found a loss, or what it left out. Records that were only deleted are no loss.
pub fn audit_sentence(findings: &Findings) -> Option<String> {
    let audit = findings.audit.as_ref()?;
    let deleted: u64 = findings
        .accounts
        .iter()
        .map(|account| account.written.deleted)
        .sum();
    let is_only_deleted = (1..=deleted).contains(&audit.totals.lost);
    if is_only_deleted {
        None
    } else {
        audit::sentence(audit)
    }
}

/// Findings that belong to no incident.
pub fn notes(findings: &Findings) -> Vec<String> {
    let mut notes = Vec::from_iter(
        saturation(findings.machine_busy_percent).map(|text| capitalize(&text) + "."),
    );
    for flow in findings.flows.iter().filter(|flow| flow.is_inferred) {
        notes.push(format!(
            "The flow `{}` was inferred from the IDs of its records.",
            flow.name
        ));
    }
    // It is about the plan's own producers.
    if !findings.has_feeder {
        notes.extend(findings.deleted_topics.iter().map(deleted_topic));
    }
    notes.extend(findings.growth.iter().map(growth));
    notes
}

/// `None` unless the machine was saturated.
pub fn saturation(busy_percent: Option<u64>) -> Option<String> {
    let percent = busy_percent.filter(|percent| *percent >= SATURATED_PERCENT)?;
    Some(format!(
        "this machine was saturated ({percent} % of its CPU time), which can lengthen outages"
    ))
}

fn incident(row: &IncidentRow<'_>) -> String {
    let outage = row.outage;
    let all = if outage.is_of_group() {
        format!("{} partitions", outage.total_pairs)
    } else {
        pairs(outage.total_pairs)
    };
    let longest = seconds(outage.longest_outage_ms * 1_000);
    let stalled = match outage.stalled_pairs {
        0 => String::new(),
        stalled => format!(", stalled {stalled} of {all} for up to {longest} s"),
    };
    let (number, name) = (row.incident.number, &row.name);
    format!("Incident {number}, {name}{stalled}. {}", outage.explanation)
}

/// The outages that span several incidents, the longest first.
pub fn overlaps(rows: &[IncidentRow<'_>]) -> Vec<String> {
    let mut overlaps = Vec::from_iter(rows.iter().filter_map(|row| row.outage.overlap.as_ref()));
    overlaps.order_by_key(|overlap| -overlap.outage_ms);
    overlaps.dedup();
    let sentence = |overlap: &Overlap| {
        let (last, others) = overlap.incidents.split_last()?;
        let length = seconds(overlap.outage_ms * 1_000);
        if others.is_empty() {
            return Some(format!(
                "An outage of {length} s began in the warm-up; incident {last} shows only the \
                 rest."
            ));
        }
        Some(format!(
            "An outage of {length} s spans incidents {} and {last}; each shows only its share.",
            joined(others, ", ")
        ))
    };
    overlaps.into_iter().filter_map(sentence).collect()
}

/// The acknowledged records, and the words after that number: `acknowledged, 0 failed, 0 lost, 0
/// duplicated, 0 reordered`.
pub fn records(findings: &Findings) -> (u64, String) {
    // Applications are reported separately, because their failures are not visible on the wire.
    let mut totals = findings.totals;
    let audit = findings.audit.as_ref();
    if findings
        .groups
        .iter()
        .any(|group| group.engine == APP_ENGINE)
    {
        totals = Totals::default();
        for group in findings
            .groups
            .iter()
            .filter(|group| group.engine != APP_ENGINE)
        {
            totals.add(&group.totals);
        }
    }
    let mut text = format!("acknowledged, {} failed", grouped(totals.failed));
    text += &match audit {
        None => "; loss, duplicates and reordering unknown (no audit)".to_owned(),
        Some(_) => {
            let producers = findings
                .groups
                .iter()
                .filter(|group| group.engine != APP_ENGINE);
            let written = Vec::from_iter(
                producers.filter_map(|group| Some(findings.account(&group.name)?.written)),
            );
            let deleted: u64 = written.iter().map(|written| written.deleted).sum();
            let sum = |count: fn(&Written) -> Count| written.iter().map(count).sum::<Count>();
            let mut parts = format!(
                ", {}, {}, {}",
                sum(|written| written.lost).labelled("lost"),
                sum(|written| written.duplicated).labelled("duplicated"),
                sum(|written| written.reordered).labelled("reordered")
            );
            if deleted > 0 {
                parts += &format!(", {} deleted", grouped(deleted));
            }
            parts
        }
    };
    text.extend(
        audit
            .filter(|audit| audit.corrupt > 0)
            .map(|audit| format!(", {} corrupt", grouped(audit.corrupt))),
    );
    if totals.indeterminate > 0 {
        text += &format!("; {} indeterminate", grouped(totals.indeterminate));
        text.extend(
            audit
                .and_then(|audit| audit.indeterminate_absent(None))
                .map(|absent| format!(" ({} not in the log)", grouped(absent))),
        );
    }
    let open = totals
        .due
        .saturating_sub(totals.ok + totals.failed + totals.indeterminate);
    if open > 0 {
        text.push_str(&format!("; {} due without an outcome", grouped(open)));
    }
    (totals.ok, text)
}

/// Producer metrics do not reveal a topic deletion.
fn deleted_topic((topic, &count): (&TopicName, &u32)) -> String {
    let times = if count == 1 {
        String::new()
    } else {
        format!(" {count} times")
    };
    format!(
        "Topic `{topic}` was deleted{times}: its acknowledged records are gone, and producers get \
         no error for them."
    )
}

/// `Producers of `fast` discovered the 6 partitions of `orders` 0.4 to 5.1 s after the change (50 by age).`
fn growth(growth: &GrowthFinding) -> String {
    let GrowthFinding {
        group,
        topic,
        to,
        producers,
        never,
        ..
    } = growth;
    let Some(cached) = growth.cached_ms else {
        let who = if *producers == 1 {
            format!("The producer of `{group}` never")
        } else {
            format!("None of the {producers} producers of `{group}`")
        };
        return format!("{who} discovered the {to} partitions of `{topic}`.");
    };
    let who = if *producers == 1 {
        "The producer"
    } else {
        "Producers"
    };
    let after = range_s(cached.min, cached.max);
    let mut text = format!(
        "{who} of `{group}` discovered the {to} partitions of `{topic}` {after} after the change"
    );
    let known = growth
        .by_reason
        .iter()
        .filter(|(reason, _)| *reason != UNKNOWN_REASON);
    let by = joined(
        known.map(|(reason, count)| format!("{count} by {reason}")),
        ", ",
    );
    if !by.is_empty() {
        text.push_str(&format!(" ({by})"));
    }
    if *never > 0 {
        text.push_str(&format!("; {never} of {producers} never did"));
    }
    if let count @ 1.. = non_periodic(growth) {
        text.push_str(&format!(
            "; {count} refreshed for a reason other than metadata.max.age.ms"
        ));
    }
    text + "."
}

pub(crate) fn pairs(count: u64) -> String {
    if count == 1 {
        "1 producer-partition pair".to_owned()
    } else {
        format!("{count} producer-partition pairs")
    }
}

fn range_s(min_ms: i64, max_ms: i64) -> String {
    let [min, max] = [min_ms, max_ms].map(|ms| seconds(ms * 1_000));
    if min == max {
        format!("{min} s")
    } else {
        format!("{min} to {max} s")
    }
}

#[test]
fn growth_is_worded_for_one_producer_and_without_unknown_reasons() {
    let sentence = |cached_ms: &[i64]| {
        growth(&GrowthFinding {
            used_ms: None,
            step: 1,
            topic: "t".to_owned(),
            from: None,
            to: 6,
            group: "g".to_owned(),
            producers: 1,
            never: 1 - cached_ms.len() as u64,
            cached_ms: crate::Spread::of(cached_ms.iter().copied()),
            by_reason: cached_ms
                .iter()
                .map(|_| (UNKNOWN_REASON.to_owned(), 1))
                .collect(),
            first_use_ms: None,
        })
    };
    assert_eq!(
        sentence(&[]),
        "The producer of `g` never discovered the 6 partitions of `t`."
    );
    assert_eq!(
        sentence(&[1_200]),
        "The producer of `g` discovered the 6 partitions of `t` 1.2 s after the change."
    );
}
