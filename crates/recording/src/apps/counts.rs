//! The counts of an application: per second, and from its audit.

use std::collections::BTreeMap;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::ApiKey;
use serde::{Deserialize, Serialize};

use super::ApiError;
use crate::counts::add_all;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AppSecond {
    pub instance: u32,
    pub second: i64,
    #[serde(flatten)]
    pub counts: WireCounts,
    /// Open connections that have had a response, at the end of the second.
    pub established: u64,
    /// The most connections to one broker that ended without any response.
    pub failed_connections_max: u64,
    /// A listener refused connections, so the instance may have made attempts that are not counted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_refusing: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WireCounts {
    pub connections: u64,
    pub bootstrap_connections: u64,
    /// Ended by the broker's side, or with requests in flight.
    pub lost_connections: u64,
    /// By API.
    pub requests: BTreeMap<String, u64>,
    pub responses: u64,
    /// Produce and Fetch responses without any error.
    pub served: u64,
    pub errors: BTreeMap<ApiError, u64>,
    pub metadata_requests: u64,
    pub metadata_request_bytes: u64,
    pub metadata_response_bytes: u64,
    /// This and the next two fields count records.
    pub acknowledged: u64,
    pub sent_without_acks: u64,
    pub fetched: u64,
    pub rejected_batches: u64,
    pub unanswered_batches: u64,
    /// Sent again unchanged. A client that rebuilds its batches has none.
    pub retried_batches: u64,
    pub commits: u64,
    pub failed_commits: u64,
    pub injected_faults: u64,
    /// Those of them that took no longer than a healthy broker may.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub short_delays: u64,
    /// Records, by the application's own verifiable-client output.
    pub reported_acknowledged: u64,
    pub reported_failed: u64,
}

impl WireCounts {
    /// The responses of this API that had this error.
    pub fn responses_with(&self, api: ApiKey, error: ResponseError) -> u64 {
        let mut errors = self.errors.iter();
        let found = errors.find(|(key, _)| key.is_from(api) && key.is_any(&[error]));
        found.map_or(0, |(_, count)| *count)
    }

    pub fn add(&mut self, other: &Self) {
        macro_rules! add {
            ($($field:ident)*) => { $(self.$field += other.$field;)* };
        }
        add!(
            connections bootstrap_connections lost_connections responses served metadata_requests metadata_request_bytes
        );
        add!(
            metadata_response_bytes acknowledged sent_without_acks fetched rejected_batches unanswered_batches retried_batches
        );
        add!(
            commits failed_commits injected_faults short_delays reported_acknowledged reported_failed
        );
        add_all(&mut self.requests, &other.requests);
        add_all(&mut self.errors, &other.errors);
    }
}

/// Counts of records. `None`: unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppAudit {
    /// Acknowledged, and in the log or deleted from its start.
    pub found: Option<u64>,
    pub lost: Option<u64>,
    /// In the log although their response never reached the client, or was an error. Sending them
    /// again made duplicates.
    pub written_without_ack: Option<u64>,
    /// Not in the log, although they were sent: their connection ended without a response, and the
    /// application went on without sending them again. It is a lower bound.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub never_written: u64,
    pub duplicated: Option<u64>,
    /// Committed records with the key and value of an earlier one. The wire does not show whether
    /// they are meant as copies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identical: Option<u64>,
    /// Lost, because their batch had the sequence numbers of another.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub reused_sequence: u64,
    pub out_of_order: Option<u64>,
    /// Reported as failed, and in the log.
    pub failed_found: Option<u64>,
    /// Of a consumer that reports what it read.
    pub skipped: Option<u64>,
    pub reprocessed: Option<u64>,
    pub not_audited: Option<String>,
}
