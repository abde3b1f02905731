//! Finds the properties of a request that decide which errors a broker can return for it.

use bytes::Bytes;
use kafka_protocol::messages::{
    ApiKey, FetchRequest, ListOffsetsRequest, OffsetForLeaderEpochRequest,
};
use kafka_protocol::protocol::Message;

use super::coordination;
use super::model::{Body, ProxyView};
use super::request::{Header, decode};
use chaos_common::ids::GroupProtocol;
use chaos_common::ids::Precondition::{self, *};

// The first versions of requests with a feature or an error code.
const PRODUCE_AND_FETCH_TOPIC_IDS_SINCE: i16 = 13;
const PRODUCE_ADDS_PARTITIONS_SINCE: i16 = 12;
const LIST_OFFSETS_NOT_AVAILABLE_SINCE: i16 = 5;
const OFFSET_FETCH_REQUIRE_STABLE_SINCE: i16 = 7;
const FETCH_STORAGE_ERRORS_SINCE: i16 = 6;
const TXN_COMMIT_LOADING_ERRORS_SINCE: i16 = 2;
const EARLIEST_TIMESTAMP: i64 = -2;

/// The preconditions that this request meets, so that only errors which a broker could return are
/// injected. It also notes in `view` which groups use the consumer protocol. `frame` has no length
/// prefix.
pub(super) fn observe(
    frame: &Bytes,
    header: &Header,
    body: &Body,
    view: &mut ProxyView,
) -> Vec<Precondition> {
    let version = header.version;
    let Ok(api) = ApiKey::try_from(header.api) else {
        return Vec::new();
    };
    let all = match (api, body) {
        (_, Body::Produce(produce)) => vec![
            (AcksAll, produce.acks == -1),
            (TopicId, version >= PRODUCE_AND_FETCH_TOPIC_IDS_SINCE),
            (
                AddsPartitions,
                produce.transaction.is_some() && version >= PRODUCE_ADDS_PARTITIONS_SINCE,
            ),
        ],
        (ApiKey::ShareFetch, Body::Fetch(fetch)) => vec![(Session, fetch.is_incremental)],
        (_, Body::Fetch(fetch)) => {
            let topics = decode::<FetchRequest>(frame, api, version)
                .map(|request| request.topics)
                .unwrap_or_default();
            let has_epoch = topics
                .iter()
                .flat_map(|topic| &topic.partitions)
                .any(|partition| partition.current_leader_epoch >= 0);
            vec![
                (Session, fetch.is_incremental),
                (LeaderEpoch, has_epoch),
                (TopicId, version >= PRODUCE_AND_FETCH_TOPIC_IDS_SINCE),
                (StorageErrors, version >= FETCH_STORAGE_ERRORS_SINCE),
            ]
        }
        (ApiKey::ListOffsets, _) => {
            let request = decode::<ListOffsetsRequest>(
                frame,
                api,
                version.min(ListOffsetsRequest::VERSIONS.max),
            )
            .unwrap_or_default();
            let partitions = || request.topics.iter().flat_map(|topic| &topic.partitions);
            let is_near_end = version >= LIST_OFFSETS_NOT_AVAILABLE_SINCE
                && partitions().any(|partition| partition.timestamp != EARLIEST_TIMESTAMP);
            vec![
                (
                    LeaderEpoch,
                    partitions().any(|partition| partition.current_leader_epoch >= 0),
                ),
                (OffsetNearEnd, is_near_end),
            ]
        }
        (ApiKey::OffsetForLeaderEpoch, _) => {
            let topics = decode::<OffsetForLeaderEpochRequest>(frame, api, version)
                .map(|request| request.topics)
                .unwrap_or_default();
            vec![(
                LeaderEpoch,
                topics
                    .iter()
                    .flat_map(|topic| &topic.partitions)
                    .any(|partition| partition.current_leader_epoch >= 0),
            )]
        }
        (ApiKey::OffsetFetch, _) => vec![
            // `require_stable` is the last field, before the empty list of tagged fields.
            (
                StableOffsets,
                version >= OFFSET_FETCH_REQUIRE_STABLE_SINCE && frame.ends_with(&[1, 0]),
            ),
            (
                ConsumerMember,
                coordination::epoch_of_offset_fetch(header).is_some_and(|epoch| epoch > 0),
            ),
        ],
        (_, Body::InitTransactions { .. }) => vec![(TransactionalId, true)],
        (_, Body::Commit(commit)) => {
            let is_member =
                coordination::generation(header).is_some_and(|generation| generation >= 0);
            let is_classic = !view.consumer_protocol_groups.contains(&commit.group);
            vec![
                (Member, is_member),
                (ClassicMember, is_member && is_classic),
                (ConsumerMember, is_member && !is_classic),
                (
                    LoadingErrors,
                    api == ApiKey::TxnOffsetCommit && version >= TXN_COMMIT_LOADING_ERRORS_SINCE,
                ),
            ]
        }
        (_, Body::Member(member)) => {
            if member.protocol == GroupProtocol::Consumer {
                view.consumer_protocol_groups.insert(member.group.clone());
            }
            vec![(
                Member,
                !member.member.is_empty() && member.epoch.is_none_or(|epoch| epoch > 0),
            )]
        }
        _ => Vec::new(),
    };
    all.into_iter()
        .filter(|(_, is_met)| *is_met)
        .map(|(precondition, _)| precondition)
        .collect()
}
