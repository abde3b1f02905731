//! The lease that lets one run at a time change a cluster's brokers. It is on the cluster itself,
//! so that it holds across machines.
//!
//! It consists of empty topics with the run's prefix, so it needs only Create, Describe and Delete
//! there. This file has their names, and is pure. `claim` takes the lease, and `signals` releases
//! it and finds out whether its holder is running.

mod claim;
mod signals;
#[cfg(test)]
mod tests;

use std::fmt;

pub(super) use self::claim::{Claim, Claimant};
pub(super) use self::signals::{PING_TIMEOUT, Signals, answer_pings, refuses_deletion};
use super::ownership::{has_checksum, prefix_of, run_of};
use crate::owner::Owner;
use chaos_common::ids::TopicName;
use chaos_kafka::admin::ClusterView;

/// Of the user's and the host's name. The name of a topic has at most 249.
const NAME_CHARS_MAX: usize = 64;

/// What a topic of the lease means. The words are equally long, so a topic policy that accepts the
/// claim's name accepts the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
enum Role {
    #[display("lease")]
    Claim,
    /// Cancels a claim that cannot be deleted.
    #[display("ended")]
    Release,
    /// Asks the holder to show that it is running, by deleting this topic.
    #[display("ping{_0}")]
    Ping(usize),
    /// Cancels a ping that cannot be deleted.
    #[display("pong{_0}")]
    Pong(usize),
}

impl Role {
    fn parse(word: &str) -> Option<Self> {
        match word.split_at_checked(4)? {
            ("ping", number) => number.parse().ok().map(Self::Ping),
            ("pong", number) => number.parse().ok().map(Self::Pong),
            _ if word == "lease" => Some(Self::Claim),
            _ if word == "ended" => Some(Self::Release),
            _ => None,
        }
    }
}

/// Its topics are named `chaos-RUN-ROLE-RUN` and a suffix. The second run ID keeps them distinct
/// from the plan's topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lease {
    run: String,
    /// `-USER.HOST.PID`, unless a topic policy rejects that.
    suffix: String,
}

impl fmt::Display for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.holder() {
            Some((user, host, pid)) => {
                write!(f, "run {} (user {user} on {host}, process {pid})", self.run)
            }
            None => write!(f, "run {}", self.run),
        }
    }
}

/// Replaces every character that is not a letter, a digit or in `allowed`.
fn legal_name(name: &str, allowed: &[char]) -> String {
    name.chars()
        .take(NAME_CHARS_MAX)
        .map(|c| {
            if c.is_ascii_alphanumeric() || allowed.contains(&c) {
                c
            } else {
                '-'
            }
        })
        .collect()
}

impl Lease {
    /// The only form that release 1.2.0 recognises.
    pub(super) fn of_this_process(run: &str) -> Self {
        let Owner { pid, place, .. } = Owner::current();
        let user = std::env::var("USER")
            .unwrap_or_else(|_| rustix::process::getuid().as_raw().to_string());
        Self {
            run: run.to_owned(),
            suffix: format!(
                "-{}.{}.{pid}",
                legal_name(&user, &[]),
                legal_name(&place.host, &['.'])
            ),
        }
    }

    /// The most informative first. The others suit a topic policy that limits a name's length or
    /// characters, or prescribes its end.
    fn candidates(run: &str, planned: Option<&TopicName>) -> Vec<Self> {
        let mut candidates = vec![
            Self::of_this_process(run),
            Self {
                run: run.to_owned(),
                suffix: String::new(),
            },
        ];
        if let Some(name) = planned.and_then(|name| name.as_str().strip_prefix(&prefix_of(run))) {
            candidates.push(Self {
                run: run.to_owned(),
                suffix: format!("-{name}"),
            });
        }
        candidates
    }

    fn parse(name: &TopicName) -> Option<(Role, Self)> {
        let run = run_of(name.as_str())?;
        let (word, rest) = name
            .as_str()
            .strip_prefix(&prefix_of(run))?
            .split_once('-')?;
        Some((
            Role::parse(word)?,
            Self {
                run: run.to_owned(),
                suffix: rest.strip_prefix(run)?.to_owned(),
            },
        ))
    }

    /// Whether the topic is part of any run's lease.
    pub(super) fn includes(name: &TopicName) -> bool {
        Self::parse(name).is_some()
    }

    pub(super) fn run(&self) -> &str {
        &self.run
    }

    /// The user, the host and the process ID.
    fn holder(&self) -> Option<(&str, &str, u32)> {
        let (user, rest) = self.suffix.strip_prefix('-')?.split_once('.')?;
        let (host, pid) = rest.rsplit_once('.')?;
        Some((user, host, pid.parse().ok()?))
    }

    fn name(&self, role: Role) -> TopicName {
        format!("{}{role}-{}{}", prefix_of(&self.run), self.run, self.suffix)
            .as_str()
            .into()
    }

    pub(super) fn topic(&self) -> TopicName {
        self.name(Role::Claim)
    }

    /// The topics whose metadata [`Self::is_held_in`] needs.
    pub(super) fn deciding_topics(&self) -> [TopicName; 2] {
        [self.name(Role::Claim), self.name(Role::Release)]
    }

    pub(super) fn is_held_in(&self, view: &ClusterView) -> bool {
        view.topic(&self.name(Role::Claim)).is_some()
            && view.topic(&self.name(Role::Release)).is_none()
    }

    /// The claims among these topics that have not been released.
    pub(super) fn all_among(topics: &[TopicName]) -> Vec<Self> {
        let mut held = Vec::new();
        for topic in topics {
            if let Some((Role::Claim, lease)) = Self::parse(topic)
                && !topics.contains(&lease.name(Role::Release))
            {
                held.push(lease);
            }
        }
        held
    }

    /// A mirrored copy of another cluster's lease is none.
    pub(super) fn all_in(view: &ClusterView) -> Vec<Self> {
        let topics = Vec::from_iter(
            view.topics
                .iter()
                .map(|topic| &topic.name)
                .filter(|name| Self::includes(name))
                .cloned(),
        );
        let mut held = Self::all_among(&topics);
        held.retain(|lease| {
            has_checksum(&lease.run, view.cluster_id.as_deref().unwrap_or_default())
        });
        held
    }

    /// What to do about it, as the hint of an error.
    pub(super) fn hint(&self) -> String {
        format!(
            "{self} holds the lease on changing the brokers; wait until it has ended\n  if it was \
             killed, run `chaos clean --bootstrap` where it ran; elsewhere, check the brokers \
             yourself and add --run {}",
            self.run
        )
    }
}
