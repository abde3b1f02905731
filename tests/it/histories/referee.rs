//! Compares the reported outages with the gaps between an application's outputs.
//!
//! `outputs.json` has the timestamp of each output in milliseconds of the run, as kcat read it back
//! from the topic or as the program logged it.

use std::collections::BTreeMap;

use super::*;

/// A history, its applications, and their commit interval in milliseconds. It is 1 s for those that
/// never commit, or never pause.
const CASES: &[(&str, &[&str], i64)] = &[
    ("arroyo", &["arroyo"], 5_000),
    ("bytewax", &["bytewax"], 1_000),
    // Its outputs are those of orders/0, which waited longest for the paused broker.
    ("rsyslog", &["rsyslog"], 5_000),
    ("pekko-commit-timer", &["pekko"], 1_000),
    ("assignor-mismatch", &["billing", "shipping"], 1_000),
    ("database-lock", &["archive", "warehouse"], 1_000),
    ("fetch-quota", &["billing", "indexer"], 1_000),
    ("narrow-link", &["cache", "mirror"], 1_000),
    ("dns-java-first-ip", &["bad", "fixed"], 1_000),
    ("auth-spring-outage", &["bad", "fixed"], 1_000),
    ("password-rotation", &["reads-once", "reloads"], 1_000),
    ("slow-follower", &["all", "one"], 1_000),
    ("read-acl", &["receipts", "shipping"], 1_000),
    ("timestamp-limit", &["backfill", "live"], 1_000),
    ("transactions-min-isr", &["plain", "transactional"], 1_000),
    ("coordinator-search", &["first", "second"], 1_000),
    ("coordinator-failover", &["member"], 1_000),
    (
        "broken-routing",
        &[
            "brief-delay",
            "healthy",
            "late-refresh",
            "no-refresh",
            "wrong-leader",
        ],
        1_000,
    ),
    (
        "broken-reconnects",
        &["backoff", "eager", "no-backoff", "rebootstraps"],
        1_000,
    ),
    (
        "broken-processes",
        &[
            "computes",
            "crashes-twice",
            "evicted",
            "spins",
            "timer-dies",
        ],
        1_000,
    ),
    (
        "close-to-limits",
        &[
            "catch-up",
            "commits-fail",
            "crashes-thrice",
            "per-partition",
            "relay",
        ],
        1_000,
    ),
    ("catch-up-counted-as-stall", &["billing"], 5_000),
    ("loss-at-final-stop", &["app"], 5_000),
    ("parallel-false-hang", &["billing"], 5_000),
    ("share-false-loss", &["billing"], 1_000),
    ("slow-replay", &["slow"], 12_000),
    ("stale-coordinator-no-reason", &["app"], 5_000),
    // `partial` has no gap, because its other partitions have outputs.
    ("restart-hides-stall", &["healthy", "spin", "stuck"], 1_000),
];

#[test]
fn each_outage_is_within_one_commit_interval_of_the_gap_in_the_outputs() {
    let mut claims = 0;
    let mut misses = Vec::new();
    for &(case, names, interval_ms) in CASES {
        let folder = unpack(case);
        let outputs: BTreeMap<String, Vec<i64>> =
            serde_json::from_slice(&fs::read(folder.path().join("outputs.json")).unwrap()).unwrap();
        let run = report(folder.path());
        let incidents = run["incidents"].as_array().unwrap();
        let start_ms = |at: usize| {
            incidents
                .get(at)
                .map_or(i64::MAX, |incident| incident["start_ms"].as_i64().unwrap())
        };
        for name in names {
            let app = app(&run, name);
            let times = &outputs[*name];
            let gap_ms = |from: i64, until: i64| {
                times
                    .windows(2)
                    .map(|pair| pair[1].min(until) - pair[0].max(from))
                    .fold(0, i64::max)
            };
            let mut compare = |outage: &Value, gap_ms: i64| {
                let outage_ms = outage["longest_outage_ms"].as_i64().unwrap();
                if (outage_ms - gap_ms).abs() > interval_ms {
                    misses.push(format!(
                        "{case}, {name}: an outage of {outage_ms} ms, and a gap of {gap_ms} ms"
                    ));
                }
            };
            // The outputs do not show how long commits have stalled.
            if app["verdict"] != "HANG" {
                compare(app, gap_ms(0, i64::MAX));
            }
            let impacts = app["incidents"].as_array().unwrap();
            for (at, impact) in impacts.iter().enumerate() {
                if impact["never_recovered"] == 0
                    && impact["stalled_pairs"] != 0
                    && incidents[at]["overlap"].is_null()
                {
                    // Its outage can outlast the start of an incident that hits only others.
                    let next = (at + 1..impacts.len())
                        .find(|next| impacts[*next]["stalled_pairs"] != 0)
                        .unwrap_or(impacts.len());
                    compare(impact, gap_ms(start_ms(at), start_ms(next)));
                }
                let app_clients = incidents[at]["clients"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .filter(|client| client["name"] == *name);
                for change in app_clients.flat_map(|client| client["changes"].as_array().unwrap()) {
                    let is_everywhere = change["nodes"].as_array().unwrap().is_empty();
                    if change["kind"] == "stopped"
                        && is_everywhere
                        && change["description"].as_str().unwrap().contains("Produce")
                    {
                        // An output can become visible a moment after its response, or be written
                        // without one.
                        let silence = change["start_ms"].as_i64().unwrap() + 1_000
                            ..change["end_ms"].as_i64().unwrap() - 1_000;
                        assert!(
                            !times.iter().any(|ms| silence.contains(ms)),
                            "{case}: {change}"
                        );
                        claims += 1;
                    }
                }
            }
        }
    }
    assert!(misses.is_empty(), "{misses:#?}");
    assert!(
        claims > 0,
        "no change says that an application stopped writing"
    );
}
