//! A run's identity, expectations and warnings.

use super::table::{Cell, Row, Table, Titled, Tone};
use crate::document::{Block, Emphasis};
use crate::html::head::to_the_second;
use chaos_analysis::Findings;
use chaos_recording::event::RunStarted;

pub(super) fn identity(run: &RunStarted) -> Block {
    Block::paragraph(Emphasis::Faint, about(run))
}

/// `plans/x.toml, seed 7, Kafka 4.3.0, baseline from 2026-11-29 10:00:02 UTC`.
pub(crate) fn about(run: &RunStarted) -> String {
    let cluster = run
        .cluster()
        .unwrap_or_else(|| "Kafka (version unknown)".to_owned());
    format!(
        "{}, seed {}, {cluster}, baseline from {} UTC",
        run.plan_path,
        run.seed,
        to_the_second(&run.steady_at)
    )
}

pub(crate) fn expectations(findings: &Findings) -> Titled {
    let mut table = Table::new(&["<expected", "<outcome", "<measured"]);
    for expectation in &findings.expectations {
        let outcome = match expectation.met {
            Some(true) => Cell::with_tone("met", Tone::Good),
            Some(false) => Cell::with_tone("NOT MET", Tone::Bad),
            None => Cell::with_tone("unknown", Tone::Unknown),
        };
        table.push(Row {
            cells: vec![
                expectation.text.clone().into(),
                outcome,
                expectation.value_in_words.clone().into(),
            ],
            ..Row::default()
        });
    }
    Titled::new("Expectations", table)
}

/// The run's warnings, then those of its groups.
pub(crate) fn all_warnings(findings: &Findings) -> Vec<String> {
    let of_groups = findings.groups.iter().flat_map(|group| {
        group
            .warnings
            .iter()
            .map(move |warning| format!("{}: {warning}", group.name))
    });
    findings.warnings.iter().cloned().chain(of_groups).collect()
}

pub(super) fn or_dash(text: Option<String>) -> String {
    text.unwrap_or_else(|| "-".to_owned())
}
