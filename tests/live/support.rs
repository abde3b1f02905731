//! Shared by the live tests: the limit on parallel clusters, waits on conditions, and cluster
//! settings.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use chaos_cluster::{DockerCluster, Progress, ProgressFn, RunId, UpOptions};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{LeaderEpoch, PartitionIndex, TopicName, TopicPartition};
use chaos_kafka::admin::{Admin, End};
use chaos_model::{ClusterConfig, Layout};

use crate::plans::LIGHT_BROKER;

/// Timeout of a wait on a condition. It only serves to end a test that hangs.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(120);

/// JVMs that may run at once. Each takes up to 768 MiB.
static CAPACITY: LazyLock<u32> = LazyLock::new(|| match std::env::var("CHAOS_TEST_NODES") {
    Ok(text) => text
        .parse::<std::num::NonZeroU32>()
        .expect("CHAOS_TEST_NODES must be a positive number")
        .get(),
    Err(_) => 7,
});
/// A test joins running ones only after this many cores were idle for [`IDLE_WINDOW`]. Starting
/// JVMs would otherwise starve each other.
const IDLE_CORES: f64 = 0.2;
const IDLE_WINDOW: Duration = Duration::from_millis(750);
static QUEUE: Mutex<Queue> = Mutex::new(Queue {
    running: 0,
    waiting: BTreeSet::new(),
    idle: None,
});
static CLOCK: LazyLock<Clock> = LazyLock::new(Clock::real);

struct Queue {
    /// JVMs of the tests that run.
    running: u32,
    /// JVMs and name of each waiting test, largest first, so that small tests fill the gaps.
    waiting: BTreeSet<(Reverse<u32>, String)>,
    /// The start of the current measurement of idle CPU time, and the machine's total at that
    /// moment.
    idle: Option<(Moment, Duration)>,
}

impl Queue {
    /// Whether a measurement has just ended with CPU time to spare. The next one starts at once, so
    /// each admits at most one test.
    fn has_idle_cpu(&mut self) -> bool {
        let now = CLOCK.now();
        let total = idle_time();
        let (began, before) = *self.idle.get_or_insert((now, total));
        if now.since(began) < IDLE_WINDOW {
            return false;
        }
        self.idle = Some((now, total));
        now.since(began) < 2 * IDLE_WINDOW
            && total
                .saturating_sub(before)
                .div_duration_f64(now.since(began))
                >= IDLE_CORES
    }
}

/// The time that all cores together have been idle.
fn idle_time() -> Duration {
    let uptime = std::fs::read_to_string("/proc/uptime").unwrap();
    Duration::from_secs_f64(uptime.split_whitespace().nth(1).unwrap().parse().unwrap())
}

/// A test's share of the machine. Prints the test's duration and the process's count of repeats
/// when it is dropped.
#[derive(Debug)]
pub(crate) struct Turn {
    nodes: u32,
    name: String,
    began: Moment,
}

impl Drop for Turn {
    fn drop(&mut self) {
        QUEUE.lock().unwrap().running -= self.nodes;
        let seconds = CLOCK.now().since(self.began).as_secs();
        progress(&format!(
            "{seconds:>5} s x {}  {}  ({} so far)",
            self.nodes,
            self.name,
            crate::repeats::count()
        ));
    }
}

/// Prints a line that the test harness does not capture.
pub(crate) fn progress(line: &str) {
    let _ = std::io::stderr().write_all(format!("{line}\n").as_bytes());
}

/// Waits until the machine has memory for this many more JVMs, and idle CPU time.
pub(crate) async fn turn(nodes: u32) -> Turn {
    let nodes = nodes.min(*CAPACITY);
    let name = std::thread::current().name().unwrap_or_default().to_owned();
    let entry = (Reverse(nodes), name.clone());
    QUEUE.lock().unwrap().waiting.insert(entry.clone());
    loop {
        tokio::time::sleep(Duration::from_millis(250)).await;
        let mut queue = QUEUE.lock().unwrap();
        let is_next = queue
            .waiting
            .iter()
            .find(|(Reverse(nodes), _)| queue.running + nodes <= *CAPACITY)
            == Some(&entry);
        if is_next && (queue.running == 0 || queue.has_idle_cpu()) {
            queue.waiting.remove(&entry);
            queue.running += nodes;
            return Turn {
                nodes,
                name,
                began: CLOCK.now(),
            };
        }
    }
}

/// Waits until no other test runs: for shipped plans, whose expectations assume a free machine, and
/// for tests of leftovers, which the start of any cluster removes.
pub(crate) async fn alone() -> Turn {
    turn(u32::MAX).await
}

pub(crate) async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let polls = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, polls)
        .await
        .unwrap_or_else(|_| panic!("timed out waiting until {what}"));
}

/// Reads a value until it is complete, and returns the last one read, also after a timeout: the
/// caller asserts on it.
pub(crate) async fn eventually<T>(
    mut read: impl AsyncFnMut() -> T,
    is_complete: impl Fn(&T) -> bool,
) -> T {
    let clock = Clock::real();
    let deadline = clock.now() + TIMEOUT;
    loop {
        let value = read().await;
        if is_complete(&value) || clock.now() >= deadline {
            return value;
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

/// Kafka's version for tests that need only one.
pub(crate) const KAFKA: &str = "4.3.0";

pub(crate) fn cluster_spec(kafka: &str, layout: Layout) -> ClusterConfig {
    ClusterConfig {
        kafka: kafka.to_owned(),
        layout,
        config: LIGHT_BROKER
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into(),
        memory_bytes: 768 << 20,
        heap_bytes: 384 << 20,
        ..ClusterConfig::default()
    }
}

/// Options whose progress goes to standard error, where a failed test shows it.
pub(crate) fn up_options() -> UpOptions {
    UpOptions::new(Clock::real(), print_progress())
}

fn print_progress() -> Arc<ProgressFn> {
    Arc::new(|progress: Progress| eprintln!("{progress}"))
}

pub(crate) fn run_id(test: &str) -> RunId {
    RunId::new(&format!("test-{test}-{}", RunId::fresh(&Clock::real()))).unwrap()
}

pub(crate) async fn high_watermarks(
    cluster: &DockerCluster,
    topic: &TopicName,
    partitions: u32,
) -> BTreeMap<TopicPartition, i64> {
    let admin = Admin::new(cluster.bootstrap(), "test-admin", Clock::real());
    let any_epoch = |index| {
        (
            TopicPartition {
                topic: topic.clone(),
                partition: PartitionIndex(index),
            },
            None::<LeaderEpoch>,
        )
    };
    let requested: Vec<_> = (0..partitions.cast_signed()).map(any_epoch).collect();
    let mut ends = BTreeMap::new();
    for broker in cluster.bootstrap() {
        ends.extend(
            admin
                .ends_of(&broker, End::HighWatermark, &requested)
                .await
                .unwrap(),
        );
    }
    ends
}

/// Waits until leaders serve a new topic. Before that, one may reject a first batch and accept the
/// second (KAFKA-15591).
pub(crate) async fn until_served(cluster: &DockerCluster, topic: &TopicName, partitions: u32) {
    let polls = async {
        while high_watermarks(cluster, topic, partitions).await.len() < partitions as usize {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, polls)
        .await
        .expect("every partition has a leader that serves it");
}
