//! Runs a benchmark on one cluster. Each of its runs is an ordinary run, with topics of its own.
//!
//! A run starts while the load of the one before it is still on, so that credit, queues and caches cannot recover between them.

use std::path::Path;
use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio_util::sync::CancellationToken;

use super::compare::RUNS;
use super::conductor::up_options;
use super::disk::DiskUse;
use super::handover::Handover;
use super::logs::LOGS;
use super::{Ended, MetricsEndpoints, Permissions, RunError, RunOptions, Site, Stop, capabilities, check_cluster, run_at, topics};
use crate::analyze::bench::{Bench, BenchRun, Purpose, Variation};
use crate::analyze::findings::Verdict;
use crate::clock::{Clock, Moment, millis};
use crate::cluster::runtime::{self, Deployment};
use crate::cluster::{self, RunId};
use crate::digits::grouped;
use crate::kafka::admin::Admin;
use crate::plan::{Parsed, Scenario};
use crate::record::run::RunStarted;
use crate::ui::Screen;
use crate::ui::colour::Tone;

/// A run may fill this share of the space above the reserve. The brokers delete the topics of the one before it with a delay.
const DISK_SHARE: f64 = 0.4;

/// One run starts, one has its load on, and one deletes its topics.
const RUNS_AT_ONCE: usize = 3;

/// The run whose result decides what comes next.
struct Current {
    run: BenchRun,
    handover: Arc<Handover>,
    /// Whether its load stays on until the next run's begins.
    hands_over: bool,
}

impl Current {
    fn into_run(self, began: Moment) -> BenchRun {
        let (steady, is_continuous) = self.handover.started.get().copied().unwrap_or((began, false));
        BenchRun { start_ms: millis(steady.since(began)), is_continuous, ..self.run }
    }
}

fn can_overlap(bench: &Bench, variation: &Variation) -> bool {
    bench.can_overlap && variation.measurement.is_some() && !matches!(variation.purpose, Purpose::BrokerDown(_))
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
    pub(crate) screen: &'a Screen,
    pub(crate) clock: &'a Clock,
    pub(crate) stop: &'a Stop,
}

impl BenchRunner<'_> {
    /// Rejects a plan that could not run, before anything starts.
    pub(crate) fn check(plan: &Scenario, site: Site<'_>, permissions: Permissions) -> Result<(), RunError> {
        permissions.check_programs(plan)?;
        check_cluster(site.existing, permissions, plan)?;
        if site.existing.is_none() {
            capabilities::check(plan, |capability| runtime::DEFAULT.supports(&plan.cluster, capability))?;
        }
        super::warnings(plan).map(drop)
    }

    /// The number of records that a run may write without filling the brokers' disks, if their free space is known.
    pub(crate) async fn records_that_fit(plan: &Scenario, site: Site<'_>) -> Result<Option<u64>, RunError> {
        let disk = DiskUse::of(plan, &super::contents::load(plan)?, site.existing).await;
        Ok(disk.records_that_fit().map(|records| ((DISK_SHARE * records) as u64).max(1)))
    }

    /// Returns when the benchmark is complete, or a signal has come. The cluster is removed in any case.
    pub(crate) async fn run(&self, bench: &mut Bench) -> anyhow::Result<()> {
        let spec = (self.plan)(&Variation::PLAN, None)?.plan.cluster;
        // Each run on an existing cluster restores it. Some clusters cannot be reset.
        if self.site.existing.is_some() || !spec.is_reusable() {
            return self.runs(None, bench).await;
        }
        self.stop.catch_panics();
        let mut options = up_options(self.screen, self.clock);
        options.logs_on_failure = Some(self.folder.join(LOGS));
        let id = RunId::fresh(self.clock);
        let cluster = tokio::select! {
            biased;
            () = self.stop.requested() => return Ok(()),
            cluster = runtime::DEFAULT.start(&spec, &id, &options) => cluster.map_err(RunError::from)?,
        };
        let outcome = self.runs(Some(&cluster), bench).await;
        self.screen.stage("removing the cluster");
        let removed = cluster.teardown().await;
        outcome.and(removed.map_err(|error| RunError::from(error).into()))
    }

    /// After an error, it waits for the runs that have started, so that they remove their topics.
    async fn runs(&self, cluster: Option<&Arc<dyn Deployment>>, bench: &mut Bench) -> anyhow::Result<()> {
        let (began, mut running) = (self.clock.now(), FuturesUnordered::new());
        let (mut first, mut outcome) = (None, Ok(()));
        let mut current: Option<Current> = None;
        // Ends the load that is waiting for the next run.
        let mut previous: Option<CancellationToken> = None;
        loop {
            if current.is_none() && running.len() < RUNS_AT_ONCE {
                match bench.results().next.filter(|_| outcome.is_ok() && self.stop.cause().is_none()) {
                    Some(next) if running.is_empty() || (can_overlap(bench, &next) && next.pause.is_zero()) => {
                        let (index, is_shared) = (bench.runs.len(), can_overlap(bench, &next));
                        let started = current.insert(self.begin(bench, next.clone(), previous.clone()));
                        let handover = Arc::clone(&started.handover);
                        running.push(async move { (index, Box::pin(self.run_one(cluster, index, &next, is_shared, handover)).await) });
                    }
                    _ => previous.iter().for_each(CancellationToken::cancel),
                }
            }
            let measuring = current.as_ref().map(|current| Arc::clone(&current.handover)).filter(|handover| !handover.end.is_cancelled());
            let (index, ended) = tokio::select! {
                Some(handover) = async { measuring.as_ref()?.measured.cancelled().await; measuring.as_ref() } => {
                    match current.take_if(|current| current.hands_over && handover.result.get().is_some()) {
                        Some(measured) => {
                            previous = Some(handover.end.clone());
                            self.add(bench, BenchRun { load_test: handover.result.get().cloned(), ..measured.into_run(began) });
                        }
                        None => handover.end.cancel(),
                    }
                    continue;
                }
                Some(ended) = running.next() => ended,
                else => return outcome,
            };
            let new = current.take_if(|_| index == bench.runs.len()).map(|current| current.into_run(began));
            first = first.or_else(|| ended.as_ref().ok()?.taken.started().cloned());
            outcome = outcome.and(self.complete(bench, index, new, ended));
            outcome = outcome.and(first.iter().filter(|_| !bench.runs.is_empty()).try_for_each(|first| (self.save)(bench, first)));
            if let Some(current) = current.as_ref().filter(|_| outcome.is_err()) {
                current.handover.end.cancel();
            }
        }
    }

    fn begin(&self, bench: &Bench, variation: Variation, previous: Option<CancellationToken>) -> Current {
        let Variation { measurement, names_limit, .. } = variation;
        self.screen.note(Tone::Plain, &format!("run {}, {}: starting", bench.runs.len() + 1, variation.describe()));
        let metrics = if names_limit { self.metrics.clone() } else { MetricsEndpoints::default() };
        Current {
            handover: Arc::new(Handover { measurement, names_limit, metrics, previous, ..Handover::default() }),
            hands_over: can_overlap(bench, &variation) && !names_limit,
            run: BenchRun::new(directory(bench.runs.len()), variation),
        }
    }

    async fn run_one(
        &self,
        cluster: Option<&Arc<dyn Deployment>>,
        index: usize,
        variation: &Variation,
        is_shared: bool,
        handover: Arc<Handover>,
    ) -> anyhow::Result<Ended> {
        let _ = tokio::time::timeout(variation.pause, self.stop.requested()).await;
        // On an existing cluster, every run has a prefix.
        let namespace = cluster.filter(|_| is_shared).map(|_| format!("run{}-", index + 1));
        let plan = (self.plan)(variation, namespace.as_deref())?;
        let mut options = RunOptions::new(&plan, self.site, self.permissions, Some(self.folder.join(directory(index))));
        (options.lent, options.handover) = (cluster.cloned(), Some(handover));
        let ended = run_at(&options, &self.screen.of_a_part(), self.clock, self.stop).await?;
        if let Some((cluster, namespace)) = cluster.zip(namespace).filter(|_| self.stop.cause().is_none()) {
            let admin = Admin::new(cluster::bootstrap(cluster.nodes()), cluster.access().clients.named("chaos-admin"), self.clock.clone());
            topics::delete_all(&admin, cluster.nodes(), &namespace).await?;
        }
        Ok(ended)
    }

    /// `new` is the run, unless the benchmark has it already.
    fn complete(&self, bench: &mut Bench, index: usize, mut new: Option<BenchRun>, ended: anyhow::Result<Ended>) -> anyhow::Result<()> {
        let ended = match ended {
            Ok(ended) => ended,
            Err(error) => {
                // A policy can forbid the topic of a trial.
                let is_refused = matches!(error.downcast_ref(), Some(RunError::Topics(_)));
                let Some(run) = new.filter(|run| is_refused && matches!(run.variation.purpose, Purpose::Trial(_))) else {
                    return Err(error);
                };
                self.add(bench, BenchRun { run: None, problem: Some(format!("{error:#}")), ..run });
                return Ok(());
            }
        };
        if ended.taken.findings.verdict != Verdict::Interrupted {
            new.as_mut()
                .or(bench.runs.get_mut(index))
                .into_iter()
                .for_each(|run| run.complete(&ended.taken.findings, ended.taken.diagnosis()));
            new.into_iter().for_each(|run| self.add(bench, run));
        }
        Ok(ended.left_behind.map_or(Ok(()), Err)?)
    }

    fn add(&self, bench: &mut Bench, run: BenchRun) {
        let shortfall = run.problem.as_ref().or(run.load_test.as_ref().and_then(|test| test.shortfall.as_ref()));
        let rate = run.records_per_second().map_or_else(|| "unknown".to_owned(), |rate| grouped(rate.round() as u64));
        let (tone, why) = shortfall.map_or((Tone::Good, String::new()), |why| (Tone::Warning, format!("; {why}")));
        self.screen.note(tone, &format!("run {}: {rate} records/s{why}", bench.runs.len() + 1));
        bench.runs.push(run);
    }
}

fn directory(index: usize) -> String {
    format!("{RUNS}/{:02}", index + 1)
}
