//! Removes the escapes of JSON, string literals, URLs and XML, and remembers where each character
//! came from.

use std::ops::Range;

/// JSON in a string in a JSON line has two layers.
const LAYERS_MAX: usize = 4;

const ENTITIES: [(&str, char); 8] = [
    ("&quot;", '"'),
    ("&#34;", '"'),
    ("&apos;", '\''),
    ("&#39;", '\''),
    ("&#x27;", '\''),
    ("&lt;", '<'),
    ("&gt;", '>'),
    ("&amp;", '&'),
];

pub(super) struct Unescaped {
    pub(super) text: String,
    /// For each layer from the outermost on, the ends of its escapes: the offset without them, and
    /// the offset with them.
    escape_ends: Vec<Vec<(usize, usize)>>,
}

impl Unescaped {
    /// The text with one more layer of escapes removed each time.
    pub(super) fn layers(text: &str) -> impl Iterator<Item = Self> {
        let next = |outer: &Self| {
            let Self { text, escape_ends } = Self::of(&outer.text)?;
            Some(Self {
                text,
                escape_ends: [&outer.escape_ends[..], &escape_ends].concat(),
            })
        };
        std::iter::successors(Self::of(text), next).take(LAYERS_MAX)
    }

    pub(super) fn original(&self, range: &Range<usize>) -> Range<usize> {
        self.original_offset(range.start)..self.original_offset(range.end)
    }

    fn original_offset(&self, mut offset: usize) -> usize {
        for ends in self.escape_ends.iter().rev() {
            let earlier = &ends[..ends.partition_point(|(plain, _)| *plain <= offset)];
            if let Some((plain, escaped)) = earlier.last() {
                offset += escaped - plain;
            }
        }
        offset
    }

    /// `None` if it has no escapes.
    fn of(escaped: &str) -> Option<Self> {
        let mut text = String::new();
        let mut ends = Vec::new();
        let mut copied = 0;
        for start in memchr::memchr3_iter(b'\\', b'%', b'&', escaped.as_bytes()) {
            if start >= copied
                && let Some((character, length)) = escape(&escaped[start..])
            {
                text.push_str(&escaped[copied..start]);
                text.push(character);
                copied = start + length;
                ends.push((text.len(), copied));
            }
        }
        if ends.is_empty() {
            return None;
        }
        text.push_str(&escaped[copied..]);
        Some(Self {
            text,
            escape_ends: vec![ends],
        })
    }
}

/// The character of an escape at the start of the text, and the length of that escape.
fn escape(text: &str) -> Option<(char, usize)> {
    let hexadecimal = |digits: Range<usize>| u32::from_str_radix(text.get(digits)?, 16).ok();
    match text.as_bytes() {
        [b'\\', literal @ (b'\\' | b'"' | b'\'' | b'/'), ..] => Some((char::from(*literal), 2)),
        [b'\\', b'n', ..] => Some(('\n', 2)),
        [b'\\', b'r' | b't', ..] => Some((' ', 2)),
        [b'\\', b'u', ..] => Some((char::from_u32(hexadecimal(2..6)?)?, 6)),
        [b'\\', b'x', ..] => Some((char::from_u32(hexadecimal(2..4)?)?, 4)),
        [b'%', ..] => {
            let byte = |index: usize| {
                hexadecimal(3 * index + 1..3 * index + 3)
                    .filter(|_| text.as_bytes()[3 * index] == b'%')
            };
            let bytes = Vec::from_iter((0..4).map_while(byte).map(|byte| byte as u8));
            let character = bytes.utf8_chunks().next()?.valid().chars().next()?;
            Some((character, 3 * character.len_utf8()))
        }
        [b'&', ..] => ENTITIES
            .iter()
            .find(|(entity, _)| text.starts_with(entity))
            .map(|(entity, character)| (*character, entity.len())),
        _ => None,
    }
}
