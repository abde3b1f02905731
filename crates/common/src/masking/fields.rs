//! Finds the values that follow the names of secrets, on the same line or on the next.

use std::ops::Range;

use super::names::{self, Kind, Name};
use super::pattern::{Pattern, head, tail};
use super::prose::{self, Position};
use super::values::{self, QUOTES};

/// The name can itself be a value, as in `name="password" value="..."`.
static THEN_LABEL: Pattern = Pattern::new(
    r#"(?i) ^ (?: </\w+> | [\s\]"',;:] )* (?: rejected \s value \s | <value> | <string> | value ["']? \s* [:=] \s* )"#,
);
static LABEL: Pattern = Pattern::new(r#"(?i) value ["']? \s* [:=] \s* | <value> | <string>"#);

static SCOPE_OR_SCHEME: Pattern = Pattern::new(r"^ (?: :: | :// )");
static COLON: Pattern = Pattern::new(r#"^ [\]"'`]* \s* (?: \[\d+\] )? : (?: \s+ | $ )"#);
static ASSIGNMENT: Pattern = Pattern::new(r#"^ [\]"'`]* \s* (?: => | -> | := | == | [:=] ) \s*"#);
static COLUMN: Pattern = Pattern::new(r"^ (?: \s+ (?: \| | │ ) \s+ | \s* \t \s* | \x20{2,} )");
static COMMA: Pattern = Pattern::new(r#"^ ["']? , \s*"#);
static VERB: Pattern = Pattern::new(
    r"^ \x20 (?: (?: for \x20 (?: user \x20 )? \S+ \x20 )? (?: is | was ) :? \x20 | for \x20 (?: user \x20 )? \S+ : \x20 )?",
);
static LITERAL_START: Pattern = Pattern::new(r#"^ b? ["']"#);

/// What precedes the name of a file, a URL or a topic.
static BEFORE_RESOURCE: Pattern = Pattern::new(
    r#"(?: (?: (?: ^ | [\s="'] ) / | :// ) (?: [^\s="']* / )? | \b (?i: topic ) \x20 ["']? ) $"#,
);
static FIRST_OF_TUPLE: Pattern = Pattern::new(r#"[({\[] \s* (?: b? ["'] )? $"#);

/// Kafka and some parsers of options name the property after its value.
static REJECTED_VALUE: Pattern = Pattern::new(
    r#"(?i) \b value \x20 (?: "[^"]*" | '[^']*' | \S+ ) \x20 for \x20 (?: configuration \x20 | flag \x20 | ["'] ) $"#,
);

/// Some validators quote the value after the reason.
static REASON_THEN_VALUE: Pattern = Pattern::new(
    r#"^ .*? \b (?: value \x20 was | but \x20 (?: was | got ) | , \x20 got ) :? \x20"#,
);

/// What stands before and after a name that is data, and not a word of a sentence.
static BEFORE_LISTED_NAME: Pattern = Pattern::new(r#"(?: ^ | [:=>"'|-] ) \s* $"#);
static AFTER_LISTED_NAME: Pattern = Pattern::new(r#"^ (?: </\w+> | [\]}"',] )* $"#);
static BEFORE_KEY: Pattern = Pattern::new(r#"^ [\s"'-]* $"#);

static YAML_KEY: Pattern = Pattern::new(r#"^ [\s"'-]* [\w.-]+ ["']? : $"#);
static YAML_BLOCK: Pattern = Pattern::new(r"^ [|>] [+-]? $");

/// A line with nothing but a word or a literal. PHP prints its type first.
static LONE_VALUE: Pattern =
    Pattern::new(r#"^ (?: string\(\d+\) \x20 )? (?: \S+ | "[^"]*" ,? | '[^']*' ,? ) $"#);

/// The next item in a list of properties or variables.
static QUALIFIED_NAME: Pattern =
    Pattern::new(r"^ (?: [a-z]+ (?: \. [a-z]* )+ | [A-Z]+ (?: _ [A-Z]+ )+ ) $");

/// The scheme of an `Authorization` header.
static SCHEME: Pattern = Pattern::new(r"^ [A-Za-z] [A-Za-z-]{1,11} \x20");

/// What the last line has announced.
#[derive(Clone, Debug, Default)]
enum Pending {
    #[default]
    Nothing,
    /// The next line can have the value after a label, such as `value:`.
    Label(Kind),
    /// It can also have the value alone. `previous` is the start of the last line.
    Value { kind: Kind, previous: String },
    /// The lines that are indented more than this are the value.
    Block { indent: usize },
}

#[derive(Clone, Debug, Default)]
pub(super) struct Fields {
    pending: Pending,
    /// The JAAS configuration of a broker has each user's password as `user_NAME`.
    is_in_login_module: bool,
}

impl Fields {
    pub(super) fn scan(&mut self, line: &str, found: &mut Vec<Range<usize>>) {
        let mut at = self.read_pending(line, found);
        self.is_in_login_module =
            (self.is_in_login_module && indent_of(line) > 0) || line.contains("LoginModule");
        while let Some(name) = names::find(line, at, self.is_in_login_module) {
            at = self.read_field(line, &name, found);
        }
    }

    /// Reads the value that the last line has announced. Returns the offset from which to continue.
    fn read_pending(&mut self, line: &str, found: &mut Vec<Range<usize>>) -> usize {
        let (kind, previous) = match std::mem::take(&mut self.pending) {
            Pending::Block { indent } if indent_of(line) > indent => {
                self.pending = Pending::Block { indent };
                found.push(indent_of(line)..line.len());
                return line.len();
            }
            Pending::Nothing | Pending::Block { .. } => return 0,
            Pending::Label(kind) => (kind, None),
            Pending::Value { kind, previous } => (kind, Some(previous)),
        };
        let name = Name { kind, range: 0..0 };
        if let Some(label) = LABEL.find(line, 0) {
            self.read_value(line, &name, &line[label.end..], Position::Assigned, found);
        } else if let Some(previous) = previous {
            let value = after_common_prefix(&previous, line).trim_start();
            let is_alone = LONE_VALUE.is_in_head(value)
                && !values::starts_with_field(value)
                && !QUALIFIED_NAME.is_in_head(value);
            let is_nested = indent_of(line) > indent_of(&previous);
            if is_nested && YAML_KEY.is_in_head(&previous) {
                self.pending = Pending::Block {
                    indent: indent_of(&previous),
                };
                return self.read_pending(line, found);
            }
            if is_alone || is_nested {
                self.read_value(line, &name, value, Position::AfterColon, found);
            }
        }
        0
    }

    /// Returns the offset from which to continue.
    fn read_field(&mut self, line: &str, name: &Name, found: &mut Vec<Range<usize>>) -> usize {
        let before = &line[..name.range.start];
        let after = &line[name.range.end..];
        if let Some(phrase) = REJECTED_VALUE.find(tail(before), 0) {
            let start = before.len() - tail(before).len() + phrase.start + "value ".len();
            let (word, _) = values::first_word(&line[start..]);
            if !prose::is_harmless(&line[name.range.clone()], name.kind, word) {
                let start = start + usize::from(line[start..].starts_with(QUOTES));
                found.push(start..start + word.len());
            }
        }
        match separated_value(before, &line[name.range.clone()], after) {
            Some(("" | "\\", _)) => {
                self.pending = Pending::Value {
                    kind: name.kind,
                    previous: head(line).to_owned(),
                }
            }
            Some((value, _)) if YAML_BLOCK.is_in_head(value) => {
                self.pending = Pending::Block {
                    indent: indent_of(line),
                }
            }
            Some((value, position)) => {
                let end = self.read_value(line, name, value, position, found);
                if end == name.range.end
                    && let Some(value) = REASON_THEN_VALUE
                        .strip_from(value)
                        .filter(|value| value.starts_with(QUOTES))
                {
                    return self.read_value(line, name, value, Position::Assigned, found);
                }
                return end;
            }
            None if AFTER_LISTED_NAME.is_in_head(after)
                && BEFORE_LISTED_NAME.is_in_tail(before) =>
            {
                let is_heading = name.kind == Kind::Password
                    && after.is_empty()
                    && BEFORE_KEY.is_in_tail(before);
                self.pending = if is_heading {
                    Pending::Value {
                        kind: name.kind,
                        previous: head(line).to_owned(),
                    }
                } else {
                    Pending::Label(name.kind)
                };
            }
            None => {}
        }
        name.range.end
    }

    /// `value` is the rest of the line. Returns the offset from which to continue.
    fn read_value(
        &mut self,
        line: &str,
        name: &Name,
        value: &str,
        position: Position,
        found: &mut Vec<Range<usize>>,
    ) -> usize {
        let start = line.len() - value.len();
        let credentials = match SCHEME.strip_from(value) {
            Some(rest)
                if name.kind == Kind::Authorization
                    && prose::is_scheme(values::first_word(value).0) =>
            {
                rest
            }
            _ => value,
        };
        if !prose::is_secret(line, name, credentials, position) {
            return name.range.end;
        }
        // In a sentence or among options, a space ends any value.
        let is_one_word =
            matches!(position, Position::InSentence) || line[name.range.clone()].starts_with('-');
        let kind = match name.kind {
            _ if is_one_word => Kind::Token,
            // The scheme `Digest` has several fields.
            Kind::Authorization if values::starts_with_field(credentials) => Kind::Line,
            kind => kind,
        };
        let extent = values::extent(credentials, kind);
        let end = line.len() - credentials.len() + extent.end;
        found.push(start + extent.start..end);
        if end == line.len() && line.ends_with(['(', '[', '{']) {
            self.pending = Pending::Block {
                indent: indent_of(line),
            };
        }
        end
    }
}

/// The rest of the line from the name's value on, and how the name introduces it.
fn separated_value<'a>(before: &str, name: &str, after: &'a str) -> Option<(&'a str, Position)> {
    if let Some(value) = THEN_LABEL.strip_from(after) {
        return Some((value, Position::Assigned));
    }
    if SCOPE_OR_SCHEME.is_in_head(after) {
        return None;
    }
    if let Some(value) = COLON.strip_from(after) {
        // An error follows the resource that it is about.
        return (!BEFORE_RESOURCE.is_in_tail(before)).then_some((value, Position::AfterColon));
    }
    if let Some(value) = ASSIGNMENT.strip_from(after) {
        return Some((value, Position::Assigned));
    }
    // The other forms of options are left to `options`.
    if name.starts_with('-') {
        return None;
    }
    let is_element = after.starts_with('>') && before.ends_with('<') || after.starts_with("\">");
    if is_element {
        return after
            .split_once('>')
            .map(|(_, value)| (value, Position::Assigned));
    }
    if let Some(value) = after
        .strip_prefix('(')
        .filter(|value| value.starts_with(QUOTES))
    {
        return Some((value, Position::Assigned));
    }
    if let Some(value) = COMMA.strip_from(after) {
        let is_quoted = after.starts_with(QUOTES);
        let has_literal = LITERAL_START.is_in_head(value);
        if FIRST_OF_TUPLE.is_in_tail(before) && (has_literal || !is_quoted) && !value.is_empty() {
            return Some((value, Position::Assigned));
        }
        return (is_quoted && has_literal).then_some((value, Position::InList));
    }
    if let Some(value) = COLUMN.strip_from(after) {
        return Some((value, Position::AfterColon));
    }
    VERB.strip_from(after)
        .map(|value| (value, Position::InSentence))
}

fn indent_of(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

/// The line without the words that it shares with the previous one, such as the time and the level.
/// Digits may differ.
fn after_common_prefix<'a>(previous: &str, line: &'a str) -> &'a str {
    let is_alike =
        |(old, new): &(u8, u8)| old == new || (old.is_ascii_digit() && new.is_ascii_digit());
    let length = previous
        .bytes()
        .zip(line.bytes())
        .take_while(is_alike)
        .count();
    let last_space = line.as_bytes()[..length]
        .iter()
        .rposition(|byte| *byte == b' ');
    &line[last_space.unwrap_or(0)..]
}
