//! A complete producer against hostile brokers, in virtual time.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{HostPort, PartitionIndex, TopicName};
use chaos_kafka::core::config::ProducerConfig;
use chaos_kafka::event::{BatchDelivery, ClientEvent, ClientObserver, Outcome};
use chaos_kafka::net::connector::Connector;
use chaos_kafka::net::producer::{Producer, Record};
use chaos_kafka::wire::headers::Headers;
use kafka_protocol::messages::{ApiKey, InitProducerIdResponse, ProducerId};
use rand::seq::IndexedRandom;
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::io::DuplexStream;

use super::samples::{api_versions, metadata};
use super::{lock_allocator, peak_bytes_of};
use chaos_fake_broker::{Call, Reply, messages, prefixed, serve};

/// Memory that a client may use in addition to its buffers, whatever its brokers send.
const BYTES_MAX: usize = 8 * 1024 * 1024;

/// Connects to a broker that sends a valid response with probability `valid_ratio`, and a corrupt
/// one otherwise.
#[derive(Clone, Debug)]
struct HostileConnector {
    random: Arc<Mutex<ChaCha8Rng>>,
    valid_ratio: f64,
    /// The highest Produce version that the broker supports.
    produce_max: i16,
    /// Requests that no producer should send.
    invalid_requests: Arc<Mutex<Vec<String>>>,
}

impl Connector for HostileConnector {
    type Stream = DuplexStream;

    fn connect(
        &self,
        _address: HostPort,
        _attempt: u32,
    ) -> impl Future<Output = io::Result<DuplexStream>> + Send + 'static {
        let mut random = ChaCha8Rng::seed_from_u64(self.random.lock().unwrap().next_u64());
        let this = self.clone();
        async move {
            let (client, broker) = tokio::io::duplex(64 * 1024);
            tokio::spawn(async move {
                let invalid_requests = Arc::clone(&this.invalid_requests);
                let served = serve(broker, move |call: Call| this.reply(&call, &mut random)).await;
                invalid_requests.lock().unwrap().extend(served.err());
            });
            Ok(client)
        }
    }
}

impl HostileConnector {
    fn reply(&self, call: &Call, random: &mut ChaCha8Rng) -> Reply {
        let valid = match self.valid_reply(call) {
            Ok(valid) => valid,
            Err(why) => {
                self.invalid_requests.lock().unwrap().push(why);
                return Reply::close();
            }
        };
        let reply = if random.random_bool(self.valid_ratio) {
            valid
        } else {
            Reply::raw(corrupt(&valid.frame(), random))
        };
        let reply = reply.after(Duration::from_millis(1));
        if random.random_ratio(1, 20) {
            reply.then_close()
        } else {
            reply
        }
    }

    fn valid_reply(&self, call: &Call) -> Result<Reply, String> {
        match call.api {
            ApiKey::ApiVersions => Ok(call.reply(&api_versions(self.produce_max))),
            ApiKey::Metadata => Ok(call.reply(&metadata(3))),
            ApiKey::InitProducerId => {
                Ok(call
                    .reply(&InitProducerIdResponse::default().with_producer_id(ProducerId(7_000))))
            }
            ApiKey::Produce => Ok(call.reply(&messages::acknowledged(&call.try_request()?))),
            other => Err(format!("a request of kind {other:?}")),
        }
    }
}

/// Corrupts a valid response frame.
fn corrupt(valid: &[u8], random: &mut ChaCha8Rng) -> Bytes {
    let mut frame = valid.to_vec();
    match random.random_range(0..5) {
        // The correct correlation ID, followed by random bytes.
        0 => {
            frame.truncate(4);
            let more = random.random_range(0..200);
            frame.extend((0..more).map(|_| random.next_u32() as u8));
        }
        1 => {
            for _ in 0..random.random_range(1..8) {
                let at = random.random_range(4..frame.len());
                frame[at] = *[0, 0x7f, 0x80, 0xff, random.next_u32() as u8]
                    .choose(random)
                    .unwrap();
            }
        }
        2 => frame.truncate(random.random_range(4..frame.len())),
        // Random bytes without framing.
        3 => {
            return (0..random.random_range(1..400))
                .map(|_| random.next_u32() as u8)
                .collect();
        }
        // A length prefix whose bytes never arrive.
        _ => return Bytes::from_static(&[7, 0xff, 0xff, 0xff, 0, 0, 0, 0]),
    }
    prefixed(&frame)
}

/// Each record's mark and whether it was acknowledged, in order of completion.
#[derive(Debug, Default)]
struct Outcomes(Mutex<Vec<(u64, bool)>>);

impl ClientObserver for Outcomes {
    fn event(&self, _at: Moment, _event: &ClientEvent) {}

    fn delivered(&self, _at: Moment, delivery: &BatchDelivery<'_>) {
        let is_ok = matches!(delivery.outcome, Outcome::Ok { .. });
        self.0
            .lock()
            .unwrap()
            .extend(delivery.records.iter().map(|tag| (tag.mark, is_ok)));
    }
}

/// Sends for a few virtual seconds, closes the producer, and asserts exactly one outcome per
/// accepted record. Returns the numbers of accepted and acknowledged records.
async fn run_against_hostile_brokers(seed: u64, valid_ratio: f64) -> (usize, usize) {
    let random = Arc::new(Mutex::new(ChaCha8Rng::seed_from_u64(seed)));
    let outcomes = Arc::new(Outcomes::default());
    let observer = Arc::clone(&outcomes) as Arc<dyn ClientObserver>;
    let properties = [
        ("max.block.ms", "700"),
        ("request.timeout.ms", "900"),
        ("delivery.timeout.ms", "2500"),
        ("linger.ms", "2"),
    ];
    let properties = properties.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let config = ProducerConfig::from_properties(&properties.into()).unwrap();
    let bootstrap = vec![HostPort::new("broker", 9092)];
    let clock = Clock::real();
    // Version 12 identifies topics by name, version 13 by ID.
    let produce_max = if seed.is_multiple_of(2) { 12 } else { 13 };
    let invalid_requests = Arc::new(Mutex::new(Vec::new()));
    let connector = HostileConnector {
        random,
        valid_ratio,
        produce_max,
        invalid_requests: Arc::clone(&invalid_requests),
    };
    let producer = Producer::start_with(
        connector,
        config,
        bootstrap,
        "victim",
        clock.clone(),
        seed,
        observer,
    );
    let topic = TopicName::from("orders");
    let mut accepted = Vec::new();
    for mark in 0..60 {
        let partition = (mark % 3 == 0).then_some(PartitionIndex(1));
        let record = Record {
            topic: &topic,
            partition,
            key: None,
            value: Some(b"value"),
            headers: Headers::default(),
            timestamp_ms: 0,
            mark,
            number: mark,
        };
        if producer.send(&record).await.is_ok() {
            accepted.push(mark);
        }
        tokio::time::sleep(Duration::from_millis(40)).await;
    }
    let closing = clock.now();
    producer.close(Duration::from_secs(3)).await;
    assert!(
        clock.now().since(closing) <= Duration::from_millis(3_001),
        "seed {seed}: a close of {:?}",
        clock.now().since(closing)
    );
    assert_eq!(
        *invalid_requests.lock().unwrap(),
        Vec::<String>::new(),
        "seed {seed}"
    );
    let mut reported = outcomes.0.lock().unwrap().clone();
    reported.sort_unstable();
    let marks: Vec<u64> = reported.iter().map(|(mark, _)| *mark).collect();
    assert_eq!(
        marks, accepted,
        "seed {seed}: one outcome for each record that was taken"
    );
    (
        accepted.len(),
        reported.iter().filter(|(_, is_ok)| *is_ok).count(),
    )
}

#[test]
fn a_producer_survives_hostile_brokers_and_gives_every_record_one_outcome() {
    let _lock = lock_allocator();
    let mut all_accepted = 0;
    let mut all_ok = [0; 4];
    for seed in 0..40 {
        let kind = usize::try_from(seed / 2 % 4).unwrap();
        let valid_ratio = [0.0, 0.3, 0.7, 0.9][kind];
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .unwrap();
        let peak = peak_bytes_of(|| {
            let (accepted, ok) = runtime.block_on(run_against_hostile_brokers(seed, valid_ratio));
            all_accepted += accepted;
            all_ok[kind] += ok;
        });
        assert!(peak <= BYTES_MAX, "seed {seed}: {peak} bytes");
    }
    assert!(
        all_accepted > 300,
        "only {all_accepted} records were taken: the brokers are too hostile to test much"
    );
    assert!(
        all_ok[0] == 0 && all_ok[3] > 100,
        "acknowledged by rising honesty: {all_ok:?}"
    );
}
