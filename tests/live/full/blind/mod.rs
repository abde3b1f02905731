//! The blind test: each round sticks one layer, hides from the analysis which, and reads its answer.
//!
//! One round per layer is part of `make test-full`; `make blind` plays twenty of them, and ten in which nothing is stuck.
//! `CHAOS_BLIND_RECORD=DIR` saves the facts of each round, as `tests/it/blind` replays them.

#[path = "../../../it/blind/answer.rs"]
mod answer;
mod rounds;

use rounds::Round;

use crate::program::run_text;
use crate::support;

/// Seed of the rounds, unless `CHAOS_BLIND_SEED` says otherwise.
const SEED: u64 = 20_261_130;

#[tokio::test]
async fn the_stuck_layer_is_named_by_an_analysis_that_is_not_told() {
    let _turn = support::alone().await;
    let number_of = |variable: &str| std::env::var(variable).ok().map(|text| text.parse::<u64>().unwrap());
    let seed = number_of("CHAOS_BLIND_SEED").unwrap_or(SEED);
    let [stuck, nothing] = [("CHAOS_BLIND_ROUNDS", 4), ("CHAOS_BLIND_ROUNDS_OF_NOTHING", 1)]
        .map(|(variable, default)| number_of(variable).unwrap_or(default) as usize);
    eprintln!("blind: seed {seed}");
    let rounds =
        (0..stuck).map(|number| Round::draw(seed, number, false)).chain((0..nothing).map(|number| Round::draw(seed, number, true)));
    let mut wrong = Vec::new();
    for round in rounds {
        let is_right = std::panic::catch_unwind(|| play(&round)).is_ok();
        support::progress(&format!("blind: {:?} {}", round.stuck, if is_right { "right" } else { "WRONG" }));
        wrong.extend((!is_right).then_some(round.stuck));
    }
    assert_eq!(wrong, []);
}

fn play(round: &Round) {
    let results = run_text(&round.plan, &[]);
    if let Ok(folder) = std::env::var("CHAOS_BLIND_RECORD") {
        std::fs::write(format!("{folder}/{:?}.jsonl", round.stuck), results.text("facts.jsonl")).unwrap();
    }
    answer::assert_right(&results.folder, round.stuck);
}
