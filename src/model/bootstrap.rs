//! A group's own `bootstrap` list.

use std::fmt;

use crate::ids::{BrokerId, HostPort};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BootstrapServer {
    Address(HostPort),
    /// Its address is known only once the cluster runs.
    Broker(BrokerId),
}

impl BootstrapServer {
    /// The ID in `broker(ID)`.
    pub(crate) fn broker_in(text: &str) -> Option<u16> {
        text.strip_prefix("broker(")?.strip_suffix(')')?.parse().ok()
    }

    /// The entries as a plan writes them.
    pub(crate) fn texts(list: &[Self]) -> Vec<String> {
        list.iter().map(Self::to_string).collect()
    }
}

impl fmt::Display for BootstrapServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => address.fmt(f),
            Self::Broker(id) => write!(f, "broker({id})"),
        }
    }
}
