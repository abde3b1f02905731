//! The producer without its sockets: (state, event, now) -> actions.
//!
//! It is a single state machine because several rules of the Java client span its parts: no Produce
//! requests are sent while a Metadata request is due, and a disconnect fails batches, counts as a
//! failed refresh and triggers another. [`client::ProducerCore`] holds the state; `metadata_flow`,
//! `producer_id_flow`, `produce_flow` and `split` implement its behaviour. `net` drives it.

pub mod accumulator;
mod adaptive;
pub(crate) mod backoff;
pub(crate) mod batch;
pub(crate) mod client;
mod compression_config;
pub(crate) mod compression_ratio;
pub mod config;
pub(crate) mod connections;
pub(crate) mod failure;
mod in_flight;
pub(crate) mod interest;
mod leader_hints;
pub(crate) mod memory;
pub mod metadata;
mod metadata_flow;
pub(crate) mod numbering;
pub mod open_batch;
pub(crate) mod output;
pub mod partitioner;
pub mod problems;
mod produce_flow;
pub(crate) mod producer_id;
mod producer_id_flow;
pub(crate) mod sequences;
mod split;
mod topic_queues;

#[cfg(test)]
mod tests;
