//! Counts the requests and bytes of the connections that are given a counter. [`Traffic::take`]
//! reads and resets it.
//!
//! Producers report their traffic through events instead.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_protocol::messages::ApiKey;
use parking_lot::{Mutex, MutexGuard};

use chaos_common::ordering::CollectTree;

/// Counts what connections send and receive. Clones are cheap and share the counts.
#[derive(Clone, Debug, Default)]
pub struct Traffic(Arc<Mutex<Counts>>);

#[derive(Debug, Default)]
struct Counts {
    requests: BTreeMap<i16, u64>,
    request_bytes: u64,
    response_bytes: u64,
}

/// The traffic since the last reset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrafficCounts {
    /// Request counts by API name, such as `Metadata`, including requests sent during connection
    /// setup.
    pub requests: BTreeMap<String, u64>,
    /// Bytes sent, with their length prefixes.
    pub request_bytes: u64,
    /// Bytes received, including length prefixes and incomplete responses.
    pub response_bytes: u64,
}

impl Traffic {
    /// Returns the counts and resets them.
    #[must_use]
    pub fn take(&self) -> TrafficCounts {
        let Counts {
            requests,
            request_bytes,
            response_bytes,
        } = std::mem::take(&mut *self.counts());
        let requests = requests
            .into_iter()
            .map(|(key, count)| (api_name(key), count))
            .collect_tree();
        TrafficCounts {
            requests,
            request_bytes,
            response_bytes,
        }
    }

    pub(super) fn sent(&self, api_key: i16, bytes: usize) {
        let mut counts = self.counts();
        *counts.requests.entry(api_key).or_default() += 1;
        counts.request_bytes += bytes as u64;
    }

    pub(super) fn received(&self, bytes: usize) {
        self.counts().response_bytes += bytes as u64;
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.0.lock()
    }
}

pub(super) fn api_name(key: i16) -> String {
    ApiKey::try_from(key).map_or_else(|()| format!("request {key}"), |api| format!("{api:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clones_share_the_counts_and_take_resets_them() {
        let traffic = Traffic::default();
        let clone = traffic.clone();
        traffic.sent(3, 40);
        clone.sent(3, 2);
        clone.sent(999, 1);
        clone.received(7);
        let requests = [("Metadata".to_owned(), 2), ("request 999".to_owned(), 1)].into();
        assert_eq!(
            traffic.take(),
            TrafficCounts {
                requests,
                request_bytes: 43,
                response_bytes: 7
            }
        );
        assert_eq!(clone.take(), TrafficCounts::default());
    }
}
