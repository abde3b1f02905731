//! The labels on every container, network and volume that `chaos` creates.
//!
//! Only labels outlive a killed `chaos`, so a later process needs nothing else to find, attach to
//! or remove a cluster. An object without [`RUN`] is never touched.

use std::collections::HashMap;
use std::fmt;

use sha2::{Digest, Sha256};

use super::ClusterError;
use super::owner::{Owner, Place};
use chaos_common::clock::Clock;
use chaos_common::digits::hex;
use chaos_common::ids::BrokerId;
use chaos_model::{ClusterConfig, Layout, Login, NetworkMode, PasswordSource, SecuritySpec};

/// The run ID, on every container and network.
pub const RUN: &str = "io.kafka-chaos.run";
/// `node.id`, on the containers that Kafka runs in.
pub const NODE: &str = "io.kafka-chaos.node";
/// The `node.id` whose address a container holds, on anchors.
pub(crate) const ANCHOR_OF: &str = "io.kafka-chaos.anchor-of";
/// `broker`, `controller` or `broker,controller`, on containers.
pub const ROLES: &str = "io.kafka-chaos.roles";
/// The client port on 127.0.0.1, on broker containers.
pub const CLIENT_PORT: &str = "io.kafka-chaos.client-port";
/// The controller listener's port on 127.0.0.1, on controller containers.
pub const CONTROLLER_PORT: &str = "io.kafka-chaos.controller-port";
/// The proxy's port on 127.0.0.1, on containers of brokers that advertise it.
pub(crate) const PROXY_PORT: &str = "io.kafka-chaos.relay-port";
/// The producer group whose clients run in the container.
pub(crate) const CLIENTS_OF: &str = "io.kafka-chaos.clients-of";
/// All ports of 127.0.0.1 that the container needs, joined by commas.
pub(crate) const PORTS: &str = "io.kafka-chaos.ports";
/// Kafka's version.
pub const KAFKA: &str = "io.kafka-chaos.kafka";
/// The image's name at creation. Docker loses it when the tag moves to a newer build.
pub const IMAGE: &str = "io.kafka-chaos.image-name";
/// Digest of the cluster's configuration. Equal digests mean equal clusters.
pub(crate) const SPEC: &str = "io.kafka-chaos.spec";
/// `true` on the volume that marks a kept cluster, which is meant to outlive its owner. A container
/// cannot be labelled once the cluster is ready, and labelling it earlier would make a failed start
/// look like a kept cluster.
pub const KEEP: &str = "io.kafka-chaos.keep";
/// PID of the process that created the object.
pub const OWNER_PID: &str = "io.kafka-chaos.owner-pid";
/// When that process started.
pub const OWNER_START: &str = "io.kafka-chaos.owner-start";
/// That process's host, boot and PID namespace.
pub const OWNER_PLACE: &str = "io.kafka-chaos.owner-place";

/// Maximum length of a run ID: `chaos-<run>-<node>` must be a valid host name.
const RUN_ID_LENGTH_MAX: usize = 40;

/// Identifies a run and its resources. Valid as part of a host name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RunId(String);

impl RunId {
    /// Validates a run ID.
    ///
    /// # Errors
    /// [`ClusterError::BadRunId`] if the text cannot be part of a host name.
    pub fn new(text: &str) -> Result<Self, ClusterError> {
        let allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        let fits = (1..=RUN_ID_LENGTH_MAX).contains(&text.len())
            && text.chars().all(|c| allowed(c) || c == '-')
            && text.starts_with(allowed)
            && text.ends_with(allowed);
        if fits {
            Ok(Self(text.to_owned()))
        } else {
            Err(ClusterError::BadRunId(text.to_owned()))
        }
    }

    /// A new ID, unique on this machine, derived from the time and the process.
    #[must_use]
    pub fn fresh(clock: &Clock) -> Self {
        let owner = Owner::current();
        let now = clock.wall_time_of(clock.now());
        Self(hex(&Sha256::digest(
            format!("{owner:?} {now:?}").as_bytes(),
        )[..4]))
    }

    /// The id as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Name of the run's network.
    pub(crate) fn network_name(&self) -> String {
        format!("chaos-{self}")
    }

    /// Name of the volume that marks the run's cluster as kept.
    pub(crate) fn keep_mark_name(&self) -> String {
        format!("chaos-{self}-kept")
    }

    /// Name of the container that a node's Kafka runs in, which is also the node's host name.
    #[must_use]
    pub fn container_name(&self, node: BrokerId) -> String {
        format!("chaos-{self}-{node}")
    }

    /// Name of the container that a producer group's clients run in.
    pub(crate) fn clients_name(&self, group: &str) -> String {
        format!("chaos-{self}-clients-{group}")
    }

    /// Name of the container that holds a node's address.
    pub(crate) fn anchor_name(&self, node: BrokerId) -> String {
        format!("chaos-{self}-{node}-anchor")
    }
}

impl fmt::Display for RunId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Digest of the settings that define a cluster. Include a new setting only when it is set, so that
/// kept clusters still match.
pub fn digest(spec: &ClusterConfig, request_log: bool) -> String {
    let ClusterConfig {
        kafka,
        layout,
        memory_bytes,
        heap_bytes,
        network,
        joining,
        links,
        disk,
        security,
        ..
    } = spec;
    let config = chaos_model::cluster::stored::encode(spec);
    // These texts are a stored format, which must not follow the names in the code.
    let layout = match layout {
        Layout::Combined { nodes } => format!("Combined {{ nodes: {nodes} }}"),
        Layout::Dedicated {
            brokers,
            controllers,
        } => format!("Dedicated {{ brokers: {brokers}, controllers: {controllers} }}"),
    };
    let network = match network {
        NetworkMode::Bridge => "Bridge",
        NetworkMode::Host => "Host",
    };
    let links = format!(
        "LinkNeeds {{ nodes: {}, clients: {} }}",
        links.nodes, links.clients
    );
    let disk = optional(disk.map(|disk| {
        format!(
            "SmallDisk {{ broker: BrokerId({}), size_bytes: {} }}",
            disk.broker, disk.size_bytes
        )
    }));
    let security = optional(security.as_ref().map(security_text));
    // The leading version distinguishes clusters that were built differently from the same
    // configuration.
    let text = format!(
        "3 {kafka} {layout} {config:?} {memory_bytes} {heap_bytes} {network} {joining} {links} \
         {disk} {security} {request_log}"
    );
    hex(&Sha256::digest(text.as_bytes())[..8])
}

fn security_text(SecuritySpec { tls, login, valid }: &SecuritySpec) -> String {
    let login = optional(login.as_ref().map(
        |Login {
             mechanism,
             user,
             password,
         }| {
            let password = match password {
                PasswordSource::Generated => "MadeUp".to_owned(),
                PasswordSource::Env(name) => format!("Env({name:?})"),
                PasswordSource::File(path) => format!("File({path:?})"),
            };
            format!("Login {{ mechanism: {mechanism:?}, user: {user:?}, password: {password} }}")
        },
    ));
    format!("SecuritySpec {{ tls: {tls}, login: {login}, valid: {valid:?} }}")
}

fn optional(text: Option<String>) -> String {
    text.map_or_else(|| "None".to_owned(), |text| format!("Some({text})"))
}

pub(crate) fn run_labels(run: &RunId, owner: &Owner) -> HashMap<String, String> {
    [
        (RUN, run.to_string()),
        (OWNER_PID, owner.pid.to_string()),
        (OWNER_START, owner.start_ticks.to_string()),
        (OWNER_PLACE, owner.place.to_label()),
    ]
    .map(|(name, value)| (name.to_owned(), value))
    .into()
}

/// Reads the owner back; `None` if a label is missing or unreadable.
pub(crate) fn owner_of(labels: &HashMap<String, String>) -> Option<Owner> {
    Some(Owner {
        pid: labels.get(OWNER_PID)?.parse().ok()?,
        start_ticks: labels.get(OWNER_START)?.parse().ok()?,
        place: Place::from_label(labels.get(OWNER_PLACE)?)?,
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use chaos_model::{LinkNeeds, SmallDisk};

    #[test]
    fn a_run_id_must_fit_into_a_host_name() {
        for good in [
            "a",
            "7f3a",
            "20261130t101500-rolling-restart",
            &"x".repeat(40),
        ] {
            assert_eq!(RunId::new(good).unwrap().as_str(), good);
        }
        for bad in [
            "",
            "-a",
            "a-",
            "Upper",
            "under_score",
            "dot.ted",
            "a/b",
            &"x".repeat(41),
        ] {
            assert!(
                matches!(RunId::new(bad), Err(ClusterError::BadRunId(_))),
                "{bad}"
            );
        }
    }

    #[test]
    fn fresh_ids_are_valid_and_differ() {
        let clock = Clock::manual();
        let first = RunId::fresh(&clock);
        clock.advance(std::time::Duration::from_micros(1));
        let second = RunId::fresh(&clock);
        assert_ne!(first, second);
        assert_eq!(RunId::new(first.as_str()).unwrap(), first);
    }

    #[test]
    fn an_owner_round_trips_through_labels() {
        let owner = Owner::current();
        let labels = run_labels(&RunId::new("r1").unwrap(), &owner);
        assert_eq!(owner_of(&labels), Some(owner));
        assert_eq!(labels[RUN], "r1");
        assert_eq!(owner_of(&HashMap::new()), None);
    }

    #[test]
    fn the_digest_changes_with_everything_that_changes_a_cluster() {
        let base = crate::fixtures::spec(Layout::Combined { nodes: 3 }, NetworkMode::Bridge);
        let others = [
            ClusterConfig {
                kafka: "4.0.2".into(),
                ..base.clone()
            },
            ClusterConfig {
                layout: Layout::Dedicated {
                    brokers: 3,
                    controllers: 1,
                },
                ..base.clone()
            },
            ClusterConfig {
                config: BTreeMap::from([("a".into(), "b".into())]),
                ..base.clone()
            },
            ClusterConfig {
                memory_bytes: 1 << 30,
                ..base.clone()
            },
            ClusterConfig {
                heap_bytes: 1 << 27,
                ..base.clone()
            },
            ClusterConfig {
                network: NetworkMode::Host,
                ..base.clone()
            },
            ClusterConfig {
                joining: 1,
                ..base.clone()
            },
            ClusterConfig {
                disk: Some(SmallDisk {
                    broker: BrokerId(1),
                    size_bytes: 64 << 20,
                }),
                ..base.clone()
            },
            ClusterConfig {
                links: LinkNeeds {
                    nodes: true,
                    ..LinkNeeds::default()
                },
                ..base.clone()
            },
            ClusterConfig {
                links: LinkNeeds {
                    clients: true,
                    ..LinkNeeds::default()
                },
                ..base.clone()
            },
        ];
        let mut digests: Vec<String> = others.iter().map(|spec| digest(spec, false)).collect();
        digests.push(digest(&base, false));
        digests.push(digest(&base, true));
        digests.sort();
        digests.dedup();
        assert_eq!(digests.len(), 12);
    }
}
