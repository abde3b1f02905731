//! Renders [`Problems`] with file, line, column, an annotated source excerpt and hints.
//!
//! This is the only module that uses annotate-snippets.

use std::ops::Range;
use std::sync::Arc;

use annotate_snippets::{AnnotationKind, Group, Level, Renderer, Snippet};

use super::problem::{Origin, Problem, Severity};
use chaos_common::masking::MASK;
use chaos_model::secret;

/// A problem on a longer line is shown without an excerpt.
const LINE_BYTES_MAX: usize = 10_000;

/// A message can repeat a key or a value of any length. A longer one loses its middle.
const MESSAGE_BYTES_MAX: usize = 1_000;

/// The problems of one plan, in source order, with the source text.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}", self.render(false))]
pub struct Problems {
    path: Arc<str>,
    text: Arc<str>,
    list: Vec<Problem>,
}

impl Problems {
    pub fn new(path: &str, text: &str, mut list: Vec<Problem>) -> Self {
        let masked = secret::mask_in_place(text);
        for problem in &mut list {
            if let Some((source, shown)) = text
                .get(problem.span.clone())
                .zip(masked.get(problem.span.clone()))
                && source != shown
            {
                // Messages repeat a value in double quotes and a key in backticks.
                let value = format!("\"{}\"", source.trim_matches(['"', '\'']));
                problem.message = problem
                    .message
                    .replace(&value, MASK)
                    .replace(&format!("`{source}`"), MASK);
                problem.message = secret::mask_text(&problem.message);
            }
            // Only now, because masking needs the whole value.
            shorten(&mut problem.message);
        }
        Self {
            path: Arc::from(path),
            text: Arc::from(masked),
            list,
        }
    }

    /// The problems, in source order.
    pub fn iter(&self) -> impl Iterator<Item = &Problem> {
        self.list.iter()
    }

    /// Whether there are no problems.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// The number of problems with this severity.
    #[must_use]
    pub fn count(&self, severity: Severity) -> usize {
        self.list
            .iter()
            .filter(|problem| problem.severity == severity)
            .count()
    }

    /// The message of the first error.
    pub fn first_error(&self) -> String {
        self.list
            .iter()
            .find(|problem| problem.severity == Severity::Error)
            .map_or_else(String::new, |problem| problem.message.clone())
    }

    /// Renders all problems, separated by blank lines and without a trailing newline. Notes come
    /// first, on one line each.
    #[must_use]
    pub fn render(&self, colour: bool) -> String {
        let renderer = if colour {
            Renderer::styled()
        } else {
            Renderer::plain()
        };
        let notes = Some(
            self.notes()
                .iter()
                .map(|note| format!("note: {note}"))
                .collect::<Vec<_>>()
                .join("\n"),
        );
        let others = self
            .list
            .iter()
            .filter(|problem| problem.severity != Severity::Note)
            .map(|problem| renderer.render(&[self.group(problem)]));
        notes
            .filter(|notes| !notes.is_empty())
            .into_iter()
            .chain(others)
            .collect::<Vec<_>>()
            .join("\n\n")
    }

    /// Each error and warning on one line, without a source excerpt.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        self.list
            .iter()
            .filter(|problem| problem.severity != Severity::Note)
            .map(|problem| self.line(problem))
            .collect()
    }

    pub fn notes(&self) -> Vec<String> {
        self.list
            .iter()
            .filter(|problem| problem.severity == Severity::Note)
            .map(|problem| self.line(problem))
            .collect()
    }

    /// The problem on one line, with its position.
    pub fn line(&self, problem: &Problem) -> String {
        if let Some(Origin { path, line, .. }) = &problem.origin {
            return format!("{path}:{line}:1: {}", problem.message);
        }
        let (line, column) = position(&self.text, problem.span.start);
        format!("{}:{line}:{column}: {}", self.path, problem.message)
    }

    fn group<'s>(&'s self, problem: &'s Problem) -> Group<'s> {
        let level = match problem.severity {
            Severity::Error => Level::ERROR,
            Severity::Warning => Level::WARNING,
            Severity::Note => Level::NOTE,
        };
        let help = problem
            .hints
            .iter()
            .map(|hint| Level::HELP.message(hint.as_str()));
        let (snippet, span) = match &problem.origin {
            Some(Origin {
                path, line, text, ..
            }) => (
                Snippet::source(text.as_str())
                    .path(path.as_str())
                    .line_start(*line),
                first_line(text, &(0..text.len())),
            ),
            None => {
                let span = first_line(&self.text, &problem.span);
                let line = whole_line(&self.text, &span);
                if line.len() > LINE_BYTES_MAX {
                    return Group::with_title(level.primary_title(self.line(problem)))
                        .elements(help);
                }
                let (number, _) = position(&self.text, line.start);
                let snippet = Snippet::source(&self.text[line.clone()])
                    .path(&*self.path)
                    .line_start(number);
                (snippet, span.start - line.start..span.end - line.start)
            }
        };
        let snippet = snippet.annotation(
            AnnotationKind::Primary
                .span(span)
                .label(problem.label.as_str()),
        );
        let group = level
            .primary_title(problem.message.as_str())
            .element(snippet);
        group.elements(help)
    }
}

fn shorten(message: &mut String) {
    if message.len() > MESSAGE_BYTES_MAX {
        let boundary = |from: usize| {
            (from..)
                .find(|at| message.is_char_boundary(*at))
                .unwrap_or(from)
        };
        let middle =
            boundary(MESSAGE_BYTES_MAX / 5)..boundary(message.len() - MESSAGE_BYTES_MAX / 5);
        message.replace_range(middle, "...");
    }
}

/// The 1-based line and column (in characters) of a byte offset.
pub(crate) fn position(text: &str, offset: usize) -> (usize, usize) {
    let before = text.get(..offset).unwrap_or(text);
    let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
    (
        before.matches('\n').count() + 1,
        before[line_start..].chars().count() + 1,
    )
}

/// Truncates a span to its first line, because underlining a whole section obscures the problem.
fn first_line(text: &str, span: &Range<usize>) -> Range<usize> {
    let start = span.start.min(text.len());
    let end = span.end.clamp(start, text.len());
    let line = text
        .get(start..end)
        .and_then(|part| part.find('\n'))
        .map_or(end, |newline| start + newline);
    start..line
}

/// The line that contains a span, with its line feed. The end of the text belongs to the last line.
fn whole_line(text: &str, span: &Range<usize>) -> Range<usize> {
    let bytes = text.as_bytes();
    let is_end = |byte: &u8| *byte == b'\n';
    let start = bytes[..span.start.min(text.len().saturating_sub(1))]
        .iter()
        .rposition(is_end)
        .map_or(0, |newline| newline + 1);
    start
        ..bytes[span.end..]
            .iter()
            .position(is_end)
            .map_or(text.len(), |newline| span.end + newline + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_count_characters_from_one() {
        let text = "a = 1\nä = \"ü\" # x\n";
        assert_eq!(position(text, 0), (1, 1));
        assert_eq!(position(text, 6), (2, 1));
        assert_eq!(position(text, text.find('#').unwrap()), (2, 9));
        assert_eq!(position(text, 999), (3, 1));
    }

    #[test]
    fn a_message_with_a_long_key_keeps_only_its_ends() {
        let problem = Problem::error(0..1, format!("`{}` is unknown", "ä".repeat(100_000)));
        let message = Problems::new("p.toml", "a", vec![problem]).first_error();
        assert_eq!(
            message,
            format!("`{}...{}` is unknown", "ä".repeat(100), "ä".repeat(94))
        );
    }

    #[test]
    fn a_problem_shows_its_location_and_its_hint() {
        let text = "name = \"x\"\nseed = true\n";
        let problem = Problem::error(18..22, "`seed` is a whole number")
            .label("found a boolean")
            .hint("write `seed = 7`");
        let problems = Problems::new("p.toml", text, vec![problem]);
        insta::assert_snapshot!(problems.render(false), @r"
        error: `seed` is a whole number
         --> p.toml:2:8
          |
        2 | seed = true
          |        ^^^^ found a boolean
          |
          = help: write `seed = 7`
        ");
        assert_eq!(problems.lines(), ["p.toml:2:8: `seed` is a whole number"]);
        assert!(problems.render(true).contains('\u{1b}'));
    }
}
