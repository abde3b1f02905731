//! The values and phrases of which an explanation consists. They know nothing of how a cause is
//! found, so that `evidence`, `layers` and `incident` can all use them.

pub mod model;
pub(super) mod phrases;
