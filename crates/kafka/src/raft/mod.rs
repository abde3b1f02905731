//! The KRaft metadata log: its records, the image that they produce, and a tail that follows the
//! active controller.
//!
//! ```text
//! tail (tokio task) -> machine (pure: what to ask next) -> ledger (committed, pending) -> image <- record
//!        |                        \-> snapshot ------------------------------------------^
//!        |-> search (who leads)
//!        \-> fetch (requests and responses)
//! ```
//!
//! The tail fetches as a Raft observer, so it neither votes nor delays commits. It reports to one
//! [`TailObserver`]. Called by `probe`, which also queries the brokers for their view of the
//! metadata.

mod event;
mod fetch;
pub mod image;
mod local_log;
mod machine;
pub mod record;
#[cfg(any(test, feature = "fixtures"))]
pub mod sample;
mod search;
mod snapshot;
mod tail;

pub use event::{ImageReason, LogEntry, TailEvent, TailObserver, TailRecord};
#[cfg(any(test, feature = "fixtures"))]
pub use tail::fake;
pub use tail::{Tail, TailConfig};
