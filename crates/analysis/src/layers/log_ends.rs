//! Per-second samples of leaders' log end offsets, which show whether records reach a leader that
//! acknowledges nothing.

use std::collections::BTreeMap;
use std::ops::Range;

use super::index::{Index, PartitionKey, Quota};
use super::log::KEPT_MAX;
use crate::window::OPEN_SECONDS;
use chaos_common::clock::SECOND_US;
use chaos_common::ids::BrokerId;
use chaos_recording::broker_second::BrokerSecond;
use chaos_recording::event::GroupSecond;

/// A sample can reflect the state up to this long after its timestamp.
const SAMPLE_TAKES_US: i64 = 300_000;

/// Covers the time before a stall is reported as one, and the time in which its backlog clears.
const STALL_MARGIN_US: i64 = 30 * SECOND_US;

/// One sample of a leader's log.
#[derive(Clone, Copy, Debug)]
struct LogEndSample {
    time_us: i64,
    leader: BrokerId,
    high_watermark: Option<i64>,
    end: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AppendProgress {
    /// There are fewer than two samples.
    Unknown,
    Idle,
    /// Records were appended but not committed: the followers are not fetching them.
    Uncommitted,
    /// Records were committed, but more than a second after they were appended.
    Lagging,
    Committed,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct LogEnds {
    ends: BTreeMap<PartitionKey, Vec<LogEndSample>>,
    /// When clients were stalled, or may have been, in order.
    stalls: Vec<Range<i64>>,
    pub(crate) quota: Quota<KEPT_MAX>,
}

impl LogEnds {
    /// Adds one node's per-second sample.
    pub(crate) fn fold(&mut self, seen: &BrokerSecond, index: &mut Index) {
        let time_us = (seen.second + 1) * SECOND_US;
        for log in seen.led.iter().flat_map(|led| &led.probed) {
            let Some(end) = log.log_end_offset else {
                continue;
            };
            if !self.quota.take() {
                continue;
            }
            let end = LogEndSample {
                time_us,
                leader: seen.node,
                high_watermark: log.high_watermark,
                end,
            };
            self.ends
                .entry(index.partition_key(&log.topic, log.partition))
                .or_default()
                .push(end);
        }
        if seen.second % OPEN_SECONDS as i64 == 0 {
            self.evict_before(time_us - OPEN_SECONDS as i64 * SECOND_US);
        }
    }

    /// Notes the stalls that samples must be kept for.
    pub(crate) fn fold_clients(&mut self, second: &GroupSecond) {
        if second.stalled_pairs == Some(0) {
            return;
        }
        let around = second.second * SECOND_US - STALL_MARGIN_US
            ..second.second * SECOND_US + STALL_MARGIN_US;
        match self
            .stalls
            .last_mut()
            .filter(|last| last.end >= around.start)
        {
            Some(last) => last.end = last.end.max(around.end),
            None => self.stalls.push(around),
        }
    }

    /// Old samples that no outage needs are dropped, so that a quiet run of any length needs the
    /// same memory.
    fn evict_before(&mut self, before_us: i64) {
        let stalls = &self.stalls;
        let is_in_stall = |time_us| {
            stalls
                .get(stalls.partition_point(|stall| stall.end <= time_us))
                .is_some_and(|stall| stall.start <= time_us)
        };
        for ends in self.ends.values_mut() {
            let count = ends.len();
            ends.retain(|end| end.time_us >= before_us || is_in_stall(end.time_us));
            self.quota.release(count - ends.len());
        }
    }

    pub(crate) fn flow(
        &self,
        partition: PartitionKey,
        leader: BrokerId,
        from_us: i64,
        until_us: i64,
    ) -> AppendProgress {
        let ends = self.ends.get(&partition).map_or(&[][..], Vec::as_slice);
        let later = ends[ends.partition_point(|end| end.time_us < from_us)..].iter();
        let samples: Vec<&LogEndSample> = later
            .take_while(|end| end.time_us <= until_us - SAMPLE_TAKES_US)
            .filter(|end| end.leader == leader)
            .collect();
        let [first, .., last] = samples[..] else {
            return AppendProgress::Unknown;
        };
        if last
            .high_watermark
            .zip(first.high_watermark)
            .is_some_and(|(last, first)| last > first)
        {
            let late = samples
                .windows(2)
                .filter(|pair| pair[1].high_watermark < Some(pair[0].end))
                .count();
            if 2 * late >= samples.len() - 1 {
                AppendProgress::Lagging
            } else {
                AppendProgress::Committed
            }
        } else if last.end > last.high_watermark.unwrap_or(first.end) {
            AppendProgress::Uncommitted
        } else {
            AppendProgress::Idle
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_recording::broker_second::{LedPartitions, LogEnd};

    /// The second, log end offset and high watermark.
    type Row = (i64, i64, Option<i64>);

    fn ends(rows: &[Row]) -> LogEnds {
        continued(LogEnds::default(), rows)
    }

    fn continued(mut ends: LogEnds, rows: &[Row]) -> LogEnds {
        let mut index = Index::default();
        for (second, end, high_watermark) in rows {
            let probed = vec![LogEnd::sample(0, *high_watermark, Some(*end))];
            let led = Some(LedPartitions {
                leaders: 1,
                under_replicated: 0,
                probed,
            });
            let seen = BrokerSecond {
                second: *second,
                node: BrokerId(3),
                state: None,
                usage: None,
                led,
            };
            ends.fold(&seen, &mut index);
        }
        ends
    }

    #[test]
    fn a_long_run_keeps_only_recent_samples_and_those_around_stalls() {
        let mut stalled = LogEnds::default();
        stalled.fold_clients(&GroupSecond {
            second: 1_000,
            stalled_pairs: Some(1),
            ..GroupSecond::default()
        });
        let ends = continued(
            stalled,
            &Vec::from_iter((0..=86_400).map(|second| (second, 50, Some(40)))),
        );
        assert_eq!(ends.ends[&0].len(), 60 + 601);
        assert_eq!(
            ends.flow(0, BrokerId(3), 998 * SECOND_US, 1_003 * SECOND_US),
            AppendProgress::Uncommitted
        );
    }

    #[test]
    fn samples_show_whether_records_were_appended_and_committed() {
        let table: [(&[Row], AppendProgress); 9] = [
            (
                &[(3, 50, Some(40)), (5, 50, Some(40))],
                AppendProgress::Uncommitted,
            ),
            (
                &[(3, 50, Some(40)), (5, 60, Some(45))],
                AppendProgress::Lagging,
            ),
            (
                &[(1, 40, Some(40)), (3, 50, Some(40)), (5, 60, Some(40))],
                AppendProgress::Uncommitted,
            ),
            (&[(3, 50, None), (5, 60, None)], AppendProgress::Uncommitted),
            (
                &[(1, 40, Some(40)), (3, 50, Some(50)), (5, 50, Some(50))],
                AppendProgress::Idle,
            ),
            (
                &[(3, 50, Some(45)), (5, 60, Some(55))],
                AppendProgress::Committed,
            ),
            (
                &[(3, 50, Some(40)), (5, 60, Some(40)), (9, 70, Some(70))],
                AppendProgress::Uncommitted,
            ),
            (
                &[(0, 50, Some(40)), (1, 60, Some(40))],
                AppendProgress::Unknown,
            ),
            (&[(3, 50, Some(50))], AppendProgress::Unknown),
        ];
        for (rows, flow) in table {
            assert_eq!(
                ends(rows).flow(0, BrokerId(3), 3 * SECOND_US, 8 * SECOND_US),
                flow,
                "{rows:?}"
            );
        }
        assert_eq!(
            ends(&[(3, 50, None), (5, 60, None)]).flow(0, BrokerId(2), 0, i64::MAX),
            AppendProgress::Unknown,
            "another leads"
        );
    }
}
