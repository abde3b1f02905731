//! An instance's last failure on the wire, and what it attempted after that. Pure.

use std::collections::BTreeMap;

use super::timing::RESOLUTION;
use chaos_common::clock::Moment;
use chaos_common::ids::BrokerId;
use chaos_common::ordering::Order;
use chaos_recording::apps::{Failure, LastFailure};

/// The instance is `None` for a lookup, which any of them may have made.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    /// The last request, connection or lookup.
    last: BTreeMap<Option<u32>, Moment>,
    /// The latest of each instance, broker and kind.
    failures: BTreeMap<(Option<u32>, BrokerId, Failure), Moment>,
    /// Until then, attempts may have gone to an address at which the proxy did not listen.
    pub(super) unseen_until: Moment,
}

fn concerns(instance: Option<u32>, other: Option<u32>) -> bool {
    instance
        .zip(other)
        .is_none_or(|(instance, other)| instance == other)
}

impl Attempts {
    pub(super) fn attempted(&mut self, at: Moment, instance: Option<u32>) {
        self.last.insert(instance, at);
    }

    pub(super) fn failed(
        &mut self,
        at: Moment,
        instance: Option<u32>,
        node: BrokerId,
        failure: Failure,
    ) {
        self.failures.insert((instance, node, failure), at);
    }

    /// The proxy does not see an attempt at an address on which it does not listen.
    pub(super) fn last_possible_attempt(&self, instance: u32) -> Moment {
        let seen = self.last_attempt(Some(instance));
        seen.unwrap_or_default().max(self.unseen_until)
    }

    fn last_attempt(&self, instance: Option<u32>) -> Option<Moment> {
        let attempts = self
            .last
            .iter()
            .filter(|(other, _)| concerns(instance, **other));
        attempts.map(|(_, at)| *at).max()
    }

    /// The latest failure of each broker and kind since `from`, the oldest first.
    pub(super) fn failures(
        &self,
        instance: Option<u32>,
        from: Moment,
        now: Moment,
    ) -> Vec<LastFailure> {
        let mut failures = Vec::new();
        for ((other, node, failure), at) in &self.failures {
            if !concerns(instance, *other) || *at < from {
                continue;
            }
            let silent_since = self.last_attempt(instance).unwrap_or(*at).max(*at);
            // A client that is closing says goodbye first.
            let is_silent = silent_since.since(*at) <= RESOLUTION && self.unseen_until < *at;
            failures.push(LastFailure {
                failure: failure.clone(),
                node: *node,
                ago_us: now.micros_from(*at),
                silent_us: is_silent.then(|| now.micros_from(silent_since)),
            });
        }
        failures.order_by_key(|failure| -failure.ago_us);
        failures
    }

    /// The last failure, unless it was before `from`.
    pub(super) fn last_failure(
        &self,
        instance: Option<u32>,
        from: Moment,
        now: Moment,
    ) -> Option<LastFailure> {
        self.failures(instance, from, now).pop()
    }
}
