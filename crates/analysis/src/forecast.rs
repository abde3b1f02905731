//! Projects the Metadata load of a larger fleet from runs at several client counts. Pure.
//!
//! Clients do not coordinate, so their requests add up. In steady state each one refreshes once per
//! `metadata.max.age.ms`. A fault adds a burst that does not depend on that age. The estimate pools
//! all runs, and its range is that of the single runs. A large fleet spreads its burst over more
//! seconds than a small one, so the peak has only an upper bound.

use std::collections::BTreeSet;

use serde::Serialize;

use super::Analysis;
use super::findings::Verdict;
use super::parts::RunPart;
use super::settings::MAX_AGE;
use chaos_common::ordering::{CollectTree, Order, Tree};

/// Steady requests that differ by more than this factor from one per client and max.age have
/// another cause.
const EXPLAINED_WITHIN: f64 = 1.25;

/// Metadata requests and the bytes of their responses, per second.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Rates {
    pub requests_per_second: f64,
    /// `None` if the client does not report them.
    pub response_bytes_per_second: Option<f64>,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Measurement {
    pub run: String,
    pub(crate) plan: String,
    pub(crate) group: String,
    pub clients: u32,
    pub max_age_ms: i64,
    pub baseline_seconds: u64,
    pub steady: Rates,
    /// The busiest second after the first step. `None` without steps.
    pub peak: Option<Rates>,
}

impl Measurement {
    /// The error says why the run cannot be used.
    pub fn of(run: String, analysis: &Analysis, group: Option<&str>) -> Result<Self, String> {
        let findings = analysis.finish();
        let started = analysis.run().ok_or("it has no first event")?;
        if matches!(findings.verdict, Verdict::Unknown | Verdict::Interrupted) {
            return Err(format!(
                "its verdict is {}: {}",
                findings.verdict.word(),
                findings.reasons.first().map_or("", String::as_str)
            ));
        }
        let names: Vec<&str> = started
            .groups
            .iter()
            .map(|group| group.name.as_str())
            .collect();
        let group = match (group, &names[..]) {
            (None, [only]) => *only,
            (Some(name), _) if names.contains(&name) => name,
            _ => {
                return Err(format!(
                    "choose one of its producer groups with --group: {}",
                    names.join(", ")
                ));
            }
        };
        let max_age_ms = analysis
            .settings
            .of_group(group, MAX_AGE)
            .filter(|age| *age > 0);
        let max_age_ms = max_age_ms
            .ok_or_else(|| format!("the plan does not set `metadata.max.age.ms` of `{group}`"))?;
        let of_part =
            |is_in: fn(RunPart) -> bool| analysis.storm.clients.aggregate(group, false, is_in);
        let baseline = of_part(|part| part == RunPart::Baseline).ok_or("it has no baseline")?;
        let seconds = analysis.storm.clients.seconds(RunPart::Baseline);
        if seconds.cast_signed() * 1_000 < max_age_ms {
            return Err(format!(
                "its baseline of {seconds} s is shorter than its max.age of {max_age_ms} ms; \
                 lengthen `phases.steady`"
            ));
        }
        let per_second = |sum: u64| sum as f64 / seconds as f64;
        let requests = baseline
            .requests
            .ok_or_else(|| format!("`{group}` does not count its Metadata requests"))?;
        let parts = BTreeSet::of(analysis.storm.clients.parts()).into_iter();
        let parts = parts.filter(|part| matches!(part, RunPart::Step(_) | RunPart::MoreSteps));
        let steps = parts.flat_map(|part| analysis.storm.clients.findings(part));
        let steps: Vec<_> = steps
            .filter(|step| step.group == group && !step.is_requesters)
            .collect();
        let response_bytes_per_second = steps
            .iter()
            .filter_map(|step| step.response_bytes_per_second_max)
            .max()
            .map(|bytes| bytes as f64);
        let peak = steps
            .iter()
            .filter_map(|step| step.requests_per_second_max)
            .max();
        Ok(Self {
            run,
            plan: started.plan.clone(),
            group: group.to_owned(),
            clients: baseline.clients,
            max_age_ms,
            baseline_seconds: seconds,
            steady: Rates {
                requests_per_second: per_second(requests),
                response_bytes_per_second: baseline.response_bytes.map(per_second),
            },
            peak: peak.map(|requests| Rates {
                requests_per_second: requests as f64,
                response_bytes_per_second,
            }),
        })
    }

    /// Steady requests per client and max.age.
    fn refreshes(&self) -> f64 {
        self.steady.requests_per_second * self.max_age_ms as f64 / 1e3 / f64::from(self.clients)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Estimate {
    pub value: f64,
    pub low: f64,
    pub high: f64,
}

/// `None`: some run did not measure it.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Projected {
    pub requests_per_second: Option<Estimate>,
    pub response_bytes_per_second: Option<Estimate>,
}

#[derive(Clone, Debug, Serialize)]
pub struct Projection {
    pub clients: u32,
    pub max_age_ms: i64,
    pub steady: Projected,
    pub(crate) peak: Projected,
    /// The top of the range of `peak`.
    pub peak_at_most: Option<Rates>,
    pub warnings: Vec<String>,
    /// By client count.
    pub runs: Vec<Measurement>,
}

impl Projection {
    /// Without `max_age_ms`, that of the runs is used.
    pub fn of(
        mut runs: Vec<Measurement>,
        clients: u32,
        max_age_ms: Option<i64>,
    ) -> Result<Self, String> {
        runs.order_by_key(|run| run.clients);
        let (Some(first), 2..) = (
            runs.first(),
            runs.iter()
                .map(|run| run.clients)
                .collect_tree::<BTreeSet<_>>()
                .len(),
        ) else {
            let command = "chaos compare PLAN --vary 'producers.*.count=100,300,1000' --repeat 2";
            return Err(format!(
                "a projection needs usable runs at two or more client counts; record them \
                     with:\n  {command}"
            ));
        };
        if let Some(other) = runs
            .iter()
            .find(|run| (&run.plan, &run.group) != (&first.plan, &first.group))
        {
            return Err(format!(
                "{} and {} are of different plans or groups; use runs of one plan",
                first.run, other.run
            ));
        }
        let common_age =
            Some(first.max_age_ms).filter(|age| runs.iter().all(|run| run.max_age_ms == *age));
        let max_age_ms = max_age_ms
            .or(common_age)
            .ok_or("the runs differ in `metadata.max.age.ms`; choose one with --max-age")?;
        let project = |is_peak: bool, rate: fn(Rates) -> Option<f64>| {
            let of_run = |run: &Measurement| {
                let steady = rate(run.steady)?;
                let burst = if is_peak {
                    (rate(run.peak?)? - steady).max(0.0)
                } else {
                    0.0
                };
                Some((
                    steady * run.max_age_ms as f64 / max_age_ms as f64 + burst,
                    f64::from(run.clients),
                ))
            };
            Some(estimate(
                &runs.iter().map(of_run).collect::<Option<Vec<_>>>()?,
                f64::from(clients),
            ))
        };
        let [steady, peak] = [false, true].map(|is_peak| Projected {
            requests_per_second: project(is_peak, |rates| Some(rates.requests_per_second)),
            response_bytes_per_second: project(is_peak, |rates| rates.response_bytes_per_second),
        });
        let peak_at_most = peak.requests_per_second.map(|requests| Rates {
            requests_per_second: requests.high,
            response_bytes_per_second: peak.response_bytes_per_second.map(|bytes| bytes.high),
        });
        let unexplained = runs
            .iter()
            .filter(|run| !(1.0 / EXPLAINED_WITHIN..=EXPLAINED_WITHIN).contains(&run.refreshes()));
        let warning = |run: &Measurement| {
            let hint =
                "make its baseline a multiple of max.age, after a warm-up longer than the ramp";
            format!(
                "in {}, each client sent {:.2} requests per max.age instead of about 1; {hint}",
                run.run,
                run.refreshes()
            )
        };
        Ok(Self {
            clients,
            max_age_ms,
            steady,
            peak,
            peak_at_most,
            warnings: unexplained.map(warning).collect(),
            runs,
        })
    }
}

/// Takes the rate and the client count of each run.
fn estimate(runs: &[(f64, f64)], clients: f64) -> Estimate {
    let (rates, measured) = runs
        .iter()
        .fold((0.0, 0.0), |sum, run| (sum.0 + run.0, sum.1 + run.1));
    let each = || {
        runs.iter()
            .map(|(rate, measured)| rate / measured * clients)
    };
    let rounded = |rate: f64| (rate * 100.0).round() / 100.0;
    Estimate {
        value: rounded(rates / measured * clients),
        low: rounded(each().fold(f64::MAX, f64::min)),
        high: rounded(each().fold(0.0, f64::max)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::measured;
    use chaos_recording::sample::Sample;

    #[test]
    fn steady_load_scales_with_clients_and_age_and_the_burst_only_with_clients() {
        let runs = vec![
            measured(300, 30.0, Some(330.0)),
            measured(100, 9.0, Some(209.0)),
        ];
        let projection = Projection::of(runs, 10_000, Some(20_000)).unwrap();
        assert_eq!(
            projection.steady.requests_per_second,
            Some(Estimate {
                value: 487.5,
                low: 450.0,
                high: 500.0
            })
        );
        assert_eq!(
            projection.peak.requests_per_second,
            Some(Estimate {
                value: 12_987.5,
                low: 10_500.0,
                high: 20_450.0
            })
        );
        assert_eq!(
            projection.peak_at_most,
            Some(Rates {
                requests_per_second: 20_450.0,
                response_bytes_per_second: Some(10_225_000.0)
            })
        );
        assert_eq!(
            (
                projection.steady.response_bytes_per_second.unwrap().value,
                projection.warnings.len()
            ),
            (243_750.0, 0)
        );
    }

    #[test]
    fn unsupported_projections_are_unknown_or_rejected() {
        let projection = Projection::of(
            vec![measured(100, 10.0, None), measured(200, 40.0, Some(90.0))],
            1_000,
            None,
        )
        .unwrap();
        assert_eq!(
            (projection.peak.requests_per_second, projection.max_age_ms),
            (None, 10_000)
        );
        assert!(matches!(
            &projection.warnings[..],
            [warning] if warning.starts_with("in run-200, each client sent 2.00")
        ));
        let error = |other| {
            Projection::of(vec![measured(100, 10.0, None), other], 1_000, None).unwrap_err()
        };
        assert!(error(measured(100, 11.0, None)).contains("two or more client counts"));
        assert!(
            error(Measurement {
                plan: "q".to_owned(),
                ..measured(200, 20.0, None)
            })
            .contains("different plans")
        );
        assert!(
            error(Measurement {
                max_age_ms: 1,
                ..measured(200, 20.0, None)
            })
            .contains("--max-age")
        );
    }

    #[test]
    fn a_run_gives_its_baseline_rate_and_its_peak_unless_the_baseline_is_too_short() {
        let measure = |age: u32| {
            let text = format!(
                "name = 'p'\naudit = {{ read = 'none' }}\ntopic = [{{ name = 't', partitions = 1, \
                 replication = 1 }}]\n[[producers]]\nname = 'g'\ntopics = ['t']\nrate = \
                 '1/s'\nconfig = {{ 'metadata.max.age.ms' = {age} }}"
            );
            let mut run = Sample::new(&[("g", 10)]).started(|run| run.plan_text = text);
            for second in -2..20 {
                run = if second == 12 {
                    run.step(1, "kill", "2", 12_000)
                } else {
                    run
                };
                run = run.metadata_second("g", second, if second == 13 { 30 } else { 2 });
            }
            let analysis = Analysis::of_sample(&run.generator(-2, 20, 1_000).end(20_000));
            Measurement::of("r".to_owned(), &analysis, None)
        };
        let Measurement {
            clients,
            steady,
            peak,
            ..
        } = measure(5_000).unwrap();
        assert_eq!(
            (
                clients,
                steady.requests_per_second,
                peak.unwrap().requests_per_second
            ),
            (10, 2.0, 30.0)
        );
        assert!(
            measure(60_000)
                .unwrap_err()
                .contains("lengthen `phases.steady`")
        );
    }
}
