//! The requests of one connection that wait for a response. Pure.

use std::collections::VecDeque;
use std::time::Duration;

use kafka_protocol::messages::ApiKey;

use super::timing::{RESPONSE_TIME, SOCKET_TIMEOUT};
use chaos_common::clock::Moment;
use chaos_kafka::proxy::{Body, Call};

/// A request counts as unanswered when its response is this late.
const UNANSWERED_AFTER: Duration = Duration::from_secs(2);
/// A response to a Produce or Fetch request that is later than this interrupts its partitions.
const OVERDUE_AFTER: Duration = RESPONSE_TIME;

pub(super) fn is_overdue(due: Moment, now: Moment) -> bool {
    now.since(due) > OVERDUE_AFTER
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    pub(super) api: i16,
    correlation_id: i32,
    /// When it should have had its response, after any wait that it allows.
    pub(super) due: Moment,
    /// Produce or Fetch.
    is_data: bool,
}

#[derive(Debug, Default)]
pub(super) struct InFlight {
    pending: VecDeque<Request>,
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
            (Body::Member(member), Ok(ApiKey::JoinGroup)) => {
                member.rebalance_timeout.unwrap_or_default()
            }
            (_, Ok(ApiKey::JoinGroup)) => rebalance_timeout.max(SOCKET_TIMEOUT),
            _ => Duration::ZERO,
        };
        let is_data = matches!(call.body, Body::Produce(_) | Body::Fetch(_));
        self.pending.push_back(Request {
            api: call.api,
            correlation_id: call.correlation_id,
            due: call.sent_at + wait,
            is_data,
        });
    }

    /// The request got its response or lost its connection. Returns it if it was long overdue.
    pub(super) fn ended(&mut self, at: Moment, call: &Call) -> Option<Request> {
        let position = self
            .pending
            .iter()
            .position(|pending| pending.correlation_id == call.correlation_id)?;
        let unanswered = if position == 0 {
            self.take_unanswered(at)
        } else {
            None
        };
        self.pending.remove(position);
        unanswered
    }

    /// When the response to the oldest Produce or Fetch request was due, if it is overdue.
    pub(super) fn overdue_since(&self, now: Moment) -> Option<Moment> {
        self.pending
            .iter()
            .find(|pending| pending.is_data)
            .map(|pending| pending.due)
            .filter(|due| is_overdue(*due, now))
    }

    pub(super) fn unanswered(&self, now: Moment) -> Option<Request> {
        self.pending
            .front()
            .copied()
            .filter(|first| now.since(first.due) >= UNANSWERED_AFTER)
    }

    pub(super) fn take_unanswered(&mut self, now: Moment) -> Option<Request> {
        let first = self
            .unanswered(now)
            .filter(|first| first.due >= self.reported_until)?;
        self.reported_until = now;
        Some(first)
    }

    /// By when the client has given up on a request that is overdue, or the rebalance that a
    /// JoinGroup request waits for is over.
    pub(super) fn times_out_at(&self, now: Moment) -> Option<Moment> {
        let join = self
            .pending
            .iter()
            .find(|pending| pending.api == ApiKey::JoinGroup as i16);
        self.unanswered(now)
            .map(|request| request.due + SOCKET_TIMEOUT)
            .max(join.map(|request| request.due))
    }
}
