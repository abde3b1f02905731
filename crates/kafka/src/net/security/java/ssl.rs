//! The `ssl.*` properties.

use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::{self, SupportedCipherSuite};

use super::{Properties, PropertiesError, ReadFile};
use crate::net::security::store::{self, KeyEntry, StoreError};
use crate::net::security::tls::{Tls, pem_key, pem_truststore};

const HOST_CHECK: &str = "ssl.endpoint.identification.algorithm";
const VERSIONS: &str = "ssl.enabled.protocols";
const CIPHER_SUITES: &str = "ssl.cipher.suites";
const TRUSTED: &str = "ssl.truststore.certificates";
const CHAIN: &str = "ssl.keystore.certificate.chain";
const KEY: &str = "ssl.keystore.key";
const KEY_PASSWORD: &str = "ssl.key.password";

/// The properties of a store file.
struct StoreNames {
    location: &'static str,
    kind: &'static str,
    password: &'static str,
}

const TRUSTSTORE: StoreNames = StoreNames {
    location: "ssl.truststore.location",
    kind: "ssl.truststore.type",
    password: "ssl.truststore.password",
};
const KEYSTORE: StoreNames = StoreNames {
    location: "ssl.keystore.location",
    kind: "ssl.keystore.type",
    password: "ssl.keystore.password",
};

const KNOWN: [&str; 13] = [
    HOST_CHECK,
    VERSIONS,
    CIPHER_SUITES,
    TRUSTED,
    CHAIN,
    KEY,
    KEY_PASSWORD,
    TRUSTSTORE.location,
    TRUSTSTORE.kind,
    TRUSTSTORE.password,
    KEYSTORE.location,
    KEYSTORE.kind,
    KEYSTORE.password,
];
/// Properties that affect only brokers or the JVM, by prefix.
const IRRELEVANT: [&str; 8] = [
    "ssl.protocol",
    "ssl.provider",
    "ssl.keymanager.algorithm",
    "ssl.trustmanager.algorithm",
    "ssl.secure.random.implementation",
    "ssl.client.auth",
    "ssl.principal.mapping.rules",
    "ssl.allow.",
];

pub(super) fn read(properties: &Properties, read: ReadFile<'_>) -> Result<Tls, PropertiesError> {
    properties.check_names("ssl.", &KNOWN, &IRRELEVANT)?;
    let verifies_host = match properties.get(HOST_CHECK) {
        None => true,
        Some("") => false,
        Some(name) if name.eq_ignore_ascii_case("https") => true,
        Some(_) => return Err(properties.invalid(HOST_CHECK, "must be https or empty")),
    };
    let cipher_suites = cipher_suites(properties)?;
    let keys = keys(properties, read)?;
    Ok(Tls {
        truststore: truststore(properties, read)?,
        keys,
        verifies_host,
        cipher_suites,
    })
}

fn truststore(
    properties: &Properties,
    read: ReadFile<'_>,
) -> Result<Option<Vec<CertificateDer<'static>>>, PropertiesError> {
    match properties.get(TRUSTED) {
        Some(pem) => Ok(Some(pem_truststore(pem)?)),
        None => TRUSTSTORE.open(properties, read, store::certificates),
    }
}

fn keys(properties: &Properties, read: ReadFile<'_>) -> Result<Vec<KeyEntry>, PropertiesError> {
    let key_password = password(properties, KEY_PASSWORD);
    match (properties.get(CHAIN), properties.get(KEY)) {
        (Some(chain), Some(key)) => {
            Ok(vec![pem_key(chain, key, key_password.unwrap_or_default())?])
        }
        (Some(_), None) => Err(PropertiesError::Missing {
            name: KEY,
            why: "a client certificate requires a private key",
        }),
        (None, Some(_)) => Err(PropertiesError::Missing {
            name: CHAIN,
            why: "a private key requires a client certificate",
        }),
        (None, None) => Ok(KEYSTORE
            .open(properties, read, |bytes, password| {
                store::keys(bytes, password, key_password)
            })?
            .unwrap_or_default()),
    }
}

fn password<'a>(properties: &'a Properties, name: &str) -> Option<&'a str> {
    properties.get(name).filter(|password| !password.is_empty())
}

impl StoreNames {
    /// Decodes the file, if one is specified.
    fn open<T>(
        &self,
        properties: &Properties,
        read: ReadFile<'_>,
        decode: impl Fn(&[u8], Option<&str>) -> Result<T, StoreError>,
    ) -> Result<Option<T>, PropertiesError> {
        if properties.get(self.kind).is_some_and(|kind| {
            !["JKS", "PKCS12", "PEM"].contains(&kind.to_ascii_uppercase().as_str())
        }) {
            return Err(properties.invalid(self.kind, "must be JKS, PKCS12 or PEM"));
        }
        let Some(path) = properties.get(self.location) else {
            return Ok(None);
        };
        let unusable = |source| PropertiesError::File {
            name: self.location,
            path: path.to_owned(),
            source,
        };
        match decode(
            &read(path).map_err(unusable)?,
            password(properties, self.password),
        ) {
            Ok(content) => Ok(Some(content)),
            Err(StoreError::StorePassword) if properties.get(self.password).is_none() => {
                Err(PropertiesError::Missing {
                    name: self.password,
                    why: "the store is encrypted",
                })
            }
            Err(StoreError::StorePassword) => {
                Err(properties.invalid(self.password, format!("is wrong for {path}")))
            }
            Err(error) => Err(unusable(std::io::Error::other(error))),
        }
    }
}

/// The supported suites that the lists of versions and suites allow. An empty list allows all.
fn cipher_suites(properties: &Properties) -> Result<Vec<SupportedCipherSuite>, PropertiesError> {
    let allows = |property, name: &str| {
        properties.get(property).is_none_or(|list| {
            list.is_empty()
                || list
                    .split(',')
                    .any(|item| item.trim().eq_ignore_ascii_case(name))
        })
    };
    let mut suites = rustls::crypto::ring::DEFAULT_CIPHER_SUITES.to_vec();
    suites.retain(|suite| {
        allows(
            VERSIONS,
            if suite.tls13().is_some() {
                "TLSv1.3"
            } else {
                "TLSv1.2"
            },
        )
    });
    if suites.is_empty() {
        return Err(properties.invalid(VERSIONS, "must include TLSv1.2 or TLSv1.3"));
    }
    suites.retain(|suite| {
        suite
            .suite()
            .as_str()
            .is_some_and(|name| allows(CIPHER_SUITES, &name.replace("TLS13_", "TLS_")))
    });
    if suites.is_empty() {
        return Err(properties.invalid(
            CIPHER_SUITES,
            "must include a TLS 1.3 suite, or an ECDHE suite with AES-GCM or ChaCha20",
        ));
    }
    Ok(suites)
}
