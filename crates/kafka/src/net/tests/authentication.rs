//! Tests a producer whose password is rejected.

use std::time::Duration;

use super::client::Client;
use super::faults::disconnects;
use crate::event::{DisconnectCause, Outcome};
use crate::net::fake::{ConnectMode, FakeCluster};
use chaos_common::ids::BrokerId;

#[tokio::test(start_paused = true)]
async fn a_send_that_waits_for_metadata_fails_as_soon_as_authentication_fails() {
    let cluster = FakeCluster::with_orders(1, &[1]);
    cluster.set_connect_mode(1, ConnectMode::FailAuth);
    let client = Client::start(&cluster, &[("max.block.ms", "60000")]);
    let mut failed_at = Vec::new();
    for mark in 0..3 {
        let failure = client.send(0, mark).await.unwrap_err();
        assert_eq!(
            (failure.kind.as_str(), failure.text.as_str()),
            ("SaslAuthenticationException", "wrong password")
        );
        assert_eq!(failure.code.map(|code| code.0), Some(58));
        failed_at.push(client.elapsed_ms());
    }
    assert!(
        failed_at[0] == 0 && failed_at[1] >= 40 && failed_at[2] - failed_at[1] >= 80,
        "each hears of an attempt of its own: {failed_at:?}"
    );
    assert!(failed_at[2] < 2_000, "{failed_at:?}");
    let causes = disconnects(&client);
    assert!(
        !causes.is_empty()
            && causes
                .iter()
                .all(|(_, _, cause)| *cause == DisconnectCause::Authentication),
        "{causes:?}"
    );
    cluster.set_connect_mode(1, ConnectMode::Accept);
    client.send(0, 3).await.unwrap();
    let outcomes = client.wait_for_outcomes(1, Duration::from_secs(5)).await;
    assert!(
        matches!(outcomes[0].outcome, Outcome::Ok { .. }),
        "{outcomes:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn appended_records_wait_until_authentication_succeeds_or_they_expire() {
    let cluster = FakeCluster::with_orders(2, &[1]);
    let properties = [
        ("linger.ms", "0"),
        ("request.timeout.ms", "2000"),
        ("delivery.timeout.ms", "5000"),
    ];
    let client = Client::warmed_up(&cluster, 2, &properties).await;
    cluster.kill(1);
    cluster.set_connect_mode(1, ConnectMode::FailAuth);
    cluster.state().brokers.get_mut(&1).unwrap().is_listed = true;
    client.send(0, 1).await.unwrap();
    let outcomes = client.wait_for_outcomes(1, Duration::from_secs(20)).await;
    assert!(
        (5_000..5_100).contains(&client.ms_of(outcomes[0].at)),
        "{outcomes:?}"
    );
    assert!(
        matches!(
            &outcomes[0].outcome, Outcome::Failed(failure) if failure.kind == "TimeoutException"
        ),
        "{outcomes:?}"
    );
    client.send(0, 2).await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    cluster.restart(1);
    let outcomes = client.wait_for_outcomes(2, Duration::from_secs(20)).await;
    assert!(
        matches!(outcomes[1].outcome, Outcome::Ok { .. }),
        "{outcomes:?}"
    );
    let failures = disconnects(&client).into_iter().filter(|(_, node, cause)| {
        (*node, *cause) == (BrokerId(1), DisconnectCause::Authentication)
    });
    assert!(failures.count() > 3, "it goes on trying");
}
