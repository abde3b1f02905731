//! Znodes in the format of Kafka 3.9, for tests.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use super::Metadata;
use super::metadata::{Znode, ZnodeWrite};
use super::path::ZnodePath;

/// The UUID 7.
const TOPIC_ID: &str = "AAAAAAAAAAAAAAAAAAAABw";

impl Metadata {
    /// The cluster `prod`: brokers 1 to 3, controller 1 in epoch 7, and `orders`, whose partition N
    /// is led by broker N + 1 in epoch 4.
    pub fn sample() -> Self {
        let assignment = format!(
            r#"{{"partitions":{{"0":[1,2,3],"1":[1,2,3],"2":[1,2,3]}},"topic_id":"{TOPIC_ID}","version":3}}"#
        );
        let cluster = Self::default()
            .write(1, "/cluster/id", r#"{"version":"1","id":"prod"}"#)
            .elect(2, 1, 7);
        let cluster = cluster.write(3, "/brokers/topics/orders", &assignment);
        (1..=3).fold(cluster, |cluster, id| {
            cluster
                .register(10 + i64::from(id), id)
                .state(20, id - 1, (id, 4), &[1, 2, 3])
        })
    }

    /// Creates or replaces a znode. Its time in milliseconds equals the zxid.
    pub fn write(mut self, zxid: i64, path: &str, data: &str) -> Self {
        let znode = Znode {
            data: data.into(),
            created_zxid: zxid,
            version: 9,
            write: ZnodeWrite {
                zxid,
                unix_ms: zxid,
            },
        };
        self.set(&ZnodePath::parse(path).unwrap(), Some(&znode))
            .unwrap();
        self
    }

    pub fn delete(mut self, path: &str) -> Self {
        self.set(&ZnodePath::parse(path).unwrap(), None).unwrap();
        self
    }

    pub(crate) fn register(self, zxid: i64, id: i32) -> Self {
        self.write(
            zxid,
            &format!("/brokers/ids/{id}"),
            r#"{"features":{},"endpoints":["INTERNAL://b:9092"],"port":9092,"version":5}"#,
        )
    }

    pub fn elect(self, zxid: i64, id: i32, epoch: i32) -> Self {
        let controller =
            format!(r#"{{"version":2,"brokerid":{id},"timestamp":"1","kraftControllerEpoch":-1}}"#);
        self.write(zxid, "/controller", &controller).write(
            zxid,
            "/controller_epoch",
            &epoch.to_string(),
        )
    }

    pub fn state(
        self,
        zxid: i64,
        partition: i32,
        (leader, epoch): (i32, i32),
        isr: &[i32],
    ) -> Self {
        let state = format!(
            r#"{{"controller_epoch":7,"leader":{leader},"version":1,"leader_epoch":{epoch},"isr":{isr:?}}}"#
        );
        self.write(
            zxid,
            &format!("/brokers/topics/orders/partitions/{partition}/state"),
            &state,
        )
    }
}
