//! The heartbeats that chaos sends to every other process that writes to the brokers: the Java
//! driver, workers, and members with an output.
//!
//! Only chaos watches the brokers' disks. A writer therefore exits when the heartbeats stop, as
//! they do after Ctrl-Z.

use std::time::Duration;

use chaos_common::clock::Clock;

/// The longest time between two heartbeats.
pub const INTERVAL: Duration = Duration::from_secs(1);

/// A writer exits after this much silence.
pub const SILENCE_MAX: Duration = Duration::from_secs(4);

/// By then it has exited. It equals the longest interval of the disk watch.
pub const STOP_TIME: Duration = Duration::from_secs(5);

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Returns when this task has not run for so long that a writer may have exited, with that time.
pub async fn until_lapse(clock: Clock) -> Duration {
    loop {
        let before = clock.now();
        tokio::time::sleep(CHECK_INTERVAL).await;
        let lapse = clock.now().since(before);
        if lapse + INTERVAL >= SILENCE_MAX {
            return lapse;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs in virtual time.
    #[tokio::test(start_paused = true)]
    async fn a_suspension_counts_from_three_seconds() {
        let lapse = tokio::spawn(until_lapse(Clock::real()));
        for seconds in [2, 2, 7] {
            tokio::task::yield_now().await;
            assert!(!lapse.is_finished());
            tokio::time::advance(Duration::from_secs(seconds)).await;
            tokio::task::yield_now().await;
        }
        assert_eq!(lapse.await.unwrap(), Duration::from_secs(7));
    }
}
