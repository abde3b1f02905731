//! What a run leaves for people and programs: the summary at the end ([`text`]), `run.json` ([`json`]), and the writer that keeps a run's
//! folder complete while it goes ([`results`]), JUnit's form of it ([`junit`]), the reader of a folder that a run has left ([`replay`]),
//! figures for Prometheus while it goes ([`exposition`]); and the same of several runs that were compared ([`compare`]).
//!
//! Nothing is computed here that `analyze` could compute. Used by `run/` (live) and by `chaos report` (from the file).

mod app_files;
pub(crate) mod capacity;
pub mod compare;
pub mod exposition;
pub(crate) mod forecast;
mod group_files;
pub(crate) mod headline;
pub mod html;
pub(crate) mod hunt;
mod incidents;
pub mod json;
pub mod junit;
pub(crate) mod markdown;
pub mod replay;
pub mod results;
pub(crate) mod scorecard;
mod sections;
pub(crate) mod summary;
pub mod text;
