//! Simulated clients: one that advances at any steady pace never hangs, and one that stops with
//! work waiting always does.

use proptest::prelude::*;

use super::reading::input;
use super::*;

#[derive(Clone, Copy, Debug)]
enum Kind {
    /// It commits this share of its input, in percent.
    Committer(i64),
    Fetcher,
    Writer,
    TransactionalWriter,
}

fn kinds() -> impl Strategy<Value = Kind> {
    prop_oneof![
        (10..=100i64).prop_map(Kind::Committer),
        Just(Kind::Fetcher),
        Just(Kind::Writer),
        Just(Kind::TransactionalWriter)
    ]
}

/// It advances every `interval_ms` until `stops_ms`. At `reset_ms` it loses its connection. The
/// steps end after 400 s.
fn simulate(kind: Kind, interval_ms: u64, reset_ms: u64, stops_ms: u64) -> Outcome {
    let script = if matches!(kind, Kind::Committer(_)) {
        Script::member(None)
    } else {
        Script::new(Role::App)
    };
    let mut position = 0;
    script.run(400_000, |script, ms| {
        let advances = ms % interval_ms == 0 && ms <= stops_ms;
        if ms == reset_ms {
            script.lose(ms, 1);
            script.observe(ms, 1, ProxyEvent::Opened);
        }
        match kind {
            Kind::Committer(_) | Kind::Fetcher => {
                script.poll_leader(ms, 1, input(ms));
                // A client keeps prefetching after its application has stopped.
                if advances || matches!(kind, Kind::Committer(_)) {
                    script.read(ms, std::mem::replace(&mut position, input(ms))..input(ms));
                }
                if let (Kind::Committer(percent), true) = (kind, advances) {
                    script.exchange(
                        ms,
                        ApiKey::OffsetCommit,
                        commit((input(ms) * percent / 100).max(1)),
                        None,
                    );
                }
            }
            Kind::Writer if advances => script.write(ms - 5, 1, ms.cast_signed()),
            Kind::TransactionalWriter if advances => {
                let call = script.send_in(ms - 5, 1, ms.cast_signed(), Some("writer".to_owned()));
                script.respond(ms, 1, &call, &result(None));
                script.exchange(
                    ms,
                    ApiKey::EndTxn,
                    Body::EndTransaction {
                        id: "writer".to_owned(),
                        commits: true,
                    },
                    None,
                );
            }
            Kind::Writer | Kind::TransactionalWriter => {}
        }
    })
}

fn ticks(range: std::ops::RangeInclusive<u64>) -> impl Strategy<Value = u64> {
    range.prop_map(|ticks| ticks * 250)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn a_client_that_advances_at_any_steady_pace_never_hangs(
        kind in kinds(), interval_ms in ticks(1..=400), reset_ms in ticks(1..=1_600)
    ) {
        let outcome = simulate(kind, interval_ms, reset_ms, u64::MAX);
        prop_assert_eq!(outcome.stalls, []);
        prop_assert!(!outcome.events.contains(&AppEvent::Undecided));
    }

    #[test]
    fn a_client_that_stops_with_work_waiting_always_hangs(
        kind in kinds(), interval_ms in ticks(1..=80), reset_ms in ticks(1..=1_600), stops_ms in ticks(1_000..=1_600)
    ) {
        prop_assert!(
            !simulate(kind, interval_ms, reset_ms, stops_ms)
                .stalls
                .is_empty()
        );
    }
}
