//! `link` between nodes: packets from one node to others are dropped.

use crate::prelude::*;

/// The links between nodes that are known to be cut, each with the line of the step that cut it.
#[derive(Debug)]
pub(crate) struct NodeLinkState {
    nodes: Vec<BrokerId>,
    cut: BTreeMap<(BrokerId, BrokerId), usize>,
    /// Whether `cut` is complete.
    certain: bool,
    /// An earlier step has slowed a link, so the plan cuts none.
    pub(super) has_been_slow: bool,
}

impl NodeLinkState {
    pub(crate) fn new(layout: Option<Layout>) -> Self {
        Self {
            nodes: layout.map(Layout::nodes).unwrap_or_default(),
            cut: BTreeMap::new(),
            certain: true,
            has_been_slow: false,
        }
    }

    /// Marks the state as unknown, because an invalid step may have changed anything.
    pub(crate) fn forget_all(&mut self) {
        self.cut.clear();
        self.certain = false;
    }

    /// Applies a step, and returns the reason if it is certain to have no effect. `duration` means
    /// that the fault is temporary.
    fn apply(
        &mut self,
        act: LinkAct,
        from: &Target,
        to: &Target,
        duration: bool,
        line: usize,
    ) -> Option<String> {
        let Some(pairs) = self.pairs(from, to) else {
            self.certain &= duration;
            return None;
        };
        let cut: Vec<usize> = pairs
            .iter()
            .filter_map(|pair| self.cut.get(pair).copied())
            .collect();
        let no_effect = match act {
            LinkAct::Cut if cut.len() == pairs.len() => cut
                .iter()
                .max()
                .map(|line| format!("this link was already cut by the step on line {line}")),
            LinkAct::Restore if cut.is_empty() && self.certain => {
                Some("this link is not cut at this step".to_owned())
            }
            _ => None,
        };
        match act {
            LinkAct::Cut if !duration => {
                self.cut.extend(pairs.into_iter().map(|pair| (pair, line)));
            }
            _ => self.cut.retain(|pair, _| !pairs.contains(pair)),
        }
        no_effect
    }

    /// The selected links; `None` if they depend on a role.
    fn pairs(&self, from: &Target, to: &Target) -> Option<Vec<(BrokerId, BrokerId)>> {
        match (from, to) {
            (Target::Node(from), Target::Node(to)) => Some(vec![(*from, *to)]),
            (Target::Node(from), Target::All) => Some(
                self.nodes
                    .iter()
                    .filter(|node| *node != from)
                    .map(|node| (*from, *node))
                    .collect(),
            ),
            _ => None,
        }
    }
}

pub(super) fn read(
    fault: Option<&str>,
    duration: Option<Duration>,
    arguments: &Fields<'_>,
    plan_state: &mut PlanState<'_>,
) -> Option<Operation> {
    let act = node_act(fault, arguments, plan_state);
    let from = targets::node_or_role("from", arguments, plan_state);
    let to = targets::node_or_role("to", arguments, plan_state);
    let valid = from
        .zip(to)
        .zip(act)
        .filter(|((from, to), act)| ends_are_valid(from, to, *act, arguments, plan_state));
    let Some(((from, to), act)) = valid else {
        plan_state.links.forget_all();
        return None;
    };
    let line = plan_state.line(&arguments.span);
    if let Some(message) = plan_state
        .links
        .apply(act, &from, &to, arguments.has("for"), line)
    {
        let hint = match act {
            LinkAct::Cut => {
                "restore the link first with fault = \"none\"; a step that has no effect fails the \
                 run"
            }
            LinkAct::Restore => {
                "cut the link first with fault = \"black-hole\"; a step that has no effect fails \
                 the run"
            }
        };
        plan_state.error(arguments.span.clone(), message, hint);
    }
    Some(operation(
        &from,
        &to,
        act,
        duration.filter(|_| act == LinkAct::Cut),
    ))
}

/// Reads whether the link is cut or restored.
fn node_act(
    fault: Option<&str>,
    arguments: &Fields<'_>,
    plan_state: &PlanState<'_>,
) -> Option<LinkAct> {
    let mut is_valid = true;
    for key in ["group", "jitter"]
        .into_iter()
        .filter(|key| arguments.has(key))
    {
        let message = format!("`{key}` requires `from = \"clients\"`");
        plan_state.error(
            arguments.key_span(key),
            message,
            "between nodes, use \"black-hole\", `delay` or `rate`",
        );
        is_valid = false;
    }
    match fault {
        Some("black-hole") => Some(LinkAct::Cut),
        Some("none") => Some(LinkAct::Restore),
        Some(word) => {
            let message = format!("\"{word}\" requires `from = \"clients\"`");
            plan_state.reject(
                arguments.span_of("fault"),
                message,
                "between nodes, use \"black-hole\", `delay` or `rate`",
            )
        }
        None => {
            if is_valid && !arguments.has("fault") {
                let problem = Problem::error(
                    arguments.span.clone(),
                    "a `link` between nodes requires `fault`",
                );
                plan_state.report(
                    problem
                        .hint("for example `fault = \"black-hole\"`")
                        .absent(),
                );
            }
            None
        }
    }
}

/// Whether `from` and `to` are valid ends of a link.
pub(super) fn ends_are_valid(
    from: &Target,
    to: &Target,
    act: LinkAct,
    arguments: &Fields<'_>,
    plan_state: &PlanState<'_>,
) -> bool {
    let reject = |key: &str, message: &str, hint: &str| {
        plan_state.error(arguments.span_of(key), message, hint);
        false
    };
    if let Some((key, _)) = [("from", from), ("to", to)]
        .iter()
        .find(|(_, end)| matches!(end, Target::Rack(_)))
    {
        return reject(
            key,
            "a link between nodes cannot name a rack",
            "use `disconnect` to isolate a rack",
        );
    }
    if *from == Target::All {
        return reject(
            "from",
            "`from` must be a single node",
            "use one step per source node; `to = \"all\"` selects every other node",
        );
    }
    if let (Target::Node(first), Target::Node(other)) = (from, to)
        && first == other
    {
        return reject(
            "to",
            &format!("node {first} has no link to itself"),
            "use another node ID, or \"all\" for every other node",
        );
    }
    if *to == Target::All
        && plan_state
            .layout
            .is_some_and(|layout| layout.nodes().len() == 1)
    {
        return reject(
            "to",
            "a single-node cluster has no links between nodes",
            "add nodes, for example with `nodes = 3`",
        );
    }
    let is_role = |target: &Target| !matches!(target, Target::Node(_) | Target::All);
    if let (LinkAct::Restore, Some(key)) = (
        act,
        [("from", from), ("to", to)]
            .iter()
            .find(|(_, end)| is_role(end))
            .map(|(key, _)| *key),
    ) {
        let message =
            "cannot restore a link by role, because the role may have moved to another node";
        return reject(
            key,
            message,
            "use a node ID, or give the fault a duration: `for = \"12s\"`",
        );
    }
    true
}

pub(crate) fn operation(
    from: &Target,
    to: &Target,
    act: LinkAct,
    duration: Option<Duration>,
) -> Operation {
    let work = super::between(
        from,
        to,
        act == LinkAct::Cut && duration.is_none(),
        move |from, to| {
            let part = |act| {
                operation(
                    &Target::Node(from),
                    &to.first().copied().map_or(Target::All, Target::Node),
                    act,
                    None,
                )
            };
            let call = Call::new(perform, (act, from, to.to_vec()));
            duration.map_or(Work::Call(call), |duration| {
                Work::temporary(part(act), duration, part(LinkAct::Restore))
            })
        },
    );
    let ends = format!(
        "{from} to {to}{}",
        if *to == Target::All { " others" } else { "" }
    );
    super::operation(&ends, act.name(), duration, Capability::NodeLinks, work)
        .on(format!("{} -> {}", text::target(from), text::target(to)))
        .about(Subject::NodeLinks)
        .repairs_if(act == LinkAct::Restore && duration.is_none())
}

/// Empty `to` means every other node.
async fn perform(
    step: Attempt,
    (act, from, mut to): (LinkAct, BrokerId, Vec<BrokerId>),
) -> Confirmed {
    let cluster = step.cluster();
    let injector = &step.injector;
    if to.is_empty() {
        to.extend(
            cluster
                .nodes()
                .iter()
                .map(|node| node.id)
                .filter(|node| *node != from),
        );
    }
    let nodes = text::nodes(&to);
    let count = |cut: Vec<BrokerId>| to.iter().filter(|node| cut.contains(node)).count();
    let (wanted, state, route) = if act == LinkAct::Cut {
        (to.len(), "is already cut off from", "no route")
    } else {
        (0, "can already reach", "a route")
    };
    if count(injector.call_runtime(cluster.links_cut(from)).await?) == wanted {
        return Err(Outcome::NoOp(format!("node {from} {state} node {nodes}")));
    }
    if act == LinkAct::Cut {
        // A call that fails may have cut some of the links, so their undo stays.
        for to in &to {
            injector.guards.hold(undo(from, *to));
        }
        step.inject(injector.call_runtime(cluster.cut_links(from, &to)))
            .await?;
    } else {
        let release = |_: &()| {
            for to in &to {
                injector.guards.release(&undo(from, *to));
            }
        };
        step.inject(
            injector
                .call_runtime(cluster.restore_links(from, &to))
                .inspect_ok(release),
        )
        .await?;
    }
    // The sender's kernel reports the route that a packet would take.
    let check = async |cut| match count(cut) {
        count if count == wanted => {
            PollResult::Met(format!("node {from} has {route} to node {nodes}"))
        }
        count => PollResult::NotYet(format!(
            "node {from} has no route to {count} of {} nodes",
            to.len()
        )),
    };
    step.confirm(|| PollResult::after(cluster.links_cut(from), check))
        .await
}

fn undo(from: BrokerId, to: BrokerId) -> Undo {
    Undo::new(UndoKey::Link { from, to }, move |cluster, _| {
        async move { Ok(cluster.restore_links(from, &[to]).await?) }.boxed()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: i32) -> Target {
        Target::Node(BrokerId(id))
    }

    fn links() -> NodeLinkState {
        NodeLinkState::new(Some(Layout::Dedicated {
            brokers: 2,
            controllers: 1,
        }))
    }

    #[test]
    fn a_link_is_directed_and_stays_cut_until_it_is_restored() {
        let mut links = links();
        assert_eq!(
            links.apply(LinkAct::Cut, &node(1), &node(3), false, 5),
            None
        );
        assert_eq!(links.apply(LinkAct::Cut, &node(3), &node(1), true, 6), None);
        assert!(
            links
                .apply(LinkAct::Cut, &node(1), &node(3), false, 7)
                .unwrap()
                .contains("line 5")
        );
        assert_eq!(
            links.apply(LinkAct::Cut, &node(1), &Target::All, false, 8),
            None,
            "to node 2 it is whole"
        );
        assert!(
            links
                .apply(LinkAct::Cut, &node(1), &Target::All, false, 9)
                .unwrap()
                .contains("line 8")
        );
        assert_eq!(
            links.apply(LinkAct::Restore, &node(1), &node(3), false, 10),
            None
        );
        assert!(
            links
                .apply(LinkAct::Restore, &node(1), &node(3), false, 11)
                .is_some()
        );
        assert!(
            links
                .apply(LinkAct::Restore, &node(3), &node(1), false, 12)
                .is_some(),
            "that one ended by itself"
        );
    }

    #[test]
    fn after_a_role_any_link_may_be_cut() {
        let mut links = links();
        assert_eq!(
            links.apply(LinkAct::Cut, &Target::Controller, &node(1), true, 5),
            None
        );
        assert!(
            links
                .apply(LinkAct::Restore, &node(3), &node(1), false, 6)
                .is_some(),
            "what lasts a while leaves nothing behind"
        );
        assert_eq!(
            links.apply(LinkAct::Cut, &Target::Controller, &node(1), false, 7),
            None
        );
        assert_eq!(
            links.apply(LinkAct::Restore, &node(3), &node(1), false, 8),
            None
        );
    }
}
