//! Consumer groups: rebalances, pauses with their causes, lag and audit findings, each traced back
//! to a step.
//!
//! Incidents and advice are in `incident::groups`, and end-to-end latency is in `consumers`.

mod builder;
mod lag;
pub mod model;
mod observed;
mod pauses;
mod rebalances;
#[cfg(test)]
mod tests;
mod timeline;

use std::collections::BTreeMap;

use self::timeline::Timeline;
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::groups::{GroupEvent, TransactionCounts};

#[derive(Clone, Debug, Default)]
pub(crate) struct Groups {
    timelines: BTreeMap<String, Timeline>,
    /// Transaction counts of consumer groups and producer groups.
    pub(super) transactions: BTreeMap<String, TransactionCounts>,
}

/// When the evidence for a cause began, and the member that it names.
#[derive(Clone, Copy, Debug)]
struct CauseOrigin {
    at_us: i64,
    member: Option<u32>,
}

impl CauseOrigin {
    fn at(at_us: i64) -> Self {
        Self {
            at_us,
            member: None,
        }
    }
}

impl Groups {
    pub(super) fn fold(&mut self, timed: &TimedEvent) {
        let Event::ConsumerGroup(envelope) = &timed.event else {
            return;
        };
        match envelope.event.clone() {
            GroupEvent::Transactions(counts) => {
                self.transactions.insert(envelope.group.clone(), counts);
            }
            event => self
                .timelines
                .entry(envelope.group.clone())
                .or_default()
                .fold(timed.time_us, event),
        }
    }

    pub(super) fn dropped(&self) -> u64 {
        self.timelines
            .values()
            .map(|timeline| timeline.dropped)
            .sum()
    }
}
