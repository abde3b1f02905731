//! The outage map: a producer-by-partition grid for each step. It also marks the pairs in use,
//! since only those can have an outage.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::charts::{OutageColumn, OutageMap, OutageRow, OutageStep, Points};
use crate::Analysis;
use crate::outage::{OutageIntervals, Pair, StepOutage};
use chaos_common::ordering::{CollectTree, Order};
use chaos_recording::files::millis;

const AXIS_MAX: usize = 100;

const CELLS_MAX: usize = 20_000;

/// Maximum steps shown. A longer list would be impractical to choose from.
const STEPS_MAX: usize = 400;

type Producer = (usize, u32);
type Partition = (usize, i32);

/// A pair's longest outage at a step, and whether all of them ended.
type Cells = BTreeMap<Pair, (i64, bool)>;

/// The keys shown on one axis with their positions, and the number omitted.
struct Axis<K> {
    positions: BTreeMap<K, usize>,
    left_out: u64,
}

/// The longest outage of each pair at any step, in microseconds.
pub(super) fn longest(all: &OutageIntervals, step_outages: &[StepOutage]) -> BTreeMap<Pair, i64> {
    let mut longest = BTreeMap::new();
    for step_outage in step_outages {
        let max_us = longest
            .entry(all.intervals[step_outage.interval].pair)
            .or_insert(0);
        *max_us = step_outage.outage_us.max(*max_us);
    }
    longest
}

/// Builds the map. If it exceeds the limits, the steps, producers and partitions with the longest
/// outages are kept.
pub(super) fn map(analysis: &Analysis) -> OutageMap {
    let all = &analysis.intervals;
    let by_step = by_step(all, &analysis.attribution().step_outages);
    let (rows, columns) = axes(all, &by_step);
    let steps = shown(analysis, &by_step, &rows.positions, &columns.positions);
    let total: usize = by_step.values().map(BTreeMap::len).sum();
    let count: usize = steps.iter().map(|step| step.cells.len()).sum();
    OutageMap {
        rows: rows
            .positions
            .keys()
            .map(|row| row_of(analysis, *row))
            .collect(),
        rows_left_out: rows.left_out,
        columns: columns
            .positions
            .keys()
            .map(|column| column_of(all, *column))
            .collect(),
        columns_left_out: columns.left_out,
        first_due_ms: first_due_ms(all, &rows.positions, &columns.positions),
        steps_left_out: (by_step.len() - steps.len()) as u64,
        steps,
        left_out: (total - count) as u64,
    }
}

fn row_of(analysis: &Analysis, (group, producer): Producer) -> OutageRow {
    let due_until_us = analysis
        .attribution()
        .basis
        .get(group)
        .map(|basis| basis.due_until_us)
        .filter(|us| *us > i64::MIN);
    OutageRow {
        group: analysis.intervals.groups.name(group).to_owned(),
        producer,
        due_until_ms: due_until_us.map(millis),
    }
}

fn column_of(all: &OutageIntervals, (topic, partition): Partition) -> OutageColumn {
    OutageColumn {
        topic: all.topics.name(topic).to_owned(),
        partition,
    }
}

/// Groups outages by the index of the step's window.
fn by_step(all: &OutageIntervals, step_outages: &[StepOutage]) -> BTreeMap<usize, Cells> {
    let mut steps: BTreeMap<usize, Cells> = BTreeMap::new();
    for step_outage in step_outages {
        let Some(at) = step_outage.window else {
            continue;
        };
        let interval = &all.intervals[step_outage.interval];
        let cell = steps
            .entry(at)
            .or_default()
            .entry(interval.pair)
            .or_insert((0, true));
        *cell = (
            cell.0.max(step_outage.outage_us),
            cell.1 && interval.first_ok_us.is_some(),
        );
    }
    steps
}

/// Selects producers and partitions by their longest outage.
fn axes(
    all: &OutageIntervals,
    steps: &BTreeMap<usize, Cells>,
) -> (Axis<Producer>, Axis<Partition>) {
    let mut rows = BTreeMap::<Producer, i64>::new();
    let mut columns = BTreeMap::<Partition, i64>::new();
    for pair in all.pairs.keys() {
        rows.entry(producer(*pair)).or_default();
        columns.entry(partition(*pair)).or_default();
    }
    for (pair, (outage_us, _)) in steps.values().flatten() {
        let row = rows.entry(producer(*pair)).or_default();
        let column = columns.entry(partition(*pair)).or_default();
        *row = (*row).max(*outage_us);
        *column = (*column).max(*outage_us);
    }
    (heaviest(rows), heaviest(columns))
}

/// When the first record of each shown pair was due, row by row.
fn first_due_ms(
    all: &OutageIntervals,
    rows: &BTreeMap<Producer, usize>,
    columns: &BTreeMap<Partition, usize>,
) -> Vec<Points<i64>> {
    let mut first_due_ms = vec![vec![None; columns.len()]; rows.len()];
    for (pair, usage) in &all.pairs {
        if let Some((row, column)) = rows
            .get(&producer(*pair))
            .zip(columns.get(&partition(*pair)))
        {
            first_due_ms[*row][*column] = Some(millis(usage.since_us));
        }
    }
    first_due_ms
}

/// The steps with the longest outages that fit within the limits, in firing order.
fn shown(
    analysis: &Analysis,
    steps: &BTreeMap<usize, Cells>,
    rows: &BTreeMap<Producer, usize>,
    columns: &BTreeMap<Partition, usize>,
) -> Vec<OutageStep> {
    let mut order: Vec<(&usize, &Cells)> = steps.iter().collect();
    order.order_by_key(|(_, cells)| Reverse(cells.values().map(|(outage_us, _)| *outage_us).max()));
    let mut remaining = CELLS_MAX;
    let mut shown = Vec::new();
    for (at, cells) in order {
        let locate = |(pair, (outage_us, recovered)): (&Pair, &(i64, bool))| {
            Some((
                *rows.get(&producer(*pair))?,
                *columns.get(&partition(*pair))?,
                millis(*outage_us),
                *recovered,
            ))
        };
        let mut cells: Vec<_> = cells.iter().filter_map(locate).collect();
        cells.sort_unstable();
        if cells.is_empty() {
            continue;
        }
        if cells.len() > remaining || shown.len() == STEPS_MAX {
            // Do not fill up with later steps that fit: the report says that the shortest outages
            // are omitted.
            break;
        }
        remaining -= cells.len();
        let window = &analysis.attribution().windows[*at];
        let until_ms = (window.until_us < i64::MAX).then(|| millis(window.until_us));
        shown.push(OutageStep {
            step: window.step.0,
            requested_ms: millis(window.requested_us),
            until_ms,
            cells,
        });
    }
    shown.order_by_key(|step| step.step);
    shown
}

/// The `AXIS_MAX` keys with the highest weights, sorted by key.
fn heaviest<K: Copy + Ord>(weights: BTreeMap<K, i64>) -> Axis<K> {
    let mut order: Vec<(K, i64)> = weights.into_iter().collect();
    order.order_by_key(|(_, weight)| Reverse(*weight));
    let left_out = order.len().saturating_sub(AXIS_MAX) as u64;
    let kept: BTreeSet<K> = order
        .into_iter()
        .take(AXIS_MAX)
        .map(|(key, _)| key)
        .collect_tree();
    Axis {
        positions: kept
            .into_iter()
            .enumerate()
            .map(|(at, key)| (key, at))
            .collect_tree(),
        left_out,
    }
}

fn producer(pair: Pair) -> Producer {
    (pair.group, pair.producer)
}

fn partition(pair: Pair) -> Partition {
    (pair.topic, pair.partition)
}
