//! The released Rust API and the released encodings, on top of the crate's own types.
//!
//! Many released types are closed, so releases stored newer features in their strings and old variants. Only this module knows how. It
//! converts once, at the public entry points, and the released paths re-export its types. New features need no change here.

pub mod action;
pub mod cluster;
mod compare;
pub mod fault;
pub mod metric;
pub mod paths;
pub mod plan;
pub mod primitive;
pub mod run;
pub mod step;
pub mod stored;
pub mod target;
#[cfg(test)]
mod tests;

/// The released types that released step kinds convert themselves to. New kinds have no released form.
pub mod mirror {
    pub use super::action::Action;
    pub use super::primitive::{NodeAct, Primitive};
}
