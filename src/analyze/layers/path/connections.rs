//! Finds a running leader that closes a client's new connections, as a broker does at its connection limit.

use super::delivery::BACKOFF_US;
use super::{OutageExplainer, Wait, push};
use crate::ids::BrokerId;
use crate::judge::cause::Cause;
use crate::judge::segment::{OutageSegment, Why, reason};
use crate::record::layer_events::Layer;

/// A broker that is starting closes fewer connections of one client.
const CLOSED_MIN: usize = 5;
/// The closed connections must span a segment, except for two backoffs at each end.
const UNCOVERED_US: i64 = 4 * BACKOFF_US;

impl OutageExplainer<'_> {
    /// Such a client can get neither metadata nor acknowledgements, and the probes can be shut out too.
    pub(super) fn with_closed_connections(&self, wait: Wait, segments: Vec<OutageSegment>) -> Vec<OutageSegment> {
        let mut explained = Vec::new();
        for mut segment in segments {
            let during = segment.from_us..segment.until_us;
            if matches!(
                segment.reason.why,
                Why::NotRefreshed | Why::HadLeader | Why::NotReached | Why::Unobserved | Why::Unresponsive | Why::Late
            ) && let Some(leader) = self.layers.log.state_at(wait.partition, during.start).and_then(|state| state.leader)
            {
                let client = self.layers.clients.client_of(wait.producer_key).unwrap_or(wait.producer_key);
                // A client that has returned to its bootstrap servers knows no IDs. Without a limit, those servers may be down.
                let has_limit = self.layers.connection_limit(leader, during.start, self.settings).is_some();
                let is_leader = |node: BrokerId| node == leader || (node.0 < 0 && has_limit);
                let closed = Vec::from_iter(self.layers.clients.closed_at_once(client, is_leader).filter(|at_us| during.contains(at_us)));
                if closed.len() >= CLOSED_MIN && closed[closed.len() - 1] - closed[0] + UNCOVERED_US >= segment.for_us() {
                    segment.reason = reason(Cause::UnreachableLeader, Layer::Route, Some(leader), Why::ConnectionsClosed);
                }
            }
            push(&mut explained, segment);
        }
        explained
    }
}
