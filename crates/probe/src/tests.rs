//! Tests of the probes' events and requests against fake brokers.

use std::time::Duration;

use super::state::ProbeState;
use super::*;
use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::admin::fake::{FakeBroker, Shared, shared};
use chaos_kafka::admin::{Security, Traffic};
use chaos_recording::channel::{self, EventSink, EventSource};
use chaos_recording::event::Event;
use chaos_recording::layer_events::{BrokerReport, ProbeSecond};

/// Watches `orders` over plaintext listeners.
fn config(nodes: Vec<ProbedNode>, events: EventSink) -> ProbeConfig {
    ProbeConfig {
        nodes,
        topics: vec!["orders".into()],
        clients: Security::plaintext(),
        controllers: Security::plaintext(),
        events,
        zookeeper: Vec::new(),
        adopted_prefix: None,
    }
}

/// Two brokers; broker 1 leads `orders/0` in epoch 3.
fn cluster() -> Shared {
    let state = shared(1);
    {
        let mut state = state.lock().unwrap();
        state.topics.insert("orders".into(), vec![vec![1, 2]]);
        state.epochs.insert(("orders".into(), 0), 3);
        state.ends.insert(("orders".into(), 0), (40, 40));
    }
    state
}

fn sink(clock: &Clock) -> (EventSink, EventSource) {
    channel::channel(clock.now() + Duration::from_secs(100), 0, 1_024)
}

fn node(id: i32, client_listener: Option<HostPort>) -> ProbedNode {
    ProbedNode {
        id: BrokerId(id),
        client_listener,
        controller_listener: None,
    }
}

/// A layer event as a short string, which notes whether the event has a lower time bound.
fn short(event: &Event) -> Option<String> {
    match event {
        Event::BrokerReported {
            node,
            not_before_us,
            report,
        } => {
            let what = match report {
                BrokerReport::Nothing { .. } => "nothing".to_owned(),
                BrokerReport::Brokers { brokers } => format!("{} brokers", brokers.len()),
                BrokerReport::Topic {
                    topic,
                    partition_count,
                    ..
                } => format!("{topic} with {partition_count}"),
                BrokerReport::Partition {
                    topic,
                    partition,
                    leader,
                    leader_epoch,
                    ..
                } => {
                    let leader = leader.map_or(-1, |leader| leader.0);
                    let epoch = leader_epoch.map_or(-1, |epoch| epoch.0);
                    format!("{topic}/{partition} led by {leader} in {epoch}")
                }
            };
            Some(format!("{node} shows {what}{}", since(*not_before_us)))
        }
        Event::Servable {
            node,
            topic,
            partition,
            leader_epoch,
            not_before_us,
            error,
            high_watermark,
        } => {
            let result = error.map_or_else(
                || format!("up to {}", high_watermark.unwrap()),
                |code| format!("error {code}"),
            );
            Some(format!(
                "{node} serves {topic}/{partition} in {}: {result}{}",
                leader_epoch.0,
                since(*not_before_us)
            ))
        }
        Event::NodeFetched {
            node,
            log_end_offset,
            not_before_us,
            ..
        } => Some(format!(
            "{node} fetched {log_end_offset}{}",
            since(*not_before_us)
        )),
        _ => None,
    }
}

fn since(not_before_us: Option<i64>) -> &'static str {
    if not_before_us.is_some() {
        ", not before"
    } else {
        ""
    }
}

/// Asserts the next layer events. They are sorted, because brokers are polled concurrently.
async fn assert_events(source: &mut EventSource, expected: &[&str]) {
    let mut events = Vec::new();
    while events.len() < expected.len() {
        let next = tokio::time::timeout(Duration::from_secs(20), source.next()).await;
        let Ok(next) = next else {
            panic!("expected {expected:?}, but no event follows {events:?}")
        };
        events.extend(short(&next.unwrap().event));
    }
    events.sort();
    assert_eq!(events, expected);
}

#[tokio::test(start_paused = true)]
async fn each_broker_is_polled_for_its_own_metadata() {
    let state = cluster();
    let clock = Clock::real();
    let one = FakeBroker::start(1, 0, &state).await;
    let two = FakeBroker::start(2, 0, &state).await;
    let (events, mut source) = sink(&clock);
    let nodes = vec![
        node(1, Some(one.host_port())),
        node(2, Some(two.host_port())),
        node(3, None),
    ];
    let (prober, work) = Prober::split(config(nodes, events), &clock);
    tokio::spawn(work);
    let all = |id: i32| {
        ["2 brokers", "orders with 1", "orders/0 led by 1 in 3"]
            .map(|what| format!("{id} shows {what}"))
    };
    let first = all(1);
    let second = all(2);
    let mut expected: Vec<_> = first.iter().chain(&second).map(String::as_str).collect();
    expected.insert(3, "1 serves orders/0 in 3: up to 40");
    expected.sort_unstable();
    assert_events(&mut source, &expected).await;

    {
        let mut state = state.lock().unwrap();
        state.topics.insert("orders".into(), vec![vec![2, 1]]);
        state.epochs.insert(("orders".into(), 0), 4);
    }
    prober.nudge().step_fired();
    let moved = [
        "1 shows orders/0 led by 2 in 4, not before",
        "2 serves orders/0 in 4: up to 40",
        "2 shows orders/0 led by 2 in 4, not before",
    ];
    assert_events(&mut source, &moved).await;

    one.stop().await;
    assert_events(&mut source, &["1 shows nothing, not before"]).await;
    prober.finish().await;
    let last = std::iter::from_fn(|| source.try_next()).last();
    let Some(Event::ProbeSecond(cost)) = last.map(|timed| timed.event) else {
        panic!("the cost comes last")
    };
    let ProbeSecond {
        request_bytes,
        response_bytes,
        fast_ms,
        ..
    } = *cost;
    assert!(
        cost.requests.contains_key("Metadata")
            && request_bytes > 0
            && response_bytes > 0
            && fast_ms > 0,
        "{cost:?}"
    );
    assert!(
        state
            .lock()
            .unwrap()
            .requests
            .iter()
            .all(|(client_id, ..)| client_id == CLIENT_ID)
    );
}

#[tokio::test(start_paused = true)]
async fn a_probe_without_a_token_does_not_report_the_broker_as_down() {
    let state = cluster();
    let clock = Clock::real();
    let broker = FakeBroker::start(1, 0, &state).await;
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    // One fails at once, and the other after longer than a broker may take.
    for url in [
        "file:///no/such/token".to_owned(),
        format!("http://{}", silent.local_addr().unwrap()),
    ] {
        let properties = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.\
             endpoint.url={url}\nsasl.jaas.config=module required clientId='app' \
             clientSecret='made-up';"
        );
        let clients =
            Security::of_client_properties(&properties, &|path: &str| std::fs::read(path)).unwrap();
        let (events, mut source) = sink(&clock);
        let config = ProbeConfig {
            clients,
            ..config(vec![node(1, Some(broker.host_port()))], events)
        };
        let (prober, work) = Prober::split(config, &clock);
        tokio::spawn(work);
        tokio::time::sleep(Duration::from_secs(6)).await;
        prober.finish().await;
        let reports = Vec::from_iter(
            std::iter::from_fn(|| source.try_next()).filter_map(|timed| short(&timed.event)),
        );
        assert!(reports.is_empty(), "{url}: {reports:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_unresponsive_broker_has_only_one_request_in_flight() {
    let state = cluster();
    let clock = Clock::real();
    let one = FakeBroker::start(1, 0, &state).await;
    let (events, mut source) = sink(&clock);
    let nodes = vec![node(1, Some(one.host_port()))];
    let (prober, work) = Prober::split(config(nodes, events), &clock);
    tokio::spawn(work);
    let all = [
        "1 serves orders/0 in 3: up to 40",
        "1 shows 1 brokers",
        "1 shows orders with 1",
        "1 shows orders/0 led by 1 in 3",
    ];
    assert_events(&mut source, &all).await;
    one.freeze(true);
    prober.nudge().step_fired();
    assert_events(&mut source, &["1 shows nothing, not before"]).await;
    // Long enough for many more polls, if requests were abandoned.
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    assert_eq!(
        state.lock().unwrap().connections,
        1,
        "clients wait in the same queue"
    );
    one.freeze(false);
    let again = [
        "1 serves orders/0 in 3: up to 40",
        "1 shows 1 brokers, not before",
        "1 shows orders with 1, not before",
        "1 shows orders/0 led by 1 in 3, not before",
    ];
    assert_events(&mut source, &again).await;
    // Polling continues, and a completed step causes a retry over a new connection.
    one.freeze(true);
    assert_events(&mut source, &["1 shows nothing, not before"]).await;
    prober.nudge().step_done();
    while state.lock().unwrap().connections < 2 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    one.freeze(false);
    assert_events(&mut source, &again).await;
    prober.finish().await;
}

#[tokio::test(start_paused = true)]
async fn only_the_active_controller_is_queried_for_fetch_progress() {
    let state = cluster();
    let clock = Clock::real();
    let one = FakeBroker::start(1, 0, &state).await;
    let two = FakeBroker::start(2, 0, &state).await;
    let (events, mut source) = sink(&clock);
    let probes = std::sync::Arc::new(ProbeState::new(Vec::new(), clock, events));
    let controllers = [
        (BrokerId(1), one.host_port()),
        (BrokerId(2), two.host_port()),
    ]
    .into();
    let task = tokio::spawn(quorum::watch(
        std::sync::Arc::clone(&probes),
        controllers,
        CLIENT_ID.into(),
        Traffic::default(),
    ));
    let follow = |controller: Option<i32>| {
        probes.state().controller = controller.map(BrokerId);
        probes.changed.notify_waiters();
    };
    two.freeze(true);
    follow(Some(2));
    tokio::task::yield_now().await;
    // The request to the previous controller is not waited for.
    follow(Some(1));
    assert_events(&mut source, &["1 fetched 60", "2 fetched 60"]).await;
    task.abort();
}

#[tokio::test]
async fn a_dropped_prober_stops_polling() {
    let state = cluster();
    let clock = Clock::real();
    let one = FakeBroker::start(1, 0, &state).await;
    let (events, mut source) = sink(&clock);
    let nodes = vec![node(1, Some(one.host_port()))];
    drop(Prober::start(config(nodes, events), &clock).unwrap());
    // The stream ends when the thread drops its sender.
    let rest = async { while source.next().await.is_some() {} };
    tokio::time::timeout(Duration::from_secs(20), rest)
        .await
        .unwrap();
}
