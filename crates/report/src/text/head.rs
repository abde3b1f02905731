//! A run's identity, expectations and warnings.

use super::TextPage;
use super::table::{Table, Titled};
use crate::html::head::to_the_second;
use chaos_analysis::Findings;
use chaos_recording::event::RunStarted;

pub(super) fn identity(page: &mut TextPage, run: Option<&RunStarted>) {
    if let Some(run) = run {
        let kafka = run
            .cluster()
            .map_or_else(String::new, |cluster| format!(", {cluster}"));
        let at = to_the_second(&run.steady_at);
        page.lines.push(page.style.faint(&format!(
            "{}, seed {}{kafka}, baseline from {at} UTC",
            run.plan_path, run.seed
        )));
    }
}

pub(crate) fn expectations(page: &mut TextPage, findings: &Findings) {
    let mut table = Table::new(&["<", "<expected", "<measured"]);
    for expectation in &findings.expectations {
        let met = match expectation.met {
            Some(true) => "met",
            Some(false) => "NOT MET",
            None => "unknown",
        };
        table.row([
            met.to_owned(),
            expectation.text.clone(),
            expectation.value_in_words.clone(),
        ]);
    }
    page.table(&Titled::new("Expectations", table));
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
