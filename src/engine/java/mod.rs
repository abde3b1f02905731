//! The Java engine: `kafka-clients` in a JVM in a container.
//!
//! A whole group runs in one JVM, in a small driver (`clients/java`) that generates the load from the same schedule and takes its own
//! timestamps. This module starts the driver, sends it commands and reads its output.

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

use std::sync::{Arc, Mutex, OnceLock};

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};

use crate::clock::Moment;
use crate::cluster::guest::{GuestHost, GuestRequest};
use crate::cluster::java_image::JavaImage;
use crate::engine::java::collector::{LineCollector, Schedule};
use crate::engine::java::driver::{DriverError, JavaDriver};
use crate::engine::java::handle::{JavaHandle, StartParams};
use crate::engine::java::supply::Supply;
use crate::engine::producers::TransactionConfig;
use crate::engine::recorder::second::SecondReporter;
use crate::engine::recorder::supported::SupportedMetrics;
use crate::engine::recorder::{GroupRecorder, lock};
use crate::engine::workload::Starting;
use crate::engine::{Engine, EngineContext, EngineError, GroupHandle, Stage, schedule};
use crate::kafka::net::resolver::cache_ttl;
use crate::kafka::net::security::Secret;
use crate::model::ProducerGroup;
use crate::record::event::Event;

/// Maximum producers per group. Each has its own JVM thread, because `send` may block, and each client has another.
pub const PRODUCERS_MAX: u32 = 2_000;

/// Heap in addition to the clients' buffers: for the JVM, and per client.
const HEAP_BASE_BYTES: u64 = 256 << 20;
const HEAP_PER_CLIENT_BYTES: u64 = 2 << 20;
/// `buffer.memory` of a client, if the plan does not set it.
const BUFFER_BYTES_DEFAULT: u64 = 32 << 20;
const HEAP_BYTES_MAX: u64 = 8 << 30;

/// The Java client engine. One per group.
#[derive(Debug, Default)]
pub struct JavaEngine {
    prepared: Mutex<Option<JavaDriver>>,
    version: OnceLock<String>,
    transactions: Option<TransactionConfig>,
}

impl JavaEngine {
    pub(super) fn new(transactions: Option<TransactionConfig>) -> Self {
        Self { transactions, ..Self::default() }
    }
}

/// The driver's image, if it was built from this version's sources.
pub(super) async fn image(group: &str, host: &GuestHost, kafka: &str) -> Result<String, EngineError> {
    let missing = |image, state| EngineError::ImageMissing { group: group.to_owned(), image, state, mend: JavaImage::mend(kafka) };
    match JavaImage::find(host.daemon(), kafka).await.map_err(|source| EngineError::Container { group: group.to_owned(), source })? {
        JavaImage::Ready(image) => Ok(image),
        JavaImage::Stale(image) => Err(missing(image, "was built for a different version of chaos")),
        JavaImage::Missing(image) => Err(missing(image, "was not found")),
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{0} producers exceed the java engine's limit of {PRODUCERS_MAX} per group (one thread each); split them into several groups")]
struct TooManyProducers(u32);

#[derive(Debug, thiserror::Error)]
#[error("the Java driver was started before it was prepared")]
struct NotPrepared;

impl Engine for JavaEngine {
    fn check(&self, group: &ProducerGroup) -> Result<Vec<String>, EngineError> {
        if group.count > PRODUCERS_MAX {
            return Err(EngineError::Config { group: group.name.clone(), source: Box::new(TooManyProducers(group.count)) });
        }
        Ok(Vec::new())
    }

    fn version(&self) -> Option<String> {
        self.version.get().cloned()
    }

    fn prepare<'a>(&'a self, group: &'a ProducerGroup, stage: &'a Stage) -> BoxFuture<'a, Result<(), EngineError>> {
        async move {
            let driver = prepare(group, self.transactions.as_ref(), stage).await?;
            // If it is already set, it is the same version.
            let _ = self.version.set(driver.version.clone());
            *lock(&self.prepared) = Some(driver);
            Ok(())
        }
        .boxed()
    }

    fn start<'a>(&'a self, group: &'a ProducerGroup, context: &'a EngineContext) -> Starting<'a> {
        let started = match lock(&self.prepared).take() {
            Some(driver) => Ok(Box::new(start(driver, group, context)) as Box<dyn GroupHandle>),
            None => Err(EngineError::Process { group: group.name.clone(), source: Box::new(NotPrepared) }),
        };
        ready(started).boxed()
    }
}

async fn prepare(group: &ProducerGroup, transactions: Option<&TransactionConfig>, stage: &Stage) -> Result<JavaDriver, EngineError> {
    let bootstrap = group.bootstrap.as_ref().unwrap_or(&stage.bootstrap);
    let settings = settings::text(group, transactions, bootstrap, &stage.access, stage.seed);
    launch(&group.name, heap_bytes(group), cache_ttl(&group.config), &settings, stage).await
}

/// Starts a driver in its container, and waits until it has accepted its settings.
async fn launch(group: &str, heap_bytes: u64, cache_ttl: Option<i64>, settings: &Secret, stage: &Stage) -> Result<JavaDriver, EngineError> {
    let of_engine = |source| EngineError::Container { group: group.to_owned(), source };
    let image = image(group, &stage.guests, &stage.kafka).await?;
    let ttl = cache_ttl.map(|seconds| format!(" -Dsun.net.inetaddr.ttl={seconds}")).unwrap_or_default();
    let environment = vec![format!("CHAOS_JAVA_OPTIONS=-Xmx{}m{ttl}", heap_bytes >> 20)];
    let request = GuestRequest { group: group.to_owned(), image, environment };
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

/// The measurements available from the Java client's log and metrics. Wait times are per client, so with a shared client they cannot be
/// attributed.
fn supported_metrics(group: &ProducerGroup, (on_metadata, on_memory): (bool, bool)) -> SupportedMetrics {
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
fn heap_bytes(group: &ProducerGroup) -> u64 {
    let buffer = group.config.get("buffer.memory").and_then(|bytes| bytes.parse().ok()).unwrap_or(BUFFER_BYTES_DEFAULT);
    let clients = u64::from(schedule::clients(group));
    (HEAP_BASE_BYTES + clients.saturating_mul(buffer.saturating_add(HEAP_PER_CLIENT_BYTES))).min(HEAP_BYTES_MAX)
}

fn start(driver: JavaDriver, group: &ProducerGroup, context: &EngineContext) -> JavaHandle {
    tracing::info!(
        group = group.name,
        client = driver.version,
        jvm = driver.java,
        heap_bytes = driver.heap_bytes,
        "the Java driver starts"
    );
    let warnings = Vec::from_iter(driver.offset.warning());
    context.facts.emit(context.clock.now(), Event::GroupStarted { group: group.name.clone(), warnings });
    let recorder = Arc::new(GroupRecorder::new(
        group,
        context.facts.clone(),
        Arc::clone(&context.ledger),
        supported_metrics(group, driver.reports_waits),
    ));
    let senders = schedule::senders(group, 0..group.count);
    let active_from = context.load_start + group.active.from;
    let profile = context.generator.profile(&group.name);
    let due_counts = schedule::due_counts(group, &profile.planned, context.seed, &senders);
    let reporter = SecondReporter::new(Arc::clone(&recorder), Arc::clone(&senders), due_counts, active_from);
    let reporter = reporter.for_load_test(context.generator.is_load_test);
    let steady = context.facts.origin();
    let end = group.active.until.map(|until| context.load_start + until);
    let schedule = Schedule {
        active_from,
        end: end.unwrap_or(Moment(u64::MAX)),
        next_second: LineCollector::first_second(context.clock.now(), context.load_start, steady),
    };
    let supply = context.generator.contents.get(&group.name).map(|content| Supply::new(content, group, &senders, context));
    let collector = LineCollector::new(recorder, senders, Arc::clone(&context.generator), schedule, reporter);
    let start =
        StartParams { group: group.name.clone(), clock: context.clock.clone(), events: context.facts.clone(), active_from, steady, end };
    JavaHandle::start(driver, collector, supply, &settings::profile_command(&profile), start)
}
