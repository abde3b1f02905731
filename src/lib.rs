//! `chaos` runs load and faults against real Kafka brokers. It shows what clients lose when the cluster changes, for how long, and which
//! layer delays the change.
//!
//! This library is internal to the program. An item is public only if a test, a benchmark or a tool uses it, and any of them can change.
//! `docs/architecture.md` describes the modules and their order.

pub mod analyze;
pub mod audit;
pub mod bounded;
pub mod cli;
pub mod clock;
pub mod cluster;
pub mod digits;
pub mod engine;
pub mod fault;
pub mod files;
pub mod grammar;
pub mod gzip;
pub mod hunt;
pub mod ids;
pub mod judge;
pub mod kafka;
pub mod load;
pub mod masking;
pub mod member;
pub mod model;
pub mod ordering;
pub mod plan;
pub mod probe;
pub mod properties;
pub mod record;
pub mod report;
pub mod run;
pub mod sorted_map;
pub mod step;
pub mod subprocess;
pub mod ui;
pub mod varint;
pub mod worker;
