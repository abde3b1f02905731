//! Rewrites the user's Compose model into a private one for a run. No I/O.
//!
//! All names are replaced, so that nothing can be mistaken for one of the user's containers, networks or volumes.

use std::collections::{BTreeSet, HashMap};

use serde_json::{Map, Value, json};

use crate::model::ComposeService;

/// Service keys that would name a container, restart it during a step, or refer to something outside the project.
const DROPPED: [&str; 11] =
    ["container_name", "restart", "deploy", "scale", "build", "develop", "profiles", "links", "external_links", "volumes_from", "extends"];

/// The private model, and whether the application is on the host's network.
pub(super) fn private_model(model: &Value, spec: &ComposeService, labels: &HashMap<String, String>) -> Result<(Value, bool), String> {
    let names: BTreeSet<&str> = spec.with.iter().chain([&spec.service]).map(String::as_str).collect();
    let (mut services, mut volumes) = (Map::new(), Map::new());
    for &name in &names {
        let Some(mut service) = model["services"][name].as_object().cloned() else {
            let known = Vec::from_iter(model["services"].as_object().into_iter().flat_map(Map::keys).map(String::as_str));
            return Err(format!("{} has no service `{name}`; it has: {}", spec.file, known.join(", ")));
        };
        // The name under which `compose build` stores the image.
        service.entry("image").or_insert_with(|| format!("{}-{name}", model["name"].as_str().unwrap_or_default()).into());
        let limits = service.get("deploy").and_then(|deploy| deploy.get("resources")).cloned();
        service.retain(|key, _| !DROPPED.contains(&key.as_str()));
        service.extend(limits.map(|limits| ("deploy".to_owned(), json!({ "resources": limits }))));
        service.insert("pull_policy".to_owned(), "never".into());
        if let Some(needed) = service.get_mut("depends_on").and_then(Value::as_object_mut) {
            needed.retain(|other, _| names.contains(other.as_str()) && *other != spec.service);
        }
        match service.get("network_mode").and_then(Value::as_str) {
            Some("host") => {}
            Some(mode) => return Err(format!("the service `{name}` has `network_mode: {mode}`; remove it, or use `host`")),
            None => {
                let networks = service.get("networks").and_then(Value::as_object).into_iter().flat_map(Map::values);
                let aliases = Vec::from_iter(networks.filter_map(|network| network["aliases"].as_array()).flatten().cloned());
                service.insert("networks".to_owned(), json!({ "default": { "aliases": aliases } }));
            }
        }
        let mounts = service.get("volumes").and_then(Value::as_array).into_iter().flatten();
        let named = mounts.filter(|mount| mount["type"] == "volume").filter_map(|mount| mount["source"].as_str());
        volumes.extend(named.map(|volume| (volume.to_owned(), json!({ "labels": labels }))));
        let own = service.entry("labels").or_insert_with(|| json!({}));
        labels.iter().for_each(|(label, value)| own[label] = value.as_str().into());
        services.insert(name.to_owned(), service.into());
    }
    let is_on_host = services[&spec.service].get("network_mode").is_some();
    let mut private_model = json!({ "services": services, "volumes": volumes, "networks": { "default": { "labels": labels } } });
    for kept in ["configs", "secrets"].into_iter().filter(|key| model[key].is_object()) {
        private_model[kept] = model[kept].clone();
    }
    Ok((private_model, is_on_host))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(service: &str, with: &[&str]) -> ComposeService {
        let with = with.iter().map(|name| (*name).to_owned()).collect();
        ComposeService { file: "compose.yaml".to_owned(), service: service.to_owned(), with, kafka_host: "kafka".to_owned() }
    }

    fn model() -> Value {
        json!({
            "name": "shop",
            "services": {
                "kafka": { "image": "apache/kafka" },
                "db": { "image": "postgres", "container_name": "db", "volumes": [{ "type": "volume", "source": "data", "target": "/data" }] },
                "billing": {
                    "build": { "context": "." },
                    "restart": "always",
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
        let own = json!({ "run": "r" });
        let expected = json!({
            "services": {
                "db": {
                    "image": "postgres",
                    "pull_policy": "never",
                    "labels": own,
                    "networks": { "default": { "aliases": [] } },
                    "volumes": [{ "type": "volume", "source": "data", "target": "/data" }],
                },
                "billing": {
                    "image": "shop-billing",
                    "pull_policy": "never",
                    "labels": own,
                    "depends_on": { "db": {} },
                    "networks": { "default": { "aliases": ["api"] } },
                },
            },
            "networks": { "default": { "labels": own } },
            "volumes": { "data": { "labels": own } },
        });
        assert_eq!(private_model(&model(), &spec("billing", &["db"]), &labels), Ok((expected, false)));
    }

    #[test]
    fn a_service_that_cannot_be_isolated_is_rejected() {
        let error = |service| private_model(&model(), &spec(service, &[]), &HashMap::new()).unwrap_err();
        assert_eq!(error("biling"), "compose.yaml has no service `biling`; it has: billing, db, kafka, sidecar");
        assert!(error("sidecar").contains("`network_mode: service:billing`"));
    }
}
