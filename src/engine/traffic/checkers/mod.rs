//! The properties that need single requests or offsets. Those that need only per-second counts are in `analyze::apps::checkers`.

pub(super) mod commit_rewind;
pub(super) mod crash_loop;
pub(super) mod fetch_after_commit;
pub(super) mod liveness;
pub(super) mod no_retry;
pub(super) mod offset_jump;
