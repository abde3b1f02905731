//! Recognises the warnings and errors in a log of unknown format, and which of them are alike.

use serde_json::Value;

/// The levels of common logging libraries, in any case. librdkafka writes `%3|` and `%4|`.
const LEVELS: [&str; 11] = ["warn", "warning", "wrn", "error", "err", "severe", "fatal", "ftl", "critical", "crit", "panic"];
const LOWER_LEVELS: [&str; 8] = ["trace", "debug", "dbg", "info", "inf", "information", "log", "notice"];

/// Where common formats of JSON lines have the level, the message and an error.
const LEVEL_FIELDS: [&str; 8] = ["/level", "/severity", "/log.level", "/log/level", "/levelname", "/@l", "/Level", "/LogLevel"];
const MESSAGE_FIELDS: [&str; 8] = ["/message", "/msg", "/fields/message", "/event", "/@m", "/@mt", "/Message", "/MessageTemplate"];
const ERROR_FIELDS: [&str; 4] = ["/error", "/err", "/error/message", "/err/message"];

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
pub(super) fn warning(line: &str) -> Option<String> {
    let object = line.starts_with('{').then(|| serde_json::from_str::<Value>(line).ok()).flatten();
    let text_of = |fields: &[&str]| fields.iter().find_map(|field| object.as_ref()?.pointer(field)?.as_str());
    let Some(message) = text_of(&MESSAGE_FIELDS) else { return in_text(line).map(str::to_owned) };
    let is_warning = match LEVEL_FIELDS.iter().find_map(|field| object.as_ref()?.pointer(field)) {
        Some(Value::Number(level)) => level.as_u64() >= Some(WARNING_NUMBER),
        Some(Value::String(level)) => is_one_of(level, &LEVELS),
        _ => in_text(message).is_some(),
    };
    let error = text_of(&ERROR_FIELDS).filter(|error| !message.contains(error));
    is_warning.then(|| error.map_or_else(|| message.to_owned(), |error| format!("{message}: {error}")))
}

fn in_text(line: &str) -> Option<&str> {
    let names = || words(line).filter(|word| !word.contains(|letter: char| letter.is_ascii_digit()));
    let is_warning = match names().take(PREFIX_WORDS).find(|word| is_one_of(word, &LEVELS) || is_one_of(word, &LOWER_LEVELS)) {
        _ if line.starts_with([' ', '\t']) && line.trim_start().starts_with("at ") => false,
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
        (r#"{"level":50,"time":1,"err":{"message":"refused"},"msg":"send failed"}"#, Some("send failed: refused")),
        (r#"{"level":30,"time":1,"failed":0,"msg":"progress"}"#, None),
        (r#"{"@timestamp":"2027","log.level":"WARN","message":"slow commit"}"#, Some("slow commit")),
        (r#"{"log":{"level":"error"},"message":"no leader"}"#, Some("no leader")),
        (r#"{"message":"a b c d e f g h i j k l m","logger_name":"x","level":"WARN"}"#, Some("a b c d e f g h i j k l m")),
        (r#"{"level":"info","msg":"no error so far"}"#, None),
        (r#"{"@t":"2027","@mt":"Sent {Count}","Failed":0}"#, None),
        (r#"{"level":"error","code":7}"#, Some(r#""level":"error","code":7}"#)),
        ("[10:00:00 WRN] queue is full", Some("WRN] queue is full")),
    ] {
        assert_eq!(warning(line).as_deref(), expected, "{line}");
    }
}
