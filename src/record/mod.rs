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
pub(crate) mod broker_second;
pub(crate) mod bulk;
pub(crate) mod channel;
pub mod consumers;
pub(crate) mod counts;
pub(crate) mod course;
pub(crate) mod detected;
pub(crate) mod effects;
pub mod error;
pub mod error_sums;
pub(crate) mod event;
pub(crate) mod event_reader;
pub(crate) mod evidence;
pub mod files;
pub mod folder;
pub(crate) mod format;
pub(crate) mod groups;
pub mod histogram;
pub(crate) mod layer_events;
pub(crate) mod load_test;
mod phase;
pub mod process;
pub mod requesters;
pub mod run;
pub mod second;
pub mod step;
pub(crate) mod unapplied;
pub(crate) mod workers;

pub use crate::compat::paths::broker;
pub use crate::compat::paths::fact;
pub use crate::compat::paths::last;
pub use crate::compat::paths::layer;
pub use crate::compat::paths::read;
pub use crate::compat::paths::sink;

#[cfg(test)]
pub(crate) mod sample;

#[cfg(fuzzing)]
pub use evidence::fuzz::fuzz as fuzz_log;
