//! DescribeLogDirs: a broker's log directories, and the topics in them.

use std::collections::BTreeSet;

use kafka_protocol::messages::DescribeLogDirsRequest;

use super::{Admin, AdminError, AttemptError, ErrorCode};
use crate::ids::{HostPort, TopicName};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogDir {
    pub(crate) path: String,
    /// Listed regardless of the topics' ACLs.
    pub(crate) topics: BTreeSet<TopicName>,
    /// The free space of its volume. Reported since Kafka 3.3.
    pub(crate) usable_bytes: Option<u64>,
}

impl Admin {
    /// Requires the Describe permission on the cluster.
    pub(crate) async fn log_dirs_of(&self, broker: &HostPort, with_topics: bool) -> Result<Vec<LogDir>, AdminError> {
        let response = self.send(broker, &DescribeLogDirsRequest::default().with_topics((!with_topics).then(Vec::new))).await?;
        // Before version 3, a denial is an empty response.
        let is_denied = response.error_code == 0 && response.results.is_empty();
        let code = if is_denied { ErrorCode::CLUSTER_AUTHORIZATION_FAILED.0 } else { response.error_code };
        AttemptError::check("DescribeLogDirs", code, None).map_err(AttemptError::into_error)?;
        let directories = response.results.iter().map(|result| LogDir {
            path: result.log_dir.to_string(),
            topics: result.topics.iter().map(|topic| topic.name.as_str().into()).collect(),
            usable_bytes: result.usable_bytes.try_into().ok(),
        });
        Ok(directories.collect())
    }
}
