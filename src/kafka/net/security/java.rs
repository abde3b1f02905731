//! Security as Java's clients are told of it: a file of properties, such as Kafka's own tools take by `--command-config`.
//!
//! Stores must be PEM: Java's own formats are not read. A property about security that is not known here is refused, for a connection that is less
//! secure than its owner believes is worse than none; other properties are nobody's business here. Pure but for the files that it names. Called by `cli`.

use std::collections::BTreeMap;
use std::io;

use super::sasl::{Credentials, Mechanism};
use super::secret::Secret;
use super::tls::{ClientCertificate, TlsSettings};
use super::{Security, SecurityError};
use crate::kafka::properties::parse;

/// Why such a file cannot be followed. No message shows a value that may be secret.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PropertiesError {
    /// A property's value cannot be used.
    #[error("`{name}` {wrong}")]
    Property {
        /// Which.
        name: &'static str,
        /// What is wrong, as it reads behind the name.
        wrong: String,
    },
    /// A property about security without support here.
    #[error("`{0}` is not supported")]
    Unsupported(String),
    /// A property that must be there.
    #[error("`{name}` is missing: {why}")]
    Missing {
        /// Which.
        name: &'static str,
        /// What it is needed for.
        why: &'static str,
    },
    /// A file that the properties name.
    #[error("`{name}`: {path}: {source}")]
    File {
        /// The property.
        name: &'static str,
        /// The file.
        path: String,
        /// What the system said.
        source: io::Error,
    },
    /// What they make up cannot be used.
    #[error(transparent)]
    Security(#[from] SecurityError),
}

const PROTOCOL: &str = "security.protocol";
const MECHANISM: &str = "sasl.mechanism";
const JAAS: &str = "sasl.jaas.config";
const HOST_CHECK: &str = "ssl.endpoint.identification.algorithm";
const TRUST_TYPE: &str = "ssl.truststore.type";
const TRUST_FILE: &str = "ssl.truststore.location";
const TRUST: &str = "ssl.truststore.certificates";
const KEY_TYPE: &str = "ssl.keystore.type";
const KEY_FILE: &str = "ssl.keystore.location";
const CHAIN: &str = "ssl.keystore.certificate.chain";
const KEY: &str = "ssl.keystore.key";
const KNOWN: [&str; 11] = [PROTOCOL, MECHANISM, JAAS, HOST_CHECK, TRUST_TYPE, TRUST_FILE, TRUST, KEY_TYPE, KEY_FILE, CHAIN, KEY];

/// Properties by name.
struct Properties(BTreeMap<String, Secret>);

impl Security {
    /// Security as the text of a properties file says. `read` gives the text of a file that it names.
    ///
    /// # Errors
    /// What cannot be followed.
    pub fn of_java_properties(text: &str, read: impl Fn(&str) -> io::Result<String>) -> Result<Self, PropertiesError> {
        let properties = Properties(parse(text).into_iter().map(|entry| (entry.name, Secret::new(entry.value))).collect());
        for name in properties.0.keys() {
            let concerns = ["security.", "sasl.", "ssl."].iter().any(|prefix| name.starts_with(prefix));
            if concerns && !KNOWN.contains(&name.as_str()) {
                return Err(PropertiesError::Unsupported(name.clone()));
            }
        }
        let protocol = properties.get(PROTOCOL).unwrap_or("PLAINTEXT").to_ascii_uppercase();
        let (tls, sasl) = match protocol.as_str() {
            "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            _ => return Err(wrong(PROTOCOL, "must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")),
        };
        let tls = if tls { Some(properties.tls(&read)?) } else { None };
        let credentials = if sasl { Some(properties.credentials()?) } else { None };
        Ok(Self::new(tls.as_ref(), credentials)?)
    }
}

fn wrong(name: &'static str, wrong: impl Into<String>) -> PropertiesError {
    PropertiesError::Property { name, wrong: wrong.into() }
}

impl Properties {
    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(Secret::expose)
    }

    fn tls(&self, read: &impl Fn(&str) -> io::Result<String>) -> Result<TlsSettings, PropertiesError> {
        let file = |name: &'static str, type_name: &'static str| -> Result<Option<String>, PropertiesError> {
            let Some(path) = self.get(name) else { return Ok(None) };
            if !self.get(type_name).is_some_and(|kind| kind.eq_ignore_ascii_case("PEM")) {
                return Err(wrong(
                    type_name,
                    "must be PEM: JKS and PKCS12 stores are not supported (convert them with keytool and openssl)",
                ));
            }
            read(path).map(Some).map_err(|source| PropertiesError::File { name, path: path.to_owned(), source })
        };
        let authorities = match self.get(TRUST) {
            Some(pem) => Some(pem.to_owned()),
            None => file(TRUST_FILE, TRUST_TYPE)?,
        };
        let why =
            "TLS requires trusted CA certificates; to use the system CAs, specify their file, such as /etc/ssl/certs/ca-certificates.crt";
        let authorities = authorities.ok_or(PropertiesError::Missing { name: TRUST_FILE, why })?;
        let client = match (self.get(CHAIN), self.get(KEY), file(KEY_FILE, KEY_TYPE)?) {
            (Some(chain), Some(key), _) => Some(ClientCertificate { chain: chain.to_owned(), key: Secret::new(key) }),
            (Some(_), None, _) => return Err(PropertiesError::Missing { name: KEY, why: "a client certificate requires a private key" }),
            (None, Some(_), _) => return Err(PropertiesError::Missing { name: CHAIN, why: "a private key requires a client certificate" }),
            // One file with both, as Java takes it.
            (None, None, Some(pem)) => Some(ClientCertificate { chain: pem.clone(), key: Secret::new(pem) }),
            (None, None, None) => None,
        };
        let verifies_host = match self.get(HOST_CHECK) {
            None => true,
            Some("") => false,
            Some(name) if name.eq_ignore_ascii_case("https") => true,
            Some(_) => return Err(wrong(HOST_CHECK, "must be https or empty")),
        };
        Ok(TlsSettings { authorities, client, verifies_host })
    }

    fn credentials(&self) -> Result<Credentials, PropertiesError> {
        let name =
            self.get(MECHANISM).ok_or(PropertiesError::Missing { name: MECHANISM, why: "Java's default, GSSAPI, is not supported" })?;
        let mechanism = Mechanism::named(name).ok_or_else(|| {
            let known: Vec<&str> = Mechanism::ALL.into_iter().map(Mechanism::name).collect();
            wrong(MECHANISM, format!("must be one of {}", known.join(", ")))
        })?;
        let jaas = self.get(JAAS).ok_or(PropertiesError::Missing { name: JAAS, why: "SASL requires a username and password" })?;
        let mut options =
            jaas_options(jaas).ok_or_else(|| wrong(JAAS, "must have the form `MODULE required username=\"...\" password=\"...\";`"))?;
        let mut take = |name: &str| options.remove(name).ok_or_else(|| wrong(JAAS, format!("has no {name}")));
        let (user, password) = (take("username")?, take("password")?);
        Ok(Credentials { mechanism, user, password: Secret::new(password) })
    }
}

/// The options of a line of JAAS: `module flag name="value" ... ;`.
fn jaas_options(line: &str) -> Option<BTreeMap<String, String>> {
    let rest = line.trim().strip_suffix(';')?.trim();
    let (_module, rest) = rest.split_once(char::is_whitespace)?;
    let (_flag, rest) = rest.trim_start().split_once(char::is_whitespace)?;
    let mut options = BTreeMap::new();
    let mut chars = rest.chars().peekable();
    loop {
        while chars.next_if(|next| next.is_whitespace()).is_some() {}
        if chars.peek().is_none() {
            return Some(options);
        }
        let name = token(&mut chars)?;
        while chars.next_if(|next| next.is_whitespace()).is_some() {}
        chars.next_if_eq(&'=')?;
        while chars.next_if(|next| next.is_whitespace()).is_some() {}
        options.insert(name, token(&mut chars)?);
    }
}

/// A word, or what stands between quotes.
fn token(chars: &mut std::iter::Peekable<std::str::Chars<'_>>) -> Option<String> {
    let mut text = String::new();
    let Some(quote) = chars.next_if(|next| *next == '"' || *next == '\'') else {
        while let Some(next) = chars.next_if(|next| !next.is_whitespace() && *next != '=') {
            text.push(next);
        }
        return (!text.is_empty()).then_some(text);
    };
    loop {
        match chars.next()? {
            end if end == quote => return Some(text),
            '\\' => text.push(match chars.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                other => other,
            }),
            other => text.push(other),
        }
    }
}

/// One line of a properties file, in ASCII. The `java-properties` crate is not used: it writes malformed `\u` escapes, and cannot read
/// surrogate pairs.
pub(crate) fn property_line(name: &str, value: &str) -> String {
    let escaped = |text: &str, reserved: &[u8]| -> String {
        let escape = |(index, unit): (usize, u16)| match u8::try_from(unit) {
            Ok(b'\\') => "\\\\".to_owned(),
            Ok(b'\n') => "\\n".to_owned(),
            Ok(byte @ b' '..=b'~') if !reserved.contains(&byte) && (index, byte) != (0, b' ') => char::from(byte).to_string(),
            _ => format!("\\u{unit:04x}"),
        };
        text.encode_utf16().enumerate().map(escape).collect()
    };
    format!("{}={}\n", escaped(name, b" =:#!"), escaped(value, b""))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nothing(_: &str) -> io::Result<String> {
        Err(io::ErrorKind::NotFound.into())
    }

    fn read(text: &str) -> Result<Security, PropertiesError> {
        Security::of_java_properties(text, nothing)
    }

    const LOGIN: &str = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=";

    #[test]
    fn written_properties_are_read_back() {
        for text in ["", " a = b: c ", "#!", "\\u\\", "\r\n\t\u{1}", "äЖ€😀"] {
            let line = property_line(text, text);
            assert!(line.is_ascii() && matches!(&parse(&line)[..], [entry] if entry.name == text && entry.value == text), "{line}");
        }
    }

    #[test]
    fn a_line_of_jaas_gives_user_and_password() {
        let module = "org.apache.kafka.common.security.scram.ScramLoginModule";
        let rows = [
            (format!("{module} required username=\"ann\" password=\"a \\\"b\\\\ = ;\";"), Some(("ann", "a \"b\\ = ;"))),
            (format!("{module} required \\\n  username='ann' \\\n  password=plain ;"), Some(("ann", "plain"))),
            (format!("{module} required username=\"ann\" password=\"open;"), None),
            (format!("{module} required username=\"ann\" password=\"x\""), None),
            (format!("{module};"), None),
        ];
        for (line, expected) in rows {
            let line = line.replace("\\\n", " ");
            let options = jaas_options(&line);
            let found = options.as_ref().map(|options| (options["username"].as_str(), options["password"].as_str()));
            assert_eq!(found, expected, "{line}");
        }
    }

    #[test]
    fn a_login_is_understood() {
        let security = read(&format!("{LOGIN}module required username=\"ann\" password=\"pencil\";\nclient.id=x\n")).unwrap();
        assert_eq!(security.protocol(), "SASL_PLAINTEXT");
        assert!(!format!("{security:?}").contains("pencil"));
        assert_eq!(read("client.id=x").unwrap().protocol(), "PLAINTEXT");
    }

    #[test]
    fn what_cannot_be_followed_is_refused_without_showing_a_secret() {
        let rows = [
            ("security.protocol=TLS", "`security.protocol` must be PLAINTEXT, SSL"),
            ("security.protocol=SSL", "`ssl.truststore.location` is missing: TLS requires trusted CA certificates"),
            ("security.protocol=SSL\nssl.truststore.location=a.jks", "`ssl.truststore.type` must be PEM"),
            ("security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=a", "`ssl.truststore.location`: a: "),
            ("security.protocol=SSL\nssl.truststore.certificates=x", "the truststore cannot be read as PEM"),
            ("ssl.truststore.password=pencil", "`ssl.truststore.password` is not supported"),
            (
                "security.protocol=SSL\nssl.truststore.certificates=x\nssl.keystore.key=pencil",
                "`ssl.keystore.certificate.chain` is missing",
            ),
            ("security.protocol=SASL_SSL\nssl.truststore.certificates=x", "`sasl.mechanism` is missing: Java's default, GSSAPI"),
            (
                "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=GSSAPI",
                "`sasl.mechanism` must be one of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512",
            ),
            ("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN", "`sasl.jaas.config` is missing"),
            (&format!("{LOGIN}module required username=pencil;"), "`sasl.jaas.config` has no password"),
            (&format!("{LOGIN}pencil"), "`sasl.jaas.config` must have the form"),
            (
                "security.protocol=SSL\nssl.truststore.certificates=x\nssl.endpoint.identification.algorithm=ldap",
                "`ssl.endpoint.identification.algorithm` must be https",
            ),
        ];
        for (text, expected) in rows {
            let error = read(text).unwrap_err().to_string();
            assert!(error.starts_with(expected) && !error.contains("pencil"), "{text}: {error}");
        }
    }
}
