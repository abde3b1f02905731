//! Programs with the bugs of public reports, in which one instance stops or a fix has to fit. The
//! times and counts are those in the programs' own logs.

use super::*;

/// The `n`th problem's `kind`, and the mechanisms of its fixes.
fn problem(run: &Value, n: usize) -> (&str, Vec<&str>) {
    let problem = &run["problems"][n];
    let fixes = problem["fixes"].as_array().unwrap().iter();
    let mechanisms = fixes.filter_map(|fix| fix["mechanism"].as_str());
    (problem["kind"].as_str().unwrap(), mechanisms.collect())
}

/// The text up to the first fix.
fn first_block(name: &str) -> String {
    let summary = summary(name, &[]);
    summary.split(" Fix ").next().unwrap().to_owned()
}

fn clients_with_fix<'a>(run: &'a Value, mechanism: &str) -> Vec<&'a str> {
    let mut clients = Vec::new();
    for problem in run["problems"].as_array().unwrap() {
        let mut fixes = problem["fixes"].as_array().unwrap().iter();
        if fixes.any(|fix| fix["mechanism"] == mechanism) {
            clients.push(problem["clients"][0].as_str().unwrap());
        }
    }
    clients
}

#[test]
fn a_consumer_that_crashes_inside_its_process_is_shown_with_its_last_error() {
    let block = first_block("kafkajs-crash");
    for part in [
        "it logged: [Consumer] Crash: KafkaJSNonRetriableError",
        "it then sent no request as a consumer; its process kept running",
    ] {
        assert!(block.contains(part), "{block}");
    }
    // It tried them six times.
    assert!(!summary("kafkajs-crash", &[]).contains("bootstrap"));
    let run = judged("kafkajs-crash");
    assert_eq!(clients_with_fix(&run, "error_handling"), ["notifier"]);
}

#[test]
fn the_silent_instance_is_named_and_not_the_one_that_a_step_removed() {
    let summary = summary("sarama-consume-once", &[]);
    for part in [
        "HANG: `subscriber/0` stopped reading",
        "its Heartbeat request got REBALANCE_IN_PROGRESS",
    ] {
        assert!(summary.contains(part), "{summary}");
    }
    assert!(!summary.contains("subscriber/1"), "{summary}");
}

#[test]
fn an_exit_comes_before_the_stall_although_the_plan_restarted_the_instance() {
    let run = judged("exit-at-transport-error");
    assert_eq!(problem(&run, 0), ("exit", vec!["error_handling"]));
    assert_eq!(problem(&run, 1).0, "outage");
    let block = first_block("exit-at-transport-error");
    assert!(block.contains("BrokerTransportFailure"), "{block}");
}

#[test]
fn a_comparison_counts_the_exits() {
    let runs = ["exit-at-transport-error", "late-commit-in-stall"].map(unpack);
    let mut command = chaos(&["compare"]);
    for (name, run) in ["exits", "stays"].iter().zip(&runs) {
        command.arg(format!("--variant={name}={}", run.path().display()));
    }
    let printed = text(&command.output().unwrap());
    let row = printed.lines().find(|line| line.starts_with("Exits"));
    let cells = Vec::from_iter(row.expect(&printed).split_whitespace());
    assert!(cells.contains(&"1") && cells.contains(&"0"), "{printed}");
}

/// Each twin differs from its broken program only in going on after the error.
#[test]
fn only_the_program_that_stops_gets_the_fix_for_its_error_handling() {
    for (name, broken) in [
        ("stops-after-timeout", &["stops"][..]),
        ("late-commit-in-stall", &[]),
        // No retry gets over an unsupported version.
        ("faust-unsupported-version", &[]),
    ] {
        let run = report(unpack(name).path());
        assert_eq!(clients_with_fix(&run, "error_handling"), broken, "{name}");
    }
}

#[test]
fn a_member_without_partitions_is_healthy() {
    let run = judged("idle-members");
    for problem in run["problems"].as_array().unwrap() {
        let kind = problem["kind"].as_str().unwrap();
        assert!(!["exit", "hang"].contains(&kind), "{problem}");
    }
}

#[test]
fn records_that_acks_1_lost_get_that_fix_beside_any_other() {
    let run = judged("acks-1-without-retries");
    assert_eq!(problem(&run, 0), ("lost", vec!["acks"]));
    assert_eq!(problem(&run, 1), ("failed", vec!["retries"]));

    // It commits only what was acknowledged, while writes to other partitions wait.
    let run = judged("acks-1-isolation");
    assert_eq!(problem(&run, 0), ("lost", vec!["acks"]));
    assert_eq!(run["problems"][0]["records"]["at_least"], 147);
    assert_eq!(clients_with_fix(&run, "commit_order"), [""; 0]);
}

#[test]
fn sends_that_failed_inside_the_client_are_counted() {
    let run = judged("sarama-circuit-breaker");
    assert_eq!(problem(&run, 0), ("failed", vec!["retries"]));
    assert_eq!(run["problems"][0]["records"]["at_least"], 101);
}

#[test]
fn a_commit_that_was_seen_late_does_not_split_an_outage() {
    let run = judged("late-commit-in-stall");
    let outage_ms = app(&run, "thread")["longest_outage_ms"].as_i64().unwrap();
    assert!((63_500..63_700).contains(&outage_ms), "{outage_ms}");
}

#[test]
fn spring_gets_the_fix_for_a_listener_and_the_commands_that_verify_it() {
    let summary = summary("spring-unawaited-send", &[]);
    let fix = summary.split(" Fix ").nth(1).unwrap();
    assert!(fix.starts_with("In the listener, call `join()`"), "{fix}");
    assert!(
        fix.contains(" Try chaos run ") && fix.contains(" chaos compare "),
        "{fix}"
    );
    assert!(!summary.contains("enable.auto.commit"), "{summary}");
}

#[test]
fn the_first_effect_of_a_delay_is_the_latency() {
    let folder = tempfile::tempdir().unwrap();
    let events = format!("{FOLDER}/../../groups/delayed-links.jsonl.gz");
    fs::copy(events, folder.path().join("facts.jsonl.gz")).unwrap();
    let run = report(folder.path());
    assert_eq!(problem(&run, 0).0, "latency");
    assert_eq!(run["problems"][0]["clients"], json!(["checkout"]));
}
