//! Reads a stored comparison for the regression gate.

use std::path::Path;

use super::CompareError;
use super::manifest::{Manifest, RUNS};
use super::order::Role;
use super::state::{State, states};
use chaos_analysis::compare::gate::{GateKey, GateSubject};
use chaos_analysis::metrics::Unknown;
use chaos_analysis::problems::Kind;
use chaos_analysis::verdict::{DAMAGE_EXCEEDED, NOT_AUDITED, classes};
use chaos_common::digits::joined;
use chaos_model::Window;
use chaos_report::replay::Replay;

/// One subject for each variant. Control and unusable runs add their problems, but no values.
pub(crate) fn subjects(
    folder: &Path,
    manifest: &Manifest,
) -> Result<Vec<GateSubject>, CompareError> {
    let named = |name: &str| GateSubject {
        name: if name.is_empty() { "the plan" } else { name }.to_owned(),
        ..GateSubject::default()
    };
    let mut subjects: Vec<GateSubject> = manifest
        .variants
        .iter()
        .map(|variant| named(&variant.name))
        .collect();
    let mut usable = vec![0; subjects.len()];
    let mut bounded = Vec::new();
    for (run, state) in manifest.runs.iter().zip(states(folder, manifest)?) {
        let Some(subject) = subjects.get_mut(run.variant) else {
            continue;
        };
        if !state.is_finished() {
            subject
                .caveats
                .push(format!("the run {} did not finish", run.folder));
            continue;
        }
        let replay = Replay::read(&folder.join(RUNS).join(&run.folder))?;
        subject.caveats.extend(
            unproven(&replay).map(|reason| format!("{} is unreliable, but {reason}", run.folder)),
        );
        if replay.findings().reason_codes.contains(&NOT_AUDITED) {
            subject
                .caveats
                .push(format!("the audit of {} did not finish", run.folder));
        }
        for (key, problem) in problems(&replay) {
            subject.add_problem(key, format!("{problem}, in {}", run.folder));
        }
        if run.role != Role::Control && !matches!(state, State::Unusable(_)) {
            usable[run.variant] += 1;
            bounded.extend(
                add_values(&replay, subject)
                    .into_iter()
                    .map(|key| (run.variant, key)),
            );
        }
    }
    // The runs with an exact value are the better ones, so their mean would hide the others.
    for (variant, key) in bounded {
        subjects[variant].values.insert(key, Vec::new());
    }
    let untested = subjects
        .iter_mut()
        .zip(usable)
        .filter(|(_, usable)| *usable == 0);
    for (subject, _) in untested {
        subject.caveats.push("no run is usable".to_owned());
    }
    Ok(subjects)
}

/// Each metric in the windows of an expectation that names none. Returns those that are only a bound.
fn add_values(replay: &Replay, subject: &mut GateSubject) -> Vec<(&'static str, String)> {
    let mut bounded = Vec::new();
    let metrics = replay.analysis().metrics(replay.findings());
    for metric in &metrics {
        let default = &metric.key.metric.info().window;
        let is_after = *default == Window::Baseline
            && metric.key.window == Window::After
            && replay.analysis().has_time_after_baseline();
        if metric.key.window != *default && !is_after {
            continue;
        }
        let group = metric.key.group.as_ref().map(|group| format!("of {group}"));
        let scope = joined(
            group
                .into_iter()
                .chain(is_after.then(|| "after the steady state".to_owned())),
            " ",
        );
        let key = (metric.key.metric.name(), scope);
        if matches!(metric.value, Err(Unknown::AtLeast { .. })) {
            bounded.push(key.clone());
        }
        let values = subject.values.entry(key).or_default();
        values.extend(metric.value.as_ref().ok().filter(|value| value.is_finite()));
    }
    bounded
}

/// The failures of a run whose measurements cannot be trusted, for example because its generator was
/// late. They prove no regression, but the gate cannot pass either.
fn unproven(replay: &Replay) -> impl Iterator<Item = &String> {
    let all = classes(&replay.findings().reason_codes);
    let reasons = replay.findings().reasons.iter().zip(all.clone());
    reasons
        .filter(move |(_, class)| class.blames_client() && !class.is_proven(&all))
        .map(|(reason, _)| reason)
}

/// The proven failures, and the losses and client bugs even if the plan allows them.
fn problems(replay: &Replay) -> Vec<(GateKey, &str)> {
    let findings = replay.findings();
    let classes = classes(&findings.reason_codes);
    let mut gated = Vec::new();
    for problem in &findings.problems {
        let is_proven = problem
            .reasons
            .iter()
            .any(|position| classes[*position].is_proven(&classes));
        if is_proven || matches!(problem.kind, Kind::Lost | Kind::ClientBug) {
            gated.push((
                GateKey::Problem(problem.key.clone()),
                problem.effect.as_str(),
            ));
        }
        // A known loss can newly exceed the limit that the plan has set on it.
        for position in problem
            .reasons
            .iter()
            .filter(|position| findings.reason_codes[**position] == DAMAGE_EXCEEDED)
        {
            if problem.kind == Kind::Lost {
                gated.push((
                    GateKey::Limit(problem.key.clone()),
                    findings.reasons[*position].as_str(),
                ));
            }
        }
    }
    gated
}
