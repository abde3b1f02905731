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

pub(crate) use self::evidence::Message;
pub(crate) use self::fault::Trial;
pub(crate) use self::outcome::{Outcome, SymptomKind};
pub(crate) use self::search::{Budget, Search, Settings};
pub(crate) use self::summary::{FaultCoverage, FaultResult, Finding, Summary};
