//! A producer sends to the leader that it was last given.

use std::time::Duration;

use super::{Instance, Misrouted};
use chaos_common::clock::SECOND_US;

/// A client can have one request in flight and one prepared when it learns of the new leader.
const REQUESTS_MIN: u64 = 3;
/// This outlasts the longest default backoff, 1 s, several times.
const MISROUTED_FOR: Duration = Duration::from_secs(3);

impl Misrouted {
    pub fn is_repeated(&self) -> bool {
        self.requests >= REQUESTS_MIN
    }
}

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    let is_lasting = |misrouted: &&Misrouted| {
        misrouted.is_repeated()
            && misrouted.during.end - misrouted.during.start >= MISROUTED_FOR.as_micros() as i64
    };
    let Misrouted {
        partition,
        node,
        leader,
        known_since_us,
        during,
        ..
    } = instance
        .evidence
        .misrouted
        .iter()
        .filter(|misrouted| misrouted.instance == instance.index)
        .find(is_lasting)?;
    let since = known_since_us / SECOND_US;
    let lasted = (during.end - known_since_us) / SECOND_US;
    let text = format!(
        "{} learned at {since} s that broker {leader} leads {partition}, but kept sending to \
         broker {node} for {lasted} s.",
        instance.name
    );
    Some((since, text))
}
