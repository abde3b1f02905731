//! The names under which programs keep secrets.

/// How far an unquoted value can reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extent {
    /// At most this many words.
    Words(usize),
    Line,
}

const WORD: Extent = Extent::Words(1);

/// A password can have spaces.
const PHRASE: Extent = Extent::Words(usize::MAX);

/// Without separators. Programs and broker plugins define their own names, so a list of full names is not enough.
const ENDINGS: [(&str, Extent); 23] = [
    ("authorization", Extent::Words(2)),
    ("sshpass", PHRASE),
    ("password", PHRASE),
    ("passwd", PHRASE),
    ("passphrase", PHRASE),
    ("secret", PHRASE),
    ("token", WORD),
    ("credentials", WORD),
    ("jaasconfig", Extent::Line),
    ("keypem", WORD),
    ("keystorekey", WORD),
    ("secretkey", WORD),
    ("masterkey", WORD),
    ("privatekey", WORD),
    ("accesskey", WORD),
    ("accountkey", WORD),
    ("apikey", WORD),
    ("authkey", WORD),
    ("signingkey", WORD),
    ("encryptionkey", WORD),
    ("licensekey", WORD),
    ("sharedkey", WORD),
    ("userinfo", WORD),
];

/// These are too short or too ambiguous for an ending, and count only as the last word of a name.
const LAST_WORDS: [(&str, Extent); 14] = [
    ("pass", PHRASE),
    ("pwd", PHRASE),
    ("pw", PHRASE),
    ("passcode", PHRASE),
    ("passwords", PHRASE),
    ("secrets", WORD),
    ("auth", WORD),
    ("credential", WORD),
    ("creds", WORD),
    ("jwt", WORD),
    ("bearer", WORD),
    ("sig", WORD),
    ("signature", WORD),
    ("cookie", Extent::Line),
];

/// These can follow the name of a secret, as in `passwordHash`.
const SUFFIXES: [&str; 9] = ["value", "hash", "plain", "text", "string", "raw", "base", "b", "bytes"];

/// In lower case, and without separators.
pub(super) fn letters(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|letter| letter.to_ascii_lowercase()).collect()
}

/// Whether the name ends like that of a secret. Long endings may have a typo, because a misspelt key is what a diagnostic quotes.
pub(crate) fn has_secret_ending(name: &str) -> bool {
    let name = letters(name);
    let is_near = |ending: &str, length: usize| {
        let tail = &name[name.len().saturating_sub(length)..];
        // One typo leaves either end as it is, and that is much quicker to check.
        (tail.starts_with(&ending[..3]) || tail.ends_with(&ending[ending.len() - 3..])) && strsim::osa_distance(tail, ending) <= 1
    };
    let mut endings = ENDINGS.iter().map(|(ending, _)| *ending);
    endings.any(|end| name.ends_with(end) || end.len() >= 8 && (end.len() - 1..=end.len() + 1).any(|length| is_near(end, length)))
}

/// The name without its last word, and that word. A word begins after a separator, or at a capital after a small letter.
fn split_last_word(name: &str) -> (&str, &str) {
    let name = name.trim_end_matches(|letter: char| !letter.is_ascii_alphabetic());
    let is_start = |pair: &[u8]| !pair[0].is_ascii_alphabetic() || (pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase());
    name.split_at(name.as_bytes().windows(2).rposition(is_start).map_or(0, |at| at + 1))
}

/// `None` unless a value of this name is a secret.
pub(super) fn extent_of(name: &str) -> Option<Extent> {
    // Test runners print this word before the name of a test. A number after a separator is that of a partition or a host.
    if name == "PASS" || name.trim_end_matches(|letter: char| letter.is_ascii_digit()).ends_with('-') {
        return None;
    }
    let (mut start, mut last) = split_last_word(name);
    if SUFFIXES.iter().any(|suffix| last.eq_ignore_ascii_case(suffix)) {
        (start, last) = split_last_word(start);
    }
    let name = &name[..start.len() + last.len()];
    let reversed = || name.bytes().rev().filter(u8::is_ascii_alphanumeric).map(|letter| letter.to_ascii_lowercase());
    let by_ending = ENDINGS.iter().find(|(ending, _)| reversed().take(ending.len()).eq(ending.bytes().rev()));
    by_ending.or_else(|| LAST_WORDS.iter().find(|(word, _)| last.eq_ignore_ascii_case(word))).map(|(_, extent)| *extent)
}

/// Whether a sentence can have the value after this name, as in "wrong password hunter2".
pub(super) fn is_noun_of_value(name: &str) -> bool {
    let name = letters(name);
    ["password", "passwd", "passphrase", "secret", "token", "key", "bearer"].iter().any(|ending| name.ends_with(ending))
}
