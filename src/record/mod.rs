//! The output of a run: events, histograms, the results directory, and the files that are derived directly from events.
//!
//! ```text
//! engines, steps, phases -> FactSink -> FactSource -> Files   (run/ drives it; one tick a second)
//!                                          \-> analyze
//! ```
//!
//! `analyze` interprets the events, and `report` writes the files that depend on that analysis.

pub(crate) mod apps;
pub mod audit;
pub mod broker;
pub mod consumers;
pub(crate) mod course;
pub(crate) mod detected;
pub(crate) mod effects;
pub mod error;
pub mod error_sums;
pub mod fact;
pub mod files;
pub mod folder;
pub(crate) mod format;
pub(crate) mod groups;
pub mod histogram;
pub mod last;
pub mod layer;
mod phase;
pub mod process;
pub mod read;
pub mod requesters;
pub mod run;
pub mod second;
pub mod sink;
pub mod step;
pub(crate) mod workers;

#[cfg(test)]
pub(crate) mod sample;
