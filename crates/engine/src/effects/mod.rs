//! `[[flow]]`, `[[check]]` and `[[helper]]` as one workload around the applications.
//!
//! ```text
//! services -> `before` -> applications -> drivers, load -> applications settle and stop -> audit -> flows -> checks -> services stop
//! ```

mod checks;
mod command;
mod counts;
mod flows;
mod helpers;
mod inference;
mod source;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, TcpStream};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use rustc_hash::FxHashSet;

use self::command::{Command, STOP_GRACE};
use self::helpers::Helper;
pub(super) use self::inference::Flows;
use self::source::{SourceFlow, SourceLines};
use super::apps::settle::SharedState;
use super::dedicated::TaskThread;
use super::launcher::{LaunchEnv, check_program};
use super::workload::{Progress, SetupContext, Starting, Workload};
use super::{EngineContext, EngineError, GroupHandle, program_proxy};
use chaos_audit::committed::CommittedReader;
use chaos_audit::flow::FlowSetup;
use chaos_cluster::proxy::KafkaProxy;
use chaos_common::clock::{Clock, Moment, millis};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_common::ordering::CollectTree;
use chaos_model::{CheckSpec, FlowSpec, HelperRole, Program, Readiness};
use chaos_plan::Scenario;
use chaos_recording::channel::EventSink;
use chaos_recording::effects::{CommandKind, CommandResult, FlowOutcome, FlowResult};
use chaos_recording::event::RunStarted;
use chaos_recording::steps::RunEvent;

/// The directory of the programs' output, in the run's directory.
const OUTPUT: &str = "commands";

#[derive(Debug)]
pub(super) struct FlowWorkload<'a> {
    plan: &'a Scenario,
    shared: Arc<SharedState>,
    commands: OnceLock<CommandContext>,
    services: Mutex<Vec<Helper>>,
    drivers: Mutex<Vec<Helper>>,
    /// The IDs that each flow's sink held before the run.
    stale: Mutex<BTreeMap<String, FxHashSet<u64>>>,
    /// The inputs of the flows with a `source`, once the load has ended.
    sources: Arc<Mutex<BTreeMap<String, SourceLines>>>,
}

#[derive(Debug)]
struct CommandContext {
    env: Arc<LaunchEnv>,
    output: PathBuf,
    clock: Clock,
    reader: CommittedReader,
    /// For the helpers and the commands of flows.
    proxy: Option<KafkaProxy>,
    bootstrap: Vec<HostPort>,
    /// Supervises the helpers.
    thread: TaskThread,
}

impl CommandContext {
    /// `suffix` keeps the logs of a flow's commands apart.
    fn command(&self, name: &str, suffix: &str, program: &Program) -> Command {
        let log = self.output.join(format!("{name}{suffix}.log"));
        Command {
            name: name.to_owned(),
            program: program.clone(),
            env: Arc::clone(&self.env),
            bootstrap: self.bootstrap.clone(),
            log,
            clock: self.clock.clone(),
        }
    }
}

fn failed(name: &str, reason: impl std::fmt::Display, is_plan_fault: bool) -> EngineError {
    EngineError::App {
        app: name.to_owned(),
        reason: reason.to_string(),
        is_plan_fault,
    }
}

pub(super) fn reader(
    plan: &Scenario,
    SetupContext { cluster, clock, .. }: SetupContext<'_>,
) -> CommittedReader {
    CommittedReader {
        clock: clock.clone(),
        security: cluster.access().clients,
        brokers: cluster
            .nodes()
            .iter()
            .filter_map(|node| Some((node.id, node.client_listener.clone()?)))
            .collect_tree(),
        stall_timeout: plan.audit.within,
    }
}

fn emit(events: &EventSink, clock: &Clock, event: RunEvent) {
    events.emit(clock.now(), event.into_event());
}

impl<'a> FlowWorkload<'a> {
    pub(super) fn new(plan: &'a Scenario, shared: Arc<SharedState>) -> Self {
        Self {
            plan,
            shared,
            commands: OnceLock::new(),
            services: Mutex::default(),
            drivers: Mutex::default(),
            stale: Mutex::default(),
            sources: Arc::default(),
        }
    }

    async fn start_helpers(
        &self,
        is_due: fn(&HelperRole) -> bool,
        started: &Mutex<Vec<Helper>>,
    ) -> Result<(), EngineError> {
        let Some(commands) = self.commands.get() else {
            return Ok(());
        };
        for spec in self
            .plan
            .effects
            .helpers
            .iter()
            .filter(|spec| is_due(&spec.role))
        {
            let command = commands.command(&spec.name, "", &spec.program);
            let helper = Helper::start(spec, command, &commands.thread.runtime).await;
            started
                .lock()
                .push(helper.map_err(|reason| failed(&spec.name, reason, false))?);
        }
        Ok(())
    }

    /// The proxy of the helpers and of the commands of flows, and its bootstrap servers.
    fn common_proxy(
        &self,
        context: SetupContext<'_>,
    ) -> std::io::Result<(Option<KafkaProxy>, Vec<HostPort>)> {
        let effects = &self.plan.effects;
        // Each check has a proxy of its own.
        if effects.programs().count() == effects.checks.len() {
            return Ok((None, Vec::new()));
        }
        let title = "a helper or a flow's command".to_owned();
        let config = program_proxy::config(self.plan, context, title, "");
        let proxy = KafkaProxy::unobserved(config, context.clock)?;
        let bootstrap = proxy.bootstrap(None)?;
        Ok((Some(proxy), bootstrap))
    }

    fn source_flow(&self, spec: &FlowSpec) -> Option<SourceFlow> {
        let commands = self.commands.get()?;
        Some(SourceFlow {
            spec: spec.clone(),
            seed: self.plan.seed,
            source: commands.command(&spec.name, ".source", spec.from.command()?),
            sink: spec
                .to
                .command()
                .map(|program| commands.command(&spec.name, ".settle", program)),
            reader: commands.reader.clone(),
        })
    }

    /// If no application has read the input, the flow is attributed to all of them.
    fn apps_of(&self, spec: &FlowSpec, readers: &[String]) -> Vec<String> {
        let apps = self.plan.apps.iter().map(|app| app.name.clone());
        apps.filter(|app| {
            spec.app
                .as_ref()
                .map_or(readers.is_empty() || readers.contains(app), |named| {
                    named == app
                })
        })
        .collect()
    }

    async fn verify_flow(
        &self,
        spec: &FlowSpec,
        commands: &CommandContext,
        events: &EventSink,
        progress: Progress<'_>,
    ) {
        let readings = self.shared.readings.lock().clone();
        let began = commands.clock.now();
        let origin_ms = commands.clock.unix_us_of(events.origin()) / 1_000;
        let stale = self.stale.lock().remove(&spec.name).unwrap_or_default();
        let secrets = self
            .plan
            .apps
            .iter()
            .flat_map(|app| app.program.secrets.iter().cloned())
            .collect();
        let masker = commands.env.masker(&Program {
            secrets,
            ..Program::default()
        });
        let setup = FlowSetup {
            stale,
            masker,
            ..self.shared.flows.setup(spec, &readings, origin_ms)
        };
        let apps = self.apps_of(spec, &setup.readers.apps);
        let is_input_deleted = spec
            .from
            .topic()
            .is_some_and(|topic| self.plan.deletes_records_of(topic));
        let sink = spec
            .to
            .command()
            .map(|program| commands.command(&spec.name, "", program));
        let reader = CommittedReader {
            stall_timeout: spec.within,
            ..commands.reader.clone()
        };
        let source = self.sources.lock().remove(&spec.name);
        let outcome = flows::check(
            setup,
            is_input_deleted,
            source.as_ref(),
            &reader,
            sink.as_ref(),
            progress,
        )
        .await;
        let is_inferred = !self.plan.effects.flows.contains(spec);
        let may_be_filter = spec.condition.is_none() && self.plan.rules.is_empty() && !is_inferred;
        let result = FlowResult {
            may_be_filter,
            is_inferred,
            ..flows::result(
                spec,
                apps,
                outcome,
                millis(commands.clock.now().since(began)),
            )
        };
        emit(events, &commands.clock, RunEvent::Flow(Box::new(result)));
    }

    /// Checks the flows that the IDs prove, and counts the inputs that are left.
    async fn verify_undeclared(
        &self,
        commands: &CommandContext,
        events: &EventSink,
        progress: Progress<'_>,
    ) {
        let CommandContext { clock, reader, .. } = commands;
        let flows = &self.shared.flows;
        let readings = self.shared.readings.lock().clone();
        let origin_ms = clock.unix_us_of(events.origin()) / 1_000;
        for app in readings.keys() {
            progress(&format!("looking for the flows of {app}"));
            flows.infer(app, &readings, reader, origin_ms).await;
        }
        for spec in &flows.inferred() {
            self.verify_flow(spec, commands, events, progress).await;
        }
        for (app, reading) in &readings {
            for topic in flows.unchecked_inputs(app, &readings) {
                if let Some(inputs) = counts::unchecked_inputs(app, &topic, reading, reader).await {
                    emit(events, clock, RunEvent::UncheckedInputs(inputs));
                }
            }
        }
    }

    async fn count_skipped_records(&self, commands: &CommandContext, events: &EventSink) {
        let apps = self.shared.apps.get().into_iter().flatten();
        for (app, ranges) in
            Vec::from_iter(apps.map(|(name, wire)| (name, wire.tracker().skipped())))
        {
            for (partition, offsets) in ranges {
                let skipped =
                    counts::skipped_records(app, &partition, &offsets, &commands.reader).await;
                emit(events, &commands.clock, RunEvent::SkippedRecords(skipped));
            }
        }
    }

    /// The check reaches the cluster as an application does, so it needs no certificates.
    async fn run_check(
        &self,
        spec: &CheckSpec,
        commands: &CommandContext,
        context: SetupContext<'_>,
    ) -> CommandResult {
        let config =
            program_proxy::config(self.plan, context, format!("`{}`", spec.name), &spec.name);
        let proxy = KafkaProxy::unobserved(config, context.clock);
        let proxy = proxy.and_then(|proxy| Ok((proxy.bootstrap(None)?, proxy)));
        let (bootstrap, _proxy) = match proxy {
            Ok(proxy) => proxy,
            Err(error) => {
                return CommandResult::unknown(
                    CommandKind::Check,
                    &spec.name,
                    format!("could not get its proxy: {error}"),
                );
            }
        };
        let command = Command {
            bootstrap,
            ..commands.command(&spec.name, "", &spec.program)
        };
        let readings = self.shared.readings.lock().clone();
        let namespace = &commands.env.namespace.prefix;
        checks::run(
            spec,
            command,
            &commands.reader,
            checks::InputContext {
                run: context.run,
                seed: self.plan.seed,
                namespace,
                readings: &readings,
            },
        )
        .await
    }
}

impl Workload for FlowWorkload<'_> {
    fn check(&self) -> Result<Vec<String>, EngineError> {
        for (name, program) in self.plan.effects.programs() {
            check_program(program, &self.plan.directory())
                .map_err(|reason| failed(name, reason, true))?;
        }
        Ok(Vec::new())
    }

    fn check_ports(&self) -> Result<(), EngineError> {
        for spec in &self.plan.effects.helpers {
            if let HelperRole::Service(Readiness::Port(port)) = spec.role
                && TcpStream::connect_timeout(
                    &(Ipv4Addr::LOCALHOST, port).into(),
                    Duration::from_secs(1),
                )
                .is_ok()
            {
                return Err(failed(
                    &spec.name,
                    format!(
                        "port {port} is in use, so it cannot show that the helper is ready; free \
                         it"
                    ),
                    false,
                ));
            }
        }
        Ok(())
    }

    fn set_up<'b>(&'b self, context: SetupContext<'b>) -> BoxFuture<'b, Result<(), EngineError>> {
        Box::pin(async move {
            let output = context.folder.join(OUTPUT);
            let of_run = |error| failed(&self.plan.name, error, false);
            if self.plan.effects.programs().next().is_some() {
                std::fs::create_dir_all(&output).map_err(of_run)?;
            }
            let env = Arc::new(LaunchEnv::of(self.plan, context, &self.shared.launcher));
            let thread = TaskThread::start("chaos-helpers").map_err(of_run)?;
            let reader = reader(self.plan, context);
            let (proxy, bootstrap) = self.common_proxy(context).map_err(of_run)?;
            let commands = self.commands.get_or_init(|| CommandContext {
                env,
                output,
                clock: context.clock.clone(),
                reader,
                proxy,
                bootstrap,
                thread,
            });
            self.start_helpers(
                |role| matches!(role, HelperRole::Service(_)),
                &self.services,
            )
            .await?;
            for spec in &self.plan.effects.flows {
                let of_flow = |reason| failed(&spec.name, reason, true);
                if let Some(program) = &spec.before {
                    flows::run_before(spec, &commands.command(&spec.name, ".before", program))
                        .await
                        .map_err(of_flow)?;
                }
                if let Some(program) = spec.to.command() {
                    let sink = commands.command(&spec.name, ".before", program);
                    let stale = flows::stale_sink_ids(spec, &sink, self.plan.seed)
                        .await
                        .map_err(of_flow)?;
                    self.stale.lock().insert(spec.name.clone(), stale);
                }
            }
            Ok(())
        })
    }

    /// An application may connect to Kafka only for its first request, and the load waits for that
    /// connection.
    fn prepare<'b>(&'b self, _: SetupContext<'b>) -> BoxFuture<'b, Result<(), EngineError>> {
        Box::pin(self.start_helpers(
            |role| matches!(role, HelperRole::Driver(Some(_))),
            &self.drivers,
        ))
    }

    fn describe(&self, _: &mut RunStarted) {}

    fn start<'b>(
        &'b self,
        _: &'b [(BrokerId, HostPort)],
        EngineContext { events, clock, .. }: &'b EngineContext,
    ) -> Starting<'b> {
        Box::pin(async move {
            let effects = &self.plan.effects;
            for spec in &effects.flows {
                let pending = flows::result(
                    spec,
                    self.apps_of(spec, &[]),
                    FlowOutcome::unknown("the run ended before it was checked"),
                    0,
                );
                emit(events, clock, RunEvent::Flow(Box::new(pending)));
            }
            let checks = effects
                .checks
                .iter()
                .map(|spec| (CommandKind::Check, &spec.name));
            for (kind, name) in checks.chain(
                effects
                    .helpers
                    .iter()
                    .map(|spec| (CommandKind::Helper, &spec.name)),
            ) {
                emit(
                    events,
                    clock,
                    RunEvent::Command(CommandResult::unknown(
                        kind,
                        name,
                        "has no result, because the run ended first",
                    )),
                );
            }
            self.start_helpers(|role| *role == HelperRole::Driver(None), &self.drivers)
                .await?;
            let drivers = std::mem::take(&mut *self.drivers.lock());
            if let Some(commands) = self.commands.get()
                && !drivers.is_empty()
            {
                let ended = join_all(
                    drivers
                        .iter()
                        .map(|driver| driver.ended.clone().cancelled_owned()),
                );
                let finished = self.shared.drivers_finished.clone();
                commands.thread.runtime.spawn(async move {
                    ended.await;
                    finished.cancel();
                });
            }
            Ok(Box::new(RunningDrivers {
                drivers,
                flows: effects
                    .flows
                    .iter()
                    .filter_map(|spec| self.source_flow(spec))
                    .collect(),
                settle: effects.settle,
                sources: Arc::clone(&self.sources),
                shared: Arc::clone(&self.shared),
                events: events.clone(),
                clock: clock.clone(),
            }) as _)
        })
    }

    fn longer_drain(&self) -> Duration {
        let has_driver = self
            .plan
            .effects
            .helpers
            .iter()
            .any(|spec| matches!(spec.role, HelperRole::Driver(_)));
        let with_source = self
            .plan
            .effects
            .flows
            .iter()
            .filter(|spec| spec.from.command().is_some());
        let of_sources = with_source
            .map(|spec| spec.within + self.plan.effects.settle)
            .max()
            .unwrap_or_default();
        of_sources
            + self.plan.effects.settle
            + if has_driver {
                STOP_GRACE
            } else {
                Duration::ZERO
            }
    }

    fn tear_down<'a>(&'a self, _: SetupContext<'a>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.drivers.lock().clear();
            self.services.lock().clear();
            self.shared.launcher.end_all().await;
            if let Some(proxy) = self.commands.get().and_then(|known| known.proxy.as_ref()) {
                proxy.close();
            }
        })
    }

    fn violation(&self) -> BoxFuture<'_, String> {
        Box::pin(self.shared.launcher.violation())
    }

    fn verify<'b>(
        &'b self,
        context: SetupContext<'b>,
        events: &'b EventSink,
        progress: Progress<'b>,
    ) -> BoxFuture<'b, ()> {
        Box::pin(async move {
            let Some(commands) = self.commands.get() else {
                return;
            };
            for spec in &self.plan.effects.flows {
                self.verify_flow(spec, commands, events, progress).await;
            }
            if self.plan.audit.is_on {
                self.verify_undeclared(commands, events, progress).await;
                self.count_skipped_records(commands, events).await;
            }
            for spec in &self.plan.effects.checks {
                progress(&format!("running the check {}", spec.name));
                emit(
                    events,
                    &commands.clock,
                    RunEvent::Command(self.run_check(spec, commands, context).await),
                );
            }
            let services = std::mem::take(&mut *self.services.lock());
            for service in services.into_iter().rev() {
                emit(
                    events,
                    &commands.clock,
                    RunEvent::Command(service.stop().await),
                );
            }
        })
    }
}

#[derive(Debug)]
struct RunningDrivers {
    drivers: Vec<Helper>,
    flows: Vec<SourceFlow>,
    settle: Duration,
    sources: Arc<Mutex<BTreeMap<String, SourceLines>>>,
    shared: Arc<SharedState>,
    events: EventSink,
    clock: Clock,
}

impl GroupHandle for RunningDrivers {
    fn stop_sending(&self, _: Moment) {}

    fn finish(self: Box<Self>, drain: Duration) -> BoxFuture<'static, ()> {
        let Self {
            drivers,
            flows,
            settle,
            sources,
            shared,
            events,
            clock,
        } = *self;
        Box::pin(async move {
            for result in join_all(drivers.into_iter().map(Helper::stop)).await {
                emit(&events, &clock, RunEvent::Command(result));
            }
            if !drain.is_zero() {
                let inputs = join_all(flows.iter().map(|flow| flow.settle(settle))).await;
                sources
                    .lock()
                    .extend(flows.into_iter().map(|flow| flow.spec.name).zip(inputs));
            }
            shared.drivers_stopped.cancel();
        })
    }
}
