//! Deduplicates topic metadata, so that each additional view costs little more memory than its
//! differences.

use std::collections::HashMap;
use std::mem;
use std::sync::Arc;

use super::observation::View;
use chaos_common::ids::TopicName;
use chaos_kafka::admin::{ClusterView, TopicView};

/// The distinct topic states of this round and the previous one.
#[derive(Debug, Default)]
pub(super) struct SharedTopics {
    before: HashMap<TopicName, Vec<Arc<TopicView>>>,
    now: HashMap<TopicName, Vec<Arc<TopicView>>>,
}

impl SharedTopics {
    /// Converts a response, replacing each topic with a shared copy if an equal one is known.
    pub(super) fn share(&mut self, view: ClusterView) -> View {
        let topics = view
            .topics
            .into_iter()
            .map(|topic| self.intern(topic))
            .collect();
        View {
            cluster_id: view.cluster_id,
            brokers: view.brokers,
            topics,
        }
    }

    fn intern(&mut self, topic: TopicView) -> Arc<TopicView> {
        let now = self.now.entry(topic.name.clone()).or_default();
        if let Some(known) = now.iter().find(|known| ***known == topic) {
            return Arc::clone(known);
        }
        let before = self
            .before
            .get(&topic.name)
            .and_then(|known| known.iter().find(|known| ***known == topic));
        let shared = before.map_or_else(|| Arc::new(topic), Arc::clone);
        now.push(Arc::clone(&shared));
        shared
    }

    /// Forgets the topics that this round did not see.
    pub(super) fn end_round(&mut self) {
        self.before = mem::take(&mut self.now);
    }
}
