//! The problems of time: hangs, lag and outages.

use std::collections::BTreeSet;

use super::{Kind, Observation, Problem, apps};
use crate::analyze::diagnosis::Diagnosis;
use crate::analyze::findings::{Findings, GroupFinding};
use crate::analyze::incident::model::Incident;
use crate::analyze::incident::parts::{CauseSegment, Change, ChangeKind, cause_ms, stated_ms};
use crate::analyze::load_test::model::is_hot_partition;
use crate::analyze::verdict::Class;
use crate::digits::listed;
use crate::judge::cause::Cause;
use crate::ordering::Order;
use crate::report::headline::traffic;
use crate::report::text::apps::lag as lag_of_app;
use crate::report::text::format::{moment_ms, span_us};

/// The slowest record is reported if it waited longer than twice the longest outage plus this margin.
const SLOWEST_MARGIN_MS: i64 = 2_000;

/// The end of an outage can be this long after its last sample.
const UNSAMPLED_MS: i64 = 2_500;

/// Each incident as each affected client saw it, the longest outage first.
fn by_client(diagnosis: &Diagnosis) -> Vec<(String, Incident)> {
    let mut all = Vec::new();
    for incident in &diagnosis.incidents {
        let row = |own: &Incident| Incident { incident: incident.incident, ..own.clone() };
        all.extend(incident.by_client.iter().map(|(name, own)| (name.clone(), row(own))));
        let groups = incident.consumer_groups.iter().filter(|impact| !impact.is_of_app && impact.totals.longest_pause_ms > 0);
        all.extend(groups.map(|impact| (impact.name.clone(), incident.seen_by(impact))));
        // A stuck batch, or a delay without a stall.
        if incident.by_client.is_empty() && incident.cause != Cause::None && !incident.is_of_group() {
            all.push((incident.group.clone().unwrap_or_default(), incident.clone()));
        }
    }
    all.order_by_key(|(_, own)| (!own.is_open(), -length_ms(own), -own.longest_outage_ms));
    all
}

/// An application's outage can span several incidents.
fn length_ms(own: &Incident) -> i64 {
    own.overlap.as_ref().filter(|_| own.is_of_app).map_or(own.longest_outage_ms, |overlap| overlap.outage_ms)
}

/// Adds the cause of an outage and its fixes, or else what was observed.
fn explain(problem: &mut Problem, own: &Incident) {
    let cause_ms = stated_ms(&own.breakdown, &[own.cause]);
    let part = if cause_ms < length_ms(own) { format!("for {} of it, ", moment_ms(cause_ms)) } else { String::new() };
    problem.cause = own.parts.cause.as_ref().map(|cause| format!("{part}{cause}"));
    let passing = problem.cause.take_if(|_| own.is_open() && !has_lasted(own));
    problem.fixes.extend(own.advice.iter().filter(|_| passing.is_none()).cloned());
    // That requests stopped is the stall itself, and a step has its obvious effects on processes, nodes and leaders.
    let is_telling = |change: &&Change| match change.kind {
        ChangeKind::Stopped | ChangeKind::Late => false,
        ChangeKind::Exited | ChangeKind::Node | ChangeKind::Leader | ChangeKind::Isr => own.steps.is_empty(),
        ChangeKind::Logged if own.is_of_app => change.client.is_none(),
        _ => true,
    };
    let is_open = problem.cause.is_none() || own.steps.is_empty();
    let mut changes = Vec::from_iter(own.changes.iter().filter(|_| is_open).filter(is_telling));
    // The brokers' own words and settings say more than another view of the client's symptoms.
    changes.order_by_key(|change| !(change.client.is_none() && matches!(change.kind, ChangeKind::Config | ChangeKind::Logged)));
    let (mut changes, mut remarks) = (changes.into_iter(), own.parts.observations.iter());
    remarks.next().into_iter().for_each(|(at_ms, text)| problem.observe(*at_ms, text));
    changes.next().into_iter().for_each(|change| problem.observe(Some(change.start_ms), &change.description));
    remarks.for_each(|(at_ms, text)| problem.observe(*at_ms, text));
    passing.into_iter().for_each(|text| problem.observe(None, text));
    changes.for_each(|change| problem.observe(Some(change.start_ms), &change.description));
}

/// Whether most of the cause's time is one period at the end of the outage. What ended, or came and went, does not explain a hang.
fn has_lasted(own: &Incident) -> bool {
    let is_own = |part: &CauseSegment| part.cause == own.cause;
    let mut periods = own.breakdown.chunk_by(|one, next| is_own(one) == is_own(next)).rev();
    let length_ms = |parts: &[CauseSegment]| parts.iter().map(|part| part.duration_ms).sum::<i64>();
    let last = periods.find(|parts| is_own(&parts[0]) || length_ms(parts) > UNSAMPLED_MS).filter(|parts| is_own(&parts[0]));
    last.is_some_and(|last| 2 * length_ms(last) > cause_ms(&own.breakdown, own.cause))
}

pub(super) fn describe_hang(problem: &mut Problem, diagnosis: &Diagnosis) {
    let open = by_client(diagnosis).into_iter().find(|(client, own)| own.is_open() && problem.clients.contains(client));
    let app = diagnosis.apps.iter().find(|app| problem.clients.contains(&app.name));
    let stall = app.and_then(|app| app.stalls().iter().max_by_key(|stall| stall.duration_ms));
    if let Some((_, own)) = &open {
        problem.observe_step(own);
    }
    let gave_up = stall.filter(|_| app.is_some_and(|app| app.hangs_after_failure)).and_then(|stall| stall.evidence.first());
    gave_up.into_iter().for_each(|text| problem.observe(None, text));
    open.iter().for_each(|(_, own)| explain(problem, own));
    let Some(stall) = stall else { return };
    if app.is_some_and(|app| app.logged.is_empty())
        && let Some(words) = apps::last_words(stall.logged_error.as_ref(), &stall.last_output)
    {
        let at = if stall.logged_error.is_some() { 0 } else { problem.observations.len() };
        problem.observations.insert(at, Observation { at_ms: None, text: format!("its log has: {words}") });
    }
    stall.evidence.iter().for_each(|text| problem.observe(None, text));
}

/// The longest outage of each application, and that of each cause for other clients. Clients with the same one share a problem.
pub(super) fn add(all: &mut Vec<Problem>, findings: &Findings, diagnosis: &Diagnosis) {
    let is_overloaded = diagnosis.reason_codes.iter().any(|code| code.class == Class::GeneratorLate);
    let mut outages = by_client(diagnosis);
    let has_app_outage = outages.iter().any(|(_, own)| own.is_of_app);
    let mut seen = BTreeSet::new();
    outages.retain(|(client, own)| {
        let has = |kinds: &[Kind]| all.iter().any(|problem| kinds.contains(&problem.kind) && problem.clients.contains(client));
        // An outage that never ended is the crash or the hang itself.
        let is_told = own.is_open() && has(&[Kind::Crash, Kind::Hang]);
        let is_consequence = (own.is_feeder && has_app_outage) || (is_overloaded && !own.is_of_app && own.parts.cause.is_none());
        seen.insert((client.clone(), (!own.is_of_app).then_some(own.cause))) && !is_told && !is_consequence
    });
    // Readers wait for the same leader as the writers.
    let writers = Vec::from_iter(outages.iter().filter(|(_, own)| !own.is_of_group()).map(|(_, own)| own.incident));
    outages.retain(|(_, own)| own.cause != Cause::NoReadableRecords || !writers.contains(&own.incident));
    while let Some((_, worst)) = outages.first().cloned() {
        let is_same = |own: &Incident| (own.cause, own.is_of_app) == (worst.cause, worst.is_of_app) && own.incident == worst.incident;
        let clients = Vec::from_iter(outages.extract_if(.., |(_, own)| is_same(own)).map(|(client, _)| client));
        let (length, is_stall) = (moment_ms(length_ms(&worst)), worst.longest_outage_ms > 0 && !worst.is_partial);
        let mut effect = match &clients[..] {
            _ if !is_stall => worst.parts.effect.clone(),
            [_] => format!("{} {length}", worst.parts.effect),
            several => format!("{} stalled for up to {length}", listed(&Vec::from_iter(several.iter().map(|name| format!("`{name}`"))))),
        };
        effect.extend((is_stall && worst.is_open()).then_some(", until the end"));
        effect.extend(worst.step.as_ref().map(|step| format!(", during {step}")));
        let mut problem = Problem::new(Kind::Outage, &clients, effect);
        explain(&mut problem, &worst);
        all.push(problem);
    }
    all.extend(slowest(findings, diagnosis));
}

/// A record that was delayed for any reason, even if its client reports no retries.
fn slowest(findings: &Findings, diagnosis: &Diagnosis) -> Option<Problem> {
    let longest_us = |group: &GroupFinding| {
        let windows = [&group.latency.baseline, &group.latency.after];
        windows.into_iter().flat_map(|window| [window.response, window.response_bad]).flatten().map(|times| times.max_us).max()
    };
    let (waited_us, group) = findings.groups.iter().filter_map(|group| Some((longest_us(group)?, &group.name))).max()?;
    let overlapping = diagnosis.incidents.iter().filter_map(|incident| incident.overlap.as_ref()).map(|overlap| overlap.outage_ms);
    let outages_ms = diagnosis.incidents.iter().filter(|incident| !incident.is_of_group()).map(|incident| incident.longest_outage_ms);
    let outage_ms = outages_ms.chain(overlapping).max().unwrap_or(0);
    let effect = format!("a record of `{group}` waited {} while others were acknowledged", span_us(waited_us));
    (waited_us / 1_000 > (2 * outage_ms + SLOWEST_MARGIN_MS).unsigned_abs()).then(|| Problem::of(Kind::Outage, group, effect))
}

pub(super) fn lag(diagnosis: &Diagnosis, has_failure: bool) -> Vec<Problem> {
    let mut all = Vec::new();
    for app in &diagnosis.apps {
        let Some((effect, time)) = lag_of_app(app) else { continue };
        let mut problem = Problem::of(Kind::Lag, &app.name, effect);
        time.into_iter().for_each(|text| problem.observe(None, text));
        all.push(problem);
    }
    for group in &diagnosis.consumer_groups {
        let Some(effect) = group.growing_lag.clone() else { continue };
        let mut problem = Problem::of(Kind::Lag, &group.name, effect);
        let largest = diagnosis.load_test.as_ref().and_then(|test| test.curves.partition_percent.first());
        if let Some(percent) = largest.filter(|percent| is_hot_partition(**percent / 100.0, group.history.owners.len())) {
            problem.observe(None, format!("one partition got {percent:.0} % of the records that the producers wrote"));
        }
        all.push(problem);
    }
    // A search for the limit is meant to overload the cluster, and a hang or failed records imply a lower rate.
    let shortfall = diagnosis.load_test.as_ref().filter(|test| test.limit.is_none() && !has_failure).and_then(traffic::shortfall);
    all.extend(shortfall.map(|text| Problem::new(Kind::Lag, &[], text)));
    all
}

/// The lasting errors of clients that did not stall.
pub(super) fn retried_errors(diagnosis: &Diagnosis) -> Vec<Problem> {
    let unstalled = diagnosis.incidents.iter().flat_map(|incident| &incident.clients).filter(|client| client.longest_outage_ms.is_none());
    let changes = unstalled.filter_map(|client| client.changes.iter().find(|change| change.client.is_some() && change.kind.is_problem()));
    let is_of_app = |change: &Change| diagnosis.apps.iter().any(|app| app.is_process() && Some(&app.name) == change.client.as_ref());
    let others = diagnosis.other_changes.iter().filter(|change| change.kind != ChangeKind::Logged || !is_of_app(change));
    let problem = |change: &Change| Problem {
        observations: vec![Observation { at_ms: Some(change.start_ms), text: change.description.clone() }],
        ..Problem::new(Kind::Warnings, change.client.as_slice(), change.description.clone())
    };
    // A change that lasts through several incidents is in each of them.
    let mut seen = BTreeSet::new();
    changes.chain(others).filter(|change| seen.insert((change.start_ms, &change.description))).map(problem).collect()
}
