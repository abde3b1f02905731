//! Reads security settings from a Java client properties file, such as Kafka's tools take with
//! `--command-config`. Called by `cli`.
//!
//! An unknown property of a security layer in use is rejected, because ignoring it could weaken the
//! connection. All others are ignored, and `ignored` warns of those that concern security.

mod ignored;
mod jaas;
mod librdkafka;
mod sasl;
mod ssl;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use super::secret::Secret;
use super::tls::Tls;
use super::{ClientFiles, Security, SecurityError};
use crate::properties::parse;
use chaos_common::ordering::CollectTree;

/// Why a client properties file cannot be used. No message shows a value that may be secret.
#[derive(Debug, thiserror::Error)]
pub enum PropertiesError {
    /// A property's value cannot be used.
    #[error("`{name}` {wrong}")]
    Property {
        /// The property name.
        name: &'static str,
        /// The problem, worded to follow the name.
        wrong: String,
    },
    /// An unknown or unsupported security property.
    #[error("unknown or unsupported security settings: `{0}`; correct or remove them")]
    Unsupported(String),
    /// A required property is missing.
    #[error("`{name}` is missing: {why}")]
    Missing {
        /// The property name.
        name: &'static str,
        /// Why it is required.
        why: &'static str,
    },
    /// A file that a property names cannot be read.
    #[error("`{name}`: {path}: {source}")]
    File {
        /// The property name.
        name: &'static str,
        /// The path as specified.
        path: String,
        /// The underlying error.
        source: io::Error,
    },
    /// The resulting settings cannot be used.
    #[error(transparent)]
    Security(#[from] SecurityError),
}

const PROTOCOL: &str = "security.protocol";

/// Properties that affect only brokers or the JVM, by prefix.
const IRRELEVANT: [&str; 2] = ["security.providers", "security.inter.broker.protocol"];

const NAMES_SHOWN_MAX: usize = 8;
const NAME_CHARS_MAX: usize = 80;

type ReadFile<'a> = &'a dyn Fn(&str) -> io::Result<Vec<u8>>;

/// Values by Java's name, each with its line, and the names that the file has for translated ones.
struct Properties(
    BTreeMap<String, (usize, Secret)>,
    BTreeMap<String, &'static str>,
);

impl Security {
    /// Reads the text of a properties file. `read` returns the text of a file that it names, so
    /// stores must be PEM.
    ///
    /// # Errors
    /// A setting is missing, invalid or unsupported.
    pub fn of_java_properties(
        text: &str,
        read: impl Fn(&str) -> io::Result<String>,
    ) -> Result<Self, PropertiesError> {
        Self::of_client_properties(text, &|path| read(path).map(String::into_bytes))
    }

    /// Like `of_java_properties`, but supports stores of any format.
    pub fn of_client_properties(text: &str, read: ReadFile<'_>) -> Result<Self, PropertiesError> {
        // Kafka trims every value, including passwords.
        let mut properties = Properties(
            parse(text)
                .into_iter()
                .map(|entry| (entry.name, (entry.line, Secret::new(entry.value.trim()))))
                .collect_tree(),
            BTreeMap::new(),
        );
        let (has_tls, has_sasl) = match properties
            .get(PROTOCOL)
            .unwrap_or("PLAINTEXT")
            .to_ascii_uppercase()
            .as_str()
        {
            "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            _ => {
                return Err(properties.invalid(
                    PROTOCOL,
                    "must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL",
                ));
            }
        };
        properties.check_names("security.", &[PROTOCOL], &IRRELEVANT)?;
        let source = RefCell::new(ClientFiles::inline(text.to_owned()));
        let read =
            &|path: &str| read(path).inspect(|content| source.borrow_mut().add(path, content));
        if has_sasl {
            properties.translate_sasl(text)?;
        }
        if has_tls {
            properties.translate_tls(read)?;
        }
        let sasl = has_sasl
            .then(|| sasl::read(&properties, read))
            .transpose()?;
        let tls = has_tls.then(|| ssl::read(&properties, read)).transpose()?;
        let stores = tls.as_ref().map(|tls| Arc::new(tls.to_pem()));
        Ok(Self {
            tls: tls.map(Tls::into_config).transpose()?,
            sasl: sasl.map(Arc::new),
            stores,
            source: Some(Arc::new(source.take())),
        })
    }
}

/// The first names, for a message that puts backticks around the whole list.
fn name_list(names: &[&str]) -> String {
    let shown = names.iter().take(NAMES_SHOWN_MAX).map(|name| {
        name.chars()
            .take(NAME_CHARS_MAX)
            .filter(|c| !c.is_control())
            .collect()
    });
    let more = (names.len() > NAMES_SHOWN_MAX).then(|| format!("... ({} in all)", names.len()));
    Vec::<String>::from_iter(shown.chain(more)).join("`, `")
}

impl Properties {
    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|(_, value)| value.expose())
    }

    fn line(&self, name: &str) -> usize {
        self.0.get(name).map_or(0, |(line, _)| *line)
    }

    fn invalid(&self, name: &'static str, problem: impl AsRef<str>) -> PropertiesError {
        let written = self.1.get(name).copied().unwrap_or(name);
        PropertiesError::Property {
            name: written,
            wrong: format!("{} (line {})", problem.as_ref(), self.line(name)),
        }
    }

    /// Rejects all unknown names under `prefix` at once, and config provider placeholders in the
    /// known ones.
    fn check_names(
        &self,
        prefix: &str,
        known: &[&'static str],
        irrelevant: &[&str],
    ) -> Result<(), PropertiesError> {
        let is_accepted = |name: &str| {
            known.contains(&name) || irrelevant.iter().any(|start| name.starts_with(start))
        };
        let names = self.0.keys().map(String::as_str);
        let unknown: Vec<&str> = names
            .filter(|name| name.to_ascii_lowercase().starts_with(prefix) && !is_accepted(name))
            .collect();
        if !unknown.is_empty() {
            return Err(PropertiesError::Unsupported(name_list(&unknown)));
        }
        let has_placeholder =
            |name: &&&str| self.get(name).is_some_and(|value| value.contains("${"));
        match known
            .iter()
            .find(has_placeholder)
            .filter(|_| self.get("config.providers").is_some())
        {
            Some(name) => Err(self.invalid(
                name,
                "uses a config provider, which is not supported; specify the value itself",
            )),
            None => Ok(()),
        }
    }
}
