//! The section that compares `SnapshotCell` with other strategies for sharing the metadata
//! snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use chaos_common::digits::grouped;

use crate::bars;
use crate::page::micro::time;
use crate::page::{Section, rows, table, three_digits};
use crate::stats::Spread;
use crate::swap_rows::{
    DROP, FILE, NOT_PARALLEL, OURS, READERS, READERS_MAX, READS, RW_LOCK, Row, SEEN,
    SWAPS_PER_SECOND_MAX, UNIT, took_turns,
};

const CHART: &str = "snapshot.svg";
/// The page shows only this snapshot size, at the highest swap rate. The CSV file has every case.
const SHOWN_PARTITIONS: i32 = 1_000;

/// Returns the section and writes its chart to `folder`.
pub(super) fn section(folder: &Path) -> anyhow::Result<Section> {
    let measured = rows::<Row>(folder, FILE)?.unwrap_or_default();
    let mut text = String::from("## Metadata snapshot reads during updates\n\n");
    if measured.is_empty() {
        text.push_str("Not measured.\n\n");
        return Ok(Section {
            text,
            ratios: Vec::new(),
        });
    }
    fs::write(folder.join(CHART), chart(&measured))?;
    let unit = Spread::of(
        measured
            .iter()
            .filter(|row| row.way == UNIT)
            .filter_map(|row| row.cpu_ns),
    );
    text.push_str(&format!(
        "CPU and wall time per read with {} partitions and a target of {} swaps/s.\nAn \
         uncontended `arc-swap` load takes {}.\n\n![CPU time per read]({CHART})\n\n",
        grouped(SHOWN_PARTITIONS.unsigned_abs().into()),
        grouped(SWAPS_PER_SECOND_MAX.into()),
        median(unit)
    ));
    text.push_str(&reads_table(&measured));
    text.push_str(&format!(
        "With {READERS_MAX} readers, `swaps/s` is the achieved rate and `swap` is the writer's \
         time per swap. `seen` is the median and\nmaximum time until all readers have the new \
         snapshot; it depends on the scheduler when readers outnumber cores.\nOnly rounds that \
         achieved 90% of the target rate count. If none did, the table shows all rounds with an \
         asterisk, and a ratio\nis not measured.\nWith †, {NOT_PARALLEL}.\n\n"
    ));
    let cells = |(what, ratio): (String, Option<f64>)| {
        vec![
            what,
            ratio.map_or_else(|| "not measured".to_owned(), super::three_digits),
        ]
    };
    text.push_str(&table(
        &["`snapshot_cell` in its worst case", "ratio"],
        &main_ratios(&measured).map(cells),
    ));
    text.push_str(&drop_table(&measured));
    Ok(Section {
        text,
        ratios: Vec::new(),
    })
}

fn strategies(measured: &[Row]) -> Vec<String> {
    let mut seen = BTreeSet::new();
    measured
        .iter()
        .filter(|row| row.what == READS && row.way != UNIT && seen.insert(row.way.clone()))
        .map(|row| row.way.clone())
        .collect()
}

/// Returns the rows of one measurement and strategy for the case that the page shows.
fn shown<'a>(
    measured: &'a [Row],
    what: &'a str,
    way: &'a str,
    readers: usize,
) -> impl Iterator<Item = &'a Row> {
    let is_case =
        move |row: &&Row| row.what == SEEN || row.swaps_per_second == SWAPS_PER_SECOND_MAX;
    measured
        .iter()
        .filter(move |row| {
            row.what == what
                && row.way == way
                && row.readers == readers
                && row.partitions == SHOWN_PARTITIONS
        })
        .filter(is_case)
}

/// The rounds that reached their swap rate, or all rounds if none did.
fn reads<'a>(measured: &'a [Row], way: &'a str, readers: usize) -> impl Iterator<Item = &'a Row> {
    let has_reached = shown(measured, READS, way, readers).any(Row::reached_swap_rate);
    shown(measured, READS, way, readers).filter(move |row| row.reached_swap_rate() == has_reached)
}

/// Returns an asterisk if the case missed its target swap rate in every round.
fn mark(measured: &[Row], way: &str, readers: usize) -> &'static str {
    let reached_rate = shown(measured, READS, way, readers)
        .map(Row::reached_swap_rate)
        .max();
    if reached_rate == Some(false) {
        " *"
    } else {
        ""
    }
}

fn median(of_times: Option<Spread>) -> String {
    of_times.map_or_else(|| "unknown".to_owned(), |spread| time(spread.median))
}

fn reads_table(measured: &[Row]) -> String {
    let of_strategy = |way: &String| {
        let reads = |readers| reads(measured, way, readers);
        let mut cells = vec![format!("`{way}`")];
        for readers in READERS {
            let cpu = Spread::of(reads(readers).filter_map(|row| row.cpu_ns));
            let wall = Spread::of(reads(readers).map(|row| row.wall_ns));
            // Markdown would treat an unescaped asterisk as emphasis.
            let mark = mark(measured, way, readers).replace('*', "\\*");
            let dagger = if cpu
                .zip(wall)
                .is_some_and(|(cpu, wall)| took_turns(readers, cpu.median, wall.median))
            {
                " †"
            } else {
                ""
            };
            cells.push(format!("{} / {}{mark}{dagger}", median(cpu), median(wall)));
        }
        let achieved =
            Spread::of(reads(READERS_MAX).filter_map(|row| row.swaps_per_second_achieved));
        cells.push(achieved.map_or_else(
            || "unknown".to_owned(),
            |achieved| three_digits(achieved.median),
        ));
        cells.push(median(Spread::of(
            reads(READERS_MAX).filter_map(|row| row.swap_ns),
        )));
        let seen = Spread::of(shown(measured, SEEN, way, READERS_MAX).map(|row| row.wall_ns));
        cells.push(seen.map_or_else(
            || "unknown".to_owned(),
            |seen| format!("{} / {}", time(seen.median), time(seen.max)),
        ));
        cells
    };
    let rows: Vec<_> = strategies(measured).iter().map(of_strategy).collect();
    let readers = READERS.map(describe_readers);
    let mut columns = vec!["CPU / wall per read"];
    columns.extend(readers.iter().map(String::as_str));
    columns.extend(["swaps/s", "swap", "seen"]);
    table(&columns, &rows)
}

fn describe_readers(readers: usize) -> String {
    format!("{readers} reader{}", if readers == 1 { "" } else { "s" })
}

fn drop_table(measured: &[Row]) -> String {
    let sizes: BTreeSet<i32> = measured
        .iter()
        .filter(|row| row.what == DROP)
        .map(|row| row.partitions)
        .collect();
    let of_size = |partitions: &i32| {
        let drops = measured
            .iter()
            .filter(|row| row.what == DROP && row.partitions == *partitions)
            .map(|row| row.wall_ns);
        vec![
            three_digits(f64::from(*partitions)),
            median(Spread::of(drops)),
        ]
    };
    let rows: Vec<_> = sizes.iter().map(of_size).collect();
    table(
        &[
            "partitions in the snapshot",
            "time for the last reader to free it",
        ],
        &rows,
    )
}

fn main_ratios(measured: &[Row]) -> [(String, Option<f64>); 2] {
    let is_most =
        |row: &Row| row.readers == READERS_MAX && row.swaps_per_second == SWAPS_PER_SECOND_MAX;
    let cpu = |ours: &Row, unit: &Row| Some(ours.cpu_ns? / unit.cpu_ns?);
    let faster = |ours: &Row, other: &Row| Some(other.wall_ns / ours.wall_ns);
    let swaps = grouped(SWAPS_PER_SECOND_MAX.into());
    [
        (
            "CPU per read relative to an uncontended load".to_owned(),
            worst(measured, |_| true, |row| row.way == UNIT, cpu, f64::max),
        ),
        (
            format!("speedup over `RwLock<Arc>`, with {READERS_MAX} readers and {swaps} swaps/s"),
            worst(
                measured,
                is_most,
                |row| row.way == RW_LOCK && is_most(row),
                faster,
                f64::min,
            ),
        ),
    ]
}

/// Returns the worst median ratio among the `SnapshotCell` cases. Each ratio compares a row with
/// another strategy's row of the same round and size.
///
/// Rows that missed their swap rate are excluded, and the result is `None` if that leaves a case
/// without a ratio.
fn worst(
    measured: &[Row],
    is_case: impl Fn(&Row) -> bool,
    is_other: impl Fn(&Row) -> bool,
    ratio: impl Fn(&Row, &Row) -> Option<f64>,
    worse: fn(f64, f64) -> f64,
) -> Option<f64> {
    let mut cases: BTreeMap<(i32, usize, u32), Vec<f64>> = BTreeMap::new();
    let reads = || measured.iter().filter(|row| row.what == READS);
    for row in reads().filter(|row| row.way == OURS && is_case(row)) {
        let same = |other: &&Row| {
            is_other(other)
                && other.reached_swap_rate()
                && other.round == row.round
                && other.partitions == row.partitions
        };
        let ratios = cases
            .entry((row.partitions, row.readers, row.swaps_per_second))
            .or_default();
        if row.reached_swap_rate() {
            ratios.extend(reads().filter(same).filter_map(|other| ratio(row, other)));
        }
    }
    let medians: Option<Vec<f64>> = cases
        .into_values()
        .map(|ratios| Some(Spread::of(ratios)?.median))
        .collect();
    medians?.into_iter().reduce(worse)
}

fn chart(measured: &[Row]) -> String {
    let panel = |readers: usize| bars::Panel {
        title: format!(
            "CPU time per read, {}, {} swaps/s (logarithmic)",
            describe_readers(readers),
            grouped(SWAPS_PER_SECOND_MAX.into())
        ),
        bars: strategies(measured)
            .into_iter()
            .filter_map(|way| {
                let spread =
                    Spread::of(reads(measured, &way, readers).filter_map(|row| row.cpu_ns))?;
                let text = format!("{}{}", time(spread.median), mark(measured, &way, readers));
                Some(bars::Bar {
                    is_ours: way == OURS,
                    label: way,
                    spread,
                    text,
                })
            })
            .collect(),
        is_logarithmic: true,
    };
    bars::draw(
        "CPU time per read of the current snapshot",
        &[panel(1), panel(READERS_MAX)],
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(way: &str, readers: usize, ns: f64, swaps_per_second_achieved: f64) -> Row {
        Row {
            what: READS.to_owned(),
            way: way.to_owned(),
            partitions: SHOWN_PARTITIONS,
            readers,
            swaps_per_second: SWAPS_PER_SECOND_MAX,
            round: 1,
            cpu_ns: Some(ns),
            wall_ns: ns,
            count: 1_000,
            swaps: 1_000,
            swaps_per_second_achieved: Some(swaps_per_second_achieved),
            swap_ns: Some(100.0),
        }
    }

    #[test]
    fn a_case_below_its_swap_rate_is_not_measured() {
        let of_ratios = |rows: &[Row]| main_ratios(rows).map(|(_, ratio)| ratio);
        let unit = Row {
            swaps_per_second: 0,
            ..row(UNIT, 1, 10.0, 0.0)
        };
        let rows = [
            unit,
            row(OURS, 1, 11.0, 9_990.0),
            row(OURS, 8, 12.0, 9_000.0),
            row(RW_LOCK, 8, 240.0, 9_500.0),
        ];
        assert_eq!(of_ratios(&rows), [Some(1.2), Some(20.0)]);
        for (index, expected) in [
            (1, [None, Some(20.0)]),
            (2, [None, None]),
            (3, [Some(1.2), None]),
        ] {
            let mut rows = rows.clone();
            rows[index].swaps_per_second_achieved = Some(8_999.0);
            assert_eq!(of_ratios(&rows), expected, "{}", rows[index].way);
        }
    }

    #[test]
    fn a_round_with_a_starved_writer_is_left_out_of_the_table() {
        let table = reads_table(&[
            row(RW_LOCK, 8, 260.0, 9_900.0),
            row(RW_LOCK, 8, 530.0, 2_900.0),
            row(RW_LOCK, 8, 545.0, 2_400.0),
        ]);
        assert!(table.contains("| 260 ns / 260 ns | 9,900 |"), "{table}");
    }

    #[test]
    fn readers_that_shared_one_core_are_marked() {
        let is_marked = |wall_ns| {
            reads_table(&[Row {
                wall_ns,
                ..row(RW_LOCK, 8, 10.0, 1e4)
            }])
            .contains('†')
        };
        assert_eq!([80.0, 40.0].map(is_marked), [true, false]);
    }

    #[test]
    fn the_page_shows_the_achieved_swap_rate() {
        let folder = tempfile::tempdir().unwrap();
        let mut writer = csv::Writer::from_path(folder.path().join(FILE)).unwrap();
        for row in [row(OURS, 1, 11.5, 9_990.0), row(OURS, 8, 12.5, 4_000.0)] {
            writer.serialize(row).unwrap();
        }
        writer.flush().unwrap();
        let text = section(folder.path()).unwrap().text;
        let cells = text
            .lines()
            .find(|line| line.starts_with("| `snapshot_cell`"))
            .unwrap();
        assert!(
            cells.contains("| 11.5 ns / 11.5 ns | unknown / unknown |")
                && cells.contains("| 12.5 ns / 12.5 ns \\* | 4,000 |"),
            "{cells}"
        );
        let chart = fs::read_to_string(folder.path().join(CHART)).unwrap();
        assert!(
            chart.contains(">11.5 ns<") && chart.contains(">12.5 ns *<"),
            "{chart}"
        );
    }
}
