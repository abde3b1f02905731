//! `[[consumer-groups]]` as a workload. The groups form during `prepare`, so the load starts on
//! stable groups.
//!
//! ```text
//! member process -> supervisor -> output \
//! coordinator, leaders -> poller         > tracker -> events, and ranges for the audit
//! steps -> group -> supervisor           /
//! ```

mod evidence;
mod group;
mod handle;
mod output;
mod partition;
mod polls;
mod supervisor;
#[cfg(test)]
mod tests;
mod tracker;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::{BoxFuture, try_join_all};
use parking_lot::Mutex;

use self::group::Group;
use self::handle::RunningGroups;
use self::tracker::GroupTracker;
use super::dedicated::TaskThread;
use super::offset_poller::{OffsetPoller, POLL_INTERVAL};
use super::traffic::{self, Wire};
use super::workload::{SetupContext, Starting, Workload, Workloads};
use super::{EngineContext, EngineError, java, registry};
use chaos_app_tracker::Role;
use chaos_cluster::runtime::Capability;
use chaos_cluster::{Access, load_bootstrap};
use chaos_common::ids::{BrokerId, HostPort, PartitionIndex, TopicName, TopicPartition};
use chaos_config::properties::consumer_config;
use chaos_kafka::net::security::Secret;
use chaos_member::control::{Act, Control, Members};
use chaos_member::launch::Launcher;
use chaos_model::{EngineKind, GroupSpec};
use chaos_plan::Scenario;
use chaos_recording::event::{ConsumerInfo, RunStarted};

/// Shorter pauses are recorded only if the plan's outage threshold is lower.
const PAUSE_MIN: Duration = Duration::from_millis(500);

/// The time for a group to form is this, plus a share for each member and for loading state.
const FORM_TIMEOUT: Duration = Duration::from_secs(70);

#[derive(Debug)]
struct Groups<'a> {
    plan: &'a Scenario,
    /// The proxies of the groups with `observe = "wire"`.
    wires: Mutex<Vec<Wire>>,
    formed: OnceLock<Vec<Arc<Group>>>,
    thread: Mutex<Option<TaskThread>>,
}

pub(super) fn workloads(plan: &Scenario) -> Workloads<'_> {
    let groups = Groups {
        plan,
        wires: Mutex::default(),
        formed: OnceLock::new(),
        thread: Mutex::default(),
    };
    if plan.groups.is_empty() {
        Vec::new()
    } else {
        vec![Ok(Box::new(groups))]
    }
}

/// Whether a transactional client of the plan writes to the topic.
fn is_transactional(plan: &Scenario, topic: &TopicName) -> bool {
    plan.groups
        .iter()
        .any(|spec| spec.transaction.is_some() && spec.output.as_ref() == Some(topic))
        || plan
            .producers
            .iter()
            .any(|group| group.transaction.is_some() && group.topics.contains(topic))
}

fn failed(spec: &GroupSpec, reason: String) -> EngineError {
    EngineError::ConsumerGroup {
        group: spec.name.clone(),
        reason,
        is_plan_fault: false,
    }
}

impl Workload for Groups<'_> {
    fn check(&self) -> Result<Vec<String>, EngineError> {
        for spec in &self.plan.groups {
            registry::engine(spec.engine)?;
            let rejected = |reason| EngineError::ConsumerGroup {
                group: spec.name.clone(),
                reason,
                is_plan_fault: true,
            };
            // `--kafka` can have changed the version since the plan was checked.
            if let Some(rejection) =
                consumer_config::validate(spec, &self.plan.cluster.kafka, &self.plan.cluster.config)
                    .pop()
            {
                return Err(rejected(rejection.to_string()));
            }
            #[cfg(feature = "librdkafka")]
            if spec.engine == EngineKind::Librdkafka {
                let config = chaos_member::program::consumer_config(
                    &consumer_config::member_properties(spec, 0),
                );
                config
                    .create::<rdkafka::consumer::BaseConsumer>()
                    .map_err(|error| rejected(error.to_string()))?;
            }
        }
        Ok(Vec::new())
    }

    fn needs(&self) -> &[Capability] {
        if self
            .plan
            .groups
            .iter()
            .any(|spec| spec.engine == EngineKind::Java)
        {
            &[Capability::ClientContainers]
        } else {
            &[]
        }
    }

    fn prepare<'a>(
        &'a self,
        context @ SetupContext { cluster, clock, .. }: SetupContext<'a>,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async move {
            let thread = TaskThread::start("chaos-members").map_err(|error| {
                failed(
                    &self.plan.groups[0],
                    format!("cannot start a thread: {error}"),
                )
            })?;
            let groups = try_join_all(
                self.plan
                    .groups
                    .iter()
                    .map(|spec| self.form(spec, context, &thread)),
            )
            .await?;
            for broker in cluster
                .nodes()
                .iter()
                .filter(|node| node.client_listener.is_some())
            {
                thread.runtime.spawn(
                    OffsetPoller::new(cluster, clock).follow_leader(broker.id, groups.clone()),
                );
            }
            self.formed.get_or_init(|| groups);
            *self.thread.lock() = Some(thread);
            Ok(())
        })
    }

    /// Groups are also listed as consumers, which gives them end-to-end latency and
    /// `consumers.csv`.
    fn describe(&self, run: &mut RunStarted) {
        let info = |spec: &GroupSpec| ConsumerInfo {
            name: spec.name.clone(),
            topics: spec.topics.iter().map(ToString::to_string).collect(),
        };
        run.consumers.extend(self.plan.groups.iter().map(info));
        run.versions
            .extend(self.formed().iter().filter_map(|group| {
                Some((
                    group.spec.engine.name().to_owned(),
                    group.tracker().version.clone()?,
                ))
            }));
    }

    fn register(&self, control: &mut Control) {
        control.groups.extend(
            self.formed()
                .iter()
                .map(|group| (group.spec.name.clone(), Arc::clone(group) as _)),
        );
        for wire in self.wires.lock().iter() {
            wire.register(control);
        }
    }

    fn start<'a>(
        &'a self,
        _: &'a [(BrokerId, HostPort)],
        context: &'a EngineContext,
    ) -> Starting<'a> {
        let thread = self.thread.lock().take().ok_or_else(|| {
            failed(
                &self.plan.groups[0],
                "it was started before it was prepared".to_owned(),
            )
        });
        let wires = self.wires.lock().clone();
        Box::pin(async {
            Ok(traffic::observed(
                Box::new(RunningGroups::start(
                    thread?,
                    self.formed().to_vec(),
                    context,
                )),
                wires,
                context,
            ))
        })
    }
}

impl Groups<'_> {
    fn formed(&self) -> &[Arc<Group>] {
        self.formed.get().map_or(&[], Vec::as_slice)
    }

    async fn form(
        &self,
        spec: &GroupSpec,
        context: SetupContext<'_>,
        thread: &TaskThread,
    ) -> Result<Arc<Group>, EngineError> {
        let SetupContext {
            cluster,
            clock,
            workers,
            ..
        } = context;
        let (mut launcher, security): (_, fn(&Access) -> _) = if spec.engine == EngineKind::Java {
            let host = cluster.guests().ok_or_else(|| {
                failed(spec, "this cluster cannot run client containers".to_owned())
            })?;
            let image = java::image(&spec.name, &host, &self.plan.cluster.kafka).await?;
            (
                Launcher::Container {
                    host: Box::new(host),
                    image,
                },
                Access::java_properties,
            )
        } else if let Some(workers) = workers.filter(|workers| workers.runs(&spec.name)) {
            // A worker adds its own credentials.
            (Launcher::Remote(Arc::clone(workers)), |_| Vec::new())
        } else {
            (Launcher::local(), Access::librdkafka_properties)
        };
        let mut bootstrap = load_bootstrap(cluster.nodes());
        let mut access = cluster.access();
        if let Some(group_bootstrap) = &spec.bootstrap {
            bootstrap = super::bootstrap::resolve(group_bootstrap, cluster.nodes())
                .map_err(|error| failed(spec, format!("`bootstrap`: {error}")))?;
        }
        if self.plan.observed.contains(&spec.name) {
            let (wire, of_proxy) = Wire::of_group(
                self.plan,
                (&spec.name, spec.engine),
                Role::Complete,
                context,
            )?;
            bootstrap = wire.bootstrap(None)?;
            access = of_proxy;
            if let Launcher::Container { host, .. } = &mut launcher {
                **host = host.clone().resolving_with(wire.name_server());
            }
            self.wires.lock().push(wire);
        }
        let mut connection = security(&access);
        let bootstrap: Vec<String> = bootstrap.iter().map(ToString::to_string).collect();
        connection.push(("bootstrap.servers", Secret::new(bootstrap.join(","))));
        let mut partitions = Vec::new();
        for topic in self
            .plan
            .topics
            .iter()
            .filter(|topic| spec.topics.contains(&topic.name))
        {
            let indexes = (0..topic.partitions.cast_signed()).map(PartitionIndex);
            partitions.extend(indexes.map(|partition| TopicPartition {
                topic: topic.name.clone(),
                partition,
            }));
        }
        let id = OffsetPoller::new(cluster, clock)
            .establish(&format!("{}{}", self.plan.prefix(), spec.name), &partitions)
            .await;
        let pause_min = self
            .plan
            .outage_threshold
            .map_or(PAUSE_MIN, |threshold| threshold.min(PAUSE_MIN));
        let group = Arc::new(Group {
            id: id.map_err(|error| {
                failed(spec, format!("cannot commit its initial offsets: {error}"))
            })?,
            spec: spec.clone(),
            prefix: self.plan.prefix(),
            has_transactions: spec
                .topics
                .iter()
                .any(|topic| is_transactional(self.plan, topic)),
            launcher,
            connection,
            clock: clock.clone(),
            runtime: thread.runtime.clone(),
            tracker: Mutex::new(GroupTracker::new(spec.clone(), &partitions, pause_min)),
            supervisors: Mutex::default(),
            size: spec.count.into(),
        });
        thread
            .runtime
            .spawn(OffsetPoller::new(cluster, clock).follow_coordinator(Arc::clone(&group)));
        // A member that cannot start is reported as a failure.
        for member in 0..spec.count {
            drop(Arc::clone(&group).act(member, Act::Start));
        }
        wait_until_stable(&group)
            .await
            .map_err(|reason| failed(spec, reason))?;
        Ok(group)
    }
}

async fn wait_until_stable(group: &Group) -> Result<(), String> {
    let began = group.clock.now();
    let within =
        FORM_TIMEOUT + Duration::from_secs(2) * group.spec.count + group.spec.on_assign * 4;
    while let Err(reason) = group.stable_since(began) {
        if let Some(failure) = &group.tracker().failure {
            return Err(failure.describe(&group.spec.name));
        }
        if group.clock.now() >= began + within {
            let hint = if group.spec.uses_consumer_protocol()
                && group.spec.engine == EngineKind::Librdkafka
            {
                ", and that the coordinator responds within `group.consumer.heartbeat.interval.ms`"
            } else {
                ""
            };
            let seconds = within.as_secs();
            return Err(format!(
                "not stable after {seconds} s: {reason}; check that `on-assign` is below \
                 `max.poll.interval.ms`{hint}"
            ));
        }
        tokio::time::sleep(POLL_INTERVAL / 4).await;
    }
    Ok(())
}
