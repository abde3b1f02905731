//! The top of the page (verdict, summary, expectations) and its bottom (warnings, files).

use super::format::{bullet, wrapped};
use super::table::{Table, Titled, WIDTH};
use super::{Place, TextPage};
use crate::analyze::findings::Findings;
use crate::record::event::RunStarted;
use crate::report::html::REPORT;
use crate::report::html::head::to_the_second;

pub(super) fn head(page: &mut TextPage, run: Option<&RunStarted>, findings: &Findings) {
    let style = page.style;
    let name = run.map_or("(unnamed run)", |run| run.plan.as_str());
    page.lines.push(format!("{}  {}", style.heading(name), style.verdict(findings.verdict)));
    for sentence in &findings.summary {
        page.lines.extend(wrapped(sentence, WIDTH));
    }
    for reason in &findings.reasons {
        page.lines.extend(bullet("  ", reason, WIDTH - 4).iter().map(|line| style.bad(line)));
    }
}

pub(super) fn identity(page: &mut TextPage, run: Option<&RunStarted>) {
    if let Some(run) = run {
        let kafka = run.cluster().map_or_else(String::new, |cluster| format!(", {cluster}"));
        let at = to_the_second(&run.steady_at);
        page.lines.push(page.style.faint(&format!("{}, seed {}{kafka}, baseline from {at} UTC", run.plan_path, run.seed)));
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
        table.row([met.to_owned(), expectation.text.clone(), expectation.value_in_words.clone()]);
    }
    page.table(&Titled::new("Expectations", table));
}

/// The run's warnings, then those of its groups.
pub(crate) fn all_warnings(findings: &Findings) -> Vec<String> {
    let of_groups = findings.groups.iter().flat_map(|group| group.warnings.iter().map(move |warning| format!("{}: {warning}", group.name)));
    findings.warnings.iter().cloned().chain(of_groups).collect()
}

pub(super) fn warnings(page: &mut TextPage, findings: &Findings) {
    let lines = all_warnings(findings).into_iter().flat_map(|warning| bullet("  ", &warning, WIDTH - 4));
    page.section("Warnings", lines.map(|line| page.style.warning(&line)).collect());
}

pub(super) fn files(page: &mut TextPage, location: Option<Place<'_>>) {
    if let Some(Place { folder, has_page }) = location {
        let report = has_page.then(|| format!("  {} (open it in a browser)", folder.join(REPORT).display()));
        page.section("Files", [format!("  {}", folder.display())].into_iter().chain(report).collect());
    }
}

pub(super) fn or_dash(text: Option<String>) -> String {
    text.unwrap_or_else(|| "-".to_owned())
}
