//! Runs steps from plan text against fake brokers.

mod known_answers;
mod migration;

use std::sync::Arc;

use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::StepNumber;
use chaos_plan::read;
use chaos_steps::fault::fake::FakeCluster;
use chaos_steps::fault::{Guards, NumberedStep, Outcome, ResolvedNode, StepObserver, StepRunner};

#[derive(Debug)]
struct Discard;

impl StepObserver for Discard {
    fn requested(&self, _step: &NumberedStep, _nodes: Vec<ResolvedNode>, _at: Moment) {}

    fn acknowledged(&self, _step: StepNumber, _at: Moment) {}

    fn observed(&self, _step: StepNumber, _at: Moment, _detail: String) {}

    fn finished(&self, _step: StepNumber, _at: Moment, _outcome: Outcome) {}
}

/// Three nodes of Kafka 3.9 with the topic `orders`.
async fn cluster() -> Arc<FakeCluster> {
    let cluster = FakeCluster::start(3).await;
    cluster.topic("orders", &[&[2, 3, 1]]);
    let mut state = cluster.state.lock().unwrap();
    state.supported = [(1, 21), (2, 21), (3, 21)].into();
    state.level = 21;
    drop(state);
    Arc::new(cluster)
}

/// Returns the outcomes of the steps that failed, and the faults that remain.
async fn run(cluster: &Arc<FakeCluster>, actions: &[&str]) -> (Vec<Outcome>, Arc<Guards>) {
    let steps: String = actions
        .iter()
        .map(|action| format!("[[step]]\nat = '0s'\n{action}\n"))
        .collect();
    let text = "name = 'p'\nproducers = []\ntopic = [{ name = 'orders', partitions = 1, \
                replication = 3 }]\ncluster = { kafka = '3.9', security = { protocol = 'SSL' } }\n";
    let plan = read("p.toml", &format!("{text}{steps}")).unwrap().plan;
    let clock = Clock::real();
    let guards = Arc::new(Guards::default());
    let runner = StepRunner::new(
        Arc::clone(cluster) as _,
        clock.clone(),
        7,
        Arc::clone(&guards),
        Arc::new(Discard),
    );
    let summary = runner.run(&plan.steps, clock.now()).await;
    (
        summary
            .failed
            .into_iter()
            .map(|(_, outcome)| outcome)
            .collect(),
        guards,
    )
}

#[tokio::test(start_paused = true)]
async fn an_upgrade_replaces_one_node_at_a_time_and_only_then_can_be_finalized() {
    let cluster = cluster().await;
    let (failed, _) = run(
        &cluster,
        &[
            "upgrade = { kafka = '4.3', nodes = [3, 1], down = '0s' }",
            "feature = {}",
        ],
    )
    .await;
    assert_eq!(
        cluster.calls(),
        [
            "stop 3",
            "replace 3",
            "start 3",
            "stop 1",
            "replace 1",
            "start 1"
        ]
    );
    assert_eq!(
        failed,
        [Outcome::NoOp(
            "metadata.version is already at level 21, the highest that node 2 supports".into()
        )]
    );
    let (failed, guards) = run(
        &cluster,
        &[
            "upgrade = { kafka = '4.3', nodes = [2], down = '0s' }",
            "feature = {}",
        ],
    )
    .await;
    assert_eq!(
        (
            failed,
            guards.in_force(),
            cluster.state.lock().unwrap().level
        ),
        (vec![], vec![], 30)
    );
}

#[tokio::test(start_paused = true)]
async fn an_upgrade_stops_at_a_node_that_runs_another_release() {
    let cluster = cluster().await;
    let (failed, _) = run(
        &cluster,
        &["upgrade = { kafka = '4.3', image = 'old', down = '0s', then = '1s' }"],
    )
    .await;
    assert_eq!(
        failed,
        [Outcome::NotObserved(
            "node 1 supports metadata.version up to 21, so it is not Kafka 4.3.0".into()
        )]
    );
    assert_eq!(cluster.calls(), ["stop 1", "replace 1", "start 1"]);
}

#[tokio::test(start_paused = true)]
async fn a_replacement_takes_the_place_of_the_broker_that_had_the_role() {
    let cluster = cluster().await;
    let (failed, guards) = run(
        &cluster,
        &["replace = { broker = 'leader-of(orders/0)', down = '0s' }"],
    )
    .await;
    assert_eq!((failed, guards.in_force()), (vec![], vec![]));
    assert_eq!(cluster.calls(), ["kill 2", "erase 2", "start 2"]);
}

#[tokio::test(start_paused = true)]
async fn acls_are_deleted_at_the_end_even_if_the_cluster_is_removed() {
    let cluster = cluster().await;
    let actions = [
        "acl = { revoke = 'read', topic = 'orders' }",
        "acl = { revoke = 'write', topic = 'orders', for = '10ms' }",
    ];
    let (failed, guards) = run(&cluster, &actions).await;
    let acls = || {
        cluster
            .state
            .lock()
            .unwrap()
            .acls
            .iter()
            .map(|acl| (acl.permission_type, acl.operation))
            .collect::<Vec<_>>()
    };
    assert_eq!(
        (failed, acls()),
        (vec![], vec![(3, 2), (2, 3)]),
        "ALLOW all, then DENY read"
    );
    assert_eq!(
        run(&cluster, &actions).await.0,
        [Outcome::NoOp("the permission is already revoked".into())]
    );
    assert!(
        guards
            .undo_all(&*cluster, &Clock::real(), false)
            .await
            .is_empty()
    );
    assert_eq!(acls(), []);
}
