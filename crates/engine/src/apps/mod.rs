//! `[[apps]]` as a workload: programs that chaos knows nothing about, measured from the wire.
//!
//! They start during `prepare`, which waits for their first connection, so that a slow start does
//! not use up the warm-up.

mod actions;
mod app;
mod backpressure;
pub(super) mod output;
mod outside_state;
mod polls;
mod resources;
pub(super) mod settle;
mod start;
mod verifiable;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all, select_all};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use self::actions::RuleExecutor;
use self::app::{App, FlowSearch};
use self::settle::SharedState;
use super::dedicated::TaskThread;
use super::effects::{self, FlowWorkload};
use super::launcher::security::{self, ProgramAccess};
use super::launcher::{self, LaunchEnv};
use super::offset_poller::OffsetPoller;
use super::sent_outputs::SentOutputs;
use super::traffic::{self, Wire};
use super::workload::{Awaited, Remarks, SetupContext, Starting, Workload, Workloads};
use super::{EngineContext, EngineError, GroupHandle, program_proxy};
use chaos_app_tracker::{Ending, Input, Settings};
use chaos_audit::committed::CommittedReader;
use chaos_cluster::compose::{Definition, Project, Unusable};
use chaos_cluster::confinement::addresses::Invocation;
use chaos_cluster::daemon::Daemon;
use chaos_cluster::proxy::name_server::{DNS_PORT, NameServer};
use chaos_cluster::proxy::{KafkaProxy, PrivateResolver, ProxyConfig, check_dns_faults};
use chaos_cluster::runtime::Capability;
use chaos_cluster::{GuestHost, RunId, bootstrap};
use chaos_common::clock::{Clock, Moment};
use chaos_common::digits::listed;
use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::admin::Admin;
use chaos_kafka::proxy::DOMAIN;
use chaos_member::control::Control;
use chaos_model::AppSpec;
use chaos_plan::Scenario;
use chaos_recording::apps::APP_ENGINE;
use chaos_recording::event::{GroupInfo, RunStarted};

/// The directory of the applications' output, in the run's directory.
const OUTPUT: &str = "apps";

/// The part of the drain that is left after SIGKILL.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct Apps<'a> {
    plan: &'a Scenario,
    /// About what was not ready at the start.
    warnings: Mutex<Vec<String>>,
    reader: OnceLock<CommittedReader>,
    shared: Arc<SharedState>,
    launched: OnceLock<Vec<Arc<App>>>,
    thread: Mutex<Option<TaskThread>>,
    /// Keyed by the application's index in the plan.
    projects: Mutex<BTreeMap<usize, Arc<Project>>>,
}

/// The applications, and then the flows, checks and helpers around them.
pub(super) fn workloads(plan: &Scenario) -> Workloads<'_> {
    let shared = Arc::new(SharedState::new(plan));
    let mut workloads = Workloads::new();
    if !plan.apps.is_empty() {
        workloads.push(Ok(Box::new(Apps {
            plan,
            warnings: Mutex::default(),
            reader: OnceLock::new(),
            shared: Arc::clone(&shared),
            launched: OnceLock::new(),
            thread: Mutex::default(),
            projects: Mutex::default(),
        })));
    }
    if !plan.apps.is_empty() || !plan.effects.is_empty() {
        workloads.push(Ok(Box::new(FlowWorkload::new(plan, shared))));
    }
    workloads
}

fn failed(spec: &AppSpec, reason: String, is_plan_fault: bool) -> EngineError {
    EngineError::App {
        app: spec.name.clone(),
        reason,
        is_plan_fault,
    }
}

fn unusable(spec: &AppSpec, why: Unusable) -> EngineError {
    match why {
        Unusable::Definition(reason) => failed(spec, reason, true),
        Unusable::Environment(reason) | Unusable::NoCompose(reason) => failed(spec, reason, false),
    }
}

/// Resolves once an application has tried to reach what the user has not allowed. Its results would
/// then say nothing about it.
async fn first_refusal(apps: &[Arc<App>]) -> EngineError {
    select_all(apps.iter().map(|app| Box::pin(app.refusal())))
        .await
        .0
}

/// The application's name server. That of its Compose project is reused. A new one is given to its
/// containers, or to its processes through a resolver of their own.
async fn serve_names(
    spec: &AppSpec,
    run: &RunId,
    env: &mut LaunchEnv,
) -> std::io::Result<Arc<NameServer>> {
    if let Some(names) = env
        .project
        .as_ref()
        .and_then(|project| project.names.clone())
    {
        return Ok(names);
    }
    let names = NameServer::on_loopback(DNS_PORT)?;
    if let Some(guests) = env.guests.take_if(|_| spec.is_container()) {
        env.guests = Some(guests.resolving_with(Some(names.address)));
    } else {
        let directory = spec
            .program
            .directory
            .as_ref()
            .map_or_else(|| ".".into(), |directory| env.directory.join(directory));
        env.resolver =
            Some(PrivateResolver::start(Some(run), names.address.ip(), &directory).await?);
    }
    Ok(Arc::new(names))
}

impl Apps<'_> {
    async fn create_project(
        &self,
        index: usize,
        context: SetupContext<'_>,
    ) -> Result<Option<Arc<Project>>, EngineError> {
        let spec = &self.plan.apps[index];
        let Some((compose, host)) = spec.compose.as_ref().zip(context.cluster.guests()) else {
            return Ok(None);
        };
        let run = Project::run_id(context.run, index)
            .map_err(|error| failed(spec, error.to_string(), false))?;
        // Read it again: the project of an earlier application may now use its mounts.
        let definition =
            Definition::read(Some(host.daemon()), &run, compose, &self.plan.directory()).await;
        let definition = definition.map_err(|why| unusable(spec, why))?;
        let password = definition.variable_of_any(&compose.with, security::PASSWORD);
        let start_proxy = |subnet| {
            let config = program_proxy::config(
                self.plan,
                context,
                format!("a service beside `{}`", spec.name),
                "",
            );
            let mut config = ProxyConfig {
                subnet,
                allows_plaintext: true,
                ..config
            };
            let mut access = ProgramAccess::default();
            if let Some(security) = &spec.security {
                config.security = context.cluster.access().clients;
                let variable = |name: &str| password.clone().filter(|_| name == security::PASSWORD);
                access = ProgramAccess::of_proxy(
                    (spec, security),
                    context.run,
                    false,
                    &self.plan.directory(),
                    &variable,
                    &mut config,
                )
                .map_err(std::io::Error::other)?;
            }
            Ok((
                KafkaProxy::unobserved(config, context.clock)?,
                Box::new(access) as _,
            ))
        };
        let host = GuestHost::new(host.daemon().clone(), run.clone());
        let mut env = LaunchEnv::of(self.plan, context, &self.shared.launcher);
        let created = Project::create(
            host,
            &run,
            (compose, definition),
            spec.listen.is_some(),
            &start_proxy,
            &env.finder(&spec.program, Some(spec)),
        )
        .await;
        let (mut project, services) = created.map_err(|reason| failed(spec, reason, false))?;
        if self.plan.access_of(&spec.name).uses_names {
            project
                .serve_names()
                .await
                .map_err(|reason| failed(spec, reason, false))?;
        }
        let project = Arc::new(project);
        env.project = Some(Arc::clone(&project));
        for service in &services.created {
            env.adopt_service(spec, service).await;
        }
        let started = services.start(&project).await;
        started.map_err(|reason| failed(spec, reason, false))?;
        Ok(Some(project))
    }

    fn launched(&self) -> &[Arc<App>] {
        self.launched.get().map_or(&[], Vec::as_slice)
    }

    /// Starts what needs the times of the load, or its producers.
    fn follow_load(&self, context: &EngineContext, thread: &TaskThread) {
        let paced = self
            .plan
            .producers
            .iter()
            .filter(|group| group.profile.has_backpressure);
        let paced = Vec::from_iter(paced.flat_map(|group| &group.topics));
        for app in self.launched() {
            if let Some(reader) = self.reader.get() {
                app.flow_search.get_or_init(|| FlowSearch {
                    flows: Arc::clone(&self.shared.flows),
                    reader: reader.clone(),
                    steady: context.steady,
                    apps: self.shared.apps.get().cloned().unwrap_or_default(),
                });
            }
            for &topic in &paced {
                thread.runtime.spawn(backpressure::follow(
                    Arc::clone(app),
                    topic.clone(),
                    Arc::clone(&context.ledger),
                    context.clock.clone(),
                ));
            }
        }
    }

    async fn create(
        &self,
        index: usize,
        context: SetupContext<'_>,
        output: &Path,
        thread: &TaskThread,
    ) -> Result<Arc<App>, EngineError> {
        let spec = &self.plan.apps[index];
        let SetupContext { cluster, clock, .. } = context;
        let mut env = LaunchEnv::of(self.plan, context, &self.shared.launcher);
        if let Some((host, image)) = env.guests.as_ref().zip(spec.image.as_ref()) {
            let missing = |error| {
                failed(
                    spec,
                    format!("the image {image} is not available ({error}); pull or build it first"),
                    false,
                )
            };
            let found = host.daemon().client().inspect_image(image).await;
            let image = found.map_err(missing)?.config.unwrap_or_default();
            env.inherited = Invocation::of_container(
                image.entrypoint.as_deref(),
                image.cmd.as_deref(),
                image.env.as_deref(),
            );
        }
        env.project = self.projects.lock().get(&index).cloned();
        if let Some(project) = &env.project {
            env.inherited = project.invocation();
        }
        let rules: Vec<_> = self
            .plan
            .rules
            .iter()
            .filter(|rule| rule.app == spec.name)
            .cloned()
            .collect();
        // The trials of a hunt have a namespace. Those without rules show where rules can fire.
        let follows_rules = !rules.is_empty() || self.plan.namespace.is_some();
        let denied_write = Arc::default();
        let outputs = Arc::new(SentOutputs::new(self.plan.seed));
        let (triggers, triggered) = mpsc::unbounded_channel();
        let mut config = ProxyConfig {
            subnet: env.project.as_ref().and_then(|project| project.subnet),
            port: spec.listen,
            rules: traffic::proxy_rules(&rules)
                .ok_or_else(|| failed(spec, "one of its rules is invalid".to_owned(), true))?,
            triggers: Some(triggers),
            follows_rules,
            ..program_proxy::config_of_app(
                self.plan,
                context,
                &spec.name,
                Arc::clone(&denied_write),
                Arc::clone(&outputs),
            )
        };
        if self.plan.access_of(&spec.name).uses_names {
            config.names = Some(
                serve_names(spec, context.run, &mut env)
                    .await
                    .map_err(|error| failed(spec, error.to_string(), false))?,
            );
        }
        if let Some(security) = &spec.security {
            let variable = |name: &str| {
                let planned = spec.program.env.get(name).map(String::as_str);
                planned.or(env.inherited.get(name)).map(str::to_owned)
            };
            config.security = cluster.access().clients;
            let access = ProgramAccess::of_proxy(
                (spec, security),
                context.run,
                self.plan.access_of(&spec.name).changes_password,
                &env.directory,
                &variable,
                &mut config,
            );
            env.access = access.map_err(|reason| failed(spec, reason, false))?;
        }
        let settings = Settings {
            is_job: spec.is_job,
            writes_irregularly: spec.writes_irregularly,
            grace: spec.grace,
            ignored_topics: spec
                .ignored_topics
                .iter()
                .map(|topic| env.namespace.qualified(topic))
                .collect(),
            rules: follows_rules.then(|| rules.clone()),
            ..Settings::default()
        };
        let wire = Wire::of_app(config, settings, context.folder, clock)?;
        // Failing to bind an address is an error of the run, not a crash of the application.
        wire.bootstrap(Some(0))?;
        let app = Arc::new(App::new(
            spec.clone(),
            wire,
            env,
            output,
            (denied_write, outputs),
            clock,
            &thread.runtime,
        ));
        let executor = RuleExecutor {
            app: Arc::clone(&app),
            rules,
            poller: OffsetPoller::new(cluster, clock),
            admin: Admin::new(
                bootstrap(cluster.nodes()),
                cluster.access().clients.named("chaos-rules"),
                clock.clone(),
            ),
            topics: Vec::from_iter(self.plan.topics.iter().map(|topic| topic.name.clone())).into(),
            prefix: self.plan.prefix(),
        };
        thread.runtime.spawn(executor.run(triggered));
        thread.runtime.spawn(Arc::clone(&app).watch_resolver());
        Ok(app)
    }
}

impl Workload for Apps<'_> {
    fn check(&self) -> Result<Vec<String>, EngineError> {
        let directory = self.plan.directory();
        let mut warnings = Vec::new();
        launcher::policy::check(self.plan, &[])?;
        for spec in &self.plan.apps {
            let certificate = spec.security.as_ref().map_or(Ok(None), |security| {
                security::own_certificate(security, &directory)
            });
            let certificate = certificate.map_err(|reason| failed(spec, reason, true))?;
            if certificate.is_some() && self.plan.access_of(&spec.name).uses_names {
                warnings.push(format!(
                    "`{}`: a client that verifies host names needs a `certificate` for *.{DOMAIN}",
                    spec.name
                ));
            } else if certificate.is_some_and(|certificate| {
                spec.compose.is_some() || !certificate.is_valid_for(Ipv4Addr::LOCALHOST)
            }) {
                let address = if spec.compose.is_some() {
                    "the gateway of a new network"
                } else {
                    "127.0.0.1"
                };
                let name = &spec.name;
                warnings.push(format!(
                    "`{name}`: the proxy is at {address}, so a client that verifies host names \
                     will reject its `certificate`"
                ));
            }
            if !spec.is_container() {
                launcher::check_program(&spec.program, &directory)
                    .map_err(|reason| failed(spec, reason, true))?;
            }
            if let Some(file) = spec
                .compose
                .as_ref()
                .map(|compose| directory.join(&compose.file))
                .filter(|file| !file.is_file())
            {
                return Err(failed(
                    spec,
                    format!(
                        "{} is not a file; a relative path starts at the plan's directory",
                        file.display()
                    ),
                    true,
                ));
            }
        }
        Ok(warnings)
    }

    fn inspect(&self) -> BoxFuture<'_, Result<Remarks, EngineError>> {
        Box::pin(async move {
            let mut remarks = Remarks::default();
            for spec in &self.plan.apps {
                if self.plan.existing.is_some() {
                    remarks
                        .notes
                        .push(program_proxy::reach(self.plan, &format!("`{}`", spec.name)));
                    if !spec.program.allowed_addresses.is_empty() {
                        remarks.notes.push(format!(
                            "That does not apply to {}, which `{}` may reach without its proxy.",
                            listed(&spec.program.allowed_addresses),
                            spec.name
                        ));
                    }
                    if spec.is_container() {
                        let name = &spec.name;
                        remarks.notes.push(format!(
                            "`{name}` runs in a container, whose connections can only be watched, \
                             so its own files must not have the brokers' addresses."
                        ));
                    }
                }
                if self.plan.access_of(&spec.name).uses_names {
                    let allowed = if spec.is_container() {
                        NameServer::on_loopback(DNS_PORT).map(drop)
                    } else {
                        check_dns_faults().await
                    };
                    allowed.map_err(|error| failed(spec, error.to_string(), false))?;
                }
                let Some(compose) = &spec.compose else {
                    continue;
                };
                let daemon = Daemon::connect().await;
                let of_app = |text: String| format!("`{}`: {text}", spec.name);
                remarks.warnings.extend(daemon.as_ref().err().map(|_| {
                    of_app("its images and mounts were not checked: no container engine".into())
                }));
                match Definition::read(
                    daemon.as_ref().ok(),
                    &RunId::fresh(&Clock::real()),
                    compose,
                    &self.plan.directory(),
                )
                .await
                {
                    Ok(Definition {
                        notes, warnings, ..
                    }) => {
                        remarks.notes.extend(notes.into_iter().map(of_app));
                        remarks.warnings.extend(warnings.into_iter().map(of_app));
                    }
                    Err(Unusable::NoCompose(why)) => remarks
                        .warnings
                        .push(of_app(format!("{} was not checked: {why}", compose.file))),
                    Err(why) => return Err(unusable(spec, why)),
                }
            }
            Ok(remarks)
        })
    }

    /// A Compose service's port is on its network's gateway, where it can also conflict with the
    /// user's own broker.
    fn check_ports(&self) -> Result<(), EngineError> {
        for (spec, port) in self
            .plan
            .apps
            .iter()
            .filter(|spec| spec.compose.is_none())
            .filter_map(|spec| Some((spec, spec.listen?)))
        {
            let hint =
                "stop the program that has it, such as your own broker, or choose another port";
            KafkaProxy::check_port(port).map_err(|error| {
                failed(
                    spec,
                    format!("cannot listen on port {port}: {error}; {hint}"),
                    false,
                )
            })?;
        }
        Ok(())
    }

    fn needs(&self) -> &[Capability] {
        if self.plan.apps.iter().any(AppSpec::is_container) {
            &[Capability::ClientContainers]
        } else {
            &[]
        }
    }

    fn set_up<'a>(&'a self, context: SetupContext<'a>) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async move {
            for index in 0..self.plan.apps.len() {
                let project = self.create_project(index, context).await?;
                self.projects
                    .lock()
                    .extend(project.map(|project| (index, project)));
            }
            Ok(())
        })
    }

    fn prepare<'a>(&'a self, context: SetupContext<'a>) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async move {
            let first = &self.plan.apps[0];
            let output = context.folder.join(OUTPUT);
            let thread = TaskThread::start("chaos-apps")
                .map_err(|error| failed(first, format!("cannot start a thread: {error}"), false))?;
            std::fs::create_dir_all(&output).map_err(|error| {
                failed(
                    first,
                    format!("cannot create {}: {error}", output.display()),
                    false,
                )
            })?;
            let mut apps = Vec::new();
            for index in 0..self.plan.apps.len() {
                apps.push(self.create(index, context, &output, &thread).await?);
            }
            let poller = || OffsetPoller::new(context.cluster, context.clock);
            let brokers = || {
                context
                    .cluster
                    .nodes()
                    .iter()
                    .filter(|node| node.client_listener.is_some())
            };
            let members: Vec<HostPort> = brokers()
                .filter(|node| !node.joins_later)
                .filter_map(|node| node.client_listener.clone())
                .collect();
            if self.plan.existing.is_none()
                && let Err(reason) = poller().ready(&members).await
            {
                self.warnings
                    .lock()
                    .push(format!("the applications started although {reason}"));
            }
            for broker in brokers() {
                drop(
                    thread
                        .runtime
                        .spawn(poller().follow_inputs(broker.id, apps.clone())),
                );
            }
            for app in &apps {
                drop(
                    thread
                        .runtime
                        .spawn(poller().follow_groups(Arc::clone(app))),
                );
            }
            let is_run_without_faults = self.plan.namespace.is_some()
                && self.plan.rules.is_empty()
                && self.plan.steps.is_empty();
            thread
                .runtime
                .spawn(resources::sample(apps.clone(), is_run_without_faults));
            let finished = self.shared.drivers_finished.clone();
            let driven = apps.clone();
            thread.runtime.spawn(async move {
                finished.cancelled().await;
                for app in &driven {
                    app.wire.apply(Input::DriversFinished);
                }
            });
            let started = async {
                join_all(apps.iter().map(App::start_all)).await;
                start::await_positions(self.plan, &apps, context.clock).await
            };
            tokio::select! {
                warning = started => self.warnings.lock().extend(warning),
                error = first_refusal(&apps) => return Err(error),
            }
            let wires = apps
                .iter()
                .map(|app| (app.spec.name.clone(), app.wire.clone()));
            self.shared.apps.get_or_init(|| wires.collect());
            self.reader
                .get_or_init(|| effects::reader(self.plan, context));
            self.launched.get_or_init(|| apps);
            *self.thread.lock() = Some(thread);
            Ok(())
        })
    }

    fn tear_down<'a>(&'a self, context: SetupContext<'a>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            for warning in self.launched().iter().flat_map(|app| app.output_warnings()) {
                context.warnings.add(warning);
            }
            let projects = self.projects.lock().clone();
            for (index, project) in projects {
                let name = &self.plan.apps[index].name;
                for exit in &project.disconnect_services().await {
                    context.warnings.add(format!("`{name}`: {exit}"));
                }
            }
            // If the load has not begun, the supervisors would start some applications again.
            drop(self.thread.lock().take());
            self.shared.launcher.end_all().await;
        })
    }

    fn violation(&self) -> BoxFuture<'_, String> {
        Box::pin(self.shared.launcher.violation())
    }

    fn describe(&self, run: &mut RunStarted) {
        let info = |spec: &AppSpec| GroupInfo {
            name: spec.name.clone(),
            engine: APP_ENGINE.to_owned(),
            producers: spec.count,
            share: None,
        };
        run.groups.extend(self.plan.apps.iter().map(info));
        run.warnings.extend(self.warnings.lock().iter().cloned());
    }

    fn register(&self, control: &mut Control) {
        for app in self.launched() {
            control
                .groups
                .insert(app.spec.name.clone(), Arc::clone(app) as _);
            app.wire.register(control);
        }
    }

    fn start<'a>(
        &'a self,
        _: &'a [(BrokerId, HostPort)],
        context: &'a EngineContext,
    ) -> Starting<'a> {
        let thread = self.thread.lock().take().ok_or_else(|| {
            failed(
                &self.plan.apps[0],
                "it was started before it was prepared".to_owned(),
                false,
            )
        });
        if let Ok(thread) = &thread {
            self.follow_load(context, thread);
        }
        let wires = self.launched().iter().map(|app| app.wire.clone()).collect();
        let apps = self.launched().to_vec();
        let shared = Arc::clone(&self.shared);
        let settle = self.plan.effects.settle;
        let running = thread.map(|thread| RunningApps {
            apps,
            shared,
            settle,
            steady: context.steady,
            clock: context.clock.clone(),
            _thread: thread,
        });
        Box::pin(async { Ok(traffic::observed(Box::new(running?), wires, context)) })
    }

    fn can_extend(&self) -> bool {
        true
    }

    fn awaited(&self, now: Moment, ending: Ending) -> Vec<Awaited> {
        let awaited = |app: &Arc<App>| {
            let mut tracker = app.wire.tracker();
            tracker.apply(now, Input::Awaiting(ending));
            Some(Awaited {
                name: app.spec.name.clone(),
                until: tracker.awaited_until()?,
            })
        };
        self.launched().iter().filter_map(awaited).collect()
    }

    fn conclude(&self, now: Moment, ending: Ending) {
        for app in self.launched() {
            app.wire.tracker().apply(now, Input::Concluded(ending));
        }
    }
}

/// Dropping it kills the processes that remain.
#[derive(Debug)]
struct RunningApps {
    apps: Vec<Arc<App>>,
    shared: Arc<SharedState>,
    /// How long the applications may keep working after the load.
    settle: Duration,
    steady: Moment,
    clock: Clock,
    _thread: TaskThread,
}

impl GroupHandle for RunningApps {
    /// An application has no schedule. It gets SIGTERM in the drain, after its drivers have ended
    /// and it has settled.
    fn stop_sending(&self, _: Moment) {}

    fn failed(&self) -> BoxFuture<'static, EngineError> {
        let apps = self.apps.clone();
        Box::pin(async move { first_refusal(&apps).await })
    }

    fn finish(self: Box<Self>, drain: Duration) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut settled = Vec::new();
            if !drain.is_zero() {
                self.shared.drivers_stopped.cancelled().await;
                settled = settle::settle(&self.apps, &self.clock, self.settle).await;
            }
            let grace = drain.saturating_sub(KILL_TIMEOUT);
            let _ = tokio::time::timeout(
                grace + KILL_TIMEOUT * 3 / 4,
                join_all(self.apps.iter().map(|app| app.stop_all(grace))),
            )
            .await;
            settle::publish(&self.apps, settled, self.steady, &self.shared);
            drop(self);
        })
    }
}
