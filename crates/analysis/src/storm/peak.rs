//! Tracks the peak of a per-second count.

/// The highest total of any second. A second may be added in several calls, but they must be
/// consecutive.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Peak {
    second: i64,
    in_second: u64,
    max: u64,
}

impl Peak {
    pub(super) fn add(&mut self, second: i64, more: u64) {
        if second != self.second {
            self.second = second;
            self.in_second = 0;
        }
        self.in_second += more;
        self.max = self.max.max(self.in_second);
    }

    /// The higher of two peaks, which must cover different seconds.
    pub(super) fn greater(self, other: Self) -> Self {
        if other.max > self.max { other } else { self }
    }

    pub(super) fn max(self) -> u64 {
        self.max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_that_comes_in_parts_counts_as_one() {
        let mut peak = Peak::default();
        assert_eq!(peak.max(), 0);
        for (second, more) in [(0, 3), (0, 4), (1, 6), (2, 1), (2, 1)] {
            peak.add(second, more);
        }
        assert_eq!(peak.max(), 7);
    }
}
