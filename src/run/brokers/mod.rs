//! Polls every node once a second: its state and resource usage from the runtime, and the
//! partitions that the broker reports leading.
//!
//! Nodes are polled concurrently, with a deadline. Values that miss it stay unknown, so a slow node
//! delays nothing else.

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{sleep_until, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use chaos_cluster::{Cluster, Node, NodeState, NodeUsage};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::BrokerId;
use chaos_probe::BrokerProbe;
use chaos_recording::broker_second::{BrokerSecond, Usage};
use chaos_recording::channel::EventSink;
use chaos_recording::event::Event;
use chaos_recording::second::{second_end, second_of};
use chaos_recording::steps::RunEvent;

pub(super) const POLL_TIMEOUT: Duration = Duration::from_millis(700);
/// A poll that would start this late is skipped, because it would describe the next second.
const LATE: Duration = Duration::from_secs(1);

/// Starts polling at the end of the current second. Dropping the handle stops it.
pub(super) fn watch(
    cluster: Arc<dyn Cluster>,
    probe: BrokerProbe,
    clock: Clock,
    events: EventSink,
) -> AbortOnDropHandle<()> {
    let watch = BrokerPoller {
        cluster,
        probe,
        clock,
    };
    AbortOnDropHandle::new(tokio::spawn(async move {
        watch.poll_every_second(&events).await;
    }))
}

#[derive(Debug)]
struct BrokerPoller {
    cluster: Arc<dyn Cluster>,
    probe: BrokerProbe,
    clock: Clock,
}

impl BrokerPoller {
    async fn poll_every_second(&self, events: &EventSink) {
        let mut second = second_of(self.clock.now(), events.origin());
        loop {
            let end = second_end(second, events.origin());
            sleep_until(self.clock.instant_of(end)).await;
            let is_late = self.clock.now() >= end + LATE;
            let deadline = end
                + if is_late {
                    Duration::ZERO
                } else {
                    POLL_TIMEOUT
                };
            let nodes = self.cluster.nodes().iter();
            let sample = join_all(nodes.map(|node| async move {
                if is_late {
                    empty_sample(node.id, second)
                } else {
                    self.poll_node(node, second, deadline, events.origin())
                        .await
                }
            }));
            let sample = sample.await;
            for node in &sample {
                events.emit(end, Event::Broker(Box::new(node.clone())));
            }
            let responding = self
                .cluster
                .nodes()
                .iter()
                .zip(&sample)
                .filter(|(_, sample)| sample.led.is_some());
            let brokers = Vec::from_iter(
                responding.filter_map(|(node, _)| Some((node.id, node.client_listener.as_ref()?))),
            );
            if let Ok(samples) = timeout_at(
                self.clock.instant_of(end + LATE),
                self.probe.followers(&sample, &brokers),
            )
            .await
                && !samples.is_empty()
            {
                events.emit(end, RunEvent::Followers { samples }.into_event());
            }
            second += 1;
        }
    }

    async fn poll_node(
        &self,
        node: &Node,
        second: i64,
        deadline: Moment,
        origin: Moment,
    ) -> BrokerSecond {
        let deadline = self.clock.instant_of(deadline);
        let state = timeout_at(deadline, self.cluster.state(node.id))
            .await
            .ok()
            .and_then(Result::ok);
        let observed = state.filter(|_| self.cluster.observes_process(node.id));
        let mut sample = BrokerSecond {
            state: observed.map(|state| name_of(state).to_owned()),
            ..empty_sample(node.id, second)
        };
        let usage = async {
            if !matches!(
                observed,
                Some(NodeState::Running | NodeState::Paused | NodeState::Disconnected)
            ) {
                return None;
            }
            timeout_at(deadline, self.cluster.usage(node.id))
                .await
                .ok()?
                .ok()
                .map(|usage| self.recorded(usage, origin))
        };
        let led = async {
            // Skips a paused broker: a new connection every second would fill the accept queue that
            // its clients also wait in.
            let listener = node
                .client_listener
                .as_ref()
                .filter(|_| state == Some(NodeState::Running))?;
            timeout_at(deadline, self.probe.led_by(node.id, listener))
                .await
                .ok()?
        };
        (sample.usage, sample.led) = tokio::join!(usage, led);
        sample
    }

    /// Timestamps usage that was just read.
    fn recorded(&self, usage: NodeUsage, origin: Moment) -> Usage {
        let NodeUsage {
            cpu_us_total,
            memory_bytes,
            rx_bytes_total,
            tx_bytes_total,
        } = usage;
        Usage {
            read_at_us: self.clock.now().micros_from(origin),
            cpu_us_total,
            memory_bytes,
            rx_bytes_total,
            tx_bytes_total,
        }
    }
}

fn empty_sample(node: BrokerId, second: i64) -> BrokerSecond {
    BrokerSecond {
        second,
        node,
        state: None,
        usage: None,
        led: None,
    }
}

fn name_of(state: NodeState) -> &'static str {
    match state {
        NodeState::Running => "running",
        NodeState::Paused => "paused",
        NodeState::Exited { .. } => "exited",
        NodeState::Disconnected => "disconnected",
        NodeState::NotStarted => "not-started",
        NodeState::Absent => "absent",
    }
}
