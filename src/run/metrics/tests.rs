//! Tests the endpoint over real sockets: its responses, and that no client can block it.

use std::io::{self, Read, Write};
use std::net::TcpStream;

use super::*;
use crate::run::intake::Intake;
use crate::run::stop::Stop;
use crate::ui::{Screen, Style};
use chaos_common::clock::{Clock, Moment};
use chaos_recording::channel;
use chaos_recording::folder::RunFolder;
use chaos_recording::sample::Sample;

const ANY_PORT: &str = "127.0.0.1:0";

fn endpoint(limits: ClientLimits) -> MetricsEndpoint {
    MetricsEndpoint::start_with_limits(ANY_PORT.parse().unwrap(), limits).unwrap()
}

fn connect(endpoint: &MetricsEndpoint) -> TcpStream {
    let stream = TcpStream::connect(endpoint.address).unwrap();
    stream
        .set_read_timeout(Some(Duration::from_secs(20)))
        .unwrap();
    stream
}

/// Reads until the server closes or resets the connection.
fn rest(stream: &mut TcpStream) -> String {
    let mut bytes = Vec::new();
    match stream.read_to_end(&mut bytes) {
        Err(error) if error.kind() != io::ErrorKind::ConnectionReset => panic!("no end: {error}"),
        _ => String::from_utf8(bytes).unwrap(),
    }
}

fn send(endpoint: &MetricsEndpoint, request: &str) -> String {
    let mut stream = connect(endpoint);
    // A rejected client may be disconnected before it has written everything.
    let _ = stream.write_all(request.as_bytes());
    rest(&mut stream)
}

fn get(endpoint: &MetricsEndpoint) -> String {
    send(endpoint, "GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n")
}

/// Retries until a connection slot is free. A slot is released slightly after its client sees the
/// connection close.
fn get_with_retries(endpoint: &MetricsEndpoint) -> String {
    let pause = |_: &String| std::thread::sleep(Duration::from_millis(10));
    (0..2_000)
        .map(|_| get(endpoint))
        .inspect(pause)
        .find(|page| !page.is_empty())
        .unwrap()
}

#[test]
fn the_latest_page_is_served_with_its_type_and_length() {
    let endpoint = endpoint(LIMITS);
    assert!(
        get(&endpoint).contains("chaos_phase{phase=\"before\"} 1\n"),
        "before anything is known"
    );
    endpoint.page.set("# HELP a x\n".to_owned());
    let response = get(&endpoint);
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    assert!(
        head.starts_with("HTTP/1.1 200 OK\r\nContent-Type: text/plain; version=0.0.4"),
        "{head}"
    );
    assert!(
        head.contains(&format!("Content-Length: {}\r\n", body.len())),
        "{head}"
    );
    assert!(
        body.starts_with("# HELP a x\n# HELP chaos_metrics_refused_total ")
            && body.ends_with("chaos_metrics_refused_total 0\n"),
        "{body}"
    );
}

#[test]
fn only_get_and_head_of_the_page_succeed() {
    let endpoint = endpoint(LIMITS);
    let send = |head: &str| send(&endpoint, &format!("{head}\r\n\r\n"));
    assert_eq!(
        get(&endpoint).split_inclusive("\r\n\r\n").next().unwrap(),
        send("HEAD /metrics HTTP/1.1")
    );
    let rows: [(&str, &[&str]); 6] = [
        (
            " 200 OK",
            &[
                "GET /metrics HTTP/1.0",
                "GET /metrics?format=x HTTP/1.1\r\nX-Empty:",
            ],
        ),
        (" 404 Not", &["GET / HTTP/1.1", "GET /metrics/ HTTP/1.1"]),
        (
            "\r\nAllow: GET, HEAD\r\n",
            &[
                "POST /metrics HTTP/1.1\r\nContent-Length: 3",
                "get /metrics HTTP/1.1",
            ],
        ),
        (
            " 400 Bad",
            &[
                "GET  /metrics HTTP/1.1",
                "GET /metrics HTTP/2",
                "GET /metrics",
                "GET metrics HTTP/1.1",
            ],
        ),
        (
            " 400 Bad",
            &[
                "GET /metrics HTTP/1.1\r\nno field",
                "GET /metrics HTTP/1.1\r\n folded: x",
            ],
        ),
        (
            " 431 Request",
            &[&format!(
                "GET /metrics HTTP/1.1\r\nX: {}",
                "x".repeat(LIMITS.head_bytes)
            )],
        ),
    ];
    for (expected, heads) in rows {
        for head in heads {
            assert!(send(head).contains(expected), "{head:?}");
        }
    }
}

#[test]
fn garbage_is_rejected_and_counted() {
    let endpoint = endpoint(LIMITS);
    let rows = [
        ("\u{16}\u{3}\u{1}\u{2}\r\n\r\n", "HTTP/1.1 400 "),
        ("POST /metrics HTTP/1.1\r\n\r\n", "HTTP/1.1 405 "),
        ("GET /other HTTP/1.1\r\n\r\n", "HTTP/1.1 404 "),
    ];
    for (request, status) in rows {
        let response = send(&endpoint, request);
        assert!(response.starts_with(status), "{response}");
    }
    assert!(get_with_retries(&endpoint).ends_with("chaos_metrics_refused_total 3\n"));
    assert_eq!(endpoint.rejected(), 3);
}

#[test]
fn an_endless_header_is_cut_off_at_the_limit() {
    let endpoint = endpoint(ClientLimits {
        head_bytes: 4 << 10,
        ..LIMITS
    });
    let mut stream = connect(&endpoint);
    // The other end may have closed before all is written.
    let _ = stream.write_all(&vec![b'x'; 64 << 10]);
    let response = rest(&mut stream);
    assert!(
        response.is_empty() || response.starts_with("HTTP/1.1 431 "),
        "{response}"
    );
    assert!(get(&endpoint).contains("200 OK"));
}

/// Calls `before`, lets one request deadline pass, and calls `after`. Paused time stands still
/// during both calls.
async fn across_deadline<T: Send + 'static>(
    limits: ClientLimits,
    before: fn(&MetricsEndpoint) -> T,
    after: fn(&MetricsEndpoint, T),
) {
    let listener = tokio::net::TcpListener::bind(ANY_PORT)
        .await
        .unwrap()
        .into_std()
        .unwrap();
    let address = listener.local_addr().unwrap();
    let (page, latest) = watch::channel("".into());
    let endpoint = MetricsEndpoint {
        address,
        page: Page(page),
        rejected: Arc::default(),
        ended: CancellationToken::new(),
    };
    tokio::spawn(accept(
        listener,
        Arc::new(ServerState {
            latest,
            rejected: Arc::clone(&endpoint.rejected),
            limits,
        }),
    ));
    let (clients, endpoint) = tokio::task::spawn_blocking(move || (before(&endpoint), endpoint))
        .await
        .unwrap();
    tokio::time::sleep(limits.within).await;
    tokio::task::spawn_blocking(move || after(&endpoint, clients))
        .await
        .unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_idle_client_times_out_while_others_are_served() {
    let before = |endpoint: &MetricsEndpoint| {
        let silent = connect(endpoint);
        let mut slow = connect(endpoint);
        slow.write_all(b"GET /metr").unwrap();
        assert!(get(endpoint).contains("200 OK"));
        [silent, slow]
    };
    across_deadline(LIMITS, before, |_, mut both| {
        assert!(
            both.iter_mut()
                .all(|stream| rest(stream).starts_with("HTTP/1.1 408 "))
        );
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_client_that_does_not_read_times_out() {
    let before = |endpoint: &MetricsEndpoint| {
        // Larger than both socket buffers.
        endpoint.page.set("x".repeat(64 << 20));
        let mut stalled = connect(endpoint);
        stalled.write_all(b"GET /metrics HTTP/1.1\r\n\r\n").unwrap();
        // The response has started.
        stalled.read_exact(&mut [0]).unwrap();
        endpoint.page.set("# HELP small x\n".to_owned());
        stalled
    };
    // The stalled client holds the only slot until it times out.
    let after = |endpoint: &MetricsEndpoint, _stalled| {
        assert!(get_with_retries(endpoint).contains("small") && endpoint.rejected() >= 1);
    };
    across_deadline(
        ClientLimits {
            connections: 1,
            ..LIMITS
        },
        before,
        after,
    )
    .await;
}

#[test]
fn connections_over_the_limit_are_closed_and_counted() {
    let endpoint = endpoint(ClientLimits {
        connections: 2,
        ..LIMITS
    });
    let mut held = [connect(&endpoint), connect(&endpoint)];
    // Connections are accepted in order, so these two hold the slots.
    assert_eq!(rest(&mut connect(&endpoint)), "");
    for stream in &mut held {
        stream.write_all(b"GET /metrics HTTP/1.1\r\n\r\n").unwrap();
        assert!(rest(stream).contains("200 OK"));
    }
    assert!(get_with_retries(&endpoint).contains("200 OK"));
    assert!(endpoint.rejected() >= 1);
}

#[test]
fn a_port_in_use_is_reported_with_a_hint() {
    let first = endpoint(LIMITS);
    let error = MetricsEndpoint::start(first.address).unwrap_err();
    let message = error.to_string();
    let port = first.address.port();
    assert!(
        message.starts_with(&format!("cannot serve metrics at 127.0.0.1:{port}: "))
            && message.contains("--metrics="),
        "{message}"
    );
    assert!(!error.is_request_fault(), "it is the environment's fault");
}

#[test]
fn dropping_the_endpoint_closes_its_listener() {
    let endpoint = endpoint(LIMITS);
    let address = endpoint.address;
    drop(endpoint);
    // The thread ends on its own; the listener goes with it.
    let is_gone = |attempt| {
        std::thread::sleep(Duration::from_millis(if attempt == 0 { 0 } else { 10 }));
        TcpStream::connect(address).is_err()
    };
    assert!((0..2_000).any(is_gone));
}

/// The event reader's thread publishes the page.
#[tokio::test]
async fn the_event_reader_sets_the_page() {
    let endpoint = endpoint(LIMITS);
    let keep = tempfile::tempdir().unwrap();
    let folder = RunFolder::exactly(&keep.path().join("out")).unwrap();
    let (events, source) = channel::channel(Moment(0), 0, channel::CAPACITY);
    let screen = Screen::new(Style::Quiet, false, Clock::real());
    let plan = chaos_plan::read("p.toml", "name = 'p'\nproducers = []")
        .unwrap()
        .plan;
    let supervisor = crate::run::supervisor::Supervisor::new(&plan, None);
    let results = chaos_report::results::Results::create(folder).unwrap();
    let intake = Intake::start(
        results,
        source,
        screen,
        Stop::default(),
        Some(endpoint.page.clone()),
        supervisor,
    )
    .unwrap();
    for timed in Sample::new(&[("steady", 1)]).load("steady", 0, 3).events {
        events.emit_us(timed.time_us, timed.event);
    }
    drop(events);
    intake.finish().await.unwrap();
    let page = get(&endpoint);
    assert!(
        page.contains("chaos_records_ok_total{group=\"steady\"} 300\n")
            && page.contains("chaos_phase{phase=\"steady\"} 1\n"),
        "{page}"
    );
}
