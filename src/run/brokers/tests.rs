use super::*;
use chaos_cluster::fixtures::node;
use chaos_kafka::admin::{Security, Traffic};
use chaos_probe::WatchedTopic;
use chaos_recording::channel::{self, EventSource};
use chaos_steps::fault::fake::FakeCluster;

fn probe(topics: Vec<WatchedTopic>, clock: &Clock) -> BrokerProbe {
    BrokerProbe::new(
        topics,
        POLL_TIMEOUT,
        &Security::plaintext(),
        clock.clone(),
        Traffic::default(),
    )
}

/// Second, node, state, memory, and number of partitions led.
type Row = (i64, i32, Option<String>, Option<u64>, Option<u64>);

async fn next(source: &mut EventSource) -> Row {
    let Some(Event::Broker(sample)) = source.next().await.map(|timed| timed.event) else {
        panic!("no sample")
    };
    let memory = sample.usage.and_then(|usage| usage.memory_bytes);
    (
        sample.second,
        sample.node.0,
        sample.state,
        memory,
        sample.led.map(|led| led.leaders),
    )
}

#[tokio::test(start_paused = true)]
async fn each_node_has_a_row_and_none_waits_for_another() {
    let mut cluster = FakeCluster::start(5).await;
    cluster.topic("orders", &[&[1], &[1]]);
    cluster.pause(BrokerId(2)).await.unwrap();
    cluster.kill(BrokerId(3)).await.unwrap();
    cluster.nodes[3].client_listener = None;
    cluster.unresponsive = Some(BrokerId(5));
    let state = Arc::clone(&cluster.state);
    let clock = Clock::real();
    let (events, mut source) = channel::channel(clock.now() + Duration::from_millis(50), 0, 64);
    let probe = probe(
        vec![WatchedTopic {
            name: "orders".into(),
            probed: 0,
        }],
        &clock,
    );
    let watch = watch(Arc::new(cluster), probe, clock, events);
    let named = |name: &str| Some(name.to_owned());
    let expected = [
        (-1, 1, named("running"), Some(1), Some(2)),
        (-1, 2, named("paused"), Some(2), None),
        (-1, 3, named("exited"), None, None),
        (-1, 4, named("running"), Some(4), None),
        (-1, 5, None, None, None),
    ];
    for row in expected {
        assert_eq!(next(&mut source).await, row);
    }
    drop(watch);
    let state = state.lock().unwrap();
    assert_eq!(
        (state.connections, state.requests.len()),
        (1, 2),
        "only the one that runs was queried"
    );
}

#[tokio::test(start_paused = true)]
async fn a_missed_second_has_a_row_without_values() {
    let clock = Clock::real();
    let (events, mut source) = channel::channel(clock.now() + Duration::from_millis(500), 0, 64);
    let mut cluster = FakeCluster::default();
    cluster.nodes.push(node(1, None));
    let _watch = watch(Arc::new(cluster), probe(Vec::new(), &clock), clock, events);
    let absent = Some("absent".to_owned());
    assert_eq!(next(&mut source).await, (-1, 1, absent.clone(), None, None));
    tokio::time::advance(Duration::from_secs(3)).await;
    for (second, state) in [(0, None), (1, None), (2, absent.clone()), (3, absent)] {
        assert_eq!(next(&mut source).await, (second, 1, state, None, None));
    }
}
