//! Runs on one node: signals, kept clusters and client link faults.

use crate::plans::{one_node, steps};
use crate::program::{KeptCluster, Running, chaos, leftovers, run_command, run_text};
use crate::results::{Results, number};
use crate::support;

/// Sends signals when a progress line announces a phase. The run must exit with 130 and leave
/// nothing.
pub(crate) fn interrupt_at(phase: &str, signals: &[&str]) {
    let folder = tempfile::tempdir().unwrap();
    let (mut command, out) = run_command(
        folder.path(),
        &one_node(
            "1s",
            &steps(["wait = { for = \"2s\" }", "pause = { broker = 1 }"]),
        ),
    );
    let mut running = Running::of(&mut command);
    running.wait_for(phase);
    for signal in signals {
        running.signal(signal);
    }
    let results = running.results(&out);
    assert_eq!(
        (results.code, leftovers(&results.run)),
        (Some(130), vec![]),
        "{phase}"
    );
    // A run that completed before the signal keeps its verdict.
    assert_eq!(
        results.run["verdict"] == "INTERRUPTED",
        phase != "removing the cluster",
        "{phase}: {}",
        results.run["verdict"]
    );
}

/// The other phases are in `full::signals`.
#[tokio::test]
async fn a_signal_removes_everything_and_exits_with_130() {
    let _turn = support::turn(1).await;
    interrupt_at("starting", &["INT"]);
    interrupt_at("waiting", &["TERM"]);
    interrupt_at("recovery", &["HUP"]);
}

#[tokio::test]
async fn a_client_link_fault_stalls_its_group_for_as_long_as_it_lasts() {
    let _turn = support::turn(1).await;
    let cut = "[[producers]]\nname = \"cut\"\ntopics = [\"orders\"]\nrate = \"20/s\"\nrecord = { \
               keys = 1 }\n";
    let link = |fault: &str| {
        format!("link = {{ from = \"clients\", to = 1, group = \"cut\", fault = \"{fault}\" }}")
    };
    let actions = steps([
        &*link("black-hole"),
        "wait = { for = \"6s\" }",
        &link("none"),
    ]);
    let results = run_text(
        &one_node("3s", &format!("{cut}{actions}")).replace("warmup = \"1s\"", "warmup = \"4s\""),
        &[],
    );
    results.assert_passed();
    results.assert_all_acknowledged("lone");
    results.assert_all_acknowledged("cut");
    let links = results.rows_with("steps.csv", "action", "link");
    let from_ms = number(&links[0], "acknowledged_ms");
    let until_ms = number(&links[1], "requested_ms");
    let acknowledged_meanwhile = |group: &str| -> f64 {
        let seconds = results.rows_with("seconds.csv", "group", group);
        let inside = seconds
            .iter()
            .filter(|row| (from_ms..until_ms - 2e3).contains(&(number(row, "second") * 1e3)));
        inside.map(|row| number(row, "ok")).sum()
    };
    assert!(acknowledged_meanwhile("cut") == 0.0 && acknowledged_meanwhile("lone") > 0.0);
    // One record is due every 50 ms.
    let outage_ms = number(
        &results.rows_with("recovery.csv", "group", "cut")[0],
        "outage_ms",
    );
    assert!(
        outage_ms >= until_ms - from_ms - 51.0,
        "{outage_ms} ms for a fault from {from_ms} to {until_ms}"
    );
}

/// A short plan with broker properties that the image would mangle as environment variables.
pub(crate) fn awkward_properties() -> String {
    let config = r#"config = { "kafka.metrics.polling.interval.secs" = 11, "ssl.principal.mapping.rules" = 'RULE:^(\w+)$/$1/' }"#;
    one_node("0s", "").replace("nodes = 1", &format!("nodes = 1\n{config}"))
}

/// A run of [`awkward_properties`] with `--request-log` has requests, the controller's decisions
/// and the exact properties in its log.
pub(crate) fn assert_logged(results: &Results) {
    results.assert_passed();
    assert!(!results.rows("requests.csv").is_empty());
    let log = results.text("logs/broker-1.log");
    for part in [
        "(org.apache.kafka.controller.",
        "(state.change.logger)",
        "kafka.metrics.polling.interval.secs = 11",
        r"RULE:^(\w+)$/$1/",
    ] {
        assert!(log.contains(part), "the log lacks {part}");
    }
}

#[tokio::test]
async fn a_kept_cluster_is_used_again_with_fresh_topics() {
    let _turn = support::turn(1).await;
    // A unique heap size, so that no cluster kept by another test or by the developer matches.
    let plan = awkward_properties().replace("nodes = 1", "nodes = 1\nheap = \"383 MiB\"");
    let first = run_text(&plan, &["--keep", "--request-log"]);
    let kept = KeptCluster(first.run["run_id"].as_str().unwrap().to_owned());
    assert_logged(&first);
    assert!(!leftovers(&first.run).is_empty(), "it was to be kept");
    let second = run_text(&plan, &["--reuse", "--request-log"]);
    second.assert_passed();
    assert!(
        !second.folder.join("requests.csv").exists(),
        "it would count the first run's requests too"
    );
    assert!(
        second.stderr.contains(
            "requests.csv will not be written: the broker logs include requests from earlier runs"
        ),
        "{}",
        second.stderr
    );
    assert_eq!(first.run["totals"], second.run["totals"]);
    assert!(
        second.stderr.contains("using the kept cluster"),
        "{}",
        second.stderr
    );
    drop(kept);
    assert_eq!(leftovers(&first.run), [""; 0]);
}

#[tokio::test]
async fn an_unavailable_image_is_an_environment_error() {
    let _turn = support::turn(1).await;
    let output = chaos(&["run", "plans/broker-kill.toml", "--kafka", "99.0.0"])
        .output()
        .unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(3), "{stderr}");
    assert!(stderr.contains("chaos setup --kafka 99.0.0"), "{stderr}");
}
