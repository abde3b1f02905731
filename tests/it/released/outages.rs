//! The sixth release ended an outage when the application's process ended. The right values follow
//! from the plans and the output topics.

use serde_json::Value;

use super::{chaos_in, unpack};

fn judged(name: &str) -> Value {
    serde_json::from_slice(
        &chaos_in(
            unpack(&format!("c5fd12c2/{name}")).path(),
            &["report", ".", "--json"],
        )
        .stdout,
    )
    .unwrap()
}

fn app<'a>(run: &'a Value, name: &str) -> &'a Value {
    run["apps"]
        .as_array()
        .unwrap()
        .iter()
        .find(|app| app["name"] == name)
        .unwrap()
}

#[test]
fn an_outage_lasts_through_a_kill_and_a_restart() {
    // The timestamps in its output topic have a gap of 19.9 s.
    let longest_ms = app(&judged("killed-writer"), "flume-memory")["longest_outage_ms"]
        .as_i64()
        .unwrap();
    assert!((longest_ms - 19_900).abs() < 500, "{longest_ms}");
}

#[test]
fn the_outage_of_a_crashed_application_stays_open_and_belongs_to_no_later_step() {
    // The first step makes `gocdk` crash. The second pauses the broker for 3 s, and the third drops
    // acknowledgements of the other flow.
    let run = judged("crashed-early");
    let impacts = app(&run, "gocdk")["incidents"].as_array().unwrap();
    let stalled = Vec::from_iter(
        impacts
            .iter()
            .filter(|impact| impact["longest_outage_ms"].as_i64() > Some(0)),
    );
    assert!(
        stalled.len() == 1
            && stalled[0]["incident"] == 1
            && stalled[0]["never_recovered"].as_u64() > Some(0),
        "{impacts:?}"
    );
    let of_step = |action: &str| {
        run["incidents"]
            .as_array()
            .unwrap()
            .iter()
            .rfind(|incident| incident["name"].as_str().unwrap().starts_with(action))
    };
    let pause = of_step("pause").unwrap();
    let dropped = of_step("protocol streamz-batched").unwrap();
    assert!(pause["longest_outage_ms"].as_i64() < Some(6_000), "{pause}");
    let duplicates = run["flows"][1]["findings"].as_array().unwrap();
    assert!(
        !duplicates.is_empty()
            && duplicates
                .iter()
                .all(|finding| finding["incident"] == dropped["incident"]),
        "{duplicates:?}"
    );
}
