//! Every command on a cluster that has other users, small disks, quotas or missing ACLs, or that
//! dies.

use crate::existing::canary::{acl, quota};
use crate::existing::plan;
use crate::existing::project::{Project, docker};
use crate::program::{run_text_once, text};
use crate::support;

const PYTHON: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/examples/out/confluent-kafka/bin/python"
);
const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/confluent-kafka");
const EXPECT: &str = "[[expect]]\nmetric = 'records.failed'\nis = '== 0'\n";

fn load(replicas: &str, group: &str, steady: &str) -> String {
    format!(
        "name = 'load'\nphases = {{ warmup = '0s', steady = '{steady}', recovery = '0s' \
         }}\n{EXPECT}[[topic]]\nname = 't'\npartitions = 1\n{replicas}\n[[producers]]\nname = \
         'g'\ntopics = ['t']\n{group}\n"
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn no_command_changes_what_the_user_has() {
    let _turn = support::alone().await;
    let project = Project::start(3).await;
    let known = project.populate().await;
    let before = project.whole_state().await;
    let input = "topic = [{ name = 'input', partitions = 2, replication = 1 }]";
    project.write(
        "app.toml",
        &format!(
            "name = 'app'\nphases = {{ warmup = '1s', steady = '20s', recovery = '0s' }}\n{input}"
        ),
    );
    assert!(
        project
            .sweep_under("run app.toml --security PLAINTEXT", &known)
            .await
            .contains("the namespace denied")
    );
    project.assert_whole_state(&before, "a run").await;

    project.write(
        "p.toml",
        &plan(&format!(
            "[[consumer-groups]]\nname = 'billing'\ntopics = ['orders']\n{EXPECT}"
        )),
    );
    for command in [
        "run p.toml",
        "bench --rate 100 --for 3s",
        "bench --topic orders --producers 0",
        "capacity p.toml --to 40",
        "compare p.toml --vary producers.*.count=1,2 --repeat 1",
        "watch --for 3s",
        &format!(
            "suite --security PLAINTEXT --faults election,drop-ack -- exec {PYTHON} \
             {EXAMPLES}/producer.py orders"
        ),
        &format!(
            "hunt --security PLAINTEXT --feed orders --for 40s -- exec {PYTHON} \
             {EXAMPLES}/consumer.py orders billing"
        ),
        "clean --all",
    ] {
        project.assert_ends(&command.replacen(' ', " --dry-run ", 1), 0, "");
        // These short runs need not have a verdict, but they must have run.
        let output = project.chaos(command).output().unwrap();
        assert!(
            matches!(output.status.code(), Some(0 | 1 | 4)),
            "{command}: {}",
            text(&output)
        );
        project.assert_whole_state(&before, command).await;
    }
    project.assert_ends("trace", 0, "");
    project.assert_whole_state(&before, "trace").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_load_fills_the_smallest_disk() {
    const REFUSED: &str = "could fill the disk of broker 2";
    const STOPPED: &str = "stopped to protect the disk of broker 2";
    let _turn = support::alone().await;
    let project = Project::with_small_disk(3, Some("64m")).await;
    let before =
        support::eventually(async || project.state().await, |state| state.len() == 4).await;
    let free_kib = || {
        docker(&["exec", &project.container(2), "df", "-Pk", "/small"])
            .split_whitespace()
            .nth_back(2)
            .unwrap()
            .parse::<u64>()
            .unwrap()
    };
    let large = "record.size = '1 kB'";
    project.write(
        "max.toml",
        &load("replication = 3", &format!("rate = 'max'\n{large}"), "1m"),
    );
    // With large batches, the disk ends the search before the speed of the machine does.
    project.write(
        "rising.toml",
        &load(
            "replication = 3",
            &format!("rate = '1000/s'\n{large}\nconfig.'batch.size' = 262144"),
            "5s",
        ),
    );
    // The plan does not say how far these compress, so only the watch can stop them.
    let random = format!(
        "rate = '2000/s'\nconfig = {{ acks = 1, compression.type = 'lz4' }}\nrecord.template = \
         '{}'",
        "{uuid}".repeat(50)
    );
    project.write(
        "unknown.toml",
        &load("assignment = [[0, 2]]", &random, "2m"),
    );
    let moved = "[[step]]\nat = '0s'\nreassign = { topic = 't', brokers = [2] }";
    project.write(
        "moved.toml",
        &load(
            "assignment = [[0]]",
            &format!("rate = '9000/s'\n{large}\n{moved}"),
            "20s",
        ),
    );
    for (command, code, expected) in [
        (
            "bench --rate 2k --backlog 1GiB -X topic.retention.ms=86400000",
            3,
            REFUSED,
        ),
        (
            "bench --rate 2k --backlog 1GiB -X topic.retention.bytes=10737418240",
            3,
            REFUSED,
        ),
        (
            "bench --rate 2k --for 1h -X topic.retention.ms=1000 -X topic.segment.bytes=1048576",
            3,
            REFUSED,
        ),
        (
            "bench --records 1000000 -X topic.cleanup.policy=compact",
            3,
            REFUSED,
        ),
        ("bench --rate 10 --partitions 5000", 3, REFUSED),
        (
            "bench --rate 500 --size 20 -X topic.segment.ms=1",
            3,
            REFUSED,
        ),
        ("bench --topic orders --allow-writes --rate 20k", 3, REFUSED),
        ("run max.toml", 3, REFUSED),
        ("run moved.toml", 3, REFUSED),
        (
            "bench --size 100kB -X topic.retention.ms=600000 -X acks=0",
            4,
            "free disk space limits each run",
        ),
        (
            "bench --rate 2k --backlog 10MiB -X batch.size=262144",
            0,
            "Backlog",
        ),
        ("run unknown.toml", 3, STOPPED),
        (
            "capacity rising.toml --from 4000 --to 8000",
            3,
            "a run would fill the brokers' disks",
        ),
        (
            "capacity rising.toml --from 4000",
            0,
            "so the search ends at",
        ),
    ] {
        project.assert_ends(command, code, expected);
        assert!(free_kib() > 16_000, "{command}");
        project.assert_state(&before).await;
        support::eventually(async || free_kib(), |free| *free > 60_000).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_wait_for_a_quota_and_missing_acls_and_a_dead_cluster_are_named() {
    let _turn = support::turn(2).await;
    let project = Project::start(1).await;
    project
        .succeed(1, &quota("app", "consumer_byte_rate", 1_048_576.0))
        .await;
    project.write(
        "p.toml",
        &load(
            "replication = 1",
            "rate = '4000/s'\nrecord.size = '1 kB'",
            "5s",
        ),
    );
    let audited = project.results(project.spawn("run p.toml --out audited"), "audited");
    let totals = &audited.run["audit"]["totals"];
    assert_eq!(
        [
            &audited.run["audit"]["records"],
            &totals["lost"],
            &totals["duplicated"]
        ],
        [20_000, 0, 0],
        "{}",
        audited.run["audit"]
    );
    let read = project
        .chaos("bench --records 20000 --size 1000 --backlog 20MB --json --out read")
        .output()
        .unwrap();
    let read: serde_json::Value = serde_json::from_slice(&read.stdout).unwrap();
    assert_eq!(
        read["runs"][0]["backlogs"][0]["drained"]["records"], 20_000,
        "{read}"
    );
    assert_eq!(
        crate::results::run_json(&project.folder.path().join("read/runs/01"))["consumer_errors"],
        serde_json::json!([])
    );

    project.succeed(3, &acl((2, "chaos-"), 2)).await;
    project.write(
        "client.properties",
        &Project::properties("stranger", "pencil", "truststore.jks"),
    );
    support::until("the broker has the ACL", || {
        project
            .chaos("run p.toml --dry-run")
            .output()
            .unwrap()
            .status
            .success()
    })
    .await;
    project.assert_ends(
        "run p.toml --dry-run",
        0,
        "(the user lacks the Describe ACL on the cluster), and is not watched while that lasts; \
         the run writes about 20.0 MB",
    );
    let missing =
        "an ACL is missing: Describe, Read, Delete on the groups with the prefix `chaos-`";
    project.write(
        "group.toml",
        &plan("[[consumer-groups]]\nname = 'billing'\ntopics = ['orders']"),
    );
    project.assert_ends("run group.toml", 3, missing);
    let hunt = format!(
        "hunt --security PLAINTEXT --feed orders -- exec {PYTHON} {EXAMPLES}/consumer.py orders \
         billing"
    );
    project.assert_ends(&hunt, 3, missing);
    project.write(
        "atomic.toml",
        &load(
            "replication = 1",
            "rate = '10/s'\nengine = 'librdkafka'\ntransaction = {}",
            "5s",
        ),
    );
    project.assert_ends(
        "run atomic.toml --dry-run",
        3,
        "an ACL is missing: Write on the transactional IDs",
    );

    let mut running = project.spawn("run p.toml --set phases.steady=1h --set producers.g.rate=1/s");
    running.wait_for("steady: ");
    docker(&["kill", &project.container(0)]);
    running.wait_for("no broker has responded for 60 s");
    assert_eq!(running.end().0.code(), Some(3));
}

/// An audit that waited for the log to stop growing would outlast the test.
#[tokio::test(flavor = "multi_thread")]
async fn the_audit_ends_while_a_service_keeps_writing() {
    let _turn = support::turn(2).await;
    let service = format!(
        "[audit]\nwithin = '1h'\n[[helper]]\nname = 'writer'\nready = {{ output = 'started' \
         }}\nenv = {{ SERVERS = '{{bootstrap}}' }}\ncommand = ['sh', '-c', 'echo started; exec \
         {PYTHON} {EXAMPLES}/producer.py t']\n[cluster]\nnodes = 1"
    );
    let results = run_text_once(
        &(load("replication = 1", "rate = '10/s'", "5s") + &service),
        &["--allow-exec"],
    );
    let audit = &results.run["audit"];
    assert!(
        audit["totals"]["found"] == 50 && audit["foreign"].as_u64() > Some(0),
        "{audit}"
    );
}
