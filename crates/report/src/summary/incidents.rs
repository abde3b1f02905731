//! The table of incidents in the summary of a run.

use console::measure_text_width;

use crate::problem::WIDTH;
use crate::text::table::Table;
use chaos_analysis::explanation::model::stated_ms;
use chaos_analysis::incident::model::IncidentRow;
use chaos_analysis::incident::outage::ClientOutage;
use chaos_common::digits::moment_ms;

const COLUMNS: [&str; 4] = ["<Incident", "Stalled", "Longest", "<Cause"];

/// With all causes of an incident in one cell.
pub(super) fn unlimited_table(incidents: &[IncidentRow<'_>]) -> Table {
    let mut table = Table::new(&COLUMNS);
    for incident in incidents {
        table.row(cells(incident, usize::MAX));
    }
    table
}

/// For a terminal. Causes that have no room continue in the next row.
pub(super) fn table(incidents: &[IncidentRow<'_>]) -> Table {
    let titles = COLUMNS;
    let width = |at: usize| {
        incidents
            .iter()
            .map(|incident| measure_text_width(&cells(incident, 0)[at]))
            .fold(titles[at].len(), usize::max)
            + 2
    };
    // A long name wraps, and leaves room for the causes.
    let available = WIDTH.saturating_sub(width(0).min(WIDTH / 2) + width(1) + width(2));
    let mut table = Table::new(&titles);
    for incident in incidents {
        let mut row = cells(incident, 0);
        row[3].clear();
        for cause in causes(incident.outage, available) {
            let term = if row[3].is_empty() {
                cause
            } else {
                format!(" + {cause}")
            };
            if !row[3].is_empty() && row[3].len() + term.len() > available {
                table.row(std::mem::take(&mut row));
            }
            row[3] += &term;
        }
        table.row(row);
    }
    table
}

fn cells(row: &IncidentRow<'_>, available: usize) -> [String; 4] {
    let longest = match row.outage.longest_outage_ms {
        0 => "-".to_owned(),
        ms => format!(
            "{}{}",
            if row.outage.is_open() { "> " } else { "" },
            moment_ms(ms)
        ),
    };
    [
        format!("{} {}", row.incident.number, row.name),
        row.outage.stalled_text(),
        longest,
        causes(row.outage, available).join(" + "),
    ]
}

/// `controller election 3.8 s + session timeout 9.1 s + other 1.4 s`. Minor causes are named only
/// while there is room.
fn causes(outage: &ClientOutage, available: usize) -> Vec<String> {
    let tenths = |ms: i64| (ms + 50) / 100;
    let total_ms = outage.longest_outage_ms;
    let mut parts = outage.by_cause();
    parts.retain(|(cause, ms)| *cause == outage.cause || (20 * ms >= total_ms && *ms >= 100));
    if parts.is_empty() || stated_ms(&outage.breakdown, &[outage.cause]) == total_ms {
        return vec![outage.cause.label()];
    }
    loop {
        let mut terms: Vec<(String, i64)> = parts
            .iter()
            .map(|(cause, ms)| (cause.label(), tenths(*ms)))
            .collect();
        terms.push((
            "other".to_owned(),
            tenths(total_ms) - terms.iter().map(|(_, tenths)| tenths).sum::<i64>(),
        ));
        let terms = terms
            .iter()
            .filter(|(_, part)| 100 * part > tenths(total_ms))
            .map(|(label, tenths)| format!("{label} {}", moment_ms(100 * tenths)));
        let terms = Vec::from_iter(terms);
        let minor = (0..parts.len())
            .filter(|at| parts[*at].0 != outage.cause && 5 * parts[*at].1 < total_ms);
        match minor
            .min_by_key(|at| parts[*at].1)
            .filter(|_| terms.join(" + ").len() > available)
        {
            Some(smallest) => {
                parts.remove(smallest);
            }
            None => return terms,
        }
    }
}
