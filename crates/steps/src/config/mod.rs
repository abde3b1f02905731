//! `config`: changes properties of a topic or a broker, confirmed by DescribeConfigs.
//!
//! A broker accepts and reports only its own properties. They are restored on a kept cluster. Topic
//! properties are not, because the next run recreates the topics.

mod dynamic;

pub use self::dynamic::{Risk, risk_of};
use super::node::{self, BROKER};
use super::prelude::*;
use crate::fault::ADMIN_CLIENT_ID;
use chaos_cluster::Cluster;
use chaos_common::clock::Clock;
use chaos_common::ordering::CollectTree;
use chaos_config::grammar::problem::Severity;
use chaos_config::properties;
use chaos_config::properties::Scope;
use chaos_kafka::admin::{ConfigChange, ConfigResource, ConfigValue};
use chaos_model::secret::holds_secret;

static KEYS: Table = arguments(
    "`config`",
    "config",
    "Changes dynamic topic or broker properties. Requires `set`, `unset` or both.",
    &[
        key(
            "topic",
            TOPIC_NAME,
            Optional,
            "topic = \"orders\"",
            "Topic name.",
        ),
        BROKER,
        key(
            "set",
            Kind::Config { producer: false },
            Optional,
            "set = { \"retention.ms\" = 60000 }",
            "Properties to set.",
        ),
        key(
            "unset",
            Kind::List(&Kind::Text {
                what: "a property name in quotes",
                pattern: "",
            }),
            Optional,
            "unset = [\"retention.ms\"]",
            "Properties whose overrides are removed.",
        ),
    ],
    &[OneOf {
        keys: &["topic", "broker"],
        required: true,
    }],
);

const FOOTPRINT: Footprint = Footprint::OWN.needs(&[
    (ApiKey::DescribeConfigs, 1),
    (ApiKey::IncrementalAlterConfigs, 0),
]);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::AdminChange,
    FOOTPRINT,
    read,
    "config = { topic = \"orders\", set = { \"min.insync.replicas\" = 1 } }",
)
.about("Changes dynamic topic or broker properties.");

type ReportedConfigs = BTreeMap<String, ConfigValue>;

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let change = change(arguments, plan_state);
    if arguments.has("topic") {
        let topic = arguments.text("topic")?;
        plan_state.topic(&topic)?;
        let change = change?;
        topics::config(arguments, "set", Severity::Warning, plan_state);
        return Some(topic_operation(&topic.value.into(), &change));
    }
    let target = targets::read(arguments, plan_state)?;
    let span = arguments.span_of("broker");
    let is_dedicated = !plan_state.nodes.uses_zookeeper
        && plan_state
            .layout
            .is_some_and(|layout| layout.brokers() != layout.controllers());
    if target == Target::Controller && is_dedicated {
        let message = "the active controller is not a broker in this cluster";
        return plan_state.reject(
            span,
            message,
            "this step can only reconfigure brokers; use `config` of [cluster] to configure all \
             nodes",
        );
    }
    let change = change?;
    dynamic::warn_of_static(arguments, plan_state);
    Some(broker_operation(&target, &change))
}

fn change(arguments: &Fields<'_>, plan_state: &PlanState<'_>) -> Option<PropertyChange> {
    let properties = properties::inline(
        arguments,
        "set",
        if arguments.has("topic") {
            Scope::Topic
        } else {
            Scope::Broker
        },
    );
    let names = arguments.texts("unset").unwrap_or_default();
    let mut is_valid = true;
    let mut reject = |span: Range<usize>, message: &str, hint: &str| {
        plan_state.error(span, message, hint);
        is_valid = false;
    };
    if properties.is_empty() && names.is_empty() {
        let span = if arguments.has("set") {
            arguments.span_of("set")
        } else {
            arguments.span.clone()
        };
        reject(
            span,
            "`config` requires at least one property in `set` or `unset`",
            "for example `set = { \"retention.ms\" = 60000 }`",
        );
    }
    let keys = properties
        .iter()
        .map(|property| (property.key.as_str(), &property.key_span));
    for (key, span) in keys.chain(names.iter().map(|name| (name.value, &name.span))) {
        if RESERVED_PROPERTIES.contains(&key) {
            let hint =
                "remove it; chaos derives this property from the nodes and ports of each run";
            reject(
                span.clone(),
                &format!("`{key}` cannot be changed here"),
                hint,
            );
        }
        if holds_secret(key) {
            let message = format!("`{key}` is a secret and cannot be set in a plan");
            reject(
                span.clone(),
                &message,
                "configure TLS and SASL with `[cluster.security]`",
            );
        }
    }
    for name in &names {
        if properties.iter().any(|property| property.key == name.value) {
            reject(
                name.span.clone(),
                &format!("`{}` is in both `set` and `unset`", name.value),
                "remove one of them",
            );
        }
    }
    let set = properties::values(&properties);
    let unset: BTreeSet<String> = names
        .into_iter()
        .map(|name| name.value.to_owned())
        .collect_tree();
    is_valid.then_some(PropertyChange { set, unset })
}

pub(crate) fn topic_operation(topic: &TopicName, change: &PropertyChange) -> Operation {
    let call = Call::new(configure_topic, (topic.clone(), change.clone()));
    let operation = Operation::admin(KIND.kind(), topic, format!(": {change}"), call)
        .about(Subject::of_topic(topic, TopicChange::Config));
    Operation {
        topic_properties: Some(change.clone()),
        ..operation
    }
    .details(format!("({change})"))
}

pub(crate) fn broker_operation(target: &Target, change: &PropertyChange) -> Operation {
    let each = change.clone();
    let operation = node::each(KIND.kind(), target, &format!(": {change}"), move |broker| {
        Call::new(configure_broker, (broker, each.clone()))
    });
    Operation {
        broker_properties: Some(change.clone()),
        ..operation
    }
    .details(format!("({change})"))
    .takes(StepDuration::admin_change())
}

async fn configure_topic(step: Attempt, (topic, change): (TopicName, PropertyChange)) -> Confirmed {
    let admin = &step.injector.admin;
    let resource = &ConfigResource::Topic(topic.clone());
    let names = names(&change);
    step.request();
    before(&step.injector, &change, || {
        admin.topic_configs(&topic, Some(&names))
    })
    .await?;
    step.inject(
        admin
            .alter_topic_configs(&topic, &to_request(&change))
            .err_into(),
    )
    .await?;
    let check = || async {
        match step.poller.running_brokers().await {
            Ok(brokers) => poll_configs(&step.poller, &brokers, resource, &change).await,
            Err(error) => PollResult::NotYet(error.to_string()),
        }
    };
    step.confirm(check).await
}

async fn configure_broker(
    step: Attempt,
    (broker, change): (BrokerId, PropertyChange),
) -> Confirmed {
    let admin = &step.injector.admin;
    let resource = &ConfigResource::Broker(broker);
    let names = names(&change);
    let listener = client_listener_of(step.cluster(), broker)
        .ok_or_else(|| Outcome::Failed(format!("node {broker} is not a broker")))?;
    step.request();
    let reverse = reverse_change(
        &before(&step.injector, &change, || {
            admin.configs_of(listener, resource, Some(&names))
        })
        .await?,
        &change,
    );
    step.cluster()
        .before_config_change(broker, &reverse)
        .map_err(|error| Outcome::Failed(error.to_string()))?;
    let key = UndoKey::Properties {
        broker,
        back: reverse.clone(),
    };
    step.injector
        .guards
        .hold(Undo::new(key, move |cluster, clock| {
            restore_config(cluster, clock, broker, reverse.clone())
                .err_into()
                .boxed()
        }));
    step.inject(
        admin
            .alter_broker_configs(broker, listener, &to_request(&change))
            .err_into(),
    )
    .await?;
    let brokers = [(broker, listener)];
    step.confirm(|| poll_configs(&step.poller, &brokers, resource, &change))
        .await
}

/// Restores a broker's properties, waiting for it if it is still starting.
async fn restore_config(
    cluster: &dyn Cluster,
    clock: &Clock,
    broker: BrokerId,
    reverse: ConfigChange,
) -> Result<(), AdminError> {
    let listener = client_listener_of(cluster, broker).ok_or(AdminError::NoBootstrap)?;
    let client = cluster.access().clients.named(ADMIN_CLIENT_ID);
    Admin::new(vec![listener.clone()], client, clock.clone())
        .restore_broker_configs(broker, listener, &reverse)
        .await
}

/// The properties before a change. Fails with `NoOp` if the change is already in effect.
async fn before<L>(
    injector: &Injector,
    change: &PropertyChange,
    mut query: impl FnMut() -> L,
) -> Result<ReportedConfigs, Outcome>
where
    L: Future<Output = Result<ReportedConfigs, AdminError>>,
{
    let reported = injector.poll_until_some(|| {
        let response = query();
        async { Ok(Some(response.await?).filter(|reported| !is_applied(change, reported))) }
    });
    reported
        .await?
        .ok_or_else(|| Outcome::NoOp(format!("the configuration is already in effect: {change}")))
}

/// The listener on which a broker's properties are changed and described.
fn client_listener_of(cluster: &dyn Cluster, broker: BrokerId) -> Option<&HostPort> {
    cluster
        .nodes()
        .iter()
        .find(|node| node.id == broker)?
        .client_listener
        .as_ref()
}

async fn poll_configs(
    poller: &Poller,
    brokers: &[(BrokerId, &HostPort)],
    resource: &ConfigResource,
    change: &PropertyChange,
) -> PollResult<String> {
    if brokers.is_empty() {
        return PollResult::NotYet("no broker is running".to_owned());
    }
    let names = names(change);
    let responses = join_all(
        brokers
            .iter()
            .map(|(_, listener)| poller.probe.configs_of(listener, resource, Some(&names))),
    )
    .await;
    for ((broker, _), response) in brokers.iter().zip(responses) {
        match response {
            Ok(reported) if is_applied(change, &reported) => {}
            Ok(_) => {
                return PollResult::NotYet(format!(
                    "broker {broker} still reports the previous configuration of {resource}"
                ));
            }
            Err(error) => return PollResult::NotYet(format!("broker {broker}: {error}")),
        }
    }
    let ids: Vec<BrokerId> = brokers.iter().map(|(broker, _)| *broker).collect();
    PollResult::Met(format!("confirmed by broker {}", text::nodes(&ids)))
}

fn names(change: &PropertyChange) -> Vec<&str> {
    change
        .set
        .keys()
        .chain(&change.unset)
        .map(String::as_str)
        .collect()
}

fn to_request(change: &PropertyChange) -> ConfigChange {
    ConfigChange {
        set: change.set.clone(),
        unset: change.unset.clone(),
    }
}

/// Whether the reported properties reflect the change. For a secret, only its presence can be
/// checked.
fn is_applied(change: &PropertyChange, reported: &ReportedConfigs) -> bool {
    let is_set = |(name, value): (&String, &String)| {
        reported.get(name).is_some_and(|now| {
            now.is_own && now.value.as_ref().is_none_or(|now| is_same(value, now))
        })
    };
    change.set.iter().all(is_set)
        && change
            .unset
            .iter()
            .all(|name| reported.get(name).is_none_or(|now| !now.is_own))
}

/// Whether a reported value equals the given one. Kafka normalizes numbers and lists.
fn is_same(given: &str, reported: &str) -> bool {
    let numbers = given
        .trim()
        .parse::<f64>()
        .ok()
        .zip(reported.trim().parse::<f64>().ok());
    let without_spaces = |text: &str| {
        text.chars()
            .filter(|c| !c.is_whitespace())
            .collect::<String>()
    };
    numbers.is_some_and(|(given, reported)| given.total_cmp(&reported).is_eq())
        || without_spaces(given).eq_ignore_ascii_case(&without_spaces(reported))
}

/// The change that restores the properties reported before `change`. A secret cannot be read back,
/// so it is unset.
fn reverse_change(before: &ReportedConfigs, change: &PropertyChange) -> ConfigChange {
    let mut reverse = ConfigChange::default();
    for name in names(change) {
        match before
            .get(name)
            .filter(|value| value.is_own)
            .and_then(|value| value.value.clone())
        {
            Some(value) => {
                reverse.set.insert(name.to_owned(), value);
            }
            None => {
                reverse.unset.insert(name.to_owned());
            }
        }
    }
    reverse
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(set: &[(&str, &str)], unset: &[&str]) -> PropertyChange {
        PropertyChange {
            set: set
                .iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
            unset: unset.iter().map(|name| (*name).to_owned()).collect(),
        }
    }

    fn reported(values: &[(&str, &str, bool)]) -> ReportedConfigs {
        values
            .iter()
            .map(|(name, value, is_own)| {
                (
                    (*name).to_owned(),
                    ConfigValue {
                        value: Some((*value).to_owned()),
                        is_own: *is_own,
                    },
                )
            })
            .collect()
    }

    #[test]
    fn a_change_is_applied_only_if_it_is_reported_as_an_override() {
        let rows = [
            (
                change(&[("a", "1")], &[]),
                reported(&[("a", "1", true)]),
                true,
            ),
            (
                change(&[("a", "1")], &[]),
                reported(&[("a", "1", false)]),
                false,
            ),
            (change(&[("a", "1")], &[]), reported(&[]), false),
            (
                change(&[("a", "0.50"), ("b", "x, y")], &[]),
                reported(&[("a", "0.5", true), ("b", "x,y", true)]),
                true,
            ),
            (
                change(&[("a", "TRUE")], &[]),
                reported(&[("a", "true", true)]),
                true,
            ),
            (
                change(&[("a", "1")], &["b"]),
                reported(&[("a", "1", true), ("b", "2", true)]),
                false,
            ),
            (
                change(&[("a", "1")], &["b"]),
                reported(&[("a", "1", true), ("b", "2", false)]),
                true,
            ),
            (change(&[], &["b"]), reported(&[]), true),
        ];
        for (change, reported, expected) in rows {
            assert_eq!(
                is_applied(&change, &reported),
                expected,
                "{change} {reported:?}"
            );
        }
        let secret = ReportedConfigs::from([(
            "a".to_owned(),
            ConfigValue {
                value: None,
                is_own: true,
            },
        )]);
        assert!(is_applied(&change(&[("a", "1")], &[]), &secret));
    }

    #[test]
    fn the_reverse_change_restores_the_previous_values() {
        let before = reported(&[("a", "1", true), ("b", "2", false)]);
        let reverse = reverse_change(&before, &change(&[("a", "5"), ("b", "5")], &["c"]));
        assert_eq!(
            reverse.set,
            BTreeMap::from([("a".to_owned(), "1".to_owned())])
        );
        assert_eq!(reverse.unset.into_iter().collect::<Vec<_>>(), ["b", "c"]);
    }
}
