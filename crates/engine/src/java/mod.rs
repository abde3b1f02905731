//! The Java engine: `kafka-clients` in a JVM in a container.
//!
//! A whole group runs in one JVM, in a small driver (`clients/java`) that generates the load from
//! the same schedule and takes its own timestamps. This module starts the driver, sends it commands
//! and reads its output.

mod clock_offset;
mod collector;
pub(super) mod consumer;
mod driver;
mod handle;
mod line;
mod settings;
mod supply;
#[cfg(test)]
pub(super) mod tests;

use std::sync::OnceLock;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;

use crate::java::driver::{DriverError, JavaDriver};
use crate::java::handle::JavaHandle;
use crate::producers::TransactionConfig;
use crate::recorder::supported::SupportedMetrics;
use crate::workload::Starting;
use crate::{Engine, EngineContext, EngineError, GroupHandle, Stage, schedule};
use chaos_cluster::guest::{GuestHost, GuestRequest};
use chaos_cluster::java_image::JavaImage;
use chaos_kafka::net::resolver::cache_ttl;
use chaos_kafka::net::security::Secret;
use chaos_model::ProducerSpec;

/// Maximum producers per group. Each has its own JVM thread, because `send` may block, and each
/// client has another.
pub(crate) const PRODUCERS_MAX: u32 = 2_000;

/// Heap in addition to the clients' buffers: for the JVM, and per client.
const HEAP_BASE_BYTES: u64 = 256 << 20;
const HEAP_PER_CLIENT_BYTES: u64 = 2 << 20;
/// `buffer.memory` of a client, if the plan does not set it.
const BUFFER_BYTES_DEFAULT: u64 = 32 << 20;
const HEAP_BYTES_MAX: u64 = 8 << 30;

/// The Java client engine. One per group.
#[derive(Debug, Default)]
pub(crate) struct JavaEngine {
    prepared: Mutex<Option<JavaDriver>>,
    version: OnceLock<String>,
    transactions: Option<TransactionConfig>,
}

impl JavaEngine {
    pub(super) fn new(transactions: Option<TransactionConfig>) -> Self {
        Self {
            transactions,
            ..Self::default()
        }
    }
}

/// The driver's image, if it was built from this version's sources.
pub(super) async fn image(
    group: &str,
    host: &GuestHost,
    kafka: &str,
) -> Result<String, EngineError> {
    let missing = |image, state| EngineError::ImageMissing {
        group: group.to_owned(),
        image,
        state,
        fix: JavaImage::fix(kafka),
    };
    match JavaImage::find(host.daemon(), kafka)
        .await
        .map_err(|source| EngineError::Container {
            group: group.to_owned(),
            source,
        })? {
        JavaImage::Ready(image) => Ok(image),
        JavaImage::Stale(image) => {
            Err(missing(image, "was built for a different version of chaos"))
        }
        JavaImage::Missing(image) => Err(missing(image, "was not found")),
    }
}

impl Engine for JavaEngine {
    fn check(&self, group: &ProducerSpec) -> Result<Vec<String>, EngineError> {
        if group.count > PRODUCERS_MAX {
            let limit =
                format!("the java engine's limit of {PRODUCERS_MAX} per group (one thread each)");
            let source = format!(
                "{} producers exceed {limit}; split them into several groups",
                group.count
            )
            .into();
            return Err(EngineError::Config {
                group: group.name.clone(),
                source,
            });
        }
        Ok(Vec::new())
    }

    fn version(&self) -> Option<String> {
        self.version.get().cloned()
    }

    fn prepare<'a>(
        &'a self,
        group: &'a ProducerSpec,
        stage: &'a Stage,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        async move {
            let bootstrap = &stage.bootstrap;
            let settings = settings::text(
                group,
                self.transactions.as_ref(),
                bootstrap,
                &stage.access,
                stage.seed,
            );
            let driver = launch(
                &group.name,
                heap_bytes(group),
                cache_ttl(&group.config),
                &settings,
                stage,
            )
            .await?;
            // If it is already set, it is the same version.
            let _ = self.version.set(driver.version.clone());
            *self.prepared.lock() = Some(driver);
            Ok(())
        }
        .boxed()
    }

    fn start<'a>(&'a self, group: &'a ProducerSpec, context: &'a EngineContext) -> Starting<'a> {
        let started = match self.prepared.lock().take() {
            Some(driver) => {
                Ok(Box::new(JavaHandle::start(driver, group, context)) as Box<dyn GroupHandle>)
            }
            None => Err(EngineError::Process {
                group: group.name.clone(),
                source: "the Java driver was started before it was prepared".into(),
            }),
        };
        ready(started).boxed()
    }
}

/// Starts a driver in its container, and waits until it has accepted its settings.
async fn launch(
    group: &str,
    heap_bytes: u64,
    cache_ttl: Option<i64>,
    settings: &Secret,
    stage: &Stage,
) -> Result<JavaDriver, EngineError> {
    let of_engine = |source| EngineError::Container {
        group: group.to_owned(),
        source,
    };
    let image = image(group, &stage.guests, &stage.kafka).await?;
    let ttl = cache_ttl
        .map(|seconds| format!(" -Dsun.net.inetaddr.ttl={seconds}"))
        .unwrap_or_default();
    let environment = vec![format!("CHAOS_JAVA_OPTIONS=-Xmx{}m{ttl}", heap_bytes >> 20)];
    let request = GuestRequest {
        group: group.to_owned(),
        image,
        environment,
    };
    let guest = stage.guests.start(&request).await.map_err(of_engine)?;
    let remover = guest.end.remover();
    match JavaDriver::handshake(guest, settings.expose(), &stage.clock).await {
        Ok(driver) => Ok(driver),
        Err(error) => {
            // Report the original error. A leftover container is removed with the run.
            let _ = remover.remove().await;
            let group = group.to_owned();
            let source = Box::new(error);
            Err(if matches!(*source, DriverError::Rejected(_)) {
                EngineError::Config { group, source }
            } else {
                EngineError::Process { group, source }
            })
        }
    }
}

/// The measurements available from the Java client's log and metrics. Wait times are per client, so
/// with a shared client they cannot be attributed.
fn supported_metrics(
    group: &ProducerSpec,
    (on_metadata, on_memory): (bool, bool),
) -> SupportedMetrics {
    let is_own = schedule::senders_per_client(group) == 1;
    SupportedMetrics {
        metadata_requests: true,
        metadata_bytes: false,
        waits_for_metadata: on_metadata && is_own,
        waits_for_memory: on_memory && is_own,
        unserved: false,
    }
}

/// The heap limit. Every client may fill its buffer while its brokers are unreachable.
fn heap_bytes(group: &ProducerSpec) -> u64 {
    let buffer = group
        .config
        .get("buffer.memory")
        .and_then(|bytes| bytes.parse().ok())
        .unwrap_or(BUFFER_BYTES_DEFAULT);
    let clients = u64::from(schedule::clients(group));
    (HEAP_BASE_BYTES + clients.saturating_mul(buffer.saturating_add(HEAP_PER_CLIENT_BYTES)))
        .min(HEAP_BYTES_MAX)
}
