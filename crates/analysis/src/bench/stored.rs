//! The results of a benchmark from its `bench.json`. Pure.
//!
//! They are not derived from the runs again, because each release has searched in another order.

use serde::Deserialize;

use super::{Bench, BenchRun, Burst, Capacity, CatchUp, Goal, Held, Purpose, Results, Variation};
use crate::load_test::model::Limit;

#[derive(Debug, Deserialize)]
pub struct Stored {
    plan: String,
    is_complete: bool,
    sustained_per_second: Option<u64>,
    cluster: Option<StoredCapacity>,
    starting_settings: Option<StoredCapacity>,
    broker_down: Option<StoredCapacity>,
    is_lower_bound: Option<bool>,
    catch_up: Option<CatchUp>,
    burst: Option<Burst>,
    levels: Vec<StoredLevel>,
    #[serde(default)]
    tuned_levels: Vec<StoredLevel>,
    limit: Option<Limit>,
    unusable_run: Option<String>,
    pub workers: Option<u32>,
    pub warnings: Vec<String>,
    runs: Vec<BenchRun>,
}

#[derive(Debug, Default, Deserialize)]
struct StoredCapacity {
    changes: Vec<String>,
    maximum_per_second: Option<[f64; 2]>,
    sustained_per_second: Option<u64>,
    held_seconds: Option<i64>,
    failed_per_second: Option<u64>,
}

#[derive(Debug, Deserialize)]
struct StoredLevel {
    percent: u64,
    rate: u64,
}

fn is_without_broker(run: &BenchRun) -> bool {
    matches!(run.variation.purpose, Purpose::BrokerDown(_))
}

impl Stored {
    /// It has what the reports need, and cannot go on.
    pub fn bench(&self) -> Bench {
        let mut runs = self.runs.clone();
        let mut broker_down = None;
        for run in &mut runs {
            if let Purpose::BrokerDown(broker) = run.variation.purpose {
                broker_down = Some(broker);
                run.catch_up = self.catch_up;
            }
        }
        let goal = if runs.iter().any(|run| run.variation.rate.is_some()) {
            Goal::SustainedRate
        } else if runs.len() > 1 || self.cluster.is_some() {
            Goal::Limit
        } else {
            Goal::Run
        };
        Bench {
            plan: self.plan.clone(),
            goal,
            duration: None,
            tunings: Vec::new(),
            topic_properties: Vec::new(),
            leader_acks: Vec::new(),
            has_other_users: false,
            record_limit: None,
            can_overlap: false,
            broker_down,
            runs,
        }
    }

    /// `bench` is the result of [`Self::bench`].
    pub fn results<'a>(&self, bench: &'a Bench) -> Results<'a> {
        let mut results = Results {
            next: (!self.is_complete).then_some(Variation::PLAN),
            unusable: bench
                .runs
                .iter()
                .find(|run| run.run.is_some() && run.run == self.unusable_run),
            is_still_rising: self.is_lower_bound == Some(true),
            limit: self.limit.clone(),
            burst: self.burst,
            ..Results::default()
        };
        if bench.goal == Goal::Run {
            return results;
        }
        let (without_broker, with_all): (Vec<_>, Vec<_>) =
            bench.runs.iter().partition(|run| is_without_broker(run));
        // The first release that had benchmarks measured only the starting settings.
        let untuned = StoredCapacity {
            sustained_per_second: self.sustained_per_second,
            ..StoredCapacity::default()
        };
        let starting = self.starting_settings.as_ref().unwrap_or(&untuned);
        let starting = starting.with_runs(&with_all, &self.levels);
        match self
            .cluster
            .as_ref()
            .filter(|cluster| !cluster.changes.is_empty())
        {
            Some(tuned) => {
                results.cluster = tuned.with_runs(&with_all, &self.tuned_levels);
                results.starting = Some(starting);
            }
            None => results.cluster = starting,
        }
        if let Some(stored) = &self.broker_down {
            results.without_broker = stored.with_runs(&without_broker, &[]);
        }
        results
    }
}

impl StoredCapacity {
    fn with_runs<'a>(&self, runs: &[&'a BenchRun], levels: &[StoredLevel]) -> Capacity<'a> {
        let at_rate = |rate: Option<u64>| {
            runs.iter().copied().filter(move |run| {
                run.variation.changes == self.changes
                    && run.variation.rate == rate
                    && !run.is_interrupted
                    && run.is_sustained() != Some(false)
            })
        };
        let [lowest, highest] = self.maximum_per_second.unwrap_or([0.0, f64::INFINITY]);
        let maxima = at_rate(None)
            .filter_map(|run| run.load_test.as_ref())
            .filter(|test| {
                test.records_per_second()
                    .is_some_and(|rate| (lowest..=highest).contains(&rate))
            });
        let held = self.sustained_per_second.map(|rate| {
            let runs = Vec::from_iter(at_rate(Some(rate)));
            let tests = runs.iter().filter_map(|run| run.load_test.as_ref());
            let measured = tests.map(|test| test.seconds as i64).sum();
            let mut held = Held {
                rate,
                seconds: self.held_seconds.unwrap_or(measured),
                runs,
                ..Held::default()
            };
            for StoredLevel { percent, rate } in levels {
                let purposes = [Purpose::Level(*percent), Purpose::TunedLevel(*percent)];
                for run in at_rate(Some(*rate)) {
                    if purposes.contains(&run.variation.purpose) {
                        held.levels.entry(*percent).or_default().push(run);
                    }
                }
            }
            held
        });
        Capacity {
            changes: self.changes.clone(),
            maxima: maxima.collect(),
            held,
            failed: self.failed_per_second,
        }
    }
}
