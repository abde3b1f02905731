//! Follows what applications do, and finds their stalls and client bugs.
//!
//! Pure: a history and the cluster's events go in, and events and findings come out.
//!
//! It uses `common`, `kafka`, `model`, `recording`, `causes` and `audit`.
//!
//! # Terms
//!
//! - An *application* has numbered *instances*, each of which runs one process at a time.
//! - The *wire* is what the proxy sees between those processes and the brokers. It does not show
//!   what a client meant to send.
//! - The *history* is every [`Input`] with its time: the wire, the polls of leaders and
//!   coordinators, and the states of the processes.
//! - A record is *acknowledged* if a Produce response without an error reached the client. It is
//!   *rejected* if the error proves that it was not written, and has *failed* if it was then never
//!   sent again. After any other error, or without a response, it is *indeterminate*. An
//!   acknowledged record that the audit does not find in the log is *lost*.
//! - A partition's *progress* is its committed offset if the application commits as it works, and
//!   otherwise its fetch position. Readable records after it are *lag*. Offsets that the position
//!   passed without fetching them are *skipped*.
//! - Work is *pending* if it is known to wait: readable records, an unacknowledged batch, or an
//!   open transaction.
//! - A *stall* is a period in which pending work does not advance. It is an *outage* if it exceeds
//!   the run's threshold.
//! - The *allowance* is the time in which a correct client resumes, by its own timeouts and usual
//!   intervals. A stall that outlasts it is a *hang*. If the run ends earlier, the result is
//!   unknown.
//! - *Evidence* is an observation without a conclusion, such as an error or a waiting request. A
//!   *cause* explains a part of an outage, and a *client bug* is a violation of a property in
//!   [`checkers`].
//!
//! # Structure
//!
//! ```text
//! Input -> Tracker -> state: connections, reads, writes, membership, transactions -> events
//!                  -> checkers of recovery and of single requests                 -> events
//! events, and the segments of each outage -> checkers of counts                   -> bugs
//! ```
//!
//! A threshold is a private constant of the file that has its rule.

mod access;
mod backlog;
pub mod bug;
pub mod checkers;
mod connection;
mod coordinators;
mod downtime;
mod evidence;
pub mod history;
mod in_flight;
mod input;
mod instance;
mod last_failure;
pub mod loops;
mod membership;
mod other_members;
mod outbox;
mod outputs;
pub mod overload;
mod pace;
mod pending;
mod positions;
pub mod processes;
mod read;
mod readiness;
mod reads;
mod rejections;
mod rhythm;
mod rules;
mod seconds;
mod signals;
#[cfg(test)]
mod tests;
pub mod timing;
mod totals;
mod tracker;
mod transactions;
mod versions;
mod wait;
mod writes;

pub use self::input::{Ending, Input, LeaderPoll, LogOffsets, Settings};
pub use self::outbox::Role;
pub use self::readiness::TopicProgress;
pub use self::tracker::Tracker;
