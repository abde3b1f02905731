//! The one-screen summary of a run, for the terminal or as Markdown.

use console::measure_text_width;

use self::Omitted::{Figures, FurtherWarnings, GroupsAndNotes, HealthyApps, Nothing};
use crate::headline::{Headline, HeadlineRow, SETTINGS};
use crate::html::REPORT;
use crate::markdown::{self, escape};
use crate::problem::{
    self, Detail, WIDTH, advice_markdown, block_lines, block_markdown, command_lines, indented,
    sentences,
};
use crate::text::format::wrapped;
use crate::text::style::Style;
use crate::text::table::{Table, Tone};
use crate::text::{self, Place, apps, by_setting, consumer_groups};
use chaos_analysis::Findings;
use chaos_analysis::explanation::model::stated_ms;
use chaos_analysis::incident::model::{IncidentRow, by_severity};
use chaos_analysis::incident::outage::{ClientKind, ClientOutage};
use chaos_analysis::load_test::model::Limit;
use chaos_analysis::problems::{Kind, OBSERVATIONS_MAX, Problem};
use chaos_analysis::storm;
use chaos_analysis::summary::{audit_sentence, notes, overlaps};
use chaos_causes::Cause;
use chaos_common::digits::{capitalize, moment_ms};
use chaos_common::ordering::Order;
use chaos_recording::event::RunStarted;

const LABEL_WIDTH: usize = 12;
const INCIDENT_COLUMNS: [&str; 4] = ["<Incident", "Stalled", "Longest", "<Cause"];
/// Explains a cell such as `120/120`, for which the column has no room.
const INCIDENTS_HEADING: &str =
    "Incidents, and how many pairs of a client and a partition stalled in each:";

/// Limits that keep the summary on one screen. `--details` has none.
const INCIDENTS_MAX: usize = 6;
const ITEMS_MAX: usize = 3;
/// One line stands for this many rows or more.
const HEALTHY_APPS_MIN: usize = 2;
/// The lines of a summary with one problem, with several, and with several applications. The
/// heading of the incidents and the table of settings are extra.
const SCREEN_LINES: [usize; 3] = [20, 30, 40];

/// What makes room for the blocks of the worst problems, in this order. Each includes the earlier
/// ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Omitted {
    Nothing,
    /// The applications without a problem.
    HealthyApps,
    GroupsAndNotes,
    FurtherWarnings,
    /// All but the counts of records.
    Figures,
}

type Paragraphs = Vec<Vec<String>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum View {
    Screen,
    Details,
    Markdown,
}

#[derive(Clone, Copy, Debug)]
pub struct Summary<'a> {
    pub run: Option<&'a RunStarted>,
    pub findings: &'a Findings,
    pub location: Place<'a>,
    pub view: View,
}

impl Summary<'_> {
    pub fn render(self, colour: bool) -> String {
        let problems = &problem::with_verification(
            self.findings.problems.clone(),
            self.findings.repetition.as_ref(),
            self.location.folder,
        );
        let paragraphs = if self.view == View::Markdown {
            self.markdown(problems)
        } else {
            self.text(problems, Style { colour })
        };
        let paragraphs: Vec<String> = paragraphs
            .iter()
            .filter(|lines| !lines.is_empty())
            .map(|lines| lines.join("\n"))
            .collect();
        paragraphs.join("\n\n") + "\n"
    }

    fn text(self, problems: &[Problem], style: Style) -> Paragraphs {
        let (rest, is_first_stated) = self.first_line();
        let name = self.name();
        let verdict = self.findings.verdict;
        let width = WIDTH
            .saturating_sub(measure_text_width(name) + verdict.word().len() + 2)
            .max(WIDTH / 2);
        let (start, rest) = rest.split_at(rest.find(' ').unwrap_or(0) + 1);
        let mut rest = wrapped(rest, width - start.len()).into_iter();
        let mut top = vec![format!(
            "{}  {}{start}{}",
            style.heading(name),
            style.verdict(verdict),
            rest.next().unwrap_or_default()
        )];
        top.extend(wrapped(&Vec::from_iter(rest).join(" "), WIDTH));

        let by_setting = text_lines(by_setting::table(self.findings).table, style);
        let table_lines = by_setting.len();
        if by_setting::answer(self.findings).is_some() {
            top.push(String::new());
            top.extend(by_setting);
        }

        if problems.is_empty() {
            let mut below = self.below(problems, Omitted::Nothing, style);
            // The rows follow the first line at once.
            top.extend(if below[0].is_empty() && table_lines == 0 {
                std::mem::take(&mut below[1])
            } else {
                Vec::new()
            });
            return [vec![top], below].concat();
        }
        let length = |paragraphs: &Paragraphs| {
            paragraphs
                .iter()
                .filter(|lines| !lines.is_empty())
                .map(|lines| lines.len() + 1)
                .sum::<usize>()
                - 1
        };
        let has_several = |count: usize| usize::from(count > 1);
        let available = self.limit(
            SCREEN_LINES[has_several(problems.len())
                * (1 + has_several(apps::overview(self.findings).rows().len()))]
                + table_lines
                + usize::from(!self.listed(problems).0.is_empty()),
        );
        // A doubt about the run must not hide the worst thing that happened to a client.
        let first_of_client = problems.iter().position(|problem| {
            !matches!(
                problem.kind,
                Kind::EndedEarly | Kind::NotMet | Kind::Unknown
            )
        });
        let reasons = problems
            .iter()
            .take_while(|problem| !problem.reasons.is_empty())
            .count();
        let needed = reasons
            .max(first_of_client.map_or(1, |at| at + 1))
            .min(ITEMS_MAX);
        let detail = if self.view == View::Screen {
            Detail::BRIEF
        } else {
            Detail::FULL
        };
        // Whole observations go last. The table of incidents always stays.
        let mut attempts = Vec::from(
            [
                Nothing,
                HealthyApps,
                GroupsAndNotes,
                FurtherWarnings,
                Figures,
            ]
            .map(|omitted| (omitted, detail)),
        );
        attempts.extend(
            (1..OBSERVATIONS_MAX)
                .rev()
                .map(|observations| (Figures, detail.with_observations(observations))),
        );
        let mut shortest = Vec::new();
        for (omitted, detail) in attempts {
            let blocks = blocks(&top, problems, is_first_stated, detail, style);
            let below = self.below(problems, omitted, style);
            for count in (needed..=problems.len().min(available)).rev() {
                shortest = [
                    &blocks[..=count],
                    &[self.others(&problems[count..])],
                    &below[..],
                ]
                .concat();
                if length(&shortest) <= available {
                    return shortest;
                }
            }
        }
        shortest
    }

    /// The tables, figures and warnings that follow the problems.
    fn below(self, problems: &[Problem], omitted: Omitted, style: Style) -> Paragraphs {
        let unless =
            |from: Omitted, lines: Vec<String>| if omitted < from { lines } else { Vec::new() };
        let row_lines = |row: &HeadlineRow| {
            Vec::from_iter(labelled(row.label, &row.text).map(|line| {
                if row.is_alarming {
                    style.bad(&line)
                } else {
                    line
                }
            }))
        };
        let mut rows = self.rows(problems);
        if omitted >= Figures {
            // The plan does not show these settings, and they can be the cause of the problems.
            let others = rows.split_off(rows.len().min(1));
            rows.extend(others.into_iter().filter(|row| row.label == SETTINGS));
        }
        let mut applications = self.applications(problems);
        let (listed, footnotes) = self.listed(problems);
        let mut passed = 0;
        if omitted >= HealthyApps {
            passed = applications.remove_rows(Tone::Good, HEALTHY_APPS_MIN);
        }
        let passed = Vec::from_iter((passed > 0).then(|| format!("{passed} more passed.")));
        let mut below = vec![
            [text_lines(applications, style), passed].concat(),
            rows.iter().flat_map(row_lines).collect(),
        ];
        // Otherwise that table follows the first line.
        if by_setting::answer(self.findings).is_none() {
            below.push(text_lines(by_setting::table(self.findings).table, style));
        }
        below.push(unless(GroupsAndNotes, prose(&self.notes(problems))));
        below.extend(self.load_limit().map(limit_lines));
        below.push(unless(
            GroupsAndNotes,
            text_lines(consumer_groups::overview(self.findings), style),
        ));
        let heading = Vec::from_iter((!listed.is_empty()).then(|| INCIDENTS_HEADING.to_owned()));
        below.push(
            [
                heading,
                text_lines(table(&listed), style),
                prose(&footnotes),
            ]
            .concat(),
        );
        if self.view == View::Details {
            below.extend(
                by_severity(self.findings.incident_rows())
                    .iter()
                    .map(explanation_lines),
            );
            below.push(text::details(self.run, self.findings, style));
        }
        below.push(self.ending_text(problems, omitted, style));
        below
    }

    /// The problems that have no room for a block.
    fn others(self, problems: &[Problem]) -> Vec<String> {
        let mut lines = Vec::new();
        for effect in self.limited(
            problems
                .iter()
                .map(|problem| problem.effect.clone())
                .collect(),
        ) {
            lines.extend(labelled(
                if lines.is_empty() { "Also" } else { "" },
                &effect,
            ));
        }
        lines
    }

    fn markdown(self, problems: &[Problem]) -> Paragraphs {
        let (rest, is_first_stated) = self.first_line();
        let mut paragraphs = vec![vec![format!(
            "## {}: {}",
            escape(self.name()),
            escape(&format!("{}{rest}", self.findings.verdict.word()))
        )]];
        let by_setting = by_setting::table(self.findings).table;
        let columns = by_setting.used_columns();
        let by_setting = Vec::from_iter((!columns.is_empty()).then(|| {
            markdown::columns(&by_setting, &columns)
                .trim_end()
                .to_owned()
        }));
        let [above, below] = if by_setting::answer(self.findings).is_some() {
            [by_setting, Vec::new()]
        } else {
            [Vec::new(), by_setting]
        };
        paragraphs.push(above);
        for (at, problem) in problems.iter().enumerate().take(INCIDENTS_MAX) {
            if at > 0 || !is_first_stated {
                paragraphs.push(vec![format!(
                    "### {}",
                    escape(&capitalize(&problem.effect))
                )]);
            }
            paragraphs.extend(block_markdown(problem));
        }
        paragraphs.push(Vec::from_iter((problems.len() > INCIDENTS_MAX).then(
            || format!("{} more in run.json.", problems.len() - INCIDENTS_MAX),
        )));
        if !problems.is_empty() {
            paragraphs.push(vec!["### Figures".to_owned()]);
        }
        paragraphs.push(markdown_lines(&self.applications(problems)));
        paragraphs.push(below);
        let item = |label: &str, text: &str| format!("- **{label}:** {}", escape(text));
        let mut items = Vec::from_iter(
            self.rows(problems)
                .iter()
                .map(|row| item(row.label, &row.text)),
        );
        items.extend(self.notes(problems).iter().map(|note| item("Note", note)));
        items.extend(
            text::head::all_warnings(self.findings)
                .iter()
                .map(|warning| item("Warning", warning)),
        );
        paragraphs.push(items);
        if let Some(limit) = self.load_limit() {
            paragraphs.push(vec![format!(
                "**Limit.** {}",
                escape(&capitalize(&limit.sentence()))
            )]);
            paragraphs.extend(
                limit
                    .advice
                    .iter()
                    .flat_map(|advice| advice_markdown("", advice)),
            );
        }
        let (listed, footnotes) = self.listed(problems);
        let mut table = Table::new(&INCIDENT_COLUMNS);
        for incident in &listed {
            table.row(cells(incident, usize::MAX));
        }
        paragraphs.extend([
            markdown_lines(&consumer_groups::overview(self.findings)),
            Vec::from_iter((!listed.is_empty()).then(|| INCIDENTS_HEADING.to_owned())),
            markdown_lines(&table),
        ]);
        paragraphs.push(footnotes.iter().map(|footnote| escape(footnote)).collect());
        paragraphs
    }

    /// What follows the verdict, and whether that is the effect of the first problem.
    fn first_line(self) -> (String, bool) {
        let findings = self.findings;
        let (text, is_effect) = if let Some(answer) = by_setting::answer(findings) {
            (format!(": {answer}"), false)
        } else if let Some((text, is_effect)) = problem::worst(findings) {
            (
                format!("{} {text}", problem::connective(findings.verdict)),
                is_effect,
            )
        } else {
            (format!(" ({})", Headline::of(findings).qualifier), false)
        };
        let unchecked =
            problem::unchecked_losses(self.findings).map(|remark| format!("; {remark}"));
        (text + &unchecked.unwrap_or_default(), is_effect)
    }

    /// One application without problems has its rows instead.
    fn applications(self, problems: &[Problem]) -> Table {
        let table = apps::overview(self.findings);
        if table.rows().len() > 1 || !problems.is_empty() {
            table
        } else {
            Table::new(&[])
        }
    }

    /// What only feeds or checks an application is a detail.
    fn rows(self, problems: &[Problem]) -> Vec<HeadlineRow> {
        let Headline {
            flows,
            apps,
            commands,
            feeder,
            rows,
            ..
        } = Headline::of(self.findings);
        let is_detailed = self.view == View::Details;
        let mut all = Vec::new();
        if is_detailed || self.applications(problems).rows().is_empty() {
            all.extend(flows.into_iter().chain(apps.into_iter().flatten()));
        }
        if is_detailed {
            all.extend(commands);
        }
        let has_problem = problems
            .iter()
            .flat_map(|problem| &problem.clients)
            .any(|client| self.is_producer_group(client));
        if is_detailed || has_problem {
            all.extend(feeder);
        }
        all.extend(rows);
        all
    }

    fn is_producer_group(&self, name: &str) -> bool {
        self.findings
            .groups
            .iter()
            .any(|group| group.name == name && group.engine != chaos_recording::apps::APP_ENGINE)
    }

    fn load_limit(&self) -> Option<&Limit> {
        self.findings.load_test.as_ref()?.limit.as_ref()
    }

    fn name(&self) -> &str {
        self.run.map_or("(unnamed run)", |run| &run.plan)
    }

    fn limit(self, on_screen: usize) -> usize {
        if self.view == View::Details {
            usize::MAX
        } else {
            on_screen
        }
    }

    fn limited(self, mut items: Vec<String>) -> Vec<String> {
        let more = items
            .split_off(self.limit(ITEMS_MAX).min(items.len()))
            .len();
        if more > 0 {
            items.push(format!("{more} more with --details"));
        }
        items
    }

    /// The Metadata load is the subject of a plan with requesters, and a detail otherwise.
    fn notes(self, problems: &[Problem]) -> Vec<String> {
        let mut notes = notes(self.findings);
        if self.view == View::Details || problems.iter().all(|problem| problem.kind != Kind::Lost) {
            notes.splice(0..0, audit_sentence(self.findings));
        }
        if self.view == View::Details || !self.findings.requesters.is_empty() {
            notes.extend(storm::text::sentences(self.findings));
        }
        self.limited(notes)
    }

    /// The worst incidents in order of time, and the remarks below them. Applications have their
    /// own table.
    fn listed(&self, problems: &[Problem]) -> (Vec<IncidentRow<'_>>, Vec<String>) {
        let rows = self.findings.incident_rows();
        let is_subject = |row: &IncidentRow<'_>| {
            !matches!(
                row.outage.kind,
                ClientKind::Application | ClientKind::Feeder
            ) && row.outage.longest_outage_ms > 0
        };
        let has_apps = !self.applications(problems).rows().is_empty();
        let is_stated = match &rows[..] {
            [only] if only.outage.is_of_group() => !problems.is_empty(),
            all => has_apps && !all.iter().any(is_subject),
        };
        if self.view != View::Details && is_stated {
            return (Vec::new(), Vec::new());
        }
        let mut listed = by_severity(rows.clone());
        // With acks=0, it is unknown whether the other steps stalled nothing.
        if self.findings.unacknowledged.is_empty() {
            let harmless = rows.iter().filter(|row| row.outage.cause == Cause::None);
            listed.extend(harmless.cloned());
        }
        let rest = listed.split_off(self.limit(INCIDENTS_MAX).min(listed.len()));
        listed.order_by_key(|row| (row.incident.number, row.outage.is_of_group()));
        let stalling = rest
            .iter()
            .filter(|row| row.outage.stalled_pairs > 0 || row.outage.is_hang)
            .count();
        let more = (!rest.is_empty()).then(|| {
            format!(
                "{} more with --details, {stalling} of them with an outage.",
                rest.len()
            )
        });
        (
            listed,
            more.into_iter()
                .chain(self.limited(overlaps(&rows)))
                .collect(),
        )
    }

    fn ending_text(self, problems: &[Problem], omitted: Omitted, style: Style) -> Vec<String> {
        let mut warnings = text::head::all_warnings(self.findings);
        let more = warnings
            .split_off(
                self.limit(if omitted < FurtherWarnings {
                    ITEMS_MAX
                } else {
                    1
                })
                .min(warnings.len()),
            )
            .len();
        if more > 0
            && let Some(last) = warnings.last_mut()
        {
            *last += &format!(" ({more} more with --details)");
        }
        let mut end: Vec<String> = warnings
            .iter()
            .flat_map(|warning| labelled("Warning", warning))
            .map(|line| style.warning(&line))
            .collect();
        let Place { folder, has_page } = self.location;
        let (label, path) = if has_page {
            ("Report", folder.join(REPORT))
        } else {
            ("Files", folder.to_path_buf())
        };
        end.push(format!("{label:LABEL_WIDTH$}{}", path.display()));
        let needs_hint =
            self.view == View::Screen && (problems.is_empty() || omitted >= GroupsAndNotes);
        if needs_hint {
            end.push(
                style.faint("For all tables, run `chaos report --details` on that directory."),
            );
        }
        end
    }
}

/// The first line, and a block for each problem. If the first line is the effect of the first
/// problem, that block joins it.
fn blocks(
    top: &[String],
    problems: &[Problem],
    is_first_stated: bool,
    detail: Detail,
    style: Style,
) -> Paragraphs {
    let mut blocks = vec![top.to_vec()];
    for (position, problem) in problems.iter().enumerate() {
        let lines = block_lines(problem, detail);
        if position == 0 && is_first_stated {
            blocks[0].extend(lines);
            blocks.push(Vec::new());
        } else {
            blocks.push(
                prose(&[capitalize(&problem.effect)])
                    .iter()
                    .map(|line| style.heading(line))
                    .chain(lines)
                    .collect(),
            );
        }
    }
    blocks
}

/// An incident's explanation, and all that changed.
fn explanation_lines(row: &IncidentRow<'_>) -> Vec<String> {
    let changes = row
        .outage
        .changes
        .iter()
        .map(|change| format!("{}: {}", capitalize(&change.time()), change.description));
    let label = format!("Incident {}", row.incident.number);
    labelled(&label, &row.outage.explanation)
        .chain(changes.flat_map(|change| labelled("Changed", &change)))
        .collect()
}

pub(super) fn limit_lines(limit: &Limit) -> Vec<String> {
    let mut lines = Vec::from_iter(labelled("Limit", &limit.sentence()));
    if let Some(advice) = &limit.advice {
        lines.extend(labelled("Advice", &sentences(advice)));
        lines.extend(command_lines("Try", advice, LABEL_WIDTH));
    }
    lines
}

/// Removes the two-column indent that tables have elsewhere.
fn text_lines(table: Table, style: Style) -> Vec<String> {
    table
        .within(WIDTH + 2)
        .lines(style)
        .iter()
        .map(|line| line.replacen("  ", "", 1))
        .collect()
}

fn markdown_lines(table: &Table) -> Vec<String> {
    markdown::table(table)
        .unwrap_or_default()
        .lines()
        .map(str::to_owned)
        .collect()
}

fn prose(sentences: &[String]) -> Vec<String> {
    sentences
        .iter()
        .flat_map(|sentence| wrapped(sentence, WIDTH))
        .collect()
}

pub(super) fn labelled(label: &str, text: &str) -> impl Iterator<Item = String> + use<> {
    indented(label, text, LABEL_WIDTH)
}

fn table(incidents: &[IncidentRow<'_>]) -> Table {
    let titles = INCIDENT_COLUMNS;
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

#[cfg(test)]
mod tests;
