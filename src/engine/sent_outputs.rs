//! What the proxy of an application remembers of its outputs: which of them got an error, and
//! which the fault `reject` may hit.

use std::collections::BTreeSet;
use std::hash::BuildHasher;

use parking_lot::Mutex;
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use crate::audit::flow::generated_ids;
use crate::clock::Moment;
use crate::ids::TopicName;
use crate::kafka::wire::log::RecordEntry;
use crate::load::id::RecordId;

/// Further errors are not remembered, and nothing is rejected any more.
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

    pub(super) fn errors(&self) -> FxHashMap<RecordId, Moment> {
        self.state.lock().errors.clone()
    }
}

#[test]
fn only_a_first_attempt_for_a_flow_may_be_rejected() {
    use crate::ids::ProducerIndex;
    use crate::kafka::wire::headers::HeaderBuffer;
    use crate::kafka::wire::log::LogRecord;
    use crate::load::id::ProducerKey;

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
}
