//! `results/max-age/`: how long clients take to see a change under each `metadata.max.age.ms`, and
//! the Metadata load that it causes.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use serde::{Deserialize, Serialize};

use crate::gather::{self, Run};
use crate::{page, table};

/// The Java producer's defaults.
pub(crate) const AGE_DEFAULT_MS: u64 = 300_000;
const REQUEST_TIMEOUT_DEFAULT_MS: u64 = 30_000;
const AGE: &str = "metadata.max.age.ms";

/// Every producer of the growing topic has started, and no broker is paused. Its length is a
/// multiple of each age.
const QUIET_SECONDS: Range<i64> = 0..300;

/// When one group's producers saw the new partitions of their topic.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct GrowthRow {
    pub(crate) run: String,
    pub(crate) age_ms: u64,
    pub(crate) producers: u64,
    /// Producers that never saw them.
    pub(crate) never: u64,
    pub(crate) seen_median_ms: i64,
    pub(crate) seen_max_ms: i64,
    /// The group's Metadata requests in `seconds`.
    pub(crate) requests: u64,
    pub(crate) seconds: i64,
}

impl GrowthRow {
    pub(crate) fn requests_per_second_per_1000_clients(&self) -> f64 {
        1e3 * self.requests as f64 / self.seconds as f64 / self.producers as f64
    }
}

/// The outages of one group's producer-partition pairs while a leader was paused.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PauseRow {
    pub(crate) run: String,
    pub(crate) age_ms: u64,
    /// The group's name without its age.
    pub(crate) group: String,
    pub(crate) pairs: u64,
    pub(crate) never: u64,
    pub(crate) outage_median_ms: i64,
    pub(crate) outage_max_ms: i64,
    pub(crate) request_timeout_ms: u64,
    pub(crate) frozen_ms: i64,
}

/// Writes the tables, and the page from them.
///
/// # Errors
/// A run cannot be read, a file cannot be written, or a claim does not hold.
pub(crate) fn write(folders: &[PathBuf], out: &Path) -> anyhow::Result<()> {
    let mut runs = Vec::new();
    let mut growth = Vec::new();
    let mut pause = Vec::new();
    for folder in folders {
        let context = || {
            format!(
                "cannot use the run {}; delete it, and run it again",
                folder.display()
            )
        };
        let run = gather::run(folder).with_context(context)?;
        growth.extend(growth_rows(&run).with_context(context)?);
        pause.extend(pause_rows(&run).with_context(context)?);
        runs.push(run);
    }
    fs::create_dir_all(out).with_context(|| format!("cannot create {}", out.display()))?;
    table::write_text(&out.join(page::ABOUT), &page::about(runs.iter())?)?;
    table::write(&out.join("growth.csv"), &growth)?;
    table::write(&out.join("pause.csv"), &pause)?;
    page::max_age::build_page(out)?.write(out)
}

fn growth_rows(run: &Run) -> anyhow::Result<Vec<GrowthRow>> {
    let mut rows = Vec::new();
    for growth in &run.findings.growth {
        let seen = growth
            .cached_ms
            .with_context(|| format!("`{}` never saw the new partitions", growth.group))?;
        rows.push(GrowthRow {
            run: run.name.clone(),
            age_ms: run.property_ms(&growth.group, AGE, AGE_DEFAULT_MS)?,
            producers: growth.producers,
            never: growth.never,
            seen_median_ms: seen.median,
            seen_max_ms: seen.max,
            requests: run.metadata_requests(&growth.group, QUIET_SECONDS),
            seconds: QUIET_SECONDS.end - QUIET_SECONDS.start,
        });
    }
    Ok(rows)
}

fn pause_rows(run: &Run) -> anyhow::Result<Vec<PauseRow>> {
    let step = |action: &str| {
        run.findings
            .steps
            .iter()
            .find(|step| step.action == action)
            .with_context(|| format!("it has no `{action}`"))
    };
    let pause = step("pause")?;
    let unpause = step("unpause")?;
    let mut rows = Vec::new();
    for outage in pause.outages.iter().filter(|outage| {
        run.findings
            .growth
            .iter()
            .all(|growth| growth.group != outage.group)
    }) {
        let spread = outage
            .outage_ms
            .with_context(|| format!("`{}` had no pairs in use", outage.group))?;
        rows.push(PauseRow {
            run: run.name.clone(),
            age_ms: run.property_ms(&outage.group, AGE, AGE_DEFAULT_MS)?,
            group: outage
                .group
                .rsplit_once('-')
                .context("a group's name has no age")?
                .0
                .to_owned(),
            pairs: outage.pairs,
            never: outage.never_recovered,
            outage_median_ms: spread.median,
            outage_max_ms: spread.max,
            request_timeout_ms: run.property_ms(
                &outage.group,
                "request.timeout.ms",
                REQUEST_TIMEOUT_DEFAULT_MS,
            )?,
            frozen_ms: unpause.requested_ms - pause.requested_ms,
        });
    }
    Ok(rows)
}
