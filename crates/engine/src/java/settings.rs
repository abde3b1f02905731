//! Renders a group's settings for the Java driver: Java properties, terminated by an empty line.

use std::collections::BTreeMap;

use crate::producers::TransactionConfig;
use crate::schedule;
use chaos_cluster::Access;
use chaos_common::ids::{HostPort, TopicName};
use chaos_kafka::net::security::Secret;
use chaos_kafka::properties::property_line;
use chaos_member::protocol::java_transaction;
use chaos_model::LoadProfile;
use chaos_model::{Arrivals, Load, ProducerSpec};

/// The settings of a group. They may contain credentials.
pub(super) fn text(
    group: &ProducerSpec,
    transactions: Option<&TransactionConfig>,
    bootstrap: &[HostPort],
    access: &Access,
    seed: u64,
) -> Secret {
    let mut lines = String::new();
    let mut set = |name: &str, value: &str| lines.push_str(&property_line(name, value));
    set("group", &group.name);
    set("seed", &seed.to_string());
    set("producers", &group.count.to_string());
    set("share", &schedule::senders_per_client(group).to_string());
    let (load, poisson, rate, wait, every) = match group.load {
        Load::Open {
            rate_per_second,
            arrivals,
        } => ("OPEN", arrivals == Arrivals::Poisson, rate_per_second, 0, 0),
        Load::Max => ("MAX", false, 0.0, 0, 0),
        Load::Closed { wait, every } => ("CLOSED", false, 0.0, wait.as_micros(), every.as_micros()),
    };
    set("load", load);
    set("poisson", &poisson.to_string());
    // The shortest text that reads back as the same number, here and in Java.
    set("rate", &format!("{rate:?}"));
    set("wait", &wait.to_string());
    set("every", &every.to_string());
    set("ramp", &group.ramp.as_micros().to_string());
    set("size", &group.record.size_bytes.to_string());
    set(
        "keys",
        &group
            .record
            .keys
            .map_or(0, std::num::NonZeroU32::get)
            .to_string(),
    );
    if let Some(TransactionConfig { spec, id_prefix }) = transactions {
        for (name, value) in java_transaction(spec) {
            set(name, &value);
        }
        // The driver appends each client's ID.
        set("config.transactional.id", id_prefix);
    }
    with_client(lines, &group.topics, &group.config, bootstrap, access)
}

/// Completes the settings of producers or consumers.
pub(super) fn with_client(
    mut lines: String,
    topics: &[TopicName],
    config: &BTreeMap<String, String>,
    bootstrap: &[HostPort],
    access: &Access,
) -> Secret {
    let mut set = |name: &str, value: &str| lines.push_str(&property_line(name, value));
    for (index, topic) in topics.iter().enumerate() {
        set(&format!("topic.{index}"), topic.as_str());
    }
    for (key, value) in config {
        set(&format!("config.{key}"), value);
    }
    for (key, value) in access.java_properties() {
        set(&format!("config.{key}"), value.expose());
    }
    let bootstrap: Vec<String> = bootstrap.iter().map(ToString::to_string).collect();
    set("config.bootstrap.servers", &bootstrap.join(","));
    lines.push('\n');
    Secret::new(lines)
}

/// The command that gives the driver a group's profile. A count or size of 0 means that there is
/// none.
pub(super) fn profile_command(planned: &LoadProfile, random_share: f64) -> String {
    let periods = planned.schedule.iter().map(|period| {
        format!(
            " {} {:?} {:?}",
            period.duration.as_micros(),
            period.from,
            period.to
        )
    });
    format!(
        "profile {} {:?} {:?} {} {}{}\n",
        planned.max_size_bytes.unwrap_or(0),
        random_share,
        planned.hot_key_ratio.unwrap_or(0.0),
        planned.records.unwrap_or(0),
        planned.per_topic.map_or(0, std::num::NonZeroU32::get),
        periods.collect::<String>()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::java::tests::group;
    use chaos_kafka::net::security::{Credentials, Mechanism};

    #[test]
    fn settings_are_lines_of_a_properties_file() {
        let mut group = group(Load::Open {
            rate_per_second: 0.1 + 0.2,
            arrivals: Arrivals::Poisson,
        });
        group.ramp = std::time::Duration::from_millis(2_500);
        group
            .config
            .insert("metric.reporters".into(), "a=\"ü\" \n;".into());
        let bootstrap = [
            HostPort::new("127.0.0.1", 20_001),
            HostPort::new("127.0.0.1", 20_003),
        ];
        let text = text(&group, None, &bootstrap, &Access::default(), u64::MAX);
        let expected = "group=steady\nseed=18446744073709551615\nproducers=2\nshare=1\nload=OPEN\npoisson=true\nrate=0.30000000000000004\n\
                        wait=0\nevery=0\nramp=2500000\nsize=100\nkeys=0\ntopic.0=orders\n\
                        config.metric.reporters=a=\"\\u00fc\" \\n;\n\
                        config.bootstrap.servers=127.0.0.1:20001,127.0.0.1:20003\n\n";
        assert_eq!(text.expose(), expected);
    }

    #[test]
    fn credentials_are_included_and_redacted_in_debug_output() {
        let credentials = Credentials {
            mechanism: Mechanism::ScramSha512,
            user: "ann".into(),
            password: Secret::new("pen\"cil"),
        };
        let parts = chaos_cluster::AccessParts {
            authority: Some("authority".into()),
            certificate: None,
            credentials: Some(credentials),
        };
        let text = text(
            &group(Load::Max),
            None,
            &[],
            &Access {
                parts: Some(parts),
                ..Access::default()
            },
            1,
        );
        let lines: Vec<&str> = text
            .expose()
            .lines()
            .filter(|line| line.starts_with("config.s"))
            .collect();
        assert_eq!(
            lines[..3],
            [
                "config.security.protocol=SASL_SSL",
                "config.ssl.truststore.type=PEM",
                "config.ssl.truststore.certificates=authority"
            ]
        );
        assert_eq!(lines[3], "config.sasl.mechanism=SCRAM-SHA-512");
        assert!(
            lines[4].starts_with("config.sasl.jaas.config=org.apache.kafka")
                && lines[4].contains(r#"pen\\"cil"#),
            "{}",
            lines[4]
        );
        assert!(!format!("{text:?}").contains("cil"));
    }
}
