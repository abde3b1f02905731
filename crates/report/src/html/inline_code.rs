//! Formats names in sentences as code, so that a topic called `all` is not read as a word.

use maud::{Markup, html};

use super::table::{more, truncated};

const ITEMS_MAX: usize = 200;

/// Renders a sentence. Names are text between backticks, and partitions such as `orders/0`.
pub(crate) fn with_code(text: &str) -> Markup {
    let count = text.matches('`').count();
    // An unmatched backtick means that the text was truncated within a name.
    let (whole, cut) = if count.is_multiple_of(2) {
        (text, "")
    } else {
        text.split_at(text.rfind('`').unwrap_or(text.len()))
    };
    let parts = whole.split('`').enumerate();
    let mut named: Vec<(bool, &str)> = parts
        .flat_map(|(at, part)| {
            if at % 2 == 1 {
                vec![(true, part)]
            } else {
                with_partitions(part)
            }
        })
        .collect();
    named.push((false, cut));
    html! {
        @for (is_name, part) in named { @if is_name { code { (words(part)) } } @else { (part) } }
    }
}

/// A shell command, and its comment.
pub(crate) fn command(text: &str) -> Markup {
    let (command, comment) = text.split_at(text.rfind("  # ").map_or(text.len(), |at| at + 2));
    html! { pre class="command" { code { (words(command)) span { (comment) } } } }
}

/// Code with several words wraps only at its spaces. A browser would also break it after a hyphen.
fn words(text: &str) -> Markup {
    html! {
        @if text.contains(' ') {
            @for (position, word) in text.split(' ').enumerate() {
                @if position > 0 { " " }
                span { (word) }
            }
        } @else { (text) }
    }
}

/// Splits text into partition names (`true`) and the text between them.
fn with_partitions(text: &str) -> Vec<(bool, &str)> {
    let mut parts = Vec::new();
    let mut rest = text;
    while let Some((from, to)) = partition(rest) {
        parts.extend([(false, &rest[..from]), (true, &rest[from..to])]);
        rest = &rest[to..];
    }
    parts.push((false, rest));
    parts
}

/// The byte range of the first partition name: a topic, a slash and digits. The topic must contain
/// a letter, because `1/2` is a fraction.
fn partition(text: &str) -> Option<(usize, usize)> {
    let is_name_char =
        |character: char| character.is_ascii_alphanumeric() || "._-/".contains(character);
    let mut from = 0;
    for word in text.split_inclusive(|character| !is_name_char(character)) {
        let name = word
            .trim_end_matches(|character| !is_name_char(character))
            .trim_end_matches('.');
        let is_partition = name.split_once('/').is_some_and(|(topic, index)| {
            let is_number = !index.is_empty() && index.bytes().all(|byte| byte.is_ascii_digit());
            is_number && topic.contains(|character: char| character.is_ascii_alphabetic())
        });
        if is_partition {
            return Some((from, from + name.len()));
        }
        from += word.len();
    }
    None
}

/// `what` is the class of the list, and says what it has, such as `warnings`.
pub(crate) fn list(what: &str, items: &[String]) -> Markup {
    html! {
        @if !items.is_empty() {
            ul class=(what) {
                @for item in items.iter().take(ITEMS_MAX) { li { (with_code(&truncated(item))) } }
            }
            (more(items.len().saturating_sub(ITEMS_MAX), what))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_code_and_everything_else_is_text() {
        let table = [
            (
                "records of `a b` wait",
                "records of <code><span>a</span> <span>b</span></code> wait",
            ),
            (
                "orders/0: 9.0 of 9.3 s, 1/2 stalled, orders-2/13.",
                "<code>orders/0</code>: 9.0 of 9.3 s, 1/2 stalled, <code>orders-2/13</code>.",
            ),
            (
                "leader-of(orders/0) and plans/x.toml",
                "leader-of(<code>orders/0</code>) and plans/x.toml",
            ),
            (
                "a lone ` and <b>`",
                "a lone <code><span></span> <span>and</span> <span>&lt;b&gt;</span></code>",
            ),
            ("one ` alone", "one ` alone"),
            ("`steady` and `spa…", "<code>steady</code> and `spa…"),
            (
                "`<img>` /2 x/ 3/s a/b/1",
                "<code>&lt;img&gt;</code> /2 x/ 3/s a/b/1",
            ),
            ("", ""),
        ];
        for (text, expected) in table {
            assert_eq!(with_code(text).into_string(), expected, "{text}");
        }
    }
}
