//! Assertions on the layers between the metadata log and the partition leaders, for runs of other
//! tests.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::results::Results;

/// Leader and epoch of partitions, by topic and index.
type Leaderships = BTreeMap<(String, i64), (Option<i64>, i64)>;

/// The partition, leader and epoch in an event.
fn leadership(part: &Value) -> ((String, i64), (Option<i64>, i64)) {
    let partition = (
        part["topic"].as_str().unwrap().to_owned(),
        part["partition"].as_i64().unwrap(),
    );
    (
        partition,
        (
            part["leader"].as_i64(),
            part["leader_epoch"].as_i64().unwrap(),
        ),
    )
}

/// One of three nodes was killed and restarted. Asserts that every change is traced from the
/// metadata log to the serving leaders, and that all layers agree at the end.
pub(crate) fn assert_kill_is_traced(results: &Results, killed: i64, partitions: usize) {
    let records = results.events(&[
        "controller_image",
        "controller_record",
        "controller_committed",
        "controller_truncated",
    ]);
    assert_eq!(
        records[0]["fact"], "controller_image",
        "an image of the log comes first"
    );
    let (log, last_offset) = replayed(&records);
    assert_eq!(log.len(), partitions);
    let of_killed = records.iter().filter(|event| event["broker"] == killed);
    let changes: BTreeSet<&str> = of_killed
        .map(|event| event["change"].as_str().unwrap())
        .collect();
    assert!(
        changes.contains("broker_registered") && changes.contains("broker_changed"),
        "it came back and was unfenced: {changes:?}"
    );

    let fetched = results.events(&["node_fetched"]);
    for node in 1..=3 {
        let end = fetched
            .iter()
            .filter(|event| event["node"] == node)
            .filter_map(|event| event["log_end_offset"].as_i64())
            .max();
        assert!(
            end > Some(last_offset),
            "node {node} has fetched up to {end:?}, the last record is at {last_offset}"
        );
    }

    let shown = results.events(&["broker_shows"]);
    assert!(
        shown
            .iter()
            .any(|event| event["node"] == killed && event["shows"]["shows"] == "nothing"),
        "node {killed} was down"
    );
    for broker in 1..=3 {
        let parts = shown
            .iter()
            .filter(|event| event["node"] == broker && event["shows"]["shows"] == "partition");
        let last: Leaderships = parts.map(|event| leadership(&event["shows"])).collect();
        assert_eq!(
            last, log,
            "broker {broker} shows at last what the controller's log holds"
        );
    }

    let served = results.events(&["servable"]);
    for (partition, (leader, epoch)) in &log {
        let mut of_leader = served
            .iter()
            .filter(|event| event["node"].as_i64() == *leader && event["leader_epoch"] == *epoch);
        let last = of_leader
            .rfind(|event| event["topic"] == partition.0 && event["partition"] == partition.1);
        let last = last.unwrap_or_else(|| {
            panic!("{partition:?} is not known to be served by {leader:?} in {epoch}")
        });
        assert!(
            last["error"].is_null() && last["high_watermark"].as_i64() >= Some(0),
            "{last}"
        );
    }

    for event in records.iter().chain(&fetched).chain(&shown).chain(&served) {
        let seen = event["time_us"].as_i64();
        let not_before = event["not_before_us"].as_i64();
        assert!(
            not_before <= seen,
            "the old state was seen before the new one: {event}"
        );
    }
}

/// Each partition's leader and epoch according to the metadata log, and the offset of the last
/// reported record. Asserts that the records are in order and eventually committed.
fn replayed(records: &[Value]) -> (Leaderships, i64) {
    let mut log = Leaderships::new();
    let mut last_offset = -1;
    let mut high_watermark = 0;
    for event in records {
        let offset = event["offset"].as_i64();
        match event["fact"].as_str().unwrap() {
            "controller_image" => {
                log = event["partitions"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(leadership)
                    .collect();
                last_offset = offset.unwrap();
            }
            "controller_record" => {
                assert!(
                    offset >= Some(last_offset),
                    "out of order after {last_offset}: {event}"
                );
                last_offset = offset.unwrap();
                if matches!(
                    event["change"].as_str(),
                    Some("partition_made" | "partition_changed")
                ) {
                    log.extend([leadership(event)]);
                }
            }
            "controller_committed" => {
                high_watermark = high_watermark.max(event["high_watermark"].as_i64().unwrap());
            }
            _ => last_offset = event["end_offset"].as_i64().unwrap() - 1,
        }
    }
    assert!(
        high_watermark > last_offset,
        "committed up to {high_watermark}, reported up to {last_offset}"
    );
    (log, last_offset)
}

/// The brokers count the probes' requests as the probes do, except for at most `cut_off_max` that
/// were cut off.
pub(crate) fn assert_probes_are_counted(results: &Results, cut_off_max: u64) {
    let probes = &results.run["probes"];
    let rows = results
        .rows("requests.csv")
        .into_iter()
        .filter(|row| row["client"] == "chaos-probe");
    let mut brokers: BTreeMap<String, u64> = BTreeMap::new();
    for row in rows {
        *brokers
            .entry(row["request"].replace('_', "").to_lowercase())
            .or_default() += row["count"].parse::<u64>().unwrap();
    }
    for request in ["Metadata", "ListOffsets", "DescribeQuorum", "Fetch"] {
        let ours = probes["requests"][request].as_u64().unwrap();
        let theirs = brokers[&request.to_lowercase()];
        assert!(
            theirs <= ours && ours <= theirs + cut_off_max,
            "{request}: brokers {theirs}, ours {ours}"
        );
    }
}
