//! Estimates a comparison's duration: from the plans at first, then from the finished runs.

use std::time::Duration;

/// Estimated time to start and remove a cluster.
const CLUSTER_OVERHEAD: Duration = Duration::from_secs(20);
/// Estimated overhead of a run: creating topics and clients, draining, restoring the cluster and
/// reading files.
const RUN_OVERHEAD: Duration = Duration::from_secs(6);

/// The overhead of runs beyond their planned load time.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    one_cluster: bool,
    /// The total overhead of the `runs` finished runs.
    overhead: Duration,
    runs: u32,
}

impl Pace {
    /// An estimator without any finished runs.
    pub fn new(one_cluster: bool) -> Self {
        Self {
            one_cluster,
            overhead: Duration::ZERO,
            runs: 0,
        }
    }

    /// Records a finished run: its planned load time and its actual duration, excluding the start
    /// of a shared cluster.
    pub fn took(&mut self, load: Duration, total: Duration) {
        self.overhead += total.saturating_sub(load);
        self.runs += 1;
    }

    /// The expected duration of runs with these load times. Set `with_start` if the shared cluster
    /// has yet to start.
    pub fn expects(&self, loads: impl IntoIterator<Item = Duration>, with_start: bool) -> Duration {
        let estimate = if self.one_cluster {
            RUN_OVERHEAD
        } else {
            RUN_OVERHEAD + CLUSTER_OVERHEAD
        };
        let overhead = if self.runs == 0 {
            estimate
        } else {
            self.overhead / self.runs
        };
        let start = if self.one_cluster && with_start {
            CLUSTER_OVERHEAD
        } else {
            Duration::ZERO
        };
        loads.into_iter().fold(start, |sum, load| {
            sum.saturating_add(load).saturating_add(overhead)
        })
    }
}

/// Formats a duration: `50 s`, `14 min`, `2 h 5 min`.
pub fn describe_time(time: Duration) -> String {
    let minutes = (time.as_secs() + 30) / 60;
    match (time.as_secs(), minutes) {
        (seconds @ 0..90, _) => format!("{seconds} s"),
        (_, minutes @ 0..60) => format!("{minutes} min"),
        (_, minutes) => format!("{} h {} min", minutes / 60, minutes % 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn measured_overhead_replaces_the_estimate() {
        let loads = || [seconds(30), seconds(60)];
        let mut pace = Pace::new(true);
        assert_eq!(pace.expects(loads(), true), seconds(20 + 36 + 66));
        assert_eq!(
            Pace::new(false).expects(loads(), true),
            seconds(56 + 86),
            "each run has a cluster of its own"
        );
        pace.took(seconds(30), seconds(34));
        pace.took(seconds(60), seconds(68));
        assert_eq!(pace.expects(loads(), false), seconds(36 + 66));
        pace.took(seconds(60), seconds(20));
        assert_eq!(
            pace.expects([seconds(0)], false),
            seconds(4),
            "a run that ends early takes no time off others"
        );
        assert_eq!(pace.expects([], false), Duration::ZERO);
    }

    #[test]
    fn durations_are_rounded_for_display() {
        for (time, expected) in [
            (0, "0 s"),
            (89, "89 s"),
            (90, "2 min"),
            (860, "14 min"),
            (3_569, "59 min"),
            (3_570, "1 h 0 min"),
            (7_530, "2 h 6 min"),
        ] {
            assert_eq!(describe_time(seconds(time)), expected);
        }
    }
}
