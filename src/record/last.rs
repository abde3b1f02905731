//! Emits many events at once, no faster than the writer takes them. Called by groups that have ended, and by the audit.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::clock::Moment;
use crate::record::fact::Fact;
use crate::record::sink::FactSink;

const FACTS_PER_BURST: usize = 512;
const POLL_EVERY: Duration = Duration::from_millis(2);

/// A writer that is stuck for this long must not keep the run from ending. The sink counts the events that it then drops.
const WRITER_WITHIN: Duration = Duration::from_secs(10);

/// Emits all of them.
pub async fn tell(facts: &FactSink, at: Moment, last: impl IntoIterator<Item = Fact, IntoIter: Send>) {
    let mut is_writing = true;
    for (count, fact) in last.into_iter().enumerate() {
        facts.emit(at, fact);
        if is_writing && (count + 1).is_multiple_of(FACTS_PER_BURST) {
            is_writing = timeout(WRITER_WITHIN, caught_up(facts)).await.is_ok();
        }
    }
}

/// Pauses at least once, so that other groups' records are sent on time.
async fn caught_up(facts: &FactSink) {
    sleep(POLL_EVERY).await;
    while facts.has_backlog() {
        sleep(POLL_EVERY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::sink;

    const CAPACITY: usize = 2 * FACTS_PER_BURST;
    const ALL: usize = 5 * CAPACITY;

    async fn tell_all(facts: FactSink) {
        tell(&facts, Moment(1), std::iter::repeat_with(|| Fact::RunEnded { interrupted: None }).take(ALL)).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_writer_gets_every_event() {
        let (facts, mut source) = sink::channel(Moment(0), 0, CAPACITY);
        let writer = async {
            let mut seen = 0;
            while let Some(event) = source.next().await {
                assert!(matches!(event.fact, Fact::RunEnded { .. }), "{event:?}");
                seen += 1;
                sleep(POLL_EVERY).await;
            }
            seen
        };
        assert_eq!(tokio::join!(tell_all(facts), writer).1, ALL);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stuck_writer_loses_events_and_they_are_counted() {
        let (facts, mut source) = sink::channel(Moment(0), 0, CAPACITY);
        tell_all(facts).await;
        assert_eq!(source.try_next().unwrap().fact, Fact::FactsLost { count: (ALL - CAPACITY) as u64 });
    }
}
