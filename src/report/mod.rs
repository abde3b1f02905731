//! Renders results, both during a run and from stored events. The analysis itself is in `analyze`.
//!
//! - [`text`]: the terminal summary
//! - [`json`]: the file `run.json`
//! - [`junit`]: JUnit XML
//! - [`exposition`]: Prometheus metrics
//! - [`results`]: writes a run's directory during the run
//! - [`replay`]: reads it back
//! - [`compare`]: reports of comparisons

mod app_files;
pub(crate) mod bench;
pub(crate) mod capacity;
pub(crate) mod compare;
pub(crate) mod exposition;
pub(crate) mod forecast;
mod group_files;
pub(crate) mod headline;
pub mod html;
pub(crate) mod hunt;
mod incidents;
pub(crate) mod json;
pub mod junit;
pub(crate) mod markdown;
pub(crate) mod problem;
pub mod replay;
pub mod results;
pub(crate) mod scorecard;
mod sections;
pub(crate) mod summary;
pub(crate) mod text;
