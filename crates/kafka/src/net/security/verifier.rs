//! Verifies server certificates with webpki, and accepts two more kinds that Java accepts. Called
//! by `tls`.
//!
//! Both require a configured truststore: a certificate that is itself in the truststore, and a host
//! name given only as the common name.

use std::sync::Arc;

use der::Decode;
use der::oid::db::rfc4519::COMMON_NAME;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    self, CertificateError, DigitallySignedStruct, OtherError, SignatureScheme,
};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{BasicConstraints, NameConstraints, SubjectAltName};
use x509_cert::{Certificate, TbsCertificate, Version};

#[derive(Debug, thiserror::Error)]
pub(super) enum Unverifiable {
    #[error(
        "an X.509 version 1 certificate, which is not supported; reissue it with a subjectAltName"
    )]
    Version1,
    #[error("a CA certificate as its own; add that certificate to the truststore")]
    Authority,
}

#[derive(Debug)]
pub(super) struct Verifier {
    pub(super) webpki: Arc<WebPkiServerVerifier>,
    /// Empty if the system CAs are used.
    pub(super) truststore: Vec<CertificateDer<'static>>,
    pub(super) verifies_host: bool,
}

impl Verifier {
    /// Checks trust, validity period and host name, in that order.
    fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        let Err(error) = self
            .webpki
            .verify_server_cert(leaf, intermediates, host, &[], now)
        else {
            return Ok(());
        };
        let Some(fields) = parse(leaf).filter(|_| !is_wrong_host(&error)) else {
            return Err(error);
        };
        let unverifiable = |why| CertificateError::Other(OtherError(Arc::new(why))).into();
        if fields.version == Version::V1 {
            return Err(unverifiable(Unverifiable::Version1));
        }
        if !self.truststore.iter().any(|trusted| trusted == leaf) {
            let is_authority = matches!(
                fields.get::<BasicConstraints>(), Ok(Some((_, constraints))) if constraints.ca
            );
            return Err(if is_authority {
                unverifiable(Unverifiable::Authority)
            } else {
                error
            });
        }
        if now.as_secs() < fields.validity.not_before.to_unix_duration().as_secs() {
            return Err(CertificateError::NotValidYet.into());
        }
        if now.as_secs() > fields.validity.not_after.to_unix_duration().as_secs() {
            return Err(CertificateError::Expired.into());
        }
        verify_server_name(&ParsedCertificate::try_from(leaf)?, host)
    }

    /// webpki does not apply name constraints to the common name, so it counts only if no CA has
    /// any.
    fn accepts_common_name(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
    ) -> bool {
        let is_unconstrained = |der: &CertificateDer<'_>| {
            parse(der).is_some_and(|fields| matches!(fields.get::<NameConstraints>(), Ok(None)))
        };
        !self.truststore.is_empty()
            && parse(leaf).is_some_and(|fields| has_common_name(&fields, host))
            && self.truststore.iter().all(is_unconstrained)
            && intermediates.iter().all(is_unconstrained)
    }
}

fn parse(der: &CertificateDer<'_>) -> Option<TbsCertificate> {
    Certificate::from_der(der)
        .ok()
        .map(|certificate| certificate.tbs_certificate)
}

fn is_wrong_host(error: &rustls::Error) -> bool {
    matches!(
        error,
        rustls::Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }
        )
    )
}

/// Java's rule: the most specific common name counts for a DNS name, unless the certificate lists
/// DNS names.
fn has_common_name(fields: &TbsCertificate, host: &ServerName<'_>) -> bool {
    let (ServerName::DnsName(host), Ok(alternatives)) = (host, fields.get::<SubjectAltName>())
    else {
        return false;
    };
    if alternatives.is_some_and(|(_, names)| {
        names
            .0
            .iter()
            .any(|name| matches!(name, GeneralName::DnsName(_)))
    }) {
        return false;
    }
    let mut attributes = fields.subject.0.iter().flat_map(|part| part.0.iter());
    let Some(name) = attributes.rfind(|attribute| attribute.oid == COMMON_NAME) else {
        return false;
    };
    let name = name.value.value();
    let host = host.as_ref();
    match name.strip_prefix(b"*.") {
        Some(domain) => host.split_once('.').is_some_and(|(_, rest)| {
            rest.contains('.') && domain.eq_ignore_ascii_case(rest.as_bytes())
        }),
        None => name.eq_ignore_ascii_case(host.as_bytes()),
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        match self.verify(leaf, intermediates, host, now) {
            Err(error)
                if is_wrong_host(&error)
                    && (!self.verifies_host
                        || self.accepts_common_name(leaf, intermediates, host)) => {}
            other => other?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.webpki
            .verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.webpki
            .verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}
