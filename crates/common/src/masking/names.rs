//! The names under which programs keep secrets. Plans, Compose files and logs all use these tables.

use std::ops::Range;

use super::pattern::{Pattern, tail};

/// What a name says about its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A person can have chosen it, so it can be a number, a plain word or several words.
    Password,
    /// A program has generated it, as one word.
    Token,
    /// A token, which can follow a scheme such as `Bearer`.
    Authorization,
    /// It takes the rest of the line.
    Line,
}

/// The name of a secret in a line.
pub(super) struct Name {
    pub(super) kind: Kind,
    pub(super) range: Range<usize>,
}

/// A word that can be in the tables below.
static CANDIDATE: Pattern = Pattern::new(
    r"(?i) [\w.-]* (?: pass | pw | secret | token | cred | auth | jaas | key | user | jwt | bearer | sig | cookie | identified ) [\w.-]*",
);

/// The tokens of parsers, of paging and of locks give no access.
static OTHER_TOKEN: Pattern = Pattern::new(
    r"(?i) (?: expected | unrecogni[sz]ed | page | next | resume | continuation | fencing | cancellation ) [\x20_.-]? token $",
);

static SQL_PASSWORD: Pattern =
    Pattern::new(r"(?i) ^ identified \x20 (?: with \x20 \w+ \x20 )? by \b");

/// Without separators. Programs and broker plugins define their own names, so a list of full names
/// is not enough.
const ENDINGS: [(&str, Kind); 27] = [
    ("authorization", Kind::Authorization),
    ("sshpass", Kind::Password),
    ("storepass", Kind::Password),
    ("keypass", Kind::Password),
    ("requirepass", Kind::Password),
    ("masterauth", Kind::Password),
    ("password", Kind::Password),
    ("passwd", Kind::Password),
    ("passphrase", Kind::Password),
    ("secret", Kind::Password),
    ("token", Kind::Token),
    ("credentials", Kind::Token),
    ("jaasconfig", Kind::Line),
    ("keypem", Kind::Token),
    ("keystorekey", Kind::Token),
    ("secretkey", Kind::Token),
    ("masterkey", Kind::Token),
    ("privatekey", Kind::Token),
    ("accesskey", Kind::Token),
    ("accountkey", Kind::Token),
    ("apikey", Kind::Token),
    ("authkey", Kind::Token),
    ("signingkey", Kind::Token),
    ("encryptionkey", Kind::Token),
    ("licensekey", Kind::Token),
    ("sharedkey", Kind::Token),
    ("userinfo", Kind::Token),
];

/// These are too short or too ambiguous for an ending, and count only as the last word of a name.
const LAST_WORDS: [(&str, Kind); 14] = [
    ("pass", Kind::Password),
    ("pwd", Kind::Password),
    ("pw", Kind::Password),
    ("passcode", Kind::Password),
    ("passwords", Kind::Password),
    ("secrets", Kind::Token),
    ("auth", Kind::Token),
    ("credential", Kind::Token),
    ("creds", Kind::Token),
    ("jwt", Kind::Token),
    ("bearer", Kind::Token),
    ("sig", Kind::Token),
    ("signature", Kind::Token),
    ("cookie", Kind::Line),
];

/// These can follow the name of a secret, as in `passwordHash`.
const SUFFIXES: [&str; 14] = [
    "value",
    "hash",
    "plain",
    "text",
    "string",
    "raw",
    "base",
    "b",
    "bytes",
    "old",
    "new",
    "confirmation",
    "prod",
    "dev",
];

/// Parts of the names of Kafka's own secret properties.
const KAFKA_SECRETS: [&str; 6] = [
    "jaas.config",
    "password",
    "passphrase",
    "keystore.key",
    "client.secret",
    ".key.pem",
];

/// These only locate a secret, or switch a feature on.
const OTHER_ENDINGS: [&str; 4] = [
    "password.env",
    "password.file",
    "ssl.client.auth",
    "unsecure.jwt",
];

/// Whether a Kafka property of this name holds a secret that a plan must never set.
pub fn holds_secret(property: &str) -> bool {
    let name = property.to_ascii_lowercase();
    KAFKA_SECRETS.iter().any(|part| name.contains(part))
}

/// Whether the value of this variable, property, option or dotted key is a secret.
pub fn is_secret(name: &str) -> bool {
    kind_of_setting(name).is_some()
}

/// Like [`kind_of`], for what is known to be the name of a setting, and so no word of a message. It
/// can have a typo, or more words after `password`.
pub(super) fn kind_of_setting(name: &str) -> Option<Kind> {
    let dotted = if name.contains("KAFKA_") {
        &name.replace('_', ".").to_ascii_lowercase()
    } else {
        name
    };
    if OTHER_ENDINGS.iter().any(|ending| dotted.ends_with(ending)) {
        return None;
    }
    kind_of(name)
        .or_else(|| (has_secret_ending(name) || holds_secret(dotted)).then_some(Kind::Password))
}

/// Whether a variable of this name often holds a secret, as `STRIPE_KEY` does, but not always, as
/// `PARTITION_KEY` does not.
pub(super) fn may_be_secret(variable: &str) -> bool {
    ["_KEY", "_DSN", "_SALT"]
        .iter()
        .any(|ending| variable.ends_with(ending))
}

/// In lower case, and without separators.
pub(super) fn letters(name: &str) -> String {
    name.chars()
        .filter(char::is_ascii_alphanumeric)
        .map(|letter| letter.to_ascii_lowercase())
        .collect()
}

/// Whether the name ends like that of a secret. Long endings may have a typo, because a misspelt
/// key is what a diagnostic quotes.
pub fn has_secret_ending(name: &str) -> bool {
    let name = letters(name);
    let is_near = |ending: &str, length: usize| {
        let tail = &name[name.len().saturating_sub(length)..];
        // One typo leaves either end as it is, and that is much quicker to check.
        (tail.starts_with(&ending[..3]) || tail.ends_with(&ending[ending.len() - 3..]))
            && strsim::osa_distance(tail, ending) <= 1
    };
    let mut endings = ENDINGS.iter().map(|(ending, _)| *ending);
    endings.any(|end| {
        name.ends_with(end)
            || end.len() >= 8 && (end.len() - 1..=end.len() + 1).any(|length| is_near(end, length))
    })
}

/// The name without its last word, and that word. A word begins after a separator, or at a capital
/// after a small letter.
fn split_last_word(name: &str) -> (&str, &str) {
    let name = name.trim_end_matches(|letter: char| !letter.is_ascii_alphabetic());
    let is_start = |pair: &[u8]| {
        !pair[0].is_ascii_alphabetic()
            || (pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase())
    };
    name.split_at(
        name.as_bytes()
            .windows(2)
            .rposition(is_start)
            .map_or(0, |at| at + 1),
    )
}

/// `None` unless a value of this name is a secret.
pub(super) fn kind_of(name: &str) -> Option<Kind> {
    // Test runners print this word before the name of a test. A number after a separator is that of
    // a partition or a host.
    if name == "PASS"
        || name
            .trim_end_matches(|letter: char| letter.is_ascii_digit())
            .ends_with('-')
    {
        return None;
    }
    let (mut start, mut last) = split_last_word(name);
    if SUFFIXES
        .iter()
        .any(|suffix| last.eq_ignore_ascii_case(suffix))
    {
        (start, last) = split_last_word(start);
    }
    let name = &name[..start.len() + last.len()];
    let reversed = || {
        name.bytes()
            .rev()
            .filter(u8::is_ascii_alphanumeric)
            .map(|letter| letter.to_ascii_lowercase())
    };
    let by_ending = ENDINGS
        .iter()
        .find(|(ending, _)| reversed().take(ending.len()).eq(ending.bytes().rev()));
    by_ending
        .or_else(|| {
            LAST_WORDS
                .iter()
                .find(|(word, _)| last.eq_ignore_ascii_case(word))
        })
        .map(|(_, kind)| *kind)
}

/// The first name of a secret from this offset on.
pub(super) fn find(line: &str, mut at: usize, is_in_login_module: bool) -> Option<Name> {
    while let Some(word) = CANDIDATE.find(line, at) {
        at = word.end;
        let text = line[word.clone()].trim_end_matches(['.', '-']);
        let mut range = word.start..word.start + text.len();
        let kind = if text.eq_ignore_ascii_case("key") {
            // As in "API key".
            let previous = tail(&line[..word.start])
                .strip_suffix(' ')
                .and_then(|before| before.rsplit(' ').next());
            previous.and_then(|previous| kind_of(&format!("{previous}key")))
        } else if is_in_login_module && text.starts_with("user_") {
            Some(Kind::Token)
        } else if text.eq_ignore_ascii_case("identified")
            && let Some(rest) = SQL_PASSWORD.strip_from(&line[word.start..])
        {
            range.end = line.len() - rest.len();
            Some(Kind::Password)
        } else {
            kind_of(text)
        };
        if let Some(kind) = kind
            && !OTHER_TOKEN.is_in_tail(&line[..range.end])
        {
            return Some(Name { kind, range });
        }
    }
    None
}

#[test]
fn a_name_that_is_secret_in_a_log_is_secret_in_a_plan() {
    for (name, _) in ENDINGS.iter().chain(&LAST_WORDS) {
        assert!(is_secret(&format!("db_{name}")), "{name}");
    }
    for name in ["SECRET_KEY_BASE", "DB_PASSWORD_ADMIN", "ssl.key.pasword"] {
        assert!(is_secret(name), "{name}");
    }
    for name in [
        "ssl.client.auth",
        "KAFKA_SSL_CLIENT_AUTH",
        "password.env",
        "record.key",
    ] {
        assert!(!is_secret(name), "{name}");
    }
}

#[test]
fn every_name_of_the_tables_is_found() {
    for (name, kind) in ENDINGS.iter().chain(&LAST_WORDS) {
        assert_eq!(
            find(&format!("a db_{name}=b"), 0, false).map(|name| name.kind),
            Some(*kind),
            "{name}"
        );
    }
}
