//! Sockets and timers for the producer and for admin requests. Every wait has a timeout.
//!
//! [`producer::Producer`] is the load-generating client, with one driver task each. [`rpc`] sends
//! admin requests, [`traffic`] counts them, [`exhausted`] counts connections that failed for lack
//! of file descriptors, and [`security`] implements TLS and SASL.

mod appender;
pub mod connector;
mod doorbell;
mod driver;
pub mod exhausted;
pub mod failed;
mod link;
#[cfg(test)]
mod loom_tests;
pub mod producer;
pub mod resolver;
pub mod rpc;
pub mod security;
mod shared;
pub mod tcp;
pub mod traffic;

/// The doorbell's synchronization primitives. The loom test in `loom_tests` substitutes its own.
mod parts {
    pub(super) use std::sync::atomic::{AtomicBool, Ordering};

    pub(super) use futures_util::task::AtomicWaker;
}

#[cfg(any(test, feature = "fixtures"))]
pub mod fake;
#[cfg(test)]
mod tests;
