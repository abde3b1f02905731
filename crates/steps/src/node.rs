//! Code shared by the steps that act on nodes.

use futures_util::future::BoxFuture;

use super::prelude::*;
use chaos_cluster::ClusterError;
use chaos_kafka::admin::{Features, RpcError};
use chaos_kafka::zookeeper;

/// `broker`, the usual spelling of a target.
pub(super) const BROKER: Key = key(
    "broker",
    Kind::Target,
    Optional,
    "broker = 2",
    "Target broker, or `rack(NAME)`. A role is resolved when the step runs.",
);
/// `node`, for nodes that are not brokers.
pub(super) const NODE: Key = key(
    "node",
    NODE_ID,
    Optional,
    "node = 4",
    "Node ID, for a dedicated controller.",
);
/// Requires exactly one of `broker` and `node`.
pub(super) const ONE_TARGET: &[OneOf] = &[OneOf {
    keys: &["broker", "node"],
    required: true,
}];

/// Confirms a fault on a node whose process cannot be observed.
pub(super) const UNRESPONSIVE: &str = "its listener does not respond";

/// Reads the target of a node action, and checks that the action has an effect and that the quorum
/// survives it.
pub(super) fn read(
    arguments: &Fields<'_>,
    change: NodeChange,
    plan_state: &mut PlanState<'_>,
) -> Option<Target> {
    let Some(target) = targets::read(arguments, plan_state) else {
        plan_state.nodes.forget_all();
        return None;
    };
    let span = arguments.span_of(if arguments.has("node") {
        "node"
    } else {
        "broker"
    });
    if change.is_repair() && !target.is_fixed() {
        let message = "this step cannot target a role, because roles select only available nodes";
        let instead = if change == NodeChange::Connect {
            ""
        } else {
            "; use `restart` to stop and start a node by role"
        };
        return plan_state.reject(span, message, format!("use a node ID or \"all\"{instead}"));
    }
    let line = plan_state.line(&span);
    if let Some(no_effect) = plan_state.nodes.apply(change, &target, line) {
        plan_state.error(span.clone(), no_effect.message, no_effect.hint);
    }
    if matches!(
        change,
        NodeChange::TakeDown | NodeChange::Pause | NodeChange::Restart | NodeChange::Disconnect
    ) {
        warn_of_lost_quorum(&target, span, plan_state);
    }
    Some(target)
}

pub(super) fn warn_of_lost_quorum(target: &Target, span: Range<usize>, plan_state: &PlanState<'_>) {
    if let Some((lost, total)) = plan_state
        .nodes
        .lost_quorum(&plan_state.nodes.example_of(target))
    {
        let names = if target.is_fixed() {
            format!(" (nodes {})", chaos_common::digits::joined(&lost, ", "))
        } else {
            String::new()
        };
        if plan_state.nodes.uses_zookeeper {
            let message = format!(
                "with {} of {total} servers down or cut off{names}, ZooKeeper has no majority",
                lost.len()
            );
            return plan_state.report(
                Problem::warning(span, message)
                    .hint("no leader can be elected until ZooKeeper recovers"),
            );
        }
        let message = format!(
            "with {} of {total} controllers down or cut off{names}, the metadata quorum has no \
             majority",
            lost.len()
        );
        let hint = "no leader can be elected until the quorum recovers; to affect only brokers, \
                    use dedicated controllers: `brokers = 3`, `controllers = 1`";
        plan_state.report(Problem::warning(span, message).hint(hint));
    }
}

/// Reads the list in `brokers`, which must be non-empty and without duplicates.
pub(super) fn listed_brokers(
    ids: &[At<u64>],
    arguments: &Fields<'_>,
    plan_state: &PlanState<'_>,
) -> Vec<BrokerId> {
    listed("brokers", ids, PlanState::broker, arguments, plan_state)
}

/// Reads the list of nodes in `key`, which is "brokers" or "nodes".
pub(super) fn listed<'p>(
    key: &str,
    ids: &[At<u64>],
    find: fn(&PlanState<'p>, &At<u64>) -> Option<BrokerId>,
    arguments: &Fields<'_>,
    plan_state: &PlanState<'p>,
) -> Vec<BrokerId> {
    let mut nodes = Vec::new();
    let noun = key.trim_end_matches('s');
    for id in ids {
        let Some(node) = find(plan_state, id) else {
            continue;
        };
        if nodes.contains(&node) {
            plan_state.error(
                id.span.clone(),
                format!("{noun} {node} is listed twice"),
                format!("list each {noun} once"),
            );
        } else {
            nodes.push(node);
        }
    }
    if ids.is_empty() {
        plan_state.error(
            arguments.span_of(key),
            format!("`{key}` must not be empty"),
            format!("list {noun} IDs, or use \"all\""),
        );
    }
    nodes
}

/// An operation that makes one call for each node of the target; `more` ends its summary.
pub(super) fn each(
    kind: StepKind,
    target: &Target,
    more: &str,
    call: impl Fn(BrokerId) -> Call + Send + Sync + 'static,
) -> Operation {
    Operation::new(
        kind,
        format!("{target}{more}"),
        Work::EachNode(target.clone(), Arc::new(call)),
    )
    .on(text::target(target))
}

/// The target of a composite step's parts: the node that has the role now, even if the role moves.
pub(super) fn pinned(target: &Target, nodes: &[BrokerId]) -> Target {
    if let [node] = nodes {
        Target::Node(*node)
    } else {
        target.clone()
    }
}

type NodeCall<'a> = BoxFuture<'a, Result<(), ClusterError>>;

impl Attempt {
    /// Ends the step unless the node's process is in this state.
    pub(super) async fn require(
        &self,
        node: BrokerId,
        required: NodeEffect,
    ) -> Result<(), Outcome> {
        check_state(
            required,
            node,
            self.injector
                .call_runtime(self.cluster().state(node))
                .await?,
        )
    }

    /// Ends the step unless the node runs and the cluster can spare it. The step is requested only
    /// after this wait.
    pub(super) async fn admit(&self, node: BrokerId, action: NodeAction) -> Result<(), Outcome> {
        self.require(node, NodeEffect::Running).await?;
        let Some(deployment) = &self.injector.deployment else {
            return Ok(());
        };
        deployment
            .admit_fault(node, action)
            .await
            .map_err(|error| Outcome::Failed(error.to_string()))
    }

    pub(super) async fn poll_recovered(
        &self,
        node: BrokerId,
        state: NodeState,
    ) -> PollResult<String> {
        let serves = match state {
            NodeState::Exited { code } => super::process::exited(code),
            _ => self.poller.serves(node, state).await,
        };
        let Some(deployment) = &self.injector.deployment else {
            return serves;
        };
        match serves {
            PollResult::Met(detail) => {
                PollResult::after(deployment.confirm_repair(node), async |()| {
                    PollResult::Met(detail)
                })
                .await
            }
            PollResult::NotYet(why) => {
                PollResult::after(deployment.repeat_repair(node), async |_| {
                    PollResult::NotYet(why)
                })
                .await
            }
            PollResult::Never(why) => {
                let verdict = async |repeats| {
                    if repeats {
                        PollResult::NotYet(why)
                    } else {
                        PollResult::Never(why)
                    }
                };
                PollResult::after(deployment.repeat_repair(node), verdict).await
            }
        }
    }

    /// Injects a fault. Its undo is dropped if the call fails, but not if it times out: then it may
    /// still take effect.
    pub(super) async fn fault(
        &self,
        call: NodeCall<'_>,
        grace: Duration,
        undo: Undo,
    ) -> Result<(), Outcome> {
        self.injector.guards.hold(undo.clone());
        self.inject(self.injector.call_with_grace(
            grace,
            call.inspect_err(|_| self.injector.guards.release(&undo)),
        ))
        .await
    }

    /// Repairs a fault and drops its undo.
    pub(super) async fn repair(&self, call: NodeCall<'_>, undo: Undo) -> Result<(), Outcome> {
        self.inject(self.injector.call_with_grace(
            self.cluster().restart_time(),
            call.inspect_ok(|()| self.injector.guards.release(&undo)),
        ))
        .await
    }

    pub(super) async fn confirm_state<L: Future<Output = PollResult<String>>>(
        &self,
        node: BrokerId,
        check: impl Fn(NodeState) -> L,
    ) -> Confirmed {
        self.confirm(|| PollResult::after(self.cluster().state(node), &check))
            .await
    }
}

fn check_state(required: NodeEffect, node: BrokerId, state: NodeState) -> Result<(), Outcome> {
    let (found, described) = match state {
        NodeState::NotStarted => {
            return Err(Outcome::Failed(format!(
                "node {node} has not joined the cluster"
            )));
        }
        NodeState::Absent => return Err(Outcome::Failed(format!("node {node} has no container"))),
        NodeState::Running | NodeState::Disconnected => (NodeEffect::Running, "running".to_owned()),
        NodeState::Paused => (NodeEffect::Paused, "paused".to_owned()),
        NodeState::Exited { code } => (
            NodeEffect::Exited,
            format!("not running (exit code {code})"),
        ),
    };
    if found == required {
        Ok(())
    } else {
        Err(Outcome::NoOp(format!("node {node} is {described}")))
    }
}

/// A node that rejects this client is running.
fn is_from_running_node(error: &AdminError) -> bool {
    match error {
        AdminError::Rpc(RpcError::Handshake { source, .. }) => source.is_authentication(),
        AdminError::Rpc(error) => matches!(
            error,
            RpcError::Refused { .. } | RpcError::Malformed { .. } | RpcError::OutOfOrder { .. }
        ),
        _ => false,
    }
}

pub(super) fn not_yet(state: NodeState) -> PollResult<String> {
    PollResult::NotYet(format!("the container state is {state:?}"))
}

impl Poller {
    /// Confirms that the listener of a node that is down, paused or disconnected does not respond.
    pub(super) async fn poll_unresponsive(
        &self,
        node: BrokerId,
        detail: String,
    ) -> PollResult<String> {
        let Some((listener, probe)) = self.listener_of(node) else {
            return PollResult::Met(detail);
        };
        let responds = if self.cluster.zookeeper().contains(&listener) {
            zookeeper::status(&listener).await.is_ok()
        } else {
            probe
                .api_versions(&listener)
                .await
                .err()
                .is_none_or(|error| is_from_running_node(&error))
        };
        if responds {
            PollResult::NotYet(format!("{listener} still responds"))
        } else {
            PollResult::Met(detail)
        }
    }

    /// Whether a node in this state is back in service.
    pub(super) async fn serves(&self, node: BrokerId, state: NodeState) -> PollResult<String> {
        match (state, self.listener_of(node)) {
            (NodeState::Running, Some((listener, probe))) => {
                let responded = if self.cluster.zookeeper().contains(&listener) {
                    zookeeper::status(&listener).await.map(drop)
                } else {
                    probe
                        .api_versions(&listener)
                        .await
                        .map(drop)
                        .map_err(|error| error.to_string())
                };
                responded.map(|()| format!("{listener} responds")).into()
            }
            (NodeState::Running, None) => PollResult::Met("the container is running".to_owned()),
            (NodeState::Disconnected, _) => {
                PollResult::Met("the container is running but disconnected".to_owned())
            }
            _ => not_yet(state),
        }
    }

    pub(super) async fn features_of(&self, node: BrokerId) -> Result<Features, String> {
        let (listener, probe) = self
            .listener_of(node)
            .ok_or_else(|| format!("node {node} has no listener"))?;
        probe
            .features_of(&listener)
            .await
            .map_err(|error| format!("node {node}: {error}"))
    }

    /// The listener that shows whether a node serves: its client listener, or a dedicated
    /// controller's listener, which needs other credentials.
    fn listener_of(&self, id: BrokerId) -> Option<(HostPort, &Admin)> {
        let node = self.cluster.nodes().iter().find(|node| node.id == id)?;
        let of_broker = node
            .client_listener
            .clone()
            .map(|listener| (listener, &*self.probe));
        of_broker.or_else(|| Some((node.controller_listener?.into(), &*self.controller_probe)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_action_that_would_change_nothing_is_a_no_op() {
        let rows = [
            (NodeEffect::Running, [true, false, false]),
            (NodeEffect::Exited, [false, false, true]),
            (NodeEffect::Paused, [false, true, false]),
        ];
        for (required, allowed) in rows {
            for (state, is_allowed) in [
                NodeState::Running,
                NodeState::Paused,
                NodeState::Exited { code: 137 },
            ]
            .into_iter()
            .zip(allowed)
            {
                let checked = check_state(required, BrokerId(2), state);
                assert_eq!(
                    checked.is_ok(),
                    is_allowed,
                    "{required:?} of a node that is {state:?}"
                );
                assert!(is_allowed || matches!(checked, Err(Outcome::NoOp(_))));
                assert!(matches!(
                    crate::add_broker::check_state(BrokerId(2), state),
                    Err(Outcome::NoOp(_))
                ));
            }
            for state in [NodeState::Absent, NodeState::NotStarted] {
                assert!(matches!(
                    check_state(required, BrokerId(2), state),
                    Err(Outcome::Failed(_))
                ));
            }
        }
        assert_eq!(
            crate::add_broker::check_state(BrokerId(2), NodeState::NotStarted),
            Ok(())
        );
    }
}
