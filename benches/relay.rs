//! Measures the round-trip latency that the TCP proxy adds when no fault is active, on one connection, alone and beside as many idle
//! connections as a large plan has. It does its own timing because it reports percentiles.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "a benchmark may panic, and prints what it measured")]

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;

use kafka_chaos::clock::Clock;
use kafka_chaos::cluster::relay::{Leg, Relay};
use kafka_chaos::ids::BrokerId;

const BROKER: BrokerId = BrokerId(1);
/// Slightly more than a request header, which the proxy needs to see.
const REQUEST_BYTES: usize = 100;
const ROUNDS: usize = 20_000;
const IDLE: [usize; 2] = [0, 300];

fn main() {
    // `cargo test` and `cargo bench -- --test` run only a smoke test.
    let arguments: Vec<String> = std::env::args().collect();
    let is_bench = arguments.iter().any(|argument| argument == "--bench") && !arguments.iter().any(|argument| argument == "--test");
    let rounds = if is_bench { ROUNDS } else { 10 };
    let broker = echo_server();
    let relay = Relay::start(&[Leg { broker: BROKER, port: 0, target: broker }], &Clock::real(), 7).unwrap();
    let listener_address = relay.listener(BROKER).unwrap();
    let relayed = SocketAddr::from(([127, 0, 0, 1], listener_address.port));
    for idle in IDLE {
        let direct = Percentiles::of(broker, idle, rounds);
        let through = Percentiles::of(relayed, idle, rounds);
        println!("{idle:>4} idle connections beside it");
        println!("  direct             {direct}");
        println!("  through the proxy  {through}");
        println!("  added              p50 {:>4} us  p99 {:>4} us", through.p50 - direct.p50, through.p99 - direct.p99);
    }
}

fn echo_server() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            stream.set_nodelay(true).unwrap();
            thread::Builder::new().stack_size(64 << 10).spawn(move || echo(&mut stream)).unwrap();
        }
    });
    address
}

fn echo(stream: &mut TcpStream) {
    let mut bytes = [0; REQUEST_BYTES];
    while stream.read_exact(&mut bytes).is_ok() && stream.write_all(&bytes).is_ok() {}
}

/// Round-trip times in microseconds.
struct Percentiles {
    p50: i64,
    p99: i64,
}

impl Percentiles {
    fn of(address: SocketAddr, idle: usize, rounds: usize) -> Self {
        let _idle: Vec<TcpStream> = (0..idle).map(|_| connect(address)).collect();
        let mut stream = connect(address);
        let clock = Clock::real();
        let mut times: Vec<i64> = (0..rounds)
            .map(|_| {
                let sent_at = clock.now();
                round_trip(&mut stream);
                clock.now().micros_from(sent_at)
            })
            .collect();
        times.sort_unstable();
        Self { p50: times[times.len() / 2], p99: times[times.len() * 99 / 100] }
    }
}

impl std::fmt::Display for Percentiles {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "p50 {:>4} us  p99 {:>4} us", self.p50, self.p99)
    }
}

/// Connects and completes one round trip.
fn connect(address: SocketAddr) -> TcpStream {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_nodelay(true).unwrap();
    round_trip(&mut stream);
    stream
}

fn round_trip(stream: &mut TcpStream) {
    let mut bytes = [0; REQUEST_BYTES];
    // The request's length prefix. The remaining zeros encode an empty client ID.
    bytes[3] = 96;
    stream.write_all(&bytes).unwrap();
    stream.read_exact(&mut bytes).unwrap();
}
