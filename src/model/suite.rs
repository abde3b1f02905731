//! The faults of `chaos suite`.

use std::ops::Range;

use serde::Serialize;

#[derive(Debug, PartialEq, Eq, Serialize)]
pub(crate) struct SuiteFault {
    pub(crate) name: &'static str,
    pub(crate) description: &'static str,
}

const fn fault(name: &'static str, description: &'static str) -> SuiteFault {
    SuiteFault { name, description }
}

/// In the order of the scorecard's columns.
pub(crate) static FAULTS: [SuiteFault; 13] = [
    fault("restart", "Broker 1 shuts down cleanly and stays down for 5 s."),
    fault("kill", "Broker 2 is killed and stays down for 15 s."),
    fault("pause", "Broker 3 freezes for 15 s with its connections open."),
    fault("election", "Leadership moves back to the preferred replicas."),
    fault("black-hole", "All traffic between clients and broker 1 is dropped for 15 s."),
    fault("drop-ack", "For 8 s, 10% of Produce requests are written but not acknowledged."),
    fault("error", "For 5 s, Produce requests fail with NOT_ENOUGH_REPLICAS."),
    fault("addresses", "Every broker moves to a new address; only the bootstrap addresses still work."),
    fault("app-restart", "One instance gets SIGTERM and starts again."),
    fault("app-kill", "One instance is killed and starts again."),
    fault("app-scale", "An instance joins the consumer group, and leaves again."),
    fault("group-coord", "The group coordinator is killed and stays down for 10 s."),
    fault("txn-coord", "The transaction coordinator is killed and stays down for 10 s."),
];

/// The faults of the cluster and its network come first in [`FAULTS`].
pub(crate) const CLUSTER_FAULTS: usize = 8;

/// Each of these stops one process of every application that it applies to.
pub(crate) const APP_FAULTS: Range<usize> = CLUSTER_FAULTS..11;

const SETS: [(&str, Range<usize>); 4] = [("all", 0..13), ("cluster", 0..CLUSTER_FAULTS), ("app", APP_FAULTS), ("coordinators", 11..13)];

/// Every word that `--faults` accepts.
pub(crate) fn words() -> impl Iterator<Item = &'static str> {
    SETS.iter().map(|(name, _)| *name).chain(FAULTS.iter().map(|fault| fault.name))
}

/// The faults that these names select, or all faults if no name is given.
pub(crate) fn selected(words: &[String]) -> Vec<&'static SuiteFault> {
    let selects = |word: &String, at: usize| word == FAULTS[at].name || SETS.iter().any(|(name, set)| name == word && set.contains(&at));
    (0..FAULTS.len()).filter(|at| words.is_empty() || words.iter().any(|word| selects(word, *at))).map(|at| &FAULTS[at]).collect()
}
