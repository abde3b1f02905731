//! `brokers.csv`: node metrics, one row per second and node.

use std::collections::BTreeMap;

use super::cell;
use crate::broker_second::{BrokerSecond, LedPartitions, LogEnd, Usage};
use chaos_common::ids::BrokerId;

pub(super) const COLUMNS: &str = "second,node,state,cpu_percent,memory_bytes,network_rx_bytes,\
                                  network_tx_bytes,leaders,under_replicated,partitions_probed,\
                                  high_watermark_sum,log_end_offset_sum,uncommitted_sum";

#[derive(Debug, Default)]
pub(super) struct BrokerRows {
    /// Each node's last usage, with its second.
    last: BTreeMap<BrokerId, (i64, Usage)>,
}

impl BrokerRows {
    pub(super) fn row(&mut self, sample: &BrokerSecond) -> [String; 13] {
        let usage = sample.usage.unwrap_or_default();
        let before = self.last.insert(sample.node, (sample.second, usage));
        // Differences are valid only between consecutive seconds.
        let before = before
            .filter(|(second, _)| second + 1 == sample.second)
            .map(|(_, usage)| usage)
            .unwrap_or_default();
        let led = sample.led.as_ref();
        [
            sample.second.to_string(),
            sample.node.to_string(),
            cell(sample.state.as_ref()),
            cell(cpu_percent(&before, &usage)),
            cell(usage.memory_bytes),
            cell(increase(before.rx_bytes_total, usage.rx_bytes_total)),
            cell(increase(before.tx_bytes_total, usage.tx_bytes_total)),
            cell(led.map(|led| led.leaders)),
            cell(led.map(|led| led.under_replicated)),
            cell(led.map(|led| led.probed.len())),
            cell(led.and_then(|led| sum(led, |end| end.high_watermark))),
            cell(led.and_then(|led| sum(led, |end| end.log_end_offset))),
            cell(led.and_then(uncommitted)),
        ]
    }
}

/// The increase of a total. `None` if it decreased, which means that it was reset.
fn increase(before: Option<u64>, now: Option<u64>) -> Option<u64> {
    now?.checked_sub(before?)
}

/// Per cent of one core, with one decimal, over the time between the two readings.
fn cpu_percent(before: &Usage, now: &Usage) -> Option<String> {
    let (used_us, passed_us) = now.cpu_since(before)?;
    let tenths = (used_us.saturating_mul(1_000) + passed_us / 2) / passed_us;
    Some(format!("{}.{}", tenths / 10, tenths % 10))
}

/// The sum over all probed partitions. `None` if any value is unknown.
fn sum(led: &LedPartitions, field: impl Fn(&LogEnd) -> Option<i64>) -> Option<i64> {
    led.probed.iter().map(field).sum()
}

/// The number of uncommitted records in the probed partitions that have followers. `None` if any is
/// unknown, or if there are no such partitions: without followers, a lag of 0 would wrongly suggest
/// that replication keeps up.
fn uncommitted(led: &LedPartitions) -> Option<i64> {
    let mut replicated = led
        .probed
        .iter()
        .filter(|end| end.replicas != Some(1))
        .peekable();
    replicated.peek()?;
    replicated
        .map(|end| {
            end.replicas
                .and(end.log_end_offset?.checked_sub(end.high_watermark?))
        })
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    const EARLIER: Usage = Usage {
        read_at_us: 10_000_000,
        cpu_us_total: Some(4_000_000),
        memory_bytes: Some(1),
        rx_bytes_total: Some(100),
        tx_bytes_total: None,
    };

    #[test]
    fn cpu_is_a_share_of_one_core_between_two_readings() {
        let rows = [
            (4_100_000, 11_000_000, Some("10.0")),
            (6_000_000, 11_000_000, Some("200.0")),
            (4_000_000, 11_000_000, Some("0.0")),
            (4_100_500, 12_000_000, Some("5.0")),
            (4_101_000, 12_000_000, Some("5.1")),
            // The node was restarted.
            (900_000, 11_000_000, None),
            (4_100_000, 10_000_000, None),
        ];
        for (cpu_us_total, read_at_us, expected) in rows {
            let now = Usage {
                cpu_us_total: Some(cpu_us_total),
                read_at_us,
                ..EARLIER
            };
            assert_eq!(cpu_percent(&EARLIER, &now).as_deref(), expected, "{now:?}");
        }
    }

    #[test]
    fn a_lag_needs_followers() {
        // Replicas, high watermark and log end of each partition.
        type Ends<'a> = &'a [(Option<u32>, Option<i64>, i64)];
        let rows: [(Ends<'_>, Option<i64>); 7] = [
            (&[(Some(3), Some(40), 45), (Some(2), Some(7), 7)], Some(5)),
            (&[(Some(3), Some(40), 45), (Some(1), Some(7), 9)], Some(5)),
            (&[(Some(2), Some(7), 7)], Some(0)),
            (&[(Some(1), Some(7), 7)], None),
            (&[(Some(3), None, 45), (Some(2), Some(7), 7)], None),
            (&[(None, Some(7), 7)], None),
            (&[], None),
        ];
        for (ends, expected) in rows {
            let end = |(replicas, high_watermark, end): &(Option<u32>, Option<i64>, i64)| LogEnd {
                replicas: *replicas,
                ..LogEnd::sample(0, *high_watermark, Some(*end))
            };
            let led = LedPartitions {
                probed: ends.iter().map(end).collect(),
                ..LedPartitions::default()
            };
            assert_eq!(uncommitted(&led), expected, "{ends:?}");
        }
    }

    #[test]
    fn an_unknown_total_has_no_increase() {
        assert_eq!(increase(EARLIER.rx_bytes_total, Some(150)), Some(50));
        assert_eq!(increase(EARLIER.tx_bytes_total, Some(150)), None);
        assert_eq!(increase(Some(150), None), None);
    }
}
