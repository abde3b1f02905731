//! The layouts of the requests that the proxy needs only to rename them or to respond with an
//! error; see `layouts`.

use kafka_protocol::messages::ApiKey;

use crate::wire::validate::FieldKind::{
    Array, Bytes, ChangedResource, Fixed, Group, Name, Optional, Pattern, Resource, Struct, Text,
    TopicId, TransactionalId,
};
use crate::wire::validate::{Field, FieldKind, since, within};

pub(super) fn layout_of(api: ApiKey) -> Option<&'static [Field]> {
    Some(match api {
        ApiKey::ListOffsets => LIST_OFFSETS,
        ApiKey::OffsetForLeaderEpoch => OFFSET_FOR_LEADER_EPOCH,
        ApiKey::FindCoordinator => FIND_COORDINATOR,
        ApiKey::OffsetFetch => OFFSET_FETCH,
        ApiKey::JoinGroup => JOIN_GROUP,
        ApiKey::SyncGroup => SYNC_GROUP,
        ApiKey::Heartbeat => HEARTBEAT,
        ApiKey::LeaveGroup => LEAVE_GROUP,
        ApiKey::ConsumerGroupHeartbeat => CONSUMER_GROUP_HEARTBEAT,
        ApiKey::ShareGroupHeartbeat => SHARE_GROUP_HEARTBEAT,
        ApiKey::ShareFetch => SHARE_FETCH,
        ApiKey::ShareAcknowledge => SHARE_ACKNOWLEDGE,
        ApiKey::InitProducerId => INIT_PRODUCER_ID,
        ApiKey::AddPartitionsToTxn => ADD_PARTITIONS_TO_TXN,
        ApiKey::AddOffsetsToTxn => ADD_OFFSETS_TO_TXN,
        ApiKey::TxnOffsetCommit => TXN_OFFSET_COMMIT,
        ApiKey::EndTxn => END_TXN,
        ApiKey::DescribeGroups => DESCRIBE_GROUPS,
        ApiKey::ConsumerGroupDescribe => CONSUMER_GROUP_DESCRIBE,
        ApiKey::DeleteGroups => DELETE_GROUPS,
        ApiKey::CreateTopics => CREATE_TOPICS,
        ApiKey::DeleteTopics => DELETE_TOPICS,
        ApiKey::DeleteRecords => DELETE_RECORDS,
        ApiKey::CreatePartitions => CREATE_PARTITIONS,
        ApiKey::DescribeConfigs => DESCRIBE_CONFIGS,
        ApiKey::IncrementalAlterConfigs => INCREMENTAL_ALTER_CONFIGS,
        ApiKey::AlterConfigs => ALTER_CONFIGS,
        ApiKey::DescribeTopicPartitions => DESCRIBE_TOPIC_PARTITIONS,
        _ => return None,
    })
}

const INDEXES: FieldKind = Array(&Fixed(4));
const NAMED_INDEXES: FieldKind = Array(&Struct(&[since(0, Name), since(0, INDEXES)]));
const INDEXES_BY_ID: FieldKind = Array(&Struct(&[since(0, TopicId), since(0, INDEXES)]));

/// Assignor and subscription, or member ID and assignment.
const NAMED_BYTES: FieldKind = Array(&Struct(&[since(0, Text), since(0, Bytes)]));

/// Index, leader epoch and timestamp.
const TIMESTAMPS: FieldKind = Array(&Struct(&[
    since(0, Fixed(4)),
    since(4, Fixed(4)),
    since(0, Fixed(8)),
]));

const LIST_OFFSETS: &[Field] = &[
    since(0, Fixed(4)), // replica id
    since(2, Fixed(1)), // isolation level
    since(0, Array(&Struct(&[since(0, Name), since(0, TIMESTAMPS)]))),
    since(10, Fixed(4)), // timeout ms
];

/// Partitions of 12 bytes each: an index, and either two epochs or an offset.
const TOPICS_WITH_POSITIONS: FieldKind = Array(&Struct(&[
    since(0, Name),
    since(0, Array(&Struct(&[since(0, Fixed(12))]))),
]));

const OFFSET_FOR_LEADER_EPOCH: &[Field] = &[
    since(3, Fixed(4)), // replica id
    since(0, TOPICS_WITH_POSITIONS),
];

const FIND_COORDINATOR: &[Field] = &[
    within(0, 3, Group), // key
    since(1, Fixed(1)),  // key type
    since(4, Array(&Group)),
];

const FETCHING_GROUPS: &[Field] = &[
    since(8, Group),
    since(9, Text),     // member id
    since(9, Fixed(4)), // member epoch
    within(8, 9, NAMED_INDEXES),
    since(10, INDEXES_BY_ID),
];

const OFFSET_FETCH: &[Field] = &[
    within(0, 7, Group),
    within(0, 7, NAMED_INDEXES),
    since(8, Array(&Struct(FETCHING_GROUPS))),
    since(7, Fixed(1)), // require stable
];

const JOIN_GROUP: &[Field] = &[
    since(0, Group),
    since(0, Fixed(4)), // session timeout ms
    since(1, Fixed(4)), // rebalance timeout ms
    since(0, Text),     // member id
    since(5, Text),     // group instance id
    since(0, Text),     // protocol type
    since(0, NAMED_BYTES),
    since(8, Text), // reason
];

const SYNC_GROUP: &[Field] = &[
    since(0, Group),
    since(0, Fixed(4)), // generation
    since(0, Text),     // member id
    since(3, Text),     // group instance id
    since(5, Text),     // protocol type
    since(5, Text),     // protocol name
    since(0, NAMED_BYTES),
];

const HEARTBEAT: &[Field] = &[
    since(0, Group),
    since(0, Fixed(4)), // generation
    since(0, Text),     // member id
    since(3, Text),     // group instance id
];

const LEAVE_GROUP: &[Field] = &[
    since(0, Group),
    within(0, 2, Text), // member id
    since(
        3,
        Array(&Struct(&[since(3, Text), since(3, Text), since(5, Text)])),
    ), // members: id, instance id, reason
];

const CONSUMER_GROUP_HEARTBEAT: &[Field] = &[
    since(0, Group),
    since(0, Text),         // member id
    since(0, Fixed(4)),     // member epoch
    since(0, Text),         // instance id
    since(0, Text),         // rack id
    since(0, Fixed(4)),     // rebalance timeout ms
    since(0, Array(&Name)), // subscribed topics
    since(1, Pattern),
    since(0, Text), // assignor
    // The partitions that the member owns. It can have their IDs before their names.
    since(0, Array(&Struct(&[since(0, Fixed(16)), since(0, INDEXES)]))),
];

const SHARE_GROUP_HEARTBEAT: &[Field] = &[
    since(0, Group),
    since(0, Text),         // member id
    since(0, Fixed(4)),     // member epoch
    since(0, Text),         // rack id
    since(0, Array(&Name)), // subscribed topics
];

/// First and last offset, and the types of acknowledgement.
const ACKNOWLEDGEMENTS: FieldKind =
    Array(&Struct(&[since(0, Fixed(16)), since(0, Array(&Fixed(1)))]));

const ACKNOWLEDGED_TOPICS: FieldKind = Array(&Struct(&[
    since(0, TopicId),
    since(
        0,
        Array(&Struct(&[since(0, Fixed(4)), since(0, ACKNOWLEDGEMENTS)])),
    ),
]));

const SHARE_FETCH: &[Field] = &[
    since(0, Group),
    since(0, Text),      // member id
    since(0, Fixed(24)), // session epoch, max wait ms, min and max bytes, max records, batch size
    since(0, ACKNOWLEDGED_TOPICS),
    since(0, INDEXES_BY_ID),
];

const SHARE_ACKNOWLEDGE: &[Field] = &[
    since(0, Group),
    since(0, Text),     // member id
    since(0, Fixed(4)), // session epoch
    since(0, ACKNOWLEDGED_TOPICS),
];

const INIT_PRODUCER_ID: &[Field] = &[
    since(0, TransactionalId),
    since(0, Fixed(4)),  // timeout ms
    since(3, Fixed(10)), // producer id and epoch
    since(6, Fixed(2)),  // enable two-phase commit, keep prepared transaction
];

const ADD_PARTITIONS_TO_TXN: &[Field] = &[
    since(
        4,
        Array(&Struct(&[
            since(4, TransactionalId),
            since(4, Fixed(11)),
            since(4, NAMED_INDEXES),
        ])),
    ), // only brokers send these
    within(0, 3, TransactionalId),
    within(0, 3, Fixed(10)), // producer id and epoch
    within(0, 3, NAMED_INDEXES),
];

const ADD_OFFSETS_TO_TXN: &[Field] = &[
    since(0, TransactionalId),
    since(0, Fixed(10)), // producer id and epoch
    since(0, Group),
];

/// Index, offset, leader epoch and metadata.
const OFFSETS: FieldKind = Array(&Struct(&[
    since(0, Fixed(12)),
    since(2, Fixed(4)),
    since(0, Text),
]));

const TXN_OFFSET_COMMIT: &[Field] = &[
    since(0, TransactionalId),
    since(0, Group),
    since(0, Fixed(10)), // producer id and epoch
    since(3, Fixed(4)),  // generation
    since(3, Text),      // member id
    since(3, Text),      // group instance id
    since(
        0,
        Array(&Struct(&[
            within(0, 5, Name),
            since(6, TopicId),
            since(0, OFFSETS),
        ])),
    ),
];

const END_TXN: &[Field] = &[
    since(0, TransactionalId),
    since(0, Fixed(11)), // producer id and epoch, committed
];

const DESCRIBE_GROUPS: &[Field] = &[since(0, Array(&Group)), since(3, Fixed(1))];

const CONSUMER_GROUP_DESCRIBE: &[Field] = &[since(0, Array(&Group)), since(0, Fixed(1))];

const DELETE_GROUPS: &[Field] = &[since(0, Array(&Group))];

/// Name and value.
const CONFIGS: FieldKind = Array(&Struct(&[since(0, Text), since(0, Text)]));

const NEW_TOPICS: &[Field] = &[
    since(0, Name),
    since(0, Fixed(6)), // partitions, replication factor
    since(0, Array(&Struct(&[since(0, Fixed(4)), since(0, INDEXES)]))), // assignments
    since(0, CONFIGS),
];

/// Each of the next four ends with its timeout, and two with `validate only`.
const CREATE_TOPICS: &[Field] = &[
    since(0, Array(&Struct(NEW_TOPICS))),
    since(0, Fixed(4)),
    since(1, Fixed(1)),
];

const DELETE_TOPICS: &[Field] = &[
    since(6, Array(&Struct(&[since(6, Name), since(6, TopicId)]))),
    within(0, 5, Array(&Name)),
    since(0, Fixed(4)),
];

const DELETE_RECORDS: &[Field] = &[since(0, TOPICS_WITH_POSITIONS), since(0, Fixed(4))];

const CREATE_PARTITIONS: &[Field] = &[
    since(
        0,
        Array(&Struct(&[
            since(0, Name),
            since(0, Fixed(4)),
            since(0, Array(&Struct(&[since(0, INDEXES)]))),
        ])),
    ),
    since(0, Fixed(5)),
];

const DESCRIBE_CONFIGS: &[Field] = &[
    since(
        0,
        Array(&Struct(&[since(0, Resource), since(0, Array(&Text))])),
    ),
    since(1, Fixed(1)), // include synonyms
    since(3, Fixed(1)), // include documentation
];

/// Name, operation and value.
const CONFIG_CHANGES: FieldKind = Array(&Struct(&[
    since(0, Text),
    since(0, Fixed(1)),
    since(0, Text),
]));

const INCREMENTAL_ALTER_CONFIGS: &[Field] = &[
    since(
        0,
        Array(&Struct(&[
            since(0, ChangedResource),
            since(0, CONFIG_CHANGES),
        ])),
    ),
    since(0, Fixed(1)),
];

const ALTER_CONFIGS: &[Field] = &[
    since(
        0,
        Array(&Struct(&[since(0, ChangedResource), since(0, CONFIGS)])),
    ),
    since(0, Fixed(1)),
];

const DESCRIBE_TOPIC_PARTITIONS: &[Field] = &[
    since(0, Array(&Struct(&[since(0, Name)]))),
    since(0, Fixed(4)),                                        // partition limit
    since(0, Optional(&[since(0, Name), since(0, Fixed(4))])), // cursor
];
