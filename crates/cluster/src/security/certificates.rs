//! A per-run certificate authority and the certificates that it signs.

use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};

use crate::ClusterError;
use chaos_kafka::net::security::{ClientCertificate, Secret};

/// A certificate authority whose key exists only in memory.
#[derive(derive_more::Debug)]
#[debug("Authority")]
pub(crate) struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

impl Authority {
    pub(crate) fn new() -> Result<Self, ClusterError> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate().map_err(failed)?;
        // A client that knows another CA of the same name would report a bad signature instead of
        // an unknown issuer.
        let id = crc32c::crc32c(key.public_key_raw());
        params.distinguished_name.push(
            DnType::CommonName,
            format!("chaos: the authority of one run, {id:08x}"),
        );
        let pem = params.self_signed(&key).map_err(failed)?.pem();
        Ok(Self {
            issuer: Issuer::new(params, key),
            pem,
        })
    }

    pub(crate) fn pem(&self) -> String {
        self.pem.clone()
    }

    /// A node certificate for these names and addresses. It also allows client authentication,
    /// because nodes connect to each other.
    pub(crate) fn node(
        &self,
        names: &[String],
        valid_until: Option<Duration>,
    ) -> Result<ClientCertificate, ClusterError> {
        let mut params = CertificateParams::new(names).map_err(failed)?;
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        if let Some(until) = valid_until {
            params.not_after = date_time_ymd(1970, 1, 1) + until;
        }
        self.sign(params, "chaos-node")
    }

    pub(super) fn client(&self, name: &str) -> Result<ClientCertificate, ClusterError> {
        let mut params = CertificateParams::default();
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(params, name)
    }

    fn sign(
        &self,
        mut params: CertificateParams,
        name: &str,
    ) -> Result<ClientCertificate, ClusterError> {
        params.distinguished_name.push(DnType::CommonName, name);
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // Python 3.13 requires it.
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate().map_err(failed)?;
        let chain = params.signed_by(&key, &self.issuer).map_err(failed)?.pem();
        Ok(ClientCertificate {
            chain,
            key: Secret::new(key.serialize_pem()),
        })
    }
}

#[allow(clippy::needless_pass_by_value, reason = "what `map_err` takes")]
fn failed(error: rcgen::Error) -> ClusterError {
    ClusterError::Secret {
        what: "certificates",
        reason: error.to_string(),
    }
}
