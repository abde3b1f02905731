//! Consumer metrics.

use super::Unknown;
use super::load::quantile_ms;
use super::scope::{Scope, count};
use crate::analyze::load::merged;
use crate::model::Quantile;

impl Scope<'_> {
    pub(super) fn end_to_end(&self, quantile: Quantile) -> Result<f64, Unknown> {
        let consumers = self.measured.analysis.consumers.named(self.group);
        let times: Vec<_> = consumers.flat_map(|consumer| consumer.times(self.window)).map(|times| Some(times.clone())).collect();
        let times = merged(times.iter()).ok_or(Unknown::NotSeen)?;
        quantile_ms(&times, quantile).ok_or(Unknown::NotSeen)
    }

    pub(super) fn consumed(&self) -> Result<f64, Unknown> {
        let mut consumers = self.measured.analysis.consumers.named(self.group).peekable();
        consumers.peek().ok_or(Unknown::NotSeen)?;
        Ok(count(consumers.map(|consumer| consumer.records(self.window)).sum()))
    }
}
