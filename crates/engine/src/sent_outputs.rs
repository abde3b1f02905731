//! What the proxy of an application remembers of its outputs: which of them got an error or were
//! sent with `acks=1`, and which the fault `reject` may hit.

use std::collections::BTreeSet;
use std::hash::BuildHasher;

use parking_lot::Mutex;
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use chaos_audit::flow::generated_ids;
use chaos_common::clock::Moment;
use chaos_common::ids::TopicName;
use chaos_kafka::wire::log::RecordEntry;
use chaos_load::id::RecordId;
use chaos_recording::effects::LossEventKind;

/// Further errors and writes are not remembered, and nothing is rejected any more.
const REMEMBERED_MAX: usize = 1_000_000;

#[derive(Debug)]
pub(super) struct SentOutputs {
    seed: u64,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    flow_topics: BTreeSet<TopicName>,
    /// The last error of an output of each input.
    errors: FxHashMap<RecordId, Moment>,
    /// The hashed keys of the outputs without an ID that got an error. A retry can have another
    /// value, such as one with a new timestamp.
    keys: FxHashSet<u64>,
    /// When an output of each input was last sent with `acks=1`.
    unreplicated: FxHashMap<RecordId, Moment>,
    /// All such records, with or without an ID.
    unreplicated_records: usize,
}

impl State {
    fn is_full(&self) -> bool {
        self.errors.len() + self.keys.len() >= REMEMBERED_MAX
    }
}

impl SentOutputs {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            seed,
            state: Mutex::default(),
        }
    }

    fn ids(&self, entry: &RecordEntry<'_>) -> Vec<RecordId> {
        let mut ids = Vec::new();
        generated_ids(self.seed, entry, &mut |id| ids.push(id));
        ids
    }

    pub(super) fn got_error(&self, entry: &RecordEntry<'_>, now: Moment) {
        let ids = self.ids(entry);
        let mut state = self.state.lock();
        if state.is_full() {
            return;
        }
        if ids.is_empty() {
            state.keys.insert(FxBuildHasher.hash_one(entry.record.key));
        }
        state.errors.extend(ids.into_iter().map(|id| (id, now)));
    }

    pub(super) fn follows_writes(&self) -> bool {
        self.state.lock().unreplicated_records < REMEMBERED_MAX
    }

    pub(super) fn sent_with_acks_1(&self, entry: &RecordEntry<'_>, now: Moment) {
        let ids = self.ids(entry);
        let mut state = self.state.lock();
        state.unreplicated_records += 1;
        state
            .unreplicated
            .extend(ids.into_iter().map(|id| (id, now)));
    }

    /// Only a flow shows what became of a rejected record, and a retry must be able to succeed.
    pub(super) fn may_reject(&self, topic: &TopicName, entry: &RecordEntry<'_>) -> bool {
        let ids = self.ids(entry);
        let state = self.state.lock();
        let is_retry = if ids.is_empty() {
            state
                .keys
                .contains(&FxBuildHasher.hash_one(entry.record.key))
        } else {
            ids.iter().any(|id| state.errors.contains_key(id))
        };
        state.flow_topics.contains(topic) && !is_retry && !state.is_full()
    }

    pub(super) fn set_flow_topics(&self, topics: BTreeSet<TopicName>) {
        self.state.lock().flow_topics = topics;
    }

    pub(super) fn has_flow_topics(&self) -> bool {
        !self.state.lock().flow_topics.is_empty()
    }

    /// For each input, the last event at which its output can have been lost.
    pub(super) fn last_events(&self) -> FxHashMap<RecordId, (LossEventKind, Moment)> {
        let state = self.state.lock();
        let mut events = FxHashMap::default();
        for (id, at) in &state.unreplicated {
            events.insert(*id, (LossEventKind::UnreplicatedWrite, *at));
        }
        for (id, at) in &state.errors {
            if state.unreplicated.get(id) <= Some(at) {
                events.insert(*id, (LossEventKind::Rejection, *at));
            }
        }
        events
    }
}

#[test]
fn a_retry_is_never_rejected_and_replaces_the_error() {
    use chaos_common::ids::ProducerIndex;
    use chaos_kafka::wire::headers::HeaderBuffer;
    use chaos_kafka::wire::log::LogRecord;
    use chaos_load::id::ProducerKey;

    let outputs = SentOutputs::new(7);
    outputs.set_flow_topics(["invoices".into()].into());
    let mut headers = HeaderBuffer::default();
    headers.begin(0);
    let [first, retry, other] =
        [(0, "12:00"), (0, "12:01"), (1, "12:01")].map(|(sequence, time)| {
            let author = ProducerKey::new(1, 7, ProducerIndex(0));
            format!("{} at {time}", RecordId { author, sequence })
        });
    let [first, retry, other] = [&first, &retry, &other].map(|value| RecordEntry {
        record: LogRecord {
            offset: 0,
            timestamp_ms: 0,
            key: None,
            value: Some(value.as_bytes()),
        },
        headers: headers.headers(),
    });
    assert!(outputs.may_reject(&"invoices".into(), &first));
    assert!(!outputs.may_reject(&"invoices-dlq".into(), &first));
    outputs.got_error(&first, Moment(1));
    assert!(!outputs.may_reject(&"invoices".into(), &retry));
    assert!(outputs.may_reject(&"invoices".into(), &other));

    let last_events = || Vec::from_iter(outputs.last_events().into_values());
    assert_eq!(last_events(), [(LossEventKind::Rejection, Moment(1))]);
    outputs.sent_with_acks_1(&retry, Moment(2));
    assert_eq!(
        last_events(),
        [(LossEventKind::UnreplicatedWrite, Moment(2))]
    );
}
