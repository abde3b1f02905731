//! Programs with the bugs of public reports, whose requests got no response or only a partial one.
//! The counts are those in the programs' own logs, and in the topics as another client read them.

use super::*;

/// Two producers of kafka-python with `acks=all`, one of them without retries.
#[test]
fn records_that_a_lost_connection_took_have_failed_unless_they_are_sent_again() {
    let run = judged("drops-unanswered-records");
    assert_eq!(run["verdict"], "FAIL");
    assert_eq!(app(&run, "drops")["never_written"], 11);
    assert_eq!(app(&run, "retries")["never_written"], Value::Null);
    let problems = run["problems"].as_array().unwrap().iter();
    let failed = Vec::from_iter(problems.filter(|problem| problem["kind"] == "failed"));
    let [failed] = failed[..] else {
        panic!("{failed:?}")
    };
    assert_eq!(failed["clients"], json!(["drops"]));
    assert_eq!(failed["records"]["at_least"], 11);
    assert_eq!(failed["fixes"][0]["mechanism"], "retries");
}

/// It logged 40 timeouts, and 20 of those records are in the topic.
#[test]
fn a_record_that_is_in_the_log_has_not_failed() {
    let summary = summary("timed-out-but-written", &[]);
    for part in [
        "FAIL: at least 20 records of `sender` failed",
        "the topic has 20 records for which `sender` never got an acknowledgement",
    ] {
        assert!(summary.contains(part), "{summary}");
    }
}

/// Four of its 1,078 writes failed before they reached the wire, which is less than its rate shows.
#[test]
fn errors_in_an_explained_outage_are_quoted_if_nothing_rules_out_dropped_records() {
    let summary = summary("few-failed-sends", &[]);
    let line = "`publisher` logged at least 4 lines like: failed to write message";
    assert!(summary.contains(line), "{summary}");
}

/// Its last commit has offsets of two topics, of which one was deleted. It has fetched 15 more
/// records of the other.
#[test]
fn a_commit_counts_for_the_partitions_that_the_coordinator_accepted() {
    let summary = summary("commit-to-deleted-topic", &[]);
    for part in [
        "HANG: `worker` stopped reading",
        "15 read but uncommitted on jobs-main",
        "metadata=''): UnknownTopicOrPartitionError",
    ] {
        assert!(summary.contains(part), "{summary}");
    }
}

#[test]
fn a_client_that_never_gives_up_a_request_is_told_from_a_slow_broker() {
    let summary = summary("no-request-timeout", &[]);
    let line = "it was still waiting for a response to Fetch, and had neither timed out nor";
    assert!(summary.contains(line), "{summary}");
}

#[test]
fn a_reader_that_fails_on_a_topics_id_learns_that_the_topic_was_created_again() {
    let summary = summary("old-topic-id", &[]);
    for part in [
        "topic events was deleted, and created again with a new ID at 14.",
        "failed with UNKNOWN_TOPIC_ID",
    ] {
        assert!(summary.contains(part), "{summary}");
    }
    let other = super::summary("commit-to-deleted-topic", &["--details"]);
    assert!(other.contains("topic jobs-temp was deleted") && !other.contains("created again"));
}

/// The group's only member read again once it had found the broker's new address, and sent no
/// JoinGroup request.
#[test]
fn an_expired_session_is_no_cause_if_the_same_member_goes_on_reading() {
    let run = judged("resumes-without-rejoining");
    assert_eq!(run["problems"][0]["kind"], "outage");
    assert!(
        !run["incidents"]
            .to_string()
            .contains("member_session_timeout")
    );
}
