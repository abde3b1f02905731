//! `--set PATH=VALUE`: one value for a key, with the paths and values of `--vary`. Pure.

use toml_edit::DocumentMut;

use super::value::{self, KeyValue};
use super::{VaryError, masked, names, patch, path, shown, split};
use crate::command::SET_MARK;
use crate::syntax;
use chaos_common::masking::MASK;
use chaos_config::properties::is_variable;
use chaos_model::secret::is_env_path;

/// The plan's text with the assignments applied in order, and the paths that they set.
///
/// A comment at the end records each one, so that suggested comparisons can repeat it.
pub fn set(text: &str, assignments: &[String]) -> Result<(String, Vec<String>), VaryError> {
    let unparsed = |error: toml_edit::TomlError| VaryError::Nowhere {
        misses: vec![syntax::why_not_editable(text, &error)],
    };
    let mut document: DocumentMut = text.parse().map_err(unparsed)?;
    let mut applied: Vec<(String, String)> = Vec::new();
    for assignment in assignments {
        let change = match split(assignment) {
            Some((path, _)) if is_env_path(path) || is_variable(path) => {
                format!("--set '{path}={MASK}'")
            }
            _ => format!("--set '{}'", shown(assignment)),
        };
        let rejected = |why: &str| VaryError::Unfit {
            change: change.clone(),
            why: why.to_owned(),
        };
        let malformed = |why: &str| {
            rejected(&format!(
                "{why}\n  write PATH=VALUE, for example --set linger.ms=20"
            ))
        };
        if masked(assignment).is_some() {
            return Err(rejected(
                "a secret cannot be set on the command line; use `[cluster.security]`, or put it \
                 in the plan",
            ));
        }
        if assignment.contains(char::is_control) {
            return Err(malformed(
                "the argument contains a line break or another control character",
            ));
        }
        let (path, value) =
            split(assignment).ok_or_else(|| malformed("missing `=` after the path"))?;
        let path = path::read(path).map_err(malformed)?;
        let plan = document.to_string().parse().unwrap_or_default();
        let path = names::full_path(&plan, path).map_err(|why| rejected(&why))?;
        let value = value.trim();
        // Unlike in `--vary`, a comma is part of the value, and the value may be empty.
        let is_single = value::list(value).is_some_and(|values| values.len() == 1);
        let value = if is_single {
            value.to_owned()
        } else {
            toml::Value::from(value).to_string()
        };
        patch::set(
            &mut document,
            &path,
            &KeyValue::read(&value),
            patch::Aliases::Remove,
        )
        .map_err(|error| rejected(&error))?;
        applied.retain(|(earlier, _)| *earlier != path.to_string());
        applied.push((path.to_string(), value));
    }
    let marks: String = applied
        .iter()
        .map(|(path, value)| format!("\n{SET_MARK}{path}={value}"))
        .collect();
    Ok((
        format!("{document}{marks}\n"),
        applied.into_iter().map(|(path, _)| path).collect(),
    ))
}
