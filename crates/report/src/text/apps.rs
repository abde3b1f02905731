//! The sentences and tables of applications.

use super::consumer_groups::known;
use super::head::or_dash;
use super::table::{Cell, Row, Table, Titled, Tone};
use chaos_analysis::Findings;
use chaos_analysis::account::Account;
use chaos_analysis::apps::model::{App, Timed};
use chaos_analysis::count::Count;
use chaos_analysis::effects::Flow;
use chaos_analysis::findings::Verdict;
use chaos_common::digits::{bytes, counted, grouped, moment_ms, span_ms};
use chaos_common::ordering::Order;
use chaos_recording::apps::Resumed;

/// Maximum number of resumptions listed per application. `run.json` has them all.
const RESUMED_MAX: usize = 40;

pub(crate) const NOT_CHECKED: &str = "not checked";

/// One application for the headline, and whether it has lost or duplicated records.
pub(crate) fn sentence(
    app @ App {
        name,
        counts,
        audit,
        ..
    }: &App,
    account: &Account,
) -> (String, bool) {
    let mut parts = Vec::new();
    let work = app.work.as_ref();
    if counts.requests.contains_key("Produce") {
        if app.writes_without_acks() {
            parts.push(format!(
                "{} sent with acks=0",
                grouped(counts.sent_without_acks)
            ));
        }
        parts.push(format!("{} acknowledged", grouped(counts.acknowledged)));
        parts.push(account.failed.labelled("failed"));
        parts.push(match account.lost {
            Count::UNKNOWN if account.to_check.is_some() => format!("losses {NOT_CHECKED}"),
            lost => lost.labelled("lost"),
        });
        if let Some((unsent, lost)) = app
            .lost_without_ack()
            .filter(|unsent| *unsent > 0)
            .zip(parts.last_mut())
        {
            *lost += &format!(
                " ({} reported as sent, but acknowledged by no broker)",
                grouped(unsent)
            );
        }
        parts.push(
            match (audit.duplicated, audit.identical, audit.written_without_ack) {
                // A flow has counted its duplicates.
                (None, Some(0), _) => "0 identical records".to_owned(),
                (None, Some(identical), _) => format!(
                    "duplicated unknown ({})",
                    counted(identical as usize, "identical record")
                ),
                (None, None, Some(written)) => format!(
                    "duplicated unknown ({} written without an acknowledgement)",
                    grouped(written)
                ),
                (duplicated, ..) => Count::from(duplicated).labelled("duplicated"),
            },
        );
        parts.extend(
            work.and_then(|work| work.uncommitted)
                .map(|count| format!("{} uncommitted", grouped(count))),
        );
        let commit_unknown = work
            .and_then(|work| work.commit_unknown)
            .filter(|count| *count > 0);
        parts.extend(
            commit_unknown.map(|count| format!("{} with an unknown commit", grouped(count))),
        );
        parts.extend(
            audit
                .out_of_order
                .map(|count| format!("{} reordered", grouped(count))),
        );
    }
    if app.reads() {
        parts.push(format!("{} fetched", grouped(counts.fetched)));
        // A stall of its reads has these counts in its reason.
        if let Some(work) = work
            && app.tracks_progress
            && !(work.verdict == Verdict::Hang
                && work.stalls.iter().any(|stall| stall.symptom.is_of_reads()))
        {
            parts.push(format!(
                "{} unread",
                known(work.not_fetched.or(work.unread))
            ));
            parts.extend(
                work.not_committed
                    .filter(|count| *count > 0)
                    .map(|count| format!("{} read but uncommitted", grouped(count))),
            );
        }
        let hidden: u64 = app.hidden.values().map(|offsets| offsets.what).sum();
        if hidden > 0 {
            parts.push(format!(
                "{} behind an open transaction",
                counted(hidden as usize, "offset")
            ));
        }
        parts.extend(
            audit
                .skipped
                .map(|count| format!("{} skipped", grouped(count))),
        );
        parts.extend(
            audit
                .reprocessed
                .map(|count| format!("{} reprocessed", grouped(count))),
        );
        let (count, noun) = app
            .rebalances
            .map_or((app.assignments, "assignment"), |count| {
                (count, "rebalance")
            });
        parts.extend([
            counted(counts.commits as usize, "commit"),
            counted(count as usize, noun),
        ]);
    }
    if app.restarts() > 0 {
        parts.push(format!(
            "{} after an exit",
            counted(app.restarts(), "restart")
        ));
    }
    parts.push(counted(
        counts.metadata_requests as usize,
        "Metadata request",
    ));
    let outage = match (app.longest_outage_ms, app.has_unseen_outages()) {
        (0, false) => "no outage".to_owned(),
        (0, true) => "outages unknown".to_owned(),
        (ms, false) => format!("longest outage {}", moment_ms(ms)),
        (ms, true) => format!("longest outage at least {}", moment_ms(ms)),
    };
    let software = app.software();
    let software = if software.is_empty() {
        software
    } else {
        format!(" ({software})")
    };
    let verdict = work.map_or_else(String::new, |work| format!("{}; ", work.verdict.word()));
    let text = if counts.connections == 0 {
        format!("{name}: {verdict}never connected")
    } else if app.is_unmeasured() {
        format!("{name}{software}: {verdict}records and outages unknown")
    } else {
        format!("{name}{software}: {verdict}{}; {outage}", parts.join(", "))
    };
    let is_harmed = account.harm().iter().any(|(_, count)| count.at_least > 0);
    (text, is_harmed || audit.written_without_ack > Some(0))
}

/// A loss that nothing has looked for is never 0.
fn lost(account: &Account) -> String {
    if account.lost == Count::UNKNOWN && account.to_check.is_some() {
        NOT_CHECKED.to_owned()
    } else {
        account.lost.to_string()
    }
}

/// One row for each application, and for each flow that is not that of one application. The worst
/// come first.
pub(crate) fn overview(findings: &Findings) -> Table {
    let mut table = Table::new(&[
        "<Application",
        "<Result",
        "In",
        "Out",
        "Failed",
        "Lost",
        "Duplicated",
        "Unread",
        "Longest outage",
    ]);
    let own_flow = |app: &App| {
        let mut flows = findings
            .flows
            .iter()
            .filter(|flow| flow.apps.contains(&app.name));
        flows
            .next()
            .filter(|flow| flow.apps.len() == 1 && flows.next().is_none())
    };
    // That nothing was missing in the part that was checked says nothing about the rest.
    let missing = |flow: &Flow| {
        flow.counts
            .missing
            .filter(|_| flow.verdict != Verdict::Unknown)
    };
    let of_flow = |flow: &Flow| {
        [
            flow.counts.inputs,
            flow.counts.outputs,
            missing(flow),
            flow.counts.duplicated,
        ]
        .map(known)
    };
    let apps = Vec::from_iter(
        findings
            .apps
            .iter()
            .filter_map(|app| Some((app, app.work.as_ref()?, findings.account(&app.name)?))),
    );
    // A flow counts the outputs of failed sends as lost. Without one, "Lost 0" alone would hide
    // that failures are unknown.
    let shows_failures = apps.iter().any(|(app, _, account)| {
        app.writes()
            && (own_flow(app).is_none() || account.failed.at_least > 0 || app.is_verifiable())
    });
    let mut rows = Vec::new();
    for &(app @ App { counts, audit, .. }, work, account) in &apps {
        let if_used = |is_used: bool, count| if is_used { known(count) } else { String::new() };
        let measured = |count: u64| (!app.is_unmeasured()).then_some(count);
        let reads = app.reads();
        let writes = app.writes();
        let written = measured(counts.acknowledged + counts.sent_without_acks);
        let flow = own_flow(app);
        let [input, output, _, duplicated] = match flow {
            Some(flow) => of_flow(flow),
            None => [
                if_used(reads, measured(counts.fetched)),
                if_used(writes, written),
                String::new(),
                if_used(writes, audit.duplicated),
            ],
        };
        let lost = if writes || reads {
            lost(account)
        } else {
            String::new()
        };
        let failed = if shows_failures && writes {
            account.failed.to_string()
        } else {
            String::new()
        };
        let unread = own_flow(app)
            .and_then(|flow| flow.counts.unread)
            .or(work.not_fetched)
            .or(work.unread);
        let outage = match (
            app.longest_outage_ms,
            app.is_unmeasured() || app.has_unseen_outages(),
        ) {
            (0, is_unseen) => if is_unseen { "unknown" } else { "none seen" }.to_owned(),
            (ms, is_unseen) => format!(
                "{}{}",
                if is_unseen { "at least " } else { "" },
                moment_ms(ms)
            ),
        };
        // A hang has its own count, from the time when it was detected.
        let has_read_hang = app.stalls().iter().any(|stall| stall.symptom.is_of_reads());
        let unread = if_used(
            app.reads() && app.tracks_progress && !has_read_hang,
            unread.filter(|_| !app.is_unmeasured()),
        );
        rows.push((
            work.verdict,
            app.name.clone(),
            [input, output, failed, lost, duplicated, unread, outage],
        ));
    }
    for flow in findings.flows.iter().filter(|flow| {
        !apps
            .iter()
            .any(|(app, ..)| own_flow(app).is_some_and(|app_flow| app_flow.name == flow.name))
    }) {
        let [input, output, lost, duplicated] = of_flow(flow);
        let unread = flow.counts.unread.map(grouped).unwrap_or_default();
        rows.push((
            flow.verdict,
            format!("flow {}", flow.name),
            [
                input,
                output,
                String::new(),
                lost,
                duplicated,
                unread,
                String::new(),
            ],
        ));
    }
    rows.order_by_key(|(verdict, ..)| *verdict == Verdict::Pass);
    for (verdict, name, cells) in rows {
        let has_problem = findings
            .problems
            .iter()
            .any(|problem| problem.concerns(&name));
        let tone = if verdict == Verdict::Pass && !has_problem {
            Tone::Good
        } else {
            Tone::Plain
        };
        let cells = [name, verdict.word().to_owned()].into_iter().chain(cells);
        table.push(Row {
            cells: cells.map(Cell::from).collect(),
            tone,
            id: None,
        });
    }
    table
}

/// Where a new process resumed, if that was not the committed offset.
pub(crate) fn resumed(App { name, resumed, .. }: &App) -> Option<String> {
    let moved = resumed
        .iter()
        .filter_map(|resumed| Some((resumed, resumed.what.offset - resumed.what.committed?)))
        .filter(|(_, distance)| *distance != 0);
    let (
        Timed {
            at_ms,
            what:
                Resumed {
                    instance,
                    partition,
                    offset,
                    ..
                },
        },
        distance,
    ) = moved.max_by_key(|(_, distance)| distance.abs())?;
    let at = moment_ms(*at_ms);
    let records = grouped(distance.unsigned_abs());
    let side = if distance < 0 { "before" } else { "after" };
    Some(format!(
        "{name}/{instance} resumed {partition} at {at} from offset {offset}, {records} {side} the \
         committed offset"
    ))
}

/// The tables, each with its HTML ID.
pub(crate) fn tables(findings: &Findings) -> [(&'static str, Titled); 6] {
    let mut records = Table::new(&[
        "<application",
        "acknowledged",
        "failed",
        "lost",
        "duplicated",
        "written without ack",
        "fetched",
        "longest outage",
    ]);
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
    let mut incidents = Table::new(&[
        "<application",
        "<incident",
        "stalled",
        "longest",
        "<cause",
        "failed",
    ]);
    let mut requests = Table::new(&["<application", "<request or error", "count"]);
    let mut resumed = Table::new(&[
        "<instance",
        "time",
        "<partition",
        "resumed at",
        "previous position",
        "committed",
    ]);
    let mut exits = Table::new(&[
        "<instance",
        "time",
        "exit code",
        "<ended by",
        "<last output",
    ]);
    for app @ App {
        name,
        counts,
        audit,
        ..
    } in &findings.apps
    {
        let counted = [
            Some(counts.acknowledged),
            app.failed,
            audit.lost,
            audit.duplicated,
            audit.written_without_ack,
            Some(counts.fetched),
        ];
        let counted = if app.is_unmeasured() {
            [None; 6]
        } else {
            counted
        };
        let outage = if app.is_unmeasured() || app.has_unseen_outages() {
            known(None)
        } else {
            span_ms(app.longest_outage_ms)
        };
        let mut counted = counted.map(known);
        if let Some(account) = findings
            .account(name)
            .filter(|_| app.is_process() && !app.is_unmeasured())
        {
            counted[1] = account.failed.to_string();
            counted[2] = lost(account);
        }
        records.row([name.clone()].into_iter().chain(counted).chain([outage]));
        let first = [
            counts.connections,
            counts.lost_connections,
            counts.metadata_requests,
        ]
        .map(grouped);
        let rest = [
            counts.rejected_batches,
            counts.unanswered_batches,
            counts.retried_batches,
            counts.commits,
            app.assignments,
        ]
        .map(grouped);
        wire.row(
            [name.clone()]
                .into_iter()
                .chain(first)
                .chain([bytes(counts.metadata_response_bytes)])
                .chain(rest),
        );
        for impact in &app.incidents {
            let incident = findings
                .incidents
                .iter()
                .find(|incident| incident.number == impact.incident)
                .map_or("", |incident| &incident.name);
            let cause = if impact.is_active || impact.stalled_pairs > 0 {
                impact.cause.label()
            } else {
                "not active".to_owned()
            };
            let stalled = grouped(impact.stalled_pairs);
            let longest =
                or_dash((impact.stalled_pairs > 0).then(|| span_ms(impact.longest_outage_ms)));
            incidents.row([
                name.clone(),
                format!("{} {incident}", impact.incident),
                stalled,
                longest,
                cause,
                known(impact.failed),
            ]);
        }
        for (what, count) in &counts.requests {
            let capped = app
                .capped_versions
                .iter()
                .find(|capped| capped.api == *what);
            let note = capped.map_or_else(String::new, |capped| {
                format!(" (capped at version {})", capped.offered_version)
            });
            requests.row([name.clone(), format!("{what}{note}"), grouped(*count)]);
        }
        for (error, count) in &counts.errors {
            requests.row([name.clone(), error.to_string(), grouped(*count)]);
        }
        for Timed {
            at_ms,
            what: resumption,
        } in app.resumed.iter().take(RESUMED_MAX)
        {
            let offsets = [
                Some(resumption.offset),
                Some(resumption.previous_position),
                resumption.committed,
            ]
            .map(|offset| or_dash(offset.map(|offset| offset.to_string())));
            resumed.row(
                [
                    format!("{name}/{}", resumption.instance),
                    moment_ms(*at_ms),
                    resumption.partition.to_string(),
                ]
                .into_iter()
                .chain(offsets),
            );
        }
        for Timed { at_ms, what: ended } in &app.exits {
            let by = if ended.exit.is_planned {
                "a step"
            } else if ended.exit.is_restarted {
                "itself; restarted"
            } else if ended.is_crash {
                "a crash"
            } else {
                "itself"
            };
            let code = or_dash(ended.exit.code.map(|code| code.to_string()));
            let error = ended
                .exit
                .logged_error
                .as_ref()
                .map(|error| format!("earlier: {error}"));
            let last = error
                .or_else(|| ended.exit.last_output.last().map(ToString::to_string))
                .unwrap_or_default();
            exits.row([
                format!("{name}/{}", ended.exit.instance),
                moment_ms(*at_ms),
                code,
                by.to_owned(),
                last,
            ]);
        }
    }
    let mut records = Titled::new("Records on the wire", records);
    records.notes.push(
        "The wire shows neither intended send times nor records that a client drops.".to_owned(),
    );
    let mut wire = Titled::new("Connections and requests", wire);
    wire.notes.push(
        "Rejected, unanswered and retried count batches. A batch that the client rebuilds is not \
         recognised as a retry."
            .to_owned(),
    );
    [
        ("table-app-records", records),
        (
            "table-app-incidents",
            Titled::new("Incidents by application", incidents),
        ),
        ("table-app-exits", Titled::new("Exits", exits)),
        (
            "table-app-resumed",
            Titled::new("First fetch after a restart", resumed),
        ),
        ("table-app-wire", wire),
        (
            "table-app-requests",
            Titled::new("Requests and errors", requests),
        ),
    ]
}
