//! Sends requests to one listener, one at a time, over a persistent connection. Used to monitor a
//! single node.
//!
//! Unlike [`Admin`](super::Admin), it never retries, because its users need to see that a
//! connection has ended.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::protocol::Request;

use super::describe::{metadata_request, quorum_request, read_metadata, read_quorum};
use super::features::versions_request;
use super::offsets::{End, InEpoch, ends_request, read_ends};
use super::{AdminError, AttemptError, ClusterView, QuorumView};
use crate::net::rpc::{Rpc, RpcError};
use crate::net::security::Identity;
use crate::net::traffic::Traffic;
use crate::wire::error::ErrorCode;
use crate::wire::frame::decode_response;
use chaos_common::clock::Clock;
use chaos_common::ids::{HostPort, TopicName, TopicPartition};

/// A client for a single listener.
#[derive(Debug)]
pub struct Caller {
    listener: HostPort,
    identity: Identity,
    /// Timeout for one request, and for connecting.
    timeout: Duration,
    clock: Clock,
    traffic: Traffic,
    connection: Option<Rpc>,
}

impl Caller {
    /// Creates an unconnected caller whose connections are counted in `traffic`.
    pub fn new(
        listener: HostPort,
        client: impl Into<Identity>,
        timeout: Duration,
        clock: Clock,
        traffic: Traffic,
    ) -> Self {
        Self {
            listener,
            identity: client.into(),
            timeout,
            clock,
            traffic,
            connection: None,
        }
    }

    /// Connects, unless there is a usable connection.
    ///
    /// # Errors
    /// No connection could be established in time.
    pub async fn connect(&mut self) -> Result<(), AdminError> {
        let connection = self.connected().await?;
        self.connection = Some(connection);
        Ok(())
    }

    /// Fetches the OAuth token, if a new connection needs one. Returns false if there is none.
    pub async fn prefetch_token(&mut self) -> bool {
        self.connection.as_mut().is_some_and(Rpc::is_usable)
            || self.identity.security.prefetch_token().await
    }

    /// The node's own metadata for these topics, not yet decoded. The request does not auto-create
    /// topics.
    ///
    /// # Errors
    /// The node did not respond.
    pub async fn metadata(&mut self, topics: &[TopicName]) -> Result<MetadataResult, AdminError> {
        let mut connection = self.connected().await?;
        let response = connection
            .call_undecoded(&metadata_request(Some(topics)), self.timeout)
            .await;
        self.connection = Some(connection);
        let (frame, version) = response?;
        Ok(MetadataResult {
            listener: self.listener.clone(),
            frame,
            version,
        })
    }

    /// Describes the metadata quorum. Works only on a broker's listener or the active controller's.
    ///
    /// # Errors
    /// The node did not respond, or it is not the active controller and cannot reach it.
    pub async fn quorum(&mut self) -> Result<QuorumView, AdminError> {
        read_quorum(self.send(&quorum_request()).await?).map_err(AttemptError::into_error)
    }

    /// The end offset or error code that the node reports for each of these partitions.
    ///
    /// # Errors
    /// The node did not respond.
    pub async fn ends(
        &mut self,
        end: End,
        partitions: &[InEpoch],
    ) -> Result<BTreeMap<TopicPartition, Result<i64, ErrorCode>>, AdminError> {
        Ok(read_ends(self.send(&ends_request(end, partitions)).await?))
    }

    /// Sends a request of about this size that costs the broker no work, and waits for its
    /// response.
    pub async fn send_padding(&mut self, bytes: usize) -> Result<(), RpcError> {
        /// Brokers skip a tagged field that they do not know.
        const UNKNOWN_TAG: i32 = 10_000;
        let request =
            versions_request().with_unknown_tagged_field(UNKNOWN_TAG, vec![0; bytes].into());
        self.send(&request).await.map(drop)
    }

    /// Sends one request. The connection is not reused if the request fails or is cancelled.
    pub(super) async fn send<R: Request>(&mut self, request: &R) -> Result<R::Response, RpcError> {
        self.send_up_to(request, i16::MAX).await
    }

    pub(super) async fn send_up_to<R: Request>(
        &mut self,
        request: &R,
        version_max: i16,
    ) -> Result<R::Response, RpcError> {
        let mut connection = self.connected().await?;
        let response = connection
            .call_version(
                request,
                connection.highest_version::<R>()?.min(version_max),
                self.timeout,
            )
            .await;
        self.connection = Some(connection);
        response
    }

    async fn connected(&mut self) -> Result<Rpc, RpcError> {
        match self
            .connection
            .take()
            .and_then(|mut connection| connection.is_usable().then_some(connection))
        {
            Some(connection) => Ok(connection),
            None => {
                Rpc::connect(
                    &self.listener,
                    &self.identity,
                    self.timeout,
                    &self.clock,
                    &self.traffic,
                )
                .await
            }
        }
    }
}

/// An undecoded Metadata response. Comparing it with the previous one is much cheaper than decoding
/// it.
#[derive(Clone, Debug)]
pub struct MetadataResult {
    listener: HostPort,
    frame: Bytes,
    version: i16,
}

/// Size of the correlation id, which differs between all responses.
const CORRELATION_ID_BYTES: usize = 4;

impl MetadataResult {
    /// Whether both responses have the same bytes. Equivalent responses may differ, because a
    /// broker names a random controller.
    pub fn is_same(&self, other: &Self) -> bool {
        self.version == other.version
            && self.frame.get(CORRELATION_ID_BYTES..) == other.frame.get(CORRELATION_ID_BYTES..)
    }

    /// Decodes the response.
    ///
    /// # Errors
    /// It has a top-level error code or is malformed.
    pub fn read(&self) -> Result<ClusterView, AdminError> {
        let malformed = |source| RpcError::Malformed {
            address: self.listener.clone(),
            source,
        };
        let response = decode_response::<MetadataRequest>(self.frame.clone(), self.version)
            .map_err(malformed)?;
        read_metadata(response).map_err(AttemptError::into_error)
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::ApiKey;

    use super::*;
    use crate::admin::fake::{FakeBroker, Shared, one_broker};
    use chaos_common::ids::{BrokerId, PartitionIndex};

    fn caller(broker: &FakeBroker, timeout: Duration) -> Caller {
        Caller::new(
            broker.host_port(),
            "chaos-probe",
            timeout,
            Clock::real(),
            Traffic::default(),
        )
    }

    fn connections(state: &Shared) -> usize {
        state
            .lock()
            .unwrap()
            .requests
            .iter()
            .filter(|(_, api, _)| *api == ApiKey::ApiVersions)
            .count()
    }

    #[tokio::test(start_paused = true)]
    async fn one_connection_carries_all_requests() {
        let (state, broker) = one_broker().await;
        state
            .lock()
            .unwrap()
            .topics
            .insert("orders".into(), vec![vec![1], vec![1]]);
        state
            .lock()
            .unwrap()
            .ends
            .insert(("orders".into(), 1), (7, 9));
        let mut caller = caller(&broker, Duration::from_secs(2));
        let names: [TopicName; 1] = ["orders".into()];
        let response = caller.metadata(&names).await.unwrap();
        assert_eq!(response.read().unwrap().topics[0].partitions.len(), 2);
        assert!(caller.metadata(&names).await.unwrap().is_same(&response));
        state.lock().unwrap().epochs.insert(("orders".into(), 1), 4);
        assert!(!caller.metadata(&names).await.unwrap().is_same(&response));
        assert_eq!(caller.quorum().await.unwrap().leader, BrokerId(1));
        let partition = |index| TopicPartition {
            topic: "orders".into(),
            partition: PartitionIndex(index),
        };
        let ends = caller
            .ends(
                End::HighWatermark,
                &[(partition(0), None), (partition(1), None)],
            )
            .await
            .unwrap();
        let expected = [
            (partition(0), Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)),
            (partition(1), Ok(7)),
        ];
        assert_eq!(
            ends,
            BTreeMap::from(expected),
            "an error response keeps the connection"
        );
        assert_eq!(connections(&state), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_is_not_reused_after_a_failed_request() {
        let (state, broker) = one_broker().await;
        let mut caller = caller(&broker, Duration::from_millis(300));
        caller.connect().await.unwrap();
        broker.freeze(true);
        let silent = caller.quorum().await.unwrap_err().to_string();
        assert!(
            silent.ends_with("did not respond to DescribeQuorum within 300ms"),
            "{silent}"
        );
        broker.freeze(false);
        caller.quorum().await.unwrap();
        assert_eq!(connections(&state), 2);
        let broker = broker.restart().await;
        // The closed connection may be noticed only on the next request.
        while caller.quorum().await.is_err() {}
        assert_eq!(connections(&state), 3, "a closed connection is replaced");
        broker.stop().await;
        let refused = loop {
            match caller.connect().await {
                Ok(()) => tokio::task::yield_now().await,
                Err(error) => break error,
            }
        };
        assert!(
            matches!(refused, AdminError::Rpc(RpcError::Connect { .. })),
            "{refused}"
        );
    }
}
