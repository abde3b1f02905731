//! The sample `report.html`, and the events of its run.

use std::fs::{self, File};
use std::path::Path;

use anyhow::Context as _;
use chaos_report::html::REPORT;
use chaos_report::replay::Replay;
use flate2::Compression;
use flate2::write::GzEncoder;

use crate::table;

const EVENTS: &str = "facts.jsonl.gz";

/// # Errors
/// The run cannot be read, or the files cannot be written.
pub(crate) fn write(run: &Path, out: &Path) -> anyhow::Result<()> {
    let mut events = File::open(run.join("facts.jsonl"))
        .with_context(|| format!("cannot read the events of {}", run.display()))?;
    let mut packed = GzEncoder::new(Vec::new(), Compression::best());
    std::io::copy(&mut events, &mut packed)?;
    table::write_bytes(&out.join(EVENTS), &packed.finish()?)?;
    table::write_text(&out.join(REPORT), &page(out)?)
}

fn page(folder: &Path) -> anyhow::Result<String> {
    let copy = tempfile::tempdir()?;
    fs::copy(folder.join(EVENTS), copy.path().join(EVENTS))?;
    Ok(fs::read_to_string(
        Replay::read(copy.path())?.write_page()?,
    )?)
}

#[test]
fn the_published_report_matches_its_data() {
    let folder = crate::generated::published("rolling-restart");
    crate::generated::assert_current(&folder.join(REPORT), &page(&folder).unwrap());
}
