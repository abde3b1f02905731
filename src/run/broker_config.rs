//! Checks with a broker that it knows the plan's broker properties. Kafka ignores unknown ones
//! without an error.
//!
//! The plan's check knows only some releases, and runs before `--kafka` applies. Topics need no
//! such check: Kafka rejects their unknown properties when they are created.

use std::collections::BTreeMap;

use chaos_cluster::Node;
use chaos_config::properties::{Scope, server_config};
use chaos_kafka::admin::{Admin, ConfigResource, ConfigValue};
use chaos_model::secret;
use chaos_plan::Scenario;

/// A warning for each unknown property that the plan's check has not reported.
pub(super) async fn warnings(admin: &Admin, nodes: &[Node], plan: &Scenario) -> Vec<String> {
    let names = unverified(plan);
    let Some((id, listener)) = super::topics::listeners(nodes)
        .first()
        .copied()
        .filter(|_| !names.is_empty())
    else {
        return Vec::new();
    };
    match admin
        .configs_of(listener, &ConfigResource::Broker(id), Some(&names))
        .await
    {
        Ok(reported) => {
            let warning = |name| {
                format!(
                    "broker {id} (Kafka {}) does not know `{name}`, and ignores it unless a \
                     plugin reads it",
                    plan.cluster.kafka
                )
            };
            unknown(&names, &reported)
                .into_iter()
                .map(warning)
                .collect()
        }
        Err(error) => vec![format!(
            "the broker properties could not be verified: broker {id}: {error}"
        )],
    }
}

/// A broker hides the values of secrets, so they cannot be verified.
fn unverified(plan: &Scenario) -> Vec<&str> {
    let is_reported =
        |name: &str| server_config::unavailable(Scope::Broker, name, &plan.checked_kafka).is_some();
    let is_skipped = |name: &str| {
        secret::is_secret(name) || server_config::is_external(name) || is_reported(name)
    };
    plan.cluster
        .config
        .keys()
        .map(String::as_str)
        .filter(|name| !is_skipped(name))
        .collect()
}

/// DescribeConfigs lists an unknown property too, but as sensitive and so without its value.
fn unknown<'n>(names: &[&'n str], reported: &BTreeMap<String, ConfigValue>) -> Vec<&'n str> {
    let has_value = |name: &str| {
        reported
            .get(name)
            .is_some_and(|property| property.value.is_some())
    };
    names
        .iter()
        .copied()
        .filter(|name| !has_value(name) && !server_config::is_password(name))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_property_without_a_reported_value_is_unknown_and_is_named_once() {
        let text = "name = 'p'\nproducers = []\n[cluster]\nracks = \
                    ['a']\n[cluster.config]\nKAFKA_OPTS = '-Da=b'\nnum.io.thread = \
                    4\nnum.io.threads = 4\ngroup.share.max.size = 9\ndelegation.token.secret.key \
                    = 'made-up'";
        let checked = chaos_plan::read("p.toml", text).unwrap();
        let names = unverified(&checked.plan);
        assert_eq!(names, ["group.share.max.size", "num.io.threads"]);
        let entry = |name: &str, value: Option<&str>| {
            (
                name.to_owned(),
                ConfigValue {
                    value: value.map(str::to_owned),
                    is_own: false,
                },
            )
        };
        let reported = BTreeMap::from([
            entry("group.share.max.size", None),
            entry("num.io.threads", Some("4")),
        ]);
        assert_eq!(unknown(&names, &reported), ["group.share.max.size"]);
    }
}
