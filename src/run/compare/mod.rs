//! Runs a comparison: several variants of one plan, each repeated, in an order that spreads machine drift evenly over them.
//!
//! ```text
//! plan::vary (variants) -> manifest (order) -> folder (new or resumed) -> runner -> series, once per run
//!                                                                            \-> state: finished and unusable runs
//! folders of runs -> load -> analyze::compare::runs
//! ```
//!
//! The statistics are in `analyze::compare` and the reports in `report::compare`.

mod error;
mod folder;
pub mod gate;
mod grouping;
mod line;
mod load;
mod load_tests;
mod lock;
mod manifest;
mod metrics;
mod order;
mod pace;
mod runner;
mod schedules;
mod seconds;
mod state;

pub use error::CompareError;
pub use folder::{Opened, begun, empty_folder};
pub use grouping::{VariantFolders, from_variants, of_folders};
pub use load::{Loaded, load};
pub use load_tests::load_tests;
pub use manifest::{MANIFEST, Manifest, RUNS, RunEntry, VariantEntry};
pub use order::Role;
pub use pace::{Pace, describe_time};
pub use runner::ComparisonRunner;
pub use schedules::schedules;
pub use state::{State, count_set_aside, states};
