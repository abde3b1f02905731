//! Translates librdkafka's names of security settings, as kcat and Confluent's clients use them,
//! into Java's.

use super::{Properties, PropertiesError, ReadFile, Secret};

const RENAMED: [(&str, &str); 6] = [
    ("sasl.mechanisms", "sasl.mechanism"),
    (
        "sasl.oauthbearer.client.id",
        "sasl.oauthbearer.client.credentials.client.id",
    ),
    (
        "sasl.oauthbearer.client.secret",
        "sasl.oauthbearer.client.credentials.client.secret",
    ),
    ("ssl.ca.pem", "ssl.truststore.certificates"),
    ("ssl.certificate.pem", "ssl.keystore.certificate.chain"),
    ("ssl.key.pem", "ssl.keystore.key"),
];

/// Each names a PEM file, whose content Java takes inline.
const FILES: [(&str, &str); 3] = [
    ("ssl.ca.location", "ssl.truststore.certificates"),
    ("ssl.certificate.location", "ssl.keystore.certificate.chain"),
    ("ssl.key.location", "ssl.keystore.key"),
];

const JAAS: &str = "sasl.jaas.config";
const HOST_CHECK: &str = "ssl.endpoint.identification.algorithm";

impl Properties {
    /// Gives the value of `from` to `to`.
    fn translate(
        &mut self,
        from: &'static str,
        to: &str,
        value: &str,
    ) -> Result<(), PropertiesError> {
        if self.get(to).is_some_and(|other| other != value) {
            return Err(self.invalid(from, format!("conflicts with `{to}`; remove one of them")));
        }
        self.0
            .insert(to.to_owned(), (self.line(from), Secret::new(value)));
        self.0.remove(from);
        self.1.insert(to.to_owned(), from);
        Ok(())
    }

    pub(super) fn is(&self, name: &str, value: &str) -> bool {
        self.get(name)
            .is_some_and(|given| given.eq_ignore_ascii_case(value))
    }

    pub(super) fn translate_tls(&mut self, read: ReadFile<'_>) -> Result<(), PropertiesError> {
        self.rename("ssl.")?;
        // The system's certificates are the default.
        if self.is("ssl.ca.location", "probe") {
            self.0.remove("ssl.ca.location");
        }
        if self.is(HOST_CHECK, "none") {
            self.0.insert(
                HOST_CHECK.to_owned(),
                (self.line(HOST_CHECK), Secret::new("")),
            );
        }
        for (name, to) in FILES {
            let Some(path) = self.get(name) else { continue };
            let content = read(path).map_err(|source| PropertiesError::File {
                name,
                path: path.to_owned(),
                source,
            })?;
            self.translate(name, to, &String::from_utf8_lossy(&content))?;
        }
        Ok(())
    }

    /// `text` is the whole file.
    pub(super) fn translate_sasl(&mut self, text: &str) -> Result<(), PropertiesError> {
        self.rename("sasl.")?;
        if self.is("sasl.oauthbearer.method", "oidc") {
            self.0.remove("sasl.oauthbearer.method");
        }
        let mut options = Vec::new();
        for option in ["username", "password"] {
            options.extend(
                self.verbatim(text, &format!("sasl.{option}"))
                    .map(|value| (option.to_owned(), value)),
            );
        }
        let extensions = self
            .verbatim(text, "sasl.oauthbearer.extensions")
            .unwrap_or_default();
        let extensions = extensions
            .split(',')
            .filter_map(|extension| extension.split_once('='));
        options.extend(extensions.map(|(name, value)| {
            (
                format!("extension_{}", name.trim()),
                value.trim().to_owned(),
            )
        }));
        let given = [
            "sasl.username",
            "sasl.password",
            "sasl.oauthbearer.extensions",
        ]
        .into_iter()
        .filter(|name| self.get(name).is_some());
        let quoted = |(name, value): &(String, String)| {
            format!(
                " {name}=\"{}\"",
                value.replace('\\', "\\\\").replace('"', "\\\"")
            )
        };
        let jaas = format!(
            "LoginModule required{};",
            String::from_iter(options.iter().map(quoted))
        );
        for name in Vec::from_iter(given) {
            self.translate(name, JAAS, &jaas)?;
        }
        Ok(())
    }

    fn rename(&mut self, prefix: &str) -> Result<(), PropertiesError> {
        for (from, to) in RENAMED
            .into_iter()
            .filter(|(from, _)| from.starts_with(prefix))
        {
            if let Some(value) = self.get(from).map(str::to_owned) {
                self.translate(from, to, &value)?;
            }
        }
        Ok(())
    }

    /// librdkafka's files have no escapes, so a backslash in a password is part of it.
    fn verbatim(&self, text: &str, name: &str) -> Option<String> {
        let line = text
            .lines()
            .flat_map(|line| line.split('\r'))
            .nth(self.line(name).checked_sub(1)?)?;
        let value = line.split_once(name)?.1.trim_start();
        Some(
            value
                .strip_prefix(['=', ':'])
                .unwrap_or(value)
                .trim()
                .to_owned(),
        )
    }
}
