//! Finds the end of a value that follows the name of a secret.

use std::ops::Range;

use super::names::Kind;
use super::pattern::{Pattern, head};
use super::words;

pub(super) const QUOTES: [char; 3] = ['"', '\'', '`'];

static QUOTE_OR_ESCAPE: Pattern = Pattern::new(r#"["'`] | \\ [\\"'`]"#);

/// Not every program escapes a quote within a value, so one of these must follow the closing quote.
static AFTER_LITERAL: Pattern = Pattern::new(r#"^ (?: $ | [\s,;:.)\]}>/"\\<] )"#);

static DELIMITER: Pattern = Pattern::new(r#"\s+ | [()\[\]{}"'`,;<]"#);

/// The punctuation that ends a field, an object or an element.
static FIELD_END: Pattern =
    Pattern::new(r#"^ (?: </ | [)\]}"',;]+ (?: \s | $ ) | [)\]}"']* , [{\[]* " | " [)\]}]* , )"#);

/// The name of another field, an option, or the next cell of a table. Base64 also ends with equals
/// signs.
static NEXT_FIELD: Pattern =
    Pattern::new(r#"^ (?: [-|] | │ | ["'`]? [\w.-]+ ["'`]? (?: : | = [^=\s] | \x20 = \x20 ) )"#);

static WORD: Pattern = Pattern::new(r"^ [\w.']*");

pub(super) struct Literal {
    pub(super) content: Range<usize>,
    /// Including the quotes.
    pub(super) length: usize,
}

/// The string literal that begins the text. An unclosed one takes the rest.
pub(super) fn literal(text: &str) -> Option<Literal> {
    let quote = text.chars().next().filter(|first| QUOTES.contains(first))?;
    let mut at = 1;
    while let Some(found) = QUOTE_OR_ESCAPE.find(text, at) {
        at = found.end;
        if text[found.clone()].starts_with(quote) && AFTER_LITERAL.is_in_head(&text[at..]) {
            return Some(Literal {
                content: 1..found.start,
                length: at,
            });
        }
    }
    Some(Literal {
        content: 1..text.len(),
        length: text.len(),
    })
}

pub(super) fn starts_with_field(text: &str) -> bool {
    NEXT_FIELD.is_in_head(text)
}

/// The content of the literal or the first word of a value, and the text after it. Reads only a
/// window.
pub(super) fn first_word(value: &str) -> (&str, &str) {
    let window = head(value);
    match literal(window) {
        Some(literal) => (&value[literal.content], &value[literal.length..]),
        None => value.split_at(
            window[..unquoted_length(window, false)]
                .trim_end_matches([':', '.', '!', '?'])
                .len(),
        ),
    }
}

/// The range of the value at the start of the rest of a line.
pub(super) fn extent(value: &str, kind: Kind) -> Range<usize> {
    match literal(value) {
        Some(literal) => literal.content,
        None if kind == Kind::Line => 0..value.len(),
        None => 0..unquoted_length(value, kind == Kind::Password),
    }
}

fn unquoted_length(value: &str, may_have_spaces: bool) -> usize {
    let mut at = 0;
    let mut open_brackets = 0_usize;
    while let Some(delimiter) = DELIMITER.find(value, at) {
        let (before, rest) = value.split_at(delimiter.start);
        at = delimiter.end;
        if open_brackets == 0 && FIELD_END.is_in_head(rest) {
            return before.len();
        }
        match rest.as_bytes()[0] {
            b'(' | b'[' | b'{' => open_brackets += 1,
            b')' | b']' | b'}' => open_brackets = open_brackets.saturating_sub(1),
            // Python has a letter before some literals.
            b'"' | b'\'' | b'`'
                if open_brackets > 0 || before.len() == 1 || before.ends_with(' ') =>
            {
                at = before.len() + literal(rest).map_or(1, |literal| literal.length);
            }
            space if space.is_ascii_whitespace() && open_brackets == 0 => {
                let next = &value[at..];
                // Debug output can have the type in parentheses before the value.
                let is_after_type = before.ends_with(')') && next.starts_with(['(', '"']);
                let is_in_phrase = may_have_spaces && continues_phrase(before, next);
                if !is_after_type && !is_in_phrase {
                    return before.len();
                }
            }
            _ => {}
        }
    }
    value.len()
}

/// Whether the next word can be a part of a password.
fn continues_phrase(before: &str, next: &str) -> bool {
    let word = &next[..WORD.find(head(next), 0).map_or(0, |word| word.end)];
    if next.is_empty()
        || before.ends_with(':')
        || starts_with_field(next)
        || words::is_error_name(word)
    {
        return false;
    }
    // A passphrase has common words too, but only among other plain ones.
    let last_word = super::pattern::tail(before)
        .rsplit(' ')
        .next()
        .unwrap_or_default();
    let is_prose =
        words::is_common(word) || words::is_english(word) || next.starts_with(['(', '[']);
    !is_prose || words::is_plain(last_word)
}
