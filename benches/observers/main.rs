//! Measures the cost and speed of the cluster observers, each as a ratio to a reference from the same run. Run it with
//! `make bench-observers`; it needs a container engine and a browser.

#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, reason = "a benchmark may panic, and prints what it measured")]

#[allow(dead_code, reason = "tests use the rest")]
#[path = "../../tests/it/page/browser.rs"]
mod browser;
#[path = "../../tests/it/page/facts.rs"]
mod facts;
#[allow(dead_code, reason = "tests use the rest")]
#[path = "../../tests/it/program.rs"]
mod program;
#[allow(dead_code, reason = "tests use the rest")]
#[path = "../../tests/live/tail/seen.rs"]
mod seen;

use std::sync::Arc;
use std::time::Duration;

use kafka_chaos::clock::Clock;
use kafka_chaos::cluster::{Cluster, DockerCluster, RunId, UpOptions};
use kafka_chaos::ids::BrokerId;
use kafka_chaos::kafka::admin::{Admin, NewTopic, Placement};
use kafka_chaos::kafka::net::traffic::Traffic;
use kafka_chaos::kafka::raft::image::Change;

use self::program::{chaos, text};

const PLAN: &str = "plans/refresh-rate.toml";

#[tokio::main]
async fn main() {
    page();
    probes();
    let clock = Clock::real();
    let spec = kafka_chaos::plan::parse(PLAN, &std::fs::read_to_string(PLAN).unwrap()).unwrap().plan.cluster;
    let cluster = DockerCluster::up(&spec, &RunId::fresh(&clock), &UpOptions::new(clock.clone(), Arc::new(|_| {}))).await.unwrap();
    let admin = Admin::new(cluster.bootstrap(), "bench", clock.clone()).with_call_timeout(Duration::from_secs(60));
    metadata_log(&cluster, &admin, &clock).await;
    trace(&cluster, &admin, &clock).await;
    cluster.down().await.unwrap();
}

fn print(what: &str, value: f64, reference: f64, unit: &str) {
    println!("{what}: {value:.1} / {reference:.1} {unit} = {:.2}", value / reference);
}

fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.into_iter().collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn topic(number: u32) -> NewTopic {
    let placement = Placement::Counted { partitions: 1, replication_factor: 1 };
    NewTopic { name: format!("topic-{number}").as_str().into(), placement, config: [].into() }
}

/// Measures the time from the start of navigation until every visible chart is drawn.
fn page() {
    let mut browser = browser::Browser::start().expect("set CHAOS_TEST_BROWSER=1");
    browser.resize(1280);
    let [big, ordinary] = [facts::BIG, facts::ORDINARY].map(|shape| {
        let folder = tempfile::tempdir().unwrap();
        facts::write(shape, folder.path());
        assert!(chaos(&["report"]).arg(folder.path()).output().unwrap().stderr.is_empty());
        median((0..5).map(|_| {
            browser.open(&folder.path().join("report.html"));
            let script = "const isSeen = (figure) => figure.getBoundingClientRect().top < innerHeight;
                 while (![...document.querySelectorAll('figure.chart')].filter(isSeen).every((figure) => figure.dataset.drawn !== undefined)) {
                   await new Promise(requestAnimationFrame);
                 }
                 await new Promise(requestAnimationFrame);
                 return performance.now();";
            browser.run(script).as_f64().unwrap()
        }))
    });
    print("opening report.html, largest run / small run", big, ordinary, "ms");
}

fn probes() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().join("out");
    let output = chaos(&["run", PLAN, "--out"]).arg(&out).output().unwrap();
    assert!(output.status.success(), "{}", text(&output));
    let run: serde_json::Value = serde_json::from_slice(&std::fs::read(out.join("run.json")).unwrap()).unwrap();
    let probes = &run["probes"]["quiet_cpu_percent"];
    let process = &run["generator"]["baseline_cpu_percent"];
    print("CPU without faults, probes / whole process", probes.as_f64().unwrap(), process.as_f64().unwrap(), "% of a core");
}

/// The controller responds to CreateTopics once the record is committed, so the response is the earliest that a client can know.
async fn metadata_log(cluster: &DockerCluster, admin: &Admin, clock: &Clock) {
    let controllers = cluster.nodes().iter().filter_map(|node| Some(node.controller_listener?.into())).collect();
    let (seen, tail) = seen::Seen::start(controllers, clock, &Traffic::default(), true);
    let (mut observed, mut responded) = (Vec::new(), Vec::new());
    for new in (0..100).map(topic) {
        let requested = clock.now();
        admin.create_topics(std::slice::from_ref(&new)).await.unwrap();
        responded.push(clock.now().since(requested).as_secs_f64() * 1e3);
        seen.until("the topic is committed", |image| image.topic(&new.name).is_some()).await;
        let created = seen.records().into_iter().rfind(|seen| matches!(seen.record.change, Change::TopicMade { .. })).unwrap();
        observed.push(created.committed.unwrap().since(requested).as_secs_f64() * 1e3);
    }
    tail.stop().await;
    print("new topic, seen committed in the metadata log / CreateTopics response", median(observed), median(responded), "ms");
}

async fn trace(cluster: &DockerCluster, admin: &Admin, clock: &Clock) {
    admin.create_topics(&(100..1_000).map(topic).collect::<Vec<_>>()).await.unwrap();
    let bootstrap = cluster.bootstrap()[0].to_string();
    let exit_code = |more: &[&str]| chaos(&["trace", "--bootstrap", &bootstrap]).args(more).output().unwrap().status.code();
    assert!((0..60).any(|_| exit_code(&["--topic", "topic-999"]) == Some(0) && exit_code(&[]) == Some(0)), "the cluster stays unhealthy");
    let took_ms = |more: &[&str], code: i32| {
        let began = clock.now();
        assert_eq!(exit_code(more), Some(code));
        clock.now().since(began).as_secs_f64() * 1e3
    };
    let [all, one] = [&[][..], &["--topic", "topic-0"]].map(|more| median((0..5).map(|_| took_ms(more, 0))));
    print("chaos trace, 1,000 topics / one topic", all, one, "ms");
    cluster.pause(BrokerId(2)).await.unwrap();
    print("chaos trace with a paused broker / its deadline", took_ms(&[], 1), 5e3, "ms");
}
