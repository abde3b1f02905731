//! Tests against fake brokers on loopback that respond, hang or are stopped.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use kafka_protocol::messages::ApiKey;
use tokio::net::TcpListener;

use crate::trace::diagnosis::Cause;
use crate::trace::observation::{FailureKind, Scope, TraceRound};
use crate::trace::{Outcome, Tracer, diagnose};
use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::admin::Security;
use chaos_kafka::admin::fake::{FakeBroker, Shared, shared};
use chaos_kafka::raft::fake::{FakeController, FakeQuorum};

const TIMEOUT: Duration = Duration::from_millis(900);

async fn cluster() -> (Shared, [FakeBroker; 3]) {
    let state = shared(1);
    let brokers = [
        FakeBroker::start(1, 0, &state).await,
        FakeBroker::start(2, 0, &state).await,
        FakeBroker::start(3, 0, &state).await,
    ];
    let mut known = state.lock().unwrap();
    known
        .topics
        .insert("orders".into(), vec![vec![1, 2, 3], vec![2, 3, 1]]);
    known.ends.extend([
        (("orders".into(), 0), (10, 10)),
        (("orders".into(), 1), (20, 20)),
    ]);
    drop(known);
    (state, brokers)
}

async fn observe(bootstrap: Vec<HostPort>) -> TraceRound {
    Tracer::new(
        bootstrap,
        vec![],
        Scope::default(),
        Security::plaintext(),
        Clock::real(),
    )
    .observe(TIMEOUT)
    .await
}

#[tokio::test(start_paused = true)]
async fn every_discovered_broker_is_queried_once() {
    let (state, brokers) = cluster().await;
    let observation = observe(vec![brokers[0].host_port()]).await;
    assert_eq!(observation.views().count(), 3);
    assert_eq!(observation.quorum().unwrap().leader, BrokerId(1));
    assert_eq!(
        observation
            .served
            .values()
            .filter(|served| served.is_ok())
            .count(),
        2,
        "two of them lead something"
    );
    let requests = state.lock().unwrap().requests.clone();
    let count = |api| requests.iter().filter(|(_, key, _)| *key == api).count();
    assert_eq!(
        [
            ApiKey::Metadata,
            ApiKey::DescribeQuorum,
            ApiKey::DescribeCluster,
            ApiKey::ListOffsets
        ]
        .map(count),
        [3, 3, 3, 2]
    );
    assert!(
        requests
            .iter()
            .all(|(client_id, ..)| client_id == "chaos-probe")
    );
    let topics: Vec<_> = observation
        .views()
        .map(|(_, view)| std::sync::Arc::as_ptr(&view.topics[0]))
        .collect();
    assert!(
        topics.windows(2).all(|pair| pair[0] == pair[1]),
        "equal topics are kept once"
    );
}

#[tokio::test(start_paused = true)]
async fn frozen_stopped_and_half_open_nodes_do_not_delay_the_round() {
    let (state, [one, two, three]) = cluster().await;
    two.freeze(true);
    three.stop().await;
    // Another listener could take the port that the broker has released.
    let (_socket, gone) = chaos_common::clock::loopback::closed_port();
    state.lock().unwrap().brokers.insert(3, gone.port);
    // Accepts connections into its backlog and never reads.
    let half_open = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let half_open = HostPort::new("127.0.0.1", half_open.local_addr().unwrap().port());
    let observation = observe(vec![half_open.clone(), one.host_port()]).await;
    assert!(observation.took <= TIMEOUT, "{:?}", observation.took);
    let why = |address: &HostPort| {
        let responses = observation
            .responses
            .iter()
            .find(|responses| responses.address == *address)
            .unwrap();
        responses.view.as_ref().err().map(|failure| failure.why)
    };
    assert_eq!(why(&one.host_port()), None);
    assert_eq!(why(&two.host_port()), Some(FailureKind::Silent));
    assert_eq!(why(&gone), Some(FailureKind::Unreachable));
    assert!(
        matches!(
            why(&half_open),
            Some(FailureKind::Silent | FailureKind::Unreachable)
        ),
        "{:?}",
        why(&half_open)
    );
    assert!(
        matches!(
            &observation.served[&BrokerId(2)], Err(failure) if failure.why == FailureKind::Silent
        ),
        "known to be silent, so not queried again"
    );
    let diagnosis = diagnose(&observation);
    assert_eq!(
        (diagnosis.outcome, diagnosis.findings[0].cause),
        (Outcome::Stuck, Cause::Undetected)
    );
    assert_eq!(diagnosis.findings[0].nodes, [BrokerId(2), BrokerId(3)]);
}

#[tokio::test(start_paused = true)]
async fn a_round_ends_if_no_address_responds() {
    chaos_common::clock::loopback::pace_time();
    let (_socket, closed) = chaos_common::clock::loopback::closed_port();
    // A name with a NUL fails to resolve without a DNS query.
    let observation = observe(vec![closed.clone(), HostPort::new("no-such-host\0", 9092)]).await;
    assert!(observation.took <= TIMEOUT, "{:?}", observation.took);
    let diagnosis = diagnose(&observation);
    assert_eq!(diagnosis.outcome, Outcome::Unreachable);
    assert!(
        diagnosis
            .sentence
            .contains(&format!("{closed} (connection failed)")),
        "{}",
        diagnosis.sentence
    );
}

#[tokio::test(start_paused = true)]
async fn a_missing_active_controller_is_reported() {
    let (state, brokers) = cluster().await;
    state.lock().unwrap().controller = None;
    let observation = observe(vec![brokers[0].host_port()]).await;
    assert_eq!(
        diagnose(&observation).findings[0].cause,
        Cause::NoActiveController
    );
}

#[tokio::test(start_paused = true)]
async fn later_rounds_query_the_brokers_that_earlier_ones_discovered() {
    let (_state, [one, two, _three]) = cluster().await;
    let mut tracer = Tracer::new(
        vec![one.host_port()],
        vec![],
        Scope::default(),
        Security::plaintext(),
        Clock::real(),
    );
    let first = tracer.observe(TIMEOUT).await;
    one.stop().await;
    let second = tracer.observe(TIMEOUT).await;
    assert_eq!(second.views().count(), 2);
    let topic_ptr = |observation: &TraceRound| {
        let (_, view) = observation
            .views()
            .find(|(address, _)| **address == two.host_port())
            .unwrap();
        std::sync::Arc::as_ptr(&view.topics[0])
    };
    assert_eq!(
        topic_ptr(&first),
        topic_ptr(&second),
        "what has not changed is the same value"
    );
}

#[tokio::test(start_paused = true)]
async fn a_commit_during_the_round_is_absent_from_the_earlier_image() {
    let (state, [one, two, _three]) = cluster().await;
    // The frozen broker makes the round last long after the log has been read.
    two.freeze(true);
    let mut committed = FakeQuorum::led();
    committed.commit_topic("orders");
    let quorum = Arc::new(Mutex::new(committed));
    let controller = FakeController::start(0, &quorum).await;
    let committing = tokio::spawn(async move {
        while state.lock().unwrap().requests.is_empty() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        quorum.lock().unwrap().commit_topic("payments");
    });
    let mut tracer = Tracer::new(
        vec![one.host_port()],
        vec![controller.address.clone()],
        Scope::default(),
        Security::plaintext(),
        Clock::real(),
    );
    let observation = tracer.observe(3 * TIMEOUT).await;
    committing.await.unwrap();
    assert_eq!(observation.log_before.unwrap().topics().len(), 1);
    assert_eq!(observation.log.unwrap().image.topics().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_longer_time_limit_waits_for_a_slow_broker() {
    let (_state, [one, _two, _three]) = cluster().await;
    one.freeze_for(Duration::from_secs(6));
    let mut tracer = Tracer::new(
        vec![one.host_port()],
        vec![],
        Scope::default(),
        Security::plaintext(),
        Clock::real(),
    );
    assert_eq!(
        tracer
            .observe(Duration::from_secs(20))
            .await
            .views()
            .count(),
        3
    );
}
