//! Runs the comparison that each piece of advice suggests, and checks that the change helps. The
//! output is the table in `docs/advice.md`.

use std::path::Path;

use super::scenario::{list, name, scenarios, suggested};
use super::{in_pairs, is_selected};
use crate::program::text;
use crate::results::Results;
use crate::support;

/// What a setting is meant to reduce.
fn cost(setting: &str, results: &Results) -> (&'static str, f64) {
    let value = |pointer: &str| results.run.pointer(pointer).unwrap().as_f64().unwrap();
    match setting {
        "metadata.max.age.ms" => (
            "producers without the new partitions",
            value("/growth/0/never"),
        ),
        "max.in.flight.requests.per.connection" => (
            "records not acknowledged",
            value("/totals/sent") - value("/totals/ok"),
        ),
        _ => {
            // Stalls below the outage threshold count too.
            let end_ms = results.phase_ms("end");
            let gaps = results
                .events(&["gap"])
                .into_iter()
                .filter(|gap| gap["first_due_us"].as_i64() >= Some(0));
            let lengths = gaps.map(|gap| {
                gap["first_ok_us"].as_f64().map_or(end_ms, |us| us / 1e3)
                    - gap["first_due_us"].as_f64().unwrap() / 1e3
            });
            ("longest stall (ms)", lengths.fold(0.0, f64::max).round())
        }
    }
}

/// The runs of a comparison: four with the original value, counting the controls, and two with the
/// suggested one.
fn runs(out: &Path) -> [Vec<Results>; 2] {
    let manifest: serde_json::Value =
        serde_json::from_slice(&std::fs::read(out.join("comparison.json")).unwrap()).unwrap();
    [0, 1].map(|variant| {
        let runs = manifest["runs"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|run| run["cell"] == variant);
        runs.map(|run| {
            Results::of(
                &out.join("runs").join(run["folder"].as_str().unwrap()),
                None,
                String::new(),
                String::new(),
            )
        })
        .collect()
    })
}

#[tokio::test]
async fn every_suggested_change_helps() {
    let _turn = support::alone().await;
    let all = scenarios(1);
    let selected = all.iter().filter(|scenario| is_selected(scenario));
    let jobs = selected.flat_map(|scenario| {
        list(scenario, "advice")
            .into_iter()
            .map(move |setting| (scenario, setting))
    });
    let outcomes = in_pairs(jobs.collect(), |(scenario, setting)| {
        let folder = tempfile::tempdir().unwrap();
        let output = suggested(scenario, setting, folder.path(), 2, "--out out --quiet")
            .output()
            .unwrap();
        eprintln!("{}", text(&output));
        let [before, after] = runs(&folder.path().join("out")).map(|runs| {
            runs.iter()
                .map(|run| cost(setting, run))
                .collect::<Vec<_>>()
        });
        let helps = !after.is_empty()
            && !before.is_empty()
            && after
                .iter()
                .all(|after| before.iter().all(|before| after.1 < before.1));
        support::progress(&format!(
            "advice: {}, {setting}: {before:?} -> {after:?}, {}",
            name(scenario),
            output.status
        ));
        // A plan can fail for another reason, with both values.
        (
            helps && matches!(output.status.code(), Some(0 | 1)),
            name(scenario),
            setting,
        )
    });
    assert!(
        !outcomes.is_empty() && outcomes.iter().all(|(helps, ..)| *helps),
        "{outcomes:?}"
    );
}
