//! The regular expressions of a JSON Schema. The schema library reads only part of their syntax,
//! and compiles them slowly.

mod syntax;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use jsonschema::error::ValidationErrorKind;
use jsonschema::paths::{LazyLocation, Location};
use jsonschema::{Draft, Keyword, ValidationError, ValidationOptions, Validator};
use parking_lot::Mutex;
use serde_json::{Map, Value, json};

use self::syntax::{Alphabet, LOOK_AHEAD, translate};

/// The CPU time that each different pattern adds to the limit, so that a schema can have any number
/// of them.
const COMPILE_TIME: Duration = Duration::from_millis(250);

const INVALID: &str = "is not a regular expression, or has a Unicode block or a look-behind of \
                       varying length, which are not supported";

/// Prepares the keywords of one schema object. `can_rename`: no reference leads into a
/// `patternProperties`.
pub(super) fn prepare(schema: &mut Map<String, Value>, can_rename: bool) {
    // The library does not parse a pattern beyond a look-ahead, so this one reaches `with_keyword`
    // whatever its syntax.
    if let Some(Value::String(pattern)) = schema.get_mut("pattern") {
        pattern.insert_str(0, LOOK_AHEAD);
    }
    // Several of the library's keywords compile these, so they cannot be replaced.
    if let Some(Value::Object(properties)) = schema.get_mut("patternProperties")
        && can_rename
    {
        for (pattern, inner) in std::mem::take(properties) {
            let mut name = for_library(&pattern, Alphabet::Unicode).unwrap_or(pattern);
            while properties.contains_key(&name) {
                name.insert_str(0, LOOK_AHEAD);
            }
            properties.insert(name, inner);
        }
    }
}

/// Replaces the library's `pattern`, for schemas that have been prepared.
pub(super) fn with_keyword(options: ValidationOptions) -> ValidationOptions {
    let compiled = Mutex::new(HashMap::<String, Arc<Pattern>>::new());
    #[expect(clippy::result_large_err, reason = "the library defines the signature")]
    options.with_keyword("pattern", move |_, value, place| {
        let invalid = |problem: String| {
            ValidationError::custom(Location::new(), place.clone(), value, problem)
        };
        let text = value
            .as_str()
            .ok_or_else(|| invalid("a pattern must be a string".to_owned()))?;
        let text = text.strip_prefix(LOOK_AHEAD).unwrap_or(text);
        let mut compiled = compiled.lock();
        if !compiled.contains_key(text) {
            let ascii = compile(text, Alphabet::Ascii)
                .ok_or_else(|| invalid(format!("{} {INVALID}", Value::from(text))))?;
            compiled.insert(
                text.to_owned(),
                Arc::new(Pattern {
                    text: text.to_owned(),
                    ascii,
                    unicode: OnceLock::new(),
                }),
            );
        }
        Ok(Box::new(PatternKeyword(Arc::clone(&compiled[text]))))
    })
}

/// A look-ahead at the start slows the engine, so it is there only if the library's parser would
/// reject the pattern.
fn for_library(pattern: &str, alphabet: Alphabet) -> Option<String> {
    let translated = translate(pattern, alphabet)?;
    let is_plain = regex_syntax::ast::parse::Parser::new()
        .parse(&translated)
        .is_ok();
    Some(if is_plain {
        translated
    } else {
        format!("{LOOK_AHEAD}{translated}")
    })
}

fn compile(pattern: &str, alphabet: Alphabet) -> Option<Validator> {
    chaos_common::bounded::allow(COMPILE_TIME);
    jsonschema::options()
        .with_draft(Draft::Draft7)
        .build(&json!({ "pattern": for_library(pattern, alphabet)? }))
        .ok()
}

struct Pattern {
    text: String,
    /// Far quicker to compile and to match, if the pattern has Unicode properties.
    ascii: Validator,
    /// Compiled for the first text that needs it.
    unicode: OnceLock<Option<Validator>>,
}

struct PatternKeyword(Arc<Pattern>);

impl PatternKeyword {
    /// The problem, worded to precede the pattern.
    fn check(&self, instance: &Value) -> Result<(), &'static str> {
        let Pattern {
            text,
            ascii,
            unicode,
        } = &*self.0;
        let validator = match instance.as_str() {
            Some(value) if !value.is_ascii() => unicode
                .get_or_init(|| compile(text, Alphabet::Unicode))
                .as_ref(),
            _ => Some(ascii),
        };
        validator
            .ok_or("is not ASCII, and too much memory would be needed for")?
            .validate(instance)
            .map_err(|error| match error.kind {
                ValidationErrorKind::BacktrackLimitExceeded { .. } => {
                    "needs too much backtracking for"
                }
                _ => "does not match",
            })
    }
}

impl Keyword for PatternKeyword {
    fn validate<'i>(
        &self,
        instance: &'i Value,
        location: &LazyLocation<'_, '_>,
    ) -> Result<(), ValidationError<'i>> {
        let Err(problem) = self.check(instance) else {
            return Ok(());
        };
        Err(ValidationError::custom(
            Location::new(),
            location.into(),
            instance,
            format!("value {problem} \"{}\"", self.0.text),
        ))
    }

    fn is_valid(&self, instance: &Value) -> bool {
        self.check(instance).is_ok()
    }
}
