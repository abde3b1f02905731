//! Recognises secrets by their form, line by line.

use std::ops::Range;

use super::fields::Fields;
use super::gaps::AfterGap;
use super::keys::PrivateKeys;
use super::options::Options;
use super::{addresses, keys};

/// Reads lines in order, and remembers what continues on the next one.
#[derive(Clone, Debug, Default)]
pub(super) struct Scanner {
    fields: Fields,
    options: Options,
    private_keys: PrivateKeys,
    after_gap: AfterGap,
}

impl Scanner {
    /// Continues after a gap that has ended with this line.
    pub(super) fn resume(&mut self, last_line: &str, ends_in_pem: Option<bool>) {
        // The line is read afresh, because what the lines before the gap had announced could hide a
        // name in it.
        let mut resumed = Self::default();
        resumed.secrets_in(last_line);
        self.fields = resumed.fields;
        self.options = resumed.options;
        self.private_keys.resume(ends_in_pem);
        self.after_gap = AfterGap::new(last_line);
    }

    /// The ranges are in no order, and can overlap or be empty.
    pub(super) fn secrets_in(&mut self, text: &str) -> Vec<Range<usize>> {
        let mut found = Vec::new();
        let mut line_start = 0;
        for whole_line in text.split_inclusive('\n') {
            let line = whole_line.trim_end();
            let first = found.len();
            self.fields.scan(line, &mut found);
            self.options.scan(line, &mut found);
            self.private_keys.scan(line, &mut found);
            self.after_gap.scan(line, &mut found);
            keys::scan_tokens(line, &mut found);
            addresses::scan(line, &mut found);
            for range in &mut found[first..] {
                *range = line_start + range.start..line_start + range.end;
            }
            line_start += whole_line.len();
        }
        found
    }
}
