//! The files of the repository that are compiled into the program, as `(path, content)` in the
//! order of their paths. The links beside `build.rs` bring them into this crate's package.
//!
//! Uses no other crate.

/// The plans in `plans/`.
pub const PLANS: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/plans.rs"));

/// Every file in `images/kafka` and `clients/java`.
pub const IMAGE_SOURCES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/image_sources.rs"));
