//! Obtains a cluster's images before it starts, and checks them against the plan's Kafka version.

use super::{DockerCluster, UpOptions};
use crate::daemon::Daemon;
use crate::{ClusterError, image};
use chaos_kafka::admin::Admin;
use chaos_model::ClusterConfig;

/// Returns the initial image. Upgrade images are pulled now too, so that no node is down during a
/// pull.
pub(super) async fn obtain_images(
    daemon: &Daemon,
    spec: &ClusterConfig,
    options: &UpOptions,
) -> Result<String, ClusterError> {
    for release in &spec.upgrades {
        image::obtain(daemon, release, options.pull_within, &*options.progress).await?;
    }
    image::obtain(
        daemon,
        &spec.release(),
        options.pull_within,
        &*options.progress,
    )
    .await
}

impl DockerCluster {
    /// Results state the plan's version, and `--kafka` can change it without changing the plan's
    /// image.
    pub(super) async fn verify_own_image(&self, options: &UpOptions) -> Result<(), ClusterError> {
        let Some(image) = self.spec.image.clone() else {
            return Ok(());
        };
        let admin = Admin::new(
            self.bootstrap(),
            self.access.clients.named("chaos-admin"),
            options.clock.clone(),
        );
        let features = admin
            .features()
            .await
            .map_err(|error| format!("could not be verified: {error}"));
        let checked = features.and_then(|features| features.check_release(&self.spec.kafka));
        checked
            .map(drop)
            .map_err(|reason| ClusterError::WrongRelease { image, reason })
    }
}
