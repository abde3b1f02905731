//! Reads the curves that a comparison of load tests overlays.

use std::path::PathBuf;

use serde::Deserialize;

use chaos_analysis::compare::runs::{RunMetrics, VariantRuns};
use chaos_analysis::load_test::model::Curves;
use chaos_common::ordering::Order;
use chaos_recording::files::RUN;

#[derive(Deserialize)]
struct RunFile {
    steady_at: String,
    load_test: Stored,
}

#[derive(Deserialize)]
struct Stored {
    written_per_second: Option<f64>,
    curves: Curves,
}

/// For each variant of load tests: its name, and the curves of its run with the median throughput.
pub(crate) fn load_tests(variants: &[VariantRuns], folders: &[PathBuf]) -> Vec<(String, Curves)> {
    // The file of any other run lacks the field.
    let read = |folder: &PathBuf| {
        serde_json::from_slice::<RunFile>(&std::fs::read(folder.join(RUN)).ok()?).ok()
    };
    let files = Vec::from_iter(folders.iter().filter_map(read));
    let of_variant = |variant: &VariantRuns| {
        let is_used = |run: &&RunMetrics| run.has_sound_measurements() && run.unconfirmed.is_none();
        let runs = variant
            .runs
            .iter()
            .filter(is_used)
            .filter_map(|run| files.iter().find(|file| file.steady_at == run.started_at));
        let mut tests = Vec::from_iter(runs.map(|file| &file.load_test));
        tests.order_by_key(|test| test.written_per_second.map(|rate| rate as u64));
        Some((
            variant.name.clone(),
            tests.get(tests.len() / 2)?.curves.clone(),
        ))
    };
    variants
        .iter()
        .filter(|variant| !variant.is_control)
        .filter_map(of_variant)
        .collect()
}
