//! The causes that an outage can have, and the mechanisms behind them. They are the same for every
//! kind of client.
//!
//! It uses `common` and `recording`.

mod cause;
mod segment;

pub use cause::{Cause, code};
pub use segment::{Observed, Origin, OutageSegment, Reason, Why, is_first_fetch, reason};
