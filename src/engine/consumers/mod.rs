//! Consumers that read whole topics and measure end-to-end latency, from a record's due time to its arrival.
//!
//! ```text
//! start -> one thread for all consumers, so that decoding does not delay the producers
//!            |-> refresh_metadata (one per consumer): tracks the leader of each partition
//!            |-> read (one per consumer and broker): fetches the partitions that the broker leads, and records their latencies
//!            \-> reporter (one per consumer): emits the metrics as an event once a second
//! ```
//!
//! They assign their own partitions and read from the beginning, without a group or commits, so only the brokers and links contribute to
//! the latency. `audit` checks that all records arrive.

mod cursor;
mod metrics;
mod positions;
mod read;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use metrics::SharedMetrics;
use positions::Positions;

use crate::clock::Moment;
use crate::engine::dedicated::Work;
use crate::engine::workload::{Starting, Workload, Workloads};
use crate::engine::{EngineContext, EngineError, GroupHandle};
use crate::ids::{BrokerId, HostPort};
use crate::model::ConsumerGroup;
use crate::plan::Scenario;
use crate::record::event::{ConsumerInfo, RunStarted};

/// During the drain, a consumer that receives nothing for this long has caught up.
const QUIET: Duration = Duration::from_secs(1);

#[derive(Debug)]
struct ConsumerState {
    spec: ConsumerGroup,
    brokers: Vec<(BrokerId, HostPort)>,
    context: EngineContext,
    positions: Positions,
    metrics: SharedMetrics,
}

/// All consumers form one workload, because they share a thread.
pub(super) fn workloads(plan: &Scenario) -> Workloads<'_> {
    if plan.consumers.is_empty() { Vec::new() } else { vec![Ok(Box::new(plan.consumers.as_slice()))] }
}

impl Workload for &[ConsumerGroup] {
    fn describe(&self, run: &mut RunStarted) {
        let topics = |group: &ConsumerGroup| group.topics.iter().map(ToString::to_string).collect();
        run.consumers.extend(self.iter().map(|group| ConsumerInfo { name: group.name.clone(), topics: topics(group) }));
    }

    fn start<'a>(&'a self, brokers: &'a [(BrokerId, HostPort)], context: &'a EngineContext) -> Starting<'a> {
        Box::pin(async { start(self, brokers, context) })
    }
}

/// Starts all consumers. `brokers` are the listeners that clients use.
///
/// # Errors
/// A thread could not be started.
pub fn start(
    groups: &[ConsumerGroup],
    brokers: &[(BrokerId, HostPort)],
    context: &EngineContext,
) -> Result<Box<dyn GroupHandle>, EngineError> {
    work(groups, brokers, context).start("chaos-consumers", groups.first().map_or("", |group| &group.name), context)
}

pub(super) fn work(groups: &[ConsumerGroup], brokers: &[(BrokerId, HostPort)], context: &EngineContext) -> Work {
    let shared = |group: &ConsumerGroup| {
        Arc::new(ConsumerState {
            spec: group.clone(),
            brokers: brokers.to_vec(),
            context: context.clone(),
            positions: Positions::default(),
            metrics: SharedMetrics::default(),
        })
    };
    let consumers: Vec<Arc<ConsumerState>> = groups.iter().map(shared).collect();
    let mut work = Work::new();
    for consumer in &consumers {
        work.clients.push(Box::pin(read::refresh_metadata(Arc::clone(consumer))));
        for (node, listener) in brokers {
            work.clients.push(Box::pin(read::read(Arc::clone(consumer), *node, listener.clone())));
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
        let last = consumers.iter().map(|consumer| consumer.metrics.last_arrival()).max().unwrap_or(Moment(0));
        let Some(consumer) = consumers.first() else { return };
        let clock = &consumer.context.clock;
        // Idle time before this call does not count, because records may still be in flight.
        let quiet_at = last.max(clock.now()) + QUIET;
        tokio::time::sleep_until(clock.instant_of(quiet_at)).await;
        if consumers.iter().all(|consumer| consumer.metrics.last_arrival() <= last) {
            return;
        }
    }
}
