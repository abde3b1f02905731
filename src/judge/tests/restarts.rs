//! A supervised writer, whose process is started again after each exit.

use super::*;

/// Whether a crash loop is reported, and the second in which the run ends. The steps end after 10 s, and the planned run after 15 s.
fn judged(exits: impl Fn(u64) -> bool) -> (bool, u64) {
    let outcome = Script::new(Role::App).run(10_000, |script, ms| {
        if ms % 1_000 == 0 && exits(ms / 1_000) {
            script.apply(ms, Input::Exited(Exit { code: Some(1), is_restarted: true, ..Exit::default() }));
            script.start(ms);
        }
        script.write(ms, 1, ms.cast_signed());
    });
    assert_eq!(outcome.stalls, []);
    (outcome.events.contains(&AppEvent::CrashLoop), outcome.ended_ms / 1_000)
}

#[test]
fn only_exits_that_go_on_after_the_faults_are_a_crash_loop() {
    assert_eq!(judged(|second| second < 10), (false, 15));
    // The last process must live 1.5 times as long as the one before it, and 5 s more.
    assert_eq!(judged(|second| second % 2 == 0 && second <= 20), (false, 28));
    // The first exit after a failover of 15 s decides.
    assert_eq!(judged(|second| second % 2 == 0), (true, 26));
    assert_eq!(judged(|second| second % 6 == 0), (true, 30));
}
