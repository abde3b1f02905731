//! `link` from clients: a fault in the proxy, confirmed by sending a request through it as one of
//! the affected clients.
//!
//! That is impossible if the broker is down or the connections are half-open. Then the proxy's own
//! state confirms the step.

use crate::fault::PROBE_CLIENT_ID;
use crate::{node, prelude::*};
use chaos_cluster::{LinkProxy, PROBE_CLIENT_SUFFIX};
use chaos_kafka::admin::RpcError;

/// A request without a response after this time counts as dropped. A response normally takes a few
/// milliseconds.
const DROP_TIMEOUT: Duration = Duration::from_millis(300);
/// Timeout for an expected response, in addition to any injected delay.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub struct ClientLinkState {
    links: ClientLinks,
    /// Whether a step that targets a role, or an invalid step, may have changed the links.
    is_uncertain: bool,
    /// The groups that steps name. They are checked once the whole plan is read.
    groups: Vec<(String, Range<usize>)>,
    affects_all: bool,
}

impl ClientLinkState {
    /// Marks the state as uncertain, because an invalid step may have changed anything.
    pub(crate) fn forget_all(&mut self) {
        self.is_uncertain = true;
    }

    pub fn affects(&self, group: &str) -> bool {
        self.affects_all || self.groups.iter().any(|(name, _)| name == group)
    }

    /// Applies a step, and returns whether it is certain to have no effect.
    fn apply(
        &mut self,
        brokers: Option<&[BrokerId]>,
        group: Option<&str>,
        fault: ClientFault,
        duration: bool,
    ) -> bool {
        let Some(brokers) = brokers else {
            self.is_uncertain |= !duration;
            return false;
        };
        let no_effect = !self.is_uncertain
            && brokers
                .iter()
                .all(|broker| self.links.is_so(*broker, group, fault));
        let after = if duration { ClientFault::None } else { fault };
        for broker in brokers {
            self.links.set(*broker, group, after);
        }
        no_effect
    }
}

pub(super) fn read(
    fault: Option<&str>,
    duration: Option<Duration>,
    arguments: &Fields<'_>,
    plan_state: &mut PlanState<'_>,
) -> Option<Operation> {
    let group = arguments.text("group");
    plan_state.client_links.affects_all |= group.is_none();
    if let Some(At { value, span }) = &group {
        plan_state
            .client_links
            .groups
            .push(((*value).to_owned(), span.clone()));
    }
    let to = targets::broker_or_role("to", arguments, plan_state);
    let fault = client_fault(fault, arguments, plan_state);
    let (Some(to), Some(fault)) = (to, fault) else {
        plan_state.client_links.forget_all();
        return None;
    };
    if fault == ClientFault::None && !to.is_fixed() {
        let message =
            "cannot restore a link by role, because the role may have moved to another node";
        plan_state.error(
            arguments.span_of("to"),
            message,
            "use a broker ID or \"all\", or give the fault a duration: `for = \"12s\"`",
        );
        plan_state.client_links.forget_all();
        return None;
    }
    let brokers = if to == Target::All {
        plan_state.layout.map(Layout::brokers)
    } else {
        to.is_fixed().then(|| plan_state.nodes.named(&to))
    };
    let group = group.map(|group| group.value.to_owned());
    if plan_state.client_links.apply(
        brokers.as_deref(),
        group.as_deref(),
        fault,
        duration.is_some(),
    ) {
        let problem = Problem::error(arguments.span.clone(), "the link is already in this state");
        let hint = if fault == ClientFault::None {
            "inject a fault first"
        } else {
            "restore the link first with fault = \"none\""
        };
        plan_state.report(problem.hint(format!("{hint}; a step that has no effect fails the run")));
    }
    Some(operation(
        &to,
        group,
        fault,
        duration.filter(|_| fault != ClientFault::None),
    ))
}

pub(super) fn client_fault(
    fault: Option<&str>,
    arguments: &Fields<'_>,
    plan_state: &PlanState<'_>,
) -> Option<ClientFault> {
    let delay = arguments.duration("delay");
    let jitter = arguments.duration("jitter");
    let rate = arguments.byte_rate("rate");
    if arguments.has("jitter") && !arguments.has("delay") {
        let hint = "for example `delay = \"50ms\", jitter = \"10ms\"`";
        return plan_state.reject(
            arguments.key_span("jitter"),
            "`jitter` requires `delay`",
            hint,
        );
    }
    if let (Some(delay), Some(jitter)) = (delay, jitter)
        && jitter > delay
    {
        let hint = "jitter is added or subtracted, so `delay = \"50ms\"` allows at most \"50ms\"";
        return plan_state.reject(
            arguments.span_of("jitter"),
            "`jitter` must not exceed `delay`",
            hint,
        );
    }
    if let Some(word) = fault {
        return ClientFault::NAMED
            .iter()
            .find(|(_, name)| *name == word)
            .map(|(fault, _)| *fault);
    }
    if ["fault", "delay", "rate"]
        .iter()
        .all(|key| !arguments.has(key))
    {
        let problem = Problem::error(
            arguments.span.clone(),
            "a `link` from clients requires `fault`, `delay` or `rate`",
        );
        plan_state.report(problem.hint("for example `delay = \"50ms\"`").absent());
        return None;
    }
    if delay == Some(Duration::ZERO) && rate.is_none() {
        return plan_state.reject(
            arguments.span_of("delay"),
            "`delay` must be greater than 0",
            "to restore the link, use `fault = \"none\"`",
        );
    }
    if arguments.has("fault")
        || arguments.has("delay") && delay.is_none()
        || arguments.has("rate") && rate.is_none()
    {
        // The problem was reported when the key was parsed.
        return None;
    }
    Some(ClientFault::Slow(Pace {
        delay: delay.unwrap_or_default(),
        jitter: jitter.unwrap_or_default(),
        bytes_per_second: rate,
    }))
}

/// Checks that the groups named by steps exist. `names` is `None` if a group's name was invalid.
pub fn check_groups(plan_state: &mut PlanState<'_>, names: Option<&[String]>) {
    let Some(names) = names else { return };
    for (group, span) in std::mem::take(&mut plan_state.client_links.groups) {
        if !names.contains(&group) {
            let problem = Problem::error(span, format!("unknown group `{group}`"));
            plan_state.report(problem.did_you_mean(&group, names.iter().map(String::as_str)));
        }
    }
}

pub(crate) fn operation(
    to: &Target,
    group: Option<String>,
    fault: ClientFault,
    duration: Option<Duration>,
) -> Operation {
    let clients = group
        .as_ref()
        .map_or("clients".to_owned(), |group| format!("clients of {group}"));
    let role = to.clone();
    let name = group.clone();
    let then = Arc::new(move |to: Vec<BrokerId>| {
        let part = |fault| operation(&node::pinned(&role, &to), name.clone(), fault, None);
        let call = Call::new(perform, (to.clone(), name.clone(), fault));
        Ok(duration.map_or(Work::Call(call), |duration| {
            Work::temporary(part(fault), duration, part(ClientFault::None))
        }))
    });
    let work = Work::Resolve {
        targets: vec![to.clone()],
        is_fault: fault != ClientFault::None && duration.is_none(),
        then,
    };
    let ends = format!(
        "{clients} to {to}{}",
        if *to == Target::All { " brokers" } else { "" }
    );
    super::operation(
        &ends,
        &fault.to_string(),
        duration,
        Capability::ClientLinks,
        work,
    )
    .on(format!("{clients} -> {}", text::target(to)))
    .about(Subject::ClientLinks { group })
    .repairs_if(fault == ClientFault::None && duration.is_none())
}

async fn perform(
    step: Attempt,
    (to, group, fault): (Vec<BrokerId>, Option<String>, ClientFault),
) -> Confirmed {
    let no_proxy = || Outcome::Failed("the cluster was started without a client proxy".to_owned());
    let proxy = step.cluster().link_proxy().ok_or_else(no_proxy)?;
    let group = group.as_deref();
    if proxy.is_so(&to, group, fault) {
        return Err(Outcome::NoOp(format!(
            "the links between these clients and broker {} are already in this state",
            text::nodes(&to)
        )));
    }
    let undo = Undo::new(UndoKey::ClientLinks, |cluster, _| {
        async {
            if let Some(item) = cluster.link_proxy() {
                item.heal();
            }
        }
        .map(Ok)
        .boxed()
    });
    step.request();
    proxy.set(&to, group, fault);
    if proxy.is_whole() {
        step.injector.guards.release(&undo);
    } else {
        step.injector.guards.hold(undo.before_teardown());
    }
    step.acknowledge(step.injector.clock.now()).await;
    step.confirm(|| step.poller.poll_client_links(&to, group, fault))
        .await
}

impl Poller {
    /// Checks the link to each of these brokers once.
    async fn poll_client_links(
        &self,
        to: &[BrokerId],
        group: Option<&str>,
        fault: ClientFault,
    ) -> PollResult<String> {
        let Some(proxy) = self.cluster.link_proxy() else {
            return PollResult::Never("the cluster has no client proxy".to_owned());
        };
        if !proxy.is_so(to, group, fault) {
            // This step's effect can no longer be observed.
            return PollResult::Met(
                "the proxy reports that a later step has changed these links".to_owned(),
            );
        }
        if fault == ClientFault::HalfOpen {
            return PollResult::Met(
                "the proxy reports that existing connections are half-open".to_owned(),
            );
        }
        let nodes = self
            .cluster
            .nodes()
            .iter()
            .filter(|node| to.contains(&node.id));
        let results = join_all(nodes.map(|node| self.poll_through_proxy(node, group, fault))).await;
        let mut details = Vec::new();
        for result in results {
            match result {
                PollResult::Met(detail) => details.push(detail),
                other => return other,
            }
        }
        if details.is_empty() {
            return PollResult::Never("the cluster has none of these brokers".to_owned());
        }
        PollResult::Met(details.join("; "))
    }

    async fn poll_through_proxy(
        &self,
        node: &Node,
        group: Option<&str>,
        fault: ClientFault,
    ) -> PollResult<String> {
        let id = node.id;
        // The proxy must outlive the request.
        let (listener, security, _proxy) =
            match LinkProxy::route_to(&*self.cluster, node, group, &self.clock) {
                Ok(route) => route,
                Err(error) => {
                    return PollResult::Never(format!("node {id} has no client proxy: {error}"));
                }
            };
        let client_id = group.map_or_else(
            || PROBE_CLIENT_ID.to_owned(),
            |group| format!("{group}-{PROBE_CLIENT_SUFFIX}"),
        );
        self.poll_link(
            id,
            &listener,
            Admin::new(vec![], security.named(&client_id), self.clock.clone()),
            fault,
        )
        .await
    }

    /// Sends a request to a broker's listener in a proxy.
    pub(super) async fn poll_link(
        &self,
        id: BrokerId,
        listener: &HostPort,
        client: Admin,
        fault: ClientFault,
    ) -> PollResult<String> {
        if !matches!(self.cluster.state(id).await, Ok(NodeState::Running)) {
            return PollResult::Met(format!(
                "confirmed only by the proxy, because broker {id} is not running"
            ));
        }
        let within = match fault {
            ClientFault::BlackHole => DROP_TIMEOUT,
            // Connecting is not delayed. The request and the response are delayed once each.
            ClientFault::Slow(pace) => RESPONSE_TIMEOUT + (pace.delay + pace.jitter) * 2,
            _ => RESPONSE_TIMEOUT,
        };
        let client = client
            .with_call_timeout(within)
            .with_retry_timeout(Duration::ZERO);
        let sent_at = self.clock.now();
        let response = client
            .api_versions(listener)
            .await
            .map(|_| self.clock.now().since(sent_at));
        classify_response(id, fault, response)
    }
}

/// Whether the result of a request through the proxy matches the fault.
fn classify_response(
    broker: BrokerId,
    fault: ClientFault,
    response: Result<Duration, AdminError>,
) -> PollResult<String> {
    let responds = |took: Duration| {
        format!(
            "broker {broker} responds through the proxy after {} ms",
            took.as_millis()
        )
    };
    match (fault, response) {
        (ClientFault::BlackHole, Err(AdminError::Rpc(RpcError::TimedOut { .. }))) => {
            PollResult::Met(format!(
                "broker {broker} does not respond through the proxy within {DROP_TIMEOUT:?}"
            ))
        }
        (ClientFault::Reset, Err(AdminError::Rpc(error))) if error.is_cut_off() => {
            PollResult::Met(format!("connections to broker {broker} are reset"))
        }
        (
            ClientFault::Slow(Pace {
                delay: Duration::ZERO,
                bytes_per_second: Some(rate),
                ..
            }),
            Ok(_),
        ) => {
            // The request and response are too small to reveal a rate limit.
            PollResult::Met(format!(
                "broker {broker} responds through the proxy, which reports a limit of {rate} \
                 bytes per second"
            ))
        }
        (ClientFault::Slow(pace), Ok(took))
            if took >= pace.delay.saturating_sub(pace.jitter) * 2 =>
        {
            PollResult::Met(responds(took))
        }
        (ClientFault::Slow(pace), Err(AdminError::Rpc(RpcError::TimedOut { waited, .. })))
            if pace.bytes_per_second.is_some() =>
        {
            PollResult::Met(format!(
                "broker {broker} does not respond through the proxy within {waited:?}: the link \
                 is saturated"
            ))
        }
        (ClientFault::None, Ok(took)) => PollResult::Met(responds(took)),
        (_, Ok(took)) => PollResult::NotYet(responds(took)),
        (_, Err(error)) => PollResult::NotYet(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::num::NonZeroU64;

    use super::*;

    #[test]
    fn a_step_that_is_certain_to_have_no_effect_is_detected() {
        let mut clients = ClientLinkState::default();
        let two = [BrokerId(2)];
        let mut apply = |brokers: Option<&[BrokerId]>, group, fault, duration| {
            clients.apply(brokers, group, fault, duration)
        };
        assert!(apply(Some(&two), None, ClientFault::None, false));
        assert!(!apply(Some(&two), Some("a"), ClientFault::Reset, false));
        assert!(
            apply(Some(&two), Some("a"), ClientFault::Reset, true),
            "although it would end by itself"
        );
        assert!(
            !apply(Some(&two), Some("a"), ClientFault::Reset, false),
            "it has ended"
        );
        assert!(
            !apply(
                Some(&[BrokerId(1), BrokerId(2)]),
                Some("a"),
                ClientFault::Reset,
                false
            ),
            "broker 1 is new"
        );
        assert!(!apply(None, None, ClientFault::BlackHole, true));
        assert!(
            apply(Some(&two), Some("a"), ClientFault::Reset, false),
            "what a role did has ended"
        );
        assert!(!apply(None, None, ClientFault::BlackHole, false));
        assert!(
            !apply(Some(&two), Some("a"), ClientFault::Reset, false),
            "who knows"
        );
    }

    #[test]
    fn each_fault_is_confirmed_by_its_own_symptom() {
        let address = || HostPort::new("127.0.0.1", 1);
        let ms = Duration::from_millis;
        let slow = ClientFault::Slow(Pace {
            delay: ms(50),
            jitter: ms(10),
            bytes_per_second: None,
        });
        let silence = || {
            Err(RpcError::TimedOut {
                address: address(),
                doing: "ApiVersions".to_owned(),
                waited: DROP_TIMEOUT,
            }
            .into())
        };
        let reset = || {
            Err(RpcError::Closed {
                address: address(),
                source: io::ErrorKind::ConnectionReset.into(),
            }
            .into())
        };
        let full = ClientFault::Slow(Pace {
            bytes_per_second: NonZeroU64::new(1),
            ..Pace::default()
        });
        let rows: [(ClientFault, Result<Duration, AdminError>, bool); 12] = [
            (ClientFault::BlackHole, silence(), true),
            (ClientFault::BlackHole, reset(), false),
            (ClientFault::BlackHole, Ok(ms(2)), false),
            (ClientFault::Reset, reset(), true),
            (ClientFault::Reset, silence(), false),
            (slow, Ok(ms(80)), true),
            (slow, Ok(ms(79)), false),
            (slow, silence(), false),
            (full, silence(), true),
            (full, Ok(ms(2)), true),
            (ClientFault::None, Ok(ms(2)), true),
            (ClientFault::None, silence(), false),
        ];
        for (fault, response, is_confirmed) in rows {
            let text = format!("{fault:?} {response:?}");
            assert_eq!(
                matches!(
                    classify_response(BrokerId(2), fault, response),
                    PollResult::Met(_)
                ),
                is_confirmed,
                "{text}"
            );
        }
    }
}
