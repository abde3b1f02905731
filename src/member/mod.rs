//! A consumer group member as a process: its protocol, how it is launched and signalled, and the
//! librdkafka program itself.
//!
//! `engine::members` interprets its events. The Java program is in `clients/java`.

pub(crate) mod control;
pub(crate) mod heartbeat;
pub(crate) mod launch;
#[cfg(feature = "librdkafka")]
pub(crate) mod librdkafka_evidence;
#[cfg(feature = "librdkafka")]
pub(crate) mod program;
pub(crate) mod protocol;
#[cfg(feature = "librdkafka")]
pub(crate) mod transaction;
