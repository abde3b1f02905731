//! Errors of admin calls.

use crate::net::rpc::RpcError;
use crate::net::security::ScramError;
use crate::wire::error::ErrorCode;
use chaos_common::digits::{grouped, joined, listed};
use chaos_common::ids::{TopicName, TopicPartition};
use chaos_common::masking::Masked;

/// Why an admin call failed.
#[derive(Debug, thiserror::Error)]
pub enum AdminError {
    /// No response.
    #[error(transparent)]
    Rpc(#[from] RpcError),
    /// A broker rejected the whole request.
    #[error("{asked} was rejected: {code}{}", reported(message.as_deref()))]
    Refused {
        /// Kafka's name of the request.
        asked: &'static str,
        /// Kafka's error code.
        code: ErrorCode,
        /// The broker's error message, if any.
        message: Option<String>,
    },
    /// The request failed for some topics and succeeded for the others.
    #[error(
        "{}",
        summarised(
            "topic",
            failed.iter().map(|failure| (failure.topic.to_string(), failure.code, failure.message.as_deref()))
        )
    )]
    Topics {
        /// The topics that failed, with their errors.
        failed: Vec<TopicFailure>,
    },
    /// The request failed for some partitions and succeeded for the others.
    #[error(
        "{}",
        summarised(
            "partition",
            failed.iter().map(|failure| (failure.partition.to_string(), failure.code, failure.message.as_deref()))
        )
    )]
    Partitions {
        /// The partitions that failed, with their errors.
        failed: Vec<PartitionFailure>,
    },
    /// A response lacks the requested data.
    #[error("the {asked} response contains no {missing}")]
    Incomplete {
        /// Kafka's name of the request.
        asked: &'static str,
        /// The missing item.
        missing: &'static str,
    },
    /// A topic that was only to be validated exists now.
    #[error(
        "the cluster ignored `validateOnly` and created the topic {topic}; delete it, because \
         chaos could not: {source}"
    )]
    CreatedByValidation {
        /// The topic.
        topic: TopicName,
        /// Why it could not be deleted.
        source: Box<Self>,
    },
    /// A server belongs to another cluster than the client.
    #[error(
        "the response comes from the cluster {}, not from {}",
        found.escape_debug(),
        expected.escape_debug()
    )]
    OtherCluster {
        /// The server's cluster ID.
        found: String,
        /// The client's.
        expected: String,
    },
    /// SCRAM credentials cannot be derived from a password.
    #[error("cannot create SCRAM credentials: {0}")]
    Scram(ScramError),
    /// There is no broker address to connect to.
    #[error("no bootstrap address was given")]
    NoBootstrap,
}

impl AdminError {
    /// Whether an ACL is missing: for a topic, a group, the cluster or a transactional ID.
    pub fn is_authorization(&self) -> bool {
        self.code().is_some_and(ErrorCode::is_authorization)
    }

    /// The error code of the request, or the one shared by all failed topics or partitions. `None`
    /// if no broker responded or the codes differ.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused { code, .. } => Some(*code),
            Self::Topics { failed } => common_code(failed.iter().map(|failure| failure.code)),
            Self::Partitions { failed } => common_code(failed.iter().map(|failure| failure.code)),
            _ => None,
        }
    }
}

/// The common code, if all are equal.
fn common_code(mut codes: impl Iterator<Item = ErrorCode>) -> Option<ErrorCode> {
    let first = codes.next()?;
    codes.all(|code| code == first).then_some(first)
}

/// The error for one partition of a request.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
#[display("partition {partition}: {code}{}", reported(message.as_deref()))]
pub struct PartitionFailure {
    /// The partition that failed.
    pub(crate) partition: TopicPartition,
    /// Kafka's error code.
    pub(crate) code: ErrorCode,
    /// The broker's error message, if any.
    pub(crate) message: Option<String>,
}

/// The error for one topic of a request.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
#[display("topic {topic}: {code}{}", reported(message.as_deref()))]
pub struct TopicFailure {
    /// The topic that failed.
    pub topic: TopicName,
    /// Kafka's error code.
    pub code: ErrorCode,
    /// The broker's error message, if any.
    pub(crate) message: Option<String>,
}

/// The names that a message lists for each error.
const LISTED_MAX: usize = 3;

/// Each error code once, with the first of its messages, which often differ only in the name.
fn summarised<'a>(
    noun: &str,
    failures: impl Iterator<Item = (String, ErrorCode, Option<&'a str>)>,
) -> String {
    let mut errors: Vec<(ErrorCode, Option<&str>, Vec<String>)> = Vec::new();
    for (name, code, message) in failures {
        match errors.iter_mut().find(|(known, ..)| *known == code) {
            Some((.., names)) => names.push(name),
            None => errors.push((code, message, vec![name])),
        }
    }
    let describe = |(code, message, mut names): (ErrorCode, Option<&str>, Vec<String>)| {
        let plural = if names.len() > 1 { "s" } else { "" };
        let more = names.len().saturating_sub(LISTED_MAX);
        names.truncate(LISTED_MAX);
        if more > 0 {
            names.push(format!("{} more", grouped(more as u64)));
        }
        format!(
            "{noun}{plural} {}: {code}{}",
            listed(&names),
            reported(message)
        )
    };
    joined(errors.into_iter().map(describe), "; ")
}

fn reported(message: Option<&str>) -> String {
    message
        .filter(|text| !text.is_empty())
        .map_or_else(String::new, |text| format!(": {}", Masked::new(text)))
}
