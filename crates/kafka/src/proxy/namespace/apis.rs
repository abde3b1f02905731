//! What each API may do in a namespace. The match has no default, so an API that the codec gains
//! does not compile without an entry.

use std::ops::RangeInclusive;

use kafka_protocol::messages::*;

use super::denial::{self, Respond};
use crate::wire::names::STREAMS_GROUP_HEARTBEAT;

pub(super) enum Access {
    Forwarded(Names, Response),
    /// The proxy responds with an authorization error.
    Denied(Respond),
}

/// The resources that a request may name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Names {
    Nothing,
    /// Those of the namespace, in the fields that its layout marks.
    Own,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Response {
    /// It names no topic, group or transactional ID.
    Unchanged,
    /// It names only what its request did, or what belongs to that.
    Renamed,
    /// It can list what others own, which `listings` removes.
    Filtered,
}

/// A response whose only error code is at its top level.
macro_rules! failed {
    ($response:ident, $code:ident) => {
        Access::Denied(|header, _| {
            denial::encode(header, &$response::default().with_error_code(denial::$code))
        })
    };
}

/// The versions for which the entry has been checked, and the access. `None`: the API is not
/// offered, and a request closes its connection.
pub(super) fn entry(api: i16) -> Option<(RangeInclusive<i16>, Access)> {
    const PLAIN: Access = Access::Forwarded(Names::Nothing, Response::Unchanged);
    const OWN: Access = Access::Forwarded(Names::Own, Response::Unchanged);
    const RENAMED: Access = Access::Forwarded(Names::Own, Response::Renamed);
    const FILTERED: Access = Access::Forwarded(Names::Own, Response::Filtered);
    // A client of streams groups has no other protocol to fall back to. If the API were not
    // offered, the client would fail without a request that shows why.
    if api == STREAMS_GROUP_HEARTBEAT {
        return Some((0..=0, Access::Denied(denial::streams_group_heartbeat)));
    }
    Some(match ApiKey::try_from(api).ok()? {
        // A client may try any version.
        ApiKey::ApiVersions => (0..=i16::MAX, PLAIN),
        ApiKey::SaslHandshake => (0..=1, PLAIN),
        ApiKey::SaslAuthenticate => (0..=2, PLAIN),
        ApiKey::DescribeCluster => (0..=2, PLAIN),
        ApiKey::GetTelemetrySubscriptions => (0..=0, PLAIN),
        ApiKey::PushTelemetry => (0..=0, PLAIN),
        ApiKey::Metadata => (0..=13, FILTERED),
        ApiKey::DescribeTopicPartitions => (0..=0, FILTERED),
        ApiKey::ListGroups => (0..=5, Access::Forwarded(Names::Nothing, Response::Filtered)),
        ApiKey::JoinGroup => (0..=9, OWN),
        ApiKey::SyncGroup => (0..=5, OWN),
        ApiKey::Heartbeat => (0..=4, OWN),
        ApiKey::LeaveGroup => (0..=5, OWN),
        ApiKey::ConsumerGroupHeartbeat => (0..=1, OWN),
        ApiKey::ShareGroupHeartbeat => (0..=1, OWN),
        ApiKey::InitProducerId => (0..=6, OWN),
        ApiKey::AddOffsetsToTxn => (0..=4, OWN),
        ApiKey::EndTxn => (0..=5, OWN),
        ApiKey::Produce => (0..=13, RENAMED),
        ApiKey::Fetch => (4..=18, RENAMED),
        ApiKey::ListOffsets => (1..=11, RENAMED),
        ApiKey::OffsetForLeaderEpoch => (2..=4, RENAMED),
        ApiKey::OffsetCommit => (0..=10, RENAMED),
        ApiKey::OffsetFetch => (0..=10, RENAMED),
        ApiKey::FindCoordinator => (0..=6, RENAMED),
        ApiKey::ShareFetch => (1..=1, OWN),
        ApiKey::ShareAcknowledge => (1..=1, OWN),
        ApiKey::AddPartitionsToTxn => (0..=5, RENAMED),
        ApiKey::TxnOffsetCommit => (0..=5, RENAMED),
        ApiKey::DescribeGroups => (0..=6, RENAMED),
        ApiKey::ConsumerGroupDescribe => (0..=1, RENAMED),
        ApiKey::DeleteGroups => (0..=2, RENAMED),
        ApiKey::CreateTopics => (0..=7, RENAMED),
        ApiKey::DeleteTopics => (0..=6, RENAMED),
        ApiKey::DeleteRecords => (0..=2, RENAMED),
        ApiKey::CreatePartitions => (0..=3, RENAMED),
        ApiKey::DescribeConfigs => (0..=4, RENAMED),
        ApiKey::AlterConfigs => (0..=2, RENAMED),
        ApiKey::IncrementalAlterConfigs => (0..=1, RENAMED),

        ApiKey::DescribeAcls => (1..=3, failed!(DescribeAclsResponse, CLUSTER)),
        ApiKey::DescribeClientQuotas => (0..=1, failed!(DescribeClientQuotasResponse, CLUSTER)),
        ApiKey::DescribeUserScramCredentials => (
            0..=0,
            failed!(DescribeUserScramCredentialsResponse, CLUSTER),
        ),
        // Before version 3, a broker also denies it with an empty response.
        ApiKey::DescribeLogDirs => (1..=4, failed!(DescribeLogDirsResponse, CLUSTER)),
        ApiKey::DescribeQuorum => (0..=2, failed!(DescribeQuorumResponse, CLUSTER)),
        ApiKey::ListConfigResources => (0..=1, failed!(ListConfigResourcesResponse, CLUSTER)),
        ApiKey::ListTransactions => (0..=2, failed!(ListTransactionsResponse, CLUSTER)),
        ApiKey::ListPartitionReassignments => {
            (0..=0, failed!(ListPartitionReassignmentsResponse, CLUSTER))
        }
        ApiKey::ElectLeaders => (1..=2, failed!(ElectLeadersResponse, CLUSTER)),
        ApiKey::UpdateFeatures => (0..=2, failed!(UpdateFeaturesResponse, CLUSTER)),
        ApiKey::UnregisterBroker => (0..=0, failed!(UnregisterBrokerResponse, CLUSTER)),
        ApiKey::AddRaftVoter => (0..=0, failed!(AddRaftVoterResponse, CLUSTER)),
        ApiKey::RemoveRaftVoter => (0..=0, failed!(RemoveRaftVoterResponse, CLUSTER)),
        ApiKey::CreateDelegationToken => (1..=3, failed!(CreateDelegationTokenResponse, TOKEN)),
        ApiKey::RenewDelegationToken => (1..=2, failed!(RenewDelegationTokenResponse, TOKEN)),
        ApiKey::ExpireDelegationToken => (1..=2, failed!(ExpireDelegationTokenResponse, TOKEN)),
        ApiKey::DescribeDelegationToken => (1..=3, failed!(DescribeDelegationTokenResponse, TOKEN)),
        ApiKey::OffsetDelete => (0..=0, failed!(OffsetDeleteResponse, GROUP)),
        ApiKey::AlterShareGroupOffsets => (0..=0, failed!(AlterShareGroupOffsetsResponse, GROUP)),
        ApiKey::DeleteShareGroupOffsets => (0..=0, failed!(DeleteShareGroupOffsetsResponse, GROUP)),
        ApiKey::CreateAcls => (1..=3, Access::Denied(denial::create_acls)),
        ApiKey::DeleteAcls => (1..=3, Access::Denied(denial::delete_acls)),
        ApiKey::AlterClientQuotas => (0..=1, Access::Denied(denial::alter_client_quotas)),
        ApiKey::AlterUserScramCredentials => {
            (0..=0, Access::Denied(denial::alter_user_scram_credentials))
        }
        ApiKey::AlterPartitionReassignments => {
            (0..=1, Access::Denied(denial::alter_partition_reassignments))
        }
        ApiKey::AlterReplicaLogDirs => (1..=2, Access::Denied(denial::alter_replica_log_dirs)),
        ApiKey::WriteTxnMarkers => (1..=1, Access::Denied(denial::write_txn_markers)),
        ApiKey::DescribeProducers => (0..=0, Access::Denied(denial::describe_producers)),
        ApiKey::DescribeTransactions => (0..=0, Access::Denied(denial::describe_transactions)),
        ApiKey::ShareGroupDescribe => (1..=1, Access::Denied(denial::share_group_describe)),
        ApiKey::DescribeShareGroupOffsets => {
            (0..=0, Access::Denied(denial::describe_share_group_offsets))
        }

        // Only brokers and controllers send these.
        ApiKey::Vote
        | ApiKey::BeginQuorumEpoch
        | ApiKey::EndQuorumEpoch
        | ApiKey::FetchSnapshot
        | ApiKey::UpdateRaftVoter
        | ApiKey::AlterPartition
        | ApiKey::Envelope
        | ApiKey::BrokerRegistration
        | ApiKey::BrokerHeartbeat
        | ApiKey::ControllerRegistration
        | ApiKey::AllocateProducerIds
        | ApiKey::AssignReplicasToDirs
        | ApiKey::InitializeShareGroupState
        | ApiKey::ReadShareGroupState
        | ApiKey::WriteShareGroupState
        | ApiKey::DeleteShareGroupState
        | ApiKey::ReadShareGroupStateSummary => return None,
    })
}
