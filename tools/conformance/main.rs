//! `make conformance`: compares the native producer with the Java client and librdkafka, using
//! shipped plans on real brokers.
//!
//! ```text
//! plan -> variant (all clients in one run) -> measure (chaos run) -> metrics -> rows (CSV) -> judge -> page (Markdown)
//! ```
//!
//! Each run is written to `runs.csv` and `figures.csv` when it ends. Runs already measured with the
//! same build are skipped, so an interrupted measurement resumes. The pages are regenerated from
//! the two tables each time. `docs/measurements.md` explains the method.

#[cfg(test)]
mod arguments_tests;
mod build;
#[cfg(test)]
#[path = "../documented.rs"]
mod documented;
#[cfg(test)]
#[path = "../generated.rs"]
mod generated;
mod judge;
mod measure;
mod metrics;
mod page;
mod rows;
#[path = "../run.rs"]
mod run;
#[path = "../source.rs"]
mod source;
#[path = "../stats.rs"]
mod stats;
mod stop;
mod variant;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail};
use chaos_common::clock::Clock;
use chaos_engine::registry;
use chaos_model::{EngineKind, ProducerSpec};
use chaos_plan::units::show_duration;
use clap::Parser;

use crate::measure::{RUN_OVERHEAD, Runner};
use crate::page::{Note, Report};
use crate::rows::{RunKey, Store};
use crate::stop::StopFlag;
use crate::variant::{CLIENTS, Client, Variant};

/// Four clients, two of them JVMs, share the machine with the brokers and are equally late. The
/// comparison covers counts and outages of at least half a second, so a tenth of that is harmless.
const LATE_MS_MAX: u64 = 50;

/// The default plans, which the published results cover. Any other plan can be named with
/// `--plans`.
const PLANS: [&str; 7] = [
    "broker-kill",
    "kill-and-stay-down",
    "partition-expansion",
    "refresh-rate",
    "rolling-restart",
    "rolling-restart-graceful",
    "single-broker-kill",
];

/// Maximum attempts at a run whose metrics are unusable.
const ATTEMPTS: u32 = 3;

/// Compares the producer of chaos with Kafka's own and librdkafka on real brokers
#[derive(Debug, Parser)]
#[command(name = "conformance")]
struct Arguments {
    /// Plans to run
    #[arg(
        long,
        value_name = "FILE",
        num_args = 1..,
        default_values_os_t = PLANS.map(|name| PathBuf::from(format!("plans/{name}.toml")))
    )]
    plans: Vec<PathBuf>,
    /// Versions of Kafka
    #[arg(
        long,
        value_name = "VERSION",
        num_args = 1..,
        value_delimiter = ',',
        default_values_t = ["3.9.2", "4.0.2", "4.3.0", "4.4.0"].map(str::to_owned)
    )]
    kafka: Vec<String>,
    /// Clients to compare
    #[arg(
        long,
        value_name = "NAME",
        num_args = 1..,
        value_delimiter = ',',
        default_values_t = CLIENTS.map(|client| client.name.to_owned())
    )]
    clients: Vec<String>,
    /// How often each plan is run on each version
    #[arg(long, default_value_t = 3)]
    repeat: u32,
    /// Repeat or exclude runs whose baseline p99 generator lateness exceeds this many milliseconds
    #[arg(long, value_name = "MS", default_value_t = LATE_MS_MAX)]
    late_ms: u64,
    /// Regenerate the reports from the CSV files without running plans
    #[arg(long)]
    only_table: bool,
    /// Print the schedule and estimated duration without running plans
    #[arg(long)]
    dry_run: bool,
    /// The program to run plans with
    #[arg(long, value_name = "FILE", default_value = "target/release/chaos")]
    chaos: PathBuf,
    /// Directory for CSV files and reports
    #[arg(long, value_name = "DIR", default_value = "results/conformance")]
    out: PathBuf,
    /// Directory for individual runs
    #[arg(long, value_name = "DIR", default_value = "target/conformance")]
    work: PathBuf,
}

fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    fs::create_dir_all(&arguments.out)
        .with_context(|| format!("cannot create {}", arguments.out.display()))?;
    let mut store = Store::read(&arguments.out, arguments.late_ms)?;
    if !arguments.only_table {
        measure_missing(&arguments, &mut store)?;
    }
    if !arguments.dry_run {
        write_pages(&arguments.out, &store, &requested(&arguments)?)?;
    }
    Ok(())
}

/// Executes the runs that the tables lack, one at a time, and saves each.
fn measure_missing(arguments: &Arguments, store: &mut Store) -> anyhow::Result<()> {
    let clients = clients(&arguments.clients)?;
    let variants = arguments
        .plans
        .iter()
        .map(|plan| variant(plan, &clients))
        .collect::<anyhow::Result<Vec<Variant>>>()?;
    let build = build::name(&arguments.chaos)?;
    let commit = source::commit().unwrap_or_else(|| "unknown".to_owned());
    let named: Vec<(String, &Variant)> = variants
        .iter()
        .map(|variant| (variant.plan.clone(), variant))
        .collect();
    let missing: Vec<(RunKey, &Variant)> = run_keys(arguments, &named)
        .into_iter()
        .filter(|(run_key, _)| {
            !store
                .runs
                .iter()
                .any(|run| run.run_key() == *run_key && run.build == build)
        })
        .collect();
    let left = |from: usize| {
        missing[from..]
            .iter()
            .map(|(_, variant)| variant.load + RUN_OVERHEAD)
            .sum::<Duration>()
    };
    progress(&format!(
        "{} runs to go, about {}",
        missing.len(),
        show_duration(minutes(left(0)))
    ));
    for line in variants.iter().flat_map(|variant| {
        variant
            .left_out
            .iter()
            .map(move |line| format!("{}: {line}", variant.plan))
    }) {
        progress(&line);
    }
    let clock = Clock::real();
    let bench = Runner {
        program: &arguments.chaos,
        work: &arguments.work,
        clock: &clock,
        stop: StopFlag::on_signals()?,
    };
    if !arguments.dry_run {
        for (index, (run_key, variant)) in missing.iter().enumerate() {
            let label = format!(
                "{}/{} {} on Kafka {}, run {}",
                index + 1,
                missing.len(),
                run_key.plan,
                run_key.kafka,
                run_key.repeat
            );
            progress(&format!(
                "{label}; about {} to go",
                show_duration(minutes(left(index)))
            ));
            for attempt in 1..=ATTEMPTS {
                let (folder, run) = bench.run(run_key, variant)?;
                let row = metrics::run_row(run_key, &run, variant, (&build, &commit), attempt);
                let metrics = metrics::metric_rows(run_key, &folder, variant)?;
                let hides_outages = metrics.iter().any(|metric| row.hides(metric.metric));
                let exclusion = row
                    .exclusion_reason(store.late_ms_max)
                    .or(hides_outages.then(|| "its outages".to_owned()));
                progress(&format!(
                    "{label}: {}{}",
                    row.verdict,
                    exclusion
                        .as_ref()
                        .map_or(String::new(), |why| format!(", not used: {why}"))
                ));
                store.put(row, metrics);
                store.write(&arguments.out)?;
                if exclusion.is_none() {
                    break;
                }
            }
        }
    }
    Ok(())
}

fn requested(arguments: &Arguments) -> anyhow::Result<Vec<RunKey>> {
    let name = |plan: &PathBuf| -> anyhow::Result<String> {
        let text =
            fs::read_to_string(plan).with_context(|| format!("cannot read {}", plan.display()))?;
        let table: toml::Table = text
            .parse()
            .with_context(|| format!("{} is not valid TOML", plan.display()))?;
        let name = table.get("name").and_then(toml::Value::as_str);
        name.map(str::to_owned)
            .with_context(|| format!("{} has no name", plan.display()))
    };
    let names = arguments
        .plans
        .iter()
        .map(name)
        .collect::<anyhow::Result<Vec<String>>>()?;
    let named: Vec<(String, ())> = names.into_iter().map(|name| (name, ())).collect();
    Ok(run_keys(arguments, &named)
        .into_iter()
        .map(|(run_key, ())| run_key)
        .collect())
}

/// Every combination of version, repetition and plan. Versions vary slowest, so that an early stop
/// leaves complete versions.
fn run_keys<T: Copy>(arguments: &Arguments, plans: &[(String, T)]) -> Vec<(RunKey, T)> {
    let mut run_keys = Vec::new();
    for kafka in &arguments.kafka {
        for repeat in 1..=arguments.repeat {
            for (plan, keys) in plans {
                run_keys.push((
                    RunKey {
                        plan: plan.clone(),
                        kafka: kafka.clone(),
                        repeat,
                    },
                    *keys,
                ));
            }
        }
    }
    run_keys
}

fn clients(names: &[String]) -> anyhow::Result<Vec<Client>> {
    let mut chosen = Vec::new();
    for name in names {
        let Some(client) = CLIENTS.iter().find(|client| client.name == name) else {
            bail!(
                "unknown client `{name}`; choose from {}",
                CLIENTS.map(|client| client.name).join(", ")
            );
        };
        let kind =
            EngineKind::of_name(client.engine).context("the plan language has no such engine")?;
        registry::engine(kind)
            .with_context(|| format!("leave it out with --clients, or build it in: `{name}`"))?;
        chosen.push(*client);
    }
    Ok(chosen)
}

fn variant(plan: &Path, clients: &[Client]) -> anyhow::Result<Variant> {
    let text =
        fs::read_to_string(plan).with_context(|| format!("cannot read {}", plan.display()))?;
    variant::derive(&text, clients, &rejection)
        .with_context(|| format!("{}: no variant", plan.display()))
}

/// Why the group's engine rejects it, if it does.
fn rejection(group: &ProducerSpec) -> Option<String> {
    let engine = registry::engine(group.engine).map_err(|error| error.to_string());
    engine
        .and_then(|engine| engine.check(group).map_err(|error| error.to_string()))
        .err()
}

fn pages(
    folder: &Path,
    store: &Store,
    requested: &[RunKey],
) -> anyhow::Result<[(&'static str, String); 2]> {
    let comparisons = judge::compare(store);
    let counts = judge::counts(store);
    let notes = notes(&folder.join("notes.csv"))?;
    let report = Report {
        store,
        requested,
        comparisons: &comparisons,
        counts: &counts,
        notes: &notes,
    };
    Ok([
        ("README.md", report.summary()),
        ("details.md", report.details()),
    ])
}

fn write_pages(folder: &Path, store: &Store, requested: &[RunKey]) -> anyhow::Result<()> {
    for (name, text) in pages(folder, store, requested)? {
        let path = folder.join(name);
        fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
        progress(&format!("{} is written", path.display()));
    }
    Ok(())
}

fn notes(path: &Path) -> anyhow::Result<Vec<Note>> {
    if !path.exists() {
        return Ok(Vec::new());
    }
    let mut reader = csv::Reader::from_path(path)?;
    reader
        .deserialize()
        .collect::<Result<_, _>>()
        .with_context(|| format!("{} is damaged", path.display()))
}

fn minutes(time: Duration) -> Duration {
    Duration::from_secs(time.as_secs().div_ceil(60) * 60)
}

#[allow(
    clippy::print_stderr,
    reason = "this is a program, and progress is all that it prints"
)]
fn progress(line: &str) {
    eprintln!("conformance: {line}");
}
