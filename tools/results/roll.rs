//! `results/rolling-restart/`: the same rolling restart with two values of `metadata.max.age.ms`.

use std::fs;
use std::path::Path;

use anyhow::Context as _;
use chaos_analysis::Findings;
use chaos_analysis::layers::results::SegmentFinding;
use chaos_recording::layer_events::Layer;
use serde::{Deserialize, Serialize};

use crate::gather::{self, Run};
use crate::{page, table};

const AGE: &str = "metadata.max.age.ms";
/// The comparison's tables, which are copied unchanged.
const COPIED: [&str; 2] = ["compare.csv", "differences.csv"];

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RollRow {
    pub(crate) run: String,
    pub(crate) age_ms: u64,
    pub(crate) verdict: String,
    /// Producer-partition pairs with an outage, over all steps of the roll.
    pub(crate) stalled: u64,
    pub(crate) outage_median_ms: i64,
    pub(crate) outage_max_ms: i64,
    pub(crate) failed_or_unknown: u64,
    pub(crate) metadata_requests: u64,
    /// Kills after which a record waited.
    pub(crate) kills: usize,
    /// The sum of the longest wait after each kill.
    pub(crate) waited_ms: i64,
    /// The part of that sum that is attributed to the controller's failure detection.
    pub(crate) detected_ms: i64,
    /// The largest part of one such wait that is attributed to the client's cache, the only layer
    /// that the age affects.
    pub(crate) client_cache_max_ms: i64,
}

/// A wait, and the parts attributed to two of its layers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Wait {
    all_ms: i64,
    detected_ms: i64,
    client_cache_ms: i64,
}

/// Writes the page and its tables.
///
/// # Errors
/// The comparison cannot be read, the page cannot be written, or a claim does not hold.
pub(crate) fn write(compared: &Path, out: &Path) -> anyhow::Result<()> {
    let runs = gather::runs(compared)?;
    let about = page::about(runs.iter())?;
    let rows: Vec<RollRow> = runs.iter().map(row).collect::<anyhow::Result<_>>()?;
    fs::create_dir_all(out).with_context(|| format!("cannot create {}", out.display()))?;
    table::write(&out.join("runs.csv"), &rows)?;
    for name in COPIED {
        fs::copy(compared.join(name), out.join(name))
            .with_context(|| format!("cannot copy {name} from {}", compared.display()))?;
    }
    table::write_text(&out.join(page::ABOUT), &about)?;
    page::roll::build_page(out)?.write(out)
}

fn row(run: &Run) -> anyhow::Result<RollRow> {
    let roll = run
        .findings
        .steps
        .iter()
        .find(|step| step.action == "rolling")
        .with_context(|| format!("{}: the run has no `rolling` step", run.name))?;
    let outage = roll
        .outages
        .first()
        .with_context(|| format!("{}: no producer sent during the rolling restart", run.name))?;
    let longest = outage
        .outage_ms
        .with_context(|| format!("{}: no pairs were in use", run.name))?;
    let waits = waits_after_kills(&run.findings);
    Ok(RollRow {
        run: run.name.clone(),
        age_ms: run.property_ms(&outage.group, AGE, 300_000)?,
        verdict: run.findings.verdict.word().to_owned(),
        stalled: outage.stalled,
        outage_median_ms: longest.median,
        outage_max_ms: longest.max,
        failed_or_unknown: run.findings.totals.failed + run.findings.totals.indeterminate,
        metadata_requests: run.metadata_requests(&outage.group, i64::MIN..i64::MAX),
        kills: waits.len(),
        waited_ms: waits.iter().map(|wait| wait.all_ms).sum(),
        detected_ms: waits.iter().map(|wait| wait.detected_ms).sum(),
        client_cache_max_ms: waits
            .iter()
            .map(|wait| wait.client_cache_ms)
            .max()
            .unwrap_or(0),
    })
}

/// The longest wait after each kill, divided by layer.
fn waits_after_kills(findings: &Findings) -> Vec<Wait> {
    let is_kill = |step: u32| {
        findings
            .steps
            .iter()
            .any(|found| found.step == step && found.action == "kill")
    };
    let of_kills = findings.layers.iter().filter(|layers| is_kill(layers.step));
    let segments = of_kills
        .filter_map(|layers| Some(&layers.waterfall.as_ref()?.segments))
        .filter(|segments| !segments.is_empty());
    let wait = |segments: &Vec<SegmentFinding>| {
        let attributed_ms = |layer: Option<Layer>| {
            segments
                .iter()
                .filter(|segment| layer.is_none_or(|layer| layer == segment.layer))
                .map(|segment| segment.for_ms)
                .sum()
        };
        Wait {
            all_ms: attributed_ms(None),
            detected_ms: attributed_ms(Some(Layer::Detected)),
            client_cache_ms: attributed_ms(Some(Layer::ClientCache)),
        }
    };
    segments.map(wait).collect()
}
