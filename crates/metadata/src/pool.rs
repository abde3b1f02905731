//! Lets clients with equal views of a topic share one copy. Leader epochs remain per client.
//!
//! A view is replaced only by an equal one. Each client still requests, decodes and checks its own
//! metadata.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use rustc_hash::FxHashMap;

use super::{Snapshot, TopicView};
use chaos_common::ids::TopicName;

/// Bounds the comparisons for one topic. Clients hold many different views only during a change.
const VIEWS_MAX: usize = 8;

/// The most recent views of each topic, newest first. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct ViewPool(Arc<Mutex<FxHashMap<TopicName, Vec<Weak<TopicView>>>>>);

impl ViewPool {
    /// Returns an equal snapshot.
    pub fn share(&self, mut snapshot: Snapshot) -> Arc<Snapshot> {
        let mut pool = self.0.lock();
        for (name, view) in &mut snapshot.topics {
            let known = pool.entry(name.clone()).or_default();
            if let Some(equal) = known
                .iter()
                .filter_map(Weak::upgrade)
                .find(|other| Arc::ptr_eq(other, view) || other == view)
            {
                *view = equal;
            } else {
                known.retain(|other| other.strong_count() > 0);
                known.truncate(VIEWS_MAX - 1);
                known.insert(0, Arc::downgrade(view));
            }
        }
        Arc::new(snapshot.with_first())
    }
}
