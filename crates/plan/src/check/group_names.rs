//! Checks that group names are unique across all kinds of group.

use std::collections::BTreeSet;

use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::Fields;

use chaos_config::grammar::words;
use chaos_steps::plan_state::PlanState;

#[derive(Clone, Debug, Default)]
pub(super) struct GroupNames {
    known: Vec<String>,
    distinct: BTreeSet<String>,
    has_invalid: bool,
}

impl GroupNames {
    /// Reads a group's name and reports a duplicate. Returns an empty string if the name is missing
    /// or invalid.
    pub(super) fn read(&mut self, fields: &Fields<'_>, plan_state: &PlanState<'_>) -> String {
        let name = fields
            .text("name")
            .and_then(|name| words::name(&name, "name", plan_state.problems));
        let Some(name) = name else {
            self.has_invalid = true;
            return String::new();
        };
        if !self.distinct.insert(name.to_owned()) {
            let problem = Problem::error(
                fields.span_of("name"),
                format!("group `{name}` already exists"),
            );
            plan_state.report(
                problem
                    .label("duplicate name")
                    .hint("give each group a unique name, because client IDs are derived from it"),
            );
        }
        self.known.push(name.to_owned());
        name.to_owned()
    }

    /// All names, or `None` if one is invalid, which suppresses "unknown group" errors.
    pub(super) fn all(&self) -> Option<&[String]> {
        (!self.has_invalid).then_some(&self.known)
    }
}
