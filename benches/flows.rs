//! Measures the cost of templates and of flow checks by running `chaos` on one real broker. Run it with `make bench-flows`.
//!
//! `CHAOS_BENCH_RECORDS` sets the size of the larger flow (10 million), and `CHAOS_BENCH_ROUNDS` the number of rounds per rate (5).

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "a benchmark prints its result, and may panic")]

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value;

const HEAD: &str = r#"
name = "bench"
cluster = { nodes = 1, memory = "2 GiB" }
topic = [{ name = "orders", partitions = 6, replication = 1 }, { name = "copies", partitions = 6, replication = 1 }]
"#;

/// Renders to about 200 bytes.
const TEMPLATE: &str = r#"{ template = '{"id":"{id}","customer":"customer-{int:1000..9999}","amount":{float:100.00..999.99},"tier":"{choice:gold|gray}","at":{timestamp},"note":"please leave the parcel at the back door, thanks"}' }"#;

const RECORDS_PER_SECOND: u64 = 100_000;

fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

fn resident_kb(process: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.trim().strip_suffix(" kB")?.parse().ok())
}

/// Returns `run.json` and the peak resident memory of the process in MB, sampled from the start of the flow check.
fn run(plan: &str) -> (Value, u64) {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("plan.toml"), format!("{HEAD}{plan}")).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_chaos"));
    command.args(["run", "plan.toml", "--out", "out"]).current_dir(folder.path()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut peak_kb = 0;
    let mut progress = BufReader::new(child.stderr.take().unwrap()).lines().map_while(Result::ok);
    progress.find(|line| line.contains("checking the flow"));
    let rest = std::thread::spawn(move || progress.count());
    while child.try_wait().unwrap().is_none() {
        peak_kb = peak_kb.max(resident_kb(child.id()).unwrap_or(0));
        std::thread::sleep(Duration::from_millis(20));
    }
    rest.join().unwrap();
    (serde_json::from_slice(&std::fs::read(folder.path().join("out/run.json")).unwrap()).unwrap(), peak_kb * 1_024 / 1_000_000)
}

/// Returns records per second and records per CPU second of the generator.
fn rate(record: &str) -> [f64; 2] {
    let (run, _) = run(&format!(
        "phases = {{ warmup = '4s', steady = '5s', recovery = '0s' }}\naudit = {{ read = 'none' }}\n\
         [[producers]]\nname = 'p'\ntopics = ['orders']\nrate = 'max'\nconfig = {{ 'batch.size' = 1000000 }}\nrecord = {record}\n"
    ));
    let rate = run["traffic"]["baseline"]["records_per_second"].as_f64().unwrap();
    [rate, rate / run["generator"]["baseline_cpu_percent"].as_f64().unwrap() * 100.0]
}

/// Runs a consumer group that copies the input. Returns the duration of the flow check in seconds and its peak memory in MB.
fn flow(records: u64) -> (f64, u64) {
    let seconds = records.div_ceil(RECORDS_PER_SECOND);
    let (run, megabytes) = run(&format!(
        "phases = {{ warmup = '0s', steady = '{seconds}s', recovery = '{}s' }}\naudit = {{ read = 'none' }}\n\
         flow = [{{ from = 'orders', to = 'copies' }}]\n\
         consumer-groups = [{{ name = 'g', topics = ['orders'], output = 'copies', config = {{ 'auto.offset.reset' = 'earliest' }} }}]\n\
         [[producers]]\nname = 'p'\ntopics = ['orders']\nrate = '{RECORDS_PER_SECOND}/s'\nactive.until = '{seconds}s'\n\
         config = {{ 'batch.size' = 1000000, 'linger.ms' = 50 }}\nrecord = {TEMPLATE}\n",
        seconds / 5 + 5
    ));
    let flow = &run["flows"][0];
    let seconds = flow["took_ms"].as_f64().unwrap() / 1e3;
    println!("{}: {seconds:.1} s, {megabytes} MB", flow["summary"].as_str().unwrap());
    (seconds, megabytes)
}

fn main() {
    let round = |_| {
        let [binary, template] = ["{ size = '200 B' }", TEMPLATE].map(rate);
        println!("binary {:.0} records/s, template {:.0} records/s", binary[0], template[0]);
        [template[0] / binary[0], template[1] / binary[1]]
    };
    let mut ratios = Vec::from_iter((0..number("CHAOS_BENCH_ROUNDS", 5)).map(round));
    for (at, name) in ["records per second", "records per CPU second"].into_iter().enumerate() {
        ratios.sort_by(|one, other| one[at].total_cmp(&other[at]));
        ratios.get(ratios.len() / 2).into_iter().for_each(|median| println!("template / binary, {name}: {:.2}", median[at]));
    }
    let records = number("CHAOS_BENCH_RECORDS", 10_000_000);
    let (small, large) = (flow(records / 10), flow(records));
    println!("ten times the records: {:.1} times the time, {:.1} times the memory", large.0 / small.0, large.1 as f64 / small.1 as f64);
}
