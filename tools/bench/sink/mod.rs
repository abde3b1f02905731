//! Measures the generator without brokers. The sink runs on core 1, and each client in turn on core
//! 0, beside a floor that does only the unavoidable work.

mod cases;
pub(crate) mod floor;
pub(crate) mod generator;
mod orders;
pub(crate) mod readers;
pub(crate) mod server;
mod source;
mod tls;

use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use chaos_cluster::{RunId, image};
use chaos_common::clock::Clock;
use clap::{Args, ValueEnum};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Child;

pub(crate) use self::cases::Case;
use crate::measured::Measurement;
use crate::paired::order;
use crate::plan_run::write_rows;
use crate::stats::Spread;
use crate::subject::{self, Destination, Job, Subject, command_on};

pub(crate) const FILE: &str = "sink.csv";

const CLIENT_CORE: u32 = 0;
const SINK_CORE: u32 = 1;
const TOPIC: &str = "bench";
const RECORD_BYTES: u64 = 100;

/// Many producers start within this time.
const RAMP: Duration = Duration::from_secs(2);

/// A JSON record takes about this many times as long as a small one.
const JSON_COST: u64 = 4;

#[derive(Args, Clone, Debug)]
pub(crate) struct SinkArgs {
    /// Rounds
    #[arg(
        long,
        value_name = "N",
        default_value_t = 6,
        value_parser = clap::value_parser!(u32).range(1..)
    )]
    rounds: u32,
    /// The loads to measure [default: all]
    #[arg(long, value_delimiter = ',', value_name = "CASE,...")]
    cases: Vec<Case>,
    /// Clients to measure; with many producers, only chaos and the floor run [default: all]
    #[arg(long, value_delimiter = ',', value_name = "CLIENT,...")]
    clients: Vec<Client>,
    /// Records per run of librdkafka, franz-go and Java; with JSON, a quarter of that
    #[arg(
        long,
        value_name = "N",
        default_value_t = 10_000_000,
        value_parser = clap::value_parser!(u64).range(1..)
    )]
    records: u64,
    /// The length of a run of chaos and of the floor
    #[arg(
        long,
        value_name = "N",
        default_value_t = 5,
        value_parser = clap::value_parser!(u64).range(1..=600)
    )]
    seconds: u64,
    /// Kafka's version, for the Java client
    #[arg(long, value_name = "VERSION", default_value = "4.3.0")]
    kafka: String,
    /// Results directory
    #[arg(long, value_name = "DIR", default_value = "results/bench")]
    out: PathBuf,
}

/// The load of the generator's or the floor's process.
#[derive(Args, Clone, Debug)]
pub(crate) struct CaseArgs {
    /// The sink's listeners, comma-separated
    #[arg(long, value_name = "HOST:PORT,...")]
    bootstrap: String,
    /// The load
    #[arg(long)]
    case: Case,
    /// The directory with the sink's certificate
    #[arg(long, value_name = "DIR")]
    files: PathBuf,
    /// The measured time
    #[arg(long, value_name = "N", default_value_t = 5)]
    seconds: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Client {
    Chaos,
    Floor,
    Librdkafka,
    FranzGo,
    Java,
}

impl Client {
    fn runs(self, case: Case) -> bool {
        match case {
            Case::Large | Case::Small => true,
            Case::Many => self.peer().is_none(),
            _ => self != Self::Floor,
        }
    }

    fn peer(self) -> Option<Subject> {
        match self {
            Self::Chaos | Self::Floor => None,
            Self::Librdkafka => Some(Subject::Librdkafka),
            Self::FranzGo => Some(Subject::FranzGo),
            Self::Java => Some(Subject::Java),
        }
    }
}

/// The name on the command line and in the file.
pub(crate) fn name(value: &impl ValueEnum) -> String {
    value
        .to_possible_value()
        .map(|value| value.get_name().to_owned())
        .unwrap_or_default()
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) case: Case,
    pub(crate) round: u32,
    pub(crate) client: Client,
    pub(crate) version: String,
    pub(crate) records_per_second: f64,
    pub(crate) cpu_ns_per_record: Option<f64>,
    pub(crate) seconds: Option<f64>,
}

/// The throughput of chaos over that of each round's fastest peer. Rounds that lack a peer are left
/// out.
pub(crate) fn speedup(rows: &[Row], case: Case) -> Option<Spread> {
    per_round(rows, case, |find| {
        let peers = [Client::Librdkafka, Client::FranzGo, Client::Java]
            .map(|peer| Some(find(peer)?.records_per_second));
        let fastest = peers
            .into_iter()
            .try_fold(0.0, |fastest: f64, rate| Some(fastest.max(rate?)))?;
        Some(find(Client::Chaos)?.records_per_second / fastest)
    })
}

/// The CPU time per record of chaos over that of the floor.
pub(crate) fn overhead(rows: &[Row], case: Case) -> Option<Spread> {
    per_round(rows, case, |find| {
        Some(find(Client::Chaos)?.cpu_ns_per_record? / find(Client::Floor)?.cpu_ns_per_record?)
    })
}

fn per_round<'a>(
    rows: &'a [Row],
    case: Case,
    ratio: impl Fn(&dyn Fn(Client) -> Option<&'a Row>) -> Option<f64>,
) -> Option<Spread> {
    let find = |round, client| {
        rows.iter()
            .find(|row| (row.case, row.round, row.client) == (case, round, client))
    };
    let rounds = rows.iter().map(|row| row.round).max()?;
    Spread::of((1..=rounds).filter_map(|round| ratio(&|client| find(round, client))))
}

/// The file is complete after each run.
pub(crate) async fn run(args: &SinkArgs, out: &mut impl Write) -> anyhow::Result<()> {
    ensure!(
        std::thread::available_parallelism()?.get() > 1,
        "the sink needs a core of its own"
    );
    std::fs::create_dir_all(&args.out)?;
    let cases = if args.cases.is_empty() {
        Case::value_variants()
    } else {
        &args.cases
    };
    let clients = if args.clients.is_empty() {
        Client::value_variants()
    } else {
        &args.clients
    };
    // The Java client's container has another user.
    let files = tempfile::Builder::new()
        .permissions(std::fs::Permissions::from_mode(0o755))
        .tempdir()?;
    std::fs::write(
        files.path().join(orders::FILE),
        String::from_iter(orders::values().map(|value| value + "\n")),
    )?;
    let image = if clients.contains(&Client::Java) {
        local_image(&args.kafka).await?
    } else {
        String::new()
    };
    let run_id = RunId::fresh(&Clock::real());
    let mut rows = Vec::new();
    for round in 1..=args.rounds {
        for &case in cases {
            let (_sink, bootstrap) = start_sink(case, files.path()).await?;
            let destination = Destination {
                bootstrap: &bootstrap,
                image: &image,
                run_id: run_id.as_str(),
                core: Some(CLIENT_CORE),
            };
            let load = CaseArgs {
                bootstrap: bootstrap.clone(),
                case,
                files: files.path().to_owned(),
                seconds: args.seconds,
            };
            for client in order(clients, round)
                .into_iter()
                .filter(|client| client.runs(case))
            {
                let measured = match client.peer() {
                    Some(peer) => measure_peer(peer, &load, destination, args.records).await?,
                    None => measure_own(client, &load).await?,
                };
                let cpu_ns_per_record = measured
                    .cpu_seconds
                    .map(|seconds| seconds * 1e9 / measured.records as f64);
                let records_per_second = measured.records_per_second();
                let seconds = Some(measured.seconds);
                let row = Row {
                    case,
                    round,
                    client,
                    version: measured.version,
                    records_per_second,
                    cpu_ns_per_record,
                    seconds,
                };
                writeln!(out, "{}", serde_json::to_string(&row)?)?;
                rows.push(row);
                write_rows(&args.out.join(FILE), &rows)?;
            }
        }
    }
    for &case in cases {
        for (what, ratio) in [
            ("records/s, chaos / fastest peer", speedup(&rows, case)),
            ("CPU, chaos / floor", overhead(&rows, case)),
        ] {
            let Some(Spread {
                min, median, max, ..
            }) = ratio
            else {
                continue;
            };
            writeln!(
                out,
                "{}: {what}: {median:.2} ({min:.2} to {max:.2})",
                name(&case)
            )?;
        }
    }
    Ok(())
}

async fn measure_peer(
    peer: Subject,
    load: &CaseArgs,
    destination: Destination<'_>,
    records: u64,
) -> anyhow::Result<Measurement> {
    let CaseArgs { case, files, .. } = load;
    let records = if case.codec().is_some() {
        records.div_ceil(JSON_COST)
    } else {
        records
    };
    if case.reads() {
        return readers::measure(peer, destination, records).await;
    }
    let properties = case.properties(peer, files);
    let values = case.codec().map(|_| files.join(orders::FILE));
    let job = Job::new(destination, TOPIC, records, RECORD_BYTES, &properties);
    subject::measure(
        peer,
        Job {
            keys: case.keys(),
            values: values.as_deref(),
            files: Some(files),
            ..job
        },
    )
    .await
}

async fn measure_own(client: Client, load: &CaseArgs) -> anyhow::Result<Measurement> {
    let measured = if load.case.codec().is_some() && !load.case.reads() {
        generator::run_with_file(load).await?
    } else {
        let mut command = command_on(Some(CLIENT_CORE), std::env::current_exe()?);
        command.arg(if client == Client::Floor {
            "floor"
        } else {
            "generator"
        });
        command.args([
            "--bootstrap",
            &load.bootstrap,
            "--case",
            &name(&load.case),
            "--seconds",
            &load.seconds.to_string(),
        ]);
        command.arg("--files").arg(&load.files);
        subject::results_of(&name(&client), command).await?
    };
    ensure!(
        measured.records > 0 && measured.failed == 0,
        "{}: {} records were not acknowledged",
        name(&client),
        measured.failed
    );
    Ok(measured)
}

/// Returns the process, which ends when it is dropped, and its listeners.
async fn start_sink(case: Case, files: &Path) -> anyhow::Result<(Child, String)> {
    let mut command = command_on(Some(SINK_CORE), std::env::current_exe()?);
    command
        .args(["sink-server", "--case", &name(&case), "--files"])
        .arg(files);
    let mut sink = command
        .stdout(Stdio::piped())
        .spawn()
        .context("cannot run taskset")?;
    let output = sink.stdout.take().context("the sink has no output")?;
    let listeners = BufReader::new(output)
        .lines()
        .next_line()
        .await?
        .context("the sink did not start")?;
    Ok((sink, listeners))
}

async fn local_image(kafka: &str) -> anyhow::Result<String> {
    for image in image::candidates(kafka) {
        let inspected = command_on(None, "docker")
            .args(["image", "inspect", &image])
            .output()
            .await
            .context("cannot run docker")?;
        if inspected.status.success() {
            return Ok(image);
        }
    }
    anyhow::bail!("there is no image of Kafka {kafka} for the Java client; run `make setup`")
}

#[test]
fn ratios_are_taken_within_a_round_and_against_its_fastest_peer() {
    let row = |round, client, records_per_second: f64| Row {
        case: Case::Large,
        round,
        client,
        version: String::new(),
        records_per_second,
        cpu_ns_per_record: Some(1e3 / records_per_second),
        seconds: None,
    };
    let complete = Client::value_variants()
        .iter()
        .zip([8.0, 16.0, 1.0, 2.0, 0.5])
        .map(|(client, rate)| row(1, *client, rate));
    let rows: Vec<Row> = complete
        .chain([row(2, Client::Chaos, 9.0), row(2, Client::Java, 1.0)])
        .collect();
    let summary = |spread: Option<Spread>| spread.map(|spread| (spread.median, spread.count));
    assert_eq!(summary(speedup(&rows, Case::Large)), Some((4.0, 1)));
    assert_eq!(summary(overhead(&rows, Case::Large)), Some((2.0, 1)));
    assert_eq!(speedup(&rows, Case::Small), None);
}
