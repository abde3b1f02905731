//! Parses a plan's TOML, recovering from syntax errors where that is safe.
//!
//! An error inside one value (missing quotes, an unterminated string, a duplicate key) leaves the
//! rest of the tree intact, so the rest is checked too. After a structural error (an unclosed
//! bracket) the tree is unreliable, so nothing further is reported.

use std::ops::Range;

use toml::Spanned;
use toml::de::{DeTable, Error};

use chaos_common::ordering::Order;
use chaos_config::grammar::problem::{PROBLEMS_MAX, Problem};
use chaos_model::secret;

/// Prefixes of the parser's messages for errors that affect only one value.
const LOCAL: [&str; 3] = [
    "duplicate key",
    "string values must be quoted",
    "invalid basic string",
];

const OTHER_FORMAT_BYTES_MAX: usize = 16 << 10;
const TRANSLATION_BYTES_MAX: usize = 2_000;

#[derive(Debug)]
pub(super) struct Syntax<'p> {
    /// The tree, as far as it could be read.
    pub(super) tree: Spanned<DeTable<'p>>,
    pub(super) problems: Vec<Problem>,
    /// Whether the tree is reliable enough to check.
    pub(super) is_reliable: bool,
}

pub(super) fn parse(text: &str) -> Syntax<'_> {
    let (tree, mut errors) = DeTable::parse_recoverable(text);
    if !errors.is_empty()
        && let Some(problem) = other_format(text)
    {
        return Syntax {
            tree,
            problems: vec![problem],
            is_reliable: false,
        };
    }
    errors.order_by_key(|error| error_span(error, text).start);
    let broken = errors
        .iter()
        .zip(1..)
        .position(|(error, count)| !is_local(error) || count == PROBLEMS_MAX);
    errors.truncate(broken.map_or(errors.len(), |first| first + 1));
    let problems = errors.iter().map(|error| problem(error, text)).collect();
    Syntax {
        tree,
        problems,
        is_reliable: broken.is_none(),
    }
}

/// The one problem of a file that is YAML or JSON, with its first entries as TOML.
fn other_format(text: &str) -> Option<Problem> {
    // The YAML parser takes quadratic time for deep nesting.
    if text.len() > OTHER_FORMAT_BYTES_MAX {
        return None;
    }
    let entries: yaml_serde::Mapping = yaml_serde::from_str(text).ok()?;
    let is_content = |line: &&str| !line.is_empty() && !line.starts_with(['#', '-']);
    let first_line = text.lines().map(str::trim).find(is_content)?;
    let format = if first_line.starts_with('{') {
        "JSON"
    } else {
        "YAML"
    };
    let mut lines = String::new();
    for (key, value) in &entries {
        // YAML also takes a TOML line with a colon in its value for an entry.
        let key = key.as_str().filter(|key| !key.contains('='))?;
        // TOML has no null.
        if let Ok(value) = toml::Value::try_from(value) {
            lines += &format!("{} = {value}\n", toml_edit::Key::new(key));
        }
    }
    // The file of another tool has none of a plan's keys, and its translation would not help.
    let is_plan = ["name", "producers"]
        .iter()
        .any(|key| entries.contains_key(key));
    let start = text.find(first_line)?;
    let message = format!("plans are TOML, but this file is {format}");
    let problem = Problem::error(start..start + first_line.len(), message);
    let hint = if is_plan && lines.len() <= TRANSLATION_BYTES_MAX {
        format!("in TOML, it is:\n{}", secret::mask_plan(&lines).trim_end())
    } else {
        "a plan begins with a line such as `name = \"my-test\"`".to_owned()
    };
    Some(
        problem
            .hint(hint)
            .hint("`chaos plan new` writes a plan to start from"),
    )
}

/// Why a text that is not TOML cannot be edited.
pub(super) fn why_not_editable(text: &str, error: &toml_edit::TomlError) -> String {
    let reason =
        other_format(text).map_or_else(|| error.message().to_owned(), |problem| problem.message);
    format!("cannot edit the plan: {reason}")
}

fn is_local(error: &Error) -> bool {
    LOCAL
        .iter()
        .any(|message| error.message().starts_with(message))
}

fn problem(error: &Error, text: &str) -> Problem {
    let problem = Problem::error(
        error_span(error, text),
        format!("invalid TOML: {}", error.message()),
    );
    if error.message().starts_with("duplicate key") {
        problem.hint(
            "a key can appear only once in a table; repeated sections use double brackets, as in \
             `[[topic]]`",
        )
    } else if is_local(error) {
        problem.hint("put the value in double quotes")
    } else {
        problem.hint("fix this error first; the rest of the plan has not been checked")
    }
}

/// The span of an error. An empty span is widened to the next character of the line, if there is
/// one.
fn error_span(error: &Error, text: &str) -> Range<usize> {
    let span = error.span().unwrap_or(0..0);
    let start = span.start.min(text.len());
    if span.end > start {
        return start..span.end;
    }
    match text.get(start..).and_then(|rest| rest.chars().next()) {
        Some(next) if next != '\n' => start..start + next.len_utf8(),
        _ => start..start,
    }
}

/// Whether a problem is probably caused by a syntax error: it reports a missing key, or is on the
/// same line as one.
pub(super) fn is_consequence(problem: &Problem, syntax_errors: &[Problem], text: &str) -> bool {
    let (before, after) = text
        .split_at_checked(problem.span.start)
        .unwrap_or((text, ""));
    let line = before.rfind('\n').map_or(0, |newline| newline + 1)
        ..=before.len() + after.find('\n').unwrap_or(after.len());
    problem.absent
        || syntax_errors
            .iter()
            .any(|error| line.contains(&error.span.start))
}
