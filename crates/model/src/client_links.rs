//! Tracks the active fault on each link between clients and a broker. `check` simulates it before a
//! run, and the proxy maintains it during one.
//!
//! A step without a group applies to all clients of a broker and replaces earlier per-group faults.
//! A step with a group applies only to that group. The latest step wins.

use std::collections::BTreeMap;

use super::ClientFault;
use chaos_common::ids::BrokerId;

/// The active faults on the links between clients and brokers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientLinks(BTreeMap<BrokerId, BrokerFaults>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct BrokerFaults {
    common: ClientFault,
    /// Per-group overrides of `common`.
    groups: BTreeMap<String, ClientFault>,
}

impl ClientLinks {
    /// The fault between a broker and a client of this group, or a client without a group for
    /// `None`.
    pub fn fault(&self, broker: BrokerId, group: Option<&str>) -> ClientFault {
        let Some(faults) = self.0.get(&broker) else {
            return ClientFault::None;
        };
        group
            .and_then(|group| faults.groups.get(group))
            .copied()
            .unwrap_or(faults.common)
    }

    /// Whether the group overrides the fault that applies to the broker's other clients.
    pub fn has_own(&self, broker: BrokerId, group: &str) -> bool {
        self.0
            .get(&broker)
            .is_some_and(|faults| faults.groups.contains_key(group))
    }

    /// Whether `fault` is already in effect for the group (or all clients), so that setting it
    /// would change nothing.
    pub fn is_so(&self, broker: BrokerId, group: Option<&str>, fault: ClientFault) -> bool {
        let no_groups = self
            .0
            .get(&broker)
            .is_none_or(|faults| faults.groups.is_empty());
        self.fault(broker, group) == fault && (group.is_some() || no_groups)
    }

    /// Sets or clears the fault for one group or for all clients.
    pub fn set(&mut self, broker: BrokerId, group: Option<&str>, fault: ClientFault) {
        let faults = self.0.entry(broker).or_default();
        match group {
            None => {
                *faults = BrokerFaults {
                    common: fault,
                    groups: BTreeMap::new(),
                }
            }
            Some(group) if faults.common == fault => {
                faults.groups.remove(group);
            }
            Some(group) => {
                faults.groups.insert(group.to_owned(), fault);
            }
        }
    }

    /// Whether no fault is active.
    pub fn is_whole(&self) -> bool {
        let is_none = |fault: &ClientFault| *fault == ClientFault::None;
        self.0
            .values()
            .all(|faults| is_none(&faults.common) && faults.groups.values().all(is_none))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWO: BrokerId = BrokerId(2);

    #[test]
    fn the_latest_fault_wins_for_the_clients_that_it_covers() {
        let mut links = ClientLinks::default();
        let faults_in =
            |links: &ClientLinks| [None, Some("a"), Some("b")].map(|group| links.fault(TWO, group));
        use ClientFault::{BlackHole, None as Whole, Reset};
        assert!(links.is_whole());
        links.set(TWO, Some("a"), BlackHole);
        assert_eq!(faults_in(&links), [Whole, BlackHole, Whole]);
        assert_eq!(links.fault(BrokerId(1), Some("a")), Whole);
        links.set(TWO, None, Reset);
        assert_eq!(faults_in(&links), [Reset, Reset, Reset]);
        links.set(TWO, Some("a"), Whole);
        assert_eq!(faults_in(&links), [Reset, Whole, Reset]);
        assert!(!links.is_whole());
        links.set(TWO, None, Whole);
        assert_eq!(faults_in(&links), [Whole, Whole, Whole]);
        assert!(links.is_whole());
    }

    #[test]
    fn setting_the_active_fault_changes_nothing() {
        let mut links = ClientLinks::default();
        assert!(
            links.is_so(TWO, None, ClientFault::None)
                && links.is_so(TWO, Some("a"), ClientFault::None)
        );
        links.set(TWO, Some("a"), ClientFault::Reset);
        assert!(links.is_so(TWO, Some("a"), ClientFault::Reset));
        assert!(
            !links.is_so(TWO, None, ClientFault::None),
            "one group is not whole"
        );
        links.set(TWO, Some("a"), ClientFault::None);
        assert!(links.is_so(TWO, None, ClientFault::None));
    }
}
