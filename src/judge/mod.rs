//! Judges applications. Pure: a history and the cluster's events go in, and facts and findings come out.
//!
//! ```text
//! Input -> Tracker -> facts: connections, reads, writes, membership, transactions -> events
//!                  -> checkers of recovery and of single requests                 -> events
//! events, and the segments of each outage -> checkers of counts                   -> bugs
//! ```
//!
//! A threshold is a private constant of the file that has its rule.

mod access;
mod backlog;
pub(crate) mod bug;
pub(crate) mod cause;
pub(crate) mod checkers;
mod connection;
mod coordinators;
mod evidence;
pub(crate) mod history;
mod in_flight;
mod input;
mod instance;
pub(crate) mod loops;
mod membership;
mod other_members;
mod outbox;
mod outputs;
pub(crate) mod overload;
mod pace;
mod pending;
mod positions;
pub(crate) mod processes;
mod read;
mod reads;
mod rhythm;
mod rules;
mod seconds;
pub(crate) mod segment;
#[cfg(test)]
mod tests;
pub(crate) mod timing;
mod totals;
mod tracker;
mod transactions;
mod versions;
mod wait;
mod writes;

pub(crate) use self::input::{Ending, Input, LeaderPoll, LogOffsets, Settings};
pub(crate) use self::outbox::Role;
pub(crate) use self::tracker::Tracker;
