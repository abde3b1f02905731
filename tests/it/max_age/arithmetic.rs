//! What `plans/max-age.toml` must give, calculated from its settings.

use serde_json::Value;

const MAX_AGES_MS: [f64; 4] = [2e3, 10e3, 60e3, 300e3];

/// A group's 20 producers start this far apart, from the start of the warm-up.
const START_SPACING_MS: f64 = 500.0;
const PRODUCERS: f64 = 20.0;

/// The warm-up and the baseline come before the partitions are added.
const ADDED_AT_MS: f64 = 22e3;
const KILL_AFTER_MS: f64 = 52e3;

/// From its refresh to its first record on a new partition. A producer sends every 200 ms, and half
/// of its keys go there. The rest allows for the start of clients and partitions.
const MARGIN_MS: f64 = 3e3;

/// When the last producer of a group refreshes, after the partitions were added.
fn last_refresh_ms(max_age_ms: f64) -> f64 {
    let wait = |producer: u32| {
        let start_ms = f64::from(producer) * START_SPACING_MS;
        (start_ms - ADDED_AT_MS).rem_euclid(max_age_ms)
    };
    (0..PRODUCERS as u32).map(wait).fold(0.0, f64::max)
}

pub(crate) fn assert_arithmetic(run: &Value) {
    let groups = run["by_setting"]["groups"].as_array().unwrap();
    assert_eq!(groups.len(), MAX_AGES_MS.len());
    for (group, max_age_ms) in groups.iter().zip(MAX_AGES_MS) {
        let used = &group["new_partitions"]["used"];
        let refresh_ms = last_refresh_ms(max_age_ms);
        assert_eq!(used["has_ended"], refresh_ms < KILL_AFTER_MS, "{group}");
        let late_ms = used["ms"].as_f64().unwrap() - refresh_ms.min(KILL_AFTER_MS);
        assert!(
            (-1e3..MARGIN_MS).contains(&late_ms),
            "{late_ms} ms late: {group}"
        );

        // The baseline of 10 s holds whole intervals only of the two shortest values.
        let requests = &group["metadata_requests"];
        assert_eq!(requests["is_calculated"], max_age_ms > 10e3, "{group}");
        let rate = requests["per_second_per_1000_clients"].as_f64().unwrap();
        let share = rate / (1e6 / max_age_ms);
        assert!((0.9..=1.1).contains(&share), "{share} of the rate: {group}");

        // The broker is fenced 9 s after its last heartbeat, which was at most 2 s before the kill.
        let stall_ms = group["stall"]["ms"].as_f64().unwrap();
        assert!((7e3..14e3).contains(&stall_ms), "{group}");
    }
}
