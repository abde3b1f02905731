//! Wraps text for the terminal.

use std::borrow::Cow;

use textwrap::{Options, WordSeparator, WordSplitter, WrapAlgorithm};

use chaos_common::digits::joined;

/// Breaks lines only at spaces, so that paths, options and property names stay whole.
fn options(width: usize) -> Options<'static> {
    Options::new(width)
        .word_separator(WordSeparator::AsciiSpace)
        .word_splitter(WordSplitter::NoHyphenation)
        .wrap_algorithm(WrapAlgorithm::FirstFit)
        .break_words(false)
}

/// Any white space counts as one space, and a text without words has no lines.
fn wrap(text: &str, options: Options<'_>) -> Vec<String> {
    let paragraph = joined(text.split_whitespace(), " ");
    if paragraph.is_empty() {
        return Vec::new();
    }
    textwrap::wrap(&paragraph, options)
        .into_iter()
        .map(Cow::into_owned)
        .collect()
}

pub fn wrapped(text: &str, width: usize) -> Vec<String> {
    wrap(text, options(width))
}

/// Also breaks the words that are longer than a line. Such a word shares no line with another.
pub(crate) fn wrapped_strictly(text: &str, width: usize) -> Vec<String> {
    wrapped(text, width)
        .iter()
        .flat_map(|line| wrap(line, options(width).break_words(true)))
        .collect()
}

/// The text after a label, with its further lines indented as far. `width` includes the label.
pub fn wrapped_after(label: &str, text: &str, width: usize) -> Vec<String> {
    let indent = " ".repeat(label.len());
    wrap(
        text,
        options(width)
            .initial_indent(label)
            .subsequent_indent(&indent),
    )
}

/// With these indents of the first line and of the others. A word that is longer than a line is
/// broken.
pub(crate) fn wrapped_hanging(indents: [usize; 2], text: &str, width: usize) -> Vec<String> {
    let [first, further] = indents.map(|indent| " ".repeat(indent));
    let options = options(width).break_words(true);
    wrap(
        text,
        options.initial_indent(&first).subsequent_indent(&further),
    )
}

/// For a first line of which `taken` columns are in use. It keeps half the width behind a long name.
pub(crate) fn wrapped_behind(taken: usize, text: &str, width: usize) -> Vec<String> {
    let indent = " ".repeat(taken.min(width / 2));
    let lines = wrap(text, options(width).initial_indent(&indent)).into_iter();
    lines.map(|line| line.trim_start().to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_between_words() {
        assert_eq!(wrapped("one two three", 7), ["one two", "three"]);
        assert_eq!(wrapped("", 7), [""; 0]);
        assert_eq!(wrapped(" one\n  two\t", 7), ["one two"]);
        assert_eq!(wrapped("a --dry-run/now b", 7), ["a", "--dry-run/now", "b"]);
    }

    #[test]
    fn a_broken_word_has_its_own_lines() {
        assert_eq!(wrapped_strictly("a bcdefg h", 4), ["a", "bcde", "fg", "h"]);
    }

    #[test]
    fn further_lines_are_indented_as_far_as_the_label() {
        assert_eq!(
            wrapped_after("Next: ", "one two three", 13),
            ["Next: one two", "      three"]
        );
    }

    #[test]
    fn a_hanging_paragraph_uses_the_whole_width_in_every_line() {
        assert_eq!(
            wrapped_hanging([1, 3], "one two three", 8),
            [" one two", "   three"]
        );
    }

    #[test]
    fn only_the_first_line_leaves_room_for_what_precedes_it() {
        assert_eq!(wrapped_behind(4, "one two three", 9), ["one", "two three"]);
    }
}
