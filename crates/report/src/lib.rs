//! Renders results, both during a run and from stored events. The analysis itself is in `analysis`.
//!
//! - [`text`]: the terminal summary
//! - [`json`]: the file `run.json`
//! - [`junit`]: JUnit XML
//! - [`exposition`]: Prometheus metrics
//! - [`results`]: writes a run's directory during the run
//! - [`replay`]: reads it back
//! - [`compare`]: reports of comparisons
//!
//! It uses `analysis`, `hunt` and the types of their results.

mod app_files;
pub mod bench;
pub mod capacity;
pub mod compare;
pub mod document;
pub mod exposition;
pub mod forecast;
mod group_files;
pub(crate) mod headline;
pub mod html;
pub mod hunt;
mod incidents;
pub(crate) mod json;
pub mod junit;
pub mod markdown;
pub(crate) mod problem;
pub mod replay;
pub mod results;
pub mod scorecard;
mod sections;
pub mod summary;
pub mod text;
