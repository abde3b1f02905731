//! Polls the active controller for how far each node has fetched the metadata log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::state::ProbeState;
use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::admin::{AdminError, Caller, Identity, Traffic};

/// The request timeout. It is short because the tail soon detects a change of controller.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Polls whichever controller is active, forever.
pub(super) async fn watch(
    shared: Arc<ProbeState>,
    controllers: BTreeMap<BrokerId, HostPort>,
    client: Identity,
    traffic: Traffic,
) {
    let mut connected: Option<(BrokerId, Caller)> = None;
    // Listeners of unknown nodes have negative IDs. They are tried in turn, since only the active
    // controller responds.
    let mut unknown = controllers
        .iter()
        .filter(|(id, _)| id.0 < 0)
        .map(|(_, listener)| listener)
        .cycle();
    loop {
        let began = shared.clock.now();
        let active = shared.controller().and_then(|node| {
            Some((
                node,
                controllers.get(&node).or_else(|| unknown.clone().next())?,
            ))
        });
        if let Some((node, listener)) = active {
            let kept = connected
                .take()
                .filter(|(last, _)| *last == node)
                .map(|(_, caller)| caller);
            let fresh = || {
                Caller::new(
                    listener.clone(),
                    client.clone(),
                    REQUEST_TIMEOUT,
                    shared.clock.clone(),
                    traffic.clone(),
                )
            };
            let mut caller = kept.unwrap_or_else(fresh);
            tokio::select! {
                has_responded = poll(
                    &shared, node, &mut caller
                ) => if has_responded || controllers.contains_key(&node) {
                    connected = Some((node, caller));
                } else {
                    unknown.next();
                },
                // The response would come from a controller that is no longer active.
                () = shared.controller_changed(node) => {}
            }
        }
        shared.pause(began, Duration::ZERO).await;
    }
}

async fn poll(shared: &ProbeState, node: BrokerId, caller: &mut Caller) -> bool {
    let outcome = async {
        caller.connect().await?;
        let sent_at = shared.clock.now();
        Ok::<_, AdminError>((caller.quorum().await?, sent_at))
    };
    let outcome = outcome.await;
    match &outcome {
        Ok((quorum, sent_at)) => shared.on_quorum_response(quorum, *sent_at),
        // Only logged, because the tail reports a missing active controller.
        Err(error) => tracing::debug!(%node, %error, "the DescribeQuorum probe failed"),
    }
    outcome.is_ok()
}
