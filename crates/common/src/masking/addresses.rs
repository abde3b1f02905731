//! The password in `scheme://user:password@host`, or in a data source name without a scheme.

use std::ops::Range;

use super::pattern::Pattern;

/// A word with `@` before a host, or before a placeholder for one.
static ADDRESS: Pattern = Pattern::new(r#"[^\s"`]+ @ [\w\[/({$] [^\s"`]*"#);

/// A principal, or an email address after its role.
static RECIPIENT: Pattern = Pattern::new(r"(?i) (?: user | mailto | mail | sip | \b to | from ) $");

/// What else follows `@`: an offset, the hash code of a Java object, the digest of an image, or the
/// version of a package.
static NOT_A_HOST: Pattern = Pattern::new(
    r"^ (?: (?: [0-9]+ | [0-9a-f]{6,8} | v?\d+\.\d+\.\d+ ) (?: $ | [^\w.-] ) | sha256: )",
);

/// A shorter user without a password is a name, and not a token.
const TOKEN_BYTES_MIN: usize = 20;

pub(super) fn scan(line: &str, found: &mut Vec<Range<usize>>) {
    if !line.contains('@') {
        return;
    }
    let mut at = 0;
    while let Some(address) = ADDRESS.find(line, at) {
        at = address.end;
        // A list can have several URLs, each with its password.
        let mut start = address.start;
        for part in urls(&line[address]) {
            if let Some(password) = password(part) {
                found.push(start + password.start..start + password.end);
            }
            start += part.len();
        }
    }
}

/// Splits a word at the `://` of each URL that follows one with an `@`.
fn urls(word: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut start = 0;
    let mut previous = 0;
    for (scheme_end, _) in word.match_indices("://") {
        if word[previous..scheme_end].contains('@') {
            parts.push(&word[start..scheme_end]);
            start = scheme_end;
        }
        previous = scheme_end;
    }
    parts.push(&word[start..]);
    parts
}

fn password(address: &str) -> Option<Range<usize>> {
    let (login, host) = address.rsplit_once('@')?;
    let end = login.len();
    let Some((_, login)) = login.split_once("://") else {
        let (user, password) = login.split_once(':')?;
        let is_other =
            RECIPIENT.is_in_tail(user) && !host.starts_with("tcp(") && !host.contains(':');
        let is_login = !is_other && !password.starts_with('/') && !NOT_A_HOST.is_in_head(host);
        return is_login.then(|| end - password.len()..end);
    };
    let Some((user, password)) = login.split_once(':') else {
        return (login.len() >= TOKEN_BYTES_MIN && !login.contains('/'))
            .then(|| end - login.len()..end);
    };
    // The `@` can be in the path or the query.
    let after_port = password.trim_start_matches(|character: char| character.is_ascii_digit());
    let is_in_path =
        user.contains('/') || (after_port.len() < password.len() && after_port.starts_with('/'));
    (!is_in_path).then(|| end - password.len()..end)
}
