//! The incident behind each finding of a flow.

use super::AttributedFinding;
use crate::apps::model::App;
use crate::incident::model::Incident;
use crate::incident::outage::ClientOutage;
use chaos_recording::effects::{FindingKind, FlowFinding, LossEvent, LossEventKind};
use chaos_recording::files::millis;

/// An application can hold an input this long before a fault loses or repeats it. Kafka Streams
/// commits every 30 s.
const BUFFERED_MS: i64 = 45_000;

/// Inputs can be affected for this long after an incident's outage.
const AFTERMATH_MS: i64 = 5_000;

/// The inputs that an application commits when it stops end within this time of the load.
const LAST_INPUTS_MS: i64 = 5_000;

/// A fault can fail the processing of an input that was sent this long before it.
const IN_PROCESS_MS: i64 = 2_000;

/// Prefers an incident of the cluster or of the flow's own applications to one of another client,
/// such as a later pipeline stage.
fn incident_of(finding: &FlowFinding, apps: &[String], incidents: &[Incident]) -> Option<u32> {
    let of_steps = || incidents.iter().filter(|incident| incident.is_step());
    let is_own = |incident: &&Incident| {
        incident
            .named_group
            .as_ref()
            .is_none_or(|group| apps.contains(group))
    };
    closest(finding, apps, of_steps().filter(is_own)).or_else(|| closest(finding, apps, of_steps()))
}

/// A healthy follower has a record within this time.
const REPLICATION_MS: i64 = 500;

/// The last incident of the cluster or of the flow's applications that had begun at this time,
/// unless it was over.
fn incident_at(at_ms: i64, apps: &[String], incidents: &[Incident]) -> Option<u32> {
    let last = incidents.iter().rfind(|incident| {
        let is_own = incident
            .named_group
            .as_ref()
            .is_none_or(|group| apps.contains(group));
        incident.is_step() && is_own && incident.start_ms <= at_ms
    })?;
    (last.end_ms.is_none() || at_ms <= all_recovered_ms(last) + AFTERMATH_MS).then_some(last.number)
}

/// The later of the incident's repair and the end of its outage.
fn recovered_ms(incident: &Incident, outage: &ClientOutage) -> i64 {
    incident
        .end_ms
        .unwrap_or(incident.start_ms)
        .max(incident.start_ms + outage.longest_outage_ms)
}

fn all_recovered_ms(incident: &Incident) -> i64 {
    recovered_ms(incident, &incident.overall)
}

/// Inputs are affected during an incident, or just before it if they are still in the application's
/// memory at the fault. Findings that extend long before or after the incident have another cause.
fn closest<'a>(
    finding: &FlowFinding,
    apps: &[String],
    incidents: impl Iterator<Item = &'a Incident> + Clone,
) -> Option<u32> {
    let (first_ms, last_ms) = finding.first_ms.zip(finding.last_ms)?;
    // The outage of another application does not make the incident longer for this flow.
    let own_recovery_ms = |incident: &Incident| {
        let recoveries_ms = incident
            .pair_outages()
            .filter(|outage| !outage.is_of_app() || apps.contains(&outage.client))
            .map(|outage| recovered_ms(incident, outage));
        if incident.pair_outages().next().is_none() {
            all_recovered_ms(incident)
        } else {
            recoveries_ms.fold(incident.end_ms.unwrap_or(incident.start_ms), i64::max)
        }
    };
    let end_ms = |incident: &Incident| {
        if incident.end_ms.is_some() {
            own_recovery_ms(incident)
        } else {
            i64::MAX - AFTERMATH_MS
        }
    };
    let is_near = |ms: i64| {
        incidents.clone().any(|incident| {
            (incident.start_ms - BUFFERED_MS..=end_ms(incident) + AFTERMATH_MS).contains(&ms)
        })
    };
    if !is_near(first_ms) || !is_near(last_ms) {
        return None;
    }
    // An incident cannot have caused a duplicate that was written before it.
    let possible = incidents.filter(|incident| {
        finding
            .repeated_ms
            .is_none_or(|ms| incident.start_ms <= ms + IN_PROCESS_MS)
    });
    // The overlap, or the distance as a negative number.
    let closest = possible.max_by_key(|incident| match finding.repeated_ms {
        // Inputs can wait in the topic through one incident, and be repeated by the next.
        Some(ms) => ms.min(own_recovery_ms(incident)) - ms.max(incident.start_ms),
        None => last_ms.min(end_ms(incident)) - first_ms.max(incident.start_ms),
    });
    closest.map(|incident| incident.number)
}

/// Whether inputs are missing both before the first step and well after the last. A fault can lose
/// earlier inputs, but not later ones.
pub(super) fn is_unrelated_to_steps(findings: &[FlowFinding], incidents: &[Incident]) -> bool {
    let Some(end_ms) = incidents
        .iter()
        .filter(|incident| !incident.steps.is_empty())
        .map(all_recovered_ms)
        .max()
    else {
        return true;
    };
    let missing = || {
        findings
            .iter()
            .filter(|finding| finding.kind == FindingKind::Missing)
    };
    missing().any(|finding| finding.first_ms.is_some_and(|ms| ms < 0))
        && missing().any(|finding| finding.last_ms > Some(end_ms + AFTERMATH_MS))
}

/// The end of the process after which its successor read these duplicated inputs again. That can
/// take until a later incident.
fn replayed_after(finding: &FlowFinding, app: &App) -> Option<i64> {
    let (last_ms, repeated_ms) = finding.last_ms.zip(finding.repeated_ms)?;
    let replay = app.resumed.iter().rfind(|resumed| {
        resumed.at_ms <= repeated_ms && resumed.what.offset < resumed.what.previous_position
    })?;
    app.exits
        .iter()
        .map(|exit| exit.at_ms)
        .rfind(|ended_ms| (last_ms..=replay.at_ms).contains(ended_ms))
}

/// Whether these are the last inputs, after every outage, and the application committed as many
/// after the load.
fn is_at_final_stop(finding: &FlowFinding, app: &App, incidents: &[Incident]) -> bool {
    let (Some(_), Some(end_ms)) = (app.final_stop_ms, app.processes.end_us.map(millis)) else {
        return false;
    };
    finding.kind == FindingKind::Missing
        && finding.first_ms > incidents.iter().map(all_recovered_ms).chain([0]).max()
        && finding.last_ms >= Some(end_ms - LAST_INPUTS_MS)
        && finding.count <= app.committed_after(end_ms)
}

pub(super) fn attribute(
    findings: Vec<FlowFinding>,
    names: &[String],
    incidents: &[Incident],
    apps: &[App],
) -> Vec<AttributedFinding> {
    let flow_apps = || apps.iter().filter(|app| names.contains(&app.name));
    let first_step_ms = incidents
        .iter()
        .find(|incident| !incident.steps.is_empty())
        .map(|incident| incident.start_ms);
    // If inputs are dead-lettered without a fault, the others need no fault either.
    let has_ordinary_dead_letters = findings.iter().any(|finding| {
        finding.kind == FindingKind::DeadLettered
            && (finding.first_ms.map(|ms| ms + IN_PROCESS_MS) < first_step_ms
                || incident_of(finding, names, incidents).is_none())
    });
    let missing = findings
        .iter()
        .filter(|finding| finding.kind == FindingKind::Missing);
    let has_ordinary_losses = missing
        .rev()
        .skip(1)
        .any(|earlier| incident_of(earlier, names, incidents).is_none());
    let attributed = |records: FlowFinding| {
        if let Some(LossEvent { event, at_ms }) = records.lost_at {
            let is_at_final_stop = event == LossEventKind::Exit
                && flow_apps().any(|app| app.final_stop_ms.is_some_and(|stop_ms| stop_ms <= at_ms));
            // A leader that is killed loses what it has acknowledged just before.
            let ahead_ms = if event == LossEventKind::UnreplicatedWrite {
                REPLICATION_MS
            } else {
                0
            };
            let incident =
                incident_at(at_ms + ahead_ms, names, incidents).filter(|_| !is_at_final_stop);
            return AttributedFinding {
                records,
                incident,
                is_at_final_stop,
            };
        }
        let is_at_final_stop = !has_ordinary_losses
            && flow_apps().any(|app| is_at_final_stop(&records, app, incidents));
        let incident = if is_at_final_stop
            || (records.kind == FindingKind::DeadLettered && has_ordinary_dead_letters)
        {
            None
        } else {
            let repeated_ms = flow_apps()
                .find_map(|app| replayed_after(&records, app))
                .or(records.repeated_ms);
            incident_of(
                &FlowFinding {
                    repeated_ms,
                    ..records.clone()
                },
                names,
                incidents,
            )
        };
        AttributedFinding {
            records,
            incident,
            is_at_final_stop,
        }
    };
    findings.into_iter().map(attributed).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::effects::tests::{finding, incidents};

    #[test]
    fn duplicates_belong_to_the_incident_in_which_they_were_repeated() {
        for (inputs_ms, repeated_ms, expected) in [
            ((10_000, 25_000), Some(57_300), 2),
            ((10_000, 25_000), Some(29_100), 1),
            ((10_000, 25_000), None, 1),
            // A producer's retry keeps the timestamp of its first attempt.
            ((69_900, 69_950), Some(69_960), 3),
        ] {
            let duplicates = finding(FindingKind::Duplicated, inputs_ms, repeated_ms);
            assert_eq!(
                incident_of(&duplicates, &[], &incidents()),
                Some(expected),
                "{duplicates:?}"
            );
        }
    }

    #[test]
    fn only_a_loss_that_outlasts_every_step_suggests_a_filter() {
        let is_unrelated = |inputs_ms, incidents: &[Incident]| {
            is_unrelated_to_steps(&[finding(FindingKind::Missing, inputs_ms, None)], incidents)
        };
        assert!(is_unrelated((-2_000, 90_000), &incidents()) && is_unrelated((1_000, 2_000), &[]));
        assert!(
            !is_unrelated((-2_000, 10_000), &incidents())
                && !is_unrelated((11_000, 90_000), &incidents())
        );
        let seldom = [(-2_000, -2_000), (90_000, 90_000)]
            .map(|inputs_ms| finding(FindingKind::Missing, inputs_ms, None));
        assert!(is_unrelated_to_steps(&seldom, &incidents()));
    }
}
