//! `[[apps]]` as a workload: programs that chaos knows nothing about, measured from the wire.
//!
//! They start during `prepare`, which waits for their first connection, so that a slow start does not use up the warm-up.

mod app;
mod output;
mod process;
mod verifiable;
mod witness;

use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};

use self::app::App;
use super::apart::Thread;
use super::recorder::lock;
use super::wire::{self, Role, Wire};
use super::witness::Witness;
use super::workload::{Awaited, Ending, Setting, Starting, Workload, Workloads};
use super::{EngineContext, EngineError, GroupHandle};
use crate::clock::Moment;
use crate::cluster::runtime::Capability;
use crate::ids::{BrokerId, HostPort};
use crate::member::control::Control;
use crate::model::AppSpec;
use crate::plan::Scenario;
use crate::record::apps::APP_ENGINE;
use crate::record::fact::{GroupInfo, RunStarted};

/// The directory of the applications' output, in the run's directory.
const OUTPUT: &str = "apps";

/// The topics in `CHAOS_TOPICS`. Linux limits a variable to 128 KiB.
const TOPICS_MAX: usize = 500;

/// The part of the drain that is left after SIGKILL.
const KILL_WITHIN: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct Apps {
    specs: Vec<AppSpec>,
    seed: u64,
    is_cluster_new: bool,
    /// Why the applications started on a cluster that was not ready.
    not_ready: OnceLock<String>,
    prefix: String,
    topics: Vec<String>,
    launched: OnceLock<Vec<Arc<App>>>,
    thread: Mutex<Option<Thread>>,
}

pub(super) fn workloads(plan: &Scenario) -> Workloads<'_> {
    if plan.apps.is_empty() {
        return Vec::new();
    }
    let topics = plan.topics.iter().take(TOPICS_MAX).map(|topic| topic.name.to_string()).collect();
    vec![Ok(Box::new(Apps {
        specs: plan.apps.clone(),
        seed: plan.seed,
        is_cluster_new: plan.existing.is_none(),
        not_ready: OnceLock::new(),
        prefix: plan.prefix(),
        topics,
        launched: OnceLock::new(),
        thread: Mutex::default(),
    }))]
}

fn failed(spec: &AppSpec, reason: String, is_plan_fault: bool) -> EngineError {
    EngineError::App { app: spec.name.clone(), reason, is_plan_fault }
}

impl Apps {
    fn launched(&self) -> &[Arc<App>] {
        self.launched.get().map_or(&[], Vec::as_slice)
    }

    async fn create(
        &self,
        spec: &AppSpec,
        Setting { cluster, clock, run, .. }: Setting<'_>,
        output: &Path,
        thread: &Thread,
    ) -> Result<App, EngineError> {
        let guests = spec.image.as_ref().and_then(|_| cluster.guests());
        if let Some((host, image)) = guests.as_ref().zip(spec.image.as_ref()) {
            let missing = |error| failed(spec, format!("the image {image} is not available ({error}); pull or build it first"), false);
            host.daemon().client().inspect_image(image).await.map_err(missing)?;
        }
        let wire = Wire::start(cluster, &spec.name, Role::App, self.seed, clock)?;
        wire.tracker().configure(spec);
        let login = cluster.access().parts.and_then(|parts| parts.credentials);
        let place = process::Place { run: run.to_string(), prefix: self.prefix.clone(), topics: self.topics.join(","), guests, login };
        Ok(App::new(spec.clone(), wire, place, output, clock, &thread.runtime))
    }
}

impl Workload for Apps {
    fn check(&self) -> Result<Vec<String>, EngineError> {
        self.specs.iter().try_for_each(|spec| process::check_program(spec).map_err(|reason| failed(spec, reason, true)))?;
        Ok(Vec::new())
    }

    fn needs(&self) -> &[Capability] {
        if self.specs.iter().any(|spec| spec.image.is_some()) { &[Capability::ClientContainers] } else { &[] }
    }

    fn prepare<'a>(&'a self, setting: Setting<'a>) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async move {
            let (first, output) = (&self.specs[0], setting.folder.join(OUTPUT));
            let thread = Thread::start("chaos-apps").map_err(|error| failed(first, format!("cannot start a thread: {error}"), false))?;
            let mut apps = Vec::new();
            for spec in &self.specs {
                apps.push(Arc::new(self.create(spec, setting, &output, &thread).await?));
            }
            std::fs::create_dir_all(&output)
                .map_err(|error| failed(first, format!("cannot create {}: {error}", output.display()), false))?;
            let witness = || Witness::new(setting.cluster, setting.clock);
            let brokers = || setting.cluster.nodes().iter().filter(|node| node.client_listener.is_some());
            let members: Vec<HostPort> =
                brokers().filter(|node| !node.joins_later).filter_map(|node| node.client_listener.clone()).collect();
            if self.is_cluster_new
                && let Err(why) = witness().ready(&members).await
            {
                self.not_ready.get_or_init(|| format!("the applications started although {why}"));
            }
            brokers().for_each(|broker| drop(thread.runtime.spawn(witness().follow_inputs(broker.id, apps.clone()))));
            apps.iter().for_each(|app| drop(thread.runtime.spawn(witness().follow_groups(Arc::clone(app)))));
            join_all(apps.iter().map(App::start_all)).await;
            self.launched.get_or_init(|| apps);
            *lock(&self.thread) = Some(thread);
            Ok(())
        })
    }

    fn describe(&self, run: &mut RunStarted) {
        let info =
            |spec: &AppSpec| GroupInfo { name: spec.name.clone(), engine: APP_ENGINE.to_owned(), producers: spec.count, share: None };
        run.groups.extend(self.specs.iter().map(info));
        run.warnings.extend(self.not_ready.get().cloned());
    }

    fn register(&self, control: &mut Control) {
        for app in self.launched() {
            control.groups.insert(app.spec.name.clone(), Arc::clone(app) as _);
            app.wire.register(control);
        }
    }

    fn start<'a>(&'a self, _: &'a [(BrokerId, HostPort)], context: &'a EngineContext) -> Starting<'a> {
        let thread =
            lock(&self.thread).take().ok_or_else(|| failed(&self.specs[0], "it was started before it was prepared".to_owned(), false));
        let wires = self.launched().iter().map(|app| app.wire.clone()).collect();
        Box::pin(async { Ok(wire::observed(Box::new(Running { apps: self.launched().to_vec(), _thread: thread? }), wires, context)) })
    }

    fn can_extend(&self) -> bool {
        true
    }

    fn awaited(&self, now: Moment, ending: Ending) -> Vec<Awaited> {
        let awaited = |app: &Arc<App>| Some(Awaited { name: app.spec.name.clone(), until: app.wire.tracker().awaited_until(now, ending)? });
        self.launched().iter().filter_map(awaited).collect()
    }

    fn conclude(&self, now: Moment, ending: Ending) {
        self.launched().iter().for_each(|app| app.wire.tracker().conclude(now, ending));
    }
}

/// Dropping it kills the processes that remain.
#[derive(Debug)]
struct Running {
    apps: Vec<Arc<App>>,
    _thread: Thread,
}

impl GroupHandle for Running {
    /// An application has no schedule. It gets SIGTERM when the drain begins.
    fn stop_sending(&self, _: Moment) {}

    fn finish(self: Box<Self>, drain: Duration) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let grace = drain.saturating_sub(KILL_WITHIN);
            let _ = tokio::time::timeout(grace + KILL_WITHIN * 3 / 4, join_all(self.apps.iter().map(|app| app.stop_all(grace)))).await;
            drop(self);
        })
    }
}
