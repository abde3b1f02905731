//! Counts by key.

use std::collections::BTreeMap;

pub fn add_all<Key: Ord + Clone>(sum: &mut BTreeMap<Key, u64>, more: &BTreeMap<Key, u64>) {
    for (key, count) in more {
        *sum.entry(key.clone()).or_default() += count;
    }
}
