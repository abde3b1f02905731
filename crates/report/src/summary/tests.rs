//! Checks the summary against the result files of the same run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use proptest::prelude::*;

use super::*;
use crate::replay::Replay;
use crate::results::Results;
use chaos_common::digits::grouped;
use chaos_recording::folder::RunFolder;
use chaos_recording::sample::layers::fenced;
use chaos_recording::sample::scenarios::{MOVED, cluster, killed};
use chaos_recording::sample::{Pair, Sample};

fn written(stream: &Sample, folder: &Path) -> (Replay, Findings) {
    let mut results = Results::create(RunFolder::exactly(folder).unwrap()).unwrap();
    for event in &stream.events {
        results.write(event).unwrap();
    }
    let findings = results.finish().unwrap().1.findings().clone();
    (Replay::read(folder).unwrap(), findings)
}

fn rows(folder: &Path, file: &str) -> Vec<BTreeMap<String, String>> {
    csv::Reader::from_path(folder.join(file))
        .unwrap()
        .deserialize()
        .map(Result::unwrap)
        .collect()
}

#[test]
fn markdown_escapes_names_and_an_unaudited_run_claims_no_losses() {
    let folder = tempfile::tempdir().unwrap();
    let stream = killed()
        .step(2, "config", "a|<b>", 30_000)
        .started(|run| "*x*".clone_into(&mut run.plan))
        .end(40_000);
    insta::assert_snapshot!(
        written(&stream, folder.path())
            .0
            .view(View::Markdown, true, true)
    );
}

proptest! {
    // Each case writes a whole run.
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn counts_agree_with_the_csv_files_and_breakdowns_add_up(
        events in prop::collection::vec((0_usize..10, 1_i32..4, 100_i64..4_000), 0..12),
        gaps in prop::collection::vec(
            (
                0_u32..2,
                0_i32..3,
                0_i64..38_000,
                prop::option::weighted(0.9, 100_i64..15_000),
                0_i64..1_000
            ),
            0..12
        ),
        failed in 0_u64..2_000,
    ) {
        let mut stream = cluster().second("steady", 40, |second| second.counts.failed = failed);
        let mut at_ms = 10_000;
        for (number, (which, node, after_ms)) in (1..).zip(events) {
            at_ms += after_ms;
            stream = match which {
                0..5 => stream.step(
                    number,
                    ["kill", "start", "pause", "limit", "config"][which],
                    &node.to_string(),
                    at_ms,
                ),
                5 => stream.silent(node, at_ms),
                6 => stream.reports_count(node, 3, at_ms),
                7 => stream.followed((node > 1).then_some(node), at_ms),
                8 => {
                    stream
                        .record(at_ms, MOVED.changed(), at_ms)
                        .record(at_ms + 1, fenced(2), at_ms)
                }
                _ => stream.rejected(Pair("steady", 0, 0), node, 19, at_ms),
            };
        }
        for (producer, partition, from_ms, length_ms, odd_us) in gaps {
            stream = stream.gap(
                Pair("steady", producer, partition),
                from_ms,
                length_ms.map(|length_ms| from_ms + length_ms),
            );
            if let chaos_recording::event::Event::Gap { first_due_us, .. } =
                &mut stream.events.last_mut().unwrap().event
            {
                *first_due_us += odd_us;
            }
        }
        let folder = tempfile::tempdir().unwrap();
        let (replay, findings) = written(&stream.end(60_000), folder.path());
        let [seconds, recovery, incidents] =
            ["seconds.csv", "recovery.csv", "incidents.csv"].map(|file| rows(folder.path(), file));
        let screen = replay.view(View::Screen, false, false);
        let details = replay.view(View::Details, false, false);
        prop_assert!(
            screen
                .lines()
                .all(|line| line.len() <= WIDTH || line.starts_with("Files")),
            "{screen}"
        );
        let [ok, failed] = ["ok", "failed"].map(|column| {
            grouped(
                seconds
                    .iter()
                    .map(|row| row[column].parse::<u64>().unwrap())
                    .sum(),
            )
        });
        prop_assert!(
            screen.contains(&format!("Records     {ok} acknowledged, {failed} failed;")),
            "{screen}"
        );
        prop_assert_eq!(incidents.len(), findings.incidents.len());

        let outage_ms = |row: &BTreeMap<String, String>| row["outage_ms"].parse::<i64>().unwrap();
        for (incident, row) in findings.incidents.iter().zip(&incidents) {
            let end_ms = incident.overall.breakdown.iter().fold(None, |end_ms, part| {
                assert!(
                    part.duration_ms > 0 && end_ms.is_none_or(|end_ms| end_ms == part.start_ms),
                    "{incident:?}"
                );
                Some(part.start_ms + part.duration_ms)
            });
            prop_assert_eq!(
                &end_ms
                    .map_or(0, |end_ms| end_ms - incident.overall.breakdown[0].start_ms)
                    .to_string(),
                &row["longest_outage_ms"]
            );
            let line = details
                .lines()
                .find(|line| line.starts_with(&format!("{} {}", row["incident"], row["name"])))
                .unwrap();
            prop_assert!(
                line.contains(&format!(
                    " {}/{} ",
                    row["stalled_pairs"], row["total_pairs"]
                )),
                "{line}"
            );
            let Some(step) = incident.steps.first() else {
                continue;
            };
            let of_step = || {
                recovery
                    .iter()
                    .filter(|row| row["step"] == step.to_string())
            };
            let pairs = |min_ms| {
                of_step()
                    .filter(|row| outage_ms(row) >= min_ms)
                    .map(|row| (&row["producer"], &row["partition"]))
                    .collect::<BTreeSet<_>>()
            };
            prop_assert_eq!(
                (pairs(1).len() as u64, pairs(0).len() as u64),
                (incident.overall.stalled_pairs, incident.overall.total_pairs)
            );
            let total_ms = incident.overall.overlap
                .as_ref()
                .map_or(0, |overlap| overlap.outage_ms)
                .max(incident.overall.longest_outage_ms);
            prop_assert_eq!(of_step().map(outage_ms).max().unwrap_or(0), total_ms);
        }
        let longest = findings.incidents.iter().flat_map(|incident| {
            [
                Some(incident.overall.longest_outage_ms),
                incident.overall.overlap.as_ref().map(|overlap| overlap.outage_ms),
            ]
        });
        prop_assert_eq!(
            longest.flatten().max().unwrap_or(0),
            recovery.iter().map(outage_ms).max().unwrap_or(0)
        );
    }
}
