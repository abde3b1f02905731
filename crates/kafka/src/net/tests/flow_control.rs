//! Tests flow control: fragmented responses, partial writes, the in-flight limit, throttling,
//! buffer memory and closing.

use std::time::Duration;

use kafka_protocol::messages::ApiKey;

use super::client::Client;
use crate::event::{BlockedOn, ClientEvent, Outcome};
use crate::net::fake::{FakeCluster, Reaction};
use crate::net::producer::{Record, TrySendError};
use crate::wire::headers::Headers;
use chaos_common::ids::TopicName;

async fn warmed_up(leaders: &[i32], properties: &[(&str, &str)]) -> Client {
    Client::warmed_up(&FakeCluster::with_orders(2, leaders), 1, properties).await
}

#[tokio::test(start_paused = true)]
async fn fragmented_responses_are_reassembled() {
    let cluster = FakeCluster::with_orders(1, &[1]);
    for api in [ApiKey::ApiVersions, ApiKey::Metadata, ApiKey::Produce] {
        cluster.always(
            1,
            api,
            Some(Reaction::Drip {
                bytes: 2,
                every: Duration::from_millis(1),
            }),
        );
    }
    let client = Client::start(&cluster, &[]);
    client.send(0, 1).await.unwrap();
    client.wait_for_outcomes(1, Duration::from_secs(5)).await;
    let round_trips = client.select_events(|_, event| match event {
        ClientEvent::MetadataRequestDone {
            response_bytes,
            round_trip,
            ..
        } => Some((response_bytes as u128, round_trip.as_millis())),
        _ => None,
    });
    let [(bytes, took_ms)] = round_trips[..] else {
        panic!("{round_trips:?}")
    };
    assert_eq!(
        took_ms,
        10 + bytes.div_ceil(2) - 1,
        "a pause before each piece but the first"
    );
}

#[tokio::test(start_paused = true)]
async fn a_pipe_that_takes_sixteen_bytes_at_a_time_carries_large_requests() {
    let cluster = FakeCluster::with_orders(1, &[1]);
    cluster.state().pipe_bytes = 16;
    let client = Client::start(&cluster, &[("batch.size", "4096"), ("linger.ms", "20")]);
    for mark in 0..500 {
        client.send(0, mark).await.unwrap();
    }
    let reported = client.wait_for_outcomes(500, Duration::from_secs(5)).await;
    assert!(
        reported
            .iter()
            .all(|reported| matches!(reported.outcome, Outcome::Ok { .. }))
    );
    let expected: Vec<_> = (0..500)
        .map(|mark: u64| mark.to_string().into_bytes())
        .collect();
    assert_eq!(cluster.log("orders", 0), expected);
}

#[tokio::test(start_paused = true)]
async fn no_more_requests_are_in_flight_than_allowed() {
    let client = warmed_up(
        &[1],
        &[
            ("linger.ms", "0"),
            ("max.in.flight.requests.per.connection", "2"),
        ],
    )
    .await;
    client.cluster.script(
        1,
        ApiKey::Produce,
        Reaction::Delay(Duration::from_millis(30)),
    );
    for mark in 0..4 {
        client.send(0, mark).await.unwrap();
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let reported = client.wait_for_outcomes(4, Duration::from_secs(1)).await;
    let sent: Vec<_> = client
        .cluster
        .requests(ApiKey::Produce)
        .iter()
        .map(|received| client.ms_of(received.at))
        .collect();
    assert_eq!(
        sent,
        [0, 1, 40],
        "the first response, 40 ms late, makes room; by then two records share a batch"
    );
    let marks: Vec<_> = reported.iter().map(|reported| reported.mark).collect();
    assert_eq!(marks, [0, 1, 2, 3]);
}

#[tokio::test(start_paused = true)]
async fn throttling_delays_only_the_broker_that_requested_it() {
    let client = warmed_up(&[1, 2], &[("linger.ms", "0")]).await;
    client.cluster.script(
        1,
        ApiKey::Produce,
        Reaction::Throttle(Duration::from_millis(200)),
    );
    client.send(0, 1).await.unwrap();
    client.wait_for_outcomes(1, Duration::from_secs(1)).await;
    client.send(0, 2).await.unwrap();
    client.send(1, 3).await.unwrap();
    let sent_at = client.elapsed_ms();
    client.wait_for_outcomes(3, Duration::from_secs(1)).await;
    let sent: Vec<_> = client
        .cluster
        .requests(ApiKey::Produce)
        .iter()
        .map(|received| (client.ms_of(received.at), received.node))
        .collect();
    assert_eq!(sent, [(0, 1), (sent_at, 2), (10 + 200, 1)]);
}

#[tokio::test(start_paused = true)]
async fn throttling_applies_from_the_first_response() {
    let cluster = FakeCluster::with_orders(1, &[1]);
    cluster.script(
        1,
        ApiKey::ApiVersions,
        Reaction::Throttle(Duration::from_millis(200)),
    );
    let client = Client::start(&cluster, &[]);
    client.send(0, 1).await.unwrap();
    let received: Vec<_> = client
        .cluster
        .requests(ApiKey::Metadata)
        .iter()
        .map(|received| client.ms_of(received.at))
        .collect();
    assert!(received[0] >= 200, "{received:?}");
}

#[tokio::test(start_paused = true)]
async fn a_full_buffer_blocks_senders_until_a_response_frees_memory() {
    // The buffer holds two batches. A send that waits for a third makes them skip the linger time.
    let memory = [
        ("buffer.memory", "40000"),
        ("linger.ms", "3000"),
        ("max.block.ms", "60"),
    ];
    let client = warmed_up(&[1, 1, 1], &memory).await;
    client.send(0, 1).await.unwrap();
    client.send(1, 2).await.unwrap();
    assert_eq!(
        client.producer.view().buffer_free_bytes,
        40_000 - 2 * 16_384
    );
    client.send(2, 3).await.unwrap();
    assert_eq!(client.elapsed_ms(), 10, "one round trip");
    let waits: Vec<_> = client
        .events()
        .into_iter()
        .filter(|(_, event)| matches!(event, ClientEvent::Blocked { .. }))
        .collect();
    let expected = ClientEvent::Blocked {
        on: BlockedOn::Memory,
        took: Duration::from_millis(10),
        satisfied: true,
    };
    assert_eq!(
        waits.iter().map(|(_, event)| event).collect::<Vec<_>>(),
        [&expected]
    );

    client
        .cluster
        .always(1, ApiKey::Produce, Some(Reaction::Silence));
    client.send(0, 4).await.unwrap();
    let failure = client.send(1, 5).await.unwrap_err();
    assert_eq!(client.elapsed_ms(), 10 + 60);
    assert_eq!(failure.kind, "BufferExhaustedException");
    assert_eq!(
        failure.text,
        "Failed to allocate 16384 bytes within the configured max blocking time 60 ms. Total \
         memory: 40000 bytes. Available memory: 7232 bytes. Poolable size: 16384 bytes"
    );
}

#[tokio::test(start_paused = true)]
async fn a_buffer_smaller_than_a_batch_fails_at_once() {
    let cluster = FakeCluster::with_orders(1, &[1]);
    let client = Client::start(&cluster, &[("buffer.memory", "8000")]);
    let failure = client.send(0, 1).await.unwrap_err();
    assert!(client.elapsed_ms() < 1_000, "{} ms", client.elapsed_ms());
    assert_eq!(failure.kind, "IllegalArgumentException");
    assert_eq!(
        failure.text,
        "Attempt to allocate 16384 bytes, but there is a hard limit of 8000 on memory allocations."
    );
}

#[tokio::test(start_paused = true)]
async fn closing_sends_the_remaining_records_without_lingering() {
    let client = warmed_up(&[1, 2], &[("linger.ms", "3000")]).await;
    client.send(0, 1).await.unwrap();
    client.send(1, 2).await.unwrap();
    client.producer.close(Duration::from_secs(5)).await;
    assert_eq!(client.elapsed_ms(), 10);
    let reported = client.outcomes();
    assert!(
        reported.len() == 2
            && reported
                .iter()
                .all(|reported| matches!(reported.outcome, Outcome::Ok { .. })),
        "{reported:?}"
    );
    assert_eq!(client.producer.view().buffer_free_bytes, 33_554_432);
    let failure = client.send(0, 3).await.unwrap_err();
    assert_eq!(
        failure.text,
        "Cannot perform operation after producer has been closed"
    );
}

#[tokio::test(start_paused = true)]
async fn records_left_at_the_close_timeout_are_failed_or_indeterminate() {
    let client = warmed_up(&[1, 2], &[("linger.ms", "0")]).await;
    client
        .cluster
        .always(1, ApiKey::Produce, Some(Reaction::Silence));
    client.cluster.kill(2);
    client.send(0, 1).await.unwrap();
    client.send(1, 2).await.unwrap();
    tokio::time::sleep(Duration::from_millis(20)).await;
    client.producer.close(Duration::from_millis(50)).await;
    assert_eq!(client.elapsed_ms(), 20 + 50);
    let reported = client.wait_for_outcomes(2, Duration::from_secs(1)).await;
    for reported in reported {
        let failure = match (reported.mark, reported.outcome) {
            (1, Outcome::Indeterminate(failure)) | (2, Outcome::Failed(failure)) => failure,
            other => panic!("{other:?}"),
        };
        assert_eq!(failure.text, "Producer is closed forcefully.");
    }
}

#[tokio::test(start_paused = true)]
async fn closing_ends_a_send_that_waits() {
    let client = warmed_up(&[1], &[]).await;
    let (sent, ()) = tokio::join!(client.send_to("no-such-topic", None, 1), async {
        tokio::time::sleep(Duration::from_millis(40)).await;
        client.producer.close(Duration::from_secs(5)).await;
    });
    assert_eq!(
        sent.unwrap_err().text,
        "Producer closed while send in progress"
    );
    assert_eq!(client.elapsed_ms(), 40);
}

#[tokio::test(start_paused = true)]
async fn a_burst_fills_several_batches_in_order_and_stops_at_the_memory_limit() {
    let client = warmed_up(&[1], &[("batch.size", "1024"), ("buffer.memory", "4096")]).await;
    let written_before = client.cluster.log("orders", 0).len();
    let topic = TopicName::from("orders");
    let now = client.cluster.clock.now();
    let mut accepted = Vec::new();
    let mut send = client.producer.burst();
    let error = (0..10_000_u64).find_map(|mark| {
        let value = mark.to_string().into_bytes();
        let record = Record {
            topic: &topic,
            partition: None,
            key: None,
            value: Some(&value),
            headers: Headers::default(),
            timestamp_ms: 0,
            mark,
            number: mark,
        };
        send(now, &record)
            .inspect(|()| accepted.push(value.clone()))
            .err()
    });
    assert_eq!(error, Some(TrySendError::WouldBlock(BlockedOn::Memory)));
    assert!(
        client.producer.view().buffer_free_bytes < 1_024,
        "the client is unlocked after a rejected record"
    );
    drop(send);
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(accepted.len() > 300, "{} records", accepted.len());
    assert_eq!(client.cluster.log("orders", 0)[written_before..], accepted);
}
