//! Orchestrates runs. This is the only module that depends on all the others.
//!
//! ```text
//! cli -> conductor -> load (phases) -> workloads
//!            |   \-> steps -> fault
//!            |-> workers -> worker::Fleet              with --workers
//!            |-> capabilities, topics, broker_config, started   before the load
//!            |-> layers -> probe (a thread)            metadata of the controller and brokers
//!            |-> brokers -> cluster, probe             once a second
//!            |-> stop_conditions (a thread)            [[abort-if]], and the end of the work
//!            |-> intake (a thread): files, analysis, screen (narrate)
//!            \-> metrics (a thread): serves the Prometheus page that intake sets
//! cli -> existing -> conductor                          with a prefix, on an existing cluster
//! cli -> compare -> series -> conductor                 one run after another, as in suite and capacity
//! cli -> bench -> series -> conductor                   overlapping runs of one plan (handover)
//! cli -> hunt -> series -> conductor                    generated plans that share one cluster
//! ```
//!
//! Steps are executed in `fault`, records are produced in `engine`, and events are interpreted in
//! `analysis`.

mod audit;
mod bench;
mod broker_config;
mod broker_warnings;
mod brokers;
mod capabilities;
mod capacity;
pub mod compare;
mod conductor;
mod contents;
mod disk;
mod dry_run;
mod error;
mod existing;
mod handover;
mod hunt;
mod intake;
mod layers;
mod load;
mod load_test;
mod machine;
mod metrics;
mod narrate;
mod options;
mod overlaps;
mod phases;
mod registry;
mod repair_watch;
mod requests;
mod scope;
mod series;
mod started;
mod steps;
mod stop;
mod stop_conditions;
mod suite;
mod supervisor;
#[cfg(test)]
mod tests;
mod topics;
mod workers;

pub(crate) use bench::BenchRunner;
pub(crate) use capacity::find_capacity;
pub(crate) use conductor::Ended;
pub(crate) use conductor::results_folder;
pub(crate) use contents::{Sample, Samples, is_template_file, samples, validate_records};
pub(crate) use disk::{DiskBudget, disk_use};
pub(crate) use dry_run::DryRun;
pub(crate) use error::RunError;
pub use existing::run_at;
pub(crate) use existing::{Existing, check as check_cluster};
pub(crate) use hunt::Hunt;
pub(crate) use load_test::MetricsEndpoints;
pub(crate) use options::Prepared;
pub use options::{Permissions, RunOptions, Site};
pub(crate) use series::Series;
pub(crate) use started::warnings;
pub use stop::{Stop, StopCause};
pub(crate) use suite::run_suite;
