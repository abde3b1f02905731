//! `chaos forecast`: projects the Metadata load of a fleet from recorded runs.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;

use super::{Exit, UsageError, count};
use crate::run::compare::RUNS;
use chaos_analysis::forecast::{Measurement, Projection};
use chaos_common::ordering::CollectTree;
use chaos_model::units;
use chaos_report::forecast as report;
use chaos_report::replay::Replay;
use chaos_report::text::style::Style;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example:
  chaos compare fleet --vary 'producers.*.count=300,600,1200' --repeat 1 --out results/fleet
  chaos forecast results/fleet --clients 50000 --max-age 5m")]
pub(super) struct Arguments {
    /// Directories of runs, comparisons or capacity searches of one plan, with at least two client
    /// counts
    #[arg(value_name = "DIR", required = true)]
    folders: Vec<PathBuf>,
    /// The size of the fleet
    #[arg(long, value_name = "N", value_parser = count::between(1, u32::MAX))]
    clients: u32,
    /// The fleet's metadata.max.age.ms, such as 5m or 300000 [default: that of the runs]
    #[arg(long, value_name = "DURATION", value_parser = max_age)]
    max_age: Option<i64>,
    /// The producer group that stands for the fleet, if the plan has several
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

fn max_age(text: &str) -> Result<i64, &'static str> {
    let age = text
        .parse()
        .map(Duration::from_millis)
        .or_else(|_| units::duration(text))
        .ok();
    age.and_then(|age| age.as_millis().try_into().ok())
        .filter(|ms| *ms > 0)
        .ok_or("expected milliseconds, or a duration such as 30s or 5m")
}

/// The directory's runs, or the directory itself.
fn runs_in(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let runs = folder.join(RUNS);
    let unreadable = || UsageError(format!("{}: cannot be read", folder.display()));
    if !runs.is_dir() {
        return Ok(vec![folder.components().collect()]);
    }
    let paths: Vec<PathBuf> = runs
        .read_dir()
        .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect())
        .with_context(unreadable)?;
    Ok(paths.into_iter().filter(|path| path.is_dir()).collect())
}

pub(super) fn run(
    arguments: &Arguments,
    out: &mut dyn Write,
    colour: bool,
) -> anyhow::Result<Exit> {
    let folders: Vec<Vec<PathBuf>> = arguments
        .folders
        .iter()
        .map(|folder| runs_in(folder))
        .collect::<Result<_, _>>()?;
    let mut runs = Vec::new();
    let mut excluded = Vec::new();
    for folder in folders.into_iter().flatten().collect_tree::<BTreeSet<_>>() {
        let name = folder.display().to_string();
        let replay = Replay::read(&folder).map_err(|error| UsageError(error.to_string()))?;
        match Measurement::of(name.clone(), replay.analysis(), arguments.group.as_deref()) {
            Ok(run) => runs.push(run),
            Err(why) => excluded.push(format!("{name} is left out: {why}")),
        }
    }
    let with_excluded = |why: String| UsageError([&[why][..], &excluded].concat().join("\n  "));
    let mut projection =
        Projection::of(runs, arguments.clients, arguments.max_age).map_err(with_excluded)?;
    projection.warnings.extend(excluded);
    write!(
        out,
        "{}",
        if arguments.json {
            report::json(&projection)
        } else {
            report::text(&projection, Style { colour })
        }
    )?;
    Ok(Exit::Success)
}
