//! Confines a subscription's regular expression to the topics of a namespace.

use regex::RegexBuilder;
use regex_syntax::ast::{self, AssertionKind, Ast};

use super::NamespaceSpec;

/// `None` if the pattern cannot be parsed. One such as `a)|(.*` would leave the group that follows
/// the prefix.
pub(super) fn confined(namespace: &NamespaceSpec, pattern: &[u8]) -> Option<String> {
    let mut text = without_quotes(str::from_utf8(pattern).ok()?);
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

/// Replaces `\Q...\E`, which brokers accept and the parser does not, with escaped characters.
fn without_quotes(mut rest: &str) -> String {
    let mut text = String::new();
    while let Some((before, escaped)) = rest.split_once('\\') {
        text += before;
        if let Some(quoted) = escaped.strip_prefix('Q') {
            let (literal, after) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
            regex_syntax::escape_into(literal, &mut text);
            rest = after;
        } else {
            let mut characters = escaped.chars();
            text.push('\\');
            text.extend(characters.next());
            rest = characters.as_str();
        }
    }
    text + rest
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
