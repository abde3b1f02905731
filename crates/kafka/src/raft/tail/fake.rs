//! Fake controllers on loopback listeners that share one log.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::describe_quorum_response::{
    PartitionData as QuorumPartition, TopicData,
};
use kafka_protocol::messages::fetch_response::{
    EpochEndOffset, FetchableTopicResponse, PartitionData,
};
use kafka_protocol::messages::{
    ApiKey, BrokerId as WireBrokerId, DescribeQuorumResponse, FetchRequest, FetchResponse,
};

use crate::raft::record::ControlRecord;
use crate::raft::sample::{batch, control_batch, topic};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_fake_broker::{Call, Handler, Listener, Reply, messages};

#[derive(Debug, Default)]
pub struct FakeQuorum {
    /// The active controller's index and epoch. Its node ID is the index plus one.
    pub(crate) active: Option<(usize, i32)>,
    /// Batches, one record each.
    pub(crate) log: Vec<Bytes>,
    pub(crate) high_watermark: i64,
    pub(crate) fetch_max: i16,
    /// For each Fetch request, its maximum wait in milliseconds and its high watermark (version 18
    /// and later).
    pub(crate) fetches: Vec<(i32, Option<i64>)>,
}

impl FakeQuorum {
    /// The first controller leads in epoch 1, and its election is committed.
    pub fn led() -> Self {
        let elected = control_batch(
            0,
            1,
            &ControlRecord::LeaderChange {
                leader: BrokerId(1),
            },
        );
        Self {
            active: Some((0, 1)),
            log: vec![elected],
            high_watermark: 1,
            fetch_max: 18,
            ..Self::default()
        }
    }

    pub fn commit_topic(&mut self, name: &str) {
        let offset = self.log.len() as i64;
        self.log
            .push(batch(offset, 1, &[topic(name, offset as u128)]));
        self.high_watermark = offset + 1;
    }
}

pub type SharedQuorum = Arc<Mutex<FakeQuorum>>;

/// A controller. Dropping it closes its listener and connections.
#[derive(Debug)]
pub struct FakeController {
    pub address: HostPort,
    _listener: Listener,
}

impl FakeController {
    pub async fn start(index: usize, quorum: &SharedQuorum) -> Self {
        chaos_common::clock::loopback::pace_time();
        let voter = Voter {
            index,
            quorum: Arc::clone(quorum),
        };
        let listener = Listener::start(0, move || voter.clone()).await;
        Self {
            address: listener.address.into(),
            _listener: listener,
        }
    }
}

#[derive(Clone)]
struct Voter {
    index: usize,
    quorum: SharedQuorum,
}

impl Handler for Voter {
    async fn handle(&mut self, call: Call) -> Reply {
        let fetch_max = self.quorum.lock().unwrap().fetch_max;
        let ranges = [
            (ApiKey::ApiVersions, 0, 4),
            (ApiKey::Fetch, 0, fetch_max),
            (ApiKey::DescribeQuorum, 0, 2),
        ];
        match call.api {
            ApiKey::ApiVersions => call.negotiate(&messages::api_versions(&ranges)),
            ApiKey::DescribeQuorum => {
                call.reply(&describe_quorum(self.index, &self.quorum.lock().unwrap()))
            }
            ApiKey::Fetch => {
                call.reply(&fetch(self.index, call.version, &call.request(), &self.quorum).await)
            }
            other => panic!("a controller does not serve {other:?}"),
        }
    }
}

fn describe_quorum(index: usize, quorum: &FakeQuorum) -> DescribeQuorumResponse {
    let partition = match quorum.active {
        Some((active, epoch)) if active == index => QuorumPartition::default()
            .with_leader_id(WireBrokerId(index as i32 + 1))
            .with_leader_epoch(epoch),
        _ => QuorumPartition::default().with_error_code(6),
    };
    DescribeQuorumResponse::default()
        .with_topics(vec![TopicData::default().with_partitions(vec![partition])])
}

/// Like a real controller, waits for new records or, if the request has a high watermark, for a
/// higher one.
async fn fetch(
    index: usize,
    version: i16,
    request: &FetchRequest,
    quorum: &SharedQuorum,
) -> FetchResponse {
    let requested = &request.topics[0].partitions[0];
    assert_eq!(
        (
            request.replica_state.replica_id.0,
            request.topics[0].topic_id.as_u128()
        ),
        (-1, 1)
    );
    let known = (version >= 18).then_some(requested.high_watermark);
    quorum
        .lock()
        .unwrap()
        .fetches
        .push((request.max_wait_ms, known));
    let mut left = request.max_wait_ms;
    loop {
        {
            let quorum = quorum.lock().unwrap();
            let leads = quorum.active == Some((index, requested.current_leader_epoch));
            let has_new_data = quorum.log.len() as i64 != requested.fetch_offset
                || known.is_some_and(|known| known < quorum.high_watermark);
            if !leads || has_new_data || left <= 0 {
                // Count the batches up to the tail's last fetched epoch.
                let epoch_of =
                    |batch: &Bytes| i32::from_be_bytes(batch[12..16].try_into().unwrap());
                let shared = quorum
                    .log
                    .iter()
                    .take_while(|batch| epoch_of(batch) <= requested.last_fetched_epoch)
                    .count() as i64;
                let partition = if leads && requested.fetch_offset > shared {
                    let diverging = EpochEndOffset::default()
                        .with_epoch(requested.last_fetched_epoch)
                        .with_end_offset(shared);
                    PartitionData::default()
                        .with_high_watermark(quorum.high_watermark)
                        .with_diverging_epoch(diverging)
                } else if leads {
                    let records = quorum.log[requested.fetch_offset as usize..].concat();
                    PartitionData::default()
                        .with_high_watermark(quorum.high_watermark)
                        .with_records(Some(records.into()))
                } else {
                    PartitionData::default()
                        .with_error_code(6)
                        .with_high_watermark(-1)
                };
                let topic =
                    FetchableTopicResponse::default().with_topic_id(request.topics[0].topic_id);
                return FetchResponse::default()
                    .with_responses(vec![topic.with_partitions(vec![partition])]);
            }
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
        left -= 2;
    }
}
