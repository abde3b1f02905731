//! A hostile environment must not cause wrong results, a hang or leftovers: a full disk, a removed
//! container, too few file descriptors, a clock jump, or brokers that send garbage.
//!
//! `tools/torture` covers `chaos` itself being killed, stopped or starved of CPU.

mod clock;
mod misbehaving_brokers;
mod resources;

use std::path::Path;

use crate::results::{Results, run_json};

fn run_id_in(out: &Path) -> String {
    run_json(out)["run_id"].as_str().unwrap().to_owned()
}

/// Asserts that the verdict is UNKNOWN, with a reason that contains `expected`.
pub(crate) fn assert_unknown(results: &Results, expected: &str) {
    assert_eq!(
        (results.code, results.run["verdict"].as_str()),
        (Some(4), Some("UNKNOWN")),
        "{}",
        results.stdout
    );
    let reasons = results.run["reasons"].as_array().unwrap();
    assert!(
        reasons
            .iter()
            .any(|reason| reason.as_str().unwrap().contains(expected)),
        "{expected} is not in {reasons:?}"
    );
}
