//! Consumer groups, transactions, applications and node maps in `chaos plan show`.

use serde_json::{Value, json};

use super::show::properties;
use chaos_common::clock::millis;
use chaos_model::describe::join;
use chaos_model::secret::{describe_node_command, mask_command, mask_env, mask_properties};
use chaos_model::units::show_duration;
use chaos_model::{
    AppSecurity, AppSpec, BootstrapServer, ComposeService, GroupSpec, NodeControl, NodeMap,
    TransactionSpec,
};

pub fn text(group: &GroupSpec) -> Vec<String> {
    let GroupSpec {
        name,
        count,
        engine,
        commit,
        ..
    } = group;
    let topics = if group.topics.len() > 4 {
        format!("{} topics", group.topics.len())
    } else {
        join(&group.topics)
    };
    let output = group
        .output
        .as_ref()
        .map_or_else(String::new, |topic| format!(", writes to {topic}"));
    let process = show_duration(group.process);
    let on_assign = show_duration(group.on_assign);
    let mut lines = vec![
        format!(
            "{name}: {count} {} member{}, reads {topics}{output}",
            engine.name(),
            if *count == 1 { "" } else { "s" }
        ),
        format!(
            "  {process} per record, {on_assign} per assignment, commit {}",
            commit.name()
        ),
    ];
    lines.extend(group.bootstrap.as_deref().map(bootstrap));
    lines.extend(group.transaction.as_ref().map(transaction));
    lines.extend(properties(&group.config).map(|config| format!("  {config}")));
    lines
}

pub(super) fn bootstrap(list: &[BootstrapServer]) -> String {
    format!("  bootstrap {}", BootstrapServer::texts(list).join(", "))
}

pub(super) fn transaction(spec: &TransactionSpec) -> String {
    format!(
        "  transactions of {}, abort ratio {}, timeout {}",
        show_duration(spec.duration),
        spec.abort_ratio,
        show_duration(spec.timeout)
    )
}

pub(super) fn json(group: &GroupSpec) -> Value {
    json!({
        "name": group.name,
        "count": group.count,
        "topics": group.topics,
        "engine": group.engine.name(),
        "config": mask_properties(&group.config),
        "process_us": group.process.as_micros() as u64,
        "on_assign_ms": millis(group.on_assign),
        "commit": group.commit,
        "output": group.output,
        "bootstrap": group.bootstrap.as_deref().map(BootstrapServer::texts),
        "transaction": group.transaction.as_ref().map(transaction_json),
    })
}

pub(super) fn transaction_json(spec: &TransactionSpec) -> Value {
    json!(
        {
            "duration_ms": millis(spec.duration),
            "abort_ratio": spec.abort_ratio,
            "timeout_ms": millis(spec.timeout)
        }
    )
}

/// Arguments are quoted and escaped, since this is what a user reviews before `--allow-exec`.
pub fn app_text(app: &AppSpec) -> Vec<String> {
    let mut lines = vec![format!(
        "{}: {} instance{}",
        app.name,
        app.count,
        if app.count == 1 { "" } else { "s" }
    )];
    lines.extend(app.image.as_ref().map(|image| format!("  image {image}")));
    lines.extend(app.compose.as_ref().map(|service| {
        format!(
            "  service {} of {:?}, with {:?}",
            service.service, service.file, service.with
        )
    }));
    lines.extend(
        app.compose
            .iter()
            .flat_map(compose_paths)
            .map(|(key, paths)| format!("  {} {paths:?}", key.replace('_', "-"))),
    );
    lines.extend(super::show_effects::program("command", &app.program));
    if !app.existing_topics.is_empty() {
        lines.push(format!(
            "  existing topics {}",
            chaos_common::digits::joined(&app.existing_topics, ", ")
        ));
    }
    lines.extend(
        app.listen
            .map(|port| format!("  bootstrap server on port {port}")),
    );
    lines.extend(app.security.as_ref().map(|security| {
        format!(
            "  {} to its proxy, which authenticates to the cluster",
            security.protocol()
        )
    }));
    lines
}

/// The lists of paths that the plan gives.
fn compose_paths(service: &ComposeService) -> impl Iterator<Item = (&'static str, &Vec<String>)> {
    let mounts = [
        ("private_mounts", &service.private_mounts),
        ("shared_mounts", &service.shared_mounts),
    ];
    service
        .overrides
        .iter()
        .map(|paths| ("overrides", paths))
        .chain(mounts.into_iter().filter(|(_, paths)| !paths.is_empty()))
}

pub fn rule_text(rule: &chaos_model::RuleSpec) -> String {
    let after = rule
        .after
        .as_ref()
        .map(|earlier| format!(" after {earlier},"))
        .unwrap_or_default();
    format!("{} ({}):{after} {}", rule.name, rule.app, rule.fault)
}

pub(super) fn app_json(app: &AppSpec) -> Value {
    let mut value = json!({
        "name": app.name,
        "count": app.count,
        "command": mask_command(&app.program.command),
        "image": app.image,
        "env": mask_env(&app.program.env),
        "start_within_ms": millis(app.start_within),
    });
    let compose = app.compose.as_ref().map(|service| {
        let mut compose =
            json!({ "file": service.file, "service": service.service, "with": service.with });
        for (key, paths) in compose_paths(service) {
            compose[key] = json!(paths);
        }
        compose
    });
    if !app.program.allowed_addresses.is_empty() {
        value["allow_connect"] = json!(super::show_effects::allowed_addresses(&app.program));
    }
    if !app.existing_topics.is_empty() {
        value["existing_topics"] = json!(app.existing_topics);
    }
    for (key, entry) in [
        ("compose", json!(compose)),
        ("directory", json!(app.program.directory)),
        ("listen", json!(app.listen)),
        (
            "security",
            json!(app.security.as_ref().map(AppSecurity::protocol)),
        ),
    ] {
        if !entry.is_null() {
            value[key] = entry;
        }
    }
    value
}

/// How faults reach the nodes of an existing cluster: a line for each container or command.
pub fn node_text(map: &NodeMap) -> Vec<String> {
    let mut lines = Vec::from_iter(
        map.compose
            .iter()
            .map(|project| format!("the containers of the Compose project {project}")),
    );
    lines.extend(
        map.pods
            .iter()
            .map(|pods| format!("the pods that match {}", pods.selector)),
    );
    for (node, control) in &map.nodes {
        match control {
            NodeControl::Container(name) | NodeControl::Pod(name) => {
                lines.push(format!("node {node}: the container {name}"));
            }
            NodeControl::Commands {
                commands, shell, ..
            } => {
                if !shell.is_empty() {
                    lines.push(format!(
                        "node {node}, shell: {}",
                        describe_node_command(shell)
                    ));
                }
                lines.extend(commands.iter().map(|(action, words)| {
                    format!(
                        "node {node}, {}: {}",
                        action.name(),
                        describe_node_command(words)
                    )
                }));
            }
        }
    }
    lines
}
