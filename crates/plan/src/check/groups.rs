//! `[[consumer-groups]]`, and the `transaction` tables of groups and producers.

use std::time::Duration;

use toml::de::DeTable;

use super::group_names::GroupNames;
use crate::sections::TRANSACTION;
use chaos_common::ids::TopicName;
use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::Fields;
use chaos_config::properties::{self, Context, Scope, consumer_config};
use chaos_model::{ClusterConfig, Commit, EngineKind, GroupSpec, ProducerSpec, TransactionSpec};
use chaos_steps::plan_state::PlanState;

/// Each transactional producer has a thread that ends its transactions.
const TRANSACTIONAL_PRODUCERS_MAX: u32 = 200;

/// The header that identifies a record to the audit.
const IDENTITY_BYTES: usize = 20;

pub(super) fn read(
    fields: &Fields<'_>,
    names: &mut GroupNames,
    cluster: &ClusterConfig,
    context: Context<'_>,
    plan_state: &PlanState<'_>,
) -> GroupSpec {
    let implied = if fields.has("transaction") {
        Commit::Transaction
    } else {
        Commit::Auto
    };
    let commit = fields
        .choice("commit")
        .and_then(Commit::named)
        .unwrap_or(implied);
    let engine = fields
        .choice("engine")
        .and_then(EngineKind::of_name)
        .unwrap_or(EngineKind::Librdkafka);
    let properties = properties::client_properties(fields, Scope::Consumer(engine), context);
    let mut topics = super::consumers::topics(fields, plan_state);
    topics.sort();
    topics.dedup();
    let group = GroupSpec {
        name: names.read(fields, plan_state),
        count: fields.integer("count").map_or(1, |count| count as u32),
        engine,
        config: properties::values(&properties),
        process: fields.duration("process").unwrap_or_default(),
        on_assign: fields.duration("on-assign").unwrap_or_default(),
        output: output(fields, &topics, plan_state),
        transaction: (commit == Commit::Transaction).then(|| transaction(fields, cluster)),
        bootstrap: super::bootstrap::read(fields, false, plan_state),
        topics,
        commit,
    };
    let span_of = |key: &str| {
        properties
            .iter()
            .find(|property| property.key == key)
            .map_or(fields.key_span("config"), |property| {
                property.key_span.clone()
            })
    };
    for rejection in consumer_config::validate(&group, &cluster.kafka, &cluster.config) {
        plan_state.report(
            Problem::error(span_of(&rejection.key), rejection.message).hint(rejection.hint),
        );
    }
    let mut racks = cluster
        .racks
        .iter()
        .chain(cluster.config.get("broker.rack"));
    if let Some(rack) = group
        .property("client.rack")
        .filter(|rack| racks.all(|known| known != rack))
    {
        let problem = Problem::warning(
            span_of("client.rack"),
            format!("no broker is in rack `{rack}`, so the group fetches from leaders"),
        );
        plan_state.report(problem.hint("list it in [cluster] `racks`"));
    }
    if group.uses_consumer_protocol()
        && group.property("group.instance.id").is_some()
        && plan_state.members.killed.contains(&group.name)
    {
        let message = "with the consumer protocol, a killed static member crashes if it returns \
                       before its session expires";
        plan_state.report(
            Problem::warning(span_of("group.instance.id"), message)
                .hint("use `stop`, or wait for \"groups-stable\" before `start`"),
        );
    }
    if commit == Commit::Transaction && !fields.has("output") {
        let problem = Problem::error(
            fields.span_of("commit"),
            "a transactional group requires `output`",
        );
        plan_state.report(
            problem.hint("name the topic that it writes to, such as `output = \"invoices\"`"),
        );
    }
    if commit != Commit::Transaction && fields.has("transaction") {
        let problem = Problem::warning(
            fields.key_span("transaction"),
            format!("`commit = \"{}\"` uses no transactions", commit.name()),
        );
        plan_state.report(problem.hint("remove `transaction` or `commit`"));
    }
    group
}

fn output(
    fields: &Fields<'_>,
    inputs: &[TopicName],
    plan_state: &PlanState<'_>,
) -> Option<TopicName> {
    let name = fields.text("output")?;
    if plan_state
        .topics_named(&name)
        .iter()
        .any(|topic| topic != name.value)
        || inputs.contains(&name.value.into())
    {
        let problem = Problem::error(
            name.span,
            "`output` must be a single topic that the group does not read",
        );
        plan_state.report(problem.hint("add a `[[topic]]` for the output"));
    }
    Some(name.value.into())
}

fn transaction(owner: &Fields<'_>, cluster: &ClusterConfig) -> TransactionSpec {
    let empty = DeTable::new();
    let table = owner.table("transaction");
    let fields = table
        .unwrap_or_else(|| Fields::new(&TRANSACTION, &empty, owner.span.clone(), owner.problems));
    let timeout = fields.duration("timeout");
    let max_ms = cluster
        .config
        .get("transaction.max.timeout.ms")
        .and_then(|ms| ms.trim().parse().ok())
        .unwrap_or(900_000);
    if timeout.is_some_and(|timeout| {
        !(Duration::from_secs(2)..=Duration::from_millis(max_ms)).contains(&timeout)
    }) {
        let problem = Problem::error(
            fields.span_of("timeout"),
            format!("`timeout` must be between 2s and {max_ms}ms"),
        );
        fields
            .problems
            .push(problem.hint("the upper limit is the brokers' `transaction.max.timeout.ms`"));
    }
    if fields
        .duration("duration")
        .zip(timeout)
        .is_some_and(|(duration, timeout)| duration >= timeout)
    {
        let problem = Problem::warning(
            fields.span_of("duration"),
            "these transactions time out before they are committed",
        );
        fields
            .problems
            .push(problem.hint("keep `duration` below `timeout`"));
    }
    TransactionSpec {
        duration: fields.duration("duration").unwrap_or_default(),
        abort_ratio: fields.ratio("abort-ratio").unwrap_or(0.0),
        timeout: timeout.unwrap_or_default(),
    }
}

/// The transactional producer groups, by name.
pub(super) fn producer_transaction(
    group: &ProducerSpec,
    fields: &Fields<'_>,
    cluster: &ClusterConfig,
) -> Option<TransactionSpec> {
    if !fields.has("transaction") {
        return None;
    }
    let is_not_idempotent = group.rules_out_idempotence();
    let limit =
        format!("a transactional group has at most {TRANSACTIONAL_PRODUCERS_MAX} producers");
    let rules = [
        (
            group.engine == EngineKind::Native,
            "the native engine has no transactions",
            "set `engine` to \"librdkafka\" or \"java\"",
        ),
        (
            group.share.is_some_and(|share| share.get() > 1),
            "transactional producers cannot share a client",
            "remove `share`",
        ),
        (
            group.count > TRANSACTIONAL_PRODUCERS_MAX,
            &limit,
            "lower `count`",
        ),
        (
            group.record.size_bytes < IDENTITY_BYTES,
            "transactions are audited by record identity",
            "use records of at least 20 B",
        ),
        (
            is_not_idempotent,
            "transactions require idempotence",
            "remove `acks`, `retries` and `enable.idempotence` from `config`",
        ),
        (
            group.config.contains_key("transaction.timeout.ms"),
            "`transaction.timeout.ms` cannot be set in `config`",
            "use `timeout` here",
        ),
    ];
    for (_, message, hint) in rules.into_iter().filter(|(is_broken, ..)| *is_broken) {
        fields.reject_key("transaction", message, hint);
    }
    Some(transaction(fields, cluster))
}
