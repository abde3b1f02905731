//! The values that incidents share with damage, consumer groups and load tests. `run.json` holds them.

use serde::Serialize;

use crate::judge::cause::Cause;

#[derive(Clone, Debug, Serialize)]
pub(crate) struct CauseSegment {
    pub(crate) cause: Cause,
    pub(crate) layer: Option<String>,
    pub(crate) node: Option<i32>,
    pub(crate) start_ms: i64,
    pub(crate) duration_ms: i64,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Advice {
    pub(crate) setting: String,
    /// Its value in this run; `None`: unknown.
    pub(crate) value: Option<String>,
    pub(crate) change: String,
    pub(crate) trade_off: String,
    /// A shell command that measures the change. `None` if the plan cannot vary the setting.
    pub(crate) command: Option<String>,
}
