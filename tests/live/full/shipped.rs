//! Every plan in `plans/`, unchanged, must pass its own expectations.

use std::panic::catch_unwind;

use crate::plans::{self, shipped};
use crate::program::{leftovers, run_once};
use crate::results::Results;
use crate::{losses, refresh, repeats, support};

fn check(name: &str) {
    // The plan judges the counts for which it has expectations, and an unmet expectation prevents a
    // repeat.
    let plan: toml::Table = std::fs::read_to_string(shipped(name))
        .unwrap()
        .parse()
        .unwrap();
    let expected: Vec<&str> = plan["expect"]
        .as_array()
        .unwrap()
        .iter()
        .map(|expect| expect["metric"].as_str().unwrap())
        .collect();
    let more: &[&str] = if name == "refresh-rate" {
        &["--request-log"]
    } else {
        &[]
    };
    repeats::until_on_time(&expected, |_| checked(name, run_once(&shipped(name), more)))
        .assert_passed();
}

fn checked(name: &str, results: Results) -> Results {
    assert_eq!(leftovers(&results.run), [""; 0]);
    match name {
        "acks-1-loss" => losses::assert_lost_with_acks_1(&results),
        "unclean-election" => losses::assert_lost_in_an_unclean_election(&results, 2),
        "disk-full" => losses::assert_stalled_by_a_full_disk(&results, 30e3, 30e3),
        "missing-topic" => {
            let test = &results.run["load_test"];
            assert!(
                test["is_sustained"] == false
                    && test["limit"].is_null()
                    && !results.stdout.contains("Overload"),
                "{test}"
            );
        }
        "max-age" => crate::max_age::assert_arithmetic(&results.run),
        "partition-expansion" => refresh::assert_growth(&results),
        "refresh-rate" => {
            refresh::assert_refreshes(&results, 2e3);
            assert!(
                results
                    .rows("recovery.csv")
                    .iter()
                    .all(|row| row["outage_ms"] == "0"),
                "a run without steps reports no outage"
            );
        }
        _ => {}
    }
    results
}

#[tokio::test]
async fn every_shipped_plan_passes() {
    let _turn = support::alone().await;
    let names = plans::selected(plans::names_in("plans", ".toml"), String::as_str);
    let mut failed = Vec::new();
    for (index, name) in names.iter().enumerate() {
        let passed = catch_unwind(|| check(name)).is_ok();
        support::progress(&format!(
            "plan {} of {}: {name} {}",
            index + 1,
            names.len(),
            if passed { "ok" } else { "FAILED" }
        ));
        if !passed {
            failed.push(name);
        }
    }
    assert_eq!(failed, [""; 0]);
}
