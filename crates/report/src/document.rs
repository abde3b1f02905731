//! A result as typed blocks, and one writer for each format.

mod html;
mod markdown;
mod text;

use maud::Markup;

use crate::text::table::Titled;
use chaos_analysis::findings::Verdict;
use chaos_analysis::problems::Problem;

#[derive(Debug)]
pub struct Document {
    /// The kind of result, such as `Scorecard`.
    pub(crate) name: &'static str,
    pub(crate) verdict: Verdict,
    /// What follows the verdict.
    pub(crate) statement: Option<Statement>,
    /// What the verdict does not cover.
    pub(crate) qualifier: Option<String>,
    /// The versions and sizes of the runs.
    pub(crate) about: String,
    /// A page shows the first, and folds the others. An empty one is left out.
    pub(crate) sections: Vec<Section>,
}

#[derive(Debug)]
pub(crate) enum Statement {
    /// The effect of the worst problem, whose block then needs no heading.
    Worst(String),
    Answer(String),
}

#[derive(Debug)]
pub(crate) struct Section {
    pub(crate) id: &'static str,
    pub(crate) title: &'static str,
    pub(crate) blocks: Vec<Block>,
}

#[derive(Debug)]
pub(crate) enum Block {
    Heading(String),
    /// With the chart that a page has beside it.
    Problem(Box<Problem>, Markup),
    Paragraph(String),
    /// Text and Markdown have the title of its section above it.
    List(ListKind, Vec<String>),
    Table(Titled),
    /// A line for a shell.
    Command(String),
    /// A chart or links, which only a page has.
    Figure(Markup),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ListKind {
    Plain,
    Warnings,
    Legend,
}

impl Section {
    pub(crate) fn new(id: &'static str, title: &'static str, blocks: Vec<Block>) -> Self {
        Self { id, title, blocks }
    }

    pub(crate) fn list(
        id: &'static str,
        title: &'static str,
        kind: ListKind,
        items: Vec<String>,
    ) -> Self {
        Self::new(id, title, vec![Block::List(kind, items)])
    }
}

impl Document {
    /// The first line after the verdict, such as ``: `app` lost 118 of 1,842 records``.
    pub(crate) fn after_verdict(&self) -> String {
        let mut text = match &self.statement {
            Some(Statement::Worst(effect)) => {
                format!("{} {effect}", crate::problem::connective(self.verdict))
            }
            Some(Statement::Answer(answer)) => format!(": {answer}"),
            None => String::new(),
        };
        if let Some(qualifier) = &self.qualifier {
            text += &format!("; {qualifier}");
        }
        text
    }

    /// Whether the first line already has the effect of this problem.
    fn states(&self, problem: &Problem) -> bool {
        matches!(&self.statement, Some(Statement::Worst(effect)) if *effect == problem.effect)
    }

    /// Each block with its section.
    fn blocks(&self) -> impl Iterator<Item = (&Section, &Block)> {
        let sections = self.sections.iter();
        sections.flat_map(|section| section.blocks.iter().map(move |block| (section, block)))
    }
}

#[cfg(test)]
mod tests {
    use maud::html;

    use super::*;
    use crate::text::table::Table;
    use chaos_analysis::problems::Kind;

    #[test]
    fn every_format_has_every_block_and_keeps_text_as_text() {
        let mut table = Table::new(&["<name"]);
        table.row(["cell".to_owned()]);
        let problem = Problem::new(Kind::Lost, Vec::new(), "effect".to_owned());
        let blocks = vec![
            Block::Heading("heading".to_owned()),
            Block::Problem(Box::new(problem), html! {}),
            Block::Paragraph("<b>paragraph".to_owned()),
            Block::List(ListKind::Warnings, vec!["item".to_owned()]),
            Block::Table(Titled::new("caption", table)),
            Block::Command("command".to_owned()),
            Block::Figure(html! { "drawing" }),
        ];
        let document = Document {
            name: "Result",
            verdict: Verdict::Fail,
            statement: Some(Statement::Answer("the answer".to_owned())),
            qualifier: None,
            about: "versions".to_owned(),
            sections: vec![Section::new("overview", "Overview", blocks)],
        };
        let [text, markdown, page] = [document.text(false), document.markdown(), document.html()];
        let body = page.split_once("<body>").unwrap().1;
        for written in [&text, &markdown, body] {
            for word in [
                "FAIL",
                "the answer",
                "versions",
                "heading",
                "Effect",
                "paragraph",
                "item",
                "caption",
                "cell",
                "command",
            ] {
                assert!(written.contains(word), "{word} is not in {written}");
            }
            assert_eq!(written.contains("drawing"), written == body);
        }
        assert!(markdown.contains(r"\<b\>paragraph") && body.contains("&lt;b&gt;paragraph"));
    }
}
