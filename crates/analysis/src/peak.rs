//! The highest per-second total, where groups and workers report their shares of a second in any
//! order.

use std::collections::BTreeMap;

use super::window::OPEN_SECONDS;

#[derive(Clone, Debug, Default)]
pub(crate) struct PeakSecond {
    open: BTreeMap<i64, u64>,
    max: Option<u64>,
}

impl PeakSecond {
    pub(crate) fn add(&mut self, second: i64, more: u64) {
        let sum = self.open.entry(second).or_default();
        *sum += more;
        self.max = self.max.max(Some(*sum));
        if self.open.len() > OPEN_SECONDS {
            self.open.pop_first();
        }
    }

    /// `None` before the first second.
    pub(crate) fn get(&self) -> Option<u64> {
        self.max
    }

    pub(crate) fn max(&self) -> u64 {
        self.max.unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_part_of_a_second_is_added_to_it() {
        let mut peak = PeakSecond::default();
        assert_eq!(peak.get(), None);
        for (second, more) in [(0, 3), (1, 6), (0, 4), (2, 1)] {
            peak.add(second, more);
        }
        assert_eq!(peak.get(), Some(7));
    }
}
