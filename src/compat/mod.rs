//! The released Rust API and the released encodings, on top of the crate's own types.
//!
//! Many released types are closed, so releases stored newer features in their strings and old variants. Only this module knows how. It
//! converts once, at the public entry points, and the released paths re-export its types. New features need no change here.

pub(crate) mod fault;
mod primitive;
pub(crate) mod step;
pub(crate) mod stored;

pub use primitive::{NodeAct, Primitive};
