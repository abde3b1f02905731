//! Collects criterion's results into one CSV file.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(crate) const FILE: &str = "micro.csv";
/// The maximum depth of criterion's directories: group, function, value, `new`.
const DEPTH_MAX: usize = 5;

#[derive(Args, Clone, Debug)]
pub(crate) struct MicroArgs {
    /// Criterion's output directory
    #[arg(long, value_name = "DIR", default_value = "target/criterion")]
    criterion: PathBuf,
    /// Results directory
    #[arg(long, value_name = "DIR", default_value = "results/bench")]
    out: PathBuf,
}

/// One benchmark. Times are per iteration.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) benchmark: String,
    pub(crate) median_ns: f64,
    /// The lower bound of the median's 95% confidence interval. `high_ns` is the upper bound.
    pub(crate) low_ns: f64,
    pub(crate) high_ns: f64,
    /// The throughput unit, of which one iteration processes `units`. Both are empty if an
    /// iteration is a single operation.
    pub(crate) unit: Option<String>,
    pub(crate) units: Option<u64>,
}

pub(crate) fn run(args: &MicroArgs) -> anyhow::Result<()> {
    let mut folders = Vec::new();
    find(&args.criterion, DEPTH_MAX, &mut folders).with_context(|| {
        format!(
            "cannot list {}: run cargo bench first",
            args.criterion.display()
        )
    })?;
    let mut rows = folders
        .iter()
        .map(|folder| read(folder))
        .collect::<anyhow::Result<Vec<Row>>>()?;
    ensure!(
        !rows.is_empty(),
        "{} contains no results: run cargo bench first",
        args.criterion.display()
    );
    rows.sort_by(|left, right| left.benchmark.cmp(&right.benchmark));
    fs::create_dir_all(&args.out)?;
    let mut writer = csv::Writer::from_path(args.out.join(FILE))?;
    for row in rows {
        writer.serialize(row)?;
    }
    writer.flush()?;
    Ok(())
}

/// Finds the directories named `new` that contain estimates.
fn find(folder: &Path, depth: usize, into: &mut Vec<PathBuf>) -> anyhow::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.file_name().is_some_and(|name| name == "new")
            && path.join("estimates.json").exists()
        {
            into.push(path);
        } else if path.is_dir() && depth > 0 {
            find(&path, depth - 1, into)?;
        }
    }
    Ok(())
}

fn read(folder: &Path) -> anyhow::Result<Row> {
    let json = |name: &str| -> anyhow::Result<Value> {
        Ok(serde_json::from_str(&fs::read_to_string(
            folder.join(name),
        )?)?)
    };
    let about = json("benchmark.json")?;
    let estimates = json("estimates.json")?;
    let number = |pointer: &str| {
        estimates
            .pointer(pointer)
            .and_then(Value::as_f64)
            .with_context(|| format!("{}: no {pointer} in estimates.json", folder.display()))
    };
    let throughput = about
        .get("throughput")
        .and_then(Value::as_object)
        .and_then(|throughput| throughput.iter().next());
    Ok(Row {
        benchmark: about
            .get("full_id")
            .and_then(Value::as_str)
            .context("benchmark.json has no full_id")?
            .to_owned(),
        median_ns: number("/median/point_estimate")?,
        low_ns: number("/median/confidence_interval/lower_bound")?,
        high_ns: number("/median/confidence_interval/upper_bound")?,
        unit: throughput.map(|(unit, _)| unit.to_lowercase()),
        units: throughput.and_then(|(_, units)| units.as_u64()),
    })
}
