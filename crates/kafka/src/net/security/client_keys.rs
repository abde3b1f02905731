//! Selects the client certificate for a TLS handshake. Called by `tls`.

use std::sync::Arc;

use der::asn1::{BitString, ObjectIdentifier, OctetString};
use der::{Decode, Encode, Sequence};
use pkcs12::safe_bag::PrivateKeyInfo;
use tokio_rustls::rustls::client::ResolvesClientCert;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{Error, SignatureScheme};
use x509_cert::Certificate;
use x509_cert::spki::SubjectPublicKeyInfoOwned;

use super::store::KeyEntry;

#[derive(Debug)]
pub(super) struct ClientKeys(Vec<Arc<CertifiedKey>>);

impl ClientKeys {
    pub(super) fn new(entries: Vec<KeyEntry>, provider: &CryptoProvider) -> Result<Self, Error> {
        entries
            .into_iter()
            .map(|entry| load(entry, provider).map(Arc::new))
            .collect::<Result<_, _>>()
            .map(Self)
    }
}

impl ResolvesClientCert for ClientKeys {
    /// Prefers a key from a CA that the broker names. Otherwise the first is sent, so that the
    /// broker reports why it rejects it.
    fn resolve(&self, authorities: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let issuer = |der: &[u8]| {
            Certificate::from_der(der)
                .and_then(|parsed| parsed.tbs_certificate.issuer.to_der())
                .ok()
        };
        let is_accepted = |key: &&Arc<CertifiedKey>| {
            key.cert
                .iter()
                .filter_map(|der| issuer(der))
                .any(|name| authorities.contains(&&*name))
        };
        self.0.iter().find(is_accepted).or(self.0.first()).cloned()
    }

    fn has_certs(&self) -> bool {
        !self.0.is_empty()
    }
}

pub(super) fn load(
    KeyEntry { chain, key }: KeyEntry,
    provider: &CryptoProvider,
) -> Result<CertifiedKey, Error> {
    let leaf = chain
        .first()
        .and_then(|leaf| Certificate::from_der(leaf).ok());
    let public = leaf.map(|leaf| leaf.tbs_certificate.subject_public_key_info);
    let key = public
        .as_ref()
        .and_then(|public| with_public_key(&key, public))
        .unwrap_or(key);
    let unsupported = |_| {
        Error::General(
            "the key must be RSA of 2048 to 4096 bits, P-256, P-384 or Ed25519, and match the \
             certificate"
                .into(),
        )
    };
    let certified = CertifiedKey::new(
        chain,
        provider
            .key_provider
            .load_private_key(key)
            .map_err(unsupported)?,
    );
    // rustls cannot parse version 1 certificates for its own comparison, but brokers accept them.
    let public = public.and_then(|public| public.to_der().ok());
    if certified
        .key
        .public_key()
        .is_none_or(|derived| Some(derived.as_ref()) != public.as_deref())
    {
        certified.keys_match()?;
    }
    Ok(certified)
}

/// RFC 5915.
#[derive(Sequence)]
struct EcPrivateKey {
    version: u8,
    private_key: OctetString,
    #[asn1(context_specific = "0", optional = "true")]
    curve: Option<ObjectIdentifier>,
    #[asn1(context_specific = "1", optional = "true")]
    public_key: Option<BitString>,
}

/// Completes an EC key that lacks its public half, which Java omits and ring requires. ring checks
/// that the halves match.
fn with_public_key(
    key: &PrivateKeyDer<'_>,
    public: &SubjectPublicKeyInfoOwned,
) -> Option<PrivateKeyDer<'static>> {
    let info = PrivateKeyInfo::from_der(key.secret_der()).ok()?;
    let key = EcPrivateKey::from_der(info.private_key.as_bytes())
        .ok()
        .filter(|key| key.public_key.is_none())?;
    let complete = EcPrivateKey {
        public_key: Some(public.subject_public_key.clone()),
        ..key
    };
    Some(PrivateKeyDer::Sec1(complete.to_der().ok()?.into()))
}
