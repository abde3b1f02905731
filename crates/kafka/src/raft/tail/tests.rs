//! Tests the tail against fake controllers on loopback listeners, in virtual time.

use std::sync::Mutex;

use super::fake::{FakeController, FakeQuorum, SharedQuorum};
use super::*;
use crate::raft::machine::recorder::EventRecorder;
use crate::raft::record::ControlRecord;
use crate::raft::sample::{batch, control_batch, topic};
use chaos_common::ids::BrokerId;

const CLIENT_ID: &str = "chaos-tail";

/// Three controllers; the first leads in epoch 1 and has written its election, and a topic that is
/// not committed.
async fn three_controllers(fetch_max: i16) -> (SharedQuorum, Vec<FakeController>) {
    let quorum = Arc::new(Mutex::new(FakeQuorum {
        fetch_max,
        ..FakeQuorum::led()
    }));
    quorum
        .lock()
        .unwrap()
        .log
        .push(batch(1, 1, &[topic("a", 1)]));
    let mut controllers = Vec::new();
    for index in 0..3 {
        controllers.push(FakeController::start(index, &quorum).await);
    }
    (quorum, controllers)
}

fn start(addresses: Vec<HostPort>, traffic: &Traffic) -> (Arc<EventRecorder>, Tail) {
    let recorder = Arc::new(EventRecorder::default());
    let config = TailConfig {
        controllers: addresses,
        client: CLIENT_ID.into(),
        reports_history: false,
    };
    let tail = Tail::start(
        config,
        Clock::real(),
        traffic.clone(),
        Arc::<EventRecorder>::clone(&recorder),
    );
    (recorder, tail)
}

fn addresses(controllers: &[FakeController]) -> Vec<HostPort> {
    controllers
        .iter()
        .map(|controller| controller.address.clone())
        .collect()
}

async fn until(mut condition: impl FnMut() -> bool) {
    let awaited = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), awaited)
        .await
        .expect("the condition holds within 10 s");
}

/// Waits for at least `count` lines.
async fn lines(recorder: &EventRecorder, count: usize) -> Vec<String> {
    let mut lines = Vec::new();
    until(|| {
        lines.extend(recorder.lines());
        lines.len() >= count
    })
    .await;
    lines
}

#[tokio::test(start_paused = true)]
async fn the_active_controller_is_found_among_all_and_followed_to_the_next() {
    let (quorum, mut controllers) = three_controllers(18).await;
    let traffic = Traffic::default();
    let (recorder, tail) = start(addresses(&controllers), &traffic);
    let expected = [
        "follows 1 in epoch 1",
        "image First to 0 from 1: 0 topics",
        "record 1 of epoch 1: topic a",
    ];
    assert_eq!(lines(&recorder, 3).await, expected);
    quorum.lock().unwrap().high_watermark = 2;
    assert_eq!(lines(&recorder, 1).await, ["committed 2"]);

    // Stop the leader and its listener, leaving the quorum without a leader.
    quorum.lock().unwrap().active = None;
    drop(controllers.remove(0));
    let lost = lines(&recorder, 1).await;
    assert!(lost[0].starts_with("no leader: "), "{lost:?}");
    {
        let mut quorum = quorum.lock().unwrap();
        quorum.log.push(control_batch(
            2,
            2,
            &ControlRecord::LeaderChange {
                leader: BrokerId(3),
            },
        ));
        quorum.active = Some((2, 2));
        quorum.high_watermark = 3;
    }
    assert_eq!(
        lines(&recorder, 3).await,
        [
            "follows 3 in epoch 2",
            "record 2 of epoch 2: 3 elected",
            "committed 3"
        ]
    );

    let counts = traffic.take();
    assert!(
        counts.requests["Fetch"] >= 4 && counts.requests["DescribeQuorum"] >= 4,
        "{counts:?}"
    );
    assert!(
        counts.request_bytes > 500 && counts.response_bytes > 500,
        "{counts:?}"
    );
    tail.stop().await;
    quorum
        .lock()
        .unwrap()
        .log
        .push(batch(3, 2, &[topic("b", 2)]));
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert_eq!(
        (recorder.lines().len(), traffic.take().requests.len()),
        (0, 0),
        "it has ended"
    );
}

#[tokio::test(start_paused = true)]
async fn the_tail_leaves_a_controller_that_resigns() {
    let (quorum, controllers) = three_controllers(18).await;
    let (recorder, _tail) = start(addresses(&controllers), &Traffic::default());
    lines(&recorder, 3).await;
    quorum.lock().unwrap().active = Some((1, 2));
    let moved = lines(&recorder, 2).await;
    assert!(
        moved[0].starts_with("no leader: node 1 responded to Fetch with NOT_LEADER"),
        "{moved:?}"
    );
    assert_eq!(moved[1], "follows 2 in epoch 2");
}

#[tokio::test(start_paused = true)]
async fn a_commit_is_awaited_by_long_polls_or_by_short_ones() {
    for (fetch_max, is_short) in [(18, false), (17, true)] {
        let (quorum, controllers) = three_controllers(fetch_max).await;
        let (recorder, _tail) = start(addresses(&controllers), &Traffic::default());
        lines(&recorder, 3).await;
        let fetches = || quorum.lock().unwrap().fetches.clone();
        if is_short {
            until(|| fetches().len() > 3).await;
        } else {
            tokio::time::sleep(Duration::from_millis(60)).await;
            assert_eq!(fetches().len(), 2, "the second waits");
        }
        assert_eq!(fetches()[0], (500, (!is_short).then_some(-1)));
        assert_eq!(
            fetches()[1],
            if is_short { (5, None) } else { (500, Some(1)) }
        );
        quorum.lock().unwrap().high_watermark = 2;
        assert_eq!(lines(&recorder, 1).await, ["committed 2"]);
        // With everything committed, it returns to long polls.
        until(|| *fetches().last().unwrap() == (500, (!is_short).then_some(2))).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_unsupported_fetch_version_is_reported() {
    let (_quorum, controllers) = three_controllers(11).await;
    let (recorder, _tail) = start(addresses(&controllers), &Traffic::default());
    let lines = lines(&recorder, 2).await;
    assert_eq!(
        lines[1],
        "no leader: the controller and this client have no common version of API key 1 (version \
         12 or later is required)"
    );
}

#[tokio::test(start_paused = true)]
async fn unreachable_controllers_are_reported_once() {
    let (_quorum, controllers) = three_controllers(18).await;
    let dead = addresses(&controllers);
    drop(controllers);
    let (recorder, _tail) = start(dead, &Traffic::default());
    let lost = lines(&recorder, 1).await;
    assert!(
        lost[0].starts_with("no leader: the quorum has no leader: 127.0.0.1:")
            && lost[0].matches("cannot connect").count() == 3,
        "{lost:?}"
    );
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert_eq!(recorder.lines(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn an_unresponsive_controller_does_not_delay_the_search() {
    let (quorum, mut controllers) = three_controllers(18).await;
    // This listener accepts connections but never responds.
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut addresses = addresses(&controllers);
    addresses[1] = HostPort::new("127.0.0.1", silent.local_addr().unwrap().port());
    let (recorder, _tail) = start(addresses, &Traffic::default());
    assert_eq!(lines(&recorder, 3).await[0], "follows 1 in epoch 1");
    quorum.lock().unwrap().active = None;
    drop(controllers.remove(0));
    lines(&recorder, 1).await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    quorum.lock().unwrap().active = Some((2, 2));
    let clock = Clock::real();
    let elected = clock.now();
    assert_eq!(lines(&recorder, 1).await, ["follows 3 in epoch 2"]);
    let waited = clock.now().since(elected);
    assert!(waited < Duration::from_millis(60), "{waited:?}");
}

#[tokio::test(start_paused = true)]
async fn the_tail_leaves_an_isolated_controller_that_still_claims_leadership() {
    let (quorum, controllers) = three_controllers(18).await;
    // The second quorum represents the majority side of a network partition.
    let others = Arc::new(Mutex::new(FakeQuorum {
        fetch_max: 18,
        ..FakeQuorum::default()
    }));
    let other = FakeController::start(2, &others).await;
    let (recorder, _tail) = start(
        vec![controllers[0].address.clone(), other.address.clone()],
        &Traffic::default(),
    );
    lines(&recorder, 3).await;
    {
        let mut others = others.lock().unwrap();
        others.log = vec![
            quorum.lock().unwrap().log[0].clone(),
            control_batch(
                1,
                2,
                &ControlRecord::LeaderChange {
                    leader: BrokerId(3),
                },
            ),
        ];
        others.active = Some((2, 2));
        others.high_watermark = 2;
    }
    let moved = lines(&recorder, 4).await;
    let expected = [
        "follows 3 in epoch 2",
        "truncated 1 from 1 on",
        "image Truncated to 0 from 3: 0 topics",
        "record 1 of epoch 2: 3 elected",
    ];
    assert_eq!(moved[..4], expected);
}

#[tokio::test(start_paused = true)]
async fn a_missing_controller_address_is_reported() {
    let (recorder, _tail) = start(Vec::new(), &Traffic::default());
    assert_eq!(
        lines(&recorder, 1).await,
        ["no leader: no controller address is known"]
    );
}
