//! Writes a document as GitHub Flavored Markdown.

use super::{Block, Document, Emphasis, LabelledRow};
use crate::markdown::{self, escape};
use crate::problem::{advice_markdown, block_markdown};
use crate::text::table::Titled;
use chaos_common::digits::{capitalize, joined};

/// A piece that empty lines set apart.
enum Piece {
    Heading(String),
    Body(String),
}

impl Document {
    pub fn markdown(&self) -> String {
        let head = &self.head;
        let (name, sentence) = (escape(head.name.text()), escape(&head.sentence()));
        let mut written = vec![format!("## {name}: {sentence}")];
        written.extend(head.about.iter().map(|about| escape(about)));
        let mut is_first = true;
        for section in &self.sections {
            let mut pieces = blocks(&section.blocks);
            if pieces.is_empty() {
                continue;
            }
            // Without its title, it would read as a part of what stands above it.
            let is_list = matches!(section.blocks.first(), Some(Block::List(..)));
            if matches!(pieces[0], Piece::Body(_)) && (is_list || !is_first) {
                pieces.insert(0, Piece::Heading(section.title.to_owned()));
            }
            is_first = false;
            written.extend(pieces.into_iter().map(|piece| match piece {
                Piece::Heading(text) => format!("### {}", escape(&text)),
                Piece::Body(text) => text,
            }));
        }
        written.join("\n\n") + "\n"
    }
}

fn blocks(blocks: &[Block]) -> Vec<Piece> {
    blocks.iter().flat_map(block).collect()
}

fn block(block: &Block) -> Vec<Piece> {
    match block {
        Block::Headed(heading, inner) => headed(heading, blocks(inner)),
        Block::Group(inner) => blocks(inner),
        Block::Problem(block) => {
            let mut pieces = bodies(block_markdown(&block.problem));
            if !block.is_stated {
                pieces.insert(0, Piece::Heading(capitalize(&block.problem.effect)));
            }
            pieces
        }
        Block::Limit(limit) => {
            let sentence = escape(&capitalize(&limit.sentence()));
            let advice = limit.advice.iter();
            let advice = advice.flat_map(|advice| advice_markdown("", advice));
            bodies(
                [vec![format!("**Limit.** {sentence}")]]
                    .into_iter()
                    .chain(advice),
            )
        }
        Block::Paragraphs(emphasis, texts) => paragraphs(*emphasis, texts),
        Block::List(_, items) => bodies([Vec::from_iter(
            items.iter().map(|item| format!("- {}", escape(item))),
        )]),
        Block::Rows(rows) => bodies([Vec::from_iter(rows.iter().map(row))]),
        Block::Table(titled, _) => headed(titled.title, table(titled)),
        Block::UntitledTable(titled, _) => table(titled),
        Block::Command(command) => bodies([markdown::code(command)]),
        Block::Path(..) | Block::Figure(_) => Vec::new(),
    }
}

fn headed(heading: &str, mut pieces: Vec<Piece>) -> Vec<Piece> {
    if !pieces.is_empty() {
        pieces.insert(0, Piece::Heading(heading.to_owned()));
    }
    pieces
}

/// One for each list of lines that is not empty.
fn bodies(all: impl IntoIterator<Item = Vec<String>>) -> Vec<Piece> {
    let all = all.into_iter().filter(|lines| !lines.is_empty());
    all.map(|lines| Piece::Body(joined(lines, "\n"))).collect()
}

fn paragraphs(emphasis: Emphasis, texts: &[String]) -> Vec<Piece> {
    let quote = if emphasis == Emphasis::Warning {
        "> "
    } else {
        ""
    };
    let texts = texts.iter().filter(|text| !text.is_empty());
    texts
        .map(|text| Piece::Body(format!("{quote}{}", escape(text))))
        .collect()
}

fn row(row: &LabelledRow) -> String {
    let text = escape(&row.text.to_string());
    format!("- **{}:** {text}", escape(&row.label))
}

fn table(titled: &Titled) -> Vec<Piece> {
    let Some(table) = markdown::table(&titled.table) else {
        return Vec::new();
    };
    let mut pieces = vec![Piece::Body(table.trim_end().to_owned())];
    pieces.extend(paragraphs(Emphasis::Faint, &titled.notes));
    pieces
}
