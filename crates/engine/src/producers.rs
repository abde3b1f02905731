//! `[[producers]]` as workloads: one per group, on the [`Engine`] that the group names.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::BoxFuture;

use super::native::NativeEngine;
use super::traffic::{self, Wire};
use super::workload::{SetupContext, Starting, Workload, Workloads};
use super::{
    Engine, EngineContext, EngineError, GroupHandle, Stage, bootstrap, compressibility, registry,
};
use chaos_app_tracker::Role;
use chaos_cluster::runtime::Capability;
use chaos_cluster::{Access, Node, load_bootstrap};
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, HostPort};
use chaos_member::control::Control;
use chaos_model::{EngineKind, ProducerSpec, TransactionSpec};
use chaos_plan::Scenario;
use chaos_recording::event::{GroupInfo, RunStarted};

#[derive(Clone, Debug)]
pub(super) struct TransactionConfig {
    pub(super) spec: TransactionSpec,
    pub(super) id_prefix: String,
}

#[derive(Debug)]
pub(super) struct Producers<'a> {
    plan: &'a Scenario,
    group: &'a ProducerSpec,
    /// The addresses of the group's own bootstrap list, once it is prepared.
    own_bootstrap: OnceLock<Vec<HostPort>>,
    engine: Arc<dyn Engine>,
    is_observed: bool,
    wire: OnceLock<(Wire, Access)>,
}

pub(super) fn workloads(plan: &Scenario) -> Workloads<'_> {
    groups(plan, |_| true)
        .into_iter()
        .map(|group| Ok(Box::new(group?) as _))
        .collect()
}

pub(super) fn groups<'a>(
    plan: &'a Scenario,
    is_wanted: impl Fn(&str) -> bool,
) -> Vec<Result<Producers<'a>, EngineError>> {
    let workload = |group: &'a ProducerSpec| {
        let transactions = group.transaction.map(|spec| TransactionConfig {
            spec,
            id_prefix: plan.prefix(),
        });
        let engine = registry::with_transactions(group.engine, transactions)?;
        let is_observed = plan.observed.contains(&group.name);
        Ok(Producers {
            plan,
            group,
            engine,
            is_observed,
            own_bootstrap: OnceLock::new(),
            wire: OnceLock::new(),
        })
    };
    plan.producers
        .iter()
        .filter(|group| is_wanted(&group.name))
        .map(workload)
        .collect()
}

impl Producers<'_> {
    /// Gives the group its addresses and credentials.
    pub(super) fn connect(&self, nodes: &[Node], access: &Access) -> Result<(), EngineError> {
        if let Some(list) = &self.group.bootstrap {
            let addresses =
                bootstrap::resolve(list, nodes).map_err(|error| EngineError::Config {
                    group: self.group.name.clone(),
                    source: error.into(),
                })?;
            self.own_bootstrap.get_or_init(|| addresses);
        }
        self.engine.set_access(access);
        Ok(())
    }
}

/// A group whose producers all run in other processes.
#[derive(Debug)]
struct RemoteGroup;

impl GroupHandle for RemoteGroup {
    fn stop_sending(&self, _: Moment) {}

    fn finish(self: Box<Self>, _: Duration) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
}

impl Workload for Producers<'_> {
    fn check(&self) -> Result<Vec<String>, EngineError> {
        let mut warnings = self.engine.check(self.group)?;
        warnings.extend(compressibility::warning(self.group));
        Ok(warnings
            .into_iter()
            .map(|warning| format!("{}: {warning}", self.group.name))
            .collect())
    }

    fn needs(&self) -> &[Capability] {
        if self.group.engine == EngineKind::Java {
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
            let mut bootstrap = load_bootstrap(cluster.nodes());
            let mut access = cluster.access();
            let seed = self.plan.seed;
            if self.is_observed {
                let role = if self.group.engine == EngineKind::Native {
                    Role::Complete
                } else {
                    Role::ForeignProducers
                };
                let wire = Wire::of_group(
                    self.plan,
                    (&self.group.name, self.group.engine),
                    role,
                    context,
                )?;
                let (wire, of_proxy) = self.wire.get_or_init(|| wire);
                bootstrap = wire.bootstrap(None)?;
                access = of_proxy.clone();
            }
            self.connect(cluster.nodes(), &access)?;
            let bootstrap = self.own_bootstrap.get().cloned().unwrap_or(bootstrap);
            // Only the Java engine prepares anything, and `needs` has rejected it if there is no
            // host for containers.
            let Some(guests) = cluster.guests() else {
                return Ok(());
            };
            let guests = guests
                .within(self.plan.namespace.as_deref())
                .resolving_with(self.wire.get().and_then(|(wire, _)| wire.name_server()));
            let stage = Stage {
                clock: clock.clone(),
                bootstrap,
                access,
                seed,
                kafka: self.plan.cluster.kafka.clone(),
                guests,
            };
            self.engine.prepare(self.group, &stage).await
        })
    }

    fn describe(&self, run: &mut RunStarted) {
        let engine = self.group.engine.name().to_owned();
        run.versions.extend(
            self.engine
                .version()
                .map(|version| (engine.clone(), version)),
        );
        run.groups.push(GroupInfo {
            name: self.group.name.clone(),
            engine,
            producers: self.group.count,
            share: self.group.share,
        });
    }

    fn register(&self, control: &mut Control) {
        if let Some((wire, _)) = self.wire.get() {
            wire.register(control);
        }
    }

    fn start<'a>(
        &'a self,
        _: &'a [(BrokerId, HostPort)],
        context: &'a EngineContext,
    ) -> Starting<'a> {
        let group = self.group;
        if context
            .share
            .divided(&group.name)
            .is_some_and(|range| range.is_empty())
        {
            return Box::pin(async { Ok(Box::new(RemoteGroup) as _) });
        }
        Box::pin(async move {
            // The plan's checks do not allow a bootstrap list in an observed group.
            let Some((wire, access)) = self.wire.get() else {
                let bootstrap = self
                    .own_bootstrap
                    .get()
                    .unwrap_or(&context.bootstrap)
                    .clone();
                return self
                    .engine
                    .start(
                        group,
                        &EngineContext {
                            bootstrap,
                            ..context.clone()
                        },
                    )
                    .await;
            };
            let context = EngineContext {
                bootstrap: wire.bootstrap(None)?,
                security: access.clients.clone(),
                ..context.clone()
            };
            let starting = match group.engine {
                EngineKind::Native => NativeEngine::start_with(wire.name_server(), group, &context),
                _ => self.engine.start(group, &context),
            };
            Ok(traffic::observed(
                starting.await?,
                vec![wire.clone()],
                &context,
            ))
        })
    }
}
