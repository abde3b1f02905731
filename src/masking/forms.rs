//! Recognises secrets by their form: a value after a secret's name, credentials in an address, a private key, or a known kind of token.

use std::ops::Range;

use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;

use super::names::{self, Extent};
use super::values::{BLANKS, QUOTES, is_name, is_ordinary, secret_at};

/// A JSON Web Token, and the tokens of some large services.
const TOKEN_PREFIXES: [&str; 9] = ["eyJ", "ghp_", "gho_", "ghs_", "github_pat_", "glpat-", "xoxb-", "sk_live_", "hvs."];

/// The same for a token that is the user of a URL.
const TOKEN_CHARS_MIN: usize = 20;

/// A shorter word in a sentence is not taken for a secret.
const WORD_CHARS_MIN: usize = 6;

/// A key of 8,192 bits has 100.
const KEY_LINES_MAX: usize = 128;

/// Reads lines in order.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Scanner {
    #[default]
    Outside,
    /// Lines that are indented more than this are the value of a secret.
    InValue {
        indent: usize,
    },
    InPrivateKey {
        lines_left: usize,
    },
}

fn shifted(range: Range<usize>, by: usize) -> Range<usize> {
    range.start + by..range.end + by
}

impl Scanner {
    pub(super) fn secrets_in(&mut self, text: &str) -> Vec<Range<usize>> {
        let (mut all, mut start) = (Vec::new(), 0);
        for line in text.split_inclusive('\n') {
            all.extend(self.line(line.trim_end()).into_iter().map(|range| shifted(range, start)));
            start += line.len();
        }
        all
    }

    fn line(&mut self, line: &str) -> Vec<Range<usize>> {
        const KEY_START: &str = "PRIVATE KEY-----";
        const KEY_END: &str = "-----END";
        let own_indent = line.len() - line.trim_start().len();
        let mut found = Vec::new();
        let key = match std::mem::take(self) {
            Self::InValue { indent } if own_indent > indent => {
                *self = Self::InValue { indent };
                found.push(own_indent..line.len());
                return found;
            }
            Self::InPrivateKey { lines_left } if lines_left > 0 => Some((own_indent, lines_left - 1)),
            _ => line.find("-----BEGIN").and_then(|at| Some((at + line[at..].find(KEY_START)? + KEY_START.len(), KEY_LINES_MAX))),
        };
        if named_values(line, &mut found) {
            *self = Self::InValue { indent: own_indent };
        }
        if let Some((start, lines_left)) = key {
            let end = line[start..].rfind(KEY_END);
            found.push(start..end.map_or(line.len(), |end| start + end));
            if end.is_none() {
                *self = Self::InPrivateKey { lines_left };
            }
        }
        if line.contains('@') {
            let mut start = 0;
            for address in line.split([' ', '\t', '"', '`']) {
                found.extend(credentials(address).map(|range| shifted(range, start)));
                start += address.len() + 1;
            }
        }
        found
    }
}

/// Returns whether the last value continues on the next line.
fn named_values(line: &str, found: &mut Vec<Range<usize>>) -> bool {
    let has_login_module = line.contains("LoginModule");
    let (mut at, mut previous, mut continues) = (0, "", false);
    while let Some(start) = line[at..].find(is_name).map(|start| at + start) {
        let word = line[start..].split(|one| !is_name(one)).next().unwrap_or_default();
        let name = word.trim_end_matches(['.', '-']);
        let (before, after) = (&line[..start], &line[start + name.len()..]);
        at = start + word.len();
        if name.len() >= TOKEN_CHARS_MIN && TOKEN_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            found.push(start..start + name.len());
        }
        let extent = match name {
            // The JAAS configuration of a broker has each user's password.
            _ if has_login_module && name.starts_with("user_") => Some(Extent::Words(1)),
            "key" | "Key" => names::extent_of(&[previous, name].concat()),
            _ => names::extent_of(name),
        };
        let secret = match extent {
            Some(extent) => assigned(before, name, after)
                .map(|value| (value, extent))
                .or_else(|| Some((in_sentence(previous, name, after)?, Extent::Words(1)))),
            None => of_login(name, after).map(|value| (value, Extent::Words(1))),
        };
        // An escaped literal is found once its escapes are removed.
        if let Some((value, extent)) =
            secret.filter(|(value, _)| !value.trim_start_matches('\\').starts_with(QUOTES) || !value.starts_with('\\'))
        {
            let (range, is_open) = secret_at(name, value, extent);
            let range = shifted(range, line.len() - value.len());
            (at, continues) = (at.max(range.end), is_open);
            found.push(range);
        }
        previous = name;
    }
    continues
}

/// The rest of the line from the value on, if the name is that of a field, a variable, an element or an option.
fn assigned<'a>(before: &str, name: &str, after: &'a str) -> Option<&'a str> {
    let closed = after.trim_start_matches(|one| one == ']' || QUOTES.contains(&one));
    let rest = closed.trim_start_matches(BLANKS);
    // The name can itself be a value, as in `name="password" value="..."`.
    let next = rest.trim_start_matches(|one| ",; ".contains(one) || QUOTES.contains(&one));
    if let Some((_, after)) = next.split_at_checked("value".len()).filter(|(word, _)| word.eq_ignore_ascii_case("value"))
        && let Some(value) = after.trim_start_matches(QUOTES).trim_start_matches(BLANKS).strip_prefix([':', '='])
    {
        return Some(value.trim_start());
    }
    let is_in_tuple = closed.len() < after.len() || before.ends_with(['(', '{']);
    let is_in_path = || {
        let directory = before.rsplit([' ', '=', '"', '\'']).next().unwrap_or_default();
        directory.ends_with('/') && (directory.starts_with('/') || directory.contains("://"))
    };
    let value = match rest.as_bytes() {
        [b':', b':', ..] | [b':', b'/', b'/', ..] => return None,
        // An error follows the file or URL that it is about.
        [b':', b' ', ..] if is_in_path() => return None,
        [b'=' | b'-', b'>', ..] | [b':' | b'=', b'=', ..] => &rest[2..],
        [b':' | b'=', ..] => &rest[1..],
        [b'>', ..] if before.ends_with(['<', '"']) => &rest[1..],
        [b',', ..]
            if is_in_tuple && (before.ends_with(['(', '{']) || rest[1..].trim_start().trim_start_matches('b').starts_with(QUOTES)) =>
        {
            &rest[1..]
        }
        [b'(', b'"' | b'\'', ..] => &rest[1..],
        [first, ..] if name.starts_with('-') && rest.len() < closed.len() && *first != b'-' => rest,
        _ => return None,
    };
    Some(value.trim_start())
}

/// The same in a sentence, if the next word does not read like a part of it.
fn in_sentence<'a>(previous: &str, name: &str, after: &'a str) -> Option<&'a str> {
    let rest = after.strip_prefix(BLANKS).filter(|_| names::is_noun_of_value(name))?.trim_start();
    let value = ["is ", "was ", "is: ", "was: "].iter().find_map(|verb| rest.strip_prefix(verb)).unwrap_or(rest);
    let word = value.split_whitespace().next()?.trim_end_matches(['.', ',', ':', ';', ')', '"', '}']);
    let is_plain = word.bytes().skip(1).all(|byte| byte.is_ascii_lowercase()) || word.bytes().all(|byte| byte.is_ascii_uppercase());
    let is_announced = name.eq_ignore_ascii_case("bearer") || ["with", "using"].contains(&previous);
    let is_other = word.starts_with(['/', '(', '[']) || word.contains("://") || word.trim_end_matches('=').contains('=');
    let is_secret = value.starts_with(QUOTES) || ((is_announced || !is_plain) && !is_other && !is_ordinary(name, word));
    (is_secret && word.len() >= WORD_CHARS_MIN).then_some(value)
}

/// The rest of the line from the secret on, after `Basic` or an option like curl's `--user`.
fn of_login<'a>(name: &str, after: &'a str) -> Option<&'a str> {
    let value = after.strip_prefix([' ', '=', '"', '\''])?;
    match name {
        "-u" | "--user" | "--proxy-user" => {
            let login = value.trim_start_matches(|one| ", ".contains(one) || QUOTES.contains(&one));
            let (user, password) = login.split_once(':')?;
            let is_login = user.chars().all(|one| is_name(one) || one == '@') && !user.bytes().all(|byte| byte.is_ascii_digit());
            is_login.then_some(password)
        }
        "Basic" | "basic" | "BASIC" => {
            let encoded = value.split(|one: char| !one.is_ascii_alphanumeric() && !"+/".contains(one)).next()?;
            BASE64_STANDARD_NO_PAD.decode(encoded).ok()?.contains(&b':').then_some(value)
        }
        _ => None,
    }
}

/// The password in `scheme://user:password@host`, or in a data source name without a scheme.
fn credentials(address: &str) -> Option<Range<usize>> {
    let end = address.rfind('@').filter(|at| address[at + 1..].starts_with(|next: char| next.is_alphanumeric() || "[/(".contains(next)))?;
    let scheme_end = address[..end].find("://").map(|at| at + "://".len());
    let start = scheme_end.unwrap_or(0);
    let Some((user, password)) = address[start..end].split_once(':') else {
        return scheme_end.filter(|_| end - start >= TOKEN_CHARS_MIN && !address[start..end].contains('/')).map(|start| start..end);
    };
    let after_port = password.trim_start_matches(|one: char| one.is_ascii_digit());
    let is_other = match scheme_end {
        Some(_) => user.contains('/') || (after_port.len() < password.len() && after_port.starts_with('/')),
        // A principal, a path, or a partition before an offset.
        None => {
            user.ends_with("User")
                || password.starts_with('/')
                || address[end + 1..].bytes().all(|byte| !byte.is_ascii_alphabetic() && byte != b'.')
        }
    };
    (!is_other).then(|| end - password.len()..end)
}
