//! The output of a run: events, histograms, the results directory, and the files that are derived
//! directly from events.
//!
//! ```text
//! engines, steps, phases -> EventSink -> EventSource -> Files   (`run` drives it; one tick a second)
//!                                            \-> analysis
//! ```
//!
//! `analysis` interprets the events, and `report` writes the files that depend on that analysis.
//!
//! It uses `common`, and of `kafka` only the names of APIs and errors.

pub mod apps;
pub mod audit;
pub mod broker_second;
pub mod bulk;
pub mod channel;
pub mod consumers;
pub mod counts;
pub mod detected;
pub mod effects;
pub mod error;
pub mod error_sums;
pub mod event;
pub mod event_reader;
pub mod evidence;
pub mod files;
pub mod folder;
pub mod format;
pub mod groups;
pub mod histogram;
mod join;
pub mod layer_events;
pub mod load_test;
pub mod migrate;
mod phase;
pub(crate) mod process;
pub mod requesters;
pub mod run;
pub mod second;
pub mod step;
pub mod steps;
pub mod unapplied;
pub mod workers;

#[cfg(any(test, feature = "fixtures"))]
pub mod sample;

#[cfg(fuzzing)]
pub use evidence::fuzz::fuzz as fuzz_log;
