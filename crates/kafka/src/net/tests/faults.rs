//! Tests a connected producer against leader changes and brokers that die, hang or send invalid
//! responses.

use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::ApiKey;

use super::client::Client;
use crate::event::{ClientEvent, DisconnectCause, Outcome, UpdateReason};
use crate::net::fake::{FakeCluster, Reaction};
use crate::wire::error::ErrorCode;
use chaos_common::ids::BrokerId;

/// Three brokers: 1 and 2 lead the partitions of `orders`, and 3 is the bootstrap server.
async fn warmed_up(properties: &[(&str, &str)]) -> Client {
    Client::warmed_up(
        &FakeCluster::with_orders(3, &[1, 2]),
        3,
        &[&[("linger.ms", "0")], properties].concat(),
    )
    .await
}

/// Waits until the only record is acknowledged, and returns that time in milliseconds.
async fn acknowledged(client: &Client) -> u128 {
    let outcomes = client.wait_for_outcomes(1, Duration::from_secs(20)).await;
    assert!(
        matches!(outcomes[0].outcome, Outcome::Ok { .. }),
        "{outcomes:?}"
    );
    client.ms_of(outcomes[0].at)
}

pub(super) fn disconnects(client: &Client) -> Vec<(u128, BrokerId, DisconnectCause)> {
    client.select_events(|at_ms, event| match event {
        ClientEvent::Disconnected { node, cause, .. } => Some((at_ms, node, cause)),
        _ => None,
    })
}

fn batch_errors(client: &Client) -> Vec<(u128, ErrorCode)> {
    client.select_events(|at_ms, event| match event {
        ClientEvent::BatchError {
            code,
            retried: true,
            ..
        } => Some((at_ms, code)),
        _ => None,
    })
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_moved_is_found_in_one_round_trip() {
    let client = warmed_up(&[]).await;
    client.cluster.elect("orders", 0, 2);
    client.send(0, 1).await.unwrap();
    assert_eq!(
        acknowledged(&client).await,
        30,
        "error 6, Metadata at once, then the new leader without backoff"
    );
    assert_eq!(
        batch_errors(&client),
        [(10, ErrorCode::NOT_LEADER_OR_FOLLOWER)]
    );
    let sent: Vec<_> = client
        .cluster
        .requests(ApiKey::Produce)
        .iter()
        .map(|request| (client.ms_of(request.at), request.node))
        .collect();
    assert_eq!(sent, [(0, 1), (20, 2)]);
    assert_eq!(client.cluster.log("orders", 0), [b"1".to_vec()]);
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_dies_in_mid_request_is_noticed_at_once() {
    let client = warmed_up(&[]).await;
    client.send(0, 1).await.unwrap();
    tokio::time::sleep(Duration::from_millis(5)).await;
    client.cluster.kill(1);
    client.cluster.elect("orders", 0, 2);
    assert_eq!(
        acknowledged(&client).await,
        5 + 10 + 10,
        "Metadata from another broker, then the new leader without backoff"
    );
    assert_eq!(
        disconnects(&client),
        [(5, BrokerId(1), DisconnectCause::Lost)]
    );
    assert_eq!(batch_errors(&client), [(5, ErrorCode::NETWORK_EXCEPTION)]);
    let requests = client.cluster.requests(ApiKey::Metadata);
    assert_eq!((requests.len(), client.ms_of(requests[0].at)), (1, 5));
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_comes_back_is_reached_again() {
    for is_still_listed in [false, true] {
        let client = warmed_up(&[]).await;
        client.cluster.kill(1);
        client
            .cluster
            .state()
            .brokers
            .get_mut(&1)
            .unwrap()
            .is_listed = is_still_listed;
        client.send(0, 1).await.unwrap();
        tokio::time::sleep(Duration::from_millis(700)).await;
        assert!(client.outcomes().is_empty());
        client.cluster.restart(1);
        let at = acknowledged(&client).await;
        assert!(
            (720..=700 + 1_000 + 30).contains(&at),
            "at most one backoff later: {at} ms"
        );
        let tried = disconnects(&client)
            .iter()
            .any(|(_, node, cause)| (*node, *cause) == (BrokerId(1), DisconnectCause::Refused));
        assert_eq!(
            tried, is_still_listed,
            "the client does not connect to an unlisted leader"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_broker_is_disconnected_after_the_request_timeout() {
    let client = warmed_up(&[("request.timeout.ms", "1000")]).await;
    client.cluster.script(1, ApiKey::Produce, Reaction::Silence);
    client.send(0, 1).await.unwrap();
    let at = acknowledged(&client).await;
    assert_eq!(
        disconnects(&client),
        [(1_001, BrokerId(1), DisconnectCause::RequestTimeout)],
        "more than 1000 ms, in whole ms"
    );
    assert_eq!(
        batch_errors(&client),
        [(1_001, ErrorCode::REQUEST_TIMED_OUT)]
    );
    assert!(
        (1_001 + 80 + 20..=1_001 + 119 + 20 + 1).contains(&at),
        "the same leader again after the retry's backoff: {at} ms"
    );
    let reasons = client.select_events(|_, event| match event {
        ClientEvent::MetadataRequestSent { reason, .. } => Some(reason),
        _ => None,
    });
    assert_eq!(reasons, [UpdateReason::Disconnect]);
}

#[tokio::test(start_paused = true)]
async fn an_idle_connection_is_closed_even_with_a_request_in_flight() {
    let client = warmed_up(&[("connections.max.idle.ms", "5000")]).await;
    client.cluster.script(1, ApiKey::Produce, Reaction::Silence);
    client.send(0, 1).await.unwrap();
    acknowledged(&client).await;
    assert!(
        disconnects(&client).contains(&(5_000, BrokerId(1), DisconnectCause::Idle)),
        "{:?}",
        disconnects(&client)
    );
    assert_eq!(
        batch_errors(&client),
        [(5_000, ErrorCode::NETWORK_EXCEPTION)]
    );
}

#[tokio::test(start_paused = true)]
async fn a_wrong_correlation_id_closes_the_connection() {
    let client = warmed_up(&[]).await;
    client
        .cluster
        .script(1, ApiKey::Produce, Reaction::CorrelationId(77_000));
    client.send(0, 1).await.unwrap();
    acknowledged(&client).await;
    assert_eq!(
        disconnects(&client),
        [(10, BrokerId(1), DisconnectCause::Protocol)]
    );
    assert_eq!(batch_errors(&client), [(10, ErrorCode::NETWORK_EXCEPTION)]);
}

#[tokio::test(start_paused = true)]
async fn a_malformed_response_only_closes_the_connection() {
    let garbage: [&'static [u8]; 4] = [
        &[0, 0, 0, 3, 1, 2, 3],
        &[0xff; 64],
        &[0x7f, 0xff, 0xff, 0xff],
        &[0, 0, 0, 4, 0, 0, 0, 0],
    ];
    for bytes in garbage {
        for api in [ApiKey::Produce, ApiKey::Metadata] {
            let client = warmed_up(&[("metadata.max.age.ms", "2000")]).await;
            for node in 1..=3 {
                client
                    .cluster
                    .script(node, api, Reaction::Raw(Bytes::from_static(bytes)));
            }
            tokio::time::sleep(Duration::from_millis(2_500)).await;
            client.send(0, 1).await.unwrap();
            acknowledged(&client).await;
            let ends = disconnects(&client);
            assert!(
                ends.iter()
                    .any(|(_, _, cause)| *cause == DisconnectCause::Protocol),
                "{api:?}, {bytes:?}: {ends:?}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_truncated_response_counts_as_a_disconnect() {
    let client = warmed_up(&[]).await;
    client
        .cluster
        .script(1, ApiKey::Produce, Reaction::CutAfter(7));
    client.send(0, 1).await.unwrap();
    acknowledged(&client).await;
    assert_eq!(
        disconnects(&client),
        [(10, BrokerId(1), DisconnectCause::Lost)]
    );
}

#[tokio::test(start_paused = true)]
async fn a_request_is_retried_if_the_broker_closes_without_responding() {
    let client = warmed_up(&[]).await;
    client
        .cluster
        .script(1, ApiKey::Produce, Reaction::Disconnect);
    client.send(0, 1).await.unwrap();
    let at = acknowledged(&client).await;
    assert!((80 + 20..=119 + 20 + 1).contains(&at), "{at} ms");
    assert_eq!(
        client.cluster.log("orders", 0),
        [b"1".to_vec()],
        "the first request was not carried out"
    );
}

#[tokio::test(start_paused = true)]
async fn a_retriable_error_is_retried_with_growing_backoff_and_another_is_reported() {
    let client = warmed_up(&[]).await;
    for _ in 0..3 {
        client
            .cluster
            .script(1, ApiKey::Produce, Reaction::Refuse(19));
    }
    client.send(0, 1).await.unwrap();
    acknowledged(&client).await;
    let sent: Vec<_> = client
        .cluster
        .requests(ApiKey::Produce)
        .iter()
        .map(|request| client.ms_of(request.at))
        .collect();
    for (pair, (min_ms, max_ms)) in sent.windows(2).zip([(90, 130), (170, 250), (330, 490)]) {
        assert!(
            (min_ms..=max_ms).contains(&(pair[1] - pair[0])),
            "{sent:?}: NOT_ENOUGH_REPLICAS, 10 ms away"
        );
    }
    assert!(
        client.cluster.requests(ApiKey::Metadata).is_empty(),
        "19 does not speak of metadata"
    );
    client
        .cluster
        .script(1, ApiKey::Produce, Reaction::Refuse(87));
    client.send(0, 2).await.unwrap();
    let outcomes = client.wait_for_outcomes(2, Duration::from_secs(1)).await;
    assert!(
        matches!(
            &outcomes[1].outcome, Outcome::Failed(failure) if failure.code == Some(ErrorCode(87))
        ),
        "{outcomes:?}"
    );
}
