//! The tables of steps and their outages.

use super::table::{Cell, Row, Table, Titled, Tone};
use chaos_analysis::Findings;
use chaos_analysis::findings::{OutageMetrics, StepFinding};
use chaos_common::digits::{grouped, moment_ms, span_ms};

/// The steps that `shown` accepts, with a row for each group.
pub(crate) fn steps(findings: &Findings, shown: impl Fn(&StepFinding) -> bool) -> Titled {
    let mut table = Table::new(&[
        "#",
        "at",
        "<action",
        "<controller",
        "<group",
        "stalled",
        "min",
        "median",
        "p99",
        "max",
        "to ack",
        "unrecovered",
        "<outcome",
    ]);
    for step in findings
        .steps
        .iter()
        .filter(|step| is_listed(step) && shown(step))
    {
        let leading = step_cells(findings, step);
        let groups: Vec<Option<&OutageMetrics>> = if step.outages.is_empty() {
            vec![None]
        } else {
            step.outages.iter().map(Some).collect()
        };
        for (at, outage) in groups.into_iter().enumerate() {
            let mut row = Row::default();
            if at == 0 {
                row.id = Some(format!("step-{}", step.step));
                if step.outcome.as_deref() != Some("done") {
                    row.tone = Tone::Bad;
                }
                row.cells.extend(leading.clone().map(Cell::from));
                row.cells[2].depth = depth(findings, step);
            }
            row.cells.resize(leading.len(), Cell::default());
            let outage = outage_cells(outage, findings.groups.len() > 1);
            row.cells.extend(outage.into_iter().map(Cell::from));
            if at == 0 {
                row.cells.push(outcome(step).into());
            }
            table.push(row);
        }
    }
    let notes = notes(findings).map(str::to_owned).collect();
    Titled {
        notes,
        ..Titled::new("Steps and the outages of producer-partition pairs", table)
    }
}

/// A `wait` step is listed only if it did not succeed.
pub(crate) fn is_listed(step: &StepFinding) -> bool {
    !step.is_kind("wait") || step.outcome.as_deref() != Some("done")
}

fn step_cells(findings: &Findings, step: &StepFinding) -> [String; 4] {
    let round = step
        .round
        .map_or_else(String::new, |round| format!("round {round}: "));
    let what = format!("{round}{}", step_label(findings, step));
    let controller = match step.was_controller {
        Some(true) => "active",
        Some(false) => "no",
        None => "",
    };
    [
        step.step.to_string(),
        moment_ms(step.requested_ms),
        what,
        controller.to_owned(),
    ]
}

fn depth(findings: &Findings, step: &StepFinding) -> usize {
    std::iter::successors(step.parent, |parent| {
        findings
            .steps
            .iter()
            .find(|step| step.step == *parent)?
            .parent
    })
    .count()
}

/// `kill broker 2`, `stop leader-of(orders/0) (broker 3)`.
pub(crate) fn step_label(findings: &Findings, step: &StepFinding) -> String {
    // The parts of a step name its nodes.
    let nodes = if step.has_parts {
        &[][..]
    } else {
        &step.nodes[..]
    };
    findings.roles.step_label(&step.action, &step.target, nodes)
}

/// The group, stalled pairs, outage durations, time from request to acknowledgement, and
/// unrecovered pairs.
fn outage_cells(outage: Option<&OutageMetrics>, names_group: bool) -> [String; 8] {
    let Some(outage) = outage else {
        return Default::default();
    };
    let mark = if outage.began_before > 0 { "*" } else { "" };
    let group = if names_group {
        outage.group.clone()
    } else {
        String::new()
    };
    let [min, median, p99, max] = outage.outage_ms.map_or_else(Default::default, |s| {
        [s.min, s.median, s.p99, s.max].map(span_ms)
    });
    let to_ok = outage
        .request_to_ok_ms
        .map_or_else(String::new, |s| span_ms(s.max));
    let never = if outage.never_recovered == 0 {
        String::new()
    } else {
        grouped(outage.never_recovered)
    };
    [
        group,
        format!(
            "{}/{}{mark}",
            grouped(outage.stalled),
            grouped(outage.pairs)
        ),
        min,
        median,
        p99,
        max,
        to_ok,
        never,
    ]
}

fn outcome(step: &StepFinding) -> String {
    match step.outcome.as_deref() {
        Some("done") => "done".to_owned(),
        outcome => format!("{}: {}", outcome.unwrap_or("did not end"), step.detail),
    }
}

fn notes(findings: &Findings) -> impl Iterator<Item = &'static str> {
    let outages = || findings.steps.iter().flat_map(|step| &step.outages);
    let stalled = outages().any(|outage| outage.stalled > 0);
    let carried = outages().any(|outage| outage.began_before > 0);
    [
        (
            findings.steps.iter().any(|step| step.has_parts),
            "#: the order of execution, which also counts the parts of a step, as in steps.csv",
        ),
        (
            stalled,
            "to ack: the longest time from the step's request to the acknowledgement that ended \
             an outage",
        ),
        (
            carried,
            "*: another step caused some or all of these outages",
        ),
    ]
    .into_iter()
    .filter_map(|(applies, note)| applies.then_some(note))
}

/// Stalls that belong to no step.
pub(crate) fn unattributed_stalls(findings: &Findings) -> Vec<(&'static str, Titled)> {
    vec![
        (
            "table-stalls-outside",
            stalls("Stalls that no step explains", &findings.outside_steps),
        ),
        (
            "table-stalls-warm-up",
            stalls("Stalls in the warm-up", &findings.warm_up_stalls),
        ),
    ]
}

fn stalls(title: &'static str, stalls: &[OutageMetrics]) -> Titled {
    let mut table = Table::new(&[
        "<group",
        "stalled pairs",
        "min",
        "median",
        "p99",
        "max",
        "unrecovered",
    ]);
    for outage in stalls {
        let [_, _, min, median, p99, max, _, never] = outage_cells(Some(outage), false);
        table.row([
            outage.group.clone(),
            grouped(outage.stalled),
            min,
            median,
            p99,
            max,
            never,
        ]);
    }
    Titled::new(title, table)
}
