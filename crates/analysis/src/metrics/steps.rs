//! Metrics of how the layers and caches followed a step. Over several nodes, groups or steps, the
//! slowest counts.
//!
//! A step's change can come after the next step, for example when a killed node is restarted before
//! the controller notices. The step's window then has no change, so the layers of the partition
//! that waited longest are used: that change is known to belong to the step.

use super::Unknown;
use super::outages::statistic;
use super::scope::{Scope, count, float};
use crate::findings::GrowthFinding;
use crate::layers::results::LayerFinding;
use crate::spread::Spread;
use chaos_common::ids::StepNumber;
use chaos_model::Point;
use chaos_recording::layer_events::Layer;

impl Scope<'_> {
    pub(super) fn layer(&self, layer: &str, point: Point) -> Result<f64, Unknown> {
        let selection = self.selection()?;
        let layers = &self.measured.findings.layers;
        if layers.is_empty() {
            return Err(Unknown::NotProbed);
        }
        let of_steps = layers
            .iter()
            .filter(|finding| selection.contains(StepNumber(finding.step)));
        slowest(
            of_steps.flat_map(|finding| self.times(finding, layer)),
            point,
            "not every node or producer was seen to follow the change",
        )
    }

    /// The delays until a layer followed, per node and group.
    fn times(&self, finding: &LayerFinding, layer: &str) -> Vec<Times> {
        let is_match = |candidate: Layer, group: Option<&str>| {
            candidate.name() == layer && (self.group.is_none() || self.group == group)
        };
        let spreads = finding
            .spreads
            .iter()
            .filter(|spread| is_match(spread.layer, spread.group.as_deref()));
        let times = Vec::from_iter(spreads.map(|spread| Times {
            finished: spread.after_ms,
            unfinished: spread.not_seen,
        }));
        if times.iter().any(|times| times.finished.is_some()) {
            return times;
        }
        let stages = finding
            .waterfall
            .iter()
            .flat_map(|waterfall| &waterfall.stages);
        let matching =
            stages.filter(|stage| is_match(stage.layer, stage.group.as_deref()) && !stage.is_down);
        let of_stages = Vec::from_iter(matching.map(|stage| {
            let finished = stage
                .after_ms
                .or_else(|| Spread::of([stage.time_ms? - finding.began_ms]));
            let unfinished = match stage.group {
                Some(_) => stage.never,
                None => u64::from(finished.is_none()),
            };
            Times {
                finished,
                unfinished,
            }
        }));
        if of_stages.is_empty() {
            times
        } else {
            of_stages
        }
    }

    pub(super) fn growth(
        &self,
        point: Point,
        field: fn(&GrowthFinding) -> Option<Spread>,
    ) -> Result<f64, Unknown> {
        let times = self
            .growths()?
            .map(|growth| Times::among(field(growth), growth.producers));
        slowest(
            times,
            point,
            "not every producer reached the new partitions",
        )
    }

    pub(super) fn growth_never(&self) -> Result<f64, Unknown> {
        let never: Vec<u64> = self.growths()?.map(|growth| growth.never).collect();
        if never.is_empty() {
            Err(Unknown::NotSeen)
        } else {
            Ok(count(never.iter().sum()))
        }
    }

    fn growths(&self) -> Result<impl Iterator<Item = &GrowthFinding>, Unknown> {
        let selection = self.selection()?;
        let of_steps = move |growth: &&GrowthFinding| selection.contains(StepNumber(growth.step));
        let of_group =
            |growth: &&GrowthFinding| self.group.is_none_or(|group| growth.group == group);
        Ok(self
            .measured
            .findings
            .growth
            .iter()
            .filter(of_steps)
            .filter(of_group))
    }
}

/// The times of those that finished, and the number of those that never did.
#[derive(Clone, Copy, Debug)]
pub(super) struct Times {
    pub(super) finished: Option<Spread>,
    pub(super) unfinished: u64,
}

impl Times {
    pub(super) fn among(finished: Option<Spread>, all: u64) -> Self {
        Self {
            finished,
            unfinished: all.saturating_sub(finished.map_or(0, |spread| spread.count)),
        }
    }
}

/// Those that never finished are the slowest, so without them any statistic is only a lower bound.
/// `why` then explains that.
pub(super) fn slowest(
    all: impl IntoIterator<Item = Times>,
    point: Point,
    why: &str,
) -> Result<f64, Unknown> {
    let mut slowest_ms = None;
    let mut is_complete = true;
    for times in all {
        slowest_ms = slowest_ms.max(times.finished.map(|spread| statistic(spread, point)));
        is_complete &= times.unfinished == 0;
    }
    if is_complete {
        return slowest_ms.map(float).ok_or(Unknown::NotSeen);
    }
    Err(Unknown::AtLeast {
        count: slowest_ms.unwrap_or(0).max(0).unsigned_abs(),
        why: why.to_owned(),
    })
}
