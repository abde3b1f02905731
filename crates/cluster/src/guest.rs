//! Client containers ("guests") that run next to a cluster's nodes. They carry the run's label, so
//! they are removed with it.
//!
//! A guest uses the host network, so it reaches the brokers at the same addresses as this process.
//! Its program must exit when its standard input closes, which happens when the [`Guest`] is
//! dropped or this process dies. The engine then removes it, even if the cluster is kept.
//! `engine::java` has the protocol.

use std::collections::HashMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::pin::Pin;
use std::time::Duration;

use bollard::container::{AttachContainerResults, LogOutput};
use bollard::errors::Error;
use bollard::models::{
    ContainerCreateBody, ContainerInspectResponse, ContainerStateStatusEnum, HostConfig,
    HostConfigLogConfig,
};
use bollard::query_parameters::{
    AttachContainerOptionsBuilder, KillContainerOptionsBuilder, WaitContainerOptionsBuilder,
};
use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, TryStreamExt};
use tokio::io::AsyncWrite;
use tokio_util::task::AbortOnDropHandle;

use super::daemon::{Daemon, engine_error, if_exists, with_timeout};
use super::owner::{Liveness, Owner};
use super::proxy::AppSubnet;
use super::{ClusterError, RunId, inventory, labels, remove};
use crate::confinement::processes;

const REMOVE_TIMEOUT: Duration = Duration::from_secs(10);
const START_POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Creates a run's guests: the containers of its clients and applications, beside those of the
/// nodes.
#[derive(Clone, Debug)]
pub struct GuestHost {
    daemon: Daemon,
    run: RunId,
    /// Comes before the group in the name of a container.
    prefix: String,
    name_server: Option<IpAddr>,
}

/// The definition of a guest container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GuestRequest {
    /// The producer group that it runs.
    pub group: String,
    /// The image, which must exist locally. Its entry point is the program.
    pub image: String,
    /// Its environment, as `NAME=value`.
    pub environment: Vec<String>,
}

/// A running guest.
pub struct Guest {
    /// Its standard input.
    pub input: Pin<Box<dyn AsyncWrite + Send>>,
    /// Its standard output and error. The stream ends when the guest exits, and the program blocks
    /// if it is not read.
    pub output: BoxStream<'static, Result<GuestOutput, ClusterError>>,
    /// The handle for its exit and removal.
    pub end: GuestEnd,
}

/// A chunk of a guest's output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GuestOutput {
    /// From standard output.
    Out(Bytes),
    /// From standard error.
    Err(Bytes),
}

impl fmt::Debug for Guest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Guest")
            .field("name", &self.end.remover.name)
            .finish_non_exhaustive()
    }
}

impl GuestHost {
    pub fn new(daemon: Daemon, run: RunId) -> Self {
        Self {
            daemon,
            run,
            prefix: String::new(),
            name_server: None,
        }
    }

    /// For a run that shares its cluster with others.
    pub fn within(self, namespace: Option<&str>) -> Self {
        Self {
            prefix: namespace.unwrap_or_default().to_owned(),
            ..self
        }
    }

    /// Its guests use this name server in place of the engine's.
    pub fn resolving_with(self, server: Option<SocketAddr>) -> Self {
        Self {
            name_server: server.map(|server| server.ip()),
            ..self
        }
    }

    /// The container engine.
    pub fn daemon(&self) -> &Daemon {
        &self.daemon
    }

    /// The handle of a container that another program has created for the run.
    pub(super) fn remover_of(&self, id: String) -> GuestRemover {
        GuestRemover {
            host: self.clone(),
            name: id,
        }
    }

    /// Creates and starts a guest. A failure leaves nothing behind. A cancellation may leave a
    /// container with the run's label, which is removed with the run or, on a kept cluster,
    /// replaced by the next guest of that name.
    ///
    /// # Errors
    /// An engine error, for example if another process runs a guest with that name.
    pub async fn start(&self, request: &GuestRequest) -> Result<Guest, ClusterError> {
        self.create(request, self.body(request), None).await
    }

    /// Starts an application as a guest. `command` replaces the image's entry point and arguments,
    /// unless it is empty. An init process forwards signals, which a program with PID 1 would
    /// ignore by default.
    pub async fn start_application(
        &self,
        request: &GuestRequest,
        command: &[String],
        shared: Option<&Path>,
    ) -> Result<Guest, ClusterError> {
        let mut body = self.body(request);
        share(&self.daemon, &mut body, shared).await?;
        body.entrypoint = Some(command.to_vec()).filter(|command| !command.is_empty());
        body.host_config.get_or_insert_default().init = Some(true);
        self.create(request, body, None).await
    }

    /// `files` is a tar archive for its root directory.
    pub(super) async fn create(
        &self,
        request: &GuestRequest,
        body: ContainerCreateBody,
        files: Option<Vec<u8>>,
    ) -> Result<Guest, ClusterError> {
        let name = self
            .run
            .clients_name(&format!("{}{}", self.prefix, request.group));
        self.remove_leftover(&name).await?;
        self.daemon.create(&name, body).await?;
        let remover = GuestRemover {
            host: self.clone(),
            name,
        };
        match self.start_created(&remover, files).await {
            Ok(guest) => Ok(guest),
            Err(error) => {
                // Auto-removal applies only to containers that have run. If this fails too, the
                // first error matters more.
                let _ = remover.remove().await;
                Err(error)
            }
        }
    }

    async fn start_created(
        &self,
        remover: &GuestRemover,
        files: Option<Vec<u8>>,
    ) -> Result<Guest, ClusterError> {
        let name = &remover.name;
        if let Some(files) = files {
            self.daemon.upload(name, files).await?;
        }
        let streams = AttachContainerOptionsBuilder::new()
            .stream(true)
            .stdin(true)
            .stdout(true)
            .stderr(true)
            .build();
        let attached = self
            .daemon
            .client()
            .attach_container(name, Some(streams))
            .await;
        let AttachContainerResults { output, input } =
            attached.map_err(engine_error(format!("attach to the container {name}")))?;
        let exit = self.exit_code(name);
        self.daemon.start(name).await?;
        let reading = format!("read from the container {name}");
        let output = output
            .try_filter_map(|chunk| std::future::ready(Ok(output_of(chunk))))
            .map_err(move |error| engine_error(reading.clone())(error));
        Ok(Guest {
            input,
            output: output.boxed(),
            end: GuestEnd {
                remover: remover.clone(),
                exit,
            },
        })
    }

    /// Removes a container of this name left by an earlier run on the same cluster. One owned by a
    /// live process may be about to start, so it stays and causes a name conflict.
    async fn remove_leftover(&self, name: &str) -> Result<(), ClusterError> {
        let Some(found) = if_exists(self.daemon.inspect(name).await)? else {
            return Ok(());
        };
        let labels = found
            .config
            .and_then(|config| config.labels)
            .unwrap_or_default();
        match labels::owner_of(&labels).map(|owner| owner.liveness()) {
            Some(Liveness::Alive) => Ok(()),
            Some(Liveness::Dead) => self.remove(name, true).await,
            // Without force, the engine does not remove a running container.
            _ => self.remove(name, false).await,
        }
    }

    async fn remove(&self, name: &str, force: bool) -> Result<(), ClusterError> {
        let doing = format!("remove the container {name}");
        let removed = async {
            remove::container(&self.daemon, name, force)
                .await
                .map(|_| ())
                .map_err(engine_error(doing.clone()))
        };
        with_timeout(REMOVE_TIMEOUT, &doing, removed).await
    }

    /// Starts waiting before the container runs, because it is removed soon after it exits and can
    /// then no longer be queried.
    fn exit_code(&self, name: &str) -> AbortOnDropHandle<Option<i64>> {
        let condition = WaitContainerOptionsBuilder::new()
            .condition("next-exit")
            .build();
        let mut waiting = self
            .daemon
            .client()
            .wait_container(name, Some(condition))
            .boxed();
        AbortOnDropHandle::new(tokio::spawn(async move {
            match waiting.next().await? {
                Ok(ended) => Some(ended.status_code),
                Err(Error::DockerContainerWaitError { code, .. }) => Some(code),
                Err(_) => None,
            }
        }))
    }

    /// The labels of a guest of this group.
    pub fn labels(&self, group: &str) -> HashMap<String, String> {
        let mut labels = labels::run_labels(&self.run, &Owner::current());
        labels.insert(labels::CLIENTS_OF.to_owned(), group.to_owned());
        labels
    }

    /// The container that another program has created with the [`Self::labels`] of this group.
    pub async fn find(&self, group: &str) -> Result<Option<GuestRemover>, ClusterError> {
        let listed = inventory::objects_of_run(&self.daemon, self.run.as_str());
        let all = with_timeout(REMOVE_TIMEOUT, "list the containers", listed).await?;
        let found = all.containers.into_iter().find(|container| {
            container.labels.get(labels::CLIENTS_OF).map(String::as_str) == Some(group)
        });
        Ok(found.map(|container| self.remover_of(container.id)))
    }

    pub(super) fn body(&self, request: &GuestRequest) -> ContainerCreateBody {
        ContainerCreateBody {
            image: Some(request.image.clone()),
            env: Some(request.environment.clone()),
            labels: Some(self.labels(&request.group)),
            attach_stdin: Some(true),
            attach_stdout: Some(true),
            attach_stderr: Some(true),
            open_stdin: Some(true),
            // Closing this connection closes its standard input.
            stdin_once: Some(true),
            host_config: Some(HostConfig {
                network_mode: Some("host".to_owned()),
                dns: self.name_server.map(|server| vec![server.to_string()]),
                auto_remove: Some(true),
                // All output is read here, so the engine need not store it.
                log_config: Some(HostConfigLogConfig {
                    typ: Some("none".to_owned()),
                    config: Some(HashMap::new()),
                }),
                ..HostConfig::default()
            }),
            ..ContainerCreateBody::default()
        }
    }
}

/// Lets the container read a directory that chaos has created, at the same path.
pub(super) async fn share(
    daemon: &Daemon,
    body: &mut ContainerCreateBody,
    directory: Option<&Path>,
) -> Result<(), ClusterError> {
    let Some(directory) = directory else {
        return Ok(());
    };
    daemon.check_sees(directory).await?;
    // Under SELinux, a container can read it only after `z` has relabelled it.
    let bind = format!("{0}:{0}:ro,z", directory.display());
    let host_config = body.host_config.get_or_insert_default();
    host_config.binds.get_or_insert_default().push(bind);
    Ok(())
}

fn output_of(chunk: LogOutput) -> Option<GuestOutput> {
    match chunk {
        LogOutput::StdOut { message } | LogOutput::Console { message } => {
            Some(GuestOutput::Out(message))
        }
        LogOutput::StdErr { message } => Some(GuestOutput::Err(message)),
        LogOutput::StdIn { .. } => None,
    }
}

/// Waits for a guest to exit.
#[derive(Debug)]
pub struct GuestEnd {
    remover: GuestRemover,
    exit: AbortOnDropHandle<Option<i64>>,
}

/// Signals, pauses and removes a guest.
#[derive(Clone, Debug)]
pub struct GuestRemover {
    host: GuestHost,
    name: String,
}

#[derive(Clone, Debug)]
pub struct RunningContainer {
    pub id: String,
    /// The ID of its first process. `None` if the engine's process IDs are not those of this
    /// machine.
    pub pid: Option<i32>,
    /// `None`: it is on the host's network.
    pub subnet: Option<AppSubnet>,
}

impl RunningContainer {
    fn of(container: ContainerInspectResponse) -> Option<Self> {
        let state = container
            .state
            .filter(|state| state.running == Some(true))?;
        let id = container.id?;
        let pid = state.pid.and_then(|pid| i32::try_from(pid).ok());
        let networks = container.network_settings?.networks.unwrap_or_default();
        let subnet = networks.values().find_map(|network| {
            let address = network.ip_address.as_ref()?;
            let cidr = format!("{address}/{}", network.ip_prefix_len?);
            AppSubnet::parse(&cidr, network.gateway.as_deref())
        });
        Some(Self {
            pid: pid.filter(|pid| processes::is_in_container(*pid, &id)),
            id,
            subnet,
        })
    }
}

impl GuestEnd {
    /// Waits for the guest to exit. Returns its exit code, if known.
    pub async fn exit_code(&mut self) -> Option<i64> {
        (&mut self.exit).await.ok().flatten()
    }

    /// A handle that can remove the guest.
    pub fn remover(&self) -> GuestRemover {
        self.remover.clone()
    }
}

impl GuestRemover {
    /// Sends a signal, such as `SIGTERM`.
    pub async fn signal(&self, signal: &str) -> Result<(), ClusterError> {
        let options = KillContainerOptionsBuilder::new().signal(signal).build();
        self.host
            .daemon
            .client()
            .kill_container(&self.name, Some(options))
            .await
            .map_err(engine_error(format!("signal {}", self.name)))
    }

    /// Sends the signal that `docker stop` would: the image's `STOPSIGNAL`, Compose's
    /// `stop_signal`, or else SIGTERM.
    pub async fn send_stop_signal(&self) -> Result<(), ClusterError> {
        let container = self.host.daemon.inspect(&self.name).await?;
        let stop_signal = container
            .config
            .and_then(|config| config.stop_signal)
            .filter(|signal| !signal.is_empty());
        self.signal(stop_signal.as_deref().unwrap_or("SIGTERM"))
            .await
    }

    /// Waits until it has started. `None` if it has ended.
    pub async fn running(&self) -> Result<Option<RunningContainer>, ClusterError> {
        loop {
            let Some(container) = if_exists(self.host.daemon.inspect(&self.name).await)? else {
                return Ok(None);
            };
            let status = container.state.as_ref().and_then(|state| state.status);
            if status != Some(ContainerStateStatusEnum::CREATED) {
                return Ok(RunningContainer::of(container));
            }
            tokio::time::sleep(START_POLL_INTERVAL).await;
        }
    }

    /// Freezes or thaws all its processes.
    pub async fn set_paused(&self, is_paused: bool) -> Result<(), ClusterError> {
        let client = self.host.daemon.client();
        let name = &self.name;
        let changed = if is_paused {
            client.pause_container(name).await
        } else {
            client.unpause_container(name).await
        };
        changed.map_err(engine_error(format!("pause or unpause {name}")))
    }

    /// Removes the guest, whatever its state.
    ///
    /// # Errors
    /// An engine error or a timeout. A guest that is already gone is not an error.
    pub async fn remove(&self) -> Result<(), ClusterError> {
        self.host.remove(&self.name, true).await
    }
}

#[cfg(test)]
#[tokio::test]
async fn a_shared_directory_is_relabelled_for_selinux() {
    let engine = super::fake::FakeEngine::start(|_| None);
    let daemon = Daemon::connect_to(&engine.address()).await.unwrap();
    let mut body = ContainerCreateBody::default();
    share(&daemon, &mut body, Some(Path::new("/ca")))
        .await
        .unwrap();
    assert_eq!(body.host_config.unwrap().binds.unwrap(), ["/ca:/ca:ro,z"]);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fake::FakeEngine;

    const NAME: &str = "chaos-r1-clients-steady";

    /// An engine that creates containers but cannot attach to them.
    fn unattachable(path: &str) -> Option<(&'static str, String)> {
        path.starts_with("/containers/create")
            .then(|| ("201 Created", r#"{"Id":"c1","Warnings":[]}"#.to_owned()))
    }

    /// Like `unattachable`, with an existing container of that name that belongs to `owner`.
    fn with_a_container(path: &str, owner: &Owner) -> Option<(&'static str, String)> {
        let labels =
            serde_json::to_string(&labels::run_labels(&RunId::new("r1").unwrap(), owner)).unwrap();
        match path.split('?').next()? {
            "/containers/chaos-r1-clients-steady/json" => Some((
                "200 OK",
                format!(r#"{{"Id":"c0","Config":{{"Labels":{labels}}}}}"#),
            )),
            "/containers/chaos-r1-clients-steady" => Some(("204 No Content", String::new())),
            _ => unattachable(path),
        }
    }

    /// Starts a guest, which fails, and returns the request paths that mention it, without their
    /// common prefix.
    async fn requests_of_start(engine: &FakeEngine) -> Vec<String> {
        let host = GuestHost::new(
            Daemon::connect_to(&engine.address()).await.unwrap(),
            RunId::new("r1").unwrap(),
        );
        let request = GuestRequest {
            group: "steady".to_owned(),
            image: "any".to_owned(),
            environment: Vec::new(),
        };
        let error = host.start(&request).await.unwrap_err();
        assert!(
            error
                .to_string()
                .contains(&format!("attach to the container {NAME}")),
            "{error}"
        );
        let requests = engine
            .requests()
            .into_iter()
            .filter(|path| path.contains(NAME));
        requests
            .map(|path| {
                path.trim_start_matches("/v1.41")
                    .trim_start_matches("/containers/")
                    .to_owned()
            })
            .collect()
    }

    fn is_removal(path: &str, force: bool) -> bool {
        path.starts_with(&format!("{NAME}?")) && path.contains(&format!("force={force}"))
    }

    #[tokio::test]
    async fn a_guest_that_cannot_be_started_is_removed() {
        let requests = requests_of_start(&FakeEngine::start(unattachable)).await;
        assert_eq!(requests.len(), 4, "{requests:?}");
        assert!(
            requests[0].ends_with("/json") && requests[1].starts_with("create?"),
            "{requests:?}"
        );
        assert!(
            requests[2].contains("/attach") && is_removal(&requests[3], true),
            "{requests:?}"
        );
    }

    #[tokio::test]
    async fn a_container_gets_its_own_stop_signal() {
        for (config, signal) in [
            (r#"{"StopSignal":"SIGINT"}"#, "SIGINT"),
            (r#"{"StopSignal":""}"#, "SIGTERM"),
            ("{}", "SIGTERM"),
        ] {
            let engine = FakeEngine::start(move |path| {
                if path.contains("/kill") {
                    Some(("204 No Content", String::new()))
                } else {
                    Some(("200 OK", format!(r#"{{"Id":"c0","Config":{config}}}"#)))
                }
            });
            let host = GuestHost::new(
                Daemon::connect_to(&engine.address()).await.unwrap(),
                RunId::new("r1").unwrap(),
            );
            GuestRemover {
                host,
                name: NAME.to_owned(),
            }
            .send_stop_signal()
            .await
            .unwrap();
            let request = engine.requests().pop().unwrap();
            assert!(
                request.ends_with(&format!("/{NAME}/kill?signal={signal}")),
                "{request}"
            );
        }
    }

    #[tokio::test]
    async fn a_leftover_container_is_removed_unless_its_owner_is_alive() {
        let dead = FakeEngine::start(|path| {
            with_a_container(
                path,
                &Owner {
                    start_ticks: 1,
                    ..Owner::current()
                },
            )
        });
        let requests = requests_of_start(&dead).await;
        assert!(
            is_removal(&requests[1], true) && requests[2].starts_with("create?"),
            "{requests:?}"
        );
        let alive = FakeEngine::start(|path| with_a_container(path, &Owner::current()));
        let requests = requests_of_start(&alive).await;
        assert!(requests[1].starts_with("create?"), "{requests:?}");
    }
}
