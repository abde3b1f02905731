//! A count that may be known only in part.

use std::fmt;
use std::iter::Sum;
use std::ops::Add;

use serde::{Deserialize, Serialize};

use chaos_common::digits::{counted, grouped};

/// An exact count or a lower bound. An unknown count is the lower bound 0, so a sum with an unknown
/// part is never exact.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Count {
    pub at_least: u64,
    pub is_exact: bool,
}

impl Count {
    pub const UNKNOWN: Self = Self::at_least(0);

    pub const fn exactly(count: u64) -> Self {
        Self {
            at_least: count,
            is_exact: true,
        }
    }

    pub const fn at_least(count: u64) -> Self {
        Self {
            at_least: count,
            is_exact: false,
        }
    }

    /// `3 lost`, `at least 3 lost` or `lost unknown`.
    pub fn labelled(self, label: &str) -> String {
        if self == Self::UNKNOWN {
            format!("{label} unknown")
        } else {
            format!("{self} {label}")
        }
    }

    /// `1 record` or `at least 3 records`.
    pub fn records(self) -> String {
        let bound = if self.is_exact { "" } else { "at least " };
        format!("{bound}{}", counted(self.at_least as usize, "record"))
    }
}

impl From<Option<u64>> for Count {
    fn from(count: Option<u64>) -> Self {
        count.map_or(Self::UNKNOWN, Self::exactly)
    }
}

impl Add for Count {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            at_least: self.at_least + other.at_least,
            is_exact: self.is_exact && other.is_exact,
        }
    }
}

impl Sum for Count {
    fn sum<I: Iterator<Item = Self>>(counts: I) -> Self {
        counts.fold(Self::exactly(0), Add::add)
    }
}

impl fmt::Display for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::UNKNOWN => f.write_str("unknown"),
            Self {
                at_least,
                is_exact: true,
            } => f.write_str(&grouped(at_least)),
            Self {
                at_least,
                is_exact: false,
            } => write!(f, "at least {}", grouped(at_least)),
        }
    }
}

#[test]
fn a_sum_with_an_unknown_part_is_unknown_or_a_lower_bound() {
    let sum = |parts: &[Option<u64>]| {
        parts
            .iter()
            .copied()
            .map(Count::from)
            .sum::<Count>()
            .labelled("lost")
    };
    assert_eq!(sum(&[Some(0), Some(0)]), "0 lost");
    assert_eq!(sum(&[Some(1_000), Some(2)]), "1,002 lost");
    assert_eq!(sum(&[Some(0), None]), "lost unknown");
    assert_eq!(sum(&[None, Some(2)]), "at least 2 lost");
}
