//! The other supported versions of Kafka: dedicated and combined nodes, the audit, the metadata log
//! and the Java engine.

use crate::program::run_text;
use crate::{java, losses, runs, support, tail};

async fn works_with(kafka: &str) {
    let _turn = support::turn(3).await;
    runs::assert_logged(&run_text(
        &runs::awkward_properties(),
        &["--kafka", kafka, "--request-log"],
    ));
    losses::lose_records(kafka);
    java::assert_works_with(kafka);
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

#[tokio::test(flavor = "multi_thread")]
async fn kafka_4_4() {
    works_with("4.4.0").await;
}
