//! Partition growth as observed in producers' caches.

use super::*;
use chaos_recording::sample::{Pair, Sample};

/// Requested at 10.0 s, acknowledged at 10.1 s, observed at 10.2 s.
fn grown(target: &str) -> Sample {
    Sample::new(&[("fast", 3), ("slow", 2)])
        .counted(Pair("fast", 0, 0), (0, 3), "start", 2, -1_900)
        .counted(Pair("fast", 1, 0), (0, 3), "start", 2, -1_900)
        .counted(Pair("slow", 0, 0), (0, 3), "start", 2, -1_900)
        .counted(Pair("slow", 1, 0), (0, 3), "start", 2, -1_900)
        .step(1, "add-partitions", target, 10_000)
        .counted(Pair("fast", 0, 0), (3, 6), "age", 2, 10_150)
        .counted(Pair("fast", 1, 0), (3, 6), "age", 2, 14_200)
        .first_used(Pair("fast", 0, 2), 10_500)
        .first_used(Pair("fast", 0, 4), 10_900)
        .first_used(Pair("fast", 1, 5), 14_300)
        // Created after the step, so its cache starts with the new count.
        .counted(Pair("fast", 2, 0), (0, 6), "start", 2, 11_000)
        .counted(Pair("slow", 1, 0), (3, 6), "disconnect", 2, 12_200)
}

fn findings(stream: &Sample) -> Vec<GrowthFinding> {
    let mut growth = Growth::default();
    let steps = stream.replay(|event, steps| growth.fold(event, steps));
    growth.findings(&steps, &["fast".to_owned(), "slow".to_owned()])
}

#[test]
fn each_group_has_its_own_discovery_time_and_reason() {
    for target in ["orders 3 -> 6", "orders (to 6)"] {
        let findings = findings(&grown(target));
        let fast = &findings[0];
        let slow = &findings[1];
        assert_eq!(
            (fast.from, fast.to, fast.producers, fast.never),
            (Some(3), 6, 2, 0),
            "{target}"
        );
        let cached = fast.cached_ms.unwrap();
        assert_eq!(
            (cached.min, cached.max),
            (0, 4_000),
            "the first cache knew before the step was observed"
        );
        assert_eq!(fast.by_reason, BTreeMap::from([("age".to_owned(), 2)]));
        let first_use = fast.first_use_ms.unwrap();
        assert_eq!(
            (first_use.min, first_use.max),
            (105, 755),
            "partition 2 is not a new one"
        );
        assert_eq!(non_periodic(fast), 0);
        assert_eq!((slow.producers, slow.never), (2, 1));
        assert_eq!(
            (non_periodic(slow), &slow.by_reason),
            (1, &BTreeMap::from([("disconnect".to_owned(), 1)]))
        );
    }
}

#[test]
fn another_topic_or_action_is_not_growth() {
    assert_eq!(findings(&grown("payments 3 -> 6")), []);
    assert_eq!(findings(&grown("orders")), []);
    assert_eq!(findings(&Sample::new(&[]).step(1, "kill", "1", 10_000)), []);
}
