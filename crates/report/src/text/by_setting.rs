//! The table of producer groups that differ in one setting, and what follows from it.

use super::table::{Table, Titled};
use chaos_analysis::Findings;
use chaos_analysis::by_setting::{BySetting, GroupRow, Wait};
use chaos_analysis::compare::runs::Unit;
use chaos_analysis::compare::values::value;
use chaos_analysis::count::Count;
use chaos_analysis::findings::Verdict;
use chaos_analysis::problems::Kind;
use chaos_analysis::settings::MAX_AGE;
use chaos_common::digits::{moment_ms, span_us};

type CountColumn = (&'static str, fn(&GroupRow) -> Count);

const COUNTS: [CountColumn; 3] = [
    ("Lost", |row| row.lost),
    ("Failed", |row| row.failed),
    ("Duplicated", |row| row.duplicated),
];

/// Empty unless the groups differ in one setting. A column without any value is not shown.
pub(crate) fn table(findings: &Findings) -> Titled {
    let mut table = Table::new(&[]);
    if let Some(found) = &findings.by_setting {
        let is_zero = |count: fn(&GroupRow) -> Count| {
            let mut counts = found.groups.iter().map(count);
            counts.all(|count| count == Count::exactly(0))
        };
        let counts = Vec::from_iter(COUNTS.into_iter().filter(|(_, count)| !is_zero(*count)));
        table.text_column(found.setting.clone());
        table.column("New partitions used after".to_owned());
        table.column(match &found.stalling_action {
            Some(action) => format!("Stall after the {action}"),
            None => "Longest stall".to_owned(),
        });
        table.column("Metadata/s per 1,000 clients".to_owned());
        table.column("Baseline p99 latency".to_owned());
        for (title, _) in &counts {
            table.column((*title).to_owned());
        }
        for row in &found.groups {
            let counts = counts.iter().map(|(_, count)| count(row).to_string());
            table.row(
                cells(found, row, !findings.growth.is_empty())
                    .into_iter()
                    .map(Option::unwrap_or_default)
                    .chain(counts),
            );
        }
    }
    Titled::new("Producer groups by their setting", table)
}

fn cells(found: &BySetting, row: &GroupRow, has_growth: bool) -> [Option<String>; 5] {
    let used = row.new_partitions.map(|new| match new.used {
        Wait {
            ms,
            has_ended: true,
        } => moment_ms(ms),
        Wait {
            ms,
            has_ended: false,
        } => format!("not within {} s", ms / 1_000),
    });
    let used = used.or_else(|| has_growth.then(|| "unknown".to_owned()));
    let has_stalls = found
        .groups
        .iter()
        .filter_map(|row| row.stall)
        .any(|stall| stall.ms > 0);
    let requests = row.metadata_requests.map(|rate| {
        let remark = if rate.is_calculated {
            " (calculated)"
        } else {
            ""
        };
        value(Unit::Count, rate.per_second_per_1000_clients) + remark
    });
    // The refresh interval costs requests, and any other setting may cost time.
    let latency = row
        .latency_p99_us
        .filter(|_| requests.is_none())
        .map(span_us);
    let stall = row.stall.filter(|_| has_stalls).map(wait_text);
    [Some(value_text(found, row)), used, stall, requests, latency]
}

pub(crate) fn wait_text(wait: Wait) -> String {
    let bound = if wait.has_ended { "" } else { "more than " };
    format!("{bound}{}", moment_ms(wait.ms))
}

pub(crate) fn value_text(found: &BySetting, row: &GroupRow) -> String {
    let duration = |ms: i64| {
        if ms % 1_000 == 0 && ms > 0 {
            format!("{} s", ms / 1_000)
        } else {
            format!("{ms} ms")
        }
    };
    match &row.value {
        Some(value) if found.setting.ends_with(".ms") => {
            value.parse().map_or_else(|_| value.clone(), duration)
        }
        Some(value) => value.clone(),
        None if found.is_max_age() => format!("{} (default)", duration(MAX_AGE.default)),
        None => "default".to_owned(),
    }
}

/// What follows for `metadata.max.age.ms`, if the run had nothing worse than stalls.
pub(crate) fn answer(findings: &Findings) -> Option<String> {
    let found = findings
        .by_setting
        .as_ref()
        .filter(|found| found.is_max_age())?;
    let has_harm = findings
        .problems
        .iter()
        .any(|problem| problem.kind < Kind::Outage);
    if findings.verdict != Verdict::Pass || has_harm {
        return None;
    }
    let clauses = Vec::from_iter(growth_clause(found).into_iter().chain(stall_clause(found)));
    (!clauses.is_empty()).then(|| clauses.join("; "))
}

/// Only if nothing but the periodic refresh showed the producers the new partitions.
fn growth_clause(found: &BySetting) -> Option<String> {
    let growth = found.groups.iter().filter_map(|row| row.new_partitions);
    let used = Vec::from_iter(growth.filter(|new| new.used.has_ended));
    (!used.is_empty() && used.iter().all(|new| new.by_periodic_refresh)).then(|| {
        format!(
            "new partitions wait for a refresh, which comes every {}",
            found.setting
        )
    })
}

fn stall_clause(found: &BySetting) -> Option<String> {
    let stalls = Vec::from_iter(
        found
            .groups
            .iter()
            .filter_map(|row| Some((row, row.stall?))),
    );
    let (shortest_row, shortest) = stalls.iter().min_by_key(|(_, stall)| stall.ms)?;
    let (longest_row, longest) = stalls.iter().max_by_key(|(_, stall)| stall.ms)?;
    if longest.ms == 0 {
        return None;
    }
    let stall = match &found.stalling_action {
        Some(action) => format!("the stall after the {action}"),
        None => "the longest stall".to_owned(),
    };
    let have_ended = stalls.iter().all(|(_, stall)| stall.has_ended);
    if have_ended && longest.ms - shortest.ms < longest_row.outage_threshold_ms {
        return Some(format!(
            "the value did not change {stall}, about {}",
            wait_text(*longest)
        ));
    }
    Some(format!(
        "{stall} was {} with {}, and {} with {}",
        wait_text(*shortest),
        value_text(found, shortest_row),
        wait_text(*longest),
        value_text(found, longest_row)
    ))
}
