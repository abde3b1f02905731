//! Time windows of a run: warm-up, baseline, the time after it, and the interval attributed to each
//! step.

use std::collections::BTreeSet;

use chaos_common::clock::SECOND_US;
use chaos_common::ids::StepNumber;
use chaos_common::ordering::CollectTree;
use chaos_recording::step::{StepLedger, StepRecord};
use chaos_recording::steps::Effect;

/// Every group has reported a second once this many later seconds have been seen. Its details can
/// then be discarded, which keeps memory independent of the run's length.
pub(crate) const OPEN_SECONDS: usize = 600;

/// A period of the load with separate latency metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Window {
    Warmup,
    Baseline,
    After,
}

impl Window {
    /// The window of a second. No step fires before the planned end of `steady`, so the planned
    /// length decides, regardless of event order.
    pub(crate) fn of(second: i64, steady_us: i64) -> Self {
        if second < 0 {
            Self::Warmup
        } else if (second + 1) * SECOND_US <= steady_us {
            Self::Baseline
        } else {
            Self::After
        }
    }
}

/// The interval attributed to a leaf step: from its request until the next disruptive step at the
/// same or a higher level is requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StepWindow {
    pub(crate) step: StepNumber,
    pub(crate) parent: Option<StepNumber>,
    pub(crate) round: Option<u32>,
    pub(crate) requested_us: i64,
    /// `i64::MAX` for the last one.
    pub(crate) until_us: i64,
}

impl StepWindow {
    pub(crate) fn overlaps(&self, from_us: i64, until_us: i64) -> bool {
        from_us < self.until_us && until_us > self.requested_us
    }
}

pub(crate) fn step_windows(steps: &StepLedger) -> Vec<StepWindow> {
    let parents: BTreeSet<StepNumber> = steps.steps().filter_map(|step| step.parent).collect_tree();
    steps
        .steps()
        .filter(|step| disturbs(step) && !parents.contains(&step.step))
        .map(|step| StepWindow {
            step: step.step,
            parent: step.parent,
            round: step.round,
            requested_us: step.requested_us,
            until_us: until(steps, step),
        })
        .collect()
}

fn disturbs(step: &StepRecord) -> bool {
    step.effect != Effect::Wait
}

fn until(steps: &StepLedger, step: &StepRecord) -> i64 {
    let next = steps
        .steps()
        .find(|other| other.step > step.step && other.parent == step.parent && disturbs(other));
    match (next, step.parent.and_then(|parent| steps.get(parent))) {
        (Some(next), _) => next.requested_us,
        (None, Some(parent)) => until(steps, parent),
        (None, None) => i64::MAX,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_recording::sample::Sample;

    #[test]
    fn seconds_fall_into_windows_by_the_planned_length() {
        let steady_us = 2_500_000;
        let table = [
            (-1, Window::Warmup),
            (0, Window::Baseline),
            (1, Window::Baseline),
            (2, Window::After),
            (9, Window::After),
        ];
        for (second, window) in table {
            assert_eq!(Window::of(second, steady_us), window, "{second}");
        }
    }

    #[test]
    fn a_step_window_lasts_until_the_next_disruptive_step() {
        let stream = Sample::new(&[])
            .child(1, None, None, "rolling", "all", 10_000)
            .child(2, Some(1), Some(1), "kill", "1", 10_000)
            .child(3, Some(1), Some(1), "start", "1", 14_000)
            .child(4, Some(1), Some(1), "wait", "isr-full", 15_000)
            .child(5, Some(1), Some(2), "kill", "2", 30_000)
            .child(6, None, None, "wait", "30s", 40_000)
            .child(7, None, None, "stop", "3", 70_000);
        let ledger = stream.replay(|_, _| {});
        let windows: Vec<_> = step_windows(&ledger)
            .iter()
            .map(|w| (w.step.0, w.requested_us / 1000, w.until_us / 1000))
            .collect();
        assert_eq!(
            windows,
            [
                (2, 10_000, 14_000),
                (3, 14_000, 30_000),
                (5, 30_000, 70_000),
                (7, 70_000, i64::MAX / 1000)
            ]
        );
    }
}
