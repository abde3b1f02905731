//! The results of `chaos bench`: the summary, `bench.json` and `bench.html`.

mod page;
pub mod stored;
mod summary;
mod warnings;

use std::path::Path;

use serde_json::{Value, json};

use chaos_analysis::bench::{Bench, BenchRun, Capacity, Level, Results};
use chaos_analysis::findings::Quantiles;
use chaos_analysis::load_test::model::LoadTest;
use chaos_common::ids::BrokerId;
use chaos_recording::error::Result;
use chaos_recording::files::replace;
use chaos_recording::run::RunStarted;

const JSON: &str = "bench.json";
pub const PAGE: &str = "bench.html";
const FORMAT: u64 = 1;

type Latency = fn(&LoadTest) -> Option<Quantiles>;
const LATENCIES: [(&str, Latency); 2] = [
    ("Produce", |test| test.latency),
    ("End to end", |test| test.end_to_end),
];

pub struct Report<'a> {
    pub bench: &'a Bench,
    pub results: Results<'a>,
    first: &'a RunStarted,
    /// What the options or files asked for without effect. The command has printed it already.
    option_warnings: &'a [String],
    /// What limits the meaning of the results.
    warnings: Vec<String>,
    /// The processes that ran producers.
    workers: u32,
}

fn p99_us(run: &BenchRun, latency: Latency) -> Option<u64> {
    latency(run.load_test.as_ref()?)?.reliable_p99_us()
}

/// The lowest, the median and the highest p99 of these runs.
fn p99_spread_us(runs: &[&BenchRun], latency: Latency) -> Option<[u64; 3]> {
    let mut all = Vec::from_iter(runs.iter().filter_map(|run| p99_us(run, latency)));
    all.sort_unstable();
    Some([
        *all.first()?,
        all[(all.len() - 1) / 2].midpoint(all[all.len() / 2]),
        *all.last()?,
    ])
}

fn capacity_json(capacity: &Capacity<'_>) -> Option<Value> {
    Some(json!({
        "maximum_per_second": capacity.maximum()?,
        "sustained_per_second": capacity.rate(),
        "held_seconds": capacity.held.as_ref().map(|held| held.seconds),
        "failed_per_second": capacity.failed,
        "changes": capacity.changes,
    }))
}

impl<'a> Report<'a> {
    /// `scraped` are the brokers that have a metrics endpoint.
    pub fn new(
        bench: &'a Bench,
        first: &'a RunStarted,
        option_warnings: &'a [String],
        workers: u32,
        scraped: &[BrokerId],
    ) -> Self {
        let results = bench.results();
        Self {
            warnings: warnings::all(bench, &results, first, scraped),
            bench,
            results,
            first,
            option_warnings,
            workers,
        }
    }

    /// The latency curves that were measured, each with the name of its settings.
    fn latency_curves(&self) -> Vec<(&'static str, Vec<Level<'_, 'a>>)> {
        let both = [
            ("tuned settings", self.results.tuned_levels()),
            ("your settings", self.results.starting().levels().collect()),
        ];
        both.into_iter()
            .filter(|(_, levels)| !levels.is_empty())
            .collect()
    }

    pub fn json(&self) -> String {
        let Self {
            bench,
            results,
            first,
            ..
        } = self;
        let level = |(percent, runs): Level<'_, '_>| {
            let spreads = LATENCIES.map(|(_, latency)| p99_spread_us(runs, latency));
            let [produce, end_to_end] = spreads.map(|spread| {
                spread
                    .map(|[low, median, high]| (median, [low, high]))
                    .unzip()
            });
            json!({
                "percent": percent,
                "rate": runs[0].variation.rate,
                "runs": runs.len(),
                "latency_p99_us": produce.0,
                "latency_p99_range_us": produce.1,
                "end_to_end_p99_us": end_to_end.0,
                "end_to_end_p99_range_us": end_to_end.1,
            })
        };
        let highest = results.starting().maximum().map(|[_, highest]| highest);
        let document = json!({
            "format": FORMAT,
            "plan": bench.plan,
            "is_complete": results.next.is_none(),
            "records_per_second": highest.or_else(|| bench.runs.first()?.records_per_second()),
            "sustained_per_second": results.starting().rate(),
            "cluster": capacity_json(&results.cluster),
            "is_lower_bound": results.cluster.maximum().map(|_| results.is_lower_bound()),
            "starting_settings": capacity_json(results.starting()),
            "broker_down": capacity_json(&results.without_broker),
            "catch_up": results.catch_up(),
            "burst": results.burst,
            "levels": results.starting().levels().map(level).collect::<Vec<_>>(),
            "tuned_levels": results.tuned_levels().into_iter().map(level).collect::<Vec<_>>(),
            "limit": results.limit,
            "unusable_run": results.unusable.and_then(|run| run.run.as_ref()),
            "warnings": ([self.option_warnings, &self.warnings].concat()),
            "workers": self.workers,
            "versions": first.versions,
            "machine": first.machine,
            "runs": bench.runs.iter().filter(|run| run.run.is_some()).collect::<Vec<_>>(),
        });
        format!("{document:#}\n")
    }

    /// Replaces both files.
    pub fn write(&self, folder: &Path) -> Result<()> {
        replace(&folder.join(JSON), self.json().as_bytes())?;
        self.write_page(folder)
    }

    pub fn write_page(&self, folder: &Path) -> Result<()> {
        replace(&folder.join(PAGE), self.page().as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_analysis::bench::Variation;

    #[test]
    fn a_spread_has_the_median_and_the_range_of_the_runs_with_enough_records() {
        let runs = [
            (900, 5_000),
            (100, 5_000),
            (7_000, 3),
            (200, 5_000),
            (400, 5_000),
        ]
        .map(|(p99_us, count)| {
            let latency = Some(Quantiles {
                count,
                p99_us,
                ..Quantiles::default()
            });
            BenchRun {
                load_test: Some(LoadTest {
                    latency,
                    ..LoadTest::default()
                }),
                ..BenchRun::new(String::new(), Variation::PLAN)
            }
        });
        let spread = |count: usize| p99_spread_us(&runs.each_ref()[..count], LATENCIES[0].1);
        assert_eq!(
            [0, 4, 5].map(spread),
            [None, Some([100, 200, 900]), Some([100, 300, 900])]
        );
    }
}
