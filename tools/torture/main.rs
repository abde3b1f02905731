//! Injects faults into `chaos` itself at random moments of a run on a real cluster, and checks its
//! results and cleanup. The faults are signals, CPU starvation and closed output.
//!
//! `make torture` calls it, and `tests/live/full` runs a few rounds.

#[cfg(test)]
#[path = "../generated.rs"]
mod generated;
mod page;
mod rounds;

use std::io::Write as _;
use std::path::PathBuf;

use anyhow::Context as _;
use clap::Parser;

use self::rounds::Setting;

/// Disrupts `chaos` at random moments and checks its results and cleanup.
#[derive(Debug, Parser)]
#[command(name = "torture")]
struct Args {
    /// The program
    #[arg(long, value_name = "FILE", default_value = "target/release/chaos")]
    chaos: PathBuf,
    /// Kafka's version
    #[arg(long, default_value = "4.3.0")]
    kafka: String,
    /// How many rounds
    #[arg(long, default_value_t = 60)]
    rounds: u32,
    /// Random seed
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Write a report to this directory
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Keep each round's files in this directory [default: a temporary directory]
    #[arg(long, value_name = "DIR")]
    work: Option<PathBuf>,
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let temporary = tempfile::tempdir()?;
    let work = args.work.as_deref().unwrap_or(temporary.path());
    std::fs::create_dir_all(work).with_context(|| format!("cannot create {}", work.display()))?;
    let chaos = std::path::absolute(&args.chaos)?;
    anyhow::ensure!(
        chaos.exists(),
        "{} does not exist: build it, or name it with --chaos",
        chaos.display()
    );
    let setting = Setting {
        chaos: &chaos,
        kafka: &args.kafka,
        rounds: args.rounds,
        seed: args.seed,
        work,
    };
    let outcomes = rounds::carry_out(&setting, &mut |outcome| print_line(&outcome.line()))?;
    let failed = outcomes
        .iter()
        .filter(|outcome| !outcome.problems.is_empty())
        .count();
    print_line(&format!(
        "{} rounds with seed {}, {failed} with problems",
        outcomes.len(),
        args.seed
    ));
    if let Some(out) = &args.out {
        page::write(
            out,
            &page::About {
                chaos: env!("CARGO_PKG_VERSION"),
                seed: args.seed,
                kafka: &args.kafka,
            },
            &outcomes,
        )?;
        print_line(&format!("wrote {}", out.join("README.md").display()));
    }
    anyhow::ensure!(
        failed == 0,
        "{failed} of {} rounds failed; reproduce with --seed {}",
        outcomes.len(),
        args.seed
    );
    Ok(())
}

/// Prints to standard output, ignoring a closed pipe.
fn print_line(text: &str) {
    let _ = writeln!(std::io::stdout(), "{text}");
}
