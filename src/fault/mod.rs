//! Runs steps: what fires when, on whom, whether it took effect, and how to undo it.
//!
//! ```text
//! plan's steps -> schedule (pure) -> lookup + target (who is that now?) -> inject -> observe (background) -> Observer
//!                                                                            |
//!                                                                          guard (heals what is still in force)
//! ```
//!
//! A step that changed nothing, or that nobody could see from outside, fails. Not here: what each kind does (`step`), what it
//! costs clients (`analyze`), which containers there are (`cluster`). Called by `run` through [`StepRunner`].

mod event;
mod guard;
pub(crate) mod inject;
mod lookup;
pub(crate) mod operation;
mod runner;
pub mod schedule;
pub mod target;
mod watch;

#[cfg(test)]
pub(crate) mod fake;
#[cfg(test)]
mod tests;

pub use crate::compat::fault::{FailedStep, StepEvent, StepInfo, StepSink, StepsSummary, What};
pub use crate::compat::primitive::{NodeAct, Primitive};
pub use event::{Outcome, Scope};
pub use guard::{Guards, Heal, HealError, HealFailure};
pub use runner::StepRunner;
pub use target::ResolvedNode;

pub(crate) use event::{NumberedStep, Observer};
pub(crate) use guard::Undo;
pub(crate) use inject::Hands;
pub(crate) use runner::{ADMIN_CLIENT_ID, Attempt, Confirmed, PROBE_CLIENT_ID};
pub(crate) use watch::{Look, Watch};
