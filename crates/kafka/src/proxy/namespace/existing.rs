//! What a request may do to one of the existing topics that the user has named.

use kafka_protocol::messages::ApiKey;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TopicUse {
    Read,
    Write,
    Change,
}

impl TopicUse {
    /// An API that is not listed here counts as a change.
    pub(super) fn of(api: ApiKey) -> Self {
        match api {
            ApiKey::Metadata
            | ApiKey::DescribeTopicPartitions
            | ApiKey::DescribeConfigs
            | ApiKey::Fetch
            | ApiKey::ListOffsets
            | ApiKey::OffsetForLeaderEpoch => Self::Read,
            // These change only a group, and every group has the prefix.
            ApiKey::OffsetCommit
            | ApiKey::OffsetFetch
            | ApiKey::TxnOffsetCommit
            | ApiKey::ConsumerGroupHeartbeat
            | ApiKey::ShareGroupHeartbeat
            | ApiKey::ShareFetch
            | ApiKey::ShareAcknowledge => Self::Read,
            // Frameworks create their topics at every start, and expect TOPIC_ALREADY_EXISTS. The
            // run has checked that the topic exists.
            ApiKey::CreateTopics => Self::Read,
            ApiKey::Produce | ApiKey::AddPartitionsToTxn => Self::Write,
            _ => Self::Change,
        }
    }
}
