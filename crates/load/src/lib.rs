//! Generates the due times, keys and values of records for `engine`. The audit reads values back
//! with `payload::parse`.
//!
//! They depend only on the plan, its seed and the files that it names, so they are the same on any
//! worker or machine.
//!
//! It uses `common`, `model` and the record formats of `kafka`.

pub mod arrivals;
pub mod content;
#[cfg(test)]
mod golden;
pub mod id;
pub mod keys;
pub mod payload;
pub mod seed;

#[cfg(fuzzing)]
pub use content::fuzz::fuzz as fuzz_content;
