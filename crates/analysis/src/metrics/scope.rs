//! Computes metrics for one window and one group. Expensive intermediate results are shared between
//! the metrics.

use std::cell::OnceCell;
use std::ops::Range;

use super::load::Latencies;
use super::outages::Outages;
use super::{MetricKey, Selection, Unknown};
use crate::account::Account;
use crate::coverage::length_us;
use crate::findings::GroupFinding;
use crate::groups::model::GroupTotals;
use crate::storm::aggregate::RequestStats;
use crate::{Analysis, Findings};
use chaos_model::{MetricId, RequestSource, Window};

#[derive(Debug)]
pub(crate) struct MetricSource<'a> {
    pub(crate) analysis: &'a Analysis,
    pub(super) findings: &'a Findings,
}

impl<'a> MetricSource<'a> {
    pub(crate) fn of(analysis: &'a Analysis, findings: &'a Findings) -> Self {
        Self { analysis, findings }
    }

    /// One metric's value, excluding the `except` windows.
    ///
    /// # Errors
    /// Why the value is unknown.
    pub(crate) fn value_of(&self, key: &MetricKey, except: &[Window]) -> Result<f64, Unknown> {
        let info = key.metric.info();
        if !info.windows.know(&key.window) {
            return Err(Unknown::Window(key.window.to_string()));
        }
        if let Some(window) = except
            .iter()
            .find(|window| !info.windows.can_leave_out(window))
        {
            return Err(Unknown::Window(window.to_string()));
        }
        if let Some(group) = &key.group
            && !self
                .analysis
                .group_choices(self.findings, info.groups)
                .contains(&Some(group.as_str()))
        {
            return Err(Unknown::Group(group.clone()));
        }
        let selection = self.analysis.select(&key.window, except);
        Scope::new(self, &key.window, &selection, key.group.as_deref()).value(key.metric)
    }
}

/// One window, and one group or all groups.
#[derive(Debug)]
pub(super) struct Scope<'a> {
    pub(super) measured: &'a MetricSource<'a>,
    pub(super) window: &'a Window,
    selection: &'a Result<Selection, Unknown>,
    pub(super) group: Option<&'a str>,
    pub(super) latencies: OnceCell<Latencies>,
    pub(super) outages: OnceCell<Outages>,
    pub(super) group_totals: OnceCell<Vec<GroupTotals>>,
    pub(super) request_stats: [OnceCell<Result<Vec<RequestStats>, Unknown>>; 2],
}

impl<'a> Scope<'a> {
    pub(super) fn new(
        measured: &'a MetricSource<'a>,
        window: &'a Window,
        selection: &'a Result<Selection, Unknown>,
        group: Option<&'a str>,
    ) -> Self {
        Self {
            measured,
            window,
            selection,
            group,
            latencies: OnceCell::new(),
            outages: OnceCell::new(),
            group_totals: OnceCell::new(),
            request_stats: Default::default(),
        }
    }

    pub(super) fn value(&self, metric: MetricId) -> Result<f64, Unknown> {
        let value = self.measure(metric)?;
        let Findings { lateness, .. } = self.measured.findings;
        // An application is measured on the wire. The lateness of a load test is part of its result.
        let is_of_app = self
            .group
            .is_some_and(|name| self.measured.analysis.apps.process(name).is_some());
        if is_of_app || self.measured.analysis.is_load_test() {
            return Ok(value);
        }
        let value_us = (value * 1e3).round() as u64;
        match lateness.distortion_us(metric, value_us) {
            Some(delay_us) => Err(Unknown::Late { value_us, delay_us }),
            None => Ok(value),
        }
    }

    fn measure(&self, metric: MetricId) -> Result<f64, Unknown> {
        match metric {
            MetricId::Harmed(kind) => self.harmed(kind),
            MetricId::Records(fate) => self.records(fate),
            MetricId::Audited(what) => self.audited(what),
            MetricId::RecordsFailedPercent => self.failed_percent(),
            MetricId::RecordsOkPerSecond => Ok(self.throughput()?.records_per_second()),
            MetricId::Outage(point) => self.outage(point),
            MetricId::OutageStalled => Ok(count(self.stalled_pairs()?)),
            MetricId::OutageHang => Ok(count(self.hanging_pairs()?)),
            MetricId::Latency(since, statistic) => self.latency(since, statistic),
            MetricId::Requests(client_kind, what) => self.requests(client_kind, what),
            MetricId::RequestsByReason(reason) => self.requests_by_reason(reason),
            MetricId::RequestsPerProducerMax => self.per_producer().map(|spread| float(spread.max)),
            MetricId::RequestsPerProducerMedian => {
                self.per_producer().map(|spread| float(spread.median))
            }
            MetricId::RequestsByAgePerProducerMax => self.by_age_per_producer(),
            MetricId::RequestsPerProducerSecondMax => {
                self.max_over_groups(RequestSource::Producers, |over| over.per_client_second_max)
            }
            MetricId::EndToEnd(statistic) => self.end_to_end(statistic),
            MetricId::ConsumersRecords => self.consumed(),
            MetricId::ConsumersRecordsPerSecond => self.consumed_per_second(),
            MetricId::Backlog(metric) => self.backlog(metric),
            MetricId::RequestersOk => self.of_requesters(|finding| finding.ok),
            MetricId::RequestersFailed => self.of_requesters(|finding| finding.failed),
            MetricId::Layer(layer, point) => self.layer(layer, point),
            MetricId::GrowthCached(point) => self.growth(point, |growth| growth.cached_ms),
            MetricId::GrowthFirstUse(point) => self.growth(point, |growth| growth.first_use_ms),
            MetricId::GrowthNever => self.growth_never(),
            MetricId::FirstAck(stage, point) => self.first_ack(stage, point),
            MetricId::PartitionsCachedMin => {
                self.cached(|counts| counts.map(|(least, _)| least).min())
            }
            MetricId::PartitionsCachedMax => {
                self.cached(|counts| counts.map(|(_, greatest)| greatest).max())
            }
            MetricId::BlockedMetadata => self.blocked(|group| group.blocked_metadata_ms),
            MetricId::BlockedMemory => self.blocked(|group| group.blocked_memory_ms),
            MetricId::BrokerCpuPercent => self.cpu().map(|(mean, _)| mean),
            MetricId::BrokerCpuPercentMax => self.cpu().map(|(_, max)| max),
            MetricId::GeneratorLateness(statistic) => self.lateness(statistic),
            MetricId::Group(metric) => self.of_groups(metric),
            MetricId::Flow(metric) => self.of_flows(metric),
        }
    }

    pub(super) fn selection(&self) -> Result<&'a Selection, Unknown> {
        self.selection.as_ref().map_err(Clone::clone)
    }

    /// Whether the scope is the whole run without exceptions. Lifetime totals are then used instead
    /// of per-second counts.
    pub(super) fn is_whole_run(&self) -> Result<bool, Unknown> {
        Ok(*self.window == Window::Run && !self.selection()?.has_exceptions())
    }

    /// Those of [`Self::groups`].
    pub(super) fn accounts(&self) -> impl Iterator<Item = &'a Account> {
        self.groups()
            .filter_map(|group| self.measured.findings.account(&group.name))
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = &'a GroupFinding> {
        self.measured
            .findings
            .groups
            .iter()
            .filter(|finding| self.group.is_none_or(|name| finding.name == name))
    }
}

/// The length of the time that the ranges cover, as the divisor of a rate.
pub(super) fn seconds(ranges_us: impl Iterator<Item = Range<i64>>) -> Result<f64, Unknown> {
    match length_us(ranges_us) {
        0 => Err(Unknown::NotSeen),
        us => Ok(float(us) / 1e6),
    }
}

#[allow(
    clippy::cast_precision_loss,
    reason = "counts, bytes and microseconds stay far below 2^53"
)]
pub(super) fn count(count: u64) -> f64 {
    count as f64
}

#[allow(
    clippy::cast_precision_loss,
    reason = "milliseconds stay far below 2^53"
)]
pub(super) fn float(value: i64) -> f64 {
    value as f64
}

pub(super) fn ms(us: u64) -> f64 {
    count(us) / 1000.0
}
