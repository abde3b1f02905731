//! Tracks how far each node has fetched the metadata log, according to the active controller, and
//! detects when it passes an emitted record. Pure.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use chaos_common::clock::Moment;
use chaos_common::ids::BrokerId;
use chaos_kafka::admin::{QuorumView, ReplicaView};

/// The number of emitted offsets kept for lagging nodes. A node that lags further is reported again
/// when it reaches them.
const EMITTED_MAX: usize = 10_000;
/// The number of responses kept for records that are emitted later. At a 10 ms poll interval, they
/// cover about 640 ms.
const HISTORY_MAX: usize = 64;
/// A node is considered down or cut off, and is not waited for, if its last fetch is this old or
/// the controller has not reported its offset for this long.
const ABSENT_AFTER: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(super) struct FetchProgress {
    nodes: BTreeMap<BrokerId, NodeProgress>,
    /// Offsets of emitted records that some node has not fetched yet.
    emitted: BTreeSet<i64>,
    last_emitted: Option<i64>,
}

#[derive(Debug)]
struct NodeProgress {
    log_end_offset: i64,
    /// The end offset that was last reported for it. It can trail `log_end_offset`, because a
    /// record may be emitted after a response that covers it.
    reported_end: i64,
    /// The send time of each recent request, with the node's end offset in the response.
    history: VecDeque<(Moment, i64)>,
    is_absent: bool,
}

/// A node has fetched past emitted records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Advance {
    pub(super) node: BrokerId,
    pub(super) is_voter: bool,
    pub(super) log_end_offset: i64,
    /// The send time of the last request that showed it without those records, if there was one.
    pub(super) not_before: Option<Moment>,
}

impl FetchProgress {
    /// Notes that a record, or an image up to this offset, was emitted.
    pub(super) fn note_emitted(&mut self, offset: i64) {
        self.emitted.insert(offset);
        if self.emitted.len() > EMITTED_MAX {
            self.emitted.pop_first();
        }
        self.last_emitted = self.last_emitted.max(Some(offset));
    }

    /// The log was truncated: records from this offset on are discarded.
    pub(super) fn truncated(&mut self, end: i64) {
        drop(self.emitted.split_off(&end));
        self.last_emitted = self.last_emitted.map(|last| last.min(end - 1));
        for node in self.nodes.values_mut() {
            node.log_end_offset = node.log_end_offset.min(end);
            node.reported_end = node.reported_end.min(end);
            for (_, offset) in &mut node.history {
                *offset = (*offset).min(end);
            }
        }
    }

    /// Handles the active controller's response to a request sent at `sent_at`.
    pub(super) fn on_response(&mut self, quorum: &QuorumView, sent_at: Moment) -> Vec<Advance> {
        let now_ms = quorum
            .replicas()
            .find(|replica| replica.id == quorum.leader)
            .and_then(|leader| leader.last_fetch_ms);
        let mut advances = Vec::new();
        for (replicas, is_voter) in [(&quorum.voters, true), (&quorum.observers, false)] {
            for replica in replicas {
                advances.extend(self.update_node(replica, is_voter, now_ms, sent_at));
            }
        }
        self.nodes
            .retain(|id, _| quorum.replicas().any(|replica| replica.id == *id));
        let min_end = self
            .nodes
            .values()
            .map(|node| node.reported_end)
            .min()
            .unwrap_or(0);
        self.emitted = self.emitted.split_off(&min_end);
        advances
    }

    fn update_node(
        &mut self,
        replica: &ReplicaView,
        is_voter: bool,
        now_ms: Option<i64>,
        sent_at: Moment,
    ) -> Option<Advance> {
        // A newly elected controller does not know any offsets yet, so the previous value is kept.
        // It never learns the offset of a node that is down.
        let Some(log_end_offset) = replica.log_end_offset else {
            if let Some(node) = self.nodes.get_mut(&replica.id) {
                node.is_absent |= node
                    .history
                    .back()
                    .is_some_and(|(last, _)| sent_at.since(*last) >= ABSENT_AFTER);
            }
            return None;
        };
        let absent_after_ms = ABSENT_AFTER.as_millis().try_into().unwrap_or(i64::MAX);
        let is_absent = now_ms
            .zip(replica.last_fetch_ms)
            .is_some_and(|(now, last)| now - last >= absent_after_ms);
        let Some(node) = self.nodes.get_mut(&replica.id) else {
            let history = VecDeque::from([(sent_at, log_end_offset)]);
            self.nodes.insert(
                replica.id,
                NodeProgress {
                    log_end_offset,
                    reported_end: log_end_offset,
                    history,
                    is_absent,
                },
            );
            return Some(Advance {
                node: replica.id,
                is_voter,
                log_end_offset,
                not_before: None,
            });
        };
        node.log_end_offset = log_end_offset;
        node.is_absent = is_absent;
        let not_before = self
            .emitted
            .range(node.reported_end..log_end_offset.max(node.reported_end))
            .next()
            .map(|first| {
                node.reported_end = log_end_offset;
                node.history
                    .iter()
                    .rfind(|(_, end)| end <= first)
                    .map(|(sent_at, _)| *sent_at)
            });
        if node.history.len() >= HISTORY_MAX {
            node.history.pop_front();
        }
        node.history.push_back((sent_at, log_end_offset));
        not_before.map(|not_before| Advance {
            node: replica.id,
            is_voter,
            log_end_offset,
            not_before,
        })
    }

    /// A node that is still fetching but lacks an emitted record, with its end offset.
    pub(super) fn lagging(&self) -> Option<(BrokerId, i64)> {
        let last = self.last_emitted?;
        let lagging = self
            .nodes
            .iter()
            .find(|(_, node)| !node.is_absent && node.log_end_offset <= last);
        lagging.map(|(id, node)| (*id, node.log_end_offset))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::ids::LeaderEpoch;

    /// Takes the ID and log end offset (negative if unknown) of each node. Node 1 leads, 1 and 2
    /// are voters, and 9 last fetched long ago.
    fn quorum(ends: &[(i32, i64)]) -> QuorumView {
        let replica = |(id, end): &(i32, i64)| {
            ReplicaView::sample(
                *id,
                *end,
                Some(if *id == 9 {
                    5_000
                } else {
                    60_000 - i64::from(*id)
                }),
            )
        };
        let (voters, observers) = ends
            .iter()
            .map(replica)
            .partition(|replica| replica.id.0 <= 2);
        QuorumView {
            leader: BrokerId(1),
            leader_epoch: LeaderEpoch(1),
            high_watermark: 1,
            voters,
            observers,
        }
    }

    fn at(ms: u64) -> Moment {
        Moment(0) + Duration::from_millis(ms)
    }

    fn advance(node: i32, log_end_offset: i64, not_before: Option<u64>) -> Advance {
        Advance {
            node: BrokerId(node),
            is_voter: node <= 2,
            log_end_offset,
            not_before: not_before.map(at),
        }
    }

    /// The time of a response, its end offsets, the nodes that passed emitted records, and the node
    /// that lags.
    type Row<'a> = (u64, &'a [(i32, i64)], &'a [Advance], Option<i32>);

    #[test]
    fn a_node_is_reported_when_it_passes_an_emitted_record() {
        let mut progress = FetchProgress::default();
        progress.note_emitted(99);
        assert_eq!(
            progress.on_response(&quorum(&[(1, 101), (2, 100), (3, 98)]), at(10)),
            [
                advance(1, 101, None),
                advance(2, 100, None),
                advance(3, 98, None)
            ],
            "the first response reports every node"
        );
        assert_eq!(progress.lagging(), Some((BrokerId(3), 98)));
        let rows: [Row<'_>; 5] = [
            (20, &[(1, 103), (2, 103), (3, 99)], &[], Some(3)),
            (
                30,
                &[(1, 103), (2, 103), (3, 100)],
                &[advance(3, 100, Some(20))],
                None,
            ),
            // Records 105 and 107 are emitted before the next response.
            (
                40,
                &[(1, 108), (2, 105), (3, 106)],
                &[advance(1, 108, Some(30)), advance(3, 106, Some(30))],
                Some(2),
            ),
            (
                50,
                &[(1, 109), (2, 108), (3, 107)],
                &[advance(2, 108, Some(40))],
                Some(3),
            ),
            (
                60,
                &[(1, 109), (2, 109), (3, 109)],
                &[advance(3, 109, Some(50))],
                None,
            ),
        ];
        for (ms, ends, expected, behind) in rows {
            if ms == 40 {
                progress.note_emitted(105);
                progress.note_emitted(107);
            }
            assert_eq!(
                progress.on_response(&quorum(ends), at(ms)),
                expected,
                "{ms}"
            );
            assert_eq!(progress.lagging().map(|(node, _)| node.0), behind, "{ms}");
        }
        assert_eq!(
            progress.emitted.len(),
            0,
            "every node has the emitted records"
        );
    }

    #[test]
    fn a_record_emitted_after_the_response_that_covers_it_still_counts() {
        let mut progress = FetchProgress::default();
        progress.on_response(&quorum(&[(1, 10), (3, 10)]), at(10));
        assert_eq!(
            progress.on_response(&quorum(&[(1, 13), (3, 13)]), at(20)),
            []
        );
        progress.note_emitted(12);
        let late = [advance(1, 13, Some(10)), advance(3, 13, Some(10))];
        assert_eq!(
            progress.on_response(&quorum(&[(1, 13), (3, 13)]), at(30)),
            late
        );
        assert_eq!(
            progress.on_response(&quorum(&[(1, 14), (3, 14)]), at(40)),
            [],
            "once"
        );
    }

    #[test]
    fn a_node_that_lags_beyond_the_limit_is_reported_when_it_catches_up() {
        let mut progress = FetchProgress::default();
        progress.on_response(&quorum(&[(1, 0), (3, 0)]), at(10));
        let end = EMITTED_MAX as i64 + 5;
        for offset in 0..end {
            progress.note_emitted(offset);
        }
        assert_eq!(progress.emitted.len(), EMITTED_MAX);
        assert_eq!(
            progress.on_response(&quorum(&[(1, end), (3, 5)]), at(20)),
            [advance(1, end, Some(10))]
        );
        assert_eq!(
            progress.lagging(),
            Some((BrokerId(3), 5)),
            "it is known to lag all the while"
        );
        assert_eq!(
            progress.on_response(&quorum(&[(1, end), (3, end)]), at(30)),
            [advance(3, end, Some(20))]
        );
    }

    #[test]
    fn an_offset_unknown_to_a_new_controller_keeps_its_value() {
        let mut progress = FetchProgress::default();
        progress.on_response(&quorum(&[(1, 10), (3, 10)]), at(10));
        progress.note_emitted(12);
        assert_eq!(
            progress.on_response(&quorum(&[(1, 13), (3, -1)]), at(20)),
            [advance(1, 13, Some(10))]
        );
        assert_eq!(progress.lagging(), Some((BrokerId(3), 10)));
        assert_eq!(
            progress.on_response(&quorum(&[(1, 13), (3, 13)]), at(30)),
            [advance(3, 13, Some(10))],
            "the response to the request at 20 omitted it"
        );
        // A new controller never learns the offset of a node that is down.
        progress.note_emitted(14);
        for (ms, behind) in [
            (40, Some((BrokerId(3), 13))),
            (3_029, Some((BrokerId(3), 13))),
            (3_030, None),
        ] {
            progress.on_response(&quorum(&[(1, 15), (3, -1)]), at(ms));
            assert_eq!(progress.lagging(), behind, "{ms}");
        }
    }

    #[test]
    fn a_node_that_stopped_fetching_is_not_waited_for() {
        let mut progress = FetchProgress::default();
        progress.note_emitted(12);
        progress.on_response(&quorum(&[(1, 13), (9, 10)]), at(10));
        assert_eq!(progress.lagging(), None);
        assert_eq!(
            progress.on_response(&quorum(&[(1, 13), (9, 20)]), at(20)),
            [advance(9, 20, Some(10))],
            "it is still reported"
        );
    }

    #[test]
    fn a_truncated_offset_is_awaited_again_when_it_is_rewritten() {
        let mut progress = FetchProgress::default();
        progress.on_response(&quorum(&[(1, 10), (2, 10)]), at(10));
        progress.note_emitted(11);
        progress.on_response(&quorum(&[(1, 12), (2, 10)]), at(20));
        progress.truncated(11);
        assert_eq!(
            (progress.last_emitted, progress.lagging()),
            (Some(10), Some((BrokerId(2), 10)))
        );
        progress.note_emitted(11);
        let again = progress.on_response(&quorum(&[(1, 12), (2, 12)]), at(30));
        assert_eq!(again, [advance(1, 12, Some(20)), advance(2, 12, Some(20))]);
    }
}
