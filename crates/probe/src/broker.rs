//! Polls one broker over a persistent connection, for its metadata and for whether it serves the
//! partitions that it should lead.
//!
//! Each broker has its own task, so an unresponsive one does not delay the others. An overdue
//! request is kept open for a long time, because each new connection to a paused broker would take
//! a slot in the accept queue that clients also wait in. It is retried at once only when a step
//! completes, because TCP is slow to notice that a network partition has healed.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use super::state::ProbeState;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::admin::{AdminError, Caller, End, Identity, MetadataResult, RpcError, Traffic};
use chaos_kafka::net::security::HandshakeError;

const SILENT_AFTER: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// The number of cached responses: one for each controller ID that a broker may report, in a
/// cluster of ordinary size.
const CACHED_MAX: usize = 8;

enum PollError {
    Silent(AdminError),
    /// A step completed while a response was overdue.
    Interrupted,
}

/// Polls a broker forever.
pub(super) async fn watch(
    shared: Arc<ProbeState>,
    node: BrokerId,
    listener: HostPort,
    client: Identity,
    traffic: Traffic,
) {
    let mut caller = Caller::new(
        listener,
        client,
        REQUEST_TIMEOUT,
        shared.clock.clone(),
        traffic,
    );
    // Raw responses that are equivalent to the broker's latest one. There are several because a
    // broker reports a random controller ID.
    let mut cache = VecDeque::new();
    loop {
        // Neither a slow token endpoint nor a failing one says anything about the broker, so its
        // last known state stands.
        if !caller.prefetch_token().await {
            shared.pause(shared.clock.now(), RETRY_BACKOFF).await;
            continue;
        }
        let began = shared.clock.now();
        let poll = BrokerPoll {
            shared: &shared,
            node,
            began,
        };
        match poll.run(&mut caller, &mut cache).await {
            Ok(()) => shared.pause(began, Duration::ZERO).await,
            // The token has expired since it was fetched.
            Err(PollError::Silent(AdminError::Rpc(RpcError::Handshake {
                source: HandshakeError::Token(_),
                ..
            }))) => {
                shared.pause(began, RETRY_BACKOFF).await;
            }
            Err(PollError::Silent(error)) => {
                shared.on_broker_silent(node, error.to_string(), began, false);
                shared.pause(began, RETRY_BACKOFF).await;
            }
            Err(PollError::Interrupted) => {}
        }
    }
}

struct BrokerPoll<'a> {
    shared: &'a ProbeState,
    node: BrokerId,
    began: Moment,
}

impl BrokerPoll<'_> {
    /// # Errors
    /// If the broker does not respond.
    async fn run(
        &self,
        caller: &mut Caller,
        cache: &mut VecDeque<MetadataResult>,
    ) -> Result<(), PollError> {
        self.await_response(caller.connect()).await?;
        let sent_at = self.shared.clock.now();
        let response = self
            .await_response(caller.metadata(&self.shared.watched().list))
            .await?;
        if !(cache.iter().any(|cached| cached.is_same(&response))
            && self.shared.on_same_metadata(self.node, sent_at))
        {
            let view = response.read().map_err(PollError::Silent)?;
            if self.shared.on_metadata(self.node, view, sent_at) {
                cache.clear();
            } else if cache.len() == CACHED_MAX {
                cache.pop_front();
            }
            cache.push_back(response);
        }

        let unconfirmed = self
            .shared
            .state()
            .snapshot
            .unconfirmed_leaderships(self.node);
        if unconfirmed.is_empty() {
            return Ok(());
        }
        let partitions: Vec<_> = unconfirmed
            .iter()
            .map(|(partition, leadership)| (partition.clone(), Some(leadership.epoch)))
            .collect();
        let sent_at = self.shared.clock.now();
        match self
            .await_response(caller.ends(End::HighWatermark, &partitions))
            .await
        {
            Ok(results) => self
                .shared
                .on_list_offsets(self.node, &unconfirmed, &results, sent_at),
            // A failed ListOffsets request does not make the broker silent. The next poll shows
            // whether it is reachable.
            Err(PollError::Silent(error)) => {
                tracing::debug!(node = %self.node, %error, "the ListOffsets probe failed");
            }
            Err(PollError::Interrupted) => return Err(PollError::Interrupted),
        }
        Ok(())
    }

    /// Waits for a response, and reports the broker as silent if it is overdue.
    async fn await_response<T>(
        &self,
        request: impl Future<Output = Result<T, AdminError>>,
    ) -> Result<T, PollError> {
        let mut request = pin!(request);
        if let Ok(response) = timeout(SILENT_AFTER, &mut request).await {
            return response.map_err(PollError::Silent);
        }
        let step_completed = self.shared.step_completed.notified();
        let why = format!("timed out after {} s", SILENT_AFTER.as_secs());
        self.shared
            .on_broker_silent(self.node, why, self.began, true);
        tokio::select! {
            response = request => response.map_err(PollError::Silent),
            () = step_completed => Err(PollError::Interrupted),
        }
    }
}
