//! `chaos trace` without a cluster: arguments, signals, and peers that are not brokers.

mod misbehaving;

use std::io::Write;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use self::misbehaving::{BEHAVIOURS, start};
use crate::program::{chaos, signal, text};

#[test]
fn trace_reports_how_a_broker_misbehaves() {
    for (name, behaviour, expected) in BEHAVIOURS {
        let output = chaos(&[
            "trace",
            "--json",
            "--bootstrap",
            &format!("127.0.0.1:{}", start(behaviour)),
        ])
        .output()
        .unwrap();
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        assert_eq!(output.status.code(), Some(3), "{name}: {printed}");
        assert!(
            printed.contains(expected),
            "{name}: no `{expected}` in {printed}"
        );
    }
}

#[test]
fn unreachable_addresses_are_reported() {
    let output = chaos(&["trace", "--bootstrap", "127.0.0.1:1,[::1]:1"])
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(3), "{text}");
    assert!(
        text.starts_with(
            "UNREACHABLE\nNone of the 2 addresses responds as a broker: 127.0.0.1:1 (connection \
             failed)"
        ),
        "{text}"
    );
}

/// Simulates a stalled reader, such as a pager or a terminal after Ctrl-S.
#[test]
fn a_watch_with_blocked_output_still_exits_on_a_signal() {
    for name in ["INT", "TERM"] {
        let (_reader, mut full) = UnixStream::pair().unwrap();
        full.set_nonblocking(true).unwrap();
        while full.write(&[0; 4_096]).is_ok() {}
        full.set_nonblocking(false).unwrap();
        let mut watch = chaos(&["trace", "--bootstrap", "127.0.0.1:1", "--watch"]);
        let mut watching = watch.stdout(OwnedFd::from(full)).spawn().unwrap();
        // By then it has polled once and is blocked writing its output.
        std::thread::sleep(Duration::from_secs(2));
        signal(&watching, name);
        let ended = (0..100).find_map(|_| {
            std::thread::sleep(Duration::from_millis(100));
            watching.try_wait().unwrap()
        });
        let _ = watching.kill();
        assert_eq!(ended.and_then(|status| status.code()), Some(130), "{name}");
    }
}

#[test]
fn its_arguments_are_checked() {
    let rows: [&[&str]; 8] = [
        &["--bootstrap", "127.0.0.1:1", "--timeout", "0s"],
        &["--bootstrap", "127.0.0.1:1", "--timeout", "6m"],
        &[],
        &["--bootstrap", "nonsense"],
        &["--bootstrap", "a:1", "--partition", "1"],
        &["--bootstrap", "a:1", "--topic", "t", "--partition", "-1"],
        &["--bootstrap", "a:1", "--controller", "b"],
        &["--bootstrap", "a:1", "--command-config", "no/such/file"],
    ];
    for arguments in rows {
        let output = chaos(&[&["trace"], arguments].concat()).output().unwrap();
        assert_eq!(output.status.code(), Some(2), "{arguments:?}");
    }
}

#[test]
fn an_invalid_properties_file_is_reported_without_its_secrets() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("client.properties");
    std::fs::write(
        &path,
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=pencil\n",
    )
    .unwrap();
    let output = chaos(&[
        "trace",
        "--bootstrap",
        "a:1",
        "--command-config",
        path.to_str().unwrap(),
    ])
    .output()
    .unwrap();
    let printed = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(2), "{printed}");
    assert!(
        printed.contains("client.properties: invalid client configuration")
            && printed.contains("`sasl.jaas.config` must have the form"),
        "{printed}"
    );
    assert!(!printed.contains("pencil"), "{printed}");
}

#[test]
fn the_timeout_scales_the_wait_for_a_broker() {
    let output = chaos(&[
        "trace",
        "--timeout",
        "1s",
        "--bootstrap",
        &format!("127.0.0.1:{}", start(BEHAVIOURS[3].1)),
    ])
    .output()
    .unwrap();
    assert!(
        text(&output).contains("no response within 0.4 s"),
        "{}",
        text(&output)
    );
}

/// Exit code 3 means that the file was accepted and the address tried.
#[test]
fn ordinary_client_properties_are_accepted() {
    let rows = [
        (
            "trailing-space.properties",
            "ca.pem",
            3,
            "connection failed",
        ),
        ("no-truststore.properties", "ca.pem", 3, "connection failed"),
        (
            "no-truststore.properties",
            "none.pem",
            2,
            "no system CA certificates were found",
        ),
        ("truststore.jks", "ca.pem", 2, "it is binary"),
        ("/dev/zero", "ca.pem", 2, "it exceeds the limit of 4 MiB"),
    ];
    for (file, system_cas, code, expected) in rows {
        let mut command = chaos(&[
            "trace",
            "--bootstrap",
            "127.0.0.1:1",
            "--command-config",
            file,
        ]);
        command.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/security"));
        let output = command
            .env("SSL_CERT_FILE", system_cas)
            .env_remove("SSL_CERT_DIR")
            .output()
            .unwrap();
        assert!(
            output.status.code() == Some(code) && text(&output).contains(expected),
            "{file}: {}",
            text(&output)
        );
    }
}
