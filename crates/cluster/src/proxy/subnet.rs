//! The network of an application's containers, on whose gateway its proxy listens.

use std::net::{IpAddr, Ipv4Addr, UdpSocket};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppSubnet {
    /// This machine's address in it.
    pub(crate) gateway: Ipv4Addr,
    mask: u32,
}

impl AppSubnet {
    /// From `172.18.0.0/16`. The gateway is the first address by default.
    pub(crate) fn parse(cidr: &str, gateway: Option<&str>) -> Option<Self> {
        let (base, bits) = cidr.split_once('/')?;
        let base = base.parse::<Ipv4Addr>().ok()?;
        let bits = bits
            .parse::<u32>()
            .ok()
            .filter(|bits| (1..32).contains(bits))?;
        let gateway = gateway
            .and_then(|gateway| gateway.parse().ok())
            .unwrap_or(Ipv4Addr::from_bits(base.to_bits() | 1));
        Some(Self {
            gateway,
            mask: u32::MAX << (32 - bits),
        })
    }

    /// Linux accepts packets for the gateway's address on any interface, so a peer's own address
    /// must be checked.
    pub(super) fn admits(self, peer: IpAddr) -> bool {
        // The engine masquerades a probe as another address of this machine. Connecting a UDP
        // socket only looks up the route.
        let source = || {
            UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))
                .and_then(|socket| socket.connect((peer, 9)).and(socket.local_addr()))
        };
        self.contains(peer)
            || peer.is_loopback()
            || source().is_ok_and(|source| source.ip() == peer)
    }

    /// Whether a container of the network can have this address.
    pub fn has_container(self, address: IpAddr) -> bool {
        self.contains(address) && address != self.gateway
    }

    fn contains(self, peer: IpAddr) -> bool {
        matches!(
            peer, IpAddr::V4(peer) if (peer.to_bits() ^ self.gateway.to_bits()) & self.mask == 0
        )
    }
}

#[test]
fn only_peers_in_the_subnet_or_on_this_machine_are_served() {
    let subnet = AppSubnet::parse("172.18.0.0/16", None).unwrap();
    assert_eq!(subnet.gateway, Ipv4Addr::new(172, 18, 0, 1));
    let peers = ["172.18.255.3", "172.19.0.2", "192.168.1.7", "::1"]
        .map(|peer| subnet.contains(peer.parse().unwrap()));
    assert_eq!(peers, [true, false, false, false]);
    assert_eq!(
        ["127.0.0.2", "203.0.113.7"].map(|peer| subnet.admits(peer.parse().unwrap())),
        [true, false]
    );
    assert_eq!(AppSubnet::parse("fd00::/64", None), None);
}
