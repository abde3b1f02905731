//! The report of a recorded run of `examples/flink/plan.toml`.

use crate::groups::reported;
use crate::program::{chaos, text};

#[test]
fn a_restored_job_rewinds_to_before_its_committed_offset() {
    let (folder, run) = reported("apps/flink");
    assert_eq!([&run["apps"][0]["fetched"], &run["apps"][0]["commits"]], [4_120, 120]);
    let offsets = std::fs::read_to_string(folder.path().join("app-offsets.csv")).unwrap();
    let rows: Vec<&str> = offsets.lines().filter_map(|row| row.strip_prefix("job,orders,0,")?.split_once(',')).map(|row| row.1).collect();
    assert!(rows.windows(3).any(|rows| rows == ["778,778", "552,778", "1117,1105"]), "{offsets}");
    let summary = text(&chaos(&["report"]).arg(folder.path()).output().unwrap());
    assert!(summary.contains("job/0 resumed orders/0 at 24.3 s from offset 552, 226 before the committed offset"), "{summary}");
    assert_eq!(summary.matches("kill member job/0").count(), 1, "{summary}");
}
