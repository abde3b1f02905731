//! The same Produce traffic sent directly, through the protocol-aware proxy and through Toxiproxy, in interleaved rounds.
//!
//! `cargo bench --bench proxy` starts a one-node cluster and writes about 3 GB to it. `cargo test` uses a fake broker and little traffic.
//!
//! - `CHAOS_BENCH_BOOTSTRAP=HOST:PORT`: use this one-node plaintext cluster instead.
//! - `CHAOS_BENCH_TOXIPROXY=PATH`: the Toxiproxy server, from `go install github.com/Shopify/toxiproxy/v2/cmd/server@v2.11.0`.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "a benchmark may panic, and prints what it measured")]

#[path = "../tests/support/fake_broker/mod.rs"]
mod fake_broker;

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Barrier};
use std::time::Duration;
use std::{env, fs, thread};

use bytes::Bytes;
use kafka_chaos::clock::Clock;
use kafka_chaos::cluster::{DockerCluster, RunId, UpOptions};
use kafka_chaos::engine::wire::BenchProxy;
use kafka_chaos::ids::HostPort;
use kafka_chaos::kafka::admin::{Admin, NewTopic, Placement};
use kafka_chaos::kafka::wire::batch::BatchBuilder;
use kafka_chaos::kafka::wire::frame::{decode_response, encode_request};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ProduceRequest, TopicName};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use self::fake_broker::{Call, Reply, listen_on_thread, messages};

const TOPIC: &str = "bench-proxy";
const VERSION: i16 = 9;
/// Each producer writes to its own partition.
const PRODUCERS: u16 = 4;
const IN_FLIGHT: usize = 5;
const BATCHES: [(&str, usize); 2] = [("16 KiB", 16 << 10), ("1 MB", 1_000_000)];
const TIMEOUT: Duration = Duration::from_secs(60);

/// Indexes into the list of routes.
const DIRECT: usize = 0;
const PROXY: usize = 1;
const TOXIPROXY: usize = 2;

const CLUSTER: &str = r#"
name = "bench-proxy"
cluster = { nodes = 1, memory = "2 GiB", network = "host" }
topic = [{ name = "t", partitions = 1, replication = 1 }]
producers = [{ name = "p", topics = ["t"], rate = "1/s" }]
"#;

#[derive(Clone, Copy)]
struct Scale {
    /// Excludes the initial warm-up round.
    rounds: usize,
    bytes_per_round: usize,
    round_trips_per_round: usize,
    connections: usize,
}

const FULL: Scale = Scale { rounds: 7, bytes_per_round: 64_000_000, round_trips_per_round: 5_000, connections: 2_000 };
const SMOKE: Scale = Scale { rounds: 1, bytes_per_round: 200_000, round_trips_per_round: 10, connections: 20 };

fn main() {
    // `cargo test` and `cargo bench -- --test` run only a smoke test.
    let has = |flag| env::args().any(|argument| argument == flag);
    if has("--bench") && !has("--test") {
        raise_open_file_limit();
        on_real_broker();
    } else {
        println!("Smoke test against a fake broker: the values and verdicts are not measurements.");
        compare(&listen_on_thread(|| acknowledge).into(), SMOKE);
    }
}

/// Each proxied connection uses three file descriptors in this process.
fn raise_open_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    let needed = 4 * FULL.connections as u64;
    if limit.current.is_some_and(|current| current < needed) {
        let raised = setrlimit(Resource::Nofile, Rlimit { current: Some(needed), ..limit });
        raised.unwrap_or_else(|error| panic!("cannot raise the open-file limit to {needed}: {error}"));
    }
}

#[tokio::main(flavor = "current_thread")]
async fn on_real_broker() {
    let clock = Clock::real();
    let (broker, cluster) = if let Ok(address) = env::var("CHAOS_BENCH_BOOTSTRAP") {
        let (host, port) = address.rsplit_once(':').expect("CHAOS_BENCH_BOOTSTRAP must be HOST:PORT");
        (HostPort::new(host.trim_matches(['[', ']']), port.parse().expect("CHAOS_BENCH_BOOTSTRAP must be HOST:PORT")), None)
    } else {
        let spec = kafka_chaos::plan::parse("bench-proxy.toml", CLUSTER).unwrap().plan.cluster;
        let cluster = DockerCluster::up(&spec, &RunId::fresh(&clock), &UpOptions::new(clock.clone(), Arc::new(|_| {}))).await.unwrap();
        (cluster.bootstrap().remove(0), Some(cluster))
    };
    let admin = Admin::new(vec![broker.clone()], "bench", clock).with_call_timeout(TIMEOUT);
    let placement = Placement::Counted { partitions: PRODUCERS.into(), replication_factor: 1 };
    let config = [("retention.ms", "60000"), ("segment.bytes", "134217728")].map(|(name, value)| (name.to_owned(), value.to_owned()));
    admin.create_topics(&[NewTopic { name: TOPIC.into(), placement, config: config.into() }]).await.unwrap();
    // The comparison runs in a task so that the topic and the cluster are removed even if it panics.
    let compared = tokio::task::spawn_blocking(move || compare(&broker, FULL)).await;
    let deleted = admin.delete_topics(&[TOPIC.into()]).await;
    if let Some(cluster) = cluster {
        cluster.down().await.unwrap();
    }
    compared.unwrap();
    deleted.unwrap();
}

fn compare(broker: &HostPort, scale: Scale) {
    let history = tempfile::NamedTempFile::new().unwrap();
    let proxy = BenchProxy::start_with_history(std::slice::from_ref(broker), Some(history.path()), &Clock::real()).unwrap();
    let toxiproxy = env::var_os("CHAOS_BENCH_TOXIPROXY").map(|program| Toxiproxy::start(Path::new(&program), broker));
    let mut routes = vec![Route::new(broker.clone(), Vec::new()), Route::new(proxy.bootstrap().remove(0), Vec::new())];
    routes.extend(toxiproxy.iter().map(|server| Route::new(server.address.clone(), vec![format!("/proc/{}", server.child.id()).into()])));
    for request in (0..PRODUCERS).map(|partition| Produce::new(partition, 0)) {
        let mut stream = routes[DIRECT].connect();
        wait_until("the broker leads every partition", || stream.write_all(&request.frame).is_ok() && error_code(&mut stream) == 0);
    }
    // A thread's name is set only after it starts running.
    round_trips_us(&routes[PROXY], 1);
    routes[PROXY].tasks = [threads_named("chaos-proxy"), threads_named("chaos-history")].concat();

    println!("{:<38}{:>10}{:>10}{:>11}   target for the proxy", "", "direct", "proxy", "Toxiproxy");
    for (name, batch_bytes) in BATCHES {
        throughput(&routes, name, batch_bytes, scale);
    }
    latency(&routes, scale);
    let served: Vec<_> = routes.iter().map(|route| Some(serve_concurrently(route, scale.connections) as f64)).collect();
    row("simultaneous connections served", &served, 0, Some(("2,000", served[PROXY].map(|served| served >= FULL.connections as f64))));
    if toxiproxy.is_none() {
        println!("Toxiproxy was not measured: CHAOS_BENCH_TOXIPROXY is not set");
    }

    cost_of_history(broker, scale);

    let sent = routes[PROXY].records.load(Ordering::Relaxed);
    wait_until("the proxy has counted every record", || proxy.acknowledged() >= sent);
    assert_eq!(proxy.acknowledged(), sent);
    println!("records sent through the proxy, and counted by it as acknowledged: {sent}");
}

/// Compares two new proxies, of which one records a history.
fn cost_of_history(broker: &HostPort, scale: Scale) {
    let file = tempfile::NamedTempFile::new().unwrap();
    let start = |history| BenchProxy::start_with_history(std::slice::from_ref(broker), history, &Clock::real()).unwrap();
    let proxies = [start(None), start(Some(file.path()))];
    let routes = Vec::from_iter(proxies.iter().map(|proxy| Route::new(proxy.bootstrap().remove(0), Vec::new())));
    for (name, batch_bytes) in BATCHES {
        let requests: Vec<_> = (0..PRODUCERS).map(|partition| Produce::new(partition, batch_bytes)).collect();
        let count = scale.bytes_per_round.div_ceil(requests.len() * batch_bytes);
        let seconds = interleaved(&routes, 3 * scale.rounds, |route| stream_seconds(route, &requests, count));
        let ratio = percentile(seconds[0].iter().zip(&seconds[1]).map(|(without, with)| without / with).collect(), 50);
        row(&format!("{name} batches, with history / without"), &[None, Some(ratio)], 2, Some(("at least 0.95", Some(ratio >= 0.95))));
    }
}

fn row(what: &str, values: &[Option<f64>], decimals: usize, target: Option<(&str, Option<bool>)>) {
    let cell = |route: usize| values.get(route).copied().flatten().map_or_else(|| "-".to_owned(), |value| format!("{value:.decimals$}"));
    let verdict = |is_met: Option<bool>| is_met.map_or("unknown", |is_met| if is_met { "met" } else { "MISSED" });
    let target = target.map(|(target, is_met)| format!("   {target}: {}", verdict(is_met))).unwrap_or_default();
    println!("{what:<38}{:>10}{:>10}{:>11}{target}", cell(DIRECT), cell(PROXY), cell(TOXIPROXY));
}

fn percentile(mut values: Vec<f64>, percent: usize) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() * percent / 100]
}

/// Returns the results by route and round. Each round starts with a different route, to reduce order effects.
fn interleaved<T>(routes: &[Route], rounds: usize, measure: impl Fn(&Route) -> T) -> Vec<Vec<T>> {
    let mut results: Vec<Vec<T>> = routes.iter().map(|_| Vec::new()).collect();
    for route in (0..rounds).flat_map(|round| (0..routes.len()).map(move |turn| (round + turn) % routes.len())) {
        results[route].push(measure(&routes[route]));
    }
    results
}

fn throughput(routes: &[Route], name: &str, batch_bytes: usize, scale: Scale) {
    let requests: Vec<_> = (0..PRODUCERS).map(|partition| Produce::new(partition, batch_bytes)).collect();
    let count = scale.bytes_per_round.div_ceil(requests.len() * batch_bytes);
    let mb = (count * requests.iter().map(|request| request.frame.len()).sum::<usize>()) as f64 / 1e6;
    let measure = |route: &Route| mb / stream_seconds(route, &requests, count);
    interleaved(routes, 1, measure);
    // CPU time has a coarse resolution, so it is read once for all rounds. A proxy is idle while the other routes are measured.
    let before: Vec<_> = routes.iter().map(Route::cpu_seconds).collect();
    let rates = interleaved(routes, scale.rounds, measure);
    let gb = mb * scale.rounds as f64 / 1e3;
    let cpu: Vec<_> = routes.iter().zip(before).map(|(route, before)| Some((route.cpu_seconds()? - before?) / gb)).collect();

    let of_direct = |own: &Vec<f64>| Some(percentile(own.iter().zip(&rates[DIRECT]).map(|(own, direct)| own / direct).collect(), 50));
    let ratios: Vec<_> = rates.iter().map(of_direct).collect();
    let medians: Vec<_> = rates.into_iter().map(|rates| Some(percentile(rates, 50))).collect();
    let is_cheaper = cpu[PROXY].zip(cpu.get(TOXIPROXY).copied().flatten()).map(|(own, other)| own <= other);
    row(&format!("{name} batches, MB/s"), &medians, 0, None);
    row("  median ratio to direct", &ratios, 2, Some(("at least 0.85", ratios[PROXY].map(|ratio| ratio >= 0.85))));
    row("  CPU seconds per GB", &cpu, 2, Some(("at most Toxiproxy's", is_cheaper)));
}

/// Returns the time to get each request acknowledged `count` times, using one connection per request.
fn stream_seconds(route: &Route, requests: &[Produce], count: usize) -> f64 {
    let streams: Vec<_> = requests.iter().map(|_| route.connect_and_use()).collect();
    let clock = Clock::real();
    let start = &Barrier::new(requests.len() + 1);
    let started_at = thread::scope(|scope| {
        for (request, mut stream) in requests.iter().zip(streams) {
            scope.spawn(move || {
                start.wait();
                for step in 0..count + IN_FLIGHT {
                    if step >= IN_FLIGHT {
                        route.await_ack(&mut stream, request);
                    }
                    if step < count {
                        stream.write_all(&request.frame).unwrap();
                    }
                }
            });
        }
        let now = clock.now();
        start.wait();
        now
    });
    clock.now().since(started_at).as_secs_f64()
}

fn latency(routes: &[Route], scale: Scale) {
    let times = interleaved(routes, scale.rounds + 1, |route| round_trips_us(route, scale.round_trips_per_round));
    for (name, percent) in [("median", 50), ("p99", 99)] {
        let values: Vec<_> = times.iter().map(|rounds| Some(percentile(rounds[1..].concat(), percent) / 1e3)).collect();
        let added: Vec<_> = values.iter().map(|value| Some((*value)? - values[DIRECT]?)).collect();
        row(&format!("round trip of one record, {name} ms"), &values, 3, None);
        row("  added ms", &added, 3, (percent == 50).then(|| ("at most 0.3", added[PROXY].map(|added| added <= 0.3))));
    }
}

fn round_trips_us(route: &Route, count: usize) -> Vec<f64> {
    let mut stream = route.connect_and_use();
    let request = Produce::new(0, 0);
    let clock = Clock::real();
    let round_trip = |_| {
        let sent_at = clock.now();
        stream.write_all(&request.frame).unwrap();
        route.await_ack(&mut stream, &request);
        clock.now().micros_from(sent_at) as f64
    };
    (0..count).map(round_trip).collect()
}

/// Opens all connections, then sends one request on each concurrently. Returns the number of acknowledged requests.
fn serve_concurrently(route: &Route, connections: usize) -> usize {
    let mut streams = (0..connections).map(|_| route.connect_and_use()).collect::<Vec<_>>();
    let request = Produce::new(0, 0);
    streams.iter_mut().for_each(|stream| stream.write_all(&request.frame).unwrap());
    streams.iter_mut().for_each(|stream| route.await_ack(stream, &request));
    streams.len()
}

fn wait_until(what: &str, mut is_true: impl FnMut() -> bool) {
    let clock = Clock::real();
    let deadline = clock.now() + TIMEOUT;
    while !is_true() {
        assert!(clock.now() < deadline, "timed out waiting until {what}");
        thread::sleep(Duration::from_millis(20));
    }
}

/// An encoded Produce request. It has no producer ID or sequence number, so it can be sent repeatedly.
struct Produce {
    frame: Bytes,
    records: u64,
}

impl Produce {
    /// Builds one batch of at most `batch_bytes`, or a single small record if `batch_bytes` is 0.
    fn new(partition: u16, batch_bytes: usize) -> Self {
        let clock = Clock::real();
        let timestamp_ms = i64::try_from(clock.unix_time_of(clock.now()).as_millis()).unwrap();
        let value = vec![b'x'; if batch_bytes == 0 { 100 } else { 1_000 }];
        let mut builder = BatchBuilder::new(batch_bytes.max(200), batch_bytes);
        let mut records = 0;
        while builder.try_append(timestamp_ms, None, &value) {
            records += 1;
        }
        let data = PartitionProduceData::default().with_index(partition.into()).with_records(Some(builder.finish(None)));
        let topic = TopicProduceData::default().with_name(TopicName(TOPIC.into())).with_partition_data(vec![data]);
        let request = ProduceRequest::default().with_acks(1).with_timeout_ms(30_000).with_topic_data(vec![topic]);
        Self { frame: encode_request(1, &"bench".into(), VERSION, &request).unwrap().freeze(), records }
    }
}

/// Returns the frame without its length prefix.
fn read_frame(stream: &mut TcpStream) -> io::Result<Bytes> {
    let mut prefix = [0; 4];
    stream.read_exact(&mut prefix)?;
    let mut frame = vec![0; u32::from_be_bytes(prefix) as usize];
    stream.read_exact(&mut frame).map(|()| frame.into())
}

fn error_code(stream: &mut TcpStream) -> i16 {
    decode_response::<ProduceRequest>(read_frame(stream).unwrap(), VERSION).unwrap().responses[0].partition_responses[0].error_code
}

/// A path to the broker, either direct or through a proxy.
struct Route {
    address: HostPort,
    /// The directories in `/proc` of the process or threads that forward the traffic.
    tasks: Vec<PathBuf>,
    /// The number of records acknowledged so far.
    records: AtomicU64,
}

impl Route {
    fn new(address: HostPort, tasks: Vec<PathBuf>) -> Self {
        Self { address, tasks, records: AtomicU64::new(0) }
    }

    fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect((&*self.address.host, self.address.port)).unwrap();
        stream.set_nodelay(true).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.set_write_timeout(Some(TIMEOUT)).unwrap();
        stream
    }

    /// Connects and completes one round trip, which ensures that a proxy has opened its connection to the broker.
    fn connect_and_use(&self) -> TcpStream {
        let mut stream = self.connect();
        let request = Produce::new(0, 0);
        stream.write_all(&request.frame).unwrap();
        self.await_ack(&mut stream, &request);
        stream
    }

    fn await_ack(&self, stream: &mut TcpStream, request: &Produce) {
        assert_eq!(error_code(stream), 0, "the broker rejected a batch");
        self.records.fetch_add(request.records, Ordering::Relaxed);
    }

    /// Returns user plus system time, or `None` for the direct route or if `/proc` is unavailable.
    fn cpu_seconds(&self) -> Option<f64> {
        let ticks = |task: &PathBuf| {
            let stat = fs::read_to_string(task.join("stat")).ok()?;
            stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2).map(|ticks| ticks.parse::<f64>().ok()).sum::<Option<f64>>()
        };
        let ticks = self.tasks.iter().map(ticks).sum::<Option<f64>>().filter(|_| !self.tasks.is_empty())?;
        Some(ticks / rustix::param::clock_ticks_per_second() as f64)
    }
}

fn threads_named(name: &str) -> Vec<PathBuf> {
    let tasks = fs::read_dir("/proc/self/task").into_iter().flatten().flatten().map(|entry| entry.path());
    tasks.filter(|task| fs::read_to_string(task.join("comm")).is_ok_and(|own| own.starts_with(name))).collect()
}

/// A Toxiproxy server with one proxy and no toxics. It listens on loopback only.
struct Toxiproxy {
    child: Child,
    address: HostPort,
}

impl Toxiproxy {
    fn start(program: &Path, broker: &HostPort) -> Self {
        let listen = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let config = tempfile::NamedTempFile::new().unwrap();
        let proxies = serde_json::json!([{ "name": "kafka", "listen": listen, "upstream": broker.to_string(), "enabled": true }]);
        fs::write(&config, proxies.to_string()).unwrap();
        let mut command = Command::new(program);
        command.args(["-host", "127.0.0.1", "-port", "0", "-config"]).arg(config.path()).env("LOG_LEVEL", "fatal").stdout(Stdio::null());
        let mut server = Self { child: command.spawn().expect("CHAOS_BENCH_TOXIPROXY must name a program"), address: listen.into() };
        wait_until("Toxiproxy listens", || {
            assert_eq!(server.child.try_wait().unwrap(), None, "Toxiproxy has exited");
            TcpStream::connect(listen).is_ok()
        });
        server
    }
}

impl Drop for Toxiproxy {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// Acknowledges every Produce request, and supports nothing else.
#[expect(clippy::needless_pass_by_value, reason = "the signature of a handler")]
fn acknowledge(call: Call) -> Reply {
    // The proxy deduplicates batches by offset, so each needs a new one.
    static NEXT_OFFSET: AtomicI64 = AtomicI64::new(0);
    let offset = NEXT_OFFSET.fetch_add(1 << 20, Ordering::Relaxed);
    call.produce(|request| messages::produced(request, |_, _, response| response.with_base_offset(offset)))
}
