//! Compares this project's producer with librdkafka, franz-go and Kafka's Java producer on one real
//! cluster, and writes `results/bench/`.
//!
//! Each client runs in its own process, so that CPU time and memory can be attributed to it. This
//! program starts itself as `native` or `librdkafka`, a Go program for franz-go, and a container
//! for Kafka's `ProducerPerformance`. `make bench` runs it.

mod about;
mod bars;
mod cluster;
mod commands;
#[cfg(test)]
#[path = "../documented.rs"]
mod documented;
#[cfg(test)]
#[path = "../generated.rs"]
mod generated;
mod java;
#[cfg(feature = "librdkafka")]
mod librdkafka;
mod load;
#[cfg(feature = "librdkafka")]
mod logging_consumer;
mod many;
mod measured;
mod micro;
mod native;
mod page;
mod paired;
mod plan_run;
mod replay;
#[path = "../run.rs"]
mod run;
mod scale;
mod sink;
#[path = "../source.rs"]
mod source;
#[path = "../stats.rs"]
mod stats;
mod subject;
#[path = "../svg.rs"]
mod svg;
#[path = "../swap_rows.rs"]
mod swap_rows;

use std::io::Write;
use std::path::PathBuf;

use clap::{Parser, Subcommand};
use tokio::signal::unix::{SignalKind, signal};

use crate::about::Environment;
use crate::commands::CommandsArgs;
use crate::load::LoadArgs;
use crate::many::ManyArgs;
use crate::measured::Measurement;
use crate::micro::MicroArgs;
use crate::paired::PairedArgs;
use crate::scale::ScaleArgs;
use crate::sink::{CaseArgs, SinkArgs};

/// Paired measurements of producers; `make bench` runs them all.
#[derive(Debug, Parser)]
#[command(name = "bench")]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Records the machine and commit; run this first
    About {
        /// Command that runs all benchmarks
        #[arg(long)]
        command: String,
        /// The only benchmark that the command runs
        #[arg(long, value_parser = about::PARTS)]
        part: Option<String>,
        /// Results directory
        #[arg(long, value_name = "DIR", default_value = "results/bench")]
        out: PathBuf,
    },
    /// Collects the results of `cargo bench`; writes micro.csv
    Micro(MicroArgs),
    /// Many producers in one process, with `chaos run`; writes many.csv
    Many(ManyArgs),
    /// CPU time and memory of `chaos run` as its plan grows; writes scale.csv
    Scale(ScaleArgs),
    /// CPU time and memory of five commands at ten times the usual size; writes commands.csv
    Commands(CommandsArgs),
    /// Started by `chaos run` during `commands`
    #[cfg(feature = "librdkafka")]
    #[command(hide = true)]
    LoggingConsumer(logging_consumer::ConsumerArgs),
    /// Measures each client on one core against a sink, beside the floor; writes sink.csv
    Sink(SinkArgs),
    /// Runs the sink until it is killed; prints its listeners
    SinkServer {
        /// The load that it serves
        #[arg(long)]
        case: sink::Case,
        /// The directory for its certificate
        #[arg(long, value_name = "DIR")]
        files: PathBuf,
    },
    /// Measures the engine of `chaos run` against a sink; prints one line of JSON
    Generator(CaseArgs),
    /// Measures the floor in the same way
    Floor(CaseArgs),
    /// Started by `chaos run` during `scale`
    #[command(hide = true)]
    Worker { number: u32 },
    /// Generates README.md from the result files
    Page {
        /// Results directory
        #[arg(long, value_name = "DIR", default_value = "results/bench")]
        out: PathBuf,
    },
    /// Measures each client in turn on one cluster; writes producers.csv
    Paired(PairedArgs),
    /// Measures the native producer at maximum throughput; prints one line of JSON
    Native(LoadArgs),
    /// Measures librdkafka in the same way
    #[cfg(feature = "librdkafka")]
    Librdkafka {
        /// Read the records instead
        #[arg(long)]
        read: bool,
        #[command(flatten)]
        content: librdkafka::ContentArgs,
        #[command(flatten)]
        load: LoadArgs,
    },
}

fn main() -> anyhow::Result<()> {
    match Args::parse().command {
        Command::About { command, part, out } => {
            Environment::now(&command)?.write(&out, part.as_deref())
        }
        Command::Micro(args) => micro::run(&args),
        Command::Many(args) => {
            run_until_signal(async { many::run(&args, &mut std::io::stdout()).await })
        }
        Command::Scale(args) => {
            run_until_signal(async { scale::run(&args, &mut std::io::stdout()).await })
        }
        Command::Commands(args) => {
            run_until_signal(async { commands::run(&args, &mut std::io::stdout()).await })
        }
        #[cfg(feature = "librdkafka")]
        Command::LoggingConsumer(args) => run_until_signal(logging_consumer::run(&args)),
        Command::Sink(args) => {
            run_until_signal(async { sink::run(&args, &mut std::io::stdout()).await })
        }
        Command::SinkServer { case, files } => run_until_signal(async {
            sink::server::run(case, &files, &mut std::io::stdout()).await
        }),
        Command::Generator(args) => print(&sink::generator::run(&args)?),
        Command::Floor(args) => print(&sink::floor::run(&args)?),
        Command::Worker { number } => replay::serve(number),
        Command::Page { out } => page::write(&out),
        Command::Paired(args) => {
            run_until_signal(async { paired::run(&args, &mut std::io::stdout()).await })
        }
        Command::Native(load) => print(&native::run(&load)?),
        #[cfg(feature = "librdkafka")]
        Command::Librdkafka {
            read,
            content,
            load,
        } => print(&if read {
            sink::readers::librdkafka(&load)?
        } else {
            librdkafka::run(&load, &content)?
        }),
    }
}

/// Runs until the work is done or interrupted. Either way, it removes what it has started.
fn run_until_signal(work: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(async {
            let mut interrupt = signal(SignalKind::interrupt())?;
            let mut terminate = signal(SignalKind::terminate())?;
            tokio::select! {
                done = work => done,
                _ = interrupt.recv() => anyhow::bail!("interrupted"),
                _ = terminate.recv() => anyhow::bail!("terminated"),
            }
        })
}

fn print(measured: &Measurement) -> anyhow::Result<()> {
    writeln!(std::io::stdout(), "{}", serde_json::to_string(measured)?)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_documented_command_line_is_accepted() {
        let text = include_str!("../../docs/measurements.md");
        let flags_for = |command: &str, name: &str| -> Vec<Vec<String>> {
            documented::flags(text, name)
                .into_iter()
                .map(|words| [vec![command.to_owned()], words].concat())
                .collect()
        };
        let shown = [
            flags_for("paired", "BENCH_PAIRED_FLAGS"),
            flags_for("many", "BENCH_MANY_FLAGS"),
            documented::commands(text, "--example bench -- "),
        ];
        assert!(
            shown.iter().all(|lines| !lines.is_empty()),
            "the documentation shows none any more: {shown:?}"
        );
        for words in shown.iter().flatten() {
            let args = Args::try_parse_from(
                std::iter::once("bench").chain(words.iter().map(String::as_str)),
            );
            if let Command::Paired(args) = args
                .unwrap_or_else(|error| panic!("{words:?}: {error}"))
                .command
            {
                args.check()
                    .unwrap_or_else(|error| panic!("{words:?}: {error}"));
            }
        }
    }
}
