//! The long tests, which `make test-full` adds.

mod access;
mod avro;
mod blind;
mod compose;
mod damage;
mod engine;
mod existing;
mod flows;
mod groups;
mod guards;
mod hunt;
mod idempotence;
mod layouts;
mod limits;
mod long_outage;
mod matrix;
mod operations;
mod perf_test;
mod programs;
mod progress;
mod properties;
mod safety;
mod schemas;
mod security;
mod services;
mod settings;
mod shared_cluster;
mod shipped;
mod suite;
mod surviving;
mod throughput;
mod torture;
mod verdicts;
mod versions;
mod zookeeper;

use crate::examples::{self, Rule};
use crate::runs::interrupt_at;
use crate::{support, trace};

/// Interrupts the phases that `runs` does not cover.
#[tokio::test]
async fn signals() {
    let _turn = support::turn(1).await;
    interrupt_at("creating topics", &["INT"]);
    interrupt_at("warm-up", &["INT"]);
    interrupt_at("steady: 1 s", &["INT", "INT"]);
    interrupt_at("steps", &["TERM"]);
    interrupt_at("drain", &["INT"]);
    interrupt_at("removing the cluster", &["INT"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn trace_with_a_thousand_topics() {
    let _turn = support::alone().await;
    trace::diagnose(1_000).await;
}

#[tokio::test]
async fn documented_commands_that_start_brokers() {
    let _turn = support::alone().await;
    let ran = examples::for_each(|example, folder| {
        (example.rule() == Rule::Brokers)
            .then(|| example.run(folder))
            .is_some()
    });
    assert!(ran > 0);
}
