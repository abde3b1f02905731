//! Chooses what the summary of a run has, for the terminal or as Markdown.

mod incidents;

use self::Omitted::{Figures, FurtherWarnings, GroupsAndNotes, HealthyApps, Nothing};
use crate::document::{Block, Document, Emphasis, LabelledRow, ProblemBlock, Section};
use crate::headline::Headline;
use crate::html::REPORT;
use crate::problem::{self, Detail, WIDTH};
use crate::text::table::{Table, Titled, Tone};
use crate::text::{self, Place, apps, by_setting, consumer_groups};
use chaos_analysis::Findings;
use chaos_analysis::incident::model::{IncidentRow, by_severity};
use chaos_analysis::incident::outage::ClientKind;
use chaos_analysis::problems::{Kind, OBSERVATIONS_MAX, Problem};
use chaos_analysis::storm;
use chaos_analysis::summary::{audit_sentence, notes, overlaps};
use chaos_causes::Cause;
use chaos_common::digits::capitalize;
use chaos_common::ordering::Order;
use chaos_recording::event::RunStarted;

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

/// A summary with what every attempt at its layout needs.
struct Layout<'a> {
    run: Option<&'a RunStarted>,
    findings: &'a Findings,
    location: Place<'a>,
    view: View,
    headline: Headline,
    problems: Vec<Problem>,
}

impl Summary<'_> {
    pub fn render(self, colour: bool) -> String {
        let Self {
            run,
            findings,
            location,
            view,
        } = self;
        let problems = problem::with_verification(
            findings.problems.clone(),
            findings.repetition.as_ref(),
            Some(location.folder),
        );
        let count = problems.len();
        let layout = Layout {
            run,
            findings,
            location,
            view,
            headline: Headline::of(findings),
            problems,
        };
        match view {
            View::Screen => layout.one_screen().text(colour),
            View::Details => layout
                .document(count, Detail::FULL, layout.below(Nothing))
                .text(colour),
            View::Markdown => layout
                .document(
                    count.min(INCIDENTS_MAX),
                    Detail::FULL,
                    layout.below(Nothing),
                )
                .markdown(),
        }
    }
}

impl Layout<'_> {
    /// The fullest summary that fits, or else the shortest.
    fn one_screen(&self) -> Document {
        let problems = &self.problems;
        if problems.is_empty() {
            return self.document(0, Detail::BRIEF, self.below(Nothing));
        }
        let available = self.available_lines();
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
        // Whole observations go last. The table of incidents always stays.
        let omissions = [
            Nothing,
            HealthyApps,
            GroupsAndNotes,
            FurtherWarnings,
            Figures,
        ];
        let mut attempts = Vec::from(omissions.map(|omitted| (omitted, Detail::BRIEF)));
        for observations in (1..OBSERVATIONS_MAX).rev() {
            attempts.push((Figures, Detail::BRIEF.with_observations(observations)));
        }
        for (omitted, detail) in attempts {
            let below = self.below(omitted);
            // A block takes two lines or more.
            for count in (needed..=problems.len().min(available / 2)).rev() {
                let document = self.document(count, detail, below.clone());
                if document.height() <= available {
                    return document;
                }
            }
        }
        let detail = Detail::BRIEF.with_observations(1);
        self.document(needed, detail, self.below(Figures))
    }

    fn available_lines(&self) -> usize {
        let has_several = |count: usize| usize::from(count > 1);
        let apps = apps::overview(self.findings).rows().len();
        let by_setting = by_setting::table(self.findings).table.within(WIDTH);
        SCREEN_LINES[has_several(self.problems.len()) * (1 + has_several(apps))]
            + by_setting.height()
            + usize::from(!self.listed().0.is_empty())
    }

    /// With blocks for the first `count` problems.
    fn document(&self, count: usize, detail: Detail, below: Vec<Block>) -> Document {
        let mut top = Vec::new();
        if by_setting::answer(self.findings).is_some() {
            top.push(self.by_setting());
        }
        let (shown, others) = self.problems.split_at(count);
        for (position, problem) in shown.iter().enumerate() {
            top.push(Block::from(ProblemBlock {
                is_stated: position == 0 && self.headline.states_first_problem,
                detail,
                ..ProblemBlock::new(problem.clone())
            }));
        }
        top.push(self.others(others));
        let name = self.run.map_or("(unnamed run)", |run| &run.plan);
        Document {
            head: self.headline.head(name, self.findings),
            sections: vec![
                Section::new("problems", "Problems", top),
                Section::new("figures", "Figures", below),
            ],
            width: WIDTH,
        }
    }

    fn by_setting(&self) -> Block {
        let Titled { title, table, .. } = by_setting::table(self.findings);
        untitled(title, table, Vec::new())
    }

    /// The tables, figures and warnings that follow the problems.
    fn below(&self, omitted: Omitted) -> Vec<Block> {
        let findings = self.findings;
        let mut applications = self.applications();
        let mut passed = Vec::new();
        if omitted >= HealthyApps {
            let count = applications.remove_rows(Tone::Good, HEALTHY_APPS_MIN);
            passed.extend((count > 0).then(|| format!("{count} more passed.")));
        }
        let mut rows = self.rows();
        if omitted >= Figures {
            rows.truncate(1);
        }
        // The plan does not show these settings, and they can be the cause of the problems.
        rows.extend(self.headline.file_settings.clone());
        let mut below = vec![
            untitled("Applications", applications, passed),
            Block::Rows(rows),
        ];
        // Otherwise that table follows the first line.
        if by_setting::answer(findings).is_none() {
            below.push(self.by_setting());
        }
        if omitted < GroupsAndNotes {
            below.push(Block::Paragraphs(Emphasis::Plain, self.notes()));
        }
        let limit = findings
            .load_test
            .as_ref()
            .and_then(|test| test.limit.clone());
        below.extend(limit.map(Block::from));
        if omitted < GroupsAndNotes {
            below.push(untitled(
                "Groups",
                consumer_groups::overview(findings),
                Vec::new(),
            ));
        }
        below.push(self.incidents());
        if self.view == View::Details {
            below.extend(
                by_severity(findings.incident_rows())
                    .iter()
                    .map(explanation),
            );
            below.extend(text::details(self.run, findings));
        }
        below.push(self.ending(omitted));
        below
    }

    fn incidents(&self) -> Block {
        let (listed, footnotes) = self.listed();
        let heading = Vec::from_iter((!listed.is_empty()).then(|| INCIDENTS_HEADING.to_owned()));
        let table = match self.view {
            View::Markdown => incidents::unlimited_table(&listed),
            View::Screen | View::Details => incidents::table(&listed),
        };
        Block::Group(vec![
            Block::Paragraphs(Emphasis::Plain, heading),
            untitled("Incidents", table, Vec::new()),
            Block::Paragraphs(Emphasis::Plain, footnotes),
        ])
    }

    /// The problems that have no room for a block.
    fn others(&self, problems: &[Problem]) -> Block {
        if self.view == View::Markdown && !problems.is_empty() {
            let more = format!("{} more in run.json.", problems.len());
            return Block::paragraph(Emphasis::Plain, more);
        }
        let effects = problems.iter().map(|problem| problem.effect.clone());
        let mut rows = Vec::new();
        for effect in self.limited(effects.collect()) {
            let label = if rows.is_empty() { "Also" } else { "" };
            rows.push(LabelledRow::new(label, effect));
        }
        Block::Rows(rows)
    }

    /// One application without problems has its rows instead.
    fn applications(&self) -> Table {
        let table = apps::overview(self.findings);
        if table.rows().len() > 1 || !self.problems.is_empty() {
            table
        } else {
            Table::new(&[])
        }
    }

    /// What only feeds or checks an application is a detail.
    fn rows(&self) -> Vec<LabelledRow> {
        let headline = &self.headline;
        let is_detailed = self.view == View::Details;
        let mut all = Vec::new();
        if is_detailed || self.applications().rows().is_empty() {
            all.extend(headline.flows.iter().chain(headline.apps.iter().flatten()));
        }
        if is_detailed {
            all.extend(&headline.commands);
        }
        // What the plan has deleted is no trouble of the feeder.
        let problems = self
            .problems
            .iter()
            .filter(|problem| problem.kind != Kind::Deleted);
        let mut clients = problems.flat_map(|problem| &problem.clients);
        if is_detailed || clients.any(|client| self.is_producer_group(client)) {
            all.extend(&headline.feeder);
        }
        all.extend(&headline.rows);
        all.into_iter().cloned().collect()
    }

    fn is_producer_group(&self, name: &str) -> bool {
        self.findings
            .groups
            .iter()
            .any(|group| group.name == name && group.engine != chaos_recording::apps::APP_ENGINE)
    }

    fn limit(&self, on_screen: usize) -> usize {
        if self.view == View::Details {
            usize::MAX
        } else {
            on_screen
        }
    }

    fn limited(&self, mut items: Vec<String>) -> Vec<String> {
        let more = items
            .split_off(self.limit(ITEMS_MAX).min(items.len()))
            .len();
        if more > 0 {
            items.push(format!("{more} more with --details"));
        }
        items
    }

    /// The Metadata load is the subject of a plan with requesters, and a detail otherwise.
    fn notes(&self) -> Vec<String> {
        let mut notes = notes(self.findings);
        if self.view == View::Details
            || self
                .problems
                .iter()
                .all(|problem| problem.kind != Kind::Lost)
        {
            notes.splice(0..0, audit_sentence(self.findings));
        }
        if self.view == View::Details || !self.findings.requesters.is_empty() {
            notes.extend(storm::text::sentences(self.findings));
        }
        self.limited(notes)
    }

    /// The worst incidents in order of time, and the remarks below them. Applications have their
    /// own table.
    fn listed(&self) -> (Vec<IncidentRow<'_>>, Vec<String>) {
        let rows = self.findings.incident_rows();
        let is_subject = |row: &IncidentRow<'_>| {
            !matches!(
                row.outage.kind,
                ClientKind::Application | ClientKind::Feeder
            ) && row.outage.longest_outage_ms > 0
        };
        let has_apps = !self.applications().rows().is_empty();
        let is_stated = match &rows[..] {
            [only] if only.outage.is_of_group() => !self.problems.is_empty(),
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

    fn ending(&self, omitted: Omitted) -> Block {
        let mut warnings = text::head::all_warnings(self.findings);
        let room = match self.view {
            View::Screen if omitted < FurtherWarnings => ITEMS_MAX,
            View::Screen => 1,
            View::Details | View::Markdown => usize::MAX,
        };
        let more = warnings.split_off(room.min(warnings.len())).len();
        if more > 0
            && let Some(last) = warnings.last_mut()
        {
            *last += &format!(" ({more} more with --details)");
        }
        let Place { folder, has_page } = self.location;
        let mut blocks = vec![
            Block::Rows(warnings.into_iter().map(LabelledRow::warning).collect()),
            if has_page {
                Block::Path("Report", folder.join(REPORT))
            } else {
                Block::Path("Files", folder.to_path_buf())
            },
        ];
        if self.view == View::Screen && (self.problems.is_empty() || omitted >= GroupsAndNotes) {
            let hint = "For all tables, run `chaos report --details` on that directory.";
            blocks.push(Block::paragraph(Emphasis::Faint, hint));
        }
        Block::Group(blocks)
    }
}

/// An incident's explanation, and all that changed.
fn explanation(row: &IncidentRow<'_>) -> Block {
    let label = format!("Incident {}", row.incident.number);
    let mut rows = vec![LabelledRow::new(label, row.outage.explanation.clone())];
    for change in &row.outage.changes {
        let text = format!("{}: {}", capitalize(&change.time()), change.description);
        rows.push(LabelledRow::new("Changed", text));
    }
    Block::Rows(rows)
}

fn untitled(title: &'static str, table: Table, notes: Vec<String>) -> Block {
    let titled = Titled {
        title,
        table: table.within(WIDTH),
        notes,
    };
    Block::UntitledTable(titled, None)
}

#[cfg(test)]
mod tests;
