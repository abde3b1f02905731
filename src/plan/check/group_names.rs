//! Checks that group names are unique across all kinds of group.

use std::collections::BTreeSet;

use crate::grammar::problem::Problem;
use crate::grammar::raw::Fields;

use crate::grammar::words;
use crate::step::scene::Scene;

#[derive(Clone, Debug)]
pub(super) struct GroupNames {
    known: Vec<String>,
    distinct: BTreeSet<String>,
    is_complete: bool,
}

impl GroupNames {
    pub(super) fn new() -> Self {
        Self { known: Vec::new(), distinct: BTreeSet::new(), is_complete: true }
    }

    /// Reads a group's name and reports a duplicate. Returns an empty string if the name is missing or invalid.
    pub(super) fn read(&mut self, fields: &Fields<'_>, scene: &Scene<'_>) -> String {
        let name = fields.text("name").and_then(|name| words::name(&name, "name", scene.problems));
        let Some(name) = name else {
            self.is_complete = false;
            return String::new();
        };
        if !self.distinct.insert(name.to_owned()) {
            let problem = Problem::error(fields.span_of("name"), format!("group `{name}` already exists"));
            scene.report(problem.label("duplicate name").hint("give each group a unique name, because client IDs are derived from it"));
        }
        self.known.push(name.to_owned());
        name.to_owned()
    }

    /// All names, or `None` if one is invalid, which suppresses "unknown group" errors.
    pub(super) fn all(&self) -> Option<&[String]> {
        self.is_complete.then_some(&self.known)
    }
}
