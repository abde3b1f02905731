//! `[cluster]`.

use std::collections::BTreeMap;

use chaos_cluster::runtime::Capability;
use chaos_common::digits::counted;
use chaos_config::grammar::problem::{Problem, Severity};
use chaos_config::grammar::raw::Fields;
use chaos_config::properties::{self, Context, Files, Scope};
use chaos_model::secret::holds_secret;
use chaos_model::units::show_size;
use chaos_model::{ClusterConfig, Layout, NetworkMode, SmallDisk};
use chaos_steps::plan_state::release::{image, kafka};

use super::security;
use chaos_config::grammar::words;

#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) spec: ClusterConfig,
    /// `None` if the layout is invalid.
    pub(super) layout: Option<Layout>,
}

pub(super) fn read(fields: &Fields<'_>, files: &Files) -> Cluster {
    let layout = layout(fields);
    let mut spec = ClusterConfig {
        kafka: kafka(fields).unwrap_or_default(),
        security: security::read(fields),
        ..ClusterConfig::default()
    };
    // Stored plans can also list their racks among the properties.
    chaos_model::cluster::stored::decode(
        config(
            fields,
            Context {
                files,
                kafka: &spec.kafka,
                security: spec.security.as_ref(),
            },
        ),
        &mut spec,
    );
    if let Some(racks) = fields.texts("racks").filter(|racks| !racks.is_empty()) {
        if spec.config.contains_key("broker.rack") {
            fields.reject_key(
                "racks",
                "`racks` and `broker.rack` are mutually exclusive",
                "remove `broker.rack` from `config`",
            );
        }
        spec.racks = racks
            .iter()
            .filter_map(|rack| words::name(rack, "racks", fields.problems))
            .map(str::to_owned)
            .collect();
    }
    (spec.memory_bytes, spec.heap_bytes) = memory(fields);
    if fields.choice("network") == Some("host") {
        spec.network = NetworkMode::Host;
    }
    if let Some(layout) = layout {
        spec.layout = layout;
        spec.disk = disk(fields, layout);
    }
    spec.image = image(fields).map(str::to_owned);
    Cluster { spec, layout }
}

/// Kafka does not create an internal topic while it lacks brokers for its replicas.
pub(super) fn warn_of_internal_topics(fields: &Fields<'_>, spec: &ClusterConfig, layout: Layout) {
    let brokers = layout.brokers().len();
    for (property, users) in [
        ("offsets.topic.replication.factor", "consumer groups"),
        ("transaction.state.log.replication.factor", "transactions"),
        (
            "share.coordinator.state.topic.replication.factor",
            "share groups",
        ),
    ] {
        if let Some(replicas) = spec
            .config
            .get(property)
            .and_then(|value| value.parse().ok())
            .filter(|count: &usize| *count > brokers)
        {
            let message = format!(
                "`{property}` is {replicas}, but the cluster starts with {}",
                counted(brokers, "broker")
            );
            let hint = format!("{users} cannot start without that topic; lower it, or add brokers");
            fields
                .problems
                .push(Problem::warning(fields.key_span("config"), message).hint(hint));
        }
    }
}

/// Enables a capability that a step requires.
pub(super) fn provide(need: Capability, spec: &mut ClusterConfig) {
    spec.links.nodes |= need == Capability::NodeLinks;
    spec.links.clients |= matches!(need, Capability::ClientLinks | Capability::NewAddress);
    spec.is_single_use |= matches!(
        need,
        Capability::Upgrade | Capability::Features | Capability::NewAddress
    );
    // Neither the proxy nor the limit of a cgroup is part of what a reset restores.
    spec.is_single_use |= matches!(need, Capability::SlowLinks | Capability::SlowDisk);
    spec.proxies_replication |= need == Capability::SlowLinks;
    if need == Capability::Acls {
        security::enable_authorizer(spec);
    }
}

fn layout(fields: &Fields<'_>) -> Option<Layout> {
    let count = |key| {
        fields
            .integer(key)
            .and_then(|count| u16::try_from(count).ok())
    };
    let nodes = count("nodes");
    let brokers = count("brokers");
    let controllers = count("controllers");
    match (
        fields.has("nodes"),
        fields.has("brokers"),
        fields.has("controllers"),
    ) {
        (false, false, false) => Some(ClusterConfig::default().layout),
        (true, false, false) => Some(Layout::Combined { nodes: nodes? }),
        (false, true, true) => Some(Layout::Dedicated {
            brokers: brokers?,
            controllers: controllers?,
        }),
        (true, _, _) => None,
        (false, only_brokers, _) => {
            let (given, lacking) = if only_brokers {
                ("brokers", "controllers")
            } else {
                ("controllers", "brokers")
            };
            let problem = Problem::error(
                fields.key_span(given),
                format!("`{given}` requires `{lacking}`"),
            );
            fields.problems.push(
                problem
                    .hint("for combined broker and controller nodes, use `nodes = 3`")
                    .absent(),
            );
            None
        }
    }
}

fn config(fields: &Fields<'_>, context: Context<'_>) -> BTreeMap<String, String> {
    let merged = properties::merged(fields, Scope::Broker, context);
    let (secrets, mut others): (Vec<_>, Vec<_>) = merged
        .into_iter()
        .partition(|property| holds_secret(&property.key));
    for property in secrets {
        let message = format!("`{}` is a secret and cannot be set in a plan", property.key);
        fields.problems.push(
            Problem::error(property.key_span, message)
                .hint("configure TLS and SASL with `[cluster.security]`"),
        );
    }
    others.retain(|property| {
        let Some(prefix) = chaos_model::cluster::stored::reserved_prefix(&property.key) else {
            return true;
        };
        let problem = Problem::error(
            property.key_span.clone(),
            format!("`{}` is not a broker property", property.key),
        );
        fields.problems.push(problem.hint(format!(
            "remove it; names that begin with `{prefix}` are reserved"
        )));
        false
    });
    properties::values(&properties::validated(
        fields,
        others,
        Scope::Broker,
        context.kafka,
        Severity::Error,
    ))
}

fn disk(fields: &Fields<'_>, layout: Layout) -> Option<SmallDisk> {
    let disk = fields.table("disk")?;
    let broker = disk.integer("broker")?;
    let size_bytes = disk.size("size")?;
    let brokers = layout.brokers();
    let broker = brokers
        .iter()
        .copied()
        .find(|known| u64::try_from(known.0) == Ok(broker));
    if broker.is_none() {
        let known: Vec<String> = brokers.iter().map(ToString::to_string).collect();
        disk.reject(
            "broker",
            "the cluster has no broker with this ID",
            format!("the broker IDs are {}", known.join(", ")),
        );
    }
    Some(SmallDisk {
        broker: broker?,
        size_bytes,
    })
}

fn memory(fields: &Fields<'_>) -> (u64, u64) {
    let memory = fields.size("memory");
    let heap = fields.size("heap");
    if let (Some(memory), Some(heap)) = (memory, heap)
        && heap >= memory
    {
        let blamed_key = if fields.has("heap") { "heap" } else { "memory" };
        let message = format!(
            "a heap of {} does not fit in the node's memory limit of {}",
            show_size(heap),
            show_size(memory)
        );
        let hint = "set `memory` to about twice `heap`";
        fields.reject(blamed_key, message, hint);
    }
    (memory.unwrap_or_default(), heap.unwrap_or_default())
}
