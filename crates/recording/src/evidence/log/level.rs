//! The levels of logging libraries, and where a line of plain text has one.

/// A level stands among the first words of a line. Times and other numbers do not count.
const PREFIX_WORDS: usize = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
#[display(rename_all = "UPPERCASE")]
pub enum Level {
    /// Or any lower one.
    Info,
    Warn,
    /// Or any higher one.
    Error,
}

const NAMES: [(Level, &[&str]); 3] = [
    (
        Level::Info,
        &[
            "trace",
            "trac",
            "trc",
            "debug",
            "debu",
            "dbg",
            "info",
            "inf",
            "information",
            "log",
            "notice",
        ],
    ),
    (Level::Warn, &["warn", "warning", "wrn"]),
    (
        Level::Error,
        &[
            "error", "erro", "err", "severe", "fatal", "fata", "ftl", "critical", "crit", "panic",
        ],
    ),
];

impl Level {
    /// In any case.
    pub(super) fn from_name(word: &str) -> Option<Self> {
        let (level, _) = NAMES
            .iter()
            .find(|(_, names)| names.iter().any(|name| word.eq_ignore_ascii_case(name)))?;
        Some(*level)
    }

    /// pino and Bunyan count in tens, and Monolog in hundreds.
    pub(super) fn from_number(number: u64) -> Self {
        match number {
            40..50 | 300..400 => Self::Warn,
            50..100 | 400.. => Self::Error,
            _ => Self::Info,
        }
    }
}

/// The name of a level in a line.
#[derive(Clone, Copy, Debug)]
pub(super) struct Found {
    pub(super) level: Level,
    pub(super) start: usize,
    /// It is written as loggers write a level. Otherwise it can be a word of a sentence.
    pub(super) is_marked: bool,
}

/// The first marked level, or else the first that is a word of its own. A part of a name is none:
/// Kafka puts the IDs of clients and groups, such as `audit-log` or `error-reports`, into the names
/// of threads.
pub(super) fn find(line: &str) -> Option<Found> {
    let mut unmarked = None;
    for (start, word) in prefix_words(line) {
        let Some(level) = Level::from_name(word) else {
            continue;
        };
        let before = &line[..start];
        let after = &line[start + word.len()..];
        let is_in_name = is_joined(before.chars().rev()) || is_joined(after.chars());
        let is_marked = if word.contains(char::is_lowercase) {
            !is_in_name && is_set_apart(before, after)
        } else {
            // Monolog joins it to the channel, as in `app.ERROR:`.
            !is_in_name || after.starts_with(':')
        };
        if is_marked {
            return Some(Found {
                level,
                start,
                is_marked,
            });
        }
        if !is_in_name && unmarked.is_none() {
            unmarked = Some(Found {
                level,
                start,
                is_marked,
            });
        }
    }
    unmarked
}

/// The words of the start of a line, with their offsets.
fn prefix_words(line: &str) -> impl Iterator<Item = (usize, &str)> {
    let tokens = line
        .split_whitespace()
        .filter(|token| token.contains(char::is_alphabetic))
        .take(PREFIX_WORDS);
    tokens
        .flat_map(super::words)
        .map(move |word| (word.as_ptr() as usize - line.as_ptr() as usize, word))
}

/// Whether the characters beside a word, the nearest first, make it a part of a name or a path.
fn is_joined(mut beside: impl Iterator<Item = char>) -> bool {
    beside.next().is_some_and(|joint| "-./#".contains(joint))
        && beside.next().is_some_and(char::is_alphabetic)
}

/// Whether a word begins the line, fills a pair of brackets, or is the value of `level`.
fn is_set_apart(before: &str, after: &str) -> bool {
    let is_first = !before.contains(char::is_alphabetic) && after.starts_with([':', ' ', '\t']);
    let is_bracketed = before.ends_with('[') && after.trim_start().starts_with(']');
    is_first || is_bracketed || before.ends_with("level=")
}
