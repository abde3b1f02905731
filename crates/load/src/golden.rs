//! Golden schedules, keys and values that the Java producer driver must reproduce. Its tests read
//! the same file (`clients/java/test/Golden`).

use std::fmt::Write;
use std::num::NonZeroU32;
use std::time::Duration;

use crate::arrivals::DueTimes;
use crate::keys::Keys;
use crate::payload::Payload;
use crate::seed::{Purpose, producer_seed, producer_seed_u64};
use chaos_common::digits::hex;
use chaos_common::ids::ProducerIndex;
use chaos_model::RatePeriod;

const GOLDEN: &str = include_str!("../../../clients/java/test/golden.txt");
const PLAN_SEED: u64 = 7;

/// The first five due times and the 10,000th.
fn times(mut times: DueTimes) -> String {
    let mut chosen = Vec::new();
    for index in 1..=10_000 {
        if index <= 5 || index == 10_000 {
            chosen.push(times.next_us().to_string());
        }
        times.advance();
    }
    chosen.join(" ")
}

fn lines() -> String {
    let mut text = String::new();
    for group in ["steady", "größer"] {
        for producer in [0, 3].map(ProducerIndex) {
            let seed = producer_seed_u64(PLAN_SEED, group, producer, Purpose::Payload);
            let arrivals = producer_seed(PLAN_SEED, group, producer, Purpose::Arrivals);
            let mut keys = Keys::new(NonZeroU32::new(1_000).unwrap(), seed);
            let mut key = |round| String::from_utf8(keys.key(round).to_vec()).unwrap();
            let mut line = |what: &str, value: &str| {
                writeln!(text, "{group} {} {what} {value}", producer.0).unwrap();
            };
            line("constant", &times(DueTimes::constant(3.7, producer, 10)));
            line("poisson", &times(DueTimes::poisson(20.0, arrivals)));
            line("keys", &format!("{} {} {}", key(0), key(1), key(999)));
            for size in [3, 7, 19, 31, 32, 45] {
                let value = Payload::new(size, group, producer, seed)
                    .write(77, -5)
                    .to_vec();
                line("value", &hex(&value));
            }
            let period = |millis, from, to| RatePeriod {
                duration: Duration::from_millis(millis),
                from,
                to,
            };
            let schedule = [
                period(2_500, 0.0, 0.9),
                period(700, 0.0, 0.0),
                period(1_000, 1.0, 0.3),
            ];
            line(
                "scheduled",
                &times(DueTimes::constant(37.0, producer, 10).limited(&schedule, u64::MAX)),
            );
            let mut keys = keys.with_hot_key(0.7);
            line(
                "hot",
                &[0, 1, 2, 3, 1_000]
                    .map(|round| String::from_utf8(keys.key(round).to_vec()).unwrap())
                    .join(" "),
            );
            line(
                "varied",
                &hex(Payload::new(40, group, producer, seed)
                    .varied(Some(70), 0.4)
                    .write(77, -5)),
            );
        }
    }
    text
}

#[test]
fn the_java_drivers_golden_file_matches_the_generated_load() {
    let lines = lines();
    assert!(
        lines == GOLDEN,
        "clients/java/test/golden.txt must hold:\n{lines}"
    );
}
