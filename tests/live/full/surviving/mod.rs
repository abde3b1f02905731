//! What happens around the tool must not make it lie, hang or leave anything behind: a full disk, a
//! container that somebody removes, too few open files, a clock that is set, brokers that talk nonsense.
//!
//! What becomes of a run when `chaos` itself is killed, frozen or starved is in `tools/torture`.

mod clock;
mod nonsense;
mod resources;

use std::path::Path;

use crate::results::{Results, run_json};

/// The id of a run that goes on.
fn run_id_in(out: &Path) -> String {
    run_json(out)["run_id"].as_str().unwrap().to_owned()
}

/// Fails unless the verdict is UNKNOWN, for a reason with these words.
pub(crate) fn assert_unknown(results: &Results, words: &str) {
    assert_eq!((results.code, results.run["verdict"].as_str()), (Some(4), Some("UNKNOWN")), "{}", results.stdout);
    let reasons = results.run["reasons"].as_array().unwrap();
    assert!(reasons.iter().any(|reason| reason.as_str().unwrap().contains(words)), "{words} is not in {reasons:?}");
}
