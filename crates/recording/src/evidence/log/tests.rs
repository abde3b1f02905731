use super::*;
use crate::evidence::one_line;
use chaos_common::masking::Masked;

/// One sample for each format and level.
const SAMPLES: &str = include_str!("../../../../../tests/support/log_lines.txt");

/// The level and the message that a report has of a sample, or `none`.
fn reported(sample: &str) -> String {
    let mut entries = Entries::default();
    let mut warnings = sample
        .split("<newline>")
        .filter_map(|line| warning(&entries.add(Masked::new(line))?));
    let Some(first) = warnings.next() else {
        return "none".to_owned();
    };
    let stored = one_line(&first);
    format!(
        "{} {}",
        if is_error(&stored) {
            "error"
        } else {
            "warning"
        },
        message(&stored)
    )
}

#[test]
fn each_format_gives_its_level_and_its_message() {
    let mut misread = Vec::new();
    for row in SAMPLES.lines().filter(|row| !row.starts_with('#')) {
        let (expected, sample) = row.split_once(" <- ").unwrap();
        let found = reported(&sample.replace("<tab>", "\t"));
        if !found.starts_with(expected) {
            misread.push(format!("{expected} != {found}"));
        }
    }
    assert!(
        misread.is_empty(),
        "{} misread: {misread:#?}",
        misread.len()
    );
}

#[test]
fn a_long_json_line_keeps_its_level_wherever_it_is_cut() {
    let start = r#"{"@timestamp":"2027","log.level":"ERROR","message":"send was rejected","#;
    let line = format!(
        r#"{start}"pin":********,"error.stack_trace":"a.TimeoutException: 1\n{}"}}"#,
        r"\tat a.B\n".repeat(200)
    );
    for end in start.len()..=line.len() {
        assert!(
            warning(&line[..end])
                .is_some_and(|warning| warning.starts_with("ERROR send was rejected")),
            "{end}"
        );
    }
    assert_eq!(
        warning(&line).unwrap(),
        "ERROR send was rejected: a.TimeoutException: 1"
    );
}

#[test]
fn pairs_that_an_earlier_release_stored_whole_are_quoted_by_their_message() {
    let stored = r#"time="2027-01-04T23:03:50Z" level=warning msg="Error processing orders/1/41 [key=]. Retrying" scope=billing"#;
    assert_eq!(
        (message(stored).as_str(), is_error(stored)),
        ("Error processing orders/1/41 [key=]. Retrying", false)
    );
    assert_eq!(message(&stored[..63]), "Error processing");
}

#[test]
fn a_long_thread_name_does_not_make_different_errors_one_kind() {
    let thread = "10:00:00.123 [org.springframework.kafka.KafkaListenerEndpointContainer#0-0-C-1 \
                  | shop-orders-to-billing-eu-west]";
    let kind_of = |message| kind(&warning(&format!("{thread} ERROR a.B - {message}")).unwrap());
    assert_eq!(
        [kind_of("no leader"), kind_of("fenced")],
        ["ERROR a B no leader", "ERROR a B fenced"]
    );
}

#[test]
fn a_json_line_is_read_by_its_level_and_message() {
    for (line, expected) in [
        (
            r#"{"level":50,"time":1,"err":{"message":"refused"},"msg":"send failed"}"#,
            Some("ERROR send failed: refused"),
        ),
        (
            r#"{"level":"ERROR","message":"handler","stack":"TypeError: x\n  at run"}"#,
            Some("ERROR handler: TypeError: x"),
        ),
        (r#"{"level":30,"time":1,"failed":0,"msg":"progress"}"#, None),
        (
            r#"{"@timestamp":"2027","log.level":"WARN","message":"slow commit"}"#,
            Some("WARN slow commit"),
        ),
        (
            r#"{"log":{"level":"error"},"message":"no leader"}"#,
            Some("ERROR no leader"),
        ),
        (
            r#"{"message":"a b c d e f g h i j k l m","logger_name":"x","level":"WARN"}"#,
            Some("WARN a b c d e f g h i j k l m"),
        ),
        (r#"{"level":"info","msg":"no error so far"}"#, None),
        (r#"{"@t":"2027","@mt":"Sent {Count}","Failed":0}"#, None),
        (r#"{"level":"error","code":7}"#, Some("ERROR code=7")),
        ("[10:00:00 WRN] queue is full", Some("WRN] queue is full")),
    ] {
        assert_eq!(warning(line).as_deref(), expected, "{line}");
    }
}

#[test]
fn the_frames_and_source_lines_of_a_stack_trace_are_not_errors() {
    for (line, is_a_problem) in [
        ("    raise KafkaException(message.error())", false),
        ("  File \"/app/error.py\", line 3, in run", false),
        ("\t/usr/lib/go/src/runtime/panic.go:884 +0x213", false),
        (
            "\tat org.apache.kafka.common.protocol.Errors.exception(KafkaException.java:5)",
            false,
        ),
        ("    if (err) throw err;", false),
        ("cimpl.KafkaException: KafkaError{code=_TIMED_OUT}", true),
        (
            "  [cause]: KafkaJSConnectionError: Connection timeout",
            true,
        ),
        (" WARN orders: slow commit", true),
        (" INFO orders: lastError: none", false),
    ] {
        assert_eq!(warning(line).is_some(), is_a_problem, "{line}");
    }
}

#[test]
fn a_quotation_has_only_the_message() {
    for (line, expected, is_an_error) in [
        (
            "15:47:23.102891 FATAL receive: no brokers",
            "receive: no brokers",
            true,
        ),
        (
            "WARN o.a.k.c.p.i.Sender [Producer clientId=producer-1] Got error",
            "Got error",
            false,
        ),
        (
            "2027-01-03T14:52:56.364Z [main-1] ERROR com.shop.Billing - 3 orders failed",
            "3 orders failed",
            true,
        ),
        (
            "FAIL|rdkafka#producer-1| [thrd:127.0.0.1:9092/1]: 127.0.0.1:9092/1: Disconnected",
            "127.0.0.1:9092/1: Disconnected",
            false,
        ),
        (
            "network-thread | producer-1] WARN org.apache.Sender - [Producer clientId=p] Got error",
            "Got error",
            false,
        ),
        (
            "java.lang.IllegalStateException: closed",
            "java.lang.IllegalStateException: closed",
            true,
        ),
        (
            r#"{"level": "error", "msg": "topic \"a\" is\nmissing"}"#,
            r#"topic "a" is missing"#,
            true,
        ),
        (
            r#"{"level":"ERROR","message":"[Consumer] Crash","error":"Snappy comp"#,
            "[Consumer] Crash: Snappy comp",
            true,
        ),
    ] {
        assert_eq!(
            (message(line).as_str(), is_error(line)),
            (expected, is_an_error)
        );
    }
}

#[test]
fn a_line_of_spring_boot_loses_its_process_thread_and_logger() {
    let header = "WARN 18590 --- [billing] [ntainer#0-0-C-1] o.a.k.c.Sender  : ";
    let line = format!("2027-01-08T15:35:13.175Z  {header}[Producer clientId=p] Got error");
    let stored = warning(&line).unwrap();
    assert_eq!(stored, "WARN [Producer clientId=p] Got error");
    for text in [&line, &stored, &format!("{header}Got error")] {
        assert_eq!(message(text), "Got error");
    }
}
