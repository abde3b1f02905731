//! The clients under measurement, their properties, and how their processes are started.

use std::ffi::OsStr;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, bail, ensure};
use clap::ValueEnum;
use tokio::process::Command;

use crate::java;
use crate::measured::Measurement;

const FRANZ_GO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/out/franz-go-bench");

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Subject {
    Native,
    /// The C client, through the `rdkafka` crate.
    Librdkafka,
    /// The Go client, through `examples/franz-go/bench`.
    FranzGo,
    /// Kafka's own `kafka-producer-perf-test`.
    Java,
}

impl Subject {
    /// In the order of the results page.
    pub(crate) const ALL: [Self; 4] = [Self::Native, Self::Librdkafka, Self::FranzGo, Self::Java];

    /// Its name in result files.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Native => "native",
            Self::Librdkafka => "librdkafka",
            Self::FranzGo => "franz-go",
            Self::Java => "java",
        }
    }

    /// Its display name.
    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Native => "chaos",
            Self::Librdkafka => "librdkafka",
            Self::FranzGo => "franz-go",
            Self::Java => "Java",
        }
    }
}

/// Property sets to use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Setting {
    /// Equal properties for all clients: see [`Setting::properties`].
    Same,
    /// Like `same`, with Java's default batch size.
    Small,
    /// Like `same`, at half the top rate of the round's slowest client.
    Paced,
    /// Each client's defaults.
    Defaults,
}

impl Setting {
    pub(crate) const ALL: [Self; 4] = [Self::Same, Self::Small, Self::Paced, Self::Defaults];

    /// Its name in result files.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Same => "same",
            Self::Small => "small",
            Self::Paced => "paced",
            Self::Defaults => "defaults",
        }
    }

    /// Properties that have the same name in all clients. The large batch size is librdkafka's
    /// default.
    pub(crate) fn shared_properties(self) -> Vec<(&'static str, &'static str)> {
        let batch_size = match self {
            Self::Same | Self::Paced => "1000000",
            Self::Small => "16384",
            Self::Defaults => return Vec::new(),
        };
        let in_flight = ("max.in.flight.requests.per.connection", "5");
        vec![
            ("acks", "all"),
            ("linger.ms", "5"),
            ("batch.size", batch_size),
            ("enable.idempotence", "false"),
            in_flight,
        ]
    }

    /// Equivalent properties under each client's own names: a 64 MiB buffer, and the system's
    /// socket buffers, which are librdkafka's default.
    pub(crate) fn own_properties(
        self,
        subject: Subject,
    ) -> &'static [(&'static str, &'static str)] {
        match subject {
            _ if self == Self::Defaults => &[],
            Subject::Native | Subject::Java => &[
                ("buffer.memory", "67108864"),
                ("send.buffer.bytes", "-1"),
                ("receive.buffer.bytes", "-1"),
            ],
            Subject::Librdkafka => &[
                ("queue.buffering.max.kbytes", "65536"),
                ("queue.buffering.max.messages", "0"),
                ("socket.send.buffer.bytes", "0"),
                ("socket.receive.buffer.bytes", "0"),
            ],
            Subject::FranzGo => &[
                ("buffer.memory", "67108864"),
                ("max.buffered.records", "100000000"),
                ("compression.type", "none"),
            ],
        }
    }

    pub(crate) fn properties(self, subject: Subject) -> impl Iterator<Item = String> {
        self.shared_properties()
            .into_iter()
            .chain(self.own_properties(subject).iter().copied())
            .map(|(name, value)| format!("{name}={value}"))
    }
}

/// A cluster or the sink, and where its clients run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Destination<'a> {
    /// Listeners, comma-separated.
    pub(crate) bootstrap: &'a str,
    /// The image that has Kafka's tools, and the run ID that labels its container.
    pub(crate) image: &'a str,
    pub(crate) run_id: &'a str,
    /// The only core that the client may use.
    pub(crate) core: Option<u32>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Job<'a> {
    pub(crate) destination: Destination<'a>,
    pub(crate) topic: &'a str,
    pub(crate) records: u64,
    pub(crate) record_bytes: u64,
    /// As `NAME=VALUE`.
    pub(crate) properties: &'a [String],
    /// The number of keys. The native subject supports neither keys nor a file of values.
    pub(crate) keys: Option<u32>,
    /// A file whose lines replace the values of `record_bytes`.
    pub(crate) values: Option<&'a Path>,
    /// The directory of that file, and of those that the properties name.
    pub(crate) files: Option<&'a Path>,
    /// Records per second; `None`: as fast as possible.
    pub(crate) rate: Option<u64>,
}

impl<'a> Job<'a> {
    /// Records without keys, at the maximum rate.
    pub(crate) fn new(
        destination: Destination<'a>,
        topic: &'a str,
        records: u64,
        record_bytes: u64,
        properties: &'a [String],
    ) -> Self {
        Self {
            destination,
            topic,
            records,
            record_bytes,
            properties,
            keys: None,
            values: None,
            files: None,
            rate: None,
        }
    }
}

/// Runs a subject in a process of its own.
pub(crate) async fn measure(subject: Subject, job: Job<'_>) -> anyhow::Result<Measurement> {
    let measured = match subject {
        Subject::Native | Subject::Librdkafka | Subject::FranzGo => {
            run_process(subject, job).await?
        }
        Subject::Java => java::run(job).await?,
    };
    let lost = job.records - measured.records.min(job.records);
    ensure!(
        lost == 0 && measured.failed == 0,
        "{}: {lost} of {} records were not acknowledged",
        subject.name(),
        job.records
    );
    Ok(measured)
}

/// The command of a subject other than Java, without its load.
pub(crate) fn process_of(
    subject: Subject,
    destination: Destination<'_>,
) -> anyhow::Result<Command> {
    if subject == Subject::Librdkafka && !cfg!(feature = "librdkafka") {
        bail!("this program was built without librdkafka: build it with --features librdkafka");
    }
    let is_go = subject == Subject::FranzGo;
    ensure!(
        !is_go || Path::new(FRANZ_GO).exists(),
        "franz-go is not built: run examples/build franz-go-bench"
    );
    let mut command = command_on(
        destination.core,
        if is_go {
            FRANZ_GO.into()
        } else {
            std::env::current_exe()?
        },
    );
    command.args((!is_go).then(|| subject.name()));
    Ok(command)
}

async fn run_process(subject: Subject, job: Job<'_>) -> anyhow::Result<Measurement> {
    let mut command = process_of(subject, job.destination)?;
    command.args(job.rate.map(|rate| format!("--rate={rate}")));
    command.args([
        "--bootstrap",
        job.destination.bootstrap,
        "--topic",
        job.topic,
    ]);
    command.args([
        "--records",
        &job.records.to_string(),
        "--record-bytes",
        &job.record_bytes.to_string(),
    ]);
    command.args(job.keys.map(|keys| format!("--keys={keys}")));
    command.args(
        job.values
            .map(|file| format!("--values={}", file.display())),
    );
    for property in job.properties {
        command.args(["--set", property]);
    }
    results_of(subject.name(), command).await
}

/// A command whose process is killed when it is dropped. With `core`, it runs only there.
pub(crate) fn command_on(core: Option<u32>, program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(if core.is_some() {
        OsStr::new("taskset")
    } else {
        program.as_ref()
    });
    if let Some(core) = core {
        command.args(["-c", &core.to_string()]).arg(program);
    }
    command.stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// Runs a process that prints its measurement.
pub(crate) async fn results_of(name: &str, mut command: Command) -> anyhow::Result<Measurement> {
    let output = command
        .stdout(Stdio::piped())
        .spawn()?
        .wait_with_output()
        .await?;
    ensure!(
        output.status.success(),
        "{name} ended with {}",
        output.status
    );
    serde_json::from_slice(&output.stdout).with_context(|| format!("{name} printed no results"))
}

#[cfg(test)]
mod tests {
    use chaos_kafka::core::config::ProducerConfig;

    use super::*;

    #[test]
    fn the_native_producer_accepts_every_property() {
        for setting in Setting::ALL {
            let split = |text: String| {
                text.split_once('=')
                    .map(|(name, value)| (name.to_owned(), value.to_owned()))
            };
            let properties = setting
                .properties(Subject::Native)
                .filter_map(split)
                .collect();
            ProducerConfig::from_properties(&properties).unwrap();
        }
    }
}
