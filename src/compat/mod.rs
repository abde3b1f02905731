//! The released Rust API and the released encodings, on top of the crate's own types.
//!
//! Many released types are closed, so releases stored newer features in their strings and old variants. Only this module knows how. It
//! converts once, at the public entry points, and the released paths re-export its types. New features need no change here.

pub(crate) mod action;
pub(crate) mod cluster;
mod compare;
pub(crate) mod fault;
pub(crate) mod metric;
pub(crate) mod paths;
pub(crate) mod plan;
pub(crate) mod primitive;
pub(crate) mod run;
pub(crate) mod step;
pub(crate) mod stored;
pub(crate) mod target;
#[cfg(test)]
mod tests;

/// The released types that released step kinds convert themselves to. New kinds have no released form.
pub(crate) mod mirror {
    pub(crate) use super::action::Action;
    pub(crate) use super::primitive::{NodeAct, Primitive};
}
