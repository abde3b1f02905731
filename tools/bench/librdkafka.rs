//! Measures librdkafka through the `rdkafka` crate. One thread produces and polls, and latencies
//! come from the delivery reports.
//!
//! Reports arrive through the event interface, one batch at a time. The clock is read once per
//! poll, as the native recorder reads it once per batch. The thread waits by sleeping between
//! non-blocking polls: the crate's `poll` spins for the last millisecond of its timeout and its
//! `flush` calls `poll`, which would inflate librdkafka's CPU time.

use std::cell::RefCell;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use chaos_common::clock::Clock;
use chaos_recording::histogram::LatencyHistogram;
use rdkafka::ClientContext;
use rdkafka::config::ClientConfig;
use rdkafka::error::KafkaError;
use rdkafka::message::DeliveryResult;
use rdkafka::producer::{BaseProducer, BaseRecord, ProducerContext};
use rdkafka::types::RDKafkaErrorCode;

use crate::load::{LoadArgs, RECORDS_PER_BURST, write_sequence};
use crate::measured::{Latency, Measurement, own_threads};

/// The timeout for the first acknowledgement, and for the last.
const ACK_TIMEOUT: Duration = Duration::from_secs(60);
/// The sleep between polls while the queue is full or after the last send. The queue holds 100
/// times what is sent in this interval.
const REPORTS_WAIT: Duration = Duration::from_millis(1);

thread_local! {
    /// Reports are delivered on the polling thread, so they need no lock.
    static REPORTS: RefCell<Reports> = RefCell::default();
}

#[derive(Default)]
struct Reports {
    latencies: LatencyHistogram,
    ok: u64,
    failed: u64,
    /// The timestamp for the current poll's reports, or `None` before its first report.
    now_us: Option<u64>,
}

struct Observer {
    clock: Clock,
}

impl ClientContext for Observer {}

impl ProducerContext for Observer {
    /// The time of the `send` call, in microseconds.
    type DeliveryOpaque = usize;

    fn delivery(&self, result: &DeliveryResult<'_>, sent_at_us: usize) {
        REPORTS.with_borrow_mut(|reports| {
            if result.is_err() {
                reports.failed += 1;
                return;
            }
            let now_us = *reports.now_us.get_or_insert_with(|| self.clock.now().0);
            reports.ok += 1;
            reports
                .latencies
                .record(now_us.saturating_sub(sent_at_us as u64));
        });
    }
}

#[derive(clap::Args, Debug)]
pub(crate) struct ContentArgs {
    /// The number of keys, which the records get in turn
    #[arg(long, value_name = "N", default_value_t = 0)]
    keys: u32,
    /// A file whose lines are the values
    #[arg(long, value_name = "FILE")]
    values: Option<std::path::PathBuf>,
}

struct Content {
    keys: Vec<String>,
    lines: Vec<String>,
    /// The value if there are no lines.
    value: Vec<u8>,
}

fn in_turn(all: &[String], sequence: u64) -> Option<&[u8]> {
    Some(all[(sequence as usize).checked_rem(all.len())?].as_bytes())
}

pub(crate) fn run(load: &LoadArgs, content: &ContentArgs) -> anyhow::Result<Measurement> {
    let clock = Clock::real();
    let mut config = ClientConfig::new();
    config
        .set("bootstrap.servers", &load.bootstrap)
        .set("client.id", "bench-librdkafka");
    for (name, value) in load.properties() {
        config.set(name, value);
    }
    let producer: BaseProducer<Observer> = config
        .create_with_context(Observer {
            clock: clock.clone(),
        })
        .context("librdkafka rejected its configuration")?;
    let text = content
        .values
        .as_ref()
        .map(std::fs::read_to_string)
        .transpose()?
        .unwrap_or_default();
    let keys = (0..content.keys)
        .map(|index| format!("key-{index}"))
        .collect();
    let mut content = Content {
        keys,
        lines: text.lines().map(str::to_owned).collect(),
        value: load.value(),
    };
    send(&producer, &clock, load, &mut content, 0, 1)?;
    await_first_ack(&producer, &clock)?;

    let started = clock.now();
    let mut sent = 0;
    while sent < load.records {
        if load.rate.is_some() && load.wait(sent, clock.now().since(started)).is_some() {
            wait_and_poll(&producer);
            continue;
        }
        let burst = RECORDS_PER_BURST.min(load.records - sent);
        send(&producer, &clock, load, &mut content, sent, burst)?;
        poll(&producer);
        sent += burst;
    }
    let threads = own_threads();
    finish(&producer, &clock, load.records)?;
    let seconds = clock.now().since(started).as_secs_f64();
    drop(producer);

    let (_, version) = rdkafka::util::get_rdkafka_version();
    let measured = REPORTS.with_borrow(|reports| Measurement {
        subject: "librdkafka".to_owned(),
        version,
        records: reports.ok,
        failed: reports.failed,
        seconds,
        threads,
        latency_us: Latency::of(&reports.latencies),
        ..Measurement::default()
    });
    Ok(measured.with_own_usage())
}

/// Sends a burst of records with a single clock read, as `native` does.
fn send(
    producer: &BaseProducer<Observer>,
    clock: &Clock,
    load: &LoadArgs,
    content: &mut Content,
    first: u64,
    count: u64,
) -> anyhow::Result<()> {
    let now_us = usize::try_from(clock.now().0)?;
    for sequence in first..first + count {
        write_sequence(&mut content.value, sequence);
        let value = in_turn(&content.lines, sequence).unwrap_or(&content.value);
        let mut record =
            BaseRecord::<[u8], [u8], usize>::with_opaque_to(&load.topic, now_us).payload(value);
        record.key = in_turn(&content.keys, sequence);
        loop {
            match producer.send(record) {
                Ok(()) => break,
                Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), returned)) => {
                    record = returned;
                    wait_and_poll(producer);
                }
                Err((error, _)) => bail!("librdkafka rejected a record: {error}"),
            }
        }
    }
    Ok(())
}

fn poll(producer: &BaseProducer<Observer>) {
    REPORTS.with_borrow_mut(|reports| reports.now_us = None);
    producer.poll(Duration::ZERO);
}

/// Sleeps, then drains all pending reports. A poll handles one event, which holds one batch's
/// reports, and several may be pending.
fn wait_and_poll(producer: &BaseProducer<Observer>) {
    std::thread::sleep(REPORTS_WAIT);
    loop {
        let before = reported();
        poll(producer);
        if reported() == before {
            return;
        }
    }
}

fn reported() -> (u64, u64) {
    REPORTS.with_borrow(|reports| (reports.ok, reports.failed))
}

fn await_first_ack(producer: &BaseProducer<Observer>, clock: &Clock) -> anyhow::Result<()> {
    let deadline = clock.now() + ACK_TIMEOUT;
    while reported() == (0, 0) {
        ensure!(
            clock.now() < deadline,
            "no acknowledgement within {} s: is the cluster up?",
            ACK_TIMEOUT.as_secs()
        );
        wait_and_poll(producer);
    }
    ensure!(reported().1 == 0, "the first record was not acknowledged");
    REPORTS.take();
    Ok(())
}

/// Waits for the last report without flushing, so that the last batch lingers like the others.
fn finish(producer: &BaseProducer<Observer>, clock: &Clock, records: u64) -> anyhow::Result<()> {
    let deadline = clock.now() + ACK_TIMEOUT;
    loop {
        wait_and_poll(producer);
        let (ok, failed) = reported();
        if ok + failed == records {
            return Ok(());
        }
        ensure!(
            clock.now() < deadline,
            "{} of {records} records have no outcome within {} s",
            records - ok - failed,
            ACK_TIMEOUT.as_secs()
        );
    }
}
