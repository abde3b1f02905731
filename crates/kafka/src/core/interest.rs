//! The topics for which a producer requests metadata.
//!
//! Java's counterpart: the topic map of `ProducerMetadata`. An idle topic is removed only while a
//! response is processed, never by a timer.

use std::sync::Arc;
use std::time::Duration;

use rustc_hash::{FxHashMap, FxHashSet};

use chaos_common::clock::Moment;
use chaos_common::ids::TopicName;

/// Topics by name, with the time at which each expires.
#[derive(Debug)]
pub(crate) struct TopicInterest {
    expiry: FxHashMap<TopicName, Moment>,
    /// Topics that no response has included yet.
    new: FxHashSet<TopicName>,
    idle_max: Duration,
    /// The most recently used topic and its time of use. It changes with every record, so it is
    /// written to `expiry` lazily.
    latest: Option<(TopicName, Moment)>,
}

impl TopicInterest {
    /// Creates an empty set. Each topic is kept for `idle_max` (`metadata.max.idle.ms`) after its
    /// last use.
    pub(crate) fn new(idle_max: Duration) -> Self {
        Self {
            expiry: FxHashMap::default(),
            new: FxHashSet::default(),
            idle_max,
            latest: None,
        }
    }

    /// Notes a use. Returns whether the topic is new.
    #[inline]
    pub(crate) fn add(&mut self, topic: &TopicName, now: Moment) -> bool {
        if let Some((latest, at)) = &mut self.latest
            && Arc::ptr_eq(&latest.0, &topic.0)
        {
            *at = now;
            return false;
        }
        self.add_other(topic, now)
    }

    fn add_other(&mut self, topic: &TopicName, now: Moment) -> bool {
        self.flush_latest();
        self.latest = Some((topic.clone(), now));
        if self.expiry.contains_key(topic) {
            return false;
        }
        self.expiry.insert(topic.clone(), now + self.idle_max);
        self.new.insert(topic.clone());
        true
    }

    /// Writes the latest use to `expiry`.
    fn flush_latest(&mut self) {
        let Some((topic, at)) = self.latest.take() else {
            return;
        };
        if let Some(expiry) = self.expiry.get_mut(&topic) {
            *expiry = at + self.idle_max;
        }
    }

    /// The stored copy of the name. Equal names then share their allocation and are cheap to
    /// compare.
    pub(crate) fn interned(&self, topic: &TopicName) -> Option<TopicName> {
        self.expiry
            .get_key_value(topic)
            .map(|(stored, _)| stored.clone())
    }

    /// Whether no response has included the topic yet.
    pub(crate) fn is_new(&self, topic: &TopicName) -> bool {
        self.new.contains(topic)
    }

    /// Whether to keep the topic while a response is processed. Removes it if it has expired.
    pub(crate) fn retain(&mut self, topic: &TopicName, now: Moment) -> bool {
        self.flush_latest();
        let Some(expiry) = self.expiry.get(topic) else {
            return false;
        };
        if self.new.contains(topic) || *expiry > now {
            return true;
        }
        self.expiry.remove(topic);
        false
    }

    /// Notes that a response included the topic, with or without an error.
    pub(crate) fn answered(&mut self, topic: &TopicName) {
        self.new.remove(topic);
    }

    /// All topics, in no particular order.
    pub(crate) fn all(&self) -> Vec<TopicName> {
        self.expiry.keys().cloned().collect()
    }

    /// The topics that no response has included yet.
    pub(crate) fn unanswered(&self) -> Vec<TopicName> {
        self.new.iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_use_extends_the_expiry_even_if_topics_alternate() {
        let idle_max = Duration::from_millis(5_000);
        let at = |ms| Moment(1_000_000_000) + Duration::from_millis(ms);
        let first = TopicName::from("one");
        let other = TopicName::from("other");
        let mut interest = TopicInterest::new(idle_max);
        assert!(interest.add(&first, at(0)));
        assert!(interest.add(&other, at(1)));
        for ms in 0..100 {
            assert!(!interest.add(&first, at(10 + ms)));
            assert!(
                !interest.add(&TopicName::from("other"), at(20 + ms)),
                "an equal name is the same topic"
            );
        }
        interest.answered(&first);
        interest.answered(&other);
        assert!(interest.retain(&first, at(5_108)));
        assert!(!interest.retain(&first, at(5_109)), "last used at 109");
        assert!(interest.retain(&other, at(5_118)));
        assert!(!interest.add(&other, at(6_000)));
        assert!(
            interest.retain(&other, at(10_999)),
            "the use after the last check counts too"
        );
        assert!(!interest.retain(&other, at(11_000)));
        assert!(
            interest.add(&other, at(11_001)),
            "a forgotten topic is new again"
        );
    }
}
