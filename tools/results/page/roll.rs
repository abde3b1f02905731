//! The page of `results/rolling-restart/`.

use std::fmt::Write;
use std::path::Path;

use anyhow::Context as _;
use serde::Deserialize;

use super::{ABOUT, Claim, PAGE, Page, age, by, claims_table, range, seconds};
use crate::roll::RollRow;
use crate::stats::Spread;
use crate::table;

/// A row of `differences.csv`.
#[derive(Debug, Deserialize)]
struct Difference {
    metric: String,
    main: bool,
    judgement: String,
    difference: Option<f64>,
    low: Option<f64>,
    high: Option<f64>,
    smallest_detectable: Option<f64>,
    /// Metrics with the same values, which have no row of their own:
    /// `outage.max (after); outage.p99`.
    #[serde(default)]
    also: String,
}

impl Difference {
    /// Whether `metric` is its name or an alias.
    fn is_of(&self, metric: &str) -> bool {
        self.metric == metric
            || self
                .also
                .split("; ")
                .any(|alias| alias.split(' ').next() == Some(metric))
    }
}

const METHOD: &str = "\
`make results` compares `plans/rolling-restart.toml` in random order. The control runs, which \
                      detect drift, are left out.
[runs.csv](runs.csv) has each run, and [compare.csv](compare.csv) and \
                      [differences.csv](differences.csv) have all metrics.
[report.html](report.html) is from a separate run of that plan.

![The top of that report](report.png)
";

/// # Errors
/// The files in this folder cannot be read, or do not compare the longest outage.
pub(crate) fn build_page(folder: &Path) -> anyhow::Result<Page> {
    let about = std::fs::read_to_string(folder.join(ABOUT))?;
    page(
        &table::read(&folder.join("runs.csv"))?,
        &table::read(&folder.join("differences.csv"))?,
        &about,
    )
}

fn page(rows: &[RollRow], differences: &[Difference], about: &str) -> anyhow::Result<Page> {
    let claims = claims(rows, differences);
    let longest = differences
        .iter()
        .find(|row| row.main && row.metric == "outage.max");
    let values = longest.and_then(|row| {
        Some([
            row.difference?,
            row.low?,
            row.high?,
            row.smallest_detectable?,
        ])
    });
    let [difference, low, high, detectable] = values
        .context("the longest outage was not compared")?
        .map(seconds);
    let mut text = format!(
        "# Does a short `metadata.max.age.ms` help in a rolling restart?\n\n**It made no \
         significant difference, but these {} runs reliably detect only a difference of \
         {detectable} or more.** The mean of the\nlongest outage with the longer age, minus that \
         with the shorter one, is {difference} (99% interval: {low} to {high}).\n\nEach run kills \
         three brokers in turn. A disconnect already triggers a refresh, and the partitions wait \
         until the controller fences\nthe broker. To shorten that, lower \
         `broker.session.timeout.ms`, or shut brokers down cleanly.\n\n| age | runs | median \
         outage of a pair | longest outage | failed or indeterminate records | Metadata requests \
         |\n|---|---|---|---|---|---|\n",
        rows.len()
    );
    for (age_ms, rows) in by(rows, |row| row.age_ms) {
        let failed: u64 = rows.iter().map(|row| row.failed_or_unknown).sum();
        let median = range(rows.iter().map(|row| row.outage_median_ms));
        let longest = range(rows.iter().map(|row| row.outage_max_ms));
        writeln!(
            text,
            "| {} | {} | {median} | {longest} | {failed} | {} |",
            age(age_ms),
            rows.len(),
            counts(&rows)
        )?;
    }
    text.push_str(
        "\nValues are medians of the runs, with their range. Each pair of a producer and a \
         partition counts with its longest outage per kill.\n",
    );
    write!(text, "\n## Time by layer\n\n{}", layer_table(rows))?;
    write!(
        text,
        "\n## Checks on every run\n\n{}\n## Method\n\n{about}{METHOD}",
        claims_table(&claims)
    )?;
    Ok(Page {
        files: vec![(PAGE, text)],
        claims,
    })
}

/// A table that attributes the longest waits to layers.
fn layer_table(rows: &[RollRow]) -> String {
    let mut text = "\
The setting affects only the time until a client's cache has the new leader. This table divides \
                    the longest wait after each kill by layer.

| age | kills | mean wait | share in `detected` (failure detection) | maximum in `client_cache` |
|---|---|---|---|---|
"
    .to_owned();
    for (age_ms, rows) in by(rows, |row| row.age_ms) {
        let sum = |value: fn(&RollRow) -> i64| rows.iter().map(|row| value(row)).sum::<i64>();
        let kills = rows.iter().map(|row| row.kills).sum::<usize>();
        let waited_ms = sum(|row| row.waited_ms);
        let detected_ms = sum(|row| row.detected_ms);
        let max_ms = rows
            .iter()
            .map(|row| row.client_cache_max_ms)
            .max()
            .unwrap_or(0);
        let _ = writeln!(
            text,
            "| {} | {kills} | {} | {} % | {max_ms} ms |",
            age(age_ms),
            seconds_of(rounded(waited_ms, i64::try_from(kills).unwrap_or(i64::MAX))),
            rounded(100 * detected_ms, waited_ms)
        );
    }
    text
}

/// The rounded quotient of non-negative numbers. A count of 0 is treated as 1.
fn rounded(sum: i64, count: i64) -> i64 {
    (sum + count / 2) / count.max(1)
}

#[allow(
    clippy::cast_precision_loss,
    reason = "milliseconds stay far below 2^53"
)]
fn seconds_of(ms: i64) -> String {
    seconds(ms as f64)
}

fn claims(rows: &[RollRow], differences: &[Difference]) -> Vec<Claim> {
    let lost: u64 = rows.iter().map(|row| row.failed_or_unknown).sum();
    let rows_of = |metric| differences.iter().filter(move |row| row.is_of(metric));
    let outages = Vec::from_iter(
        ["outage.max", "outage.median"]
            .into_iter()
            .flat_map(rows_of),
    );
    let detectable = outages
        .iter()
        .filter_map(|row| row.smallest_detectable)
        .reduce(f64::max);
    vec![
        Claim {
            text: "no record is failed or indeterminate (runs)".to_owned(),
            holds: rows.iter().filter(|row| row.failed_or_unknown == 0).count(),
            of: rows.len(),
            worst: format!("{lost} failed or indeterminate"),
        },
        Claim {
            text: "outages do not differ significantly (metrics)".to_owned(),
            holds: outages
                .iter()
                .filter(|row| {
                    matches!(&*row.judgement, "no-difference-shown" | "same-in-every-run")
                })
                .count(),
            of: outages.len(),
            worst: detectable
                .map(|ms| format!("the least sensitive detects {}", seconds(ms)))
                .unwrap_or_default(),
        },
    ]
}

#[allow(
    clippy::cast_precision_loss,
    reason = "counts of requests stay far below 2^53"
)]
fn counts(rows: &[&RollRow]) -> String {
    let spread = Spread::of(rows.iter().map(|row| row.metadata_requests as f64));
    spread.map_or_else(String::new, |spread| {
        format!(
            "{} ({} to {})",
            spread.median.round(),
            spread.min,
            spread.max
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(age_ms: u64, outage_max_ms: i64, failed: u64) -> RollRow {
        RollRow {
            run: "001".to_owned(),
            age_ms,
            verdict: "PASS".to_owned(),
            stalled: 900,
            outage_median_ms: 8_800,
            outage_max_ms,
            failed_or_unknown: failed,
            metadata_requests: 900,
            kills: 3,
            waited_ms: 30_000,
            detected_ms: 27_300,
            client_cache_max_ms: 36,
        }
    }

    fn differences(judgement: &str) -> Vec<Difference> {
        let text = format!(
            "metric,main,judgement,difference,low,high,smallest_detectable\noutage.max,true,\
             {judgement},1200,-500,2900,4100"
        );
        csv::Reader::from_reader(text.as_bytes())
            .deserialize()
            .map(Result::unwrap)
            .collect()
    }

    #[test]
    fn the_page_shows_the_conclusions_of_the_comparison() {
        let page = page(
            &[row(5_000, 12_600, 0), row(600_000, 12_400, 0)],
            &differences("no-difference-shown"),
            "chaos 1",
        )
        .unwrap();
        assert!(page.claims.iter().all(Claim::is_upheld));
        for line in [
            "these 2 runs reliably detect only a difference of 4.1 s",
            "the shorter one, is 1.2 s (99% interval: -0.50 s to 2.9 s)",
            "| 600 s | 1 | 8.8 s | 12.4 s | 0 | 900 (900 to 900) |",
            "| 5 s | 3 | 10.0 s | 91 % | 36 ms |",
        ] {
            assert!(
                page.files[0].1.contains(line),
                "{line}\n{}",
                page.files[0].1
            );
        }
    }

    #[test]
    fn half_a_request_is_rounded_up_as_in_the_comparison() {
        let [few, many] = [365, 404].map(|metadata_requests| RollRow {
            metadata_requests,
            ..row(5_000, 0, 0)
        });
        assert_eq!(counts(&[&few, &many]), "385 (365 to 404)");
    }

    #[test]
    fn an_outage_metric_is_found_by_its_alias() {
        let mut differences = differences("difference");
        differences[0].also = "outage.p99; outage.median (after)".to_owned();
        let claims = claims(&[row(5_000, 12_600, 0)], &differences);
        assert_eq!((claims[1].holds, claims[1].of), (0, 2));
    }

    #[test]
    fn a_difference_or_a_lost_record_fails() {
        for (lost, is) in [
            (0, "difference"),
            (0, "too-few-runs"),
            (1, "no-difference-shown"),
        ] {
            assert!(
                !claims(&[row(5_000, 12_600, lost)], &differences(is))
                    .iter()
                    .all(Claim::is_upheld),
                "{lost} {is}"
            );
        }
    }
}
