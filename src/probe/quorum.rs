//! Polls the active controller for how far each node has fetched the metadata log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::board::Board;
use crate::ids::{BrokerId, HostPort};
use crate::kafka::admin::{AdminError, Caller, Identity, Traffic};

/// The request timeout. It is short because the tail soon detects a change of controller.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// Polls whichever controller is active, forever.
pub(super) async fn watch(board: Arc<Board>, controllers: BTreeMap<BrokerId, HostPort>, client: Identity, traffic: Traffic) {
    let mut asked: Option<(BrokerId, Caller)> = None;
    // Listeners of unknown nodes have negative IDs. They are tried in turn, since only the active controller responds.
    let mut unknown = controllers.iter().filter(|(id, _)| id.0 < 0).map(|(_, listener)| listener).cycle();
    loop {
        let began = board.clock.now();
        let active = board.controller().and_then(|node| Some((node, controllers.get(&node).or_else(|| unknown.clone().next())?)));
        if let Some((node, listener)) = active {
            let kept = asked.take().filter(|(last, _)| *last == node).map(|(_, caller)| caller);
            let fresh = || Caller::new(listener.clone(), client.clone(), ANSWER_WITHIN, board.clock.clone(), traffic.clone());
            let mut caller = kept.unwrap_or_else(fresh);
            tokio::select! {
                has_responded = ask(&board, node, &mut caller) => match has_responded || controllers.contains_key(&node) {
                    true => asked = Some((node, caller)),
                    false => _ = unknown.next(),
                },
                // The response would come from a controller that is no longer active.
                () = board.follows_another(node) => {}
            }
        }
        board.pause(began, Duration::ZERO).await;
    }
}

async fn ask(board: &Board, node: BrokerId, caller: &mut Caller) -> bool {
    let outcome = async {
        caller.connect().await?;
        let asked_at = board.clock.now();
        Ok::<_, AdminError>((caller.quorum().await?, asked_at))
    };
    let outcome = outcome.await;
    match &outcome {
        Ok((quorum, asked_at)) => board.quorum_answered(quorum, *asked_at),
        // Only logged, because the tail reports a missing active controller.
        Err(error) => tracing::debug!(%node, %error, "the DescribeQuorum probe failed"),
    }
    outcome.is_ok()
}
