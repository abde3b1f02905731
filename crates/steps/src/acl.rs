//! `acl`: revokes one permission of the run's clients, or grants it again.
//!
//! A revocation is a DENY entry, which overrides every ALLOW entry, including wildcards and
//! prefixes.

use super::prelude::*;
use crate::fault::ADMIN_CLIENT_ID;
use chaos_cluster::Cluster;
use chaos_common::clock::Clock;
use chaos_kafka::admin::{Acl, AclOperation, AclPermission, AclResource, AclState};

const OPERATION: Kind = Kind::Choice {
    words: &["write", "read"],
};
static KEYS: Table = arguments(
    "`acl`",
    "acl",
    "Revokes a permission of the run's clients, or grants it again. Requires [cluster.security].",
    &[
        key(
            "revoke",
            OPERATION,
            Optional,
            "revoke = \"write\"",
            "Operation to deny.",
        ),
        key(
            "grant",
            OPERATION,
            Optional,
            "grant = \"write\"",
            "Operation to allow again.",
        ),
        Key {
            presence: Optional,
            ..TOPIC
        },
        key(
            "group",
            NAME,
            Optional,
            "group = \"billing\"",
            "Consumer group, which has only the operation `read`.",
        ),
        key(
            "for",
            Kind::Duration,
            Optional,
            "for = \"10s\"",
            "Duration of the revocation. Default: until a step grants the permission.",
        ),
    ],
    &[
        OneOf {
            keys: &["revoke", "grant"],
            required: true,
        },
        OneOf {
            keys: &["topic", "group"],
            required: true,
        },
    ],
);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::Fault(NodeEffect::Unchanged),
    Footprint::OWN,
    read,
    "acl = { revoke = \"write\", topic = \"orders\", for = \"10s\" }",
);

/// Bounds the undo, and the wait for a broker that has just started.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let revokes = arguments.has("revoke");
    let duration = super::link::duration(arguments, plan_state);
    let verb = if revokes { "revoke" } else { "grant" };
    let word = arguments.choice(verb);
    let principal = principal(arguments, plan_state);
    let (noun, resource) = if arguments.has("group") {
        ("group", AclResource::Group)
    } else {
        ("topic", AclResource::Topic)
    };
    let name = arguments.text(noun)?;
    let exists = if resource == AclResource::Group {
        plan_state.group(&name).is_some()
    } else {
        plan_state.topic(&name).is_some()
    };
    let operation = if word.filter(|_| exists)? == "read" {
        AclOperation::Read
    } else {
        AclOperation::Write
    };
    let permission = format!("{} on {noun} {}", word?, name.value);
    let was_revoked = if revokes && duration.is_none() {
        !plan_state.revoked.insert(permission.clone())
    } else {
        plan_state.revoked.remove(&permission)
    };
    let (state, first) = if revokes {
        ("already", "grant")
    } else {
        ("not", "revoke")
    };
    let problem = if (resource, operation) == (AclResource::Group, AclOperation::Write) {
        Problem::error(arguments.span_of(verb), "a group has no `write` permission")
            .hint("members need \"read\" to join and commit")
    } else if !revokes && arguments.has("for") {
        Problem::error(
            arguments.key_span("for"),
            "`for` cannot be combined with `grant`",
        )
        .hint("remove this key")
    } else if was_revoked == revokes {
        Problem::error(
            arguments.span.clone(),
            format!("{permission} is {state} revoked at this step"),
        )
        .hint(format!(
            "{first} it first; a step that has no effect fails the run"
        ))
    } else {
        let deny = Acl {
            resource,
            name: name.value.to_owned(),
            principal: principal?,
            operation,
            permission: AclPermission::Deny,
        };
        let subject = Subject::Permission {
            operation: word?.to_owned(),
            resource: noun.to_owned(),
            name: name.value.to_owned(),
        };
        let change = |revokes| change(&permission, &deny, revokes).about(subject.clone());
        return Some(duration.map_or_else(
            || change(revokes),
            |duration| change(true).for_a_time(duration, change(false)),
        ));
    };
    plan_state.report(problem);
    None
}

/// The clients' principal, if ACLs can restrict it.
fn principal(arguments: &Fields<'_>, plan_state: &PlanState<'_>) -> Option<String> {
    let span = arguments.span.clone();
    let Some(principal) = plan_state
        .security
        .as_ref()
        .map(SecuritySpec::client_principal)
    else {
        let hint = "add `security = { protocol = \"SASL_PLAINTEXT\", mechanism = \"PLAIN\" }` to \
                    [cluster], and omit --bootstrap";
        return plan_state.reject(
            span,
            "`acl` requires [cluster.security], because clients and brokers are otherwise one user",
            hint,
        );
    };
    if plan_state
        .super_users
        .iter()
        .flat_map(|users| users.split(';'))
        .any(|user| user.trim() == principal)
    {
        return plan_state.reject(
            span,
            format!("ACLs do not apply to the super user {principal}"),
            "remove it from `super.users`",
        );
    }
    Some(principal)
}

fn change(permission: &str, deny: &Acl, revokes: bool) -> Operation {
    let (verb, state) = if revokes {
        ("revoke", "revoked")
    } else {
        ("grant", "granted")
    };
    let work = Work::Call(Call::new(perform, (deny.clone(), revokes)));
    let operation = Operation::new(KIND.kind(), format!("{verb} {permission}"), work);
    operation
        .on(permission)
        .details(state)
        .repairs_if(!revokes)
        .takes(StepDuration::admin_change())
        .needs(Capability::Acls)
}

/// The step is acknowledged only once every broker enforces the change, so that the next `acl` step
/// starts from a known state.
async fn perform(step: Attempt, (mut deny, revokes): (Acl, bool)) -> Confirmed {
    let Injector {
        admin,
        guards,
        members,
        ..
    } = &step.injector;
    if let Some(id) = members
        .groups
        .get(&deny.name)
        .filter(|_| deny.resource == AclResource::Group)
        .and_then(|group| group.id())
    {
        deny.name = id;
    }
    let query = || states(&step.poller, &deny).map(PollResult::from);
    let (_, before) = step
        .poller
        .until(RETRY_BACKOFF, RETRY_TIMEOUT, query)
        .await
        .map_err(Outcome::Failed)?;
    if before.iter().all(|(_, state)| state.exists == revokes) {
        return Err(Outcome::NoOp(format!(
            "the permission is {} revoked",
            if revokes { "already" } else { "not" }
        )));
    }
    step.request();
    if revokes {
        let acls = to_create(&deny, before.iter().any(|(_, state)| state.is_restricted));
        for acl in &acls {
            guards.hold(undo(acl));
        }
        admin.create_acls(&acls).await?;
    } else {
        admin.delete_acl(&deny).await?;
        guards.release(&undo(&deny));
    }
    let check = async |states: Vec<(BrokerId, AclState)>| match states
        .iter()
        .find(|(_, state)| state.exists != revokes)
    {
        Some((broker, _)) => {
            PollResult::NotYet(format!("broker {broker} has not applied the change"))
        }
        None => PollResult::Met(format!(
            "all {} running brokers {} {}",
            states.len(),
            if revokes { "deny" } else { "allow" },
            deny.principal
        )),
    };
    let confirmed = step
        .confirm(|| PollResult::after(states(&step.poller, &deny), check))
        .await;
    step.acknowledge(
        confirmed
            .as_ref()
            .map_or_else(|_| step.injector.clock.now(), |(at, _)| *at),
    )
    .await;
    confirmed
}

/// The first ACL on a resource ends `allow.everyone.if.no.acl.found`, so an ALLOW entry must then
/// keep the other operations open.
fn to_create(deny: &Acl, is_restricted: bool) -> Vec<Acl> {
    let allow = (!is_restricted).then(|| Acl {
        operation: AclOperation::All,
        permission: AclPermission::Allow,
        ..deny.clone()
    });
    allow.into_iter().chain([deny.clone()]).collect()
}

/// The ACL's state on every running broker; never empty.
async fn states(poller: &Poller, acl: &Acl) -> Result<Vec<(BrokerId, AclState)>, String> {
    let mut states = Vec::new();
    for (broker, listener) in poller
        .running_brokers()
        .await
        .map_err(|error| error.to_string())?
    {
        states.push((
            broker,
            poller
                .probe
                .acl_state(listener, acl)
                .await
                .map_err(|error| format!("broker {broker}: {error}"))?,
        ));
    }
    if states.is_empty() {
        Err("no broker is running".to_owned())
    } else {
        Ok(states)
    }
}

/// The undo also runs before teardown, because the audit reads as the same user.
fn undo(acl: &Acl) -> Undo {
    let acl = acl.clone();
    Undo::new(UndoKey::Acl(acl.clone()), move |cluster, clock| {
        delete(cluster, clock, acl.clone()).err_into().boxed()
    })
    .before_teardown()
}

async fn delete(cluster: &dyn Cluster, clock: &Clock, acl: Acl) -> Result<(), AdminError> {
    let brokers = chaos_cluster::bootstrap(cluster.nodes());
    let admin = Admin::new(
        brokers.clone(),
        cluster.access().clients.named(ADMIN_CLIENT_ID),
        clock.clone(),
    )
    .with_retry_timeout(RETRY_TIMEOUT);
    admin.delete_acl(&acl).await?;
    // Brokers apply the deletion a moment later. One that does not respond cannot be audited
    // either.
    let deadline = clock.now() + RETRY_TIMEOUT;
    for broker in &brokers {
        while clock.now() < deadline
            && admin
                .acl_state(broker, &acl)
                .await
                .is_ok_and(|state| state.exists)
        {
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_resource_without_acls_gets_an_allow_entry_and_it_comes_first() {
        let name = "orders".to_owned();
        let principal = "User:chaos".to_owned();
        let deny = Acl {
            resource: AclResource::Topic,
            name,
            principal,
            operation: AclOperation::Write,
            permission: AclPermission::Deny,
        };
        let created = |is_restricted| {
            to_create(&deny, is_restricted)
                .iter()
                .map(|acl| (acl.permission, acl.operation))
                .collect::<Vec<_>>()
        };
        assert_eq!(
            created(false),
            [
                (AclPermission::Allow, AclOperation::All),
                (AclPermission::Deny, AclOperation::Write)
            ]
        );
        assert_eq!(created(true), [(AclPermission::Deny, AclOperation::Write)]);
        let effect = |revokes| change("write on topic orders", &deny, revokes).effect();
        assert_eq!(
            [effect(true), effect(false)],
            [
                Effect::Fault(NodeEffect::Unchanged),
                Effect::Repair(NodeEffect::Unchanged)
            ]
        );
    }
}
