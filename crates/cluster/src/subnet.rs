//! The addresses of a run's network. A node's address follows from its ID, so it is the same after
//! a reconnect.
//!
//! Nodes use the lower half of the subnet. The engine assigns the upper half to other containers.

use std::net::Ipv4Addr;
use std::str::FromStr;

use chaos_common::ids::BrokerId;

/// A longer prefix leaves too few addresses for the nodes of a large cluster.
const PREFIX_MAX: u32 = 24;

#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
#[display("{}/{prefix}", Ipv4Addr::from_bits(*base))]
pub(crate) struct Subnet {
    base: u32,
    prefix: u32,
}

impl Subnet {
    /// A node's address. The first one is the gateway's.
    pub(crate) fn address_of(self, node: BrokerId) -> Ipv4Addr {
        Ipv4Addr::from_bits(self.base + 1 + node.0.unsigned_abs())
    }

    /// The upper half, for containers that are not nodes.
    pub(crate) fn upper_half(self) -> Self {
        let prefix = self.prefix + 1;
        Self {
            base: self.base + (1 << (32 - prefix)),
            prefix,
        }
    }
}

/// Parses `172.19.0.0/16`. The error is the input, if that is malformed or has too few addresses.
impl FromStr for Subnet {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let read = || {
            let (base, prefix) = text.split_once('/')?;
            let prefix = prefix
                .parse()
                .ok()
                .filter(|prefix| (1..=PREFIX_MAX).contains(prefix))?;
            Some(Self {
                base: base.parse::<Ipv4Addr>().ok()?.to_bits() & (u32::MAX << (32 - prefix)),
                prefix,
            })
        };
        read().ok_or_else(|| text.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_have_the_lower_half_and_others_the_upper() {
        let rows = [
            ("172.19.0.0/16", "172.19.0.102", "172.19.128.0/17"),
            ("10.1.2.0/24", "10.1.2.102", "10.1.2.128/25"),
        ];
        for (text, last, others) in rows {
            let subnet: Subnet = text.parse().unwrap();
            assert_eq!(subnet.address_of(BrokerId(101)).to_string(), last);
            assert_eq!(subnet.upper_half().to_string(), others);
            assert_eq!(subnet.to_string(), text);
        }
        assert_eq!(
            "172.19.4.1/16".parse::<Subnet>().unwrap().to_string(),
            "172.19.0.0/16"
        );
    }

    #[test]
    fn a_subnet_without_room_for_nodes_is_rejected() {
        for text in [
            "10.1.2.0/25",
            "fd00::/64",
            "10.1.2.0",
            "10.1.2.0/0",
            "10.1.2.0/x",
            "",
        ] {
            assert_eq!(text.parse::<Subnet>(), Err(text.to_owned()));
        }
    }
}
