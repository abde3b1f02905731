//! Cumulative metrics for external monitoring of a run: Metadata requests by reason, response
//! times, steps and lost events.
//!
//! The metrics for the screen are in [`live`](super::live). These lag by a second and never decide
//! a verdict. Their cardinality is bounded whatever the plan or a client reports, and anything
//! omitted is counted.

use std::collections::{BTreeMap, BTreeSet};

use chaos_common::ids::StepNumber;
use chaos_recording::event::{
    Event, GeneratorSecond, GroupSecond, Phase, RequesterSecond, TimedEvent,
};
use chaos_recording::histogram::LatencyHistogram;

/// The most groups of each kind that are reported.
pub const GROUPS_MAX: usize = 200;
/// The most distinct labels (reasons or actions) of one kind. Further ones are summed under
/// [`OTHER`].
pub(crate) const WORDS_MAX: usize = 32;
/// The label for everything beyond that limit.
pub(crate) const OTHER: &str = "other";
/// The upper bounds of the latency buckets, in microseconds.
pub(crate) const BOUNDS_US: [u64; 16] = [
    1_000,
    2_500,
    5_000,
    10_000,
    25_000,
    50_000,
    100_000,
    250_000,
    500_000,
    1_000_000,
    2_500_000,
    5_000_000,
    10_000_000,
    30_000_000,
    60_000_000,
    120_000_000,
];

/// The cumulative metrics of a run.
#[derive(Clone, Debug, Default)]
pub struct Meters {
    /// The run's labels: `run_id`, `plan`, and the versions of `chaos` and `kafka`. Empty before
    /// its first event.
    pub run: BTreeMap<&'static str, String>,
    /// The current phase. `None` before the load begins.
    pub phase: Option<Phase>,
    /// Groups of producers in plan order.
    pub groups: Vec<GroupMeters>,
    /// Groups of requesters in plan order.
    pub requesters: Vec<RequesterMeters>,
    /// Groups of either kind beyond [`GROUPS_MAX`].
    pub groups_left_out: u64,
    /// Steps, including child steps.
    pub steps: StepMeters,
    /// The load generator.
    pub generator: GeneratorMeters,
    /// Events dropped because the event stream was full.
    pub events_lost: u64,
    /// Histograms that could not be decoded.
    pub unreadable: u64,
}

/// A group of producers.
#[derive(Clone, Debug, Default)]
pub struct GroupMeters {
    /// The group's name.
    pub name: String,
    /// Metadata requests by reason; `None`: its client does not count them, or there is no client
    /// yet.
    pub metadata_requests: Option<BTreeMap<String, u64>>,
    /// Response times of acknowledged records.
    pub response_ok: Classes,
    /// Response times of failed and indeterminate records.
    pub response_bad: Classes,
}

/// A group of requesters.
#[derive(Clone, Debug, Default)]
pub struct RequesterMeters {
    /// The group's name.
    pub name: String,
    /// Requests that became due.
    pub due: u64,
    /// Requests that were sent.
    pub sent: u64,
    /// Requests that got a response.
    pub ok: u64,
    /// Requests that failed without a response.
    pub failed: u64,
    /// Requests in flight.
    pub in_flight: u64,
}

/// Counts of the plan's steps and their child steps.
#[derive(Clone, Debug, Default)]
pub struct StepMeters {
    /// Requested steps by action.
    pub requested: BTreeMap<String, u64>,
    /// Finished steps by outcome.
    pub finished: BTreeMap<&'static str, u64>,
    /// The latest step, if any, with the time of its request in microseconds since the start of
    /// `steady`.
    pub latest: Option<(StepNumber, i64)>,
    /// The steps in progress.
    pub open: BTreeSet<StepNumber>,
}

/// The load generator: this process.
#[derive(Clone, Debug, Default)]
pub struct GeneratorMeters {
    /// How late records were passed to `send()`.
    pub lateness: Classes,
    /// CPU time in microseconds, memory in bytes, and threads. `None` before the first report.
    pub process: Option<(u64, u64, u64)>,
}

/// A latency histogram with fixed buckets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Classes {
    /// The non-cumulative count in each bucket of [`BOUNDS_US`]. The last entry counts values above
    /// all bounds.
    counts: [u64; BOUNDS_US.len() + 1],
    /// The sum of all values in microseconds, to three significant digits.
    pub sum_us: u64,
}

impl Classes {
    /// Each bound with the number of values at or below it.
    pub fn up_to(&self) -> impl Iterator<Item = (u64, u64)> {
        let mut sum = 0;
        BOUNDS_US
            .iter()
            .zip(&self.counts)
            .map(move |(bound_us, count)| {
                sum += count;
                (*bound_us, sum)
            })
    }

    /// The number of values.
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    fn add(&mut self, histogram: &LatencyHistogram) {
        for (value_us, count) in histogram.values() {
            self.counts[BOUNDS_US.partition_point(|bound_us| *bound_us < value_us)] += count;
            self.sum_us = self.sum_us.saturating_add(value_us.saturating_mul(count));
        }
    }
}

impl Meters {
    /// Applies an event.
    pub fn fold(&mut self, timed: &TimedEvent) {
        match &timed.event {
            Event::RunStarted(run) => {
                let version =
                    |component: &str| run.versions.get(component).cloned().unwrap_or_default();
                let labels = [
                    ("run_id", run.run_id.clone()),
                    ("plan", run.plan.clone()),
                    ("version", version("chaos")),
                    ("kafka", version("kafka")),
                ];
                self.run = labels.into();
                for group in &run.groups {
                    self.group(&group.name);
                }
                for group in &run.requesters {
                    self.requester(&group.name);
                }
                let all = run.groups.len().max(GROUPS_MAX) + run.requesters.len().max(GROUPS_MAX)
                    - 2 * GROUPS_MAX;
                self.groups_left_out = all as u64;
            }
            Event::PhaseStarted { phase } => self.phase = Some(*phase),
            Event::StepRequested { step, action, .. } => {
                *label(&mut self.steps.requested, action) += 1;
                self.steps.latest = Some((*step, timed.time_us));
                self.steps.open.insert(*step);
            }
            Event::StepFinished { step, outcome, .. } => {
                *self.steps.finished.entry(outcome.name()).or_default() += 1;
                self.steps.open.remove(step);
            }
            Event::Second(second) => self.second(second),
            Event::RequesterSecond(second) => self.requester_second(timed.worker, second),
            Event::Generator(second) => self.generator_second(timed.worker, second),
            Event::EventsLost { count } => self.events_lost += count,
            _ => {}
        }
    }

    fn second(&mut self, second: &GroupSecond) {
        let Some(group) = self.group(&second.group) else {
            return;
        };
        if let Some(reasons) = &second.metadata_requests {
            let known = group.metadata_requests.get_or_insert_default();
            for (reason, count) in reasons {
                *label(known, reason) += count;
            }
        }
        let mut unreadable = 0;
        for (classes, name) in [
            (&mut group.response_ok, "response_ok"),
            (&mut group.response_bad, "response_bad"),
        ] {
            match second.histogram(name) {
                Ok(histogram) => {
                    if let Some(histogram) = &histogram {
                        classes.add(histogram);
                    }
                }
                Err(_) => unreadable += 1,
            }
        }
        self.unreadable += unreadable;
    }

    fn requester_second(&mut self, worker: u32, second: &RequesterSecond) {
        let Some(group) = self.requester(&second.group) else {
            return;
        };
        group.due += second.due;
        group.sent += second.sent;
        group.ok += second.ok;
        group.failed += second.failed;
        // A worker reports only its own requests in flight.
        group.in_flight = if worker == 0 {
            second.in_flight
        } else {
            group.sent.saturating_sub(group.ok + group.failed)
        };
    }

    fn generator_second(&mut self, worker: u32, second: &GeneratorSecond) {
        if worker == 0 {
            self.generator.process = Some((second.cpu_us_total, second.rss_bytes, second.threads));
        }
        match second
            .lateness
            .as_ref()
            .map(|text| LatencyHistogram::decode(text, None))
        {
            Some(Ok(lateness)) => self.generator.lateness.add(&lateness),
            Some(Err(_)) => self.unreadable += 1,
            None => {}
        }
    }

    /// The group with that name. `None` if it is beyond the limit.
    fn group(&mut self, name: &str) -> Option<&mut GroupMeters> {
        let new = || GroupMeters {
            name: name.to_owned(),
            ..GroupMeters::default()
        };
        entry(&mut self.groups, |group| group.name == name, new)
    }

    fn requester(&mut self, name: &str) -> Option<&mut RequesterMeters> {
        let new = || RequesterMeters {
            name: name.to_owned(),
            ..RequesterMeters::default()
        };
        entry(&mut self.requesters, |group| group.name == name, new)
    }
}

/// The matching group, which is created if it is new and the limit allows it.
fn entry<T>(
    groups: &mut Vec<T>,
    is_match: impl Fn(&T) -> bool,
    new: impl FnOnce() -> T,
) -> Option<&mut T> {
    let at = groups.iter().position(is_match).unwrap_or(groups.len());
    if at == groups.len() {
        if at == GROUPS_MAX {
            return None;
        }
        groups.push(new());
    }
    groups.get_mut(at)
}

/// The counter of a label, or that of `OTHER` beyond the limit.
fn label<'w>(counts: &'w mut BTreeMap<String, u64>, label: &str) -> &'w mut u64 {
    let has_capacity = counts.contains_key(label) || counts.len() < WORDS_MAX;
    counts
        .entry(if has_capacity { label } else { OTHER }.to_owned())
        .or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_recording::sample::Sample;

    fn folded(stream: &Sample) -> Meters {
        let mut meters = Meters::default();
        for event in &stream.events {
            meters.fold(event);
        }
        meters
    }

    #[test]
    fn requests_add_up_by_reason_and_stay_unknown_if_not_counted() {
        let reasons = |counts: &[(&str, u64)]| {
            Some(
                counts
                    .iter()
                    .map(|(reason, count)| ((*reason).to_owned(), *count))
                    .collect(),
            )
        };
        let meters = folded(
            &Sample::new(&[("steady", 1), ("foreign", 1)])
                .second("steady", 0, |second| {
                    second.metadata_requests = reasons(&[("start", 1)]);
                })
                .second("steady", 1, |second| {
                    second.metadata_requests = reasons(&[("age", 2)]);
                })
                .second("steady", 2, |second| {
                    second.metadata_requests = reasons(&[("age", 3)]);
                })
                .second("foreign", 0, |second| second.metadata_requests = None),
        );
        assert_eq!(
            meters.groups[0].metadata_requests,
            reasons(&[("age", 5), ("start", 1)])
        );
        assert_eq!(meters.groups[1].metadata_requests, None);
    }

    #[test]
    fn latencies_are_counted_by_bucket_and_summed() {
        let mut histogram = LatencyHistogram::new();
        for value_us in [500, 1_000, 1_001, 5_000, 200_000_000] {
            histogram.record(value_us);
        }
        let mut classes = Classes::default();
        classes.add(&histogram);
        classes.add(&histogram);
        let up_to: Vec<(u64, u64)> = classes.up_to().collect();
        assert_eq!(up_to[..3], [(1_000, 4), (2_500, 6), (5_000, 8)]);
        assert_eq!(
            (up_to[15].1, classes.count()),
            (8, 10),
            "what lies above all bounds is in no class but the last"
        );
        let exact = 2 * (500 + 1_000 + 1_001 + 5_000 + 200_000_000_u64);
        assert!(
            classes.sum_us.abs_diff(exact) <= exact / 1000,
            "{}",
            classes.sum_us
        );
    }

    #[test]
    fn steps_are_counted_and_the_latest_is_known() {
        let meters = folded(
            &Sample::new(&[("steady", 1)])
                .step(1, "kill", "2", 10_000)
                .child(2, None, None, "start", "2", 14_000),
        );
        assert_eq!(
            meters.steps.requested,
            BTreeMap::from([("kill".to_owned(), 1), ("start".to_owned(), 1)])
        );
        assert_eq!(meters.steps.finished, BTreeMap::from([("done", 1)]));
        assert_eq!(
            (meters.steps.latest, meters.steps.open.len()),
            (Some((StepNumber(2), 14_000_000)), 1)
        );
    }

    #[test]
    fn groups_and_labels_are_bounded_and_the_excess_is_counted() {
        let names: Vec<String> = (0..GROUPS_MAX + 3)
            .map(|group| format!("g{group}"))
            .collect();
        let groups: Vec<(&str, u32)> = names.iter().map(|name| (name.as_str(), 1)).collect();
        let last = names.last().unwrap();
        let meters = folded(&Sample::new(&groups).second(last, 0, |_| {}));
        assert_eq!(
            (meters.groups.len(), meters.groups_left_out),
            (GROUPS_MAX, 3)
        );
        let reasons = (0..WORDS_MAX as u64 + 5)
            .map(|reason| (format!("r{reason:02}"), 1))
            .collect();
        let meters = folded(
            &Sample::new(&[("steady", 1)]).second("steady", 0, |second| {
                second.metadata_requests = Some(reasons);
            }),
        );
        let counts = meters.groups[0].metadata_requests.as_ref().unwrap();
        assert_eq!((counts.len(), counts[OTHER]), (WORDS_MAX + 1, 5));
    }

    #[test]
    fn a_histogram_that_cannot_be_read_is_counted() {
        let damage = |second: &mut GroupSecond| {
            second.histograms = BTreeMap::from([("response_ok".to_owned(), "*".to_owned())]);
        };
        assert_eq!(
            folded(&Sample::new(&[("steady", 1)]).second("steady", 0, damage)).unreadable,
            1
        );
    }
}
