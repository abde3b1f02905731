//! A program that the namespace stops has not failed a test.

use serde_json::{Value, json};

use super::Fake;
use super::matrix::State;

/// Sends version 0 of StreamsGroupHeartbeat, and waits for the response.
const DENIED: &str = r#"server=${KAFKA_BOOTSTRAP_SERVERS%%,*}
exec 3<>"/dev/tcp/${server%:*}/${server##*:}"
printf '\0\0\0\x0b\0\x58\0\0\0\0\0\x07\0\0\0' >&3
head -c 15 <&3 >/dev/null
"#;

/// Without a step it would be a load test, which a busy machine makes UNKNOWN.
const PLAN: &str = "name = 'p'\nphases = { warmup = '0s', steady = '3s', recovery = '0s' }\n\
                    topic = [{ name = 't', partitions = 1, replication = 3 }]\n\
                    step = [{ at = '0s', create-topic = { name = 'u', partitions = 1, replication = 3 } }]\n\
                    audit = { read = 'none' }\n";

/// The exit code and the reason codes of a run in which this table runs the script.
fn result(table: &str, script: &str) -> (Option<i32>, Value) {
    let fake = Fake::start(State::Healthy);
    let folder = fake.folder.path();
    std::fs::write(folder.join("script.sh"), script).unwrap();
    let plan =
        format!("{PLAN}{table}\nname = 'script'\ncommand = ['bash', 'script.sh', '{{bootstrap}}']");
    std::fs::write(folder.join("plan.toml"), plan).unwrap();
    let output = fake
        .chaos("run plan.toml --allow-exec --json")
        .output()
        .unwrap();
    let run: Value = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|_| panic!("{}", crate::program::text(&output)));
    if run["reason_codes"][0] == "namespace_denied" {
        let headline = run["problems"][0]["effect"].as_str().unwrap();
        assert!(headline.contains("streams groups (KIP-1071)"), "{headline}");
    }
    (output.status.code(), run["reason_codes"][0].clone())
}

#[test]
fn a_failure_after_a_denial_is_unknown_and_the_same_without_one_fails() {
    const PRODUCER: &str = "producers = [{ name = 'g', topics = ['t'], rate = '10/s' }]\n";
    for (table, code) in [
        ("[[apps]]", "app_crashed"),
        ("[[check]]", "check_failed"),
        ("[[helper]]", "helper_failed"),
    ] {
        let table = format!("{PRODUCER}{table}");
        assert_eq!(
            result(&table, &format!("{DENIED}exit 1")),
            (Some(4), json!("namespace_denied")),
            "{table}"
        );
        assert_eq!(result(&table, "exit 1"), (Some(1), json!(code)), "{table}");
    }
}
