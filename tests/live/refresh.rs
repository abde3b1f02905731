//! `metadata.max.age.ms` without faults: refreshes, the brokers' count of them, and when new
//! partitions are discovered.

use serde_json::Value;

use crate::program::run_text;
use crate::results::{Results, number, requests_in_logs, time_ms};
use crate::{audit, layers, librdkafka, support};

const PLAN: &str = r#"
name = "refresh"

[cluster]
nodes = 1

[[topic]]
name = "orders"
partitions = 3
replication = 1

[[producers]]
name = "quick"
count = 3
topics = ["orders"]
rate = "20/s"
record = { keys = 1000 }
config = { "metadata.max.age.ms" = 2000 }

[[producers]]
name = "slow"
count = 3
topics = ["orders"]
rate = "20/s"
record = { keys = 1000 }
config = { "metadata.max.age.ms" = 600000 }

[phases]
warmup = "2s"
steady = "3s"
recovery = "8s"

[[step]]
at = "0s"
add-partitions = { topic = "orders", to = 6 }
"#;

#[tokio::test]
async fn refreshes_follow_max_age_and_growth_is_seen_at_the_next_one() {
    let _turn = support::turn(1).await;
    let results = run_text(&[PLAN, librdkafka::GROUP].concat(), &["--request-log"]);
    results.assert_passed();
    audit::assert_nothing_lost(&results);
    for group in ["quick", "slow", "c"] {
        results.assert_all_acknowledged(group);
    }
    assert_refreshes(&results, 2e3);
    assert_growth(&results);
    librdkafka::assert_counted(&results, 6, 0);
    librdkafka::assert_refreshes_and_growth(&results);
}

/// The events of one kind from one producer.
fn producer_events(results: &Results, kind: &str, group: &str, producer: u32) -> Vec<Value> {
    results
        .events(&[kind])
        .into_iter()
        .filter(|event| event["group"] == group && event["producer"] == producer)
        .collect()
}

/// When a Metadata request was sent. Its event carries the time of the response.
fn sent_ms(request: &Value) -> f64 {
    time_ms(request) - request["round_trip_us"].as_f64().unwrap() / 1e3
}

/// The producers of `quick` refresh once per `max_age_ms`, those of `slow` never, and the brokers
/// count exactly the same requests.
pub(crate) fn assert_refreshes(results: &Results, max_age_ms: f64) {
    for group in ["quick", "slow"] {
        let counted = requests_in_logs(results, group);
        assert_eq!(
            results.group(group)["metadata_requests"]["total"],
            counted.values().sum::<u64>(),
            "{group}"
        );
        for producer in 0..3 {
            let requests = producer_events(results, "metadata_request", group, producer);
            assert_eq!(
                requests.len() as u64,
                counted[&format!("{group}-{producer}")],
                "{requests:?}"
            );
            assert_eq!(requests[0]["reason"], "start");
            if group == "slow" {
                assert_eq!(requests.len(), 1, "{requests:?}");
                continue;
            }
            // In a passing run, the generator never pauses for a second.
            let expired = max_age_ms - 1.0..max_age_ms + 1e3;
            for pair in requests
                .windows(2)
                .filter(|pair| pair[1]["outcome"] != "unanswered")
            {
                // A refresh can reveal a new partition before its leader is ready. The rejected
                // batch then causes another request.
                if pair[1]["reason"] == "produce_error" {
                    let errors = producer_events(results, "batch_error", group, producer);
                    let is_cause = |error: &Value| {
                        error["partition"].as_u64() >= Some(3)
                            && time_ms(error) <= time_ms(&pair[1])
                    };
                    assert!(errors.iter().any(is_cause), "{pair:?}");
                    continue;
                }
                assert!(
                    pair[1]["reason"] == "age"
                        && expired.contains(&(sent_ms(&pair[1]) - time_ms(&pair[0]))),
                    "{pair:?}"
                );
            }
            assert!(
                results.phase_ms("drain") - time_ms(requests.last().unwrap()) < expired.end,
                "refreshes stopped: {requests:?}"
            );
        }
    }
    // Only requests in flight at the end of the run are cut off: one per node, and a long poll.
    layers::assert_probes_are_counted(results, 5);
}

/// `quick` sees 6 partitions by its first refresh after the brokers have them; `slow` still sees 3.
pub(crate) fn assert_growth(results: &Results) {
    let step = results.step("add-partitions");
    for producer in 0..3 {
        let grown = |group| {
            producer_events(results, "partition_count", group, producer)
                .into_iter()
                .find(|event| event["to"] == 6)
        };
        let requests = producer_events(results, "metadata_request", "quick", producer);
        let next = requests
            .iter()
            .find(|request| sent_ms(request) > number(&step, "observed_ms"))
            .unwrap();
        let seen = grown("quick").unwrap();
        assert!(
            (number(&step, "requested_ms")..=time_ms(next)).contains(&time_ms(&seen)),
            "{seen} after {next}"
        );
        assert_eq!((&seen["reason"], grown("slow")), (&"age".into(), None));
    }
    let used = |group| {
        results
            .rows_with("seconds.csv", "group", group)
            .iter()
            .filter_map(|row| row["partitions_used_max"].parse().ok())
            .max()
    };
    assert_eq!((used("quick"), used("slow")), (Some(6), Some(3)));
}
