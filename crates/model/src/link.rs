//! Network faults between two nodes, or between clients and a broker.

use std::num::NonZeroU64;
use std::time::Duration;

/// The network controls that a plan's steps require.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkNeeds {
    /// Steps can partition nodes from each other.
    pub nodes: bool,
    /// Clients reach the brokers through the proxy.
    pub clients: bool,
}

/// An action on the link between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkAct {
    /// All packets are dropped.
    Cut,
    /// The link is restored.
    Restore,
}

impl LinkAct {
    /// The fault's name in plans.
    pub fn name(self) -> &'static str {
        match self {
            Self::Cut => "black-hole",
            Self::Restore => "none",
        }
    }
}

/// A fault on the links between clients and a broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientFault {
    /// No fault.
    #[default]
    None,
    /// Added latency or limited bandwidth.
    Slow(Pace),
    /// No data passes and no error is signalled. Data sent meanwhile is held.
    BlackHole,
    /// Existing and new connections are reset.
    Reset,
    /// Existing connections are closed on the broker's side, without notifying the client.
    HalfOpen,
}

/// The latency and bandwidth of a slow link, in each direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pace {
    /// The added latency.
    pub delay: Duration,
    /// The maximum deviation from `delay`, up or down. It never exceeds `delay`.
    pub jitter: Duration,
    /// The bandwidth that all connections share, or `None` if unlimited.
    pub bytes_per_second: Option<NonZeroU64>,
}

impl ClientFault {
    /// The faults that plans select by name.
    pub const NAMED: [(Self, &'static str); 4] = [
        (Self::BlackHole, "black-hole"),
        (Self::Reset, "reset"),
        (Self::HalfOpen, "half-open"),
        (Self::None, "none"),
    ];
}
