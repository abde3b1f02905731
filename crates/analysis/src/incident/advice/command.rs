//! A change to the plan, and the `chaos compare` command that measures it.

use std::fmt::Display;
use std::path::Path;
use std::time::Duration;

use crate::compare::pace::Pace;
use crate::explanation::model::Advice;
use crate::settings::{Settings, setting_name};
use chaos_common::digits::shell_quote;
use chaos_common::ids::StepNumber;
use chaos_common::ordering::Order;
use chaos_plan::Scenario;
use chaos_plan::command::{COMMAND_MARK, Origin, SET_MARK, TOPIC_MARK, origin};
use chaos_plan::vary::shortest_path;
use chaos_recording::step::StepLedger;

/// A key of the plan, and the two values that a comparison gives it.
pub(crate) struct VariedKey {
    path: String,
    from: String,
    to: String,
}

impl VariedKey {
    /// Such as `acks=all`. A Kafka property has its own name, and any other key its path in the
    /// plan.
    fn assignment(&self) -> String {
        format!("{}={}", setting_name(&self.path), self.to)
    }
}

/// A setting, its value in this run, the value to try, and the arguments of `--vary` and `--along`
/// that change it.
pub(crate) struct Trial {
    pub(crate) setting: &'static str,
    pub(crate) value: Option<String>,
    pub(crate) new_value: Option<String>,
    pub(crate) changes: Vec<VariedKey>,
}

impl Trial {
    /// The first change is that of the setting.
    pub(crate) fn new(
        setting: &'static str,
        value: Option<String>,
        changes: Vec<VariedKey>,
    ) -> Self {
        Self {
            setting,
            value,
            new_value: changes.first().map(|change| change.to.clone()),
            changes,
        }
    }

    /// For a setting that the plan cannot always vary, or varies under another name.
    pub(crate) fn with_new_value(self, value: impl Display) -> Self {
        Self {
            new_value: Some(value.to_string()),
            ..self
        }
    }

    pub(crate) fn advice(self, settings: &Settings, change: &str, trade_off: &str) -> Advice {
        let Self {
            setting,
            value,
            new_value,
            changes,
        } = self;
        let along = changes.iter().skip(1).map(VariedKey::assignment).collect();
        let comparison = comparison(settings, &changes);
        Advice {
            setting: setting.to_owned(),
            value,
            new_value,
            along,
            change: change.to_owned(),
            trade_off: trade_off.to_owned(),
            command_seconds: comparison.as_ref().map(|(_, time)| time.as_secs()),
            command: comparison.map(|(command, _)| command),
            ..Advice::default()
        }
    }
}

/// The command that runs the plan once with each value, and about how long it takes.
fn comparison(settings: &Settings, changes: &[VariedKey]) -> Option<(String, Duration)> {
    let plan = settings.plan.as_ref()?;
    let changes_cluster = changes
        .iter()
        .any(|change| change.path.starts_with("cluster."));
    // A comparison can neither reconfigure an existing cluster nor repeat the faults of a watch
    // run.
    let is_fixed = (changes_cluster && plan.existing.is_some()) || plan.watch.is_some();
    if changes.is_empty() || is_fixed || origin(plan) == Origin::Trial {
        return None;
    }
    let unprefixed = |text: &str| match settings.existing() {
        Some(cluster) => text.replace(&cluster.prefix, ""),
        None => text.to_owned(),
    };
    let mut paths = Vec::new();
    let mut arguments = Vec::new();
    for VariedKey { path, from, to } in changes {
        let path = shortest_path(&settings.written, &unprefixed(path));
        arguments.push(shell_quote(&format!(
            "{path}={}",
            unprefixed(&format!("{from},{to}"))
        )));
        paths.push(path);
    }
    let command = format!(
        "chaos compare {}{} --vary {} --repeat 1{}",
        shell_quote(&plan.source.path),
        overrides(settings, &plan.source.text, &paths),
        arguments.join(" --along "),
        additions(settings, plan)
    );
    let pace = Pace::new(!changes_cluster && plan.cluster.is_reusable());
    let load = plan.timeline().end_at.expected;
    Some((command, pace.expects([load; 2], plan.existing.is_none())))
}

/// The arguments that run a plan again, with the options of its command line.
#[derive(Clone, Debug)]
pub struct Repetition {
    plan: String,
    options: String,
}

impl Repetition {
    /// `None` if no command can repeat the run.
    pub(crate) fn of_run(settings: &Settings) -> Option<Self> {
        let plan = settings.plan.as_ref()?;
        if plan.watch.is_some() || origin(plan) == Origin::Trial {
            return None;
        }
        let overrides = overrides(settings, &plan.source.text, &[]);
        Some(Self {
            plan: shell_quote(&plan.source.path),
            options: overrides + &additions(settings, plan),
        })
    }

    /// The stored plan of a suite has everything but the permission to run programs.
    pub fn of_suite(plan: &Path) -> Self {
        Self {
            plan: shell_quote(&plan.display().to_string()),
            options: " --allow-exec".to_owned(),
        }
    }

    /// The two lines that run the changed program, and compare that with the results in `folder`.
    pub fn commands(&self, folder: &Path) -> String {
        let before = folder.components().as_path().display().to_string();
        let after = match folder.file_name() {
            Some(_) => format!("{before}-fixed"),
            None => "fixed".to_owned(),
        };
        let [before, after] = [before, after].map(|path| shell_quote(&path));
        let Self { plan, options } = self;
        format!("chaos run {plan} --out {after}{options}\nchaos compare {before} {after}")
    }
}

/// The options that repeat each `--set` of the run, except for the paths that are varied.
fn overrides(settings: &Settings, text: &str, varied: &[String]) -> String {
    let mut options = String::new();
    for line in text.lines() {
        let Some((path, value)) = line
            .strip_prefix(SET_MARK)
            .and_then(|set| set.split_once('='))
        else {
            continue;
        };
        // A run rejects this value of a variable, so the user cannot overlook it.
        let is_masked = chaos_model::secret::is_env_path(path) && value.starts_with('*');
        let value = if is_masked {
            chaos_common::masking::MASK
        } else {
            value
        };
        let path = shortest_path(&settings.written, path);
        if !varied.contains(&path) {
            options += &format!(" --set {}", shell_quote(&format!("{path}={value}")));
        }
    }
    options
}

/// The options that repeat what the command line added to the plan. It appended their tables, so
/// they come last.
fn additions(settings: &Settings, plan: &Scenario) -> String {
    // The file of a suite's plan has everything.
    let text = if origin(plan) == Origin::Suite {
        ""
    } else {
        &plan.source.text
    };
    let tables = |key| {
        settings
            .written
            .get(key)
            .and_then(toml::Value::as_array)
            .map_or(&[][..], Vec::as_slice)
    };
    let added = |key, mark| {
        tables(key).split_at(
            tables(key)
                .len()
                .saturating_sub(text.lines().filter(|line| *line == mark).count()),
        )
    };
    let (planned, typed) = added("apps", COMMAND_MARK);
    let (_, topics) = added("topic", TOPIC_MARK);
    let mut words: Vec<&str> = topics
        .iter()
        .filter_map(|topic| Some(["--create-topic", topic.get("name")?.as_str()?]))
        .flatten()
        .collect();
    // The user must add the permissions for an existing cluster, so that a pasted command never
    // grants them unnoticed.
    words.extend(
        settings
            .existing()
            .iter()
            .flat_map(|cluster| &cluster.options)
            .map(String::as_str),
    );
    let has_program = plan.cluster.own_image().is_some() || plan.other_program().is_some();
    if has_program || !planned.is_empty() {
        words.push("--allow-exec");
    }
    let described = typed.last().map(command_options).unwrap_or_default();
    words.extend(described.iter().map(String::as_str));
    if let Some(command) = typed.last().and_then(|app| app.get("command")?.as_array()) {
        words.extend(std::iter::once("--").chain(command.iter().filter_map(toml::Value::as_str)));
    }
    words
        .iter()
        .map(|word| format!(" {}", shell_quote(word)))
        .collect()
}

/// The options that gave the application after `--` its keys.
fn command_options(app: &toml::Value) -> Vec<String> {
    let flags = [
        ("kind", "--job"),
        ("writes", "--irregular"),
        ("restart", "--restart"),
    ];
    let mut options = Vec::from_iter(
        flags
            .into_iter()
            .filter(|(key, _)| app.get(key).is_some())
            .map(|(_, flag)| flag.to_owned()),
    );
    options.extend(app.get("listen").map(|port| format!("--listen={port}")));
    let allowed = app.get("allow-connect").and_then(toml::Value::as_array);
    for address in allowed
        .into_iter()
        .flatten()
        .filter_map(toml::Value::as_str)
    {
        options.push(format!("--allow-connect={address}"));
    }
    let security = |key| app.get("security")?.get(key);
    options.extend(
        security("protocol")
            .and_then(toml::Value::as_str)
            .map(|protocol| format!("--security={protocol}")),
    );
    let files = security("certificate")
        .and_then(toml::Value::as_array)
        .into_iter()
        .flatten()
        .filter_map(toml::Value::as_str);
    options.extend(files.map(|file| format!("--certificate={file}")));
    options
}

pub(crate) fn change(path: &str, from: impl Display, to: impl Display) -> VariedKey {
    VariedKey {
        path: path.to_owned(),
        from: from.to_string(),
        to: to.to_string(),
    }
}

/// The position in the plan's text of the top-level step that this one is a part of, and its
/// arguments if it has this action.
pub(crate) fn planned<'a>(
    settings: &'a Settings,
    steps: &StepLedger,
    step: StepNumber,
    action: &str,
) -> Option<(usize, &'a toml::Value)> {
    let first = steps.get(step);
    let root = std::iter::successors(first, |step| steps.get(step.parent?)).last()?;
    let fired = steps
        .steps()
        .filter(|step| step.parent.is_none())
        .position(|step| step.step == root.step)?;
    let mut written: Vec<_> = settings
        .written
        .get("step")?
        .as_array()?
        .iter()
        .enumerate()
        .collect();
    // Steps that were skipped have no number, so the positions would not match.
    if written.iter().any(|(_, step)| step.get("if").is_some()) {
        return None;
    }
    written.order_by_key(|(_, step)| chaos_model::units::duration(step.get("at")?.as_str()?).ok());
    written
        .get(fired)
        .and_then(|(at, step)| Some((*at, step.get(action)?)))
}

/// Topics created with `count` are changed through the entry that they were numbered from.
pub(crate) fn topic_path(settings: &Settings, name: &str) -> String {
    let prefix = settings
        .plan
        .as_ref()
        .map(|plan| plan.prefix())
        .unwrap_or_default();
    let name = name.strip_prefix(&prefix).unwrap_or(name);
    let entries = settings
        .written
        .get("topic")
        .and_then(toml::Value::as_array)
        .into_iter()
        .flatten();
    let is_entry = entries
        .filter_map(|entry| entry.get("name")?.as_str())
        .any(|written| written == name);
    match name.rsplit_once('-') {
        Some((family, _)) if !is_entry => entry("topic", family),
        _ => entry("topic", name),
    }
}

/// The path of a named entry of a list in the plan.
pub(crate) fn entry(list: &str, name: &str) -> String {
    if name.contains('.') {
        format!("{list}.\"{name}\"")
    } else {
        format!("{list}.{name}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fix_names_the_settings_that_must_change_with_it() {
        let changes = vec![
            change("producers.p.config.\"enable.idempotence\"", false, true),
            change("producers.p.config.\"acks\"", 1, "all"),
            change("cluster.nodes", 1, 3),
        ];
        let advice =
            Trial::new("enable.idempotence", None, changes).advice(&Settings::default(), "", "");
        assert_eq!(
            (advice.new_value.as_deref(), advice.along.join(" ").as_str()),
            (Some("true"), "acks=all cluster.nodes=3")
        );
    }

    #[test]
    fn a_suggested_comparison_repeats_the_overrides_that_it_does_not_vary() {
        let text = format!(
            "name = 'p'\nproducers = \
             []\n{SET_MARK}cluster.nodes=5\n{SET_MARK}cluster.config.broker.session.timeout.ms=6s"
        );
        let settings = Settings {
            plan: Some(std::sync::Arc::new(
                chaos_plan::read("p.toml", &text).unwrap().plan,
            )),
            ..Settings::default()
        };
        let changes = vec![change(
            "cluster.config.\"broker.session.timeout.ms\"",
            6_000,
            3_000,
        )];
        let advice = Trial::new("", None, changes).advice(&settings, "", "");
        let expected = "chaos compare p.toml --set cluster.nodes=5 --vary \
                        broker.session.timeout.ms=6000,3000 --repeat 1";
        assert_eq!(advice.command.as_deref(), Some(expected));
    }
}
