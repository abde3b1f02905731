//! Parses the needed parts of librdkafka's statistics, one JSON document per client and second (see
//! its `STATISTICS.md`).

use std::collections::BTreeMap;

use serde::Deserialize;

use chaos_common::ids::BrokerId;
use chaos_common::ordering::CollectTree;
use chaos_member::librdkafka_evidence::{BrokerStatistics, ClientEvidence};

#[derive(Debug, Deserialize)]
struct RawStatistics<'a> {
    #[serde(default)]
    ts: i64,
    msg_size: u64,
    msg_size_max: u64,
    #[serde(borrow)]
    brokers: BTreeMap<&'a str, BrokerStatistics<'a>>,
    #[serde(borrow)]
    topics: BTreeMap<&'a str, Topic<'a>>,
}

#[derive(Debug, Deserialize)]
struct Topic<'a> {
    /// Time since the topic's last Metadata response, in ms; 0: none yet.
    metadata_age: i64,
    #[serde(borrow)]
    partitions: BTreeMap<&'a str, Partition>,
}

/// A partition; -1 holds records that are not yet assigned to one.
#[derive(Debug, Deserialize)]
struct Partition {
    partition: i32,
    #[serde(default)]
    unknown: bool,
    leader: Option<i32>,
    /// Records assigned to it so far. The size of its queue omits those that a broker's thread
    /// holds.
    #[serde(default)]
    msgs: u64,
}

/// The records of each topic and partition that have their outcome.
pub(super) type Completed = BTreeMap<String, BTreeMap<i32, u64>>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Statistics {
    pub(super) queue_free_bytes: u64,
    pub(super) throttle_ms: u64,
    /// Metadata requests per broker, by librdkafka's names.
    pub(super) metadata_requests: BTreeMap<String, u64>,
    pub(super) partition_counts: BTreeMap<String, u32>,
    /// The greatest metadata age of any topic, in ms; `None`: no topic has metadata.
    pub(super) metadata_age_ms: Option<u64>,
    /// Records without an outcome.
    pub(super) held_by_leader: BTreeMap<Option<BrokerId>, u64>,
}

impl Statistics {
    /// Also passes the brokers' statistics to `evidence`.
    pub(super) fn read(
        text: &[u8],
        completed: &Completed,
        evidence: &mut ClientEvidence,
    ) -> Result<Self, serde_json::Error> {
        let text: RawStatistics<'_> = serde_json::from_slice(text)?;
        evidence.statistics(text.ts, &text.brokers);
        let mut held_by_leader = BTreeMap::new();
        for (name, topic) in &text.topics {
            // A record that waits for a partition is counted again when it gets one.
            for partition in topic
                .partitions
                .values()
                .filter(|partition| partition.partition >= 0)
            {
                let done = completed
                    .get(*name)
                    .and_then(|topic| topic.get(&partition.partition))
                    .copied()
                    .unwrap_or(0);
                let leader = partition.leader.filter(|id| *id >= 0).map(BrokerId);
                *held_by_leader.entry(leader).or_default() += partition.msgs.saturating_sub(done);
            }
        }
        let sent = |broker: &BrokerStatistics<'_>| broker.req.get("Metadata").copied();
        let count = |topic: &Topic<'_>| {
            let known = topic
                .partitions
                .values()
                .filter(|partition| partition.partition >= 0 && !partition.unknown);
            u32::try_from(known.count()).unwrap_or(u32::MAX)
        };
        Ok(Self {
            held_by_leader,
            queue_free_bytes: text.msg_size_max.saturating_sub(text.msg_size),
            throttle_ms: text
                .brokers
                .values()
                .map(|broker| broker.throttle.max)
                .max()
                .unwrap_or(0),
            metadata_requests: text
                .brokers
                .iter()
                .filter_map(|(name, broker)| Some(((*name).to_owned(), sent(broker)?)))
                .collect_tree(),
            metadata_age_ms: text
                .topics
                .values()
                .filter_map(|topic| u64::try_from(topic.metadata_age).ok())
                .filter(|age| *age > 0)
                .max(),
            partition_counts: text
                .topics
                .iter()
                .map(|(name, topic)| ((*name).to_owned(), count(topic)))
                .collect_tree(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shortened from a real one.
    const TEXT: &str = r#"{ "name": "rdkafka#producer-1", "client_id": "steady-0", "type": "producer", "ts":5016483227792, "msg_cnt":22710,
        "msg_size":704010, "msg_max":500000, "msg_size_max":1073741824, "brokers":{ "127.0.0.1:20001/1": { "name":"127.0.0.1:20001/1",
        "nodeid":1, "state":"UP", "tx":320, "req": { "Produce": 4, "Metadata": 2, "ApiVersion": 1 }, "toppars":{ "orders-1": { "topic":"orders",
        "partition":1} } } , "GroupCoordinator": { "name":"GroupCoordinator", "nodeid":-1, "req": { "Metadata": 0 } } }, "topics":{ "orders": {
        "topic":"orders", "age":4060, "metadata_age":3060, "partitions":{ "0": { "partition":0, "leader":2, "msgs":70, "unknown":false },
        "1": { "partition":1, "leader":1, "msgs":5, "unknown":false }, "2": { "partition":2, "unknown":true }, "-1": { "partition":-1, "unknown":false } } } },
        "tx":631, "txmsgs":4300918 }"#;

    fn read(text: &[u8]) -> Result<Statistics, serde_json::Error> {
        Statistics::read(
            text,
            &[("orders".to_owned(), [(0, 30)].into())].into(),
            &mut ClientEvidence::default(),
        )
    }

    #[test]
    fn real_statistics_are_parsed() {
        let statistics = read(TEXT.as_bytes()).unwrap();
        let expected = Statistics {
            throttle_ms: 0,
            queue_free_bytes: 1_073_741_824 - 704_010,
            metadata_requests: BTreeMap::from([
                ("127.0.0.1:20001/1".to_owned(), 2),
                ("GroupCoordinator".to_owned(), 0),
            ]),
            partition_counts: BTreeMap::from([("orders".to_owned(), 2)]),
            metadata_age_ms: Some(3_060),
            held_by_leader: [(None, 0), (Some(BrokerId(1)), 5), (Some(BrokerId(2)), 40)].into(),
        };
        assert_eq!(statistics, expected);
    }

    #[test]
    fn there_is_no_metadata_age_before_the_first_response() {
        let text = |ages: [u64; 2]| {
            let [first, other] =
                ages.map(|age| format!(r#"{{ "metadata_age": {age}, "partitions": {{}} }}"#));
            format!(
                r#"{{ "msg_size": 0, "msg_size_max": 1, "brokers": {{}}, "topics": {{ "one": {first}, "other": {other} }} }}"#
            )
        };
        let age_of = |ages| read(text(ages).as_bytes()).unwrap().metadata_age_ms;
        assert_eq!(
            [age_of([0, 0]), age_of([0, 40]), age_of([70, 40])],
            [None, Some(40), Some(70)]
        );
    }

    #[test]
    fn other_json_is_rejected() {
        assert!(read(b"{\"brokers\":{}}").is_err());
        assert!(read(b"nonsense").is_err());
    }
}
