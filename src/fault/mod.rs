//! Runs steps: schedules them, resolves their targets, confirms their effects and undoes them.
//!
//! ```text
//! plan's steps -> schedule (pure) -> lookup + target (the current nodes) -> inject -> observe (background) -> Observer
//!                                                                             |
//!                                                                           guard (undoes active faults)
//! ```
//!
//! A step fails if it changes nothing or its effect cannot be observed. `step` implements the kinds of steps, and `run` calls this module
//! through [`StepRunner`].

mod event;
pub mod footprint;
mod guard;
pub mod inject;
mod lookup;
pub mod operation;
mod poll;
mod runner;
pub mod schedule;
pub mod target;

#[cfg(test)]
pub mod fake;

pub use event::{Outcome, Scope};
pub use guard::{Guards, UndoError, UndoKey};
#[cfg(test)]
pub use runner::StepResults;
pub use runner::StepRunner;
pub use target::ResolvedNode;

pub use event::{NumberedStep, StepObserver};
pub use guard::Undo;
pub use inject::Injector;
pub use poll::{PollResult, Poller, running};
pub use runner::{ADMIN_CLIENT_ID, Attempt, Confirmed, PROBE_CLIENT_ID};
