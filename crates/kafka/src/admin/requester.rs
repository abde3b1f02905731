//! Sends Metadata requests as load for `engine::requesters`: one connection, one request at a time,
//! any list of topics.
//!
//! Unlike [`Admin`](super::Admin), it only counts the contents of responses.

use std::collections::BTreeSet;
use std::time::Duration;

use kafka_protocol::messages::{MetadataRequest, MetadataResponse};

use super::describe::metadata_request;
use crate::net::rpc::{Rpc, RpcError};
use crate::net::security::Identity;
use crate::net::traffic::{Traffic, TrafficCounts};
use crate::wire::error::ErrorCode;
use chaos_common::clock::Clock;
use chaos_common::ids::{HostPort, TopicName};
use chaos_common::ordering::CollectTree;

/// A prepared Metadata request.
#[derive(Clone, Debug)]
pub struct MetadataQuery(MetadataRequest);

impl MetadataQuery {
    /// `None` requests all topics, and an empty list only the brokers. Does not auto-create topics.
    pub fn new(topics: Option<&[TopicName]>) -> Self {
        Self(metadata_request(topics))
    }
}

/// Counts of the contents of a Metadata response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResponseCounts {
    /// The distinct top-level and topic error codes.
    pub codes: Vec<ErrorCode>,
    /// Number of topics, with or without an error.
    pub topics: u32,
    /// Total number of partitions.
    pub partitions: u32,
}

/// A connection to one broker.
#[derive(Debug)]
pub struct MetadataRequester {
    rpc: Rpc,
    traffic: Traffic,
}

impl MetadataRequester {
    /// Connects and negotiates API versions.
    ///
    /// # Errors
    /// As [`Rpc::connect`].
    pub async fn connect(
        broker: &HostPort,
        identity: &Identity,
        timeout: Duration,
        clock: &Clock,
    ) -> Result<Self, RpcError> {
        let traffic = Traffic::default();
        let rpc = Rpc::connect(broker, identity, timeout, clock, &traffic).await?;
        // Do not count the handshake as Metadata traffic.
        let _ = traffic.take();
        Ok(Self { rpc, traffic })
    }

    /// Sends one request. Returns its traffic even on failure. After an error the connection is
    /// unusable.
    pub async fn ask(
        &mut self,
        request: &MetadataQuery,
        timeout: Duration,
    ) -> (Result<ResponseCounts, RpcError>, TrafficCounts) {
        let result = self.rpc.call(&request.0, timeout).await;
        (
            result.map(|response| counted(&response)),
            self.traffic.take(),
        )
    }
}

fn counted(response: &MetadataResponse) -> ResponseCounts {
    let of_topics = response.topics.iter().map(|topic| topic.error_code);
    let codes: BTreeSet<i16> = std::iter::once(response.error_code)
        .chain(of_topics)
        .collect_tree();
    let partitions = response
        .topics
        .iter()
        .map(|topic| topic.partitions.len())
        .sum();
    let count = |length: usize| u32::try_from(length).unwrap_or(u32::MAX);
    ResponseCounts {
        codes: codes.into_iter().filter_map(ErrorCode::from_wire).collect(),
        topics: count(response.topics.len()),
        partitions: count(partitions),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::fake::{FakeBroker, one_broker, shared};

    const TIMEOUT: Duration = Duration::from_secs(5);

    #[tokio::test(start_paused = true)]
    async fn a_null_topic_list_requests_all_topics_and_an_empty_one_none() {
        let state = shared(1);
        for topic in ["orders", "audit"] {
            state
                .lock()
                .unwrap()
                .topics
                .insert(topic.to_owned(), vec![vec![1]; 100]);
        }
        let broker = FakeBroker::start(1, 0, &state).await;
        let mut requester = MetadataRequester::connect(
            &broker.host_port(),
            &"storm-0".into(),
            TIMEOUT,
            &Clock::real(),
        )
        .await
        .unwrap();
        let mut bytes = Vec::new();
        for topics in [
            None,
            Some(vec![]),
            Some(vec!["orders".into()]),
            Some(vec!["nothing".into()]),
        ] {
            let (result, traffic) = requester
                .ask(&MetadataQuery::new(topics.as_deref()), TIMEOUT)
                .await;
            assert_eq!(traffic.requests.values().sum::<u64>(), 1);
            bytes.push((traffic.response_bytes, result.unwrap()));
        }
        let [all, none, one_topic, unknown] =
            <[(u64, ResponseCounts); 4]>::try_from(bytes).unwrap();
        assert!(
            all.0 > one_topic.0 && one_topic.0 > none.0,
            "{all:?} {one_topic:?} {none:?}"
        );
        let counts = |result: &ResponseCounts| {
            (
                result.topics,
                result.partitions,
                result.codes.iter().map(|code| code.0).collect(),
            )
        };
        assert_eq!(
            [&all.1, &none.1, &one_topic.1, &unknown.1].map(counts),
            [
                (2, 200, vec![]),
                (0, 0, vec![]),
                (1, 100, vec![]),
                (1, 0, vec![3])
            ]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_without_a_response_still_counts_as_traffic() {
        let (_, broker) = one_broker().await;
        let mut requester = MetadataRequester::connect(
            &broker.host_port(),
            &"storm-0".into(),
            TIMEOUT,
            &Clock::real(),
        )
        .await
        .unwrap();
        broker.freeze(true);
        let (result, traffic) = requester
            .ask(&MetadataQuery::new(None), Duration::from_millis(50))
            .await;
        assert!(matches!(result, Err(RpcError::TimedOut { .. })));
        assert!(traffic.request_bytes > 0 && traffic.response_bytes == 0);
    }
}
