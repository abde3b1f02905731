//! Java's JKS format (`sun.security.provider.JavaKeyStore`).
//!
//! The `jks` crate is not used: it allocates by unchecked lengths and panics on truncated keys.

use bytes::{Buf, BufMut, TryGetError};
use der::Decode;
use pkcs12::pbe_params::EncryptedPrivateKeyInfo;
use ring::digest::{Context, Digest, SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::{KeyEntry, StoreError};

const MAGIC: u32 = 0xfeed_feed;
const VERSION: u32 = 2;
const KEY_TAG: u32 = 1;
const CERTIFICATE_TAG: u32 = 2;
/// The constant that Java mixes into the integrity hash.
const WHITENER: &[u8] = b"Mighty Aphrodite";

pub(super) struct Store<'a> {
    pub(super) certificates: Vec<CertificateDer<'static>>,
    /// Each encrypted key, and the range of `certificates` that is its chain.
    keys: Vec<(&'a [u8], std::ops::Range<usize>)>,
}

impl From<TryGetError> for StoreError {
    fn from(_: TryGetError) -> Self {
        Self::Corrupt
    }
}

impl<'a> Store<'a> {
    pub(super) fn open(bytes: &'a [u8], password: Option<&str>) -> Result<Self, StoreError> {
        let (body, hash) = bytes
            .split_last_chunk::<SHA1_OUTPUT_LEN>()
            .ok_or(StoreError::Corrupt)?;
        let mut rest = body;
        let _magic = rest.try_get_u32()?;
        let version = rest.try_get_u32()?;
        let count = rest.try_get_u32()?;
        if version != VERSION {
            return Err(StoreError::Unsupported(format!("JKS version {version}")));
        }
        let mut store = Self {
            certificates: Vec::new(),
            keys: Vec::new(),
        };
        for _ in 0..count {
            store.read_entry(&mut rest)?;
        }
        match password {
            Some(password) if sha1(password, &[WHITENER, body]).as_ref() != hash => {
                Err(StoreError::StorePassword)
            }
            _ => Ok(store),
        }
    }

    fn read_entry(&mut self, rest: &mut &'a [u8]) -> Result<(), StoreError> {
        let tag = rest.try_get_u32()?;
        let _alias = field(rest, 2)?;
        let _created_ms = rest.try_get_u64()?;
        let (key, count) = match tag {
            KEY_TAG => (Some(field(rest, 4)?), rest.try_get_u32()?),
            CERTIFICATE_TAG => (None, 1),
            _ => return Err(StoreError::Corrupt),
        };
        let first = self.certificates.len();
        for _ in 0..count {
            let _type = field(rest, 2)?;
            let certificate = field(rest, 4)?;
            self.certificates.push(certificate.to_vec().into());
        }
        self.keys
            .extend(key.map(|key| (key, first..self.certificates.len())));
        Ok(())
    }

    pub(super) fn keys(self, password: &str) -> Result<Vec<KeyEntry>, StoreError> {
        let entry = |(key, chain)| {
            Ok(KeyEntry {
                chain: Vec::from(&self.certificates[chain]),
                key: decrypt(key, password)?,
            })
        };
        self.keys.into_iter().map(entry).collect()
    }
}

/// A store with these trusted certificates.
pub(in super::super) fn truststore(certificates: &[CertificateDer<'_>], password: &str) -> Vec<u8> {
    let mut store = [MAGIC, VERSION, certificates.len() as u32]
        .map(u32::to_be_bytes)
        .concat();
    for (alias, certificate) in certificates.iter().enumerate() {
        store.put_u32(CERTIFICATE_TAG);
        put_field(&mut store, 2, alias.to_string().as_bytes());
        // The time of its creation.
        store.put_u64(0);
        put_field(&mut store, 2, b"X.509");
        put_field(&mut store, 4, certificate);
    }
    let hash = sha1(password, &[WHITENER, &store]);
    [&store, hash.as_ref()].concat()
}

fn put_field(store: &mut Vec<u8>, length_bytes: usize, field: &[u8]) {
    store.put_uint(field.len() as u64, length_bytes);
    store.put_slice(field);
}

/// Reads a field with a length prefix of `length_bytes` bytes.
fn field<'a>(rest: &mut &'a [u8], length_bytes: usize) -> Result<&'a [u8], StoreError> {
    let length =
        usize::try_from(rest.try_get_uint(length_bytes)?).map_err(|_| StoreError::Corrupt)?;
    rest.split_off(..length).ok_or(StoreError::Corrupt)
}

/// Java's `KeyProtector`: a salt, the key XORed with a chain of hashes, and a hash of the key.
fn decrypt(protected: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, StoreError> {
    let info = EncryptedPrivateKeyInfo::from_der(protected)?;
    let (salt, rest) = info
        .encrypted_data
        .as_bytes()
        .split_first_chunk::<SHA1_OUTPUT_LEN>()
        .ok_or(StoreError::Corrupt)?;
    let (encrypted, hash) = rest
        .split_last_chunk::<SHA1_OUTPUT_LEN>()
        .ok_or(StoreError::Corrupt)?;
    let mut key = encrypted.to_vec();
    let mut pad = sha1(password, &[salt]);
    for block in key.chunks_mut(SHA1_OUTPUT_LEN) {
        for (byte, pad) in block.iter_mut().zip(pad.as_ref()) {
            *byte ^= pad;
        }
        pad = sha1(password, &[pad.as_ref()]);
    }
    if sha1(password, &[&key]).as_ref() == hash {
        Ok(PrivateKeyDer::Pkcs8(key.into()))
    } else {
        Err(StoreError::KeyPassword)
    }
}

/// The hash of the password in UTF-16, followed by `parts`.
fn sha1(password: &str, parts: &[&[u8]]) -> Digest {
    let mut context = Context::new(&SHA1_FOR_LEGACY_USE_ONLY);
    for unit in password.encode_utf16() {
        context.update(&unit.to_be_bytes());
    }
    for part in parts {
        context.update(part);
    }
    context.finish()
}
