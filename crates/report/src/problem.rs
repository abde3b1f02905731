//! A problem as a block of text or Markdown.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use console::measure_text_width;

use crate::markdown::{code, escape};
use crate::text::format::wrapped;
use chaos_analysis::Findings;
use chaos_analysis::compare::pace::describe_time;
use chaos_analysis::explanation::model::{Advice, Mechanism};
use chaos_analysis::findings::Verdict;
use chaos_analysis::incident::Repetition;
use chaos_analysis::problems::{Kind, OBSERVATIONS_MAX, Problem, ProblemObservation};
use chaos_common::digits::{capitalize, joined, listed, moment_ms};
use chaos_common::ordering::Order;

pub(crate) const WIDTH: usize = 100;
const LABEL_WIDTH: usize = 10;
/// Stands for the directory of a result in a command.
pub(crate) const ANY_FOLDER: &str = "DIR";

/// How much of a problem its block has, beside its step and cause.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Detail {
    pub(crate) observations: usize,
    fixes: usize,
}

impl Detail {
    pub(crate) const BRIEF: Self = Self {
        observations: OBSERVATIONS_MAX,
        fixes: 1,
    };
    pub(crate) const FULL: Self = Self {
        observations: usize::MAX,
        fixes: usize::MAX,
    };

    pub(crate) fn with_observations(self, observations: usize) -> Self {
        Self {
            observations,
            ..self
        }
    }
}

/// What follows the verdict in the first line, and whether that is the effect of the first problem.
pub(crate) fn worst(findings: &Findings) -> Option<(String, bool)> {
    let first = findings.problems.first()?;
    let apps = Vec::from_iter(
        findings
            .apps
            .iter()
            .filter(|app| app.is_process())
            .map(|app| &app.name),
    );
    let mut affected = BTreeSet::new();
    for problem in findings
        .problems
        .iter()
        .filter(|problem| problem.kind == first.kind)
    {
        // A problem that several applications share does not say which of them has it.
        if let [client] = &problem.clients[..]
            && apps.contains(&client)
        {
            affected.insert(client);
        }
    }
    let what = match first.kind {
        Kind::Lost if affected.len() > 1 => "lost records",
        Kind::Crash if affected.len() > 1 => "exited",
        Kind::Hang if affected.len() > 1 => "hang",
        _ => return Some((first.effect.clone(), true)),
    };
    Some((
        format!("{} of {} applications {what}", affected.len(), apps.len()),
        false,
    ))
}

/// The problems, of which the first with a fix for an application's own code or settings gets the
/// commands that verify it. `folder` has the results. A file can be moved or published, so it names
/// none.
pub(crate) fn with_verification(
    mut problems: Vec<Problem>,
    repetition: Option<&Repetition>,
    folder: Option<&Path>,
) -> Vec<Problem> {
    let mut fixes = problems
        .iter_mut()
        .filter_map(|problem| problem.fixes.first_mut());
    if let Some(fix) = fixes.find(|fix| fix.mechanism.is_some() && fix.command.is_none()) {
        fix.command = repetition.map(|repetition| match folder {
            Some(folder) => repetition.commands(folder),
            None => {
                let commands = repetition.commands(Path::new(ANY_FOLDER));
                format!("{commands}  # {ANY_FOLDER} is the directory of this result")
            }
        });
    }
    problems
}

/// What a PASS does not cover, because no flow checks an input or the plan has ruled out the audit.
/// It ends the first line.
pub(crate) fn unchecked_losses(findings: &Findings) -> Option<String> {
    match &findings.unaudited[..] {
        _ if findings.verdict != Verdict::Pass => None,
        [] => {
            without_flow(findings.accounts.iter().filter_map(|account| {
                Some((account.client.as_str(), account.to_check.as_deref()?))
            }))
        }
        all if all.len() == findings.groups.len() => Some("losses were not checked".to_owned()),
        some => Some(format!(
            "losses of `{}` were not checked",
            joined(some, "` and `")
        )),
    }
}

/// From the applications with unchecked inputs, and the option that checks those of each.
pub(crate) fn without_flow<'a>(apps: impl Iterator<Item = (&'a str, &'a str)>) -> Option<String> {
    match Vec::from_iter(apps)[..] {
        [] => None,
        [(app, option)] => Some(format!("losses of `{app}` were not checked: add {option}")),
        ref several => Some(format!(
            "losses of {} applications were not checked: add flows, such as {}",
            several.len(),
            several[0].1
        )),
    }
}

/// Its step and its most informative observations, in order of time.
pub(crate) fn shown_observations(problem: &Problem, detail: Detail) -> Vec<ProblemObservation> {
    let mut shown = Vec::from_iter(
        problem
            .step
            .iter()
            .chain(problem.observations.iter().take(detail.observations))
            .cloned(),
    );
    // A step without a time stays first.
    let first_timed = usize::from(
        problem
            .step
            .as_ref()
            .is_some_and(|step| step.at_ms.is_none()),
    );
    // The step stays first among those with the same printed time.
    shown[first_timed..].order_by_key(|observation| {
        observation
            .at_ms
            .map_or(i64::MAX, |ms| (ms + 50).div_euclid(100))
    });
    shown
}

pub(crate) fn cause_sentence(problem: &Problem) -> Option<String> {
    problem
        .cause
        .as_ref()
        .map(|cause| format!("{}.", capitalize(cause).trim_end_matches('.')))
}

/// Its effect, its cause or else its first observation, and its first fix.
pub(crate) fn one_line(problem: &Problem) -> String {
    let why = problem
        .cause
        .as_ref()
        .map(|cause| format!("; cause: {cause}"));
    let why = why.or_else(|| Some(format!("; {}", problem.observations.first()?.text)));
    let fix = problem
        .fixes
        .first()
        .map(|fix| format!("; fix: {}", instruction(fix)));
    [Some(problem.effect.clone()), why, fix]
        .into_iter()
        .flatten()
        .collect()
}

/// The lines below its effect.
pub(crate) fn block_lines(problem: &Problem, detail: Detail) -> Vec<String> {
    let mut lines = Vec::new();
    for ProblemObservation { at_ms, text, .. } in shown_observations(problem, detail) {
        lines.extend(indented(
            &format!("{:>8}", at_ms.map(moment_ms).unwrap_or_default()),
            &text,
            LABEL_WIDTH,
        ));
    }
    lines.extend(
        cause_sentence(problem)
            .iter()
            .flat_map(|cause| indented("  Cause", cause, LABEL_WIDTH)),
    );
    for fix in problem.fixes.iter().take(detail.fixes) {
        lines.extend(fix_lines(fix));
        lines.extend(command_lines("  Try", fix, LABEL_WIDTH));
    }
    lines
}

/// The paragraphs below its effect.
pub(crate) fn block_markdown(problem: &Problem) -> Vec<Vec<String>> {
    let observation = |ProblemObservation { at_ms, text, .. }| match at_ms {
        Some(ms) => format!("- {}: {}", moment_ms(ms), escape(&text)),
        None => format!("- {}", escape(&text)),
    };
    let cause = cause_sentence(problem).map(|cause| format!("- **Cause:** {}", escape(&cause)));
    let list = shown_observations(problem, Detail::BRIEF)
        .into_iter()
        .map(observation)
        .chain(cause)
        .collect();
    [list]
        .into_iter()
        .chain(
            problem
                .fixes
                .iter()
                .flat_map(|fix| advice_markdown("**Fix:** ", fix)),
        )
        .collect()
}

/// Wrapped text beside a label.
pub(crate) fn indented(
    label: &str,
    text: &str,
    width: usize,
) -> impl Iterator<Item = String> + use<> {
    let mut label = format!("{label} ");
    wrapped(text, WIDTH - width.max(label.len()))
        .into_iter()
        .map(move |line| format!("{:width$}{line}", std::mem::take(&mut label)))
}

/// What to change. It begins with the new value, and the present one follows in words, so that
/// nobody copies it.
pub(crate) fn instruction(advice: &Advice) -> String {
    let Advice {
        setting, change, ..
    } = advice;
    if let Some(place) = &advice.place {
        return edit(advice, place);
    }
    let Some(new_value) = &advice.new_value else {
        let present = advice
            .value
            .as_ref()
            .map_or_else(String::new, |value| format!(" It is {value} now."));
        // "Commit after processing" needs no label that says "commit".
        if advice.mechanism == Some(Mechanism::ErrorHandling)
            || change.to_lowercase().starts_with(setting.as_str())
        {
            return format!("{change}{present}");
        }
        return format!("{setting}: {change}{present}");
    };
    let present = advice
        .value
        .as_ref()
        .map_or_else(String::new, |value| format!(" (it is {value})"));
    // A name of several words describes a setting, and cannot be typed.
    let assignment = if setting.contains(' ') {
        format!("the {setting} to {new_value}")
    } else {
        format!("{setting}={new_value}")
    };
    let along = if advice.along.is_empty() {
        String::new()
    } else {
        format!(", and {}", advice.along.join(", "))
    };
    format!("Set {assignment}{present}{along}. {change}")
}

/// What to type into an application, and what to delete from it.
fn edit(advice: &Advice, place: &str) -> String {
    let quoted = |lines: &[String]| Vec::from_iter(lines.iter().map(|line| format!("`{line}`")));
    let mut lines = quoted(&advice.lines);
    if let Some((first, value)) = lines.first_mut().zip(advice.value.as_ref()) {
        *first += &format!(" (it is {value})");
    }
    let mut sentences = Vec::new();
    if !lines.is_empty() {
        sentences.push(format!("Set {} in {place}.", listed(&lines)));
    }
    if !advice.removed.is_empty() {
        let removed = listed(&quoted(&advice.removed));
        sentences.push(format!("Remove {removed} from {place}."));
    }
    if !advice.change.is_empty() {
        sentences.push(advice.change.clone());
    }
    sentences.join(" ")
}

/// A fix beside its label. A line of code is never broken, so that it can be copied.
fn fix_lines(advice: &Advice) -> impl Iterator<Item = String> + use<> {
    const JOINER: &str = "\u{2423}";
    let mut text = sentences(advice);
    for line in &advice.lines {
        text = text.replace(line, &line.replace(' ', JOINER));
    }
    indented("  Fix", &text, LABEL_WIDTH).map(|line| line.replace(JOINER, " "))
}

pub(crate) fn sentences(advice: &Advice) -> String {
    format!("{} {}", instruction(advice), advice.trade_off)
}

pub(crate) fn advice_markdown(label: &str, advice: &Advice) -> [Vec<String>; 2] {
    let command = timed_command(advice).map(|command| code(&command));
    [
        vec![format!("{label}{}", escape(&sentences(advice)))],
        command.unwrap_or_default(),
    ]
}

/// The command that measures a change, with its duration as a comment.
pub(crate) fn timed_command(advice: &Advice) -> Option<String> {
    let mut command = advice.command.clone()?;
    if let Some(seconds) = advice.command_seconds {
        command += &format!("  # about {}", describe_time(Duration::from_secs(seconds)));
    }
    Some(command)
}

/// That command, so that it can be pasted. A long one is continued before its changes, and before
/// the options that select a cluster.
pub(crate) fn command_lines(label: &str, advice: &Advice, width: usize) -> Vec<String> {
    let Some(command) = timed_command(advice) else {
        return Vec::new();
    };
    let line = format!("{label:width$}{command}").replace('\n', &format!("\n{:width$}", ""));
    let Some((start, changes)) = line
        .split_once(" --vary ")
        .filter(|_| measure_text_width(&line) > WIDTH)
    else {
        return line.lines().map(str::to_owned).collect();
    };
    // An application's arguments stay as they are.
    let (options, application) = changes.split_at(changes.find(" -- ").unwrap_or(changes.len()));
    let next = format!(" \\\n{:width$}  ", "");
    let continued = |text: String, option: &&str| {
        text.replace(&format!(" {option} "), &format!("{next}{option} "))
    };
    let options = [
        "--along",
        "--bootstrap",
        "--controller",
        "--compose",
        "--node-map",
        "--broker-pods",
    ]
    .iter()
    .fold(options.to_owned(), continued);
    format!("{start}{next}--vary {options}{application}")
        .lines()
        .map(str::to_owned)
        .collect()
}
