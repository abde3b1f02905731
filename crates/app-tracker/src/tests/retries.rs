//! Clients that repeat a commit while their coordinator is loading.

use super::*;

/// The attempts of a reported series. Each commit has its time, its offset, and whether it fails.
fn reported(commits: impl IntoIterator<Item = (u64, i64, bool)>, killed_ms: u64) -> Option<u32> {
    let mut script = Script::new(Role::App);
    for (ms, offset, fails) in commits {
        script.exchange(
            ms,
            ApiKey::OffsetCommit,
            commit(offset),
            fails.then_some(ErrorCode(14)),
        );
    }
    script.kill(killed_ms);
    let attempts = |event| {
        if let AppEvent::RetriedWithoutBackoff { attempts, .. } = event {
            Some(attempts)
        } else {
            None
        }
    };
    script.events(9_000).into_iter().find_map(attempts)
}

#[test]
fn only_giving_up_after_retries_without_any_backoff_is_reported() {
    let failing =
        |count: u64, step_ms: u64| (0..count).map(move |nth| (1_000 + nth * step_ms, 7, true));
    assert_eq!(reported(failing(6, 2), 8_000), Some(6));
    assert_eq!(reported(failing(6, 100), 8_000), None, "it backs off");
    assert_eq!(reported(failing(3, 2), 8_000), None, "too few");
    assert_eq!(
        reported(failing(6, 2).chain([(1_500, 7, true)]), 8_000),
        None,
        "it backs off later"
    );
    assert_eq!(
        reported(failing(6, 2).chain([(1_012, 7, false)]), 8_000),
        None,
        "it succeeds"
    );
    assert_eq!(
        reported(
            failing(6, 2).map(|(ms, ..)| (ms, ms.cast_signed(), true)),
            8_000
        ),
        None,
        "these are different commits"
    );
    assert_eq!(
        reported(failing(6, 2), 1_011),
        None,
        "it was killed meanwhile"
    );
}
