//! The error for a program that has tried to leave its confinement. Pure.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use chaos_cluster::confinement::rules::{Destination, Violation};
use chaos_model::AppSpec;

const USE_VARIABLE: &str = "make it read KAFKA_BOOTSTRAP_SERVERS, or give it {bootstrap}";

/// The text after the program's name. `outcome` says what became of the connection. `app` is
/// `None` for every other kind of program, and `is_free` says whether a proxy could have a port.
pub(super) fn describe(
    violation: &Violation,
    outcome: &str,
    app: Option<&AppSpec>,
    is_free: &dyn Fn(u16) -> bool,
) -> String {
    let (text, destination) = match violation {
        Violation::Broker(address) => {
            let hint = match app {
                Some(app) => how_to_connect(*address, app, is_free),
                None => USE_VARIABLE.to_owned(),
            };
            let what = format!("used the broker address {address} instead of its proxy");
            (
                format!("{what}; {outcome}\n  {hint}"),
                Destination::Tcp(*address),
            )
        }
        Violation::Delegation(delegation, destination) => {
            (delegation.describe(), destination.clone())
        }
    };
    let key = format!("`allow-connect = [\"{destination}\"]`");
    let option = if app.is_some_and(|app| !app.is_container()) {
        format!("--allow-connect {destination} ({key} in a plan)")
    } else {
        format!("{key} in the plan")
    };
    format!("{text}\n  to let it reach that address, add {option}")
}

fn how_to_connect(address: SocketAddr, app: &AppSpec, is_free: &dyn Fn(u16) -> bool) -> String {
    let host = app
        .compose
        .as_ref()
        .map_or("localhost", |compose| &compose.kafka_host);
    if let Some(port) = app.listen {
        return format!("change that address to {host}:{port}, or {USE_VARIABLE}");
    }
    let port = address.port();
    let listen = format!("--listen {port} (`listen = {port}` in a plan)");
    let is_localhost = address.ip() == Ipv4Addr::LOCALHOST || address.ip() == Ipv6Addr::LOCALHOST;
    if app.compose.is_none() && !is_free(port) {
        format!("{USE_VARIABLE}; {listen} needs that port of localhost, which is in use")
    } else if app.compose.is_none() && is_localhost {
        format!("add {listen}, or {USE_VARIABLE}")
    } else {
        format!("{USE_VARIABLE}; or change that address to {host}:{port}, and add {listen}")
    }
}

#[test]
fn a_hint_offers_only_what_would_connect_the_program() {
    for (address, listen, is_free, expected) in [
        ("127.0.0.1:9092", None, true, "\n  add --listen 9092 "),
        ("127.0.0.1:9092", None, false, "localhost, which is in use"),
        (
            "192.0.2.1:9092",
            None,
            true,
            "to localhost:9092, and add --listen 9092 ",
        ),
        (
            "192.0.2.1:9092",
            Some(7),
            true,
            "\n  change that address to localhost:7, or ",
        ),
    ] {
        let app = AppSpec {
            listen,
            ..AppSpec::default()
        };
        let violation = Violation::Broker(address.parse().unwrap());
        let text = describe(&violation, "blocked", Some(&app), &|_| is_free);
        assert!(text.contains(expected), "{text}");
        assert!(!describe(&violation, "blocked", None, &|_| is_free).contains("--"));
    }
}
