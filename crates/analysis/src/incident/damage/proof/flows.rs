//! Why a flow's guarantee is broken, where the history of its application shows that.

use std::ops::Range;
use std::time::Duration;

use super::{DamageCause, DamageProof, Kind};
use crate::apps::model::App;
use crate::effects::{AttributedFinding, Flow};
use crate::incident::damage::finding::DamageFinding;
use chaos_common::digits::{counted, seconds};
use chaos_recording::effects::{FindingKind, FlowFinding, LossEvent, LossEventKind};

/// The timestamp of an input can be this far from the time at which it was read.
const INPUT_TIME_ERROR: Duration = Duration::from_secs(5);

/// The committed offsets are sampled this often.
const SAMPLE_MS: i64 = 1_000;

/// One finding for each cause. Records whose cause the history does not show are left out.
pub(in crate::incident::damage) fn findings(flow: &Flow, apps: &[App]) -> Vec<DamageFinding> {
    let mut findings: Vec<DamageFinding> = Vec::new();
    for finding in flow
        .findings
        .iter()
        .filter(|finding| finding.records.kind != FindingKind::Duplicated || flow.is_exactly_once)
    {
        let mut flow_apps = apps.iter().filter(|app| flow.apps.contains(&app.name));
        let Some((app, (kind, cause, why))) =
            flow_apps.find_map(|app| Some((app, explain(finding, flow, app)?)))
        else {
            continue;
        };
        match findings.iter_mut().find(|known| {
            known.proof.cause == cause
                && known.incidents.is_empty() == finding.incident.is_none()
                && known.group.as_ref() == Some(&app.name)
        }) {
            Some(known) => {
                known.records += finding.records.count;
                if let Some(incident) = finding
                    .incident
                    .filter(|incident| !known.incidents.contains(incident))
                {
                    if known.incidents.len() == 1 {
                        known.proof.why += ", and the same happened later";
                    }
                    known.incidents.push(incident);
                }
            }
            None => findings.push(DamageFinding {
                incidents: Vec::from_iter(finding.incident),
                ..DamageFinding::new(
                    kind,
                    DamageProof::new(cause, why),
                    finding.records.count,
                    Some(&app.name),
                )
            }),
        }
    }
    findings
}

fn explain(
    AttributedFinding {
        records,
        incident,
        is_at_final_stop,
    }: &AttributedFinding,
    flow: &Flow,
    app: &App,
) -> Option<(Kind, DamageCause, String)> {
    let moment = |ms: i64| format!("{} s", seconds(ms * 1_000));
    if *is_at_final_stop {
        let at = moment(app.final_stop_ms?);
        let why = format!(
            "it had committed their offsets, but written no outputs for them, when the final stop \
             ended it at {at}"
        );
        return Some((Kind::Lost, DamageCause::CommittedBeforeProcessing, why));
    }
    if incident.is_none() {
        return None;
    }
    let (first_ms, last_ms) = records.first_ms.zip(records.last_ms)?;
    let margin_ms = INPUT_TIME_ERROR.as_millis() as i64;
    // Only the end of a process after the last of these inputs was sent can have lost or repeated
    // all of them.
    let exit = app.exits.iter().find(|exit| match records.lost_at {
        Some(LossEvent {
            event: LossEventKind::Exit,
            at_ms,
        }) => exit.at_ms >= at_ms - 1,
        Some(LossEvent {
            event: LossEventKind::Rejection | LossEventKind::UnreplicatedWrite,
            ..
        }) => false,
        None => exit.at_ms + margin_ms >= last_ms,
    });
    // Outputs that were acknowledged and then removed were committed in time.
    let missing = flow.counts.missing.unwrap_or(0);
    let unacknowledged = missing.saturating_sub(app.audit.lost.unwrap_or(0));
    let mut early_commits = app.early_commits.iter();
    let early = early_commits.find(|waited| {
        waited.start <= last_ms + margin_ms
            && first_ms <= waited.end
            && records.count <= unacknowledged
            && has_passed(waited, records, app)
    });
    match (records.kind, early, exit) {
        (FindingKind::Missing, Some(waited), _) => {
            let [since, at] = [waited.start, waited.end].map(moment);
            let mut why = format!(
                "it committed offsets at {at}, although its writes had been unacknowledged since \
                 {since}"
            );
            if let Some(exit) = exit {
                why += &format!("; its process ended at {}", moment(exit.at_ms));
            }
            Some((Kind::Lost, DamageCause::CommittedBeforeAcknowledgement, why))
        }
        (FindingKind::Missing, None, Some(exit))
            if app.skips.is_empty() && app.counts.commits > 0 && app.audit.lost < Some(1) =>
        {
            let why = format!(
                "it had committed their offsets, but written no outputs for them, when it ended \
                 at {}",
                moment(exit.at_ms)
            );
            Some((Kind::Lost, DamageCause::CommittedBeforeProcessing, why))
        }
        (FindingKind::Missing, None, None) => {
            let rejection = records
                .lost_at
                .filter(|lost| lost.event == LossEventKind::Rejection)?;
            let why = format!(
                "their outputs got an error at {}, and it went on without them",
                moment(rejection.at_ms)
            );
            Some((Kind::Lost, DamageCause::Unknown, why))
        }
        (FindingKind::Duplicated, _, Some(exit)) => {
            let replay = app.resumed.iter().find(|resumed| {
                resumed.at_ms >= exit.at_ms && resumed.what.offset < resumed.what.previous_position
            })?;
            let [ended, resumed] = [exit.at_ms, replay.at_ms].map(moment);
            let partition = &replay.what.partition;
            let back = replay.what.previous_position.abs_diff(replay.what.offset);
            let why = format!(
                "it read them again: after its end at {ended}, it resumed {partition} at \
                 {resumed}, {} before its last position",
                counted(back as usize, "offset")
            );
            Some((Kind::Duplicated, DamageCause::ReplayAfterCrash, why))
        }
        _ => None,
    }
}

/// Whether the first of these inputs was committed during the write stall that began with this
/// wait. A command's lines have no offsets, so only their times link them to it.
fn has_passed(waited: &Range<i64>, records: &FlowFinding, app: &App) -> bool {
    let Some(example) = records.examples.first() else {
        return true;
    };
    let Some((name, offset)) = example.place.rsplit_once('@') else {
        return true;
    };
    let mut partitions = app.offsets.iter();
    let samples = partitions.find(|(partition, _)| partition.to_string() == name);
    let Some(((_, samples), offset)) = samples.zip(offset.parse::<i64>().ok()) else {
        return true;
    };
    let commit = samples
        .iter()
        .find(|sample| sample.committed > Some(offset));
    let stalls = app
        .outages_ms
        .iter()
        .filter(|outage| outage.start <= waited.end);
    let until_ms = stalls.map(|outage| outage.end).fold(waited.end, i64::max);
    commit.is_some_and(|commit| (waited.start..=until_ms + SAMPLE_MS).contains(&commit.at_ms))
}
