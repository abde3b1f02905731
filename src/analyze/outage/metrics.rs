//! Turns attributed outages into metrics per step and group, and into the rows of `recovery.csv`.

use std::collections::{BTreeMap, BTreeSet};

use super::{GroupBasis, OutageIntervals, Pair, StepOutage};
use crate::analyze::findings::OutageFigures;
use crate::analyze::spread::Spread;
use crate::analyze::window::StepWindow;
use crate::ids::{PartitionIndex, ProducerIndex, StepNumber, TopicName};
use crate::record::files::{RecoveryRow, millis};
use crate::record::step::StepLedger;

/// The outage metrics of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct OutageReport {
    pub(crate) by_step: BTreeMap<StepNumber, Vec<OutageFigures>>,
    /// Outages after the warm-up that no step explains.
    pub(crate) outside: Vec<OutageFigures>,
    /// Unexplained outages that began in the warm-up.
    pub(crate) warm_up: Vec<OutageFigures>,
    /// Pairs that had not recovered by the end, by group number.
    pub(crate) never: BTreeMap<usize, BTreeSet<Pair>>,
}

/// The effect of one step, or one round of steps, on one pair.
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
            own_us: step_outage.share.filter(|_| !step_outage.began_before).map_or(0, |(from_us, until_us)| until_us - from_us),
            outage_us: step_outage.outage_us,
            to_ok_us: first_ok_us.zip(window).map(|(ok_us, window)| ok_us - window.requested_us),
            never: first_ok_us.is_none(),
        }
    }

    /// Merges two, preferring an outage that began with the step to an earlier one, and then the longer outage.
    fn or(self, other: Self) -> Self {
        let more = if (other.own_us, other.outage_us) > (self.own_us, self.outage_us) { other } else { self };
        Self { outage_us: self.outage_us.max(other.outage_us), never: self.never || other.never, ..more }
    }
}

/// The effect on each pair, by group and round. A single step is one round.
type Impacts = BTreeMap<usize, BTreeMap<(u32, Pair), PairImpact>>;

/// The metrics of every step, including those with child steps.
pub(crate) fn report(
    all: &OutageIntervals,
    step_outages: &[StepOutage],
    steps: &StepLedger,
    windows: &[StepWindow],
    basis: &[GroupBasis],
) -> OutageReport {
    let mut report = OutageReport::default();
    for step_outage in step_outages {
        let interval = &all.intervals[step_outage.interval];
        if interval.first_ok_us.is_none() {
            report.never.entry(interval.pair.group).or_default().insert(interval.pair);
        }
    }
    let singles: Vec<Impacts> = (0..windows.len()).map(|at| single(all, step_outages, windows, basis, at)).collect();
    for step in steps.steps() {
        let parts: Vec<usize> = (0..windows.len()).filter(|at| is_part(steps, &windows[*at], step.step)).collect();
        let summed = match windows.iter().position(|window| window.step == step.step) {
            Some(at) => summed(all, &singles[at]),
            None => summed(all, &rounds(windows, &singles, &parts)),
        };
        report.by_step.insert(step.step, summed);
    }
    let mut outside = Impacts::new();
    let mut warm_up = Impacts::new();
    for step_outage in step_outages.iter().filter(|step_outage| step_outage.window.is_none()) {
        let interval = &all.intervals[step_outage.interval];
        let impacts = if interval.first_due_us < 0 { &mut warm_up } else { &mut outside };
        merge_into(impacts, 0, interval.pair, PairImpact::of(*step_outage, all, None));
    }
    report.outside = summed(all, &outside);
    report.warm_up = summed(all, &warm_up);
    report
}

/// The effect of a step without children on every pair in use.
fn single(all: &OutageIntervals, step_outages: &[StepOutage], windows: &[StepWindow], basis: &[GroupBasis], at: usize) -> Impacts {
    let window = &windows[at];
    let mut impacts = Impacts::new();
    let used: Vec<Pair> = all.in_use(window.requested_us, window.until_us, basis).collect();
    // The pairs are sorted, so each map is built in one pass. There may be a million of them.
    for of_group in used.chunk_by(|pair, next| pair.group == next.group) {
        impacts.insert(of_group[0].group, of_group.iter().map(|pair| ((0, *pair), PairImpact::default())).collect());
    }
    for step_outage in step_outages.iter().filter(|step_outage| step_outage.window == Some(at)) {
        merge_into(&mut impacts, 0, all.intervals[step_outage.interval].pair, PairImpact::of(*step_outage, all, Some(window)));
    }
    impacts
}

/// Combines a step's children. The kill and start of one round count once.
fn rounds(windows: &[StepWindow], singles: &[Impacts], parts: &[usize]) -> Impacts {
    let mut keys: Vec<(Option<StepNumber>, Option<u32>)> = Vec::new();
    let mut impacts = Impacts::new();
    for part in parts {
        let key = (windows[*part].parent, windows[*part].round);
        let round = keys.iter().position(|known| *known == key).unwrap_or_else(|| {
            keys.push(key);
            keys.len() - 1
        });
        for ((_, pair), impact) in singles[*part].values().flatten() {
            merge_into(&mut impacts, u32::try_from(round).unwrap_or(u32::MAX), *pair, *impact);
        }
    }
    impacts
}

fn merge_into(impacts: &mut Impacts, round: u32, pair: Pair, impact: PairImpact) {
    let entry = impacts.entry(pair.group).or_default().entry((round, pair)).or_default();
    *entry = entry.or(impact);
}

fn is_part(steps: &StepLedger, window: &StepWindow, whole: StepNumber) -> bool {
    let mut parent = window.parent;
    while let Some(step) = parent {
        if step == whole {
            return true;
        }
        parent = steps.get(step).and_then(|step| step.parent);
    }
    false
}

fn summed(all: &OutageIntervals, impacts: &Impacts) -> Vec<OutageFigures> {
    impacts
        .iter()
        .map(|(group, pairs)| {
            let stalled = |impact: &&PairImpact| impact.outage_us > 0;
            let own = pairs.values().filter(|impact| impact.own_us > 0);
            OutageFigures {
                group: all.groups.name(*group).to_owned(),
                pairs: pairs.len() as u64,
                stalled: pairs.values().filter(stalled).count() as u64,
                began_before: pairs.values().filter(stalled).filter(|impact| impact.own_us == 0).count() as u64,
                outage_ms: Spread::of(pairs.values().map(|impact| millis(impact.outage_us))),
                own_ms: Spread::of(own.map(|impact| millis(impact.own_us))),
                request_to_ok_ms: Spread::of(pairs.values().filter_map(|impact| impact.to_ok_us).map(millis)),
                never_recovered: pairs.values().filter(|impact| impact.never).count() as u64,
            }
        })
        .collect()
}

/// The rows of `recovery.csv`: one per outage and step. With `zeros`, also one for each pair that a step did not affect.
pub(crate) fn rows(
    all: &OutageIntervals,
    step_outages: &[StepOutage],
    windows: &[StepWindow],
    basis: &[GroupBasis],
    zeros: bool,
) -> Vec<RecoveryRow> {
    let mut keyed: Vec<(Option<usize>, Pair, RecoveryRow)> = step_outages
        .iter()
        .map(|step_outage| {
            let interval = &all.intervals[step_outage.interval];
            let row = RecoveryRow {
                last_ok_us: interval.last_ok_us,
                first_due_us: Some(interval.first_due_us),
                first_error_us: interval.first_error_us,
                first_ok_us: interval.first_ok_us,
                outage_us: step_outage.outage_us,
                recovered: interval.first_ok_us.is_some(),
                ..empty_row(all, step_outage.window.map(|at| windows[at].step), interval.pair)
            };
            (step_outage.window, interval.pair, row)
        })
        .collect();
    if zeros {
        let affected: BTreeSet<_> = keyed.iter().map(|(window, pair, _)| (*window, *pair)).collect();
        for (at, window) in windows.iter().enumerate() {
            let idle = all.in_use(window.requested_us, window.until_us, basis).filter(|pair| !affected.contains(&(Some(at), *pair)));
            keyed.extend(idle.map(|pair| (Some(at), pair, empty_row(all, Some(window.step), pair))));
        }
    }
    // Steps in order, then the outages that belong to none.
    keyed.sort_by_key(|(window, pair, row)| (window.unwrap_or(usize::MAX), *pair, row.first_due_us));
    keyed.into_iter().map(|(_, _, row)| row).collect()
}

fn empty_row(all: &OutageIntervals, step: Option<StepNumber>, pair: Pair) -> RecoveryRow {
    RecoveryRow {
        step,
        worker: all.pairs.get(&pair).map_or(0, |usage| usage.worker),
        group: all.groups.name(pair.group).to_owned(),
        producer: ProducerIndex(pair.producer),
        topic: TopicName::from(all.topics.name(pair.topic)),
        partition: PartitionIndex(pair.partition),
        last_ok_us: None,
        first_due_us: None,
        first_error_us: None,
        first_ok_us: None,
        outage_us: 0,
        recovered: true,
    }
}
