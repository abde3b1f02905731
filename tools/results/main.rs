//! Generates the tables, charts and pages in `results/` from runs. `make results` calls it. A page
//! is computed only from the files beside it.
//!
//! It checks the documentation's claims about `metadata.max.age.ms` against every run, not against
//! medians.

#[allow(
    dead_code,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stderr,
    reason = "it drives tests, which need more of it"
)]
#[path = "../../tests/it/page/browser.rs"]
mod browser;
mod curve;
mod gather;
#[cfg(test)]
#[path = "../generated.rs"]
mod generated;
mod max_age;
mod page;
mod report;
mod roll;
mod screenshot;
#[path = "../stats.rs"]
mod stats;
#[path = "../svg.rs"]
mod svg;
mod table;

use std::path::PathBuf;

use clap::{Parser, Subcommand};

/// Generates the reports in `results/` from runs.
#[derive(Debug, Parser)]
#[command(name = "results")]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Effects and cost of metadata.max.age.ms
    MaxAge {
        /// Runs of tools/results/max-age.toml
        #[arg(value_name = "DIR", required = true)]
        runs: Vec<PathBuf>,
        /// Output directory
        #[arg(long, value_name = "DIR", default_value = "results/max-age")]
        out: PathBuf,
    },
    /// A rolling restart with two values of metadata.max.age.ms
    RollingRestart {
        /// The comparison of plans/rolling-restart.toml
        #[arg(long, value_name = "DIR")]
        compared: PathBuf,
        /// Output directory
        #[arg(long, value_name = "DIR", default_value = "results/rolling-restart")]
        out: PathBuf,
    },
    /// The sample report, with the events that it is computed from
    Report {
        /// A run of plans/rolling-restart.toml
        #[arg(value_name = "DIR")]
        run: PathBuf,
        /// Output directory
        #[arg(long, value_name = "DIR", default_value = "results/rolling-restart")]
        out: PathBuf,
    },
    /// Screenshot of a report's first screen, taken with CHAOS_TEST_BROWSER
    Picture {
        /// The page
        #[arg(value_name = "HTML")]
        page: PathBuf,
        /// The picture
        #[arg(value_name = "PNG")]
        out: PathBuf,
    },
}

fn main() -> anyhow::Result<()> {
    match Args::parse().command {
        Command::MaxAge { runs, out } => max_age::write(&runs, &out),
        Command::RollingRestart { compared, out } => roll::write(&compared, &out),
        Command::Report { run, out } => report::write(&run, &out),
        Command::Picture { page, out } => screenshot::write(&page, &out),
    }
}
