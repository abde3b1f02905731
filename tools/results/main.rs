//! Generates the tables, charts and pages in `results/` from `chaos compare` directories. `make results` calls it.
//!
//! It checks the documentation's claims about `metadata.max.age.ms` against every run, not against medians.

#[allow(dead_code, clippy::unwrap_used, clippy::expect_used, clippy::print_stderr, reason = "it drives tests, which need more of it")]
#[path = "../../tests/it/page/browser.rs"]
mod browser;
mod curve;
mod gather;
mod max_age;
mod page;
mod published;
mod roll;
mod screenshot;
#[path = "../stats.rs"]
mod stats;
#[path = "../svg.rs"]
mod svg;
mod table;

use std::path::PathBuf;

use clap::{Parser, Subcommand};

/// Generates the reports in `results/` from comparison directories.
#[derive(Debug, Parser)]
#[command(name = "results")]
struct Args {
    #[command(subcommand)]
    command: Command,
    /// The program that writes the pages of comparisons
    #[arg(long, global = true, value_name = "FILE", default_value = "target/release/chaos")]
    chaos: PathBuf,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Effects and cost of metadata.max.age.ms
    MaxAge {
        /// The comparison of plans/max-age-growth.toml
        #[arg(long, value_name = "DIR")]
        growth: PathBuf,
        /// The comparison of plans/max-age-pause.toml
        #[arg(long, value_name = "DIR")]
        pause: PathBuf,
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
    let Args { command, chaos } = Args::parse();
    match command {
        Command::MaxAge { growth, pause, out } => max_age::write(&chaos, &growth, &pause, &out),
        Command::RollingRestart { compared, out } => roll::write(&chaos, &compared, &out),
        Command::Picture { page, out } => screenshot::write(&page, &out),
    }
}
