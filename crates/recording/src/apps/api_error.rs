//! An error in the responses of one API.

use std::fmt;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::ApiKey;
use serde::{Deserialize, Serialize};

use chaos_kafka::wire::error::ErrorCode;
use chaos_kafka::wire::names::{api_key, api_name, error_named};

/// Stored as `Produce NOT_LEADER_OR_FOLLOWER`, and ordered like that text. It keeps the names,
/// because a stored run can have some that this release does not know.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ApiError {
    pub api_name: String,
    pub error_name: String,
    pub api: Option<i16>,
    pub code: Option<ErrorCode>,
}

impl ApiError {
    pub fn new(api: i16, code: ErrorCode) -> Self {
        Self {
            api_name: api_name(api),
            error_name: code.name(),
            api: Some(api),
            code: Some(code),
        }
    }

    pub fn is_from(&self, api: ApiKey) -> bool {
        self.api == Some(api as i16)
    }

    pub fn is_any(&self, errors: &[ResponseError]) -> bool {
        errors
            .iter()
            .any(|error| self.code == Some(ErrorCode(error.code())))
    }

    /// See [`ErrorCode::is_routine`].
    pub fn is_routine(&self) -> bool {
        self.code.is_some_and(|code| code.is_routine(self.api))
    }

    pub fn is_retriable(&self) -> bool {
        self.code.is_some_and(ErrorCode::is_retriable)
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}", self.api_name, self.error_name)
    }
}

impl From<ApiError> for String {
    fn from(error: ApiError) -> Self {
        error.to_string()
    }
}

impl TryFrom<String> for ApiError {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let Some((api, error)) = text.split_once(' ') else {
            return Err(format!("`{text}` is not an API with an error"));
        };
        Ok(Self {
            api_name: api.to_owned(),
            error_name: error.to_owned(),
            api: api_key(api),
            code: error_named(error),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_names_are_decoded_and_unknown_ones_are_kept() {
        let read = |json: &str| serde_json::from_str::<ApiError>(json);
        assert_eq!(
            read(r#""Produce NOT_LEADER_OR_FOLLOWER""#).unwrap(),
            ApiError::new(0, ErrorCode(6))
        );
        let json = r#""unknown(999) NEW_ERROR""#;
        let unknown = read(json).unwrap();
        assert_eq!((unknown.api, unknown.code), (None, None));
        assert_eq!(serde_json::to_string(&unknown).unwrap(), json);
        assert!(read(r#""Produce""#).is_err());
    }
}
