//! A supervised writer, whose process is started again after each exit.

use super::*;

/// Whether a crash loop is reported, and the second in which the run ends. The steps end after
/// 10 s, and the planned run after 15 s.
fn judged(exits: impl Fn(u64) -> bool) -> (bool, u64) {
    let outcome = Script::new(Role::App).run(10_000, |script, ms| {
        if ms % 1_000 == 0 && exits(ms / 1_000) {
            script.apply(
                ms,
                Input::Exited(Exit {
                    code: Some(1),
                    is_restarted: true,
                    ..Exit::default()
                }),
            );
            script.start(ms);
        }
        script.write(ms, 1, ms.cast_signed());
    });
    assert_eq!(outcome.stalls, []);
    (
        outcome.events.contains(&AppEvent::CrashLoop),
        outcome.ended_ms / 1_000,
    )
}

#[test]
fn only_exits_that_go_on_after_the_faults_are_a_crash_loop() {
    assert_eq!(judged(|second| second < 10), (false, 15));
    // The last process must live 1.5 times as long as the one before it, and 5 s more.
    assert_eq!(
        judged(|second| second % 2 == 0 && second <= 20),
        (false, 28)
    );
    // The first exit after a failover of 15 s decides.
    assert_eq!(judged(|second| second % 2 == 0), (true, 26));
    assert_eq!(judged(|second| second % 6 == 0), (true, 30));
}

#[test]
fn a_group_that_rejoins_after_another_has_committed_was_not_replaced() {
    use super::reading::input;

    let hangs = |rejoins: bool, commits_again: bool| {
        let mut position = 0;
        let outcome = Script::new(Role::App).run(60_000, |script, ms| {
            if ms == 20_000 {
                script.kill(ms);
                script.start(ms);
            }
            if ms == 23_000 && rejoins {
                let member = Membership::new(
                    GroupProtocol::Consumer,
                    "billing".to_owned(),
                    "member".to_owned(),
                );
                script.exchange(
                    ms,
                    ApiKey::ConsumerGroupHeartbeat,
                    Body::Member(member),
                    None,
                );
            }
            script.poll_leader(ms, 1, input(ms));
            script.read(ms, std::mem::replace(&mut position, input(ms))..input(ms));
            for (group, commits) in [
                ("billing", ms < 20_000 || (ms > 23_000 && commits_again)),
                ("other", ms > 20_000),
            ] {
                if commits && ms % 1_000 == 0 {
                    let commit = Commit {
                        group: group.to_owned(),
                        offsets: vec![(partition(), position)],
                        transaction: None,
                    };
                    script.exchange(ms, ApiKey::OffsetCommit, Body::Commit(commit), None);
                }
            }
        });
        assert_eq!(
            outcome.events.contains(&AppEvent::GroupResumed {
                group: "billing".to_owned()
            }),
            rejoins
        );
        !outcome.stalls.is_empty()
    };
    assert_eq!(
        [hangs(false, false), hangs(true, true), hangs(true, false)],
        [false, false, true]
    );
}

#[test]
fn neither_a_kill_nor_a_restart_ends_a_stall() {
    let mut script = Script::regular(0);
    script.lose(1_020, 1);
    script.kill(9_000);
    script.start(12_000);
    script.write(20_000, 2, 20_000);
    assert_eq!(script.gaps(20_010), [(1_050, Some(20_005))]);
}
