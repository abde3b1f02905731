//! Finds and aborts the open transactions of a run.
//!
//! No later producer uses the run's transactional IDs. So without this, an open transaction would
//! stop the `read_committed` consumers of an existing topic until it times out.

use std::collections::BTreeSet;

use futures_util::future::join_all;

use super::ownership::run_of;
use super::restore::{Failure, Failures};
use chaos_common::ids::BrokerId;
use chaos_kafka::admin::{Admin, AdminError, BrokerView, ClusterView, KeyType, RpcError};

const TRANSACTION_LOG: &str = "__transaction_state";

/// The open transactions that have the form of a run's prefix.
#[derive(Debug, Default)]
pub(super) struct OpenTransactions {
    pub(super) ids: BTreeSet<String>,
    /// Why those of some brokers are missing.
    pub(super) errors: Vec<(BrokerId, AdminError)>,
}

impl OpenTransactions {
    pub(super) async fn list(admin: &Admin, brokers: &[BrokerView]) -> Self {
        let requests = brokers
            .iter()
            .map(|broker| admin.open_transactions_of(&broker.listener));
        let mut open = Self::default();
        for (broker, response) in brokers.iter().zip(join_all(requests).await) {
            match response {
                Ok(ids) => open
                    .ids
                    .extend(ids.into_iter().filter(|id| run_of(id).is_some())),
                Err(error) => open.errors.push((broker.id, error)),
            }
        }
        open
    }
}

/// Whether the broker will never list transactions for this user.
pub(super) fn cannot_list(error: &AdminError) -> bool {
    error.is_authorization() || matches!(error, AdminError::Rpc(RpcError::Unsupported { .. }))
}

/// One attempt, which succeeds once none of the run's transactions is open. `recorded` has their
/// IDs, if the brokers do not list them.
pub(super) async fn abort(
    admin: &Admin,
    run: &str,
    recorded: Option<&BTreeSet<String>>,
) -> Result<(), Failure> {
    let view = admin.metadata(None).await?;
    let mut failures = Failures::default();
    let ids = if let Some(ids) = recorded {
        ids.clone()
    } else {
        failures.add(check_coordinators(&view));
        let open = OpenTransactions::list(admin, &view.brokers).await;
        for (_, error) in open.errors {
            // A run records its IDs for such a broker. `chaos clean` says so if it lacks them.
            if !cannot_list(&error) {
                failures.add(Err(error.into()));
            }
        }
        open.ids
    };
    for id in ids.iter().filter(|id| run_of(id) == Some(run)) {
        failures.add(fence(admin, &view, id).await);
    }
    failures.into_result()
}

/// No broker lists the transactions of a partition without a leader.
fn check_coordinators(view: &ClusterView) -> Result<(), Failure> {
    let log = view.topic(&TRANSACTION_LOG.into());
    for partition in log.iter().flat_map(|log| &log.partitions) {
        if partition.leader.is_none() {
            return Err(Failure::passing(format!(
                "{TRANSACTION_LOG}/{} has no leader",
                partition.partition
            )));
        }
    }
    Ok(())
}

async fn fence(admin: &Admin, view: &ClusterView, id: &str) -> Result<(), Failure> {
    let mut failure = Failure::passing("the cluster lists no broker".to_owned());
    for broker in &view.brokers {
        match admin
            .coordinator_of(&broker.listener, KeyType::Transaction, id)
            .await
        {
            Ok(node) => {
                let coordinator = view
                    .brokers
                    .iter()
                    .find(|broker| broker.id == node)
                    .ok_or_else(|| Failure::passing(format!("broker {node} is down")))?;
                return Ok(admin.fence_producer(&coordinator.listener, id).await?);
            }
            Err(error) => failure = error.into(),
        }
    }
    Err(failure)
}
