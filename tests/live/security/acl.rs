//! Revokes a permission during a run.

use std::process::Command;

use kafka_chaos::run::{Stop, StopCause};

use super::secured::SecuredCluster;
use crate::results::has_written;
use crate::support::until;

/// Broker properties that enable the authorizer. A resource without ACLs is open to all users.
pub(super) const AUTHORIZER: &str = r#""authorizer.class.name" = "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users" = "User:ANONYMOUS;User:chaos-node", "allow.everyone.if.no.acl.found" = "true""#;

/// Denies Write to the clients' user. The topic then has an ACL, so all other operations on it are
/// denied too.
pub(super) async fn an_acl_denial_during_a_run_gives_clear_errors(secured: &SecuredCluster) {
    let container = secured
        .cluster
        .run_id()
        .container_name(chaos_common::ids::BrokerId(1));
    let out = secured.out("300s");
    let stop = Stop::default();
    let denying = async {
        let deny = move || {
            let script = format!(
                "KAFKA_HEAP_OPTS=-Xmx128M /opt/kafka/bin/kafka-run-class.sh \
                 org.apache.kafka.tools.AclCommand --bootstrap-server {container}:9092 --add \
                 --deny-principal User:load --operation Write --topic orders"
            );
            Command::new("docker")
                .args(["exec", &container, "/bin/sh", "-c", &script])
                .output()
                .unwrap()
        };
        until("the topic has grown", || {
            has_written(&out, "facts.jsonl", "step_finished")
        })
        .await;
        let denied = tokio::task::spawn_blocking(deny).await.unwrap();
        assert!(
            denied.status.success(),
            "{}",
            String::from_utf8_lossy(&denied.stderr)
        );
        until("a record is rejected", || {
            has_written(&out, "facts.jsonl", "TopicAuthorizationException")
        })
        .await;
        stop.request(StopCause::Signal("SIGINT"));
    };
    let (results, ()) = tokio::join!(secured.run("300s", &stop), denying);
    let errors = results.rows("errors.csv");
    let rejected = errors
        .iter()
        .find(|row| row["kind"] == "TopicAuthorizationException")
        .unwrap_or_else(|| panic!("{errors:?}"));
    assert_eq!(rejected["code"], "29", "{rejected:?}");
    assert!(
        rejected["text"].ends_with("Not authorized to access topics: [orders]"),
        "{rejected:?}"
    );
    let failed = results.run["totals"]["failed"].as_u64().unwrap();
    assert!(failed > 0, "{:#}", results.run["totals"]);
}
