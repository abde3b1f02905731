//! Consumer metrics.

use std::borrow::Cow;

use super::Unknown;
use super::load::quantile_ms;
use super::scope::{Scope, count};
use crate::analyze::load::merged;
use crate::model::Quantile;
use crate::record::histogram::LatencyHistogram;

impl Scope<'_> {
    pub(super) fn end_to_end(&self, quantile: Quantile) -> Result<f64, Unknown> {
        self.end_to_end_times().and_then(|times| quantile_ms(&times, quantile)).ok_or(Unknown::NotSeen)
    }

    /// The times of the records that arrived in the window.
    pub(super) fn end_to_end_times(&self) -> Option<LatencyHistogram> {
        let consumers = self.measured.analysis.consumers.named(self.group);
        let times: Vec<_> = consumers.flat_map(|consumer| consumer.times(self.window)).map(|times| Some(times.clone())).collect();
        merged(times.iter()).map(Cow::into_owned)
    }

    pub(super) fn consumed(&self) -> Result<f64, Unknown> {
        let mut consumers = self.measured.analysis.consumers.named(self.group).peekable();
        consumers.peek().ok_or(Unknown::NotSeen)?;
        Ok(count(consumers.map(|consumer| consumer.records(self.window)).sum()))
    }
}
