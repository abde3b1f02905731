//! The problems of records: lost, skipped, failed, reordered, duplicated or deleted.

use std::cmp::Reverse;

use super::{Key, Kind, Problem};

use crate::Findings;
use crate::apps::model::App;
use crate::count::Count;
use crate::effects::Flow;
use crate::findings::Verdict;
use crate::incident::damage::model::{Damage, DamageCause};

use chaos_common::digits::{counted, grouped, joined, seconds};
use chaos_common::ordering::Order;
use chaos_model::{GroupMetric, MetricId};
use chaos_recording::apps::WireCounts;
use chaos_recording::effects::FindingKind;

/// One problem for each flow or client, and each way in which its records were harmed. Those of
/// flows come first.
pub(super) fn find(findings: &Findings) -> Vec<Problem> {
    let mut problems = Vec::new();
    for flow in &findings.flows {
        for (kind, how) in flow.broken_kinds.iter().zip(&flow.broken) {
            problems.push(flow_problem(flow, *kind, how));
        }
        if let Some(duplicated @ 1..) = flow.counts.duplicated
            && !flow.is_exactly_once
        {
            let how = format!(
                "{} had more than one output",
                counted(duplicated as usize, "input")
            );
            problems.push(flow_problem(flow, FindingKind::Duplicated, &how));
        }
    }
    for account in &findings.accounts {
        let client = &account.client;
        for (metric, count) in account.harm() {
            if count.at_least > 0 {
                problems.push(client_problem(client, metric, count));
            }
        }
    }
    for damage in findings.damage.iter().filter(|damage| damage.is_planned) {
        let mut problem = Problem::new(
            Kind::Deleted,
            Vec::from_iter(damage.group.clone()),
            damage.effect.clone(),
        );
        problem.records = Some(Count::exactly(damage.records));
        add_causes(&mut problem, vec![damage], findings);
        problems.push(problem);
    }
    problems
}

/// The counts for which the absence of a problem does not mean 0.
pub(crate) fn uncounted(findings: &Findings) -> Vec<Key> {
    let mut keys = Vec::new();
    for flow in &findings.flows {
        for (kind, count) in [
            (FindingKind::Missing, flow.counts.missing),
            (FindingKind::Duplicated, flow.counts.duplicated),
            (FindingKind::OutOfOrder, flow.counts.out_of_order),
        ] {
            if count.is_none() {
                keys.push(Key::Flow(flow.name.clone(), kind));
            }
        }
    }
    for account in &findings.accounts {
        let client = &account.client;
        for (metric, count) in account.harm() {
            if !count.is_exact {
                keys.push(Key::Records(metric, client.to_owned()));
            }
        }
    }
    keys
}

fn client_problem(client: &str, metric: MetricId, count: Count) -> Problem {
    let was = if count.at_least == 1 { "was" } else { "were" };
    let (kind, what) = match metric {
        MetricId::Harmed(kind) => (kind, format!("{was} {}", kind.participle())),
        MetricId::Group(GroupMetric::Skipped) => (Kind::Lost, format!("{was} skipped")),
        MetricId::Group(GroupMetric::OutputLost) => {
            (Kind::Lost, format!("{was} lost in its output"))
        }
        MetricId::Group(GroupMetric::OutputDuplicated) => {
            (Kind::Duplicated, format!("{was} duplicated in its output"))
        }
        _ => (Kind::Failed, "failed".to_owned()),
    };
    let effect = format!("{} of `{client}` {what}", count.records());
    Problem {
        key: Key::Records(metric, client.to_owned()),
        records: Some(count),
        ..Problem::of_client(kind, client, effect)
    }
}

fn flow_problem(flow: &Flow, finding_kind: FindingKind, how: &str) -> Problem {
    let findings = Vec::from_iter(
        flow.findings
            .iter()
            .filter(|finding| finding.records.kind == finding_kind),
    );
    let first_ms = findings
        .iter()
        .filter_map(|finding| finding.records.first_ms)
        .min();
    let last_ms = findings
        .iter()
        .filter_map(|finding| finding.records.last_ms)
        .max();
    let sent = match first_ms.zip(last_ms) {
        Some((first_ms, last_ms)) => format!(
            ", sent from {} to {} s",
            seconds(first_ms * 1_000),
            seconds(last_ms * 1_000)
        ),
        None => String::new(),
    };
    let in_flow = format!("in the flow `{}`, {how}", flow.name);
    let (kind, count, effect) = match (finding_kind, flow.counts.missing) {
        (FindingKind::Missing, Some(missing)) if !flow.may_be_filter && !flow.apps.is_empty() => {
            let apps = joined(&flow.apps, "` and `");
            let inputs = counted(flow.counts.inputs.unwrap_or(0) as usize, "record");
            (
                Kind::Lost,
                Some(missing),
                format!("`{apps}` lost {} of {inputs}{sent}", grouped(missing)),
            )
        }
        (FindingKind::Missing, missing) => (Kind::Lost, missing, in_flow),
        (FindingKind::Duplicated, _) => (Kind::Duplicated, flow.counts.duplicated, in_flow + &sent),
        (FindingKind::OutOfOrder, _) => {
            (Kind::Reordered, flow.counts.out_of_order, in_flow + &sent)
        }
        _ => (Kind::NotMet, flow.counts.unexpected, in_flow),
    };
    let mut problem = Problem::new(kind, flow.apps.clone(), effect);
    problem.key = Key::Flow(flow.name.clone(), finding_kind);
    problem.records = Some(count.into());
    if flow.unexplained > 0 {
        problem.observe(
            None,
            format!(
                "{} more had no output, which can be a filter",
                grouped(flow.unexplained)
            ),
        );
    }
    for finding in findings {
        if let Some(incident) = finding.incident {
            problem.attribute(incident, finding.records.count);
        }
    }
    problem
}

/// Adds the steps, causes and fixes. The problem of a flow takes in those of its applications that
/// can be about the same records.
pub(super) fn explain(problems: Vec<Problem>, findings: &Findings) -> Vec<Problem> {
    let mut merged: Vec<(Problem, Vec<&Damage>)> = Vec::new();
    for problem in problems {
        let damage = Vec::from_iter(
            findings
                .damage
                .iter()
                .filter(|damage| explains(damage, &problem)),
        );
        match merged.iter_mut().find(|(flow, _)| includes(flow, &problem)) {
            Some((flow, damage_of_flow)) => {
                flow.reasons.extend(problem.reasons);
                flow.observations.extend(problem.observations);
                damage_of_flow.extend(damage);
            }
            None => merged.push((problem, damage)),
        }
    }
    let mut explained = Vec::new();
    for (mut problem, damage) in merged {
        add_causes(&mut problem, damage, findings);
        explained.push(problem);
    }
    explained
}

fn includes(flow: &Problem, part: &Problem) -> bool {
    // An output that was never written is missing too.
    let kind = if part.kind == Kind::Failed {
        Kind::Lost
    } else {
        part.kind
    };
    matches!((&flow.key, &part.key), (Key::Flow(..), Key::Records(..)))
        && flow.kind == kind
        && flow.shares_client(part)
        && flow.proven_records() >= part.proven_records()
}

fn is_of_client(damage: &Damage, client: &str, harm: Kind) -> bool {
    damage.kind == harm
        && damage.flow.is_none()
        && !damage.is_planned
        && damage.group.as_deref() == Some(client)
}

fn explains(damage: &Damage, problem: &Problem) -> bool {
    match &problem.key {
        Key::Records(metric, client) => {
            *metric == damage.kind.metric() && is_of_client(damage, client, damage.kind)
        }
        Key::Flow(name, FindingKind::Missing) => {
            damage.flow.as_ref() == Some(name) && damage.kind == Kind::Lost
        }
        Key::Flow(name, FindingKind::Duplicated) => {
            damage.flow.as_ref() == Some(name) && damage.kind == Kind::Duplicated
        }
        _ => false,
    }
}

fn add_causes(problem: &mut Problem, mut all_damage: Vec<&Damage>, findings: &Findings) {
    all_damage.order_by_key(|damage| Reverse(damage.records));
    let incident = |number: u32| {
        findings
            .incidents
            .iter()
            .find(|incident| incident.number == number)
    };
    if let Some(largest) = problem
        .incidents
        .iter()
        .max_by_key(|share| share.records)
        .and_then(|share| incident(share.incident))
    {
        problem.observe_step(largest);
    }
    let is_of_flow = matches!(problem.key, Key::Flow(..));
    let mut causes = Vec::new();
    for damage in &all_damage {
        // Positions in the log and the times of a flow show which of several incidents has most
        // records. Retries do not.
        let is_app = findings
            .apps
            .iter()
            .any(|app| app.is_process() && damage.group.as_ref() == Some(&app.name));
        let is_dated =
            damage.flow.is_some() || (!is_app && matches!(damage.kind, Kind::Lost | Kind::Skipped));
        if let Some(first) = damage
            .incidents
            .first()
            .and_then(|number| incident(*number))
            && (is_dated || damage.incidents.len() == 1)
        {
            problem.observe_step(first);
        }
        // A flow knows the times of its records. Of several possible incidents, none gets the
        // others' records.
        if let [only] = damage.incidents[..]
            && !is_of_flow
        {
            problem.attribute(only, damage.records);
        }
        let is_whole = damage.records == problem.proven_records() && all_damage.len() == 1;
        match damage.cause {
            DamageCause::Unknown => {
                if !is_whole || is_of_flow {
                    problem.observe(None, &damage.effect);
                }
                problem.observe(None, &damage.why);
            }
            _ if is_whole => causes.push(damage.why.clone()),
            _ => causes.push(format!("{} because {}", damage.effect, damage.why)),
        }
        problem.fixes.extend(damage.advice.iter().cloned());
    }
    if !causes.is_empty() {
        problem.cause = Some(causes.join("; "));
    }
}

/// For the worst problem of a flow, if it has no cause: what the wire shows of the application's
/// writes, and who shares its group.
pub(super) fn observe_outputs(problems: &mut [Problem], app: &App, findings: &Findings) {
    let name = &app.name;
    let is_alone = |clients: &[String]| clients == std::slice::from_ref(name);
    if !findings
        .flows
        .iter()
        .any(|flow| flow.to.is_some() && is_alone(&flow.apps) && flow.verdict != Verdict::Pass)
    {
        return;
    }
    let is_of_outputs = |problem: &Problem| {
        matches!(
            problem.kind,
            Kind::Lost | Kind::Reordered | Kind::Duplicated | Kind::Unknown
        )
    };
    let worst = problems
        .iter_mut()
        .find(|problem| is_alone(&problem.clients) && is_of_outputs(problem));
    let Some(problem) = worst.filter(|problem| problem.cause.is_none()) else {
        return;
    };

    let group_of = |app: &App| app.group()?.id.clone();
    if let Some(group) = group_of(app) {
        for other in findings
            .apps
            .iter()
            .filter(|other| other.name != *name && group_of(other).as_ref() == Some(&group))
        {
            problem.observe(
                None,
                format!(
                    "`{name}` and `{}` were both in the group {group}",
                    other.name
                ),
            );
        }
    }
    if app.has_unseen_outages() || app.is_unmeasured() {
        return;
    }
    let WireCounts {
        rejected_batches,
        unanswered_batches,
        acknowledged,
        ..
    } = app.counts;
    let text = if !app.counts.requests.contains_key("Produce") {
        format!("`{name}` sent no Produce request")
    } else if rejected_batches + unanswered_batches == 0 {
        format!(
            "the brokers acknowledged {} of `{name}`, and rejected none",
            counted(acknowledged as usize, "record")
        )
    } else {
        let noun = if rejected_batches == 1 {
            "batch"
        } else {
            "batches"
        };
        format!(
            "`{name}` got an error for {} {noun}, and no response for {}",
            grouped(rejected_batches),
            grouped(unanswered_batches)
        )
    };
    problem.observe(None, text);
}
