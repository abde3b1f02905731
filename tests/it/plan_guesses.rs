//! What people type before they have read the reference is accepted, or gets the line to write.

use chaos_model::Load;
use chaos_plan::Severity;

use crate::plan_check::{BASE, KILL, ROLLING, problems};

const RATE: &str = "rate = \"20/s\"";
const RECORD: &str = "record = { size = \"100 B\", keys = 10 }";
const CONFIG: &str = "config = { acks = \"all\" }";
const TOPIC_CONFIG: &str = "config = { \"min.insync.replicas\" = 2 }";
const METRIC: &str = "metric = \"records.failed\"";

fn changed(changes: &[(&str, &str)]) -> String {
    let mut text = BASE.to_owned();
    for (from, to) in changes {
        assert!(text.contains(from), "{from}");
        text = text.replacen(from, to, 1);
    }
    text
}

/// Each problem with its hints, on one line.
fn lines(text: &str) -> Vec<String> {
    problems(text)
        .iter()
        .map(|problem| format!("{} | {}", problem.message, problem.hints.join(" | ")))
        .collect()
}

#[test]
fn a_guess_is_one_error_whose_hint_has_a_line_that_works() {
    let cluster_config = "config = { \"broker.session.timeout.ms\" = 9000 }";
    for (place, guess, line) in [
        (CONFIG, "linger.ms = 5", "config = { \"linger.ms\" = 5 }"),
        (CONFIG, "lingerMs = 5", "config = { \"linger.ms\" = 5 }"),
        (CONFIG, "retries = 3", "config = { \"retries\" = 3 }"),
        (
            CONFIG,
            "compression = 'lz4'",
            "config = { \"compression.type\" = \"lz4\" }",
        ),
        (
            TOPIC_CONFIG,
            "retention.ms = 60000",
            "config = { \"retention.ms\" = 60000 }",
        ),
        (
            cluster_config,
            "num.io.threads = 4",
            "config = { \"num.io.threads\" = 4 }",
        ),
        (
            cluster_config,
            "metadata.max.retention.ms = 9",
            "config = { \"metadata.max.retention.ms\" = 9 }",
        ),
        (
            "replication = 3",
            "replication.factor = 3",
            "replication = 3",
        ),
        (
            "replication = 3",
            "replicationFactor = 2",
            "replication = 2",
        ),
        (RATE, "targetMessagesPerSec = 500", "rate = \"500/s\""),
        (
            RECORD,
            "message_size = 1024",
            "record = { size = \"1024 B\" }",
        ),
        (RECORD, "keys = 1000", "record = { keys = 1000 }"),
        ("count = 5", "vus = 7", "count = 7"),
        (
            "warmup = \"5s\"",
            "durationMs = 60000",
            "steady = \"60000ms\"",
        ),
        (
            ROLLING,
            "kill = { broker = 3, for = '9s' }",
            "restart = { broker = 3, down = \"9s\" }",
        ),
        (
            ROLLING,
            "partition = { broker = 2 }",
            "disconnect = { broker = 1 }",
        ),
        (
            METRIC,
            "metric = 'latency.avg'",
            "metric = \"latency.mean\"",
        ),
        (METRIC, "metric = 'p(95)'", "metric = \"latency.p95\""),
        (METRIC, "metric = 'e2e.avg'", "metric = \"end-to-end.mean\""),
        (
            METRIC,
            "metric = 'throughput'",
            "metric = \"records.ok-per-second\"",
        ),
    ] {
        let found = lines(&changed(&[(place, guess)]));
        assert!(
            matches!(&found[..], [problem] if problem.contains(&format!("`{line}`"))),
            "{guess}: {found:#?}"
        );
        let fixed = changed(&[(place, line)]);
        assert_eq!(problems(&fixed).count(Severity::Error), 0, "{line}");
    }
}

#[test]
fn what_belongs_elsewhere_or_is_not_supported_says_so() {
    let link = |keys: &str| format!("link = {{ from = 'clients', to = 1, {keys} }}");
    let consumers = "[[consumers]]\nname = 'c'\ntopics = ['orders']\nfetch.min.bytes = 9\n[phases]";
    for (place, guess, part) in [
        (
            "seed = 7",
            "duration = '60s'",
            "`steady = \"60s\"` under `[phases]`",
        ),
        ("nodes = 3", "bootstrap = 'a:1'", "--bootstrap HOST:PORT"),
        (CONFIG, "bootstrap.servers = 'a:1'", "--bootstrap HOST:PORT"),
        (
            CONFIG,
            "retention.ms = 5",
            "`config = { \"retention.ms\" = 5 }` in [[topic]]",
        ),
        (CONFIG, "sasl.password = 'made-up'", "[cluster.security]"),
        (
            "[phases]",
            consumers,
            "`config = { \"fetch.min.bytes\" = 9 }`",
        ),
        (
            KILL,
            "pause = { broker = 2, duration = '9s' }",
            "\"9s\" later with `unpause = { broker = 2 }`",
        ),
        (ROLLING, &link("loss = '10%'"), "does not support the loss"),
        (
            ROLLING,
            &link("fault = 'packet-loss'"),
            "does not support the loss",
        ),
        (ROLLING, &link("latency = 100"), "`delay = \"100ms\"`"),
        (
            METRIC,
            "metric = 'latency.p75'",
            "`latency.p50`, `latency.p90`, `latency.p95`",
        ),
        (
            CONFIG,
            "config = { 'batch.size' = '64KB' }",
            "`\"batch.size\" = 64000`",
        ),
        (
            CONFIG,
            "config = { 'max.age' = 5 }",
            "did you mean `metadata.max.age.ms`?",
        ),
        (
            CONFIG,
            "config = { 'session.timeout.ms' = 5 }",
            "ignored: it is a consumer property",
        ),
    ] {
        let found = lines(&changed(&[(place, guess)])).join("\n");
        assert!(
            found.contains(part) && !found.contains("made-up"),
            "{guess}: {found}"
        );
    }
}

#[test]
fn a_plan_in_yaml_or_json_is_shown_as_toml() {
    let toml = "name = \"kill\"\ncluster = { nodes = 3 }";
    for (format, text) in [
        ("YAML", "# A test\n---\nname: kill\ncluster:\n  nodes: 3\n"),
        ("JSON", "{\"name\": \"kill\", \"cluster\": {\"nodes\": 3}}"),
    ] {
        let expected =
            format!("plans are TOML, but this file is {format} | in TOML, it is:\n{toml} |");
        let found = lines(text);
        assert!(
            found.len() == 1 && found[0].starts_with(&expected),
            "{found:?}"
        );
    }
    let secret = lines("name: a\ncluster:\n  config:\n    ssl.key.password: made-up\n").concat();
    assert!(
        secret.contains("YAML") && !secret.contains("made-up"),
        "{secret}"
    );
    assert!(lines("name = a: b").concat().starts_with("invalid TOML"));
}

#[test]
fn a_rate_in_bytes_is_divided_by_the_mean_size() {
    let with = |rate: &str, record: &str| {
        let rate = format!("rate = '{rate}'");
        changed(&[(RATE, &rate), (RECORD, record)])
    };
    for (rate, record, expected) in [
        ("10 MB/s", "", 100_000.0),
        ("1.5 MiB/s", "record = { size = '1 KiB' }", 1_536.0),
        (
            "1 MB/s",
            "record = { size = '1 kB', max-size = '3 kB' }",
            500.0,
        ),
    ] {
        let load = chaos_plan::read("p.toml", &with(rate, record))
            .unwrap()
            .plan
            .producers[0]
            .load;
        assert!(
            matches!(load, Load::Open { rate_per_second, .. } if (rate_per_second - expected).abs() < 1e-6),
            "{rate}: {load:?}"
        );
    }
    for (rate, record, part) in [
        (
            "1 MB/s",
            "record = { template = 'a' }",
            "requires a record `size`",
        ),
        ("1 GB/s", "", "is 10000000 records/s of 100 B"),
        ("10 Mbit/s", "", "1 Mbit/s is \"125 kB/s\""),
    ] {
        let found = lines(&with(rate, record));
        assert!(found.len() == 1 && found[0].contains(part), "{found:?}");
    }
}

/// Without a key, Java adds 87 bytes to a value of about 1 MB, librdkafka 36, and a batch has 72.
#[test]
fn a_record_is_compared_with_each_limit_to_the_byte() {
    let raised = "config = { 'max.request.size' = 2000000 }";
    for (producers, topic, largest, limit) in [
        (
            "",
            "",
            1_048_576 - 87,
            "the producer's max.request.size (1,048,576 bytes)",
        ),
        (
            "engine = 'librdkafka'",
            "",
            1_000_000 - 36,
            "the producer's message.max.bytes (1,000,000 bytes)",
        ),
        (
            raised,
            "",
            1_048_588 - 72,
            "the brokers' message.max.bytes (1,048,588 bytes)",
        ),
        (
            "",
            "config = { 'max.message.bytes' = 500000 }",
            500_000 - 72,
            "the topic's max.message.bytes (500,000 bytes)",
        ),
    ] {
        let found = |bytes: u32| {
            let record = format!("record = {{ max-size = '{bytes} B' }}");
            lines(&changed(&[
                (CONFIG, producers),
                (TOPIC_CONFIG, topic),
                (RECORD, &record),
            ]))
        };
        assert_eq!(found(largest), [""; 0], "{limit}");
        let above = found(largest + 1);
        assert!(above.len() == 1 && above[0].contains(limit), "{above:?}");
    }
}

#[test]
fn the_lines_of_the_size_warnings_remove_them() {
    let record = (RECORD, "record = { size = '1.45 MB' }");
    let client = "config = { \"max.request.size\" = 2097152 }";
    let topic = "config = { \"max.message.bytes\" = 2097152 }";
    let found = lines(&changed(&[record]));
    assert!(
        found.len() == 2 && found[0].contains(client) && found[1].contains(topic),
        "{found:?}"
    );
    assert_eq!(
        lines(&changed(&[record, (CONFIG, client), (TOPIC_CONFIG, topic)])),
        [""; 0]
    );
}
