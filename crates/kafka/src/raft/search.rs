//! Finds the active controller. Each controller is queried independently, so that an unresponsive
//! one does not delay the search.
//!
//! Only the active controller responds without an error. `machine` decides which response counts.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::admin::{Admin, AdminError, QuorumView};
use chaos_common::clock::Clock;
use chaos_common::ids::HostPort;

const PAUSE: Duration = Duration::from_millis(50);
/// The pause once the search has lasted for [`LONG_SEARCH`].
const LONG_PAUSE: Duration = Duration::from_millis(500);
/// After this long, an election is unlikely to finish soon.
const LONG_SEARCH: Duration = Duration::from_secs(30);

pub(super) type QuorumResult = (usize, Result<QuorumView, AdminError>);

/// A running search. Dropping it stops it.
#[derive(Debug)]
pub(super) struct LeaderSearch {
    results: mpsc::Receiver<QuorumResult>,
    _tasks: JoinSet<()>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repeat {
    /// Until the search is dropped.
    UntilDropped,
    Once,
}

impl LeaderSearch {
    pub(super) fn start(
        controllers: &[HostPort],
        repeat: Repeat,
        admin: &Arc<Admin>,
        clock: &Clock,
    ) -> Self {
        let (tx, results) = mpsc::channel(controllers.len().max(1));
        let mut tasks = JoinSet::new();
        for (index, address) in controllers.iter().cloned().enumerate() {
            let tx = tx.clone();
            let admin = Arc::clone(admin);
            let clock = clock.clone();
            tasks.spawn(async move {
                let began = clock.now();
                while tx
                    .send((index, admin.quorum_of(&address).await))
                    .await
                    .is_ok()
                    && repeat == Repeat::UntilDropped
                {
                    tokio::time::sleep(pause_after(clock.now().since(began))).await;
                }
            });
        }
        Self {
            results,
            _tasks: tasks,
        }
    }

    /// The next response, or `None` when there are no more.
    pub(super) async fn next(&mut self) -> Option<QuorumResult> {
        self.results.recv().await
    }
}

fn pause_after(searched_for: Duration) -> Duration {
    if searched_for < LONG_SEARCH {
        PAUSE
    } else {
        LONG_PAUSE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_are_short_during_an_election_and_longer_after() {
        for (seconds, ms) in [(0, 50), (29, 50), (30, 500), (3_600, 500)] {
            assert_eq!(
                pause_after(Duration::from_secs(seconds)),
                Duration::from_millis(ms)
            );
        }
    }
}
