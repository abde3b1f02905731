//! A consumer group member as a process: its protocol, how it is launched and signalled, and the
//! librdkafka program itself.
//!
//! `engine::members` interprets its events. The Java program is in `clients/java`.
//!
//! It uses `common`, `model`, `recording`, `load` and `cluster`.

pub mod control;
pub mod heartbeat;
pub mod launch;
#[cfg(feature = "librdkafka")]
pub mod librdkafka_errors;
#[cfg(feature = "librdkafka")]
pub mod librdkafka_evidence;
#[cfg(feature = "librdkafka")]
pub mod program;
pub mod protocol;
#[cfg(feature = "librdkafka")]
pub mod transaction;
