//! The options that describe the application after `--`. They become keys of its `[[apps]]` table.

use std::io;
use std::path::Path;
use std::time::Duration;

use super::relative_paths::path_from;
use chaos_common::ids::SECURITY_PROTOCOLS;
use chaos_model::AllowedAddress;
use chaos_model::units::show_duration;

#[derive(Debug, clap::Args)]
pub(super) struct CommandArgs {
    /// The command is a job, which may exit with 0 while input waits
    #[arg(long, requires = "command")]
    job: bool,
    /// The command may fall silent after it has written regularly
    #[arg(long, requires = "command")]
    irregular: bool,
    /// Start the command again when it exits, as a supervisor would
    #[arg(long, requires = "command")]
    restart: bool,
    /// Give the command a bootstrap server on this port of localhost, for an address in its code
    #[arg(
        long,
        value_name = "PORT",
        requires = "command",
        value_parser = clap::value_parser!(u16).range(1..)
    )]
    pub(super) listen: Option<u16>,
    /// Let the command reach this HOST:PORT or socket without its proxy; repeat for more
    #[arg(
        long,
        value_name = "ADDRESS",
        requires = "command",
        value_delimiter = ',',
        value_parser = chaos_config::grammar::words::allowed_address
    )]
    allow_connect: Vec<AllowedAddress>,
    /// The command's security.protocol, such as SASL_SSL
    ///
    /// Its proxy offers this, and authenticates to the cluster itself. With TLS, {ca} in its
    /// arguments names the CA's file.
    #[arg(
        long,
        value_name = "PROTOCOL",
        requires = "command",
        ignore_case = true,
        hide_possible_values = true,
        value_parser = SECURITY_PROTOCOLS
    )]
    security: Option<String>,
    /// PEM files with the proxy's certificate and key, separated by commas [default: generated]
    #[arg(
        long,
        value_name = "FILE",
        requires = "security",
        value_delimiter = ','
    )]
    certificate: Vec<String>,
}

impl CommandArgs {
    pub(super) fn has_sasl(&self) -> bool {
        self.security
            .as_ref()
            .is_some_and(|protocol| protocol.to_uppercase().starts_with("SASL"))
    }

    pub(super) fn has_own_certificate(&self) -> bool {
        !self.certificate.is_empty()
    }

    /// One key on each line. `session` limits the lifetime of SASL sessions, and `directory` is
    /// where the plan's relative paths start.
    pub(super) fn keys(&self, session: Option<Duration>, directory: &Path) -> io::Result<String> {
        let keys = [
            (self.job, "kind = \"job\"\n"),
            (self.irregular, "writes = \"irregular\"\n"),
            (self.restart, "restart = \"always\"\n"),
        ];
        let mut text: String = keys
            .into_iter()
            .filter_map(|(is_set, key)| is_set.then_some(key))
            .collect();
        text.extend(self.listen.map(|port| format!("listen = {port}\n")));
        if !self.allow_connect.is_empty() {
            let addresses = Vec::from_iter(self.allow_connect.iter().map(ToString::to_string));
            text += &format!("allow-connect = {}\n", toml::Value::from(addresses));
        }
        if let Some(protocol) = &self.security {
            text += &format!("security = {{ protocol = \"{}\"", protocol.to_uppercase());
            if !self.certificate.is_empty() {
                let files = self
                    .certificate
                    .iter()
                    .map(|file| path_from(directory, file.as_ref()));
                let files = files.collect::<io::Result<Vec<_>>>()?;
                text += &format!(", certificate = {}", toml::Value::from(files));
            }
            text.extend(
                session.map(|session| format!(", session = \"{}\"", show_duration(session))),
            );
            text += " }\n";
        }
        Ok(text)
    }
}
