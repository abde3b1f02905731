//! The `when` of a flow: a comparison of one part of an input with a constant.

use std::cmp::Ordering;

use super::{Comparison, IdSource};

#[derive(Clone, Debug, PartialEq, Eq)]
enum Constant {
    Null,
    Number(String),
    Text(String),
}

#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
#[display("{text}")]
pub struct InputCondition {
    text: String,
    pub place: IdSource,
    operator: Comparison,
    constant: Constant,
}

fn number(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number: &f64| number.is_finite())
}

/// Integers are compared exactly, even beyond 53 bits.
fn compare_numbers(left: &str, other: &str) -> Option<Ordering> {
    match (left.parse::<i128>(), other.parse::<i128>()) {
        (Ok(left), Ok(other)) => Some(left.cmp(&other)),
        _ => number(left)?.partial_cmp(&number(other)?),
    }
}

impl InputCondition {
    pub const HINT: &str = "write one comparison, such as `/amount > 100` or `header:type \
                                   == \"order\"`; it begins with key, value, header:NAME or a \
                                   JSON pointer";

    pub fn parse(text: &str) -> Option<Self> {
        let (place, rest) = text.split_at(text.find(['=', '!', '<', '>'])?);
        let place = IdSource::parse(place.trim())
            .filter(|place| ![IdSource::Generated, IdSource::Offset].contains(place))?;
        let (operator, constant) = Comparison::ALL
            .into_iter()
            .find_map(|(operator, sign)| Some((operator, rest.strip_prefix(sign)?.trim())))?;
        let quoted = ['"', '\''].into_iter().find_map(|quote| {
            constant
                .strip_prefix(quote)?
                .strip_suffix(quote)
                .filter(|inner| !inner.contains(quote))
        });
        let is_word = !constant.is_empty()
            && !constant.contains(|character: char| {
                character.is_whitespace() || "=!<>&|\"'".contains(character)
            });
        let constant = match quoted {
            Some(inner) => Constant::Text(inner.to_owned()),
            None if !is_word => return None,
            None if constant == "null" => Constant::Null,
            None if number(constant).is_some() => Constant::Number(constant.to_owned()),
            None => Constant::Text(constant.to_owned()),
        };
        Some(Self {
            text: text.trim().to_owned(),
            place,
            operator,
            constant,
        })
    }

    /// Whether it is meaningful if no input has a value at its place.
    pub fn tests_absence(&self) -> bool {
        self.constant == Constant::Null
    }

    /// `None` is a value that is absent or null. What cannot be compared with the constant meets
    /// only `!=`.
    pub fn holds(&self, value: Option<&[u8]>) -> bool {
        let ordering = match (&self.constant, value) {
            (Constant::Null, None) => Some(Ordering::Equal),
            (Constant::Null, _) | (_, None) => None,
            (Constant::Number(constant), Some(value)) => {
                compare_numbers(String::from_utf8_lossy(value).trim(), constant)
            }
            (Constant::Text(constant), Some(value)) => Some(value.cmp(constant.as_bytes())),
        };
        self.operator.accepts(ordering)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_compared_by_value_and_text_by_its_bytes() {
        let rows = [
            ("/a > 100", Some("99"), false),
            ("/a>100", Some("100"), false),
            ("/a >= 100", Some("1e2"), true),
            ("/a < 100", Some("99.5"), true),
            ("/a < '100'", Some("99"), false),
            ("/a == 9007199254740993", Some("9007199254740992"), false),
            ("/a <= 1", Some("none"), false),
            ("/a != 1", Some("none"), true),
            ("key == gold", Some("gold"), true),
            ("header:kind != \"a > b\"", Some("a > b"), false),
            ("/a == true", Some("true"), true),
            ("/a == null", None, true),
            ("/a != null", None, false),
            ("/a != null", Some("null"), true),
            ("/a != gold", None, true),
            ("/a < 1", None, false),
        ];
        for (text, value, expected) in rows {
            assert_eq!(
                InputCondition::parse(text)
                    .unwrap()
                    .holds(value.map(str::as_bytes)),
                expected,
                "{text} with {value:?}"
            );
        }
    }

    #[test]
    fn anything_but_one_comparison_is_rejected() {
        for text in [
            "",
            "/a",
            "/a = 1",
            "/a >",
            "amount > 1",
            "offset > 1",
            "/a > 1 and /b > 1",
            "/a == 'x' || /a == 'y'",
            "/a === 1",
        ] {
            assert_eq!(InputCondition::parse(text), None, "{text}");
        }
    }
}
