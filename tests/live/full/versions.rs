//! The older supported versions of Kafka: dedicated and combined nodes, the audit, and the metadata log.

use crate::{losses, support, tail};

async fn works_with(kafka: &str) {
    let _turn = support::turn(3).await;
    losses::lose_records(kafka);
    tail::follow_a_failover(kafka).await;
    tail::read_a_snapshot(kafka).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn kafka_3_9() {
    works_with("3.9.2").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn kafka_4_0() {
    works_with("4.0.2").await;
}
