//! PKCS12 stores (RFC 7292), as keytool and OpenSSL write them.

use cms::content_info::ContentInfo;
use cms::encrypted_data::EncryptedData;
use der::asn1::{ObjectIdentifier, OctetString};
use der::oid::db::rfc5911::{ID_DATA, ID_ENCRYPTED_DATA};
use der::oid::db::rfc5912::{ID_SHA_1, ID_SHA_256, ID_SHA_384, ID_SHA_512};
use der::{AnyRef, Decode};
use pkcs12::cert_type::CertBag;
use pkcs12::kdf::{Pkcs12KeyType, derive_key_utf8};
use pkcs12::mac_data::MacData;
use pkcs12::pfx::Pfx;
use pkcs12::safe_bag::{SafeBag, SafeContents};
use pkcs12::{PKCS_12_CERT_BAG_OID, PKCS_12_KEY_BAG_OID, PKCS_12_PKCS8_KEY_BAG_OID};
use ring::hmac;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_cert::Certificate;
use x509_cert::attr::Attribute;

use super::{KeyEntry, StoreError, pbe};

/// The attribute that pairs a key with its certificate.
const LOCAL_KEY_ID: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.9.21");
/// The longest certificate chain that is assembled.
const CHAIN_MAX: usize = 10;

pub(super) struct Store {
    certificates: Vec<(Option<Attribute>, CertificateDer<'static>)>,
    keys: Vec<SafeBag>,
}

impl Store {
    pub(super) fn open(bytes: &[u8], password: Option<&str>) -> Result<Self, StoreError> {
        let pfx = Pfx::from_der(bytes).map_err(|_| match Certificate::from_der(bytes) {
            Ok(_) => StoreError::Unsupported("a DER certificate outside a store".to_owned()),
            Err(_) => StoreError::Corrupt,
        })?;
        let content = pfx.auth_safe.content.decode_as::<OctetString>()?;
        if let (Some(mac), Some(password)) = (&pfx.mac_data, password) {
            verify(mac, content.as_bytes(), password)?;
        }
        let mut store = Self {
            certificates: Vec::new(),
            keys: Vec::new(),
        };
        for safe in Vec::<ContentInfo>::from_der(content.as_bytes())? {
            for bag in bags(&safe, password.unwrap_or_default())? {
                match bag.bag_id {
                    PKCS_12_CERT_BAG_OID => {
                        let certificate = CertBag::from_der(value(&bag)?)?.cert_value.into_bytes();
                        store.certificates.push((key_id(&bag), certificate.into()));
                    }
                    PKCS_12_KEY_BAG_OID | PKCS_12_PKCS8_KEY_BAG_OID => store.keys.push(bag),
                    _ => {}
                }
            }
        }
        Ok(store)
    }

    pub(super) fn certificates(self) -> Vec<CertificateDer<'static>> {
        self.certificates
            .into_iter()
            .map(|(_, certificate)| certificate)
            .collect()
    }

    pub(super) fn keys(&self, password: &str) -> Result<Vec<KeyEntry>, StoreError> {
        let entry = |bag: &SafeBag| {
            let key = match bag.bag_id {
                PKCS_12_KEY_BAG_OID => PrivateKeyDer::Pkcs8(value(bag)?.to_vec().into()),
                _ => pbe::private_key(value(bag)?, password)?,
            };
            Ok(KeyEntry {
                chain: self.chain(key_id(bag).as_ref())?,
                key,
            })
        };
        self.keys.iter().map(entry).collect()
    }

    /// The certificate with this key ID, followed by its issuers.
    fn chain(
        &self,
        key_id: Option<&Attribute>,
    ) -> Result<Vec<CertificateDer<'static>>, StoreError> {
        let (_, leaf) = self
            .certificates
            .iter()
            .find(|(id, _)| id.as_ref() == key_id)
            .ok_or(StoreError::Empty)?;
        let parse = |der: &CertificateDer<'_>| {
            Certificate::from_der(der)
                .ok()
                .map(|parsed| parsed.tbs_certificate)
        };
        let mut chain = vec![leaf.clone()];
        while let Some(last) = chain
            .last()
            .and_then(parse)
            .filter(|last| last.issuer != last.subject && chain.len() < CHAIN_MAX)
        {
            let mut all = self.certificates.iter().map(|(_, der)| der);
            let Some(issuer) =
                all.find(|der| parse(der).is_some_and(|other| other.subject == last.issuer))
            else {
                break;
            };
            chain.push(issuer.clone());
        }
        Ok(chain)
    }
}

fn verify(data: &MacData, content: &[u8], password: &str) -> Result<(), StoreError> {
    type Derive = fn(&str, &[u8], Pkcs12KeyType, i32, usize) -> der::Result<Vec<u8>>;
    let (derive, algorithm): (Derive, _) = match data.mac.algorithm.oid {
        ID_SHA_1 => (
            derive_key_utf8::<sha1::Sha1>,
            hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
        ),
        ID_SHA_256 => (derive_key_utf8::<sha2::Sha256>, hmac::HMAC_SHA256),
        ID_SHA_384 => (derive_key_utf8::<sha2::Sha384>, hmac::HMAC_SHA384),
        ID_SHA_512 => (derive_key_utf8::<sha2::Sha512>, hmac::HMAC_SHA512),
        other => {
            return Err(StoreError::Unsupported(format!(
                "the MAC algorithm {other}"
            )));
        }
    };
    pbe::check_iterations(data.iterations)?;
    let key = derive(
        password,
        data.mac_salt.as_bytes(),
        Pkcs12KeyType::Mac,
        data.iterations,
        algorithm.digest_algorithm().output_len(),
    )?;
    hmac::verify(
        &hmac::Key::new(algorithm, &key),
        content,
        data.mac.digest.as_bytes(),
    )
    .map_err(|_| StoreError::StorePassword)
}

fn bags(safe: &ContentInfo, password: &str) -> Result<SafeContents, StoreError> {
    match safe.content_type {
        ID_DATA => Ok(SafeContents::from_der(
            safe.content.decode_as::<OctetString>()?.as_bytes(),
        )?),
        ID_ENCRYPTED_DATA => {
            let info = safe.content.decode_as::<EncryptedData>()?.enc_content_info;
            let plain = pbe::decrypt(
                &info.content_enc_alg,
                info.encrypted_content
                    .ok_or(StoreError::Corrupt)?
                    .as_bytes(),
                password,
            )?;
            plain
                .and_then(|plain| SafeContents::from_der(&plain).ok())
                .ok_or(StoreError::StorePassword)
        }
        other => Err(StoreError::Unsupported(format!("the content type {other}"))),
    }
}

/// A bag's value without its explicit tag.
fn value(bag: &SafeBag) -> der::Result<&[u8]> {
    AnyRef::from_der(&bag.bag_value).map(AnyRef::value)
}

fn key_id(bag: &SafeBag) -> Option<Attribute> {
    bag.bag_attributes
        .as_ref()?
        .iter()
        .find(|attribute| attribute.oid == LOCAL_KEY_ID)
        .cloned()
}
