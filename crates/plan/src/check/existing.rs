//! `[existing]`, `[compose]`, `[pods]`, `[[node]]` and `[watch]`.

use std::collections::BTreeMap;

use super::cluster::Cluster;
use chaos_common::ids::BrokerId;
use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::Fields;
use chaos_config::properties;
use chaos_model::{
    ClusterConfig, ExistingSpec, Layout, NodeAction, NodeControl, NodeMap, PodSelector, WatchSpec,
    check_kubernetes_name, secret,
};

/// Reads `[existing]`, and replaces the `[cluster]` settings with those that the cluster reported.
pub(super) fn read(root: &Fields<'_>, fields: &Fields<'_>, cluster: &mut Cluster) -> ExistingSpec {
    let text = |key| {
        fields
            .text(key)
            .map(|text| text.value.to_owned())
            .unwrap_or_default()
    };
    let ids = |key| {
        fields
            .ids_or_all(key)
            .into_iter()
            .flatten()
            .filter_map(|id| id.value.try_into().ok().map(BrokerId))
            .collect()
    };
    let options: Vec<String> = fields
        .texts("options")
        .into_iter()
        .flatten()
        .map(|word| current_option(word.value).to_owned())
        .collect();
    let existing = ExistingSpec {
        cluster_id: text("cluster-id"),
        brokers: ids("brokers"),
        controllers: ids("controllers"),
        reads_log: options.iter().any(|option| option == "--controller"),
        prefix: text("prefix"),
        options,
    };
    let spec = &mut cluster.spec;
    let has_settings = !spec.config.is_empty() || !spec.racks.is_empty() || spec.uses_zookeeper;
    if has_settings || spec.image.is_some() || spec.disk.is_some() || spec.security.is_some() {
        root.problems.push(Problem::note(
            root.key_span("cluster"),
            "the settings in [cluster] are not applied to an existing cluster",
        ));
    }
    let count = |ids: &[BrokerId]| u16::try_from(ids.len()).unwrap_or(u16::MAX);
    let brokers = count(&existing.brokers);
    let is_combined = existing
        .controllers
        .iter()
        .all(|id| existing.brokers.contains(id));
    let dedicated = Layout::Dedicated {
        brokers,
        controllers: count(&existing.controllers),
    };
    let layout = if is_combined {
        Layout::Combined { nodes: brokers }
    } else {
        dedicated
    };
    let ClusterConfig {
        kafka,
        memory_bytes,
        heap_bytes,
        ..
    } = std::mem::take(spec);
    *spec = ClusterConfig {
        kafka,
        layout,
        memory_bytes,
        heap_bytes,
        ..ClusterConfig::default()
    };
    chaos_model::cluster::stored::decode(properties::values(&fields.config("config")), spec);
    existing
}

pub(super) fn node_map(root: &Fields<'_>, existing: Option<&ExistingSpec>) -> NodeMap {
    let mut nodes = BTreeMap::new();
    for fields in root.tables("node") {
        let control = control(&fields);
        let Some(id) = fields
            .integer("id")
            .and_then(|id| id.try_into().ok())
            .map(BrokerId)
        else {
            continue;
        };
        if nodes.insert(id, control).is_some() {
            fields.reject(
                "id",
                format!("node {id} is mapped twice"),
                "map each node once",
            );
        }
        if existing.is_some_and(|cluster| {
            !cluster.brokers.contains(&id) && !cluster.controllers.contains(&id)
        }) {
            let problem = Problem::error(
                fields.span_of("id"),
                format!("the cluster does not list node {id}"),
            );
            fields.problems.push(problem.hint(
                "check that the node is running, and that --bootstrap names the intended cluster",
            ));
        }
    }
    NodeMap {
        compose: root
            .table("compose")
            .and_then(|fields| object_name(&fields, "project")),
        pods: pods(root),
        nodes,
    }
}

fn pods(root: &Fields<'_>) -> Option<PodSelector> {
    let fields = root.table("pods")?;
    let report = |span, message: &str, hint: &str| {
        root.problems
            .push(Problem::error(span, message.to_owned()).hint(hint.to_owned()));
    };
    if root.has("compose") || root.has("node") {
        report(
            root.key_span("pods"),
            "[pods] excludes [compose] and [[node]]",
            "map the nodes in one way",
        );
    }
    let selector = fields.text("selector");
    let namespace = fields.text("namespace");
    if let Some(empty) = selector
        .as_ref()
        .filter(|selector| selector.value.trim().is_empty())
    {
        report(
            empty.span.clone(),
            "an empty `selector` would select every pod",
            "for example `selector = \"app=kafka\"`",
        );
    }
    if let Some((name, Err(hint))) = namespace
        .as_ref()
        .map(|name| (name, check_kubernetes_name(name.value)))
    {
        report(name.span.clone(), "`namespace` is not a valid name", hint);
    }
    Some(PodSelector {
        selector: selector?.value.to_owned(),
        namespace: namespace.map(|name| name.value.to_owned()),
    })
}

/// The name of a container or project, which becomes part of a request to the container engine.
fn object_name(fields: &Fields<'_>, key: &str) -> Option<String> {
    let name = fields.text(key)?;
    let is_allowed =
        |character: char| character.is_ascii_alphanumeric() || "._-".contains(character);
    if !name
        .value
        .starts_with(|first: char| first.is_ascii_alphanumeric())
        || !name.value.chars().all(is_allowed)
    {
        let problem = Problem::error(
            name.span,
            format!("`{key}` = {:?} is not a valid name", name.value),
        );
        fields.problems.push(
            problem.hint("use letters, digits, `.`, `_` or `-`, beginning with a letter or digit"),
        );
    }
    Some(name.value.to_owned())
}

fn control(fields: &Fields<'_>) -> NodeControl {
    let report = |span, message: String, hint: &str| {
        fields
            .problems
            .push(Problem::error(span, message).hint(hint.to_owned()));
    };
    let command = |key: &'static str| {
        let words: Vec<String> = fields
            .texts(key)?
            .iter()
            .map(|word| word.value.to_owned())
            .collect();
        if words.first().is_none_or(String::is_empty)
            || words.iter().any(|word| word.contains('\0'))
        {
            report(
                fields.span_of(key),
                format!("`{key}` must begin with a program and contain no NUL"),
                "for example `[\"./restart\"]`",
            );
        }
        if fields.has("container") {
            report(
                fields.key_span(key),
                format!("`{key}` and `container` are mutually exclusive"),
                "remove one of them",
            );
        }
        Some(words)
    };
    let mut commands = BTreeMap::new();
    for action in NodeAction::ALL {
        let key = action.name();
        let Some(words) = command(key) else { continue };
        if let Some(repair) = action
            .repair()
            .map(NodeAction::name)
            .filter(|repair| !fields.has(repair) && !fields.has("container"))
        {
            report(
                fields.key_span(key),
                format!("`{key}` requires `{repair}`"),
                "chaos injects only faults that it can undo",
            );
        }
        commands.insert(action, words);
    }
    let shell = command("shell").unwrap_or_default();
    if !fields.has("container")
        && NodeAction::ALL
            .iter()
            .all(|action| !fields.has(action.name()))
    {
        report(
            fields.span.clone(),
            "[[node]] requires `container` or commands".to_owned(),
            "for example `container = \"kafka-1\"`",
        );
    }
    let secrets = commands
        .values()
        .chain([&shell])
        .flat_map(|words| secret::secrets_in_invocation(words, &BTreeMap::new()))
        .collect();
    object_name(fields, "container").map_or(
        NodeControl::Commands {
            commands,
            shell,
            secrets,
        },
        NodeControl::Container,
    )
}

pub(super) fn watch(root: &Fields<'_>) -> Option<WatchSpec> {
    let fields = root.table("watch")?;
    if root.has("step") {
        root.reject_key(
            "watch",
            "[watch] and [[step]] are mutually exclusive",
            "remove one of them; a watch only observes what others do",
        );
    }
    Some(WatchSpec {
        duration: fields.duration("for"),
    })
}

/// The groups that client link faults affect. They must be behind the proxy, because the brokers
/// advertise their own addresses.
pub(super) fn linked_groups(
    proxied: [&[Fields<'_>]; 2],
    direct: [&[Fields<'_>]; 2],
    is_affected: impl Fn(&str) -> bool,
) -> Vec<String> {
    let can_be_proxied = |fields: &Fields<'_>| !fields.has("share") && !fields.has("bootstrap");
    let groups = proxied
        .into_iter()
        .flatten()
        .map(|fields| (fields, can_be_proxied(fields)));
    let mut names = Vec::new();
    for (fields, can_be_proxied) in
        groups.chain(direct.into_iter().flatten().map(|fields| (fields, false)))
    {
        let Some(name) = fields.text("name").filter(|name| is_affected(name.value)) else {
            continue;
        };
        if !can_be_proxied {
            let message = format!(
                "on an existing cluster, client link faults cannot reach `{}`",
                name.value
            );
            let hint = "they reach applications, consumer groups, and producers without `share` \
                        or `bootstrap`; set `group` in the step";
            fields
                .problems
                .push(Problem::error(name.span, message).hint(hint));
        }
        names.push(name.value.to_owned());
    }
    names
}

/// Early releases stored `--node-map` under its former name. The commands that a report suggests
/// repeat these options.
fn current_option(word: &str) -> &str {
    if word == "--nodes" {
        "--node-map"
    } else {
        word
    }
}
