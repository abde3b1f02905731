//! Outage metrics. A step's window has the outages attributed to it; other windows have the
//! unattributed outages that began in them.

use std::collections::BTreeSet;

use super::scope::{Scope, float};
use super::{Selection, Unknown};
use crate::apps::model::App;
use crate::findings::GroupFinding;
use crate::incident::attribution::Attribution;
use crate::outage::{Pair, StepOutage};
use crate::spread::Spread;
use chaos_common::ordering::CollectTree;
use chaos_model::Point;
use chaos_recording::apps::owner_of;
use chaos_recording::files::millis;

/// The outages in a scope.
#[derive(Debug)]
pub(super) struct Outages {
    /// The distribution of their durations. `None` without outages.
    spread: Option<Spread>,
    /// Pairs with an outage.
    stalled: u64,
    /// Pairs that had no acknowledgement after an outage.
    hanging: u64,
}

impl Scope<'_> {
    /// 0 without any outage.
    pub(super) fn outage(&self, point: Point) -> Result<f64, Unknown> {
        let spread = self.outages()?.spread;
        let ms = spread.map_or(0, |spread| statistic(spread, point));
        // The outages that were not seen could also lower a percentile.
        let proven_ms = if point == Point::Max {
            ms.unsigned_abs()
        } else {
            0
        };
        self.check_acknowledged(proven_ms)?;
        Ok(float(ms))
    }

    pub(super) fn stalled_pairs(&self) -> Result<u64, Unknown> {
        let count = self.outages()?.stalled;
        self.check_acknowledged(count).map(|()| count)
    }

    pub(super) fn hanging_pairs(&self) -> Result<u64, Unknown> {
        let count = self.outages()?.hanging;
        self.check_acknowledged(count).map(|()| count)
    }

    /// What was seen is only a lower bound if a built-in producer in the scope has `acks=0`.
    fn check_acknowledged(&self, seen: u64) -> Result<(), Unknown> {
        let mut unacknowledged = self.measured.analysis.settings.unacknowledged();
        match unacknowledged.find(|name| self.group.is_none_or(|group| group == *name)) {
            Some(name) => Err(Unknown::AtLeast {
                count: seen,
                why: format!("`{name}` writes with acks=0, so its outages are unknown"),
            }),
            None => Ok(()),
        }
    }

    fn outages(&self) -> Result<&Outages, Unknown> {
        let selection = self.selection()?;
        let is_hidden = |group: &GroupFinding| {
            self.measured
                .analysis
                .apps
                .process(&group.name)
                .is_some_and(App::writes_without_acks)
        };
        if self.groups().next().is_some() && self.groups().all(is_hidden) {
            return Err(Unknown::Never(
                "the wire does not show the outages of an application that writes with acks=0",
            ));
        }
        if self.groups().any(|group| {
            self.measured
                .analysis
                .apps
                .process(owner_of(&group.name))
                .is_some_and(App::is_unmeasured)
        }) {
            return Err(Unknown::Never(
                "the proxy could not decode an application's requests",
            ));
        }
        Ok(self.outages.get_or_init(|| self.collect_outages(selection)))
    }

    fn collect_outages(&self, selection: &Selection) -> Outages {
        let all = &self.measured.analysis.intervals;
        let Attribution {
            windows,
            step_outages,
            ..
        } = self.measured.analysis.attribution();
        let first_due_us =
            |step_outage: &StepOutage| all.intervals[step_outage.interval].first_due_us;
        // An outage that no step explains still counts in the window in which it occurred: an
        // expectation must not miss it.
        let step_of = |step_outage: &StepOutage| {
            let from_us = first_due_us(step_outage);
            let during = || {
                windows
                    .iter()
                    .position(|window| window.overlaps(from_us, from_us + step_outage.outage_us))
            };
            step_outage
                .window
                .or_else(during)
                .map(|at| windows[at].step)
        };
        // An outage that began at an excluded step is also excluded from the following step.
        let excluded: BTreeSet<usize> = step_outages
            .iter()
            .filter(|step_outage| {
                !step_outage.began_before
                    && selection.excludes(step_of(step_outage), first_due_us(step_outage))
            })
            .map(|step_outage| step_outage.interval)
            .collect_tree();
        let is_of_group = |step_outage: &StepOutage| {
            self.group.is_none_or(|name| {
                owner_of(
                    all.groups
                        .name(all.intervals[step_outage.interval].pair.group),
                ) == name
            })
        };
        let mut step_outages: Vec<&StepOutage> = step_outages
            .iter()
            .filter(|step_outage| {
                selection.contains_outage(step_of(step_outage), first_due_us(step_outage))
                    && !excluded.contains(&step_outage.interval)
                    && is_of_group(step_outage)
            })
            .collect();
        step_outages.dedup_by_key(|step_outage| step_outage.interval);
        let pairs = |step_outages: &mut dyn Iterator<Item = &&StepOutage>| {
            let pairs: BTreeSet<Pair> = step_outages
                .map(|step_outage| all.intervals[step_outage.interval].pair)
                .collect_tree();
            pairs.len() as u64
        };
        Outages {
            spread: Spread::of(
                step_outages
                    .iter()
                    .map(|step_outage| millis(step_outage.outage_us)),
            ),
            stalled: pairs(&mut step_outages.iter()),
            hanging: pairs(
                &mut step_outages.iter().filter(|step_outage| {
                    all.intervals[step_outage.interval].first_ok_us.is_none()
                }),
            ),
        }
    }
}

pub(super) fn statistic(spread: Spread, point: Point) -> i64 {
    match point {
        Point::Median => spread.median,
        Point::P99 => spread.p99,
        Point::Max => spread.max,
    }
}
