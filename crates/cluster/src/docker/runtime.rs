//! The local container engine as a [`Runtime`], on top of the public methods of [`DockerCluster`].

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::disk::check_disk_limits;
use super::{DockerCluster, SavedLogs, UpOptions};
use crate::daemon::Daemon;
use crate::runtime::{Capability, Deployment, Operation, Runtime, Truncation};
use crate::{GuestHost, LinkProxy, RunId};
use chaos_common::ids::{BrokerId, TopicName};
use chaos_model::{ClusterConfig, NetworkMode};

/// Runs each node in a container on this machine.
pub(crate) struct DockerRuntime;

impl Runtime for DockerRuntime {
    fn supports(&self, spec: &ClusterConfig, capability: Capability) -> bool {
        match capability {
            Capability::Restart
            | Capability::Pause
            | Capability::Limit
            | Capability::ClientContainers => true,
            Capability::Replace
            | Capability::PowerLoss
            | Capability::Quotas
            | Capability::SlowDisk
            | Capability::Throttle => true,
            Capability::SlowLinks => {
                spec.network == NetworkMode::Bridge && spec.proxies_replication
            }
            Capability::Upgrade | Capability::Features => !spec.is_reusable(),
            Capability::NewAddress => {
                !spec.is_reusable() && spec.network == NetworkMode::Bridge && spec.links.clients
            }
            Capability::Acls => spec.security.is_some(),
            Capability::Disconnect => spec.network == NetworkMode::Bridge,
            Capability::AddBroker => spec.joining > 0,
            Capability::NodeLinks => spec.network == NetworkMode::Bridge && spec.links.nodes,
            Capability::ClientLinks => spec.links.clients,
        }
    }

    fn check_machine(&self, capability: Capability) -> Operation<'_, ()> {
        Box::pin(async move {
            if capability == Capability::SlowDisk {
                check_disk_limits().await
            } else {
                Ok(())
            }
        })
    }

    fn start<'a>(
        &'a self,
        spec: &'a ClusterConfig,
        run: &'a RunId,
        options: &'a UpOptions,
    ) -> Operation<'a, Arc<dyn Deployment>> {
        Box::pin(async { Ok(Arc::new(DockerCluster::create(spec, run, options).await?) as _) })
    }

    fn attach<'a>(
        &'a self,
        spec: &'a ClusterConfig,
        options: &'a UpOptions,
    ) -> Operation<'a, Option<Arc<dyn Deployment>>> {
        Box::pin(async {
            Ok(DockerCluster::find_kept(spec, options)
                .await?
                .map(|cluster| Arc::new(cluster) as _))
        })
    }

    fn volume(&self) -> BoxFuture<'_, Option<(u64, u64)>> {
        Box::pin(async {
            let root = Daemon::connect()
                .await
                .ok()?
                .client()
                .info()
                .await
                .ok()?
                .docker_root_dir?;
            let volume = rustix::fs::statvfs(root).ok()?;
            Some(
                [volume.f_blocks, volume.f_bavail]
                    .map(|blocks| blocks.saturating_mul(volume.f_frsize))
                    .into(),
            )
        })
    }
}

impl Deployment for DockerCluster {
    fn supports(&self, capability: Capability) -> bool {
        DockerRuntime.supports(&self.spec, capability)
    }

    fn versions(&self) -> Vec<(String, String)> {
        vec![
            ("image".to_owned(), self.image.clone()),
            ("docker".to_owned(), self.daemon.version().to_owned()),
        ]
    }

    fn truncate_unflushed<'a>(
        &'a self,
        node: BrokerId,
        flushed: &'a BTreeSet<TopicName>,
    ) -> Operation<'a, Truncation> {
        Box::pin(self.truncate_logs(node, flushed))
    }

    fn replication_proxy(&self) -> Option<&LinkProxy> {
        self.network.replication_proxy.get()
    }

    fn limit_disk(&self, node: BrokerId, rate: Option<u64>) -> Operation<'_, ()> {
        Box::pin(self.throttle_disk(node, rate))
    }

    fn write_to_disk(&self, node: BrokerId, bytes: u64) -> Operation<'_, ()> {
        Box::pin(self.write_directly(node, bytes))
    }

    fn guests(&self) -> Option<GuestHost> {
        Some(self.guest_host())
    }

    fn kept_as(&self) -> Option<&RunId> {
        self.is_kept.then_some(&self.run)
    }

    fn is_attached(&self) -> bool {
        self.is_reused
    }

    fn reset<'a>(&'a self, spec: &'a ClusterConfig, options: &'a UpOptions) -> Operation<'a, ()> {
        Box::pin(self.restore(spec, options))
    }

    fn recent_logs(&self) -> BoxFuture<'_, Vec<(BrokerId, String)>> {
        Box::pin(self.read_recent_logs())
    }

    fn collect_logs<'a>(&'a self, folder: &'a Path) -> Operation<'a, SavedLogs> {
        Box::pin(self.save_logs(folder))
    }

    fn teardown(&self) -> Operation<'_, ()> {
        Box::pin(self.down())
    }
}
