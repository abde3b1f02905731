//! `--baseline` and `--tolerance`, which make `chaos compare` and `chaos suite` a regression gate.

use std::io::Write;
use std::path::{Path, PathBuf};

use super::{Exit, Output, UsageError};
use chaos_analysis::compare::gate::{BASELINE_RUNS_MIN, Gate, GateSubject, Tolerance};
use chaos_report::markdown::escape;

#[derive(Debug, clap::Args)]
pub(super) struct GateArgs {
    /// Exit with 1 only if the result is worse than the one that this command has stored in DIR
    #[arg(long, value_name = "DIR")]
    baseline: Option<PathBuf>,
    /// How much worse than the baseline a metric may be, such as outage.max=20% or outage.max=2s;
    /// repeatable
    #[arg(
        long, value_name = "METRIC=AMOUNT", requires = "baseline", value_parser = Tolerance::parse
    )]
    pub(super) tolerance: Vec<Tolerance>,
}

/// The stored results, which are read before anything runs.
#[derive(Debug)]
pub(super) struct Baseline {
    subjects: Vec<GateSubject>,
    tolerances: Vec<Tolerance>,
}

impl GateArgs {
    pub(super) fn is_given(&self) -> bool {
        self.baseline.is_some()
    }

    pub(super) fn read(
        &self,
        read: impl FnOnce(&Path) -> anyhow::Result<Vec<GateSubject>>,
    ) -> Result<Option<Baseline>, UsageError> {
        let Some(folder) = &self.baseline else {
            return Ok(None);
        };
        let unusable = |why: String| UsageError(format!("--baseline {}: {why}", folder.display()));
        let subjects = read(folder).map_err(|error| unusable(format!("{error:#}")))?;
        for name in self
            .tolerance
            .iter()
            .map(|tolerance| tolerance.metric.name())
        {
            let of_metric = subjects
                .iter()
                .flat_map(|subject| &subject.values)
                .filter(|((metric, _), _)| *metric == name);
            let runs = of_metric.map(|(_, values)| values.len()).max().unwrap_or(0);
            if runs < BASELINE_RUNS_MIN {
                let advice = format!(
                    "--tolerance needs {BASELINE_RUNS_MIN} to estimate its noise, so record the \
                     baseline with --repeat"
                );
                return Err(unusable(format!(
                    "{name} is known in {runs} of its runs; {advice}"
                )));
            }
        }
        Ok(Some(Baseline {
            subjects,
            tolerances: self.tolerance.clone(),
        }))
    }
}

impl Baseline {
    /// Prints the result after the report, or on standard error if that is JSON.
    pub(super) fn judge(
        &self,
        current: &[GateSubject],
        is_json: bool,
        is_markdown: bool,
    ) -> anyhow::Result<Exit> {
        if is_json {
            self.judge_to(&mut Output::stderr(), current, "", false)
        } else {
            self.judge_to(&mut Output::stdout(), current, "\n", is_markdown)
        }
    }

    fn judge_to(
        &self,
        out: &mut dyn Write,
        current: &[GateSubject],
        separator: &str,
        is_markdown: bool,
    ) -> anyhow::Result<Exit> {
        let gate = Gate::of(&self.subjects, current, &self.tolerances);
        if is_markdown {
            let items: String = gate
                .lines()
                .map(|(label, line)| format!("- {label}: {}\n", escape(line)))
                .collect();
            write!(
                out,
                "{separator}## Against the baseline: {}\n\n{items}",
                gate.verdict().word()
            )?;
        } else {
            write!(out, "{separator}{gate}")?;
        }
        Ok(Exit::from(gate.verdict()))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use chaos_model::MetricId;

    /// Work that was done, and its rate.
    const WORSE_WHEN_LOWER: &str = "
        records.due records.sent records.ok records.found records.ok-per-second consumers.records \
                                    consumers.records-per-second
        backlog.records-per-second backlog.bytes-per-second partitions.cached.min \
                                    partitions.cached.max
        requesters.sent requesters.ok requesters.per-second requesters.per-second.max \
                                    requesters.per-second-per-1000-clients
        group.processed group.follower-partitions group.transactions.committed \
                                    transactions.committed";

    /// Failures, waits and the use of resources. `*` stands for the statistics of a distribution.
    const WORSE_WHEN_HIGHER: &str = "
        records.failed records.indeterminate records.lost records.duplicated records.out-of-order \
                                     records.failed-found
        records.indeterminate-found records.corrupt records.foreign records.failed-percent \
                                     outage.* outage.stalled outage.hang
        latency.* service.* end-to-end.* backlog.drain generator.lateness.* flow.missing \
                                     flow.duplicated flow.out-of-order
        metadata-requests.total metadata-requests.per-second metadata-requests.per-second.max \
                                     metadata-requests.per-second-per-1000-clients
        metadata-requests.per-producer metadata-requests.per-producer.median \
                                     metadata-requests.per-producer-second.max
        metadata-requests.by-age.per-producer metadata-requests.by-start \
                                     metadata-requests.by-new-topic metadata-requests.by-age
        metadata-requests.by-disconnect metadata-requests.by-produce-error \
                                     metadata-requests.by-metadata-error
        metadata-requests.by-no-leader metadata-requests.by-rebootstrap \
                                     metadata-requests.by-producer-id \
                                     metadata-requests.request-bytes
        metadata-requests.response-bytes metadata-requests.response-bytes-per-second \
                                     metadata-requests.round-trip.*
        requesters.failed requesters.request-bytes requesters.response-bytes \
                                     requesters.response-bytes-per-second requesters.round-trip.*
        layer.detected.* layer.committed.* layer.fetched.* layer.broker-cache.* layer.servable.* \
                                     layer.client-cache.* layer.route.*
        layer.delivery.* growth.cached.* growth.first-use.* growth.never first-ack.* \
                                     first-ack.connected.* first-ack.ready.*
        first-ack.metadata.* first-ack.producer-id.* blocked.metadata blocked.memory \
                                     broker.cpu-percent broker.cpu-percent.max
        group.rebalances group.rebalance.max group.revoked group.moved group.pause.max \
                                     group.paused group.paused-at-end group.lag.max
        group.lag.final group.committed-lag.max group.committed-lag.final group.catch-up.max \
                                     group.commit-failures group.new-partition.max
        group.blocked.max group.reprocessed group.skipped group.out-of-order group.truncated \
                                     group.two-owners group.aborted-seen
        group.unread group.output.duplicated group.output.lost group.transactions.aborted
        transactions.aborted transactions.indeterminate transactions.not-atomic \
                                     transactions.open.max";

    fn names(list: &str) -> BTreeSet<String> {
        let statistics = [
            "mean", "median", "p50", "p90", "p95", "p99", "p99.9", "p99.99", "max",
        ];
        list.split_whitespace()
            .flat_map(|name| statistics.map(|statistic| name.replace('*', statistic)))
            .collect()
    }

    /// With a tolerance of 10% and a baseline of 1,000.
    fn exit(metric: &'static str, value: f64) -> Exit {
        let subject = |values| GateSubject {
            values: [((metric, String::new()), values)].into(),
            ..GateSubject::default()
        };
        let args = GateArgs {
            baseline: Some(PathBuf::new()),
            tolerance: vec![Tolerance::parse(&format!("{metric}=10%")).unwrap()],
        };
        let baseline = args
            .read(|_| Ok(vec![subject(vec![990.0, 1_000.0, 1_010.0])]))
            .unwrap()
            .unwrap();
        baseline
            .judge_to(&mut std::io::sink(), &[subject(vec![value])], "", false)
            .unwrap()
    }

    #[test]
    fn every_metric_fails_the_gate_in_one_direction_and_passes_in_the_other() {
        let lists = [WORSE_WHEN_LOWER, WORSE_WHEN_HIGHER].map(names);
        for name in MetricId::all().iter().map(|row| row.name) {
            let expected = match lists.each_ref().map(|list| list.contains(name)) {
                [true, false] => [Exit::Failed, Exit::Success, Exit::Success],
                [false, true] => [Exit::Success, Exit::Success, Exit::Failed],
                _ => panic!("add {name} to one of the two lists"),
            };
            assert_eq!(
                [400.0, 1_000.0, 2_000.0].map(|value| exit(name, value)),
                expected,
                "{name}"
            );
        }
    }
}
