//! Turns attributed outages into metrics per step and group, and into the rows of `recovery.csv`.

use std::collections::{BTreeMap, BTreeSet};

use super::{GroupBasis, Hit, Pair, Stretches};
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
struct PairFigure {
    /// The longest outage that began with the step.
    own_us: i64,
    /// The longest outage, whichever step it began with.
    outage_us: i64,
    /// From the request to the end of the longest.
    to_ok_us: Option<i64>,
    never: bool,
}

impl PairFigure {
    fn of(hit: Hit, all: &Stretches, window: Option<&StepWindow>) -> Self {
        let first_ok_us = all.stretches[hit.stretch].first_ok_us;
        Self {
            own_us: hit.share.filter(|_| !hit.began_before).map_or(0, |(from_us, until_us)| until_us - from_us),
            outage_us: hit.outage_us,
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
type Figures = BTreeMap<usize, BTreeMap<(u32, Pair), PairFigure>>;

/// The metrics of every step, including those with child steps.
pub(crate) fn report(all: &Stretches, hits: &[Hit], steps: &StepLedger, windows: &[StepWindow], basis: &[GroupBasis]) -> OutageReport {
    let mut report = OutageReport::default();
    for hit in hits {
        let stretch = &all.stretches[hit.stretch];
        if stretch.first_ok_us.is_none() {
            report.never.entry(stretch.pair.group).or_default().insert(stretch.pair);
        }
    }
    let singles: Vec<Figures> = (0..windows.len()).map(|at| single(all, hits, windows, basis, at)).collect();
    for step in steps.steps() {
        let parts: Vec<usize> = (0..windows.len()).filter(|at| is_part(steps, &windows[*at], step.step)).collect();
        let summed = match windows.iter().position(|window| window.step == step.step) {
            Some(at) => summed(all, &singles[at]),
            None => summed(all, &rounds(windows, &singles, &parts)),
        };
        report.by_step.insert(step.step, summed);
    }
    let mut outside = Figures::new();
    let mut warm_up = Figures::new();
    for hit in hits.iter().filter(|hit| hit.window.is_none()) {
        let stretch = &all.stretches[hit.stretch];
        let figures = if stretch.first_due_us < 0 { &mut warm_up } else { &mut outside };
        put(figures, 0, stretch.pair, PairFigure::of(*hit, all, None));
    }
    report.outside = summed(all, &outside);
    report.warm_up = summed(all, &warm_up);
    report
}

/// The effect of a step without children on every pair in use.
fn single(all: &Stretches, hits: &[Hit], windows: &[StepWindow], basis: &[GroupBasis], at: usize) -> Figures {
    let window = &windows[at];
    let mut figures = Figures::new();
    let used: Vec<Pair> = all.in_use(window.requested_us, window.until_us, basis).collect();
    // The pairs are sorted, so each map is built in one pass. There may be a million of them.
    for of_group in used.chunk_by(|pair, next| pair.group == next.group) {
        figures.insert(of_group[0].group, of_group.iter().map(|pair| ((0, *pair), PairFigure::default())).collect());
    }
    for hit in hits.iter().filter(|hit| hit.window == Some(at)) {
        put(&mut figures, 0, all.stretches[hit.stretch].pair, PairFigure::of(*hit, all, Some(window)));
    }
    figures
}

/// Combines a step's children. The kill and start of one round count once.
fn rounds(windows: &[StepWindow], singles: &[Figures], parts: &[usize]) -> Figures {
    let mut keys: Vec<(Option<StepNumber>, Option<u32>)> = Vec::new();
    let mut figures = Figures::new();
    for part in parts {
        let key = (windows[*part].parent, windows[*part].round);
        let round = keys.iter().position(|known| *known == key).unwrap_or_else(|| {
            keys.push(key);
            keys.len() - 1
        });
        for ((_, pair), figure) in singles[*part].values().flatten() {
            put(&mut figures, u32::try_from(round).unwrap_or(u32::MAX), *pair, *figure);
        }
    }
    figures
}

fn put(figures: &mut Figures, round: u32, pair: Pair, figure: PairFigure) {
    let entry = figures.entry(pair.group).or_default().entry((round, pair)).or_default();
    *entry = entry.or(figure);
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

fn summed(all: &Stretches, figures: &Figures) -> Vec<OutageFigures> {
    figures
        .iter()
        .map(|(group, pairs)| {
            let stalled = |figure: &&PairFigure| figure.outage_us > 0;
            let own = pairs.values().filter(|figure| figure.own_us > 0);
            OutageFigures {
                group: all.groups.name(*group).to_owned(),
                pairs: pairs.len() as u64,
                stalled: pairs.values().filter(stalled).count() as u64,
                began_before: pairs.values().filter(stalled).filter(|figure| figure.own_us == 0).count() as u64,
                outage_ms: Spread::of(pairs.values().map(|figure| millis(figure.outage_us))),
                own_ms: Spread::of(own.map(|figure| millis(figure.own_us))),
                request_to_ok_ms: Spread::of(pairs.values().filter_map(|figure| figure.to_ok_us).map(millis)),
                never_recovered: pairs.values().filter(|figure| figure.never).count() as u64,
            }
        })
        .collect()
}

/// The rows of `recovery.csv`: one per outage and step. With `zeros`, also one for each pair that a step did not affect.
pub(crate) fn rows(all: &Stretches, hits: &[Hit], windows: &[StepWindow], basis: &[GroupBasis], zeros: bool) -> Vec<RecoveryRow> {
    let mut keyed: Vec<(Option<usize>, Pair, RecoveryRow)> = hits
        .iter()
        .map(|hit| {
            let stretch = &all.stretches[hit.stretch];
            let row = RecoveryRow {
                last_ok_us: stretch.last_ok_us,
                first_due_us: Some(stretch.first_due_us),
                first_error_us: stretch.first_error_us,
                first_ok_us: stretch.first_ok_us,
                outage_us: hit.outage_us,
                recovered: stretch.first_ok_us.is_some(),
                ..empty_row(all, hit.window.map(|at| windows[at].step), stretch.pair)
            };
            (hit.window, stretch.pair, row)
        })
        .collect();
    if zeros {
        let hit: BTreeSet<_> = keyed.iter().map(|(window, pair, _)| (*window, *pair)).collect();
        for (at, window) in windows.iter().enumerate() {
            let idle = all.in_use(window.requested_us, window.until_us, basis).filter(|pair| !hit.contains(&(Some(at), *pair)));
            keyed.extend(idle.map(|pair| (Some(at), pair, empty_row(all, Some(window.step), pair))));
        }
    }
    // Steps in order, then the outages that belong to none.
    keyed.sort_by_key(|(window, pair, row)| (window.unwrap_or(usize::MAX), *pair, row.first_due_us));
    keyed.into_iter().map(|(_, _, row)| row).collect()
}

fn empty_row(all: &Stretches, step: Option<StepNumber>, pair: Pair) -> RecoveryRow {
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
