//! `broker(ID)` in a group's `bootstrap` list: a broker whose address is known only once the cluster runs.

use crate::ids::{BrokerId, HostPort};

/// An entry of a `bootstrap` list that names a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BootstrapBroker(pub(crate) BrokerId);

impl BootstrapBroker {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let id: u16 = text.strip_prefix("broker(")?.strip_suffix(')')?.parse().ok()?;
        Some(Self(BrokerId(id.into())))
    }

    /// The public `ProducerGroup` holds only addresses, so a broker is stored as one with port 0, which a plan cannot write.
    pub(crate) fn address(self) -> HostPort {
        HostPort::new(&format!("broker({})", self.0), 0)
    }

    pub(crate) fn of(address: &HostPort) -> Option<Self> {
        Self::parse(&address.host).filter(|_| address.port == 0)
    }

    /// A list's entries as a plan writes them.
    pub(crate) fn texts(list: &[HostPort]) -> Vec<String> {
        list.iter().map(|address| if Self::of(address).is_some() { address.host.to_string() } else { address.to_string() }).collect()
    }
}
