//! Lets the applications finish their input after the load, and records how far they got.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::app::App;
use crate::effects::Flows;
use crate::launcher::Launcher;
use crate::traffic::Wire;
use chaos_audit::flow::AppProgress;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{TopicName, TopicPartition};
use chaos_plan::Scenario;

/// After the load, the applications are idle once no record has waited for this long. It covers the
/// polling delay of log end offsets.
const QUIET_FOR: Duration = Duration::from_millis(1_500);
/// An application that feeds another is never idle. This long after the load, it is enough that no
/// old record is waiting.
const BUSY_FOR: Duration = Duration::from_secs(12);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(crate) struct SharedState {
    pub(crate) flows: Arc<Flows>,
    /// The proxy of each application, once they have started.
    pub(crate) apps: OnceLock<Vec<(String, Wire)>>,
    pub(crate) launcher: Arc<Launcher>,
    /// The helpers that drive the applications have ended.
    pub(crate) drivers_stopped: CancellationToken,
    /// They have all exited, which can be before the end of the load.
    pub(crate) drivers_finished: CancellationToken,
    /// By application, once all have ended.
    pub(crate) readings: Mutex<BTreeMap<String, AppProgress>>,
}

impl SharedState {
    pub(super) fn new(plan: &Scenario) -> Self {
        Self {
            flows: Arc::new(Flows::of_plan(plan)),
            apps: OnceLock::new(),
            launcher: Arc::default(),
            drivers_stopped: CancellationToken::new(),
            drivers_finished: CancellationToken::new(),
            readings: Mutex::default(),
        }
    }
}

/// One application's state when the wait ended.
#[derive(Debug)]
pub(super) struct Settled {
    /// See [`AppProgress::behind`].
    behind: BTreeSet<TopicName>,
    /// Its partitions' end offsets when the load ended, if later records may still be in flight.
    load_end_offsets: BTreeMap<TopicPartition, i64>,
}

pub(super) async fn settle(apps: &[Arc<App>], clock: &Clock, within: Duration) -> Vec<Settled> {
    let began = clock.now();
    let ends = Vec::from_iter(apps.iter().map(|app| app.wire.tracker().ends(began)));
    let mut busy_at = began;
    loop {
        let now = clock.now();
        let waited = now.since(began);
        let is_busy = |age| apps.iter().any(|app| app.wire.tracker().is_busy(now, age));
        if is_busy(None) {
            busy_at = now;
        }
        let is_quiet = now.since(busy_at) >= QUIET_FOR;
        if is_quiet || waited >= within || (waited >= BUSY_FOR && !is_busy(Some(waited / 2))) {
            let settled = |(app, ends): (&Arc<App>, _)| Settled {
                behind: app.wire.tracker().behind(now, waited / 2),
                load_end_offsets: if is_quiet { BTreeMap::new() } else { ends },
            };
            return apps.iter().zip(ends).map(settled).collect();
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Publishes the final positions. Call it after the applications have exited, so that their last
/// commits are included.
pub(super) fn publish(
    apps: &[Arc<App>],
    settled: Vec<Settled>,
    steady: Moment,
    shared: &SharedState,
) {
    for (
        app,
        Settled {
            behind,
            load_end_offsets,
        },
    ) in apps.iter().zip(settled)
    {
        let mut reading = AppProgress {
            behind,
            ..app.progress(steady)
        };
        for (position, end) in reading
            .positions
            .iter_mut()
            .filter_map(|(name, position)| Some((position, *load_end_offsets.get(name)?)))
        {
            position.committed = position.committed.min(Some(end));
            position.fetched = position.fetched.min(end);
        }
        shared
            .readings
            .lock()
            .insert(app.spec.name.clone(), reading);
    }
}
