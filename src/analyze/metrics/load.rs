//! Record counts by outcome, and their latencies.

use super::Unknown;
use super::scope::{Scope, count, ms, seconds};
use crate::analyze::apps::model::App;
use crate::analyze::findings::GroupFinding;
use crate::analyze::load::{GroupLoad, merged};
use crate::model::{Fate, Quantile, Since};
use crate::record::apps::APP_ENGINE;
use crate::record::event::Totals;
use crate::record::histogram::LatencyHistogram;

#[derive(Debug)]
pub(super) struct Latencies {
    pub(super) response: Option<LatencyHistogram>,
    service: Option<LatencyHistogram>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Throughput {
    pub(super) records: u64,
    /// Of their values, uncompressed. `None` unless every group has a fixed record size.
    pub(super) bytes: Option<u64>,
    pub(super) seconds: f64,
}

impl Throughput {
    pub(super) fn records_per_second(self) -> f64 {
        count(self.records) / self.seconds
    }
}

impl Scope<'_> {
    pub(super) fn records(&self, outcome: Fate) -> Result<f64, Unknown> {
        let totals = self.totals(outcome)?;
        Ok(count(match outcome {
            Fate::Due => totals.due,
            Fate::Sent => totals.sent,
            Fate::Ok => totals.ok,
            Fate::Failed => totals.failed,
            Fate::Indeterminate => totals.indeterminate,
        }))
    }

    pub(super) fn failed_percent(&self) -> Result<f64, Unknown> {
        let totals = self.totals(Fate::Indeterminate)?;
        let known = totals.ok + totals.failed + totals.indeterminate;
        if known == 0 { Err(Unknown::NotSeen) } else { Ok(100.0 * count(totals.failed) / count(known)) }
    }

    /// The definition of throughput: the records that were acknowledged in the window while the load ran, and the length of that time.
    pub(super) fn throughput(&self) -> Result<Throughput, Unknown> {
        let (analysis, is_in) = (self.measured.analysis, self.selection()?.parts()?);
        let [ended_us, _] = analysis.work_ended_us();
        let seconds = seconds(analysis.loads.under_load.ranges_us(is_in).map(|range| range.start..range.end.min(ended_us)))?;
        let mut throughput = Throughput { records: 0, bytes: Some(0), seconds };
        let mut loads = self.writers().peekable();
        loads.peek().ok_or(Unknown::NotSeen)?;
        for (name, load) in loads {
            let records: u64 = load.parts().filter(|(part, _)| is_in(*part)).map(|(_, load)| load.ok_under_load).sum();
            let value_bytes = analysis.settings.plan.as_ref().and_then(|plan| plan.value_bytes(name));
            throughput.records += records;
            throughput.bytes = throughput.bytes.zip(value_bytes).map(|(sum, each)| sum + records * each as u64);
        }
        Ok(throughput)
    }

    /// The groups whose throughput is measured. An application's output is not added to the input that feeds it.
    fn writers(&self) -> impl Iterator<Item = (&str, &GroupLoad)> {
        let has_planned = self.groups().any(|group| group.engine != APP_ENGINE);
        let groups = self.groups().filter(move |group| self.covers(group.engine == APP_ENGINE, has_planned));
        groups.filter_map(|group| Some((group.name.as_str(), self.measured.analysis.loads.get(&group.name)?)))
    }

    pub(super) fn latency(&self, since: Since, quantile: Quantile) -> Result<f64, Unknown> {
        let latencies = self.latencies()?;
        let latency = match since {
            Since::Due => &latencies.response,
            Since::Sent => &latencies.service,
        };
        latency.as_ref().and_then(|latency| quantile_ms(latency, quantile)).ok_or(Unknown::NotSeen)
    }

    /// The groups that count this outcome. For an application, acknowledgements come from the wire and failures from its own output.
    fn groups_counting(&self, outcome: Fate) -> Result<Vec<&GroupFinding>, Unknown> {
        let counts = |app: &App| outcome == Fate::Ok || (outcome == Fate::Failed && app.is_verifiable());
        let groups: Vec<_> = self.groups().filter(|group| self.measured.analysis.apps.process(&group.name).is_none_or(counts)).collect();
        if groups.is_empty() { Err(if self.groups().next().is_some() { Unknown::NotTold } else { Unknown::NotSeen }) } else { Ok(groups) }
    }

    fn totals(&self, outcome: Fate) -> Result<Totals, Unknown> {
        if !self.is_whole_run()? {
            return self.totals_of_seconds(outcome);
        }
        let mut sum = Totals::default();
        self.groups_counting(outcome)?.iter().for_each(|group| sum.add(&group.totals));
        Ok(sum)
    }

    fn totals_of_seconds(&self, outcome: Fate) -> Result<Totals, Unknown> {
        let is_in = self.selection()?.parts()?;
        let loads = self.groups_counting(outcome)?.into_iter().filter_map(|group| self.measured.analysis.loads.get(&group.name));
        let mut parts = loads.flat_map(GroupLoad::parts).filter(|(part, _)| is_in(*part)).peekable();
        parts.peek().ok_or(Unknown::NotSeen)?;
        let mut sum = Totals::default();
        parts.for_each(|(_, load)| sum.add(&load.counts));
        Ok(sum)
    }

    pub(super) fn latencies(&self) -> Result<&Latencies, Unknown> {
        let is_in = self.selection()?.parts()?;
        Ok(self.latencies.get_or_init(|| {
            let loads = || {
                let groups = self.groups().filter_map(|group| self.measured.analysis.loads.get(&group.name));
                groups.flat_map(GroupLoad::parts).filter(|(part, _)| is_in(*part)).map(|(_, load)| load)
            };
            Latencies {
                response: merged(loads().filter_map(|load| load.response_ok.as_ref())).map(std::borrow::Cow::into_owned),
                service: merged(loads().filter_map(|load| load.service_ok.as_ref())).map(std::borrow::Cow::into_owned),
            }
        }))
    }
}

pub(super) fn quantile_ms(latency: &LatencyHistogram, quantile: Quantile) -> Option<f64> {
    match quantile {
        Quantile::Max => (!latency.is_empty()).then(|| ms(latency.max_us())),
        quantile => latency.quantile_us(quantile.share()).map(ms),
    }
}
