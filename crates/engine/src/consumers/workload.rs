//! All `[[consumers]]` as one workload, because they share a thread.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, try_join_all};
use parking_lot::Mutex;

use super::{ConsumerState, Offsets, THREAD, backlog, work};
use crate::java::consumer::JavaConsumer;
use crate::workload::{FirstFailure, SetupContext, Starting, Workload, Workloads};
use crate::{EngineContext, EngineError, GroupHandle, Stage};
use chaos_cluster::guest::GuestRemover;
use chaos_cluster::runtime::Capability;
use chaos_cluster::{load_bootstrap, load_listeners};
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::admin::{Admin, End};
use chaos_model::{ConsumerEngine, ConsumerSpec};
use chaos_plan::Scenario;
use chaos_recording::event::{ConsumerInfo, RunStarted};

#[derive(Debug)]
struct Consumers<'a> {
    plan: &'a Scenario,
    /// By the consumer's name.
    prepared: Mutex<BTreeMap<String, (Offsets, Option<JavaConsumer>)>>,
}

pub(crate) fn workloads(plan: &Scenario) -> Workloads<'_> {
    if plan.consumers.is_empty() {
        Vec::new()
    } else {
        vec![Ok(Box::new(Consumers {
            plan,
            prepared: Mutex::default(),
        }))]
    }
}

impl Consumers<'_> {
    async fn prepare_one(
        &self,
        spec: &ConsumerSpec,
        SetupContext {
            cluster,
            clock,
            run,
            ..
        }: SetupContext<'_>,
    ) -> Result<(), EngineError> {
        let plan = self.plan;
        let is_existing = spec
            .topics
            .iter()
            .any(|topic| plan.existing_topics.contains(topic));
        // In a run that writes, the old records of an existing topic are not part of the load.
        let from = if is_existing && plan.has_writers() {
            End::HighWatermark
        } else {
            End::Start
        };
        let mut starts = Offsets::new();
        if is_existing {
            let admin = Admin::new(
                load_bootstrap(cluster.nodes()),
                cluster.access().clients.named(&spec.name),
                clock.clone(),
            );
            starts = backlog::offsets(&admin, &load_listeners(cluster.nodes()), &spec.topics, from)
                .await
                .ok_or_else(|| {
                    let reason = "the offsets of its topics cannot be read; check that every \
                                  partition has a leader"
                        .to_owned();
                    EngineError::ConsumerGroup {
                        group: spec.name.clone(),
                        reason,
                        is_plan_fault: false,
                    }
                })?;
        }
        let mut java = None;
        // `needs` has rejected the Java engine if there is no host for containers.
        if let Some(guests) = cluster.guests()
            && spec.engine != ConsumerEngine::Native
        {
            let bootstrap = load_bootstrap(cluster.nodes());
            let kafka = plan.cluster.kafka.clone();
            let guests = guests.within(plan.namespace.as_deref());
            let stage = Stage {
                clock: clock.clone(),
                bootstrap,
                access: cluster.access(),
                seed: plan.seed,
                kafka,
                guests,
            };
            java = Some(JavaConsumer::launch(plan, spec, from, run, &stage).await?);
        }
        self.prepared
            .lock()
            .insert(spec.name.clone(), (starts, java));
        Ok(())
    }
}

impl Workload for Consumers<'_> {
    fn needs(&self) -> &[Capability] {
        let has_java = self
            .plan
            .consumers
            .iter()
            .any(|consumer| consumer.engine != ConsumerEngine::Native);
        if has_java {
            &[Capability::ClientContainers]
        } else {
            &[]
        }
    }

    fn prepare<'a>(&'a self, context: SetupContext<'a>) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async move {
            try_join_all(
                self.plan
                    .consumers
                    .iter()
                    .map(|spec| self.prepare_one(spec, context)),
            )
            .await
            .map(drop)
        })
    }

    fn describe(&self, run: &mut RunStarted) {
        let topics = |group: &ConsumerSpec| group.topics.iter().map(ToString::to_string).collect();
        run.consumers
            .extend(self.plan.consumers.iter().map(|group| ConsumerInfo {
                name: group.name.clone(),
                topics: topics(group),
            }));
        let prepared = self.prepared.lock();
        run.versions
            .extend(prepared.values().filter_map(|(_, java)| {
                Some(("java".to_owned(), java.as_ref()?.version().to_owned()))
            }));
    }

    fn start<'a>(
        &'a self,
        brokers: &'a [(BrokerId, HostPort)],
        context: &'a EngineContext,
    ) -> Starting<'a> {
        Box::pin(async {
            let mut states = Vec::new();
            let mut drivers = Vec::new();
            for spec in &self.plan.consumers {
                let (starts, java) = self.prepared.lock().remove(&spec.name).unwrap_or_default();
                let state = ConsumerState::of(self.plan, spec, starts, brokers, context);
                drivers.extend(java.map(|java| (java, Arc::clone(&state))));
                states.push(state);
            }
            let mut work = work(states);
            let (report, failure) = FirstFailure::channel();
            let containers = drivers.iter().map(|(java, _)| java.remover()).collect();
            for (java, state) in drivers {
                let report = report.clone();
                // Only the first failure is needed.
                work.clients.push(Box::pin(async move {
                    _ = report.try_send(java.run(&state).await);
                }));
            }
            let work = work.start(
                THREAD,
                self.plan.consumers.first().map_or("", |group| &group.name),
                context,
            )?;
            Ok(Box::new(Running {
                work,
                containers,
                failure,
            }) as _)
        })
    }
}

#[derive(derive_more::Debug)]
#[debug("Running({work:?})")]
struct Running {
    work: Box<dyn GroupHandle>,
    containers: Vec<GuestRemover>,
    failure: FirstFailure,
}

impl GroupHandle for Running {
    fn stop_sending(&self, end: Moment) {
        self.work.stop_sending(end);
    }

    fn finish(self: Box<Self>, drain: Duration) -> BoxFuture<'static, ()> {
        let Self {
            work, containers, ..
        } = *self;
        let finished = work.finish(drain);
        Box::pin(async move {
            finished.await;
            for container in containers {
                // If the removal fails, the container is removed with the run, whose label it has.
                let _ = container.remove().await;
            }
        })
    }

    fn failed(&self) -> BoxFuture<'static, EngineError> {
        self.failure.wait()
    }
}
