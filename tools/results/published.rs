//! Regenerates the HTML pages that are published with a result: the comparison's page, and the report of one run.
//!
//! The comparison's page has no links to its runs, because they are not published.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use kafka_chaos::report::compare::html::COMPARE;
use kafka_chaos::report::replay::Replay;
use kafka_chaos::run::compare::RUNS;

/// Writes the page of a comparison. It runs `chaos`, because the library's public `page` omits the long-run Metadata rate and its warnings.
///
/// # Errors
/// The comparison cannot be read, or the page cannot be written.
pub(crate) fn write(chaos: &Path, comparison: &Path, path: &Path) -> anyhow::Result<()> {
    let folder = tempfile::tempdir().context("cannot create a temporary directory")?;
    let output = Command::new(chaos).arg("compare").arg(comparison).arg("--out").arg(folder.path()).output();
    let output = output.with_context(|| format!("cannot run {}; name the program with --chaos", chaos.display()))?;
    ensure!(output.status.success(), "cannot compare {}: {}", comparison.display(), String::from_utf8_lossy(&output.stderr).trim_end());
    fs::copy(folder.path().join(COMPARE), path).with_context(|| format!("cannot write {}", path.display()))?;
    Ok(())
}

/// Writes the report of one run of a comparison.
///
/// # Errors
/// The run cannot be read, or its report cannot be written.
pub(crate) fn report(comparison: &Path, run: &str, path: &Path) -> anyhow::Result<()> {
    let generated = Replay::read(&comparison.join(RUNS).join(run)).and_then(|run| run.write_page());
    let generated = generated.with_context(|| format!("cannot generate the report of {run} in {}", comparison.display()))?;
    fs::copy(&generated, path).with_context(|| format!("cannot write {}", path.display()))?;
    Ok(())
}
