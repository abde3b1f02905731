//! Metadata requests of a third-party client, which reports their times and nodes, but not their
//! reasons or sizes.

use crate::recorder::GroupRecorder;
use crate::recorder::client::ClientRecorder;
use crate::recorder::lifecycle::outcome_name;
use crate::recorder::metrics::{REASONS, Series};
use chaos_common::clock::{Moment, micros};
use chaos_common::ids::{BrokerId, ProducerIndex, UpdateVersion};
use chaos_kafka::event::MetadataOutcome;
use chaos_recording::event::{Event, UNKNOWN_REASON};

#[derive(Clone, Copy, Debug)]
pub(crate) struct ThirdPartyRequest {
    sent_at: Moment,
    node: BrokerId,
}

impl ThirdPartyRequest {
    pub(super) fn event(
        self,
        at: Moment,
        group: &GroupRecorder,
        producer: ProducerIndex,
        update_version: UpdateVersion,
        outcome: &str,
    ) -> Event {
        Event::MetadataRequest {
            group: group.name.clone(),
            producer,
            reason: UNKNOWN_REASON.to_owned(),
            code: None,
            full: None,
            topics: None,
            request_bytes: None,
            response_bytes: None,
            round_trip_us: micros(at.since(self.sent_at)),
            node: self.node,
            update_version,
            outcome: outcome.to_owned(),
        }
    }
}

impl ClientRecorder {
    /// Records a transaction of this client for the audit.
    #[cfg(feature = "librdkafka")]
    pub(crate) fn transaction(
        &self,
        transaction: chaos_audit::consumed::transactions::Transaction,
    ) {
        self.group
            .ledger
            .claims()
            .transactions
            .record(&self.group.name, self.first, transaction);
    }

    #[cfg(feature = "librdkafka")]
    pub(crate) fn observe(&self, all: Vec<chaos_recording::evidence::Observation>) {
        self.group.observe(all);
    }

    /// Records a Metadata request. A previous one that is still in flight is reported as
    /// `unanswered`.
    pub(crate) fn metadata_request_sent(&self, at: Moment, node: BrokerId) {
        let mut state = self.state.lock();
        let lifecycle = &mut state.lifecycle;
        let unanswered = lifecycle
            .third_party_request
            .replace(ThirdPartyRequest { sent_at: at, node });
        let unanswered = unanswered.map(|request| {
            request.event(
                at,
                &self.group,
                self.first,
                lifecycle.update_version,
                "unanswered",
            )
        });
        // The last reason is the unknown one.
        lifecycle.count_requests(REASONS.len() - 1, 1, &self.group);
        drop(state);
        if let Some(event) = unanswered {
            self.group.events.emit(at, event);
        }
    }

    /// Completes the request in flight, if any. `update_version` is the client's new version, if it
    /// changed.
    pub(crate) fn metadata_request_done(
        &self,
        at: Moment,
        outcome: MetadataOutcome,
        update_version: Option<UpdateVersion>,
    ) {
        let mut state = self.state.lock();
        let lifecycle = &mut state.lifecycle;
        lifecycle.update_version = update_version.unwrap_or(lifecycle.update_version);
        let Some(request) = lifecycle.third_party_request.take() else {
            return;
        };
        let event = request.event(
            at,
            &self.group,
            self.first,
            lifecycle.update_version,
            outcome_name(outcome),
        );
        if outcome == MetadataOutcome::Updated {
            self.group
                .shards
                .local()
                .series(Series::MetadataRoundTrip)
                .record(micros(at.since(request.sent_at)));
        }
        drop(state);
        self.group.events.emit(at, event);
    }
}
