//! Rewrites the user's Compose model into a private one for a run. No I/O.
//!
//! All names are replaced, so that nothing can be mistaken for one of the user's containers,
//! networks or volumes.

use std::collections::{BTreeSet, HashMap};

use serde_json::{Map, Value, json};

use crate::confinement::addresses::Invocation;
use chaos_common::ordering::{CollectTree, Tree};
use chaos_model::ComposeService;

/// Service keys that would name a container, restart it during a step, or refer to something
/// outside the project.
const DROPPED: [&str; 11] = [
    "container_name",
    "restart",
    "deploy",
    "scale",
    "build",
    "develop",
    "profiles",
    "links",
    "external_links",
    "volumes_from",
    "extends",
];

pub(super) fn private_model(
    model: &Value,
    spec: &ComposeService,
    labels: &HashMap<String, String>,
) -> Result<Value, String> {
    let names: BTreeSet<&str> = spec
        .with
        .iter()
        .chain([&spec.service])
        .map(String::as_str)
        .collect_tree();
    let mut services = Map::new();
    let mut volumes = Map::new();
    for &name in &names {
        let Some(mut service) = model["services"][name].as_object().cloned() else {
            let known = Vec::from_iter(
                model["services"]
                    .as_object()
                    .into_iter()
                    .flat_map(Map::keys)
                    .map(String::as_str),
            );
            return Err(format!(
                "{} has no service `{name}`; it has: {}",
                spec.file,
                known.join(", ")
            ));
        };
        // The name under which `compose build` stores the image.
        service.entry("image").or_insert_with(|| {
            format!("{}-{name}", model["name"].as_str().unwrap_or_default()).into()
        });
        let limits = service
            .get("deploy")
            .and_then(|deploy| deploy.get("resources"))
            .cloned();
        service.retain(|key, _| !DROPPED.contains(&key.as_str()));
        service.extend(limits.map(|limits| ("deploy".to_owned(), json!({ "resources": limits }))));
        service.insert("pull_policy".to_owned(), "never".into());
        if let Some(needed) = service.get_mut("depends_on").and_then(Value::as_object_mut) {
            needed.retain(|other, _| names.contains(other.as_str()) && *other != spec.service);
        }
        match service.get("network_mode").and_then(Value::as_str) {
            Some("host") => {}
            Some(mode) => {
                return Err(format!(
                    "the service `{name}` has `network_mode: {mode}`; remove it, or use `host`"
                ));
            }
            None => {
                let networks = service
                    .get("networks")
                    .and_then(Value::as_object)
                    .into_iter()
                    .flat_map(Map::values);
                let aliases = networks
                    .filter_map(|network| network["aliases"].as_array())
                    .flatten()
                    .filter_map(Value::as_str);
                let aliases = BTreeSet::of(aliases.chain(other_host_names(model, name, &names)));
                service.insert(
                    "networks".to_owned(),
                    json!({ "default": { "aliases": aliases } }),
                );
            }
        }
        let mounts = service
            .get("volumes")
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        let named = mounts
            .filter(|mount| mount["type"] == "volume")
            .filter_map(|mount| mount["source"].as_str());
        volumes.extend(named.map(|volume| (volume.to_owned(), json!({ "labels": labels }))));
        let service_labels = service.entry("labels").or_insert_with(|| json!({}));
        for (label, value) in labels {
            service_labels[label] = value.as_str().into();
        }
        services.insert(name.to_owned(), service.into());
    }
    let mut private_model = json!(
        {
            "services": services,
            "volumes": volumes,
            "networks": { "default": { "labels": labels } }
        }
    );
    for kept in ["configs", "secrets"]
        .into_iter()
        .filter(|key| model[key].is_object())
    {
        private_model[kept] = model[kept].clone();
    }
    Ok(private_model)
}

/// A service's container name and the names that `links` give it are host names too.
fn other_host_names<'a>(
    model: &'a Value,
    name: &'a str,
    kept: &'a BTreeSet<&str>,
) -> impl Iterator<Item = &'a str> {
    let links = kept
        .iter()
        .filter_map(|other| model["services"][other]["links"].as_array())
        .flatten();
    let linked = links.filter_map(move |link| link.as_str()?.strip_prefix(name)?.strip_prefix(':'));
    model["services"][name]["container_name"]
        .as_str()
        .into_iter()
        .chain(linked)
}

pub(super) fn services(model: &Value) -> impl Iterator<Item = (&String, &Value)> {
    model["services"].as_object().into_iter().flatten()
}

/// The services that the kept ones depend on, and that are neither kept nor the broker.
pub(super) fn left_out<'a>(model: &'a Value, spec: &ComposeService) -> BTreeSet<&'a String> {
    let is_kept = |name: &String| *name == spec.service || spec.with.contains(name);
    let needed = services(model)
        .filter(|(name, _)| is_kept(name))
        .filter_map(|(_, service)| service["depends_on"].as_object());
    needed
        .flat_map(Map::keys)
        .filter(|name| !is_kept(name) && **name != spec.kafka_host)
        .collect_tree()
}

/// Whether another service waits for this one to exit, as for a migration.
pub(super) fn is_one_off(model: &Value, name: &str) -> bool {
    services(model).any(|(_, service)| {
        service["depends_on"][name]["condition"] == "service_completed_successfully"
    })
}

/// Sets these variables of a service, and its command unless that is empty.
pub(super) fn apply(service: &mut Value, invocation: &Invocation) {
    let escaped = |text: &String| Value::from(text.replace('$', "$$"));
    for (name, value) in &invocation.variables {
        service["environment"][name] = escaped(value);
    }
    if !invocation.command.is_empty() {
        service["entrypoint"] = invocation.command.iter().map(escaped).collect();
        service["command"] = json!([]);
    }
}

/// Gives the other services the bootstrap servers: in a variable, for the placeholder, and in place
/// of each `KAFKA_HOST:PORT`.
pub(super) fn connect_to_kafka(model: &mut Value, spec: &ComposeService, servers: &[String]) {
    let fill = |text: &str| {
        let text = text
            .replace("{bootstrap}", &servers.join(","))
            .replace("{prefix}", "");
        if spec.with.contains(&spec.kafka_host) {
            text
        } else {
            with_address(&text, &spec.kafka_host, &servers[0])
        }
    };
    for name in &spec.with {
        let service = &mut model["services"][name];
        if service["environment"]["KAFKA_BOOTSTRAP_SERVERS"].is_null() {
            service["environment"]["KAFKA_BOOTSTRAP_SERVERS"] = "{bootstrap}".into();
        }
        for key in ["environment", "command", "entrypoint", "healthcheck"] {
            if let Some(value) = service.get_mut(key) {
                change_strings(value, &fill);
            }
        }
    }
    let configs = model
        .get_mut("configs")
        .and_then(Value::as_object_mut)
        .into_iter()
        .flat_map(Map::values_mut);
    for content in configs.filter_map(|config| config.get_mut("content")) {
        change_strings(content, &fill);
    }
}

pub(super) fn change_strings(value: &mut Value, change: &dyn Fn(&str) -> String) {
    match value {
        Value::String(text) => *text = change(text),
        Value::Array(items) => {
            for item in items.iter_mut() {
                change_strings(item, change);
            }
        }
        Value::Object(fields) => {
            for field in fields.values_mut() {
                change_strings(field, change);
            }
        }
        _ => {}
    }
}

/// Replaces `host` with any port, but not in another host name, or as a user with a password or an
/// image with a version.
fn with_address(text: &str, host: &str, address: &str) -> String {
    let mut replaced = String::new();
    let mut copied = 0;
    for (start, found) in text.match_indices(&format!("{host}:")) {
        let port = &text[start + found.len()..];
        let after = port.trim_start_matches(|next: char| next.is_ascii_digit());
        let joins = |next: char| next.is_alphanumeric() || "._-".contains(next);
        if after.len() < port.len()
            && !text[..start].ends_with(joins)
            && !after.starts_with(|next| joins(next) || next == '@')
        {
            replaced.extend([&text[copied..start], address]);
            copied = text.len() - after.len();
        }
    }
    replaced + &text[copied..]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(service: &str, with: &[&str]) -> ComposeService {
        let with = with.iter().map(|name| (*name).to_owned()).collect();
        ComposeService {
            file: "compose.yaml".to_owned(),
            service: service.to_owned(),
            with,
            kafka_host: "kafka".to_owned(),
            ..Default::default()
        }
    }

    fn model() -> Value {
        json!({
            "name": "shop",
            "services": {
                "kafka": { "image": "apache/kafka" },
                "db": {
                    "image": "postgres",
                    "container_name": "pg",
                    "volumes": [{ "type": "volume", "source": "data", "target": "/data" }]
                },
                "billing": {
                    "build": { "context": "." },
                    "restart": "always",
                    "links": ["db:database", "kafka"],
                    "depends_on": { "kafka": {}, "db": {} },
                    "networks": { "shared": { "aliases": ["api"] } },
                },
                "sidecar": { "image": "x", "network_mode": "service:billing" },
            },
            "networks": { "shared": { "name": "company", "external": true } },
            "volumes": { "data": { "name": "production-data", "external": true } },
        })
    }

    #[test]
    fn only_the_named_services_remain_and_none_uses_a_name_of_the_user() {
        let labels = HashMap::from([("run".to_owned(), "r".to_owned())]);
        let run_labels = json!({ "run": "r" });
        let expected = json!({
            "services": {
                "db": {
                    "image": "postgres",
                    "pull_policy": "never",
                    "labels": run_labels,
                    "networks": { "default": { "aliases": ["database", "pg"] } },
                    "volumes": [{ "type": "volume", "source": "data", "target": "/data" }],
                },
                "billing": {
                    "image": "shop-billing",
                    "pull_policy": "never",
                    "labels": run_labels,
                    "depends_on": { "db": {} },
                    "networks": { "default": { "aliases": ["api"] } },
                },
            },
            "networks": { "default": { "labels": run_labels } },
            "volumes": { "data": { "labels": run_labels } },
        });
        assert_eq!(
            private_model(&model(), &spec("billing", &["db"]), &labels),
            Ok(expected)
        );
    }

    #[test]
    fn the_other_services_get_the_address_of_kafka() {
        let mut model = json!({
            "services": {
                "app": { "command": ["kafka:9092"] },
                "registry": {
                    "environment": {
                        "A": "PLAINTEXT://kafka:29092,kafka:9",
                        "B": "{bootstrap} {prefix}t",
                        "C": null
                    },
                    "command": ["my-kafka:9092", "pg://kafka:123@db", "kafka:4.3.0", "kafka:"],
                },
            },
            "configs": { "c": { "content": "servers=kafka:9092" } },
        });
        let mut expected = model.clone();
        expected["services"]["registry"]["environment"] = json!(
            {
                "A": "PLAINTEXT://h:1,h:1",
                "B": "h:1,h:2 t",
                "C": null,
                "KAFKA_BOOTSTRAP_SERVERS": "h:1,h:2"
            }
        );
        expected["configs"]["c"]["content"] = "servers=h:1".into();
        connect_to_kafka(
            &mut model,
            &spec("app", &["registry"]),
            &["h:1", "h:2"].map(str::to_owned),
        );
        assert_eq!(model, expected);
    }

    #[test]
    fn a_service_that_cannot_be_isolated_is_rejected() {
        let error =
            |service| private_model(&model(), &spec(service, &[]), &HashMap::new()).unwrap_err();
        assert_eq!(
            error("biling"),
            "compose.yaml has no service `biling`; it has: billing, db, kafka, sidecar"
        );
        assert!(error("sidecar").contains("`network_mode: service:billing`"));
    }
}
