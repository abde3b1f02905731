//! Finds the end of a value that follows the name of a secret.

use std::ops::Range;

use kafka_protocol::messages::ApiKey;

use super::names::{Extent, letters};

pub(super) const QUOTES: [char; 3] = ['"', '\'', '`'];
pub(super) const BLANKS: [char; 2] = [' ', '\t'];

/// What can follow the last character of a field's value.
const CLOSERS: [char; 7] = [')', ']', '}', '"', '\'', ',', ';'];
const CLOSERS_MAX: usize = 16;

/// These stand for an absent or hidden value, or continue a sentence about a secret.
const ORDINARY: &str = "null nil none undefined true false yes no empty hidden redacted masked required requested optional missing not \
                        invalid incorrect wrong expired failed error authentication auth token file from for and";

pub(super) fn is_name(character: char) -> bool {
    character.is_ascii_alphanumeric() || "._-".contains(character)
}

/// Whether a whole value, or its first word, is known to be no secret.
pub(super) fn is_ordinary(name: &str, value: &str) -> bool {
    let word = value.trim_matches(|one: char| "*.,;:[]<>(){}\"' ".contains(one));
    let is_api = || word.parse::<u8>().is_ok() || ApiKey::iter().any(|api| letters(&format!("{api:?}")) == letters(word));
    word.is_empty()
        || value.starts_with(super::MASK)
        || ORDINARY.split(' ').any(|ordinary| word.eq_ignore_ascii_case(ordinary))
        || (name == "PWD" && value.starts_with('/'))
        // Kafka's requests have an API key too.
        || (letters(name).ends_with("apikey") && is_api())
}

/// The content of the string literal that begins the text, and the length of the literal. An unclosed one takes the rest.
fn literal(text: &str) -> Option<(Range<usize>, usize)> {
    let quote = text.chars().next().filter(|first| QUOTES.contains(first))?;
    let mut characters = text.char_indices().skip(1);
    while let Some((at, character)) = characters.next() {
        if character == '\\' {
            characters.next();
        // Not every program escapes a quote within a value, so a field must end here.
        } else if character == quote
            && text[at + 1..].chars().next().is_none_or(|next| next.is_whitespace() || ",;:.)]}>/\"\\".contains(next))
        {
            return Some((1..at, at + 1));
        }
    }
    Some((1..text.len(), text.len()))
}

/// Whether the text begins with the name of another field.
fn is_next_field(text: &str) -> bool {
    let name = text.trim_start_matches(QUOTES);
    let after = name.trim_start_matches(is_name);
    let separator = after.trim_start_matches(QUOTES);
    // Base64 ends with equals signs.
    let has_value = separator.strip_prefix('=').is_some_and(|value| value.starts_with(|next: char| next != '=' && !next.is_whitespace()));
    text.starts_with(['-', '|']) || (after.len() < name.len() && (has_value || separator.starts_with(':')))
}

/// Whether the text begins with the punctuation that ends a field.
fn is_end_of_field(text: &str) -> bool {
    let (closers, rest) = text.split_at(text.chars().take(CLOSERS_MAX).take_while(|one| CLOSERS.contains(one)).count());
    let is_before_json_key = closers.contains(',') && closers.contains('"');
    text.starts_with("</") || (!closers.is_empty() && (is_before_json_key || rest.chars().next().is_none_or(char::is_whitespace)))
}

/// The secret at the start of the rest of a line, and whether it continues on the following lines.
pub(super) fn secret_at(name: &str, value: &str, extent: Extent) -> (Range<usize>, bool) {
    if let Some((content, _)) = literal(value) {
        return (if is_ordinary(name, &value[content.clone()]) { 0..0 } else { content }, false);
    }
    // YAML has the value on the next lines.
    if value.trim_end().trim_start_matches(['|', '>', '-']).is_empty() {
        return (0..0, true);
    }
    let (length, is_open) = unquoted_length(value, extent);
    let first_word = value[..length].split_whitespace().next().unwrap_or_default();
    // A bracket and a space can come before the value.
    let is_ordinary = is_ordinary(name, if first_word.ends_with(['{', '[', '(']) { &value[..length] } else { first_word });
    (0..if is_ordinary { 0 } else { length }, is_open)
}

/// Also returns whether a bracket is still open at the end of the line.
fn unquoted_length(value: &str, extent: Extent) -> (usize, bool) {
    let Extent::Words(mut words) = extent else { return (value.trim_end().len(), false) };
    let (mut at, mut depth) = (0, 0_usize);
    while let Some(character) = value[at..].chars().next() {
        let (before, rest) = value.split_at(at);
        if depth == 0 && is_end_of_field(rest) {
            break;
        }
        // Debug output can have the type in parentheses before the value.
        if depth == 0 && character.is_whitespace() && !before.ends_with(char::is_whitespace) {
            let next = rest.trim_start();
            words -= usize::from(!(before.ends_with(')') && next.starts_with(['(', '"'])));
            if words == 0 || next.is_empty() || before.ends_with(':') || is_next_field(next) {
                break;
            }
        }
        match character {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        // Python has a letter before some literals.
        let starts_literal = depth > 0 || at == 1 || before.ends_with(' ');
        at += literal(rest).filter(|_| starts_literal).map_or(character.len_utf8(), |(_, length)| length);
    }
    (at, depth > 0)
}
