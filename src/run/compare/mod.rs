//! Runs a comparison: several variants of one plan, each repeated, in an order that spreads machine
//! drift evenly over them.
//!
//! ```text
//! plan::vary (variants) -> manifest (order) -> folder (new or resumed) -> runner -> series, once per run
//!                                                                            \-> state: finished and unusable runs
//! folders of runs -> load -> analyze::compare::runs
//! ```
//!
//! The statistics are in `analysis::compare` and the reports in `report::compare`.

mod error;
mod folder;
pub(crate) mod gate;
mod grouping;
mod line;
mod load;
mod load_tests;
mod lock;
mod manifest;
mod metrics;
mod order;
mod runner;
mod schedules;
mod seconds;
mod state;

pub(crate) use error::CompareError;
pub(crate) use folder::{Opened, begun, empty_folder};
pub(crate) use grouping::{VariantFolders, from_variants, group_folders};
pub(crate) use load::load;
pub(crate) use load_tests::load_tests;
#[cfg(test)]
pub(crate) use manifest::MANIFEST;
pub use manifest::{Manifest, RUNS, RunEntry};
pub use order::Role;
pub(crate) use runner::ComparisonRunner;
pub(crate) use schedules::schedules;
pub use state::states;
pub(crate) use state::{State, count_set_aside};
