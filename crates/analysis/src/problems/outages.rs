//! The problems of time: hangs and outages.

use std::collections::BTreeSet;

use super::model::IncidentShare;
use super::{Kind, Problem, ProblemObservation, apps};
use crate::explanation::model::{CauseSegment, Change, ChangeKind, cause_ms, stated_ms};
use crate::findings::{Findings, GroupFinding};
use crate::incident::model::Incident;
use chaos_causes::Cause;
use chaos_common::digits::{listed, moment_ms, span_us};
use chaos_common::ordering::Order;

/// A record waits somewhat longer than an outage lasts, while the backlog drains. A longer wait is
/// stated by itself.
const DRAIN_MS: i64 = 2_000;

/// The end of an outage can be this long after its last sample.
const UNSAMPLED_MS: i64 = 2_500;

/// Each incident as each affected client saw it, the longest outage first.
fn by_client(findings: &Findings) -> Vec<(String, Incident)> {
    let mut outages = Vec::new();
    for incident in &findings.incidents {
        for (client, seen) in &incident.by_client {
            outages.push((
                client.clone(),
                Incident {
                    incident: incident.incident,
                    ..seen.clone()
                },
            ));
        }
        for impact in &incident.consumer_groups {
            if !impact.is_of_app && impact.totals.longest_pause_ms > 0 {
                outages.push((impact.name.clone(), incident.seen_by(impact)));
            }
        }
        // A stuck batch, or a delay without a stall.
        if incident.by_client.is_empty() && incident.cause != Cause::None && !incident.is_of_group()
        {
            outages.push((incident.group.clone().unwrap_or_default(), incident.clone()));
        }
    }
    outages.order_by_key(|(_, incident)| {
        (
            !incident.is_open(),
            -length_ms(incident),
            -incident.longest_outage_ms,
        )
    });
    outages
}

/// An application's outage can span several incidents.
fn length_ms(incident: &Incident) -> i64 {
    match &incident.overlap {
        Some(overlap) if incident.is_of_app => overlap.outage_ms,
        _ => incident.longest_outage_ms,
    }
}

/// Adds the cause of an outage and its fixes, or else what was observed.
fn explain(problem: &mut Problem, incident: &Incident) {
    let cause_ms = stated_ms(&incident.breakdown, &[incident.cause]);
    let part = if cause_ms < length_ms(incident) {
        format!("for {} of it, ", moment_ms(cause_ms))
    } else {
        String::new()
    };
    problem.cause = incident
        .parts
        .cause
        .as_ref()
        .map(|cause| format!("{part}{cause}"));
    // A cause that ended before the hang did does not explain it, so its fixes would not help.
    let ended_cause = problem
        .cause
        .take_if(|_| incident.is_open() && !has_lasted(incident));
    if ended_cause.is_none() {
        problem.fixes.extend(incident.advice.iter().cloned());
    }

    if let Some(message) = &incident.parts.message {
        problem.add(ProblemObservation::quoting(
            None,
            "the message was",
            message,
        ));
    }

    let mut changes = Vec::new();
    if problem.cause.is_none() || incident.steps.is_empty() {
        changes.extend(
            incident
                .changes
                .iter()
                .filter(|change| is_informative(change, incident)),
        );
    }
    // The brokers' own words and settings say more than another view of the client's symptoms.
    changes.order_by_key(|change| {
        !(change.client.is_none() && matches!(change.kind, ChangeKind::Config | ChangeKind::Logged))
    });

    // The best of each source comes first, because a brief block has room for only a few.
    let mut changes = changes.into_iter();
    let mut observations = incident.parts.observations.iter();
    if let Some((at_ms, text)) = observations.next() {
        problem.observe(*at_ms, text);
    }
    if let Some(change) = changes.next() {
        problem.add(ProblemObservation::from_change(change));
    }
    for (at_ms, text) in observations {
        problem.observe(*at_ms, text);
    }
    if let Some(text) = ended_cause {
        problem.observe(None, text);
    }
    for change in changes {
        problem.add(ProblemObservation::from_change(change));
    }
}

/// That requests stopped is the stall itself, failed records are a problem of their own, and a step
/// has its obvious effects on processes, nodes and leaders.
fn is_informative(change: &Change, incident: &Incident) -> bool {
    match change.kind {
        ChangeKind::Stopped | ChangeKind::Late | ChangeKind::RecordsFailed => false,
        ChangeKind::Exited | ChangeKind::Node | ChangeKind::Leader | ChangeKind::Isr => {
            incident.steps.is_empty()
        }
        ChangeKind::Logged if incident.is_of_app => change.client.is_none(),
        _ => true,
    }
}

/// Whether most of the cause's time is one period at the end of the outage. What ended, or came and
/// went, does not explain a hang.
fn has_lasted(incident: &Incident) -> bool {
    let has_cause = |segment: &CauseSegment| segment.cause == incident.cause;
    for period in incident
        .breakdown
        .chunk_by(|segment, next| has_cause(segment) == has_cause(next))
        .rev()
    {
        let length_ms: i64 = period.iter().map(|segment| segment.duration_ms).sum();
        if has_cause(&period[0]) {
            return 2 * length_ms > cause_ms(&incident.breakdown, incident.cause);
        }
        if length_ms > UNSAMPLED_MS {
            break;
        }
    }
    false
}

pub(super) fn describe_hang(problem: &mut Problem, findings: &Findings) {
    let app = findings.apps.iter().find(|app| problem.concerns(&app.name));
    let longest = app.and_then(|app| {
        Some((
            app,
            app.stalls().iter().max_by_key(|stall| stall.duration_ms)?,
        ))
    });
    // The failure after which it gave up says most.
    if let Some((app, stall)) = longest
        && app.hangs_after_failure
        && let Some(failure) = stall.evidence.first()
    {
        problem.observe(None, failure);
    }
    if let Some((_, incident)) = by_client(findings)
        .iter()
        .find(|(client, incident)| incident.is_open() && problem.concerns(client))
    {
        problem.duration_ms = Some(length_ms(incident));
        problem.observe_step(incident);
        explain(problem, incident);
    }
    let Some((app, stall)) = longest else { return };
    if app.logged.is_empty()
        && let Some(message) = apps::last_message(stall.logged_error.as_ref(), &stall.last_output)
    {
        let position = if stall.logged_error.is_some() {
            0
        } else {
            problem.observations.len()
        };
        problem.observations.insert(
            position,
            ProblemObservation::quoting(None, "its log has", &message),
        );
    }
    for text in &stall.evidence {
        problem.observe(None, text);
    }
}

/// The longest outage of each application, and that of each cause for other clients. Clients with
/// the same one share a problem, unless it has a fix for the settings of one of them.
pub(super) fn add(problems: &mut Vec<Problem>, findings: &Findings) {
    let mut outages = selected(problems, findings);
    let mut added = Vec::new();
    let has_own_fix =
        |incident: &Incident| incident.advice.iter().any(|fix| fix.mechanism.is_some());
    while !outages.is_empty() {
        let (client, longest) = outages.remove(0);
        let is_same = |other: &Incident| {
            (other.incident, other.cause, other.is_of_app)
                == (longest.incident, longest.cause, longest.is_of_app)
                && !has_own_fix(&longest)
                && !has_own_fix(other)
        };
        let mut clients = vec![client];
        let others = outages.extract_if(.., |(_, other)| is_same(other));
        clients.extend(others.map(|(client, _)| client));
        added.push(outage_problem(clients, &longest));
    }
    add_slowest_record(&mut added, findings);
    problems.append(&mut added);
}

/// The outages that no other problem or outage stands for.
fn selected(problems: &[Problem], findings: &Findings) -> Vec<(String, Incident)> {
    let is_overloaded = findings.lateness.is_late();
    let mut outages = by_client(findings);
    let has_app_outage = outages.iter().any(|(_, incident)| incident.is_of_app);
    // An outage that never ended is the crash or the hang itself, also in the earlier incidents
    // that it spans.
    let has_stopped = |client: &str| {
        problems.iter().any(|problem| {
            matches!(problem.kind, Kind::Crash | Kind::Hang) && problem.concerns(client)
        })
    };
    let open = Vec::from_iter(outages.extract_if(.., |(client, incident)| {
        incident.is_open() && has_stopped(client)
    }));
    let mut seen = BTreeSet::new();
    outages.retain(|(client, incident)| {
        if incident.overlap.is_some()
            && open
                .iter()
                .any(|(stopped, last)| stopped == client && last.overlap == incident.overlap)
        {
            return false;
        }
        let cause = if incident.is_of_app {
            None
        } else {
            Some(incident.cause)
        };
        let is_longest = seen.insert((client.clone(), cause));
        let may_be_overload =
            is_overloaded && !incident.is_of_app && incident.parts.cause.is_none();
        is_longest && !may_be_overload && !(incident.is_feeder && has_app_outage)
    });
    // Readers wait for the same leader as the writers.
    let of_writers = Vec::from_iter(
        outages
            .iter()
            .filter(|(_, incident)| !incident.is_of_group())
            .map(|(_, incident)| incident.incident),
    );
    outages.retain(|(_, incident)| {
        incident.cause != Cause::NoReadableRecords || !of_writers.contains(&incident.incident)
    });
    outages
}

fn outage_problem(clients: Vec<String>, incident: &Incident) -> Problem {
    let is_stall = incident.longest_outage_ms > 0 && !incident.is_partial;
    let length = moment_ms(length_ms(incident));
    let mut effect = match &clients[..] {
        _ if !is_stall => incident.parts.effect.clone(),
        [_] => format!("{} {length}", incident.parts.effect),
        several => {
            let noun = if incident.is_of_app {
                "applications"
            } else if incident.is_of_group() {
                "consumer groups"
            } else {
                "producers"
            };
            let names = Vec::from_iter(several.iter().map(|name| format!("`{name}`")));
            format!("the {noun} {} stalled for up to {length}", listed(&names))
        }
    };
    if is_stall && incident.is_open() {
        effect += ", until the end";
    }
    if let Some(step) = &incident.step {
        effect += &format!(", during {step}");
    }
    let mut problem = Problem::new(Kind::Outage, clients, effect);
    problem.duration_ms = Some(length_ms(incident)).filter(|length_ms| *length_ms > 0);
    problem.incidents.push(IncidentShare {
        incident: incident.incident,
        records: None,
    });
    explain(&mut problem, incident);
    problem
}

/// An outage is a gap between acknowledgements. A record can wait much longer, behind others that
/// are acknowledged slowly.
fn add_slowest_record(outages: &mut Vec<Problem>, findings: &Findings) {
    let longest_wait_us = |group: &GroupFinding| {
        let windows = [&group.latency.baseline, &group.latency.after];
        windows
            .into_iter()
            .flat_map(|window| [window.response, window.response_bad])
            .flatten()
            .map(|times| times.max_us)
            .max()
    };
    let Some((waited_us, group)) = findings
        .groups
        .iter()
        .filter_map(|group| Some((longest_wait_us(group)?, &group.name)))
        .max()
    else {
        return;
    };
    let waited_ms = (waited_us / 1_000).cast_signed();
    let mut gap_ms = 0;
    let mut is_stuck_batch = false;
    for incident in findings
        .incidents
        .iter()
        .filter(|incident| !incident.is_of_group())
    {
        let seen = incident.by_client.get(group).unwrap_or(incident);
        gap_ms = gap_ms
            .max(seen.overlap.as_ref().map_or(0, |overlap| overlap.outage_ms))
            .max(seen.longest_outage_ms);
        is_stuck_batch |= seen.is_partial && seen.group.as_ref() == Some(group);
    }
    // A stuck batch has its own problem, and a feeder is not what the run is about.
    if waited_ms <= gap_ms + DRAIN_MS || is_stuck_batch || findings.has_feeder {
        return;
    }
    let waited = format!("a record of `{group}` waited {}", span_us(waited_us));
    let is_gap = |outage: &&mut Problem| {
        outage.clients == std::slice::from_ref(group) && outage.duration_ms == Some(gap_ms)
    };
    let Some(outage) = outages.iter_mut().find(is_gap) else {
        let effect = format!("{waited} while others were acknowledged");
        return outages.push(Problem {
            duration_ms: Some(waited_ms),
            ..Problem::of_client(Kind::Outage, group, effect)
        });
    };
    outage.effect = format!(
        "{waited}; the longest gap between acknowledgements was {}",
        moment_ms(gap_ms)
    );
    let incident = findings.incidents.iter().find(|incident| {
        outage
            .incidents
            .iter()
            .any(|share| share.incident == incident.incident)
    });
    if let Some(step) = incident.and_then(|incident| incident.step.as_ref()) {
        outage.effect += &format!(", during {step}");
    }
}
