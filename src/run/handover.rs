//! Connects a run to the benchmark that it is part of. The run reports its result while its load is
//! still on, and the next run ends it.

use std::sync::OnceLock;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::load_test::MetricsEndpoints;
use chaos_analysis::load_test::model::LoadTest;
use chaos_analysis::load_test::window::Measurement;
use chaos_common::clock::Moment;

/// The drain of such a run. What an overloaded run still has in its buffers would compete with the
/// next one.
pub(super) const DRAIN: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct Handover {
    /// `None`: the run follows its plan's phases.
    pub(super) measurement: Option<Measurement>,
    pub(super) names_limit: bool,
    pub(super) metrics: MetricsEndpoints,
    /// The `end` of the run before.
    pub(super) previous: Option<CancellationToken>,
    /// Ends the load. It is also cancelled when the load ends by itself.
    pub(super) end: CancellationToken,
    /// The end of the warm-up, and whether the previous load was still on at its start.
    pub(super) started: OnceLock<(Moment, bool)>,
    /// How long the controller's quota delayed the creation of the topics.
    pub(super) controller_wait: OnceLock<Duration>,
    pub(super) result: OnceLock<LoadTest>,
    /// Cancelled when the measured time is over.
    pub(super) measured: CancellationToken,
}

impl Handover {
    /// Call it when the first record is due.
    pub(super) fn take_over(&self, steady: Moment) {
        self.started.get_or_init(|| {
            (
                steady,
                self.previous
                    .as_ref()
                    .is_some_and(|end| !end.is_cancelled()),
            )
        });
        if let Some(item) = &self.previous {
            item.cancel();
        }
    }
}
