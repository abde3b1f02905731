//! The stored form of the cluster's settings that are not broker properties.
//!
//! Stored `[existing]` tables and the digests of kept clusters hold them as entries among the
//! broker properties.

use std::collections::BTreeMap;

use super::{ClusterConfig, Release};

/// Joined with commas.
const RACKS: &str = "racks";
const INTERNAL_PREFIX: &str = "chaos:";
const IMAGE: &str = "chaos:image";
/// `VERSION` or `VERSION=IMAGE`, joined with commas.
const UPGRADES: &str = "chaos:upgrades";
const SINGLE_USE: (&str, &str) = ("chaos:single-use", "true");
const ZOOKEEPER: (&str, &str) = ("chaos:metadata", "zookeeper");

/// The prefix that keeps a plan from using this name for a broker property.
pub fn reserved_prefix(name: &str) -> Option<&'static str> {
    name.starts_with(INTERNAL_PREFIX).then_some(INTERNAL_PREFIX)
}

/// The broker properties with the racks, as `chaos plan show` lists them.
pub fn shown_properties(cluster: &ClusterConfig) -> BTreeMap<String, String> {
    let mut config = cluster.config.clone();
    if !cluster.racks.is_empty() {
        config.insert(RACKS.to_owned(), cluster.racks.join(","));
    }
    config
}

/// The broker properties with all entries.
pub fn encode(cluster: &ClusterConfig) -> BTreeMap<String, String> {
    let entry = |Release { kafka, image }: &Release| {
        image
            .as_ref()
            .map_or_else(|| kafka.clone(), |image| format!("{kafka}={image}"))
    };
    let upgrades = cluster
        .upgrades
        .iter()
        .map(entry)
        .collect::<Vec<_>>()
        .join(",");
    let entries = [
        cluster.image.as_deref().map(|image| (IMAGE, image)),
        (!cluster.upgrades.is_empty()).then_some((UPGRADES, &upgrades)),
        cluster.is_single_use.then_some(SINGLE_USE),
        cluster.uses_zookeeper.then_some(ZOOKEEPER),
    ];
    let mut config = shown_properties(cluster);
    config.extend(
        entries
            .into_iter()
            .flatten()
            .map(|(name, value)| (name.to_owned(), value.to_owned())),
    );
    config
}

/// The inverse of [`encode`]: replaces the broker properties, and every setting that can be an
/// entry.
pub fn decode(mut config: BTreeMap<String, String>, cluster: &mut ClusterConfig) {
    let release = |entry: &str| match entry.split_once('=') {
        Some((kafka, image)) => Release {
            kafka: kafka.to_owned(),
            image: Some(image.to_owned()),
        },
        None => Release {
            kafka: entry.to_owned(),
            image: None,
        },
    };
    cluster.image = config.remove(IMAGE);
    cluster.racks = config
        .remove(RACKS)
        .iter()
        .flat_map(|list| list.split(','))
        .map(str::to_owned)
        .collect();
    cluster.upgrades = config
        .remove(UPGRADES)
        .iter()
        .flat_map(|list| list.split(','))
        .map(release)
        .collect();
    let mut take = |(name, value): (&str, &str)| {
        config.get(name).is_some_and(|found| found == value) && config.remove(name).is_some()
    };
    cluster.is_single_use = take(SINGLE_USE);
    cluster.uses_zookeeper = take(ZOOKEEPER);
    cluster.config = config;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_entries_become_settings_and_are_written_in_the_same_form() {
        let entries = [
            ("racks", "a,b"),
            ("chaos:image", "own/kafka:4.0"),
            ("chaos:upgrades", "4.1.0,4.3.0=own/kafka:4.3"),
            ("chaos:single-use", "true"),
            ("chaos:metadata", "zookeeper"),
            ("num.io.threads", "4"),
        ];
        let stored =
            BTreeMap::from(entries.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let mut cluster = ClusterConfig::default();
        decode(stored.clone(), &mut cluster);
        assert_eq!(Vec::from_iter(cluster.config.keys()), ["num.io.threads"]);
        assert_eq!(cluster.racks, ["a", "b"]);
        assert_eq!(cluster.upgrades[1].image.as_deref(), Some("own/kafka:4.3"));
        assert!(cluster.uses_zookeeper && cluster.is_single_use && cluster.image.is_some());
        assert_eq!(encode(&cluster), stored);
    }
}
