//! Record counts by outcome, and their latencies.

use super::Unknown;
use super::scope::{MetricSource, Scope, count, ms, seconds};
use super::traffic::{Traffic, WindowTraffic};
use crate::apps::model::{App, apps_of_flow};
use crate::findings::GroupFinding;
use crate::histograms::merged;
use crate::load::{GroupLoad, quantiles};
use chaos_model::{Fate, Since, Statistic, Window};
use chaos_recording::apps::APP_ENGINE;
use chaos_recording::effects::FlowResult;
use chaos_recording::event::Totals;
use chaos_recording::histogram::LatencyHistogram;

#[derive(Debug)]
pub(super) struct Latencies {
    pub(super) response: Option<LatencyHistogram>,
    service: Option<LatencyHistogram>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Throughput {
    pub(super) records: u64,
    /// Of their values, uncompressed, by the mean size of each group's. `None` if a group sends a
    /// template or a file.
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
        Ok(count(match outcome {
            Fate::Due => self.totals(outcome)?.due,
            Fate::Sent => self.totals(outcome)?.sent,
            Fate::Ok => self.totals(outcome)?.ok,
            Fate::Failed => self.failed()?,
            Fate::Indeterminate => self.totals(outcome)?.indeterminate,
        }))
    }

    /// The failures that the clients report have times. Those that the audit or the wire proves
    /// have none.
    fn failed(&self) -> Result<u64, Unknown> {
        let all: u64 = self.accounts().map(|account| account.failed.at_least).sum();
        if self.is_whole_run()? {
            return match self.groups_counting(Fate::Failed) {
                Err(Unknown::NotReported) => Err(Unknown::AtLeast {
                    count: all,
                    why: Unknown::NotReported.to_string(),
                }),
                groups => {
                    groups.and_then(|_| self.bounded_by_apps(all, App::is_verifiable, |_| true))
                }
            };
        }
        let reported = self.totals(Fate::Failed)?;
        let all_reported: u64 = self.groups().map(|group| group.totals.failed).sum();
        if self.dropped_by_apps() > 0 || (all > all_reported && reported.indeterminate > 0) {
            let why =
                "further records are not in the log, and it is unknown in which window they failed"
                    .to_owned();
            return Err(Unknown::AtLeast {
                count: reported.failed,
                why,
            });
        }
        self.bounded_by_apps(reported.failed, App::is_verifiable, |_| true)
    }

    /// A sum is only a lower bound if it has a writing application whose part is unknown, unless a
    /// flow checks the same in its outputs.
    pub(super) fn bounded_by_apps(
        &self,
        sum: u64,
        is_known: fn(&App) -> bool,
        checks: fn(&FlowResult) -> bool,
    ) -> Result<u64, Unknown> {
        let analysis = self.measured.analysis;
        let mut checked_apps = Vec::new();
        for flow in analysis
            .effects
            .flow_results()
            .iter()
            .filter(|flow| checks(flow))
        {
            checked_apps.extend(apps_of_flow(flow, analysis.apps.iter()));
        }
        for app in self
            .groups()
            .filter_map(|group| analysis.apps.process(&group.name))
        {
            if app.writes() && !is_known(app) && !checked_apps.contains(&app.name) {
                let why = format!(
                    "`{}` does not report it; give the expectation a `group`, or add a flow that \
                     checks it",
                    app.name
                );
                return Err(Unknown::AtLeast { count: sum, why });
            }
        }
        Ok(sum)
    }

    /// Of the applications that do not report their failures.
    fn dropped_by_apps(&self) -> u64 {
        let apps = &self.measured.analysis.apps;
        let silent = self.accounts().filter(|account| {
            apps.process(&account.client)
                .is_some_and(|app| !app.is_verifiable())
        });
        silent.map(|account| account.failed.at_least).sum()
    }

    pub(super) fn failed_percent(&self) -> Result<f64, Unknown> {
        let totals = self.totals(Fate::Indeterminate)?;
        let known = totals.ok + totals.failed + totals.indeterminate;
        if known == 0 {
            return Err(Unknown::NotSeen);
        }
        // A lower bound of the count is none of the percentage.
        let failed = self
            .failed()
            .map_err(|unknown| Unknown::NotWhole(unknown.to_string()))?;
        Ok(100.0 * count(failed) / count(known + self.dropped_by_apps()))
    }

    /// The definition of throughput: the records that were acknowledged in the window while the
    /// load ran, and the length of that time.
    pub(super) fn throughput(&self) -> Result<Throughput, Unknown> {
        let analysis = self.measured.analysis;
        let is_in = self.selection()?.parts()?;
        let [ended_us, _] = analysis.work_ended_us();
        let seconds = seconds(
            analysis
                .loads
                .under_load
                .ranges_us(is_in)
                .map(|range| range.start..range.end.min(ended_us)),
        )?;
        let mut throughput = Throughput {
            records: 0,
            bytes: Some(0),
            seconds,
        };
        let mut loads = self.writers().peekable();
        loads.peek().ok_or(Unknown::NotSeen)?;
        for (name, load) in loads {
            let records: u64 = load
                .parts()
                .filter(|(part, _)| is_in(*part))
                .map(|(_, load)| load.ok_under_load)
                .sum();
            let value_bytes = analysis
                .settings
                .plan
                .as_ref()
                .and_then(|plan| analysis.mean_value_bytes(plan.producer(name)?));
            throughput.records += records;
            throughput.bytes = throughput
                .bytes
                .zip(value_bytes)
                .map(|(sum, each)| sum + (count(records) * each).round() as u64);
        }
        Ok(throughput)
    }

    /// The groups whose throughput is measured. An application's output is not added to the input
    /// that feeds it.
    fn writers(&self) -> impl Iterator<Item = (&str, &GroupLoad)> {
        let has_planned = self.groups().any(|group| group.engine != APP_ENGINE);
        let groups = self
            .groups()
            .filter(move |group| self.covers(group.engine == APP_ENGINE, has_planned));
        groups.filter_map(|group| {
            Some((
                group.name.as_str(),
                self.measured.analysis.loads.get(&group.name)?,
            ))
        })
    }

    pub(super) fn latency(&self, since: Since, statistic: Statistic) -> Result<f64, Unknown> {
        let latencies = self.latencies()?;
        let latency = match since {
            Since::Due => &latencies.response,
            Since::Sent => &latencies.service,
        };
        latency
            .as_ref()
            .and_then(|latency| statistic_ms(latency, statistic))
            .ok_or(Unknown::NotSeen)
    }

    /// The groups that count this outcome. For an application, acknowledgements come from the wire
    /// and failures from its own output.
    fn groups_counting(&self, outcome: Fate) -> Result<Vec<&GroupFinding>, Unknown> {
        let counts =
            |app: &App| outcome == Fate::Ok || (outcome == Fate::Failed && app.is_verifiable());
        let groups: Vec<_> = self
            .groups()
            .filter(|group| {
                self.measured
                    .analysis
                    .apps
                    .process(&group.name)
                    .is_none_or(counts)
            })
            .collect();
        if groups.is_empty() {
            Err(if self.groups().next().is_some() {
                Unknown::NotReported
            } else {
                Unknown::NotSeen
            })
        } else {
            Ok(groups)
        }
    }

    fn totals(&self, outcome: Fate) -> Result<Totals, Unknown> {
        if !self.is_whole_run()? {
            return self.totals_of_seconds(outcome);
        }
        let mut sum = Totals::default();
        for group in &self.groups_counting(outcome)? {
            sum.add(&group.totals);
        }
        Ok(sum)
    }

    fn totals_of_seconds(&self, outcome: Fate) -> Result<Totals, Unknown> {
        let is_in = self.selection()?.parts()?;
        let loads = self
            .groups_counting(outcome)?
            .into_iter()
            .filter_map(|group| self.measured.analysis.loads.get(&group.name));
        let mut parts = loads
            .flat_map(GroupLoad::parts)
            .filter(|(part, _)| is_in(*part))
            .peekable();
        parts.peek().ok_or(Unknown::NotSeen)?;
        let mut sum = Totals::default();
        for (_, load) in parts {
            sum.add(&load.counts);
        }
        Ok(sum)
    }

    pub(super) fn latencies(&self) -> Result<&Latencies, Unknown> {
        let is_in = self.selection()?.parts()?;
        Ok(self.latencies.get_or_init(|| {
            let loads = || {
                let groups = self
                    .groups()
                    .filter_map(|group| self.measured.analysis.loads.get(&group.name));
                groups
                    .flat_map(GroupLoad::parts)
                    .filter(|(part, _)| is_in(*part))
                    .map(|(_, load)| load)
            };
            Latencies {
                response: merged(loads().filter_map(|load| load.response_ok.as_ref()))
                    .map(std::borrow::Cow::into_owned),
                service: merged(loads().filter_map(|load| load.service_ok.as_ref()))
                    .map(std::borrow::Cow::into_owned),
            }
        }))
    }
}

pub(super) fn statistic_ms(latency: &LatencyHistogram, statistic: Statistic) -> Option<f64> {
    let value_us = match statistic {
        Statistic::Mean => latency.mean_us(),
        Statistic::P50 => latency.quantile_us(0.5),
        Statistic::P90 => latency.quantile_us(0.9),
        Statistic::P95 => latency.quantile_us(0.95),
        Statistic::P99 => latency.quantile_us(0.99),
        Statistic::P999 => latency.quantile_us(0.999),
        Statistic::P9999 => latency.quantile_us(0.9999),
        Statistic::Max => (!latency.is_empty()).then(|| latency.max_us()),
    };
    value_us.map(ms)
}

#[test]
fn the_times_from_1_to_100_ms_have_a_mean_of_50_5_and_a_p95_of_95() {
    let mut times = LatencyHistogram::new();
    assert_eq!(statistic_ms(&times, Statistic::Mean), None);
    for time_ms in 1..=100 {
        times.record(time_ms * 1_000);
    }
    for (statistic, expected_ms) in [(Statistic::Mean, 50.5), (Statistic::P95, 95.0)] {
        let found_ms = statistic_ms(&times, statistic).unwrap();
        // A histogram keeps three digits.
        assert!((found_ms / expected_ms - 1.0).abs() < 0.001, "{found_ms}");
    }
}

impl MetricSource<'_> {
    pub(crate) fn traffic(&self) -> Traffic {
        let both = self.traffic_in(&Window::Run, &[Window::WarmUp]);
        let [baseline, after] =
            [Window::Baseline, Window::After].map(|window| self.traffic_in(&window, &[]));
        Traffic {
            records_per_second: both.records_per_second,
            bytes_per_second: both.bytes_per_second,
            latency: both.latency,
            baseline_latency: baseline.latency,
            after_latency: after.latency,
            metadata_requests_per_second_max: self.analysis.loads.metadata_requests.get(),
            baseline,
            after,
        }
    }

    fn traffic_in(&self, window: &Window, except: &[Window]) -> WindowTraffic {
        let selection = self.analysis.select(window, except);
        let scope = Scope::new(self, window, &selection, None);
        let throughput = scope.throughput().ok();
        WindowTraffic {
            seconds: throughput.map(|throughput| throughput.seconds),
            records: throughput.map(|throughput| throughput.records),
            records_per_second: throughput
                .map(|throughput| (100.0 * throughput.records_per_second()).round() / 100.0),
            bytes_per_second: throughput.and_then(|throughput| {
                Some((count(throughput.bytes?) / throughput.seconds).round() as u64)
            }),
            latency: scope
                .latencies()
                .ok()
                .and_then(|latencies| quantiles(latencies.response.as_ref())),
            end_to_end: quantiles(scope.end_to_end_times().as_ref()),
        }
    }
}
