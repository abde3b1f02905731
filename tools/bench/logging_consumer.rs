//! The application of `bench commands`: a member of a consumer group that also logs JSON lines.

use std::io::{BufWriter, Write};
use std::time::Duration;

use chaos_common::clock::Clock;
use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(clap::Args, Debug)]
pub(crate) struct ConsumerArgs {
    bootstrap: String,
    topic: String,
    lines_per_second: u64,
}

/// Runs until it is dropped, and then leaves its group.
pub(crate) async fn run(args: &ConsumerArgs) -> anyhow::Result<()> {
    let consumer: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", &args.bootstrap)
        .set("group.id", "bench")
        .set("auto.offset.reset", "earliest")
        .set("auto.commit.interval.ms", "500")
        .create()?;
    consumer.subscribe(&[&args.topic])?;
    let mut log = BufWriter::new(std::io::stdout());
    let clock = Clock::real();
    let started = clock.now();
    let mut logged = 0;
    loop {
        while let Some(polled) = consumer.poll(Duration::ZERO) {
            if let Err(error) = polled {
                writeln!(log, "ERROR {error}")?;
            }
        }
        let due = clock.now().since(started).as_millis() as u64 * args.lines_per_second / 1_000;
        for line in logged..due {
            let level = if line % 100 == 0 { "WARN" } else { "INFO" };
            let trace = line.wrapping_mul(0x9e37_79b9_7f4a_7c15);
            writeln!(
                log,
                r#"{{"level":"{level}","trace":"{trace:016x}","message":"order {line} was priced"}}"#
            )?;
        }
        logged = due;
        log.flush()?;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
