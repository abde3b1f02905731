//! The client side of SCRAM (RFC 5802, RFC 7677) as Kafka implements it: no channel binding, and
//! passwords as plain UTF-8.
//!
//! No general-purpose library is used, because Kafka does not apply SASLprep to names and passwords
//! (see `ScramFormatter.normalize`).

use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use parking_lot::Mutex;
use ring::rand::SecureRandom;

use super::sasl::{Credentials, Mechanism};
use super::secret::Secret;
use crate::wire::scram::{ScramHash, ScramKeys};

/// As in Java, fewer iterations are rejected.
const ITERATIONS_MIN: u32 = 4096;
/// Limits the CPU time that a fake broker can make the client spend.
const ITERATIONS_MAX: u32 = 1_000_000;
const NONCE_BYTES: usize = 24;

/// Why a SCRAM exchange failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScramError {
    /// An attribute of the broker's message is missing or malformed.
    #[error("`{0}` is missing or malformed in the broker's SCRAM message")]
    Malformed(char),
    /// The broker's nonce does not begin with the client's.
    #[error("the broker's nonce does not match the client's")]
    ForeignNonce,
    /// Too few iterations, or too many.
    #[error(
        "the broker requires {0} iterations; the supported range is {ITERATIONS_MIN} to \
         {ITERATIONS_MAX}"
    )]
    Iterations(u32),
    /// The broker returned an error.
    #[error("the broker returned an error: {0}")]
    Reported(String),
    /// The broker failed to prove that it knows the password.
    #[error("the broker's SCRAM server signature is invalid")]
    NotProven,
    /// The mechanism is not a SCRAM mechanism.
    #[error("{0} is not a SCRAM mechanism")]
    OtherMechanism(&'static str),
    /// The system random number generator failed.
    #[error("the system random number generator failed")]
    NoRandomness,
}

/// Caches the salted password, as RFC 5802 allows. It is expensive by design and the same for all
/// connections, so computing it for each would slow down the load generator. The Java client does
/// not cache it.
#[derive(Default, derive_more::Debug)]
#[debug("[hidden]")]
pub(super) struct SaltedCache(Mutex<Option<SaltedPassword>>);

struct SaltedPassword {
    salt: Vec<u8>,
    iterations: NonZeroU32,
    salted: Vec<u8>,
}

impl SaltedCache {
    /// Returns the salted password. Concurrent callers wait for a single computation.
    fn get(
        &self,
        hash: ScramHash,
        password: &Secret,
        salt: &[u8],
        iterations: NonZeroU32,
    ) -> Vec<u8> {
        let mut cached = self.0.lock();
        match &*cached {
            Some(cached) if cached.salt == salt && cached.iterations == iterations => {
                cached.salted.clone()
            }
            _ => {
                let salted = hash.salted(password.expose(), salt, iterations);
                *cached = Some(SaltedPassword {
                    salt: salt.to_vec(),
                    iterations,
                    salted: salted.clone(),
                });
                salted
            }
        }
    }
}

#[derive(Debug)]
pub(super) struct Scram<'a> {
    hash: ScramHash,
    password: &'a Secret,
    salted: &'a SaltedCache,
    client_nonce: String,
    client_first_bare: String,
    /// Verifies the server signature. Set once the server's first message is handled.
    expected: Option<ServerProof>,
}

#[derive(derive_more::Debug)]
#[debug("[hidden]")]
struct ServerProof {
    keys: ScramKeys,
    auth_message: String,
}

/// The SCRAM credential that a broker stores. It can verify a password but does not reveal it.
#[derive(derive_more::Debug)]
#[debug("[hidden]")]
pub(crate) struct ScramVerifier {
    /// Kafka's numeric ID of the mechanism.
    pub(crate) mechanism: i8,
    /// The PBKDF2 iteration count.
    pub(crate) iterations: i32,
    /// The random salt.
    pub(crate) salt: Vec<u8>,
    /// The PBKDF2 output.
    pub(crate) salted_password: Vec<u8>,
}

impl ScramVerifier {
    /// Derives the credential from a user's password, with a new salt.
    ///
    /// # Errors
    /// The mechanism is not SCRAM, or the random number generator failed.
    pub(crate) fn of(credentials: &Credentials) -> Result<Self, ScramError> {
        let (mechanism, hash) = match credentials.mechanism {
            Mechanism::ScramSha256 => (1, ScramHash::Sha256),
            Mechanism::ScramSha512 => (2, ScramHash::Sha512),
            Mechanism::Plain => return Err(ScramError::OtherMechanism(Mechanism::Plain.name())),
        };
        let salt = nonce()?.into_bytes();
        let salted_password = hash.salted(
            credentials.password.expose(),
            &salt,
            NonZeroU32::MIN.saturating_add(ITERATIONS_MIN - 1),
        );
        Ok(Self {
            mechanism,
            iterations: ITERATIONS_MIN.cast_signed(),
            salt,
            salted_password,
        })
    }
}

/// A nonce: printable, without a comma.
pub(super) fn nonce() -> Result<String, ScramError> {
    let mut bytes = [0; NONCE_BYTES];
    ring::rand::SystemRandom::new()
        .fill(&mut bytes)
        .map_err(|_| ScramError::NoRandomness)?;
    Ok(BASE64.encode(bytes))
}

impl<'a> Scram<'a> {
    /// `salted` must be used with this password only.
    pub(super) fn new(
        hash: ScramHash,
        user: &str,
        password: &'a Secret,
        salted: &'a SaltedCache,
        client_nonce: String,
    ) -> Self {
        let user = user.replace('=', "=3D").replace(',', "=2C");
        let client_first_bare = format!("n={user},r={client_nonce}");
        Self {
            hash,
            password,
            salted,
            client_nonce,
            client_first_bare,
            expected: None,
        }
    }

    pub(super) fn client_first(&self) -> String {
        format!("n,,{}", self.client_first_bare)
    }

    pub(super) fn client_final(&mut self, server_first: &str) -> Result<String, ScramError> {
        if let Some(error) = field(server_first, 'e') {
            return Err(ScramError::Reported(error.to_owned()));
        }
        let nonce = field(server_first, 'r').ok_or(ScramError::Malformed('r'))?;
        if !nonce.starts_with(&self.client_nonce) || nonce.len() == self.client_nonce.len() {
            return Err(ScramError::ForeignNonce);
        }
        let salt = field(server_first, 's')
            .and_then(|salt| BASE64.decode(salt).ok())
            .ok_or(ScramError::Malformed('s'))?;
        let iterations: u32 = field(server_first, 'i')
            .and_then(|count| count.parse().ok())
            .ok_or(ScramError::Malformed('i'))?;
        let accepted = Some(iterations)
            .filter(|count| (ITERATIONS_MIN..=ITERATIONS_MAX).contains(count))
            .and_then(NonZeroU32::new);
        let salted = self.salted.get(
            self.hash,
            self.password,
            &salt,
            accepted.ok_or(ScramError::Iterations(iterations))?,
        );
        let keys = ScramKeys::new(self.hash, &salted);

        let without_proof = format!("c=biws,r={nonce}");
        let auth_message = format!("{},{server_first},{without_proof}", self.client_first_bare);
        let proof = keys.client_proof(&auth_message);
        self.expected = Some(ServerProof { keys, auth_message });
        Ok(format!("{without_proof},p={}", BASE64.encode(proof)))
    }

    /// Whether the broker's last message proves that it knows the password.
    pub(super) fn verify(&self, server_final: &str) -> Result<(), ScramError> {
        if let Some(error) = field(server_final, 'e') {
            return Err(ScramError::Reported(error.to_owned()));
        }
        let signature = field(server_final, 'v')
            .and_then(|signature| BASE64.decode(signature).ok())
            .ok_or(ScramError::Malformed('v'))?;
        let expected = self.expected.as_ref().ok_or(ScramError::NotProven)?;
        if expected
            .keys
            .is_server_signature(&expected.auth_message, &signature)
        {
            Ok(())
        } else {
            Err(ScramError::NotProven)
        }
    }
}

fn field(message: &str, name: char) -> Option<&str> {
    message
        .split(',')
        .find_map(|part| part.strip_prefix(name)?.strip_prefix('='))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT_NONCE: &str = "rOprNGfwEbeRWgbNEkqO";
    const SERVER_FIRST: &str =
        "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
    const SERVER_FINAL: &str = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";

    /// The password from RFC 7677, with an empty cache.
    fn pencil() -> (Secret, SaltedCache) {
        (Secret::new("pencil"), SaltedCache::default())
    }

    fn conversation((password, salted): &(Secret, SaltedCache)) -> Scram<'_> {
        Scram::new(
            ScramHash::Sha256,
            "user",
            password,
            salted,
            CLIENT_NONCE.to_owned(),
        )
    }

    #[test]
    fn the_exchange_matches_the_rfc_7677_example() {
        let pencil = pencil();
        let mut scram = conversation(&pencil);
        assert_eq!(scram.client_first(), "n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
        assert_eq!(
            scram.client_final(SERVER_FIRST).unwrap(),
            "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
             p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
        );
        assert_eq!(scram.verify(SERVER_FINAL), Ok(()));
    }

    #[test]
    fn an_invalid_server_signature_is_rejected() {
        let pencil = pencil();
        let mut scram = conversation(&pencil);
        assert_eq!(
            scram.verify(SERVER_FINAL),
            Err(ScramError::NotProven),
            "before anything was said"
        );
        scram.client_final(SERVER_FIRST).unwrap();
        assert_eq!(
            scram.verify(&SERVER_FINAL.replace("6rri", "7rri")),
            Err(ScramError::NotProven)
        );
        assert_eq!(
            scram.verify("e=other-error"),
            Err(ScramError::Reported("other-error".to_owned()))
        );
        assert_eq!(scram.verify(""), Err(ScramError::Malformed('v')));
    }

    #[test]
    fn an_invalid_server_first_message_is_rejected() {
        let rows = [
            ("r=other,s=W22Z,i=4096", ScramError::ForeignNonce),
            (
                "r=rOprNGfwEbeRWgbNEkqO,s=W22Z,i=4096",
                ScramError::ForeignNonce,
            ),
            ("s=W22Z,i=4096", ScramError::Malformed('r')),
            (
                "r=rOprNGfwEbeRWgbNEkqOx,s=!,i=4096",
                ScramError::Malformed('s'),
            ),
            (
                "r=rOprNGfwEbeRWgbNEkqOx,s=W22Z,i=many",
                ScramError::Malformed('i'),
            ),
            (
                "r=rOprNGfwEbeRWgbNEkqOx,s=W22Z,i=4095",
                ScramError::Iterations(4095),
            ),
            (
                "r=rOprNGfwEbeRWgbNEkqOx,s=W22Z,i=4000000000",
                ScramError::Iterations(4_000_000_000),
            ),
            (
                "e=unknown-user",
                ScramError::Reported("unknown-user".to_owned()),
            ),
        ];
        for (message, expected) in rows {
            assert_eq!(
                conversation(&pencil()).client_final(message),
                Err(expected),
                "{message}"
            );
        }
    }

    #[test]
    fn names_are_escaped_nonces_differ_and_nothing_secret_is_shown() {
        let (password, salted) = pencil();
        let scram = Scram::new(
            ScramHash::Sha512,
            "a,b=c",
            &password,
            &salted,
            "x".to_owned(),
        );
        assert_eq!(scram.client_first(), "n,,n=a=2Cb=3Dc,r=x");
        let nonces = [nonce().unwrap(), nonce().unwrap()];
        assert!(
            nonces[0] != nonces[1] && !nonces[0].contains(','),
            "{nonces:?}"
        );
        let pencil = pencil();
        let mut scram = conversation(&pencil);
        scram.client_final(SERVER_FIRST).unwrap();
        assert!(!format!("{scram:?}").contains("pencil"));
    }

    #[test]
    fn a_salted_password_is_cached_until_its_salt_or_iterations_change() {
        let (password, salted) = pencil();
        let salted_password = |salt: &[u8], iterations| {
            salted.get(
                ScramHash::Sha256,
                &password,
                salt,
                NonZeroU32::new(iterations).unwrap(),
            )
        };
        let fresh = |salt: &[u8], iterations| {
            ScramHash::Sha256.salted(
                password.expose(),
                salt,
                NonZeroU32::new(iterations).unwrap(),
            )
        };
        for (salt, iterations) in [
            (b"one", 1),
            (b"one", 1),
            (b"two", 1),
            (b"two", 2),
            (b"one", 1),
        ] {
            assert_eq!(salted_password(salt, iterations), fresh(salt, iterations));
        }
        assert_eq!(format!("{salted:?}"), "[hidden]");
    }
}
