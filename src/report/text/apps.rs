//! The sentences and tables of applications.

use super::consumer_groups::known;
use super::format::{moment_ms, span_ms, span_us};
use super::head::or_dash;
use super::table::{Table, Titled, fitted};
use crate::analyze::apps::model::{App, Timed};
use crate::analyze::diagnosis::Diagnosis;
use crate::analyze::effects::Flow;
use crate::analyze::findings::Verdict;
use crate::digits::{bytes, counted, grouped};
use crate::ordering::Order;
use crate::record::apps::Resumed;

/// Maximum number of resumptions listed per application. `run.json` has them all.
const RESUMED_MAX: usize = 40;

/// One application for the headline, and whether it has lost or duplicated records.
pub(crate) fn sentence(app @ App { name, counts, audit, .. }: &App) -> (String, bool) {
    let mut parts = Vec::new();
    let work = app.work.as_ref();
    if counts.requests.contains_key("Produce") {
        let count =
            |count: Option<u64>, what| count.map_or_else(|| format!("{what} unknown"), |count| format!("{} {what}", grouped(count)));
        parts.extend(app.writes_without_acks().then(|| format!("{} sent with acks=0", grouped(counts.sent_without_acks))));
        let failed = at_least_failed(app).map_or_else(|| count(app.failed, "failed"), |at_least| format!("{at_least} failed"));
        parts.extend([format!("{} acknowledged", grouped(counts.acknowledged)), failed, count(audit.lost, "lost")]);
        if let Some((unsent, lost)) = app.lost_without_ack().filter(|unsent| *unsent > 0).zip(parts.last_mut()) {
            *lost += &format!(" ({} reported as sent, but acknowledged by no broker)", grouped(unsent));
        }
        parts.push(match (audit.duplicated, audit.identical, audit.written_without_ack) {
            // A flow has counted its duplicates.
            (None, Some(0), _) => "0 identical records".to_owned(),
            (None, Some(identical), _) => format!("duplicated unknown ({})", counted(identical as usize, "identical record")),
            (None, None, Some(written)) => format!("duplicated unknown ({} written without an acknowledgement)", grouped(written)),
            (duplicated, ..) => count(duplicated, "duplicated"),
        });
        parts.extend(work.and_then(|work| work.uncommitted).map(|count| format!("{} uncommitted", grouped(count))));
        let commit_unknown = work.and_then(|work| work.commit_unknown).filter(|count| *count > 0);
        parts.extend(commit_unknown.map(|count| format!("{} with an unknown commit", grouped(count))));
        parts.extend(audit.out_of_order.map(|count| format!("{} reordered", grouped(count))));
    }
    if app.reads() {
        parts.push(format!("{} fetched", grouped(counts.fetched)));
        // A stall of its reads has these counts in its reason.
        if let Some(work) = work
            && app.tracks_progress
            && !(work.verdict == Verdict::Hang && work.stalls.iter().any(|stall| stall.symptom.is_of_reads()))
        {
            parts.push(format!("{} unread", known(work.not_fetched.or(work.unread))));
            parts.extend(work.not_committed.filter(|count| *count > 0).map(|count| format!("{} read but uncommitted", grouped(count))));
        }
        let hidden: u64 = app.hidden.values().map(|offsets| offsets.what).sum();
        if hidden > 0 {
            parts.push(format!("{} behind an open transaction", counted(hidden as usize, "offset")));
        }
        parts.extend(audit.skipped.map(|count| format!("{} skipped", grouped(count))));
        parts.extend(audit.reprocessed.map(|count| format!("{} reprocessed", grouped(count))));
        let (count, noun) = app.rebalances.map_or((app.assignments, "assignment"), |count| (count, "rebalance"));
        parts.extend([counted(counts.commits as usize, "commit"), counted(count as usize, noun)]);
    }
    parts.extend((app.restarts() > 0).then(|| format!("{} after an exit", counted(app.restarts(), "restart"))));
    parts.push(counted(counts.metadata_requests as usize, "Metadata request"));
    let outage = match (app.longest_outage_ms, app.has_unseen_outages()) {
        (0, false) => "no outage".to_owned(),
        (0, true) => "outages unknown".to_owned(),
        (ms, false) => format!("longest outage {}", moment_ms(ms)),
        (ms, true) => format!("longest outage at least {}", moment_ms(ms)),
    };
    let software = app.software();
    let software = if software.is_empty() { software } else { format!(" ({})", fitted(&software, 60)) };
    let verdict = work.map_or_else(String::new, |work| format!("{}; ", work.verdict.word()));
    let text = if counts.connections == 0 {
        format!("{name}: {verdict}never connected")
    } else if app.is_unmeasured() {
        format!("{name}{software}: {verdict}records and outages unknown")
    } else {
        format!("{name}{software}: {verdict}{}; {outage}", parts.join(", "))
    };
    let harms = [app.failed, Some(app.rejected()), audit.lost, audit.duplicated, audit.written_without_ack, audit.skipped];
    (text, harms.iter().any(|count| *count > Some(0)))
}

/// The wire shows the records that brokers rejected, but not those that the client failed by itself.
fn at_least_failed(app: &App) -> Option<String> {
    (app.failed.is_none() && app.rejected() > 0).then(|| format!("at least {}", grouped(app.rejected())))
}

/// That an application makes progress, but more slowly than its input arrives; and where its time goes.
pub(crate) fn lag(app @ App { name, .. }: &App) -> Option<(String, Option<String>)> {
    if let Some((partition, offset)) = &app.held_offset {
        return Some((
            format!("`{name}` held the committed offset of {partition} at {offset}, while it wrote outputs for later records"),
            None,
        ));
    }
    let last =
        app.progress.iter().rev().find(|one| one.what.input.is_some()).filter(|_| app.is_falling_behind() && !app.running.is_empty())?;
    let (done, input) = (grouped(last.what.done), grouped(last.what.input?));
    let first = app.progress.iter().find(|one| one.at_ms >= 0)?;
    let per_record_us = (1_000 * (last.at_ms - first.at_ms).unsigned_abs()).checked_div(last.what.done.saturating_sub(first.what.done));
    let time = per_record_us.zip(app.waited_per_second.filter(|share| *share < 1.0 && app.longest_outage_ms == 0)).map(|(us, share)| {
        let waited = span_us((us as f64 * share).ceil() as u64);
        format!("of {} per record, it waited at most {waited} for responses other than Fetch", span_us(us))
    });
    Some((format!("`{name}` fell behind its input: at {}, it had got through {done} of {input} offsets", moment_ms(last.at_ms)), time))
}

/// One row for each application, and for each flow that is not that of one application. The worst come first.
pub(crate) fn overview(diagnosis: &Diagnosis) -> Table {
    let mut table = Table::new(&["<Application", "<Result", "In", "Out", "Failed", "Lost", "Duplicated", "Unread", "Longest outage"]);
    let own_flow = |app: &App| {
        let mut flows = diagnosis.flows.iter().filter(|flow| flow.apps.contains(&app.name));
        flows.next().filter(|flow| flow.apps.len() == 1 && flows.next().is_none())
    };
    let of_flow = |flow: &Flow| [flow.counts.inputs, flow.counts.outputs, flow.counts.missing, flow.counts.duplicated].map(known);
    let apps = Vec::from_iter(diagnosis.apps.iter().filter_map(|app| Some((app, app.work.as_ref()?))));
    let has_failures = apps.iter().any(|(app, _)| app.failed.is_some() || app.rejected() > 0);
    let mut rows = Vec::new();
    for &(app @ App { counts, audit, .. }, work) in &apps {
        let if_used = |is_used: bool, count| if is_used { known(count) } else { String::new() };
        let measured = |count: u64| (!app.is_unmeasured()).then_some(count);
        let (reads, writes, written) = (app.reads(), app.writes(), measured(counts.acknowledged + counts.sent_without_acks));
        let on_wire = [(reads, measured(counts.fetched)), (writes, written), (writes, audit.lost), (writes, audit.duplicated)];
        let [input, output, mut lost, duplicated] = own_flow(app).map_or(on_wire.map(|(is_used, count)| if_used(is_used, count)), of_flow);
        // It can lose records that are no outputs of its flow, or that it has written again.
        if audit.lost > Some(0) && own_flow(app).is_some_and(|flow| flow.counts.missing < audit.lost) {
            lost = known(audit.lost);
        }
        let failed = at_least_failed(app).unwrap_or_else(|| if_used(has_failures && app.writes(), app.failed));
        let unread = own_flow(app).and_then(|flow| flow.counts.unread).or(work.not_fetched).or(work.unread);
        let outage = match (app.longest_outage_ms, app.is_unmeasured() || app.has_unseen_outages()) {
            (0, is_unseen) => if is_unseen { "unknown" } else { "none seen" }.to_owned(),
            (ms, is_unseen) => format!("{}{}", if is_unseen { "at least " } else { "" }, moment_ms(ms)),
        };
        // A hang has its own count, from the time when it was detected.
        let has_read_hang = app.stalls().iter().any(|stall| stall.symptom.is_of_reads());
        let unread = if_used(app.reads() && app.tracks_progress && !has_read_hang, unread.filter(|_| !app.is_unmeasured()));
        rows.push((work.verdict, app.name.clone(), [input, output, failed, lost, duplicated, unread, outage]));
    }
    for flow in diagnosis.flows.iter().filter(|flow| !apps.iter().any(|(app, _)| own_flow(app).is_some_and(|own| own.name == flow.name))) {
        let [input, output, lost, duplicated] = of_flow(flow);
        let unread = flow.counts.unread.map(grouped).unwrap_or_default();
        rows.push((flow.verdict, format!("flow {}", flow.name), [input, output, String::new(), lost, duplicated, unread, String::new()]));
    }
    rows.order_by_key(|(verdict, ..)| *verdict == Verdict::Pass);
    rows.into_iter().for_each(|(verdict, name, cells)| table.row([name, verdict.word().to_owned()].into_iter().chain(cells)));
    table
}

/// Where a new process resumed, if that was not the committed offset.
pub(crate) fn resumed(App { name, resumed, .. }: &App) -> Option<String> {
    let moved = resumed.iter().filter_map(|one| Some((one, one.what.offset - one.what.committed?))).filter(|(_, distance)| *distance != 0);
    let (Timed { at_ms, what: Resumed { instance, partition, offset, .. } }, distance) =
        moved.max_by_key(|(_, distance)| distance.abs())?;
    let (at, records, side) = (moment_ms(*at_ms), grouped(distance.unsigned_abs()), if distance < 0 { "before" } else { "after" });
    Some(format!("{name}/{instance} resumed {partition} at {at} from offset {offset}, {records} {side} the committed offset"))
}

/// The tables, each with its HTML ID.
pub(crate) fn tables(diagnosis: &Diagnosis) -> [(&'static str, Titled); 6] {
    let mut records =
        Table::new(&["<application", "acknowledged", "failed", "lost", "duplicated", "written without ack", "fetched", "longest outage"]);
    let mut wire = Table::new(&[
        "<application",
        "connections",
        "lost",
        "Metadata",
        "received",
        "rejected",
        "unanswered",
        "retried",
        "commits",
        "assignments",
    ]);
    let mut incidents = Table::new(&["<application", "<incident", "stalled", "longest", "<cause", "failed"]);
    let mut requests = Table::new(&["<application", "<request or error", "count"]);
    let mut resumed = Table::new(&["<instance", "time", "<partition", "resumed at", "previous position", "committed"]);
    let mut exits = Table::new(&["<instance", "time", "exit code", "<ended by", "<last output"]);
    for app @ App { name, counts, audit, .. } in &diagnosis.apps {
        let counted =
            [Some(counts.acknowledged), app.failed, audit.lost, audit.duplicated, audit.written_without_ack, Some(counts.fetched)];
        let counted = if app.is_unmeasured() { [None; 6] } else { counted };
        let outage = if app.is_unmeasured() || app.has_unseen_outages() { known(None) } else { span_ms(app.longest_outage_ms) };
        let mut counted = counted.map(known);
        if let Some(at_least) = at_least_failed(app) {
            counted[1] = at_least;
        }
        records.row([name.clone()].into_iter().chain(counted).chain([outage]));
        let first = [counts.connections, counts.lost_connections, counts.metadata_requests].map(grouped);
        let rest =
            [counts.rejected_batches, counts.unanswered_batches, counts.retried_batches, counts.commits, app.assignments].map(grouped);
        wire.row([name.clone()].into_iter().chain(first).chain([bytes(counts.metadata_response_bytes)]).chain(rest));
        for impact in &app.incidents {
            let incident =
                diagnosis.incidents.iter().find(|incident| incident.incident == impact.incident).map_or("", |incident| &incident.name);
            let cause = if impact.is_active || impact.stalled_pairs > 0 { impact.cause.label() } else { "not active".to_owned() };
            let stalled = grouped(impact.stalled_pairs);
            let longest = or_dash((impact.stalled_pairs > 0).then(|| span_ms(impact.longest_outage_ms)));
            incidents.row([name.clone(), format!("{} {incident}", impact.incident), stalled, longest, cause, known(impact.failed)]);
        }
        for (what, count) in counts.requests.iter().chain(&counts.errors) {
            let capped = app.capped_versions.iter().find(|capped| capped.api == *what);
            let note = capped.map_or_else(String::new, |capped| format!(" (capped at version {})", capped.offered_version));
            requests.row([name.clone(), format!("{what}{note}"), grouped(*count)]);
        }
        for Timed { at_ms, what: one } in app.resumed.iter().take(RESUMED_MAX) {
            let offsets = [Some(one.offset), Some(one.previous_position), one.committed]
                .map(|offset| or_dash(offset.map(|offset| offset.to_string())));
            resumed.row([format!("{name}/{}", one.instance), moment_ms(*at_ms), one.partition.to_string()].into_iter().chain(offsets));
        }
        for Timed { at_ms, what: one } in &app.exits {
            let by = if one.exit.is_planned {
                "a step"
            } else if one.exit.is_restarted {
                "itself; restarted"
            } else if one.is_crash {
                "a crash"
            } else {
                "itself"
            };
            let code = or_dash(one.exit.code.map(|code| code.to_string()));
            let error = one.exit.logged_error.as_ref().map(|error| format!("earlier: {error}"));
            let last = error.or_else(|| one.exit.last_output.last().map(ToString::to_string)).unwrap_or_default();
            exits.row([format!("{name}/{}", one.exit.instance), moment_ms(*at_ms), code, by.to_owned(), last]);
        }
    }
    let mut records = Titled::new("Records on the wire", records);
    records.notes.push("The wire shows neither intended send times nor records that a client drops.".to_owned());
    let mut wire = Titled::new("Connections and requests", wire);
    wire.notes
        .push("Rejected, unanswered and retried count batches. A batch that the client rebuilds is not recognised as a retry.".to_owned());
    [
        ("table-app-records", records),
        ("table-app-incidents", Titled::new("Incidents by application", incidents)),
        ("table-app-exits", Titled::new("Exits", exits)),
        ("table-app-resumed", Titled::new("First fetch after a restart", resumed)),
        ("table-app-wire", wire),
        ("table-app-requests", Titled::new("Requests and errors", requests)),
    ]
}
