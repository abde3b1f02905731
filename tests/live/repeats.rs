//! Repeats runs whose only problem is a late load generator, and counts the repeats of the whole
//! test process.

#[path = "../support/lateness.rs"]
mod lateness;

use std::sync::atomic::{AtomicU32, Ordering};

use serde_json::Value;

pub(crate) use self::lateness::is_lateness;
use self::lateness::{Lateness, judge};
use crate::results::Results;
use crate::support::progress;

/// Maximum attempts per run. After the last one, the test sees the UNKNOWN verdict.
const ATTEMPTS: u32 = 3;

/// The process may repeat this many runs, and one more for every [`RUNS_PER_REPEAT`]. More means
/// that the generator has become slow, or that the machine is too busy for these tests.
const REPEATS_MAX: u32 = 5;
const RUNS_PER_REPEAT: u32 = 10;

static RUNS: AtomicU32 = AtomicU32::new(0);
static REPEATS: AtomicU32 = AtomicU32::new(0);

/// The count so far, for the progress output.
pub(crate) fn count() -> String {
    format!(
        "{} of {} runs repeated",
        REPEATS.load(Ordering::Relaxed),
        RUNS.load(Ordering::Relaxed)
    )
}

/// Whether to repeat the run with this `run.json` after this attempt, counted from 1. Fails the
/// test if there are too many repeats.
pub(crate) fn must_repeat(run: &Value, provoked: &[&str], attempt: u32) -> bool {
    RUNS.fetch_add(1, Ordering::Relaxed);
    match judge(run, provoked) {
        Lateness::OnTime => false,
        Lateness::AlongWith(problems) => {
            progress(&format!(
                "not repeating the late run of {}: it also has {problems:?}",
                run["plan"]
            ));
            false
        }
        Lateness::OnlyProblem if attempt >= ATTEMPTS => false,
        Lateness::OnlyProblem => {
            let repeats = REPEATS.fetch_add(1, Ordering::Relaxed) + 1;
            let limit = REPEATS_MAX + RUNS.load(Ordering::Relaxed) / RUNS_PER_REPEAT;
            progress(&format!(
                "repeating the run of {} ({}, limit {limit}): {}",
                run["plan"],
                count(),
                run["reasons"]
            ));
            assert!(
                repeats <= limit,
                "the load generator was late too often: {}, the limit is {limit}",
                count()
            );
            true
        }
    }
}

/// Calls `run` with the number of the attempt until its results must be kept.
///
/// `provoked` names the reason codes and counts (see [`lateness`]) that the plan causes on purpose.
/// `run` or the plan's expectations must check them, so that a discarded attempt has passed the
/// same checks as the last one.
pub(crate) fn until_on_time(provoked: &[&str], mut run: impl FnMut(u32) -> Results) -> Results {
    (1..)
        .find_map(|attempt| {
            Some(run(attempt)).filter(|results| !must_repeat(&results.run, provoked, attempt))
        })
        .unwrap()
}
