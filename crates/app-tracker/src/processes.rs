//! What an application's processes did: their use of resources, their starts and ends, and their
//! rebalances.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use chaos_recording::apps::{AppEvent, ProcessState, Resources};

/// With fewer samples of a working process, its usual use of resources is unknown.
const BASELINE_SAMPLES: usize = 3;

#[derive(Clone, Copy, Debug)]
pub struct Sample {
    pub at_us: i64,
    pub used: Resources,
    /// Of one core, since the previous sample of the process.
    pub cpu_percent: Option<u64>,
    /// The same, with the time in which it waited for a CPU.
    pub(super) runnable_percent: Option<u64>,
    /// Written and fetched in the last whole second.
    pub(super) records: u64,
    /// To brokers. `None` before the instance's first whole second.
    pub connections: Option<u64>,
    /// It has written, fetched or committed in the last whole second.
    pub(crate) has_worked: bool,
}

/// SIGKILL at the end of a grace period.
#[derive(Clone, Copy, Debug)]
pub struct Kill {
    pub(crate) at_us: i64,
    pub instance: u32,
    pub grace_us: i64,
    pub is_at_end: bool,
}

#[derive(Clone, Debug, Default)]
pub struct ProcessFacts {
    /// By instance, until the end of the load. The first sample of each process has no CPU share.
    pub samples: BTreeMap<u32, Vec<Sample>>,
    /// By instance: its connections and records in the last whole second, and whether it worked in
    /// it.
    last_seconds: BTreeMap<u32, (u64, u64, bool)>,
    /// The last sample of each process that is running.
    previous: BTreeMap<u32, Sample>,
    pub kills: Vec<Kill>,
    /// When a process started, was signalled or ended, or a rule fired.
    pub(crate) changes_us: Vec<i64>,
    /// When a step or a rule stopped an instance that had to keep working.
    pub(super) stops: Vec<(i64, u32)>,
    /// The instances that run, and those of them whose process may stop after the fault `reject`.
    running: BTreeSet<u32>,
    may_stop: BTreeSet<u32>,
    /// When a member got its assignment, also without a new generation.
    pub(crate) rebalances_us: Vec<i64>,
    /// The end of the load.
    pub end_us: Option<i64>,
}

impl ProcessFacts {
    pub fn fold(&mut self, at_us: i64, event: &AppEvent, end_us: Option<i64>) {
        self.end_us = end_us;
        match *event {
            AppEvent::GraceExpired {
                instance,
                grace_us,
                is_at_end,
            } => self.kills.push(Kill {
                at_us,
                instance,
                grace_us,
                is_at_end,
            }),
            _ if end_us.is_some() => {}
            AppEvent::Resources { instance, used } => {
                let previous = self
                    .previous
                    .get(&instance)
                    .filter(|previous| previous.at_us < at_us);
                let percent = |field: fn(Resources) -> Option<u64>| {
                    Some(
                        100 * field(used)?.saturating_sub(field(previous?.used)?)
                            / at_us.abs_diff(previous?.at_us),
                    )
                };
                let last = self.last_seconds.get(&instance).copied();
                let (_, records, has_worked) = last.unwrap_or_default();
                let sample = Sample {
                    at_us,
                    used,
                    cpu_percent: percent(|used| Some(used.cpu_us)),
                    runnable_percent: percent(|used| Some(used.cpu_us + used.cpu_wait_us?)),
                    records,
                    connections: last.map(|(connections, ..)| connections),
                    has_worked,
                };
                self.previous.insert(instance, sample);
                self.samples.entry(instance).or_default().push(sample);
            }
            AppEvent::Second(ref second) => {
                let moved = second.counts.acknowledged
                    + second.counts.sent_without_acks
                    + second.counts.fetched;
                self.last_seconds.insert(
                    second.instance,
                    (second.established, moved, moved + second.counts.commits > 0),
                );
            }
            AppEvent::Exit(ref exit) => {
                self.previous.remove(&exit.instance);
                self.running.remove(&exit.instance);
                self.may_stop.remove(&exit.instance);
                self.changes_us.push(at_us);
            }
            AppEvent::Process {
                instance,
                state: ProcessState::Stopping,
            } => {
                if !self.may_stop.contains(&instance) {
                    self.stops.push((at_us, instance));
                }
                self.changes_us.push(at_us);
            }
            AppEvent::Process { instance, .. } => {
                self.running.insert(instance);
                self.changes_us.push(at_us);
            }
            AppEvent::Fired(_) => self.changes_us.push(at_us),
            AppEvent::RejectedForGood => self.may_stop.clone_from(&self.running),
            AppEvent::Rebalance { .. } | AppEvent::Rejoined => self.rebalances_us.push(at_us),
            _ => {}
        }
    }

    /// The samples of the process that ran when the faults began: from its first work until then,
    /// and from then on. `None` if it had hardly begun to work.
    pub(crate) fn around_faults(
        &self,
        instance: u32,
        faults: &Range<i64>,
    ) -> Option<(&[Sample], &[Sample])> {
        let samples = self.samples.get(&instance)?;
        let (before, after) =
            samples.split_at(samples.partition_point(|sample| sample.at_us < faults.start));
        let is_first = |sample: &Sample| sample.cpu_percent.is_none();
        let before = before.rsplit(is_first).next()?;
        let before = &before[before.iter().position(|sample| sample.has_worked)?..];
        if before.len() >= BASELINE_SAMPLES {
            Some((before, after.split(is_first).next()?))
        } else {
            None
        }
    }
}
