//! The Prometheus metrics of consumer groups. An unknown value has no sample.

use prometheus::proto::MetricType::{COUNTER, GAUGE};

use super::{MetricsPage, sample, seconds};
use chaos_analysis::Analysis;
use chaos_analysis::groups::model::ConsumerGroup;

/// A name after `chaos_group_`, its help and its value. Names ending in `_total` are counters, and
/// times are given in milliseconds.
type Family = (
    &'static str,
    &'static str,
    fn(&ConsumerGroup) -> Option<u64>,
);

const FAMILIES: [Family; 15] = [
    (
        "processed_total",
        "Records processed, including repeats.",
        |group| group.history.of_fetches(group.totals.processed),
    ),
    (
        "reread_total",
        "Records below an offset processed earlier.",
        |group| {
            (!group.is_app).then(|| {
                group
                    .history
                    .samples
                    .iter()
                    .map(|(_, sample)| sample.reread)
                    .sum()
            })
        },
    ),
    (
        "two_owners_total",
        "Records processed while another member owned the partition.",
        |group| group.totals.two_owners,
    ),
    ("commits_total", "Successful offset commits.", |group| {
        Some(group.totals.commits)
    }),
    ("commit_failures_total", "Failed offset commits.", |group| {
        Some(group.totals.commit_failures)
    }),
    (
        "rebalances_total",
        "New generations or group epochs.",
        |group| Some(group.totals.rebalances),
    ),
    (
        "revoked_total",
        "Partitions revoked from running members.",
        |group| Some(group.totals.revoked),
    ),
    (
        "moved_total",
        "Partitions assigned to another member.",
        |group| Some(group.totals.moved),
    ),
    ("lag", "High watermarks minus positions.", |group| {
        group.final_lag
    }),
    (
        "committed_lag",
        "High watermarks minus committed offsets.",
        |group| group.final_committed_lag,
    ),
    ("rebalance_max_seconds", "Longest rebalance.", |group| {
        group.totals.longest_rebalance_ms.try_into().ok()
    }),
    (
        "pause_max_seconds",
        "Longest completed pause of a partition.",
        |group| {
            group
                .history
                .of_fetches(group.totals.longest_pause_ms)?
                .try_into()
                .ok()
        },
    ),
    (
        "catch_up_max_seconds",
        "Longest time from a pause to baseline lag.",
        |group| group.totals.catch_up_ms?.try_into().ok(),
    ),
    (
        "new_partition_max_seconds",
        "Longest time until a new partition was consumed.",
        |group| group.totals.new_partition_ms?.try_into().ok(),
    ),
    (
        "blocked_max_seconds",
        "Longest completed wait behind an open transaction.",
        |group| {
            group
                .history
                .of_fetches(group.totals.longest_blocked_ms)?
                .try_into()
                .ok()
        },
    ),
];

/// The text is derived from the whole history. Each multiple of this number of rows adds a second
/// between updates.
const ROWS_PER_SECOND: usize = 200_000;

#[derive(Debug, Default)]
pub struct GroupPage {
    text: String,
    seconds_left: usize,
}

impl GroupPage {
    /// Called every second.
    pub fn update(&mut self, analysis: &Analysis) -> &str {
        self.seconds_left = self.seconds_left.checked_sub(1).unwrap_or_else(|| {
            self.text = text(analysis);
            // Explaining a pause costs far more than adding a sample.
            let rows = |ConsumerGroup { history, .. }: &ConsumerGroup| {
                history.samples.len() + 100 * history.pauses.len()
            };
            analysis.consumer_groups().iter().map(rows).sum::<usize>() / ROWS_PER_SECOND
        });
        &self.text
    }
}

/// Empty for a run without consumer groups.
fn text(analysis: &Analysis) -> String {
    let mut page = MetricsPage::default();
    let groups = analysis.consumer_groups();
    if groups.is_empty() {
        return page.0;
    }
    for (name, help, value) in FAMILIES {
        let divisor = if name.ends_with("_seconds") { 1e3 } else { 1.0 };
        let samples = groups.iter().filter_map(|group| {
            Some(sample(
                &[("group", &group.name)],
                value(group)? as f64 / divisor,
            ))
        });
        page.family(
            &format!("chaos_group_{name}"),
            if name.ends_with("_total") {
                COUNTER
            } else {
                GAUGE
            },
            help,
            samples,
        );
    }
    let p99 = |group: &ConsumerGroup| {
        Some(sample(
            &[("group", &group.name)],
            seconds(analysis.end_to_end_us(&group.name, 0.99)?),
        ))
    };
    let help =
        "99th percentile of the time from scheduled send to processing, over the run so far.";
    page.family(
        "chaos_group_end_to_end_p99_seconds",
        GAUGE,
        help,
        groups.iter().filter_map(p99),
    );
    page.0
}
