//! The evidence of a group of native producers on scripted brokers, in virtual time.

use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::ApiKey;

use crate::evidence::sum_of;
use crate::group::client::ClientFactory;
use crate::group::start_group;
use crate::recorder::ClientRecorder;
use crate::recorder::supported::SupportedMetrics;
use crate::{GroupHandle, fixtures};
use chaos_common::ids::BrokerId;
use chaos_kafka::core::config::ProducerConfig;
use chaos_kafka::net::fake::{ConnectMode, FakeCluster, Reaction, config};
use chaos_kafka::net::producer::Producer;
use chaos_model::{Arrivals, Load, ProducerSpec};
use chaos_recording::channel;
use chaos_recording::event::Event;
use chaos_recording::evidence::{Observation, Signal, Stage};

const PRODUCE: Option<i16> = Some(ApiKey::Produce as i16);

#[derive(Debug)]
struct Factory(FakeCluster, ProducerConfig);

impl ClientFactory for Factory {
    type Client = Producer;
    const SUPPORTED: SupportedMetrics = SupportedMetrics::ALL;

    fn create(&self, id: &str, seed: u64, recorder: Arc<ClientRecorder>) -> Producer {
        Producer::start_with(
            self.0.clone(),
            self.1.clone(),
            vec![FakeCluster::address(1)],
            id,
            self.0.clock.clone(),
            seed,
            recorder,
        )
    }
}

struct Recorded {
    observations: Vec<Observation>,
    /// The messages of failed records.
    errors: Vec<String>,
}

impl Recorded {
    fn of_broker_2(&self, signal: &Signal) -> &Observation {
        let found = self.observations.iter().find(|observation| {
            observation.signal == *signal && observation.node == Some(BrokerId(2))
        });
        found.unwrap_or_else(|| panic!("no {signal:?} in {:?}", self.observations))
    }
}

/// Sends 10 records a second to broker 2 for 4.5 s. The fault begins after 550 ms.
async fn record(properties: &[(&str, &str)], fault: impl FnOnce(&FakeCluster)) -> Recorded {
    let cluster = FakeCluster::new(2);
    cluster.add_topic("orders", &[2]);
    let now = cluster.clock.now();
    let (sink, mut source) = channel::channel(now, 0, 4_096);
    let group = ProducerSpec {
        load: Load::Open {
            rate_per_second: 10.0,
            arrivals: Arrivals::Constant,
        },
        ..fixtures::group()
    };
    let running = start_group(
        &group,
        &fixtures::context(&cluster.clock, now, sink),
        Factory(cluster.clone(), config(properties)),
    );
    tokio::time::sleep(Duration::from_millis(550)).await;
    fault(&cluster);
    tokio::time::sleep(Duration::from_millis(3_950)).await;
    Box::new(running).finish(Duration::from_millis(400)).await;
    let events = Vec::from_iter(std::iter::from_fn(|| source.try_next()));
    let errors = events.iter().filter_map(|event| {
        if let Event::RecordErrors { text, .. } = &event.event {
            Some(text.clone())
        } else {
            None
        }
    });
    Recorded {
        errors: errors.collect(),
        observations: sum_of(events, "g"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_healthy_producer_reports_only_responses() {
    let recorded = record(&[], |_| {}).await;
    assert!(
        recorded
            .observations
            .iter()
            .all(|observation| matches!(observation.signal, Signal::Responses { .. })),
        "{:?}",
        recorded.observations
    );
    let responses = recorded.of_broker_2(&Signal::Responses { api: PRODUCE });
    assert!(
        (44..=46).contains(&responses.count) && (10_000..12_000).contains(&responses.max_us),
        "{responses:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_throttle_time_and_an_error_are_reported_once_with_the_brokers_values() {
    let fault = |cluster: &FakeCluster| {
        cluster.script(
            2,
            ApiKey::Produce,
            Reaction::Throttle(Duration::from_millis(300)),
        );
        cluster.script(
            2,
            ApiKey::Produce,
            Reaction::RefuseWith(87, "Compacted topic cannot accept message without key"),
        );
    };
    let recorded = record(&[], fault).await;
    let throttled = recorded.of_broker_2(&Signal::Throttled { api: PRODUCE });
    assert_eq!((throttled.count, throttled.max_us), (1, 300_000));
    let error = recorded.of_broker_2(&Signal::Error {
        api: PRODUCE,
        code: 87,
    });
    assert_eq!(
        (error.count, &*error.text),
        (1, "Compacted topic cannot accept message without key")
    );
    assert_eq!(recorded.errors, [&*error.text]);
}

#[tokio::test(start_paused = true)]
async fn a_silent_broker_has_waiting_requests_and_holds_the_buffer() {
    let properties = [("buffer.memory", "40000"), ("request.timeout.ms", "3000")];
    let recorded = record(&properties, |cluster| {
        cluster.always(2, ApiKey::Produce, Some(Reaction::Silence));
    })
    .await;
    // The first request without a response is sent between 0.55 s and 0.66 s, and is last seen at
    // 3 s.
    assert!(
        (2_340_000..=2_450_000).contains(
            &recorded
                .of_broker_2(&Signal::Waiting { api: PRODUCE })
                .max_us
        )
    );
    assert_eq!(
        recorded
            .of_broker_2(&Signal::Failed {
                stage: Stage::Timeout
            })
            .count,
        1
    );
    assert!(recorded.of_broker_2(&Signal::BufferFull).max_us > 3_000_000);
}

#[tokio::test(start_paused = true)]
async fn a_failed_connection_has_its_stage_and_explains_expired_records() {
    let rows = [
        (
            ConnectMode::Refuse,
            Stage::Connect,
            "broker-2:9092: connection refused",
        ),
        (
            ConnectMode::FailAuth,
            Stage::Login,
            "broker-2:9092: the broker rejected the credentials: wrong password",
        ),
    ];
    for (mode, stage, message) in rows {
        let fault = |cluster: &FakeCluster| {
            cluster.kill(2);
            cluster.restart(2);
            cluster.set_connect_mode(2, mode);
        };
        let recorded = record(
            &[
                ("request.timeout.ms", "1000"),
                ("delivery.timeout.ms", "2000"),
            ],
            fault,
        )
        .await;
        assert_eq!(
            recorded
                .of_broker_2(&Signal::Failed {
                    stage: Stage::Established
                })
                .count,
            1
        );
        assert_eq!(
            recorded.of_broker_2(&Signal::Failed { stage }).text,
            message
        );
        let expired = &recorded.errors[0];
        assert!(
            expired.starts_with("Expiring ")
                && expired.ends_with(&format!(
                    "yet. Recent connection error (broker 2): {message}"
                )),
            "{expired}"
        );
    }
}
