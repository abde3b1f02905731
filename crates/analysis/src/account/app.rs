//! The account of an application, from its flows, its audit, its own report and the wire.

use super::clients::deleted;
use super::{Account, States, Written, shortfall};
use crate::apps::model::App;
use crate::count::Count;
use crate::effects::{Flow, flow_option};
use crate::findings::{GroupFinding, Verdict};
use crate::{Analysis, Findings};
use chaos_common::ids::TopicName;
use chaos_common::ordering::Order;
use chaos_model::problem::Kind;

use chaos_recording::effects::{CommandKind, FlowCounts};

pub(super) fn account(
    app: &App,
    group: &GroupFinding,
    analysis: &Analysis,
    findings: &Findings,
) -> Account {
    let flows = Vec::from_iter(
        findings
            .flows
            .iter()
            .filter(|flow| flow.apps.contains(&app.name)),
    );
    let written = written(app, findings);
    let skipped = skipped(app);
    let shortfall = shortfall::app_shortfall(app, analysis, findings);
    let logged = shortfall.and_then(|shortfall| shortfall.logged);

    let suspected = suspected_failures(app, group, analysis, logged);
    let without_output = inputs_without_output(&flows);
    let failed = match without_output {
        Some(0) => Count::exactly(0),
        Some(inputs) if inputs < suspected.at_least => Count::at_least(inputs),
        _ => suspected,
    };

    let unchecked = unchecked_inputs(app, &flows);
    let lost_otherwise = written.lost.at_least.max(skipped.at_least);
    let otherwise = Count {
        at_least: lost_otherwise,
        is_exact: written.lost.is_exact && skipped.is_exact,
    };
    let records = states(app, &flows, (written, skipped), analysis);
    let mut lost = if flows.is_empty() {
        otherwise
    } else {
        flows.iter().map(|flow| missing(flow, lost_otherwise)).sum()
    };
    if lost.at_least < lost_otherwise {
        // It is unknown how many of the records that two sources count are the same.
        lost = Count {
            at_least: lost_otherwise,
            is_exact: lost == Count::exactly(0) && otherwise.is_exact,
        };
    }
    lost.is_exact &= unchecked.is_empty() && (!flows.is_empty() || knows_inputs(app));

    let in_flows = flows
        .iter()
        .map(|flow| own_share(flow, flow.counts.duplicated.into()));
    let duplicated = match in_flows.reduce(|sum, count| sum + count) {
        Some(count) if count.at_least >= written.duplicated.at_least => count,
        Some(_) => Count::at_least(written.duplicated.at_least),
        None => written.duplicated,
    };
    let has_check = findings
        .commands
        .iter()
        .any(|command| command.result.kind == CommandKind::Check);
    Account {
        records,
        lost,
        duplicated,
        failed,
        to_check: unchecked
            .first()
            .filter(|_| !has_check)
            .map(|from| to_check(app, from, &flows, analysis)),
        written,
        skipped,
        shortfall,
        has_made_up_errors: failed.at_least < suspected.at_least,
        ..Account::unknown(&app.name)
    }
}

/// The recordings of the first releases do not say which topics it has read.
fn knows_inputs(app: &App) -> bool {
    let has_unnamed_inputs =
        app.counts.fetched > 0 && app.inputs.is_empty() && app.audit.skipped.is_none();
    !app.is_unmeasured() && !has_unnamed_inputs
}

fn written(app: &App, findings: &Findings) -> Written {
    if !app.writes() {
        let none = Count::exactly(0);
        return Written {
            lost: none,
            deleted: 0,
            duplicated: none,
            reordered: none,
        };
    }
    let count = |count: Option<u64>| Count {
        at_least: count.unwrap_or(0),
        is_exact: count.is_some() && app.audit.not_audited.is_none(),
    };
    let deleted = deleted(findings, &app.name, Kind::Lost);
    Written {
        lost: count(app.audit.lost.map(|lost| lost.saturating_sub(deleted))),
        deleted,
        duplicated: count(app.audit.duplicated),
        reordered: count(app.audit.out_of_order),
    }
}

/// An application that reports what it reads cannot report the records that were deleted before it
/// got there.
fn skipped(app: &App) -> Count {
    match app.audit.skipped {
        Some(reported @ 1..) => Count::exactly(reported),
        _ => app.skipped_on_wire(),
    }
}

/// The failures that it reports or logs, or else the records that it did not send again after an
/// error. A strict run does not rely on its report.
fn suspected_failures(
    app: &App,
    group: &GroupFinding,
    analysis: &Analysis,
    logged: Option<u64>,
) -> Count {
    if !app.is_verifiable() {
        return Count::at_least(app.given_up_records().max(logged.unwrap_or(0)));
    }
    if analysis.settings.is_strict() && app.given_up_records() > group.totals.failed {
        return Count::at_least(app.given_up_records());
    }
    Count::exactly(group.totals.failed)
}

/// The most inputs whose sends can have failed for good. `None` without flows, or if one was not
/// read.
fn inputs_without_output(flows: &[&Flow]) -> Option<u64> {
    let of_flow = |flow: &&Flow| {
        let FlowCounts {
            missing,
            unconfirmed,
            delivered,
            ..
        } = flow.counts;
        let has_shown_outputs = delivered > Some(0);
        has_shown_outputs.then_some(missing.unwrap_or(0) + unconfirmed?)
    };
    flows
        .iter()
        .map(of_flow)
        .reduce(|sum, inputs| Some(sum? + inputs?))?
}

/// A flow of several applications does not say whose records it counts.
fn own_share(flow: &Flow, count: Count) -> Count {
    if flow.apps.len() > 1 && count.at_least > 0 {
        Count::UNKNOWN
    } else {
        count
    }
}

/// The inputs that a flow cannot judge, as far as the audit or the wire shows their loss.
fn explained(flow: &Flow, lost_otherwise: u64) -> u64 {
    flow.unexplained.min(lost_otherwise)
}

fn missing(flow: &Flow, lost_otherwise: u64) -> Count {
    let explained = explained(flow, lost_otherwise);
    let at_least = flow.counts.missing.unwrap_or(0) + explained;
    // That nothing was missing in the part that was checked says nothing about the rest.
    let is_exact = match flow.verdict {
        Verdict::Fail => flow.counts.missing.is_some() && flow.unexplained == explained,
        Verdict::Pass => !flow.is_incomplete && (flow.counts.missing.is_some() || explained > 0),
        _ => false,
    };
    own_share(flow, Count { at_least, is_exact })
}

/// The topics whose records it has fetched, and whose outputs nothing has looked for. One that
/// reports what it reads has no other output that `chaos` could know.
fn unchecked_inputs<'a>(app: &'a App, flows: &[&Flow]) -> Vec<&'a TopicName> {
    if app.audit.skipped.is_some() || app.counts.fetched == 0 {
        return Vec::new();
    }
    let is_covered = |topic: &TopicName| {
        flows
            .iter()
            .any(|flow| !flow.is_incomplete && flow.from.as_ref().is_none_or(|from| from == topic))
    };
    let inputs = app.inputs.iter();
    inputs
        .filter(|topic| !app.outputs.contains(*topic) && !is_covered(topic))
        .collect()
}

fn to_check(app: &App, from: &TopicName, flows: &[&Flow], analysis: &Analysis) -> String {
    let inferred = flows.iter().find(|flow| flow.from.as_ref() == Some(from));
    let outputs = Vec::from_iter(app.outputs.difference(&app.inputs));
    let to = match (inferred.and_then(|flow| flow.to.as_ref()), &outputs[..]) {
        (Some(to), _) | (None, &[to]) => Some(to.clone()),
        (None, []) => None,
        (None, _) => Some("OUTPUT".into()),
    };
    flow_option(&analysis.settings, from, to.as_ref())
}

/// `None` if the run did not count the records of its inputs.
fn states(
    app: &App,
    flows: &[&Flow],
    (written, skipped): (Written, Count),
    analysis: &Analysis,
) -> Option<States> {
    let mut states = States::default();
    let lost_otherwise = written.lost.at_least.max(skipped.at_least);
    // Two flows from one topic have the same inputs, and the worse one decides.
    let mut flows = flows.to_vec();
    flows.order_by_key(|flow| (flow.from.clone(), std::cmp::Reverse(flow.counts.missing)));
    flows.dedup_by_key(|flow| flow.from.clone());
    for flow in &flows {
        let counts = flow.counts;
        let explained = explained(flow, lost_otherwise);
        states.total += counts.inputs?;
        states.processed += counts.delivered?;
        states.set_aside += counts.dead_lettered? + counts.filtered.unwrap_or(0);
        states.waiting += counts.unread?;
        states.lost += counts.missing.unwrap_or(0) + explained;
        states.not_checked += counts.unconfirmed? + counts.before_start? - explained;
    }
    let unchecked = Vec::from_iter(analysis.effects.unchecked_inputs(&app.name));
    for inputs in &unchecked {
        let read = inputs.records - inputs.waiting;
        let lost = app.skipped_in_log(&inputs.topic).min(read);
        states.total += inputs.records;
        states.waiting += inputs.waiting;
        states.lost += lost;
        states.not_checked += read - lost;
    }
    if !flows.is_empty() || !unchecked.is_empty() {
        return Some(states);
    }
    let (found, missing) = app
        .audit
        .found
        .zip(app.audit.lost)
        .filter(|_| !app.reads())?;
    Some(States {
        total: found + missing,
        processed: found,
        set_aside: written.deleted,
        lost: written.lost.at_least,
        ..states
    })
}
