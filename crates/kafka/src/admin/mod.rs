//! An admin client: manages topics, leaders and configuration, and queries brokers' metadata.
//!
//! Changes go to any broker that responds (in KRaft it forwards them to the active controller), or
//! else to the controller that it names. They are retried within [`Admin::with_retry_timeout`]
//! while the controller moves or a broker is down.
//!
//! Queries of *one* broker ([`Admin::metadata_of`], [`Admin::cluster_of`], [`Admin::quorum_of`],
//! [`Admin::ends_of`], [`Admin::served_by`], [`Admin::eligible_of`], [`Admin::configs_of`],
//! [`Admin::reassigning`], [`Admin::api_versions`]) are not retried, so that probes see the
//! failure. A [`Caller`] keeps a connection to one listener.

mod acls;
mod attempts;
mod caller;
mod configs;
mod describe;
mod eligible;
mod error;
#[cfg(any(test, feature = "fixtures"))]
pub mod fake;
mod features;
mod fetch;
mod groups;
mod log_dirs;
mod offsets;
mod partitions;
mod placement;
mod quotas;
mod records;
mod requester;
mod scram;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod topic_tests;
mod topics;
mod transactions;
mod validation;
mod view;

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Duration;

use kafka_protocol::protocol::Request;
use parking_lot::Mutex;

pub use acls::{Acl, AclOperation, AclPermission, AclResource, AclState};
pub use caller::{Caller, MetadataResult};
pub use configs::ConfigValue;
pub use configs::{ConfigChange, ConfigResource};
pub use error::AdminError;
pub(crate) use error::{PartitionFailure, TopicFailure};
pub use features::{Features, METADATA_VERSION};
pub use fetch::{Divergence, FetchPosition, FetchedBatches, NO_TOPIC_ID};
pub use fetch::{FetchBounds, FetchFrom, Fetched};
pub use groups::{GroupView, KeyType};
pub use log_dirs::LogDir;
pub use offsets::End;
pub use offsets::InEpoch;
pub use partitions::{Election, Replicas};
pub use placement::Placement;
pub use placement::rejects_placement;
pub use quotas::Quotas;
pub use records::{LedPartition, MarkedBatches};
pub use requester::{MetadataQuery, MetadataRequester, ResponseCounts};
pub use topics::NewTopic;
pub use topics::THROTTLE_MAX;
pub use validation::ValidatedTopics;
pub use view::{
    BrokerView, ClusterDescription, EligibleReplicas, QuorumView, ReplicaView, TopicView,
};
pub use view::{ClusterView, PartitionView};

use self::attempts::Attempts;
use super::net::rpc::Rpc;
pub use super::net::rpc::RpcError;
pub use super::net::security::Identity;
pub use super::net::security::Security;
pub use super::net::traffic::Traffic;
pub use super::net::traffic::TrafficCounts;
pub use super::wire::error::ErrorCode;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::HostPort;

/// Timeout of one call including connecting, unless [`Admin::with_call_timeout`] overrides it.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of a call including all retries, unless [`Admin::with_retry_timeout`] overrides it.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
const IDLE_MAX: usize = 2;

/// An admin client. Connects lazily and supports concurrent calls.
#[derive(Debug)]
pub struct Admin {
    bootstrap: Vec<HostPort>,
    identity: Identity,
    clock: Clock,
    traffic: Traffic,
    call_timeout: Duration,
    retry_timeout: Duration,
    /// The cluster that [`Admin::metadata`] must come from. `None`: any.
    cluster_id: Option<String>,
    /// Index of the bootstrap address that responded last.
    preferred: AtomicUsize,
    /// The sum of the throttle times that it has waited for, or is waiting for, before changing
    /// topics.
    throttled_ms: AtomicU64,
    idle: Mutex<HashMap<HostPort, Vec<Rpc>>>,
}

enum AttemptError {
    Transient(AdminError),
    Fatal(AdminError),
}

impl Admin {
    /// Creates a client with these bootstrap brokers. Give it its own client id (`chaos-admin`,
    /// `chaos-probe`), so that its requests can be distinguished from producers' in request logs.
    #[must_use]
    pub fn new(bootstrap: Vec<HostPort>, client: impl Into<Identity>, clock: Clock) -> Self {
        Self {
            bootstrap,
            identity: client.into(),
            clock,
            traffic: Traffic::default(),
            call_timeout: CALL_TIMEOUT,
            retry_timeout: RETRY_TIMEOUT,
            cluster_id: None,
            preferred: AtomicUsize::new(0),
            throttled_ms: AtomicU64::new(0),
            idle: Mutex::default(),
        }
    }

    /// Sets the timeout of one call (default 5 s).
    #[must_use]
    pub fn with_call_timeout(mut self, timeout: Duration) -> Self {
        self.call_timeout = timeout;
        self
    }

    /// Sets the timeout of a call including all retries (default 30 s). Zero disables retries.
    #[must_use]
    pub fn with_retry_timeout(mut self, retry_timeout: Duration) -> Self {
        self.retry_timeout = retry_timeout;
        self
    }

    /// Makes [`Admin::metadata`] skip the servers of other clusters. A broker that has left may
    /// have passed its address on to one.
    pub fn in_cluster(mut self, cluster_id: &str) -> Self {
        self.cluster_id = Some(cluster_id.to_owned());
        self
    }

    /// Counts the client's network traffic in `traffic`.
    pub fn with_traffic(mut self, traffic: Traffic) -> Self {
        self.traffic = traffic;
        self
    }

    /// Sends one request to one broker. A pooled connection that turns out to be closed is
    /// replaced, because the broker may be up again.
    pub async fn send<R: Request>(
        &self,
        broker: &HostPort,
        request: &R,
    ) -> Result<R::Response, RpcError> {
        if let Some(mut pooled) = self.take_idle(broker) {
            match pooled.call(request, self.call_timeout).await {
                Err(RpcError::Closed { .. }) => {}
                other => return self.finish(broker, pooled, other),
            }
        }
        let mut fresh = self.connect(broker).await?;
        let outcome = fresh.call(request, self.call_timeout).await;
        self.finish(broker, fresh, outcome)
    }

    /// Sends one request over a new connection, for requests that must not be resent silently.
    async fn send_fresh<R: Request>(
        &self,
        broker: &HostPort,
        of_version: impl FnOnce(i16) -> R,
    ) -> Result<R::Response, RpcError> {
        let mut rpc = self.connect(broker).await?;
        let request = of_version(rpc.highest_version::<R>()?);
        rpc.call(&request, self.call_timeout).await
    }

    /// The version in which [`Self::send`] sends this request to the broker.
    async fn version_of<R: Request>(&self, broker: &HostPort) -> Result<i16, RpcError> {
        let rpc = match self.take_idle(broker) {
            Some(pooled) => pooled,
            None => self.connect(broker).await?,
        };
        let version = rpc.highest_version::<R>();
        self.finish(broker, rpc, version)
    }

    async fn connect(&self, broker: &HostPort) -> Result<Rpc, RpcError> {
        Rpc::connect(
            broker,
            &self.identity,
            self.call_timeout,
            &self.clock,
            &self.traffic,
        )
        .await
    }

    /// Tries the bootstrap brokers in turn until `read` accepts a response, the retry timeout
    /// expires or a failure is final.
    async fn send_any<R: Request, T>(
        &self,
        request: &R,
        read: impl Fn(R::Response) -> Result<T, AttemptError>,
    ) -> Result<T, AdminError> {
        let mut attempts = Attempts::new(self, self.retry_timeout)?;
        loop {
            match self
                .send(attempts.broker(), request)
                .await
                .map_err(AttemptError::from)
                .and_then(&read)
            {
                Ok(response) => {
                    attempts.prefer_current();
                    return Ok(response);
                }
                Err(failure) => attempts.retry(failure).await?,
            }
        }
    }

    fn finish<T>(
        &self,
        broker: &HostPort,
        mut rpc: Rpc,
        outcome: Result<T, RpcError>,
    ) -> Result<T, RpcError> {
        if rpc.is_usable() {
            let mut idle = self.idle.lock();
            let pooled = idle.entry(broker.clone()).or_default();
            if pooled.len() < IDLE_MAX {
                pooled.push(rpc);
            }
        }
        outcome
    }

    fn take_idle(&self, broker: &HostPort) -> Option<Rpc> {
        let mut idle = self.idle.lock();
        let pooled = idle.get_mut(broker)?;
        std::iter::from_fn(|| pooled.pop()).find_map(|mut rpc| rpc.is_usable().then_some(rpc))
    }

    /// Waits before a retry, or returns the error if there will be none.
    async fn pause_before_retry(
        &self,
        failure: AttemptError,
        deadline: Moment,
    ) -> Result<(), AdminError> {
        match failure {
            AttemptError::Transient(_) if self.clock.now() + RETRY_BACKOFF < deadline => {
                tokio::time::sleep(RETRY_BACKOFF).await;
                Ok(())
            }
            AttemptError::Transient(error) | AttemptError::Fatal(error) => Err(error),
        }
    }
}

impl From<RpcError> for AttemptError {
    fn from(error: RpcError) -> Self {
        match error {
            RpcError::Unsendable { .. } => Self::Fatal(error.into()),
            // A retry with the same password would fail again.
            RpcError::Handshake { ref source, .. } if source.is_authentication() => {
                Self::Fatal(error.into())
            }
            // Includes `Unsupported`: another broker of a mixed-version cluster may support the
            // request.
            other => Self::Transient(other.into()),
        }
    }
}

/// Whether the error is transient: the controller is moving, overloaded or unreachable.
fn is_transient(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::REQUEST_TIMED_OUT | ErrorCode::NETWORK_EXCEPTION
    )
        // BROKER_NOT_AVAILABLE, COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE,
        // NOT_CONTROLLER, THROTTLING_QUOTA_EXCEEDED
        || matches!(code.0, 8 | 14 | 15 | 41 | 89)
}
