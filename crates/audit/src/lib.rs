//! Verifies after the run that the topics hold the records that were acknowledged to clients,
//! record by record.
//!
//! ```text
//! engine: outcomes --> ledger --+
//!                               +--> check (one partition, pure) --> events
//! kafka::fetch: batches --------+
//! ```
//!
//! A client's final outcome for each record (acknowledged, failed or indeterminate) goes to the
//! [`Ledger`], by producer, partition and sequence number. After the load, [`reader`] reads every
//! partition to its end, and [`check`] compares it with the ledger. Sequence numbers are stored as
//! `Sequences`, so that 10^8 records fit in memory.
//!
//! `engine` fills the ledger and `run` starts the audit. `load::payload` defines the record format,
//! and `analysis` explains lost records.
//!
//! It uses `common`, `kafka`, `model`, `recording` and `load`.

pub mod apps;
pub(crate) mod check;
pub mod committed;
pub mod consumed;
pub mod events;
pub mod flow;
pub mod ledger;
mod log;
mod lost;
pub mod reader;
pub mod sequences;
pub mod service;
#[cfg(test)]
mod tests;

pub use ledger::Ledger;
pub use ledger::{Index, Outcomes, PairOutcomes, ProducerEntry};
