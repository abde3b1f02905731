//! Manages SCRAM credentials (KIP-554).

use bytes::Bytes;
use kafka_protocol::messages::AlterUserScramCredentialsRequest;
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::protocol::StrBytes;

use super::{Admin, AdminError, AttemptError};
use crate::net::security::{Credentials, ScramVerifier};

const API: &str = "AlterUserScramCredentials";

impl Admin {
    /// Creates a SCRAM user or changes its password. Only the salted password is sent.
    ///
    /// # Errors
    /// The request was rejected or timed out, or the mechanism is not SCRAM.
    pub async fn enrol(&self, credentials: &Credentials) -> Result<(), AdminError> {
        let verifier = ScramVerifier::of(credentials).map_err(AdminError::Scram)?;
        let upsertion = ScramCredentialUpsertion::default()
            .with_name(StrBytes::from_string(credentials.user.clone()))
            .with_mechanism(verifier.mechanism)
            .with_iterations(verifier.iterations)
            .with_salt(Bytes::from(verifier.salt))
            .with_salted_password(Bytes::from(verifier.salted_password));
        let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion]);
        self.send_any(&request, |response| match response.results.first() {
            Some(result) => {
                AttemptError::check(API, result.error_code, result.error_message.as_ref())
            }
            None => Err(AttemptError::Transient(AdminError::Incomplete {
                asked: API,
                missing: "user",
            })),
        })
        .await
    }
}
