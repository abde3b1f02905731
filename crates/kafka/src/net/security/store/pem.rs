//! PEM as Kafka reads it: with any white space, or none, between the parts. A properties file joins
//! continued lines into one, which line-based parsers reject.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::{StoreError, pbe};

/// The label and body of each section.
fn sections(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split("-----BEGIN ")
        .skip(1)
        .filter_map(|section| section.split_once("-----"))
}

fn decode(body: &str) -> Option<Vec<u8>> {
    let (encoded, _) = body.split_once("-----END ")?;
    BASE64
        .decode(encoded.split_whitespace().collect::<String>())
        .ok()
}

/// All certificates, of which there must be at least one.
pub(in super::super) fn certificates(
    text: &str,
) -> Result<Vec<CertificateDer<'static>>, StoreError> {
    let found = sections(text)
        .filter(|(label, _)| *label == "CERTIFICATE")
        .map(|(_, body)| decode(body).map(CertificateDer::from));
    match found.collect::<Option<Vec<_>>>() {
        None => Err(StoreError::Pem(
            "a CERTIFICATE section has invalid base64 or no END marker",
        )),
        Some(found) if found.is_empty() => Err(StoreError::Pem("no CERTIFICATE section found")),
        Some(found) => Ok(found),
    }
}

/// The first private key. The password applies if it is encrypted.
pub(in super::super) fn private_key(
    text: &str,
    password: &str,
) -> Result<PrivateKeyDer<'static>, StoreError> {
    const NO_KEY: StoreError = StoreError::Pem("no valid PRIVATE KEY section found");
    let (label, body) = sections(text)
        .find(|(label, _)| label.ends_with("PRIVATE KEY"))
        .ok_or(NO_KEY)?;
    if body.contains("Proc-Type:") {
        return Err(StoreError::Unsupported(
            "an encrypted key that is not PKCS #8".to_owned(),
        ));
    }
    let der = decode(body).ok_or(NO_KEY)?;
    match label {
        "PRIVATE KEY" => Ok(PrivateKeyDer::Pkcs8(der.into())),
        "RSA PRIVATE KEY" => Ok(PrivateKeyDer::Pkcs1(der.into())),
        "EC PRIVATE KEY" => Ok(PrivateKeyDer::Sec1(der.into())),
        "ENCRYPTED PRIVATE KEY" if password.is_empty() => Err(StoreError::KeyPassword),
        "ENCRYPTED PRIVATE KEY" => pbe::private_key(&der, password),
        _ => Err(NO_KEY),
    }
}

/// One section, with lines of 64 characters.
pub(in super::super) fn section(label: &str, der: &[u8]) -> String {
    let lines: String = der
        .chunks(48)
        .map(|line| BASE64.encode(line) + "\n")
        .collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

pub(in super::super) fn key_as_pem(key: &PrivateKeyDer<'_>) -> String {
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    section(label, key.secret_der())
}
