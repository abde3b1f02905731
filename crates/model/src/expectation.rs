//! Conditions on the metrics of a run.

use std::cmp::Ordering;
use std::fmt;

use super::{MetricId, Window};

#[derive(Clone, Debug, PartialEq)]
pub struct Expectation {
    pub metric: MetricId,
    pub group: Option<String>,
    /// `None` if the plan names none.
    pub window: Option<Window>,
    pub except: Vec<Window>,
    pub comparison: Comparison,
    /// The threshold, in the metric's unit.
    pub value: f64,
    /// Line in the plan, from 1.
    pub line: usize,
}

/// Formats an expectation, before or after a run: `outage.max <= 12000 ms (steady) in baseline
/// except the plan's step 1`.
///
/// A run numbers steps and their parts in one sequence, while the plan numbers only its own steps.
/// The text says "the plan's" to avoid confusion.
#[derive(Clone, Copy, Debug)]
pub struct ExpectationText<'a> {
    /// The metric's name, even if this build does not know the metric.
    pub name: &'a str,
    pub comparison: &'a str,
    pub value: f64,
    pub metric: Option<MetricId>,
    /// `None` means all groups.
    pub group: Option<&'a str>,
    /// `None` means the metric's default window, which is not shown.
    pub window: Option<&'a Window>,
    pub except: &'a [Window],
}

impl fmt::Display for ExpectationText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unit = self.metric.map_or("", |metric| metric.info().unit.suffix());
        write!(
            f,
            "{} {} {}{unit}",
            self.name,
            self.comparison,
            plain(self.value)
        )?;
        if let Some(group) = &self.group {
            write!(f, " ({group})")?;
        }
        let default_window = self.metric.map(|metric| &metric.info().window);
        if let Some(window) = self.window.filter(|window| Some(*window) != default_window) {
            write!(f, " in {}", describe_window(window))?;
        }
        let except: Vec<String> = self.except.iter().map(describe_window).collect();
        if except.is_empty() {
            Ok(())
        } else {
            write!(f, " except {}", except.join(", "))
        }
    }
}

impl fmt::Display for Expectation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = ExpectationText {
            name: self.metric.name(),
            comparison: self.comparison.sign(),
            value: self.value,
            metric: Some(self.metric),
            group: self.group.as_deref(),
            window: self.window.as_ref(),
            except: &self.except,
        };
        text.fmt(f)
    }
}

fn describe_window(window: &Window) -> String {
    let prefix = if matches!(window, Window::Step(_)) {
        "the plan's "
    } else {
        ""
    };
    format!("{prefix}{window}")
}

/// Formats with at most three decimals and no trailing zeros. A nonzero value that would round to
/// zero is shown in full.
pub fn plain(value: f64) -> String {
    let text = format!("{value:.3}");
    match text.trim_end_matches('0').trim_end_matches('.') {
        "0" | "-0" if value != 0.0 => value.to_string(),
        short => short.to_owned(),
    }
}

/// An operator that compares a metric with a threshold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// `==`
    Equal,
    /// `!=`
    NotEqual,
    /// `<`
    Less,
    /// `<=`
    LessOrEqual,
    /// `>`
    Greater,
    /// `>=`
    GreaterOrEqual,
}

impl Comparison {
    /// All comparisons with their signs in plans, longest first, so that a prefix search finds `<=`
    /// before `<`.
    pub const ALL: [(Self, &'static str); 6] = [
        (Self::Equal, "=="),
        (Self::NotEqual, "!="),
        (Self::LessOrEqual, "<="),
        (Self::GreaterOrEqual, ">="),
        (Self::Less, "<"),
        (Self::Greater, ">"),
    ];

    /// The comparison's sign.
    pub fn sign(self) -> &'static str {
        Self::ALL
            .iter()
            .find(|(comparison, _)| *comparison == self)
            .map_or("", |(_, sign)| sign)
    }

    /// Evaluates the comparison of `left` with `right`.
    pub fn holds(self, left: f64, right: f64) -> bool {
        self.accepts(left.partial_cmp(&right))
    }

    /// `None`: the values cannot be compared, so they are only unequal.
    pub(super) fn accepts(self, ordering: Option<Ordering>) -> bool {
        ordering.map_or(
            self == Self::NotEqual,
            match self {
                Self::Equal => Ordering::is_eq,
                Self::NotEqual => Ordering::is_ne,
                Self::Less => Ordering::is_lt,
                Self::LessOrEqual => Ordering::is_le,
                Self::Greater => Ordering::is_gt,
                Self::GreaterOrEqual => Ordering::is_ge,
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_keeps_three_decimals_unless_it_would_round_to_zero() {
        let texts = [12_000.0, 0.5, 27.333_333, 0.0, 0.000_4, -0.000_4].map(plain);
        assert_eq!(texts, ["12000", "0.5", "27.333", "0", "0.0004", "-0.0004"]);
    }
}
