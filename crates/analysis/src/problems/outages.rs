//! The problems of time: hangs and outages.

use std::collections::BTreeSet;

use super::model::IncidentShare;
use super::{Kind, Problem, ProblemObservation, instances};
use crate::Findings;
use crate::explanation::model::{CauseSegment, Change, ChangeKind, Subject, cause_ms, stated_ms};
use crate::findings::GroupFinding;
use crate::incident::model::Incident;
use crate::incident::outage::{ClientKind, ClientOutage};
use chaos_causes::Cause;
use chaos_common::digits::{listed, moment_ms, span_us};
use chaos_common::ordering::Order;
use chaos_recording::files::millis;

/// A record waits somewhat longer than an outage lasts, while the backlog drains. A longer wait is
/// stated by itself.
const DRAIN_MS: i64 = 2_000;

/// The end of an outage can be this long after its last sample.
const UNSAMPLED_MS: i64 = 2_500;

/// An outage, and the incident that it belongs to.
type Found<'a> = (&'a Incident, &'a ClientOutage);

/// The outages of all clients: those that never ended, and then the longest first.
fn all_outages(findings: &Findings) -> Vec<Found<'_>> {
    let mut found = Vec::new();
    for incident in &findings.incidents {
        let outages = incident.outages.iter().filter(|outage| match outage.kind {
            ClientKind::ApplicationGroup => false,
            ClientKind::ConsumerGroup => outage.longest_outage_ms > 0,
            _ => true,
        });
        found.extend(outages.map(|outage| (incident, outage)));
        // A stuck batch, or a delay without a stall.
        let overall = &incident.overall;
        if incident.pair_outages().next().is_none()
            && overall.cause != Cause::None
            && !overall.is_of_group()
        {
            found.push((incident, overall));
        }
    }
    found.order_by_key(|(_, outage)| {
        (
            !outage.is_open(),
            -outage.length_ms(),
            -outage.longest_outage_ms,
        )
    });
    found
}

/// Adds the cause of an outage and its fixes, or else what was observed.
fn explain(problem: &mut Problem, (incident, outage): Found<'_>) {
    let cause_ms = stated_ms(&outage.breakdown, &[outage.cause]);
    let part = if cause_ms < outage.length_ms() {
        format!("for {} of it, ", moment_ms(cause_ms))
    } else {
        String::new()
    };
    problem.cause = outage
        .parts
        .cause
        .as_ref()
        .map(|cause| format!("{part}{cause}"));
    // A cause that ended before the hang did does not explain it, so its fixes would not help.
    let ended_cause = problem
        .cause
        .take_if(|_| outage.is_open() && !has_lasted(outage));
    if ended_cause.is_none() {
        problem.fixes.extend(outage.advice.iter().cloned());
    }

    let stall_us = &outage.stall_us;
    problem.during_ms =
        (!stall_us.is_empty()).then(|| millis(stall_us.start)..millis(stall_us.end));

    let mut changes = Vec::new();
    if problem.cause.is_none() || incident.steps.is_empty() {
        let has_cause = problem.cause.is_some();
        let all = outage.changes.iter();
        changes.extend(all.filter(|change| is_informative(change, (incident, outage), has_cause)));
    }
    // The brokers' own words and settings say more than another view of the client's symptoms.
    changes.order_by_key(|change| match change.kind {
        ChangeKind::Config | ChangeKind::Logged if change.client.is_none() => 0,
        ChangeKind::Member => 2,
        ChangeKind::Cpu => 3,
        _ => 1,
    });
    let mut changes = Vec::from_iter(changes.into_iter().map(ProblemObservation::from_change));
    // A change has the count of what a wait state only names, and takes its place.
    let mut observations = Vec::new();
    for observation in &outage.parts.observations {
        let observation = ProblemObservation::from_observation(observation);
        match changes
            .iter()
            .position(|change| observation.repeats(change))
        {
            Some(position) => observations.push(changes.remove(position)),
            None => observations.push(observation),
        }
    }
    observations.extend(ended_cause.map(|text| ProblemObservation::new(None, text)));
    if let Some(message) = &outage.parts.message
        && observations
            .iter()
            .chain(&changes)
            .all(|known| known.subject != Subject::FailedConnections)
    {
        problem.add(ProblemObservation::quoting(
            None,
            "the message was",
            message,
        ));
    }
    // The best of each source comes first, because a brief block has room for only a few.
    let others = observations.split_off(observations.len().min(1));
    let other_changes = changes.split_off(changes.len().min(1));
    for observation in [observations, changes, others, other_changes].concat() {
        problem.add(observation);
    }
}

/// That requests stopped is the stall itself, failed records are a problem of their own, and a step
/// has its obvious effects on processes, nodes and leaders. Beside a cause, only what can have set
/// it off is of use.
fn is_informative(change: &Change, (incident, outage): Found<'_>, has_cause: bool) -> bool {
    match change.kind {
        ChangeKind::Stopped | ChangeKind::Late | ChangeKind::RecordsFailed => false,
        // An application's exits and its log have their own observations.
        ChangeKind::Exited | ChangeKind::Logged if outage.is_of_app() => change.client.is_none(),
        ChangeKind::Exited | ChangeKind::Node | ChangeKind::Leader | ChangeKind::Isr => {
            incident.steps.is_empty()
        }
        // A member that hangs is removed in the end.
        ChangeKind::Member if outage.is_open() => false,
        ChangeKind::Member | ChangeKind::Refetched | ChangeKind::Slowed => !has_cause,
        // An application that hangs while the cluster works has not waited for a busy broker.
        ChangeKind::Cpu => !(outage.is_of_app() && outage.is_open()),
        _ => true,
    }
}

/// Whether most of the cause's time is one period at the end of the outage. What ended, or came and
/// went, does not explain a hang.
fn has_lasted(outage: &ClientOutage) -> bool {
    let has_cause = |segment: &CauseSegment| segment.cause == outage.cause;
    for period in outage
        .breakdown
        .chunk_by(|segment, next| has_cause(segment) == has_cause(next))
        .rev()
    {
        let length_ms: i64 = period.iter().map(|segment| segment.duration_ms).sum();
        if has_cause(&period[0]) {
            return 2 * length_ms > cause_ms(&outage.breakdown, outage.cause);
        }
        if length_ms > UNSAMPLED_MS {
            break;
        }
    }
    false
}

pub(super) fn describe_hang(problem: &mut Problem, findings: &Findings) {
    let app = findings.apps.iter().find(|app| problem.concerns(&app.name));
    let stalls = app.into_iter().flat_map(|app| {
        let own = app
            .stalls()
            .iter()
            .filter(|stall| !app.lost_members_explain(stall));
        own.map(move |stall| (app, stall))
    });
    let longest = stalls.max_by_key(|(_, stall)| stall.duration_ms);
    let mut open = all_outages(findings).into_iter();
    let open = open.find(|(_, outage)| outage.is_open() && problem.concerns(&outage.client));
    if let Some((incident, outage)) = open {
        problem.duration_ms = Some(outage.length_ms());
        problem.observe_step(incident);
    }
    // The errors after which an instance stopped say most.
    if let Some((app, stop)) = longest.and_then(|(app, stall)| Some((app, app.stop_in(stall)?))) {
        instances::explain(problem, app, stop, findings);
    }
    if problem.cause.is_some() {
        return;
    }
    if let Some(found) = open {
        explain(problem, found);
    }
    for (subject, text) in longest.iter().flat_map(|(_, stall)| &stall.requests) {
        problem.add(ProblemObservation::about(subject.clone(), None, text));
    }
}

/// The longest outage of each application, and that of each cause for other clients. Clients with
/// the same one share a problem, unless it has a fix for the settings of one of them.
pub(super) fn add(problems: &mut Vec<Problem>, findings: &Findings) {
    let mut outages = selected(problems, findings);
    let mut added = Vec::new();
    let has_own_fix =
        |outage: &ClientOutage| outage.advice.iter().any(|fix| fix.mechanism.is_some());
    while !outages.is_empty() {
        let (incident, longest) = outages.remove(0);
        let is_same = |(other_incident, other): &mut Found<'_>| {
            (other_incident.number, other.cause, other.is_of_app())
                == (incident.number, longest.cause, longest.is_of_app())
                && !has_own_fix(longest)
                && !has_own_fix(other)
        };
        let mut clients = vec![longest.client.clone()];
        let others = outages.extract_if(.., is_same);
        clients.extend(others.map(|(_, other)| other.client.clone()));
        added.push(outage_problem(clients, (incident, longest)));
    }
    add_slowest_record(&mut added, findings);
    problems.append(&mut added);
}

/// The outages that no other problem or outage stands for.
fn selected<'a>(problems: &[Problem], findings: &'a Findings) -> Vec<Found<'a>> {
    let mut outages = all_outages(findings);
    let has_app_outage = outages.iter().any(|(_, outage)| outage.is_of_app());
    remove_stops(&mut outages, problems);
    let mut seen = BTreeSet::new();
    outages.retain(|(_, outage)| {
        let cause = (!outage.is_of_app()).then_some(outage.cause);
        let is_longest = seen.insert((&outage.client, cause));
        let may_be_overload =
            findings.lateness.is_late() && !outage.is_of_app() && outage.parts.cause.is_none();
        is_longest && !may_be_overload && !(outage.kind == ClientKind::Feeder && has_app_outage)
    });
    // Readers wait for the same leader as the writers.
    let of_writers = outages.iter().filter(|(_, outage)| !outage.is_of_group());
    let of_writers = Vec::from_iter(of_writers.map(|(incident, _)| incident.number));
    outages.retain(|(incident, outage)| {
        outage.cause != Cause::NoReadableRecords || !of_writers.contains(&incident.number)
    });
    outages
}

/// An outage that never ended is the crash or the hang itself, also in the earlier incidents that
/// it spans.
fn remove_stops(outages: &mut Vec<Found<'_>>, problems: &[Problem]) {
    let has_stopped = |client: &str| {
        problems.iter().any(|problem| {
            matches!(problem.kind, Kind::Crash | Kind::Hang) && problem.concerns(client)
        })
    };
    let open = Vec::from_iter(outages.extract_if(.., |(_, outage)| {
        outage.is_open() && has_stopped(&outage.client)
    }));
    outages.retain(|(_, outage)| {
        let continues_in =
            |(_, last): &Found<'_>| last.client == outage.client && last.overlap == outage.overlap;
        outage.overlap.is_none() || !open.iter().any(continues_in)
    });
}

fn outage_problem(clients: Vec<String>, (incident, outage): Found<'_>) -> Problem {
    let is_stall = outage.longest_outage_ms > 0 && !outage.is_partial;
    let length = moment_ms(outage.length_ms());
    let mut effect = match &clients[..] {
        _ if !is_stall => outage.parts.effect.clone(),
        [_] => format!("{} {length}", outage.parts.effect),
        several => {
            let noun = match outage.kind {
                ClientKind::Application => "applications",
                ClientKind::ConsumerGroup | ClientKind::ApplicationGroup => "consumer groups",
                ClientKind::Producers | ClientKind::Feeder => "producers",
            };
            let names = Vec::from_iter(several.iter().map(|name| format!("`{name}`")));
            format!("the {noun} {} stalled for up to {length}", listed(&names))
        }
    };
    if is_stall && outage.is_open() {
        effect += ", until the end";
    }
    if let Some(step) = &incident.step {
        effect += &format!(", during {step}");
    }
    let mut problem = Problem::new(Kind::Outage, clients, effect);
    problem.duration_ms = Some(outage.length_ms()).filter(|length_ms| *length_ms > 0);
    problem.incidents.push(IncidentShare {
        incident: incident.number,
        records: None,
    });
    explain(&mut problem, (incident, outage));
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
        .filter(|incident| !incident.overall.is_of_group())
    {
        let seen = incident.outage_of(group).unwrap_or(&incident.overall);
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
            .any(|share| share.incident == incident.number)
    });
    if let Some(step) = incident.and_then(|incident| incident.step.as_ref()) {
        outage.effect += &format!(", during {step}");
    }
}
