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
pub(crate) static FAULTS: [SuiteFault; 24] = [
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
    fault("slow-link", "For 15 s, replication to and from broker 3 is delayed by 300 ms in each direction."),
    fault("narrow-link", "For 15 s, replication to and from broker 3 is limited to 2 kB/s on each link."),
    fault("dns-failure", "The connections close, and the brokers' names do not resolve for 8 s."),
    fault("dns-dead-first", "The connections close, and each name has an address that refuses before the right one, for 10 s."),
    fault("dns-move", "Every name gets a new address, and the old one refuses connections."),
    fault("dns-silent", "Every name gets a new address, and the old one falls silent."),
    fault("new-certificate", "The connections close, and the certificate is renewed under the same CA."),
    fault("new-password", "The password is rotated. The instances are restarted while the old one is still valid."),
    fault("new-ca", "The CA is rotated. The instances are restarted while the old one is still in use."),
    fault("auth-failure", "The connections close, and every login fails for 8 s."),
    fault("token-expiry", "The connections close, and the expiry of OAUTHBEARER tokens is enforced from then on."),
];

/// The faults of the cluster and its network come first in [`FAULTS`].
pub(crate) const CLUSTER_FAULTS: usize = 8;

/// Each of these stops one process of every application that it applies to.
pub(crate) const APP_FAULTS: Range<usize> = CLUSTER_FAULTS..11;

/// The default. The later faults need privileges or security settings, so the user selects them.
const STANDARD: Range<usize> = 0..13;

const SETS: [(&str, Range<usize>); 7] = [
    ("all", STANDARD),
    ("cluster", 0..CLUSTER_FAULTS),
    ("app", APP_FAULTS),
    ("coordinators", 11..13),
    ("slow", 13..15),
    ("dns", 15..19),
    ("credentials", 19..23),
];

/// Every word that `--faults` accepts.
pub(crate) fn words() -> impl Iterator<Item = &'static str> {
    SETS.iter().map(|(name, _)| *name).chain(FAULTS.iter().map(|fault| fault.name))
}

/// The faults that these names select, or the standard ones if no name is given.
pub(crate) fn selected(words: &[String]) -> Vec<&'static SuiteFault> {
    let selects = |word: &String, at: usize| word == FAULTS[at].name || SETS.iter().any(|(name, set)| name == word && set.contains(&at));
    (0..FAULTS.len())
        .filter(|at| (words.is_empty() && STANDARD.contains(at)) || words.iter().any(|word| selects(word, *at)))
        .map(|at| &FAULTS[at])
        .collect()
}
