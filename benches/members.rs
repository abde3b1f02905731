//! Compares a group member's throughput with a bare librdkafka loop on the same backlog, and measures the memory of 50 members. Run it with
//! `make bench-members`.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "a benchmark may panic, and prints what it measured")]

#[allow(dead_code, reason = "tests use the rest")]
#[path = "../tests/it/program.rs"]
mod program;

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use kafka_chaos::clock::Clock;
use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};

use self::program::{chaos, text};

const RECORDS: f64 = 4e6;
const ROUNDS: u32 = 3;

/// With the default of 1 s, both measurements would be dominated by librdkafka's backoff after a full queue.
const BACKOFF: (&str, &str) = ("fetch.queue.backoff.ms", "10");

const BACKLOG: &str = r#"
name = "backlog"
cluster = { nodes = 1, memory = "2 GiB", network = "host" }
topic = [{ name = "t", partitions = 6, replication = 1 }]
producers = [{ name = "p", topics = ["t"], rate = "200000/s", active = { until = "20s" }, config = { "batch.size" = 500000 } }]
phases = { warmup = "22s", steady = "0s", recovery = "10s" }
"#;

const FIFTY: &str = r#"
name = "fifty"
cluster = { nodes = 1 }
topic = [{ name = "t", partitions = 50, replication = 1 }]
producers = [{ name = "p", topics = ["t"], rate = "1000/s", record = { keys = 1000 } }]
consumer-groups = [{ name = "g", count = 50, topics = ["t"] }]
phases = { warmup = "15s", steady = "0s", recovery = "0s" }
"#;

fn main() {
    throughput(tempfile::tempdir().unwrap().path());
    memory(tempfile::tempdir().unwrap().path());
}

fn run(folder: &Path, plan: &str) -> Command {
    std::fs::write(folder.join("plan.toml"), plan).unwrap();
    let mut command = chaos(&["run", "plan.toml", "--out", "out"]);
    command.current_dir(folder).stdout(Stdio::null());
    command
}

/// Returns records per second between 10% and 90% of the backlog. `progress` holds pairs of elapsed seconds and cumulative records.
fn rate(progress: &[(f64, f64)]) -> f64 {
    let within: Vec<_> = progress.iter().filter(|(_, records)| (0.1 * RECORDS..0.9 * RECORDS).contains(records)).collect();
    let (first, last) = (within[0], within[within.len() - 1]);
    (last.1 - first.1) / (last.0 - first.0)
}

struct KeptCluster(String);

impl Drop for KeptCluster {
    fn drop(&mut self) {
        chaos(&["cluster", "down", &self.0]).status().unwrap();
    }
}

/// Members are measured inside `chaos run`, so their rate includes the cost of reading and recording their reports.
fn throughput(folder: &Path) {
    let round = |round| {
        let group = format!("name = 'g{round}'\ncount = 0\ntopics = ['t']\nconfig = {{ '{}' = {} }}", BACKOFF.0, BACKOFF.1);
        format!("[[consumer-groups]]\n{group}\n[[step]]\nat = '{}s'\nscale = {{ group = 'g{round}', to = 1 }}\n", round * 12)
    };
    run(folder, &(BACKLOG.to_owned() + &(0..ROUNDS).map(round).collect::<String>())).arg("--keep").status().unwrap();
    let results: serde_json::Value = serde_json::from_slice(&std::fs::read(folder.join("out/run.json")).unwrap()).unwrap();
    let kept = KeptCluster(results["run_id"].as_str().unwrap().to_owned());
    let environment = text(&Command::new("docker").args(["exec", &format!("chaos-{}-1", kept.0), "env"]).output().unwrap());
    let bootstrap = environment.split("CLIENT://").nth(1).unwrap().split([',', '\n']).next().unwrap();
    let rows: Vec<_> = csv::Reader::from_path(folder.join("out/group-lag.csv")).unwrap().records().map(Result::unwrap).collect();
    for round in 0..ROUNDS {
        let progress = rows.iter().filter(|row| row[0] == format!("g{round}")).scan(0.0, |records, row| {
            *records += row[4].parse::<f64>().unwrap();
            Some((row[1].parse::<f64>().unwrap() / 1e3, *records))
        });
        let member = rate(&progress.collect::<Vec<_>>());
        let bare = bare(bootstrap, round);
        println!("member / bare loop: {member:.0} / {bare:.0} records/s = {:.2}", member / bare);
    }
}

fn bare(bootstrap: &str, round: u32) -> f64 {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", bootstrap).set("group.id", format!("bare{round}")).set("auto.offset.reset", "earliest");
    let consumer: BaseConsumer = config.set(BACKOFF.0, BACKOFF.1).create().unwrap();
    consumer.subscribe(&["t"]).unwrap();
    let clock = Clock::real();
    let mut records = 0_u32;
    let mut progress = Vec::new();
    let mut idle = 0;
    while f64::from(records) < 0.9 * RECORDS {
        if consumer.poll(Duration::from_millis(100)).map(Result::unwrap).is_none() {
            idle += 1;
            assert!(idle < 600, "only {records} records arrived");
            continue;
        }
        records += 1;
        if records.is_multiple_of(10_000) {
            progress.push((clock.now().0 as f64 / 1e6, f64::from(records)));
        }
    }
    rate(&progress)
}

/// RSS counts the shared program once per member; PSS counts it once.
fn memory(folder: &Path) {
    let mut child = run(folder, FIFTY).spawn().unwrap();
    let mut peak_mb = [("Pss:", 0.0), ("Rss:", 0.0)];
    while child.try_wait().unwrap().is_none() {
        let members = text(&Command::new("pgrep").args(["-P", &child.id().to_string()]).output().unwrap());
        let rollups: String = members.lines().filter_map(|pid| std::fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).ok()).collect();
        for (name, peak) in &mut peak_mb {
            let kib = rollups.lines().filter_map(|line| line.strip_prefix(*name)?.trim_end_matches("kB").trim().parse::<f64>().ok());
            *peak = f64::max(*peak, kib.sum::<f64>() * 1_024.0 / 1e6);
        }
        std::thread::sleep(Duration::from_secs(1));
    }
    assert!(child.wait().unwrap().success());
    for (name, peak) in peak_mb {
        println!("50 members / 1 GB, {name} {peak:.0} MB = {:.2}", peak / 1e3);
    }
}
