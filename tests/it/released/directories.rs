//! `chaos report` and `chaos compare` take the directory of every kind of result.

use super::reports::EIGHTH_RELEASE;
use super::*;

#[test]
fn a_report_of_a_suite_or_a_hunt_has_its_verdict_and_its_page() {
    for (kind, name) in [("suite", "scorecard"), ("hunt", "hunt")] {
        let folder = unpack(&format!("{EIGHTH_RELEASE}/{kind}"));
        let stored = read_json(&folder.path().join(format!("{name}.json")));
        let page = folder.path().join(format!("{name}.html"));
        let printed = text(&chaos_in(folder.path(), &["report", "."]));
        assert!(
            printed.starts_with(stored["verdict"].as_str().unwrap()),
            "{printed}"
        );
        assert!(
            fs::read_to_string(page).unwrap().contains("</html>"),
            "{kind}"
        );
    }
}

#[test]
fn two_results_of_any_kind_are_compared() {
    for kind in ["suite", "hunt", "bench"] {
        let folder = tempfile::tempdir().unwrap();
        for name in ["before", "after"] {
            let result = unpack(&format!("{EIGHTH_RELEASE}/{kind}"));
            fs::rename(result.path(), folder.path().join(name)).unwrap();
        }
        let output = chaos_in(folder.path(), &["compare", "before", "after", "--json"]);
        let comparison: Value = serde_json::from_slice(&output.stdout)
            .unwrap_or_else(|_| panic!("{kind}: {}", text(&output)));
        let variants = comparison["cells"].as_array().unwrap().iter();
        let names = Vec::from_iter(variants.map(|variant| &variant["name"]));
        assert_eq!(names, ["before", "after"], "{kind}");
    }
}
