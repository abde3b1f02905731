//! Nodes over time: state, CPU, memory and partition leadership.

use super::charts::NodeLine;
use super::generator::CpuTime;
use super::scale::{Line, Merge, Scale};
use chaos_recording::broker_second::{BrokerSecond, Usage};

/// The normal container state.
const RUNNING: &str = "running";

#[derive(Clone, Debug, Default)]
struct NodeBucket {
    state: Option<String>,
    cpu: CpuTime,
    memory_bytes: Option<u64>,
    under_replicated: Option<u64>,
    leaders: Option<u64>,
}

impl Merge for NodeBucket {
    fn merge(&mut self, later: Self) {
        // Keep an abnormal state even if it covers only part of the bucket.
        let is_usual =
            |state: &Option<String>| state.as_deref().is_none_or(|state| state == RUNNING);
        if later.state.is_some() && (is_usual(&self.state) || !is_usual(&later.state)) {
            self.state = later.state;
        }
        self.cpu.merge(later.cpu);
        self.memory_bytes = self.memory_bytes.max(later.memory_bytes);
        self.under_replicated = self.under_replicated.max(later.under_replicated);
        self.leaders = later.leaders.or(self.leaders);
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct NodeSeries {
    line: Line<NodeBucket>,
    last: Option<(i64, Usage)>,
}

impl NodeSeries {
    pub(super) fn add(&mut self, bucket: i64, seen: &BrokerSecond) {
        let usage = seen.usage.unwrap_or_default();
        let before = self.last.replace((seen.second, usage));
        let before = before.filter(|(second, _)| second.checked_add(1) == Some(seen.second));
        let cpu = before
            .and_then(|(_, before)| usage.cpu_since(&before))
            .map(|(cpu_us, elapsed_us)| CpuTime { cpu_us, elapsed_us });
        let seen = NodeBucket {
            state: seen.state.clone(),
            cpu: cpu.unwrap_or_default(),
            memory_bytes: usage.memory_bytes,
            under_replicated: seen.led.as_ref().map(|led| led.under_replicated),
            leaders: seen.led.as_ref().map(|led| led.leaders),
        };
        self.line.add(bucket, seen);
    }

    pub(super) fn halve(&mut self) {
        self.line.halve();
    }

    pub(super) fn finding(&self, node: i32, scale: Scale) -> NodeLine {
        NodeLine {
            node,
            state: self.line.values(scale, |seen| seen.state.clone()),
            cpu_percent: self.line.values(scale, |seen| seen.cpu.percent()),
            memory_bytes: self.line.values(scale, |seen| seen.memory_bytes),
            under_replicated: self.line.values(scale, |seen| seen.under_replicated),
            leaders: self.line.values(scale, |seen| seen.leaders),
        }
    }
}
