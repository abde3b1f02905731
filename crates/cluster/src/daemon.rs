//! The connection to the container engine, with API version negotiation and timeouts. `address`
//! locates the engine.

use std::sync::Arc;
use std::time::Duration;

use bollard::Docker;
use bollard::errors::Error;
use bollard::models::{ContainerCreateBody, ContainerInspectResponse, SystemInfo};
use bollard::query_parameters::CreateContainerOptionsBuilder;
use tokio::sync::OnceCell;

use super::error::{is_engine_denial, root_cause};
use super::{ClusterError, address};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for later requests. Streams and graceful stops have their own.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// A connected container engine.
#[derive(Clone, derive_more::Debug)]
pub struct Daemon {
    docker: Docker,
    address: String,
    version: String,
    api_version: String,
    // It has the engine's proxy URLs.
    #[debug(skip)]
    info: Arc<OnceCell<SystemInfo>>,
}

impl Daemon {
    /// Connects to the engine that `DOCKER_HOST` or the current Docker context names.
    ///
    /// # Errors
    /// [`ClusterError::EngineUnreachable`] if no engine responds.
    pub async fn connect() -> Result<Self, ClusterError> {
        let address = address::current(|name| std::env::var(name).ok())?;
        address::check_transport(
            &address,
            std::env::var("DOCKER_TLS_VERIFY").is_ok_and(|value| !value.is_empty()),
        )?;
        Self::connect_to(&address).await
    }

    /// Connects to the engine at an address in `DOCKER_HOST` format and negotiates the API version.
    ///
    /// # Errors
    /// [`ClusterError::EngineUnreachable`] if no engine responds there.
    pub(crate) async fn connect_to(address: &str) -> Result<Self, ClusterError> {
        let unreachable = |reason, is_denied| ClusterError::EngineUnreachable {
            address: address.to_owned(),
            reason,
            is_denied,
        };
        let negotiate = async {
            // Without negotiation, an engine older than the client rejects every request.
            let docker = Docker::connect_with_host(address)?
                .with_timeout(REQUEST_TIMEOUT)
                .negotiate_version()
                .await?;
            let response = docker.version().await?;
            Ok::<_, Error>((docker, response))
        };
        let (docker, response) = tokio::time::timeout(CONNECT_TIMEOUT, negotiate)
            .await
            .map_err(|_| {
                let seconds = CONNECT_TIMEOUT.as_secs();
                unreachable(format!("no response within {seconds} s"), false)
            })?
            .map_err(|error| unreachable(root_cause(&error), is_engine_denial(&error)))?;
        let api_version = docker.client_version().to_string();
        Ok(Self {
            docker,
            address: address.to_owned(),
            version: response.version.unwrap_or_default(),
            api_version,
            info: Arc::default(),
        })
    }

    /// The engine's address, in `DOCKER_HOST` format.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The engine's release version.
    pub fn version(&self) -> &str {
        &self.version
    }

    /// The negotiated API version.
    pub fn api_version(&self) -> &str {
        &self.api_version
    }

    /// Total memory of the engine's host; `None` if not reported.
    ///
    /// # Errors
    /// If the engine does not respond.
    pub async fn memory_bytes(&self) -> Result<Option<u64>, ClusterError> {
        let total = self.info().await?.mem_total;
        Ok(total.and_then(|bytes| u64::try_from(bytes).ok()))
    }

    /// The engine's description of its host, which is requested once.
    pub(super) async fn info(&self) -> Result<&SystemInfo, ClusterError> {
        self.info
            .get_or_try_init(|| Box::pin(self.docker.info()))
            .await
            .map_err(engine_error("describe its host"))
    }

    pub async fn check_local(&self) -> Result<(), ClusterError> {
        address::check_local(&self.address).await
    }

    pub fn client(&self) -> &Docker {
        &self.docker
    }

    /// Returns the engine's warnings.
    pub(super) async fn create(
        &self,
        container: &str,
        request: ContainerCreateBody,
    ) -> Result<Vec<String>, ClusterError> {
        let named = CreateContainerOptionsBuilder::new().name(container).build();
        let created = self.docker.create_container(Some(named), request).await;
        created
            .map(|response| response.warnings)
            .map_err(engine_error(format!("create the container {container}")))
    }

    pub(super) async fn start(&self, container: &str) -> Result<(), ClusterError> {
        self.docker
            .start_container(container, None)
            .await
            .map_err(engine_error(format!("start the container {container}")))
    }

    pub(super) async fn inspect(
        &self,
        container: &str,
    ) -> Result<ContainerInspectResponse, ClusterError> {
        self.docker
            .inspect_container(container, None)
            .await
            .map_err(engine_error(format!("inspect the container {container}")))
    }

    /// Unpacks a tar archive in a container's root directory.
    pub(super) async fn upload(
        &self,
        container: &str,
        archive: Vec<u8>,
    ) -> Result<(), ClusterError> {
        let into = bollard::query_parameters::UploadToContainerOptionsBuilder::new()
            .path("/")
            .build();
        // Send it as a stream: bollard logs complete request bodies, and this one may contain
        // secrets.
        let archive = bollard::body_stream(futures_util::stream::iter([archive.into()]));
        let uploaded = self
            .client()
            .upload_to_container(container, Some(into), archive)
            .await;
        uploaded.map_err(engine_error(format!(
            "copy files into the container {container}"
        )))
    }

    /// A client whose requests may take `extra` longer than usual.
    pub(crate) fn client_with_extra_timeout(&self, extra: Duration) -> Docker {
        self.docker.clone().with_timeout(REQUEST_TIMEOUT + extra)
    }
}

/// Applies a timeout to an operation that consists of several requests or a stream.
pub(crate) async fn with_timeout<T>(
    within: Duration,
    action: &str,
    work: impl Future<Output = Result<T, ClusterError>>,
) -> Result<T, ClusterError> {
    tokio::time::timeout(within, work)
        .await
        .map_err(|_| ClusterError::EngineTooSlow {
            doing: action.to_owned(),
            within,
        })?
}

pub(crate) fn engine_error(action: impl Into<String>) -> impl FnOnce(Error) -> ClusterError {
    let action = action.into();
    move |source| ClusterError::Engine {
        doing: action,
        source: Box::new(source),
    }
}

/// `None` if the engine responds that the object does not exist.
pub(super) fn if_exists<T>(response: Result<T, ClusterError>) -> Result<Option<T>, ClusterError> {
    match response {
        Err(ClusterError::Engine { source, .. }) if status_of(&source) == Some(404) => Ok(None),
        other => other.map(Some),
    }
}

pub(crate) fn status_of(error: &Error) -> Option<u16> {
    match error {
        Error::DockerResponseServerError { status_code, .. } => Some(*status_code),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fake::FakeEngine;

    #[tokio::test]
    async fn the_api_version_is_negotiated_with_an_old_engine() {
        let engine = FakeEngine::start(|_| None);
        let daemon = Daemon::connect_to(&engine.address()).await.unwrap();
        assert_eq!(
            (daemon.version(), daemon.api_version()),
            ("20.10.24", "1.41")
        );
        let requests = engine.requests();
        assert_eq!(
            requests.len(),
            2,
            "negotiated once, then asked for its version: {requests:?}"
        );
        assert!(
            requests
                .iter()
                .all(|path| path == "/version" || path == "/v1.41/version"),
            "{requests:?}"
        );
    }

    #[tokio::test]
    async fn a_missing_engine_error_names_the_address() {
        let error = Daemon::connect_to("unix:///nowhere/engine.sock")
            .await
            .unwrap_err();
        let text = error.to_string();
        assert!(
            text.contains("unix:///nowhere/engine.sock") && text.contains("systemctl start docker"),
            "{text}"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn an_unresponsive_engine_times_out() {
        let folder = tempfile::tempdir().unwrap();
        let _listener = tokio::net::UnixListener::bind(folder.path().join("engine.sock")).unwrap();
        let address = format!("unix://{}", folder.path().join("engine.sock").display());
        let error = Daemon::connect_to(&address).await.unwrap_err();
        assert!(
            error.to_string().contains("no response within 10 s"),
            "{error}"
        );
    }
}
