//! What every other crate needs: the clock, typed IDs, numbers in words, bounded buffers, reading
//! users' files, and the masking of secrets.
//!
//! It uses no other crate.

pub mod bounded;
pub mod clock;
pub mod digits;
pub mod files;
pub mod gzip;
pub mod ids;
pub mod masking;
pub mod ordering;
pub mod retry;
pub mod sorted_map;
pub mod subprocess;
pub mod varint;
