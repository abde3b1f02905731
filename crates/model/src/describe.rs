//! Formats step arguments for timelines, progress lines and reports.

use std::fmt;

use super::secret::mask_properties;
use super::units::{show_duration, show_size};
use super::{
    Ceiling, ClientFault, Condition, Layout, LimitChange, PropertyChange, Reassignment,
    Replication, Reshape,
};
use chaos_common::digits::joined;
use chaos_common::ids::BrokerId;

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::IsrFull => f.write_str("isr-full"),
            Self::LeaderOf {
                partition,
                is: None,
            } => write!(f, "leader-of({partition})"),
            Self::LeaderOf {
                partition,
                is: Some(id),
            } => write!(f, "leader-of({partition}) is {id}"),
            Self::CaughtUp => f.write_str("caught-up"),
            Self::Elapsed(time) => f.write_str(&show_duration(*time)),
            Self::ClientsRecovered => f.write_str("clients-recovered"),
            Self::AppsRecovered(_) => f.write_str("apps-recovered"),
            Self::AppsCommitted(_) => f.write_str("apps-committed"),
            Self::AppsMet(_) => f.write_str("apps-met"),
            Self::GroupsStable => f.write_str("groups-stable"),
        }
    }
}

impl fmt::Display for LimitChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cores = |ceiling| match ceiling {
            Ceiling::AtMost(thousandths) => format!("cpus {}", thousandths as f64 / 1000.0),
            Ceiling::Usual => "cpus none".to_owned(),
        };
        let memory = |ceiling| match ceiling {
            Ceiling::AtMost(bytes) => format!("memory {}", show_size(bytes)),
            Ceiling::Usual => "memory none".to_owned(),
        };
        f.write_str(&joined(
            self.cpu_thousandths
                .map(cores)
                .into_iter()
                .chain(self.memory_bytes.map(memory)),
            ", ",
        ))
    }
}

impl Layout {
    /// Describes the nodes. In ZooKeeper mode, the layout's controllers are ZooKeeper servers.
    pub fn describe(self, uses_zookeeper: bool) -> String {
        match self {
            Self::Dedicated {
                brokers,
                controllers,
            } if uses_zookeeper => {
                format!(
                    "{} and {}",
                    range("broker", 1, brokers),
                    range("ZooKeeper server", brokers + 1, brokers + controllers)
                )
            }
            _ => self.to_string(),
        }
    }
}

impl fmt::Display for Layout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Combined { nodes: 1 } => f.write_str("node 1 (broker and controller)"),
            Self::Combined { nodes } => {
                write!(f, "nodes 1 to {nodes} (combined brokers and controllers)")
            }
            Self::Dedicated {
                brokers,
                controllers,
            } => {
                write!(
                    f,
                    "{} and {}",
                    range("broker", 1, *brokers),
                    range("controller", brokers + 1, brokers + controllers)
                )
            }
        }
    }
}

/// `brokers 1 to 3`, or `broker 1`.
fn range(noun: &str, first: u16, last: u16) -> String {
    if first == last {
        format!("{noun} {first}")
    } else {
        format!("{noun}s {first} to {last}")
    }
}

impl fmt::Display for Replication {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Factor(factor) => write!(f, "replication {factor}"),
            Self::Assignment(rows) => write!(f, "assignment [{}]", bracketed(rows)),
        }
    }
}

impl fmt::Display for ClientFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::Slow(pace) = self else {
            return f.write_str(
                Self::NAMED
                    .iter()
                    .find(|(fault, _)| fault == self)
                    .map_or("", |(_, word)| word),
            );
        };
        let delay = (!pace.delay.is_zero()).then(|| format!("delay {}", show_duration(pace.delay)));
        let jitter =
            (!pace.jitter.is_zero()).then(|| format!("jitter {}", show_duration(pace.jitter)));
        let rate = pace
            .bytes_per_second
            .map(|rate| format!("rate {}/s", show_size(rate.get())));
        f.write_str(
            &[delay, jitter, rate]
                .into_iter()
                .flatten()
                .collect::<Vec<_>>()
                .join(", "),
        )
    }
}

impl fmt::Display for Reshape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let config = self.config.as_ref().map(|config| {
            let each: Vec<String> = mask_properties(config)
                .iter()
                .map(|(key, value)| format!("{key} = {value}"))
                .collect();
            if each.is_empty() {
                "no properties".to_owned()
            } else {
                each.join(", ")
            }
        });
        let partitions = self
            .partitions
            .map(|partitions| format!("{partitions} partitions"));
        let parts: Vec<String> = partitions
            .into_iter()
            .chain(self.replication.as_ref().map(ToString::to_string))
            .chain(config)
            .collect();
        if parts.is_empty() {
            f.write_str("as it was")
        } else {
            f.write_str(&parts.join(", "))
        }
    }
}

impl fmt::Display for Reassignment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::One(_, replicas) => write!(f, "to [{}]", join(replicas)),
            Self::Each(rows) => write!(f, "to {}", bracketed(rows)),
            Self::Over(brokers) if brokers.is_empty() => f.write_str("over all brokers"),
            Self::Over(brokers) => write!(f, "over brokers {}", join(brokers)),
        }
    }
}

impl fmt::Display for PropertyChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let set = mask_properties(&self.set)
            .into_iter()
            .map(|(key, value)| format!("{key} = {value}"));
        let unset = self.unset.iter().map(|key| format!("unset {key}"));
        f.write_str(&set.chain(unset).collect::<Vec<_>>().join(", "))
    }
}

fn bracketed(rows: &[Vec<BrokerId>]) -> String {
    joined(rows.iter().map(|row| format!("[{}]", join(row))), ", ")
}

pub fn join<T: fmt::Display>(items: &[T]) -> String {
    joined(items, ", ")
}
