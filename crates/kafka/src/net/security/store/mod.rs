//! Reads certificates and private keys from JKS, PKCS12 and PEM stores. Pure. Called by `java` and
//! `tls`.
//!
//! The format is detected from the content, because Java reads JKS and PKCS12 whichever of the two
//! `ssl.*.type` names.

pub(super) mod jks;
mod pbe;
pub(super) mod pem;
mod pkcs12;

use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// A private key and its certificate chain, leaf first.
#[derive(Debug)]
pub(super) struct KeyEntry {
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(super) key: PrivateKeyDer<'static>,
}

/// Why a store cannot be read. No message quotes its content.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum StoreError {
    #[error("the file is not a JKS, PKCS12 or PEM store")]
    UnknownFormat,
    #[error("the store is truncated, corrupt or not DER-encoded")]
    Corrupt,
    #[error("the store password is wrong or missing")]
    StorePassword,
    #[error("it is encrypted, and `ssl.key.password` is wrong or missing")]
    KeyPassword,
    #[error("{0} is not supported; convert it with keytool or openssl")]
    Unsupported(String),
    #[error(
        "the store requires more than {} password hash iterations",
        pbe::ITERATIONS_MAX
    )]
    TooManyIterations,
    #[error("the store contains no certificate")]
    Empty,
    #[error("{0}")]
    Pem(&'static str),
}

impl From<der::Error> for StoreError {
    fn from(_: der::Error) -> Self {
        Self::Corrupt
    }
}

enum Format {
    Jks,
    Pkcs12,
    Pem,
}

fn format_of(bytes: &[u8]) -> Result<Format, StoreError> {
    match bytes {
        [0xfe, 0xed, 0xfe, 0xed, ..] => Ok(Format::Jks),
        [0xce, 0xce, 0xce, 0xce, ..] => Err(StoreError::Unsupported("the JCEKS format".to_owned())),
        // A DER sequence too long for a one-byte length, which is not valid text.
        [0x30, 0x80..=0x84, ..] => Ok(Format::Pkcs12),
        _ if String::from_utf8_lossy(bytes).contains("-----BEGIN ") => Ok(Format::Pem),
        _ => Err(StoreError::UnknownFormat),
    }
}

/// Every certificate in a truststore. As in Java, integrity is checked only if there is a password.
pub(super) fn certificates(
    bytes: &[u8],
    password: Option<&str>,
) -> Result<Vec<CertificateDer<'static>>, StoreError> {
    let found = match format_of(bytes)? {
        Format::Jks => jks::Store::open(bytes, password)?.certificates,
        Format::Pkcs12 => pkcs12::Store::open(bytes, password)?.certificates(),
        Format::Pem => pem::certificates(&String::from_utf8_lossy(bytes))?,
    };
    if found.is_empty() {
        Err(StoreError::Empty)
    } else {
        Ok(found)
    }
}

/// Every private key in a keystore. As in Java, the key password defaults to the store password.
pub(super) fn keys(
    bytes: &[u8],
    password: Option<&str>,
    key_password: Option<&str>,
) -> Result<Vec<KeyEntry>, StoreError> {
    let key_password = key_password.or(password).unwrap_or_default();
    match format_of(bytes)? {
        Format::Jks => jks::Store::open(bytes, password)?.keys(key_password),
        Format::Pkcs12 => pkcs12::Store::open(bytes, password)?.keys(key_password),
        Format::Pem => {
            let text = String::from_utf8_lossy(bytes);
            Ok(vec![KeyEntry {
                chain: pem::certificates(&text)?,
                key: pem::private_key(&text, key_password)?,
            }])
        }
    }
}
