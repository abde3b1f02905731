//! Properties as people write them in a plan: other names and spellings, keys that the run sets,
//! and broker and topic properties.

use std::collections::BTreeMap;

use chaos_model::Load;
use chaos_plan::producer_config::librdkafka::translate;
use chaos_plan::vary::{self, Change};
use chaos_plan::{Parsed, Severity, schema};

use crate::plan_check::{BASE, ROLLING, problems};

const AS_TYPED: &str = include_str!("../data/properties/as-typed.toml");
const MATCHING: &str = include_str!("../data/properties/matching-protocol.toml");
const LIBRDKAFKA: &str = include_str!("../data/properties/librdkafka-names.toml");

fn checked(text: &str) -> Parsed {
    chaos_plan::read("plan.toml", text).unwrap_or_else(|problems| panic!("{problems}"))
}

pub(crate) fn joined(config: &BTreeMap<String, String>) -> String {
    config
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect::<Vec<_>>()
        .join(" ")
}

fn messages(text: &str) -> Vec<String> {
    problems(text)
        .iter()
        .map(|problem| format!("{:?}: {}", problem.severity, problem.message))
        .collect()
}

#[test]
fn a_plan_is_accepted_as_typed() {
    let text = AS_TYPED.replace("zstd", "Gzip");
    let Parsed { plan, warnings } = checked(&text);
    assert_eq!(
        (plan.name.as_str(), plan.cluster.kafka.as_str()),
        ("Rolling restart prod", "4.3.0")
    );
    let group = &plan.producers[0];
    assert!(
        matches!(
            group.load,
            Load::Open {
                rate_per_second: 10_000.0,
                ..
            }
        ) && group.record.size_bytes == 1_000
    );
    assert_eq!(
        joined(&group.config),
        "acks=all compression.type=gzip linger.ms=5 metadata.max.age.ms=5000"
    );
    assert_eq!(
        (warnings.count(Severity::Warning), warnings.lines().len()),
        (0, 0)
    );
    insta::assert_snapshot!(warnings, @r"
    note: plan.toml:17:1: `client.id` is ignored: it is derived from the group's `name`
    note: plan.toml:19:1: `key.serializer` is ignored: chaos generates the records; configure them with `record`
    ");
    assert_eq!(
        checked(&text.replace("\"4.3\"", "\"3.9\"\nnetwork = \"HOST\""))
            .plan
            .cluster
            .kafka,
        "3.9.2"
    );
    assert_eq!(
        checked(&text.replace("prod\"", "Zu\u{308}rich\""))
            .plan
            .name,
        "Rolling restart Zu\u{308}rich"
    );
    let validator = jsonschema::validator_for(&schema::schema()).unwrap();
    for text in [AS_TYPED, LIBRDKAFKA] {
        validator
            .validate(&serde_json::to_value(text.parse::<toml::Table>().unwrap()).unwrap())
            .unwrap();
    }
}

#[test]
fn an_invalid_value_under_a_variable_name_is_ignored_as_in_the_release() {
    let text = |config: &str| {
        format!(
            "name = 'p'\nproducers = []\ncluster.config = {{ {config}, KAFKA_NUM_PARTITIONS = 2 }}"
        )
    };
    let Parsed { plan, warnings } = checked(&text("KAFKA_NUM_IO_THREADS = 'many'"));
    assert_eq!(joined(&plan.cluster.config), "num.partitions=2");
    let warning = "`KAFKA_NUM_IO_THREADS` is ignored: `num.io.threads` must be a 32-bit integer \
                   of at least 1";
    assert!(
        warnings
            .iter()
            .any(|problem| problem.severity == Severity::Warning && problem.message == warning),
        "{warnings}"
    );
    assert!(chaos_plan::read("plan.toml", &text("'num.io.threads' = 'many'")).is_err());
}

#[test]
fn a_secret_under_a_variable_name_is_ignored_as_in_the_release_and_never_shown() {
    for name in [
        "KAFKA_SASL_JAAS_CONFIG",
        "KAFKA_LISTENER_NAME_A_PLAIN_SASL_JAAS_CONFIG",
        "KAFKA_SSL_KEYSTORE_KEY",
        "KAFKA_A_CLIENT_SECRET_B",
    ] {
        let checked = checked(&format!(
            "name = 'p'\nproducers = []\ncluster.config = {{ {name} = 'made-up' }}"
        ));
        let shown = format!(
            "{} {:?} {}",
            checked.warnings,
            checked.plan.cluster.config,
            chaos_plan::show::to_json(&checked.plan)
        );
        assert!(
            shown.contains(&format!("`{name}` is ignored: a plan cannot set secrets"))
                && !shown.contains("made-up"),
            "{shown}"
        );
    }
}

#[test]
fn broker_and_topic_properties_are_checked() {
    let text = include_str!("../data/properties/broker-properties.toml");
    insta::assert_snapshot!(messages(text).join("\n"), @r"
    Warning: Kafka 4.3.0 has no broker property `broker.sesion.timeout.ms`; did you mean `broker.session.timeout.ms`?
    Warning: Kafka 4.3.0 has no broker property `zookeeper.sync.time.ms`; KRaft clusters do not use ZooKeeper
    Error: `replica.lag.time.max.ms` must be an integer
    Warning: Kafka 4.3.0 has no topic property `min.insync.replica`; did you mean `min.insync.replicas`?
    ");
    let Parsed { plan, warnings } = checked(&text.replace("\"10s\"", "10000, KAFKA_NODE_ID = 7"));
    assert_eq!(plan.cluster.config["broker.session.timeout.ms"], "3000");
    assert!(
        !plan.cluster.config.contains_key("node.id")
            && warnings.to_string().contains("`node.id` is ignored"),
        "{warnings}"
    );
}

#[test]
fn a_step_may_set_a_value_that_kafka_rejects() {
    let text = BASE.replace(
        ROLLING,
        "config = { topic = 'orders', set = { retention.ms = '1h' } }",
    );
    assert_eq!(
        messages(&text),
        ["Warning: `retention.ms` must be an integer of at least -1"]
    );
}

#[test]
fn min_insync_replicas_above_the_replication_factor_is_a_warning() {
    let expected = "Warning: `min.insync.replicas` = 2, but a partition has only 1 replica, so \
                    Kafka requires only 1";
    assert_eq!(
        messages(include_str!("../data/properties/min-isr.toml")),
        [expected]
    );
}

#[test]
fn client_security_is_compared_with_the_cluster() {
    for engine in ["native", "java", "librdkafka"] {
        let text = MATCHING.replace("rate =", &format!("engine = '{engine}', rate ="));
        let with =
            |config: &str| messages(&text.replace("\"security.protocol\" = \"SASL_SSL\"", config));
        assert_eq!(messages(&text), [""; 0], "{engine}");
        assert_eq!(
            with("security.protocol = 'sasl_ssl', sasl.mechanisms = 'plain'"),
            [""; 0],
            "{engine}"
        );
        assert_eq!(
            with("security.protocol = 'PLAINTEXT'"),
            ["Warning: `security.protocol` is ignored: the cluster uses SASL_SSL"]
        );
        assert_eq!(
            with("sasl.password = 'made-up'"),
            ["Error: `sasl.password` cannot be set here"]
        );
    }
}

#[test]
fn librdkafka_names_reach_librdkafka() {
    let passed = |text: &str| {
        joined(
            &translate(&checked(text).plan.producers[0].config)
                .into_iter()
                .collect(),
        )
    };
    assert_eq!(passed(LIBRDKAFKA), "message.timeout.ms=3000");
    let librdkafka_only = LIBRDKAFKA.replace("message.timeout.ms", "batch.num.messages");
    assert_eq!(passed(&librdkafka_only), "batch.num.messages=3000");
    assert_eq!(
        messages(&librdkafka_only.replace("3000", "0")),
        ["Error: `batch.num.messages` must be between 1 and 1000000"]
    );
    assert_eq!(
        messages(&librdkafka_only.replace("\"librdkafka\"", "'java'")),
        ["Error: the java engine has no property `batch.num.messages`"]
    );
}

#[test]
fn two_spellings_of_a_property_are_a_warning_and_the_java_name_wins() {
    for config in [
        "linger.ms = 1, KAFKA_LINGER_MS = 2",
        "KAFKA_LINGER_MS = 2, linger.ms = 1",
    ] {
        let text = BASE.replace("acks = \"all\"", config);
        assert_eq!(
            joined(&checked(&text).plan.producers[0].config),
            "linger.ms=1"
        );
        assert_eq!(
            messages(&text),
            [
                "Warning: this value of `KAFKA_LINGER_MS` is ignored, because `linger.ms` sets \
                 the same property"
            ]
        );
    }
}

#[test]
fn a_varied_property_replaces_every_spelling() {
    for config in [
        "config = { linger.ms = 1, acks = 1 }",
        "config = { acks = 1, queue.buffering.max.ms = 1 }",
        "config.'linger.ms' = 1\nconfig.acks = 1",
        "[producers.config]\nlinger.ms = 1\nacks = 1",
        "[producers.config]\nacks = 1\nKAFKA_LINGER_MS = 1",
    ] {
        for name in ["linger.ms", "queue.buffering.max.ms"] {
            let change = Change::Vary(format!("producers.*.config.{name}=7"));
            let variants = vary::variants(
                "plan.toml",
                &BASE.replace("config = { acks = \"all\" }", config),
                &[change],
            )
            .unwrap();
            let Parsed { plan, warnings } = &variants[0].checked;
            assert_eq!(
                (
                    joined(&plan.producers[0].config).as_str(),
                    warnings.is_empty()
                ),
                ("acks=1 linger.ms=7", true),
                "{config}"
            );
        }
    }
}

#[test]
fn a_property_of_a_later_java_client_is_valid_there_and_a_warning_before() {
    for (name, value) in [
        ("partitioner.rack.aware", "true"),
        ("client.rack", "'a'"),
        ("metadata.cluster.check.enable", "true"),
        ("bootstrap.resolve.timeout.ms", "60000"),
    ] {
        let with = |kafka: &str| {
            let Parsed { warnings, .. } = checked(&format!(
                "name = 'p'\ncluster = {{ kafka = '{kafka}' }}\n\
                 topic = [{{ name = 't', partitions = 1, replication = 1 }}]\n\
                 [[producers]]\nname = 'g'\ntopics = ['t']\nrate = '1/s'\nengine = 'java'\n\
                 config = {{ '{name}' = {value} }}"
            ));
            format!("{warnings:?}").contains(&format!("the Java client of Kafka {kafka} lacks it"))
        };
        assert_eq!(["4.4.0", "4.3.0"].map(with), [false, true], "{name}");
    }
}
