//! Expands a plan into variants, one for each combination of the varied values.
//!
//! ```text
//! --vary PATH=V1,V2   -> path, value \
//! --along PATH=V1,V2  -> path, value  > axes -> variants: patch the text, parse and check it like any other plan
//! ```
//!
//! Pure. Each variant (a "cell" in stored results) is a complete plan, whose text is stored with
//! its runs.

mod differences;
mod names;
mod patch;
mod path;
mod set;
mod value;

use std::collections::BTreeSet;
use std::fmt;

use toml_edit::DocumentMut;

pub use self::differences::{UNSET, differences};
pub use self::names::shortest_path;
use self::patch::Aliases;
use self::path::KeyPath;
pub use self::set::set;
use self::value::KeyValue;
use super::sections::PLAN;
use super::{Parsed, Problems};
use chaos_common::masking;
use chaos_model::secret;

/// The maximum number of variants in a comparison.
pub(crate) const VARIANTS_MAX: usize = 100;

/// A `--vary` or `--along` argument.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    /// Varies a key independently: `PATH=V1,V2`.
    Vary(String),
    /// Varies a key together with the preceding one, pairing their values by position.
    Along(String),
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (flag, text) = match self {
            Self::Vary(text) => ("--vary", text),
            Self::Along(text) => ("--along", text),
        };
        write!(f, "{flag} '{}'", shown(text))
    }
}

/// A plan key and its value in one variant.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Setting {
    /// The key's path.
    pub path: String,
    /// Its value, as written on the command line.
    pub value: String,
}

#[derive(Clone, Debug)]
pub struct Variant {
    /// The values of the `--vary` keys, joined with `, `. Empty if it is the only variant.
    pub name: String,
    /// Every key that varies, in the order of the command line.
    pub settings: Vec<Setting>,
    pub checked: Parsed,
}

/// Why the arguments cannot be applied to a plan.
#[derive(Debug, thiserror::Error)]
pub enum VaryError {
    /// An argument is malformed.
    #[error(
        "{change}: {why}\n  write PATH=VALUE,VALUE, for example --vary metadata.max.age.ms=5s,60s"
    )]
    Unreadable {
        /// The argument.
        change: String,
        /// The syntax error.
        why: String,
    },
    /// An argument is not allowed, or conflicts with another.
    #[error("{change}: {why}")]
    Unfit {
        /// The argument.
        change: String,
        /// The reason that it is rejected.
        why: String,
    },
    /// Some paths do not exist in this plan.
    #[error("{}", misses.join("\n"))]
    Nowhere {
        /// One message per path, with the valid alternatives.
        misses: Vec<String>,
    },
    /// There are too many combinations.
    #[error(
        "{count} variants exceed the limit of {VARIANTS_MAX}; vary fewer keys, or pair keys with \
         --along"
    )]
    TooMany {
        /// The number of combinations.
        count: usize,
    },
    /// Some variants are invalid plans.
    #[error("{}", rendered(problems, false))]
    Invalid {
        /// The problems of each invalid variant.
        problems: Vec<Problems>,
    },
}

impl From<Problems> for VaryError {
    fn from(problems: Problems) -> Self {
        Self::Invalid {
            problems: vec![problems],
        }
    }
}

impl VaryError {
    /// Formats the error for a terminal, without a trailing newline.
    #[must_use]
    pub fn render(&self, colour: bool) -> String {
        match self {
            Self::Invalid { problems } => rendered(problems, colour),
            other => format!("error: {other}"),
        }
    }
}

fn rendered(problems: &[Problems], colour: bool) -> String {
    problems
        .iter()
        .map(|problems| problems.render(colour))
        .collect::<Vec<_>>()
        .join("\n\n")
}

#[derive(Debug)]
struct Varied {
    path: KeyPath,
    values: Vec<KeyValue>,
}

/// Keys that change together: one `--vary` key and its `--along` keys.
#[derive(Debug)]
struct Axis(Vec<Varied>);

/// The changes with a full path in place of each property's own name. [`variants`] reports any
/// other mistake in them.
pub fn with_full_paths(text: &str, changes: &[Change]) -> Result<Vec<Change>, VaryError> {
    let plan = text.parse().unwrap_or_default();
    let mut changes = changes.to_vec();
    for change in &mut changes {
        let shown = change.to_string();
        let (Change::Vary(argument) | Change::Along(argument)) = change;
        *argument = with_full_path(&plan, argument)
            .map_err(|why| VaryError::Unfit { change: shown, why })?;
    }
    Ok(changes)
}

fn with_full_path(plan: &toml::Table, argument: &str) -> Result<String, String> {
    let parsed = split(argument).and_then(|(path, values)| Some((path::read(path).ok()?, values)));
    let Some((path, values)) = parsed else {
        return Ok(argument.to_owned());
    };
    let full = names::full_path(plan, path.clone())?;
    Ok(if full == path {
        argument.to_owned()
    } else {
        format!("{full}={values}")
    })
}

/// Every combination of values as a plan of its own. The last key of the command line changes
/// fastest.
pub fn variants(
    plan_path: &str,
    text: &str,
    changes: &[Change],
) -> Result<Vec<Variant>, VaryError> {
    if let Some(change) = changes
        .iter()
        .find(|(Change::Vary(text) | Change::Along(text))| masked(text).is_some())
    {
        let why = "a secret cannot be varied, because values appear in variant names, directory \
                   names and reports"
            .to_owned();
        return Err(VaryError::Unfit {
            change: change.to_string(),
            why,
        });
    }
    stored_variants(plan_path, text, changes)
}

/// The variants of a stored comparison. Format 1 allowed secrets to vary, and such a comparison
/// must still resume.
pub fn stored_variants(
    plan_path: &str,
    text: &str,
    changes: &[Change],
) -> Result<Vec<Variant>, VaryError> {
    variants_with(plan_path, text, changes, Aliases::Remove)
}

/// The variants with the texts that the first release gave them: it left other spellings of a
/// varied property in place.
pub fn released_variants(
    plan_path: &str,
    text: &str,
    changes: &[Change],
) -> Result<Vec<Variant>, VaryError> {
    variants_with(plan_path, text, changes, Aliases::Keep)
}

fn variants_with(
    plan_path: &str,
    text: &str,
    changes: &[Change],
    aliases: Aliases,
) -> Result<Vec<Variant>, VaryError> {
    let axes = axes(changes)?;
    let count = count(&axes)?;
    let mut variants = Vec::new();
    let mut misses = BTreeSet::new();
    let mut problems = Vec::new();
    for combination in 0..count {
        let chosen = chosen(&axes, combination);
        match patched(text, &axes, &chosen, aliases) {
            Ok(varied) => match variant(plan_path, &varied, &axes, &chosen) {
                Ok(variant) => variants.push(variant),
                Err(found) => problems.push(found),
            },
            Err(not_found) => misses.extend(not_found),
        }
    }
    if !misses.is_empty() {
        return Err(VaryError::Nowhere {
            misses: misses.into_iter().collect(),
        });
    }
    if !problems.is_empty() {
        return Err(VaryError::Invalid { problems });
    }
    Ok(variants)
}

/// The unchecked text of each variant. It has none for invalid changes, which [`variants`] reports.
pub fn texts(text: &str, changes: &[Change]) -> Vec<String> {
    let axes = axes(changes).unwrap_or_default();
    (0..count(&axes).unwrap_or(0))
        .filter_map(|combination| {
            patched(text, &axes, &chosen(&axes, combination), Aliases::Remove).ok()
        })
        .collect()
}

fn count(axes: &[Axis]) -> Result<usize, VaryError> {
    let count = axes.iter().fold(1_usize, |count, axis| {
        count.saturating_mul(axis.0[0].values.len())
    });
    if count > VARIANTS_MAX {
        Err(VaryError::TooMany { count })
    } else {
        Ok(count)
    }
}

fn axes(changes: &[Change]) -> Result<Vec<Axis>, VaryError> {
    let (mut axes, mut seen): (Vec<Axis>, Vec<String>) = (Vec::new(), Vec::new());
    for change in changes {
        let (Change::Vary(text) | Change::Along(text)) = change;
        let unreadable = |why: &str| VaryError::Unreadable {
            change: change.to_string(),
            why: why.to_owned(),
        };
        let rejected = |why: String| VaryError::Unfit {
            change: change.to_string(),
            why,
        };
        let (path, values) = split(text).ok_or_else(|| unreadable("missing `=` after the path"))?;
        let varied = Varied {
            path: path::read(path).map_err(unreadable)?,
            values: value::list(values).ok_or_else(|| unreadable("a value is empty"))?,
        };
        let path = varied.path.to_string();
        if seen.contains(&path) {
            return Err(rejected(format!("`{path}` is already varied")));
        }
        seen.push(path);
        match change {
            Change::Vary(_) => {
                let texts: Vec<&str> = varied
                    .values
                    .iter()
                    .map(|value| value.text.as_str())
                    .collect();
                if let Some(twice) = texts
                    .iter()
                    .enumerate()
                    .find_map(|(at, text)| texts[..at].contains(text).then_some(text))
                {
                    return Err(rejected(format!(
                        "the value `{twice}` is listed twice; use --repeat to run each variant \
                         more than once"
                    )));
                }
                axes.push(Axis(vec![varied]));
            }
            Change::Along(_) => {
                let axis = axes
                    .last_mut()
                    .ok_or_else(|| rejected("--along must follow a --vary".to_owned()))?;
                let wanted = axis.0[0].values.len();
                let found = varied.values.len();
                if wanted != found {
                    return Err(rejected(format!(
                        "found {found} values, but the paired key `{}` has {wanted}",
                        axis.0[0].path
                    )));
                }
                axis.0.push(varied);
            }
        }
    }
    Ok(axes)
}

/// The argument for an error message.
fn shown(text: &str) -> String {
    match split(text) {
        Some(_) => masked(text).unwrap_or_else(|| text.to_owned()),
        // What follows the path is a value of some kind, whichever separator was typed.
        None => match text.trim_start().split_once([' ', '\t', ':', '=']) {
            Some((path, _)) => format!("{path} {}", masking::MASK),
            None => secret::mask_text(text),
        },
    }
}

/// The argument with its values masked, if they contain a secret.
fn masked(text: &str) -> Option<String> {
    let (path, values) = split(text)?;
    // The rest of the path can contain topic and group names, which say nothing about the value.
    let starts_with_key = PLAN
        .key(path.split('.').next().unwrap_or(path).trim())
        .is_some();
    let own_name = if starts_with_key { "" } else { path };
    let property = path
        .split_once(".config.")
        .or_else(|| path.split_once(".env."))
        .map_or(own_name, |(_, property)| property);
    let is_secret = masking::names::has_secret_ending(path) || secret::is_secret(property);
    let assignment = if is_secret {
        format!("password={values}")
    } else {
        values.to_owned()
    };
    (secret::mask_text(&assignment) != assignment).then(|| format!("{path}={}", masking::MASK))
}

/// The argument at its first `=` outside quotes. `None` if a second word or a colon precedes it, as
/// in `NAME c2VjcmV0==`, where that sign is a part of the value.
fn split(text: &str) -> Option<(&str, &str)> {
    let mut quote = None;
    for (at, character) in text.char_indices() {
        match (quote, character) {
            (Some(open), close) if open == close => quote = None,
            (None, '"' | '\'') => quote = Some(character),
            (None, '=') => return Some((&text[..at], &text[at + 1..])),
            (None, ':') => return None,
            (None, ' ' | '\t') => {
                let before = text[..at].trim_end();
                let is_beside_sign = before.is_empty()
                    || before.ends_with('.')
                    || text[at..].trim_start().starts_with(['.', '=']);
                if !is_beside_sign {
                    return None;
                }
            }
            _ => {}
        }
    }
    None
}

/// The index of each axis's value in a combination.
fn chosen(axes: &[Axis], combination: usize) -> Vec<usize> {
    let mut left = combination;
    let mut chosen = vec![0; axes.len()];
    for (index, axis) in chosen.iter_mut().zip(axes).rev() {
        let count = axis.0[0].values.len();
        *index = left % count;
        left /= count;
    }
    chosen
}

/// The keys of a combination with their values, in the order of the command line.
fn settings<'a>(
    axes: &'a [Axis],
    chosen: &'a [usize],
) -> impl Iterator<Item = (&'a KeyPath, &'a KeyValue)> {
    axes.iter().zip(chosen).flat_map(|(axis, index)| {
        axis.0
            .iter()
            .map(move |varied| (&varied.path, &varied.values[*index]))
    })
}

/// The plan text of a combination, or a message for each path that does not exist.
fn patched(
    text: &str,
    axes: &[Axis],
    chosen: &[usize],
    aliases: Aliases,
) -> Result<String, Vec<String>> {
    let mut document = text
        .parse::<DocumentMut>()
        .map_err(|error| vec![super::syntax::why_not_editable(text, &error)])?;
    let set = |(path, value): (&KeyPath, &KeyValue)| {
        patch::set(&mut document, path, value, aliases)
            .err()
            .map(|miss| format!("cannot vary `{path}`: {miss}"))
    };
    let misses: Vec<String> = settings(axes, chosen).filter_map(set).collect();
    if misses.is_empty() {
        Ok(document.to_string())
    } else {
        Err(misses)
    }
}

fn variant(
    plan_path: &str,
    text: &str,
    axes: &[Axis],
    chosen: &[usize],
) -> Result<Variant, Problems> {
    // A key with a single value does not distinguish variants.
    let distinguishing = axes
        .iter()
        .zip(chosen)
        .filter(|(axis, _)| axis.0[0].values.len() > 1);
    let name = distinguishing
        .map(|(axis, index)| axis.0[0].values[*index].text.clone())
        .collect::<Vec<_>>()
        .join(", ");
    let shown = if name.is_empty() {
        plan_path.to_owned()
    } else {
        format!("{plan_path} with {name}")
    };
    let mut checked = super::read(&shown, text)?;
    plan_path.clone_into(&mut checked.plan.source.path);
    let settings = settings(axes, chosen)
        .map(|(path, value)| Setting {
            path: path.to_string(),
            value: value.text.clone(),
        })
        .collect();
    Ok(Variant {
        name,
        settings,
        checked,
    })
}

#[cfg(test)]
mod tests;
