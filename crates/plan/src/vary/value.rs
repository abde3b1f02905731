//! Parses command-line values: `2s,10s`, `"4.0.2"`, `[1, 2],[2, 1]`.
//!
//! A value is parsed as TOML. Anything else, such as `10s`, is taken as a string.

use toml_edit::Value;

use chaos_model::units;

#[derive(Clone, Debug)]
pub(super) struct KeyValue {
    /// The value as written, without enclosing quotes unless it is the empty string.
    pub(super) text: String,
    value: Value,
    /// Whether the text was not valid TOML.
    is_bare: bool,
}

impl KeyValue {
    pub(super) fn read(text: &str) -> Self {
        match text.parse::<Value>() {
            Ok(value) => {
                let text = value
                    .as_str()
                    .filter(|inner| !inner.is_empty())
                    .unwrap_or(text)
                    .to_owned();
                Self {
                    text,
                    value,
                    is_bare: false,
                }
            }
            Err(_) => Self {
                text: text.to_owned(),
                value: Value::from(text),
                is_bare: true,
            },
        }
    }

    pub(super) fn is_table(&self) -> bool {
        self.value.is_inline_table()
    }

    /// For a key of the plan language.
    pub(super) fn plain(&self) -> Value {
        self.value.clone()
    }

    /// For a key that takes a string: a number, such as the version 4.3, is taken as written.
    pub(super) fn string(&self) -> Value {
        if self.value.is_integer() || self.value.is_float() {
            Value::from(self.text.as_str())
        } else {
            self.plain()
        }
    }

    /// For a Kafka property: if its name ends in `.ms`, a bare duration is converted to
    /// milliseconds.
    pub(super) fn property(&self, name: &str) -> Value {
        let duration = units::duration(&self.text)
            .ok()
            .filter(|_| self.is_bare && name.ends_with(".ms"));
        let milliseconds = duration.and_then(|duration| i64::try_from(duration.as_millis()).ok());
        milliseconds.map_or_else(|| self.plain(), Value::from)
    }
}

/// Splits a list at the commas outside quotes and brackets. Returns `None` if any value is empty.
pub(super) fn list(text: &str) -> Option<Vec<KeyValue>> {
    let mut values = Vec::new();
    let mut depth = 0_u32;
    let mut quote = None;
    let mut start = 0;
    for (at, character) in text.char_indices() {
        match (quote, character) {
            (Some(open), close) if open == close => quote = None,
            (Some(_), _) => {}
            (None, '"' | '\'') => quote = Some(character),
            (None, '[' | '{') => depth += 1,
            (None, ']' | '}') => depth = depth.saturating_sub(1),
            (None, ',') if depth == 0 => {
                values.push(&text[start..at]);
                start = at + 1;
            }
            (None, _) => {}
        }
    }
    values.push(&text[start..]);
    values
        .into_iter()
        .map(|text| Some(KeyValue::read(text.trim())).filter(|value| !value.text.is_empty()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(text: &str) -> Option<Vec<String>> {
        list(text).map(|values| values.into_iter().map(|value| value.text).collect())
    }

    #[test]
    fn a_list_is_split_outside_quotes_and_brackets() {
        let rows: [(&str, &[&str]); 6] = [
            ("a,\"\"", &["a", "\"\""]),
            ("2s,10s", &["2s", "10s"]),
            ("1 , all", &["1", "all"]),
            (r#""a,b",c"#, &["a,b", "c"]),
            ("[[1, 2]],[[2, 1]]", &["[[1, 2]]", "[[2, 1]]"]),
            (
                "{ broker = 1, down = \"4s\" }",
                &["{ broker = 1, down = \"4s\" }"],
            ),
        ];
        for (text, expected) in rows {
            assert_eq!(texts(text).unwrap(), expected, "{text}");
        }
        for text in ["", "1,", ",1", "1,,2"] {
            assert_eq!(texts(text), None, "{text:?}");
        }
    }

    #[test]
    fn values_are_toml_or_the_text_itself() {
        let rows = [
            ("5", "5"),
            ("true", "true"),
            ("\"5\"", "\"5\""),
            ("10s", "\"10s\""),
            ("4.0.2", "\"4.0.2\""),
            ("all", "\"all\""),
        ];
        for (text, expected) in rows {
            assert_eq!(
                KeyValue::read(text).plain().to_string().trim(),
                expected,
                "{text}"
            );
        }
    }

    #[test]
    fn a_bare_duration_is_milliseconds_for_a_property_that_counts_in_them() {
        let rows = [
            ("10s", "metadata.max.age.ms", "10000"),
            ("1m30s", "linger.ms", "90000"),
            ("10s", "acks", "\"10s\""),
            ("\"10s\"", "linger.ms", "\"10s\""),
            ("500", "linger.ms", "500"),
        ];
        for (text, name, expected) in rows {
            assert_eq!(
                KeyValue::read(text).property(name).to_string().trim(),
                expected,
                "{text} for {name}"
            );
        }
    }
}
