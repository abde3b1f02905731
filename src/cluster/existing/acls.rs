//! Finds and names the ACLs that the user lacks. Read-only.

use super::ownership::PREFIX_START;
use crate::cluster::ClusterError;
use crate::ids::{HostPort, TopicName};
use crate::kafka::admin::{Admin, ErrorCode};

/// The operations that a run needs on its topics, with their bits. Create is left to Kafka, because it can also be granted on the cluster.
const OPERATIONS: [(&str, u8); 4] = [("Describe", 8), ("Write", 4), ("Read", 3), ("Delete", 6)];

/// Checks the ACLs of the run's topics before they exist: without Delete, they could not be removed again.
pub(super) async fn check_topics(admin: &Admin, topics: &[TopicName]) -> Result<(), ClusterError> {
    let allowed = admin.authorized_operations(topics).await;
    let allowed = allowed.map_err(|error| ClusterError::unusable(format!("cannot check the ACLs of the run's topics: {error}")))?;
    allowed.iter().find_map(|(topic, bits)| missing_acls(topic, *bits)).map_or(Ok(()), |reason| Err(ClusterError::unusable(reason)))
}

fn missing_acls(topic: &TopicName, bits: i32) -> Option<String> {
    let missing: Vec<&str> = OPERATIONS.iter().filter(|(_, bit)| bits & (1 << bit) == 0).map(|(name, _)| *name).collect();
    let hint = format!("allow the user all operations on topics and groups with the prefix `{PREFIX_START}`");
    (!missing.is_empty()).then(|| format!("an ACL is missing: {} on the topic {topic}\n  {hint}", missing.join(", ")))
}

/// Any broker checks the ACLs of a group, before it checks that it is the coordinator.
pub(super) async fn check_group(admin: &Admin, broker: &HostPort, group: &str) -> Result<(), ClusterError> {
    let code = admin.describe_group(broker, group, false).await.err().and_then(|error| error.code());
    let Some(code) = code.filter(|code| code.is_authorization()) else { return Ok(()) };
    Err(ClusterError::unusable(format!("the group {group} cannot be used: {}\n  {}", code.name(), missing_acl(code))))
}

/// What an authorization error means, and what to do about it.
pub(crate) fn missing_acl(code: ErrorCode) -> String {
    let (operations, resources) = match code {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => ("Create, Describe, Write, Read and Delete", "topics"),
        ErrorCode::GROUP_AUTHORIZATION_FAILED => ("Describe, Read and Delete", "groups"),
        ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => ("Describe and Write", "transactional IDs"),
        _ => return "an ACL on the cluster is missing".to_owned(),
    };
    format!("an ACL is missing, and a run needs {operations} on {resources} with the prefix `{PREFIX_START}`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_acls_are_named() {
        let missing = |bits| missing_acls(&"t".into(), bits).map(|reason| reason.lines().next().unwrap().to_owned());
        assert_eq!(missing(0b1101_1111_1000), None);
        assert_eq!(missing(0b1_0001_1000).unwrap(), "an ACL is missing: Delete on the topic t");
        assert_eq!(missing(0).unwrap(), "an ACL is missing: Describe, Write, Read, Delete on the topic t");
    }
}
