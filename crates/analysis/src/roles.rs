//! Names nodes by their role in text for people: `broker 3`, `controller 4`. A node that has both
//! roles is a broker.

use std::collections::BTreeSet;

use chaos_common::digits::joined;

#[derive(Clone, Debug, Default)]
pub struct Roles {
    /// The nodes that are not brokers.
    pub controllers: BTreeSet<i32>,
    pub(crate) uses_zookeeper: bool,
}

impl Roles {
    /// What a node that is not a broker is called.
    pub fn controller_noun(&self) -> &'static str {
        if self.uses_zookeeper {
            "ZooKeeper server"
        } else {
            "controller"
        }
    }

    fn noun(&self, node: i32) -> &'static str {
        if self.controllers.contains(&node) {
            self.controller_noun()
        } else {
            "broker"
        }
    }

    /// `broker 3`.
    pub fn name(&self, node: i32) -> String {
        format!("{} {node}", self.noun(node))
    }

    /// `broker 3`, `brokers 1, 2`, or `broker 2, controller 4` if their roles differ.
    pub(crate) fn names(&self, nodes: &[i32]) -> String {
        if let [first, _, ..] = nodes
            && nodes
                .iter()
                .all(|node| self.noun(*node) == self.noun(*first))
        {
            return format!("{}s {}", self.noun(*first), joined(nodes, ", "));
        }
        joined(nodes.iter().map(|node| self.name(*node)), ", ")
    }

    /// [`step_phrase`], with the node that the step's target resolved to if there is only one.
    pub(crate) fn step_phrase(&self, action: &str, target: &str, nodes: &[i32]) -> String {
        match nodes {
            [node] if action != "link" => step_phrase(action, &self.name(*node)),
            _ => step_phrase(action, target),
        }
    }

    /// A step with the nodes that its target resolved to: `kill broker 2`, `kill controller (broker
    /// 3)`, `link broker 2 -> controller 4 black-hole`.
    pub fn step_label(&self, action: &str, target: &str, nodes: &[i32]) -> String {
        if nodes.is_empty() {
            return format!("{action} {target}").trim_end().to_owned();
        }
        let after_ids = |separator: &str| {
            let rest = target.strip_prefix(&joined(nodes, separator))?;
            (!rest.starts_with(|next: char| next.is_ascii_digit())).then_some(rest)
        };
        if let Some(rest) = after_ids(", ") {
            return format!("{action} {}{rest}", self.names(nodes));
        }
        if let Some(rest) = after_ids(" -> ") {
            let ends = joined(nodes.iter().map(|node| self.name(*node)), " -> ");
            return format!("{action} {ends}{rest}");
        }
        format!("{action} {target} ({})", self.names(nodes))
    }
}

/// A step as part of a sentence: `the kill of broker 3`, `the link fault (2 -> 1 delay 30ms)`.
pub(super) fn step_phrase(action: &str, subject: &str) -> String {
    let noun = match action {
        "protocol" => return format!("the injected fault ({subject})"),
        "link" => return format!("the link fault ({subject})"),
        "acl" => return format!("the ACL change ({subject})"),
        "quota" => return format!("the client quota ({subject})"),
        "kill" | "stop" | "start" | "pause" | "restart" | "upgrade" => &format!("{action} of"),
        "add-partitions" => "expansion of the topic",
        "config" => "configuration change of",
        "create-topic" => "creation of the topic",
        "delete-records" => "deletion of records from",
        "delete-topic" => "deletion of the topic",
        "elect-leaders" => "leader election in",
        "limit" => "resource limit on",
        "reassign" => "reassignment of",
        "recreate-topic" => "re-creation of the topic",
        "scale" => "scaling of",
        "unpause" => "end of the pause of",
        _ => return format!("the step `{}`", format!("{action} {subject}").trim_end()),
    };
    format!("the {noun} {subject}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_names_its_nodes_by_their_role() {
        let roles = Roles {
            controllers: BTreeSet::from([4]),
            uses_zookeeper: false,
        };
        let rows: [(&str, &[i32], &str); 9] = [
            ("2", &[2], "broker 2"),
            ("4", &[4], "controller 4"),
            ("2 (grace 30s)", &[2], "broker 2 (grace 30s)"),
            ("leader-of(t/0)", &[3], "leader-of(t/0) (broker 3)"),
            ("12", &[1], "12 (broker 1)"),
            ("1, 2, 3", &[1, 2, 3], "brokers 1, 2, 3"),
            ("all", &[1, 4], "all (broker 1, controller 4)"),
            ("2 -> 4 cut", &[2, 4], "broker 2 -> controller 4 cut"),
            ("orders 3 -> 6", &[], "orders 3 -> 6"),
        ];
        for (target, nodes, expected) in rows {
            assert_eq!(
                roles.step_label("x", target, nodes),
                format!("x {expected}")
            );
        }
    }
}
