//! The producer without its sockets: (state, event, now) -> actions.
//!
//! It is a single state machine because several rules of the Java client span its parts: no Produce requests are sent while a Metadata
//! request is due, and a disconnect fails batches, counts as a failed refresh and triggers another. [`client::ProducerCore`] holds the
//! state; `metadata_flow`, `producer_id_flow`, `produce_flow` and `split` implement its behaviour. `net` drives it.

pub mod accumulator;
mod adaptive;
pub mod backoff;
pub mod batch;
pub mod client;
mod compression_config;
pub mod compression_ratio;
pub mod config;
pub mod connections;
pub mod failure;
mod in_flight;
pub mod interest;
mod leader_hints;
pub mod memory;
pub mod metadata;
mod metadata_flow;
pub mod numbering;
pub mod open_batch;
pub mod output;
pub mod partitioner;
pub mod problems;
mod produce_flow;
pub mod producer_id;
mod producer_id_flow;
pub mod sequences;
mod split;
mod topic_queues;

#[cfg(test)]
mod tests;
