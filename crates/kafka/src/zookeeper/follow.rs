//! Keeps a [`Metadata`] current: reads all znodes once per session, then those that a persistent
//! watch reports (ZooKeeper 3.6 or later).
//!
//! A notification has no content. Of several writes to one znode within a round trip, only the last
//! is therefore seen.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{FutureExt, StreamExt, stream};
use tokio::time::{sleep, timeout};
use zookeeper_client::{AddWatchMode, Client, Error, EventType};

use super::metadata::{Metadata, Znode, ZnodeWrite};
use super::path::ZnodePath;
use super::{Ensemble, ReadError, ServerStatus, status};
use crate::raft::image::{ConfigKind, ConfigResource};
use chaos_common::ids::TopicName;

/// The client abandons a server that is silent for this long.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(2);
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause before a new session after a connection failure, and after any other error.
const RECONNECT_AFTER: Duration = Duration::from_millis(200);
const RETRY_AFTER: Duration = Duration::from_secs(2);
const IN_FLIGHT_MAX: usize = 256;
/// Notifications that are handled together.
const BATCH_MAX: usize = 4_096;

/// What to read in addition to the brokers and the controller.
#[derive(Clone, Debug)]
pub struct ZnodeScope {
    /// `None` means all topics.
    pub topics: Option<BTreeSet<TopicName>>,
    /// The dynamic properties of brokers and of those topics. A secured cluster may deny them.
    pub configs: bool,
}

impl ZnodeScope {
    pub(super) fn includes(&self, path: &ZnodePath) -> bool {
        let has = |topic: &TopicName| {
            self.topics
                .as_ref()
                .is_none_or(|topics| topics.contains(topic))
        };
        match path {
            ZnodePath::ClusterId
            | ZnodePath::Controller
            | ZnodePath::ControllerEpoch
            | ZnodePath::Broker(_) => true,
            ZnodePath::Topic(topic) | ZnodePath::State(topic, _) | ZnodePath::Deletion(topic) => {
                has(topic)
            }
            ZnodePath::Config(ConfigResource {
                kind: ConfigKind::Topic,
                name,
            }) => self.configs && has(&name.as_str().into()),
            ZnodePath::Config(_) => self.configs,
        }
    }
}

/// Calls `observe` with the first reading, after every change, and after every failure. Runs until
/// it is dropped.
pub async fn follow(
    ensemble: Ensemble,
    scope: ZnodeScope,
    mut observe: impl FnMut(Result<&Metadata, ReadError>),
) {
    loop {
        let Err(error) = session(&ensemble, &scope, &mut observe).await;
        let is_transient = matches!(
            error,
            ReadError::Unreachable(_) | ReadError::NoQuorum | ReadError::Disconnected
        );
        observe(Err(error));
        sleep(if is_transient {
            RECONNECT_AFTER
        } else {
            RETRY_AFTER
        })
        .await;
    }
}

/// Ends with the connection: ZooKeeper does not replay the notifications that a client misses while
/// it reconnects.
async fn session(
    ensemble: &Ensemble,
    scope: &ZnodeScope,
    observe: &mut impl FnMut(Result<&Metadata, ReadError>),
) -> Result<Infallible, ReadError> {
    let client = connect(ensemble).await?;
    // The watch precedes the first reading, so that no write falls between them.
    let mut watcher = client
        .watch("/", AddWatchMode::PersistentRecursive)
        .await
        .map_err(|error| failed("/", &error))?;
    let mut metadata = read_all(&client, scope).await?;
    observe(Ok(&metadata));
    loop {
        let first = watcher.changed().await;
        let mut paths = BTreeSet::new();
        for event in std::iter::once(first)
            .chain(std::iter::from_fn(|| watcher.changed().now_or_never()))
            .take(BATCH_MAX)
        {
            if event.event_type == EventType::Session {
                return Err(ReadError::Disconnected);
            }
            paths.extend(ZnodePath::parse(&event.path).filter(|path| scope.includes(path)));
        }
        // One transaction writes both.
        if paths.contains(&ZnodePath::Controller) {
            paths.insert(ZnodePath::ControllerEpoch);
        }
        if !paths.is_empty() {
            read(&client, paths.into_iter().collect(), &mut metadata).await?;
            observe(Ok(&metadata));
        }
    }
}

async fn connect(ensemble: &Ensemble) -> Result<Client, ReadError> {
    let connector = Client::connector()
        .with_session_timeout(SESSION_TIMEOUT)
        .with_connection_timeout(CONNECTION_TIMEOUT);
    let reason = match timeout(
        SESSION_TIMEOUT,
        connector.with_fail_eagerly().connect(&ensemble.to_string()),
    )
    .await
    {
        Ok(Ok(client)) => return Ok(client),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "timeout".to_owned(),
    };
    // The client's error does not say why a server failed.
    let statuses = join_all(ensemble.servers.iter().map(status)).await;
    if statuses.contains(&Ok(ServerStatus::NotServing))
        && !statuses.contains(&Ok(ServerStatus::Serving))
    {
        return Err(ReadError::NoQuorum);
    }
    Err(ReadError::Unreachable(
        statuses.into_iter().find_map(Result::err).unwrap_or(reason),
    ))
}

async fn read_all(client: &Client, scope: &ZnodeScope) -> Result<Metadata, ReadError> {
    let mut paths = vec![
        ZnodePath::ClusterId,
        ZnodePath::Controller,
        ZnodePath::ControllerEpoch,
    ];
    paths.extend(
        children(client, "/brokers/ids", scope)
            .await?
            .ok_or(ReadError::NoKafka)?,
    );
    let configs: &[&str] = if scope.configs {
        &["/config/topics", "/config/brokers"]
    } else {
        &[]
    };
    for parent in [&["/admin/delete_topics", "/brokers/topics"], configs].concat() {
        paths.extend(children(client, parent, scope).await?.unwrap_or_default());
    }
    let mut metadata = Metadata::default();
    read(client, paths, &mut metadata).await?;
    let mut states = Vec::new();
    for (name, topic) in &metadata.topics {
        states.extend(
            topic
                .indexes()
                .map(|index| ZnodePath::State(name.clone(), index)),
        );
    }
    read(client, states, &mut metadata).await?;
    Ok(metadata)
}

/// The children that are in scope, or `None` if the parent does not exist.
async fn children(
    client: &Client,
    parent: &str,
    scope: &ZnodeScope,
) -> Result<Option<Vec<ZnodePath>>, ReadError> {
    let path = |name: &String| {
        ZnodePath::parse(&format!("{parent}/{name}")).filter(|path| scope.includes(path))
    };
    match client.list_children(parent).await {
        Ok(names) => Ok(Some(names.iter().filter_map(path).collect())),
        Err(Error::NoNode) => Ok(None),
        Err(error) => Err(failed(parent, &error)),
    }
}

async fn read(
    client: &Client,
    paths: Vec<ZnodePath>,
    metadata: &mut Metadata,
) -> Result<(), ReadError> {
    let mut responses = stream::iter(paths)
        .map(|path| get(client, path))
        .buffered(IN_FLIGHT_MAX);
    while let Some(response) = responses.next().await {
        let (path, znode) = response?;
        metadata.set(&path, znode.as_ref())?;
    }
    Ok(())
}

async fn get(client: &Client, path: ZnodePath) -> Result<(ZnodePath, Option<Znode>), ReadError> {
    let text = path.to_string();
    match client.get_data(&text).await {
        Ok((data, stat)) => {
            let write = ZnodeWrite {
                zxid: stat.mzxid,
                unix_ms: stat.mtime,
            };
            Ok((
                path,
                Some(Znode {
                    data,
                    created_zxid: stat.czxid,
                    version: stat.version,
                    write,
                }),
            ))
        }
        Err(Error::NoNode) => Ok((path, None)),
        Err(error) => Err(failed(&text, &error)),
    }
}

fn failed(path: &str, error: &Error) -> ReadError {
    match error {
        Error::NoAuth => ReadError::Denied(path.to_owned()),
        Error::ConnectionLoss | Error::SessionExpired | Error::Timeout | Error::Custom(_) => {
            ReadError::Disconnected
        }
        _ => ReadError::Failed {
            path: path.to_owned(),
            reason: error.to_string(),
        },
    }
}
