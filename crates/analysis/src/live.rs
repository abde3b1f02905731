//! The live display's data: each group's latest second, and when a group has recovered from a step.
//!
//! These metrics may lag by a second and never decide a verdict.

use std::collections::{BTreeMap, BTreeSet};

use crate::outage::ABOVE_BASELINE_US;
use chaos_common::ids::{StepNumber, TopicName};
pub use chaos_recording::apps::Progress;
use chaos_recording::apps::{APP_ENGINE, AppEvent, owner_of};
use chaos_recording::event::{Event, GroupSecond, TimedEvent, Totals};
use chaos_recording::steps::Effect;
use chaos_recording::workers::WorkerEvent;

/// Live metrics of all groups.
#[derive(Clone, Debug, Default)]
pub struct Live {
    groups: Vec<LiveGroup>,
    step: Option<LiveStep>,
}

/// A group's live metrics.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LiveGroup {
    /// The group's name.
    pub name: String,
    /// Its latest second.
    pub(crate) second: i64,
    /// Records of that second.
    pub(crate) last: Totals,
    /// Records since the start.
    pub totals: Totals,
    /// Records passed to `send()` that have no outcome yet.
    pub in_flight: u64,
    /// Metadata requests sent in that second; `None`: the group's client does not count them.
    pub metadata_requests: Option<u64>,
    /// Stalled producer-partition pairs. `None` if the client does not report them.
    pub stalled_pairs: Option<u64>,
    /// How long the worst of them has been stalled.
    pub stalled_max_ms: Option<u64>,
    pub role: LiveRole,
    /// The topics that it writes, or that an application reads. Only in a run with applications.
    topics: BTreeSet<TopicName>,
    /// The latest second of each worker.
    workers: BTreeMap<u32, GroupSecond>,
    stall: OpenStall,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LiveRole {
    #[default]
    Producers,
    /// Producers whose records an application reads.
    Feeder,
    /// With its progress, if it reads.
    App(Option<Progress>),
}

/// A stall whose end has not been reported yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct OpenStall {
    /// When the last of its outages ended, as far as they are reported.
    last_ok_us: Option<i64>,
    open: bool,
}

/// The latest step that can cause a stall. For a composite step such as `rolling`, that is one of
/// its children.
#[derive(Clone, Debug, PartialEq, Eq)]
struct LiveStep {
    step: StepNumber,
    requested_us: i64,
}

/// A group has recovered on every pair, after a step.
///
/// It has no length. A pair reports an outage only with its next acknowledgement, which can come
/// after the next fault, so only the analysis knows which step an outage belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovered {
    pub group: String,
    /// The latest step before the recovery.
    pub step: StepNumber,
    /// When that step was requested.
    pub requested_us: i64,
}

impl Live {
    /// Applies an event, and returns a recovery if the event shows one.
    pub fn fold(&mut self, timed: &TimedEvent) -> Option<Recovered> {
        match &timed.event {
            Event::RunStarted(run) => {
                let (apps, producers): (Vec<_>, Vec<_>) = run
                    .groups
                    .iter()
                    .partition(|group| group.engine == APP_ENGINE);
                for app in &apps {
                    self.group(&app.name).role = LiveRole::App(None);
                }
                for group in &producers {
                    self.group(&group.name);
                }
            }
            Event::App(event) => match &event.event {
                AppEvent::Progress(progress) => {
                    self.group(&event.app).role = LiveRole::App(Some(*progress));
                }
                AppEvent::Input { topic } => self.uses(&event.app, topic),
                _ => {}
            },
            Event::PartitionFirstUsed { group, topic, .. }
                if self.is_beside_apps(owner_of(group)) =>
            {
                self.uses(group, topic);
            }
            Event::StepRequested {
                step,
                effect: Effect::Fault(_) | Effect::AdminChange,
                ..
            } => {
                self.step = Some(LiveStep {
                    step: *step,
                    requested_us: timed.time_us,
                });
            }
            Event::Gap {
                group,
                first_due_us,
                first_ok_us: Some(ok_us),
                ..
            } if ok_us - first_due_us > ABOVE_BASELINE_US => {
                let stall = &mut self.group(owner_of(group)).stall;
                stall.open = true;
                stall.last_ok_us = stall.last_ok_us.max(Some(*ok_us));
            }
            Event::Worker(event) if matches!(event.event, WorkerEvent::Lost { .. }) => {
                for group in &mut self.groups {
                    group.workers.remove(&timed.worker);
                }
            }
            Event::Second(second) => return self.second(timed.worker, second),
            _ => {}
        }
        None
    }

    /// The applications, and then the producer groups, in plan order.
    pub fn groups(&self) -> &[LiveGroup] {
        &self.groups
    }

    /// Whether this is a producer group in a run with applications.
    fn is_beside_apps(&self, name: &str) -> bool {
        let mut apps = self
            .groups
            .iter()
            .take_while(|group| group.is_app())
            .peekable();
        apps.peek().is_some() && apps.all(|app| app.name != name)
    }

    fn uses(&mut self, name: &str, topic: &TopicName) {
        if self.group(name).topics.insert(topic.clone())
            && self
                .groups
                .iter()
                .any(|group| group.is_app() && group.topics.contains(topic))
        {
            let feeders = self
                .groups
                .iter_mut()
                .filter(|group| !group.is_app() && group.topics.contains(topic));
            for group in feeders {
                group.role = LiveRole::Feeder;
            }
        }
    }

    fn second(&mut self, worker: u32, second: &GroupSecond) -> Option<Recovered> {
        let step = self.step.clone();
        let group = self.group(&second.group);
        group.update(worker, second);
        let is_stalled = group.stalled_pairs.is_some_and(|pairs| pairs > 0);
        group.stall.open |= is_stalled;
        if !group.stall.open || is_stalled {
            return None;
        }
        let stall = std::mem::take(&mut group.stall);
        let step = step?;
        if stall.last_ok_us? <= step.requested_us {
            return None;
        }
        Some(Recovered {
            group: group.name.clone(),
            step: step.step,
            requested_us: step.requested_us,
        })
    }

    fn group(&mut self, name: &str) -> &mut LiveGroup {
        let at = self
            .groups
            .iter()
            .position(|group| group.name == name)
            .unwrap_or_else(|| {
                self.groups.push(LiveGroup {
                    name: name.to_owned(),
                    ..LiveGroup::default()
                });
                self.groups.len() - 1
            });
        &mut self.groups[at]
    }
}

impl LiveGroup {
    fn is_app(&self) -> bool {
        matches!(self.role, LiveRole::App(_))
    }

    fn update(&mut self, worker: u32, second: &GroupSecond) {
        let latest = GroupSecond {
            histograms: BTreeMap::new(),
            histogram_max_us: BTreeMap::new(),
            ..second.clone()
        };
        self.workers.insert(worker, latest);
        self.totals.add(&second.counts);
        self.second = self.second.max(second.second);
        self.last = Totals::default();
        for second in self.workers.values() {
            self.last.add(&second.counts);
        }
        self.in_flight = self.workers.values().map(|second| second.in_flight).sum();
        let requests = |second: &GroupSecond| {
            second
                .metadata_requests
                .as_ref()
                .map(|reasons| reasons.values().sum::<u64>())
        };
        self.metadata_requests = self.workers.values().map(requests).sum();
        self.stalled_pairs = self
            .workers
            .values()
            .map(|second| second.stalled_pairs)
            .sum();
        self.stalled_max_ms = self
            .workers
            .values()
            .filter_map(|second| second.stalled_max_ms)
            .max();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_recording::sample::{Pair, Sample};

    fn recovered(stream: &Sample) -> (Live, Vec<Recovered>) {
        let mut live = Live::default();
        let recovered = stream
            .events
            .iter()
            .filter_map(|event| live.fold(event))
            .collect();
        (live, recovered)
    }

    #[test]
    fn a_group_has_recovered_when_no_pair_is_stalled_any_more() {
        let stream = Sample::new(&[("steady", 1)])
            .load("steady", 0, 10)
            .step(4, "kill", "2", 10_000)
            .second("steady", 10, |second| second.stalled_pairs = Some(2))
            .gap(Pair("steady", 0, 0), 10_000, Some(11_200))
            .second("steady", 11, |second| second.stalled_pairs = Some(1))
            .gap(Pair("steady", 0, 1), 10_010, Some(12_400))
            .second("steady", 12, |_| {})
            .second("steady", 13, |_| {});
        let (_, recovered) = recovered(&stream);
        let expected = Recovered {
            group: "steady".to_owned(),
            step: StepNumber(4),
            requested_us: 10_000_000,
        };
        assert_eq!(recovered, [expected]);
    }

    #[test]
    fn a_recovery_follows_a_fault_whose_request_precedes_the_end_of_an_outage() {
        let stream = Sample::new(&[("steady", 1)])
            .step(1, "rolling", "all", 10_000)
            .step(2, "kill", "2", 10_100)
            .step(3, "start", "2", 14_000)
            .gap(Pair("steady", 0, 0), 10_200, Some(19_100))
            .second("steady", 19, |_| {})
            .step(4, "kill", "3", 20_000)
            .gap(Pair("steady", 0, 0), 19_200, Some(19_900))
            .second("steady", 20, |_| {});
        let (_, recovered) = recovered(&stream);
        let steps = Vec::from_iter(recovered.iter().map(|recovery| recovery.step.0));
        assert_eq!(steps, [2]);
    }

    #[test]
    fn a_stall_between_samples_is_reported_unless_it_is_short() {
        let stalled = |until_ms| {
            let stream = Sample::new(&[("steady", 1)])
                .step(1, "kill", "2", 10_000)
                .gap(Pair("steady", 0, 0), 10_100, Some(until_ms));
            recovered(&stream.second("steady", 10, |_| {})).1.len()
        };
        assert_eq!((stalled(10_500), stalled(10_900)), (0, 1));
    }

    #[test]
    fn metrics_add_up_over_seconds_and_workers() {
        let mut stream = Sample::new(&[("steady", 1)]).load("steady", 0, 3);
        stream = stream.second("steady", 2, |second| second.in_flight = 5);
        if let Some(last) = stream.events.last_mut() {
            last.worker = 1;
        }
        let (live, _) = recovered(&stream);
        let group = &live.groups()[0];
        assert_eq!(
            (
                group.second,
                group.totals.ok,
                group.last.ok,
                group.in_flight
            ),
            (2, 400, 200, 5)
        );
    }
}
