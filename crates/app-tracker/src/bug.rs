//! Client bugs. Their codes are an interface: `run.json` holds them.

use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum BugKind {
    WrongLeader,
    NoRefresh,
    MetadataStorm,
    EndlessRefresh,
    NoReconnectBackoff,
    NoRebootstrap,
    RequestLoop,
    EvictionLoop,
    CommitRewind,
    OffsetJump,
    NoRetry,
    FetchAfterCommit,
    RebalanceLoop,
    NoExit,
    Leak,
    Spin,
    NoRetryBackoff,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Bug {
    pub bug: BugKind,
    pub at_ms: i64,
    pub evidence: String,
}
