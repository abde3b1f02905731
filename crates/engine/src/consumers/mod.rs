//! Consumers that read whole topics and measure end-to-end latency, from a record's due time to its
//! arrival.
//!
//! ```text
//! start -> one thread for all consumers, so that decoding does not delay the producers
//!            |-> refresh_metadata (one per copy of a native consumer): tracks the leader of each partition
//!            |-> read (one per client and broker): fetches the partitions that the broker leads, and records their latencies
//!            |-> java::consumer (one per Java consumer): takes the same figures from its driver
//!            |-> backlog (one per consumer with a backlog): lets it begin, and notes when it has caught up
//!            \-> reporter (one per consumer): emits the metrics as an event once a second
//! ```
//!
//! Except in share groups, they assign their own partitions and commit nothing, so only the brokers
//! and links contribute to the latency. `audit` checks that all records arrive.

mod backlog;
mod cursor;
pub(super) mod evidence;
pub(super) mod metrics;
mod positions;
mod read;
#[cfg(test)]
mod tests;
mod workload;

pub(super) use workload::workloads;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use evidence::SharedEvidence;
use metrics::SharedMetrics;
use positions::Positions;
use tokio_util::sync::CancellationToken;

use crate::dedicated::Work;
use crate::{EngineContext, EngineError, GroupHandle};
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, HostPort, TopicPartition};
use chaos_model::{ConsumerEngine, ConsumerSpec};
use chaos_plan::Scenario;

/// During the drain, a consumer that receives nothing for this long has caught up.
const QUIET: Duration = Duration::from_secs(1);
const THREAD: &str = "chaos-consumers";

type Offsets = BTreeMap<TopicPartition, i64>;

/// The state of one `[[consumers]]` table.
#[derive(Debug)]
pub(super) struct ConsumerState {
    spec: ConsumerSpec,
    brokers: Vec<(BrokerId, HostPort)>,
    pub(super) context: EngineContext,
    /// Where reading begins in existing topics. It begins at 0 in the others.
    starts: Arc<Offsets>,
    /// Whether the run writes records. The due times in those of another run mean nothing.
    has_producers: bool,
    /// One for each copy of a native consumer. A Java consumer keeps its own.
    positions: Vec<Positions>,
    pub(super) metrics: SharedMetrics,
    pub(super) evidence: SharedEvidence,
    /// Cancelled when the consumer may read.
    pub(super) begin: CancellationToken,
}

impl ConsumerState {
    fn new(
        spec: &ConsumerSpec,
        starts: Offsets,
        brokers: &[(BrokerId, HostPort)],
        context: &EngineContext,
    ) -> Self {
        let starts = Arc::new(starts);
        let copies = if spec.engine == ConsumerEngine::Native {
            spec.fan_out
        } else {
            0
        };
        Self {
            spec: spec.clone(),
            brokers: brokers.to_vec(),
            context: context.clone(),
            positions: (0..copies)
                .map(|_| Positions::starting_at(Arc::clone(&starts)))
                .collect(),
            starts,
            has_producers: true,
            metrics: SharedMetrics::default(),
            evidence: SharedEvidence::default(),
            begin: CancellationToken::new(),
        }
    }

    pub(super) fn of(
        plan: &Scenario,
        spec: &ConsumerSpec,
        starts: Offsets,
        brokers: &[(BrokerId, HostPort)],
        context: &EngineContext,
    ) -> Arc<Self> {
        let state = Self::new(spec, starts, brokers, context);
        Arc::new(Self {
            has_producers: plan.has_writers(),
            ..state
        })
    }

    /// The sum of the positions of all its clients.
    fn position(&self) -> u64 {
        self.positions.iter().map(Positions::sum).sum::<u64>() + self.metrics.reported_position().0
    }
}

/// Starts all consumers. `brokers` are the listeners that clients use.
///
/// # Errors
/// A thread could not be started.
pub fn start(
    groups: &[ConsumerSpec],
    brokers: &[(BrokerId, HostPort)],
    context: &EngineContext,
) -> Result<Box<dyn GroupHandle>, EngineError> {
    let state = |group| Arc::new(ConsumerState::new(group, Offsets::new(), brokers, context));
    work(groups.iter().map(state).collect()).start(
        THREAD,
        groups.first().map_or("", |group| &group.name),
        context,
    )
}

pub(super) fn work(consumers: Vec<Arc<ConsumerState>>) -> Work {
    let mut work = Work::new();
    for consumer in &consumers {
        for copy in 0..consumer.positions.len() {
            work.clients
                .push(Box::pin(read::refresh_metadata(Arc::clone(consumer), copy)));
            for client in 0..consumer.spec.count as usize {
                for (node, listener) in &consumer.brokers {
                    work.clients.push(Box::pin(read::read(
                        Arc::clone(consumer),
                        copy,
                        client,
                        *node,
                        listener.clone(),
                    )));
                }
            }
        }
        match consumer.spec.backlog_records {
            Some(records) => work
                .clients
                .push(Box::pin(backlog::follow(Arc::clone(consumer), records))),
            None => consumer.begin.cancel(),
        }
        work.reporters.push(metrics::reporter(Arc::clone(consumer)));
    }
    // Consumers ignore the end of sending: records sent before it must still arrive.
    work.drained = Some(Box::pin(async move { all_quiet(&consumers).await }));
    work
}

/// Waits until no consumer has received a record for `QUIET`.
async fn all_quiet(consumers: &[Arc<ConsumerState>]) {
    loop {
        let last = consumers
            .iter()
            .map(|consumer| consumer.metrics.last_arrival())
            .max()
            .unwrap_or(Moment(0));
        let Some(consumer) = consumers.first() else {
            return;
        };
        let clock = &consumer.context.clock;
        // Idle time before this call does not count, because records may still be in flight.
        let quiet_at = last.max(clock.now()) + QUIET;
        tokio::time::sleep_until(clock.instant_of(quiet_at)).await;
        if consumers
            .iter()
            .all(|consumer| consumer.metrics.last_arrival() <= last)
        {
            return;
        }
    }
}
