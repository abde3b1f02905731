//! Collects a group's metrics from its clients and turns them into events.
//!
//! [`GroupRecorder`] holds the counts, histograms and errors that a group's clients share. Each
//! client has a [`ClientRecorder`] as its observer, and each sender a `SenderProgress`. `second`
//! reports the metrics once a second and at the end.
//!
//! To drive a [`Producer`](chaos_kafka::net::producer::Producer) without an engine, as the
//! benchmarks do, create a group and a client recorder, mark records with [`mark::pack`], and read
//! [`GroupRecorder::take_second`].

pub(crate) mod client;
pub(crate) mod errors;
mod evidence;
pub(crate) mod lifecycle;
pub mod mark;
pub(crate) mod metrics;
pub(crate) mod pair;
pub(crate) mod second;
pub(crate) mod sender;
pub(crate) mod supported;
pub(crate) mod third_party;

pub use client::ClientRecorder;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::recorder::errors::{BatchErrorCounts, RecordErrorCounts};
use crate::recorder::metrics::{GroupMetrics, Shards};
use crate::recorder::supported::SupportedMetrics;
use chaos_audit::Ledger;
use chaos_common::clock::Moment;
use chaos_common::ids::{ProducerIndex, TopicName};
use chaos_kafka::event::BlockedOn;
use chaos_model::{Load, ProducerSpec};
use chaos_recording::channel::EventSink;
use chaos_recording::event::GroupSecond;
use chaos_recording::evidence::Observation;

/// State shared by the recorders of one group.
#[derive(Debug)]
pub struct GroupRecorder {
    pub(crate) name: String,
    pub(crate) topics: Vec<TopicName>,
    topic_indexes: HashMap<TopicName, usize>,
    pub(crate) events: EventSink,
    pub(crate) ledger: Arc<Ledger>,
    supported: SupportedMetrics,
    /// A client's count of Metadata requests was lost.
    requests_unknown: AtomicBool,
    /// How long a closed loop waits for an outcome.
    pub(crate) closed_wait: Option<Duration>,
    pub(crate) shards: Shards,
    pub(crate) record_errors: Mutex<RecordErrorCounts>,
    pub(crate) batch_errors: Mutex<BatchErrorCounts>,
}

impl GroupRecorder {
    pub(crate) fn new(
        group: &ProducerSpec,
        events: EventSink,
        ledger: Arc<Ledger>,
        supported: SupportedMetrics,
    ) -> Self {
        Self {
            name: group.name.clone(),
            topics: group.topics.clone(),
            topic_indexes: group
                .topics
                .iter()
                .enumerate()
                .map(|(index, topic)| (topic.clone(), index))
                .collect(),
            events,
            ledger,
            supported,
            requests_unknown: AtomicBool::new(false),
            closed_wait: match group.load {
                Load::Closed { wait, .. } => Some(wait),
                Load::Open { .. } | Load::Max => None,
            },
            shards: Shards::new(),
            record_errors: Mutex::default(),
            batch_errors: Mutex::default(),
        }
    }

    /// A recorder for a group of native producers, which support every metric.
    #[must_use]
    pub fn native(group: &ProducerSpec, events: EventSink, ledger: Arc<Ledger>) -> Self {
        Self::new(group, events, ledger, SupportedMetrics::ALL)
    }

    /// Returns and resets the outcome counts, histograms and Metadata requests, labelled as
    /// `second`. The senders' counts (due, sent, in flight) stay 0.
    #[must_use]
    pub fn take_second(&self, second: i64) -> GroupSecond {
        let mut metrics = GroupSecond {
            group: self.name.clone(),
            second,
            ..GroupSecond::default()
        };
        let mut sum = GroupMetrics::default();
        self.shards
            .take_into(&mut sum, &mut GroupMetrics::default());
        sum.put_into(&mut metrics, self.supported());
        metrics
    }

    pub(crate) fn supported(&self) -> SupportedMetrics {
        let requests =
            self.supported.metadata_requests && !self.requests_unknown.load(Ordering::Relaxed);
        SupportedMetrics {
            metadata_requests: requests,
            ..self.supported
        }
    }

    /// Adds to the evidence of the current second.
    pub(crate) fn observe(&self, all: Vec<Observation>) {
        if !all.is_empty() {
            self.shards.local().observed.add_all(all);
        }
    }

    /// A topic's index in the group's list, if it is there.
    pub(crate) fn topic_index(&self, topic: &TopicName) -> Option<usize> {
        self.topic_indexes.get(topic).copied()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Blocked {
    pub(crate) due: Moment,
    /// When `send` was called, which is after `due` for a sender that is catching up.
    pub(crate) sent_at: Moment,
    /// The index of its topic in the group's list.
    pub(crate) topic: usize,
    /// What it first blocked on.
    pub(crate) on: BlockedOn,
}

/// A sender's progress. Only the sender writes it, and it is read once a second.
#[derive(Debug)]
pub(crate) struct SenderProgress {
    pub(crate) producer: ProducerIndex,
    pub(crate) client: usize,
    pub(crate) slot: u32,
    /// Calls of `send`, including one that has not returned.
    sent: AtomicU64,
    /// Due time of the blocked record; 0: none.
    blocked_due: AtomicU64,
    /// When `send` was called for the blocked record.
    blocked_sent_at: AtomicU64,
    /// The blocked record's topic index, shifted left. The lowest bit is set if it waits for
    /// memory.
    blocked_topic: AtomicU64,
}

impl SenderProgress {
    pub(crate) fn new(producer: ProducerIndex, client: usize, slot: u32) -> Self {
        let [sent, blocked_due, blocked_sent_at, blocked_topic] =
            [(); 4].map(|()| AtomicU64::new(0));
        Self {
            producer,
            client,
            slot,
            sent,
            blocked_due,
            blocked_sent_at,
            blocked_topic,
        }
    }

    /// Counts a send. Call it before the client can report the outcome, so that outcomes never
    /// exceed sends.
    #[inline]
    pub(crate) fn count_send(&self) {
        // One writer: no read-modify-write needed.
        self.sent
            .store(self.sent.load(Ordering::Relaxed) + 1, Ordering::Release);
    }

    /// Sets the send count that a client in another process reports.
    pub(crate) fn set_sent(&self, records: u64) {
        self.sent.store(records, Ordering::Release);
    }

    pub(crate) fn sent(&self) -> u64 {
        self.sent.load(Ordering::Acquire)
    }

    /// The sequence number of the last record sent.
    pub(crate) fn number(&self) -> u64 {
        self.sent().saturating_sub(1)
    }

    pub(crate) fn block(
        &self,
        Blocked {
            due,
            sent_at,
            topic,
            on,
        }: Blocked,
    ) {
        self.blocked_topic.store(
            (topic as u64) << 1 | u64::from(on == BlockedOn::Memory),
            Ordering::Relaxed,
        );
        self.blocked_sent_at.store(sent_at.0, Ordering::Relaxed);
        self.blocked_due.store(due.0, Ordering::Release);
    }

    pub(crate) fn unblock(&self) {
        self.blocked_due.store(0, Ordering::Release);
    }

    pub(crate) fn blocked(&self) -> Option<Blocked> {
        let due = self.blocked_due.load(Ordering::Acquire);
        let sent_at = Moment(self.blocked_sent_at.load(Ordering::Relaxed));
        let topic = self.blocked_topic.load(Ordering::Relaxed);
        let on = if topic & 1 == 1 {
            BlockedOn::Memory
        } else {
            BlockedOn::Metadata
        };
        (due != 0).then_some(Blocked {
            due: Moment(due),
            sent_at,
            topic: (topic >> 1) as usize,
            on,
        })
    }
}
