//! Errors and warnings about a plan, and their collector.
//!
//! `raw` and `check` collect all problems instead of stopping at the first; `diagnostic` renders
//! them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;

use chaos_common::ordering::Order;

/// Whether a problem prevents a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// The plan cannot run.
    Error,
    /// The plan can run, but may not do what its author intends.
    Warning,
    /// It only informs.
    Note,
}

/// An error or warning at one location in a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub severity: Severity,
    /// The byte range in the plan's text.
    pub span: Range<usize>,
    /// The description of the problem.
    pub message: String,
    /// A few words under the caret; may be empty.
    pub label: String,
    /// Suggested fixes.
    pub hints: Vec<String>,
    /// Whether it reports a missing item. After a syntax error, the item may only have failed to
    /// parse.
    pub absent: bool,
    /// Set if `span` lies in the plan's copy of another file.
    pub origin: Option<Origin>,
}

/// A line of a `config-file`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    pub(crate) path: String,
    pub(crate) line: usize,
    pub(crate) text: String,
    /// Added to an error on this line.
    pub(crate) hint: Option<&'static str>,
}

impl Problem {
    pub fn error(span: Range<usize>, message: impl Into<String>) -> Self {
        let message = message.into();
        let label = String::new();
        Self {
            severity: Severity::Error,
            span,
            message,
            label,
            hints: Vec::new(),
            absent: false,
            origin: None,
        }
    }

    /// A likely mistake that does not prevent a run.
    pub fn warning(span: Range<usize>, message: impl Into<String>) -> Self {
        Self {
            severity: Severity::Warning,
            ..Self::error(span, message)
        }
    }

    pub fn note(span: Range<usize>, message: impl Into<String>) -> Self {
        Self {
            severity: Severity::Note,
            ..Self::error(span, message)
        }
    }

    pub fn label(self, label: impl Into<String>) -> Self {
        Self {
            label: label.into(),
            ..self
        }
    }

    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hints.push(hint.into());
        self
    }

    /// Adds a "did you mean" hint if `known` has a word similar to `word`. Otherwise lists the
    /// known words, up to a limit.
    pub fn did_you_mean<'k>(self, word: &str, known: impl IntoIterator<Item = &'k str>) -> Self {
        let known: Vec<&str> = known.into_iter().collect();
        match nearest(word, &known) {
            Some(near) => self.hint(format!("did you mean `{near}`?")),
            None if known.is_empty() => self.hint("the plan does not define any"),
            None if known.len() > KNOWN_SHOWN_MAX => self.hint(format!(
                "valid values include {}",
                list(&known[..KNOWN_SHOWN_MAX])
            )),
            None => self.hint(format!("expected one of {}", list(&known))),
        }
    }

    pub fn absent(self) -> Self {
        Self {
            absent: true,
            ..self
        }
    }
}

const KNOWN_SHOWN_MAX: usize = 24;
const CANDIDATES_MAX: usize = 1_000;

/// The most errors that a check reports, and the most warnings and notes.
pub const PROBLEMS_MAX: usize = 100;

pub fn list(words: &[&str]) -> String {
    words
        .iter()
        .map(|word| format!("`{word}`"))
        .collect::<Vec<_>>()
        .join(", ")
}

pub fn nearest<'k>(word: &str, known: &[&'k str]) -> Option<&'k str> {
    let folded = word.to_lowercase().replace('_', "-");
    let score = |candidate: &str| strsim::jaro_winkler(&folded, &candidate.to_lowercase());
    let edits = |candidate: &str| strsim::damerau_levenshtein(&folded, &candidate.to_lowercase());
    known
        .iter()
        .copied()
        // The length difference is a cheap lower bound on the edit distance.
        .filter(|candidate| {
            candidate.len().abs_diff(folded.chars().count()) <= 1 + candidate.len() / 4
        })
        .take(CANDIDATES_MAX)
        .filter(|candidate| edits(candidate) <= 1 + candidate.len() / 4 && score(candidate) > 0.6)
        .max_by(|a, b| edits(b).cmp(&edits(a)).then(score(a).total_cmp(&score(b))))
}

/// Collects problems. Shared by reference among the readers of all parts of a plan.
#[derive(Debug, Default)]
pub struct Collector {
    problems: RefCell<Vec<Problem>>,
    errors: Cell<usize>,
    warnings: Cell<usize>,
    /// Keyed by the start of the span.
    origins: RefCell<BTreeMap<usize, Origin>>,
}

impl Collector {
    /// Adds a problem unless it is a duplicate; steps inside `repeat` are checked more than once.
    pub fn push(&self, problem: Problem) {
        let mut problems = self.problems.borrow_mut();
        let count = if problem.severity == Severity::Error {
            &self.errors
        } else {
            &self.warnings
        };
        if count.get() < PROBLEMS_MAX && !problems.contains(&problem) {
            count.set(count.get() + 1);
            let mut problem = problem;
            if count.get() == PROBLEMS_MAX {
                problem = problem.hint(format!(
                    "only the first {PROBLEMS_MAX} problems of this kind are reported"
                ));
            }
            problems.push(problem);
        }
    }

    /// Whether it takes no more errors. Readers then skip the rest of the plan.
    pub fn is_full(&self) -> bool {
        self.errors.get() >= PROBLEMS_MAX
    }

    pub(crate) fn takes_warnings(&self) -> bool {
        self.warnings.get() < PROBLEMS_MAX
    }

    /// Problems at this span are reported at the line of another file.
    pub(crate) fn set_origin(&self, span: &Range<usize>, origin: Origin) {
        self.origins.borrow_mut().insert(span.start, origin);
    }

    /// All problems in source order.
    pub fn into_sorted(self) -> Vec<Problem> {
        let mut problems = self.problems.into_inner();
        let origins = self.origins.into_inner();
        for problem in &mut problems {
            problem.origin = origins.get(&problem.span.start).cloned();
            let hint = problem
                .origin
                .as_ref()
                .and_then(|origin| origin.hint)
                .filter(|_| problem.severity == Severity::Error);
            problem.hints.extend(hint.map(str::to_owned));
        }
        problems.order_by_key(|problem| (problem.span.start, problem.span.end));
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_word_is_near() {
        let known = ["kill", "stop", "start", "restart", "add-partitions"];
        for (word, near) in [
            ("kil", Some("kill")),
            ("strat", Some("start")),
            ("add_partitions", Some("add-partitions")),
            ("Kill", Some("kill")),
        ] {
            assert_eq!(nearest(word, &known), near, "{word}");
        }
        assert_eq!(nearest("frobnicate", &known), None);
    }

    #[test]
    fn the_same_problem_twice_counts_once() {
        let problems = Collector::default();
        problems.push(Problem::error(5..6, "later"));
        problems.push(Problem::error(1..2, "sooner"));
        problems.push(Problem::error(5..6, "later"));
        let messages: Vec<String> = problems
            .into_sorted()
            .into_iter()
            .map(|problem| problem.message)
            .collect();
        assert_eq!(messages, ["sooner", "later"]);
    }
}
