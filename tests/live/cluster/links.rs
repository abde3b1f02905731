//! Link faults and the client proxy. The checks share one cluster, because starting it is the
//! slowest part.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use chaos_audit::Ledger;
use chaos_cluster::{Cluster, DockerCluster, LinkProxy, Node, NodeState, UpOptions};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{BrokerId, HostPort, TopicName};
use chaos_engine::generator::Generator;
use chaos_engine::{EngineContext, requesters};
use chaos_kafka::admin::{Admin, ClusterView, NewTopic, Placement};
use chaos_kafka::core::config::ProducerConfig;
use chaos_kafka::event::{BatchDelivery, ClientEvent, ClientObserver, Outcome};
use chaos_kafka::net::producer::{Producer, Record};
use chaos_kafka::net::security::Security;
use chaos_kafka::wire::headers::Headers;
use chaos_model::{
    Active, ClientFault, ClusterConfig, Layout, LinkNeeds, Pace, RequesterGroup, TopicList,
};
use chaos_recording::channel;
use chaos_recording::event::Event;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use super::{down, wait_for_exit};
use crate::support::{self, KAFKA, cluster_spec, run_id, up_options};

const LEADER: BrokerId = BrokerId(2);
const OTHER: BrokerId = BrokerId(1);
const CONTROLLER: BrokerId = BrokerId(3);

async fn a_dedicated_controller_is_not_a_broker(cluster: &DockerCluster) {
    let (controller, brokers) = cluster.nodes().split_last().unwrap();
    assert_eq!(cluster.bootstrap().len(), 2);
    assert!(
        controller.is_controller && !controller.is_broker && controller.client_listener.is_none()
    );
    assert!(
        brokers
            .iter()
            .all(|node| node.is_broker && node.controller_listener.is_none())
    );
    assert!(
        TcpStream::connect(controller.controller_listener.unwrap())
            .await
            .is_ok(),
        "the controller's listener is published"
    );
}

async fn a_broker_cut_off_from_the_controller_serves_stale_metadata(
    cluster: &DockerCluster,
    admin: &Admin,
) {
    assert_eq!(cluster.links_cut(LEADER).await.unwrap(), []);
    cluster.cut_links(LEADER, &[CONTROLLER]).await.unwrap();
    assert_eq!(cluster.links_cut(LEADER).await.unwrap(), [CONTROLLER]);
    assert_eq!(
        cluster.links_cut(CONTROLLER).await.unwrap(),
        [],
        "the other direction is whole"
    );

    let orders = [TopicName::from("orders")];
    let of_other = view_until(admin, listener(cluster.nodes(), OTHER), &orders, |view| {
        !view.lists(LEADER)
    })
    .await;
    assert_ne!(leader(&of_other), Some(LEADER), "others have it fenced");
    let leader_view = admin
        .metadata_of(&listener(cluster.nodes(), LEADER), Some(&orders))
        .await
        .unwrap();
    assert_eq!(
        (leader_view.brokers.len(), leader(&leader_view)),
        (2, Some(LEADER)),
        "it has heard nothing"
    );
    assert!(leader_view.topics[0].partitions[0].is_full());

    cluster.restore_links(LEADER, &[CONTROLLER]).await.unwrap();
    cluster.restore_links(LEADER, &[CONTROLLER]).await.unwrap();
    assert_eq!(cluster.links_cut(LEADER).await.unwrap(), []);
    view_until(admin, listener(cluster.nodes(), OTHER), &orders, |view| {
        view.lists(LEADER)
    })
    .await;
}

/// Counts acknowledged records.
#[derive(Debug, Default)]
struct Acks(AtomicU64);

impl ClientObserver for Acks {
    fn event(&self, _at: Moment, _event: &ClientEvent) {}

    fn delivered(&self, _at: Moment, delivery: &BatchDelivery<'_>) {
        if matches!(delivery.outcome, Outcome::Ok { .. }) {
            self.0
                .fetch_add(delivery.records.len() as u64, Ordering::Relaxed);
        }
    }
}

/// A producer of a group, and its acknowledgements.
struct Client {
    producer: Producer,
    acks: Arc<Acks>,
}

impl Client {
    fn new(cluster: &DockerCluster, client_id: &str) -> Self {
        let acks = Arc::new(Acks::default());
        let observer: Arc<dyn ClientObserver> = Arc::<Acks>::clone(&acks);
        let producer = Producer::start(
            ProducerConfig::default(),
            cluster.load_bootstrap(),
            client_id,
            Clock::real(),
            1,
            observer,
        );
        Self { producer, acks }
    }

    /// Sends a record and returns its acknowledgement latency, or `None` on timeout.
    async fn send(&self, within: Duration) -> Option<Duration> {
        let clock = Clock::real();
        let topic = TopicName::from("orders");
        let before = self.acks.0.load(Ordering::Relaxed);
        let sent_at = clock.now();
        let timestamp_ms = i64::try_from(clock.unix_time_of(sent_at).as_millis()).unwrap();
        let record = Record {
            topic: &topic,
            partition: None,
            key: None,
            value: Some(b"x"),
            headers: Headers::default(),
            timestamp_ms,
            mark: 0,
            number: 0,
        };
        self.producer.send(&record).await.unwrap();
        let acknowledged = async {
            while self.acks.0.load(Ordering::Relaxed) == before {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(within, acknowledged)
            .await
            .ok()
            .map(|()| clock.now().since(sent_at))
    }
}

async fn clients_connect_through_the_proxy(cluster: &DockerCluster, link_proxy: &LinkProxy) {
    let faulted = Client::new(cluster, "faulty-0");
    let other = Client::new(cluster, "other-0");
    let timeout = support::TIMEOUT;
    assert!(
        faulted.send(timeout).await.is_some() && other.send(timeout).await.is_some(),
        "both are warm"
    );

    link_proxy.set(&[LEADER], Some("faulty"), ClientFault::BlackHole);
    assert_eq!(faulted.send(Duration::from_millis(500)).await, None);
    assert!(other.send(timeout).await.is_some());
    let before = faulted.acks.0.load(Ordering::Relaxed);
    link_proxy.set(&[LEADER], None, ClientFault::None);
    support::until("the record in the black hole is acknowledged", || {
        faulted.acks.0.load(Ordering::Relaxed) > before
    })
    .await;

    let delay = Duration::from_millis(60);
    link_proxy.set(
        &[LEADER],
        None,
        ClientFault::Slow(Pace {
            delay,
            ..Pace::default()
        }),
    );
    let took = faulted.send(timeout).await.unwrap();
    assert!(took >= delay * 2, "{took:?}");
    link_proxy.set(&[LEADER], None, ClientFault::Reset);
    assert_eq!(faulted.send(Duration::from_millis(300)).await, None);
    link_proxy.heal();
    assert!(faulted.send(timeout).await.is_some(), "reconnected");
    faulted.producer.close(timeout).await;
    other.producer.close(timeout).await;
}

async fn requesters_are_counted_as_the_brokers_count_them(cluster: &DockerCluster) {
    let clock = Clock::real();
    let load_start = clock.now();
    let (events, mut source) = channel::channel(load_start, 0, 1_024);
    let context = EngineContext {
        clock: clock.clone(),
        bootstrap: cluster.load_bootstrap(),
        security: Security::plaintext(),
        load_start,
        steady: load_start,
        seed: 7,
        events,
        ledger: Arc::new(Ledger::new(0)),
        worker: 0,
        generator: Arc::new(Generator::new()),
        share: Default::default(),
        contents: Default::default(),
        is_load_test: false,
    };
    let group = RequesterGroup {
        name: "storm".to_owned(),
        count: 6,
        rate_per_second: 10.0,
        list: TopicList::All,
        active: Active {
            from: Duration::ZERO,
            until: Some(Duration::from_secs(1)),
        },
    };
    let handle = requesters::start(&[group], &cluster.load_listeners(), &context).unwrap();
    tokio::time::sleep(Duration::from_millis(1_100)).await;
    handle.finish(Duration::from_secs(10)).await;
    let mut totals = [0; 4];
    while let Some(stamped) = source.try_next() {
        let Event::RequesterSecond(second) = stamped.event else {
            continue;
        };
        totals = [
            totals[0] + second.due,
            totals[1] + second.sent,
            totals[2] + second.ok,
            totals[3] + second.response_bytes,
        ];
    }
    assert_eq!(totals[..3], [60, 60, 60], "{totals:?}");
    let folder = tempfile::tempdir().unwrap();
    let logged = async || {
        let logs = cluster.save_logs(folder.path()).await.unwrap().logs;
        let counts = logs.iter().flat_map(|log| log.requests.as_ref().unwrap());
        counts
            .filter(|((id, api), _)| id.starts_with("storm-") && api == "METADATA")
            .map(|(_, count)| count)
            .sum::<u64>()
    };
    // A broker logs a request after it has responded.
    assert_eq!(support::eventually(logged, |count| *count >= 60).await, 60);
}

/// A kill closes two idle connections, one of them through the proxy.
async fn a_kill_closes_proxied_connections_like_direct_ones(cluster: &DockerCluster) {
    let node = cluster
        .nodes()
        .iter()
        .find(|node| node.id == OTHER)
        .unwrap();
    let connect = async |listener: &Option<HostPort>| {
        TcpStream::connect(listener.as_ref().unwrap().to_string())
            .await
            .unwrap()
    };
    let direct = connect(&node.client_listener).await;
    let proxied = connect(&node.proxy_listener).await;
    cluster.kill(OTHER).await.unwrap();
    wait_for_exit(cluster, OTHER).await;
    // A dead broker's port accepts connections and then closes them, through the proxy too.
    for mut stream in [direct, proxied, connect(&node.proxy_listener).await] {
        assert!(
            tokio::time::timeout(support::TIMEOUT, stream.read_u8())
                .await
                .expect("the connection stays open")
                .is_err()
        );
    }
}

fn listener(nodes: &[Node], id: BrokerId) -> HostPort {
    nodes
        .iter()
        .find(|node| node.id == id)
        .unwrap()
        .client_listener
        .clone()
        .unwrap()
}

fn leader(view: &ClusterView) -> Option<BrokerId> {
    view.topics[0].partitions[0].leader
}

async fn view_until(
    admin: &Admin,
    broker: HostPort,
    topics: &[TopicName],
    is_expected: impl Fn(&ClusterView) -> bool,
) -> ClusterView {
    for _ in 0..1_200 {
        if let Ok(view) = admin.metadata_of(&broker, Some(topics)).await
            && is_expected(&view)
        {
            return view;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("not within 60 s");
}

mod full {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn link_faults_are_injected_and_repaired() {
        let _turn = support::turn(3).await;
        let spec = ClusterConfig {
            links: LinkNeeds {
                nodes: true,
                clients: true,
            },
            ..cluster_spec(
                KAFKA,
                Layout::Dedicated {
                    brokers: 2,
                    controllers: 1,
                },
            )
        };
        let options = UpOptions {
            request_log: true,
            ..up_options()
        };
        let cluster = DockerCluster::create(&spec, &run_id("links"), &options)
            .await
            .unwrap();
        crate::priority::raise_cluster(&cluster);
        let admin = Admin::new(cluster.bootstrap(), "test-admin", Clock::real());
        let placement = Placement::Assigned(vec![vec![LEADER, OTHER]]);
        admin
            .create_topics(&[NewTopic {
                name: "orders".into(),
                placement,
                config: [].into(),
            }])
            .await
            .unwrap();
        support::until_served(&cluster, &"orders".into(), 1).await;

        a_dedicated_controller_is_not_a_broker(&cluster).await;
        clients_connect_through_the_proxy(&cluster, cluster.link_proxy().unwrap()).await;
        requesters_are_counted_as_the_brokers_count_them(&cluster).await;
        a_broker_cut_off_from_the_controller_serves_stale_metadata(&cluster, &admin).await;
        a_kill_closes_proxied_connections_like_direct_ones(&cluster).await;
        down(&cluster).await;
        // A second shutdown is a no-op.
        cluster.down().await.unwrap();
        assert_eq!(cluster.state(LEADER).await.unwrap(), NodeState::Absent);
    }
}
