//! A group's own `bootstrap` list.

use chaos_common::ids::{BrokerId, HostPort};

#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
pub enum BootstrapServer {
    Address(HostPort),
    /// Its address is known only once the cluster runs.
    #[display("broker({_0})")]
    Broker(BrokerId),
}

impl BootstrapServer {
    /// The ID in `broker(ID)`.
    pub fn broker_in(text: &str) -> Option<u16> {
        text.strip_prefix("broker(")?
            .strip_suffix(')')?
            .parse()
            .ok()
    }

    /// The entries as a plan writes them.
    pub fn texts(list: &[Self]) -> Vec<String> {
        list.iter().map(Self::to_string).collect()
    }
}
