//! `chaos` runs load and faults against real Kafka brokers. It shows what clients lose when the
//! cluster changes, for how long, and which layer delays the change.
//!
//! This library is internal to the program. An item is public only if a test, a benchmark or a tool
//! uses it, and any of them can change. `docs/architecture.md` describes the modules and their
//! order.

pub mod analyze;
pub mod audit;
mod bounded;
mod causes;
pub mod cli;
pub mod clock;
pub mod cluster;
mod confinement;
pub mod digits;
pub mod engine;
mod fault;
mod files;
mod grammar;
mod gzip;
mod hunt;
pub mod ids;
mod judge;
pub mod kafka;
pub mod load;
mod masking;
mod member;
pub mod model;
mod ordering;
pub mod plan;
mod probe;
mod properties;
pub mod record;
pub mod report;
mod retry;
pub mod run;
mod sorted_map;
mod step;
mod subprocess;
pub mod ui;
mod varint;
mod worker;
