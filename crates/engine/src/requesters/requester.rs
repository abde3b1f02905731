//! One requester: waits until a request is due, sends it to its broker, and waits for the response.
//!
//! A request counts as *late* only while the requester keeps up. Time spent waiting for an earlier
//! response or a connection shows in its response time.

use std::sync::Arc;
use std::time::Duration;

use super::GroupState;
use chaos_common::clock::{Moment, micros};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::admin::MetadataRequester;
use chaos_load::arrivals::DueTimes;

/// Connect and request timeouts: the defaults of Kafka's clients.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Initial and maximum backoff after a failure.
const BACKOFF: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Requester {
    group: Arc<GroupState>,
    client_id: String,
    due_times: DueTimes,
    broker: usize,
    connection: Option<MetadataRequester>,
    backoff: Duration,
    is_behind: bool,
}

impl Requester {
    pub(super) fn new(group: Arc<GroupState>, index: u32) -> Self {
        let client_id = format!("{}-{index}", group.spec.name);
        let due_times = group.due_times(index);
        // Each starts with a different broker, so that a group spreads over all of them.
        Self {
            group,
            client_id,
            due_times,
            broker: index as usize,
            connection: None,
            backoff: BACKOFF,
            is_behind: false,
        }
    }

    /// Sends requests until no more are due.
    pub(super) async fn run(mut self) {
        while let Some(due) = self.next_due().await {
            self.due_times.advance();
            while !self.request(due).await {
                self.broker += 1;
                self.back_off().await;
            }
            if self.connection.is_none() {
                self.back_off().await;
            }
        }
        if self.connection.is_some() {
            self.group.metrics.lock().connected(false);
        }
    }

    /// Sleeps after a failure. The backoff doubles until a response arrives.
    async fn back_off(&mut self) {
        tokio::time::sleep(self.backoff).await;
        self.backoff = (self.backoff * 2).min(BACKOFF_MAX);
    }

    /// Waits until the next request is due; `None`: there are no more.
    async fn next_due(&mut self) -> Option<Moment> {
        let due = self.group.active_from + Duration::from_micros(self.due_times.next_us());
        let active_until = self
            .group
            .spec
            .active
            .until
            .map(|until| self.group.context.load_start + until);
        if active_until.is_some_and(|until| due >= until) {
            return None;
        }
        let clock = &self.group.context.clock;
        let mut end = self.group.end.clone();
        loop {
            if due >= *end.borrow_and_update() {
                return None;
            }
            let now = clock.now();
            if due <= now {
                return Some(due);
            }
            self.is_behind = false;
            tokio::select! {
                () = tokio::time::sleep_until(clock.instant_of(due)) => {}
                changed = end.changed() => if changed.is_err() { return None },
            }
        }
    }

    /// Returns whether the request was sent. A sent request is never retried, whatever its outcome.
    async fn request(&mut self, due: Moment) -> bool {
        let group = Arc::clone(&self.group);
        let clock = &group.context.clock;
        if !self.is_behind {
            group
                .context
                .generator
                .late(&[micros(clock.now().since(due))]);
        }
        // Until it has caught up, delays are caused by connections and responses, not by the
        // generator.
        self.is_behind = true;
        let Some((node, mut connection)) = self.connection().await else {
            return false;
        };
        let sent_at = clock.now();
        group.metrics.lock().sent(node);
        let (response, traffic) = connection.ask(&group.request, REQUEST_TIMEOUT).await;
        let now = clock.now();
        let mut metrics = group.metrics.lock();
        metrics.count_bytes(traffic.request_bytes, traffic.response_bytes);
        match response {
            Ok(response) => {
                metrics.responded(now.since(sent_at), now.since(due), &response);
                self.backoff = BACKOFF;
                self.connection = Some(connection);
            }
            Err(error) => {
                metrics.failed(&error);
                metrics.connected(false);
                self.broker += 1;
            }
        }
        true
    }

    /// The current connection, or a new one to its broker.
    async fn connection(&mut self) -> Option<(BrokerId, MetadataRequester)> {
        let group = Arc::clone(&self.group);
        let (node, listener): &(BrokerId, HostPort) = group
            .brokers
            .get(self.broker.checked_rem(group.brokers.len())?)?;
        if let Some(connection) = self.connection.take() {
            return Some((*node, connection));
        }
        let client = group.context.security.named(&self.client_id);
        match MetadataRequester::connect(listener, &client, CONNECT_TIMEOUT, &group.context.clock)
            .await
        {
            Ok(connection) => {
                group.metrics.lock().connected(true);
                Some((*node, connection))
            }
            Err(error) => {
                group.metrics.lock().error(error.kind());
                None
            }
        }
    }
}
