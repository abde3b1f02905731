//! Releases a lease whose claim cannot be deleted, and lets any machine ask whether its holder is
//! running.
//!
//! A claim and a ping both end with their deletion. Where the cluster refuses that, a second topic
//! cancels them.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Claim, Lease, Role};
use chaos_common::clock::Clock;
use chaos_common::ids::TopicName;
use chaos_kafka::admin::{Admin, AdminError, ClusterView, ErrorCode, NewTopic, Placement};

/// A holder looks for a ping this often.
const ANSWER_INTERVAL: Duration = Duration::from_secs(1);

/// Leaves the holder time to wait out a frozen broker twice: while it looks for the ping, and while
/// it answers.
pub(crate) const PING_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Whether repeating a deletion is futile.
pub(crate) fn refuses_deletion(code: ErrorCode) -> bool {
    code == ErrorCode::TOPIC_DELETION_DISABLED || code.is_authorization()
}

/// In ZooKeeper mode, a new topic is listed with an error until it has a leader.
fn lists(view: &ClusterView, name: &TopicName) -> bool {
    view.topics.iter().any(|topic| {
        topic.name == *name && matches!(topic.error, None | Some(ErrorCode::LEADER_NOT_AVAILABLE))
    })
}

/// Creates the other topics of a lease as copies of its claim, which has passed the topic policy.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Signals<'a> {
    pub(crate) admin: &'a Admin,
    pub(crate) lease: &'a Lease,
    /// The properties of the claim. `None`: they are read from the cluster.
    pub(crate) config: Option<&'a BTreeMap<String, String>>,
}

impl<'a> Signals<'a> {
    pub(super) fn of_claim(admin: &'a Admin, claim: &'a Claim) -> Self {
        Self {
            admin,
            lease: &claim.lease,
            config: Some(&claim.topic.config),
        }
    }

    async fn claim_config(self) -> Result<BTreeMap<String, String>, AdminError> {
        if let Some(config) = self.config {
            return Ok(config.clone());
        }
        let reported = match self.admin.topic_configs(&self.lease.topic(), None).await {
            // Only a policy that requires a property makes DescribeConfigs necessary, and then the
            // creation fails.
            Err(error) if error.is_authorization() => BTreeMap::new(),
            reported => reported?,
        };
        let mut config = BTreeMap::new();
        for (name, property) in reported {
            if let (true, Some(value)) = (property.is_own, property.value) {
                config.insert(name, value);
            }
        }
        Ok(config)
    }

    async fn create(self, role: Role) -> Result<(), AdminError> {
        let view = self.admin.metadata(Some(&[self.lease.topic()])).await?;
        let claim = view
            .topic(&self.lease.topic())
            .ok_or(AdminError::Incomplete {
                asked: "Metadata",
                missing: "topic of the lease",
            })?;
        // In ZooKeeper mode, only an assignment keeps the replication factor while a broker is
        // down.
        let placement = Placement::Preferred(
            claim
                .partitions
                .iter()
                .map(|partition| partition.replicas.clone())
                .collect(),
        );
        let topic = NewTopic {
            name: self.lease.name(role),
            placement,
            config: self.claim_config().await?,
        };
        match self.admin.create_topics(&[topic]).await {
            Err(error) if error.code() == Some(ErrorCode::TOPIC_ALREADY_EXISTS) => Ok(()),
            created => created,
        }
    }

    /// Returns whether the topic was deleted. If the cluster refuses that, `cancellation` is
    /// created.
    async fn delete_or_cancel(self, role: Role, cancellation: Role) -> Result<bool, AdminError> {
        match self.admin.delete_topics(&[self.lease.name(role)]).await {
            Err(error) if error.code().is_some_and(refuses_deletion) => {
                self.create(cancellation).await.map(|()| false)
            }
            deleted => deleted.map(|()| true),
        }
    }

    pub(super) async fn withdraw(self) -> Result<(), AdminError> {
        self.delete_or_cancel(Role::Claim, Role::Release)
            .await
            .map(drop)
    }

    /// For a claim that the cluster has refused to delete.
    pub(crate) async fn release(self) -> Result<(), AdminError> {
        self.create(Role::Release).await
    }

    /// Whether the holder may be running: only a ping that is still listed after [`PING_TIMEOUT`]
    /// shows that it is not. `view` has all topics.
    pub(crate) async fn ping(self, view: &ClusterView, clock: &Clock) -> Result<bool, AdminError> {
        let mut number = 0;
        while lists(view, &self.lease.name(Role::Pong(number))) {
            number += 1;
        }
        self.create(Role::Ping(number)).await?;
        let names = [Role::Ping(number), Role::Pong(number)].map(|role| self.lease.name(role));
        let deadline = clock.now() + PING_TIMEOUT;
        let mut was_listed = false;
        loop {
            let view = self.admin.metadata(Some(&names)).await?;
            let [has_ping, has_pong] = names.each_ref().map(|name| lists(&view, name));
            if has_pong || (was_listed && !has_ping) {
                return Ok(true);
            }
            if clock.now() >= deadline {
                return Ok(!has_ping);
            }
            was_listed |= has_ping;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Never returns. The holder runs it from its claim to the end of its teardown.
pub(crate) async fn answer_pings(admin: Admin, claim: Claim) {
    let mut number = 0;
    loop {
        tokio::time::sleep(ANSWER_INTERVAL).await;
        let ping = claim.lease.name(Role::Ping(number));
        if !admin
            .metadata(Some(std::slice::from_ref(&ping)))
            .await
            .is_ok_and(|view| lists(&view, &ping))
        {
            continue;
        }
        match Signals::of_claim(&admin, &claim)
            .delete_or_cancel(Role::Ping(number), Role::Pong(number))
            .await
        {
            Ok(true) => {}
            // This ping stays, so the next one has another name.
            Ok(false) => number += 1,
            Err(error) => tracing::info!(%error, "cannot answer a ping of the lease"),
        }
    }
}
