//! Tells the words of error messages from secrets. A word that is not known here counts as a
//! secret.

use std::collections::HashSet;
use std::sync::LazyLock;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::ApiKey;

use super::names::letters;
use super::pattern::Pattern;

/// These stand for an absent or hidden value.
const PLACEHOLDERS: [&str; 17] = [
    "null",
    "nil",
    "none",
    "undefined",
    "true",
    "false",
    "yes",
    "no",
    "empty",
    "hidden",
    "redacted",
    "masked",
    "filtered",
    "required",
    "optional",
    "missing",
    "unset",
];

/// The words with which error messages begin or continue. None of them is a usual password.
static COMMON_WORDS: LazyLock<HashSet<&str>> = LazyLock::new(|| {
    include_str!("common_words.txt")
        .split_whitespace()
        .collect()
});

/// What the usage text of a program has after an option.
const USAGE_WORDS: [&str; 6] = ["string", "str", "text", "arg", "option", "flag"];

static KAFKA_ERRORS: LazyLock<HashSet<String>> = LazyLock::new(|| {
    let errors = (-1..=i16::from(u8::MAX)).filter_map(ResponseError::try_from_code);
    errors
        .filter(|error| !matches!(error, ResponseError::Unknown(_)))
        .map(|error| letters(&format!("{error:?}")))
        .collect()
});

static KAFKA_APIS: LazyLock<HashSet<String>> = LazyLock::new(|| {
    ApiKey::iter()
        .map(|api| letters(&format!("{api:?}")))
        .collect()
});

/// An exception, an `errno` of Unix, a signal, or an error code of librdkafka, Sarama or Node.js.
static ERROR_NAME: Pattern = Pattern::new(
    r"^ (?: (?: [\w$]+ (?: \. | :: ) )* (?: [A-Z] \w* )? (?: Exception | Error ) (?: $ | [({:] )
          | (?: E (?: OF | ACCES | PERM | NOENT | PIPE | TIMEDOUT | NOTFOUND | AI_AGAIN | CONN[A-Z]+ | [A-Z]+UNREACH )
              | SIG (?: TERM | INT | KILL | HUP | QUIT | ABRT | SEGV ) | (?: RD_KAFKA_RESP_ )? ERR_ [A-Z_]+ | Err [A-Z] [A-Za-z]+ | _ [A-Z_]+ ) $ )",
);

static ENGLISH_ENDING: Pattern = Pattern::new(
    r"^ [A-Za-z] [a-z]{2,} (?: ed | ing | [st]ion | ment | [ai]ble | ly | ity | ure | ance ) $",
);
static PLAIN_WORD: Pattern = Pattern::new(r"^ (?: [A-Za-z] [a-z']{0,9} | [A-Z]{1,10} ) $");

/// Letters and digits in one run, a long word with a digit, or a run of letters that is too long
/// for a word.
static GENERATED: Pattern = Pattern::new(
    r"[A-Za-z] \d+ [A-Za-z] | [A-Za-z]{3} \d{3} | \d{2} [A-Za-z]{2} | \d{8} | ^ [^/]{11,} \d | [a-z]{14} | [A-Z]{14} | [A-Z]{3} [a-z]+ [A-Z]{2}",
);

pub fn is_placeholder(word: &str) -> bool {
    let bare = word.trim_matches([
        '*', '.', ',', ';', ':', '[', ']', '<', '>', '(', ')', '{', '}', '"', '\'', ' ',
    ]);
    bare.is_empty()
        || word.starts_with(super::MASK)
        || PLACEHOLDERS
            .iter()
            .any(|placeholder| bare.eq_ignore_ascii_case(placeholder))
}

/// Such as `NOT_ENOUGH_REPLICAS`, `TimeoutException` or `ECONNREFUSED`.
pub(super) fn is_error_name(word: &str) -> bool {
    ERROR_NAME.is_in_head(word) || is_kafka_error(word)
}

pub(super) fn is_kafka_error(word: &str) -> bool {
    KAFKA_ERRORS.contains(&letters(word))
}

/// Whether it is a constant with a common word in it, such as `NOT_LEADER_FOR_PARTITION`.
pub(super) fn is_constant(word: &str) -> bool {
    word.bytes()
        .all(|byte| byte.is_ascii_uppercase() || byte == b'_')
        && word.split('_').any(is_common)
}

/// The name of a Kafka request.
pub(super) fn is_api_name(word: &str) -> bool {
    KAFKA_APIS.contains(&letters(word))
}

/// Also a constant of such words, such as `PERMISSION_DENIED` or `invalid_grant`.
pub(super) fn is_common(word: &str) -> bool {
    word.to_ascii_lowercase()
        .split('_')
        .all(|part| COMMON_WORDS.contains(part))
}

/// Whether it ends like an English word.
pub(super) fn is_english(word: &str) -> bool {
    ENGLISH_ENDING.is_in_head(word)
}

/// Whether it is spelt like a short word. A password can be, but a token is not.
pub(super) fn is_plain(word: &str) -> bool {
    PLAIN_WORD.is_in_head(word)
}

/// Whether it looks more like a token than like the name of something.
pub(super) fn is_generated(word: &str) -> bool {
    GENERATED.is_in_head(word)
}

/// Whether this word after an option belongs to a sentence or a usage text.
pub(super) fn is_usage(word: &str) -> bool {
    is_placeholder(word)
        || is_common(word)
        || USAGE_WORDS.contains(&word)
        || (word.starts_with('<') && word.ends_with('>'))
}
