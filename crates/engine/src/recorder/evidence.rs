//! Completes a producer group's evidence for one second, and remembers the error that can explain a
//! record's timeout.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::recorder::second::ClientSnapshot;
use chaos_common::clock::Moment;
use chaos_common::ids::BrokerId;
use chaos_kafka::wire::error::ErrorCode;
use chaos_recording::evidence::{Evidence, Observation, Observations, Signal};

/// A client that still has the problem has tried again by then: librdkafka's longest reconnect
/// backoff is 10 s.
const RECENT: Duration = Duration::from_secs(12);

/// The sends that have waited for buffer memory in one second, or still wait.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MemoryWaits {
    pub(crate) count: u64,
    pub(crate) longest: Duration,
}

impl MemoryWaits {
    pub(crate) fn add(&mut self, count: u64, longest: Duration) {
        self.count += count;
        self.longest = self.longest.max(longest);
    }
}

/// Adds what holds at the end of the second.
pub(super) fn add_state(
    observed: &mut Observations,
    clients: &[ClientSnapshot],
    waits: MemoryWaits,
) {
    observed.add_all(
        clients
            .iter()
            .flat_map(|client| client.metrics.waiting_requests.iter().cloned()),
    );
    if waits.count > 0 {
        observed.add(
            Signal::BufferFull,
            main_holder(clients),
            waits.count,
            waits.longest,
            String::new,
        );
    }
}

/// The broker whose records hold more than half of the used buffer memory.
fn main_holder(clients: &[ClientSnapshot]) -> Option<BrokerId> {
    let mut held: BTreeMap<Option<BrokerId>, u64> = BTreeMap::new();
    for (leader, amount) in clients
        .iter()
        .flat_map(|client| &client.metrics.held_by_leader)
    {
        *held.entry(*leader).or_default() += amount;
    }
    let total: u64 = held.values().sum();
    held.into_iter().find(|(_, amount)| *amount > total / 2)?.0
}

/// The most frequent error or failed connection of the last second that had any.
#[derive(Debug, Default)]
pub(super) struct RecentError(Option<(Moment, Observation)>);

impl RecentError {
    pub(super) fn note(&mut self, at: Moment, evidence: &Evidence) {
        let errors = evidence.observations.iter().filter(|observation| {
            matches!(
                observation.signal,
                Signal::Error { .. } | Signal::Failed { .. }
            )
        });
        if let Some(error) = errors.max_by_key(|error| error.count) {
            self.0 = Some((at, error.clone()));
        }
    }

    pub(super) fn describe(&self, now: Moment) -> Option<String> {
        let (
            _,
            Observation {
                signal, node, text, ..
            },
        ) = self.0.as_ref().filter(|(at, _)| now.since(*at) <= RECENT)?;
        let node = node
            .map(|node| format!(" (broker {node})"))
            .unwrap_or_default();
        Some(match signal {
            Signal::Error { code, .. } if text.is_empty() => {
                format!("Recent error{node}: {}", ErrorCode(*code).name())
            }
            Signal::Error { code, .. } => {
                format!("Recent error{node}: {}: {text}", ErrorCode(*code).name())
            }
            _ => format!("Recent connection error{node}: {text}"),
        })
    }
}
