//! `link` between brokers with `delay` or `rate`: a fault in the proxy through which followers
//! fetch, in both directions.
//!
//! It is confirmed by a request with a follower's client ID.

use super::{clients, nodes};
use crate::fault::operation::flatten;
use crate::prelude::*;
use chaos_cluster::PROBE_CLIENT_SUFFIX;

pub(super) fn read(
    fault: Option<&str>,
    duration: Option<Duration>,
    arguments: &Fields<'_>,
    plan_state: &mut PlanState<'_>,
) -> Option<Operation> {
    plan_state.links.has_been_slow = true;
    if arguments.has("group") {
        plan_state.error(
            arguments.key_span("group"),
            "`group` requires `from = \"clients\"`",
            "remove this key",
        );
    }
    let fault = clients::client_fault(fault, arguments, plan_state);
    let [from, to] = ["from", "to"].map(|key| targets::broker_or_role(key, arguments, plan_state));
    let from = from?;
    let to = to?;
    let fault = fault?;
    let act = if fault == ClientFault::None {
        LinkAct::Restore
    } else {
        LinkAct::Cut
    };
    nodes::ends_are_valid(&from, &to, act, arguments, plan_state)
        .then(|| operation(&from, &to, fault, duration))
}

/// Traffic through the proxy would pass a cut link, and would not follow a broker to its new
/// address.
pub fn check_steps(steps: &[TimedStep], span: Range<usize>, plan_state: &PlanState<'_>) {
    let line_of = |needs: &[Capability]| {
        flatten(steps)
            .into_iter()
            .find(|step| {
                step.operation
                    .needs
                    .is_some_and(|need| needs.contains(&need))
            })
            .map(|step| step.line)
    };
    if let Some((slow, other)) = line_of(&[Capability::SlowLinks])
        .zip(line_of(&[Capability::NodeLinks, Capability::NewAddress]))
    {
        let message = format!(
            "the slow link on line {slow} cannot be combined with the step on line {other}"
        );
        plan_state.error(
            span,
            message,
            "put black holes between nodes, and new addresses, into another plan",
        );
    }
}

fn operation(
    from: &Target,
    to: &Target,
    fault: ClientFault,
    duration: Option<Duration>,
) -> Operation {
    let work = super::between(
        from,
        to,
        fault != ClientFault::None && duration.is_none(),
        move |from, to| {
            let part = |fault| {
                operation(
                    &Target::Node(from),
                    &to.first().copied().map_or(Target::All, Target::Node),
                    fault,
                    None,
                )
            };
            let call = Work::Call(Call::new(perform, (from, to.to_vec(), fault)));
            duration.map_or(call, |duration| {
                Work::temporary(part(fault), duration, part(ClientFault::None))
            })
        },
    );
    super::operation(
        &format!("{from} to {to}"),
        &fault.to_string(),
        duration,
        Capability::SlowLinks,
        work,
    )
    .on(format!("{} <-> {}", text::target(from), text::target(to)))
    .about(Subject::NodeLinks)
    .repairs_if(fault == ClientFault::None)
}

/// Kafka's client ID for a follower, without the number of the thread.
fn fetchers_of(follower: BrokerId) -> String {
    format!("broker-{follower}-fetcher")
}

/// Empty `to` means every other broker.
async fn perform(
    step: Attempt,
    (from, mut to, fault): (BrokerId, Vec<BrokerId>, ClientFault),
) -> Confirmed {
    let no_proxy = || {
        Outcome::Failed("the cluster was started without a proxy between its brokers".to_owned())
    };
    let deployment = step.injector.deployment.as_ref().ok_or_else(no_proxy)?;
    let proxy = deployment.replication_proxy().ok_or_else(no_proxy)?;
    if to.is_empty() {
        to.extend(
            step.cluster()
                .nodes()
                .iter()
                .filter(|node| node.is_broker && node.id != from)
                .map(|node| node.id),
        );
    }
    let mut links = Vec::new();
    for (follower, leader) in to.iter().flat_map(|to| [(from, *to), (*to, from)]) {
        let listener = proxy
            .listener(leader)
            .ok_or_else(|| Outcome::Failed(format!("node {leader} is not a broker")))?;
        links.push((fetchers_of(follower), leader, listener));
    }
    let is_set = || {
        links
            .iter()
            .all(|(group, leader, _)| proxy.is_so(&[*leader], Some(group), fault))
    };
    if is_set() {
        return Err(Outcome::NoOp(format!(
            "the links of broker {from} are already in this state"
        )));
    }
    let owner = Arc::clone(deployment);
    let undo = Undo::new(UndoKey::ReplicationLinks, move |_, _| {
        if let Some(item) = owner.replication_proxy() {
            item.heal();
        }
        async { Ok(()) }.boxed()
    });
    step.injector.guards.hold(undo.before_teardown());
    step.request();
    for (group, leader, _) in &links {
        proxy.set(&[*leader], Some(group), fault);
    }
    step.acknowledge(step.injector.clock.now()).await;
    let (group, leader, listener) = &links[0];
    let check = || async {
        if !is_set() {
            return PollResult::Met(
                "the proxy reports that a later step has changed these links".to_owned(),
            );
        }
        let client = Admin::new(
            Vec::new(),
            format!("{group}-{PROBE_CLIENT_SUFFIX}").as_str(),
            step.injector.clock.clone(),
        );
        step.poller
            .poll_link(*leader, listener, client, fault)
            .await
    };
    step.confirm(check).await
}
