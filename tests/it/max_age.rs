//! A recorded run of `plans/max-age.toml`. `tests/live` checks new ones in the same way.

mod arithmetic;

use crate::groups::replayed;
use crate::program::{chaos, text};

#[test]
fn one_run_gives_each_values_delay_stall_and_request_rate() {
    let (folder, run) = replayed("compare/max-age");
    arithmetic::assert_arithmetic(&run);
    let page = std::fs::read_to_string(folder.path().join("report.html")).unwrap();
    let [summary, markdown] = ["--no-html", "--markdown"].map(|flag| {
        text(
            &chaos(&["report", flag])
                .arg(folder.path())
                .output()
                .unwrap(),
        )
    });
    for view in [summary, markdown, page] {
        let view = Vec::from_iter(view.split_whitespace()).join(" ");
        let parts = [
            "new partitions wait for a refresh",
            "the value did not change the stall after the kill",
            "300 s (default)",
            "not within 51 s",
            "3.33 (calculated)",
            "stalled for up to",
        ];
        let positions =
            parts.map(|part| view.find(part).unwrap_or_else(|| panic!("{part}: {view}")));
        assert!(positions.is_sorted(), "{positions:?}: {view}");
    }
}

/// Two groups differ in `enable.idempotence`, and only one of them duplicates records.
#[test]
fn groups_that_differ_in_any_one_setting_get_the_table() {
    let (_, run) = replayed("damage/duplicates");
    let found = &run["by_setting"];
    assert_eq!(found["setting"], "enable.idempotence");
    for row in found["groups"].as_array().unwrap() {
        let groups = run["audit"]["groups"].as_array().unwrap();
        let audited = groups
            .iter()
            .find(|group| group["name"] == row["group"])
            .unwrap();
        assert_eq!(row["duplicated"]["at_least"], audited["duplicated"]);
    }
}
