//! Detects topics that ACLs hide. Metadata for all topics omits them silently, but reports an error
//! for a topic requested by name.
//!
//! Pure.

use std::collections::HashSet;

use chaos_common::ids::TopicName;
use chaos_common::ordering::Order;
use chaos_kafka::admin::{ClusterView, ErrorCode, TopicView};
use chaos_kafka::raft::image::Image;

/// How many omitted topics are requested by name. Brokers log each denial.
pub(super) const SAMPLE_MAX: usize = 5;
/// Requested if no topic is known at all. A broker denies it whether or not it exists.
const ANY_TOPIC: &str = "__consumer_offsets";

/// Topics that the view may be hiding.
pub(super) fn suspects(view: &ClusterView, log: Option<&Image>) -> Vec<TopicName> {
    let listed: HashSet<&TopicName> = view.topics.iter().map(|topic| &topic.name).collect();
    let logged = log
        .into_iter()
        .flat_map(|image| image.topics().values())
        .map(|topic| &topic.name);
    let omitted: Vec<TopicName> = logged
        .filter(|name| !listed.contains(name))
        .cloned()
        .collect();
    if listed.is_empty() && omitted.is_empty() {
        vec![ANY_TOPIC.into()]
    } else {
        omitted
    }
}

/// If any topic of the sample is denied, adds all suspects as denied: their absence is then no
/// evidence of stale metadata.
pub(super) fn mark(view: &mut ClusterView, suspects: Vec<TopicName>, sample: &ClusterView) {
    if let Some(denied) = sample
        .topics
        .iter()
        .find(|topic| topic.error == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED))
    {
        view.topics
            .extend(suspects.into_iter().map(|name| TopicView {
                name,
                ..denied.clone()
            }));
        view.topics
            .order_by(|left, right| left.name.cmp(&right.name));
    }
}
