//! Long-running security tests.

mod broker;
mod deployed;

use std::time::Duration;

use chaos_common::clock::Clock;
use chaos_kafka::admin::Admin;

use crate::security::secured::SecuredCluster;
use crate::{security, support};

#[tokio::test(flavor = "multi_thread")]
async fn scram_sha_512() {
    let _turn = support::turn(1).await;
    security::scram("SCRAM-SHA-512").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_broker_certificate_is_named() {
    let _turn = support::turn(1).await;
    let secured = SecuredCluster::up("expiry", "protocol = \"SSL\"\nvalid = \"60s\"", "").await;
    let trace = || secured.trace(Some(&secured.client_properties()), false);
    assert_eq!(trace().0, Some(0));
    support::until("the certificate has expired", || trace().0 == Some(3)).await;
    let (_, diagnosis) = trace();
    assert!(
        diagnosis
            .to_string()
            .contains("is expired or not yet valid"),
        "{diagnosis:#}"
    );
    let settings = security::auth_failures::tls(&secured);
    let client = chaos_kafka::net::security::Security::new(Some(&settings), None)
        .unwrap()
        .named("late");
    let admin = Admin::new(vec![secured.broker()], client, Clock::real())
        .with_retry_timeout(Duration::ZERO);
    let error = admin.describe_cluster().await.unwrap_err().to_string();
    assert!(
        error.contains("presented a certificate that is expired or not yet valid"),
        "{error}"
    );
}
