//! What the coordinator observes of a worker process.

use serde::{Deserialize, Serialize};

/// An observation of the worker that [`TimedEvent::worker`](super::event::TimedEvent::worker)
/// names. Read it through its serialised form.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WorkerEnvelope {
    #[serde(flatten)]
    pub event: WorkerEvent,
    /// The bound on the error of the worker's times so far.
    pub clock_error_us: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum WorkerEvent {
    Started {
        /// Its process or pod.
        name: String,
        producers: u32,
        requesters: u32,
        members: u32,
        /// How far its system clock is ahead of the coordinator's. No measurement depends on it.
        system_clock_offset_us: i64,
    },
    /// All its events and outcomes have arrived.
    Finished,
    Lost {
        reason: String,
    },
}
