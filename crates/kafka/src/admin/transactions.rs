//! Requests to transaction coordinators. No request is retried here.

use kafka_protocol::messages::{EndTxnRequest, InitProducerIdRequest, ListTransactionsRequest};
use kafka_protocol::protocol::StrBytes;

use super::groups::check;
use super::{Admin, AdminError};
use chaos_common::ids::HostPort;

/// The states in which a transaction keeps `read_committed` consumers from advancing.
const OPEN_STATES: [&str; 4] = [
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "PrepareEpochFence",
];

/// The coordinator also uses a transaction timeout for its own write to the transaction log.
const FENCING_TIMEOUT_MS: i32 = 5_000;

impl Admin {
    /// The IDs of the open transactions that this broker coordinates, and that the user may
    /// describe. It needs Kafka 3.0.
    pub async fn open_transactions_of(&self, broker: &HostPort) -> Result<Vec<String>, AdminError> {
        let request = ListTransactionsRequest::default()
            .with_state_filters(OPEN_STATES.map(StrBytes::from_static_str).into());
        let response = self.send(broker, &request).await?;
        check("ListTransactions", response.error_code)?;
        Ok(response
            .transaction_states
            .iter()
            .map(|state| state.transactional_id.to_string())
            .collect())
    }

    /// Fences the producer with this ID, and aborts its open transaction. The result is
    /// CONCURRENT_TRANSACTIONS until the markers of that transaction are written.
    pub async fn fence_producer(
        &self,
        coordinator: &HostPort,
        transactional_id: &str,
    ) -> Result<(), AdminError> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(StrBytes::from(transactional_id.to_owned()).into()))
            .with_transaction_timeout_ms(FENCING_TIMEOUT_MS);
        let response = self.send(coordinator, &request).await?;
        check("InitProducerId", response.error_code)
    }

    /// Aborts the transaction of a producer that does not exist. It changes nothing, and its error
    /// shows whether the user may write with this ID. FindCoordinator would check only Describe,
    /// and could create the transaction log.
    pub async fn probe_transaction(
        &self,
        broker: &HostPort,
        transactional_id: &str,
    ) -> Result<(), AdminError> {
        let request = EndTxnRequest::default()
            .with_transactional_id(StrBytes::from(transactional_id.to_owned()).into());
        check(
            "EndTxn",
            self.send(broker, &request.with_producer_id((-1).into()))
                .await?
                .error_code,
        )
    }
}
