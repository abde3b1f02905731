//! What a watch detects. It is recorded like a step, so that it gets an incident and its own
//! metrics.

use super::steps::{Effect, NodeEffect};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detected {
    /// A broker refuses or closes connections.
    Down,
    /// Requests to a broker time out.
    Unresponsive,
    /// It responds again.
    Up,
    /// Leaders moved while their brokers were running.
    LeaderMove,
}

impl Detected {
    pub fn name(self) -> &'static str {
        ["down", "unresponsive", "up", "leader-move"][self as usize]
    }

    pub fn named(action: &str) -> Option<Self> {
        [Self::Down, Self::Unresponsive, Self::Up, Self::LeaderMove]
            .into_iter()
            .find(|kind| kind.name() == action)
    }

    pub fn effect(self) -> Effect {
        match self {
            Self::Down => Effect::Fault(NodeEffect::Exited),
            Self::Unresponsive => Effect::Fault(NodeEffect::Paused),
            Self::Up => Effect::Repair(NodeEffect::Running),
            Self::LeaderMove => Effect::AdminChange,
        }
    }

    /// `broker 2 is down`.
    pub fn describe(self, target: &str) -> String {
        match self {
            Self::Down => format!("broker {target} is down"),
            Self::Unresponsive => format!("broker {target} is unresponsive"),
            Self::Up => format!("broker {target} is back"),
            Self::LeaderMove => format!("leader move {target}"),
        }
    }
}
