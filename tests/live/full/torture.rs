//! A few rounds of `make torture`, in which `chaos` itself is killed, stopped, frozen or starved of
//! CPU.

use std::path::Path;

use crate::support::{self, KAFKA};

#[path = "../../../tools/torture/rounds/mod.rs"]
mod rounds;

const SEED: u64 = 241;
/// The rounds that `SEED` generates: command, fault and moment.
const ROUNDS: [[&str; 3]; 6] = [
    ["run, 1 node", "SIGKILL", "a broker is paused"],
    ["run, 1 node", "SIGSTOP, 3 s, SIGCONT", "a broker is paused"],
    ["run, 1 node", "SIGTERM", "cluster is removed"],
    ["run, 3 nodes", "standard output closed", "topics are made"],
    ["compare", "SIGINT twice", "drain"],
    ["run, 1 node", "SIGINT", "a broker is disconnected"],
];

#[tokio::test(flavor = "multi_thread")]
async fn faults_at_random_moments_lose_nothing_and_leave_nothing() {
    let _turn = support::alone().await;
    let folder = tempfile::tempdir().unwrap();
    let work = folder.path().to_owned();
    let task = tokio::task::spawn_blocking(move || {
        let setting = rounds::Setting {
            chaos: Path::new(env!("CARGO_BIN_EXE_chaos")),
            kafka: KAFKA,
            rounds: 6,
            seed: SEED,
            work: &work,
        };
        rounds::carry_out(&setting, &mut |outcome| eprintln!("  {}", outcome.line()))
    });
    let outcomes = task.await.unwrap().unwrap();
    assert_eq!(
        outcomes
            .iter()
            .map(|outcome| [outcome.command, outcome.blow, outcome.moment])
            .collect::<Vec<_>>(),
        ROUNDS
    );
    for outcome in outcomes {
        assert_eq!(outcome.problems, [""; 0], "{}", outcome.line());
    }
}
