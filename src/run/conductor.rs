//! Drives a run from start to end, including every exit path.
//!
//! ```text
//! folder -> cluster up -> topics -> load (groups, phases, steps) -> cluster down, beside the last analysis
//! ```
//!
//! The cluster is always torn down: normally here, or by its own guard if this future is dropped or
//! panics.

mod guarding;
mod loading;
mod logs;
#[cfg(test)]
pub(super) mod tests;

use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::try_join_all;
use tokio::sync::SetOnce;
use tokio_util::sync::DropGuard;

pub(super) use self::logs::LOGS;
use self::logs::REUSED_CLUSTER_NOTE;
use super::intake::{Intake, PendingResults, RunResults};
use super::load_test::StorageCheck;
use super::metrics::MetricsEndpoint;
use super::phases::PhaseMachine;
use super::requests::REQUESTS;
use super::stop::{self, Stop, StopCause};
use super::supervisor::Supervisor;
use super::{
    RunError, RunOptions, audit, broker_config, capabilities, contents, disk, started,
    stop_conditions, topics, workers,
};
use crate::ui::Screen;
use crate::ui::colour::Tone;
use chaos_audit::Ledger;
use chaos_audit::ledger::RECORDS_MAX;
use chaos_cluster::runtime::{Deployment, Runtime};
use chaos_cluster::{ClusterError, Progress, RunId, UpOptions};
use chaos_common::clock::{Clock, Moment};
use chaos_common::digits::counted;
use chaos_common::masking::Masked;
use chaos_engine::worker::Fleet;
use chaos_engine::workload::{SetupContext, Warnings, Workload};
use chaos_kafka::admin::Admin;
use chaos_load::content::Contents;
use chaos_recording::channel::{self, EventSink};
use chaos_recording::event::Event;
use chaos_recording::folder::RunFolder;
use chaos_recording::steps::{EndCause, RunEvent};
use chaos_recording::unapplied::Unapplied;
use chaos_report::results::Results;
use chaos_steps::fault::Guards;

/// The delay before the first record is due, which gives all clients time to be created.
const LOAD_LEAD: Duration = Duration::from_millis(300);

/// A run that has ended.
#[derive(Debug)]
pub struct Ended {
    /// The run's results.
    pub(crate) results: RunResults,
    /// The signal that ended the run early, if any.
    pub(crate) interrupted: Option<&'static str>,
    /// The error, if the cluster could not be removed.
    pub(crate) left_behind: Option<ClusterError>,
    /// Whether every fault still active at the end was undone. If not, a shared cluster is not in its
    /// original state.
    pub(crate) is_healed: bool,
}

pub(super) enum ClusterSource<'a> {
    /// The run starts or attaches to a cluster, and tears it down.
    Runtime(&'a dyn Runtime),
    /// The run resets this cluster, unless it has a namespace there; the caller tears it down.
    Lent(Arc<dyn Deployment>),
}

/// The directory of `--out`, which must be empty, or else a new one in `results`.
pub(crate) fn results_folder(
    out: Option<&std::path::Path>,
    name: &str,
    clock: &Clock,
) -> Result<RunFolder, RunError> {
    Ok(match out {
        Some(path) => RunFolder::exactly(path)?,
        None => RunFolder::create("results".as_ref(), clock.wall_time_of(clock.now()), name)?,
    })
}

pub(super) async fn run_on(
    source: ClusterSource<'_>,
    id: RunId,
    options: &RunOptions<'_>,
    screen: &Screen,
    clock: &Clock,
    stop: &Stop,
) -> Result<Ended, RunError> {
    options.permissions.check_programs(&options.plan)?;
    let mut warnings = options.warnings.clone();
    let workloads = started::workloads(&options.plan, &mut warnings)?;
    capabilities::check(&options.plan, |capability| match &source {
        ClusterSource::Runtime(runtime) => runtime.supports(&options.plan.cluster, capability),
        ClusterSource::Lent(cluster) => cluster.supports(capability),
    })?;
    for workload in &workloads {
        workload.check_ports()?;
    }
    capabilities::check_machine(&options.plan).await?;
    if options.plan.contents().next().is_some() {
        screen.stage("checking the records");
    }
    let contents = contents::load(&options.plan)?;
    let mut notes = contents::detected_formats(&options.plan, &contents);
    for workload in &workloads {
        let remarks = workload.inspect().await?;
        notes.extend(remarks.notes);
        warnings.extend(remarks.warnings);
    }
    for note in &notes {
        screen.note(Tone::Plain, note);
    }
    let mut disk = disk::DiskUse::default();
    if options.site.existing.is_some() {
        tokio::select! {
            admitted = disk::admit(
                &options.plan, &contents, options.site, screen, clock
            ) => disk = admitted?,
            () = stop.requested() => {}
        }
    }
    warnings.extend(disk.warnings());
    if !contents::awaits_services(&options.plan) {
        contents::resolve_schema_ids(&options.plan, &contents).await?;
    }
    let fleet = options
        .site
        .workers
        .map(|workers| Fleet::new(workers, &options.plan, &contents, &id, clock))
        .transpose()?;
    warnings.extend(fleet.as_ref().and_then(Fleet::warning));
    for warning in &warnings {
        screen.note(Tone::Warning, warning);
    }
    // Bind the port first, so that a conflict is reported before anything starts.
    let metrics = options.metrics.map(MetricsEndpoint::start).transpose()?;
    if let Some(endpoint) = &metrics {
        let address = endpoint.address;
        screen.note(
            Tone::Plain,
            &format!("metrics are at http://{address}/metrics"),
        );
        if !address.ip().is_loopback() {
            screen.note(
                Tone::Warning,
                &format!(
                    "the metrics endpoint has no authentication; anyone who can reach {address} \
                     can read it"
                ),
            );
        }
    }
    let folder = results_folder(options.out.as_deref(), &options.plan.name, clock)?;
    stop.catch_panics();
    let is_existing = options.plan.existing.is_some();
    let is_healed = AtomicBool::new(true);
    let run = Run {
        source,
        options,
        screen,
        clock,
        stop,
        workloads,
        contents,
        disk,
        fleet,
        warnings,
        program_warnings: Warnings::default(),
        program_bytes: Arc::default(),
        unapplied: OnceLock::new(),
        metrics,
        folder,
        id,
        is_existing,
        guards: Arc::default(),
        is_healed,
        late_repair: Arc::default(),
        are_programs_ended: AtomicBool::new(false),
    };
    tracing::info!(run = %run.id, folder = %run.folder.path().display(), "run started");
    let outcome = run.execute().await;
    if outcome.is_err() {
        // `remove_dir` removes only an empty directory, so results are never lost.
        let _ = std::fs::remove_dir(run.folder.path());
    }
    if let Some(rejected) = run
        .metrics
        .as_ref()
        .map(MetricsEndpoint::rejected)
        .filter(|rejected| *rejected > 0)
    {
        screen.note(
            Tone::Warning,
            &format!(
                "{rejected} metrics requests were rejected as malformed, too slow or over the \
                 connection limit"
            ),
        );
    }
    screen.clear();
    outcome
}

pub(super) fn up_options(screen: &Screen, clock: &Clock) -> UpOptions {
    let screen = screen.clone();
    let progress = move |progress: Progress| match progress {
        Progress::Swept { .. }
        | Progress::NotSwept { .. }
        | Progress::PortsTaken { .. }
        | Progress::EngineWarning { .. } => {
            screen.note(Tone::Warning, &progress.to_string());
        }
        Progress::Ready { .. } => screen.note(Tone::Plain, &format!("cluster {progress}")),
        _ => screen.stage(&format!("cluster: {progress}")),
    };
    UpOptions::new(clock.clone(), Arc::new(progress))
}

struct Run<'a> {
    source: ClusterSource<'a>,
    options: &'a RunOptions<'a>,
    screen: &'a Screen,
    clock: &'a Clock,
    stop: &'a Stop,
    workloads: Vec<Box<dyn Workload + 'a>>,
    contents: Contents,
    /// What was admitted on an existing cluster.
    disk: disk::DiskUse,
    fleet: Option<Fleet>,
    warnings: Vec<String>,
    program_warnings: Warnings,
    program_bytes: Arc<AtomicU64>,
    /// Known once the topics exist.
    unapplied: OnceLock<Vec<Unapplied>>,
    metrics: Option<MetricsEndpoint>,
    folder: RunFolder,
    id: RunId,
    /// Whether chaos did not start the cluster, in this run or another.
    is_existing: bool,
    guards: Arc<Guards>,
    is_healed: AtomicBool,
    /// Why a fault has lasted longer than the plan says.
    late_repair: Arc<SetOnce<String>>,
    are_programs_ended: AtomicBool,
}

impl Run<'_> {
    async fn execute(&self) -> Result<Ended, RunError> {
        let Some(cluster) = self.unless_stopped(self.cluster()).await else {
            return self.ended(self.empty_results(None)?.await, None);
        };
        let cluster = cluster?;
        let _notice = cluster
            .needs_lease()
            .then(|| stop::ignore_ctrl_z(self.screen));
        let pending = AssertUnwindSafe(self.measure_guarded(&cluster))
            .catch_unwind()
            .await;
        // The panic hook has recorded the panic message.
        let pending = pending.unwrap_or_else(|_| {
            Err(RunError::Panicked(
                "the run's main task panicked".to_owned(),
            ))
        });
        let mut pending: PendingResults =
            pending.unwrap_or_else(|error| Box::pin(async { Err(error) }));
        // A run that ends with an error or a panic has done neither yet. Its programs could begin a
        // transaction or join a group while the cluster is restored.
        let ((), warnings) = tokio::join!(
            biased;
            self.undo_lasting_faults(&*cluster),
            self.tear_down(&*cluster)
        );
        for warning in &warnings {
            self.screen.note(Tone::Warning, warning);
        }
        let left_workers = workers::remove(self.fleet.as_ref(), self.screen).await;
        if !self.is_existing && !self.is_shared() {
            pending = self.save_logs_if_needed(&*cluster, pending).await;
        }
        if matches!(self.source, ClusterSource::Lent(_)) {
            return self.ended(pending.await, left_workers);
        }
        if let Some(id) = cluster.kept_as() {
            self.screen.note(
                Tone::Plain,
                &format!("the cluster stays up; remove it with: chaos cluster down {id}"),
            );
        } else {
            self.screen.stage(if self.is_existing {
                "restoring the cluster"
            } else {
                "removing the cluster"
            });
        }
        let down = cluster.teardown().await.err();
        // The teardown repeats every repair that is still in the journal, so an earlier warning is
        // no longer true.
        if self.is_existing && down.is_none() && !self.is_healed.load(Ordering::Relaxed) {
            self.screen.note(
                Tone::Warning,
                "another attempt has succeeded: all nodes and broker properties are restored",
            );
        }
        // Only one error can be returned.
        if let (Some(error), Some(_)) = (&left_workers, &down) {
            self.screen.error(&error.to_string());
        }
        self.ended(pending.await, down.or(left_workers))
    }

    /// Whether other runs may be using the cluster, each in its own namespace.
    fn is_shared(&self) -> bool {
        matches!(self.source, ClusterSource::Lent(_)) && self.options.plan.namespace.is_some()
    }

    /// The run's final result. Signals are checked only now, so that one received during teardown
    /// also counts.
    fn ended(
        &self,
        measured: Result<RunResults, RunError>,
        left_behind: Option<ClusterError>,
    ) -> Result<Ended, RunError> {
        let measured = match self.stop.cause() {
            Some(StopCause::Panic(text)) => Err(RunError::Panicked(text.clone())),
            _ => measured,
        };
        if let (Err(_), Some(left_behind)) = (&measured, &left_behind) {
            // Only one error can be returned, so the other is printed.
            self.screen.error(&left_behind.to_string());
        }
        let interrupted = self.stop.cause().and_then(StopCause::signal);
        Ok(Ended {
            results: measured?,
            interrupted,
            left_behind,
            is_healed: self.is_healed.load(Ordering::Relaxed),
        })
    }

    /// A ready cluster: the shared one, a matching kept one, or a new one.
    async fn cluster(&self) -> Result<Arc<dyn Deployment>, RunError> {
        let mut up = up_options(self.screen, self.clock);
        up.keep = self.options.keep;
        up.request_log = self.options.request_log;
        up.seed = self.options.plan.seed;
        up.logs_on_failure = Some(self.folder.file(LOGS));
        let spec = &self.options.plan.cluster;
        let runtime = match &self.source {
            ClusterSource::Runtime(runtime) => runtime,
            ClusterSource::Lent(cluster) if self.is_shared() => return Ok(Arc::clone(cluster)),
            ClusterSource::Lent(cluster) => {
                self.screen.stage("resetting the cluster");
                cluster.reset(spec, &up).await?;
                return Ok(Arc::clone(cluster));
            }
        };
        if self.options.reuse {
            if let Some(cluster) = runtime.attach(spec, &up).await? {
                if self.options.request_log {
                    self.screen.note(
                        Tone::Warning,
                        &format!("{REQUESTS} will not be written: {REUSED_CLUSTER_NOTE}"),
                    );
                }
                return Ok(cluster);
            }
            self.screen.note(
                Tone::Warning,
                "no kept cluster matches this plan; starting a new one",
            );
        }
        let starting = format!(
            "starting {} of Kafka {}",
            chaos_common::digits::counted(spec.layout.brokers().len(), "broker"),
            spec.kafka
        );
        self.screen.stage(if self.is_existing {
            "checking the cluster"
        } else {
            &starting
        });
        Ok(runtime.start(spec, &self.id, &up).await?)
    }

    async fn measure(&self, cluster: &Arc<dyn Deployment>) -> Result<PendingResults, RunError> {
        let warnings = match self.unless_stopped(self.prepare(&**cluster)).await {
            Some(Ok(warnings)) => warnings,
            unprepared => {
                unprepared.transpose()?;
                return self.empty_results(Some(&**cluster));
            }
        };
        let plan = &self.options.plan;
        // Other runs have the audit to find what the brokers dropped.
        let storage = if self.options.handover.is_some() {
            let begun = Box::pin(StorageCheck::begin(plan, &**cluster, self.clock));
            self.unless_stopped(begun).await.flatten()
        } else {
            None
        };
        let load_start = self.clock.now()
            + if self.fleet.is_some() {
                Fleet::LEAD
            } else {
                LOAD_LEAD
            };
        let phases = PhaseMachine::start(
            plan.phases,
            !plan.steps.is_empty() || plan.watch.is_some(),
            load_start,
        );
        let (events, intake, checking) =
            self.open(phases.steady_at, Some(&**cluster), &warnings)?;
        let ledger = Arc::new(Ledger::new(if plan.audit.is_on { RECORDS_MAX } else { 0 }));
        let loaded = self
            .load(
                cluster,
                load_start,
                phases,
                &ledger,
                events.clone(),
                &intake,
            )
            .await;
        drop(checking);
        if loaded.is_ok() {
            if let Some(storage) = &storage {
                self.screen.stage("reading the end offsets");
                let finished = storage.finish(&events, intake.is_all_stored.clone());
                self.unless_stopped(Box::pin(finished)).await;
            }
            // The logs of a shared cluster also have the warnings of other runs.
            if !self.is_shared() {
                self.unless_stopped(super::broker_warnings::record(
                    &**cluster, load_start, self.clock, &events,
                ))
                .await;
            }
            self.audit(&**cluster, &ledger, &events).await;
            self.unless_stopped(self.verify(&**cluster, &events)).await;
        }
        for text in self.tear_down(&**cluster).await {
            events.emit(
                self.clock.now(),
                RunEvent::ProgramWarning {
                    text: Masked::new(&text),
                }
                .into_event(),
            );
        }
        for denied in self.program_warnings.take_denials(&events) {
            events.emit(self.clock.now(), RunEvent::Denied(denied).into_event());
        }
        self.close(&events, loaded.as_ref().err());
        drop(events);
        let pending = intake.finish();
        Ok(Box::pin(async move {
            let results = pending.await?;
            loaded?;
            Ok(results)
        }))
    }

    /// Creates the topics and prepares the workloads, before the start time of the load is fixed.
    /// Returns all warnings so far.
    async fn prepare(&self, cluster: &dyn Deployment) -> Result<Vec<String>, RunError> {
        let plan = &self.options.plan;
        for line in &cluster.topology() {
            self.screen.note(Tone::Plain, line);
        }
        cluster.identify_nodes().await?;
        // Workers need the schema IDs.
        if !contents::awaits_services(plan) {
            self.launch_workers(cluster).await?;
        }
        self.screen.stage("creating topics");
        let admin = Admin::new(
            chaos_cluster::bootstrap(cluster.nodes()),
            cluster.access().clients.named("chaos-admin"),
            self.clock.clone(),
        );
        if matches!(self.source, ClusterSource::Lent(_)) {
            if !self.is_existing && !self.is_shared() {
                topics::restore_coordinators(&admin, cluster.nodes()).await?;
                topics::delete_groups(&admin, cluster.nodes()).await?;
            }
            topics::delete_all(&admin, cluster.nodes(), &plan.prefix()).await?;
        } else if self.options.reuse {
            topics::delete_leftovers(&admin, cluster.nodes(), plan).await?;
        }
        topics::require_existing(&admin, plan).await?;
        let show_wait = |wait| self.screen.note(Tone::Warning, &format!("waiting {wait}"));
        let survey = self.options.site.existing.map(|existing| &existing.survey);
        let created = admin
            .reporting_throttling(
                topics::create(&admin, cluster.nodes(), plan, survey),
                show_wait,
            )
            .await?;
        if let Some(handover) = &self.options.handover {
            handover.controller_wait.get_or_init(|| admin.throttled());
        }
        let first_topic = plan
            .topics
            .first()
            .map(|topic| &topic.name)
            .or(plan.existing_topics.first());
        if let Some(existing) = self.options.site.existing {
            existing
                .endpoint
                .check_lists(&existing.survey, first_topic)
                .await?;
        }
        let mut found = [cluster.warnings(), created.warnings].concat();
        if self.is_existing {
            self.screen.note(
                Tone::Plain,
                &format!("the run's topics and groups begin with {}", plan.prefix()),
            );
        } else {
            found.extend(broker_config::warnings(&admin, cluster.nodes(), plan).await);
        }
        for warning in &found {
            self.screen.note(Tone::Warning, warning);
        }
        for unapplied in self.unapplied.get_or_init(|| created.unapplied) {
            self.screen.note(Tone::Warning, &unapplied.to_string());
        }
        self.screen.stage("preparing clients");
        if let Some(proxy) = cluster.link_proxy() {
            proxy.set_consumers(plan.consumers.iter().map(|consumer| consumer.name.clone()));
        }
        let members = self.fleet.as_ref().map(Fleet::members);
        let setting = SetupContext {
            workers: members.as_ref(),
            ..self.setting(cluster)
        };
        for workload in &self.workloads {
            workload.set_up(setting).await?;
        }
        if contents::awaits_services(plan) {
            contents::resolve_schema_ids(plan, &self.contents).await?;
            self.launch_workers(cluster).await?;
        }
        try_join_all(
            self.workloads
                .iter()
                .map(|workload| workload.prepare(setting)),
        )
        .await?;
        Ok([&self.warnings[..], &found].concat())
    }

    async fn launch_workers(&self, cluster: &dyn Deployment) -> Result<(), ClusterError> {
        let Some(fleet) = &self.fleet else {
            return Ok(());
        };
        self.screen.stage(&format!(
            "starting {}",
            counted(fleet.worker_count(), "worker")
        ));
        fleet.launch(&self.options.plan, cluster).await
    }

    fn setting<'a>(&'a self, cluster: &'a dyn Deployment) -> SetupContext<'a> {
        SetupContext {
            cluster,
            clock: self.clock,
            run: &self.id,
            folder: self.folder.path(),
            workers: None,
            warnings: &self.program_warnings,
            produced_bytes: &self.program_bytes,
            allows_writes: self.options.permissions.writes,
        }
    }

    async fn verify(&self, cluster: &dyn Deployment, events: &EventSink) {
        for workload in &self.workloads {
            workload
                .verify(self.setting(cluster), events, &|text| {
                    self.screen.stage(text);
                })
                .await;
        }
    }

    /// Reads the topics back, unless a stop was requested.
    async fn audit(&self, cluster: &dyn Deployment, ledger: &Ledger, events: &EventSink) {
        let plan = &self.options.plan;
        // A complete audit repeats these totals with its findings.
        for event in ledger.claims().transactions.events(None) {
            events.emit(self.clock.now(), event);
        }
        let why = if plan.audit.is_on {
            self.screen.stage("auditing topics");
            let audit = audit::audit(plan, cluster, ledger, self.clock, self.screen, events);
            match self.unless_stopped(audit).await {
                Some(()) => return,
                None => "the run was interrupted",
            }
        } else {
            "the plan sets `read = \"none\"`"
        };
        events.emit(
            self.clock.now(),
            Event::AuditSkipped {
                why: why.to_owned(),
            },
        );
    }

    /// Opens the event channel, starts its readers and emits the first events. The stop conditions
    /// are checked until the guard is dropped.
    fn open(
        &self,
        steady: Moment,
        cluster: Option<&dyn Deployment>,
        warnings: &[String],
    ) -> Result<(EventSink, Intake, DropGuard), RunError> {
        let (mut events, source) = channel::channel(steady, 0, channel::CAPACITY);
        let page = self.metrics.as_ref().map(|endpoint| endpoint.page.clone());
        let scenario = &self.options.plan;
        let results = Results::with_compression(self.folder.clone(), scenario.gzip_events)?;
        let supervisor = Supervisor::new(scenario, self.options.handover.clone());
        let intake = Intake::start(
            results,
            source,
            self.screen.clone(),
            self.stop.clone(),
            page,
            supervisor,
        )?;
        let checking = stop_conditions::start(
            scenario,
            &mut events,
            intake.completed.clone(),
            self.stop.clone(),
            self.screen.clone(),
        )?;
        let now = self.clock.now();
        let mut run = started::event(
            &self.options.plan,
            &self.workloads,
            &self.id,
            cluster,
            warnings,
            self.clock.wall_time_of(steady),
        );
        run.unapplied = self.unapplied.get().cloned().unwrap_or_default();
        for (group, content) in &self.contents {
            if let Some(bytes) = content.mean_value_bytes() {
                run.file_value_bytes.insert(group.clone(), bytes);
            }
        }
        events.emit(now, Event::RunStarted(Box::new(run)));
        for event in started::criteria(scenario) {
            events.emit(now, event);
        }
        if let Some(nodes) = cluster
            .map(Deployment::unkillable_nodes)
            .filter(|nodes| !nodes.is_empty())
        {
            events.emit(now, RunEvent::Unkillable { nodes }.into_event());
        }
        Ok((events, intake, checking))
    }

    /// Emits the last events.
    fn close(&self, events: &EventSink, error: Option<&RunError>) {
        let now = self.clock.now();
        let (cause, interrupted) = self
            .stop
            .end_cause()
            .or_else(|| error.map(|error| (EndCause::Error, error.to_string())))
            .unzip();
        if let Some(cause) = cause {
            events.emit(now, RunEvent::Stopped { cause }.into_event());
        }
        events.emit(
            now,
            Event::RunEnded {
                interrupted,
                cause: cause.unwrap_or_default(),
            },
        );
    }

    /// The end of a run that was stopped before its load began.
    fn empty_results(&self, cluster: Option<&dyn Deployment>) -> Result<PendingResults, RunError> {
        let (events, intake, _) = self.open(self.clock.now(), cluster, &self.warnings)?;
        self.close(&events, None);
        drop(events);
        Ok(intake.finish())
    }

    /// Runs cancel-safe work; `None` if a stop is requested first.
    async fn unless_stopped<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.stop.requested() => None,
            outcome = work => Some(outcome),
        }
    }
}
