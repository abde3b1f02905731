//! The problems of records: lost, reordered, duplicated or failed.

use std::collections::BTreeMap;

use super::{Kind, Observation, Problem};
use crate::analyze::apps::model::App;
use crate::analyze::diagnosis::Diagnosis;
use crate::analyze::diagnosis::errors::ClientError;
use crate::analyze::effects::Flow;
use crate::analyze::findings::Verdict;
use crate::analyze::incident::damage::model::{Damage, DamageCause, Harm};
use crate::digits::{counted, grouped, joined, seconds};
use crate::record::apps::WireCounts;
use crate::record::effects::FindingKind;

/// Those of flows are in the order of the verdict's reasons.
pub(super) fn damaged(diagnosis: &Diagnosis) -> Vec<Problem> {
    let mut all = Vec::new();
    for flow in &diagnosis.flows {
        all.extend(flow.broken_kinds.iter().zip(&flow.broken).map(|(kind, how)| of_flow(flow, *kind, how, diagnosis)));
    }
    let of_flows = all.len();
    for damage in diagnosis.damage.iter().filter(|damage| damage.flow.is_none()) {
        let kind = if damage.is_planned { Kind::Deleted } else { kind_of(damage.kind) };
        let mut own = Problem::new(kind, damage.group.as_slice(), damage.effect.clone());
        // A flow has counted these records too.
        let is_same = |of: &&mut Problem| of.kind == own.kind && of.shares_client(&own) && of.cause.is_none();
        match all[..of_flows].iter_mut().find(is_same) {
            Some(problem) => explain(problem, damage, true, diagnosis),
            None => {
                explain(&mut own, damage, false, diagnosis);
                all.push(own);
            }
        }
    }
    all
}

fn kind_of(harm: Harm) -> Kind {
    match harm {
        Harm::Lost | Harm::Skipped => Kind::Lost,
        Harm::Duplicated => Kind::Duplicated,
        Harm::Reordered => Kind::Reordered,
    }
}

/// `is_part`: the problem has more records than the damage, or may have.
fn explain(problem: &mut Problem, damage: &Damage, is_part: bool, diagnosis: &Diagnosis) {
    if let Some(incident) = diagnosis.incidents.iter().find(|incident| Some(&incident.incident) == damage.incidents.first()) {
        problem.observe_step(incident);
    }
    match damage.cause {
        DamageCause::Unknown => [&damage.effect, &damage.why].into_iter().for_each(|text| problem.observe(None, text)),
        _ if is_part => problem.cause = Some(format!("{} because {}", damage.effect, damage.why)),
        _ => problem.cause = Some(damage.why.clone()),
    }
    problem.fixes.extend(damage.advice.iter().cloned());
}

fn of_flow(flow: &Flow, broken: FindingKind, how: &str, diagnosis: &Diagnosis) -> Problem {
    let findings = || flow.findings.iter().filter(|finding| finding.records.kind == broken);
    let first_ms = findings().filter_map(|finding| finding.records.first_ms).min();
    let sent = first_ms.zip(findings().filter_map(|finding| finding.records.last_ms).max());
    let sent =
        sent.map(|(first, last)| format!(", sent from {} to {} s", seconds(first * 1_000), seconds(last * 1_000))).unwrap_or_default();
    let records: u64 = findings().map(|finding| finding.records.count).sum();
    let (kind, effect) = match (broken, flow.counts.missing) {
        (FindingKind::Missing, Some(missing)) if !flow.may_be_filter && !flow.apps.is_empty() => {
            let (apps, inputs) = (joined(&flow.apps, "` and `"), counted(flow.counts.inputs.unwrap_or(0) as usize, "record"));
            (Kind::Lost, format!("`{apps}` lost {} of {inputs}{sent}", grouped(missing)))
        }
        (FindingKind::Missing, _) => (Kind::Lost, format!("in the flow `{}`, {how}", flow.name)),
        (FindingKind::Duplicated, _) => (Kind::Duplicated, format!("in the flow `{}`, {how}{sent}", flow.name)),
        (FindingKind::OutOfOrder, _) => (Kind::Reordered, format!("in the flow `{}`, {how}{sent}", flow.name)),
        _ => (Kind::NotMet, format!("in the flow `{}`, {how}", flow.name)),
    };
    let mut problem = Problem::new(kind, &flow.apps, effect);
    let largest = findings().max_by_key(|finding| finding.records.count);
    if let Some(incident) = diagnosis.incidents.iter().find(|one| Some(one.incident) == largest.and_then(|finding| finding.incident)) {
        problem.observe_step(incident);
    }
    let own = diagnosis.damage.iter().filter(|damage| damage.flow.as_ref() == Some(&flow.name) && kind_of(damage.kind) == kind);
    if let Some(damage) = own.max_by_key(|damage| damage.records) {
        explain(&mut problem, damage, damage.records < records, diagnosis);
    }
    problem
}

/// For the worst problem of a flow, if it has no cause: what the wire shows of the application's writes, and who shares its group.
pub(super) fn observe_outputs(all: &mut [Problem], app @ App { name, .. }: &App, diagnosis: &Diagnosis) {
    let is_alone = |clients: &[String]| clients == std::slice::from_ref(name);
    let has_flow = diagnosis.flows.iter().any(|flow| flow.to.is_some() && is_alone(&flow.apps) && flow.verdict != Verdict::Pass);
    let is_of_outputs = |problem: &Problem| matches!(problem.kind, Kind::Lost | Kind::Reordered | Kind::Duplicated | Kind::Unknown);
    let worst = all.iter_mut().find(|problem| is_alone(&problem.clients) && is_of_outputs(problem));
    let Some(problem) = worst.filter(|problem| has_flow && problem.cause.is_none()) else { return };
    let group_of = |app: &App| app.work.as_ref()?.group.as_ref()?.id.clone();
    for other in diagnosis.apps.iter().filter(|other| other.name != *name) {
        let shared = group_of(other).filter(|id| Some(id) == group_of(app).as_ref());
        shared.into_iter().for_each(|id| problem.observe(None, format!("`{name}` and `{}` were both in the group {id}", other.name)));
    }
    let WireCounts { rejected_batches, unanswered_batches, acknowledged, .. } = app.counts;
    let text = match app.counts.requests.get("Produce") {
        _ if app.has_unseen_outages() || app.is_unmeasured() => return,
        None => format!("`{name}` sent no Produce request"),
        Some(_) if rejected_batches + unanswered_batches == 0 => {
            format!("the brokers acknowledged {} of `{name}`, and rejected none", counted(acknowledged as usize, "record"))
        }
        Some(_) => {
            let rejected = if rejected_batches == 1 { "1 batch".to_owned() } else { format!("{} batches", grouped(rejected_batches)) };
            format!("`{name}` got an error for {rejected}, and no response for {}", grouped(unanswered_batches))
        }
    };
    problem.observe(None, text);
}

/// One for each client whose records, commits or requests failed.
pub(super) fn failed(diagnosis: &Diagnosis) -> Vec<Problem> {
    let mut by_client: BTreeMap<String, Vec<ClientError>> = BTreeMap::new();
    diagnosis.main_error.all(&diagnosis.apps).into_iter().for_each(|error| by_client.entry(error.client.clone()).or_default().push(error));
    let problem = |(client, errors): (String, Vec<ClientError>)| {
        let main = errors.iter().max_by_key(|error| (!error.is_retry, error.count))?;
        let observation = |error: &ClientError| Observation { at_ms: Some(error.first_us / 1_000), text: error.describe() };
        let others = errors.iter().filter(|error| !std::ptr::eq(*error, main));
        let observations = [main].into_iter().chain(others).map(observation).collect();
        Some(Problem { observations, ..Problem::of(Kind::Failed, &client, main.what.clone()) })
    };
    by_client.into_iter().filter_map(problem).collect()
}
