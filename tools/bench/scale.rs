//! Measures how the CPU time and memory of `chaos run` scale with producers, partitions, duration
//! and workers.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};
use serde::{Deserialize, Serialize};

use crate::plan_run::{FinishedRun, program, write_rows};
use crate::replay::Recording;

pub(crate) const FILE: &str = "scale.csv";

const WORKERS: u64 = 100;
const PRODUCERS_PER_WORKER: u64 = 1_000;
const FLEET: &str = include_str!("../../plans/fleet.toml");

#[derive(Args, Clone, Debug)]
pub(crate) struct ScaleArgs {
    /// The runs to make [default: all]
    #[arg(long, value_delimiter = ',', value_name = "CASE,...")]
    cases: Vec<Case>,
    /// The program `chaos` [default: beside this one]
    #[arg(long, value_name = "PATH")]
    chaos: Option<PathBuf>,
    /// Kafka's version
    #[arg(long, value_name = "VERSION", default_value = "4.3.0")]
    kafka: String,
    /// Results directory
    #[arg(long, value_name = "DIR", default_value = "results/bench")]
    out: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Case {
    /// 100 producers, 30 partitions, 20 s
    Base,
    /// Ten times the producers
    Producers,
    /// Ten times the partitions
    Partitions,
    /// Ten times the duration
    Duration,
    /// 2,000 producers, 60 partitions and a broker kill
    Kill,
    /// A coordinator on one core, fed by 100 replayed workers of 1,000 producers
    Replay,
}

/// Empty cells are unknown, or do not apply.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) case: Case,
    pub(crate) records_ok: Option<u64>,
    pub(crate) cpu_seconds: Option<f64>,
    pub(crate) memory_bytes_max: Option<u64>,
    pub(crate) event_bytes: u64,
    /// The longest time that a replayed worker's event waited for the coordinator during the load.
    pub(crate) stream_delay_max_us: Option<u64>,
}

/// Runs every case. The file is rewritten after each run, so it is always complete.
pub(crate) async fn run(args: &ScaleArgs, out: &mut impl Write) -> anyhow::Result<()> {
    fs::create_dir_all(&args.out)?;
    let chaos = program(args.chaos.as_deref())?;
    let mut rows = Vec::new();
    for case in if args.cases.is_empty() {
        Case::value_variants()
    } else {
        &args.cases
    } {
        let row = measure(*case, &chaos, &args.kafka)
            .await
            .with_context(|| format!("case {case:?}"))?;
        writeln!(out, "{}", serde_json::to_string(&row)?)?;
        rows.push(row);
        write_rows(&args.out.join(FILE), &rows)?;
    }
    Ok(())
}

async fn measure(case: Case, chaos: &Path, kafka: &str) -> anyhow::Result<Row> {
    let flags = ["--kafka", kafka, "--set", "event-compression=gzip"];
    let (finished, stream_delay_max_us) = match case {
        Case::Replay => replay(chaos, kafka, &flags)
            .await
            .map(|(finished, delay)| (finished, Some(delay)))?,
        _ => (
            FinishedRun::run(Command::new(chaos), &plan_of(case), &flags).await?,
            None,
        ),
    };
    ensure!(
        finished.number("/facts_lost") == Some(0),
        "events were dropped: {}",
        finished.json["reasons"]
    );
    Ok(Row {
        case,
        records_ok: finished.number("/totals/ok"),
        cpu_seconds: finished.usage.cpu_seconds,
        memory_bytes_max: finished.usage.memory_bytes_max,
        event_bytes: fs::metadata(finished.file("facts.jsonl.gz"))?.len(),
        stream_delay_max_us,
    })
}

/// Records one real worker and replays it as many workers. The audit is off because the replayed
/// records are not in Kafka.
async fn replay(chaos: &Path, kafka: &str, flags: &[&str]) -> anyhow::Result<(FinishedRun, u64)> {
    let count = |workers: u64| format!("producers.*.count={}", workers * PRODUCERS_PER_WORKER);
    let recorded = FinishedRun::run(
        Command::new(chaos),
        &plan_of(Case::Replay),
        &["--kafka", kafka, "--set", &count(1), "--workers", "1"],
    )
    .await?;
    let recording = Recording::of(&recorded.file("facts.jsonl"))?;
    let mut on_one_core = recording.coordinator()?;
    on_one_core.arg(chaos);
    let count = count(WORKERS);
    let workers = WORKERS.to_string();
    let finished = FinishedRun::run(
        on_one_core,
        &plan_of(Case::Replay),
        &[flags, &["--set", &count, "--workers", &workers]].concat(),
    )
    .await?;
    let expected = recorded
        .number("/totals/ok")
        .map(|records| records * WORKERS);
    ensure!(
        finished.number("/totals/ok") == expected,
        "expected {expected:?} records: {} {}",
        finished.json["totals"],
        finished.json["reasons"]
    );
    Ok((finished, recording.delay_max_us(WORKERS)?))
}

fn plan_of(case: Case) -> String {
    let times = |scaled| if case == scaled { 10 } else { 1 };
    let producers = 100 * times(Case::Producers);
    let partitions = 30 * times(Case::Partitions);
    let seconds = 20 * times(Case::Duration);
    match case {
        Case::Replay => format!("{FLEET}\n[audit]\nread = 'none'\n"),
        Case::Kill => "name = 'scale'
            cluster = { nodes = 3, network = 'host' }
            topic = [{ name = 't', partitions = 60, replication = 3 }]
            producers = [{ name = 'p', count = 2000, topics = ['t'], rate = '15/min', ramp = '5s', \
                       record = { keys = 10000 } }]
            phases = { warmup = '15s', steady = '10s', recovery = '30s' }
            step = [{ at = '0s', restart = { broker = 2, how = 'kill', down = '4s' } }]"
            .to_owned(),
        _ => format!(
            "name = 'scale'
            cluster = {{ nodes = 3, network = 'host' }}
            topic = [{{ name = 't', partitions = {partitions}, replication = 1 }}]
            producers = [{{ name = 'p', count = {producers}, topics = ['t'], rate = '4/s', record \
             = {{ keys = 10000 }} }}]
            phases = {{ warmup = '5s', steady = '{}s', recovery = '0s' }}",
            seconds - 5
        ),
    }
}

#[test]
fn every_plan_is_valid() {
    for case in Case::value_variants() {
        let parsed = chaos_plan::read("scale.toml", &plan_of(*case));
        assert_eq!(
            parsed.err().map(|problems| problems.render(false)),
            None,
            "{case:?}"
        );
    }
}
