//! Errors that prevent a run from completing.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use chaos_cluster::ClusterError;
use chaos_engine::EngineError;
use chaos_kafka::admin::AdminError;
use chaos_kafka::wire::error::ErrorCode;
use chaos_recording::error::RecordError;

/// Why a run could not be completed. Failed records, steps and expectations are results, not
/// errors.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The cluster could not be started, used or removed.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A group could not be started, or has failed.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// A client lacks a property that would change the result.
    #[error("{0}")]
    Unsupported(String),
    /// The plan is a copy of a stored one.
    #[error(
        "the variable {variable:?} of `{program}` is masked, because results do not store the \
         values of `env`; write its value in the plan, or run the original plan"
    )]
    Masked {
        /// The name of the application, flow, check or helper.
        program: String,
        /// The name of the variable.
        variable: String,
    },
    /// The plan's topics could not be created.
    #[error(transparent)]
    Topics(#[from] TopicsError),
    /// Not every broker served the new topics, or dropped the deleted ones, in time.
    #[error(
        "the brokers did not agree on the plan's topics within {} s: {problem}", within.as_secs()
    )]
    TopicsNotAgreed {
        /// The timeout.
        within: Duration,
        /// The last unmet condition.
        problem: String,
    },
    /// The results could not be written.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// The metrics address could not be bound.
    #[error(
        "cannot serve metrics at {address}: {source}\n  choose another port, such as \
         --metrics=127.0.0.1:9465; port 0 selects a free port"
    )]
    Metrics {
        /// The requested address.
        address: SocketAddr,
        /// The I/O error.
        source: io::Error,
    },
    /// A thread or its runtime could not be started.
    #[error("cannot start a thread: {0}")]
    Thread(#[source] io::Error),
    /// A task or thread panicked.
    #[error("internal error, please report it: {0}")]
    Panicked(String),
}

/// Why the plan's topics could not be created.
#[derive(Debug, thiserror::Error)]
#[error("cannot create the plan's topics: {source}{}", self.hint())]
pub struct TopicsError {
    pub(super) source: AdminError,
    /// The controller has said that it would create the rejected topic with this replication
    /// factor.
    pub(super) accepted_factor: Option<u16>,
    /// Whether that topic has an `assignment`.
    pub(super) is_assigned: bool,
}

impl From<AdminError> for TopicsError {
    fn from(source: AdminError) -> Self {
        Self {
            source,
            accepted_factor: None,
            is_assigned: false,
        }
    }
}

impl TopicsError {
    pub(super) fn code(&self) -> Option<ErrorCode> {
        self.source.code()
    }

    fn hint(&self) -> String {
        let hint = match (self.accepted_factor, self.code()) {
            (Some(factor), _) if self.is_assigned => {
                format!(
                    "the cluster accepts this topic with `replication = {factor}` in place of its \
                     `assignment`"
                )
            }
            (Some(factor), _) => format!(
                "the cluster accepts this topic with `replication = {factor}`; `run`, `bench`, \
                 `compare` and `capacity` take --set 'topic.*.replication={factor}'"
            ),
            (_, Some(ErrorCode::THROTTLING_QUOTA_EXCEEDED)) => "use fewer partitions or an \
                                                                existing topic, or raise the \
                                                                quota controller_mutation_rate"
                .to_owned(),
            (_, Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED)) => {
                "an ACL is missing: Create on topics with the prefix `chaos-`".to_owned()
            }
            _ => return String::new(),
        };
        format!("\n  {hint}")
    }
}

impl RunError {
    /// Whether the plan or an argument is at fault, as opposed to the environment (exit codes 2 and
    /// 3).
    pub(crate) fn is_request_fault(&self) -> bool {
        match self {
            Self::Cluster(error) => error.is_request_fault(),
            Self::Engine(error) => error.is_plan_fault(),
            Self::Unsupported(_)
            | Self::Masked { .. }
            | Self::Record(RecordError::FolderInUse { .. }) => true,
            _ => false,
        }
    }
}
