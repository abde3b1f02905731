//! Tracks whether a leader serves its partitions, from its responses to ListOffsets requests that
//! carry the leader epoch. Pure.

use std::collections::BTreeMap;

use chaos_common::clock::Moment;
use chaos_common::ids::{LeaderEpoch, TopicId, TopicPartition};
use chaos_kafka::admin::ErrorCode;

/// One leadership term of a partition. It includes the topic ID, because the epochs of a recreated
/// topic restart at 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Leadership {
    pub(super) topic_id: Option<TopicId>,
    pub(super) epoch: LeaderEpoch,
}

pub(super) type OffsetResult = Result<i64, ErrorCode>;

/// One broker's latest response for each partition.
#[derive(Debug, Default)]
pub(super) struct Serving(BTreeMap<TopicPartition, LastResponse>);

#[derive(Debug)]
struct LastResponse {
    leadership: Leadership,
    result: OffsetResult,
    sent_at: Moment,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ServingChange {
    pub(super) partition: TopicPartition,
    pub(super) epoch: LeaderEpoch,
    /// The send time of the previous request for the same leadership, if there was one.
    pub(super) not_before: Option<Moment>,
    pub(super) result: OffsetResult,
}

impl Serving {
    /// Whether the broker is known to serve a partition in that leadership.
    pub(super) fn serves(&self, partition: &TopicPartition, leadership: Leadership) -> bool {
        self.0
            .get(partition)
            .is_some_and(|last| last.leadership == leadership && last.result.is_ok())
    }

    /// Applies the response to a request sent at `sent_at`, and returns the changes. Partitions
    /// missing from it are ignored.
    pub(super) fn on_response(
        &mut self,
        requested: &[(TopicPartition, Leadership)],
        results: &BTreeMap<TopicPartition, OffsetResult>,
        sent_at: Moment,
    ) -> Vec<ServingChange> {
        let mut changes = Vec::new();
        for (partition, leadership) in requested {
            let Some(result) = results.get(partition) else {
                continue;
            };
            let before = self.0.insert(
                partition.clone(),
                LastResponse {
                    leadership: *leadership,
                    result: *result,
                    sent_at,
                },
            );
            let before = before.filter(|before| before.leadership == *leadership);
            // A rising high watermark is not a change.
            if before
                .as_ref()
                .is_none_or(|before| before.result.err() != result.err())
            {
                let not_before = before.map(|before| before.sent_at);
                changes.push(ServingChange {
                    partition: partition.clone(),
                    epoch: leadership.epoch,
                    not_before,
                    result: *result,
                });
            }
        }
        changes
    }

    /// Discards the responses of a broker that has stopped responding.
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::sample::topic_id;
    use chaos_common::ids::PartitionIndex;

    const FENCED: ErrorCode = ErrorCode(74);
    const UNKNOWN_EPOCH: ErrorCode = ErrorCode(75);

    /// A name, topic ID, epoch and response; the expected change with its lower bound; and whether
    /// the broker then serves.
    type Row<'a> = (
        &'a str,
        u128,
        i32,
        Option<OffsetResult>,
        Option<Option<u64>>,
        bool,
    );

    #[test]
    fn a_response_is_reported_when_its_error_or_epoch_changes() {
        let orders = TopicPartition {
            topic: "orders".into(),
            partition: PartitionIndex(0),
        };
        let rows: [Row<'_>; 9] = [
            ("first", 7, 3, Some(Err(UNKNOWN_EPOCH)), Some(None), false),
            ("the same", 7, 3, Some(Err(UNKNOWN_EPOCH)), None, false),
            ("left out", 7, 3, None, None, false),
            ("serves", 7, 3, Some(Ok(40)), Some(Some(1)), true),
            ("goes on", 7, 3, Some(Ok(45)), None, true),
            ("fenced", 7, 3, Some(Err(FENCED)), Some(Some(4)), false),
            ("in another epoch", 7, 4, Some(Ok(50)), Some(None), true),
            ("another topic", 8, 4, Some(Ok(0)), Some(None), true),
            ("serves on", 8, 4, Some(Ok(1)), None, true),
        ];
        let at = |row: usize| Moment(0) + Duration::from_secs(row as u64);
        let mut serving = Serving::default();
        for (row, (name, id, epoch, result, expected, serves)) in rows.into_iter().enumerate() {
            let leadership = Leadership {
                topic_id: Some(topic_id(id)),
                epoch: LeaderEpoch(epoch),
            };
            let results = result
                .map(|result| (orders.clone(), result))
                .into_iter()
                .collect();
            let changes = serving.on_response(&[(orders.clone(), leadership)], &results, at(row));
            let expected = expected.map(|not_before| ServingChange {
                partition: orders.clone(),
                epoch: LeaderEpoch(epoch),
                not_before: not_before
                    .map(Duration::from_secs)
                    .map(|span| Moment(0) + span),
                result: result.unwrap(),
            });
            assert_eq!(changes, Vec::from_iter(expected), "{name}");
            assert_eq!(serving.serves(&orders, leadership), serves, "{name}");
        }
        serving.clear();
        assert!(!serving.serves(
            &orders,
            Leadership {
                topic_id: Some(topic_id(8)),
                epoch: LeaderEpoch(4)
            }
        ));
    }
}
