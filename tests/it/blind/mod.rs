//! Recorded rounds of the blind test (`tests/live/full/blind`).

mod layers;
mod scenario;

use self::scenario::{Grade, grade, list, name, recorded, scenarios, suggested};

#[test]
fn the_cause_of_each_recorded_round_is_named_without_the_kind_of_its_steps() {
    for scenario in scenarios(1).iter().filter(|scenario| scenario.contains_key("answer")) {
        let (grade, found) = grade(scenario, &recorded(scenario));
        assert_eq!(grade, Grade::Right, "{}: {found:?}", name(scenario));
    }
}

#[test]
fn every_suggested_comparison_is_accepted_as_printed() {
    for scenario in scenarios(1) {
        for setting in list(&scenario, "advice") {
            let folder = tempfile::tempdir().unwrap();
            let output = suggested(&scenario, setting, folder.path(), "--dry-run").output().unwrap();
            assert!(output.status.success(), "{}, {setting}: {}", name(&scenario), String::from_utf8_lossy(&output.stderr));
        }
    }
}
