//! Finds out in advance whether the cluster deletes topics, and decides what a run may do if it
//! does not.

use super::ClusterNeeds;
use super::ownership::prefix_of;
use crate::{ClusterError, RunId};
use chaos_kafka::admin::{Admin, AdminError, ErrorCode, RpcError};

const DISABLED: &str = "the cluster does not delete topics (delete.topic.enable=false)";

/// Requests the deletion of a topic that does not exist. Kafka checks the property before the name
/// and the ACLs, and a broker's own value need not be the controller's.
pub(super) async fn is_disabled(admin: &Admin, run: &RunId) -> Result<bool, ClusterError> {
    let absent = format!("{}absent-{run}", prefix_of(run.as_str()));
    match admin.delete_topics(&[absent.as_str().into()]).await {
        Ok(()) | Err(AdminError::Rpc(RpcError::Unsupported { .. })) => Ok(false),
        Err(error @ AdminError::Topics { .. }) => {
            Ok(error.code() == Some(ErrorCode::TOPIC_DELETION_DISABLED))
        }
        Err(error) => Err(ClusterError::unusable(format!(
            "cannot find out whether the cluster deletes topics: {error}"
        ))),
    }
}

/// For a cluster that does not delete topics: the warning with which the run may start.
pub(super) fn admit(needs: &ClusterNeeds) -> Result<String, ClusterError> {
    if let Some(step) = needs.steps.iter().find(|step| step.deletes_topic) {
        return Err(ClusterError::unusable(format!(
            "{DISABLED}, which `{}` on line {} needs\n  remove the step",
            step.name, step.line
        )));
    }
    if !needs.is_only_run {
        return Err(ClusterError::unusable(format!(
            "{DISABLED}, so each of this command's runs would leave topics for good\n  make \
             single runs with `chaos run`, or use another cluster"
        )));
    }
    Ok(format!(
        "{DISABLED}, so the run's topics stay, and keep their records for the retention time"
    ))
}
