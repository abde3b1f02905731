//! Decides whether the text after the name of a secret is its value, or the rest of a message.
//! Reads only a window of that text.

use super::names::{Kind, Name};
use super::pattern::Pattern;
use super::values::{self, QUOTES};
use super::words;

/// How a name introduces what follows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Position {
    /// As in `password=VALUE`.
    Assigned,
    /// As in `password: VALUE`. An error message has the same form.
    AfterColon,
    /// As in `['user', 'app', 'password', 'VALUE']`. A list of columns has the same form.
    InList,
    /// As in "wrong password VALUE".
    InSentence,
}

/// A shorter word in a sentence is not taken for a secret.
const WORD_BYTES_MIN: usize = 6;

/// A number of at most this many digits is a count, a status code or a port, unless it is a
/// password.
const PORT_DIGITS: usize = 5;
const COUNT_DIGITS: usize = 3;

static ESCAPED_LITERAL: Pattern = Pattern::new(r#"^ \\+ ["'`]"#);

static STATUS: Pattern = Pattern::new(
    r"^ (?: [45]\d\d \x20 [A-Za-z]{2} | \[ (?: Errno \x20 | Error \x20 )? -? \d{1,3} \] \x20 )",
);
static LOCATION: Pattern = Pattern::new(
    r"^ (?: https?:// [^\s?@]* $ | \.{0,2} / (?: app | etc | home | mnt | opt | run | secrets | srv | tmp | usr | var ) / )",
);
static NEXT_WORD: Pattern = Pattern::new(r#"^ :? \x20 ["(]? [\w/]"#);
static IDENTIFIER: Pattern = Pattern::new(r"^ [a-z]{1,10} (?: [_.] [a-z]+ | [A-Z] [a-z]+ )* $");

/// As in "cannot read password: REASON".
static AFTER_FAILURE: Pattern = Pattern::new(
    r"(?i) (?: cannot | can't | could \x20 not | failed \x20 to | unable \x20 to | error ) \x20 (?: get | read | load | fetch | open | find ) [a-z\x20]* $",
);

/// The names that a sentence can have directly before a value.
static NOUN: Pattern = Pattern::new(
    r"(?i) (?: password | passwd | passphrase | secret | token | key | bearer | requirepass | masterauth | \x20 by ) $",
);

/// What says that a value follows the name. It begins before the name and ends before the value.
static ANNOUNCEMENT: Pattern = Pattern::new(
    r"(?i) \b (?: (?: with | using | login \x20 \S+ ) \x20 \S+ | bearer | requirepass | masterauth ) \x20 $",
);

/// Whether this whole value is no secret, wherever it stands.
pub(super) fn is_harmless(name: &str, kind: Kind, value: &str) -> bool {
    let digits_max = match kind {
        Kind::Password if name == "pass" => COUNT_DIGITS,
        Kind::Password => 0,
        _ => PORT_DIGITS,
    };
    // Kafka's requests have an API key too.
    let is_api = || name.to_ascii_lowercase().ends_with("key") && words::is_api_name(value);
    words::is_placeholder(value)
        || if kind == Kind::Password {
            words::is_kafka_error(value)
        } else {
            words::is_error_name(value)
        }
        || (value.len() <= digits_max && value.bytes().all(|byte| byte.is_ascii_digit()))
        || (name == "PWD" && value.starts_with('/'))
        || is_api()
}

/// Whether this first word of an `Authorization` header can be its scheme.
pub(super) fn is_scheme(word: &str) -> bool {
    ["bearer", "basic", "token", "negotiate"]
        .iter()
        .any(|scheme| word.eq_ignore_ascii_case(scheme))
        || (word.starts_with(char::is_uppercase) && !words::is_common(word))
}

/// `value` is the rest of the line.
pub(super) fn is_secret(line: &str, name: &Name, value: &str, position: Position) -> bool {
    let name_text = &line[name.range.clone()];
    let (word, rest) = values::first_word(value);
    // An escaped literal is found once its escapes are removed.
    if ESCAPED_LITERAL.is_in_head(value) {
        return false;
    }
    // A bracket can open a value that is on the next lines.
    if matches!(value, "(" | "[" | "{") {
        return position != Position::InSentence;
    }
    if is_harmless(name_text, name.kind, word) {
        return false;
    }
    let is_quoted = value.starts_with(QUOTES);
    match position {
        Position::Assigned => is_quoted || name.kind == Kind::Password || !words::is_common(word),
        Position::AfterColon => {
            let can_be_plain =
                name.kind == Kind::Password && !AFTER_FAILURE.is_in_tail(&line[..name.range.start]);
            is_quoted || !(STATUS.is_in_head(value) || is_message(word, rest, can_be_plain))
        }
        Position::InList => !IDENTIFIER.is_in_head(word),
        Position::InSentence if !NOUN.is_in_tail(name_text) => false,
        Position::InSentence => {
            // Kubernetes and vaults have named objects that are called secrets.
            let is_object = name_text.eq_ignore_ascii_case("secret");
            let is_password = name.kind == Kind::Password && !is_object;
            if is_quoted {
                return is_password
                    || words::is_generated(word)
                    || (word.len() >= WORD_BYTES_MIN && !is_object && !value.starts_with('`'));
            }
            let is_other = word.starts_with(['/', '(', '[', '<'])
                || word.contains("://")
                || word.trim_end_matches('=').contains('=');
            if is_other || word.len() < WORD_BYTES_MIN || words::is_common(word) {
                return false;
            }
            let is_announced = ANNOUNCEMENT.is_in_tail(&line[..line.len() - value.len()]);
            is_announced
                || (!words::is_english(word)
                    && (words::is_generated(word) || (is_password && !words::is_plain(word))))
        }
    }
}

/// Whether a message begins with this word. `can_be_plain`: the secret can be spelt like a short
/// word.
fn is_message(word: &str, rest: &str, can_be_plain: bool) -> bool {
    if words::is_common(word)
        || words::is_error_name(word)
        || LOCATION.is_in_head(word)
        || (!can_be_plain && words::is_constant(word))
    {
        return true;
    }
    let has_more_words = NEXT_WORD.is_in_head(rest)
        && (rest.starts_with(':') || !values::starts_with_field(&rest[1..]));
    has_more_words && (words::is_english(word) || (!can_be_plain && words::is_plain(word)))
}
