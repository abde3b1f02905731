//! Runs steps: schedules them, resolves their targets, confirms their effects and undoes them.
//!
//! ```text
//! plan's steps -> schedule (pure) -> lookup + target (the current nodes) -> inject -> observe (background) -> Observer
//!                                                                             |
//!                                                                           guard (undoes active faults)
//! ```
//!
//! A step fails if it changes nothing or its effect cannot be observed. This crate has the kinds
//! of steps, and `run` calls this module through [`StepRunner`].

mod event;
pub mod footprint;
mod guard;
pub(crate) mod inject;
mod lookup;
pub mod operation;
mod poll;
mod runner;
pub(crate) mod schedule;
pub(crate) mod target;

#[cfg(any(test, feature = "fixtures"))]
pub mod fake;

pub use event::Outcome;
pub use guard::UndoKey;
pub use guard::{Guards, UndoError};
#[cfg(test)]
pub(crate) use runner::StepResults;
pub use runner::StepRunner;
pub use target::ResolvedNode;

pub use event::{NumberedStep, StepObserver};
pub(crate) use guard::Undo;
pub(crate) use inject::Injector;
pub(crate) use poll::{PollResult, Poller, running};
pub(crate) use runner::{ADMIN_CLIENT_ID, Attempt, Confirmed, PROBE_CLIENT_ID};
