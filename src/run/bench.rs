//! Runs a benchmark on one cluster. Each of its runs is an ordinary run, with topics of its own.
//!
//! A run starts while the load of the one before it is still on, so that credit, queues and caches
//! cannot recover between them.

use std::path::Path;
use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio_util::sync::CancellationToken;

use super::compare::RUNS;
use super::disk::disk_use;
use super::handover::Handover;
use super::{
    Ended, MetricsEndpoints, Permissions, RunError, RunOptions, Series, Site, capabilities,
    check_cluster,
};
use crate::ui::colour::Tone;
use chaos_analysis::bench::{Bench, BenchRun, Purpose, Variation};
use chaos_analysis::findings::Verdict;
use chaos_cluster::runtime;
use chaos_common::clock::{Moment, millis};
use chaos_common::digits::grouped;
use chaos_plan::{Parsed, Scenario};
use chaos_recording::run::RunStarted;

/// A run may fill this share of the space above the reserve. The brokers delete the topics of the
/// one before it with a delay.
const DISK_SHARE: f64 = 0.4;

/// One run starts, one has its load on, and one deletes its topics.
const RUNS_AT_ONCE: usize = 3;

/// The run whose result decides what comes next.
struct Current {
    run: BenchRun,
    handover: Arc<Handover>,
    /// Whether its load stays on until the next run's begins.
    hands_over: bool,
    /// Other runs had not ended when it began.
    is_beside_others: bool,
}

impl Current {
    /// Whether it failed before its load, and a limit on connections or partitions can explain
    /// that. A trial's topic may be refused anyway.
    fn may_start_alone(&self, error: &anyhow::Error) -> bool {
        let is_of_cluster = match error.downcast_ref() {
            Some(RunError::Topics(error)) => {
                error.code().is_none() || !matches!(self.run.variation.purpose, Purpose::Trial(_))
            }
            Some(RunError::Cluster(error)) => !error.is_request_fault(),
            other => matches!(other, Some(RunError::TopicsNotAgreed { .. })),
        };
        is_of_cluster && self.is_beside_others && self.handover.started.get().is_none()
    }

    fn into_run(self, began: Moment) -> BenchRun {
        let (steady, is_continuous) = self
            .handover
            .started
            .get()
            .copied()
            .unwrap_or((began, false));
        let controller_wait_ms = self
            .handover
            .controller_wait
            .get()
            .copied()
            .map_or(0, millis);
        BenchRun {
            start_ms: millis(steady.since(began)),
            is_continuous,
            controller_wait_ms,
            ..self.run
        }
    }
}

fn can_overlap(bench: &Bench, variation: &Variation) -> bool {
    bench.can_overlap
        && variation.measurement.is_some()
        && !matches!(variation.purpose, Purpose::BrokerDown(_))
}

pub(crate) struct BenchRunner<'a> {
    /// Also takes the run's namespace, if it needs one.
    pub(crate) plan: &'a dyn Fn(&Variation, Option<&str>) -> anyhow::Result<Parsed>,
    /// Saves the results so far, with the description of the first run.
    pub(crate) save: &'a dyn Fn(&Bench, &RunStarted) -> anyhow::Result<()>,
    pub(crate) site: Site<'a>,
    pub(crate) permissions: Permissions,
    pub(crate) metrics: &'a MetricsEndpoints,
    pub(crate) folder: &'a Path,
    pub(crate) series: &'a Series<'a>,
}

impl BenchRunner<'_> {
    /// Rejects a plan that could not run, before anything starts.
    pub(crate) fn check(
        plan: &Scenario,
        site: Site<'_>,
        permissions: Permissions,
    ) -> Result<(), RunError> {
        permissions.check_programs(plan)?;
        check_cluster(site.existing, permissions, plan)?;
        if site.existing.is_none() {
            capabilities::check(plan, |capability| {
                runtime::DEFAULT.supports(&plan.cluster, capability)
            })?;
        }
        super::warnings(plan).map(drop)
    }

    /// The number of records that a run may write without filling the brokers' disks, if their free
    /// space is known.
    pub(crate) async fn records_that_fit(
        plan: &Scenario,
        site: Site<'_>,
    ) -> Result<Option<u64>, RunError> {
        if site
            .existing
            .is_some_and(|existing| existing.skips_disk_estimate)
        {
            return Ok(None);
        }
        Ok(disk_use(plan, site)
            .await?
            .records_that_fit()
            .map(|records| ((DISK_SHARE * records) as u64).max(1)))
    }

    /// Returns when the benchmark is complete, or a signal has come. The cluster is removed in any
    /// case.
    pub(crate) async fn run(&self, bench: &mut Bench) -> anyhow::Result<()> {
        self.series.execute(self.runs(bench)).await
    }

    /// After an error, it waits for the runs that have started, so that they remove their topics.
    async fn runs(&self, bench: &mut Bench) -> anyhow::Result<()> {
        let plan = (self.plan)(&Variation::PLAN, None)?.plan;
        // Each run on an existing cluster restores it. Some clusters cannot be reset.
        if self.site.existing.is_none() && plan.cluster.is_reusable() {
            self.series.start_cluster(&plan, self.folder).await?;
        }
        let began = self.series.clock.now();
        let mut running = FuturesUnordered::new();
        let mut first = None;
        let mut outcome = Ok(());
        let mut current: Option<Current> = None;
        // Ends the load that is waiting for the next run.
        let mut previous: Option<CancellationToken> = None;
        let mut must_run_alone = false;
        loop {
            if current.is_none() && running.len() < RUNS_AT_ONCE {
                match bench
                    .results()
                    .next
                    .filter(|_| outcome.is_ok() && self.series.may_continue())
                {
                    Some(next)
                        if running.is_empty()
                            || (can_overlap(bench, &next)
                                && next.pause.is_zero()
                                && !must_run_alone) =>
                    {
                        let index = bench.runs.len();
                        let is_shared = can_overlap(bench, &next);
                        let started = current.insert(self.begin(
                            bench,
                            next.clone(),
                            previous.clone(),
                            !running.is_empty(),
                        ));
                        let handover = Arc::clone(&started.handover);
                        running.push(async move {
                            (
                                index,
                                Box::pin(self.run_one(index, &next, is_shared, handover)).await,
                            )
                        });
                    }
                    _ => {
                        if let Some(item) = &previous {
                            item.cancel();
                        }
                    }
                }
            }
            let measuring = current
                .as_ref()
                .map(|current| Arc::clone(&current.handover))
                .filter(|handover| !handover.end.is_cancelled());
            let (index, ended) = tokio::select! {
                Some(handover) = async {
                    measuring.as_ref()?.measured.cancelled().await; measuring.as_ref()
                } => {
                    match current.take_if(
                        |current| current.hands_over && handover.result.get().is_some()
                    ) {
                        Some(measured) => {
                            previous = Some(handover.end.clone());
                            self.add(
                                bench,
                                BenchRun {
                                    load_test: handover.result.get().cloned(),
                                    ..measured.into_run(began)
                                }
                            );
                        }
                        None => handover.end.cancel(),
                    }
                    continue;
                }
                Some(ended) = running.next() => ended,
                else => return outcome,
            };
            let new = current.take_if(|_| index == bench.runs.len());
            if let (Some(new), Err(error)) = (&new, &ended)
                && new.may_start_alone(error)
            {
                let text = format!(
                    "run {} could not start beside another, so the runs no longer overlap: {error}",
                    index + 1
                );
                self.series.screen.note(Tone::Warning, &text);
                // If it stays, the next attempt reports that.
                let _ = std::fs::remove_dir_all(self.folder.join(directory(index)));
                must_run_alone = true;
                continue;
            }
            let new = new.map(|current| current.into_run(began));
            first = first.or_else(|| ended.as_ref().ok()?.results.started().cloned());
            outcome = outcome.and(self.complete(bench, index, new, ended));
            outcome = outcome.and(
                first
                    .iter()
                    .filter(|_| !bench.runs.is_empty())
                    .try_for_each(|first| (self.save)(bench, first)),
            );
            if let Some(current) = current.as_ref()
                && outcome.is_err()
            {
                current.handover.end.cancel();
            }
        }
    }

    fn begin(
        &self,
        bench: &Bench,
        variation: Variation,
        previous: Option<CancellationToken>,
        is_beside_others: bool,
    ) -> Current {
        let Variation {
            measurement,
            names_limit,
            ..
        } = variation;
        self.series.screen.note(
            Tone::Plain,
            &format!(
                "run {}, {}: starting",
                bench.runs.len() + 1,
                variation.describe()
            ),
        );
        let metrics = if names_limit {
            self.metrics.clone()
        } else {
            MetricsEndpoints::default()
        };
        Current {
            handover: Arc::new(Handover {
                measurement,
                names_limit,
                metrics,
                previous,
                ..Handover::default()
            }),
            hands_over: can_overlap(bench, &variation) && !names_limit,
            is_beside_others,
            run: BenchRun::new(directory(bench.runs.len()), variation),
        }
    }

    async fn run_one(
        &self,
        index: usize,
        variation: &Variation,
        is_shared: bool,
        handover: Arc<Handover>,
    ) -> anyhow::Result<Ended> {
        let _ = tokio::time::timeout(variation.pause, self.series.stop.requested()).await;
        // On an existing cluster, every run has a prefix.
        let namespace =
            (is_shared && self.series.cluster().is_some()).then(|| format!("run{}-", index + 1));
        let plan = (self.plan)(variation, namespace.as_deref())?;
        let mut options = RunOptions::new(
            &plan,
            self.site,
            self.permissions,
            Some(self.folder.join(directory(index))),
        );
        options.shared_cluster = self.series.cluster();
        options.handover = Some(handover);
        let ended = self
            .series
            .run(&options, &self.series.screen.for_subtask())
            .await?;
        if let Some(namespace) = namespace
            && self.series.may_continue()
        {
            self.series.delete_topics(&namespace).await?;
        }
        Ok(ended)
    }

    /// `new` is the run, unless the benchmark has it already.
    fn complete(
        &self,
        bench: &mut Bench,
        index: usize,
        new: Option<BenchRun>,
        ended: anyhow::Result<Ended>,
    ) -> anyhow::Result<()> {
        let ended = match ended {
            Ok(ended) => ended,
            Err(error) => {
                // A policy can forbid the topic of a trial.
                let is_refused = matches!(error.downcast_ref(), Some(RunError::Topics(_)));
                let Some(run) = new
                    .filter(|run| is_refused && matches!(run.variation.purpose, Purpose::Trial(_)))
                else {
                    return Err(error);
                };
                self.add(
                    bench,
                    BenchRun {
                        run: None,
                        problem: Some(error.to_string()),
                        ..run
                    },
                );
                return Ok(());
            }
        };
        let findings = &ended.results.findings;
        let is_interrupted = findings.verdict == Verdict::Interrupted;
        match (new, bench.runs.get_mut(index)) {
            (Some(mut run), _) => {
                run.is_interrupted = is_interrupted;
                run.complete(findings);
                self.add(bench, run);
            }
            // Its measured time was over before the signal.
            (None, Some(run)) if !is_interrupted => run.complete(findings),
            (None, _) => {}
        }
        Ok(())
    }

    fn add(&self, bench: &mut Bench, run: BenchRun) {
        let shortfall = run.problem.as_ref().or(run
            .load_test
            .as_ref()
            .and_then(|test| test.shortfall.as_ref()));
        let rate = run
            .records_per_second()
            .map_or_else(|| "unknown".to_owned(), |rate| grouped(rate.round() as u64));
        let (tone, why) = shortfall.map_or((Tone::Good, String::new()), |why| {
            (Tone::Warning, format!("; {why}"))
        });
        self.series.screen.note(
            tone,
            &format!("run {}: {rate} records/s{why}", bench.runs.len() + 1),
        );
        bench.runs.push(run);
    }
}

fn directory(index: usize) -> String {
    format!("{RUNS}/{:02}", index + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_cluster::ClusterError;

    #[test]
    fn a_run_is_repeated_alone_only_if_the_overlap_can_explain_its_error() {
        let is_repeated = |is_beside_others, error: fn(String) -> ClusterError| {
            let run = BenchRun::new(directory(1), Variation::PLAN);
            let current = Current {
                run,
                handover: Arc::default(),
                hands_over: true,
                is_beside_others,
            };
            current.may_start_alone(&RunError::Cluster(error(String::new())).into())
        };
        assert!(is_repeated(true, ClusterError::unusable));
        assert!(!is_repeated(false, ClusterError::unusable));
        assert!(!is_repeated(true, ClusterError::misuse));
    }
}
