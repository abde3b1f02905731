//! The search for the highest load at which a plan passes. Pure.
//!
//! The load is doubled until a run does not pass, and the remaining interval is then bisected. An
//! inconclusive run is repeated once. A run that has passed is repeated if the cluster has since
//! been overloaded at a lower throughput, as happens when a burst ends.

use serde::Serialize;

use super::findings::{ExpectationFinding, Quantiles, Verdict};
use super::verdict::Class;
use crate::Findings;
use chaos_common::digits::grouped;
use chaos_common::ordering::CollectTree;

/// The search goes down to this fraction of its first load.
const LOWEST_DIVISOR: u64 = 16;

/// The dimension of the load that the search increases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Axis {
    Rate,
    Clients,
}

impl Axis {
    pub fn unit(self) -> &'static str {
        if self == Self::Rate {
            "records/s"
        } else {
            "producers"
        }
    }

    pub fn describe(self, load: u64) -> String {
        format!("{} {}", grouped(load), self.unit())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Passed,
    Failed,
    GeneratorLimit,
    Unknown,
}

#[derive(Clone, Debug, Serialize)]
pub struct SearchRun {
    /// Its directory, relative to that of the search.
    pub run: String,
    pub load: u64,
    pub outcome: Outcome,
    pub reason: Option<String>,
    /// This and the latency are those of the baseline.
    pub records_per_second: Option<f64>,
    pub latency_p99_us: Option<u64>,
    pub longest_outage_ms: i64,
    pub expectations: Vec<ExpectationFinding>,
    /// The throughput at the end of the baseline, if a queue was growing.
    #[serde(skip)]
    pub(crate) overloaded_at: Option<f64>,
}

impl SearchRun {
    pub fn of(run: String, load: u64, findings: &Findings) -> Self {
        let unsent: u64 = findings.accounts.iter().map(|account| account.unsent).sum();
        let limit = findings
            .reason_codes
            .iter()
            .position(|code| matches!(code.class, Class::GeneratorLimit | Class::GeneratorLate));
        let overload = findings.overload.as_ref();
        let reason = |at: usize| findings.reasons.get(at).cloned();
        let is_damaged = findings.reason_codes.first().is_some_and(|code| {
            matches!(
                code.class,
                Class::Aborted | Class::Interrupted | Class::Hang | Class::Damage
            )
        });
        let (outcome, reason) = match findings.verdict {
            // The cluster did not get this load on time.
            _ if findings.lateness.is_late() && !is_damaged => {
                (Outcome::GeneratorLimit, findings.lateness.describe())
            }
            // The plan may have no expectation about unsent records, but the cluster did not
            // sustain this load.
            Verdict::Pass if unsent > 0 => (
                Outcome::Failed,
                Some(format!(
                    "{} records were due but never sent",
                    grouped(unsent)
                )),
            ),
            Verdict::Pass => overload.map_or((Outcome::Passed, None), |overload| {
                (Outcome::Failed, Some(overload.reason.clone()))
            }),
            Verdict::Fail | Verdict::Hang => (Outcome::Failed, reason(0)),
            Verdict::Unknown | Verdict::Interrupted => limit
                .map_or((Outcome::Unknown, reason(0)), |at| {
                    (Outcome::GeneratorLimit, reason(at))
                }),
        };
        Self {
            run,
            load,
            outcome,
            reason: reason.map(|reason| {
                if outcome == Outcome::Failed {
                    findings.with_errors(reason)
                } else {
                    reason
                }
            }),
            records_per_second: findings.traffic.baseline.records_per_second,
            latency_p99_us: findings
                .traffic
                .baseline
                .latency
                .and_then(Quantiles::reliable_p99_us),
            longest_outage_ms: findings
                .incidents
                .iter()
                .map(|incident| incident.overall.longest_outage_ms)
                .max()
                .unwrap_or(0),
            expectations: findings.expectations.clone(),
            overloaded_at: overload.map(|overload| overload.final_per_second),
        }
    }

    fn is_conclusive(&self) -> bool {
        matches!(self.outcome, Outcome::Passed | Outcome::Failed)
    }
}

#[derive(Clone, Debug, Serialize)]
pub struct Search {
    pub plan: String,
    pub raised: Axis,
    pub from: u64,
    pub to: u64,
    /// The search ends when the lowest load that did not pass is at most this much above the
    /// highest that did.
    pub precision_percent: u64,
    #[serde(skip)]
    pub thresholds: Vec<f64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_unoptimised: bool,
    /// In the order in which they ran.
    pub runs: Vec<SearchRun>,
}

impl Search {
    /// The last run at each load.
    pub fn last_runs(&self) -> Vec<&SearchRun> {
        let by_load: std::collections::BTreeMap<u64, &SearchRun> = self
            .runs
            .iter()
            .map(|point| (point.load, point))
            .collect_tree();
        by_load.into_values().collect()
    }

    /// The highest passing load below the lowest load that did not pass, and the run at the latter.
    pub fn bounds(&self) -> (Option<u64>, Option<&SearchRun>) {
        let last_runs = self.last_runs();
        let passed = last_runs
            .iter()
            .take_while(|point| point.outcome == Outcome::Passed)
            .count();
        (
            last_runs[..passed].last().map(|point| point.load),
            last_runs.get(passed).copied(),
        )
    }

    /// The load of the next run, or `None` if the search is complete.
    pub fn next(&self) -> Option<u64> {
        let Some(last) = self.runs.last() else {
            return Some(self.from);
        };
        if !last.is_conclusive()
            && self
                .runs
                .iter()
                .filter(|point| point.load == last.load)
                .count()
                == 1
        {
            return Some(last.load);
        }
        match self.bounds() {
            (passed, None) => passed
                .filter(|passed| *passed < self.to)
                .map(|passed| passed.saturating_mul(2).min(self.to)),
            // The result is unknown for a reason other than the load.
            (None, Some(limit)) if limit.outcome == Outcome::Unknown => None,
            (None, Some(limit)) => {
                Some(limit.load / 2).filter(|load| *load >= (self.from / LOWEST_DIVISOR).max(1))
            }
            (Some(passed), Some(_)) if self.is_outdated(passed) => Some(passed),
            (Some(passed), Some(limit)) => (limit.load - passed
                > (passed * self.precision_percent / 100).max(1))
            .then(|| passed.midpoint(limit.load)),
        }
    }

    /// Whether a later run was overloaded below the throughput with which this load has passed.
    fn is_outdated(&self, load: u64) -> bool {
        let Some(at) = self.runs.iter().rposition(|run| run.load == load) else {
            return false;
        };
        self.runs[at..].iter().any(|later| {
            later
                .overloaded_at
                .zip(self.runs[at].records_per_second)
                .is_some_and(|(now, then)| now < then)
        })
    }

    pub fn conclusion(&self) -> [String; 2] {
        let (passed, limit) = self.bounds();
        let describe = |load| self.raised.describe(load);
        let capacity = match (passed, limit.map(|limit| limit.outcome)) {
            (None, _) => "no load passed".to_owned(),
            (Some(passed), Some(Outcome::Failed)) if self.next().is_none() => describe(passed),
            (Some(passed), _) => format!("at least {}", describe(passed)),
        };
        let why = limit.map(|limit| {
            (
                limit.outcome,
                describe(limit.load),
                limit.reason.as_deref().unwrap_or_default(),
            )
        });
        let mut detail = match why {
            None if self.next().is_none() => {
                "Every load passed; raise --to to go further.".to_owned()
            }
            None => String::new(),
            Some((Outcome::GeneratorLimit, load, reason)) => {
                format!(
                    "At {load} the load generator was the limit, not the cluster: {reason}. Use \
                     more --workers, or other machines."
                )
            }
            Some((Outcome::Unknown, load, reason)) => {
                format!("At {load} the result was unknown: {reason}.")
            }
            Some((_, load, reason)) => format!("At {load} the plan failed: {reason}."),
        };
        detail.extend(self.next().map(|_| " The search is incomplete."));
        [capacity, detail.trim_start().to_owned()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Analysis;
    use crate::fixtures::run_search;
    use chaos_recording::sample::Sample;

    fn up_to(limit: u64, above: Outcome) -> impl Fn(u64, usize) -> Outcome {
        move |load, _| {
            if load <= limit {
                Outcome::Passed
            } else {
                above
            }
        }
    }

    #[test]
    fn the_load_is_doubled_and_bisected_and_the_limit_is_named() {
        use Outcome::*;
        let flaky = |load, run| {
            if run == 1 {
                GeneratorLimit
            } else {
                up_to(500, Failed)(load, run)
            }
        };
        for (search, loads, capacity, detail) in [
            (
                run_search(up_to(500, Failed)),
                &[100, 200, 400, 800, 600, 500, 550][..],
                "500 records/s",
                "At 550 records/s the plan failed: why.",
            ),
            (
                run_search(flaky),
                &[100, 200, 200, 400, 800, 600, 500, 550],
                "500 records/s",
                "At 550",
            ),
            (
                run_search(up_to(110, GeneratorLimit)),
                &[100, 200, 200, 150, 150, 125, 125, 112, 112, 106],
                "at least 106 records/s",
                "generator was the limit",
            ),
            (
                run_search(up_to(9_000, Failed)),
                &[100, 200, 400, 800, 1_600, 3_000],
                "at least 3,000 records/s",
                "raise --to",
            ),
            (
                run_search(up_to(30, Failed)),
                &[100, 50, 25, 37, 31, 28, 29],
                "29 records/s",
                "At 31",
            ),
            (
                run_search(up_to(0, Failed)),
                &[100, 50, 25, 12, 6],
                "no load passed",
                "At 6",
            ),
            (
                run_search(up_to(0, Unknown)),
                &[100, 100],
                "no load passed",
                "was unknown",
            ),
        ] {
            assert_eq!(
                search
                    .runs
                    .iter()
                    .map(|point| point.load)
                    .collect::<Vec<_>>(),
                loads
            );
            let [found, why] = search.conclusion();
            assert!(found == capacity && why.contains(detail), "{found}. {why}");
        }
    }

    #[test]
    fn loads_that_passed_during_a_burst_are_run_again() {
        let sample = run_search(up_to(100, Outcome::Failed));
        let mut search = Search {
            runs: Vec::new(),
            ..sample.clone()
        };
        while let Some(load) = search.next() {
            let capacity = if search.runs.len() < 4 { 9_000 } else { 250 };
            let (outcome, overloaded_at) = if load <= capacity {
                (Outcome::Passed, None)
            } else {
                (Outcome::Failed, Some(250.0))
            };
            let records_per_second = Some(load.min(capacity) as f64);
            search.runs.push(SearchRun {
                load,
                outcome,
                overloaded_at,
                records_per_second,
                ..sample.runs[0].clone()
            });
        }
        assert_eq!(search.bounds().0, Some(250));
    }

    #[test]
    fn a_late_generator_and_a_backlog_are_distinguished_from_a_pass() {
        let outcome = |lateness_us, unsent| {
            let load = Sample::new(&[("g", 1)])
                .load("g", -2, 19)
                .second("g", 19, |second| second.counts.due += unsent);
            let analysis = Analysis::of_sample(&load.generator(-2, 20, lateness_us).end(20_000));
            SearchRun::of(String::new(), 1, analysis.findings()).outcome
        };
        assert_eq!(
            [outcome(1_000, 0), outcome(30_000, 0), outcome(1_000, 5)],
            [Outcome::Passed, Outcome::GeneratorLimit, Outcome::Failed]
        );
    }

    #[test]
    fn a_queue_that_grows_during_the_baseline_fails_although_every_record_is_sent() {
        let reason = |acknowledged: u64| {
            let plan = "name = 'p'\naudit = { read = 'none' }\nphases = { steady = '10s' }\ntopic \
                        = [{ name = 't', partitions = 1, replication = 1 }]\nproducers = [{ name \
                        = 'g', topics = ['t'], rate = '1000/s' }]\n";
            let mut sample = Sample::new(&[("g", 1)])
                .started(|run| run.plan_text = plan.to_owned())
                .load("g", -2, 0);
            for second in 0..20 {
                let ok = if second < 10 {
                    acknowledged
                } else {
                    2_000 - acknowledged
                };
                sample = sample.second("g", second, |row| {
                    row.counts.due = 1_000;
                    row.counts.sent = 1_000;
                    row.counts.ok = ok;
                });
            }
            let analysis = Analysis::of_sample(&sample.generator(-2, 20, 1_000).end(20_000));
            let run = SearchRun::of(String::new(), 1, analysis.findings());
            (run.outcome, run.reason)
        };
        assert_eq!(reason(1_000), (Outcome::Passed, None));
        assert_eq!(
            reason(900),
            (
                Outcome::Failed,
                Some("the producers' queue grew by 100 records/s".to_owned())
            )
        );
    }
}
