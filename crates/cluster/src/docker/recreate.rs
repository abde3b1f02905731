//! Replaces the container of a stopped node: with another image, an empty disk or a new address.
//!
//! The new container takes over the volumes of the old one, and with them the data and the
//! configuration files. The anchor stays.

use bollard::models::{
    ContainerCreateBody, ContainerInspectResponse, HostConfig, ImageConfig, Mount, MountType,
};
use bollard::query_parameters::RenameContainerOptionsBuilder;

use super::DockerCluster;
use super::logs::{LogRange, SAVED_BYTES_MAX};
use crate::daemon::engine_error;
use crate::properties::{self, LOG_DIR};
use crate::{Cluster, ClusterError, NodeState, Replacement, image, labels, remove};
use chaos_common::ids::{BrokerId, HostPort};

/// The increment of the inter-broker port on a move. It is large enough to avoid the node's other
/// ports.
const INTERNAL_PORT_STEP: u16 = 10;

impl DockerCluster {
    pub(super) async fn recreate(
        &self,
        node: BrokerId,
        replacement: &Replacement,
    ) -> Result<(), ClusterError> {
        if !matches!(self.state(node).await?, NodeState::Exited { .. }) {
            return Err(ClusterError::refused(node, "replaced", "it is not stopped"));
        }
        let name = self.container(node)?;
        let old = self.daemon.inspect(&name).await?;
        let request = self.replacement_request(node, &old, replacement).await?;
        let next = format!("{name}-next");
        let retired = format!("{name}-retired");
        self.daemon.create(&next, request).await?;
        if (data_volume(&self.daemon.inspect(&next).await?) != data_volume(&old))
            != replacement.has_empty_disk
        {
            return Err(ClusterError::refused(
                node,
                "replaced",
                "the container engine did not attach the requested data volume",
            ));
        }
        if let Some(release) = &replacement.release {
            let (file_name, content) = properties::logging(&self.spec, &release.kafka);
            self.upload(&next, file_name, &content).await?;
        }
        let log = self
            .read_log(
                node,
                LogRange::Last {
                    bytes: SAVED_BYTES_MAX,
                },
            )
            .await?;
        {
            let mut logs = self.recreated.write().await;
            self.rename(&name, &retired).await?;
            self.rename(&next, &name).await?;
            logs.insert(node, log);
        }
        // This removes only the volumes that the new container does not use.
        remove::container(&self.daemon, &retired, false)
            .await
            .map(drop)
            .map_err(engine_error(format!("remove the container {retired}")))
    }

    async fn replacement_request(
        &self,
        node: BrokerId,
        old: &ContainerInspectResponse,
        replacement: &Replacement,
    ) -> Result<ContainerCreateBody, ClusterError> {
        let old_image = old.image.as_deref().unwrap_or_default();
        let inherited = self
            .daemon
            .client()
            .inspect_image(old_image)
            .await
            .map_err(engine_error(format!("look up the image {old_image}")))?;
        let mut request = successor(
            old,
            &inherited.config.unwrap_or_default(),
            replacement.has_empty_disk,
        );
        if let Some(release) = &replacement.release {
            let image = image::obtain(&self.daemon, release, image::PULL_TIMEOUT, &|_| {}).await?;
            if request.image.replace(image.clone()).as_ref() == Some(&image) {
                return Err(ClusterError::refused(
                    node,
                    "upgraded",
                    format!("it already runs {image}"),
                ));
            }
            let changed = [
                (labels::KAFKA.to_owned(), release.kafka.clone()),
                (labels::IMAGE.to_owned(), image),
            ];
            request.labels.get_or_insert_default().extend(changed);
        }
        if replacement.has_new_address {
            let proxy = self.link_proxy().ok_or_else(|| {
                ClusterError::refused(
                    node,
                    "moved",
                    "the cluster was started without a client proxy",
                )
            })?;
            let client = proxy
                .move_listener(node)
                .map_err(|source| ClusterError::LinkProxy { source })?;
            for variable in request.env.iter_mut().flatten() {
                *variable = moved(variable, &client);
            }
        }
        Ok(request)
    }

    async fn rename(&self, from: &str, to: &str) -> Result<(), ClusterError> {
        let renamed = self
            .daemon
            .client()
            .rename_container(from, RenameContainerOptionsBuilder::new().name(to).build())
            .await;
        renamed.map_err(engine_error(format!("rename the container {from}")))
    }
}

fn data_volume(container: &ContainerInspectResponse) -> Option<&str> {
    container
        .mounts
        .iter()
        .flatten()
        .find(|mount| mount.destination.as_deref() == Some(LOG_DIR))?
        .name
        .as_deref()
}

/// The request for a container like `old`, without the settings that it `inherited` from its image.
/// Resource limits stay in force.
fn successor(
    old: &ContainerInspectResponse,
    inherited: &ImageConfig,
    has_empty_disk: bool,
) -> ContainerCreateBody {
    let config = old.config.clone().unwrap_or_default();
    let is_own_label = |(name, value): &(String, String)| {
        inherited
            .labels
            .as_ref()
            .and_then(|labels| labels.get(name))
            != Some(value)
    };
    let is_own_variable = |variable: &String| {
        inherited
            .env
            .iter()
            .flatten()
            .all(|known| known != variable)
    };
    let empty_disk = Mount {
        typ: Some(MountType::VOLUME),
        target: Some(LOG_DIR.to_owned()),
        ..Mount::default()
    };
    ContainerCreateBody {
        image: config.image,
        cmd: config.cmd.filter(|cmd| inherited.cmd.as_ref() != Some(cmd)),
        user: config
            .user
            .filter(|user| inherited.user.as_ref() != Some(user)),
        env: config
            .env
            .map(|env| env.into_iter().filter(is_own_variable).collect()),
        labels: config
            .labels
            .map(|all| all.into_iter().filter(is_own_label).collect()),
        host_config: Some(HostConfig {
            volumes_from: old.id.clone().map(|id| vec![id]),
            mounts: has_empty_disk.then(|| vec![empty_disk]),
            ..old.host_config.clone().unwrap_or_default()
        }),
        ..ContainerCreateBody::default()
    }
}

/// An environment variable of a broker that moves. Other brokers reach it on a new port, and
/// clients at `client`.
fn moved(variable: &str, client: &HostPort) -> String {
    let Some((name @ ("KAFKA_LISTENERS" | "KAFKA_ADVERTISED_LISTENERS"), listeners)) =
        variable.split_once('=')
    else {
        return variable.to_owned();
    };
    let moved = |listener: &str| match listener
        .rsplit_once(':')
        .and_then(|(head, port)| Some((head, port.parse::<u16>().ok()?)))
    {
        Some((head, port)) if head.starts_with("INTERNAL:") => {
            format!("{head}:{}", port.saturating_add(INTERNAL_PORT_STEP))
        }
        Some((head, _)) if head.starts_with("CLIENT:") && name == "KAFKA_ADVERTISED_LISTENERS" => {
            format!("CLIENT://{client}")
        }
        _ => listener.to_owned(),
    };
    format!(
        "{name}={}",
        listeners
            .split(',')
            .map(moved)
            .collect::<Vec<_>>()
            .join(",")
    )
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_successor_has_the_nodes_settings_but_not_those_of_the_old_image() {
        let image = json!(
            {
                "Env": ["KAFKA_VERSION=3.9.2"],
                "Cmd": ["run"],
                "User": "appuser",
                "Labels": { "of-image": "3.9.2" }
            }
        );
        let config = json!({
            "Env": ["KAFKA_NODE_ID=2", "KAFKA_VERSION=3.9.2"], "Cmd": ["run"], "User": "0",
            "Labels": { "of-image": "3.9.2", labels::RUN: "r1" },
        });
        let old = from_value(json!(
            {
                "Id": "c1",
                "Config": config,
                "HostConfig": { "CpuQuota": 500, "Mounts": [{ "Target": LOG_DIR }] }
            }
        ));
        let [kept, empty] = [false, true].map(|is_empty| {
            successor(
                old.as_ref().unwrap(),
                &from_value(image.clone()).unwrap(),
                is_empty,
            )
        });
        assert_eq!(
            (kept.env, kept.cmd, kept.user),
            (Some(vec!["KAFKA_NODE_ID=2".into()]), None, Some("0".into()))
        );
        assert_eq!(
            kept.labels,
            Some([(labels::RUN.into(), "r1".into())].into())
        );
        let host = kept.host_config.unwrap();
        assert_eq!(
            (host.volumes_from, host.cpu_quota),
            (Some(vec!["c1".into()]), Some(500))
        );
        assert_eq!(
            host.mounts, None,
            "the disk of an earlier replacement is kept"
        );
        let mounts = empty.host_config.unwrap().mounts.unwrap();
        assert_eq!(
            (mounts[0].target.as_deref(), mounts[0].source.as_deref()),
            (Some(LOG_DIR), None)
        );
    }

    #[test]
    fn a_move_changes_what_clients_and_brokers_connect_to() {
        for (variable, expected) in [
            (
                "KAFKA_LISTENERS=INTERNAL://:9092,CLIENT://:9094,CONTROLLER://:9093",
                "KAFKA_LISTENERS=INTERNAL://:9102,CLIENT://:9094,CONTROLLER://:9093",
            ),
            (
                "KAFKA_ADVERTISED_LISTENERS=INTERNAL://chaos-r1-2:9092,CLIENT://127.0.0.1:20006",
                "KAFKA_ADVERTISED_LISTENERS=INTERNAL://chaos-r1-2:9102,CLIENT://127.0.0.1:40001",
            ),
            ("KAFKA_OPTS=INTERNAL://:9092", "KAFKA_OPTS=INTERNAL://:9092"),
        ] {
            assert_eq!(
                moved(variable, &HostPort::new("127.0.0.1", 40_001)),
                expected
            );
        }
    }
}
