//! The lease as another machine sees it, which has none of the holder's journals.

use std::process::Command;

use super::{Cluster, Until};

const NEEDS_LEASE: &str = "run config.toml --allow-faults";

impl Cluster<'_> {
    /// The holder is running, and then killed. The brokers must be healthy.
    pub(crate) async fn check_lease_from_another_machine(&self) {
        let before = self.prepare().await;
        let journals = tempfile::tempdir().unwrap();
        let chaos = &|arguments: &str| -> Command {
            let mut command = (self.chaos)(arguments);
            command.env("XDG_STATE_HOME", journals.path());
            command
        };
        let elsewhere = Cluster { chaos, ..*self };

        let mut holder = self.start("run other.toml --allow-faults");
        self.until_property_is_changed().await;
        let topics = self.observe().await.topics;
        let claim = topics
            .difference(&before.topics)
            .find(|name| name.contains("-lease-"))
            .unwrap();
        let clean_run = format!("clean --run {}", claim.split('-').nth(1).unwrap());
        for command in ["clean --all", &clean_run] {
            elsewhere
                .start(command)
                .assert_end(Some(0), "its process is running; skipped")
                .await;
            assert!(
                self.observe().await.topics.is_superset(&topics),
                "`{command}`"
            );
            elsewhere
                .assert_refused(NEEDS_LEASE, "holds the lease")
                .await;
        }
        assert!(!holder.has_ended(), "{}", holder.output());

        holder.signal("KILL");
        holder.assert_end(None, "").await;
        // The property is still changed, so the lease does not expire by itself.
        elsewhere
            .assert_refused(NEEDS_LEASE, "holds the lease")
            .await;
        elsewhere
            .start(&clean_run)
            .assert_end(Some(0), "deleting 1 topics")
            .await;
        self.start("clean --all")
            .assert_end(Some(0), "restoring the properties of broker 0")
            .await;
        self.until_restored(&before).await;
        elsewhere.assert_admitted(NEEDS_LEASE, Until::Load).await;
    }
}
