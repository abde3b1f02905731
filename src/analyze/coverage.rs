//! The time that per-second reports cover in each part of a run. Every rate divides by it.

use std::collections::BTreeMap;
use std::ops::Range;

use super::parts::RunPart;
use crate::ordering::Order;

/// A part's seconds are consecutive, so one range describes them, however many groups and workers report them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Coverage(BTreeMap<RunPart, Range<i64>>);

impl Coverage {
    pub(crate) fn add(&mut self, part: RunPart, during_us: Range<i64>) {
        let known = self.0.entry(part).or_insert_with(|| during_us.clone());
        *known = known.start.min(during_us.start)..known.end.max(during_us.end);
    }

    pub(crate) fn ranges_us(&self, is_in: impl Fn(RunPart) -> bool) -> impl Iterator<Item = Range<i64>> {
        self.0.iter().filter(move |(part, _)| is_in(**part)).map(|(_, range)| range.clone())
    }
}

/// The time that lies in at least one of the ranges.
pub(crate) fn length_us(ranges_us: impl Iterator<Item = Range<i64>>) -> i64 {
    let mut ranges_us = Vec::from_iter(ranges_us);
    ranges_us.order_by_key(|range| range.start);
    let (mut sum_us, mut counted_until_us) = (0, i64::MIN);
    for Range { start, end } in ranges_us {
        sum_us += (end - start.max(counted_until_us)).max(0);
        counted_until_us = counted_until_us.max(end);
    }
    sum_us
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_time_counts_once_and_a_gap_does_not_count() {
        assert_eq!(length_us([20..25, -5..3, 0..10, 2..4, 30..30].into_iter()), 15 + 5);
    }
}
