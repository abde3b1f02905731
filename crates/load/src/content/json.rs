//! Works on the text of JSON, where parsing it would round numbers or reorder keys. Pure.

#[derive(Default)]
pub(super) struct Nesting {
    depth: usize,
    pub(super) is_in_string: bool,
    is_escaped: bool,
}

impl Nesting {
    #[inline]
    pub(super) fn take(&mut self, byte: u8) {
        match (self.is_in_string, byte) {
            (true, _) if self.is_escaped => self.is_escaped = false,
            (true, b'\\') => self.is_escaped = true,
            (_, b'"') => self.is_in_string = !self.is_in_string,
            (false, b'{' | b'[') => self.depth += 1,
            (false, b'}' | b']') => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
    }

    pub(super) fn is_outside(&self) -> bool {
        self.depth == 0 && !self.is_in_string
    }
}

/// Puts a pretty-printed value on one line.
pub(super) fn compact(json: &mut Vec<u8>) {
    if memchr::memchr2(b'\n', b'\r', json).is_some() {
        let mut nesting = Nesting::default();
        json.retain(|byte| {
            nesting.take(*byte);
            nesting.is_in_string || !byte.is_ascii_whitespace()
        });
    }
}

/// Replaces `//` and `/* */` comments with spaces, so that errors keep their places.
pub(super) fn without_comments(text: &str) -> String {
    let mut kept = String::new();
    let mut nesting = Nesting::default();
    let mut rest = text;
    while let Some(next) = rest.chars().next() {
        let comment_length = match rest.as_bytes() {
            _ if nesting.is_in_string => None,
            [b'/', b'/', ..] => Some(rest.find('\n').unwrap_or(rest.len())),
            [b'/', b'*', ..] => Some(rest[2..].find("*/").map_or(rest.len(), |end| end + 4)),
            _ => None,
        };
        let (part, after) = rest.split_at(comment_length.unwrap_or(next.len_utf8()));
        if comment_length.is_some() {
            kept.extend(
                part.chars()
                    .map(|character| if character == '\n' { '\n' } else { ' ' }),
            );
        } else {
            nesting.take(part.as_bytes()[0]);
            kept.push(next);
        }
        rest = after;
    }
    kept
}

/// Replaces each number of valid JSON with its index in the returned list of their texts.
pub(super) fn index_numbers(json: &[u8]) -> (Vec<u8>, Vec<&str>) {
    let mut indexed = Vec::with_capacity(json.len());
    let mut numbers = Vec::new();
    let mut nesting = Nesting::default();
    let mut rest = json;
    while let [first, after @ ..] = rest {
        if !nesting.is_in_string && matches!(first, b'-' | b'0'..=b'9') {
            let (number, after) = rest.split_at(
                rest.iter()
                    .take_while(|byte| b"0123456789+-.eE".contains(byte))
                    .count(),
            );
            indexed.extend_from_slice(itoa::Buffer::new().format(numbers.len()).as_bytes());
            numbers.push(str::from_utf8(number).unwrap_or_default());
            rest = after;
        } else {
            nesting.take(*first);
            indexed.push(*first);
            rest = after;
        }
    }
    (indexed, numbers)
}

/// The items of a valid array, or the alternating keys and values of a valid object.
pub(super) fn parts(container: &[u8]) -> Vec<&[u8]> {
    let [_, content @ .., _] = container.trim_ascii() else {
        return Vec::new();
    };
    let mut nesting = Nesting::default();
    let separates = |byte: &u8| {
        nesting.take(*byte);
        nesting.is_outside() && b",:".contains(byte)
    };
    content
        .split(separates)
        .map(<[u8]>::trim_ascii)
        .filter(|part| !part.is_empty())
        .collect()
}
