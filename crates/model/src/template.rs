//! The template language of record values, keys and headers. Pure.
//!
//! Only a brace followed by a letter starts a placeholder, so JSON braces need no escaping.

use std::ops::Range;

const NAMES: [&str; 8] = [
    "id",
    "counter",
    "key",
    "uuid",
    "timestamp",
    "int",
    "float",
    "choice",
];
const KNOWN: &str = "use {id}, {counter}, {key}, {uuid}, {timestamp}, {timestamp:iso}, \
                     {int:1..500}, {float:0.00..9.99} or {choice:a|b}; write \\{ for a brace \
                     before a letter";

const DECIMALS_MAX: usize = 9;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Piece {
    Text(String),
    Id,
    Counter,
    Key,
    Uuid,
    Timestamp,
    IsoTimestamp,
    /// Both bounds are included, and are in units of the last decimal place.
    Number {
        low: i64,
        high: i64,
        decimals: usize,
    },
    Choice(Vec<String>),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Template(pub Vec<Piece>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TemplateError {
    pub span: Range<usize>,
    pub message: String,
    pub hint: &'static str,
}

impl Template {
    pub fn parse(text: &str) -> Result<Self, TemplateError> {
        let mut pieces = Vec::new();
        let mut literal = String::new();
        let mut next = 0;
        while let Some(start) = next_placeholder(text, next) {
            let before = &text[next..start];
            if let Some(before) = before.strip_suffix('\\') {
                literal.extend([before, "{"]);
                next = start + 1;
                continue;
            }
            literal += before;
            let line = text[start..].lines().next().unwrap_or_default();
            let Some(length) = line.find('}') else {
                return Err(TemplateError {
                    span: start..start + 1,
                    message: "a placeholder has no closing `}`".to_owned(),
                    hint: KNOWN,
                });
            };
            next = start + length + 1;
            let piece = if before.ends_with('{') && text[next..].starts_with('}') {
                Err((
                    "a placeholder has double braces".to_owned(),
                    "write {id}, not {{id}}",
                ))
            } else {
                placeholder(&line[1..length])
            };
            let piece = piece.map_err(|(message, hint)| TemplateError {
                span: start..next,
                message,
                hint,
            })?;
            pieces.extend([Piece::Text(std::mem::take(&mut literal)), piece]);
        }
        pieces.push(Piece::Text(literal + &text[next..]));
        pieces.retain(|piece| *piece != Piece::Text(String::new()));
        Ok(Self(pieces))
    }

    /// Whether the text was meant as a template, even if it has mistakes.
    pub fn is_in(text: &str) -> bool {
        NAMES.iter().any(|name| {
            text.contains(&format!("{{{name}}}")) || text.contains(&format!("{{{name}:"))
        })
    }

    pub fn has(&self, piece: &Piece) -> bool {
        self.0.contains(piece)
    }
}

fn next_placeholder(text: &str, from: usize) -> Option<usize> {
    let braces = text[from..].match_indices('{').map(|(at, _)| from + at);
    braces
        .into_iter()
        .find(|at| text[at + 1..].starts_with(|next: char| next.is_ascii_alphabetic()))
}

fn placeholder(text: &str) -> Result<Piece, (String, &'static str)> {
    let (name, argument) = text
        .split_once(':')
        .map_or((text, None), |(name, argument)| (name, Some(argument)));
    let invalid = |hint| {
        (
            format!("`{{{name}}}` has an invalid argument, or lacks one"),
            hint,
        )
    };
    match (name, argument) {
        ("id", None) => Ok(Piece::Id),
        ("counter", None) => Ok(Piece::Counter),
        ("key", None) => Ok(Piece::Key),
        ("uuid", None) => Ok(Piece::Uuid),
        ("timestamp", None) => Ok(Piece::Timestamp),
        ("timestamp", Some("iso")) => Ok(Piece::IsoTimestamp),
        ("int", _) => {
            let range = argument
                .filter(|range| range.matches('.').count() == 2)
                .and_then(range);
            range.ok_or_else(|| {
                invalid("write two whole numbers, the lower first, such as {int:1..500}")
            })
        }
        ("float", _) => argument
            .and_then(range)
            .ok_or_else(|| invalid("write the lower bound first, such as {float:0.00..9.99}")),
        ("choice", Some(choices)) if !choices.is_empty() => Ok(Piece::Choice(
            choices.split('|').map(str::to_owned).collect(),
        )),
        ("choice", _) => Err(invalid(
            "separate the choices with |, such as {choice:red|green}",
        )),
        _ if NAMES.contains(&name) => Err(invalid(KNOWN)),
        _ => Err((
            format!(
                "unknown placeholder `{{{}}}`",
                String::from_iter(name.chars().take(40))
            ),
            KNOWN,
        )),
    }
}

/// The bound with more decimal places decides how many the values have.
fn range(text: &str) -> Option<Piece> {
    let (low_text, high_text) = text.split_once("..")?;
    let [(low_whole, low_fraction), (high_whole, high_fraction)] = [low_text, high_text]
        .map(|bound| bound.trim().split_once('.').unwrap_or((bound.trim(), "")));
    let decimals = low_fraction.len().max(high_fraction.len());
    if decimals > DECIMALS_MAX || low_whole.is_empty() || high_whole.is_empty() {
        return None;
    }
    // With two decimals, `0.5` becomes the integer 50.
    let scaled =
        |whole: &str, fraction: &str| format!("{whole}{fraction:0<decimals$}").parse().ok();
    let low = scaled(low_whole, low_fraction)?;
    let high = scaled(high_whole, high_fraction)?;
    (low <= high).then_some(Piece::Number {
        low,
        high,
        decimals,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_braces_are_text_and_placeholders_are_pieces() {
        let text = |text: &str| Piece::Text(text.to_owned());
        let parsed =
            Template::parse(r#"{"a":{"b":{int:-1..5}},"c":{float:0..9.50}} \{id}{choice:x|}"#)
                .unwrap();
        let numbers = [
            Piece::Number {
                low: -1,
                high: 5,
                decimals: 0,
            },
            Piece::Number {
                low: 0,
                high: 950,
                decimals: 2,
            },
        ];
        let [whole, fraction] = numbers;
        let choice = Piece::Choice(vec!["x".to_owned(), String::new()]);
        assert_eq!(
            parsed.0,
            [
                text(r#"{"a":{"b":"#),
                whole,
                text(r#"},"c":"#),
                fraction,
                text("} {id}"),
                choice
            ]
        );
    }

    #[test]
    fn a_mistake_is_reported_with_its_span() {
        for (text, span, message) in [
            ("a {ID}", 2..6, "unknown placeholder `{ID}`"),
            (
                "é{int:5..1}",
                2..12,
                "`{int}` has an invalid argument, or lacks one",
            ),
            (
                "{int:1.5..2}",
                0..12,
                "`{int}` has an invalid argument, or lacks one",
            ),
            (
                "{id:3}",
                0..6,
                "`{id}` has an invalid argument, or lacks one",
            ),
            ("{id\n}", 0..1, "a placeholder has no closing `}`"),
            ("{{id}}", 1..5, "a placeholder has double braces"),
        ] {
            let error = Template::parse(text).unwrap_err();
            assert_eq!(
                (error.span, error.message.as_str()),
                (span, message),
                "{text}"
            );
        }
    }
}
