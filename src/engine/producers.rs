//! `[[producers]]` as workloads: one per group, on the [`Engine`] that the group names.

use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::workload::{Starting, Workload, Workloads};
use super::{Engine, EngineContext, EngineError, Stage, registry};
use crate::clock::Clock;
use crate::cluster::load_bootstrap;
use crate::cluster::runtime::{Capability, Deployment};
use crate::ids::{BrokerId, HostPort};
use crate::plan::Scenario;
use crate::plan::model::{EngineKind, Plan, ProducerGroup};
use crate::record::fact::{GroupInfo, RunStarted};

#[derive(Debug)]
struct Producers<'a> {
    plan: &'a Plan,
    group: &'a ProducerGroup,
    engine: Arc<dyn Engine>,
}

pub(super) fn workloads(plan: &Plan) -> Workloads<'_> {
    let transactions = Scenario::of(plan).transactions;
    let engine = |group: &ProducerGroup| registry::with_transactions(group.engine, transactions.get(&group.name).copied());
    plan.producers.iter().map(|group| Ok(Box::new(Producers { plan, group, engine: engine(group)? }) as _)).collect()
}

impl Workload for Producers<'_> {
    fn check(&self) -> Result<Vec<String>, EngineError> {
        Ok(self.engine.check(self.group)?.into_iter().map(|warning| format!("{}: {warning}", self.group.name)).collect())
    }

    fn needs(&self) -> &[Capability] {
        if self.group.engine == EngineKind::Java { &[Capability::ClientContainers] } else { &[] }
    }

    fn prepare<'a>(&'a self, cluster: &'a dyn Deployment, clock: &'a Clock) -> BoxFuture<'a, Result<(), EngineError>> {
        // The public `Stage` requires a host for containers; `needs` has rejected the Java engine if there is none.
        let Some(guests) = cluster.guests() else { return Box::pin(async { Ok(()) }) };
        let (bootstrap, kafka) = (load_bootstrap(cluster.nodes()), self.plan.cluster.kafka.clone());
        let stage = Stage { clock: clock.clone(), bootstrap, access: cluster.access(), seed: self.plan.seed, kafka, guests };
        Box::pin(async move { self.engine.prepare(self.group, &stage).await })
    }

    fn describe(&self, run: &mut RunStarted) {
        let engine = self.group.engine.name().to_owned();
        run.versions.extend(self.engine.version().map(|version| (engine.clone(), version)));
        run.groups.push(GroupInfo { name: self.group.name.clone(), engine, producers: self.group.count, share: self.group.share });
    }

    fn start<'a>(&'a self, _: &'a [(BrokerId, HostPort)], context: &'a EngineContext) -> Starting<'a> {
        self.engine.start(self.group, context)
    }
}
