//! Chooses the broker for each attempt of a call that any broker, or only the controller, can
//! serve.
//!
//! In ZooKeeper mode only the controller accepts changes, and Metadata names it. Going there is
//! part of the attempt that was rejected, so a client without retries does it too.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::{Admin, AdminError, AttemptError, ErrorCode};
use chaos_common::clock::Moment;
use chaos_common::ids::HostPort;

const NOT_CONTROLLER: ErrorCode = ErrorCode(41);

pub(super) struct Attempts<'a> {
    admin: &'a Admin,
    /// Of the bootstrap server whose turn it is.
    index: usize,
    /// The controller that this server has named.
    controller: Option<HostPort>,
    deadline: Moment,
}

impl<'a> Attempts<'a> {
    /// Begins with the bootstrap server that responded last.
    pub(super) fn new(admin: &'a Admin, retry_timeout: Duration) -> Result<Self, AdminError> {
        if admin.bootstrap.is_empty() {
            return Err(AdminError::NoBootstrap);
        }
        Ok(Self {
            admin,
            index: admin.preferred.load(Ordering::Relaxed),
            controller: None,
            deadline: admin.clock.now() + retry_timeout,
        })
    }

    /// Where the current attempt goes.
    pub(super) fn broker(&self) -> &HostPort {
        self.controller
            .as_ref()
            .unwrap_or(&self.admin.bootstrap[self.index])
    }

    /// Lets later calls begin with the current broker.
    pub(super) fn prefer_current(&self) {
        let position = self
            .admin
            .bootstrap
            .iter()
            .position(|server| server == self.broker());
        self.admin
            .preferred
            .store(position.unwrap_or(self.index), Ordering::Relaxed);
    }

    pub(super) fn extend_deadline(&mut self, by: Duration) {
        self.deadline = self.deadline + by;
    }

    /// Chooses the next broker, or returns the error if there will be no further attempt.
    pub(super) async fn retry(&mut self, failure: AttemptError) -> Result<(), AdminError> {
        let was_redirected = self.controller.take().is_some();
        // During an election, two brokers can name each other. So each redirection is followed by a
        // pause.
        if !was_redirected
            && matches!(
                &failure, AttemptError::Transient(error) if error.code() == Some(NOT_CONTROLLER)
            )
        {
            self.controller = self.named_controller().await;
            if self.controller.is_some() {
                return Ok(());
            }
        }
        self.admin
            .pause_before_retry(failure, self.deadline)
            .await?;
        self.index = (self.index + 1) % self.admin.bootstrap.len();
        Ok(())
    }

    /// `None` unless the current server names another broker.
    async fn named_controller(&self) -> Option<HostPort> {
        let server = self.broker();
        let view = self.admin.metadata_of(server, Some(&[])).await.ok()?;
        let controller = view
            .brokers
            .into_iter()
            .find(|broker| Some(broker.id) == view.controller)?;
        (controller.listener != *server).then_some(controller.listener)
    }
}
