//! A test producer on a fake cluster, with an observer that records everything.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::event::{BatchDelivery, ClientEvent, ClientObserver, Failure, Outcome};
use crate::net::fake::FakeCluster;
pub(super) use crate::net::fake::config;
use crate::net::producer::{Producer, Record};
use crate::wire::headers::Headers;
use chaos_common::clock::Moment;
use chaos_common::ids::{HostPort, PartitionIndex, TopicName};

#[derive(Debug, Default)]
pub(crate) struct Recorder {
    events: Mutex<Vec<(Moment, ClientEvent)>>,
    outcomes: Mutex<Vec<RecordOutcome>>,
}

#[derive(Clone, Debug)]
pub(crate) struct RecordOutcome {
    /// When it was reported.
    pub(crate) at: Moment,
    pub(crate) mark: u64,
    pub(crate) outcome: Outcome,
}

impl ClientObserver for Recorder {
    fn event(&self, at: Moment, event: &ClientEvent) {
        self.events.lock().unwrap().push((at, event.clone()));
    }

    fn delivered(&self, at: Moment, delivery: &BatchDelivery<'_>) {
        let reported = delivery.records.iter().map(|tag| RecordOutcome {
            at,
            mark: tag.mark,
            outcome: delivery.outcome.clone(),
        });
        self.outcomes.lock().unwrap().extend(reported);
    }
}

#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) producer: Producer,
    pub(crate) recorder: Arc<Recorder>,
    pub(crate) cluster: FakeCluster,
    started: Moment,
}

impl Client {
    /// Starts a client that bootstraps from broker 1.
    pub(crate) fn start(cluster: &FakeCluster, properties: &[(&str, &str)]) -> Self {
        Self::start_at(cluster, vec![FakeCluster::address(1)], properties)
    }

    pub(crate) fn start_at(
        cluster: &FakeCluster,
        bootstrap: Vec<HostPort>,
        properties: &[(&str, &str)],
    ) -> Self {
        let recorder = Arc::new(Recorder::default());
        let observer = Arc::clone(&recorder) as Arc<dyn ClientObserver>;
        let started = cluster.clock.now();
        let producer = Producer::start_with(
            cluster.clone(),
            config(properties),
            bootstrap,
            "fake",
            cluster.clock.clone(),
            1,
            observer,
        );
        Self {
            producer,
            recorder,
            cluster: cluster.clone(),
            started,
        }
    }

    /// Sends a record to a partition of `orders`; its value is its mark, in decimal.
    pub(crate) async fn send(&self, partition: i32, mark: u64) -> Result<(), Failure> {
        self.send_to("orders", Some(partition), mark).await
    }

    /// Sends a record; its value is its mark, in decimal.
    pub(crate) async fn send_to(
        &self,
        topic: &str,
        partition: Option<i32>,
        mark: u64,
    ) -> Result<(), Failure> {
        let value = mark.to_string();
        let topic = TopicName::from(topic);
        let partition = partition.map(PartitionIndex);
        let record = Record {
            topic: &topic,
            partition,
            key: None,
            value: Some(value.as_bytes()),
            headers: Headers::default(),
            timestamp_ms: 0,
            mark,
            number: mark,
        };
        self.producer.send(&record).await
    }

    pub(crate) fn elapsed_ms(&self) -> u128 {
        self.ms_of(self.cluster.clock.now())
    }

    /// A moment in milliseconds since the client's start.
    pub(crate) fn ms_of(&self, at: Moment) -> u128 {
        at.since(self.started).as_millis()
    }

    pub(crate) fn outcomes(&self) -> Vec<RecordOutcome> {
        self.recorder.outcomes.lock().unwrap().clone()
    }

    pub(crate) fn events(&self) -> Vec<(Moment, ClientEvent)> {
        self.recorder.events.lock().unwrap().clone()
    }

    /// `select` gets each event with its time in milliseconds.
    pub(crate) fn select_events<T>(
        &self,
        select: impl Fn(u128, ClientEvent) -> Option<T>,
    ) -> Vec<T> {
        self.events()
            .into_iter()
            .filter_map(|(at, event)| select(self.ms_of(at), event))
            .collect()
    }

    /// Advances time until `count` outcomes are known. Panics after `timeout`.
    pub(crate) async fn wait_for_outcomes(
        &self,
        count: usize,
        timeout: Duration,
    ) -> Vec<RecordOutcome> {
        let deadline = self.cluster.clock.now() + timeout;
        while self.outcomes().len() < count {
            assert!(
                self.cluster.clock.now() < deadline,
                "{} of {count} outcomes after {timeout:?}",
                self.outcomes().len()
            );
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        self.outcomes()
    }

    /// An idle client that bootstrapped from broker `bootstrap` and is connected to all partition
    /// leaders of `orders`.
    pub(crate) async fn warmed_up(
        cluster: &FakeCluster,
        bootstrap: i32,
        properties: &[(&str, &str)],
    ) -> Self {
        let mut client = Self::start_at(cluster, vec![FakeCluster::address(bootstrap)], properties);
        let partitions = cluster.state().topics["orders"].partitions.len();
        for partition in 0..partitions {
            client
                .send(i32::try_from(partition).unwrap(), 900 + partition as u64)
                .await
                .unwrap();
        }
        let outcomes = client
            .wait_for_outcomes(partitions, Duration::from_secs(5))
            .await;
        assert!(
            outcomes
                .iter()
                .all(|reported| matches!(reported.outcome, Outcome::Ok { .. })),
            "{outcomes:?}"
        );
        tokio::time::sleep(Duration::from_millis(300)).await;
        client.recorder.events.lock().unwrap().clear();
        client.recorder.outcomes.lock().unwrap().clear();
        let mut state = cluster.state();
        state.requests.clear();
        state.attempts.clear();
        for partition in &mut state.topics.get_mut("orders").unwrap().partitions {
            partition.log.clear();
        }
        drop(state);
        client.started = cluster.clock.now();
        client
    }
}
