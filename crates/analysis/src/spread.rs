//! Summary statistics of a set of values.

use serde::{Deserialize, Serialize};

/// Minimum, median, p99 and maximum, in the unit of the field that holds them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spread {
    /// Number of values.
    pub count: u64,
    /// The smallest value.
    pub min: i64,
    /// For an even count, the lower middle value, so that it is always an observed value.
    pub median: i64,
    /// The 99th percentile, by nearest rank.
    pub p99: i64,
    /// The largest value.
    pub max: i64,
}

impl Spread {
    /// Summarizes `values`; `None` if there are none.
    pub(crate) fn of(values: impl IntoIterator<Item = i64>) -> Option<Self> {
        let mut sorted: Vec<i64> = values.into_iter().collect();
        sorted.sort_unstable();
        let min = *sorted.first()?;
        let max = *sorted.last()?;
        Some(Self {
            count: sorted.len() as u64,
            min,
            median: nearest_rank(&sorted, 50),
            p99: nearest_rank(&sorted, 99),
            max,
        })
    }
}

fn nearest_rank(sorted: &[i64], percent: usize) -> i64 {
    let rank = (sorted.len() * percent).div_ceil(100).max(1);
    sorted[rank - 1]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_statistic_is_an_observed_value() {
        let table: [(&[i64], [i64; 4]); 4] = [
            (&[7], [7, 7, 7, 7]),
            (&[9, -3], [-3, -3, 9, 9]),
            (&[3, 1, 2], [1, 2, 3, 3]),
            (&[0, 0, 0, 5], [0, 0, 5, 5]),
        ];
        for (values, expected) in table {
            let spread = Spread::of(values.iter().copied()).unwrap();
            assert_eq!(
                [spread.min, spread.median, spread.p99, spread.max],
                expected,
                "{values:?}"
            );
        }
        assert_eq!(Spread::of([]), None);
        assert_eq!(Spread::of(1..=1000).unwrap().p99, 990);
    }
}
