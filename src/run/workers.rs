//! Collects the workers' results and removes the workers.

use std::time::Duration;

use super::Stop;
use crate::ui::Screen;
use chaos_audit::Ledger;
use chaos_cluster::ClusterError;
use chaos_engine::worker::Fleet;

/// How long a run that ends early waits for its workers' results.
const CUT_SHORT_MAX: Duration = Duration::from_secs(5);

/// Waits for the workers' last events and outcomes. `has_loaded`: the load has not failed.
pub(super) async fn collect(
    fleet: &Fleet,
    ledger: &Ledger,
    has_loaded: bool,
    screen: &Screen,
    stop: &Stop,
) {
    screen.stage("collecting the workers' results");
    let cut_short = async {
        stop.requested().await;
        let _ = tokio::time::timeout(CUT_SHORT_MAX, stop.hurried()).await;
    };
    tokio::select! {
        () = fleet.delivered(), if has_loaded => {}
        () = cut_short, if has_loaded => {}
        else => {}
    }
    fleet.close(ledger).await;
}

/// Removes the workers, and returns the error if that failed.
pub(super) async fn remove(fleet: Option<&Fleet>, screen: &Screen) -> Option<ClusterError> {
    let fleet = fleet?;
    screen.stage("removing the workers");
    fleet.remove().await.err()
}
