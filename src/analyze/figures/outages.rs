//! Outage metrics. A step's window has the outages attributed to it; other windows have the unattributed outages that began in them.

use std::collections::BTreeSet;

use super::cut::{Cut, float};
use super::{Selection, Unknown};
use crate::analyze::apps::model::App;
use crate::analyze::findings::GroupFinding;
use crate::analyze::outage::{Hit, Pair};
use crate::analyze::spread::Spread;
use crate::model::Point;
use crate::record::apps::owner_of;
use crate::record::files::millis;

/// The outages in a scope.
#[derive(Debug)]
pub(super) struct Outages {
    /// The distribution of their durations. `None` without outages.
    spread: Option<Spread>,
    /// Pairs with an outage.
    pub(super) stalled: u64,
    /// Pairs that had no acknowledgement after an outage.
    pub(super) hanging: u64,
}

impl Cut<'_> {
    /// 0 without any outage.
    pub(super) fn outage(&self, point: Point) -> Result<f64, Unknown> {
        Ok(self.outages()?.spread.map_or(0.0, |spread| float(at(spread, point))))
    }

    pub(super) fn outages(&self) -> Result<&Outages, Unknown> {
        let selection = self.selection()?;
        let is_hidden = |group: &GroupFinding| self.measured.analysis.apps.process(&group.name).is_some_and(App::writes_without_acks);
        if self.groups().next().is_some() && self.groups().all(is_hidden) {
            return Err(Unknown::Never("the wire does not show the outages of an application that writes with acks=0"));
        }
        Ok(self.outages.get_or_init(|| self.gather(selection)))
    }

    fn gather(&self, selection: &Selection) -> Outages {
        let all = &self.measured.analysis.stretches;
        let first_due_us = |hit: &Hit| all.stretches[hit.stretch].first_due_us;
        // An outage that no step explains still counts in the window in which it occurred: an expectation must not miss it.
        let step_of = |hit: &Hit| {
            let during =
                || self.measured.windows.iter().position(|window| window.overlaps(first_due_us(hit), first_due_us(hit) + hit.outage_us));
            hit.window.or_else(during).map(|at| self.measured.windows[at].step)
        };
        // An outage that began at an excluded step is also excluded from the following step.
        let left_out: BTreeSet<usize> = (self.measured.hits.iter())
            .filter(|hit| !hit.began_before && selection.leaves_out(step_of(hit), first_due_us(hit)))
            .map(|hit| hit.stretch)
            .collect();
        let is_of_group =
            |hit: &Hit| self.group.is_none_or(|name| owner_of(all.groups.name(all.stretches[hit.stretch].pair.group)) == name);
        let mut hits: Vec<&Hit> = (self.measured.hits.iter())
            .filter(|hit| selection.holds_outage(step_of(hit), first_due_us(hit)) && !left_out.contains(&hit.stretch) && is_of_group(hit))
            .collect();
        hits.dedup_by_key(|hit| hit.stretch);
        let pairs = |hits: &mut dyn Iterator<Item = &&Hit>| {
            let pairs: BTreeSet<Pair> = hits.map(|hit| all.stretches[hit.stretch].pair).collect();
            pairs.len() as u64
        };
        Outages {
            spread: Spread::of(hits.iter().map(|hit| millis(hit.outage_us))),
            stalled: pairs(&mut hits.iter()),
            hanging: pairs(&mut hits.iter().filter(|hit| all.stretches[hit.stretch].first_ok_us.is_none())),
        }
    }
}

/// The median, p99 or maximum of a distribution.
pub(super) fn at(spread: Spread, point: Point) -> i64 {
    match point {
        Point::Median => spread.median,
        Point::P99 => spread.p99,
        Point::Max => spread.max,
    }
}
