//! Recognises the warnings and errors in a log of unknown format, and which of them are alike.

use serde_json::Value;

/// The levels of common logging libraries, in any case. librdkafka writes `%3|` and `%4|`.
const LEVELS: [&str; 11] = ["warn", "warning", "wrn", "error", "err", "severe", "fatal", "ftl", "critical", "crit", "panic"];
const LOWER_LEVELS: [&str; 8] = ["trace", "debug", "dbg", "info", "inf", "information", "log", "notice"];

/// Where common formats of JSON lines have the level, the message and an error.
const LEVEL_FIELDS: [&str; 8] = ["/level", "/severity", "/log.level", "/log/level", "/levelname", "/@l", "/Level", "/LogLevel"];
const MESSAGE_FIELDS: [&str; 8] = ["/message", "/msg", "/fields/message", "/event", "/@m", "/@mt", "/Message", "/MessageTemplate"];
const ERROR_FIELDS: [&str; 9] =
    ["/error", "/err", "/error/message", "/err/message", "/error.message", "/exception", "/@x", "/stack", "/stack_trace"];

/// The numeric level of a warning in pino and Bunyan.
const WARNING_NUMBER: u64 = 40;

/// A level stands among the first words of a line.
const PREFIX_WORDS: usize = 12;

const KIND_WORDS: usize = 12;

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|word| !word.is_empty())
}

fn is_one_of(word: &str, levels: &[&str]) -> bool {
    levels.iter().any(|level| word.eq_ignore_ascii_case(level))
}

/// The message of a line that reports a problem, without the time before it.
pub(crate) fn warning(line: &str) -> Option<String> {
    let object = line.starts_with('{').then(|| serde_json::from_str::<Value>(line).ok()).flatten();
    let text_of = |fields: &[&str]| fields.iter().find_map(|field| object.as_ref()?.pointer(field)?.as_str());
    let Some(message) = text_of(&MESSAGE_FIELDS) else { return in_text(line).map(str::to_owned) };
    let level = LEVEL_FIELDS.iter().find_map(|field| object.as_ref()?.pointer(field));
    let is_warning = match level {
        Some(Value::Number(level)) => level.as_u64() >= Some(WARNING_NUMBER),
        Some(Value::String(level)) => is_one_of(level, &LEVELS),
        _ => in_text(message).is_some(),
    };
    let error = text_of(&ERROR_FIELDS).and_then(|error| error.lines().next()).filter(|error| !message.contains(error));
    let is_mild = level.is_some_and(|level| level.as_u64() == Some(WARNING_NUMBER) || level.as_str().is_some_and(|level| !is_error(level)));
    is_warning.then(|| {
        format!("{}{message}{}", if is_mild { "WARN " } else { "ERROR " }, error.map(|error| format!(": {error}")).unwrap_or_default())
    })
}

/// The level of a warning or an error, if the line names one.
pub(crate) fn level(line: &str) -> Option<&str> {
    words(line).take(PREFIX_WORDS).find(|word| is_one_of(word, &LEVELS))
}

/// Whether a line that reports a problem has no level, or a higher one than a warning. librdkafka's own lines report what it retries.
pub(crate) fn is_error(line: &str) -> bool {
    level(line).is_none_or(|level| !is_one_of(level, &LEVELS[..3])) && !line.contains("[thrd:")
}

/// A line without its time, level, thread and logger. A line of JSON can have been cut off.
pub(crate) fn message(line: &str) -> String {
    let field = |name: &str| json_string(line.split_once(&format!("\"{name}\":"))?.1);
    if let Some(message) = field("message").or_else(|| field("msg")) {
        let error = field("error").filter(|error| !message.contains(error));
        return message + &error.map(|error| format!(": {error}")).unwrap_or_default();
    }
    let mut rest = line.trim();
    if let Some((_, message)) = rest.split_once("[thrd:").and_then(|(_, thread)| thread.split_once("]: ")) {
        return message.to_owned();
    }
    // What precedes the level is a time or a thread.
    let level =
        rest.split(' ').take(PREFIX_WORDS).find(|word| word.chars().all(|letter| letter.is_ascii_uppercase()) && is_one_of(word, &LEVELS));
    rest = level.and_then(|level| rest.split_once(&format!("] {level} "))).map_or(rest, |(_, after)| after);
    while let Some((first, others)) = rest.split_once(' ') {
        let name = first.trim_matches(|letter: char| !letter.is_alphanumeric());
        let is_time = name.contains([':', '-', '/']) && name.chars().all(|letter| letter.is_ascii_digit() || ":-/.,+TZ".contains(letter));
        let is_logger =
            name.contains('.') && name.starts_with(char::is_lowercase) && !first.contains(['=', '/']) && !name.contains("Exception");
        let is_level =
            name.chars().all(|letter| letter.is_ascii_uppercase()) && (is_one_of(name, &LEVELS) || is_one_of(name, &LOWER_LEVELS));
        rest = match rest.split_once("] ").filter(|(group, _)| group.starts_with('[') && group.contains(['=', '-'])) {
            Some((_, others)) => others,
            None if name.is_empty() || is_time || is_level || (is_logger && !name.ends_with("Error")) => others,
            None => break,
        }
        .trim_start();
    }
    rest.to_owned()
}

/// The JSON string at the start of a text, in one line. Its end can be missing.
fn json_string(text: &str) -> Option<String> {
    let first = |text: &str| serde_json::Deserializer::from_str(text).into_iter::<String>().next()?.ok();
    let string = first(text).or_else(|| first(&format!("{}\"", text.trim_end_matches('\\'))))?;
    Some(string.replace(char::is_control, " "))
}

fn in_text(line: &str) -> Option<&str> {
    let names = || words(line).filter(|word| !word.contains(|letter: char| letter.is_ascii_digit()));
    let is_warning = match names().take(PREFIX_WORDS).find(|word| is_one_of(word, &LEVELS) || is_one_of(word, &LOWER_LEVELS)) {
        // Stack frames and quoted source code are indented, and have words such as `error` in their names.
        level if line.starts_with([' ', '\t']) && level.is_none_or(|level| level.contains(char::is_lowercase)) => {
            line.contains("Error: ") || line.contains("Exception: ")
        }
        Some(level) => is_one_of(level, &LEVELS),
        None => {
            let is_failure = |word: &str| word.ends_with("Exception") || word.ends_with("Error") || is_one_of(word, &["failed", "error"]);
            line.starts_with("%3|") || line.starts_with("%4|") || names().any(is_failure)
        }
    };
    let is_time = |letter: char| letter.is_ascii_digit() || " [](){}%|:-.,/+".contains(letter);
    is_warning.then(|| line.trim_start_matches(is_time))
}

/// The first words of a message, without those that contain a digit.
pub(super) fn kind(message: &str) -> String {
    let stable = message.split_whitespace().flat_map(words).filter(|word| word.chars().all(|letter| !letter.is_ascii_digit()));
    Vec::from_iter(stable.take(KIND_WORDS)).join(" ").chars().take(super::TEXT_CHARS_MAX).collect()
}

#[test]
fn a_json_line_is_read_by_its_level_and_message() {
    for (line, expected) in [
        (r#"{"level":50,"time":1,"err":{"message":"refused"},"msg":"send failed"}"#, Some("ERROR send failed: refused")),
        (r#"{"level":"ERROR","message":"handler","stack":"TypeError: x\n  at run"}"#, Some("ERROR handler: TypeError: x")),
        (r#"{"level":30,"time":1,"failed":0,"msg":"progress"}"#, None),
        (r#"{"@timestamp":"2027","log.level":"WARN","message":"slow commit"}"#, Some("WARN slow commit")),
        (r#"{"log":{"level":"error"},"message":"no leader"}"#, Some("ERROR no leader")),
        (r#"{"message":"a b c d e f g h i j k l m","logger_name":"x","level":"WARN"}"#, Some("WARN a b c d e f g h i j k l m")),
        (r#"{"level":"info","msg":"no error so far"}"#, None),
        (r#"{"@t":"2027","@mt":"Sent {Count}","Failed":0}"#, None),
        (r#"{"level":"error","code":7}"#, Some(r#""level":"error","code":7}"#)),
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
        ("\tat org.apache.kafka.common.protocol.Errors.exception(KafkaException.java:5)", false),
        ("    if (err) throw err;", false),
        ("cimpl.KafkaException: KafkaError{code=_TIMED_OUT}", true),
        ("  [cause]: KafkaJSConnectionError: Connection timeout", true),
        (" WARN orders: slow commit", true),
        (" INFO orders: lastError: none", false),
    ] {
        assert_eq!(warning(line).is_some(), is_a_problem, "{line}");
    }
}

#[test]
fn a_quotation_has_only_the_message() {
    for (line, expected, is_an_error) in [
        ("15:47:23.102891 FATAL receive: no brokers", "receive: no brokers", true),
        ("WARN o.a.k.c.p.i.Sender [Producer clientId=producer-1] Got error", "Got error", false),
        ("2027-01-03T14:52:56.364Z [main-1] ERROR com.shop.Billing - 3 orders failed", "3 orders failed", true),
        ("FAIL|rdkafka#producer-1| [thrd:127.0.0.1:9092/1]: 127.0.0.1:9092/1: Disconnected", "127.0.0.1:9092/1: Disconnected", false),
        ("network-thread | producer-1] WARN org.apache.Sender - [Producer clientId=p] Got error", "Got error", false),
        ("java.lang.IllegalStateException: closed", "java.lang.IllegalStateException: closed", true),
        (r#"{"level": "error", "msg": "topic \"a\" is\nmissing"}"#, r#"topic "a" is missing"#, true),
        (r#"{"level":"ERROR","message":"[Consumer] Crash","error":"Snappy comp"#, "[Consumer] Crash: Snappy comp", true),
    ] {
        assert_eq!((message(line).as_str(), is_error(line)), (expected, is_an_error));
    }
}
