//! Node faults and a watch on three nodes that `chaos` did not start.

use chaos_common::clock::Clock;
use chaos_kafka::admin::PartitionView;

use crate::existing::project::{Project, docker};
use crate::existing::{incidents, plan};
use crate::program::text;
use crate::results::number;
use crate::support;

#[tokio::test(flavor = "multi_thread")]
async fn the_demo_has_three_incidents_and_interruptions_are_undone() {
    let _turn = support::alone().await;
    let project = Project::start(3).await;
    let before =
        support::eventually(async || project.state().await, |state| state.len() == 4).await;
    let demo = format!(
        "run rolling-restart --out demo --allow-faults --compose {}",
        project.name
    );
    let results = project.results(project.spawn(&demo), "demo");
    results.assert_passed();
    assert_eq!(
        incidents(&results),
        ["kill broker 0", "kill broker 1", "kill broker 2"].map(|name| (name, "session_timeout"))
    );
    project.assert_state(&before).await;

    let command = |action: &str| {
        format!(
            "{action} = ['docker', '{action}', '{}']\n",
            project.container(1)
        )
    };
    project.write(
        "nodes.toml",
        &format!("[[node]]\nid = 1\n{}{}", command("stop"), command("start")),
    );
    project.write(
        "stop.toml",
        &plan(
            "[[step]]\nat = '0s'\nstop = { broker = 1 }\n[[step]]\nat = '0s'\nwait = { for = \
             '10m' }",
        ),
    );
    // Both signals arrive while the stop is in progress.
    for signal in ["INT", "KILL"] {
        let mut running =
            project.spawn("run stop.toml --allow-faults --allow-exec --node-map nodes.toml");
        running.wait_for("stop broker 1");
        let is_journalled = |state: String| state.contains("\"stop\"");
        // A temporary file is not yet the journal.
        let files = || {
            std::fs::read_dir(project.folder.path().join("chaos/journal"))
                .unwrap()
                .flatten()
        };
        let journals = || {
            files().filter(|file| {
                file.path()
                    .extension()
                    .is_some_and(|ending| ending == "json")
            })
        };
        support::until("the stop is journalled", || {
            journals().any(|file| std::fs::read_to_string(file.path()).is_ok_and(is_journalled))
        })
        .await;
        running.signal(signal);
        running.end();
        let cleaned = text(&project.chaos("clean").output().unwrap());
        assert!(
            cleaned.contains(if signal == "INT" {
                "nothing to clean"
            } else {
                "undoing the stop of node 1"
            }),
            "{cleaned}"
        );
        project.assert_state(&before).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_names_the_broker_and_time_of_each_restart() {
    let _turn = support::alone().await;
    let project = Project::start(3).await;
    let clock = Clock::real();
    let mut watch = project.spawn("watch --out watched");
    let mut spans = Vec::new();
    watch.wait_for("start the maintenance");
    for (node, how) in [(2, "kill"), (0, "stop"), (1, "kill")] {
        let began = clock.unix_time_of(clock.now());
        docker(&[how, &project.container(node)]);
        spans.push(began.as_secs_f64() - 2.0..clock.unix_time_of(clock.now()).as_secs_f64() + 1.0);
        watch.wait_for(&format!("broker {node} is down"));
        docker(&["start", &project.container(node)]);
        watch.wait_for(&format!("broker {node} is back"));
        let is_in_sync = async || {
            project
                .admin()
                .metadata(None)
                .await
                .unwrap()
                .topics
                .iter()
                .flat_map(|topic| &topic.partitions)
                .all(PartitionView::is_full)
        };
        assert!(support::eventually(is_in_sync, |is_in_sync| *is_in_sync).await);
    }
    watch.signal("INT");
    let results = project.results(watch, "watched");
    results.assert_passed();
    let names: Vec<&str> = incidents(&results)
        .iter()
        .filter_map(|(name, _)| Some(name.split_once(" restart at ")?.0))
        .collect();
    assert_eq!(names, ["broker 2", "broker 0", "broker 1"]);
    let steady: jiff::Timestamp = results.run["steady_at"].as_str().unwrap().parse().unwrap();
    for (step, span) in results
        .rows_with("steps.csv", "action", "down")
        .iter()
        .zip(spans)
    {
        assert!(
            span.contains(&((steady.as_millisecond() as f64 + number(step, "requested_ms")) / 1e3)),
            "{step:?} {span:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn java_clients_readers_and_requesters_work_and_leave_nothing() {
    let _turn = support::turn(3).await;
    let project = Project::start(1).await;
    let before =
        support::eventually(async || project.state().await, |state| state.len() == 2).await;
    let clients = "[[producers]]\nname = 'atomic'\nengine = 'java'\ntopics = ['orders']\nrate = \
                   '10/s'\ntransaction = {}\n[[consumer-groups]]\nname = 'billing'\nengine = \
                   'java'\ntopics = ['orders']\n[[consumers]]\nname = 'reader'\ntopics = \
                   ['orders']\n[[requesters]]\nname = 'requester'\nrate = '1/s'\nlist = \
                   'all'\n[[step]]\nat = '0s'\nwait = { for = 'clients-recovered' }\n";
    project.write("clients.toml", &plan(clients));
    let results = project.results(project.spawn("run clients.toml --out clients"), "clients");
    assert_eq!(
        results.rows("steps.csv")[0]["outcome"],
        "done",
        "{}",
        results.stdout
    );
    for group in ["steady", "atomic"] {
        results.assert_all_acknowledged(group);
    }
    assert_eq!(results.run["audit"]["totals"]["lost"], 0);
    assert!(
        crate::groups::group(&results.run, "billing")["processed"]
            .as_u64()
            .unwrap()
            > 0,
        "{}",
        results.stdout
    );
    project.assert_state(&before).await;
}
