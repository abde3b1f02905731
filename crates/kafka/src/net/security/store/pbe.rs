//! Password-based encryption of keys and certificates: PBES2, and the 3DES and RC2 schemes of older
//! Java and OpenSSL releases.

use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockDecryptMut, InnerIvInit, KeyInit};
use der::{Decode, Encode};
use pkcs12::kdf::{Pkcs12KeyType, derive_key_utf8};
use pkcs12::pbe_params::{EncryptedPrivateKeyInfo, Pkcs12PbeParams};
use pkcs12::safe_bag::PrivateKeyInfo;
use pkcs12::{
    PKCS_12_PBE_WITH_SHAAND3_KEY_TRIPLE_DES_CBC as TRIPLE_DES,
    PKCS_12_PBEWITH_SHAAND40_BIT_RC2_CBC as RC2_40,
};
use sha1::Sha1;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use x509_cert::spki::AlgorithmIdentifierOwned;

use super::StoreError;

/// keytool uses 10,000 and OpenSSL 2,048.
pub(super) const ITERATIONS_MAX: i64 = 1_000_000;

pub(super) fn check_iterations(count: impl Into<i64>) -> Result<(), StoreError> {
    if count.into() > ITERATIONS_MAX {
        Err(StoreError::TooManyIterations)
    } else {
        Ok(())
    }
}

/// Decrypts a PKCS #8 `EncryptedPrivateKeyInfo`.
pub(super) fn private_key(
    encrypted: &[u8],
    password: &str,
) -> Result<PrivateKeyDer<'static>, StoreError> {
    let info = EncryptedPrivateKeyInfo::from_der(encrypted)?;
    let key = decrypt(
        &info.encryption_algorithm,
        info.encrypted_data.as_bytes(),
        password,
    )?;
    // One wrong password in 256 gives valid padding.
    let key = key
        .filter(|key| PrivateKeyInfo::from_der(key).is_ok())
        .ok_or(StoreError::KeyPassword)?;
    Ok(PrivateKeyDer::Pkcs8(key.into()))
}

/// The plaintext, or `None` if its padding shows that the password is wrong.
pub(super) fn decrypt(
    algorithm: &AlgorithmIdentifierOwned,
    data: &[u8],
    password: &str,
) -> Result<Option<Vec<u8>>, StoreError> {
    let unsupported =
        || StoreError::Unsupported(format!("the encryption scheme {}", algorithm.oid));
    let parameters = algorithm
        .parameters
        .as_ref()
        .ok_or_else(unsupported)?
        .to_der()?;
    if algorithm.oid == pkcs5::pbes2::PBES2_OID {
        let scheme = pkcs5::pbes2::Parameters::from_der(&parameters).map_err(|_| unsupported())?;
        check_iterations(scheme.kdf.pbkdf2().ok_or_else(unsupported)?.iteration_count)?;
        return Ok(scheme.decrypt(password, data).ok());
    }
    let derive = |kind, bytes| {
        let Pkcs12PbeParams { salt, iterations } = Pkcs12PbeParams::from_der(&parameters)?;
        check_iterations(iterations)?;
        Ok::<_, StoreError>(derive_key_utf8::<Sha1>(
            password,
            salt.as_bytes(),
            kind,
            iterations,
            bytes,
        )?)
    };
    match algorithm.oid {
        TRIPLE_DES => decrypt_cbc::<des::TdesEde3>(
            &derive(Pkcs12KeyType::EncryptionKey, 24)?,
            &derive(Pkcs12KeyType::Iv, 8)?,
            data,
        ),
        RC2_40 => decrypt_cbc::<rc2::Rc2>(
            &derive(Pkcs12KeyType::EncryptionKey, 5)?,
            &derive(Pkcs12KeyType::Iv, 8)?,
            data,
        ),
        _ => Err(unsupported()),
    }
}

fn decrypt_cbc<C>(key: &[u8], iv: &[u8], data: &[u8]) -> Result<Option<Vec<u8>>, StoreError>
where
    C: BlockDecryptMut + cbc::cipher::BlockCipher + KeyInit,
{
    let decryptor =
        C::new_from_slice(key).and_then(|cipher| cbc::Decryptor::inner_iv_slice_init(cipher, iv));
    Ok(decryptor
        .map_err(|_| StoreError::Corrupt)?
        .decrypt_padded_vec_mut::<Pkcs7>(data)
        .ok())
}
