//! Turns attributed outages into metrics per step and group, and into the rows of `recovery.csv`.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::repeat_n;

use super::{OutageIntervals, OutageMetrics, Pair, StepOutage, is_in_use};
use crate::Analysis;
use crate::incident::attribution::Attribution;
use crate::spread::Spread;
use crate::window::StepWindow;
use chaos_common::ids::{PartitionIndex, ProducerIndex, StepNumber, TopicName};
use chaos_common::ordering::Order;
use chaos_recording::files::{RecoveryRow, millis};
use chaos_recording::step::StepLedger;

#[derive(Clone, Debug, Default)]
pub(crate) struct OutageReport {
    pub(crate) by_step: BTreeMap<StepNumber, Vec<OutageMetrics>>,
    /// Outages after the warm-up that no step explains.
    pub(crate) outside: Vec<OutageMetrics>,
    /// Unexplained outages that began in the warm-up.
    pub(crate) warm_up: Vec<OutageMetrics>,
    /// Pairs that had not recovered by the end, by group number.
    pub(crate) never: BTreeMap<usize, BTreeSet<Pair>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct PairImpact {
    /// The longest outage that began with the step.
    own_us: i64,
    /// The longest outage, whichever step it began with.
    outage_us: i64,
    /// From the request to the end of the longest.
    to_ok_us: Option<i64>,
    never: bool,
}

impl PairImpact {
    fn of(step_outage: StepOutage, all: &OutageIntervals, window: Option<&StepWindow>) -> Self {
        let first_ok_us = all.intervals[step_outage.interval].first_ok_us;
        Self {
            own_us: step_outage
                .share
                .filter(|_| !step_outage.began_before)
                .map_or(0, |(from_us, until_us)| until_us - from_us),
            outage_us: step_outage.outage_us,
            to_ok_us: first_ok_us
                .zip(window)
                .map(|(ok_us, window)| ok_us - window.requested_us),
            never: first_ok_us.is_none(),
        }
    }

    /// Merges two, preferring an outage that began with the step to an earlier one, and then the
    /// longer outage.
    fn or(self, other: Self) -> Self {
        let more = if (other.own_us, other.outage_us) > (self.own_us, self.outage_us) {
            other
        } else {
            self
        };
        Self {
            outage_us: self.outage_us.max(other.outage_us),
            never: self.never || other.never,
            ..more
        }
    }
}

/// The effect on each affected pair.
type Impacts = BTreeMap<Pair, PairImpact>;

/// The windows of one round of a step, such as a kill and its start. A step without children is one
/// round with one window.
type Round = Vec<usize>;

/// The metrics of every step, including those with child steps.
pub(crate) fn report(analysis: &Analysis) -> OutageReport {
    let Analysis {
        intervals: all,
        steps,
        ..
    } = analysis;
    let Attribution {
        windows,
        basis,
        step_outages,
        ..
    } = analysis.attribution();
    let mut report = OutageReport::default();
    let mut by_window = vec![Impacts::new(); windows.len()];
    let mut outside = Impacts::new();
    let mut warm_up = Impacts::new();
    for step_outage in step_outages {
        let interval = &all.intervals[step_outage.interval];
        let impacts = match step_outage.window {
            Some(at) => &mut by_window[at],
            None if interval.first_due_us < 0 => &mut warm_up,
            None => &mut outside,
        };
        let impact = PairImpact::of(*step_outage, all, step_outage.window.map(|at| &windows[at]));
        for pair in all.affected(
            std::iter::once(interval.pair),
            interval.first_ok_us.unwrap_or(i64::MAX),
        ) {
            merge_into(impacts, pair, impact);
            if impact.never {
                report.never.entry(pair.group).or_default().insert(pair);
            }
        }
    }
    for step in steps.steps() {
        let mut totals = ImpactsByGroup::default();
        for round in rounds(steps, windows, step.step) {
            let mut affected = Impacts::new();
            for (pair, impact) in round.iter().flat_map(|at| &by_window[*at]) {
                merge_into(&mut affected, *pair, *impact);
            }
            let is_in_use = |pair, usage| {
                round.iter().any(|at| {
                    is_in_use(
                        pair,
                        usage,
                        windows[*at].requested_us..windows[*at].until_us,
                        basis,
                    )
                })
            };
            let unaffected = all
                .pairs
                .iter()
                .filter(|(pair, usage)| is_in_use(**pair, **usage) && !affected.contains_key(pair));
            for (pair, _) in unaffected {
                totals.add_unaffected(*pair);
            }
            totals.add(affected);
        }
        report.by_step.insert(step.step, totals.metrics(all));
    }
    report.outside = ImpactsByGroup::default().add(outside).metrics(all);
    report.warm_up = ImpactsByGroup::default().add(warm_up).metrics(all);
    report
}

fn rounds(steps: &StepLedger, windows: &[StepWindow], step: StepNumber) -> Vec<Round> {
    if let Some(at) = windows.iter().position(|window| window.step == step) {
        return vec![vec![at]];
    }
    let mut rounds: BTreeMap<_, Round> = BTreeMap::new();
    for (at, window) in windows
        .iter()
        .enumerate()
        .filter(|(_, window)| is_part(steps, window, step))
    {
        rounds
            .entry((window.parent, window.round))
            .or_default()
            .push(at);
    }
    rounds.into_values().collect()
}

fn merge_into(impacts: &mut Impacts, pair: Pair, impact: PairImpact) {
    let entry = impacts.entry(pair).or_default();
    *entry = entry.or(impact);
}

fn is_part(steps: &StepLedger, window: &StepWindow, whole: StepNumber) -> bool {
    std::iter::successors(window.parent, |step| steps.get(*step)?.parent).any(|step| step == whole)
}

/// The effects of all rounds, by group. Unaffected pairs are only counted.
#[derive(Default)]
struct ImpactsByGroup(BTreeMap<usize, GroupImpacts>);

#[derive(Default)]
struct GroupImpacts {
    affected: Vec<PairImpact>,
    unaffected: usize,
}

impl ImpactsByGroup {
    fn add(&mut self, impacts: Impacts) -> &Self {
        for (pair, impact) in impacts {
            self.0.entry(pair.group).or_default().affected.push(impact);
        }
        self
    }

    fn add_unaffected(&mut self, pair: Pair) {
        self.0.entry(pair.group).or_default().unaffected += 1;
    }

    fn metrics(&self, all: &OutageIntervals) -> Vec<OutageMetrics> {
        let of_group = |(
            group,
            GroupImpacts {
                affected,
                unaffected,
            },
        ): (&usize, &GroupImpacts)| {
            let stalled = || affected.iter().filter(|impact| impact.outage_us > 0);
            let caused = affected.iter().filter(|impact| impact.own_us > 0);
            OutageMetrics {
                group: all.groups.name(*group).to_owned(),
                pairs: (affected.len() + unaffected) as u64,
                stalled: stalled().count() as u64,
                began_before: stalled().filter(|impact| impact.own_us == 0).count() as u64,
                outage_ms: Spread::of(
                    affected
                        .iter()
                        .map(|impact| millis(impact.outage_us))
                        .chain(repeat_n(0, *unaffected)),
                ),
                own_ms: Spread::of(caused.map(|impact| millis(impact.own_us))),
                request_to_ok_ms: Spread::of(
                    affected
                        .iter()
                        .filter_map(|impact| impact.to_ok_us)
                        .map(millis),
                ),
                never_recovered: affected.iter().filter(|impact| impact.never).count() as u64,
            }
        };
        self.0.iter().map(of_group).collect()
    }
}

/// The rows of `recovery.csv`: one per outage and step. With `zeros`, also one for each pair that a
/// step did not affect.
pub(crate) fn rows(analysis: &Analysis, zeros: bool) -> impl Iterator<Item = RecoveryRow> {
    let all = &analysis.intervals;
    let Attribution {
        windows,
        basis,
        step_outages,
        ..
    } = analysis.attribution();
    let mut by_window: BTreeMap<Option<usize>, Vec<&StepOutage>> = BTreeMap::new();
    for step_outage in step_outages {
        let of_window = by_window.entry(step_outage.window).or_default();
        of_window.push(step_outage);
    }
    // Steps in order, then the outages that belong to none.
    (0..windows.len())
        .map(Some)
        .chain([None])
        .flat_map(move |at| {
            let window = at.map(|at| &windows[at]);
            let of_window = by_window.remove(&at).unwrap_or_default().into_iter();
            let mut listed: Vec<_> = of_window
                .map(|step_outage| (all.intervals[step_outage.interval].pair, Some(step_outage)))
                .collect();
            if let Some(window) = window
                && zeros
            {
                let affected = all.affected(listed.iter().map(|(pair, _)| *pair), window.until_us);
                let unaffected = all
                    .in_use(window.requested_us, window.until_us, basis)
                    .filter(|pair| !affected.contains(pair));
                listed.extend(unaffected.map(|pair| (pair, None)));
            }
            listed.order_by_key(|(pair, step_outage)| {
                (
                    *pair,
                    step_outage.map(|step_outage| all.intervals[step_outage.interval].first_due_us),
                )
            });
            listed.into_iter().map(move |(pair, step_outage)| {
                row(all, window.map(|window| window.step), pair, step_outage)
            })
        })
}

fn row(
    all: &OutageIntervals,
    step: Option<StepNumber>,
    pair: Pair,
    outage: Option<&StepOutage>,
) -> RecoveryRow {
    let interval = outage.map(|outage| &all.intervals[outage.interval]);
    RecoveryRow {
        step,
        worker: all.pairs.get(&pair).map_or(0, |usage| usage.worker),
        group: all.groups.name(pair.group).to_owned(),
        producer: ProducerIndex(pair.producer),
        topic: TopicName::from(all.topics.name(pair.topic)),
        partition: PartitionIndex(pair.partition),
        last_ok_us: interval.and_then(|interval| interval.last_ok_us),
        first_due_us: interval.map(|interval| interval.first_due_us),
        first_error_us: interval.and_then(|interval| interval.first_error_us),
        first_ok_us: interval.and_then(|interval| interval.first_ok_us),
        outage_us: outage.map_or(0, |outage| outage.outage_us),
        recovered: interval.is_none_or(|interval| interval.first_ok_us.is_some()),
    }
}
