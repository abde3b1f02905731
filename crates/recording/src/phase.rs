//! The phases of a run.

use serde::{Deserialize, Serialize};

/// A phase of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Load outside the baseline.
    Warmup,
    /// The baseline.
    Steady,
    /// From the first step's time base until the last step is over.
    Steps,
    /// After the last step.
    Recovery,
    /// No more records are scheduled, and the run waits for outstanding ones.
    Drain,
    /// The end of the load.
    End,
}
