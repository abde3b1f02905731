//! The words for each kind of harm: its row in the table, and its clause in the answer.

use chaos_analysis::compare::harm::{HarmFinding, VariantHarm};
use chaos_analysis::problems::Kind;
use chaos_common::digits::{grouped, listed, moment_ms};

/// More clients are only counted.
const CLIENTS_MAX: usize = 3;

struct Words {
    label: &'static str,
    /// `{}` stands for the amount, and `(s)` or `(es)` for a plural ending.
    some: &'static str,
    none: &'static str,
}

fn words(kind: Kind) -> Words {
    let (label, some, none) = match kind {
        Kind::Lost => ("Lost records", "lost {} record(s)", "lost none"),
        Kind::Skipped => ("Skipped records", "skipped {} record(s)", "skipped none"),
        Kind::Failed => ("Failed records", "had {} failed record(s)", "had none"),
        Kind::Crash => ("Crashes", "had {} crash(es)", "had none"),
        Kind::Hang => ("Hangs", "hung", "did not hang"),
        Kind::Exit => ("Exits", "exited {} time(s)", "did not exit"),
        Kind::Reordered => (
            "Reordered records",
            "had {} reordered record(s)",
            "had none",
        ),
        Kind::Duplicated => (
            "Duplicated records",
            "had {} duplicated record(s)",
            "had none",
        ),
        Kind::NotMet => ("Failed checks", "failed {} check(s)", "failed none"),
        Kind::ClientBug => ("Client bugs", "showed {} client bug(s)", "showed none"),
        Kind::FailedRequests => (
            "Clients with failed requests",
            "had failed requests",
            "had none",
        ),
        Kind::Shortfall => (
            "Shortfall in records (estimated)",
            "wrote about {} record(s) fewer than at the usual rate",
            "had no shortfall",
        ),
        Kind::Lag => ("Clients that fell behind", "fell behind", "kept up"),
        Kind::Outage => (
            "Outage caused mainly by the client",
            "was the main cause of an outage of {}",
            "was not",
        ),
        // A comparison has no rows for these.
        Kind::EndedEarly | Kind::Unknown | Kind::Latency | Kind::Deleted | Kind::Warnings => {
            ("Other problems", "had {} other problem(s)", "had none")
        }
        Kind::LoggedErrors => ("Logged errors", "logged {} error(s)", "logged none"),
    };
    Words { label, some, none }
}

pub(super) fn label(kind: Kind) -> &'static str {
    words(kind).label
}

/// `95`, `at least 95` or `80 to 101`.
fn amount(kind: Kind, harm: VariantHarm) -> String {
    let [min, max] = [harm.min, harm.max].map(|count| match kind {
        Kind::Outage => moment_ms(count.cast_signed()),
        _ => grouped(count),
    });
    let bound = if harm.is_exact { "" } else { "at least " };
    if min == max {
        format!("{bound}{max}")
    } else {
        format!("{bound}{min} to {max}")
    }
}

fn affected_runs(harm: VariantHarm) -> String {
    if harm.harmed_runs < harm.runs {
        format!(" ({} of {} runs)", harm.harmed_runs, harm.runs)
    } else {
        String::new()
    }
}

pub(super) fn cell(kind: Kind, harm: VariantHarm) -> String {
    match (harm.max, harm.is_exact) {
        (0, true) => "0".to_owned(),
        (0, false) => "unknown".to_owned(),
        _ => amount(kind, harm) + &affected_runs(harm),
    }
}

/// Such as `` `billing` skipped 95 records ``. Only the first clause of a sentence names the
/// clients.
pub(super) fn clause(finding: &HarmFinding, harm: VariantHarm, is_first: bool) -> String {
    let Words { some, none, .. } = words(finding.kind);
    let names = Vec::from_iter(finding.clients.iter().map(|name| format!("`{name}`")));
    let subject = match (names.len(), is_first) {
        (0, true) => "the run".to_owned(),
        (0 | 1, false) => "it".to_owned(),
        (_, false) => "they".to_owned(),
        (1..=CLIENTS_MAX, true) => listed(&names),
        (count, true) => format!("{count} clients"),
    };
    match (harm.max, harm.is_exact) {
        (0, true) => format!("{subject} {none}"),
        (0, false) => "the count is unknown".to_owned(),
        (max, _) => {
            let [s, es] = if max == 1 { ["", ""] } else { ["s", "es"] };
            let predicate = some.replace("(s)", s).replace("(es)", es);
            let predicate = predicate.replace("{}", &amount(finding.kind, harm));
            format!("{subject} {predicate}{}", affected_runs(harm))
        }
    }
}
