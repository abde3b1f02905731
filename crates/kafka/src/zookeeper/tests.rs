//! Decoding, differences, and servers that cannot be used. `tests/live/full/zookeeper.rs` reads a
//! real ensemble.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::metadata::{Znode, ZnodeWrite};
use super::path::ZnodePath;
use super::*;
use crate::raft::image::Change;
use chaos_common::ids::{BrokerId, LeaderEpoch, PartitionIndex};

const TOPIC: &str = "/brokers/topics/orders";

fn summary(before: &Metadata, after: &Metadata) -> Vec<String> {
    let line = |(write, change): (Option<ZnodeWrite>, Change)| {
        let text = match change {
            Change::BrokerChanged { after, .. } => {
                format!("broker {} fenced: {}", after.id, after.is_fenced)
            }
            Change::BrokerRegistered { after, .. } => {
                format!("broker {} in epoch {}", after.id, after.epoch)
            }
            Change::ControllerElected { node } => format!("controller {node}"),
            Change::TopicCreated { topic_id, .. } => {
                format!("topic {} created", topic_id.0.as_u128())
            }
            Change::TopicRemoved { topic_id, .. } => {
                format!("topic {} deleted", topic_id.0.as_u128())
            }
            Change::PartitionCreated { key, .. } => format!("partition {} created", key.partition),
            Change::PartitionChanged(step) => format!(
                "partition {}: {:?}",
                step.key.partition,
                step.after.leader.map(|id| id.0)
            ),
            Change::Config {
                resource,
                key,
                after,
                ..
            } => format!("{} `{}`: {key}={after:?}", resource.kind, resource.name),
            other => panic!("{other:?}"),
        };
        format!(
            "{} {text}",
            write.map_or_else(|| "-".to_owned(), |write| write.zxid.to_string())
        )
    };
    changes(before, after).into_iter().map(line).collect()
}

#[test]
fn only_the_paths_of_metadata_are_known() {
    let state = "/brokers/topics/a.b/partitions/12/state";
    for path in [
        "/controller",
        "/brokers/ids/7",
        state,
        "/admin/delete_topics/a",
        "/config/topics/a",
        "/config/brokers/<default>",
    ] {
        assert_eq!(ZnodePath::parse(path).unwrap().to_string(), path);
    }
    for path in [
        "",
        "/",
        "/config/users/alice",
        "/delegation_token/tokens/1",
        "/brokers/ids/x",
        "/brokers/topics/a/partitions/1",
    ] {
        assert_eq!(ZnodePath::parse(path), None, "{path}");
    }
    let scope = ZnodeScope {
        topics: Some(["a".into()].into()),
        configs: false,
    };
    let included = [
        "/controller",
        "/brokers/topics/a",
        "/brokers/topics/b",
        "/config/topics/a",
        "/config/brokers/1",
    ];
    assert_eq!(
        included.map(|path| scope.includes(&ZnodePath::parse(path).unwrap())),
        [true, true, false, false, false]
    );
}

#[test]
fn the_image_has_partitions_and_fences_replicas_without_a_session() {
    let assignment = r#"{"partitions":{"0":[4,1,2,3]},"topic_id":"AAAAAAAAAAAAAAAAAAAABw","adding_replicas":{"0":[4]}}"#;
    let metadata = Metadata::sample()
        .delete("/brokers/ids/2")
        .write(4, TOPIC, assignment)
        .state(30, 0, (-1, 5), &[2]);
    assert_eq!(
        (metadata.controller(), metadata.controller_epoch),
        (Some(BrokerId(1)), Some(LeaderEpoch(7)))
    );
    let image = metadata.image();
    let brokers: Vec<_> = image
        .brokers()
        .values()
        .map(|broker| (broker.id.0, broker.epoch, broker.is_fenced))
        .collect();
    assert_eq!(
        brokers,
        [(1, 11, false), (2, -1, true), (3, 13, false), (4, -1, true)]
    );
    let (id, topic) = image.topic(&"orders".into()).unwrap();
    let partition = &topic.partitions[&PartitionIndex(0)];
    assert_eq!(
        (
            id.0.as_u128(),
            topic.partitions.len(),
            partition.leader,
            partition.leader_epoch.0
        ),
        (7, 1, None, 5)
    );
    assert_eq!(
        (
            &partition.isr[..],
            &partition.adding[..],
            partition.partition_epoch
        ),
        (&[BrokerId(2)][..], &[BrokerId(4)][..], 9)
    );
}

#[test]
fn a_failover_is_reported_in_the_order_of_its_writes() {
    let before = Metadata::sample();
    assert_eq!(summary(&before, &before.clone()), [""; 0]);
    let after = before
        .clone()
        .state(33, 0, (2, 5), &[2, 3])
        .state(32, 2, (3, 5), &[2, 3])
        .elect(31, 3, 8)
        .register(40, 1);
    let expected = [
        "- broker 1 fenced: true",
        "31 controller 3",
        "32 partition 2: Some(3)",
        "33 partition 0: Some(2)",
        "40 broker 1 in epoch 40",
    ];
    assert_eq!(summary(&before, &after), expected);
}

#[test]
fn a_topic_is_deleted_at_its_marker_and_a_new_one_inherits_no_state() {
    let before = Metadata::sample();
    let marked = before
        .clone()
        .write(30, "/admin/delete_topics/orders", "")
        .state(31, 0, (-1, 5), &[1]);
    assert_eq!(summary(&before, &marked), ["30 topic 7 deleted"]);
    let gone = marked
        .clone()
        .delete(TOPIC)
        .delete("/admin/delete_topics/orders");
    assert_eq!(summary(&marked, &gone), [""; 0]);
    let assignment = r#"{"partitions":{"0":[1],"1":[1]},"topic_id":"AAAAAAAAAAAAAAAAAAAACA"}"#;
    let recreated = gone.write(40, TOPIC, assignment).state(41, 1, (1, 0), &[1]);
    assert_eq!(
        summary(&before, &recreated),
        [
            "- topic 7 deleted",
            "40 topic 8 created",
            "41 partition 1 created"
        ]
    );
}

#[test]
fn changed_properties_are_reported_without_secrets() {
    let path = "/config/brokers/<default>";
    let before = Metadata::sample().write(30, path, r#"{"version":1,"config":{"a":"1","b":"1"}}"#);
    let after = before.clone().write(
        31,
        path,
        r#"{"version":1,"config":{"b":"1","c":"2","ssl.key.password":"made-up"}}"#,
    );
    assert_eq!(
        summary(&before, &after),
        ["31 broker ``: a=None", "31 broker ``: c=Some(\"2\")"]
    );
}

#[test]
fn a_malformed_znode_is_named_but_not_quoted() {
    for data in [
        r#"{"partitions":"made-up"}"#,
        r#"{"partitions":{},"topic_id":"made-up"}"#,
        "",
    ] {
        let znode = Znode {
            data: data.into(),
            created_zxid: 1,
            version: 0,
            write: ZnodeWrite {
                zxid: 1,
                unix_ms: 1,
            },
        };
        let error = Metadata::default()
            .set(&ZnodePath::Topic("orders".into()), Some(&znode))
            .unwrap_err()
            .to_string();
        assert!(
            error.starts_with("/brokers/topics/orders is not in Kafka's format")
                && !error.contains("made-up"),
            "{error}"
        );
    }
}

/// The first result of following a server that closes sessions and gives this response to `srvr`.
async fn first_error(response: &'static str) -> ReadError {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let ensemble = Ensemble {
        servers: vec![listener.local_addr().unwrap().into()],
        chroot: String::new(),
    };
    let serve = async {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut command = [0; 4];
            if stream.read_exact(&mut command).await.is_ok() && &command == b"srvr" {
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        }
    };
    let (tx, mut rx) = tokio::sync::mpsc::channel(1);
    let reader = follow(
        ensemble,
        ZnodeScope {
            topics: None,
            configs: false,
        },
        |reading| drop(tx.try_send(reading.unwrap_err())),
    );
    tokio::select! {
        () = serve => panic!("the listener failed"),
        () = reader => panic!("the reader ended"),
        error = tokio::time::timeout(Duration::from_secs(30), rx.recv()) => error.unwrap().unwrap(),
    }
}

#[tokio::test]
async fn a_missing_quorum_differs_from_a_wrong_port() {
    assert_eq!(
        first_error("This ZooKeeper instance is not currently serving requests\n").await,
        ReadError::NoQuorum
    );
    let error = first_error("").await.to_string();
    assert!(
        error.starts_with("no server accepts a session: 127.0.0.1:")
            && error.ends_with("the connection was closed"),
        "{error}"
    );
    assert_eq!(
        status::parse("Zookeeper version: 3.8.4\nZxid: 0x1c\nMode: follower\n"),
        Ok(ServerStatus::Serving)
    );
    assert!(status::parse("HTTP/1.1 400 Bad Request").is_err());
}
