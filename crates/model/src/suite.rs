//! The faults of `chaos suite`.

use serde::Serialize;

#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct SuiteFault {
    pub name: &'static str,
    #[serde(skip)]
    pub set: Option<FaultSet>,
    pub description: &'static str,
}

/// What an application must do for a fault to test it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demand {
    /// Any work while the fault is in force.
    Work,
    /// Any work from its first step to its last. Its effect is brief, or stays.
    WorkAround,
    /// A step stops one of its instances, which has had work.
    Stop,
    /// The same, and a writer's requests fail.
    StopInErrors,
    /// The fault hits one of its Produce requests.
    Writes,
    /// The fault hits an output of one of its flows.
    FlowOutput,
}

impl SuiteFault {
    pub fn demand(&self) -> Demand {
        match self.name {
            "app-restart" | "app-kill" | "app-scale" => Demand::Stop,
            "error-kill" => Demand::StopInErrors,
            "drop-ack" | "error" => Demand::Writes,
            "reject" => Demand::FlowOutput,
            "group-coord" | "txn-coord" | "restart" | "kill" | "pause" | "black-hole"
            | "isolation" | "slow-link" | "narrow-link" => Demand::Work,
            _ => Demand::WorkAround,
        }
    }
}

/// The faults that `--faults` selects with one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultSet {
    Cluster,
    /// Each of these stops one process of every application that it applies to.
    App,
    Coordinators,
    Slow,
    Dns,
    Credentials,
}

const fn fault(name: &'static str, set: Option<FaultSet>, description: &'static str) -> SuiteFault {
    SuiteFault {
        name,
        set,
        description,
    }
}

/// In the order in which they run, which is also that of the scorecard's columns.
///
/// The application's own faults come first, so that no restart ends a later hang. `isolation` moves
/// leaders, so it follows the faults that expect each broker to lead partitions. `addresses` is
/// last, because a client that does not find the brokers cannot be tested further.
pub static FAULTS: [SuiteFault; 27] = [
    fault(
        "app-restart",
        Some(FaultSet::App),
        "One instance gets SIGTERM and starts again.",
    ),
    fault(
        "app-kill",
        Some(FaultSet::App),
        "One instance is killed and starts again.",
    ),
    fault(
        "error-kill",
        Some(FaultSet::App),
        "Produce requests fail with NOT_ENOUGH_REPLICAS, and after 7 s an instance is killed. One \
         that only reads is killed just after a commit.",
    ),
    fault(
        "reject",
        Some(FaultSet::App),
        "Three Produce requests for a flow's output fail for good, with INVALID_RECORD. The application \
         may stop, and is restarted.",
    ),
    fault(
        "app-scale",
        Some(FaultSet::App),
        "An instance joins the consumer group, and leaves again.",
    ),
    fault(
        "group-coord",
        Some(FaultSet::Coordinators),
        "The group coordinator is killed and stays down for 10 s.",
    ),
    fault(
        "txn-coord",
        Some(FaultSet::Coordinators),
        "The transaction coordinator is killed and stays down for 10 s.",
    ),
    fault(
        "slow-link",
        Some(FaultSet::Slow),
        "For 15 s, replication to and from broker 3 is delayed by 300 ms in each direction.",
    ),
    fault(
        "narrow-link",
        Some(FaultSet::Slow),
        "For 15 s, replication to and from broker 3 is limited to 2 kB/s on each link.",
    ),
    fault(
        "new-certificate",
        Some(FaultSet::Credentials),
        "The connections close, and the certificate is renewed under the same CA.",
    ),
    fault(
        "new-password",
        Some(FaultSet::Credentials),
        "The password is rotated. The instances are restarted while the old one is still valid.",
    ),
    fault(
        "new-ca",
        Some(FaultSet::Credentials),
        "The CA is rotated. The instances are restarted while the old one is still in use.",
    ),
    fault(
        "restart",
        Some(FaultSet::Cluster),
        "Broker 1 shuts down cleanly and stays down for 5 s.",
    ),
    fault(
        "kill",
        Some(FaultSet::Cluster),
        "Broker 2 is killed and stays down for 15 s.",
    ),
    fault(
        "pause",
        Some(FaultSet::Cluster),
        "Broker 3 freezes for 15 s with its connections open.",
    ),
    fault(
        "election",
        Some(FaultSet::Cluster),
        "Leadership moves back to the preferred replicas.",
    ),
    fault(
        "black-hole",
        Some(FaultSet::Cluster),
        "All traffic between clients and broker 1 is dropped for 15 s.",
    ),
    fault(
        "drop-ack",
        Some(FaultSet::Cluster),
        "For 8 s, 10% of Produce requests are written but not acknowledged.",
    ),
    fault(
        "error",
        Some(FaultSet::Cluster),
        "For 5 s, Produce requests fail with NOT_ENOUGH_REPLICAS.",
    ),
    fault(
        "isolation",
        Some(FaultSet::Cluster),
        "For 20 s, a partition leader is cut off from the other nodes, while clients still reach \
         it.",
    ),
    fault(
        "dns-failure",
        Some(FaultSet::Dns),
        "The connections close, and the brokers' names do not resolve for 8 s.",
    ),
    fault(
        "dns-dead-first",
        Some(FaultSet::Dns),
        "The connections close, and each name has an address that refuses before the right one, \
         for 10 s.",
    ),
    fault(
        "dns-move",
        Some(FaultSet::Dns),
        "Every name gets a new address, and the old one refuses connections.",
    ),
    fault(
        "dns-silent",
        Some(FaultSet::Dns),
        "Every name gets a new address, and the old one falls silent.",
    ),
    fault(
        "auth-failure",
        Some(FaultSet::Credentials),
        "The connections close, and every login fails for 8 s.",
    ),
    fault(
        "token-expiry",
        None,
        "The connections close, and the expiry of OAUTHBEARER tokens is enforced from then on.",
    ),
    fault(
        "addresses",
        None,
        "Every broker moves to a new address; only the bootstrap addresses still work.",
    ),
];

/// The default. The other faults need privileges or security settings, or hang correct clients, so
/// the user selects them.
const STANDARD: &[FaultSet] = &[FaultSet::App, FaultSet::Coordinators, FaultSet::Cluster];

const SETS: [(&str, &[FaultSet]); 7] = [
    ("all", STANDARD),
    ("cluster", &[FaultSet::Cluster]),
    ("app", &[FaultSet::App]),
    ("coordinators", &[FaultSet::Coordinators]),
    ("slow", &[FaultSet::Slow]),
    ("dns", &[FaultSet::Dns]),
    ("credentials", &[FaultSet::Credentials]),
];

impl SuiteFault {
    fn is_in(&self, sets: &[FaultSet]) -> bool {
        self.set.is_some_and(|set| sets.contains(&set))
    }

    fn is_selected_by(&self, word: &str) -> bool {
        word == self.name
            || SETS
                .iter()
                .any(|(name, sets)| *name == word && self.is_in(sets))
    }
}

/// Every word that `--faults` accepts.
pub fn words() -> impl Iterator<Item = &'static str> {
    SETS.iter()
        .map(|(name, _)| *name)
        .chain(FAULTS.iter().map(|fault| fault.name))
}

/// The faults that these names select, or the standard ones if no name is given. They are in the
/// order of [`FAULTS`].
pub fn selected(words: &[String]) -> Vec<&'static SuiteFault> {
    if words.is_empty() {
        return FAULTS
            .iter()
            .filter(|fault| fault.is_in(STANDARD))
            .collect();
    }
    FAULTS
        .iter()
        .filter(|fault| words.iter().any(|word| fault.is_selected_by(word)))
        .collect()
}
