//! `metadata = "zookeeper"` in `[cluster]`, and the settings that conflict with it.

use super::cluster::Cluster;
use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::Fields;
use chaos_model::{ClusterConfig, Layout, NetworkMode, supports_zookeeper};

/// Prefixes of the properties that describe the connection to another ensemble, as a production
/// `server.properties` does.
const SET_BY_RUN: [&str; 4] = [
    "zookeeper.ssl.",
    "zookeeper.set.acl",
    "zookeeper.clientcnxnsocket",
    "zookeeper.metadata.migration.",
];
const CONNECT: &str = "zookeeper.connect";

/// Switches the cluster to ZooKeeper mode if the section asks for it.
pub(super) fn apply(fields: &Fields<'_>, cluster: &mut Cluster) {
    let spec = &mut cluster.spec;
    if fields.choice("metadata") != Some("zookeeper") {
        return;
    }
    if let Layout::Combined { nodes } = spec.layout {
        spec.layout = Layout::Dedicated {
            brokers: nodes,
            controllers: 1,
        };
        cluster.layout = cluster.layout.map(|_| spec.layout);
    }
    reject_unsupported(fields, spec);
    check_properties(fields, spec);
    spec.uses_zookeeper = true;
}

fn reject_unsupported(fields: &Fields<'_>, spec: &ClusterConfig) {
    // An invalid version is empty, and has been reported.
    if !spec.kafka.is_empty() && !supports_zookeeper(&spec.kafka) {
        fields.reject(
            "metadata",
            format!("Kafka {} has no ZooKeeper mode", spec.kafka),
            "set `kafka = \"3.9\"`, or remove `metadata`",
        );
    }
    if spec.network == NetworkMode::Host && spec.layout.controllers().len() > 1 {
        let message = "several ZooKeeper servers cannot run on the host network".to_owned();
        fields.reject(
            "controllers",
            message,
            "set `controllers = 1`, or remove `network`",
        );
    }
    if spec
        .security
        .as_ref()
        .and_then(|security| security.login.as_ref())
        .is_some_and(|login| login.mechanism != "PLAIN")
    {
        let message = "SCRAM users cannot be created in ZooKeeper mode".to_owned();
        fields.reject(
            "metadata",
            message,
            "set `mechanism = \"PLAIN\"` in [cluster.security], or remove `metadata`",
        );
    }
}

fn check_properties(fields: &Fields<'_>, spec: &mut ClusterConfig) {
    let span = fields.span_of("metadata");
    spec.config.retain(|name, _| {
        let is_set_by_run =
            name == CONNECT || SET_BY_RUN.iter().any(|prefix| name.starts_with(prefix));
        if is_set_by_run {
            fields.problems.push(Problem::note(
                span.clone(),
                format!("`{name}` is ignored: brokers connect to the run's ZooKeeper"),
            ));
        }
        !is_set_by_run
    });
    if spec.config.contains_key("broker.session.timeout.ms")
        && !spec.config.contains_key("zookeeper.session.timeout.ms")
    {
        let message = "`broker.session.timeout.ms` has no effect in ZooKeeper mode; sessions \
                       expire after `zookeeper.session.timeout.ms`";
        fields.problems.push(
            Problem::warning(span, message)
                .hint("set that property in `config`; its default is 18000"),
        );
    }
}
