//! Which Kafka the nodes run.
//!
//! The public `ClusterSpec` cannot gain fields, so these values are entries of its `config` that are not passed to brokers.

use std::fmt;

use super::{ClusterSpec, RACKS};

/// Begins the names of these entries. A plan cannot set them as properties.
pub(crate) const INTERNAL_PREFIX: &str = "chaos:";
const IMAGE: &str = "chaos:image";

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

    /// The first image that the plan itself names. Running it needs the user's permission.
    pub(crate) fn own_image(&self) -> Option<String> {
        self.release().image
    }
}
