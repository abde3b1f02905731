//! Copies the files that `config-file` names into the plan's text, as `[[config-files]]` tables.
//!
//! The text is then self-contained: checking, varying, storing and resuming it need no other file.
//! A value is copied only if its property is known and not a secret, so nothing else can reach a
//! diagnostic or a result. `chaos_config::properties` interprets the values.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{PLAN_BYTES_MAX, Problems};
use chaos_common::files::{decode_properties, read_up_to};
use chaos_config::grammar::problem::Problem;
use chaos_config::properties;
use chaos_config::properties::command_config::{self, Role};
use chaos_kafka::properties::{PropertyEntry, parse};
use chaos_model::secret;

const FILE_BYTES_MAX: u64 = 256 << 10;
const PROPERTIES_MAX: usize = 1_000;
const NAME_BYTES_MAX: usize = 200;
/// A longer name without a separator is more likely a line of a private key.
const WORD_BYTES_MAX: usize = 24;

/// The text of the plan at `plan`, followed by a copy of each file that it names and has not
/// embedded yet.
pub fn embed(plan: &Path, text: &str) -> Result<String, Problems> {
    embed_for(plan, text, &[text])
}

/// Like `embed`, for the files that any variant of the text names.
pub fn embed_for(
    plan: &Path,
    text: &str,
    variants: &[impl AsRef<str>],
) -> Result<String, Problems> {
    let mut copies = BTreeMap::new();
    let mut bytes = text.len();
    for variant in variants.iter().map(AsRef::as_ref) {
        let mut problems = Vec::new();
        let directory = directory(plan, variant);
        for (name, span) in missing(variant) {
            if copies.contains_key(&name) {
                continue;
            }
            match copy(&directory, &name) {
                Ok(copy) => {
                    bytes += copy.len();
                    copies.insert(name, copy);
                }
                Err((message, hint)) => {
                    problems.push(Problem::error(span.clone(), message).hint(hint));
                }
            }
            if bytes > text.len().max(PLAN_BYTES_MAX as usize) {
                let problem = Problem::error(
                    span,
                    format!("the plan and its files exceed {PLAN_BYTES_MAX} bytes"),
                );
                problems.push(problem.hint("use fewer or smaller files"));
                break;
            }
        }
        if !problems.is_empty() {
            return Err(Problems::new(
                &plan.display().to_string(),
                variant,
                problems,
            ));
        }
    }
    Ok(copies
        .values()
        .fold(text.to_owned(), |text, copy| text + copy))
}

/// Where the relative paths of a plan start. The plan has not been checked yet.
fn directory(plan: &Path, text: &str) -> PathBuf {
    let written: toml::Table = text.parse().unwrap_or_default();
    let directory = written.get("directory").and_then(toml::Value::as_str);
    plan.parent()
        .unwrap_or(Path::new(""))
        .join(directory.unwrap_or_default())
}

/// The files that a plan names but has not embedded. Invalid TOML yields none, and is reported when
/// the plan is checked.
fn missing(text: &str) -> Vec<(String, Range<usize>)> {
    let Ok(root) = DeTable::parse(text) else {
        return Vec::new();
    };
    let strings = |section: &str, key: &str| -> Vec<(String, Range<usize>)> {
        let string = |table: &Spanned<DeValue<'_>>| {
            let value = table.get_ref().as_table()?.get(key)?;
            Some((value.get_ref().as_str()?.to_owned(), value.span()))
        };
        let Some(section) = root.get_ref().get(section) else {
            return Vec::new();
        };
        match section.get_ref() {
            DeValue::Array(tables) => tables.iter().filter_map(string).collect(),
            _ => string(section).into_iter().collect(),
        }
    };
    let embedded = strings("config-files", "path");
    let named = ["cluster", "producers", "consumer-groups"]
        .into_iter()
        .flat_map(|section| strings(section, "config-file"));
    named
        .filter(|(name, _)| embedded.iter().all(|(path, _)| path != name))
        .collect()
}

/// The table for one file. The error is a message and a hint.
fn copy(directory: &Path, name: &str) -> Result<String, (String, &'static str)> {
    let path = directory.join(name);
    let shown = path.display();
    let hint = "name a Java properties file; a relative path starts at the plan's directory";
    let text = read(&path).map_err(|error| (format!("cannot read {shown}: {error}"), hint))?;
    let entries = parse(&text);
    if entries.len() > PROPERTIES_MAX {
        return Err((
            format!(
                "{shown} has {} properties; the limit is {PROPERTIES_MAX}",
                entries.len()
            ),
            "remove unused properties",
        ));
    }
    if let Some(entry) = entries.iter().find(|entry| !is_property(entry)) {
        // The line is not shown, because it may be part of a secret.
        let hint = "write `name=value`; end a line with a backslash to continue its value on the \
                    next line";
        return Err((
            format!(
                "{shown}:{}: this line is not a property with a value",
                entry.line
            ),
            hint,
        ));
    }
    let lines: String = entries.iter().map(line).collect();
    let path = toml::Value::from(name);
    Ok(format!(
        "\n\n# Copied by chaos, without secret or unused values.\n[[config-files]]\npath = \
         {path}\n[config-files.lines]\n{lines}"
    ))
}

fn read(path: &Path) -> io::Result<String> {
    // Opening a pipe could block forever.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    decode_properties(&read_up_to(File::open(path)?, FILE_BYTES_MAX)?)
}

/// Java accepts any line as a property. A stray line of a secret would then be printed as an
/// unknown name.
fn is_property(PropertyEntry { name, value, .. }: &PropertyEntry) -> bool {
    let is_name = name.len() <= NAME_BYTES_MAX
        && name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    let has_value = !value.trim_matches(['=', ' ', '\t']).is_empty();
    is_name && (name.contains(['.', '_']) || name.len() <= WORD_BYTES_MAX && has_value)
}

fn line(entry: &PropertyEntry) -> String {
    format!("{} = {}\n", entry.line, copied(entry))
}

/// `name=value`, or `name` if the value is left out.
fn copied(PropertyEntry { line, name, value }: &PropertyEntry) -> toml::Value {
    let with_value = toml::Value::from(format!("{name}={}", value.trim()));
    let stored = format!("{line} = {with_value}\n");
    // Masking recognises secrets by name and by content.
    if properties::is_read_from_files(name) && secret::mask_plan(&stored) == stored {
        with_value
    } else {
        name.as_str().into()
    }
}

/// What the file of `--command-config` means for the built-in clients.
#[derive(Debug, Default)]
pub struct ClientSettings {
    /// The value of `existing.command-config`. `None` if the file has no client setting.
    pub copy: Option<toml::Value>,
    pub transactional: Vec<String>,
    /// The names for which a run chooses its own value, by the reason.
    pub set_by_run: BTreeMap<&'static str, Vec<String>>,
    /// The names that no client has.
    pub unknown: Vec<String>,
    /// The numbers of the lines that are no properties.
    pub other_lines: Vec<usize>,
}

impl ClientSettings {
    pub fn from_text(path: &str, text: &str) -> Self {
        let mut settings = Self::default();
        let mut lines = toml::Table::new();
        for entry in &parse(text) {
            if !is_property(entry) {
                // Its text may be part of a secret.
                settings.other_lines.push(entry.line);
                continue;
            }
            match command_config::role(&entry.name) {
                Role::Setting => _ = lines.insert(entry.line.to_string(), copied(entry)),
                Role::NotForClients => {}
                Role::SetByRun(reason) => {
                    let names = settings.set_by_run.entry(reason).or_default();
                    names.push(entry.name.clone());
                }
                Role::Transactional => settings.transactional.push(entry.name.clone()),
                Role::Unknown => settings.unknown.push(entry.name.clone()),
            }
        }
        if !lines.is_empty() {
            let mut copy = toml::Table::new();
            copy.insert("path".to_owned(), path.into());
            copy.insert("lines".to_owned(), lines.into());
            settings.copy = Some(copy.into());
        }
        settings
    }
}
