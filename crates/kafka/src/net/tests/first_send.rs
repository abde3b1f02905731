//! Tests a producer from its start to its first acknowledgement.

use std::time::Duration;

use kafka_protocol::messages::ApiKey;

use super::client::Client;
use crate::event::{ClientEvent, DisconnectCause, MetadataOutcome, Outcome};
use crate::net::fake::{ConnectMode, FakeCluster, Reaction};

#[tokio::test(start_paused = true)]
async fn the_first_acknowledgement_takes_four_round_trips_and_linger() {
    let cluster = FakeCluster::with_orders(2, &[1, 2]);
    let client = Client::start(&cluster, &[]);
    client.send(0, 1).await.unwrap();
    assert_eq!(
        client.elapsed_ms(),
        20,
        "ApiVersions and Metadata, which names the topic at once"
    );
    let outcomes = client.wait_for_outcomes(1, Duration::from_secs(1)).await;
    assert_eq!(
        (outcomes[0].mark, &outcomes[0].outcome),
        (1, &Outcome::Ok { base_offset: 0 })
    );
    assert_eq!(
        client.ms_of(outcomes[0].at),
        20 + 5 + 20,
        "linger, then ApiVersions and Produce: the bootstrap connection is not reused"
    );
    assert_eq!(cluster.log("orders", 0), [b"1".to_vec()]);
    assert_eq!(cluster.requests(ApiKey::Metadata).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn topics_are_named_by_id_from_version_13_on() {
    let cluster = FakeCluster::with_orders(1, &[1]);
    cluster.state().produce_max = 13;
    let client = Client::start(&cluster, &[]);
    client.send(0, 1).await.unwrap();
    let outcomes = client.wait_for_outcomes(1, Duration::from_secs(1)).await;
    assert_eq!(outcomes[0].outcome, Outcome::Ok { base_offset: 0 });
    assert_eq!(cluster.requests(ApiKey::Produce)[0].version, 13);
}

#[tokio::test(start_paused = true)]
async fn api_versions_is_retried_in_the_version_of_an_older_broker() {
    let cluster = FakeCluster::with_orders(1, &[1]);
    cluster.state().api_versions_max = 2;
    let client = Client::start(&cluster, &[]);
    client.send(0, 1).await.unwrap();
    assert_eq!(client.elapsed_ms(), 30, "one round trip more");
    let versions: Vec<_> = cluster
        .requests(ApiKey::ApiVersions)
        .iter()
        .map(|received| received.version)
        .collect();
    assert_eq!(versions, [4, 2]);
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_rejects_every_api_versions_request_is_reconnected_with_backoff() {
    let cluster = FakeCluster::with_orders(1, &[1]);
    cluster.always(1, ApiKey::ApiVersions, Some(Reaction::Refuse(35)));
    let client = Client::start(
        &cluster,
        &[
            ("max.block.ms", "1500"),
            ("metadata.recovery.strategy", "none"),
        ],
    );
    let failure = client.send(0, 1).await.unwrap_err();
    assert_eq!(
        failure.text,
        "Topic orders not present in metadata after 1500 ms."
    );
    assert_eq!(client.elapsed_ms(), 1_500);
    let versions: Vec<_> = cluster
        .requests(ApiKey::ApiVersions)
        .iter()
        .map(|received| received.version)
        .collect();
    let attempts = cluster.state().attempts.len();
    assert_eq!(
        versions,
        [4, 0].repeat(attempts),
        "two requests on each connection"
    );
    assert!(
        (4..=7).contains(&attempts),
        "{attempts} attempts in 1500 ms, with 50, 100, 200, 400, 800 ms between them"
    );
}

#[tokio::test(start_paused = true)]
async fn metadata_without_brokers_is_requested_again_after_a_backoff() {
    let cluster = FakeCluster::with_orders(1, &[1]);
    cluster.script(1, ApiKey::Metadata, Reaction::NoBrokers);
    let client = Client::start(&cluster, &[]);
    client.send(0, 1).await.unwrap();
    let received: Vec<_> = cluster
        .requests(ApiKey::Metadata)
        .iter()
        .map(|received| client.ms_of(received.at))
        .collect();
    assert_eq!((received[0], received.len()), (10, 2));
    assert!((20 + 80..=20 + 119).contains(&received[1]), "{received:?}");
    let outcomes = client.select_events(|_, event| match event {
        ClientEvent::MetadataRequestDone { outcome, .. } => Some(outcome),
        _ => None,
    });
    assert_eq!(outcomes, [MetadataOutcome::Empty, MetadataOutcome::Updated]);
}

#[tokio::test(start_paused = true)]
async fn a_blackholed_address_is_abandoned_after_the_setup_timeout() {
    let cluster = FakeCluster::new(1);
    cluster.set_connect_mode(1, ConnectMode::Blackhole);
    let client = Client::start(&cluster, &[]);
    tokio::time::sleep(Duration::from_secs(13)).await;
    let disconnects: Vec<_> = client
        .events()
        .into_iter()
        .filter(|(_, event)| matches!(event, ClientEvent::Disconnected { .. }))
        .collect();
    let [
        (
            at,
            ClientEvent::Disconnected {
                cause: DisconnectCause::SetupTimeout,
                ..
            },
        ),
    ] = disconnects[..]
    else {
        panic!("{disconnects:?}")
    };
    assert!(
        (8_001..=12_001).contains(&client.ms_of(at)),
        "{} ms",
        client.ms_of(at)
    );
}
