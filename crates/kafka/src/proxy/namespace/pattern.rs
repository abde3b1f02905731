//! Confines a subscription's regular expression to the topics of a namespace.

use std::sync::LazyLock;

use regex::{Regex, RegexBuilder};
use regex_syntax::ast::{self, AssertionKind, Ast};

use super::NamespaceSpec;

/// `None` if the pattern cannot be parsed. One such as `a)|(.*` would leave the group that follows
/// the prefix.
pub(super) fn confined(namespace: &NamespaceSpec, pattern: &[u8]) -> Option<String> {
    let mut text = in_common_syntax(str::from_utf8(pattern).ok()?);
    let tree = ast::parse::ParserBuilder::new()
        .octal(true)
        .build()
        .parse(&text)
        .ok()?;
    // Anchors match nothing after the prefix, and a broker matches whole names anyway.
    let Ok(anchors) = ast::visit(&tree, StartAnchors(Vec::new()));
    for span in anchors.iter().rev() {
        text.replace_range(span.start.offset..span.end.offset, "(?:)");
    }
    let mut confined = format!("{}(?:{text})", namespace.prefix);
    if !namespace.existing_topics.is_empty() {
        let whole_name = RegexBuilder::new(&format!("^(?:{text})$"))
            .octal(true)
            .build()
            .ok()?;
        for topic in namespace
            .existing_topics
            .iter()
            .filter(|topic| whole_name.is_match(topic.as_str()))
        {
            confined.push('|');
            regex_syntax::escape_into(topic.as_str(), &mut confined);
        }
    }
    Some(confined)
}

/// Brokers use RE2's syntax. The result has the same meaning for them and for the parser, which
/// lacks `\Q...\E` and a literal `{`, and has operators and nesting in classes.
fn in_common_syntax(mut rest: &str) -> String {
    static REPETITION: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"^\{[0-9]+(,[0-9]*)?\}").expect("it is valid"));
    let mut text = String::new();
    while !rest.is_empty() {
        if let Some(quoted) = rest.strip_prefix(r"\Q") {
            let (literal, after) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
            regex_syntax::escape_into(literal, &mut text);
            rest = after;
            continue;
        }
        if rest.starts_with('{') && !REPETITION.is_match(rest) {
            text.push('\\');
        }
        let token = take_token(&mut rest);
        text += token;
        if token == "[" {
            copy_class(&mut rest, &mut text);
        }
    }
    text
}

/// Copies the items of a class, up to its closing bracket. Each `-` that forms no range is escaped,
/// as in `[\w-.]`.
fn copy_class(rest: &mut &str, text: &mut String) {
    const NAMED_CLASSES: [&str; 8] = [r"\d", r"\D", r"\s", r"\S", r"\w", r"\W", r"\p", r"\P"];
    let copy_character = |rest: &mut &str, text: &mut String| {
        if rest.starts_with(['[', ']', '-', '&', '~']) {
            text.push('\\');
        }
        text.push_str(take_token(rest));
    };
    if rest.starts_with('^') {
        text.push_str(take_token(rest));
    }
    // The first item can be a closing bracket.
    let mut is_first = true;
    while !rest.is_empty() && (is_first || !rest.starts_with(']')) {
        is_first = false;
        if let Some(name) = rest.strip_prefix("[:")
            && let Some((name, after)) = name.split_once(":]")
        {
            text.extend(["[:", name, ":]"]);
            *rest = after;
        } else if NAMED_CLASSES.iter().any(|class| rest.starts_with(class)) {
            text.push_str(take_token(rest));
        } else {
            copy_character(rest, text);
            if rest.starts_with('-') && !rest.starts_with("-]") {
                text.push_str(take_token(rest));
                copy_character(rest, text);
            }
        }
    }
}

/// Removes the first character, or the whole escape that it begins.
fn take_token<'a>(rest: &mut &'a str) -> &'a str {
    static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?s)^(\\[pPx]\{[^}]*\}|\\[pP].|\\.|.)").expect("it is valid")
    });
    let (token, after) = rest.split_at(TOKEN.find(rest).map_or(0, |token| token.end()));
    *rest = after;
    token
}

/// Collects the places of `^` and `\A`.
struct StartAnchors(Vec<ast::Span>);

impl ast::Visitor for StartAnchors {
    type Output = Vec<ast::Span>;
    type Err = std::convert::Infallible;

    fn visit_pre(&mut self, node: &Ast) -> Result<(), Self::Err> {
        if let Ast::Assertion(assertion) = node
            && matches!(
                assertion.kind,
                AssertionKind::StartLine | AssertionKind::StartText
            )
        {
            self.0.push(assertion.span);
        }
        Ok(())
    }

    fn finish(self) -> Result<Self::Output, Self::Err> {
        Ok(self.0)
    }
}
