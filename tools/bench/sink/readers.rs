//! The other clients as readers of the sink. Each is timed from its first record.
//!
//! librdkafka and franz-go verify the checksums, as chaos does. Kafka's `ConsumerPerformance` turns
//! that off.

use anyhow::{Context, ensure};

use super::TOPIC;
use crate::java;
use crate::measured::Measurement;
use crate::subject::{Destination, Subject, process_of, results_of};

pub(super) async fn measure(
    subject: Subject,
    destination: Destination<'_>,
    records: u64,
) -> anyhow::Result<Measurement> {
    let measured = if subject == Subject::Java {
        let mut command = java::container(destination);
        command.args([
            "--entrypoint",
            "/opt/kafka/bin/kafka-run-class.sh",
            destination.image,
            "org.apache.kafka.tools.ConsumerPerformance",
        ]);
        command.args([
            "--bootstrap-server",
            destination.bootstrap,
            "--topic",
            TOPIC,
            "--messages",
            &records.to_string(),
        ]);
        let text =
            String::from_utf8_lossy(&command.output().await.context("cannot run docker")?.stdout)
                .into_owned();
        let version = java::version(destination).to_owned();
        Measurement {
            version,
            ..java_measurement(&text).with_context(|| {
                format!("cannot parse the output of ConsumerPerformance:\n{text}")
            })?
        }
    } else {
        let mut command = process_of(subject, destination)?;
        command.args([
            "--read",
            "--bootstrap",
            destination.bootstrap,
            "--topic",
            TOPIC,
            "--records",
            &records.to_string(),
        ]);
        results_of(subject.name(), command).await?
    };
    ensure!(
        measured.records >= records,
        "{} read only {} of {records} records",
        subject.name(),
        measured.records
    );
    Ok(measured)
}

/// The last line has the records in its fifth column, and the time without the rebalance in its
/// eighth.
fn java_measurement(text: &str) -> Option<Measurement> {
    let cells = Vec::from_iter(text.lines().last()?.split(", "));
    let records = cells.get(4)?.parse().ok()?;
    let ms = cells.get(7)?.parse::<f64>().ok()?;
    Some(Measurement {
        records,
        seconds: ms / 1e3,
        ..Measurement::default()
    })
}

#[cfg(feature = "librdkafka")]
pub(crate) fn librdkafka(load: &crate::load::LoadArgs) -> anyhow::Result<Measurement> {
    use rdkafka::consumer::{BaseConsumer, Consumer};
    use rdkafka::{ClientConfig, Offset, TopicPartitionList};

    let mut config = ClientConfig::new();
    // By default it pauses for a second whenever its queue is full.
    config
        .set("bootstrap.servers", &load.bootstrap)
        .set("check.crcs", "true")
        .set("fetch.queue.backoff.ms", "1");
    let consumer: BaseConsumer = config
        .set("group.id", "bench")
        .set("enable.auto.commit", "false")
        .create()?;
    let mut partitions = TopicPartitionList::new();
    for partition in 0..crate::cluster::PARTITIONS.cast_signed() {
        partitions.add_partition_offset(&load.topic, partition, Offset::Offset(0))?;
    }
    consumer.assign(&partitions)?;
    let next = || {
        anyhow::Ok(
            consumer
                .poll(std::time::Duration::from_secs(30))
                .context("no record within 30 s")?
                .map(drop)?,
        )
    };
    next()?;
    let clock = chaos_common::clock::Clock::real();
    let started = clock.now();
    for _ in 0..load.records {
        next()?;
    }
    let seconds = clock.now().since(started).as_secs_f64();
    let (_, version) = rdkafka::util::get_rdkafka_version();
    Ok(Measurement {
        version,
        records: load.records,
        seconds,
        ..Measurement::default()
    }
    .with_own_usage())
}

#[test]
fn the_time_of_the_java_consumer_is_its_fetch_time() {
    let line = "2026-01-01 10:00:00:000, 2026-01-01 10:00:05:000, 95.3, 19.0, 1000200, 200040.0, \
                3000, 2000, 47.6, 500100.0";
    assert_eq!(
        java_measurement(line).map(|measured| (measured.records, measured.seconds)),
        Some((1_000_200, 2.0))
    );
}
