//! The keys and signatures of SCRAM (RFC 5802), which both sides of an exchange compute.

use std::num::NonZeroU32;

use ring::{digest, hmac, pbkdf2};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ScramHash {
    Sha256,
    Sha512,
}

impl ScramHash {
    pub(crate) fn salted(self, password: &str, salt: &[u8], iterations: NonZeroU32) -> Vec<u8> {
        let derivation = match self {
            Self::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Self::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        };
        let mut salted = vec![0; self.algorithm().digest_algorithm().output_len()];
        pbkdf2::derive(
            derivation,
            iterations,
            salt,
            password.as_bytes(),
            &mut salted,
        );
        salted
    }

    fn algorithm(self) -> hmac::Algorithm {
        match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        }
    }
}

#[derive(derive_more::Debug)]
#[debug("[hidden]")]
pub(crate) struct ScramKeys {
    client: hmac::Tag,
    stored: hmac::Key,
    server: hmac::Key,
}

impl ScramKeys {
    pub(crate) fn new(hash: ScramHash, salted_password: &[u8]) -> Self {
        let algorithm = hash.algorithm();
        let salted = hmac::Key::new(algorithm, salted_password);
        let client = hmac::sign(&salted, b"Client Key");
        Self {
            client,
            stored: hmac::Key::new(
                algorithm,
                digest::digest(algorithm.digest_algorithm(), client.as_ref()).as_ref(),
            ),
            server: hmac::Key::new(algorithm, hmac::sign(&salted, b"Server Key").as_ref()),
        }
    }

    pub(crate) fn client_proof(&self, auth_message: &str) -> Vec<u8> {
        let signature = hmac::sign(&self.stored, auth_message.as_bytes());
        self.client
            .as_ref()
            .iter()
            .zip(signature.as_ref())
            .map(|(key, byte)| key ^ byte)
            .collect()
    }

    pub(crate) fn server_signature(&self, auth_message: &str) -> hmac::Tag {
        hmac::sign(&self.server, auth_message.as_bytes())
    }

    /// Compares in constant time.
    pub(crate) fn is_server_signature(&self, auth_message: &str, signature: &[u8]) -> bool {
        hmac::verify(&self.server, auth_message.as_bytes(), signature).is_ok()
    }
}
