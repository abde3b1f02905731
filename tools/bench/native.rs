//! Measures the native producer as `chaos` drives it with `rate = "max"`: one task, with the
//! engine's recorder as its observer.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use chaos_audit::Ledger;
use chaos_audit::ledger::RECORDS_MAX;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{HostPort, ProducerIndex, TopicName};
use chaos_engine::BURSTS_PER_TURN;
use chaos_engine::recorder::{ClientRecorder, GroupRecorder, mark};
use chaos_kafka::core::config::ProducerConfig;
use chaos_kafka::event::RecordTag;
use chaos_kafka::net::producer::{Producer, Record, TrySendError};
use chaos_kafka::wire::headers::Headers;
use chaos_recording::channel;

use crate::load::{LoadArgs, RECORDS_PER_BURST, write_sequence};
use crate::measured::{Latency, Measurement, own_threads};

/// The timeout for the first acknowledgement, and for the last.
const ACK_TIMEOUT: Duration = Duration::from_secs(60);
/// Capacity of the event channel, which is never read.
const EVENTS_MAX: usize = 1_024;

pub(crate) fn run(load: &LoadArgs) -> anyhow::Result<Measurement> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()?;
    let load = load.clone();
    // Like the engine's senders, this runs on a worker thread.
    let measured = runtime.block_on(async { tokio::spawn(measure(load)).await })??;
    drop(runtime);
    Ok(measured.with_own_usage())
}

async fn measure(load: LoadArgs) -> anyhow::Result<Measurement> {
    let clock = Clock::real();
    let (events, _source) = channel::channel(clock.now(), 0, EVENTS_MAX);
    let group = Arc::new(GroupRecorder::native(
        &group_of(&load)?,
        events,
        Arc::new(Ledger::new(RECORDS_MAX)),
    ));
    let recorder = Arc::new(ClientRecorder::new(
        Arc::clone(&group),
        ProducerIndex(0),
        1,
        clock.now(),
    ));
    let config = ProducerConfig::from_properties(&load.properties())?;
    let producer = Producer::start(
        config,
        bootstrap(&load.bootstrap)?,
        "bench-native",
        clock.clone(),
        1,
        recorder,
    );
    let topic = TopicName::from(load.topic.as_str());
    let value = load.value();
    let mut sender = Sender {
        producer: &producer,
        clock: &clock,
        topic: &topic,
        value,
        wall_ms: wall_ms(&clock),
        origin: clock.now(),
    };
    sender.send_some(0, 1, clock.now()).await?;
    await_first_ack(&group, &clock).await?;

    let started = clock.now();
    sender.send_all(&load).await?;
    let threads = own_threads();
    producer.close(ACK_TIMEOUT).await;
    let seconds = clock.now().since(started).as_secs_f64();

    let metrics = group.take_second(0);
    let latency_us = metrics
        .histogram("service_ok")?
        .as_ref()
        .and_then(Latency::of);
    Ok(Measurement {
        subject: "native".to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        records: metrics.counts.ok,
        failed: metrics.counts.failed + metrics.counts.indeterminate,
        seconds,
        threads,
        latency_us,
        ..Measurement::default()
    })
}

/// The recorder's producer group. Only a plan can create one.
fn group_of(load: &LoadArgs) -> anyhow::Result<chaos_model::ProducerSpec> {
    let text = format!(
        "name = 'bench'\n[[topic]]\nname = '{topic}'\npartitions = 1\nreplication = \
         1\n[[producers]]\nname = 'native'\ntopics = ['{topic}']\nrate = 'max'\n",
        topic = load.topic
    );
    let checked = chaos_plan::read("bench", &text)
        .map_err(|problems| anyhow::anyhow!("{}", problems.render(false)))?;
    checked
        .plan
        .producers
        .into_iter()
        .next()
        .context("a plan with one group has one")
}

pub(crate) fn bootstrap(text: &str) -> anyhow::Result<Vec<HostPort>> {
    let address = |text: &str| {
        let (host, port) = text
            .rsplit_once(':')
            .with_context(|| format!("`{text}` is not HOST:PORT"))?;
        Ok(HostPort::new(
            host,
            port.parse()
                .with_context(|| format!("`{text}`: bad port"))?,
        ))
    };
    text.split(',').map(address).collect()
}

fn wall_ms(clock: &Clock) -> i64 {
    i64::try_from(clock.unix_time_of(clock.now()).as_millis()).unwrap_or(0)
}

/// Connecting and the first metadata request are excluded from the measurement.
async fn await_first_ack(group: &GroupRecorder, clock: &Clock) -> anyhow::Result<()> {
    let deadline = clock.now() + ACK_TIMEOUT;
    loop {
        let counts = group.take_second(-1).counts;
        ensure!(
            counts.failed + counts.indeterminate == 0,
            "the first record was not acknowledged"
        );
        if counts.ok > 0 {
            return Ok(());
        }
        ensure!(
            clock.now() < deadline,
            "no acknowledgement within {} s: is the cluster up?",
            ACK_TIMEOUT.as_secs()
        );
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

struct Sender<'a> {
    producer: &'a Producer,
    clock: &'a Clock,
    topic: &'a TopicName,
    value: Vec<u8>,
    /// The wall-clock time at `origin`.
    wall_ms: i64,
    origin: Moment,
}

impl Sender<'_> {
    async fn send_all(&mut self, load: &LoadArgs) -> anyhow::Result<()> {
        let records = load.records;
        let started = self.clock.now();
        let mut sent = 0;
        let mut bursts = 0_usize;
        while sent < records {
            let burst = RECORDS_PER_BURST.min(records - sent);
            let now = self.clock.now();
            if let Some(wait) = load.wait(sent, now.since(started)) {
                tokio::time::sleep(wait).await;
                continue;
            }
            self.send_some(sent, burst, now).await?;
            sent += burst;
            bursts += 1;
            if bursts.is_multiple_of(BURSTS_PER_TURN) {
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    /// As the engine's senders do: records fill the open batch, and the next one starts a new
    /// batch.
    async fn send_some(&mut self, first: u64, count: u64, now: Moment) -> anyhow::Result<()> {
        let timestamp_ms = self.wall_ms + now.micros_from(self.origin) / 1_000;
        let mark = mark::pack(0, now);
        let end = first + count;
        let mut number = first;
        loop {
            self.producer
                .fill_open_batch(now, self.topic, self.value.len(), |mut batch| {
                    while number < end && batch.has_room() {
                        write_sequence(&mut self.value, number);
                        batch.append(
                            timestamp_ms,
                            &self.value,
                            RecordTag {
                                mark,
                                number,
                                sent_at: now,
                            },
                        );
                        number += 1;
                    }
                });
            if number == end {
                return Ok(());
            }
            write_sequence(&mut self.value, number);
            let value = Some(&self.value[..]);
            let headers = Headers::default();
            let record = Record {
                topic: self.topic,
                partition: None,
                key: None,
                value,
                headers,
                timestamp_ms,
                mark,
                number,
            };
            let sent = self.producer.burst()(now, &record);
            match sent {
                Ok(()) => {}
                Err(TrySendError::WouldBlock(_)) => {
                    self.producer
                        .send(&record)
                        .await
                        .map_err(|failure| anyhow::anyhow!("{}", failure.text))?;
                }
                Err(TrySendError::Failed(failure)) => anyhow::bail!("{}", failure.text),
            }
            number += 1;
        }
    }
}
