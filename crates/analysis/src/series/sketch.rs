//! Quantiles of a bucket. A full histogram for each of hundreds of buckets would use too much
//! memory, so only the observed values are stored, to within 1%. The maximum is exact, as are all
//! quantiles of a one-second bucket.

use super::scale::Merge;
use chaos_common::ordering::Order;
use chaos_recording::histogram::LatencyHistogram;

/// Bits of a value that are kept: 128 steps in each power of two.
const KEPT_BITS: u32 = 8;

/// Median, p99 and maximum, in microseconds.
pub(super) type Quantiles = [u64; 3];

/// The latencies of one bucket.
#[derive(Clone, Debug, Default)]
pub(super) struct Sketch {
    values: Counts,
    max_us: u64,
    /// Median and p99 of a single histogram.
    exact: Option<[u64; 2]>,
}

impl Sketch {
    /// `None` gives an empty sketch.
    pub(super) fn of(histogram: Option<&LatencyHistogram>) -> Self {
        let Some(histogram) = histogram else {
            return Self::default();
        };
        let values = Counts::of(
            histogram
                .values()
                .map(|(value_us, count)| (rounded(value_us), count))
                .collect(),
        );
        let exact = histogram
            .quantile_us(0.5)
            .zip(histogram.quantile_us(0.99))
            .map(|(p50, p99)| [p50, p99]);
        Self {
            values,
            max_us: histogram.max_us(),
            exact,
        }
    }

    /// `None` if the sketch is empty.
    pub(super) fn quantiles(&self) -> Option<Quantiles> {
        let [p50, p99] = match self.exact {
            Some(exact) => exact,
            None => [self.nearest_rank(50)?, self.nearest_rank(99)?],
        };
        Some([p50, p99, self.max_us])
    }

    fn nearest_rank(&self, percent: u64) -> Option<u64> {
        let count: u64 = self.values.iter().map(|(_, count)| count).sum();
        let rank = (count * percent).div_ceil(100).max(1);
        let mut seen = 0;
        let at = self.values.iter().find(|(_, count)| {
            seen += count;
            seen >= rank
        });
        at.map(|(value_us, _)| value_us.min(self.max_us))
    }
}

impl Merge for Sketch {
    fn merge(&mut self, later: Self) {
        if later.values.0.is_empty() {
            return;
        }
        if self.values.0.is_empty() {
            *self = later;
            return;
        }
        let values = Counts::of(self.values.iter().chain(later.values.iter()).collect());
        *self = Self {
            values,
            max_us: self.max_us.max(later.max_us),
            exact: None,
        };
    }
}

/// Values in ascending order with their counts, as pairs of varints: the distance from the previous
/// value, and the count. That takes two or three bytes per value, and a run keeps hundreds of
/// values for each of thousands of sketches.
#[derive(Clone, Debug, Default)]
struct Counts(Box<[u8]>);

impl Counts {
    fn of(mut values: Vec<(u64, u64)>) -> Self {
        values.order_by_key(|(value, _)| *value);
        let mut bytes = Vec::new();
        let mut previous = 0;
        for equal in values.chunk_by(|previous, next| previous.0 == next.0) {
            let (value, _) = equal[0];
            for number in [value - previous, equal.iter().map(|(_, count)| count).sum()] {
                chaos_common::varint::encode(number, |byte| bytes.push(byte));
            }
            previous = value;
        }
        Self(bytes.as_slice().into())
    }

    fn iter(&self) -> impl Iterator<Item = (u64, u64)> {
        let decode = |varint: &[u8]| {
            varint
                .iter()
                .rfold(0, |number, byte| number << 7 | u64::from(byte & 0x7f))
        };
        let mut numbers = self.0.split_inclusive(|byte| *byte < 0x80).map(decode);
        let mut value = 0;
        std::iter::from_fn(move || {
            value += numbers.next()?;
            Some((value, numbers.next()?))
        })
    }
}

/// The largest value with the same leading bits.
fn rounded(value_us: u64) -> u64 {
    let dropped = (u64::BITS - value_us.leading_zeros()).saturating_sub(KEPT_BITS);
    value_us | ((1 << dropped) - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_sorted_summed_and_read_back() {
        let counts = Counts::of(vec![
            (u64::MAX, 1),
            (128, 127),
            (0, 1 << 40),
            (128, 1),
            (127, 3),
        ]);
        assert!(
            counts
                .iter()
                .eq([(0, 1 << 40), (127, 3), (128, 128), (u64::MAX, 1)])
        );
    }

    fn sketch(values: &[(u64, u32)]) -> Sketch {
        let mut histogram = LatencyHistogram::new();
        for (value_us, times) in values {
            histogram.record_n(*value_us, *times);
        }
        Sketch::of(Some(&histogram))
    }

    #[test]
    fn one_histogram_keeps_exact_quantiles_and_an_empty_sketch_has_none() {
        assert_eq!(
            sketch(&[(2_001, 99), (70_003, 1)]).quantiles(),
            Some([2_001, 2_001, 70_003])
        );
        assert_eq!(Sketch::of(None).quantiles(), None);
    }

    #[test]
    fn merged_sketches_are_accurate_to_one_percent_and_keep_the_maximum() {
        let mut merged = sketch(&[(1_000, 60)]);
        merged.merge(sketch(&[]));
        merged.merge(sketch(&[(1_000, 10), (50_000, 29), (9_000_017, 1)]));
        let [p50, p99, max] = merged.quantiles().unwrap();
        assert!(
            (1_000..=1_010).contains(&p50) && (50_000..=50_500).contains(&p99),
            "{p50} {p99}"
        );
        assert_eq!(max, 9_000_017);
        let mut empty = sketch(&[]);
        empty.merge(sketch(&[(7, 1)]));
        assert_eq!(empty.quantiles(), Some([7, 7, 7]));
    }
}
