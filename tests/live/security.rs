//! Runs and `chaos trace` on secured listeners: valid clients connect, rejected clients get a clear
//! error, and no secret leaks.

mod acl;
pub(crate) mod auth_failures;
mod secret_leaks;
pub(crate) mod secured;

use kafka_chaos::run::Stop;

use self::secured::SecuredCluster;
use crate::{priority, repeats, support};

/// Starts a secured cluster on which a run must pass and `chaos trace` must succeed. `log_is_read`:
/// controllers accept the clients' credentials, so that `chaos trace` can read the metadata log.
async fn run_and_trace(security: &str, config: &str, log_is_read: bool) -> SecuredCluster {
    let secured = SecuredCluster::up("secured", security, config).await;
    priority::raise_generator(std::process::id());
    priority::raise_cluster(&secured.cluster);
    let mut attempt = 1;
    let results = loop {
        let results = secured.run("3s", &Stop::default()).await;
        if !repeats::must_repeat(&results.run, &[], attempt) {
            break results;
        }
        std::fs::remove_dir_all(&results.folder).unwrap();
        attempt += 1;
    };
    assert_eq!(results.run["verdict"], "PASS", "{}", results.run["reasons"]);
    results.assert_all_acknowledged("steady");
    assert_eq!(results.run["probes"]["gave_up"], serde_json::json!([]));
    let layers: std::collections::BTreeSet<String> = results
        .rows("layers.csv")
        .into_iter()
        .map(|row| row["layer"].clone())
        .collect();
    for layer in [
        "detected",
        "committed",
        "fetched",
        "broker_cache",
        "servable",
        "client_cache",
        "route",
        "delivery",
    ] {
        assert!(layers.contains(layer), "no events of {layer}: {layers:?}");
    }

    let properties = secured.client_properties();
    let traced = secured.trace(Some(&properties), log_is_read);
    assert_eq!(traced.0, Some(0), "{:#}", traced.1);
    assert_eq!(
        traced.1["controller_log_offset"].is_number(),
        log_is_read,
        "{:#}",
        traced.1
    );
    let node = &traced.1["nodes"][0];
    assert_eq!(node["node"], 1, "{:#}", traced.1);
    secured
}

#[tokio::test(flavor = "multi_thread")]
async fn mutual_tls() {
    let _turn = support::turn(1).await;
    auth_failures::assert_certificate_errors(&run_and_trace("protocol = \"SSL\"", "", true).await)
        .await;
}

/// SCRAM over TLS, with the right password and a wrong one.
pub(crate) async fn scram(mechanism: &str) {
    auth_failures::assert_sasl_ssl_errors(
        &run_and_trace(
            &format!("protocol = \"SASL_SSL\"\nmechanism = \"{mechanism}\""),
            "",
            false,
        )
        .await,
    )
    .await;
}

mod full {
    use super::*;

    /// `make test` covers SCRAM in `secret_leaks` and `apps`.
    #[tokio::test(flavor = "multi_thread")]
    async fn scram_sha_256() {
        let _turn = support::turn(1).await;
        scram("SCRAM-SHA-256").await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn sasl_plain_with_acls() {
        let _turn = support::turn(1).await;
        let secured = run_and_trace(
            "protocol = \"SASL_PLAINTEXT\"\nmechanism = \"PLAIN\"\nuser = \"load\"",
            acl::AUTHORIZER,
            true,
        )
        .await;
        auth_failures::assert_password_errors(&secured).await;
        acl::an_acl_denial_during_a_run_gives_clear_errors(&secured).await;
    }
}
