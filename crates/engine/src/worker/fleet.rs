//! All workers of a run, from their start to their removal.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all, try_join_all};
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::contents::Delivery;
use super::job::Job;
use super::link::{WorkerLink, WorkerStage};
use super::local::Processes;
use super::protocol::{Assignment, Command, LoadCommand};
use super::{Platform, Workers};
use crate::share::{ClientKind, Division, Share};
use crate::workload::{Starting, Workload};
use crate::{EngineContext, GroupHandle};
use chaos_audit::Ledger;
use chaos_cluster::runtime::Deployment;
use chaos_cluster::{ClusterError, RunId};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{BrokerId, HostPort, ProducerIndex};
use chaos_load::content::Contents;
use chaos_member::launch::{Process, Remote};
use chaos_member::protocol::Settings;
use chaos_plan::Scenario;
use chaos_recording::event::RunStarted;
use chaos_recording::workers::WorkerEvent;

/// Dropping it closes the streams, which ends the workers.
#[derive(Debug)]
pub struct Fleet {
    links: WorkerLinks,
    coordinator: Share,
    undivided: Vec<String>,
    platform: Arc<dyn Platform>,
    contents: Delivery,
    /// Their schema IDs are known only at the launch.
    loaded: Contents,
    tasks: Mutex<JoinSet<()>>,
}

#[derive(Clone, Debug)]
struct WorkerLinks(Arc<[Arc<WorkerLink>]>);

impl Fleet {
    /// Time for the start command to reach the workers, and for them to create their clients'
    /// tasks.
    pub const LEAD: Duration = Duration::from_secs(1);

    /// Does not start the workers.
    pub fn new(
        workers: &Workers,
        plan: &Scenario,
        contents: &Contents,
        run: &RunId,
        clock: &Clock,
    ) -> Result<Self, ClusterError> {
        let platform: Arc<dyn Platform> = match &workers.job {
            Some(settings) => Arc::new(Job::new(settings.clone(), workers.count, plan, run, clock)),
            None => Arc::new(Processes::new(workers.count)),
        };
        let loaded = contents.clone();
        let contents =
            Delivery::of(plan, contents, workers.job.is_some()).map_err(ClusterError::misuse)?;
        let Division {
            coordinator,
            workers: shares,
            undivided,
        } = workers.divide(plan)?;
        let links = shares
            .into_iter()
            .zip(1..)
            .map(|(share, worker)| Arc::new(WorkerLink::new(worker, share, clock.clone())));
        Ok(Self {
            links: WorkerLinks(links.collect()),
            coordinator,
            undivided,
            platform,
            contents,
            loaded,
            tasks: Mutex::default(),
        })
    }

    pub fn worker_count(&self) -> usize {
        self.links.0.len()
    }

    /// The clients that the coordinator runs itself.
    pub fn share(&self) -> Share {
        self.coordinator.clone()
    }

    pub fn warning(&self) -> Option<String> {
        let reason = "workers run no Java clients, applications, [[consumers]], or groups behind the proxy or with `backpressure`";
        (!self.undivided.is_empty()).then(|| {
            format!(
                "the coordinator runs `{}` itself: {reason}",
                self.undivided.join("`, `")
            )
        })
    }

    pub fn members(&self) -> Arc<dyn Remote> {
        Arc::new(self.links.clone())
    }

    /// Returns when every worker has reached the brokers and its clock is known. May be cancelled.
    pub async fn launch(
        &self,
        plan: &Scenario,
        cluster: &dyn Deployment,
    ) -> Result<(), ClusterError> {
        let credentials = cluster.access().client_files();
        let brokers = cluster
            .nodes()
            .iter()
            .filter_map(|node| Some((node.id, node.load_listener()?, node.joins_later)));
        for link in self.links.0.iter() {
            link.send(Command::Load(LoadCommand::Prepare(Box::new(Assignment {
                worker: link.worker,
                plan: plan.source.text.clone(),
                seed: plan.seed,
                share: link.share.clone(),
                contents: self.contents.with_schema_ids(&self.loaded),
                brokers: brokers.clone().collect(),
                credentials: (!self.platform.delivers_credentials()).then(|| credentials.clone()),
            }))));
        }
        let connected = |worker: u32, connection| {
            let serving = Arc::clone(&self.links.0[worker as usize - 1])
                .serve(connection, Arc::clone(&self.platform));
            self.tasks.lock().spawn(serving);
        };
        let ready = self.links.0.iter().map(async |link| {
            let failed = |reason| {
                Err(ClusterError::unusable(format!(
                    "{} failed: {reason}",
                    link.title()
                )))
            };
            link.reached(WorkerStage::Ready)
                .await
                .map_or(Ok(()), failed)
        });
        tokio::try_join!(
            self.platform.start(&credentials, &connected),
            try_join_all(ready)
        )
        .map(drop)
    }

    /// Waits until every worker has delivered its results or is lost.
    pub async fn delivered(&self) {
        join_all(
            self.links
                .0
                .iter()
                .map(|link| link.reached(WorkerStage::Done)),
        )
        .await;
    }

    /// Closes the streams, and marks the producers and groups of lost workers as unknown for the
    /// audit.
    pub async fn close(&self, ledger: &Ledger) {
        let mut tasks = std::mem::take(&mut *self.tasks.lock());
        tasks.shutdown().await;
        for link in self.links.0.iter() {
            if *link.stage.borrow() == WorkerStage::Done {
                link.emit(WorkerEvent::Finished);
                continue;
            }
            for (group, producers) in link.share.groups(ClientKind::Producers) {
                for producer in producers {
                    ledger.add_unknown(group, ProducerIndex(producer));
                }
            }
            let mut claims = ledger.claims();
            for group in claims
                .groups
                .iter_mut()
                .filter(|group| link.share.divided(&group.name).is_some())
            {
                group.incomplete = Some(format!("{} was lost", link.title()));
            }
        }
    }

    pub async fn remove(&self) -> Result<(), ClusterError> {
        self.tasks.lock().abort_all();
        self.platform.remove().await
    }
}

/// The producers and requesters of all workers.
impl Workload for Fleet {
    fn describe(&self, _: &mut RunStarted) {}

    fn start<'a>(
        &'a self,
        _: &'a [(BrokerId, HostPort)],
        context: &'a EngineContext,
    ) -> Starting<'a> {
        for link in self.links.0.iter() {
            link.begin(&context.events, &context.ledger);
            let [load_start, steady] =
                [context.load_start, context.steady].map(|moment| link.offset().remote(moment));
            link.send(Command::Load(LoadCommand::Start { load_start, steady }));
            // Reports a worker that was lost while the other workloads were being prepared.
            if let Some(reason) = link.loss() {
                link.emit(WorkerEvent::Lost { reason });
            }
        }
        Box::pin(async { Ok(Box::new(self.links.clone()) as _) })
    }
}

impl GroupHandle for WorkerLinks {
    fn stop_sending(&self, end: Moment) {
        for link in self.0.iter() {
            link.send(Command::Load(LoadCommand::StopSending(
                link.offset().remote(end),
            )));
        }
    }

    fn finish(self: Box<Self>, drain: Duration) -> BoxFuture<'static, ()> {
        for link in self.0.iter() {
            link.send(Command::Load(LoadCommand::Finish(drain)));
        }
        Box::pin(async move {
            _ = join_all(self.0.iter().map(|link| link.reached(WorkerStage::Drained))).await;
        })
    }
}

impl Remote for WorkerLinks {
    fn runs(&self, group: &str) -> bool {
        self.0
            .iter()
            .any(|link| link.share.divided(group).is_some())
    }

    /// Members that a `scale` step adds are assigned round-robin.
    fn launch(&self, settings: &Settings, member: u32) -> io::Result<Process> {
        let planned = self.0.iter().find(|link| {
            link.share
                .divided(&settings.group)
                .is_some_and(|range| range.contains(&member))
        });
        let link = Arc::clone(planned.unwrap_or(&self.0[member as usize % self.0.len()]));
        let (id, mut output, exited) = link.pipes.open()?;
        link.send(Command::Launch {
            id,
            member,
            settings: Box::new(settings.clone()),
        });
        let signal = move |signal: &str| {
            link.send(Command::Signal {
                id,
                signal: signal.to_owned(),
            });
        };
        Ok(Process::remote(
            stream::poll_fn(move |context| output.poll_recv(context)).boxed(),
            Box::new(signal),
            exited,
        ))
    }
}
