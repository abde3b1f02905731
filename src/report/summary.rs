//! The one-screen summary of a run, for the terminal or as Markdown.

use crate::analyze::findings::Findings;
use crate::analyze::incident::model::{Advice, Cause, Diagnosis, Incident};
use crate::analyze::storm;
use crate::analyze::summary::{notes, overlaps};
use crate::digits::grouped;
use crate::record::fact::RunStarted;
use crate::report::headline::Headline;
use crate::report::html::REPORT;
use crate::report::markdown::{self, escape};
use crate::report::text::consumer_groups::{OVERVIEW, overview};
use crate::report::text::format::{moment_ms, wrapped};
use crate::report::text::style::Style;
use crate::report::text::table::{Table, fitted};
use crate::report::text::{self, Place};

const WIDTH: usize = 100;
const LABEL_WIDTH: usize = 12;
const NAME_WIDTH: usize = 42;

/// What fits one screen. `--details` has no limits.
const INCIDENTS_MAX: usize = 6;
const CAUSES_MAX: usize = 2;
const ITEMS_MAX: usize = 3;

/// How a run is printed.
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
    pub(crate) place: Place<'a>,
    pub(crate) view: View,
}

impl Summary<'_> {
    pub(crate) fn render(self, colour: bool) -> String {
        let diagnosis = &self.diagnosis.in_rows();
        let this = Summary { diagnosis, ..self };
        let paragraphs = if self.view == View::Markdown { this.markdown() } else { this.text(Style { colour }) };
        let paragraphs: Vec<String> = paragraphs.iter().filter(|lines| !lines.is_empty()).map(|lines| lines.join("\n")).collect();
        paragraphs.join("\n\n") + "\n"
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
            notes.extend(storm::words::sentences(self.findings));
        }
        self.limited(notes)
    }

    /// The worst incidents in order of time, and the remarks below them.
    fn listed(&self) -> (Vec<&Incident>, Vec<String>) {
        let mut listed = self.diagnosis.by_severity();
        listed.extend(self.diagnosis.incidents.iter().filter(|incident| incident.cause == Cause::None));
        let rest = listed.split_off(self.limit(INCIDENTS_MAX).min(listed.len()));
        listed.sort_by_key(|incident| (incident.incident, incident.is_of_group()));
        let stalling = rest.iter().filter(|incident| incident.stalled_pairs > 0).count();
        let more = (!rest.is_empty()).then(|| format!("{} more with --details, {stalling} of them with an outage.", rest.len()));
        (listed, more.into_iter().chain(self.limited(overlaps(self.diagnosis))).collect())
    }

    /// The worst incident of each cause.
    fn explained(&self) -> Vec<&Incident> {
        let mut causes = std::collections::BTreeSet::new();
        let mut incidents = self.diagnosis.by_severity();
        // This cause only repeats that of the writers.
        incidents.sort_by_key(|incident| incident.cause == Cause::NoReadableRecords && !incident.has_skips());
        incidents.into_iter().filter(|incident| causes.insert(incident.cause)).take(self.limit(CAUSES_MAX)).collect()
    }

    fn text(self, style: Style) -> Vec<Vec<String>> {
        let (findings, headline) = (self.findings, Headline::of(self.findings, self.diagnosis));
        let mut top = vec![format!("{}  {} ({})", style.heading(self.name()), style.verdict(findings.verdict), headline.qualifier)];
        for row in &headline.rows {
            top.extend(labelled(row.label, &row.text).map(|line| if row.is_alarming { style.bad(&line) } else { line }));
        }
        top.extend(
            self.limited(findings.reasons.clone()).iter().flat_map(|reason| labelled("Reason", reason)).map(|line| style.bad(&line)),
        );
        let mut groups = Table::new(&OVERVIEW).within(WIDTH + 2);
        self.diagnosis.consumer_groups.iter().for_each(|group| groups.row(overview(group)));
        let prose = |sentences: Vec<String>| sentences.iter().flat_map(|sentence| wrapped(sentence, WIDTH)).collect::<Vec<_>>();
        let (listed, remarks) = self.listed();
        let mut paragraphs = vec![
            top,
            prose(self.notes()),
            groups.lines(style).iter().map(|line| line.replacen("  ", "", 1)).collect(),
            [table(&listed, style), prose(remarks)].concat(),
        ];
        let explained = self.explained();
        for incident in &explained {
            let mut lines: Vec<String> = labelled(&format!("Incident {}", incident.incident), &incident.explanation).collect();
            for advice in incident.advice.iter().take(self.limit(CAUSES_MAX / explained.len())) {
                lines.extend(labelled("Advice", &sentences(advice)));
                lines.extend(advice.command.iter().flat_map(|command| command_lines(command)));
            }
            paragraphs.push(lines);
        }
        if self.view == View::Details {
            paragraphs.push(text::details(self.run, findings, self.diagnosis, style));
        }
        let warnings = self.limited(text::head::all_warnings(findings));
        let mut end: Vec<String> =
            warnings.iter().flat_map(|warning| labelled("Warning", warning)).map(|line| style.warning(&line)).collect();
        let Place { folder, has_page } = self.place;
        let (label, path) = if has_page { ("Report", folder.join(REPORT)) } else { ("Files", folder.to_path_buf()) };
        end.push(format!("{label:LABEL_WIDTH$}{}", path.display()));
        end.extend((self.view == View::Screen).then(|| style.faint("For all tables, run `chaos report --details` on that directory.")));
        paragraphs.push(end);
        paragraphs
    }

    fn markdown(self) -> Vec<Vec<String>> {
        let (findings, headline) = (self.findings, Headline::of(self.findings, self.diagnosis));
        let item = |label: &str, text: &str| format!("- **{label}:** {}", escape(text));
        let items = |label: &str, texts: Vec<String>| texts.iter().map(|text| item(label, text)).collect::<Vec<_>>();
        let mut top: Vec<String> = headline.rows.iter().map(|row| item(row.label, &row.text)).collect();
        top.extend(items("Reason", findings.reasons.clone()));
        top.extend(items("Note", self.notes()));
        top.extend(items("Warning", text::head::all_warnings(findings)));
        let mut paragraphs = vec![vec![format!("## {}: {} ({})", escape(self.name()), findings.verdict.word(), headline.qualifier)], top];
        let (listed, remarks) = self.listed();
        let groups: Vec<Vec<String>> = self.diagnosis.consumer_groups.iter().map(overview).collect();
        if !groups.is_empty() {
            paragraphs
                .push(markdown::table(&OVERVIEW.map(|title| title.trim_start_matches('<')), &groups).lines().map(str::to_owned).collect());
        }
        if !listed.is_empty() {
            let rows: Vec<Vec<String>> = listed.iter().map(|incident| cells(incident, usize::MAX).into()).collect();
            paragraphs.push(markdown::table(&["Incident", "Stalled", "Longest", "Cause"], &rows).lines().map(str::to_owned).collect());
        }
        paragraphs.push(remarks.iter().map(|remark| escape(remark)).collect());
        for incident in self.explained() {
            paragraphs.push(vec![format!("**Incident {}.** {}", incident.incident, escape(&incident.explanation))]);
            for advice in &incident.advice {
                paragraphs.push(vec![escape(&sentences(advice))]);
                // An indented code block has no fence that a path could close.
                paragraphs.push(
                    advice.command.iter().flat_map(|command| command.split(['\n', '\r'])).map(|line| format!("    {line}")).collect(),
                );
            }
        }
        paragraphs
    }
}

fn labelled(label: &str, text: &str) -> impl Iterator<Item = String> + use<> {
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
    let options =
        ["--along", "--bootstrap", "--controller", "--compose", "--nodes", "--broker-pods"].iter().fold(options.to_owned(), continued);
    format!("{start}{next}--vary {options}{application}").lines().map(str::to_owned).collect()
}

fn table(incidents: &[&Incident], style: Style) -> Vec<String> {
    let titles = ["<Incident", "Stalled", "Longest", "<Cause"];
    let width = |at: usize| incidents.iter().map(|incident| cells(incident, 0)[at].chars().count()).fold(titles[at].len(), usize::max) + 2;
    let room = WIDTH.saturating_sub(width(0) + width(1) + width(2));
    // Tables are indented by two columns, and this one is not.
    let mut table = Table::new(&titles).within(WIDTH + 2);
    for incident in incidents {
        let mut row = cells(incident, room);
        for term in std::mem::take(&mut row[3]).split(" + ") {
            let term = if row[3].is_empty() { term.to_owned() } else { format!(" + {term}") };
            if !row[3].is_empty() && row[3].len() + term.len() > room {
                table.row(std::mem::take(&mut row));
            }
            row[3] += &term;
        }
        table.row(row);
    }
    table.lines(style).iter().map(|line| line.replacen("  ", "", 1)).collect()
}

fn cells(incident: &Incident, room: usize) -> [String; 4] {
    let longest = match incident.longest_outage_ms {
        0 => "-".to_owned(),
        ms => format!("{}{}", if incident.never_recovered > 0 { "> " } else { "" }, moment_ms(ms)),
    };
    let stalled = format!("{}/{}", grouped(incident.stalled_pairs), grouped(incident.total_pairs));
    [format!("{} {}", incident.incident, fitted(&incident.name, NAME_WIDTH)), stalled, longest, causes(incident, room)]
}

/// `controller election 3.8 s + session timeout 9.1 s + other 1.4 s`. Minor causes are named only while there is room.
fn causes(incident: &Incident, room: usize) -> String {
    let (tenths, whole_ms) = (|ms: i64| (ms + 50) / 100, incident.longest_outage_ms);
    let mut parts = incident.by_cause();
    parts.retain(|(cause, ms)| *cause == incident.cause || (20 * ms >= whole_ms && *ms >= 100));
    if parts.is_empty() || 50 * (whole_ms - parts[0].1) < whole_ms {
        return incident.cause.label().to_owned();
    }
    loop {
        let mut terms: Vec<(&str, i64)> = parts.iter().map(|(cause, ms)| (cause.label(), tenths(*ms))).collect();
        terms.push(("other", tenths(whole_ms) - terms.iter().map(|(_, tenths)| tenths).sum::<i64>()));
        let terms = terms
            .iter()
            .filter(|(_, part)| 100 * part > tenths(whole_ms))
            .map(|(label, tenths)| format!("{label} {}", moment_ms(100 * tenths)));
        let text = terms.collect::<Vec<_>>().join(" + ");
        let minor = (0..parts.len()).filter(|at| parts[*at].0 != incident.cause && 5 * parts[*at].1 < whole_ms);
        match minor.min_by_key(|at| parts[*at].1).filter(|_| text.len() > room) {
            Some(smallest) => _ = parts.remove(smallest),
            None => return text,
        }
    }
}

#[cfg(test)]
mod tests;
