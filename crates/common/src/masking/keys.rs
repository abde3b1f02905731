//! Secrets that need no name: PEM private keys, and tokens with a known format.

use std::ops::Range;

use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;

use super::pattern::Pattern;

static TOKEN: Pattern = Pattern::new(
    r"\b (?: eyJ | gh[pousr]_ | github_pat_ | glpat- | xox[abp]- | sk_live_ | sk-ant- | sk-proj- | hvs\. | AIza | ya29\. ) [\w-]{16} [\w.-]* [\w-]
    | \b (?: Basic | basic | BASIC ) \x20 [A-Za-z0-9+/]{4,} =*",
);

static KEY_START: Pattern =
    Pattern::new(r"-----BEGIN [A-Z0-9\x20]* PRIVATE \x20 KEY (?: \x20 BLOCK )? -----");
static KEY_END: Pattern = Pattern::new(r"-----END");

/// What follows the header on its line, unless the line only mentions the header.
static BODY_START: Pattern =
    Pattern::new(r#"^ (?: [\s"',+] | \\+[nr] )* (?: [A-Za-z0-9+/]{16} | Proc-Type )"#);

/// A line of a key: a single word, or Base64 after the prefix of a log.
static BODY_LINE: Pattern =
    Pattern::new(r"^ \s* \S+ $ | [A-Za-z0-9+/]{40,} =* | [A-Za-z0-9+/]+ =+ $");

/// An encrypted key has two header lines and a blank one before its body.
const OTHER_LINES_MAX: u8 = 3;

pub(super) fn scan_tokens(line: &str, found: &mut Vec<Range<usize>>) {
    let mut at = 0;
    while let Some(token) = TOKEN.find(line, at) {
        at = token.end;
        let Some((_, encoded)) = line[token.clone()].split_once(' ') else {
            found.push(token);
            continue;
        };
        // `Basic` is also an English word, so a user and a password must follow it.
        if BASE64_STANDARD_NO_PAD
            .decode(encoded.trim_end_matches('='))
            .is_ok_and(|login| login.contains(&b':'))
        {
            found.push(token.end - encoded.len()..token.end);
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct PrivateKeys {
    /// Within a key, how many more lines in a row may be of something else. A key can be cut off,
    /// or only be mentioned.
    other_lines_left: Option<u8>,
}

impl PrivateKeys {
    /// Continues after a gap. Any PEM section that has begun in it is taken for a key.
    pub(super) fn resume(&mut self, ends_in_pem: Option<bool>) {
        let is_in_key = ends_in_pem.unwrap_or(self.other_lines_left.is_some());
        self.other_lines_left = is_in_key.then_some(OTHER_LINES_MAX);
    }

    pub(super) fn scan(&mut self, line: &str, found: &mut Vec<Range<usize>>) {
        if let Some(lines_left) = self.other_lines_left {
            let end = KEY_END.find(line, 0);
            let body = BODY_LINE.find(&line[..end.as_ref().map_or(line.len(), |end| end.start)], 0);
            self.other_lines_left = match (&end, &body) {
                (Some(_), _) => None,
                (None, Some(_)) => Some(OTHER_LINES_MAX),
                (None, None) => lines_left.checked_sub(1),
            };
            found.extend(body);
        }
        let mut at = 0;
        while let Some(header) = KEY_START.find(line, at) {
            let end = KEY_END.find(line, header.end);
            self.other_lines_left = end.is_none().then_some(OTHER_LINES_MAX);
            at = end.map_or(line.len(), |end| end.start);
            if BODY_START.is_in_head(&line[header.end..]) {
                found.push(header.end..at);
            }
        }
    }
}
