//! Metrics over producers' whole lifetimes, and those of the nodes and the load generator.

use super::Unknown;
use super::load::statistic_ms;
use super::scope::{Scope, count};
use super::steps::{Times, slowest};
use crate::findings::GroupFinding;
use chaos_model::{Point, Stage, Statistic};
use chaos_recording::apps::APP_ENGINE;

impl Scope<'_> {
    pub(super) fn first_ack(&self, stage: Stage, point: Point) -> Result<f64, Unknown> {
        let names = self.groups().map(|group| group.name.as_str());
        let finished = self.measured.analysis.first_acks.over(names, stage);
        // Some engines lack a stage, so only a missing acknowledgement shows an unfinished client.
        let times = Times {
            finished: Some(finished.ok_or(Unknown::NotSeen)?),
            unfinished: self
                .groups()
                .map(|group| self.never_acknowledged(group))
                .sum(),
        };
        slowest(
            [times],
            point,
            "not every producer had a record acknowledged",
        )
    }

    /// The number of a group's clients that had no acknowledgement.
    fn never_acknowledged(&self, group: &GroupFinding) -> u64 {
        let is_unreported = group.first_ack_ms.is_none() && group.totals.ok > 0;
        if group.engine == APP_ENGINE || is_unreported {
            return 0;
        }
        let plan = self.measured.analysis.settings.plan.as_ref();
        let share = plan.and_then(|plan| plan.producer(&group.name)?.share);
        let clients = group.producers.div_ceil(share.map_or(1, u32::from));
        Times::among(group.first_ack_ms, clients.into()).unfinished
    }

    /// Picks a value from each group's minimum and maximum cached partition count.
    pub(super) fn cached(
        &self,
        pick: fn(&mut dyn Iterator<Item = (u32, u32)>) -> Option<u32>,
    ) -> Result<f64, Unknown> {
        let counts: Option<Vec<(u32, u32)>> =
            self.groups().map(|group| group.cached_partitions).collect();
        pick(&mut counts.ok_or(Unknown::NotReported)?.into_iter())
            .map(f64::from)
            .ok_or(Unknown::NotReported)
    }

    pub(super) fn blocked(&self, field: fn(&GroupFinding) -> Option<u64>) -> Result<f64, Unknown> {
        let sum: Option<u64> = self.groups().map(field).sum();
        sum.map(count).ok_or(Unknown::NotReported)
    }

    /// CPU usage: the mean over nodes, and the peak second.
    pub(super) fn cpu(&self) -> Result<(f64, f64), Unknown> {
        self.measured
            .analysis
            .storm
            .cpu
            .over(self.selection()?.parts()?)
            .ok_or(Unknown::NotSeen)
    }

    pub(super) fn lateness(&self, statistic: Statistic) -> Result<f64, Unknown> {
        self.selection()?;
        let lateness = self
            .measured
            .analysis
            .generator
            .lateness(self.window)
            .ok_or(Unknown::NotSeen)?;
        statistic_ms(lateness, statistic).ok_or(Unknown::NotSeen)
    }
}
