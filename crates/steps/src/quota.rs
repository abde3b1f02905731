//! `quota`: sets the brokers' default byte-rate quotas for clients.

use super::prelude::*;
use crate::fault::ADMIN_CLIENT_ID;
use chaos_cluster::Cluster;
use chaos_common::clock::Clock;
use chaos_common::digits::bytes;
use chaos_kafka::admin::Quotas;

const RATE: Kind = Kind::Text {
    what: "a byte rate in quotes",
    pattern: BYTE_RATE_PATTERN,
};

static KEYS: Table = arguments(
    "`quota`",
    "quota",
    "Sets Kafka's default quotas, which limit each client ID on each broker. A quota that is left \
     out is removed.",
    &[
        key(
            "produce",
            RATE,
            Optional,
            "produce = \"1 MB/s\"",
            "`producer_byte_rate`.",
        ),
        key(
            "fetch",
            RATE,
            Optional,
            "fetch = \"2 MB/s\"",
            "`consumer_byte_rate`.",
        ),
        key(
            "for",
            Kind::Duration,
            Optional,
            "for = \"30s\"",
            "Duration of the quotas. Default: until the end of the load.",
        ),
    ],
    &[],
);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::Fault(NodeEffect::Unchanged),
    Footprint::of(Change::Limit),
    read,
    "quota = { produce = \"1 MB/s\", for = \"30s\" }",
);

const NONE: Quotas = [None, None];
const UNDO_TIMEOUT: Duration = Duration::from_secs(15);

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let duration = super::link::duration(arguments, plan_state);
    let quotas =
        ["produce", "fetch"].map(|key| arguments.byte_rate(key).map(std::num::NonZeroU64::get));
    if !arguments.has("produce") && !arguments.has("fetch") {
        let problem = Problem::error(
            arguments.span.clone(),
            "`quota` requires `produce`, `fetch` or both",
        );
        plan_state.report(problem.hint("for example `produce = \"1 MB/s\"`").absent());
    }
    let set = (quotas != NONE).then(|| operation(quotas))?;
    Some(if let Some(duration) = duration {
        set.for_a_time(duration, operation(NONE))
    } else {
        set
    })
}

fn describe(quotas: Quotas) -> String {
    let each = ["produce", "fetch"]
        .into_iter()
        .zip(quotas)
        .filter_map(|(name, quota)| Some(format!("{name} {}/s", bytes(quota?))));
    each.reduce(|first, second| format!("{first}, {second}"))
        .unwrap_or_else(|| "none".to_owned())
}

fn operation(quotas: Quotas) -> Operation {
    Operation::admin(
        KIND.kind(),
        describe(quotas),
        "",
        Call::new(perform, quotas),
    )
    .repairs_if(quotas == NONE)
    .needs(Capability::Quotas)
}

async fn perform(step: Attempt, quotas: Quotas) -> Confirmed {
    if in_force(&step.poller)
        .await
        .is_ok_and(|all| all.iter().all(|(_, now)| *now == quotas))
    {
        return Err(Outcome::NoOp(format!(
            "the quotas are already {}",
            describe(quotas)
        )));
    }
    // It also runs before teardown, because the audit is a client too. It is harmless if no quota
    // is in force.
    let undo = Undo::new(UndoKey::Quotas, |cluster, clock| {
        remove(cluster, clock).err_into().boxed()
    });
    step.injector.guards.hold(undo.before_teardown());
    step.inject(async { Ok(step.injector.admin.set_default_quotas(quotas).await?) })
        .await?;
    let check =
        async |all: Vec<(BrokerId, Quotas)>| match all.iter().find(|(_, now)| *now != quotas) {
            Some((broker, _)) => {
                PollResult::NotYet(format!("broker {broker} has not applied the change"))
            }
            None => PollResult::Met(format!(
                "all {} running brokers have the quotas: {}",
                all.len(),
                describe(quotas)
            )),
        };
    step.confirm(|| PollResult::after(in_force(&step.poller), check))
        .await
}

/// The quotas on every running broker; never empty.
async fn in_force(poller: &Poller) -> Result<Vec<(BrokerId, Quotas)>, String> {
    let mut all = Vec::new();
    for (broker, listener) in poller
        .running_brokers()
        .await
        .map_err(|error| error.to_string())?
    {
        all.push((
            broker,
            poller
                .probe
                .default_quotas(listener)
                .await
                .map_err(|error| format!("broker {broker}: {error}"))?,
        ));
    }
    if all.is_empty() {
        Err("no broker is running".to_owned())
    } else {
        Ok(all)
    }
}

async fn remove(cluster: &dyn Cluster, clock: &Clock) -> Result<(), AdminError> {
    let admin = Admin::new(
        chaos_cluster::bootstrap(cluster.nodes()),
        cluster.access().clients.named(ADMIN_CLIENT_ID),
        clock.clone(),
    );
    admin
        .with_retry_timeout(UNDO_TIMEOUT)
        .set_default_quotas(NONE)
        .await
}
