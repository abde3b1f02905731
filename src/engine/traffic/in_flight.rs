//! The requests of one connection that wait for a response. Pure.

use std::collections::VecDeque;
use std::time::Duration;

use kafka_protocol::messages::ApiKey;

use crate::clock::Moment;
use crate::kafka::proxy::{Body, Call};

/// A request that is this late is evidence for a stall.
const UNANSWERED_AFTER: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug)]
pub(super) struct Pending {
    pub(super) api: i16,
    correlation_id: i32,
    /// When it should have had its response, after any wait that it allows.
    pub(super) due: Moment,
    /// Produce or Fetch.
    is_data: bool,
}

#[derive(Debug, Default)]
pub(super) struct InFlight {
    pending: VecDeque<Pending>,
    /// Requests queued behind an overdue one are not reported again.
    reported_until: Moment,
}

impl InFlight {
    pub(super) fn sent(&mut self, call: &Call, rebalance_timeout: Duration) {
        let wait = match (&call.body, ApiKey::try_from(call.api)) {
            (Body::Produce(produce), _) if produce.acks == 0 => return,
            (Body::Fetch(fetch), _) => fetch.max_wait,
            // For an old API version, it is unknown whether and when a response is due.
            (Body::Other, Ok(ApiKey::Produce | ApiKey::Fetch)) => return,
            (Body::Member(member), Ok(ApiKey::JoinGroup)) => member.rebalance_timeout.unwrap_or_default(),
            (_, Ok(ApiKey::JoinGroup)) => rebalance_timeout.max(Duration::from_secs(60)),
            _ => Duration::ZERO,
        };
        let is_data = matches!(call.body, Body::Produce(_) | Body::Fetch(_));
        self.pending.push_back(Pending { api: call.api, correlation_id: call.correlation_id, due: call.sent_at + wait, is_data });
    }

    /// The request got its response or lost its connection. Returns it if it was long overdue.
    pub(super) fn ended(&mut self, at: Moment, call: &Call) -> Option<Pending> {
        let position = self.pending.iter().position(|pending| pending.correlation_id == call.correlation_id)?;
        let unanswered = if position == 0 { self.take_unanswered(at) } else { None };
        self.pending.remove(position);
        unanswered
    }

    /// When the response to the oldest Produce or Fetch request is due.
    pub(super) fn deadline(&self) -> Option<Moment> {
        self.pending.iter().find(|pending| pending.is_data).map(|pending| pending.due)
    }

    pub(super) fn unanswered(&self, now: Moment) -> Option<Pending> {
        self.pending.front().copied().filter(|first| now.since(first.due) >= UNANSWERED_AFTER)
    }

    pub(super) fn take_unanswered(&mut self, now: Moment) -> Option<Pending> {
        let first = self.unanswered(now).filter(|first| first.due >= self.reported_until)?;
        self.reported_until = now;
        Some(first)
    }

    /// When the rebalance that a JoinGroup request waits for must be over.
    pub(super) fn joins_by(&self) -> Option<Moment> {
        self.pending.iter().find(|pending| pending.api == ApiKey::JoinGroup as i16).map(|pending| pending.due)
    }
}
