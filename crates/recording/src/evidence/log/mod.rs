//! Recognises the warnings and errors in a log of unknown format, and which of them are alike.
//!
//! A run stores the start of what [`warning`] returns. The other functions read that text, of any
//! release, and also whole lines.

mod fields;
mod headers;
pub mod level;
#[cfg(test)]
mod tests;

use self::fields::Fields;
pub use self::headers::Entries;
use self::level::Level;

/// In plain text, the level and the message are at the start of a line.
const TEXT_BYTES_MAX: usize = 1_000;

/// What can stand right before a level: the end of a thread's name, a separator, or the end of a
/// time.
const HEADER_ENDS: [&str; 5] = ["]", "|", " -", " AM", " PM"];

const KIND_WORDS: usize = 12;

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_')
        .filter(|word| !word.is_empty())
}

/// The level and the message of a line that reports a problem. A line of plain text keeps its
/// logger.
pub fn warning(line: &str) -> Option<String> {
    if let Some((level, message)) = parse(line) {
        return (level != Level::Info).then(|| format!("{level} {message}"));
    }
    if let Some(fields) = Fields::parse(line)
        && let Some(message) = fields.message()
    {
        return is_problem(message).then(|| format!("{} {}", Level::Error, fields.text()));
    }
    let end = (0..=TEXT_BYTES_MAX.min(line.len()))
        .rfind(|end| line.is_char_boundary(*end))
        .unwrap_or(0);
    let line = &line[..end];
    is_problem(line).then(|| match headers::spring(line) {
        Some((level, message)) => format!("{level} {message}"),
        None => without_header(line).to_owned(),
    })
}

/// The level and the message alone, if the line has a format that separates them from the rest.
pub fn without_fields(line: &str) -> Option<String> {
    parse(line).map(|(level, message)| format!("{level} {message}"))
}

/// The level of a warning or an error, if the line names one.
pub fn level(line: &str) -> Option<Level> {
    let level = parse(line)
        .map(|(level, _)| level)
        .or_else(|| Some(level::find(line)?.level));
    level.filter(|level| *level != Level::Info)
}

/// Whether a line that reports a problem has no level, or a higher one than a warning. librdkafka's
/// own lines report what it retries.
pub fn is_error(line: &str) -> bool {
    level(line) != Some(Level::Warn) && !line.contains("[thrd:")
}

/// Whether a result of [`warning`] has the level of an error, and not just such a word.
pub fn has_error_level(warning: &str) -> bool {
    level::find(warning).is_some_and(|found| found.is_marked && found.level == Level::Error)
}

/// A line without its time, level, thread and logger. It can have been cut off at either end.
pub fn message(line: &str) -> String {
    if let Some((_, message)) = parse(line).filter(|(_, message)| !message.is_empty()) {
        return message;
    }
    // JSON after a level is a part of the message.
    if !level::find(line).is_some_and(|found| found.is_marked && found.start == 0)
        && let Some(fields) =
            Fields::from_fragment(line).filter(|fields| fields.message().is_some())
    {
        return fields.text();
    }
    if let Some((_, message)) = line
        .split_once("[thrd:")
        .and_then(|(_, thread)| thread.split_once("]: "))
    {
        return message.trim_end().to_owned();
    }
    let mut rest = match headers::spring(line) {
        Some((_, message)) => message,
        None => from_level(line).unwrap_or(line),
    }
    .trim();
    // Python's default format is `LEVEL:logger:message`.
    if let Some((_, after)) = rest
        .split_once(':')
        .filter(|(name, _)| is_level_in_capitals(name))
        && let Some((logger, message)) = after.split_once(':')
        && !logger.contains(' ')
    {
        return message.to_owned();
    }
    while let Some(after) = strip_prefix_word(rest) {
        rest = after.trim_start();
    }
    rest.to_owned()
}

/// The first words of a message, without those that contain a digit.
pub fn kind(message: &str) -> String {
    let stable = words(message).filter(|word| word.chars().all(|letter| !letter.is_ascii_digit()));
    Vec::from_iter(stable.take(KIND_WORDS))
        .join(" ")
        .chars()
        .take(super::TEXT_CHARS_MAX)
        .collect()
}

/// The level and the message, if the line has a format that fixes the place of both.
fn parse(line: &str) -> Option<(Level, String)> {
    if let Some((level, message)) = headers::klog(line).or_else(|| headers::dotnet(line)) {
        return Some((level, message.to_owned()));
    }
    let fields = Fields::parse(if line.starts_with('{') {
        line
    } else {
        without_time(line)
    })?;
    Some((fields.level()?, fields.text()))
}

/// Whether plain text is a warning or an error.
fn is_problem(text: &str) -> bool {
    if let Some(level) = headers::librdkafka(text) {
        return level != Level::Info;
    }
    let found = level::find(text);
    // Stack frames and quoted source code are indented, and have words such as `error` in their
    // names.
    let has_capitals = found.is_some_and(|found| {
        words(&text[found.start..])
            .next()
            .is_some_and(is_level_in_capitals)
    });
    if text.starts_with([' ', '\t']) && !has_capitals {
        return text.contains("Error: ") || text.contains("Exception: ");
    }
    match found {
        Some(found) => found.level != Level::Info,
        None => text.split_whitespace().any(names_failure),
    }
}

/// Whether text without spaces names an exception, or has a word for a failure outside a name such
/// as `failed-orders`.
fn names_failure(token: &str) -> bool {
    let is_name = token.contains(['-', '/']);
    words(token)
        .filter(|word| !word.contains(|letter: char| letter.is_ascii_digit()))
        .any(|word| {
            let is_exception = word.ends_with("Exception") || word.ends_with("Error");
            is_exception
                || (!is_name
                    && ["failed", "error"]
                        .iter()
                        .any(|failure| word.eq_ignore_ascii_case(failure)))
        })
}

fn is_level_in_capitals(word: &str) -> bool {
    !word.contains(char::is_lowercase) && Level::from_name(word).is_some()
}

fn without_time(line: &str) -> &str {
    line.trim_start_matches(|letter: char| {
        letter.is_ascii_digit() || " [](){}%|:-.,/+".contains(letter)
    })
}

/// A long thread name would otherwise use up the stored text, and make different messages one kind.
fn without_header(line: &str) -> &str {
    from_level(line).unwrap_or_else(|| {
        let start = line.len() - without_time(line).len();
        // That bracket opens a name, and not a time.
        &line[start - usize::from(line[..start].ends_with('['))..]
    })
}

/// The line from its level on, if a time, a thread or a logger precedes that, and not the start of
/// a sentence.
fn from_level(line: &str) -> Option<&str> {
    let found = level::find(line).filter(|found| found.is_marked && !line.contains("[thrd:"))?;
    let (header, rest) = line.split_at(found.start);
    let header = header.trim_end_matches([' ', '\t', '[']);
    let is_header =
        HEADER_ENDS.iter().any(|end| header.ends_with(end)) || !header.contains(char::is_lowercase);
    (is_header && words(rest).next().is_some_and(is_level_in_capitals)).then_some(rest)
}

/// The text after its first word, if that is a time, a level, a logger or a separator, or after a
/// context such as `[Producer clientId=p]`.
fn strip_prefix_word(text: &str) -> Option<&str> {
    let (first, after) = text.split_once([' ', '\t'])?;
    if let Some((context, after)) = text.split_once("] ")
        && context.starts_with('[')
        && context.contains(['=', '-'])
    {
        return Some(after);
    }
    // logrus attaches the time to the level, as in `WARN[0012]`.
    if first
        .split_once('[')
        .is_some_and(|(name, time)| is_level_in_capitals(name) && time.ends_with(']'))
        || is_process_id(first)
    {
        return Some(after);
    }
    let name = first.trim_matches(|letter: char| !letter.is_alphanumeric());
    let is_time = name.contains([':', '-', '/'])
        && name
            .chars()
            .all(|letter| letter.is_ascii_digit() || ":-/.,+TZ".contains(letter));
    // In small letters, a level is a word of the message unless a colon or a bracket follows.
    // `Error:` is the name of a class.
    let is_set_apart = (first.ends_with([':', ']']) || after.trim_start().starts_with(']'))
        && !name.contains(char::is_uppercase);
    let is_level = is_level_in_capitals(name) || (is_set_apart && Level::from_name(name).is_some());
    let is_exception = name.contains("Exception") || name.ends_with("Error");
    let is_logger = name.contains('.')
        && name.starts_with(char::is_lowercase)
        && !first.contains(['=', '/'])
        && !is_exception;
    let is_source_line = name.split(':').count() == 3
        && name.ends_with(|last: char| last.is_ascii_digit())
        && after.starts_with("- ");
    (name.is_empty() || is_time || is_level || is_logger || is_source_line).then_some(after)
}

/// Such as `(12673):`.
fn is_process_id(word: &str) -> bool {
    word.strip_prefix('(')
        .and_then(|rest| rest.strip_suffix("):"))
        .is_some_and(|id| id.parse::<u32>().is_ok())
}
