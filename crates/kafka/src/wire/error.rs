//! Kafka error codes, and which of them are retriable or indicate stale metadata. Follows Kafka's
//! `Errors` and its exception hierarchy (4.3.0).

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::ApiKey;
use serde::{Deserialize, Serialize};

/// Kafka's `Errors` (4.3.0), one per line: code, name, exception class, default message.
const ERRORS: &str = include_str!("errors.tsv");

/// A non-zero error code of a response.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    derive_more::Display,
)]
#[serde(transparent)]
#[display("{} ({_0})", self.name())]
pub struct ErrorCode(pub i16);

impl ErrorCode {
    /// -1. Unknown codes are also mapped to it.
    pub const UNKNOWN_SERVER_ERROR: Self = Self(-1);
    pub const OFFSET_OUT_OF_RANGE: Self = Self(1);

    /// 3
    pub const UNKNOWN_TOPIC_OR_PARTITION: Self = Self(3);
    /// 5
    pub const LEADER_NOT_AVAILABLE: Self = Self(5);
    /// 6
    pub const NOT_LEADER_OR_FOLLOWER: Self = Self(6);
    pub const NOT_ENOUGH_REPLICAS: Self = Self(19);
    pub const GROUP_AUTHORIZATION_FAILED: Self = Self(30);
    pub const CONCURRENT_TRANSACTIONS: Self = Self(51);
    pub const TOPIC_DELETION_DISABLED: Self = Self(73);
    pub(crate) const INVALID_RECORD: Self = Self(87);
    pub const THROTTLING_QUOTA_EXCEEDED: Self = Self(89);
    /// 7. The client also uses it for requests that time out.
    pub const REQUEST_TIMED_OUT: Self = Self(7);
    /// 10
    pub const MESSAGE_TOO_LARGE: Self = Self(10);
    /// 13. The client uses it for requests in flight at a disconnect.
    pub const NETWORK_EXCEPTION: Self = Self(13);
    /// 17
    pub const INVALID_TOPIC_EXCEPTION: Self = Self(17);
    /// 29
    pub const TOPIC_AUTHORIZATION_FAILED: Self = Self(29);
    /// 20
    pub(crate) const NOT_ENOUGH_REPLICAS_AFTER_APPEND: Self = Self(20);
    /// 68
    pub const NON_EMPTY_GROUP: Self = Self(68);
    /// 31
    pub const CLUSTER_AUTHORIZATION_FAILED: Self = Self(31);
    /// 33
    pub(crate) const UNSUPPORTED_SASL_MECHANISM: Self = Self(33);
    /// 34. The client uses it for an unexpected SASL response.
    pub(crate) const ILLEGAL_SASL_STATE: Self = Self(34);
    /// 35
    pub const UNSUPPORTED_VERSION: Self = Self(35);
    /// 36
    pub const TOPIC_ALREADY_EXISTS: Self = Self(36);
    /// 37
    pub const INVALID_PARTITIONS: Self = Self(37);
    /// 45
    pub const OUT_OF_ORDER_SEQUENCE_NUMBER: Self = Self(45);
    /// 46
    pub const DUPLICATE_SEQUENCE_NUMBER: Self = Self(46);
    /// 47
    pub(crate) const INVALID_PRODUCER_EPOCH: Self = Self(47);
    /// 49
    pub(crate) const INVALID_PRODUCER_ID_MAPPING: Self = Self(49);
    /// 53
    pub const TRANSACTIONAL_ID_AUTHORIZATION_FAILED: Self = Self(53);
    /// 56
    pub const KAFKA_STORAGE_ERROR: Self = Self(56);
    /// 58
    pub(crate) const SASL_AUTHENTICATION_FAILED: Self = Self(58);
    /// 59
    pub const UNKNOWN_PRODUCER_ID: Self = Self(59);
    /// 72
    pub const LISTENER_NOT_FOUND: Self = Self(72);
    /// 74
    pub const FENCED_LEADER_EPOCH: Self = Self(74);
    /// 75
    pub const UNKNOWN_LEADER_EPOCH: Self = Self(75);
    /// 78
    pub const OFFSET_NOT_AVAILABLE: Self = Self(78);
    /// 90
    pub(crate) const PRODUCER_FENCED: Self = Self(90);
    /// 100
    pub(crate) const UNKNOWN_TOPIC_ID: Self = Self(100);
    /// 129
    pub(crate) const REBOOTSTRAP_REQUIRED: Self = Self(129);

    /// The code, or `None` for 0. A code that this client does not know becomes -1.
    pub fn from_wire(code: i16) -> Option<Self> {
        match ResponseError::try_from_code(code)? {
            ResponseError::Unknown(_) => Some(Self::UNKNOWN_SERVER_ERROR),
            _ => Some(Self(code)),
        }
    }

    /// Whether a healthy client gets it in the ordinary course of the protocol. `api` is the
    /// response's API key, if that is known.
    pub fn is_protocol_step(self, api: Option<i16>) -> bool {
        match ResponseError::try_from_code(self.0) {
            Some(ResponseError::DuplicateSequenceNumber | ResponseError::MemberIdRequired) => true,
            Some(ResponseError::RebalanceInProgress) => api == Some(ApiKey::Heartbeat as i16),
            Some(ResponseError::UnsupportedVersion) => api == Some(ApiKey::ApiVersions as i16),
            _ => false,
        }
    }

    /// Like [`Self::is_protocol_step`], but also for an error that is only a problem if it is more
    /// frequent than usual.
    pub fn is_routine(self, api: Option<i16>) -> bool {
        self.is_protocol_step(api) || self == Self::CONCURRENT_TRANSACTIONS
    }

    /// Whether an ACL is missing on a topic, a group, the cluster or a transactional ID.
    pub fn is_authorization(self) -> bool {
        matches!(self.0, 29..=31 | 53)
    }

    /// Whether the Java client's exception for it is an `InvalidMetadataException`: metadata is
    /// refreshed, and the request may be retried.
    pub(crate) fn invalidates_metadata(self) -> bool {
        matches!(
            self.0,
            3 | 5 | 6 | 9 | 13 | 56 | 72 | 74 | 80 | 83 | 84 | 100 | 103
        )
    }

    /// Whether the request may be retried.
    pub fn is_retriable(self) -> bool {
        self.invalidates_metadata()
            || matches!(
                self.0,
                2 | 7
                    | 14
                    | 15
                    | 16
                    | 19
                    | 20
                    | 41
                    | 51
                    | 70
                    | 71
                    | 75
                    | 78
                    | 88
                    | 89
                    | 106
                    | 122
                    | 123
                    | 133
            )
    }

    /// The Java client's exception class, such as `NotLeaderOrFollowerException`. It does not
    /// always match the code's name.
    pub fn exception_class(self) -> &'static str {
        self.row().0
    }

    /// The Java client's message for when the broker sends none.
    pub fn default_message(self) -> &'static str {
        self.row().1
    }

    /// As in Java, an unknown code is treated as UNKNOWN_SERVER_ERROR.
    fn row(self) -> (&'static str, &'static str) {
        let find = |code: Self| {
            let prefix = format!("{}\t", code.0);
            let mut fields = ERRORS
                .lines()
                .find_map(|line| line.strip_prefix(&prefix))?
                .split('\t');
            Some((fields.nth(1)?, fields.next()?))
        };
        find(self)
            .or_else(|| find(Self::UNKNOWN_SERVER_ERROR))
            .unwrap_or(("UnknownServerException", ""))
    }

    /// Kafka's name of the code, such as `NOT_LEADER_OR_FOLLOWER`.
    pub fn name(self) -> String {
        let Some(known) = ResponseError::try_from_code(self.0) else {
            return "NONE".to_owned();
        };
        let mut name = String::new();
        for character in format!("{known:?}").chars() {
            if character.is_uppercase() && !name.is_empty() {
                name.push('_');
            }
            name.push(character.to_ascii_uppercase());
        }
        name
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_match_kafkas() {
        for (code, name) in [
            (6, "NOT_LEADER_OR_FOLLOWER"),
            (7, "REQUEST_TIMED_OUT"),
            (3, "UNKNOWN_TOPIC_OR_PARTITION"),
            (-1, "UNKNOWN_SERVER_ERROR"),
        ] {
            assert_eq!(ErrorCode(code).name(), name);
        }
    }

    #[test]
    fn every_code_has_a_row_with_its_name() {
        let mut lines = 0;
        for (line, code) in ERRORS.lines().zip((-1_i16..).filter(|code| *code != 0)) {
            let fields: Vec<&str> = line.split('\t').collect();
            assert_eq!(
                fields[..2],
                [code.to_string(), ErrorCode(code).name()],
                "{line}"
            );
            assert!(
                fields.len() == 4 && !fields[2].is_empty() && !fields[3].is_empty(),
                "{line}"
            );
            lines += 1;
        }
        assert_eq!(lines, 134, "as many as `Errors` has besides NONE");
        let is_known = |code: &i16| ErrorCode::from_wire(*code) == Some(ErrorCode(*code));
        assert_eq!(
            (-1..1_000).filter(is_known).max(),
            Some(133),
            "a newer one needs its line"
        );
    }

    #[test]
    fn exception_classes_match_java_even_if_they_differ_from_the_code_name() {
        let rows = [
            (-1, "UnknownServerException"),
            (2, "CorruptRecordException"),
            (6, "NotLeaderOrFollowerException"),
            (7, "TimeoutException"),
            (10, "RecordTooLargeException"),
            (17, "InvalidTopicException"),
            (18, "RecordBatchTooLargeException"),
            (29, "TopicAuthorizationException"),
            (31, "ClusterAuthorizationException"),
            (45, "OutOfOrderSequenceException"),
            (46, "DuplicateSequenceException"),
            (47, "InvalidProducerEpochException"),
            (49, "InvalidPidMappingException"),
            (53, "TransactionalIdAuthorizationException"),
            (56, "KafkaStorageException"),
            (87, "InvalidRecordException"),
            (9_999, "UnknownServerException"),
        ];
        for (code, class) in rows {
            assert_eq!(ErrorCode(code).exception_class(), class, "{code}");
        }
        assert_eq!(
            ErrorCode::REQUEST_TIMED_OUT.default_message(),
            "The request timed out."
        );
        assert_eq!(
            ErrorCode(9_999).default_message(),
            ErrorCode::UNKNOWN_SERVER_ERROR.default_message()
        );
    }

    #[test]
    fn an_unknown_code_is_an_unknown_server_error() {
        assert_eq!(ErrorCode::from_wire(0), None);
        assert_eq!(
            ErrorCode::from_wire(6),
            Some(ErrorCode::NOT_LEADER_OR_FOLLOWER)
        );
        assert_eq!(
            ErrorCode::from_wire(30_000),
            Some(ErrorCode::UNKNOWN_SERVER_ERROR)
        );
    }

    #[test]
    fn unknown_leader_epoch_is_retried_without_a_refresh() {
        assert!(ErrorCode(75).is_retriable());
        assert!(!ErrorCode(75).invalidates_metadata());
    }
}
