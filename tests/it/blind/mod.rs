//! Recorded rounds of the blind test (`tests/live/full/blind`).

mod layers;
mod scenario;

use flate2::read::GzDecoder;
use serde_json::Value;

use self::scenario::{Grade, analysed, grade, list, name, recorded, scenarios, suggested};

#[test]
fn the_cause_of_each_recorded_round_is_named_without_the_kind_of_its_steps() {
    for scenario in scenarios(1)
        .iter()
        .filter(|scenario| scenario.contains_key("answer"))
    {
        let (grade, found) = grade(scenario, &recorded(scenario));
        assert_eq!(grade, Grade::Right, "{}: {found:?}", name(scenario));
    }
}

#[test]
fn every_suggested_comparison_is_accepted_as_printed() {
    for scenario in scenarios(1) {
        for setting in list(&scenario, "advice") {
            let folder = tempfile::tempdir().unwrap();
            let output = suggested(&scenario, setting, folder.path(), 1, "--dry-run")
                .output()
                .unwrap();
            assert!(
                output.status.success(),
                "{}, {setting}: {}",
                name(&scenario),
                String::from_utf8_lossy(&output.stderr)
            );
        }
    }
}

/// A run of `max-age-pause` with an age of 60 s. Producer 5 of each group refreshed 22 s after the
/// leader froze. The plain one resumed then, while the idempotent one waited for its request
/// timeout, as it does with any age.
#[test]
fn a_lower_metadata_age_is_advised_only_if_the_refresh_ended_the_wait() {
    let events = std::io::read_to_string(GzDecoder::new(
        &include_bytes!("../../data/blind/refresh-during-freeze.jsonl.gz")[..],
    ))
    .unwrap();
    for (group, setting) in [
        ("plain", "metadata.max.age.ms"),
        ("idempotent", "request.timeout.ms"),
    ] {
        let is_kept = |line: &&str| {
            let event: Value = serde_json::from_str(line).unwrap();
            event["fact"] != "gap" || (event["group"] == group && event["producer"] == 5)
        };
        let run = analysed(
            &events
                .split_inclusive('\n')
                .filter(is_kept)
                .collect::<String>(),
        );
        assert_eq!(
            run["incidents"][0]["cause"], "stale_client_metadata",
            "{group}"
        );
        assert_eq!(
            run["incidents"][0]["advice"][0]["setting"], setting,
            "{group}"
        );
    }
}
