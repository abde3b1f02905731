//! End-to-end tests of steps against fake brokers on loopback.

mod schedule;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::{
    add_broker, add_partitions, config, create_topic, delete_topic, elect_leaders, limit, link,
    network, pause, process, reassign, recreate_topic, restart, rolling, wait,
};
use crate::fault::fake::FakeCluster;
use crate::fault::operation::{Operation, TimedStep};
use crate::fault::{
    Guards, NumberedStep, Outcome, ResolvedNode, StepObserver, StepResults, StepRunner, UndoKey,
};
use chaos_cluster::Cluster;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{BrokerId, PartitionIndex, StepNumber, orders};
use chaos_model::{
    Ceiling, ClientFault, Condition, Down, Election, LimitChange, LinkAct, Pace, PropertyChange,
    Reassignment, Replication, Reshape, Target, TopicSpec,
};

/// What was reported of one step.
#[derive(Clone, Debug, Default)]
struct Progress {
    /// When it was requested, acknowledged and observed.
    times: [Option<Moment>; 3],
    node: Option<ResolvedNode>,
    detail: String,
}

#[derive(Debug, Default)]
struct Log(Mutex<BTreeMap<StepNumber, Progress>>);

impl StepObserver for Log {
    fn requested(&self, step: &NumberedStep, nodes: Vec<ResolvedNode>, at: Moment) {
        let progress = Progress {
            times: [Some(at), None, None],
            node: nodes.first().copied(),
            detail: String::new(),
        };
        self.0.lock().unwrap().insert(step.number, progress);
    }

    fn acknowledged(&self, step: StepNumber, at: Moment) {
        self.0.lock().unwrap().entry(step).or_default().times[1] = Some(at);
    }

    fn observed(&self, step: StepNumber, at: Moment, detail: String) {
        let mut steps = self.0.lock().unwrap();
        let progress = steps.entry(step).or_default();
        progress.times[2] = Some(at);
        progress.detail = detail;
    }

    fn finished(&self, _step: StepNumber, _at: Moment, _outcome: Outcome) {}
}

impl Log {
    fn progress(&self, number: u32) -> Progress {
        self.0
            .lock()
            .unwrap()
            .get(&StepNumber(number))
            .cloned()
            .unwrap_or_default()
    }

    fn times(&self, number: u32) -> [Option<Moment>; 3] {
        self.progress(number).times
    }

    fn detail(&self, number: u32) -> String {
        self.progress(number).detail
    }

    fn node(&self, number: u32) -> Option<ResolvedNode> {
        self.progress(number).node
    }
}

struct Run {
    log: Arc<Log>,
    guards: Arc<Guards>,
    summary: StepResults,
}

async fn run(cluster: &Arc<FakeCluster>, operations: impl IntoIterator<Item = Operation>) -> Run {
    run_observing(cluster, operations, Duration::from_secs(10)).await
}

async fn succeed(
    cluster: &Arc<FakeCluster>,
    operations: impl IntoIterator<Item = Operation>,
) -> Run {
    let run = run(cluster, operations).await;
    assert!(run.summary.failed.is_empty(), "{:?}", run.summary.failed);
    run
}

async fn run_observing(
    cluster: &Arc<FakeCluster>,
    operations: impl IntoIterator<Item = Operation>,
    within: Duration,
) -> Run {
    let steps: Vec<_> = operations
        .into_iter()
        .map(|operation| TimedStep {
            at: Duration::ZERO,
            operation,
            line: 1,
        })
        .collect();
    let clock = Clock::real();
    let log = Arc::new(Log::default());
    let guards = Arc::new(Guards::default());
    let observer: Arc<dyn StepObserver> = Arc::<Log>::clone(&log);
    let cluster: Arc<dyn Cluster> = Arc::<FakeCluster>::clone(cluster);
    let runner = StepRunner::new(cluster, clock.clone(), 7, Arc::clone(&guards), observer)
        .with_observe_within(within);
    let summary = runner.run(&steps, clock.now()).await;
    Run {
        log,
        guards,
        summary,
    }
}

impl Run {
    fn only_failure(&self) -> Outcome {
        let [(_, outcome)] = &self.summary.failed[..] else {
            panic!("{:?}", self.summary.failed)
        };
        outcome.clone()
    }
}

/// A cluster whose topic `orders` has these replicas.
async fn with_orders(nodes: i32, partitions: &[&[i32]]) -> Arc<FakeCluster> {
    let cluster = FakeCluster::start(nodes).await;
    cluster.topic("orders", partitions);
    Arc::new(cluster)
}

fn node(id: i32) -> Target {
    Target::Node(BrokerId(id))
}

fn spec(name: &str, partitions: u32) -> TopicSpec {
    TopicSpec {
        name: name.into(),
        partitions,
        replication: Replication::Factor(1),
        config: [].into(),
    }
}

#[tokio::test(start_paused = true)]
async fn a_kill_reports_its_node_and_is_confirmed_when_the_listener_stops_responding() {
    let cluster = with_orders(3, &[&[1, 2], &[2, 3], &[1, 3]]).await;
    let run = succeed(
        &cluster,
        [process::take_down(&Target::LeaderOf(orders(0)), Down::Kill)],
    )
    .await;
    assert_eq!(cluster.calls(), ["kill 1"]);
    assert_eq!(
        run.log.node(1),
        Some(ResolvedNode {
            id: BrokerId(1),
            was_controller: Some(true),
            led: Some(2)
        })
    );
    let [requested, acknowledged, observed] = run.log.times(1);
    assert!(requested.is_some() && requested <= acknowledged && acknowledged <= observed);
    assert_eq!(run.summary.last_acknowledged, acknowledged);
    assert_eq!(run.guards.in_force(), [UndoKey::Start(BrokerId(1))]);
}

#[tokio::test(start_paused = true)]
async fn a_start_is_observed_when_the_node_serves_and_meanwhile_the_next_step_fires() {
    let boot = Duration::from_millis(150);
    let cluster = Arc::new(FakeCluster::start_slow(2, boot).await);
    let operations = [
        process::take_down(&node(2), Down::Kill),
        process::start(&node(2)),
        pause::pause(&node(1)),
    ];
    let run = succeed(&cluster, operations).await;
    let [_, acknowledged, observed] = run.log.times(2);
    assert!(
        observed.unwrap().since(acknowledged.unwrap()) >= boot,
        "it does not serve before"
    );
    assert!(
        run.log.times(3)[0] < observed,
        "the pause did not wait for that"
    );
    assert_eq!(
        run.guards.in_force(),
        [UndoKey::Unpause(BrokerId(1))],
        "the started node needs no healing"
    );
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_still_starting_is_awaited_within_a_bound() {
    let restart = async |boot_seconds| {
        let cluster = Arc::new(FakeCluster::start_slow(2, Duration::from_secs(boot_seconds)).await);
        cluster.topic("orders", &[&[1, 2]]);
        let operations = [
            process::take_down(&node(2), Down::Kill),
            process::start(&node(2)),
            wait::operation(&Condition::IsrFull, Duration::from_secs(5)),
        ];
        run(&cluster, operations).await.summary.failed
    };
    let failed = restart(73).await;
    assert!(failed.is_empty(), "{failed:?}");
    let failed = restart(3_600).await;
    assert!(matches!(failed[0].1, Outcome::NotObserved(_)), "{failed:?}");
}

#[tokio::test(start_paused = true)]
async fn a_rolling_restart_goes_through_every_node() {
    let cluster = with_orders(3, &[&[1, 2, 3]]).await;
    let rolling = rolling::operation(
        &[],
        Down::Stop {
            grace: Duration::from_secs(1),
        },
        Duration::from_millis(20),
        Some(&Condition::IsrFull),
        Duration::from_secs(5),
    );
    let run = succeed(&cluster, [rolling]).await;
    assert_eq!(
        cluster.calls(),
        [
            "stop 1", "start 1", "stop 2", "start 2", "stop 3", "start 3"
        ]
    );
    for stop in [2, 5, 8] {
        let [[_, stopped, _], [started, ..]] = [run.log.times(stop), run.log.times(stop + 1)];
        assert!(started.unwrap().since(stopped.unwrap()) >= Duration::from_millis(20));
    }
}

#[tokio::test(start_paused = true)]
async fn a_topic_is_observed_when_every_running_broker_shows_it() {
    let cluster = Arc::new(FakeCluster::start(2).await);
    cluster.state.lock().unwrap().without_topics.insert(2);
    let reveal = async {
        tokio::time::sleep(Duration::from_millis(150)).await;
        cluster.state.lock().unwrap().without_topics.clear();
    };
    let grow = add_partitions::operation(&"orders".into(), 6);
    let (run, ()) = tokio::join!(
        run(
            &cluster,
            [create_topic::operation(&spec("orders", 3)), grow]
        ),
        reveal
    );
    assert!(run.summary.failed.is_empty(), "{:?}", run.summary.failed);
    let [_, acknowledged, observed] = run.log.times(1);
    assert!(
        observed.unwrap().since(acknowledged.unwrap()) >= Duration::from_millis(50),
        "broker 2 did not show it before"
    );
}

#[tokio::test(start_paused = true)]
async fn a_step_that_a_broker_never_shows_is_not_observed() {
    let cluster = Arc::new(FakeCluster::start(2).await);
    cluster.state.lock().unwrap().without_topics.insert(2);
    let create = create_topic::operation(&spec("orders", 3));
    let run = run_observing(&cluster, [create], Duration::from_millis(300)).await;
    assert_eq!(
        run.only_failure(),
        Outcome::NotObserved("broker 2: does not show topic orders".to_owned())
    );
}

#[tokio::test(start_paused = true)]
async fn a_step_that_would_change_nothing_is_a_no_op_and_stops_the_plan() {
    let rows = [
        process::start(&node(1)),
        pause::unpause(&node(1)),
        add_partitions::operation(&"orders".into(), 2),
        create_topic::operation(&spec("orders", 1)),
        delete_topic::operation(&"nothing".into()),
    ];
    for operation in rows {
        let cluster = with_orders(1, &[&[1], &[1]]).await;
        let run = run(
            &cluster,
            [operation.clone(), process::take_down(&node(1), Down::Kill)],
        )
        .await;
        assert!(
            matches!(run.only_failure(), Outcome::NoOp(_)),
            "{operation:?}: {:?}",
            run.summary.failed
        );
        assert_eq!(cluster.calls(), [""; 0], "{operation:?}");
        assert_eq!((run.summary.dropped, run.log.times(1)[1]), (1, None));
    }
}

#[tokio::test(start_paused = true)]
async fn adding_partitions_to_a_missing_topic_fails() {
    let cluster = Arc::new(FakeCluster::start(1).await);
    let run = run(&cluster, [add_partitions::operation(&"orders".into(), 2)]).await;
    assert_eq!(
        run.only_failure(),
        Outcome::Failed("topic orders: UNKNOWN_TOPIC_OR_PARTITION (3)".to_owned())
    );
}

#[tokio::test(start_paused = true)]
async fn a_target_that_does_not_exist_fails_under_a_number() {
    let cluster = Arc::new(FakeCluster::start(1).await);
    let run = run(
        &cluster,
        [process::take_down(&Target::LeaderOf(orders(0)), Down::Kill)],
    )
    .await;
    assert_eq!(
        run.only_failure(),
        Outcome::Failed("partition orders/0 does not exist".to_owned())
    );
    assert!(run.log.times(1)[0].is_some());
}

#[tokio::test(start_paused = true)]
async fn a_wait_that_times_out_names_the_unmet_condition() {
    let cluster = with_orders(2, &[&[1, 2]]).await;
    cluster.state.lock().unwrap().out_of_sync.insert(2);
    let wait = |until| wait::operation(&until, Duration::from_millis(700));
    let run = run(
        &cluster,
        [wait(Condition::CaughtUp), wait(Condition::IsrFull)],
    )
    .await;
    let why = "the condition was not met within 700ms: broker 1: orders/0 has ISR [1] of [1, 2]";
    assert_eq!(run.only_failure(), Outcome::Failed(why.to_owned()));
    assert!(run.log.times(1)[2].is_some(), "the first wait came true");
}

fn node_link(from: &Target, to: &Target, act: LinkAct, duration: Option<Duration>) -> Operation {
    link::nodes::operation(from, to, act, duration)
}

#[tokio::test(start_paused = true)]
async fn a_link_that_is_cut_stays_so_and_is_healed_by_its_guard() {
    let cluster = Arc::new(FakeCluster::start(3).await);
    let run = succeed(
        &cluster,
        [
            node_link(&node(2), &Target::All, LinkAct::Cut, None),
            node_link(&node(2), &node(1), LinkAct::Restore, None),
        ],
    )
    .await;
    assert_eq!(cluster.calls(), ["cut 2 -> 1, 3", "restore 2 -> 1"]);
    assert_eq!(
        run.guards.in_force(),
        [UndoKey::Link {
            from: BrokerId(2),
            to: BrokerId(3)
        }]
    );
    assert!(
        run.guards
            .undo_all(&*cluster, &Clock::real(), true)
            .await
            .is_empty()
    );
    assert_eq!(cluster.calls()[2..], ["restore 2 -> 3"]);
}

#[tokio::test(start_paused = true)]
async fn a_temporary_link_fault_is_repaired_between_the_same_two_nodes() {
    let cluster = with_orders(2, &[&[2, 1]]).await;
    let duration = Duration::from_millis(40);
    let run = succeed(
        &cluster,
        [node_link(
            &Target::LeaderOf(orders(0)),
            &Target::Controller,
            LinkAct::Cut,
            Some(duration),
        )],
    )
    .await;
    assert_eq!(cluster.calls(), ["cut 2 -> 1", "restore 2 -> 1"]);
    let [[_, cut, _], [restored, ..]] = [run.log.times(2), run.log.times(3)];
    assert!(restored.unwrap().since(cut.unwrap()) >= duration);
    assert_eq!(run.guards.in_force(), []);
}

#[tokio::test(start_paused = true)]
async fn an_unchanged_link_is_a_no_op_and_a_link_to_itself_fails() {
    let cut = || node_link(&node(2), &node(1), LinkAct::Cut, None);
    let cluster = Arc::new(FakeCluster::start(2).await);
    let twice = run(&cluster, [cut(), cut()]).await;
    assert_eq!(
        twice.only_failure(),
        Outcome::NoOp("node 2 is already cut off from node 1".to_owned())
    );
    let cluster = Arc::new(FakeCluster::start(2).await);
    let restore = run(
        &cluster,
        [node_link(&node(2), &node(1), LinkAct::Restore, None)],
    )
    .await;
    assert_eq!(
        restore.only_failure(),
        Outcome::NoOp("node 2 can already reach node 1".to_owned())
    );
    let itself = run(
        &cluster,
        [node_link(&node(1), &Target::Controller, LinkAct::Cut, None)],
    )
    .await;
    assert_eq!(
        itself.only_failure(),
        Outcome::Failed("node 1 has no link to itself".to_owned())
    );
}

fn client_link(
    to: &Target,
    group: Option<&str>,
    fault: ClientFault,
    duration: Option<Duration>,
) -> Operation {
    link::clients::operation(to, group.map(str::to_owned), fault, duration)
}

#[tokio::test(start_paused = true)]
async fn client_link_faults_are_injected_confirmed_and_undone() {
    let (cluster, proxy) = FakeCluster::start(2).await.with_proxy();
    let delay = Duration::from_millis(30);
    let slow = ClientFault::Slow(Pace {
        delay,
        ..Pace::default()
    });
    let operations = [
        client_link(
            &node(2),
            None,
            ClientFault::BlackHole,
            Some(Duration::from_millis(10)),
        ),
        client_link(&Target::All, Some("steady"), slow, None),
        client_link(&Target::Controller, None, ClientFault::Reset, None),
        client_link(&node(2), None, ClientFault::HalfOpen, None),
    ];
    let run = tokio::select! {
        run = run(&cluster, operations) => run, () = proxy => panic!("the proxy has stopped")
    };
    assert!(run.summary.failed.is_empty(), "{:?}", run.summary.failed);
    let details: Vec<String> = (1..=6).map(|step| run.log.detail(step)).collect();
    assert_eq!(details[0], "", "of a group only its parts are seen");
    assert!(
        details[1].starts_with("broker 2 does not respond through the proxy"),
        "{details:?}"
    );
    assert!(
        details[2].starts_with("broker 2 responds through the proxy"),
        "{details:?}"
    );
    assert!(
        details[3].contains("; ") || details[3].contains("the proxy reports"),
        "both brokers: {details:?}"
    );
    assert_eq!(details[4], "connections to broker 1 are reset");
    assert!(details[5].contains("the proxy reports"), "{details:?}");
    assert_eq!(run.guards.in_force(), [UndoKey::ClientLinks]);
    let proxy = cluster.link_proxy().unwrap();
    assert!(!proxy.is_whole());
    assert!(
        run.guards
            .undo_all(&*cluster, &Clock::real(), false)
            .await
            .is_empty()
    );
    assert!(proxy.is_whole(), "also of a cluster that is about to go");
}

#[tokio::test(start_paused = true)]
async fn an_unchanged_client_link_is_a_no_op() {
    let (cluster, _proxy) = FakeCluster::start(2).await.with_proxy();
    let run = run(
        &cluster,
        [client_link(&Target::All, None, ClientFault::None, None)],
    )
    .await;
    assert_eq!(
        run.only_failure(),
        Outcome::NoOp(
            "the links between these clients and broker 1, 2 are already in this state".to_owned()
        )
    );
    assert_eq!(run.guards.in_force(), []);
}

#[tokio::test(start_paused = true)]
async fn all_nodes_are_hit_at_once_as_parts_of_a_group() {
    let cluster = Arc::new(FakeCluster::start(3).await);
    succeed(
        &cluster,
        [restart::operation(&Target::All, Down::Kill, Duration::ZERO)],
    )
    .await;
    let mut calls = cluster.calls();
    calls[..3].sort();
    calls[3..].sort();
    assert_eq!(
        calls,
        [
            "kill 1", "kill 2", "kill 3", "start 1", "start 2", "start 3"
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn a_disconnected_node_is_not_queried_until_it_reconnects() {
    let cluster = with_orders(3, &[&[1, 2]]).await;
    let disconnect = || network::disconnect(&Target::LeaderOf(orders(0)));
    let grow = add_partitions::operation(&"orders".into(), 2);
    let run = succeed(
        &cluster,
        [disconnect(), grow, network::connect(&node(1)), disconnect()],
    )
    .await;
    assert_eq!(
        cluster.calls(),
        ["disconnect 1", "connect 1", "disconnect 1"]
    );
    assert_eq!(
        run.log.node(1),
        Some(ResolvedNode {
            id: BrokerId(1),
            was_controller: Some(true),
            led: Some(1)
        })
    );
    assert!(
        run.log.times(2)[2].is_some(),
        "the others show what broker 1 cannot"
    );
    assert_eq!(run.guards.in_force(), [UndoKey::Connect(BrokerId(1))]);
    assert!(
        run.guards
            .undo_all(&*cluster, &Clock::real(), true)
            .await
            .is_empty()
    );
    assert!(cluster.is_connected(BrokerId(1)).await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_limit_changes_what_it_names_and_is_undone_where_the_cluster_stays() {
    let cluster = Arc::new(FakeCluster::start(1).await);
    let limit = |cpu_thousandths, memory_bytes| {
        limit::operation(
            &node(1),
            LimitChange {
                cpu_thousandths,
                memory_bytes,
            },
        )
    };
    let half = Some(Ceiling::AtMost(500));
    let run = run(
        &cluster,
        [
            limit(half, Some(Ceiling::AtMost(512 << 20))),
            limit(None, Some(Ceiling::Usual)),
            limit(half, None),
        ],
    )
    .await;
    assert_eq!(
        run.only_failure(),
        Outcome::NoOp("node 1 already has these limits: 0.5 cores, 768 MiB".to_owned())
    );
    assert_eq!(
        cluster.calls(),
        [
            "limit to 0.5 cores, 512 MiB: 1",
            "limit to 0.5 cores, 768 MiB: 1"
        ]
    );
    assert_eq!(run.guards.in_force(), [UndoKey::Limits(BrokerId(1))]);
    assert!(
        run.guards
            .undo_all(&*cluster, &Clock::real(), true)
            .await
            .is_empty()
    );
    assert_eq!(cluster.calls()[2..], ["limit to no CPU limit, 768 MiB: 1"]);
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_joins_is_expected_from_then_on() {
    let cluster = Arc::new(
        FakeCluster::start_slow(2, Duration::from_millis(100))
            .await
            .with_joiner()
            .await,
    );
    cluster.topic("orders", &[&[1, 2]]);
    let wait = |until| wait::operation(&until, Duration::from_secs(5));
    let until_observed = wait(Condition::Elapsed(Duration::from_secs(1)));
    let run = succeed(
        &cluster,
        [
            wait(Condition::IsrFull),
            add_broker::operation(),
            until_observed,
            pause::pause(&Target::All),
        ],
    )
    .await;
    let mut calls = cluster.calls();
    calls[1..].sort();
    assert_eq!(calls, ["start 3", "pause 1", "pause 2", "pause 3"]);
    assert_eq!(run.log.node(2).map(|node| node.id), Some(BrokerId(3)));
    let [_, acknowledged, observed] = run.log.times(2);
    assert!(
        observed.unwrap().since(acknowledged.unwrap()) >= Duration::from_millis(100),
        "it does not respond earlier"
    );
}

#[tokio::test(start_paused = true)]
async fn connecting_a_connected_node_is_a_no_op() {
    let cluster = Arc::new(FakeCluster::start(1).await);
    let run = run(&cluster, [network::connect(&node(1))]).await;
    assert_eq!(
        run.only_failure(),
        Outcome::NoOp("node 1 is already connected".to_owned())
    );
}

#[tokio::test(start_paused = true)]
async fn a_run_that_is_cut_off_leaves_guards_that_heal_in_reverse_order() {
    let cluster = Arc::new(FakeCluster::start(3).await);
    let guards = Arc::new(Guards::default());
    let clock = Clock::real();
    let observer = Arc::new(Log::default());
    let shared: Arc<dyn Cluster> = Arc::<FakeCluster>::clone(&cluster);
    let runner = StepRunner::new(shared, clock.clone(), 7, Arc::clone(&guards), observer);
    let step = |operation| TimedStep {
        at: Duration::ZERO,
        operation,
        line: 1,
    };
    let steps = [
        step(pause::pause(&node(2))),
        step(process::take_down(&node(3), Down::Kill)),
        step(pause::pause(&node(1))),
        step(wait::operation(
            &Condition::Elapsed(Duration::from_secs(60)),
            Duration::from_secs(60),
        )),
    ];
    let faulted = async {
        while guards.in_force().len() < 3 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::select! {
        _ = runner.run(&steps, clock.now()) => panic!("the wait is long"),
        () = faulted => {}
    }
    assert!(
        guards
            .undo_all(&*cluster, &Clock::real(), false)
            .await
            .is_empty()
    );
    assert_eq!(
        cluster.calls()[3..],
        ["unpause 1", "unpause 2"],
        "a node that is down stays down unless a step starts it"
    );
    assert_eq!(guards.in_force(), []);
}

#[tokio::test(start_paused = true)]
async fn leaders_are_elected_where_it_is_needed_and_shown_by_every_broker() {
    let cluster = with_orders(3, &[&[1, 2], &[2, 3]]).await;
    let elect = |partition: Option<i32>| {
        elect_leaders::operation(
            &"orders".into(),
            partition.map(PartitionIndex),
            Election::Preferred,
        )
    };
    {
        let mut state = cluster.state.lock().unwrap();
        state.leaders.insert(("orders".to_owned(), 1), 3);
        state.epochs.insert(("orders".to_owned(), 1), 4);
    }
    let run = run(&cluster, [elect(None), elect(Some(1))]).await;
    assert_eq!(run.log.detail(1), "seen by broker 1, 2, 3");
    assert_eq!(
        run.only_failure(),
        Outcome::NoOp("every selected partition already has its preferred leader".to_owned())
    );
    let state = cluster.state.lock().unwrap();
    assert_eq!(
        (state.leaders.len(), state.epochs[&("orders".to_owned(), 1)]),
        (0, 5)
    );
}

#[tokio::test(start_paused = true)]
async fn a_reassignment_is_confirmed_when_it_completes() {
    let cluster = with_orders(3, &[&[1, 2], &[2, 1]]).await;
    cluster.state.lock().unwrap().reassignment_polls = 3;
    let reassign = |to| reassign::operation(&"orders".into(), &to, Duration::from_secs(5));
    let to_three = Reassignment::One(PartitionIndex(1), vec![BrokerId(3), BrokerId(1)]);
    let over_all = Reassignment::Over(vec![]);
    let found = wait::operation(
        &Condition::Elapsed(Duration::from_secs(1)),
        Duration::from_secs(1),
    );
    let run = run(
        &cluster,
        [
            reassign(to_three),
            found.clone(),
            reassign(over_all.clone()),
            found,
            reassign(over_all),
        ],
    )
    .await;
    assert_eq!(
        cluster.state.lock().unwrap().topics["orders"],
        [[1, 2], [2, 3]]
    );
    assert_eq!(
        cluster.state.lock().unwrap().reassigning[&("orders".to_owned(), 1)],
        0,
        "it was waited for"
    );
    assert_eq!(
        run.only_failure(),
        Outcome::NoOp("every selected partition already has the requested replicas".to_owned())
    );
}

#[tokio::test(start_paused = true)]
async fn a_recreated_topic_has_a_new_id_and_keeps_its_settings() {
    let cluster = Arc::new(FakeCluster::start(2).await);
    let mut spec = spec("orders", 3);
    spec.config
        .insert("retention.ms".to_owned(), "5".to_owned());
    let recreate = |shape| recreate_topic::operation(&"orders".into(), &shape);
    let smaller = Reshape {
        partitions: Some(1),
        config: Some([].into()),
        ..Reshape::default()
    };
    // The first recreation gets TOPIC_ALREADY_EXISTS (36) once and must retry.
    cluster.state.lock().unwrap().errors.extend([0, 36, 0]);
    let run = succeed(
        &cluster,
        [
            create_topic::operation(&spec),
            recreate(Reshape::default()),
            recreate(smaller),
        ],
    )
    .await;
    let id = |number: u128| uuid::Uuid::from_u128(number);
    assert_eq!(
        run.log.detail(2),
        format!("topic id {} -> {}, seen by broker 1, 2", id(1), id(2))
    );
    assert_eq!(
        run.log.detail(3),
        format!("topic id {} -> {}, seen by broker 1, 2", id(2), id(3))
    );
    let state = cluster.state.lock().unwrap();
    assert_eq!(
        (
            state.topics["orders"].len(),
            state.configs[&(2, "orders".to_owned())].len()
        ),
        (1, 0)
    );
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_lags_does_not_take_a_topics_properties_away() {
    let cluster = Arc::new(FakeCluster::start(2).await);
    let mut spec = spec("orders", 3);
    spec.config
        .insert("retention.ms".to_owned(), "5".to_owned());
    cluster.state.lock().unwrap().stale_configs.insert(1, 2);
    let recreate = recreate_topic::operation(&"orders".into(), &Reshape::default());
    succeed(&cluster, [create_topic::operation(&spec), recreate]).await;
    let state = cluster.state.lock().unwrap();
    assert_eq!(
        (
            state.stale_configs[&1],
            state.configs[&(2, "orders".to_owned())].len()
        ),
        (0, 1)
    );
}

#[tokio::test(start_paused = true)]
async fn topic_and_broker_properties_change_and_broker_properties_are_restored() {
    let cluster = with_orders(2, &[&[1, 2]]).await;
    let change = |name: &str, value: &str| PropertyChange {
        set: [(name.to_owned(), value.to_owned())].into(),
        unset: [].into(),
    };
    let topic = config::topic_operation(&"orders".into(), &change("retention.ms", "5"));
    let broker =
        |target, value| config::broker_operation(&target, &change("num.io.threads", value));
    let run = run(
        &cluster,
        [
            topic.clone(),
            broker(Target::All, "4"),
            broker(Target::LeaderOf(orders(0)), "2"),
            topic,
        ],
    )
    .await;
    assert_eq!(run.log.detail(1), "confirmed by broker 1, 2");
    assert_eq!(run.log.detail(5), "confirmed by broker 1");
    assert_eq!(
        run.only_failure(),
        Outcome::NoOp("the configuration is already in effect: retention.ms = 5".to_owned())
    );
    let threads = |broker: &str| {
        cluster.state.lock().unwrap().configs[&(4, broker.to_owned())]
            .get("num.io.threads")
            .cloned()
    };
    assert_eq!(
        (threads("1"), threads("2")),
        (Some("2".to_owned()), Some("4".to_owned()))
    );
    assert_eq!(run.guards.in_force().len(), 3);
    assert!(
        run.guards
            .undo_all(&*cluster, &Clock::real(), true)
            .await
            .is_empty()
    );
    assert_eq!((threads("1"), threads("2")), (None, None));
}
