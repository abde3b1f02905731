//! The page of `results/max-age/` and its two charts.

use std::path::Path;

use anyhow::Context as _;

use super::{ABOUT, Claim, PAGE, Page, age, by, claims_table, range, rate, seconds};
use crate::curve::{Labels, Point, Series, draw};
use crate::max_age::{AGE_DEFAULT_MS, GrowthRow, PauseRow};
use crate::stats::Spread;
use crate::table;

/// Allowance for a due refresh to be sent, and for its response to be received and applied.
const SEEN_SLACK_MS: i64 = 250;
/// The age that the recommendation compares with the default.
const SHORT_AGE_MS: u64 = 10_000;

/// # Errors
/// The files in this folder cannot be read, or lack an age.
pub(crate) fn build_page(folder: &Path) -> anyhow::Result<Page> {
    let about = std::fs::read_to_string(folder.join(ABOUT))?;
    page(
        &table::read(&folder.join("growth.csv"))?,
        &table::read(&folder.join("pause.csv"))?,
        &about,
    )
}

fn page(growth: &[GrowthRow], pause: &[PauseRow], about: &str) -> anyhow::Result<Page> {
    let claims = claims(growth, pause);
    let of_age = |age_ms| {
        let growth = || growth.iter().filter(|row| row.age_ms == age_ms);
        let plain = pause
            .iter()
            .filter(|row| row.age_ms == age_ms && row.group == "plain");
        Some([
            seconds(median(growth().map(|row| row.seen_median_ms as f64))?),
            rate(median(
                growth().map(GrowthRow::requests_per_second_per_1000_clients),
            )?),
            range(plain.map(|row| row.outage_max_ms)),
        ])
    };
    let (default, short) = of_age(AGE_DEFAULT_MS)
        .zip(of_age(SHORT_AGE_MS))
        .context("an age was not measured")?;
    let text = format!(
        include_str!("max_age.md.in"),
        default_seen = default[0],
        default_cost = default[1],
        default_outage = default[2],
        short_seen = short[0],
        short_cost = short[1],
        short_outage = short[2],
        runs = by(growth, |row| row.run.clone()).len(),
        growth_table = growth_table(growth),
        pause_table = pause_table(pause),
        claims = claims_table(&claims),
        about = about.trim_end(),
    );
    let of_growth = [series(
        "producers",
        growth
            .iter()
            .map(|row| (row.age_ms, row.seen_median_ms, row.seen_max_ms)),
    )];
    let of_group = |(name, rows): (&String, &Vec<&PauseRow>)| {
        series(
            name,
            rows.iter()
                .map(|row| (row.age_ms, row.outage_median_ms, row.outage_max_ms)),
        )
    };
    let of_pause = Vec::from_iter(by(pause, |row| row.group.clone()).iter().map(of_group));
    let chart = |title, description, series: &[Series]| {
        draw(
            Labels {
                title,
                description,
                x: "metadata.max.age.ms in seconds",
                y: "seconds",
            },
            series,
        )
        .context("a chart has no points")
    };
    let growth = chart(
        "Time to discover new partitions",
        "Mark: the median producer. Top of the line: the last one.",
        &of_growth,
    )?;
    let pause = chart(
        "Outage while a leader is frozen",
        "Mark: the median outage. Top of the line: the longest one.",
        &of_pause,
    )?;
    Ok(Page {
        files: vec![(PAGE, text), ("growth.svg", growth), ("pause.svg", pause)],
        claims,
    })
}

fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    Some(Spread::of(values)?.median)
}

/// From the age, the median and the maximum of each run. Its points have the medians of the runs,
/// as the tables do.
fn series(name: &str, runs_ms: impl Iterator<Item = (u64, i64, i64)>) -> Series {
    let runs_ms = Vec::from_iter(runs_ms);
    let points = by(&runs_ms, |run| run.0)
        .into_iter()
        .filter_map(|(age_ms, runs)| {
            Some(Point {
                label: age(age_ms),
                x: age_ms as f64 / 1e3,
                median: median(runs.iter().map(|run| run.1 as f64 / 1e3))?,
                max: median(runs.iter().map(|run| run.2 as f64 / 1e3))?,
            })
        });
    Series {
        name: name.to_owned(),
        points: points.collect(),
    }
}

fn claims(growth: &[GrowthRow], pause: &[PauseRow]) -> Vec<Claim> {
    let over_ms = |row: &&GrowthRow| row.seen_max_ms - row.age_ms.cast_signed();
    let latest = growth.iter().max_by_key(over_ms);
    let limit_ms = |row: &PauseRow| {
        (row.age_ms + row.request_timeout_ms)
            .cast_signed()
            .min(row.frozen_ms)
    };
    let longest = pause
        .iter()
        .max_by_key(|row| row.outage_max_ms - limit_ms(row));
    vec![
        Claim {
            text: format!(
                "every producer discovers new partitions within the age plus {SEEN_SLACK_MS} ms"
            ),
            holds: growth
                .iter()
                .filter(|row| row.never == 0 && over_ms(row) <= SEEN_SLACK_MS)
                .count(),
            of: growth.len(),
            worst: latest
                .map(|row| format!("{} ms with {}", row.seen_max_ms, age(row.age_ms)))
                .unwrap_or_default(),
        },
        Claim {
            text: "every outage ends within the age plus `request.timeout.ms`, and before the \
                   leader resumes"
                .to_owned(),
            holds: pause
                .iter()
                .filter(|row| row.never == 0 && row.outage_max_ms <= limit_ms(row))
                .count(),
            of: pause.len(),
            worst: longest
                .map(|row| {
                    format!(
                        "{} with {}",
                        seconds(row.outage_max_ms as f64),
                        age(row.age_ms)
                    )
                })
                .unwrap_or_default(),
        },
    ]
}

fn growth_table(rows: &[GrowthRow]) -> String {
    let line = |(age_ms, rows): (u64, Vec<&GrowthRow>)| {
        let seen = range(rows.iter().map(|row| row.seen_median_ms));
        let last = range(rows.iter().map(|row| row.seen_max_ms));
        let cost = median(
            rows.iter()
                .map(|row| row.requests_per_second_per_1000_clients()),
        )
        .map(rate)
        .unwrap_or_default();
        format!("| {} | {seen} | {last} | {cost} |\n", age(age_ms))
    };
    by(rows, |row| row.age_ms).into_iter().map(line).collect()
}

fn pause_table(rows: &[PauseRow]) -> String {
    let line = |((group, age_ms), rows): ((String, u64), Vec<&PauseRow>)| {
        let median = range(rows.iter().map(|row| row.outage_median_ms));
        let longest = range(rows.iter().map(|row| row.outage_max_ms));
        format!("| {group} | {} | {median} | {longest} |\n", age(age_ms))
    };
    by(rows, |row| (row.group.clone(), row.age_ms))
        .into_iter()
        .map(line)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn growth(age_ms: u64, seen_max_ms: i64) -> GrowthRow {
        let run = "1".to_owned();
        let seen_median_ms = seen_max_ms / 2;
        let requests = 30 * 300_000 / age_ms;
        GrowthRow {
            run,
            age_ms,
            producers: 30,
            never: 0,
            seen_median_ms,
            seen_max_ms,
            requests,
            seconds: 300,
        }
    }

    fn pause(age_ms: u64, outage_max_ms: i64) -> PauseRow {
        let run = "1".to_owned();
        let group = "plain".to_owned();
        let request_timeout_ms = 30_000;
        PauseRow {
            run,
            age_ms,
            group,
            pairs: 30,
            never: 0,
            outage_median_ms: 9_100,
            outage_max_ms,
            request_timeout_ms,
            frozen_ms: 40_000,
        }
    }

    #[test]
    fn the_page_has_its_tables_and_explains_its_marks() {
        let growth = [
            growth(10_000, 9_000),
            growth(10_000, 9_800),
            growth(300_000, 290_000),
        ];
        let page = page(
            &growth,
            &[pause(10_000, 12_000), pause(300_000, 30_000)],
            "chaos 1",
        )
        .unwrap();
        for line in [
            "| 10 s | 4.7 s (4.5 s to 4.9 s) | 9.4 s (9.0 s to 9.8 s) | 100 |",
            "| 300 s | 145.0 s | 290.0 s | 3.33 |",
            "| plain | 10 s | 9.1 s | 12.0 s |",
            "| 3 of 3 | 9800 ms with 10 s |",
        ] {
            assert!(
                page.files[0].1.contains(line),
                "{line}\n{}",
                page.files[0].1
            );
        }
        assert!(
            page.files[1..]
                .iter()
                .all(|(_, chart)| chart.contains(">Mark: the median"))
        );
    }

    #[test]
    fn a_single_group_out_of_range_fails() {
        let holds = |seen_ms, age_ms, outage_ms| {
            claims(&[growth(2_000, seen_ms)], &[pause(age_ms, outage_ms)])
                .iter()
                .all(Claim::is_upheld)
        };
        assert!(holds(2_250, 5_000, 35_000));
        assert!(
            !holds(2_251, 5_000, 35_000)
                && !holds(2_250, 5_000, 35_001)
                && !holds(2_250, 60_000, 40_001)
        );
    }
}
