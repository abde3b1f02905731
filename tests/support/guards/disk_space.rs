//! Commands of a user to whom the brokers do not report their free space.

use super::{Cluster, Until, until};

/// Their loads have no bound.
const UNBOUNDED: [&str; 10] = [
    "bench --consumers 0",
    "bench --rate max --consumers 0",
    "bench --topic orders --allow-writes --rate max --consumers 0",
    "bench --rate 100 --backlog 1MB",
    "bench --broker-down 0 --size 100 --consumers 0 {faults}",
    "run load.toml --set producers.g.rate=max",
    "run load.toml --set producers.g.rate=1000/s --set watch={}",
    "compare load.toml --vary producers.*.rate=1/s,max --repeat 1",
    "capacity load.toml",
    "capacity write.toml --allow-writes --from 1",
];

const BOUNDED: [&str; 5] = [
    "watch",
    "run load.toml --set producers.g.rate=max --set producers.g.records=100 --set \
     phases.recovery=1m",
    "capacity write.toml --allow-writes --from 1 --to 100",
    "suite --faults error --feed orders -- sleep 600",
    "hunt --feed orders -- sleep 600",
];

impl Cluster<'_> {
    pub(crate) async fn check_unknown_disk_space(&self) {
        self.prepare().await;
        for command in UNBOUNDED {
            self.assert_refused(command, "the ACL Describe on the cluster")
                .await;
            self.start(command)
                .assert_end(Some(3), "--no-disk-estimate")
                .await;
        }
        for command in ["bench --rate max --consumers 0", "capacity load.toml"] {
            self.assert_admitted(&format!("{command} --no-disk-estimate"), Until::Load)
                .await;
        }
        for command in BOUNDED {
            self.start(&super::dry(command))
                .assert_end(Some(0), "is not watched")
                .await;
        }
        self.assert_admitted("run load.toml", Until::Load).await;
    }

    /// `revoke` takes the ACL away while a load without a bound is running.
    pub(crate) async fn check_disk_space_that_becomes_unknown(&self, revoke: &dyn Fn()) {
        let before = self.prepare().await;
        let mut run = self.start(
            "run load.toml --set producers.g.rate=1000/s --set watch={} --set phases.steady=1s",
        );
        until("the load", async || {
            self.observe().await.written_bytes > before.written_bytes
        })
        .await;
        revoke();
        run.assert_end(Some(3), "no longer reports its free disk space")
            .await;
        self.until_restored(&before).await;
    }
}
