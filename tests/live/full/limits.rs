//! `chaos bench --bootstrap` on clusters whose limits are planted from outside. The expected rates
//! are arithmetic.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::BrokerId;
use chaos_kafka::admin::ConfigChange;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use crate::existing::canary::quota;
use crate::existing::project::{Project, docker};
use crate::program::{chaos, run_text_once, text};
use crate::support;

/// A value of 1 KiB, the record's header, and its share of a batch's header.
const RECORD_BYTES: f64 = 1_024.0 + 9.0 + 61.0 / 15.0;

/// Also checks that the cluster is as it was, and that no run contradicts the result.
async fn bench(project: &Project, options: &str) -> Value {
    let before = project.state().await;
    let mut command = project.chaos(format!("bench --json {options}").trim());
    let output = tokio::task::spawn_blocking(move || command.output().unwrap())
        .await
        .unwrap();
    assert!(output.status.success(), "{}", text(&output));
    project.assert_state(&before).await;
    let result: Value = serde_json::from_slice(&output.stdout).unwrap();
    support::progress(&format!(
        "{} {}",
        result["cluster"], result["limit"]["evidence"]
    ));
    for run in result["runs"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|run| run["load_test"]["is_sustained"] == false)
    {
        let settings = match run["purpose"].as_str().unwrap() {
            "search" | "level" => "starting_settings",
            "tuned_level" => "cluster",
            other => other,
        };
        assert!(
            result[settings]["sustained_per_second"].as_u64() < run["rate"].as_u64(),
            "{result:#}"
        );
    }
    result
}

/// Only a cluster that `chaos` starts gets the trials that lift a limit.
fn bench_of_new_cluster(options: &str) -> Value {
    let folder = tempfile::tempdir().unwrap();
    let output = chaos(&["bench", "--json"])
        .args(options.split_whitespace())
        .current_dir(&folder)
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", text(&output));
    serde_json::from_slice(&output.stdout).unwrap()
}

fn assert_sustains(result: &Value, bytes_per_second: f64, kind: &str) {
    for rate in [
        &result["sustained_per_second"],
        &result["cluster"]["sustained_per_second"],
    ] {
        assert!(
            (0.85..=1.03).contains(&(rate.as_f64().unwrap() * RECORD_BYTES / bytes_per_second)),
            "{rate}"
        );
    }
    assert_eq!(result["limit"]["kind"], kind, "{}", result["limit"]);
}

/// A token bucket for the requests of all connections.
struct Link {
    bytes_per_second: f64,
    credit_bytes: f64,
    /// When the bucket is full again.
    full_at: Mutex<Moment>,
    clock: Clock,
}

impl Link {
    async fn before(
        project: &mut Project,
        bytes_per_second: f64,
        credit_bytes: f64,
    ) -> AbortOnDropHandle<()> {
        project.use_front();
        let listener = TcpListener::bind(project.listener(0, "FRONT").to_string())
            .await
            .unwrap();
        let broker = project.listener(0, "BEHIND").to_string();
        let link = Arc::new(Self {
            bytes_per_second,
            credit_bytes,
            full_at: Mutex::new(Moment(0)),
            clock: Clock::real(),
        });
        AbortOnDropHandle::new(tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(
                    Arc::clone(&link)
                        .link_proxy(client, TcpStream::connect(&broker).await.unwrap()),
                );
            }
        }))
    }

    fn delay_of(&self, bytes: usize) -> Duration {
        let time_of = |bytes: f64| Duration::from_secs_f64(bytes / self.bytes_per_second);
        let now = self.clock.now();
        let mut full_at = self.full_at.lock().unwrap();
        *full_at = now.max(*full_at) + time_of(bytes as f64);
        full_at
            .since(now)
            .saturating_sub(time_of(self.credit_bytes))
    }

    async fn link_proxy(
        self: Arc<Self>,
        mut client: TcpStream,
        mut broker: TcpStream,
    ) -> std::io::Result<()> {
        client.set_nodelay(true).and(broker.set_nodelay(true))?;
        let (mut requests, mut to_client) = client.split();
        let (mut responses, mut to_broker) = broker.split();
        let upload = async {
            let mut buffer = vec![0; 64 << 10];
            while let size @ 1.. = requests.read(&mut buffer).await? {
                if let Some(delay) = Some(self.delay_of(size)).filter(|delay| !delay.is_zero()) {
                    tokio::time::sleep(delay).await;
                }
                to_broker.write_all(&buffer[..size]).await?;
            }
            Ok(())
        };
        tokio::select! {
            ended = upload => ended,
            ended = tokio::io::copy(&mut responses, &mut to_client) => ended.map(drop),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_produce_quota() {
    let _turn = support::alone().await;
    let project = Project::start(1).await;
    project
        .succeed(1, &quota("app", "producer_byte_rate", 2e6))
        .await;
    assert_sustains(&bench(&project, "").await, 2e6, "quota");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_quota_just_below_the_write_rate() {
    let _turn = support::alone().await;
    let project = Project::start(1).await;
    project
        .succeed(1, &quota("app", "producer_byte_rate", 2.2e6))
        .await;
    project
        .succeed(1, &quota("app", "consumer_byte_rate", 2e6))
        .await;
    let result = bench(&project, "").await;
    assert_sustains(&result, 2e6, "quota");
    assert_eq!(result["limit"]["advice"]["setting"], "consumer_byte_rate");
}

async fn limited_link(credit_bytes: f64) -> Value {
    let _turn = support::alone().await;
    let mut project = Project::start(1).await;
    let _link = Link::before(&mut project, 5e6, credit_bytes).await;
    let result = bench(&project, "").await;
    assert_sustains(&result, 5e6, "link");
    result
}

#[tokio::test(flavor = "multi_thread")]
async fn a_link() {
    assert!(limited_link(1e5).await["burst"].is_null());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_link_with_burst_credit() {
    assert!(limited_link(1e9).await["burst"].is_object());
}

async fn broker_with(name: &str, value: &str) -> Project {
    let project = Project::start(1).await;
    let change = ConfigChange {
        set: [(name.to_owned(), value.to_owned())].into(),
        ..ConfigChange::default()
    };
    project
        .admin()
        .alter_broker_configs(BrokerId(0), &project.listener(0, "OPEN"), &change)
        .await
        .unwrap();
    support::eventually(
        async || project.state().await,
        |state| state.iter().any(|line| line.contains(value)),
    )
    .await;
    project
}

#[tokio::test(flavor = "multi_thread")]
async fn a_small_message_limit_and_a_controller_mutation_quota() {
    let _turn = support::alone().await;
    let project = broker_with("message.max.bytes", "65536").await;
    project
        .succeed(1, &quota("app", "controller_mutation_rate", 0.2))
        .await;
    let result = bench(&project, "--rate max").await;
    let runs = result["runs"].to_string();
    let warnings = result["warnings"].to_string();
    assert!(
        runs.contains("=65536") && !runs.contains("=262144") && !runs.contains("partitions="),
        "{runs}"
    );
    assert!(
        warnings.contains("the creation of topics waited") && !warnings.contains("dropped"),
        "{warnings}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_recompresses() {
    let _turn = support::alone().await;
    let project = broker_with("compression.type", "gzip").await;
    let limit = &bench(&project, "--rate max --producers 1").await["limit"];
    assert!(
        limit["kind"] == "recompression" && limit["is_confirmed"] == false,
        "{limit}"
    );
    drop(project);
    let limit = &bench_of_new_cluster(
        "--rate max --producers 1 --set cluster.nodes=1 --set cluster.config.compression.type=gzip",
    )["limit"];
    assert!(
        limit["kind"] == "recompression" && limit["is_confirmed"] == true,
        "{limit}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn one_slow_broker_of_three() {
    let _turn = support::alone().await;
    let project = Project::start(3).await;
    docker(&["update", "--cpu-quota=12000", &project.container(1)]);
    let limit = &bench(&project, "--rate max").await["limit"];
    assert_eq!(limit["broker"], 1, "{limit}");
}

/// Each request waits 20 ms for a follower. That is too short for it to be seen behind, so only a
/// trial can show the limit. An existing cluster gets no such trial.
#[tokio::test(flavor = "multi_thread")]
async fn followers_that_fetch_slowly() {
    let _turn = support::alone().await;
    let config = &[
        ("replica.fetch.min.bytes", "100000000"),
        ("replica.fetch.wait.max.ms", "20"),
        ("min.insync.replicas", "2"),
    ];
    let options = "--rate max --producers 1 --consumers 1 --partitions 4 -X batch.size=16384 -X \
                   buffer.memory=1000000 -X max.in.flight.requests.per.connection=1";
    let result = bench(&Project::with_config(2, config).await, options).await;
    let has_trial = |result: &Value| {
        result["runs"]
            .as_array()
            .unwrap()
            .iter()
            .any(|run| run["of"] == "replication")
    };
    assert!(!has_trial(&result), "{result:#}");
    let sets = String::from_iter(
        config
            .iter()
            .map(|(name, value)| format!(" --set cluster.config.{name}={value}")),
    );
    let result = bench_of_new_cluster(&format!("{options} --set cluster.nodes=2{sets}"));
    let limit = &result["limit"];
    assert!(
        has_trial(&result) && limit["kind"] == "replication" && limit["is_confirmed"] == true,
        "{limit}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn two_of_three_brokers_take_two_quotas() {
    let _turn = support::alone().await;
    let project = Project::start(3).await;
    project
        .succeed(1, &quota("app", "producer_byte_rate", 3e5))
        .await;
    let options = format!(
        "--broker-down 2 --for 30s -X buffer.memory=1000000 --compose {}",
        project.name
    );
    project.assert_ends(&format!("bench {options}"), 2, "add --allow-faults");
    let result = bench(&project, &format!("{options} --allow-faults")).await;
    let rate = result["broker_down"]["sustained_per_second"]
        .as_f64()
        .unwrap();
    assert!(
        (0.5..=1.03).contains(&(rate * RECORD_BYTES / 6e5)),
        "{rate}"
    );
    let maximum = result["runs"]
        .as_array()
        .unwrap()
        .iter()
        .find(|run| run["purpose"] == "broker_down")
        .unwrap();
    assert_eq!(maximum["load_test"]["is_throttled"], true);
    assert!(
        result["catch_up"]["duration_ms"].as_u64() > Some(0)
            && result["catch_up"]["down_ms"].as_u64() > Some(30_000),
        "{}",
        result["catch_up"]
    );
}

/// Each kind of limit that has advice, with a step that plants it. The changes must raise the rate
/// by half.
#[tokio::test]
async fn advice_lifts_the_limit() {
    let _turn = support::alone().await;
    for (kind, step) in [
        ("quota", "quota = { produce = '1 MB/s' }"),
        (
            "link",
            "link = { from = 'clients', to = 'all', rate = '2 MB/s' }",
        ),
        ("broker_cpu", "limit = { broker = 1, cpus = 0.1 }"),
        (
            "batching",
            "link = { from = 'clients', to = 'all', delay = '50ms' }",
        ),
    ] {
        let plan = format!(
            "name = 'load'\nphases = {{ warmup = '0s', steady = '1s', recovery = '24s' }}\naudit \
             = {{ read = 'none' }}\n[cluster]\nnodes = 1\n[[topic]]\nname = 't'\npartitions = \
             1\nreplication = 1\n[[producers]]\nname = 'p'\ntopics = ['t']\nrate = \
             'max'\nrecord.size = '1 KiB'\nconfig.'buffer.memory' = 4000000\n[[step]]\nat = \
             '0s'\n{step}\n"
        );
        let before = run_text_once(&plan, &[]).run["load_test"].clone();
        assert!(
            before["limit"]["kind"] == kind && before["limit"]["advice"].is_object(),
            "{}",
            before["limit"]
        );
        let changes = before["limit"]["changes"]
            .as_array()
            .unwrap()
            .iter()
            .flat_map(|change| ["--set", change.as_str().unwrap()]);
        let after = run_text_once(&plan, &Vec::from_iter(changes)).run["load_test"].clone();
        let rates =
            [&before, &after].map(|test| test["written_per_second"].as_f64().unwrap().round());
        support::progress(&format!(
            "{kind}: {rates:?} records/s before and after {}",
            before["limit"]["changes"]
        ));
        assert!(rates[1] > 1.5 * rates[0], "{kind}: {rates:?}");
    }
}
