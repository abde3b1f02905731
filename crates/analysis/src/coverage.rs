//! The time that per-second reports cover in each part of a run. Every rate divides by it.

use std::collections::BTreeMap;
use std::ops::Range;

use super::parts::RunPart;
use chaos_common::ordering::Order;

/// A part's seconds are consecutive, so one range describes them, however many groups and workers
/// report them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Coverage(BTreeMap<RunPart, Range<i64>>);

impl Coverage {
    pub(crate) fn add(&mut self, part: RunPart, during_us: Range<i64>) {
        let known = self.0.entry(part).or_insert_with(|| during_us.clone());
        *known = known.start.min(during_us.start)..known.end.max(during_us.end);
    }

    pub(crate) fn ranges_us(
        &self,
        is_in: impl Fn(RunPart) -> bool,
    ) -> impl Iterator<Item = Range<i64>> {
        self.0
            .iter()
            .filter(move |(part, _)| is_in(**part))
            .map(|(_, range)| range.clone())
    }
}

/// Joins the periods that are at most `gap_us` apart.
pub(super) fn joined(mut periods: Vec<Range<i64>>, gap_us: i64) -> Vec<Range<i64>> {
    periods.order_by_key(|period| period.start);
    periods.dedup_by(|next, period| {
        let is_near = next.start <= period.end + gap_us;
        period.end = if is_near {
            period.end.max(next.end)
        } else {
            period.end
        };
        is_near
    });
    periods
}

/// The time that lies in at least one of the ranges.
pub(crate) fn length_us(ranges_us: impl Iterator<Item = Range<i64>>) -> i64 {
    joined(ranges_us.collect(), 0)
        .iter()
        .map(|range| (range.end - range.start).max(0))
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_time_counts_once_and_a_gap_does_not_count() {
        assert_eq!(
            length_us([20..25, -5..3, 0..10, 2..4, 30..30].into_iter()),
            15 + 5
        );
    }
}
