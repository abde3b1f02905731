//! With a wrong bootstrap list, construction succeeds, the first `send` fails after `max.block.ms`,
//! and connection attempts back off.

use std::time::Duration;

use kafka_protocol::messages::ApiKey;
use tokio::net::TcpListener;

use super::client::{Client, Recorder, config};
use super::faults::disconnects;
use crate::event::DisconnectCause;
use crate::net::fake::{ConnectMode, FakeCluster, Reaction};
use crate::net::producer::{Producer, Record};
use crate::wire::headers::Headers;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{HostPort, TopicName};

/// Starts a client with unreachable bootstrap servers and waits for its first `send` to fail.
async fn fails(cluster: &FakeCluster, nodes: &[i32], properties: &[(&str, &str)]) -> Client {
    cluster.add_topic("orders", &[1]);
    let client = Client::start_at(
        cluster,
        nodes.iter().copied().map(FakeCluster::address).collect(),
        properties,
    );
    let failure = client.send_to("orders", None, 1).await.unwrap_err();
    assert_eq!(
        (&*failure.kind, &*failure.text),
        (
            "TimeoutException",
            "Topic orders not present in metadata after 60000 ms."
        )
    );
    assert_eq!(client.elapsed_ms(), 60_000);
    client
}

fn gaps_ms(cluster: &FakeCluster, node: i32) -> Vec<u128> {
    let state = cluster.state();
    let moments: Vec<Moment> = state
        .attempts
        .iter()
        .filter(|(_, address)| *address == FakeCluster::address(node))
        .map(|(at, _)| *at)
        .collect();
    moments
        .windows(2)
        .map(|pair| pair[1].since(pair[0]).as_millis())
        .collect()
}

#[tokio::test(start_paused = true)]
async fn a_dead_address_is_tried_after_50_ms_and_at_most_once_a_second() {
    let cluster = FakeCluster::new(1);
    cluster.set_connect_mode(1, ConnectMode::Refuse);
    fails(&cluster, &[1], &[]).await;
    let gaps = gaps_ms(&cluster, 1);
    // Each gap is the reconnect backoff plus the remainder of the metadata refresh backoff, which
    // also grows with each failure.
    for (gap, min_ms) in gaps.iter().zip([40, 80, 160, 320, 640]) {
        assert!((min_ms..=1_060).contains(gap), "{gaps:?}");
    }
    assert!(gaps[0] <= 59 + 60, "{gaps:?}");
    assert!(
        gaps[5..].iter().all(|gap| (800..=1_060).contains(gap)),
        "{gaps:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn of_three_dead_addresses_each_backs_off_by_itself() {
    let cluster = FakeCluster::new(3);
    for node in 1..=3 {
        cluster.set_connect_mode(node, ConnectMode::Refuse);
    }
    fails(&cluster, &[1, 2, 3], &[]).await;
    for node in 1..=3 {
        let gaps = gaps_ms(&cluster, node);
        assert!(
            gaps[0] >= 40 && gaps[5..].iter().all(|gap| *gap >= 800),
            "{node}: {gaps:?}"
        );
        assert!(
            (20..90).contains(&gaps.len()),
            "{node}: {} attempts in a minute",
            gaps.len()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn one_dead_address_of_three_costs_less_than_a_second() {
    for dead in 1..=3 {
        let cluster = FakeCluster::with_orders(3, &[dead % 3 + 1]);
        cluster.set_connect_mode(dead, ConnectMode::Refuse);
        let client = Client::start_at(&cluster, (1..=3).map(FakeCluster::address).collect(), &[]);
        client.send(0, 1).await.unwrap();
        assert!(
            client.elapsed_ms() < 1_000,
            "{} ms with {dead} dead",
            client.elapsed_ms()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_setup_timeout_of_a_blackholed_address_grows() {
    let cluster = FakeCluster::new(1);
    cluster.set_connect_mode(1, ConnectMode::Blackhole);
    let client = fails(&cluster, &[1], &[]).await;
    let disconnects = disconnects(&client);
    assert!(
        disconnects
            .iter()
            .all(|(_, _, cause)| *cause == DisconnectCause::SetupTimeout),
        "{disconnects:?}"
    );
    assert!(
        (8_000..=12_001).contains(&disconnects[0].0),
        "{disconnects:?}"
    );
    assert!(
        (16_000..=24_200).contains(&(disconnects[1].0 - disconnects[0].0)),
        "{disconnects:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_silent_address_is_abandoned_after_the_request_timeout_and_stays_in_backoff() {
    let cluster = FakeCluster::new(1);
    cluster.always(1, ApiKey::ApiVersions, Some(Reaction::Silence));
    let client = fails(&cluster, &[1], &[("request.timeout.ms", "10000")]).await;
    let disconnects = disconnects(&client);
    assert!(
        disconnects
            .iter()
            .all(|(_, _, cause)| *cause == DisconnectCause::RequestTimeout),
        "{disconnects:?}"
    );
    let pauses: Vec<u128> = gaps_ms(&cluster, 1)
        .iter()
        .map(|gap| gap - 10_001)
        .collect();
    for (pause, min_ms) in pauses.iter().zip([40, 80, 160, 320]) {
        assert!(
            (min_ms..=1_060).contains(pause),
            "an open connection alone does not end the backoff: {pauses:?}"
        );
    }
}

/// Uses real sockets: a closed port, and a listener that never responds.
#[tokio::test]
async fn over_real_sockets_the_first_send_fails_in_time_too() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let closed = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let bootstrap = [&silent, &closed]
        .map(|listener| HostPort::new("127.0.0.1", listener.local_addr().unwrap().port()));
    drop(closed);
    let clock = Clock::real();
    let recorder = std::sync::Arc::new(Recorder::default());
    let observer = std::sync::Arc::clone(&recorder);
    let producer = Producer::start(
        config(&[("max.block.ms", "300")]),
        bootstrap.into(),
        "lab",
        clock.clone(),
        5,
        observer,
    );
    let topic = TopicName::from("orders");
    let before = clock.now();
    let record = Record {
        topic: &topic,
        partition: None,
        key: None,
        value: Some(b"1"),
        headers: Headers::default(),
        timestamp_ms: 0,
        mark: 1,
        number: 1,
    };
    let failure = producer.send(&record).await.unwrap_err();
    assert_eq!(
        failure.text,
        "Topic orders not present in metadata after 300 ms."
    );
    assert!(clock.now().since(before) >= Duration::from_millis(300));
    producer.close(Duration::ZERO).await;
    drop(silent);
}
