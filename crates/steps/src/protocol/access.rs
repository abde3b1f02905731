//! The `protocol` faults of names and credentials.

use crate::prelude::*;
use chaos_cluster::proxy::{AccessFault, DeadAddress, LookupFault};

#[derive(Clone, Debug)]
struct Change {
    fault: AccessFault,
    clients: Vec<String>,
    /// Empty: all.
    brokers: Vec<BrokerId>,
    overlap: Duration,
}

pub(super) fn fault_named(name: &str, arguments: &Fields<'_>) -> Option<AccessFault> {
    let dead = if arguments.choice("dead") == Some("silent") {
        DeadAddress::Silent
    } else {
        DeadAddress::Refuses
    };
    Some(match name {
        "dns-move" => AccessFault::Move(dead),
        "dns-failure" => AccessFault::Lookups(LookupFault::Fails),
        "dns-dead-first" => AccessFault::Lookups(LookupFault::DeadFirst(dead)),
        "auth-failure" => AccessFault::Logins,
        "token-expiry" => AccessFault::TokenExpiry,
        "new-password" => AccessFault::NewPassword,
        "new-certificate" => AccessFault::NewCertificate,
        "new-ca" => AccessFault::NewAuthority,
        _ => return None,
    })
}

/// Notes what the client's proxy needs for the fault, or says what the client lacks.
fn provide(fault: AccessFault, access: &mut ClientAccess) -> Result<(), &'static str> {
    let is_dns = matches!(fault, AccessFault::Move(_) | AccessFault::Lookups(_));
    let (applies, hint) = match fault {
        AccessFault::Move(_) | AccessFault::Lookups(_) => (
            access.can_resolve,
            "the librdkafka engine uses the machine's resolver; use another engine, or an \
             application",
        ),
        AccessFault::Logins | AccessFault::NewPassword => (
            access.has_sasl,
            "it needs SASL: `security` or --security for an application, and [cluster.security] \
             for a group",
        ),
        AccessFault::TokenExpiry => (
            access.may_use_tokens,
            "it needs an application that has SASL in `security` or --security",
        ),
        AccessFault::NewCertificate | AccessFault::NewAuthority => (
            access.has_generated_certificate,
            "it needs TLS: `security` or --security without a certificate for an application, and \
             [cluster.security] for a group",
        ),
    };
    if !applies {
        return Err(hint);
    }
    access.uses_names |= is_dns;
    access.changes_credentials |= !is_dns;
    access.changes_password |= fault == AccessFault::NewPassword;
    Ok(())
}

pub(super) fn read(
    (name, fault): (&str, AccessFault),
    group: Option<String>,
    arguments: &Fields<'_>,
    plan_state: &mut PlanState<'_>,
) -> Option<Operation> {
    let mut clients = Vec::new();
    let mut others = Vec::new();
    for (client, access) in plan_state
        .access
        .iter_mut()
        .filter(|(client, _)| group.as_ref().is_none_or(|group| group == *client))
    {
        match provide(fault, access) {
            Ok(()) => clients.push(client.clone()),
            Err(hint) => others.push((format!("`{name}` does not apply to `{client}`"), hint)),
        }
    }
    for (message, hint) in others {
        let problem = if clients.is_empty() {
            Problem::error
        } else {
            Problem::warning
        };
        plan_state.report(problem(arguments.span_of("fault"), message).hint(hint));
    }
    let target = if arguments.has("broker") {
        targets::broker_or_role("broker", arguments, plan_state)?
    } else {
        Target::All
    };
    let targets = if target == Target::All {
        Vec::new()
    } else {
        vec![target]
    };
    let overlap = arguments.duration("overlap").unwrap_or_default();
    let mut what = name.to_owned();
    what.extend(
        targets
            .iter()
            .map(|target| format!(" {}", text::target(target))),
    );
    if arguments.choice("dead") == Some("silent") {
        what.push_str(", silent");
    }
    if !overlap.is_zero() {
        what.push_str(&format!(", overlap {}", show_duration(overlap)));
    }
    let call = move |brokers| {
        Work::Call(Call::new(
            perform,
            Change {
                fault,
                clients: clients.clone(),
                brokers,
                overlap,
            },
        ))
    };
    let work = Work::Resolve {
        targets,
        is_fault: false,
        then: Arc::new(move |brokers| Ok(call(brokers))),
    };
    Some(super::operation(group, &what, work).takes(StepDuration::background(overlap, overlap)))
}

async fn perform(
    step: Attempt,
    Change {
        fault,
        clients,
        mut brokers,
        overlap,
    }: Change,
) -> Confirmed {
    let failed = |error: std::io::Error| Outcome::Failed(error.to_string());
    if brokers.is_empty() {
        brokers.extend(
            step.cluster()
                .nodes()
                .iter()
                .filter(|node| node.is_broker)
                .map(|node| node.id),
        );
    }
    step.request();
    let mut changes = Vec::new();
    for client in &clients {
        let proxy = step
            .injector
            .members
            .proxies
            .get(client)
            .ok_or_else(|| Outcome::Failed(format!("`{client}` has no proxy")))?;
        if matches!(fault, AccessFault::Lookups(_) | AccessFault::Logins) {
            proxy.restore_access();
            proxy.inject(None).map_err(failed)?;
        }
        changes.push((
            client,
            proxy,
            proxy.prepare(fault, &brokers).map_err(failed)?,
        ));
    }
    // Later steps can restart the clients during an overlap. Otherwise they wait for the probe,
    // which they could disturb.
    if !overlap.is_zero() {
        step.acknowledge(step.injector.clock.now()).await;
        tokio::time::sleep(overlap).await;
    }
    changes
        .iter()
        .try_for_each(|(_, proxy, change)| proxy.apply(change))
        .map_err(failed)?;
    let applied_at = step.injector.clock.now();
    let check = || async {
        let results = join_all(
            changes
                .iter()
                .map(|(_, proxy, change)| proxy.confirm(change)),
        )
        .await;
        let mut details = Vec::new();
        for ((client, ..), result) in changes.iter().zip(results) {
            match result {
                Ok(detail) => details.push(format!("`{client}`: {detail}")),
                Err(error) => return PollResult::NotYet(format!("`{client}`: {error}")),
            }
        }
        PollResult::Met(details.join("; "))
    };
    let confirmed = step.confirm(check).await;
    if overlap.is_zero() {
        step.acknowledge(applied_at).await;
    }
    confirmed
}
