//! Writes a document for a terminal.

use console::measure_text_width;

use super::{Block, Document, Emphasis, LabelledRow, Name, ProblemBlock, Section};
use crate::problem::{block_lines, command_lines, indented, sentences};
use crate::text::format::{wrapped, wrapped_behind, wrapped_hanging, wrapped_strictly};
use crate::text::style::Style;
use crate::text::table::{Titled, WIDTH};
use chaos_analysis::load_test::model::Limit;
use chaos_common::digits::capitalize;

const LABEL_WIDTH: usize = 12;
const INDENT: usize = 2;

#[derive(Clone, Copy)]
struct Writer {
    style: Style,
    width: usize,
    /// It grows with each heading above a block.
    indent: usize,
}

impl Document {
    pub fn text(&self, colour: bool) -> String {
        let writer = Writer {
            style: Style { colour },
            width: self.width,
            indent: 0,
        };
        let mut lines = self.first_lines(writer.style);
        let mut is_first = true;
        for section in &self.sections {
            for (block, written) in writer.section(section) {
                let continues = is_first && continues_first_line(block);
                // A problem can have nothing but the effect that the first line states.
                if !written.is_empty() || matches!(block, Block::Problem(_)) {
                    is_first = false;
                }
                if !written.is_empty() && !continues {
                    lines.push(String::new());
                }
                lines.extend(written);
            }
        }
        for about in &self.head.about {
            lines.push(String::new());
            lines.extend(wrapped_strictly(about, self.width));
        }
        lines.join("\n") + "\n"
    }

    /// The number of lines in a terminal.
    pub(crate) fn height(&self) -> usize {
        self.text(false).lines().count()
    }

    fn first_lines(&self, style: Style) -> Vec<String> {
        let head = &self.head;
        let (name, gap) = match &head.name {
            Name::Plan(name) => (name.as_str(), "  "),
            Name::Kind(_) => ("", ""),
        };
        let mut sentence = Vec::new();
        let taken = measure_text_width(name) + gap.len();
        for line in wrapped_behind(taken, &head.sentence(), self.width) {
            sentence.extend(wrapped_strictly(&line, WIDTH));
        }
        let mut sentence = sentence.into_iter();
        let first = sentence.next().unwrap_or_default();
        let Some(verdict) = head.verdict else {
            let first = format!("{name}{gap}{first}").trim_end().to_owned();
            let lines = [first].into_iter().chain(sentence);
            return lines.map(|line| style.heading(&line)).collect();
        };
        let mut first = first.replacen(verdict.word(), &style.verdict(verdict), 1);
        if !name.is_empty() {
            first = format!("{}{gap}{first}", style.heading(name));
        }
        [first].into_iter().chain(sentence).collect()
    }
}

fn continues_first_line(block: &Block) -> bool {
    match block {
        Block::Problem(problem) => problem.is_stated,
        Block::Group(blocks) => blocks.first().is_some_and(continues_first_line),
        Block::Rows(_) | Block::Paragraphs(Emphasis::Plain, _) => true,
        _ => false,
    }
}

impl Writer {
    fn section(self, section: &Section) -> Vec<(&Block, Vec<String>)> {
        match section.blocks.first() {
            Some(list @ Block::List(..)) => {
                let body = self.deeper().blocks(&section.blocks);
                vec![(list, self.headed(section.title, body))]
            }
            _ => Vec::from_iter(
                section
                    .blocks
                    .iter()
                    .map(|block| (block, self.block(block))),
            ),
        }
    }

    fn blocks(self, blocks: &[Block]) -> Vec<String> {
        blocks.iter().flat_map(|block| self.block(block)).collect()
    }

    fn block(self, block: &Block) -> Vec<String> {
        match block {
            Block::Headed(heading, blocks) => self.headed(heading, self.deeper().blocks(blocks)),
            Block::Group(blocks) => self.blocks(blocks),
            Block::Problem(problem) => self.problem(problem),
            Block::Limit(limit) => self.limit(limit),
            Block::Paragraphs(emphasis, texts) | Block::List(emphasis, texts) => {
                self.paragraphs(*emphasis, texts)
            }
            Block::Rows(rows) => rows.iter().flat_map(|row| self.row(row)).collect(),
            Block::Table(titled, _) => self.headed(titled.title, self.deeper().table(titled)),
            Block::UntitledTable(titled, _) => self.table(titled),
            Block::Command(command) => vec![format!("{:1$}{command}", "", self.indent)],
            Block::Path(label, path) => vec![format!("{label:LABEL_WIDTH$}{}", path.display())],
            Block::Figure(_) => Vec::new(),
        }
    }

    /// What stands under a heading has the width of a table.
    fn deeper(self) -> Self {
        Self {
            width: WIDTH,
            indent: self.indent + INDENT,
            ..self
        }
    }

    fn headed(self, heading: &str, body: Vec<String>) -> Vec<String> {
        if body.is_empty() {
            return body;
        }
        let heading = self.wrapped(heading).into_iter();
        let heading = heading.map(|line| self.style.heading(&line));
        heading.chain(body).collect()
    }

    /// Under a heading, further lines are indented more than the first.
    fn wrapped(self, text: &str) -> Vec<String> {
        if self.indent == 0 {
            let lines = wrapped(text, self.width).into_iter();
            return lines
                .flat_map(|line| wrapped_strictly(&line, WIDTH))
                .collect();
        }
        wrapped_hanging([self.indent, self.indent + INDENT], text, self.width)
    }

    fn paragraphs(self, emphasis: Emphasis, texts: &[String]) -> Vec<String> {
        let lines = texts.iter().flat_map(|text| self.wrapped(text));
        lines.map(|line| self.paint(emphasis, line)).collect()
    }

    fn table(self, titled: &Titled) -> Vec<String> {
        let mut lines = titled.table.indented_lines(self.indent, self.style);
        if !lines.is_empty() {
            lines.extend(self.paragraphs(Emphasis::Faint, &titled.notes));
        }
        lines
    }

    fn problem(self, block: &ProblemBlock) -> Vec<String> {
        let mut lines = Vec::new();
        if !block.is_stated {
            lines = self.wrapped(&capitalize(&block.problem.effect));
        }
        // Otherwise it has a heading already.
        if self.indent == 0 {
            lines = lines.iter().map(|line| self.style.heading(line)).collect();
        }
        lines.extend(block_lines(&block.problem, block.detail));
        lines
    }

    fn limit(self, limit: &Limit) -> Vec<String> {
        let mut lines = self.row(&LabelledRow::new("Limit", limit.sentence()));
        if let Some(advice) = &limit.advice {
            lines.extend(self.row(&LabelledRow::new("Advice", sentences(advice))));
            lines.extend(command_lines("Try", advice, LABEL_WIDTH));
        }
        lines
    }

    fn row(self, row: &LabelledRow) -> Vec<String> {
        indented(&row.label, &row.text.to_string(), LABEL_WIDTH)
            .map(|line| self.paint(row.emphasis, line))
            .collect()
    }

    fn paint(self, emphasis: Emphasis, line: String) -> String {
        match emphasis {
            Emphasis::Plain => line,
            Emphasis::Faint => self.style.faint(&line),
            Emphasis::Warning => self.style.warning(&line),
            Emphasis::Alarming => self.style.bad(&line),
        }
    }
}
