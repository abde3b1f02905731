//! Measures memory per producer, threads, CPU and lateness of `chaos run` with many producers that
//! each send one record per second.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;
use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::plan_run::{FinishedRun, program, write_rows};

pub(crate) const FILE: &str = "many.csv";

#[derive(Args, Clone, Debug)]
pub(crate) struct ManyArgs {
    /// Engine and number of producers, as ENGINE:N
    #[arg(
        long,
        value_delimiter = ',',
        value_name = "ENGINE:N,...",
        default_value = "native:1,native:500,native:4000,librdkafka:500"
    )]
    pub(crate) cases: Vec<Case>,
    /// Length of the baseline
    #[arg(long, value_name = "SECONDS", default_value_t = 40)]
    pub(crate) seconds: u32,
    /// The `chaos` executable [default: beside this one]
    #[arg(long, value_name = "PATH")]
    pub(crate) chaos: Option<PathBuf>,
    /// An earlier release of `chaos`; it repeats the native case with the most producers
    #[arg(long, value_name = "PATH")]
    pub(crate) released: Option<PathBuf>,
    /// Kafka version
    #[arg(long, value_name = "VERSION", default_value = "4.3.0")]
    pub(crate) kafka: String,
    /// Results directory
    #[arg(long, value_name = "DIR", default_value = "results/bench")]
    pub(crate) out: PathBuf,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Case {
    engine: String,
    producers: u32,
}

impl std::str::FromStr for Case {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (engine, producers) = text.split_once(':').ok_or("write ENGINE:N")?;
        Ok(Self {
            engine: engine.to_owned(),
            producers: producers
                .parse()
                .map_err(|_| "N is a number of producers")?,
        })
    }
}

/// One run, as a CSV row. Empty cells are unknown.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) engine: String,
    pub(crate) producers: u32,
    pub(crate) records_ok: Option<u64>,
    pub(crate) records_not_ok: Option<u64>,
    pub(crate) memory_bytes_max: Option<u64>,
    /// The memory above the run with one producer, divided by the number of additional producers.
    pub(crate) memory_bytes_per_producer: Option<f64>,
    pub(crate) threads_max: Option<u64>,
    /// Measured during the baseline, as a percentage of one core.
    pub(crate) cpu_percent: Option<f64>,
    pub(crate) lateness_p50_us: Option<u64>,
    pub(crate) lateness_p99_us: Option<u64>,
    pub(crate) lateness_max_us: Option<u64>,
    /// The earlier release's `cpu_percent`, measured directly after this run.
    #[serde(default)]
    pub(crate) released_cpu_percent: Option<f64>,
}

/// Runs every case. The file is rewritten after each run, so it is always complete.
pub(crate) async fn run(args: &ManyArgs, out: &mut impl Write) -> anyhow::Result<()> {
    fs::create_dir_all(&args.out)?;
    let mut rows: Vec<Row> = Vec::new();
    let chaos = program(args.chaos.as_deref())?;
    let largest = args
        .cases
        .iter()
        .filter(|case| case.engine == "native")
        .max_by_key(|case| case.producers);
    for case in &args.cases {
        let mut row = measure(&chaos, case, args).await?;
        if let Some(released) = args.released.as_ref()
            && Some(case) == largest
        {
            row.released_cpu_percent = measure(released, case, args).await?.cpu_percent;
        }
        row.memory_bytes_per_producer =
            base_of(&rows, &row).and_then(|base| row.memory_per_producer_above(base));
        writeln!(
            out,
            "{:<10} {:>5} producers  {} KiB each  {} threads  {} % of a core  p99 lateness {} ms",
            row.engine,
            row.producers,
            text(row.memory_bytes_per_producer.map(|bytes| bytes / 1_024.0)),
            text(row.threads_max.map(|threads| threads as f64)),
            text(row.cpu_percent),
            text(row.lateness_p99_us.map(|us| us as f64 / 1e3)),
        )?;
        rows.push(row);
        write_rows(&args.out.join(FILE), &rows)?;
    }
    Ok(())
}

/// Returns the run that memory is measured against: the one-producer run of the same engine, or
/// else of the native engine, since both are the same program with one client.
fn base_of<'a>(rows: &'a [Row], row: &Row) -> Option<&'a Row> {
    let single = |engine: &str| {
        rows.iter()
            .find(|base| base.engine == engine && base.producers == 1)
    };
    single(&row.engine).or_else(|| single("native"))
}

fn text(value: Option<f64>) -> String {
    value.map_or_else(|| "unknown".to_owned(), |value| format!("{value:.1}"))
}

async fn measure(chaos: &Path, case: &Case, args: &ManyArgs) -> anyhow::Result<Row> {
    let finished = FinishedRun::run(Command::new(chaos), &plan_of(case, args), &[]).await;
    Ok(Row::new(
        case,
        &finished
            .with_context(|| format!("{} producers of {}", case.producers, case.engine))?
            .json,
    ))
}

/// The topic has one replica. With three, the brokers would saturate a small machine at a few
/// thousand requests per second, and lateness would not be caused by the generator.
///
/// Records have keys so that every client, including librdkafka, talks to all brokers. Without
/// keys, a native client would stick to one partition and its leader until a batch is full, which
/// never happens at this rate.
fn plan_of(case: &Case, args: &ManyArgs) -> String {
    let Case { engine, producers } = case;
    let ManyArgs { seconds, kafka, .. } = args;
    format!(
        r#"name = "many"
[cluster]
kafka = "{kafka}"
nodes = 3
network = "host"
memory = "1536 MiB"
heap = "768 MiB"
[[topic]]
name = "orders"
partitions = 6
replication = 1
[[producers]]
name = "many"
engine = "{engine}"
count = {producers}
topics = ["orders"]
rate = "1/s"
record = {{ size = "100 B", keys = 1000 }}
config = {{ acks = "all" }}
[phases]
warmup = "30s"
steady = "{seconds}s"
recovery = "0s"
"#
    )
}

impl Row {
    fn new(case: &Case, run: &Value) -> Self {
        let number = |pointer: &str| run.pointer(pointer).and_then(Value::as_u64);
        let sum = |first: Option<u64>, other: Option<u64>| Some(first? + other?);
        Self {
            engine: case.engine.clone(),
            producers: case.producers,
            records_ok: number("/totals/ok"),
            records_not_ok: sum(number("/totals/failed"), number("/totals/indeterminate")),
            memory_bytes_max: number("/generator/rss_bytes_max"),
            memory_bytes_per_producer: None,
            threads_max: number("/generator/threads_max"),
            cpu_percent: run
                .pointer("/generator/baseline_cpu_percent")
                .and_then(Value::as_f64),
            lateness_p50_us: number("/generator/baseline_lateness/p50_us"),
            lateness_p99_us: number("/generator/baseline_lateness/p99_us"),
            lateness_max_us: number("/generator/baseline_lateness/max_us"),
            released_cpu_percent: None,
        }
    }

    fn memory_per_producer_above(&self, base: &Self) -> Option<f64> {
        let more = self
            .producers
            .checked_sub(base.producers)
            .filter(|more| *more > 0)?;
        Some((self.memory_bytes_max? as f64 - base.memory_bytes_max? as f64) / f64::from(more))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_plan_is_valid() {
        let args = ManyArgs {
            cases: Vec::new(),
            seconds: 60,
            chaos: None,
            released: None,
            kafka: "4.3.0".to_owned(),
            out: PathBuf::new(),
        };
        for case in ["native:1", "native:4000"] {
            let text = plan_of(&case.parse().unwrap(), &args);
            let checked = chaos_plan::read("many.toml", &text)
                .unwrap_or_else(|problems| panic!("{}", problems.render(false)));
            assert_eq!(checked.warnings.render(false), "");
        }
    }

    #[test]
    fn memory_counts_above_the_run_with_one_producer() {
        let run = |producers: u32, bytes: u64| {
            let case = Case {
                engine: "native".to_owned(),
                producers,
            };
            Row::new(
                &case,
                &serde_json::json!({"generator": {"rss_bytes_max": bytes}}),
            )
        };
        let base = run(1, 10_000);
        assert_eq!(
            run(101, 60_000).memory_per_producer_above(&base),
            Some(500.0)
        );
        assert_eq!(base.memory_per_producer_above(&base), None);
        let other = Row {
            engine: "librdkafka".to_owned(),
            ..run(500, 60_000)
        };
        let librdkafka = Row {
            engine: "librdkafka".to_owned(),
            ..run(1, 20_000)
        };
        assert_eq!(base_of(std::slice::from_ref(&base), &other), Some(&base));
        assert_eq!(
            base_of(&[base.clone(), librdkafka.clone()], &other),
            Some(&librdkafka)
        );
        assert_eq!(base.lateness_p99_us, None, "unknown is not 0");
    }
}
