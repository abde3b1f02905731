//! `chaos` runs load and faults against real Kafka brokers. It shows what clients lose when the
//! cluster changes, for how long, and which layer delays the change.
//!
//! This crate has the commands (`cli`), the conductor of a run (`run`) and its progress display
//! (`ui`), and may use every crate in `crates/`. `docs/architecture.md` describes them. All of them
//! are internal to the program, and any of their items can change.

pub mod cli;
pub mod run;
pub mod ui;
