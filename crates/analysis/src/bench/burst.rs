//! Finds the time in which a cluster was faster than it could stay.

use super::{Bench, Burst, Capacity};
use crate::load_test::model::TimePoint;

/// A burst has this multiple of the final maximum.
pub(super) const BURST_FACTOR: f64 = 2.0;
/// It lasts this many seconds in a row.
const BURST_SECONDS: usize = 3;

impl Bench {
    /// A rate far above any second of the final maximum, before that was measured. A quota's
    /// allowance is no burst of the cluster.
    pub(super) fn burst(&self, cluster: &Capacity<'_>) -> Option<Burst> {
        let last = *cluster.maxima.last().filter(|test| !test.is_throttled)?;
        let rate_at = |point: &TimePoint| {
            point
                .written_per_second
                .into_iter()
                .chain(point.read_per_second)
                .reduce(f64::min)
                .unwrap_or(0.0)
        };
        let measured = last
            .curves
            .timeline
            .iter()
            .filter(|point| point.second >= last.from_second);
        let threshold = BURST_FACTOR * measured.map(rate_at).fold(cluster.maximum()?[1], f64::max);
        let mut burst: Option<Burst> = None;
        for (run, test) in self
            .runs
            .iter()
            .filter_map(|run| Some((run, run.load_test.as_ref()?)))
        {
            let is_comparable = !run.variation.purpose.relieves_brokers();
            // After a pause, the warm-up can have new credit, or precede a step that sets a limit.
            let counts = |points: &&[TimePoint]| {
                is_comparable && (self.can_overlap || points[0].second >= test.from_second)
            };
            for points in test.curves.timeline.windows(BURST_SECONDS).filter(counts) {
                let rate = points.iter().map(rate_at).fold(f64::INFINITY, f64::min);
                if rate >= threshold {
                    let end_ms =
                        run.start_ms.cast_signed() + 1_000 * (points[BURST_SECONDS - 1].second + 1);
                    burst = Some(Burst {
                        records_per_second: burst
                            .map_or(rate, |so_far| so_far.records_per_second.max(rate)),
                        end_ms,
                    });
                }
            }
            if std::ptr::eq(test, last) {
                break;
            }
        }
        burst
    }
}
