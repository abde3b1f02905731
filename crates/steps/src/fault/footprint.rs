//! What a kind of step needs from the brokers, and what it changes there. The guards of an existing
//! cluster judge a step by this alone.

use kafka_protocol::messages::ApiKey;

use chaos_model::NodeAction;

/// The first version of Metadata with topic IDs.
pub(crate) const TOPIC_IDS: (ApiKey, i16) = (ApiKey::Metadata, 10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Footprint {
    /// The requests that it sends, each with its lowest usable version, apart from those that every
    /// run with topics needs.
    pub apis: &'static [(ApiKey, i16)],
    pub change: Change,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// None of the others: it changes only what the run owns, or needs a capability that an
    /// existing cluster lacks.
    Own,
    /// It performs this action if its target is a node.
    Node(NodeAction),
    /// The controller chooses brokers for new replicas.
    NewReplicas,
    /// It can copy any of the run's partitions to any broker.
    MovedReplicas,
    /// It can slow down clients or brokers for the rest of the run.
    Limit,
}

impl Footprint {
    pub(crate) const OWN: Self = Self::of(Change::Own);

    pub(crate) const fn of(change: Change) -> Self {
        Self { apis: &[], change }
    }

    pub(crate) const fn needs(self, apis: &'static [(ApiKey, i16)]) -> Self {
        Self { apis, ..self }
    }

    pub fn node_action(self) -> Option<NodeAction> {
        if let Change::Node(action) = self.change {
            Some(action)
        } else {
            None
        }
    }
}
