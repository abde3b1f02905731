//! `--command-config FILE`: reads the TLS and SASL settings of an existing cluster, and the
//! settings of the built-in clients, from a client properties file.
//!
//! Secrets are never arguments, which other users can list. `kafka::net::security` interprets the
//! properties.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use anyhow::{Context as _, anyhow};

use super::Output;
use super::exit::UsageError;
use chaos_common::digits::joined;
use chaos_common::files;
use chaos_config::grammar::problem::list;
use chaos_kafka::net::security::Security;
use chaos_plan::config_files::ClientSettings;
use chaos_plan::foreign_config;

/// The size limit for the properties file and for each key or trust store.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// A file for another program can have thousands.
const NAMES_SHOWN_MAX: usize = 10;

#[derive(Debug, Default)]
pub(super) struct CommandConfig {
    pub(super) security: Security,
    pub(super) clients: ClientSettings,
}

/// Reads the file and the stores that it names. As with Kafka's tools, their paths are relative to
/// the working directory. Warns of security settings that have no effect.
///
/// # Errors
/// A file cannot be read, is in another program's form, or has an invalid setting.
pub(super) fn read(path: &Path) -> anyhow::Result<CommandConfig> {
    let shown = path.display();
    let text = read_file(path)
        .and_then(|bytes| files::decode_properties(&bytes))
        .with_context(|| UsageError(format!("{shown}: cannot be read")))?;
    if let Some(lines) = foreign_config::lines_to_write(&text) {
        let advice = if lines.is_empty() {
            "write a properties file with lines such as `security.protocol=SSL`".to_owned()
        } else {
            format!(
                "write these lines in a properties file:\n  {}",
                lines.join("\n  ")
            )
        };
        return Err(UsageError(format!(
            "{shown}: its settings are not all in the form that Kafka's clients read; {advice}"
        ))
        .into());
    }
    // The message already includes its source.
    let security = Security::of_client_properties(&text, &|store| read_file(Path::new(store)))
        .map_err(|error| anyhow!("{error}"));
    let security =
        security.with_context(|| UsageError(format!("{shown}: invalid client configuration")))?;
    for warning in security.ignored_in(&text) {
        writeln!(Output::stderr(), "warning: {shown}: {warning}")?;
    }
    let clients = ClientSettings::from_text(&shown.to_string(), &text);
    Ok(CommandConfig { security, clients })
}

/// For a command that starts clients: names the properties of the file that they do not get.
pub(super) fn report_unused(path: &Path, settings: &ClientSettings) -> io::Result<()> {
    let transactions = "a run has its own transactional IDs, and writes in transactions only if \
                        its producers have a `transaction` table";
    let set_by_run = settings
        .set_by_run
        .iter()
        .map(|(reason, names)| ("note", names, *reason));
    let others = [
        ("warning", &settings.transactional, transactions),
        (
            "note",
            &settings.unknown,
            "no Kafka client has such a property",
        ),
    ];
    for (severity, names, reason) in others.into_iter().chain(set_by_run) {
        let names = Vec::from_iter(names.iter().take(NAMES_SHOWN_MAX).map(String::as_str));
        if !names.is_empty() {
            let (path, names) = (path.display(), list(&names));
            writeln!(
                Output::stderr(),
                "{severity}: {path}: not using {names}: {reason}"
            )?;
        }
    }
    if !settings.other_lines.is_empty() {
        let lines = joined(settings.other_lines.iter().take(NAMES_SHOWN_MAX), ", ");
        writeln!(
            Output::stderr(),
            "note: {}: not using the lines that are not NAME=VALUE: {lines}",
            path.display()
        )?;
    }
    Ok(())
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    files::read_up_to(File::open(path)?, FILE_BYTES_MAX)
}
