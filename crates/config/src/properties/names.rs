//! Whose property a name is, and which one a misspelt name means. Pure.
//!
//! A name that any part of Kafka has is never a misspelling: `session.timeout.ms` is close to
//! `message.timeout.ms`, but a producer that took it for that would drop records.

use super::client_catalog::{self, Client};
use super::{Scope, server_config};
use crate::grammar::problem::nearest;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    Producer,
    Consumer,
    Topic,
    Broker,
    Admin,
}

impl Owner {
    const ALL: [Self; 5] = [
        Self::Producer,
        Self::Consumer,
        Self::Topic,
        Self::Broker,
        Self::Admin,
    ];

    fn names(self) -> Vec<&'static str> {
        match self {
            Self::Producer => client_catalog::names(Client::Producer).collect(),
            Self::Consumer => client_catalog::names(Client::Consumer).collect(),
            Self::Admin => client_catalog::names(Client::Admin).collect(),
            Self::Topic => server_config::names(Scope::Topic).collect(),
            Self::Broker => server_config::names(Scope::Broker).collect(),
        }
    }

    pub fn has(self, name: &str) -> bool {
        self.names().contains(&name)
    }

    /// The first of those that have the property.
    pub fn of(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|owner| owner.has(name))
    }

    /// Such as "a consumer property".
    pub fn property(self) -> &'static str {
        match self {
            Self::Producer => "a producer property",
            Self::Consumer => "a consumer property",
            Self::Topic => "a topic property",
            Self::Broker => "a broker property",
            Self::Admin => "a property of the admin client",
        }
    }

    /// The sections whose `config` takes its properties.
    pub fn section(self) -> Option<&'static str> {
        match self {
            Self::Producer => Some("[[producers]]"),
            Self::Consumer => Some("[[consumers]] or [[consumer-groups]]"),
            Self::Topic => Some("[[topic]]"),
            Self::Broker => Some("[cluster]"),
            Self::Admin => None,
        }
    }

    pub(super) fn where_to_set(self) -> String {
        match self.section() {
            Some(section) => format!("remove it, or move it to the `config` of {section}"),
            None => "remove it".to_owned(),
        }
    }
}

/// Only the letters and digits, in lower case: `linger.ms`, `linger_ms` and `lingerMs` are equal.
pub fn letters(name: &str) -> String {
    name.chars()
        .filter(char::is_ascii_alphanumeric)
        .map(|letter| letter.to_ascii_lowercase())
        .collect()
}

/// The property that is spelt with these letters.
pub fn property_spelt(name: &str) -> Option<&'static str> {
    let wanted = letters(name);
    Owner::ALL
        .into_iter()
        .flat_map(Owner::names)
        .find(|known| letters(known) == wanted)
}

/// The known name that a misspelt one probably means. It may also lack some words, or have the
/// prefix of a framework.
pub(super) fn meant<'k>(name: &str, known: &[&'k str]) -> Option<&'k str> {
    if Owner::of(name).is_some() {
        return None;
    }
    let dotted = name.replace(['-', '_'], ".");
    let overlaps = |known: &&str| {
        dotted.ends_with(&format!(".{known}"))
            || dotted.contains('.') && format!(".{known}.").contains(&format!(".{dotted}."))
    };
    nearest(name, known).or_else(|| known.iter().copied().find(overlaps))
}
