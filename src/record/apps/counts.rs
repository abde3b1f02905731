//! The counts of an application: per second, and from its audit.

use std::collections::BTreeMap;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::ApiKey;
use serde::{Deserialize, Serialize};

use super::ApiError;
use crate::record::counts::add_all;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct AppSecond {
    pub(crate) instance: u32,
    pub(crate) second: i64,
    #[serde(flatten)]
    pub(crate) counts: WireCounts,
    /// Open connections that have had a response, at the end of the second.
    pub(crate) established: u64,
    /// The most connections to one broker that ended without any response.
    pub(crate) failed_connections_max: u64,
    /// A listener refused connections, so the instance may have made attempts that are not counted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_refusing: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct WireCounts {
    pub(crate) connections: u64,
    pub(crate) bootstrap_connections: u64,
    /// Ended by the broker's side, or with requests in flight.
    pub(crate) lost_connections: u64,
    /// By API.
    pub(crate) requests: BTreeMap<String, u64>,
    pub(crate) responses: u64,
    /// Produce and Fetch responses without any error.
    pub(crate) served: u64,
    pub(crate) errors: BTreeMap<ApiError, u64>,
    pub(crate) metadata_requests: u64,
    pub(crate) metadata_request_bytes: u64,
    pub(crate) metadata_response_bytes: u64,
    /// This and the next two fields count records.
    pub(crate) acknowledged: u64,
    pub(crate) sent_without_acks: u64,
    pub(crate) fetched: u64,
    pub(crate) rejected_batches: u64,
    pub(crate) unanswered_batches: u64,
    /// Sent again unchanged. A client that rebuilds its batches has none.
    pub(crate) retried_batches: u64,
    pub(crate) commits: u64,
    pub(crate) failed_commits: u64,
    pub(crate) injected_faults: u64,
    /// Those of them that took no longer than a healthy broker may.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub(crate) short_delays: u64,
    /// Records, by the application's own verifiable-client output.
    pub(crate) reported_acknowledged: u64,
    pub(crate) reported_failed: u64,
}

impl WireCounts {
    /// The responses of this API that had this error.
    pub(crate) fn responses_with(&self, api: ApiKey, error: ResponseError) -> u64 {
        let mut errors = self.errors.iter();
        let found = errors.find(|(key, _)| key.is_from(api) && key.is_any(&[error]));
        found.map_or(0, |(_, count)| *count)
    }

    pub(crate) fn add(&mut self, other: &Self) {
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
pub(crate) struct AppAudit {
    /// Acknowledged, and in the log or deleted from its start.
    pub(crate) found: Option<u64>,
    pub(crate) lost: Option<u64>,
    /// In the log although their response never reached the client, or was an error. Sending them
    /// again made duplicates.
    pub(crate) written_without_ack: Option<u64>,
    pub(crate) duplicated: Option<u64>,
    /// Committed records with the key and value of an earlier one. The wire does not show whether
    /// they are meant as copies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) identical: Option<u64>,
    /// Lost, because their batch had the sequence numbers of another.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub(crate) reused_sequence: u64,
    pub(crate) out_of_order: Option<u64>,
    /// Reported as failed, and in the log.
    pub(crate) failed_found: Option<u64>,
    /// Of a consumer that reports what it read.
    pub(crate) skipped: Option<u64>,
    pub(crate) reprocessed: Option<u64>,
    pub(crate) not_audited: Option<String>,
}
