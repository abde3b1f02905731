//! The state of every group member at the step being checked.

use std::collections::{BTreeMap, BTreeSet};

use super::PlanState;
use chaos_common::ordering::CollectTree;
use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::{At, Fields};
use chaos_model::Coordinator;
use chaos_recording::steps::NodeEffect;

#[derive(Debug, Default)]
pub struct MemberStates {
    pub(crate) groups: BTreeMap<String, Vec<NodeEffect>>,
    /// Groups in which a member is killed.
    pub killed: BTreeSet<String>,
    /// Groups of consumers or producers with transactions, and their initial sizes.
    transactional: BTreeMap<String, usize>,
    pub(crate) apps: BTreeSet<String>,
    /// Applications with `listen`, whose port serves one instance.
    pub(crate) listening: BTreeSet<String>,
}

impl MemberStates {
    /// Steps are checked before the groups, whose topics they may create.
    pub fn of(groups: &[Fields<'_>], producers: &[Fields<'_>], apps: &[Fields<'_>]) -> Self {
        let sized = |fields: &Fields<'_>| {
            Some((
                fields.text("name")?.value.to_owned(),
                fields.integer("count").unwrap_or(1) as usize,
            ))
        };
        let is_transactional = |fields: &&Fields<'_>| {
            fields
                .choice("commit")
                .map_or(fields.has("transaction"), |mode| mode == "transaction")
        };
        let transactional = groups
            .iter()
            .filter(is_transactional)
            .chain(producers.iter().filter(|fields| fields.has("transaction")));
        Self {
            groups: groups
                .iter()
                .chain(apps)
                .filter_map(sized)
                .map(|(name, count)| (name, vec![NodeEffect::Running; count]))
                .collect_tree(),
            killed: BTreeSet::new(),
            // Any application can have transactions.
            transactional: transactional.chain(apps).filter_map(sized).collect_tree(),
            apps: apps
                .iter()
                .filter_map(sized)
                .map(|(name, _)| name)
                .collect_tree(),
            listening: apps
                .iter()
                .filter(|fields| fields.has("listen"))
                .filter_map(sized)
                .map(|(name, _)| name)
                .collect_tree(),
        }
    }
}

impl PlanState<'_> {
    /// The states of a group's members, or a problem.
    pub(crate) fn group(&self, name: &At<&str>) -> Option<Vec<NodeEffect>> {
        let groups = &self.members.groups;
        if !groups.contains_key(name.value) {
            let problem = Problem::error(
                name.span.clone(),
                format!("unknown consumer group `{}`", name.value),
            );
            let known = groups.keys().map(String::as_str);
            self.report(if groups.is_empty() {
                problem.hint("add `[[consumer-groups]]` or `[[apps]]`")
            } else {
                problem.did_you_mean(name.value, known)
            });
        }
        groups.get(name.value).cloned()
    }

    /// Whether the client behind a role exists; reports a problem if not.
    pub(crate) fn has_coordinator(&self, role: &Coordinator, text: &At<&str>) -> bool {
        let (group, index) = match role {
            Coordinator::Group(value) => {
                return self
                    .group(&At {
                        value: value.as_str(),
                        span: text.span.clone(),
                    })
                    .is_some();
            }
            Coordinator::Transaction(group, index) => (group, *index as usize),
        };
        let count = self
            .members
            .transactional
            .get(group)
            .map(|count| self.members.groups.get(group).map_or(*count, Vec::len));
        if count <= Some(index) {
            let message = format!("`{group}/{index}` is not a transactional client");
            self.error(
                text.span.clone(),
                message,
                "name a group that has `transaction`; its clients are numbered from 0",
            );
        }
        count > Some(index)
    }
}
