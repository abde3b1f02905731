//! When records are due and what they hold: functions of the plan, its seed and the files that it names.
//!
//! Not here: clocks, sleeping, clients (`engine`). Nothing depends on the worker or the machine that runs a producer: the same plan and seed
//! give the same due times, keys and payloads anywhere. Called by `engine`; `payload::parse` by audits of what a topic holds.

pub mod arrivals;
pub(crate) mod content;
#[cfg(test)]
mod golden;
pub(crate) mod id;
pub mod keys;
pub mod payload;
pub mod seed;
