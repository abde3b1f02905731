//! Recognises the warnings and errors in a log of unknown format, and which of them are alike.

/// The levels of common logging libraries, in any case. librdkafka writes `%3|` and `%4|`.
const LEVELS: [&str; 9] = ["warn", "warning", "error", "err", "severe", "fatal", "critical", "crit", "panic"];
const LOWER_LEVELS: [&str; 5] = ["trace", "debug", "info", "log", "notice"];

/// A level stands among the first words of a line.
const PREFIX_WORDS: usize = 12;

const KIND_WORDS: usize = 12;

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|word| !word.is_empty())
}

/// The message of a line that reports a problem, without the time before it.
pub(super) fn warning(line: &str) -> Option<&str> {
    let is_one_of = |word: &str, levels: &[&str]| levels.iter().any(|level| word.eq_ignore_ascii_case(level));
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
