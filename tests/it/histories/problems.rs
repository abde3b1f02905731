//! A summary begins with the problem. The decisive facts are those of the programs' own logs.

use super::*;

fn lines(name: &str) -> Vec<String> {
    text(
        &chaos(&["report", "--no-html"])
            .arg(unpack(name).path())
            .output()
            .unwrap(),
    )
    .lines()
    .map(str::to_owned)
    .collect()
}

#[test]
fn the_decisive_fact_is_in_the_first_ten_lines() {
    for (name, first_line, event, most_lines) in [
        (
            "dropped-sends",
            "FAIL: at least 74 records of `svc` failed",
            "not published after",
            30,
        ),
        (
            "killed-writer",
            "FAIL: `flume-memory` lost 83 of 381 records",
            "its process ended at 13.1 s",
            30,
        ),
        (
            "missing-codec",
            "HANG: `svc` stopped reading at 15.4 s",
            "Snappy compression not implemented",
            20,
        ),
        (
            "offsets-one-replica",
            "PASS, but the consumer group `billing` did not process",
            "__consumer_offsets/9 has 1 replica",
            20,
        ),
        (
            "short-timeout",
            "FAIL: `logback-5s` lost 106 of 548 records",
            "failed with NOT_ENOUGH_REPLICAS",
            25,
        ),
        (
            "six-applications",
            "FAIL: 3 of 6 applications lost records",
            "`logback-5s` lost 108 of 728 records",
            40,
        ),
        (
            "slow-writes",
            "PASS, but `svc` fell behind its input",
            "per record, it waited at most",
            20,
        ),
        (
            "transaction-log",
            "HANG: ",
            "Auto topic creation failed for __transaction_state",
            20,
        ),
        (
            "two-voters",
            "PASS, but the `feed` producers waited up to 42.4 s",
            "the controllers had no quorum",
            20,
        ),
    ] {
        let lines = lines(name);
        let start = Vec::from_iter(
            lines
                .iter()
                .take(10)
                .flat_map(|line| line.split_whitespace()),
        )
        .join(" ");
        assert!(
            lines[0].contains(first_line) && start.contains(event) && lines.len() <= most_lines,
            "{}",
            lines.join("\n")
        );
    }
}

#[test]
fn a_message_in_json_is_quoted_once_and_without_its_other_fields() {
    let summary = summary("missing-codec", &[]);
    assert!(
        summary.matches("Snappy compression").count() == 1 && !summary.contains("timestamp"),
        "{summary}"
    );
}

#[test]
fn junit_has_the_block_of_a_failed_case() {
    let folder = unpack("killed-writer");
    let path = folder.path().join("junit.xml");
    chaos(&["report", "--no-html", "--junit"])
        .arg(&path)
        .arg(folder.path())
        .output()
        .unwrap();
    let junit = fs::read_to_string(path).unwrap();
    let (_, failure) = junit
        .split_once("<failure message=\"`flume-memory` lost 83 of 381 records")
        .expect(&junit);
    assert!(
        failure
            .split("</failure>")
            .next()
            .unwrap()
            .contains("It committed offsets at 6.1 s"),
        "{junit}"
    );
}

#[test]
fn a_lag_names_a_partition_that_got_most_records() {
    // All records had one key. In the other run they had none, and one member owned all partitions.
    assert!(summary("one-key", &[]).contains("one partition got 100 % of the records"));
    assert!(!summary("idle-members", &[]).contains("one partition got"));
}

#[test]
fn a_flow_without_outputs_says_once_whether_any_were_sent() {
    // The child process never returned from its first flush, with a producer from before the fork.
    assert_eq!(
        summary("forked-producer", &[])
            .matches("`worker` sent no Produce request")
            .count(),
        1
    );
    assert!(summary("short-timeout", &["--details"]).contains(" got an error for "));
}

#[test]
fn two_applications_in_one_group_do_not_pass() {
    // Of 700 inputs, `mailer` logged 377 and `shipping` 323.
    let summary = summary("one-group-for-two", &[]);
    assert!(
        summary.contains("UNKNOWN: flow `orders-to-shipments`: 377 inputs had no output"),
        "{summary}"
    );
    assert!(
        summary.contains("`shipping` and `mailer` were both in the group shop"),
        "{summary}"
    );
}

#[test]
fn a_shortfall_that_the_log_confirms_is_a_failure_and_no_loss() {
    // It logged 75 records as not published, and one was written without an acknowledgement. Half a
    // second of its 20 records/s is the error of an estimate from whole seconds.
    let run = judged("dropped-sends");
    let first = &run["problems"][0];
    assert!(
        first["kind"] == "failed"
            && first["records"]["at_least"] == 74
            && (65..=85).contains(&first["estimated_records"].as_u64().unwrap()),
        "{first}"
    );
    assert!(summary("dropped-sends", &[]).contains(" Failed Lost "));
}

#[test]
fn a_busy_machine_hides_no_shortfall_that_the_log_confirms() {
    // Reading the topics back showed that the `-bad` programs dropped 98 and 89 records, and their
    // twins none. The recording has only the events of these four and of the cluster.
    let run = judged("uneven-seconds");
    for library in ["java", "librdkafka"] {
        assert_eq!(app(&run, &format!("{library}-bad"))["verdict"], "FAIL");
        assert_eq!(app(&run, &format!("{library}-default"))["verdict"], "PASS");
    }
}

#[test]
fn a_loss_without_a_position_is_not_given_to_one_of_several_elections() {
    // sarama wrote with acks=1. Its log has 347 offsets that were acknowledged twice, from the
    // freeze and the isolation, and none from the kill before them. The recording has only the
    // events of this application and of the cluster.
    let run = report(unpack("several-elections").path());
    let problems = run["problems"].as_array().unwrap();
    let loss = problems
        .iter()
        .find(|problem| problem["kind"] == "lost" && problem["clients"] == json!(["sarama"]))
        .unwrap();
    assert_eq!(
        (&loss["incidents"], &loss["step"]),
        (&json!([]), &Value::Null),
        "{loss}"
    );
}
