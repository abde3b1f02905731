//! Each engine's throughput against the broker's end offset, which librdkafka samples, and its
//! latency against a known delay.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use chaos_cluster::DockerCluster;
use chaos_common::clock::Clock;
use chaos_model::Layout;
use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};
use serde_json::Value;

use crate::program::{Running, chaos, run_text};
use crate::results::{Results, has_written, named, run_json};
use crate::support::{self, KAFKA, cluster_spec, run_id, up_options};

const ENGINES: [&str; 3] = ["native", "java", "librdkafka"];
const STEADY_S: f64 = 10.0;
const OVERLOAD: f64 = 30_000.0;

/// Pairs of a time, in seconds since 1970, and the end offset of the topic's only partition. The
/// last is taken after `is_done`.
fn sample_end_offsets(bootstrap: &str, topic: &str, is_done: &AtomicBool) -> Vec<(f64, f64)> {
    let clock = Clock::real();
    let now = || {
        clock
            .wall_time_of(clock.now())
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap()
            .as_secs_f64()
    };
    let client: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", bootstrap)
        .create()
        .unwrap();
    let mut samples = Vec::new();
    loop {
        let is_last = is_done.load(Ordering::Relaxed);
        let asked = now();
        let (_, end) = client
            .fetch_watermarks(topic, 0, Duration::from_secs(10))
            .unwrap();
        samples.push((f64::midpoint(asked, now()), end as f64));
        if is_last {
            return samples;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn interpolated(samples: &[(f64, f64)], time: f64) -> f64 {
    let after = samples.partition_point(|sample| sample.0 < time);
    let (from, low) = samples[after - 1];
    let (until, high) = samples[after];
    low + (high - low) * (time - from) / (until - from)
}

/// Returns the run, and the growth of the end offset per second of its baseline.
async fn measure(bootstrap: &str, engine: &str, load: &str) -> (Results, f64) {
    let folder = tempfile::tempdir().unwrap();
    let plan = format!(
        "name = 'load'\nphases = {{ warmup = '4s', steady = '{STEADY_S}s', recovery = '2s' \
         }}\naudit = {{ read = 'none' }}\ntopic = [{{ name = 't', partitions = 1, replication = 1 \
         }}]\n[[producers]]\nname = 'p'\nengine = '{engine}'\ntopics = ['t']\n{load}\n"
    );
    std::fs::write(folder.path().join("plan.toml"), plan).unwrap();
    let mut running = Running::of(
        chaos(&["run", "plan.toml", "--bootstrap", bootstrap, "--out", "out"])
            .current_dir(folder.path()),
    );
    running.wait_for(" warm-up: ");
    let out = folder.path().join("out");
    support::until("run.json is written", || {
        has_written(&out, "run.json", "run_id")
    })
    .await;
    let topic = format!("chaos-{}-t", run_json(&out)["run_id"].as_str().unwrap());
    let is_done = AtomicBool::new(false);
    let samples = std::thread::scope(|scope| {
        let sampler = scope.spawn(|| sample_end_offsets(bootstrap, &topic, &is_done));
        running.wait_for(" recovery: ");
        is_done.store(true, Ordering::Relaxed);
        sampler.join().unwrap()
    });
    let results = running.results(&out).owning(folder);
    let steady = results.run["steady_at"]
        .as_str()
        .unwrap()
        .parse::<jiff::Timestamp>()
        .unwrap()
        .as_duration()
        .as_secs_f64();
    (
        results,
        (interpolated(&samples, steady + STEADY_S) - interpolated(&samples, steady)) / STEADY_S,
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn throughput_is_the_growth_of_the_end_offset() {
    let _turn = support::alone().await;
    let cluster = DockerCluster::create(
        &cluster_spec(KAFKA, Layout::Combined { nodes: 1 }),
        &run_id("rate"),
        &up_options(),
    )
    .await
    .unwrap();
    let bootstrap = cluster.bootstrap()[0].to_string();
    // One request at a time, with a few records each, cannot keep up.
    let overloaded = format!(
        "rate = '{OVERLOAD}/s'\nconfig = {{ 'batch.size' = 500, \
         'max.in.flight.requests.per.connection' = 1 }}"
    );
    for (name, load) in [
        ("fixed", "rate = '2000/s'"),
        ("max", "rate = 'max'"),
        ("overloaded", &overloaded),
    ] {
        for engine in ENGINES {
            let (results, growth) = measure(&bootstrap, engine, load).await;
            let row = results
                .stdout
                .lines()
                .find_map(|line| line.strip_prefix("Throughput"))
                .unwrap();
            let shown: f64 = row
                .split_whitespace()
                .next()
                .unwrap()
                .replace(',', "")
                .parse()
                .unwrap();
            support::progress(&format!(
                "{engine}, {name}: {shown} records/s, end offset {growth:.0}/s, ratio {:.4}",
                shown / growth
            ));
            assert!(
                (shown / growth - 1.0).abs() <= 0.02,
                "{engine}, {name}: {shown} against {growth}"
            );
            assert!(
                name != "overloaded" || growth < 0.9 * OVERLOAD,
                "{engine} was not overloaded"
            );
        }
    }
    cluster.down().await.unwrap();
}

/// A delay of 50 ms in each direction adds a round trip to an acknowledgement. A record takes 50 ms
/// longer to the broker, and 50 ms longer from there to a consumer whose Fetch request is waiting,
/// as it is at this low rate.
#[tokio::test]
async fn a_link_delay_adds_its_round_trip_to_the_medians() {
    let _turn = support::alone().await;
    let clients = ENGINES.map(|engine| {
        format!(
            "[[topic]]\nname = '{engine}'\npartitions = 1\nreplication = 1\n[[producers]]\nname = \
             '{engine}'\nengine = '{engine}'\ntopics = ['{engine}']\nrate = \
             '4/s'\n[[consumers]]\nname = 'of-{engine}'\ntopics = ['{engine}']\n"
        )
    });
    let head = "name = 'delay'\ncluster = { nodes = 1 }\nphases = { warmup = '8s', steady = \
                '12s', recovery = '12s' }\nstep = [{ at = '0s', link = { from = 'clients', to = \
                1, delay = '50ms' } }]\n";
    let results = run_text(&(head.to_owned() + &clients.concat()), &[]);
    let rise_ms = |before: &Value, after: &Value| {
        (after["p50_us"].as_f64().unwrap() - before["p50_us"].as_f64().unwrap()) / 1e3
    };
    for engine in ENGINES {
        let producer = &results.group(engine)["latency"];
        let consumer = named(&results.run["consumers"], &format!("of-{engine}"));
        let rises_ms = [
            rise_ms(
                &producer["baseline"]["response"],
                &producer["after"]["response"],
            ),
            rise_ms(&consumer["baseline"], &consumer["after"]),
        ];
        support::progress(&format!(
            "{engine}: the producer's and the end-to-end median rose by {rises_ms:.1?} ms"
        ));
        // The proxy is accurate to about 2 ms in each direction, and the broker's own time varies.
        assert!(
            rises_ms
                .iter()
                .all(|rise_ms| (rise_ms - 100.0).abs() <= 10.0),
            "{engine}: {rises_ms:?}"
        );
    }
}
