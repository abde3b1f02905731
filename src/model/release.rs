//! Which Kafka the nodes run, and whether steps change the cluster for good.
//!
//! The public `ClusterSpec` cannot gain fields, so these values are entries of its `config` that are not passed to brokers.

use std::fmt;

use super::{ClusterSpec, RACKS};

/// Begins the names of these entries. A plan cannot set them as properties.
pub(crate) const INTERNAL_PREFIX: &str = "chaos:";
const IMAGE: &str = "chaos:image";
/// `VERSION` or `VERSION=IMAGE`, joined with commas.
const UPGRADES: &str = "chaos:upgrades";
const SINGLE_USE: &str = "chaos:single-use";

/// A Kafka version and where it comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Release {
    pub(crate) kafka: String,
    /// `None`: the default image of the version.
    pub(crate) image: Option<String>,
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Kafka {}", self.kafka)?;
        self.image.iter().try_for_each(|image| write!(f, " from image {image}"))
    }
}

/// Whether an entry of `ClusterSpec::config` is a broker property.
pub(crate) fn is_broker_property(name: &str) -> bool {
    name != RACKS && !name.starts_with(INTERNAL_PREFIX)
}

impl ClusterSpec {
    /// What the nodes run at the start.
    pub(crate) fn release(&self) -> Release {
        Release { kafka: self.kafka.clone(), image: self.config.get(IMAGE).cloned() }
    }

    pub(crate) fn set_image(&mut self, image: &str) {
        self.config.insert(IMAGE.to_owned(), image.to_owned());
    }

    /// The releases that steps install.
    pub(crate) fn upgrades(&self) -> impl Iterator<Item = Release> {
        self.config.get(UPGRADES).into_iter().flat_map(|list| list.split(',')).map(|entry| {
            let (kafka, image) = entry.split_once('=').map_or((entry, None), |(kafka, image)| (kafka, Some(image.to_owned())));
            Release { kafka: kafka.to_owned(), image }
        })
    }

    pub(crate) fn set_upgrades(&mut self, releases: &[Release]) {
        let entry = |Release { kafka, image }: &Release| image.as_ref().map_or_else(|| kafka.clone(), |image| format!("{kafka}={image}"));
        if !releases.is_empty() {
            self.config.insert(UPGRADES.to_owned(), releases.iter().map(entry).collect::<Vec<_>>().join(","));
        }
    }

    /// Whether a cluster can be reset to its initial state for another run.
    pub(crate) fn is_reusable(&self) -> bool {
        self.joining == 0 && !self.config.contains_key(SINGLE_USE)
    }

    pub(crate) fn set_single_use(&mut self) {
        self.config.insert(SINGLE_USE.to_owned(), "true".to_owned());
    }

    /// The first image that the plan itself names. Running it needs the user's permission.
    pub(crate) fn own_image(&self) -> Option<String> {
        self.release().image.or_else(|| self.upgrades().find_map(|release| release.image))
    }
}
