//! The project's performance targets. Every target is listed, whether or not it is met.

use crate::page::three_digits;

#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) what: String,
    pub(super) limit: Limit,
    pub(super) unit: &'static str,
    /// `None` if it was not measured.
    pub(super) measured: Option<f64>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Limit {
    AtMost(f64),
    AtLeast(f64),
}

impl Target {
    fn verdict(&self) -> &'static str {
        let Some(measured) = self.measured else { return "not measured" };
        let is_met = match self.limit {
            Limit::AtMost(limit) => measured <= limit,
            Limit::AtLeast(limit) => measured >= limit,
        };
        if is_met { "met" } else { "**not met**" }
    }

    fn row(&self) -> Vec<String> {
        let limit = match self.limit {
            Limit::AtMost(limit) => format!("at most {limit}{}", self.unit),
            Limit::AtLeast(limit) => format!("at least {limit}{}", self.unit),
        };
        let measured = self.measured.map_or_else(|| "-".to_owned(), |value| format!("{}{}", three_digits(value), self.unit));
        vec![self.what.clone(), limit, measured, self.verdict().to_owned()]
    }
}

pub(super) fn table<'a>(targets: impl Iterator<Item = &'a Target>) -> String {
    let rows: Vec<_> = targets.map(Target::row).collect();
    format!("## Targets\n\n{}", super::table(&["", "target", "measured", ""], &rows))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_is_met_at_its_limit_and_not_beyond() {
        let target = |limit, measured| Target { what: String::new(), limit, unit: "x", measured }.verdict();
        assert_eq!(target(Limit::AtMost(0.7), Some(0.7)), "met");
        assert_eq!(target(Limit::AtMost(0.7), Some(0.71)), "**not met**");
        assert_eq!(target(Limit::AtLeast(1.0), Some(1.0)), "met");
        assert_eq!(target(Limit::AtLeast(1.0), Some(0.99)), "**not met**");
        assert_eq!(target(Limit::AtMost(0.7), None), "not measured");
    }
}
