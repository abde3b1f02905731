//! A result as typed blocks, and one writer for each format. Each kind of result only chooses and
//! orders its blocks.

mod html;
mod markdown;
mod rows;
#[cfg(test)]
mod tests;
mod text;

use std::path::PathBuf;

use maud::Markup;

pub(crate) use self::rows::{LabelledRow, Phrase};
use crate::problem::Detail;
use crate::text::table::Titled;
use chaos_analysis::findings::Verdict;
use chaos_analysis::load_test::model::Limit;
use chaos_analysis::problems::Problem;

#[derive(Debug)]
pub struct Document {
    pub(crate) head: Head,
    /// An empty one is left out.
    pub(crate) sections: Vec<Section>,
    /// Where a terminal wraps the first line, and the prose that has no heading.
    pub(crate) width: usize,
}

#[derive(Clone, Debug)]
pub(crate) struct Head {
    pub(crate) name: Name,
    pub(crate) verdict: Option<Verdict>,
    /// What follows the verdict.
    pub(crate) statement: Option<Statement>,
    /// What the verdict does not cover.
    pub(crate) qualifier: Option<String>,
    /// Such as the versions and sizes of the runs.
    pub(crate) about: Vec<String>,
}

#[derive(Clone, Debug)]
pub(crate) enum Name {
    Plan(String),
    /// Such as `Scorecard`. A terminal leaves it out, since the command has said it.
    Kind(&'static str),
}

#[derive(Clone, Debug)]
pub(crate) enum Statement {
    /// The worst thing that happened.
    Worst(String),
    Answer(String),
    /// What a run without problems has passed, such as `3 of 3 expectations`.
    Passed(String),
}

#[derive(Clone, Debug)]
pub(crate) struct Section {
    pub(crate) id: &'static str,
    pub(crate) title: &'static str,
    pub(crate) blocks: Vec<Block>,
}

/// An empty one is left out.
#[derive(Clone, Debug)]
pub(crate) enum Block {
    /// Blocks under a heading.
    Headed(String, Vec<Self>),
    /// Blocks that a terminal shows without empty lines between them.
    Group(Vec<Self>),
    Problem(Box<ProblemBlock>),
    /// What limited a load test, and the advice on it.
    Limit(Box<Limit>),
    Paragraphs(Emphasis, Vec<String>),
    /// If it begins a section, every format has the section's title above it.
    List(Emphasis, Vec<String>),
    Rows(Vec<LabelledRow>),
    /// With its ID on a page.
    Table(Titled, Option<&'static str>),
    /// A table that needs no title where it stands. Only a page shows one.
    UntitledTable(Titled, Option<&'static str>),
    /// A line for a shell.
    Command(String),
    /// A labelled file or directory, which only a terminal has.
    Path(&'static str, PathBuf),
    /// A chart or links, which only a page has.
    Figure(Markup),
}

#[derive(Clone, Debug)]
pub(crate) struct ProblemBlock {
    pub(crate) problem: Problem,
    /// Whether the first line has its effect, which is then not repeated.
    pub(crate) is_stated: bool,
    /// How much of it a terminal shows.
    pub(crate) detail: Detail,
    /// What a page has beside it.
    pub(crate) chart: Markup,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Emphasis {
    Plain,
    Faint,
    Warning,
    Alarming,
}

impl Head {
    pub(crate) fn new(name: Name) -> Self {
        Self {
            name,
            verdict: None,
            statement: None,
            qualifier: None,
            about: Vec::new(),
        }
    }

    /// The first line without the name, such as ``FAIL: `app` lost 118 of 1,842 records``.
    pub(crate) fn sentence(&self) -> String {
        let mut text = match (self.verdict.map(Verdict::word), &self.statement) {
            (verdict, None) => verdict.unwrap_or_default().to_owned(),
            (None, Some(statement)) => statement.text().to_owned(),
            (Some(verdict), Some(Statement::Passed(what))) => format!("{verdict} ({what})"),
            (Some(verdict), Some(statement)) if self.is_pass_with_problem() => {
                format!("{verdict}, but {}", statement.text())
            }
            (Some(verdict), Some(statement)) => format!("{verdict}: {}", statement.text()),
        };
        if let Some(qualifier) = &self.qualifier {
            text += &format!("; {qualifier}");
        }
        text
    }

    fn is_pass_with_problem(&self) -> bool {
        self.verdict == Some(Verdict::Pass) && matches!(self.statement, Some(Statement::Worst(_)))
    }
}

impl Name {
    fn text(&self) -> &str {
        match self {
            Self::Plan(name) => name,
            Self::Kind(kind) => kind,
        }
    }
}

impl Statement {
    fn text(&self) -> &str {
        match self {
            Self::Worst(text) | Self::Answer(text) | Self::Passed(text) => text,
        }
    }
}

impl Section {
    pub(crate) fn new(id: &'static str, title: &'static str, blocks: Vec<Block>) -> Self {
        Self { id, title, blocks }
    }

    pub(crate) fn list(id: &'static str, title: &'static str, items: Vec<String>) -> Self {
        Self::new(id, title, vec![Block::List(Emphasis::Plain, items)])
    }

    pub(crate) fn figure(id: &'static str, title: &'static str, figure: Markup) -> Self {
        Self::new(id, title, vec![Block::Figure(figure)])
    }

    pub(crate) fn warnings(warnings: Vec<String>) -> Self {
        let list = Block::List(Emphasis::Warning, warnings);
        Self::new("warnings", "Warnings", vec![list])
    }
}

impl Block {
    pub(crate) fn paragraph(emphasis: Emphasis, text: impl Into<String>) -> Self {
        Self::Paragraphs(emphasis, vec![text.into()])
    }

    pub(crate) fn headed_list(heading: &str, items: Vec<String>) -> Self {
        Self::Headed(heading.to_owned(), vec![Self::List(Emphasis::Plain, items)])
    }
}

impl ProblemBlock {
    pub(crate) fn new(problem: Problem) -> Self {
        Self {
            problem,
            is_stated: false,
            detail: Detail::BRIEF,
            chart: Markup::default(),
        }
    }
}

impl From<ProblemBlock> for Block {
    fn from(block: ProblemBlock) -> Self {
        Self::Problem(Box::new(block))
    }
}

impl From<Limit> for Block {
    fn from(limit: Limit) -> Self {
        Self::Limit(Box::new(limit))
    }
}
