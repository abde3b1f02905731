//! Kafka-compatible services and high latency: a real broker behind a proxy that caps its API
//! versions or delays its responses.

use std::time::Duration;

use kafka_protocol::messages::ApiKey::{self, *};

use crate::existing::front::{FrontProxy, Service};
use crate::existing::plan;
use crate::existing::project::Project;
use crate::program::text;
use crate::support;

/// No topic IDs, no authorized operations, and one key or group per request.
const REDPANDA_24_2: &[(ApiKey, i16)] = &[
    (Produce, 7),
    (Fetch, 11),
    (ListOffsets, 4),
    (Metadata, 7),
    (OffsetCommit, 7),
    (OffsetFetch, 7),
    (FindCoordinator, 3),
    (JoinGroup, 5),
    (Heartbeat, 3),
    (LeaveGroup, 3),
    (SyncGroup, 3),
    (DescribeGroups, 4),
    (ListGroups, 2),
    (ApiVersions, 3),
    (CreateTopics, 5),
    (DeleteTopics, 4),
    (DeleteRecords, 2),
    (InitProducerId, 3),
    (OffsetForLeaderEpoch, 4),
    (DescribeConfigs, 4),
    (CreatePartitions, 3),
    (DeleteGroups, 2),
    (IncrementalAlterConfigs, 1),
];

/// No leader epochs either, and few admin APIs.
const EVENT_HUBS: &[(ApiKey, i16)] = &[
    (Produce, 7),
    (Fetch, 6),
    (ListOffsets, 2),
    (Metadata, 5),
    (OffsetCommit, 3),
    (OffsetFetch, 3),
    (FindCoordinator, 1),
    (JoinGroup, 4),
    (Heartbeat, 1),
    (LeaveGroup, 1),
    (SyncGroup, 1),
    (DescribeGroups, 1),
    (ListGroups, 1),
    (ApiVersions, 3),
    (CreateTopics, 2),
    (DeleteTopics, 1),
    (InitProducerId, 1),
    (DeleteGroups, 1),
];

#[tokio::test(flavor = "multi_thread")]
async fn old_api_versions_work_and_missing_ones_are_reported_before_the_run() {
    let _turn = support::turn(2).await;
    let mut project = Project::start(1).await;
    let front = FrontProxy::start(&project.listener(0, "FRONT"), project.listener(0, "BEHIND"));
    project.use_front();
    let before =
        support::eventually(async || project.state().await, |state| state.len() == 2).await;
    let clients = "[[consumer-groups]]\nname = 'billing'\ntopics = \
                   ['orders']\n[[consumers]]\nname = 'reader'\ntopics = ['orders']\n[[step]]\nat \
                   = '0s'\nwait = { for = 'clients-recovered' }\n";
    project.write("clients.toml", &plan(clients));
    project.write(
        "delete.toml",
        &plan("[[step]]\nat = '0s'\nrecreate-topic = { topic = 'orders' }\n"),
    );
    for (name, apis, metadata) in [
        ("redpanda", REDPANDA_24_2, 7),
        ("event-hubs", EVENT_HUBS, 5),
    ] {
        front.service.send_replace(Service {
            apis,
            ..Service::default()
        });
        let results = project.results(
            project.spawn(&format!("run clients.toml --out {name}")),
            name,
        );
        results.assert_all_acknowledged("steady");
        let run = &results.run;
        let sent = &results.group("steady")["totals"]["ok"];
        assert_eq!(
            [
                &run["audit"]["totals"]["found"],
                &run["consumers"][0]["records"]
            ],
            [sent; 2],
            "{}",
            results.stdout
        );
        let group = crate::groups::group(run, "billing");
        assert!(
            group["skipped"] == 0 && group["processed"].as_u64() > Some(0),
            "{}",
            results.stdout
        );

        let out = format!("watch-{name}");
        let watched = project.results(project.spawn(&format!("watch --for 3s --out {out}")), &out);
        assert!(
            watched.run["audit"]["totals"]["found"].as_u64() > Some(0)
                && watched.run["audit"]["unread"] == serde_json::json!([])
        );

        let rejected = project.chaos("run delete.toml").output().unwrap();
        let expected = format!(
            "Metadata version 10 is needed for `recreate-topic`, and broker 0 has only version \
             {metadata}"
        );
        assert!(
            rejected.status.code() == Some(3) && text(&rejected).contains(&expected),
            "{}",
            text(&rejected)
        );
        project.assert_state(&before).await;
    }
}

/// A new connection takes 2.4 s, as one with TLS and SCRAM does at a round trip of 350 ms.
#[tokio::test(flavor = "multi_thread")]
async fn faults_on_a_distant_broker_are_confirmed() {
    let _turn = support::turn(2).await;
    let mut project = Project::start(1).await;
    let front = FrontProxy::start(&project.listener(0, "FRONT"), project.listener(0, "BEHIND"));
    project.use_front();
    front.service.send_replace(Service {
        delay: Duration::from_millis(1_200),
        ..Service::default()
    });
    let start = format!("start = ['docker', 'start', '{}']", project.container(0));
    project.write(
        "plan.toml",
        &plan("[[step]]\nat = '0s'\nrestart = { broker = 0, down = '1s' }\n")
            .replace("'20/s'", "'1/s'"),
    );
    for (out, kill, expected) in [
        ("killed", "kill", "done"),
        ("alive", "inspect", "not_observed"),
    ] {
        project.write(
            "nodes.toml",
            &format!(
                "[[node]]\nid = 0\nkill = ['docker', '{kill}', '{}']\n{start}\n",
                project.container(0)
            ),
        );
        let results = project.results(
            project.spawn(&format!(
                "run plan.toml --out {out} --node-map nodes.toml --allow-faults --allow-exec"
            )),
            out,
        );
        assert_eq!(
            results.step("kill")["outcome"],
            expected,
            "{}",
            results.stdout
        );
        assert!(
            results
                .rows_with("steps.csv", "action", "start")
                .iter()
                .all(|start| start["outcome"] == "done"),
            "{}",
            results.stdout
        );
    }
}
