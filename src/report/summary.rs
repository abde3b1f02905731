//! The one-screen summary of a run, for the terminal or as Markdown.

use crate::analyze::diagnosis::Diagnosis;
use crate::analyze::findings::Findings;
use crate::analyze::incident::damage::model::Damage;
use crate::analyze::incident::model::Incident;
use crate::analyze::incident::parts::{Advice, Change, stated_ms};
use crate::analyze::load_test::model::Limit;
use crate::analyze::storm;
use crate::analyze::summary::{notes, overlaps};
use crate::digits::capitalize;
use crate::judge::cause::Cause;
use crate::ordering::Order;
use crate::record::event::RunStarted;
use crate::report::headline::Headline;
use crate::report::html::REPORT;
use crate::report::markdown::{self, escape};
use crate::report::sections::{SECTIONS, Section};
use crate::report::text::format::{moment_ms, wrapped};
use crate::report::text::style::Style;
use crate::report::text::table::{Table, fitted};
use crate::report::text::{self, Place};

const WIDTH: usize = 100;
const LABEL_WIDTH: usize = 12;
const NAME_WIDTH: usize = 42;
const INCIDENT_COLUMNS: [&str; 4] = ["<Incident", "Stalled", "Longest", "<Cause"];

/// Limits that keep the summary on one screen. `--details` has none.
const INCIDENTS_MAX: usize = 6;
const CAUSES_MAX: usize = 2;
const ITEMS_MAX: usize = 3;

pub(super) type Paragraphs = Vec<Vec<String>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum View {
    Screen,
    Details,
    Markdown,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Summary<'a> {
    pub(crate) run: Option<&'a RunStarted>,
    pub(crate) findings: &'a Findings,
    pub(crate) diagnosis: &'a Diagnosis,
    pub(crate) location: Place<'a>,
    pub(crate) view: View,
}

impl Summary<'_> {
    pub(crate) fn render(self, colour: bool) -> String {
        let diagnosis = &self.diagnosis.in_rows();
        let this = Summary { diagnosis, ..self };
        let style = Style { colour };
        let mut paragraphs: Paragraphs = SECTIONS.iter().flat_map(|section| this.section(section, style)).collect();
        if self.view == View::Details {
            paragraphs.push(text::details(self.run, self.findings, diagnosis, style));
        }
        if self.view != View::Markdown {
            paragraphs.push(this.ending_text(style));
        }
        let paragraphs: Vec<String> = paragraphs.iter().filter(|lines| !lines.is_empty()).map(|lines| lines.join("\n")).collect();
        paragraphs.join("\n\n") + "\n"
    }

    fn section(self, section: &Section, style: Style) -> Paragraphs {
        match (section, self.view) {
            (Section::SummaryTable(of), View::Markdown) => vec![markdown_lines(&of(self.diagnosis))],
            (Section::SummaryTable(of), _) => vec![text_lines(of(self.diagnosis), style)],
            (Section::Prose(_, markdown), View::Markdown) => markdown(self),
            (Section::Prose(text, _), _) => text(self, style),
            (Section::Table(..) | Section::Tables(..) | Section::Text(_) | Section::Html(..) | Section::Chart(..), _) => Vec::new(),
        }
    }

    fn name(&self) -> &str {
        self.run.map_or("(unnamed run)", |run| &run.plan)
    }

    fn limit(self, on_screen: usize) -> usize {
        if self.view == View::Details { usize::MAX } else { on_screen }
    }

    fn limited(self, mut items: Vec<String>) -> Vec<String> {
        let more = items.split_off(self.limit(ITEMS_MAX).min(items.len())).len();
        items.extend((more > 0).then(|| format!("{more} more with --details")));
        items
    }

    /// The Metadata load is the subject of a plan with requesters, and a detail otherwise.
    fn notes(self) -> Vec<String> {
        let mut notes = notes(self.findings, self.diagnosis);
        if self.view == View::Details || !self.findings.requesters.is_empty() {
            notes.extend(storm::text::sentences(self.findings));
        }
        self.limited(notes)
    }

    /// The worst incidents in order of time, and the remarks below them.
    fn listed(&self) -> (Vec<&Incident>, Vec<String>) {
        let mut listed = self.diagnosis.by_severity();
        // The worst row of all stays. Of the others, those of applications come first.
        listed.split_first_mut().into_iter().for_each(|(_, others)| others.order_by_key(|row| row.is_beside_app));
        listed.extend(self.diagnosis.incidents.iter().filter(|incident| incident.cause == Cause::None));
        let rest = listed.split_off(self.limit(INCIDENTS_MAX).min(listed.len()));
        listed.order_by_key(|incident| (incident.incident, incident.is_of_group()));
        let stalling = rest.iter().filter(|incident| incident.stalled_pairs > 0 || incident.is_hang).count();
        let more = (!rest.is_empty()).then(|| format!("{} more with --details, {stalling} of them with an outage.", rest.len()));
        (listed, more.into_iter().chain(self.limited(overlaps(self.diagnosis))).collect())
    }

    /// The worst incident of each cause.
    fn explained(&self) -> Vec<&Incident> {
        let mut causes = std::collections::BTreeSet::new();
        let mut incidents = self.diagnosis.by_severity();
        // This cause only repeats that of the writers.
        incidents.order_by_key(|incident| (incident.cause == Cause::NoReadableRecords && !incident.has_skips(), incident.is_beside_app));
        let available = self.limit(CAUSES_MAX) - self.damage().len();
        // A client can have had errors without any stall.
        incidents.extend(self.diagnosis.incidents.iter().filter(|one| one.cause == Cause::None && !one.shown_changes().is_empty()));
        incidents.into_iter().filter(|incident| causes.insert(incident.cause)).take(available).collect()
    }

    /// The damage to show. On one screen it takes precedence over outages.
    fn damage(&self) -> &[Damage] {
        &self.diagnosis.damage[..self.diagnosis.damage.len().min(self.limit(CAUSES_MAX))]
    }

    /// The first changes, each with its time.
    fn changes(self, changes: &[Change]) -> Vec<String> {
        changes.iter().take(self.limit(ITEMS_MAX)).map(|change| format!("{}: {}", capitalize(&change.time()), change.description)).collect()
    }

    /// A label, an explanation, what changed, and as much advice as fits.
    fn explanation_text(self, label: &str, explanation: &str, changes: &[Change], advice: &[Advice]) -> Vec<String> {
        let shown = advice.iter().take(self.limit(CAUSES_MAX / (self.explained().len() + self.damage().len())));
        let changes = self.changes(changes).into_iter().flat_map(|change| labelled("Changed", &change));
        labelled(label, explanation).chain(changes).chain(shown.flat_map(advice_lines)).collect()
    }

    fn ending_text(self, style: Style) -> Vec<String> {
        let warnings = self.limited(text::head::all_warnings(self.findings));
        let mut end: Vec<String> =
            warnings.iter().flat_map(|warning| labelled("Warning", warning)).map(|line| style.warning(&line)).collect();
        let Place { folder, has_page } = self.location;
        let (label, path) = if has_page { ("Report", folder.join(REPORT)) } else { ("Files", folder.to_path_buf()) };
        end.push(format!("{label:LABEL_WIDTH$}{}", path.display()));
        end.extend((self.view == View::Screen).then(|| style.faint("For all tables, run `chaos report --details` on that directory.")));
        end
    }
}

pub(super) fn opening_text(summary: Summary<'_>, style: Style) -> Paragraphs {
    let findings = summary.findings;
    let headline = Headline::of(summary.findings, summary.diagnosis);
    let mut top = vec![format!("{}  {} ({})", style.heading(summary.name()), style.verdict(findings.verdict), headline.qualifier)];
    for row in headline.flows.iter().chain(headline.apps.iter().flatten()).chain(&headline.rows) {
        top.extend(labelled(row.label, &row.text).map(|line| if row.is_alarming { style.bad(&line) } else { line }));
    }
    top.extend(summary.limited(headline.reasons).iter().flat_map(|reason| labelled("Reason", reason)).map(|line| style.bad(&line)));
    vec![top, prose(&summary.notes())]
}

pub(super) fn incidents_text(summary: Summary<'_>, style: Style) -> Paragraphs {
    let (listed, footnotes) = summary.listed();
    let mut paragraphs = vec![[text_lines(table(&listed), style), prose(&footnotes)].concat()];
    for incident in summary.explained() {
        let label = format!("Incident {}", incident.incident);
        paragraphs.push(summary.explanation_text(&label, &incident.explanation, &incident.shown_changes(), &incident.advice));
    }
    paragraphs.push(summary.changes(&summary.diagnosis.other_changes).iter().flat_map(|change| labelled("Also seen", change)).collect());
    paragraphs
}

pub(super) fn limit_text(summary: Summary<'_>, _: Style) -> Paragraphs {
    summary.diagnosis.load_test.iter().flat_map(|test| &test.limit).map(limit_lines).collect()
}

pub(super) fn limit_lines(limit: &Limit) -> Vec<String> {
    labelled("Limit", &limit.sentence()).chain(limit.advice.iter().flat_map(advice_lines)).collect()
}

pub(super) fn limit_markdown(summary: Summary<'_>) -> Paragraphs {
    let limits = summary.diagnosis.load_test.iter().flat_map(|test| &test.limit);
    limits.flat_map(|limit| explanation_markdown("Limit", &capitalize(&limit.sentence()), limit.advice.as_slice())).collect()
}

fn advice_lines(advice: &Advice) -> impl Iterator<Item = String> {
    labelled("Advice", &sentences(advice)).chain(advice.command.iter().flat_map(|command| command_lines(command)))
}

pub(super) fn damage_text(summary: Summary<'_>, _: Style) -> Paragraphs {
    let mut given: &[Advice] = &[];
    let mut paragraphs = Paragraphs::new();
    for damage in summary.damage() {
        let is_repeated = given.iter().map(sentences).eq(damage.advice.iter().map(sentences));
        let advice = if is_repeated { &[] } else { &damage.advice[..] };
        paragraphs.push(summary.explanation_text(&capitalize(damage.kind.word()), &damage.explanation, &[], advice));
        given = &damage.advice;
    }
    let more = summary.diagnosis.damage.len() - paragraphs.len();
    paragraphs.last_mut().into_iter().filter(|_| more > 0).for_each(|last| last.push(format!("{more} more with --details.")));
    paragraphs
}

pub(super) fn damage_markdown(summary: Summary<'_>) -> Paragraphs {
    let text = |damage: &Damage| explanation_markdown(&capitalize(damage.kind.word()), &damage.explanation, &damage.advice);
    summary.diagnosis.damage.iter().flat_map(text).collect()
}

pub(super) fn opening_markdown(summary: Summary<'_>) -> Paragraphs {
    let findings = summary.findings;
    let headline = Headline::of(summary.findings, summary.diagnosis);
    let item = |label: &str, text: &str| format!("- **{label}:** {}", escape(text));
    let items = |label: &str, texts: Vec<String>| texts.iter().map(|text| item(label, text)).collect::<Vec<_>>();
    let mut top: Vec<String> =
        headline.flows.iter().chain(headline.apps.iter().flatten()).chain(&headline.rows).map(|row| item(row.label, &row.text)).collect();
    top.extend(items("Reason", headline.reasons.clone()));
    top.extend(items("Note", summary.notes()));
    top.extend(items("Warning", text::head::all_warnings(findings)));
    vec![vec![format!("## {}: {} ({})", escape(summary.name()), findings.verdict.word(), headline.qualifier)], top]
}

pub(super) fn incidents_markdown(summary: Summary<'_>) -> Paragraphs {
    let (listed, footnotes) = summary.listed();
    let mut table = Table::new(&INCIDENT_COLUMNS);
    listed.iter().for_each(|incident| table.row(cells(incident, usize::MAX)));
    let mut paragraphs = vec![markdown_lines(&table), footnotes.iter().map(|footnote| escape(footnote)).collect()];
    let changes = |label: &str, all: &[Change]| {
        Vec::from_iter(summary.changes(all).iter().map(|change| format!("- **{label}:** {}", escape(change))))
    };
    for incident in summary.explained() {
        let mut own = explanation_markdown(&format!("Incident {}", incident.incident), &incident.explanation, &incident.advice);
        own.insert(1, changes("Changed", &incident.shown_changes()));
        paragraphs.extend(own);
    }
    paragraphs.push(changes("Also seen", &summary.diagnosis.other_changes));
    paragraphs
}

fn explanation_markdown(label: &str, explanation: &str, advice: &[Advice]) -> Paragraphs {
    let mut paragraphs = vec![vec![format!("**{label}.** {}", escape(explanation))]];
    for advice in advice {
        paragraphs.push(vec![escape(&sentences(advice))]);
        // An indented code block has no fence that a path could close.
        paragraphs.push(advice.command.iter().flat_map(|command| command.split(['\n', '\r'])).map(|line| format!("    {line}")).collect());
    }
    paragraphs
}

/// Removes the two-column indent that tables have elsewhere.
fn text_lines(table: Table, style: Style) -> Vec<String> {
    table.within(WIDTH + 2).lines(style).iter().map(|line| line.replacen("  ", "", 1)).collect()
}

fn markdown_lines(table: &Table) -> Vec<String> {
    if table.rows().is_empty() {
        return Vec::new();
    }
    let titles: Vec<&str> = table.columns().iter().map(|(title, _)| title.as_ref()).collect();
    markdown::table(&titles, table.rows()).lines().map(str::to_owned).collect()
}

fn prose(sentences: &[String]) -> Vec<String> {
    sentences.iter().flat_map(|sentence| wrapped(sentence, WIDTH)).collect()
}

pub(super) fn labelled(label: &str, text: &str) -> impl Iterator<Item = String> + use<> {
    let mut label = format!("{label} ");
    wrapped(text, WIDTH - LABEL_WIDTH.max(label.len()))
        .into_iter()
        .map(move |line| format!("{:LABEL_WIDTH$}{line}", std::mem::take(&mut label)))
}

fn sentences(advice: &Advice) -> String {
    let value = advice.value.as_ref().map_or_else(String::new, |value| format!(" = {value}"));
    format!("{}{value}: {} {}", advice.setting, advice.change, advice.trade_off)
}

/// A command that can be pasted. A long one is continued before its changes, and before the options that select a cluster.
fn command_lines(command: &str) -> Vec<String> {
    let line = format!("{:LABEL_WIDTH$}{command}", "Try");
    let Some((start, changes)) = line.rsplit_once(" --vary ").filter(|_| line.chars().count() > WIDTH) else { return vec![line] };
    // An application's arguments stay as they are.
    let (options, application) = changes.split_at(changes.find(" -- ").unwrap_or(changes.len()));
    let next = format!(" \\\n{:LABEL_WIDTH$}  ", "");
    let continued = |text: String, option: &&str| text.replace(&format!(" {option} "), &format!("{next}{option} "));
    let options = ["--along", "--bootstrap", "--controller", "--compose", "--nodes", "--node-map", "--broker-pods"]
        .iter()
        .fold(options.to_owned(), continued);
    format!("{start}{next}--vary {options}{application}").lines().map(str::to_owned).collect()
}

fn table(incidents: &[&Incident]) -> Table {
    let titles = INCIDENT_COLUMNS;
    let width = |at: usize| incidents.iter().map(|incident| cells(incident, 0)[at].chars().count()).fold(titles[at].len(), usize::max) + 2;
    let available = WIDTH.saturating_sub(width(0) + width(1) + width(2));
    let mut table = Table::new(&titles);
    for incident in incidents {
        let mut row = cells(incident, available);
        for term in std::mem::take(&mut row[3]).split(" + ") {
            let term = if row[3].is_empty() { term.to_owned() } else { format!(" + {term}") };
            if !row[3].is_empty() && row[3].len() + term.len() > available {
                table.row(std::mem::take(&mut row));
            }
            row[3] += &term;
        }
        table.row(row);
    }
    table
}

fn cells(incident: &Incident, available: usize) -> [String; 4] {
    let longest = match incident.longest_outage_ms {
        0 => "-".to_owned(),
        ms => format!("{}{}", if incident.is_open() { "> " } else { "" }, moment_ms(ms)),
    };
    [format!("{} {}", incident.incident, fitted(&incident.name, NAME_WIDTH)), incident.stalled_text(), longest, causes(incident, available)]
}

/// `controller election 3.8 s + session timeout 9.1 s + other 1.4 s`. Minor causes are named only while there is room.
fn causes(incident: &Incident, available: usize) -> String {
    let tenths = |ms: i64| (ms + 50) / 100;
    let total_ms = incident.longest_outage_ms;
    let mut parts = incident.by_cause();
    parts.retain(|(cause, ms)| *cause == incident.cause || (20 * ms >= total_ms && *ms >= 100));
    if parts.is_empty() || stated_ms(&incident.breakdown, &[incident.cause]) == total_ms {
        return incident.cause.label().to_owned();
    }
    loop {
        let mut terms: Vec<(&str, i64)> = parts.iter().map(|(cause, ms)| (cause.label(), tenths(*ms))).collect();
        terms.push(("other", tenths(total_ms) - terms.iter().map(|(_, tenths)| tenths).sum::<i64>()));
        let terms = terms
            .iter()
            .filter(|(_, part)| 100 * part > tenths(total_ms))
            .map(|(label, tenths)| format!("{label} {}", moment_ms(100 * tenths)));
        let text = terms.collect::<Vec<_>>().join(" + ");
        let minor = (0..parts.len()).filter(|at| parts[*at].0 != incident.cause && 5 * parts[*at].1 < total_ms);
        match minor.min_by_key(|at| parts[*at].1).filter(|_| text.len() > available) {
            Some(smallest) => _ = parts.remove(smallest),
            None => return text,
        }
    }
}

#[cfg(test)]
mod tests;
