//! The output of a run: events, histograms, the results directory, and the files that are derived
//! directly from events.
//!
//! ```text
//! engines, steps, phases -> FactSink -> FactSource -> Files   (run/ drives it; one tick a second)
//!                                          \-> analyze
//! ```
//!
//! `analyze` interprets the events, and `report` writes the files that depend on that analysis.

pub(crate) mod apps;
pub(crate) mod audit;
pub(crate) mod broker_second;
pub(crate) mod bulk;
pub mod channel;
pub(crate) mod consumers;
pub(crate) mod counts;
pub(crate) mod detected;
pub(crate) mod effects;
pub(crate) mod error;
pub(crate) mod error_sums;
pub mod event;
pub mod event_reader;
pub(crate) mod evidence;
pub mod files;
pub mod folder;
pub(crate) mod format;
pub(crate) mod groups;
pub mod histogram;
mod join;
pub mod layer_events;
pub(crate) mod load_test;
pub(crate) mod migrate;
mod phase;
pub(crate) mod process;
pub(crate) mod requesters;
pub(crate) mod run;
pub(crate) mod second;
pub(crate) mod step;
pub mod steps;
pub(crate) mod unapplied;
pub(crate) mod workers;

#[cfg(test)]
pub(crate) mod sample;

#[cfg(fuzzing)]
pub use evidence::fuzz::fuzz as fuzz_log;
