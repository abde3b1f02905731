//! The verdicts of flows, checks and helpers.

mod attribution;

use kafka_protocol::messages::ApiKey;
use serde::Serialize;

use self::attribution::{attribute, is_unrelated_to_steps};
use super::apps::model::{App, apps_of_flow};
use super::findings::Verdict;
use super::incident::model::Incident;
use super::settings::Settings;
use chaos_common::digits::{counted, grouped, seconds};
use chaos_common::ids::{TopicName, TopicPartition};
use chaos_plan::command::{Origin, origin};
use chaos_recording::effects::{
    CommandResult, FindingKind, FlowCounts, FlowFinding, FlowLatency, FlowOutcome, FlowResult,
    SkippedRecords, UncheckedInputs,
};
use chaos_recording::event::Event;
use chaos_recording::steps::RunEvent;

/// The exit code of a process that SIGTERM has ended.
const TERMINATED: i64 = 143;

const FILTER_HINT: &str = "had no output, even without a fault; if the application is a filter, \
                           state its condition, as in --when '/amount > 100' or `when`";

#[derive(Clone, Debug, Default)]
pub(super) struct FlowResults {
    flows: Vec<FlowResult>,
    commands: Vec<CommandResult>,
    unchecked: Vec<UncheckedInputs>,
    skipped: Vec<SkippedRecords>,
}

/// An entry of `flows` in `run.json`.
#[derive(Clone, Debug, Serialize)]
pub struct Flow {
    pub name: String,
    pub(crate) from: Option<TopicName>,
    pub(crate) to: Option<TopicName>,
    dead_letter: Option<TopicName>,
    pub(crate) guarantee: &'static str,
    #[serde(skip)]
    pub(crate) is_exactly_once: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_inferred: bool,
    /// Of an inferred flow: the inputs without an output that no exit or error explains. They are
    /// among the `unconfirmed` ones.
    #[serde(skip)]
    pub(crate) unexplained: u64,
    /// An inferred flow has not reached all inputs, which changes no verdict.
    #[serde(skip)]
    pub(crate) is_incomplete: bool,
    pub verdict: Verdict,
    pub apps: Vec<String>,
    #[serde(flatten)]
    pub counts: FlowCounts,
    pub latency: Option<FlowLatency>,
    pub findings: Vec<AttributedFinding>,
    /// How the guarantee is broken.
    pub(crate) broken: Vec<String>,
    /// One for each of those.
    #[serde(skip)]
    pub(crate) broken_kinds: Vec<FindingKind>,
    #[serde(skip)]
    pub(crate) may_be_filter: bool,
    pub(crate) unknown: Vec<String>,
    pub summary: String,
    took_ms: u64,
}

#[derive(Clone, Debug, Serialize)]
pub struct AttributedFinding {
    #[serde(flatten)]
    pub records: FlowFinding,
    /// The incident of the process end that caused it, or else the one that is closest in time.
    pub incident: Option<u32>,
    /// The application had committed these last inputs when the end of the run stopped it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_at_final_stop: bool,
}

/// An entry of `commands` in `run.json`.
#[derive(Clone, Debug, Serialize)]
pub struct Command {
    #[serde(flatten)]
    pub result: CommandResult,
    pub verdict: Verdict,
    pub summary: String,
}

fn replace<T: Clone>(all: &mut Vec<T>, new: &T, name: fn(&T) -> &str) {
    match all.iter_mut().find(|old| name(old) == name(new)) {
        Some(old) => *old = new.clone(),
        None => all.push(new.clone()),
    }
}

impl FlowResults {
    pub(super) fn fold(&mut self, event: &Event) {
        match RunEvent::of(event) {
            Some(RunEvent::Flow(flow)) => replace(&mut self.flows, flow, |flow| &flow.name),
            Some(RunEvent::Command(command)) => {
                replace(&mut self.commands, command, |command| &command.name);
            }
            Some(RunEvent::UncheckedInputs(inputs)) => self.unchecked.push(inputs.clone()),
            Some(RunEvent::SkippedRecords(skipped)) => self.skipped.push(skipped.clone()),
            _ => {}
        }
    }

    pub(super) fn flows(
        &self,
        incidents: &[Incident],
        apps: &[App],
        settings: &Settings,
    ) -> Vec<Flow> {
        self.flows
            .iter()
            .map(|result| flow(result.clone(), incidents, apps, settings))
            .collect()
    }

    pub(super) fn unchecked_inputs<'a>(
        &'a self,
        app: &'a str,
    ) -> impl Iterator<Item = &'a UncheckedInputs> {
        self.unchecked
            .iter()
            .filter(move |inputs| inputs.app == app)
    }

    /// Of the range that ends at `to`.
    pub(super) fn skipped_records(
        &self,
        app: &str,
        partition: &TopicPartition,
        to: i64,
    ) -> Option<&SkippedRecords> {
        self.skipped.iter().find(|skipped| {
            skipped.app == app && skipped.partition == *partition && skipped.to == to
        })
    }

    pub(super) fn flow_results(&self) -> &[FlowResult] {
        &self.flows
    }

    pub(super) fn commands(&self) -> Vec<Command> {
        self.commands.iter().cloned().map(command).collect()
    }
}

/// How an application stopped working without a step that ended it.
fn halt(app: &App) -> Option<&'static str> {
    if app.has_crashed() {
        Some("crashed")
    } else {
        (!app.stalls().is_empty()).then_some("stalled")
    }
}

/// Whether something other than a filter can explain missing outputs.
fn may_have_lost_outputs(app: &App) -> bool {
    let mut errors = app.counts.errors.keys();
    let was_rejected = errors.any(|error| error.is_from(ApiKey::Produce) && !error.is_retriable());
    was_rejected
        || !app.skips.is_empty()
        || [app.failed, app.audit.lost, app.audit.skipped]
            .iter()
            .any(|count| *count > Some(0))
}

/// Unread inputs are only lag if they came after the faults. Earlier ones could still be lost or
/// duplicated.
fn unreached_faults(unread_from_ms: Option<i64>, incidents: &[Incident]) -> Option<String> {
    let of_steps = incidents
        .iter()
        .filter(|incident| !incident.steps.is_empty());
    let faults_end_ms = of_steps
        .map(|incident| incident.end_ms.unwrap_or(incident.start_ms))
        .max()?;
    let from_ms = unread_from_ms.filter(|from_ms| *from_ms < faults_end_ms)?;
    Some(format!(
        "inputs from {} s on were still unread, and the faults lasted until {} s; lengthen \
         `phases.settle`, or lower the input's rate",
        seconds(from_ms * 1_000),
        seconds(faults_end_ms * 1_000)
    ))
}

/// An application that began to read during the faults has not met them with those inputs.
fn late_start(before_start_until_ms: Option<i64>, incidents: &[Incident]) -> Option<String> {
    let first = incidents
        .iter()
        .find(|incident| !incident.steps.is_empty())?;
    let until_ms = before_start_until_ms.filter(|until_ms| *until_ms >= first.start_ms)?;
    Some(format!(
        "its application began after the inputs up to {} s, when the faults had begun; raise `start-within`",
        seconds(until_ms * 1_000)
    ))
}

/// What declares a flow, on the command line or in a plan. Without `to`, a command prints the
/// outputs.
pub(super) fn flow_option(settings: &Settings, from: &TopicName, to: Option<&TopicName>) -> String {
    let plan = settings.plan.as_deref();
    let prefix = plan.map(chaos_plan::Scenario::prefix).unwrap_or_default();
    let plain = |topic: &TopicName| {
        topic
            .as_str()
            .strip_prefix(&prefix)
            .unwrap_or(topic.as_str())
            .to_owned()
    };
    let from = plain(from);
    match to {
        _ if plan.is_none_or(|plan| origin(plan) == Origin::File) => {
            format!("a [[flow]] from {from}")
        }
        Some(to) => format!("--flow {from}:{}", plain(to)),
        None => format!("--flow {from} --sink COMMAND"),
    }
}

/// Some services drop stale or superseded inputs when they are behind. So an inferred flow counts
/// as missing only what an error, an exit or a write with `acks=1` explains, and returns the number
/// of the others.
fn keep_explained_losses(counts: &mut FlowCounts, findings: &mut Vec<FlowFinding>) -> u64 {
    let missing = |is_explained: bool| -> u64 {
        let selected = findings.iter().filter(|finding| {
            finding.kind == FindingKind::Missing && finding.lost_at.is_some() == is_explained
        });
        selected.map(|finding| finding.count).sum()
    };
    let [explained, mut unexplained] = [true, false].map(missing);
    // A service that often drops inputs can also have dropped those, when it read them again.
    let do_events_explain = explained > unexplained;
    if !do_events_explain {
        unexplained += explained;
    }
    findings.retain(|finding| {
        finding.kind != FindingKind::Missing || (do_events_explain && finding.lost_at.is_some())
    });
    if unexplained > 0 {
        counts.missing = counts
            .missing
            .map(|missing| missing - unexplained)
            .filter(|missing| *missing > 0);
        counts.unconfirmed = counts
            .unconfirmed
            .map(|unconfirmed| unconfirmed + unexplained);
    }
    unexplained
}

fn flow(result: FlowResult, incidents: &[Incident], all_apps: &[App], settings: &Settings) -> Flow {
    let apps = apps_of_flow(&result, all_apps.iter());
    let FlowResult {
        name,
        from,
        to,
        dead_letter,
        is_exactly_once,
        keeps_order,
        may_be_filter,
        is_inferred,
        outcome,
        took_ms,
        ..
    } = result;
    let FlowOutcome {
        mut counts,
        latency,
        mut findings,
        unknown,
        unread_from_ms,
        before_start_until_ms,
    } = outcome;
    let mut unknown = Vec::from_iter(unknown.into_iter().map(String::from));
    let flow_apps = || all_apps.iter().filter(|app| apps.contains(&app.name));
    let halted = flow_apps().find_map(|app| Some((app, halt(app)?)));
    // The application's own reason decides the run, so this is no further one.
    let unchecked = halted
        .filter(|_| counts.unread > Some(0))
        .map(|(app, how)| format!("; `{}` {how}", app.name));
    if halted.is_none() {
        unknown.extend(unreached_faults(unread_from_ms, incidents));
    }
    unknown.extend(late_start(before_start_until_ms, incidents));
    let is_incomplete = is_inferred && !std::mem::take(&mut unknown).is_empty();
    let unexplained = if is_inferred {
        keep_explained_losses(&mut counts, &mut findings)
    } else {
        0
    };
    if let Some(from) = &from
        && unexplained > lost_otherwise(flow_apps())
    {
        unknown.push(format!(
            "{} had no output, which can be a filter or a loss; if each must have one, add {}",
            counted(unexplained as usize, "input"),
            flow_option(settings, from, to.as_ref())
        ));
    }
    let is_lag =
        halted.is_none() && flow_apps().all(|app| app.exits.is_empty() || !app.running.is_empty());
    let may_be_filter = may_be_filter
        && halted.is_none()
        && !flow_apps().any(may_have_lost_outputs)
        && is_unrelated_to_steps(&findings, incidents);
    let findings = attribute(findings, &apps, incidents, all_apps);
    let may_be_filter = may_be_filter && !findings.iter().any(|finding| finding.is_at_final_stop);
    let (broken_kinds, broken) =
        broken_guarantees(&counts, may_be_filter, is_exactly_once, keeps_order);
    let verdict = match (broken.is_empty(), unknown.is_empty() && unchecked.is_none()) {
        (false, _) => Verdict::Fail,
        (true, false) => Verdict::Unknown,
        (true, true) => Verdict::Pass,
    };
    let guarantee = guarantee_name(is_exactly_once);
    let summary = format!(
        "{name} ({guarantee}{}): {}{}{}",
        if is_inferred { ", inferred" } else { "" },
        verdict.word(),
        counts_text(&counts, is_lag, from.is_some()),
        unchecked.unwrap_or_default()
    );
    Flow {
        name,
        from,
        to,
        dead_letter,
        guarantee,
        is_exactly_once,
        is_inferred,
        unexplained,
        is_incomplete,
        verdict,
        apps,
        counts,
        latency,
        findings,
        broken,
        broken_kinds,
        may_be_filter,
        unknown,
        summary,
        took_ms,
    }
}

fn guarantee_name(is_exactly_once: bool) -> &'static str {
    if is_exactly_once {
        "exactly-once"
    } else {
        "at-least-once"
    }
}

/// The audit and the check of skipped records judge what they have found.
fn lost_otherwise<'a>(apps: impl Iterator<Item = &'a App>) -> u64 {
    apps.map(|app| {
        app.audit
            .lost
            .unwrap_or(0)
            .max(app.skipped_on_wire().at_least)
    })
    .max()
    .unwrap_or(0)
}

/// The kinds of finding that the flow's guarantee forbids, and a sentence for each.
fn broken_guarantees(
    counts: &FlowCounts,
    may_be_filter: bool,
    is_exactly_once: bool,
    keeps_order: bool,
) -> (Vec<FindingKind>, Vec<String>) {
    let mut broken = Vec::new();
    let mut broken_kinds = Vec::new();
    for (kind, count, is_required, what) in [
        (
            FindingKind::Missing,
            counts.missing,
            true,
            if may_be_filter {
                FILTER_HINT
            } else {
                "had no output"
            },
        ),
        (
            FindingKind::Unexpected,
            counts.unexpected,
            true,
            "had an output, although they do not meet `when`",
        ),
        (
            FindingKind::Duplicated,
            counts.duplicated,
            is_exactly_once,
            "had more than one output",
        ),
        (
            FindingKind::OutOfOrder,
            counts.out_of_order,
            keeps_order,
            "had an output out of order for its key",
        ),
    ] {
        if let Some(count) = count.filter(|count| *count > 0 && is_required) {
            broken_kinds.push(kind);
            broken.push(format!(
                "{} of {} {what}",
                grouped(count),
                counted(counts.inputs.unwrap_or(0) as usize, "input")
            ));
        }
    }
    (broken_kinds, broken)
}

/// Missing and duplicated inputs always appear; the other counts only when there are some.
fn counts_text(counts: &FlowCounts, is_lag: bool, is_from_topic: bool) -> String {
    let Some((inputs, outputs)) = counts.inputs.zip(counts.outputs) else {
        return String::new();
    };
    let mut text = format!(
        "; {}, {}",
        counted(inputs as usize, "input"),
        counted(outputs as usize, "output")
    );
    for (count, name) in [
        (counts.missing, "missing"),
        (counts.duplicated, "duplicated"),
    ] {
        text += &count.map_or_else(
            || format!(", {name} unknown"),
            |count| format!(", {} {name}", grouped(count)),
        );
    }
    for (count, name) in [
        (counts.unexpected, "unexpected"),
        (counts.filtered, "filtered out"),
        (counts.dead_lettered, "dead-lettered"),
        (counts.out_of_order, "out of order"),
        (
            counts.without_input,
            if is_from_topic {
                "without input"
            } else {
                "without input when `source` ran"
            },
        ),
        (
            counts.unread,
            if is_lag {
                "unprocessed (lag)"
            } else {
                "unprocessed"
            },
        ),
        (counts.unconfirmed, "unconfirmed"),
        (
            counts.before_start,
            "not checked, from before the application's first offset",
        ),
        (counts.repeated_inputs, "repeated in the input"),
        (counts.poison, "poison"),
    ] {
        text.extend(
            count
                .filter(|count| *count > 0)
                .map(|count| format!(", {} {name}", grouped(count))),
        );
    }
    text
}

fn command(result: CommandResult) -> Command {
    let (verdict, how) = match result.exit_code {
        Some(TERMINATED) if result.was_stopped => {
            (Verdict::Pass, "ran until it was stopped".to_owned())
        }
        Some(code) => (
            if code == 0 {
                Verdict::Pass
            } else {
                Verdict::Fail
            },
            format!("exited with code {code}"),
        ),
        None => (Verdict::Unknown, result.unknown.clone().unwrap_or_default()),
    };
    let last = result
        .last_output
        .last()
        .map(|line| format!(": {}", line.trim()))
        .unwrap_or_default();
    Command {
        summary: format!("the {} `{}` {how}{last}", result.kind.label(), result.name),
        verdict,
        result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apps::model::{AppHang, AppWork};
    use crate::incident::outage::ClientOutage;
    use chaos_recording::apps::StallKind;

    /// A restart with an outage from 10 to 29 s, a kill with one from 30 to 57 s, and a fault from
    /// 70 s that is never repaired.
    pub(super) fn incidents() -> [Incident; 3] {
        [
            (1, 10_000, Some(12_000), 19_000),
            (2, 30_000, Some(31_000), 27_000),
            (3, 70_000, None, 5_000),
        ]
        .map(|(number, start_ms, end_ms, longest_outage_ms)| Incident {
            number,
            steps: vec![number],
            start_ms,
            end_ms,
            overall: ClientOutage {
                longest_outage_ms,
                ..ClientOutage::default()
            },
            ..Incident::default()
        })
    }

    pub(super) fn finding(
        kind: FindingKind,
        (first_ms, last_ms): (i64, i64),
        repeated_ms: Option<i64>,
    ) -> FlowFinding {
        FlowFinding {
            kind,
            count: 1,
            first_ms: Some(first_ms),
            last_ms: Some(last_ms),
            repeated_ms,
            lost_at: None,
            examples: Vec::new(),
        }
    }

    #[test]
    fn unread_inputs_are_only_lag_if_they_came_after_every_fault() {
        let end_ms = incidents()
            .last()
            .map(|incident| incident.end_ms.unwrap_or(incident.start_ms))
            .unwrap();
        assert!(unreached_faults(Some(end_ms - 1), &incidents()).is_some());
        assert_eq!(unreached_faults(Some(end_ms), &incidents()), None);
        assert_eq!(unreached_faults(None, &incidents()), None);
        assert_eq!(unreached_faults(Some(0), &[]), None);
    }

    /// The flow of one application, with 100 inputs and 60 outputs.
    fn flow_of(app: App, missing: u64, unread: u64) -> Flow {
        let counts = FlowCounts {
            inputs: Some(100),
            outputs: Some(60),
            missing: Some(missing),
            unread: Some(unread),
            ..FlowCounts::default()
        };
        flow(
            result_of(std::slice::from_ref(&app), counts),
            &[],
            &[app],
            &Settings::default(),
        )
    }

    fn result_of(apps: &[App], counts: FlowCounts) -> FlowResult {
        FlowResult {
            is_inferred: false,
            name: "f".to_owned(),
            from: None,
            to: None,
            dead_letter: None,
            is_exactly_once: false,
            keeps_order: false,
            apps: apps.iter().map(|app| app.name.clone()).collect(),
            may_be_filter: true,
            outcome: FlowOutcome {
                counts,
                ..FlowOutcome::default()
            },
            took_ms: 0,
        }
    }

    #[test]
    fn a_flow_belongs_to_the_writer_of_its_output_and_not_to_another_reader_of_its_input() {
        let apps = [("bill", "invoices"), ("ship", "parcels")].map(|(name, output)| App {
            name: name.to_owned(),
            inputs: ["orders".into()].into(),
            outputs: [output.into()].into(),
            ..App::default()
        });
        for (to, expected) in [
            (Some("invoices"), &["bill"][..]),
            (Some("never-written"), &["bill", "ship"]),
            (None, &["bill", "ship"]),
        ] {
            let result = FlowResult {
                to: to.map(TopicName::from),
                ..result_of(&apps, FlowCounts::default())
            };
            assert_eq!(
                flow(result, &[], &apps, &Settings::default()).apps,
                expected,
                "{to:?}"
            );
        }
    }

    fn hanging() -> App {
        let hang = AppHang {
            symptom: StallKind::Silent,
            instance: None,
            start_ms: 0,
            duration_ms: 60_000,
            partitions: Vec::new(),
            unread: None,
            not_fetched: None,
            evidence: Vec::new(),
            requests: Vec::new(),
            last_output: Vec::new(),
            logged_error: None,
        };
        App {
            name: "a".to_owned(),
            work: Some(AppWork {
                stalls: vec![hang],
                ..AppWork::default()
            }),
            ..App::default()
        }
    }

    #[test]
    fn unprocessed_inputs_are_lag_only_while_the_application_works() {
        let working = flow_of(App::default(), 0, 40);
        let stalled = flow_of(hanging(), 0, 40);
        assert!(
            working.verdict == Verdict::Pass && working.summary.ends_with("40 unprocessed (lag)"),
            "{working:?}"
        );
        assert!(
            stalled.verdict == Verdict::Unknown
                && stalled.summary.ends_with("40 unprocessed; `a` stalled"),
            "{stalled:?}"
        );
    }

    #[test]
    fn a_filter_is_not_suggested_for_an_application_that_hangs_or_whose_writes_were_rejected() {
        let with_error = |error: &str| {
            let mut app = App::default();
            app.counts
                .errors
                .insert(format!("Produce {error}").try_into().unwrap(), 1);
            app
        };
        let apps = [
            App::default(),
            with_error("NOT_LEADER_OR_FOLLOWER"),
            with_error("MESSAGE_TOO_LARGE"),
            hanging(),
        ];
        assert_eq!(
            apps.map(|app| flow_of(app, 40, 0).broken[0].contains("is a filter")),
            [true, true, false, false]
        );
    }

    #[test]
    fn dead_letters_belong_to_an_incident_only_if_there_are_none_without_one() {
        let attributed = |times_ms: &[i64]| {
            let findings = times_ms
                .iter()
                .map(|ms| finding(FindingKind::DeadLettered, (*ms, *ms), None))
                .collect();
            Vec::from_iter(
                attribute(findings, &[], &incidents(), &[])
                    .iter()
                    .map(|finding| finding.incident),
            )
        };
        assert_eq!(attributed(&[9_500, 31_000]), [Some(1), Some(2)]);
        assert_eq!(attributed(&[1_000, 31_000]), [None, None]);
    }
}
