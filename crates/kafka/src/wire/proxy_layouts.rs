//! The fields of the requests that the proxy decodes, and of the responses that only it reads.

use kafka_protocol::messages::ApiKey;

use crate::wire::layouts::NODE_ENDPOINTS;
use crate::wire::request_layouts;
use crate::wire::validate::FieldKind::{
    Array, Bytes, Code, Fixed, Group, Name, Optional, Struct, Text, TopicId, TransactionalId,
};
use crate::wire::validate::{Field, FieldKind, since, tagged, within};

pub(super) fn request_layout_of(api: ApiKey) -> Option<&'static [Field]> {
    Some(match api {
        ApiKey::ApiVersions => API_VERSIONS_REQUEST,
        ApiKey::Metadata => METADATA_REQUEST,
        ApiKey::Produce => PRODUCE_REQUEST,
        ApiKey::Fetch => FETCH_REQUEST,
        ApiKey::OffsetCommit => OFFSET_COMMIT_REQUEST,
        _ => return request_layouts::layout_of(api),
    })
}

pub(super) fn response_layout_of(api: ApiKey) -> Option<&'static [Field]> {
    Some(match api {
        ApiKey::JoinGroup => JOIN_GROUP,
        ApiKey::SyncGroup => SYNC_GROUP,
        ApiKey::Heartbeat => HEARTBEAT,
        ApiKey::ConsumerGroupHeartbeat => CONSUMER_GROUP_HEARTBEAT,
        ApiKey::EndTxn => END_TXN,
        ApiKey::LeaveGroup => LEAVE_GROUP,
        ApiKey::OffsetForLeaderEpoch => OFFSET_FOR_LEADER_EPOCH,
        ApiKey::AddPartitionsToTxn => ADD_PARTITIONS_TO_TXN,
        ApiKey::TxnOffsetCommit => TXN_OFFSET_COMMIT,
        ApiKey::ShareFetch => SHARE_FETCH,
        ApiKey::ShareAcknowledge => SHARE_ACKNOWLEDGE,
        _ => return None,
    })
}

const API_VERSIONS_REQUEST: &[Field] = &[
    since(3, Text), // client software name
    since(3, Text), // client software version
];

const METADATA_REQUEST: &[Field] = &[
    since(0, Array(&Struct(&[since(10, Fixed(16)), since(0, Name)]))), // topics: id, name
    since(4, Fixed(1)),                                                // allow auto topic creation
    within(8, 10, Fixed(1)), // include cluster authorized operations
    since(8, Fixed(1)),      // include topic authorized operations
];

const PRODUCED_TOPICS: &[Field] = &[
    within(0, 12, Name),                                              // name
    since(13, TopicId),                                               // topic id
    since(0, Array(&Struct(&[since(0, Fixed(4)), since(0, Bytes)]))), // partitions: index, records
];

const PRODUCE_REQUEST: &[Field] = &[
    since(3, TransactionalId),
    since(0, Fixed(6)), // acks, timeout ms
    since(0, Array(&Struct(PRODUCED_TOPICS))),
];

const FETCH_PARTITIONS: &[Field] = &[
    since(0, Fixed(4)),       // partition
    since(9, Fixed(4)),       // current leader epoch
    since(0, Fixed(8)),       // fetch offset
    since(12, Fixed(4)),      // last fetched epoch
    since(5, Fixed(8)),       // log start offset
    since(0, Fixed(4)),       // partition max bytes
    tagged(0, 17, Fixed(16)), // replica directory id
    tagged(1, 18, Fixed(8)),  // high watermark
];

const FETCH_TOPICS: &[Field] = &[
    within(0, 12, Name),
    since(13, TopicId),
    since(0, Array(&Struct(FETCH_PARTITIONS))),
];

const FORGOTTEN_TOPICS: &[Field] = &[
    within(7, 12, Name),
    since(13, TopicId),
    since(7, Array(&Fixed(4))),
];

const FETCH_REQUEST: &[Field] = &[
    tagged(0, 12, Text),                            // cluster id
    within(0, 14, Fixed(4)),                        // replica id
    tagged(1, 15, Struct(&[since(15, Fixed(12))])), // replica state
    since(0, Fixed(13)), // max wait ms, min bytes, max bytes, isolation level
    since(7, Fixed(8)),  // session id and epoch
    since(0, Array(&Struct(FETCH_TOPICS))),
    since(7, Array(&Struct(FORGOTTEN_TOPICS))),
    since(11, Text), // rack id
];

const COMMITTED_PARTITIONS: &[Field] = &[
    since(0, Fixed(12)),    // index, offset
    within(1, 1, Fixed(8)), // timestamp
    since(6, Fixed(4)),     // leader epoch
    since(0, Text),         // metadata
];

const COMMITTED_TOPICS: &[Field] = &[
    within(0, 9, Name),
    since(10, TopicId),
    since(0, Array(&Struct(COMMITTED_PARTITIONS))),
];

const OFFSET_COMMIT_REQUEST: &[Field] = &[
    since(0, Group),
    since(1, Fixed(4)),     // generation or member epoch
    since(1, Text),         // member id
    since(7, Text),         // group instance id
    within(2, 4, Fixed(8)), // retention time ms
    since(0, Array(&Struct(COMMITTED_TOPICS))),
];

const JOIN_GROUP: &[Field] = &[
    since(2, Fixed(4)), // throttle time ms
    since(0, Fixed(6)), // error code, generation
    since(7, Text),     // protocol type
    since(0, Text),     // protocol name
    since(0, Text),     // leader
    since(9, Fixed(1)), // skip assignment
    since(0, Text),     // member id
    since(
        0,
        Array(&Struct(&[since(0, Text), since(5, Text), since(0, Bytes)])),
    ), // members: id, instance id, metadata
];

const SYNC_GROUP: &[Field] = &[
    since(1, Fixed(4)), // throttle time ms
    since(0, Fixed(2)), // error code
    since(5, Text),     // protocol type
    since(5, Text),     // protocol name
    since(0, Bytes),    // assignment
];

const HEARTBEAT: &[Field] = &[since(1, Fixed(4)), since(0, Fixed(2))];

const END_TXN: &[Field] = &[
    since(0, Fixed(6)),  // throttle time ms, error code
    since(5, Fixed(10)), // producer id and epoch
];

const LEAVE_GROUP: &[Field] = &[
    since(1, Fixed(4)), // throttle time ms
    since(0, Fixed(2)), // error code
    since(
        3,
        Array(&Struct(&[
            since(3, Text),
            since(3, Text),
            since(3, Fixed(2)),
        ])),
    ), // members: id, instance id, error code
];

/// Error code, partition, leader epoch and end offset.
const EPOCH_ENDS: &[Field] = &[
    since(0, Name),
    since(0, Array(&Struct(&[since(0, Code), since(0, Fixed(16))]))),
];

const OFFSET_FOR_LEADER_EPOCH: &[Field] =
    &[since(2, Fixed(4)), since(0, Array(&Struct(EPOCH_ENDS)))];

/// Index and error code.
const PARTITION_ERRORS: FieldKind = Array(&Struct(&[since(0, Fixed(4)), since(0, Code)]));

const ADDED_TOPICS: &[Field] = &[since(0, Name), since(0, PARTITION_ERRORS)];

const ADD_PARTITIONS_TO_TXN: &[Field] = &[
    since(0, Fixed(4)), // throttle time ms
    since(4, Fixed(2)), // error code
    since(
        4,
        Array(&Struct(&[
            since(4, Name),
            since(4, Array(&Struct(ADDED_TOPICS))),
        ])),
    ),
    within(0, 3, Array(&Struct(ADDED_TOPICS))),
];

const TXN_OFFSET_COMMIT: &[Field] = &[
    since(0, Fixed(4)),
    since(
        0,
        Array(&Struct(&[
            within(0, 5, Name),
            since(6, TopicId),
            since(0, PARTITION_ERRORS),
        ])),
    ),
];

const ASSIGNED_TOPICS: &[Field] = &[since(0, Fixed(16)), since(0, Array(&Fixed(4)))];

const CONSUMER_GROUP_HEARTBEAT: &[Field] = &[
    since(0, Fixed(6)), // throttle time ms, error code
    since(0, Text),     // error message
    since(0, Text),     // member id
    since(0, Fixed(8)), // member epoch, heartbeat interval ms
    since(0, Optional(&[since(0, Array(&Struct(ASSIGNED_TOPICS)))])),
];

const SHARE_FETCH_PARTITIONS: &[Field] = &[
    since(0, Fixed(6)),                               // index, error code
    since(0, Text),                                   // error message
    since(0, Fixed(2)),                               // acknowledge error code
    since(0, Text),                                   // acknowledge error message
    since(0, Struct(&[since(0, Fixed(8))])),          // current leader
    since(0, Bytes),                                  // records
    since(0, Array(&Struct(&[since(0, Fixed(18))]))), // acquired records
];

const SHARE_FETCH: &[Field] = &[
    since(0, Fixed(6)), // throttle time ms, error code
    since(0, Text),     // error message
    since(1, Fixed(4)), // acquisition lock timeout ms
    since(
        0,
        Array(&Struct(&[
            since(0, Fixed(16)),
            since(0, Array(&Struct(SHARE_FETCH_PARTITIONS))),
        ])),
    ),
    since(0, Array(&Struct(NODE_ENDPOINTS))),
];

const SHARE_ACKNOWLEDGE_PARTITIONS: &[Field] = &[
    since(0, Fixed(6)),
    since(0, Text),
    since(0, Struct(&[since(0, Fixed(8))])),
];

const SHARE_ACKNOWLEDGE: &[Field] = &[
    since(0, Fixed(6)), // throttle time ms, error code
    since(0, Text),     // error message
    since(
        0,
        Array(&Struct(&[
            since(0, Fixed(16)),
            since(0, Array(&Struct(SHARE_ACKNOWLEDGE_PARTITIONS))),
        ])),
    ),
    since(0, Array(&Struct(NODE_ENDPOINTS))),
];
