//! Runs steps: schedules them, resolves their targets, confirms their effects and undoes them.
//!
//! ```text
//! plan's steps -> schedule (pure) -> lookup + target (the current nodes) -> inject -> observe (background) -> Observer
//!                                                                             |
//!                                                                           guard (undoes active faults)
//! ```
//!
//! A step fails if it changes nothing or its effect cannot be observed. `step` implements the kinds
//! of steps, and `run` calls this module through [`StepRunner`].

mod event;
pub(crate) mod footprint;
mod guard;
pub(crate) mod inject;
mod lookup;
pub(crate) mod operation;
mod poll;
mod runner;
pub(crate) mod schedule;
pub(crate) mod target;

#[cfg(test)]
pub(crate) mod fake;

pub(crate) use event::Outcome;
pub(crate) use guard::{Guards, UndoError, UndoKey};
#[cfg(test)]
pub(crate) use runner::StepResults;
pub(crate) use runner::StepRunner;
pub(crate) use target::ResolvedNode;

pub(crate) use event::{NumberedStep, StepObserver};
pub(crate) use guard::Undo;
pub(crate) use inject::Injector;
pub(crate) use poll::{PollResult, Poller, running};
pub(crate) use runner::{ADMIN_CLIENT_ID, Attempt, Confirmed, PROBE_CLIENT_ID};
