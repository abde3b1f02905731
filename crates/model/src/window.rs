//! The time windows over which metrics are computed, as plans and result files name them.
//! `analysis::metrics` maps them to a run's seconds and steps.

use std::fmt;

/// A time interval of a run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Window {
    /// `warm-up`: before the baseline.
    WarmUp,
    /// `baseline`: the phase `steady`.
    Baseline,
    /// `after`: from the end of the baseline to the end of the load.
    After,
    /// `run`: the whole run.
    Run,
    /// `steps`: the windows of all steps.
    Steps,
    /// `step 2`: the window of the plan's nth step, including its parts. Steps are numbered from 1
    /// in firing order.
    Step(u32),
    /// `kill`: the windows of all steps and step parts with this action.
    Action(String),
}

const NAMED: [(Window, &str); 5] = [
    (Window::WarmUp, "warm-up"),
    (Window::Baseline, "baseline"),
    (Window::After, "after"),
    (Window::Run, "run"),
    (Window::Steps, "steps"),
];

impl Window {
    /// Names of the windows that do not depend on the plan.
    pub const NAMES: [&'static str; 5] = ["warm-up", "baseline", "after", "run", "steps"];

    /// Parses the [`Display`](fmt::Display) form. Any text that names no other window is an action.
    pub fn read(text: &str) -> Self {
        let named = NAMED
            .iter()
            .find(|(_, name)| *name == text)
            .map(|(window, _)| window.clone());
        let number = || {
            text.strip_prefix("step ")?
                .trim()
                .parse()
                .ok()
                .filter(|number| *number > 0)
                .map(Self::Step)
        };
        named
            .or_else(number)
            .unwrap_or_else(|| Self::Action(text.to_owned()))
    }

    /// Whether it is a step window: all steps, one step, or the steps of one action.
    pub fn is_of_steps(&self) -> bool {
        matches!(self, Self::Steps | Self::Step(_) | Self::Action(_))
    }
}

impl fmt::Display for Window {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Step(number) => write!(f, "step {number}"),
            Self::Action(action) => f.write_str(action),
            named => f.write_str(
                NAMED
                    .iter()
                    .find(|(window, _)| window == named)
                    .map_or("", |(_, name)| name),
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_reads_back() {
        assert_eq!(NAMED.map(|(_, name)| name), Window::NAMES);
        let others = [
            Window::Step(1),
            Window::Step(12),
            Window::Action("add-partitions".to_owned()),
        ];
        for window in NAMED.map(|(window, _)| window).into_iter().chain(others) {
            assert_eq!(Window::read(&window.to_string()), window);
        }
        for text in ["step 0", "step x", "step"] {
            assert_eq!(Window::read(text), Window::Action(text.to_owned()));
        }
    }
}
