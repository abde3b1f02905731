//! The causes that an outage can have, and the mechanisms behind them. They are the same for every
//! kind of client.

mod cause;
mod segment;

pub(crate) use cause::{Cause, code};
pub(crate) use segment::{Observed, Origin, OutageSegment, Reason, Why, is_first_fetch, reason};
