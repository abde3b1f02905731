//! The fields of every response that this client reads, by version, from Kafka's message
//! definitions (4.3.0).
//!
//! They contain only what `validate` needs for validation: widths, strings and arrays. Tests
//! generate frames from them and check these against the codec crate.

use kafka_protocol::messages::ApiKey;

use crate::wire::cluster_layouts::{
    ALTER_CLIENT_QUOTAS, CREATE_ACLS, DELETE_ACLS, DESCRIBE_ACLS, DESCRIBE_CLIENT_QUOTAS,
    DESCRIBE_LOG_DIRS, UPDATE_FEATURES,
};
use crate::wire::group_layouts::{
    CONSUMER_GROUP_DESCRIBE, DELETE_GROUPS, DESCRIBE_GROUPS, FIND_COORDINATOR, LIST_GROUPS,
    OFFSET_COMMIT, OFFSET_FETCH,
};
use crate::wire::proxy_layouts::response_layout_of;
use crate::wire::validate::FieldKind::{
    Array, Bytes, Code, Fixed, Message, Name, Optional, Resource, Struct, Text, TopicId,
};
use crate::wire::validate::{Field, since, tagged, within};

/// The layout of an API's response, or `None` if neither the client nor the proxy decodes it.
pub(super) fn layout_of(api: ApiKey) -> Option<&'static [Field]> {
    Some(match api {
        ApiKey::ApiVersions => API_VERSIONS,
        ApiKey::Metadata => METADATA,
        ApiKey::Produce => PRODUCE,
        ApiKey::InitProducerId => INIT_PRODUCER_ID,
        ApiKey::CreateTopics => CREATE_TOPICS,
        ApiKey::DeleteTopics => DELETE_TOPICS,
        ApiKey::DeleteRecords => DELETE_RECORDS,
        ApiKey::CreatePartitions | ApiKey::AlterUserScramCredentials => RESULTS_BY_NAME,
        ApiKey::DescribeCluster => DESCRIBE_CLUSTER,
        ApiKey::DescribeQuorum => DESCRIBE_QUORUM,
        ApiKey::ListOffsets => LIST_OFFSETS,
        ApiKey::DescribeTopicPartitions => DESCRIBE_TOPIC_PARTITIONS,
        ApiKey::ElectLeaders => ELECT_LEADERS,
        ApiKey::AlterPartitionReassignments => ALTER_PARTITION_REASSIGNMENTS,
        ApiKey::ListPartitionReassignments => LIST_PARTITION_REASSIGNMENTS,
        ApiKey::DescribeConfigs => DESCRIBE_CONFIGS,
        ApiKey::AlterConfigs | ApiKey::IncrementalAlterConfigs => INCREMENTAL_ALTER_CONFIGS,
        ApiKey::Fetch => FETCH,
        ApiKey::FetchSnapshot => FETCH_SNAPSHOT,
        ApiKey::SaslHandshake => SASL_HANDSHAKE,
        ApiKey::SaslAuthenticate => SASL_AUTHENTICATE,
        ApiKey::FindCoordinator => FIND_COORDINATOR,
        ApiKey::DescribeGroups => DESCRIBE_GROUPS,
        ApiKey::ConsumerGroupDescribe => CONSUMER_GROUP_DESCRIBE,
        ApiKey::ListGroups => LIST_GROUPS,
        ApiKey::ListTransactions => LIST_TRANSACTIONS,
        ApiKey::DeleteGroups => DELETE_GROUPS,
        ApiKey::OffsetFetch => OFFSET_FETCH,
        ApiKey::OffsetCommit => OFFSET_COMMIT,
        ApiKey::UpdateFeatures => UPDATE_FEATURES,
        ApiKey::CreateAcls => CREATE_ACLS,
        ApiKey::DeleteAcls => DELETE_ACLS,
        ApiKey::DescribeAcls => DESCRIBE_ACLS,
        ApiKey::AlterClientQuotas => ALTER_CLIENT_QUOTAS,
        ApiKey::DescribeClientQuotas => DESCRIBE_CLIENT_QUOTAS,
        ApiKey::DescribeLogDirs => DESCRIBE_LOG_DIRS,
        _ => return response_layout_of(api),
    })
}

/// The result for one user, topic or feature.
pub(super) const NAMED_RESULTS: &[Field] = &[
    since(0, Name), // name
    since(0, Code),
    since(0, Message),
];

const RESULTS_BY_NAME: &[Field] = &[
    since(0, Fixed(4)),                      // throttle time ms
    since(0, Array(&Struct(NAMED_RESULTS))), // results
];

const LISTED_TRANSACTIONS: &[Field] = &[
    since(0, Name),     // transactional id
    since(0, Fixed(8)), // producer id
    since(0, Text),     // state
];

const LIST_TRANSACTIONS: &[Field] = &[
    since(0, Fixed(6)),     // throttle time ms, error code
    since(0, Array(&Text)), // unknown state filters
    since(0, Array(&Struct(LISTED_TRANSACTIONS))),
];

const SASL_HANDSHAKE: &[Field] = &[
    since(0, Fixed(2)),     // error code
    since(0, Array(&Text)), // mechanisms
];

const SASL_AUTHENTICATE: &[Field] = &[
    since(0, Fixed(2)), // error code
    since(0, Text),     // error message
    since(0, Bytes),    // auth bytes
    since(1, Fixed(8)), // session lifetime ms
];

const API_VERSIONS_API_KEYS: &[Field] = &[
    since(0, Fixed(6)), // api key, min version, max version
];

const API_VERSIONS_FEATURES: &[Field] = &[
    since(3, Text),     // name
    since(3, Fixed(4)), // min and max version; reversed if it is finalized
];

const API_VERSIONS: &[Field] = &[
    since(0, Fixed(2)),                                  // error code
    since(0, Array(&Struct(API_VERSIONS_API_KEYS))),     // api keys
    since(1, Fixed(4)),                                  // throttle time ms
    tagged(0, 3, Array(&Struct(API_VERSIONS_FEATURES))), // supported features
    tagged(1, 3, Fixed(8)),                              // finalized features epoch
    tagged(2, 3, Array(&Struct(API_VERSIONS_FEATURES))), // finalized features
    tagged(3, 3, Fixed(1)),                              // zk migration ready
];

const METADATA_BROKERS: &[Field] = &[
    since(0, Fixed(4)), // node id
    since(0, Text),     // host
    since(0, Fixed(4)), // port
    since(1, Text),     // rack
];

const METADATA_PARTITIONS: &[Field] = &[
    since(0, Fixed(10)),        // error code, partition index, leader id
    since(7, Fixed(4)),         // leader epoch
    since(0, Array(&Fixed(4))), // replica nodes
    since(0, Array(&Fixed(4))), // isr nodes
    since(5, Array(&Fixed(4))), // offline replicas
];

const METADATA_TOPICS: &[Field] = &[
    since(0, Code),
    since(0, Name), // name
    since(10, TopicId),
    since(1, Fixed(1)),                            // is internal
    since(0, Array(&Struct(METADATA_PARTITIONS))), // partitions
    since(8, Fixed(4)),                            // topic authorized operations
];

const METADATA: &[Field] = &[
    since(3, Fixed(4)),                         // throttle time ms
    since(0, Array(&Struct(METADATA_BROKERS))), // brokers
    since(2, Text),                             // cluster id
    since(1, Fixed(4)),                         // controller id
    since(0, Array(&Struct(METADATA_TOPICS))),  // topics
    within(8, 10, Fixed(4)),                    // cluster authorized operations
    since(13, Fixed(2)),                        // error code
];

const PRODUCE_RECORD_ERRORS: &[Field] = &[
    since(8, Fixed(4)), // batch index
    since(8, Text),     // batch index error message
];

const CURRENT_LEADER: &[Field] = &[
    since(0, Fixed(8)), // leader id, leader epoch
];

const PRODUCE_PARTITIONS: &[Field] = &[
    since(0, Fixed(4)), // index
    since(0, Code),
    since(0, Fixed(8)),                              // base offset
    since(2, Fixed(8)),                              // log append time ms
    since(5, Fixed(8)),                              // log start offset
    since(8, Array(&Struct(PRODUCE_RECORD_ERRORS))), // record errors
    since(8, Message),
    tagged(0, 10, Struct(CURRENT_LEADER)), // current leader
];

const PRODUCE_TOPICS: &[Field] = &[
    within(0, 12, Name), // name
    since(13, TopicId),
    since(0, Array(&Struct(PRODUCE_PARTITIONS))), // partition responses
];

pub(super) const NODE_ENDPOINTS: &[Field] = &[
    since(0, Fixed(4)), // node id
    since(0, Text),     // host
    since(0, Fixed(4)), // port
    since(0, Text),     // rack
];

const PRODUCE: &[Field] = &[
    since(0, Array(&Struct(PRODUCE_TOPICS))),      // responses
    since(1, Fixed(4)),                            // throttle time ms
    tagged(0, 10, Array(&Struct(NODE_ENDPOINTS))), // node endpoints
];

const INIT_PRODUCER_ID: &[Field] = &[
    since(0, Fixed(16)), // throttle time ms, error code, producer id, producer epoch
    since(6, Fixed(10)), // ongoing txn producer id, ongoing txn producer epoch
];

const CREATE_TOPICS_CONFIGS: &[Field] = &[
    since(5, Text),     // name
    since(5, Text),     // value
    since(5, Fixed(3)), // read only, config source, is sensitive
];

const CREATE_TOPICS_RESULTS: &[Field] = &[
    since(0, Name), // name
    since(7, TopicId),
    since(0, Code),
    since(1, Message),
    tagged(0, 5, Fixed(2)),                          // topic config error code
    since(5, Fixed(6)),                              // num partitions, replication factor
    since(5, Array(&Struct(CREATE_TOPICS_CONFIGS))), // configs
];

const CREATE_TOPICS: &[Field] = &[
    since(2, Fixed(4)),                              // throttle time ms
    since(0, Array(&Struct(CREATE_TOPICS_RESULTS))), // topics
];

const DELETE_TOPICS_RESULTS: &[Field] = &[
    since(0, Name), // name
    since(6, TopicId),
    since(0, Code),
    since(5, Message),
];

const DELETE_TOPICS: &[Field] = &[
    since(1, Fixed(4)),                              // throttle time ms
    since(0, Array(&Struct(DELETE_TOPICS_RESULTS))), // responses
];

const DELETE_RECORDS_TOPICS: &[Field] = &[
    since(0, Name),                                                   // name
    since(0, Array(&Struct(&[since(0, Fixed(12)), since(0, Code)]))), // partitions: index, low watermark, error code
];

const DELETE_RECORDS: &[Field] = &[
    since(0, Fixed(4)),                              // throttle time ms
    since(0, Array(&Struct(DELETE_RECORDS_TOPICS))), // topics
];

const DESCRIBE_CLUSTER_BROKERS: &[Field] = &[
    since(0, Fixed(4)), // broker id
    since(0, Text),     // host
    since(0, Fixed(4)), // port
    since(0, Text),     // rack
    since(2, Fixed(1)), // is fenced
];

const DESCRIBE_CLUSTER: &[Field] = &[
    since(0, Fixed(6)),                                 // throttle time ms, error code
    since(0, Text),                                     // error message
    since(1, Fixed(1)),                                 // endpoint type
    since(0, Text),                                     // cluster id
    since(0, Fixed(4)),                                 // controller id
    since(0, Array(&Struct(DESCRIBE_CLUSTER_BROKERS))), // brokers
    since(0, Fixed(4)),                                 // cluster authorized operations
];

const QUORUM_REPLICAS: &[Field] = &[
    since(0, Fixed(4)),  // replica id
    since(2, Fixed(16)), // replica directory id
    since(0, Fixed(8)),  // log end offset
    since(1, Fixed(16)), // last fetch timestamp, last caught up timestamp
];

const QUORUM_PARTITIONS: &[Field] = &[
    since(0, Fixed(6)),                        // partition index, error code
    since(2, Text),                            // error message
    since(0, Fixed(16)),                       // leader id, leader epoch, high watermark
    since(0, Array(&Struct(QUORUM_REPLICAS))), // current voters
    since(0, Array(&Struct(QUORUM_REPLICAS))), // observers
];

const QUORUM_TOPICS: &[Field] = &[
    since(0, Text),                              // topic name
    since(0, Array(&Struct(QUORUM_PARTITIONS))), // partitions
];

const QUORUM_LISTENERS: &[Field] = &[
    since(2, Text),     // name
    since(2, Text),     // host
    since(2, Fixed(2)), // port
];

const QUORUM_NODES: &[Field] = &[
    since(2, Fixed(4)),                         // node id
    since(2, Array(&Struct(QUORUM_LISTENERS))), // listeners
];

const DESCRIBE_QUORUM: &[Field] = &[
    since(0, Fixed(2)),                      // error code
    since(2, Text),                          // error message
    since(0, Array(&Struct(QUORUM_TOPICS))), // topics
    since(2, Array(&Struct(QUORUM_NODES))),  // nodes
];

const LIST_OFFSETS_PARTITIONS: &[Field] = &[
    since(0, Fixed(4)), // partition index
    since(0, Code),
    since(1, Fixed(16)), // timestamp, offset
    since(4, Fixed(4)),  // leader epoch
];

const LIST_OFFSETS_TOPICS: &[Field] = &[
    since(0, Name),                                    // name
    since(0, Array(&Struct(LIST_OFFSETS_PARTITIONS))), // partitions
];

const LIST_OFFSETS: &[Field] = &[
    since(2, Fixed(4)),                            // throttle time ms
    since(0, Array(&Struct(LIST_OFFSETS_TOPICS))), // topics
];

const TOPIC_PARTITIONS: &[Field] = &[
    since(0, Fixed(14)), // error code, partition index, leader id, leader epoch
    since(0, Array(&Fixed(4))), // replica nodes
    since(0, Array(&Fixed(4))), // isr nodes
    since(0, Array(&Fixed(4))), // eligible leader replicas
    since(0, Array(&Fixed(4))), // last known elr
    since(0, Array(&Fixed(4))), // offline replicas
];

const TOPIC_PARTITIONS_TOPICS: &[Field] = &[
    since(0, Code),
    since(0, Name), // name
    since(0, TopicId),
    since(0, Fixed(1)),                         // is internal
    since(0, Array(&Struct(TOPIC_PARTITIONS))), // partitions
    since(0, Fixed(4)),                         // topic authorized operations
];

const TOPIC_PARTITIONS_CURSOR: &[Field] = &[
    since(0, Name),     // topic name
    since(0, Fixed(4)), // partition index
];

const DESCRIBE_TOPIC_PARTITIONS: &[Field] = &[
    since(0, Fixed(4)),                                // throttle time ms
    since(0, Array(&Struct(TOPIC_PARTITIONS_TOPICS))), // topics
    since(0, Optional(TOPIC_PARTITIONS_CURSOR)),       // next cursor
];

const OFFSET_AND_EPOCH: &[Field] = &[
    since(0, Fixed(12)), // end offset and epoch, in either order
];

const FETCH_ABORTED_TRANSACTIONS: &[Field] = &[
    since(4, Fixed(16)), // producer id, first offset
];

const FETCH_PARTITIONS: &[Field] = &[
    since(0, Fixed(4)), // partition index
    since(0, Code),
    since(0, Fixed(8)),                                   // high watermark
    since(4, Fixed(8)),                                   // last stable offset
    since(5, Fixed(8)),                                   // log start offset
    tagged(0, 12, Struct(OFFSET_AND_EPOCH)),              // diverging epoch
    tagged(1, 12, Struct(CURRENT_LEADER)),                // current leader
    tagged(2, 12, Struct(OFFSET_AND_EPOCH)),              // snapshot id
    since(4, Array(&Struct(FETCH_ABORTED_TRANSACTIONS))), // aborted transactions
    since(11, Fixed(4)),                                  // preferred read replica
    since(0, Bytes),                                      // records
];

const FETCH_TOPICS: &[Field] = &[
    within(0, 12, Name), // topic
    since(13, TopicId),
    since(0, Array(&Struct(FETCH_PARTITIONS))), // partitions
];

const FETCH: &[Field] = &[
    since(1, Fixed(4)),                            // throttle time ms
    since(7, Fixed(6)),                            // error code, session id
    since(0, Array(&Struct(FETCH_TOPICS))),        // responses
    tagged(0, 16, Array(&Struct(NODE_ENDPOINTS))), // node endpoints
];

const SNAPSHOT_PARTITIONS: &[Field] = &[
    since(0, Fixed(6)),                   // index, error code
    since(0, Struct(OFFSET_AND_EPOCH)),   // snapshot id
    tagged(0, 0, Struct(CURRENT_LEADER)), // current leader
    since(0, Fixed(16)),                  // size, position
    since(0, Bytes),                      // unaligned records
];

const SNAPSHOT_TOPICS: &[Field] = &[
    since(0, Text),                                // name
    since(0, Array(&Struct(SNAPSHOT_PARTITIONS))), // partitions
];

const SNAPSHOT_NODE_ENDPOINTS: &[Field] = &[
    since(1, Fixed(4)), // node id
    since(1, Text),     // host
    since(1, Fixed(2)), // port
];

const FETCH_SNAPSHOT: &[Field] = &[
    since(0, Fixed(6)),                        // throttle time ms, error code
    since(0, Array(&Struct(SNAPSHOT_TOPICS))), // topics
    tagged(0, 1, Array(&Struct(SNAPSHOT_NODE_ENDPOINTS))), // node endpoints
];

const PARTITION_RESULTS: &[Field] = &[
    since(0, Fixed(6)), // partition, error code
    since(0, Text),     // error message
];

const PARTITION_RESULTS_OF_TOPICS: &[Field] = &[
    since(0, Text),                              // topic
    since(0, Array(&Struct(PARTITION_RESULTS))), // partitions
];

const ELECT_LEADERS: &[Field] = &[
    since(0, Fixed(4)),                                    // throttle time ms
    since(1, Fixed(2)),                                    // error code
    since(0, Array(&Struct(PARTITION_RESULTS_OF_TOPICS))), // replica election results
];

const ALTER_PARTITION_REASSIGNMENTS: &[Field] = &[
    since(0, Fixed(4)),                                    // throttle time ms
    since(1, Fixed(1)),                                    // allow replication factor change
    since(0, Fixed(2)),                                    // error code
    since(0, Text),                                        // error message
    since(0, Array(&Struct(PARTITION_RESULTS_OF_TOPICS))), // responses
];

const ONGOING_PARTITIONS: &[Field] = &[
    since(0, Fixed(4)),         // partition index
    since(0, Array(&Fixed(4))), // replicas
    since(0, Array(&Fixed(4))), // adding replicas
    since(0, Array(&Fixed(4))), // removing replicas
];

const ONGOING_TOPICS: &[Field] = &[
    since(0, Text),                               // name
    since(0, Array(&Struct(ONGOING_PARTITIONS))), // partitions
];

const LIST_PARTITION_REASSIGNMENTS: &[Field] = &[
    since(0, Fixed(6)),                       // throttle time ms, error code
    since(0, Text),                           // error message
    since(0, Array(&Struct(ONGOING_TOPICS))), // topics
];

const CONFIG_SYNONYMS: &[Field] = &[
    since(1, Text),     // name
    since(1, Text),     // value
    since(1, Fixed(1)), // source
];

const CONFIG_ENTRIES: &[Field] = &[
    since(0, Text),                            // name
    since(0, Text),                            // value
    since(0, Fixed(3)), // read only, config source (is default before 1), is sensitive
    since(1, Array(&Struct(CONFIG_SYNONYMS))), // synonyms
    since(3, Fixed(1)), // config type
    since(3, Text),     // documentation
];

const CONFIG_RESULTS: &[Field] = &[
    since(0, Code),
    since(0, Message),
    since(0, Resource),
    since(0, Array(&Struct(CONFIG_ENTRIES))), // configs
];

const DESCRIBE_CONFIGS: &[Field] = &[
    since(0, Fixed(4)),                       // throttle time ms
    since(0, Array(&Struct(CONFIG_RESULTS))), // results
];

const ALTERED_RESOURCES: &[Field] = &[since(0, Code), since(0, Message), since(0, Resource)];

const INCREMENTAL_ALTER_CONFIGS: &[Field] = &[
    since(0, Fixed(4)),                          // throttle time ms
    since(0, Array(&Struct(ALTERED_RESOURCES))), // responses
];
