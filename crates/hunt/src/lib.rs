//! The decisions of `chaos hunt`: which faults to try, what a trial shows, and how a symptom
//! becomes a finding. Pure.
//!
//! ```text
//! clean run -> catalog -> search trials -> suspect: isolate, confirm -> summary
//!                 ^------ requests seen in each recovery
//! ```
//!
//! A trial is an ordinary run of a generated plan. `run::hunt` runs them, and `report::hunt`
//! formats the summary.
//!
//! It uses `analysis` and the crates that that uses.

mod catalog;
mod evidence;
mod fault;
mod list;
mod notes;
mod outcome;
mod overlaps;
mod schedule;
mod search;
mod start_up;
mod steps;
mod summary;
mod suspect;
#[cfg(test)]
mod tests;

pub use self::evidence::Message;
pub use self::fault::Trial;
pub use self::outcome::{Outcome, SymptomKind};
pub use self::search::{Budget, Search, Settings};
pub use self::summary::{FaultCoverage, FaultResult, Finding, Summary};
