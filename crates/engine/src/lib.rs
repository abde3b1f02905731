//! Engines: the client implementations that generate a group's load, and their metrics.
//!
//! An [`Engine`] starts a producer group and returns a [`GroupHandle`]. The group emits its events
//! to the run's [`EventSink`]. `run` calls engines through `workload`; schedules and payloads are
//! in `load`.
//!
//! `worker` runs the same engines in other processes and pods.
//!
//! It may use `plan`, `app-tracker` and the crates that those use, but never `analysis`.

mod apps;
mod bootstrap;
mod compressibility;
pub mod consumers;
pub mod contents;
mod dedicated;
mod effects;
mod evidence;
#[cfg(any(test, feature = "fixtures"))]
pub mod fixtures;
pub mod generator;
mod group;
pub(crate) mod java;
pub mod launcher;
#[cfg(feature = "librdkafka")]
pub(crate) mod librdkafka;
mod members;
pub mod native;
mod offset_poller;
mod producers;
mod program_proxy;
pub mod recorder;
pub mod registry;
pub(crate) mod remote;
pub mod requesters;
mod schedule;
mod sent_outputs;
pub mod share;
pub(crate) mod traffic;
pub mod worker;
pub mod workload;

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

use crate::generator::Generator;
use crate::share::Share;
use chaos_audit::Ledger;
use chaos_cluster::{Access, ClusterError, GuestHost};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::HostPort;
use chaos_kafka::net::security::Security;
use chaos_load::content::Contents;
use chaos_model::ProducerSpec;
use chaos_recording::channel::EventSink;

/// The optimisation level of the engines, if it is below that of a release.
pub fn low_opt_level() -> Option<&'static str> {
    Some(env!("CHAOS_OPT_LEVEL")).filter(|level| !["2", "3"].contains(level))
}

/// Records sent per clock reading. Each takes at most a microsecond, so their timestamps stay
/// accurate to a few microseconds.
pub const RECORDS_PER_BURST: usize = 16;

/// Bursts that a sender sends before it yields: about 100 us, so that yielding (two system calls)
/// costs little.
pub const BURSTS_PER_TURN: usize = 32;

/// The run's settings that an engine needs; the same for all groups.
#[derive(Clone, Debug)]
pub struct EngineContext {
    /// The run's clock.
    pub clock: Clock,
    /// The cluster's listeners for clients, or the group's own list.
    pub bootstrap: Vec<HostPort>,
    /// The security settings for those listeners.
    pub security: Security,
    /// Start of the load (of warm-up): `active` is counted from here. May lie in the future.
    pub load_start: Moment,
    /// Start of `steady`: the origin of second 0 and of event times.
    pub steady: Moment,
    /// The plan's seed.
    pub seed: u64,
    /// Receives the events.
    pub events: EventSink,
    /// Receives each record's outcome when its producer has ended.
    pub ledger: Arc<Ledger>,
    /// Which load-generating process this is: 0 for the coordinator, and workers from 1.
    pub worker: u32,
    /// Receives the senders' lateness; shared by all groups.
    pub generator: Arc<Generator>,
    /// This process's part of the groups that are divided among workers.
    pub share: Share,
    /// The record sources of the groups that do not send binary values.
    pub contents: Contents,
    /// The clients also report what the analysis of a load test needs.
    pub is_load_test: bool,
}

/// The settings available to an engine before the load's start time is known.
#[derive(Clone, Debug)]
pub struct Stage {
    /// The run's clock.
    pub(crate) clock: Clock,
    /// The cluster's listeners for clients, or the group's own list.
    pub(crate) bootstrap: Vec<HostPort>,
    /// Security settings for clients in other processes.
    pub(crate) access: Access,
    /// The plan's seed.
    pub(crate) seed: u64,
    /// The cluster's version of Kafka.
    pub(crate) kafka: String,
    /// Creates client containers.
    pub(crate) guests: GuestHost,
}

/// A client implementation that can generate a group's load.
pub trait Engine: Debug + Send + Sync {
    /// Checks a group's configuration without starting anything. `Ok` holds warnings about
    /// configured keys that have no effect.
    ///
    /// # Errors
    /// When the group could not be started with this configuration.
    fn check(&self, group: &ProducerSpec) -> Result<Vec<String>, EngineError>;

    /// The client's version, for `run.json`; `None` for the native client.
    fn version(&self) -> Option<String>;

    /// Gives it the cluster's credentials, before [`Engine::prepare`].
    fn set_access(&self, _access: &Access) {}

    /// Does a group's slow setup before the load's start time is fixed. Sends no records.
    /// Cancel-safe.
    ///
    /// # Errors
    /// If the client rejects the group, or a prerequisite is missing.
    fn prepare<'a>(
        &'a self,
        group: &'a ProducerSpec,
        stage: &'a Stage,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        let _ = (group, stage);
        Box::pin(std::future::ready(Ok(())))
    }

    /// Starts a group on the current tokio runtime. It sends from
    /// `context.load_start + active.from` until `active.until` or [`GroupHandle::stop_sending`].
    fn start<'a>(
        &'a self,
        group: &'a ProducerSpec,
        context: &'a EngineContext,
    ) -> BoxFuture<'a, Result<Box<dyn GroupHandle>, EngineError>>;
}

/// A running group. Dropping it without [`GroupHandle::finish`] aborts its tasks and reports
/// nothing more.
pub trait GroupHandle: Debug + Send + Sync {
    /// No record is due at or after `end`, which may be in the future. Records due earlier are
    /// still sent. The earliest `end` of all calls applies.
    fn stop_sending(&self, end: Moment);

    /// Waits at most `drain` until all due records are sent and have outcomes. Then closes every
    /// client and reports the remaining events (open gaps, acknowledged ranges, totals). Implies
    /// `stop_sending(now)`; clients in another process stop when they receive it.
    fn finish(self: Box<Self>, drain: Duration) -> BoxFuture<'static, ()>;

    /// Resolves if the group fails and its metrics are invalid, also while it finishes. Call it
    /// only once.
    fn failed(&self) -> BoxFuture<'static, EngineError> {
        Box::pin(std::future::pending())
    }
}

/// Why a group could not be started. Always the plan's fault (exit code 2) unless a variant says
/// otherwise.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// The client rejected the group's configuration.
    #[error("producers `{group}`: {source}")]
    Config {
        /// The group's name.
        group: String,
        /// The client's error.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// A thread could not be started. An environment error (exit code 3).
    #[error("producers `{group}`: cannot start a thread: {source}")]
    Thread {
        /// The group's name.
        group: String,
        /// The operating system's error.
        source: std::io::Error,
    },
    /// This build lacks the engine. An environment error (exit code 3).
    #[error("engine `{engine}` is not available: {hint}")]
    NotAvailable {
        /// The engine's name in plans.
        engine: &'static str,
        /// Why, and what to do.
        hint: &'static str,
    },
    /// The Java driver's image is missing or was built from other sources. An environment error
    /// (exit code 3).
    #[error("group `{group}`: the Java driver image {image} {state}; build it with: {fix}")]
    ImageMissing {
        /// The group's name.
        group: String,
        /// The image.
        image: String,
        /// The problem, worded to follow the image's name.
        state: &'static str,
        /// The command that builds it.
        fix: String,
    },
    /// The container engine failed. An environment error (exit code 3).
    #[error("producers `{group}`: {source}")]
    Container {
        /// The group's name.
        group: String,
        /// The container engine's error.
        source: ClusterError,
    },
    /// The process of a group's clients failed. An environment error (exit code 3).
    #[error("producers `{group}`: {source}")]
    Process {
        /// The group's name.
        group: String,
        /// The cause.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// A consumer group was rejected or did not form.
    #[error("consumer group `{group}`: {reason}")]
    ConsumerGroup {
        /// Its name.
        group: String,
        /// What happened.
        reason: String,
        /// Whether the plan must change.
        is_plan_fault: bool,
    },
    /// An application, or the proxy of a group, cannot be started.
    #[error("`{app}`: {reason}")]
    App {
        /// Its name.
        app: String,
        /// What happened.
        reason: String,
        /// Whether the plan or the command line must change.
        is_plan_fault: bool,
    },
}

impl EngineError {
    /// Whether the plan is at fault, as opposed to the environment (exit codes 2 and 3).
    pub fn is_plan_fault(&self) -> bool {
        matches!(
            self,
            Self::Config { .. }
                | Self::ConsumerGroup {
                    is_plan_fault: true,
                    ..
                }
                | Self::App {
                    is_plan_fault: true,
                    ..
                }
        )
    }
}
