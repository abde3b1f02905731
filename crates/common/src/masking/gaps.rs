//! Keeps a secret masked that begins in lines which were left out, and continues after them.
//!
//! Those lines come too fast to be scanned. A secret continues in three ways: on the line after its
//! name, in the body of a private key, and in the indented or continued lines of a block or a
//! command. [`Skipped`] keeps enough for the first two. For the third, every such line after a gap
//! is masked whole.

use std::ops::Range;

use memchr::memmem;

use super::pattern::Pattern;

/// Some loggers pad a short level, so that most of their lines begin with a space.
static PADDED_LEVEL: Pattern = Pattern::new(r"^ \x20 (?: INFO | WARN ) \b");

const PEM_DASHES: &[u8] = b"-----";

/// What a masker must know about consecutive lines that it has not seen.
#[derive(Default, derive_more::Debug)]
#[debug("Skipped({lines})")]
pub struct Skipped {
    lines: u64,
    pub(super) last_line: Vec<u8>,
    /// Whether they end within a PEM section. `None`: they neither begin nor end one.
    pub(super) ends_in_pem: Option<bool>,
}

impl Skipped {
    /// Takes whole lines, each with its line break.
    pub fn add(&mut self, text: &[u8]) {
        let Some(text) = text.strip_suffix(b"\n") else {
            return;
        };
        self.lines += memchr::memchr_iter(b'\n', text).count() as u64 + 1;
        let last_start = memchr::memrchr(b'\n', text).map_or(0, |end| end + 1);
        self.last_line = text[last_start..].to_vec();
        for start in memmem::find_iter(text, PEM_DASHES) {
            // Matches do not overlap, so a few more dashes can follow one.
            let after = &text[start + PEM_DASHES.len()..];
            let more_dashes = after
                .iter()
                .take(PEM_DASHES.len())
                .take_while(|byte| **byte == b'-')
                .count();
            if after[more_dashes..].starts_with(b"BEGIN") {
                self.ends_in_pem = Some(true);
            } else if after[more_dashes..].starts_with(b"END") {
                self.ends_in_pem = Some(false);
            }
        }
    }

    pub fn append(&mut self, later: Self) {
        if later.lines > 0 {
            self.lines += later.lines;
            self.last_line = later.last_line;
            self.ends_in_pem = later.ends_in_pem.or(self.ends_in_pem);
        }
    }

    pub fn lines(&self) -> u64 {
        self.lines
    }
}

/// Masks the lines after a gap, up to the first that continues nothing.
#[derive(Clone, Debug, Default)]
pub(super) struct AfterGap {
    is_active: bool,
    follows_backslash: bool,
}

impl AfterGap {
    pub(super) fn new(last_line: &str) -> Self {
        Self {
            is_active: true,
            follows_backslash: last_line.ends_with('\\'),
        }
    }

    pub(super) fn scan(&mut self, line: &str, found: &mut Vec<Range<usize>>) {
        if !self.is_active {
            return;
        }
        let is_nested = line.starts_with(|first: char| first.is_whitespace() || first == '-')
            && !PADDED_LEVEL.is_in_head(line);
        self.is_active = is_nested || self.follows_backslash;
        self.follows_backslash = line.ends_with('\\');
        if self.is_active {
            found.push(line.len() - line.trim_start().len()..line.len());
        }
    }
}
