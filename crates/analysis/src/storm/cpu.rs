//! CPU time of each node in each part of the run.

use std::collections::BTreeMap;

use super::findings::BrokerFinding;
use crate::parts::RunPart;
use chaos_common::ids::BrokerId;
use chaos_recording::broker_second::{BrokerSecond, Usage};

#[derive(Clone, Debug, Default)]
pub(crate) struct Cpus {
    /// Each node's last usage, with its second.
    last: BTreeMap<BrokerId, (i64, Usage)>,
    sums: BTreeMap<(RunPart, BrokerId), CpuSum>,
}

#[derive(Clone, Copy, Debug, Default)]
struct CpuSum {
    seconds: u64,
    used_us: u64,
    elapsed_us: u64,
    tenths_max: u64,
}

impl CpuSum {
    fn add(&mut self, other: Self) {
        self.seconds += other.seconds;
        self.used_us += other.used_us;
        self.elapsed_us += other.elapsed_us;
        self.tenths_max = self.tenths_max.max(other.tenths_max);
    }
}

impl Cpus {
    /// Adds a node's sample. Usage is the difference from the previous second, so there is none
    /// after a restart or a gap.
    pub(super) fn fold(&mut self, part: RunPart, seen: &BrokerSecond) {
        let Some(usage) = seen.usage else { return };
        let before = self
            .last
            .insert(seen.node, (seen.second, usage))
            .filter(|(second, _)| second + 1 == seen.second);
        let Some((used_us, elapsed_us)) = before.and_then(|(_, before)| usage.cpu_since(&before))
        else {
            return;
        };
        let second = CpuSum {
            seconds: 1,
            used_us,
            elapsed_us,
            tenths_max: tenths_of_percent(used_us, elapsed_us),
        };
        self.sums.entry((part, seen.node)).or_default().add(second);
    }

    pub(super) fn parts(&self) -> impl Iterator<Item = RunPart> {
        self.sums.keys().map(|(part, _)| *part)
    }

    /// CPU percent over the selected parts: the mean across nodes, and the busiest second of any
    /// node.
    pub(crate) fn over(&self, is_in: impl Fn(RunPart) -> bool) -> Option<(f64, f64)> {
        let mut nodes: BTreeMap<BrokerId, CpuSum> = BTreeMap::new();
        for ((_, node), sum) in self.sums.iter().filter(|((part, _), _)| is_in(*part)) {
            nodes.entry(*node).or_default().add(*sum);
        }
        let percents: Vec<f64> = nodes
            .values()
            .map(|sum| percent(tenths_of_percent(sum.used_us, sum.elapsed_us)))
            .collect();
        let worst = nodes.values().map(|sum| sum.tenths_max).max()?;
        Some((
            percents.iter().sum::<f64>() / percents.len() as f64,
            percent(worst),
        ))
    }

    pub(super) fn findings(&self, part: RunPart) -> Vec<BrokerFinding> {
        let of_part = self
            .sums
            .iter()
            .filter(|((sum_part, _), _)| *sum_part == part);
        let finding = |((_, node), sum): (&(RunPart, BrokerId), &CpuSum)| BrokerFinding {
            node: node.0,
            seconds: sum.seconds,
            cpu_percent: percent(tenths_of_percent(sum.used_us, sum.elapsed_us)),
            cpu_percent_max: percent(sum.tenths_max),
        };
        of_part.map(finding).collect()
    }
}

/// Rounds to the nearest tenth. `elapsed_us` must not be 0.
fn tenths_of_percent(used_us: u64, elapsed_us: u64) -> u64 {
    (used_us.saturating_mul(1_000) + elapsed_us / 2) / elapsed_us
}

fn percent(tenths: u64) -> f64 {
    f64::from(u32::try_from(tenths).unwrap_or(u32::MAX)) / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_recording::event::Event;
    use chaos_recording::sample::Sample;

    #[test]
    fn cpu_usage_needs_two_consecutive_samples() {
        let at = |second: i64, cpu_ms: u64| {
            move |seen: &mut BrokerSecond| {
                let usage = Usage {
                    read_at_us: (second + 1) * 1_000_000,
                    cpu_us_total: Some(cpu_ms * 1_000),
                    ..Usage::default()
                };
                seen.usage = Some(usage);
            }
        };
        let stream = Sample::new(&[])
            .broker(1, 0, at(0, 5_000))
            .broker(1, 1, at(1, 5_200))
            .broker(1, 2, at(2, 5_600))
            .broker(1, 3, |_| {})
            // Restarted, which resets its total.
            .broker(1, 4, at(4, 100))
            .broker(1, 5, at(5, 1_333))
            .broker(2, 5, at(5, 7_000));
        let mut cpus = Cpus::default();
        for timed in &stream.events {
            if let Event::Broker(seen) = &timed.event {
                let part = if seen.second < 4 {
                    RunPart::Baseline
                } else {
                    RunPart::After
                };
                cpus.fold(part, seen);
            }
        }
        let [baseline] = cpus.findings(RunPart::Baseline)[..] else {
            panic!()
        };
        assert_eq!(
            (
                baseline.node,
                baseline.seconds,
                baseline.cpu_percent,
                baseline.cpu_percent_max
            ),
            (1, 2, 30.0, 40.0)
        );
        let [after] = cpus.findings(RunPart::After)[..] else {
            panic!()
        };
        assert_eq!(
            (after.seconds, after.cpu_percent, after.cpu_percent_max),
            (1, 123.3, 123.3)
        );
        assert_eq!(
            cpus.parts().collect::<Vec<_>>(),
            [RunPart::Baseline, RunPart::After]
        );
    }
}
