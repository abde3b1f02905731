//! A trace of a cluster in ZooKeeper mode: the znodes take the place of the metadata log.

use std::sync::Arc;

use serde::Serialize;
use tokio::sync::watch;
use tokio::time::timeout_at;
use tokio_util::task::AbortOnDropHandle;

use super::observation::{ControllerLog, Scope, TraceRound};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::BrokerId;
use chaos_kafka::zookeeper::{self, Ensemble, Metadata, ReadError};

pub(super) type ZnodeResult = Result<Arc<Metadata>, ZnodeError>;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ZnodeError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("not fully read within the time limit")]
    Incomplete,
    #[error("it holds the cluster {0}")]
    OtherCluster(String),
    /// A migration leaves the old znodes behind.
    #[error("not used, because the brokers run in KRaft mode")]
    KRaft,
}

/// Follows the znodes until it is dropped.
#[derive(Debug)]
pub(super) struct ZnodeReader {
    pub(super) ensemble: Ensemble,
    latest: watch::Receiver<ZnodeResult>,
    _task: AbortOnDropHandle<()>,
}

impl ZnodeReader {
    pub(super) fn start(ensemble: Ensemble, scope: &Scope) -> Self {
        let (sender, latest) = watch::channel(Err(ZnodeError::Incomplete));
        let scope = zookeeper::ZnodeScope {
            topics: scope.topic.clone().map(|topic| [topic].into()),
            configs: false,
        };
        let task = tokio::spawn(zookeeper::follow(ensemble.clone(), scope, move |reading| {
            drop(
                sender.send_replace(
                    reading
                        .map(|metadata| Arc::new(metadata.clone()))
                        .map_err(ZnodeError::Read),
                ),
            );
        }));
        Self {
            ensemble,
            latest,
            _task: AbortOnDropHandle::new(task),
        }
    }

    /// The latest reading. Waits for the first one until the deadline.
    pub(super) async fn current(&self, clock: &Clock, until: Moment) -> ZnodeResult {
        let mut latest = self.latest.clone();
        let _ = timeout_at(
            clock.instant_of(until),
            latest.wait_for(|reading| !matches!(reading, Err(ZnodeError::Incomplete))),
        )
        .await;
        latest.borrow().clone()
    }
}

/// The znodes before and after the brokers were queried.
#[derive(Clone, Debug)]
pub(crate) struct Znodes {
    pub(super) ensemble: Ensemble,
    pub(super) before: Option<Arc<Metadata>>,
    pub(super) after: ZnodeResult,
}

impl Znodes {
    pub(super) fn controller(&self) -> Option<BrokerId> {
        self.after.as_ref().ok()?.controller()
    }
}

/// The field names are an interface (docs/reference/trace.md).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ZooKeeperRow {
    pub address: String,
    pub(crate) controller: Option<BrokerId>,
    pub(crate) controller_epoch: Option<i32>,
    /// Why it was not read.
    pub why: Option<String>,
}

impl TraceRound {
    /// Uses the znodes as the metadata log, unless they describe another cluster or a former state
    /// of this one.
    pub(super) fn add_znodes(&mut self, mut znodes: Option<Znodes>) {
        if let Some(Znodes { before, after, .. }) = &mut znodes {
            let id = after
                .as_ref()
                .ok()
                .and_then(|metadata| metadata.cluster_id.clone());
            let ids: Vec<&String> = self
                .views()
                .filter_map(|(_, view)| view.cluster_id.as_ref())
                .collect();
            if let Some(id) = id.filter(|id| !ids.is_empty() && !ids.contains(&id)) {
                *after = Err(ZnodeError::OtherCluster(id));
            } else if self.quorum().is_some() {
                *after = Err(ZnodeError::KRaft);
            }
            self.log_before = before
                .as_ref()
                .filter(|_| after.is_ok())
                .map(|metadata| Arc::new(metadata.image()));
            if let Ok(metadata) = after {
                let controller = metadata.controller().unwrap_or(BrokerId(-1));
                self.log = Ok(ControllerLog {
                    image: Arc::new(metadata.image()),
                    offset: -1,
                    controller,
                    pending: 0,
                });
            }
        }
        self.znodes = znodes;
    }

    /// The znodes, unless the brokers turned out to run in KRaft mode.
    pub(super) fn znodes(&self) -> Option<&Znodes> {
        self.znodes
            .as_ref()
            .filter(|znodes| !matches!(znodes.after, Err(ZnodeError::KRaft)))
    }

    pub(super) fn zookeeper_row(&self) -> Option<ZooKeeperRow> {
        let znodes = self.znodes()?;
        Some(ZooKeeperRow {
            address: znodes.ensemble.to_string(),
            controller: znodes.controller(),
            controller_epoch: znodes
                .after
                .as_ref()
                .ok()
                .and_then(|metadata| metadata.controller_epoch)
                .map(|epoch| epoch.0),
            why: znodes.after.as_ref().err().map(ToString::to_string),
        })
    }
}

impl ZooKeeperRow {
    /// `2 in epoch 5`, `none` or `unknown`.
    pub fn controller_state(&self) -> String {
        match (self.controller, self.controller_epoch, &self.why) {
            (Some(controller), Some(epoch), _) => format!("{controller} in epoch {epoch}"),
            (Some(controller), None, _) => controller.to_string(),
            (None, _, None) => "none".to_owned(),
            (None, _, Some(_)) => "unknown".to_owned(),
        }
    }
}
