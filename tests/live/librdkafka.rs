//! The librdkafka group in the runs of `kill` and `refresh`.

use serde_json::json;

use crate::results::{Results, requests_in_logs};

const CLIENTS: u64 = 4;

/// The group's table for a plan.
pub(crate) const GROUP: &str = r#"
[[producers]]
name = "c"
engine = "librdkafka"
count = 4
topics = ["orders"]
rate = "10/s"
record = { size = "100 B", keys = 100 }
config = { acks = "all", "metadata.max.age.ms" = 3000, "max.in.flight.requests.per.connection" = 5 }
"#;

/// Asserts that the group's Metadata request count matches the brokers' logs, and that metrics the
/// client lacks are reported as unknown.
pub(crate) fn assert_counted(results: &Results, partitions: u32, kills: u64) {
    let seconds = results.rows_with("seconds.csv", "group", "c");
    for unknown in ["metadata_request_bytes", "blocked_metadata"] {
        assert!(
            seconds.iter().all(|row| row[unknown].is_empty()),
            "{unknown} is unknown, not 0"
        );
    }
    let group = results.group("c");
    let requests = &group["metadata_requests"];
    assert_eq!(group["cached_partitions"], json!([partitions, partitions]));
    assert!(
        requests["request_bytes"].is_null() && group["blocked_metadata_ms"].is_null(),
        "{group}"
    );
    assert!(
        results.run["versions"]["librdkafka"].is_string(),
        "{}",
        results.run["versions"]
    );
    let by_client = requests_in_logs(results, "c");
    assert_eq!(by_client.len() as u64, CLIENTS, "{by_client:?}");
    // Brokers log only the requests that they respond to. A client can have a refresh and a leader
    // query in flight on each connection that closes: the bootstrap connection, and the one to a
    // killed broker.
    let ours = requests["total"].as_u64().unwrap();
    let brokers = by_client.values().sum::<u64>();
    eprintln!("librdkafka: brokers {brokers}, ours {requests}");
    assert!((brokers..=brokers + CLIENTS * 2 * (1 + kills)).contains(&ours));
}

/// Without faults every request has a reason, each client refreshes every 3 s, and new partitions
/// are known before they are used.
pub(crate) fn assert_refreshes_and_growth(results: &Results) {
    let requests = &results.group("c")["metadata_requests"];
    let count = |reason: &str| requests["by_reason"][reason].as_u64().unwrap_or(0);
    assert_eq!(count("unknown"), 0, "{requests}");
    // Clients are created within the first second of the warm-up, and closed between the start of
    // the drain and the end of the run.
    let refreshes_until =
        |end_ms: f64| CLIENTS * ((end_ms - results.phase_ms("warmup")) / 3e3) as u64;
    let expected = refreshes_until(results.phase_ms("drain") - 1e3)
        ..=refreshes_until(results.run["ended_ms"].as_f64().unwrap());
    assert!(
        expected.contains(&count("age")),
        "not {expected:?}: {requests}"
    );

    let growth = results.run["growth"]
        .as_array()
        .unwrap()
        .iter()
        .find(|growth| growth["group"] == "c")
        .unwrap();
    assert_eq!(
        (&growth["producers"], &growth["never"]),
        (&CLIENTS.into(), &0.into()),
        "{growth}"
    );
    assert_eq!(
        growth["first_use_ms"]["count"], CLIENTS,
        "every producer has a first use, and it is after the count: {growth}"
    );
}
