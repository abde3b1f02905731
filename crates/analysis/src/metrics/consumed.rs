//! Consumer metrics.

use std::borrow::Cow;

use super::Unknown;
use super::load::statistic_ms;
use super::scope::{Scope, count, ms, seconds};
use crate::histograms::merged;
use chaos_model::{BacklogMetric, Statistic};
use chaos_recording::histogram::LatencyHistogram;

impl Scope<'_> {
    pub(super) fn end_to_end(&self, statistic: Statistic) -> Result<f64, Unknown> {
        self.end_to_end_times()
            .and_then(|times| statistic_ms(&times, statistic))
            .ok_or(Unknown::NotSeen)
    }

    /// The times of the records that arrived in the window.
    pub(super) fn end_to_end_times(&self) -> Option<LatencyHistogram> {
        let consumers = self.measured.analysis.consumers.named(self.group);
        merged(consumers.flat_map(|consumer| consumer.times(self.window))).map(Cow::into_owned)
    }

    /// As for producers: the records that arrived in the window while the load ran, over the length
    /// of that time.
    pub(super) fn consumed_per_second(&self) -> Result<f64, Unknown> {
        let analysis = self.measured.analysis;
        let is_in = self.selection()?.parts()?;
        let [_, ended_us] = analysis.work_ended_us();
        let seconds = seconds(
            analysis
                .consumers
                .under_load
                .ranges_us(is_in)
                .map(|range| range.start..range.end.min(ended_us)),
        )?;
        let mut consumers = analysis.consumers.named(self.group).peekable();
        consumers.peek().ok_or(Unknown::NotSeen)?;
        let parts = consumers.flat_map(|consumer| &consumer.records_under_load);
        Ok(count(
            parts
                .filter(|(part, _)| is_in(**part))
                .map(|(_, records)| records)
                .sum(),
        ) / seconds)
    }

    /// Of several backlogs, the one that took longest.
    pub(super) fn backlog(&self, metric: BacklogMetric) -> Result<f64, Unknown> {
        let backlogs = self.measured.analysis.load_test.backlogs().into_iter();
        let drains = backlogs
            .filter(|backlog| self.group.is_none_or(|name| backlog.consumer == name))
            .map(|backlog| backlog.drained);
        let drains = drains
            .collect::<Option<Vec<_>>>()
            .ok_or(Unknown::Never("the backlog was not drained"))?;
        let longest = drains
            .into_iter()
            .max_by_key(|drained| drained.duration_us)
            .ok_or(Unknown::NotSeen)?;
        let per_second =
            |amount| Ok(count(amount) / seconds(std::iter::once(0..longest.duration_us))?);
        match metric {
            BacklogMetric::Drain => Ok(ms(longest.duration_us.unsigned_abs())),
            BacklogMetric::RecordsPerSecond => per_second(longest.records),
            BacklogMetric::BytesPerSecond => per_second(longest.bytes),
        }
    }

    pub(super) fn consumed(&self) -> Result<f64, Unknown> {
        let mut consumers = self
            .measured
            .analysis
            .consumers
            .named(self.group)
            .peekable();
        consumers.peek().ok_or(Unknown::NotSeen)?;
        Ok(count(
            consumers
                .map(|consumer| consumer.records(self.window))
                .sum(),
        ))
    }
}
