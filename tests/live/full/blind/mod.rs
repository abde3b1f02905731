//! The blind test: each round injects a fault with a known cause, hides the steps' actions from the
//! analysis, and grades its diagnosis.
//!
//! `CHAOS_TEST_SCENARIOS='a b'` selects scenarios. `CHAOS_BLIND_RECORD=1` rewrites the recordings
//! that `tests/it/blind` replays.

mod advice;
mod rounds;
#[path = "../../../it/blind/scenario.rs"]
mod scenario;

use std::io::Write;
use std::sync::Mutex;

use self::rounds::{TRAFFIC, plan};
use self::scenario::{Grade, grade, name, recording, scenarios};
use crate::program::run_text;
use crate::results::Results;
use crate::support;

const ROUNDS: usize = 40;
const UNKNOWN_MAX: usize = 2;

fn is_selected(scenario: &toml::Table) -> bool {
    std::env::var("CHAOS_TEST_SCENARIOS").map_or(true, |names| {
        names
            .split_whitespace()
            .any(|selected| selected == name(scenario))
    })
}

/// Runs two jobs at a time, since a round mostly waits for timeouts.
fn in_pairs<T: Send, R: Send>(jobs: Vec<T>, run: impl Fn(T) -> R + Sync) -> Vec<R> {
    let jobs = Mutex::new(jobs.into_iter());
    let work = || {
        std::iter::from_fn(|| jobs.lock().unwrap().next())
            .map(&run)
            .collect::<Vec<R>>()
    };
    std::thread::scope(|scope| {
        [scope.spawn(work), scope.spawn(work)]
            .into_iter()
            .flat_map(|worker| worker.join().unwrap())
            .collect()
    })
}

#[tokio::test]
async fn causes_are_named_without_the_kind_of_the_steps() {
    let _turn = support::alone().await;
    let is_recording = std::env::var_os("CHAOS_BLIND_RECORD").is_some();
    if is_recording {
        let for_advice = scenarios(1)
            .into_iter()
            .filter(|scenario| !scenario.contains_key("answer"))
            .filter(is_selected);
        in_pairs(for_advice.collect(), |scenario| {
            record(&scenario, &run_text(&plan(&scenario, 1, TRAFFIC[0]), &[]));
        });
    }
    let passes = [1, 2, 1]
        .into_iter()
        .enumerate()
        .flat_map(|(pass, leader)| {
            let graded = scenarios(leader)
                .into_iter()
                .filter(|scenario| scenario.contains_key("answer"));
            graded.enumerate().map(move |(at, scenario)| {
                (
                    scenario,
                    leader,
                    if pass == 0 { 0 } else { 1 + (pass + at) % 2 },
                )
            })
        });
    let grades = in_pairs(
        passes
            .take(ROUNDS)
            .filter(|(scenario, ..)| is_selected(scenario))
            .collect(),
        |(scenario, leader, traffic)| {
            let results = run_text(&plan(&scenario, leader, TRAFFIC[traffic]), &[]);
            if is_recording && traffic == 0 {
                record(&scenario, &results);
            }
            let (grade, found) = grade(&scenario, &results.text("facts.jsonl"));
            let kept = if grade == Grade::Right {
                String::new()
            } else {
                format!(" in {}", results.folder.display())
            };
            support::progress(&format!(
                "blind: {}, traffic {traffic}: {grade:?} {found:?}{kept}",
                name(&scenario)
            ));
            (grade, results)
        },
    );
    let [right, unknown, wrong] = [Grade::Right, Grade::Unknown, Grade::Wrong]
        .map(|wanted| grades.iter().filter(|(grade, _)| *grade == wanted).count());
    support::progress(&format!(
        "blind: {right} right, {unknown} unknown, {wrong} wrong"
    ));
    assert!(wrong == 0 && unknown <= UNKNOWN_MAX && (right > 0 || is_recording));
}

fn record(scenario: &toml::Table, results: &Results) {
    let events = results
        .text("facts.jsonl")
        .replace(results.run["plan_path"].as_str().unwrap(), "plan.toml");
    let mut file = flate2::write::GzEncoder::new(
        std::fs::File::create(recording(scenario)).unwrap(),
        flate2::Compression::best(),
    );
    file.write_all(events.as_bytes()).unwrap();
    file.finish().unwrap();
}
