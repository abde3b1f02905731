//! `results/max-age/`: how long clients take to see a change under each `metadata.max.age.ms`, and the Metadata load that it causes.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use serde::Serialize;

use crate::gather::{self, Lifetime, Run};
use crate::{page, published, table};

/// The Java producer's defaults.
const AGE_DEFAULT_MS: u64 = 300_000;
const REQUEST_TIMEOUT_DEFAULT_MS: u64 = 30_000;
const AGE: &str = "metadata.max.age.ms";
/// Allowance for a due refresh to be sent, and for its response to be received and applied.
pub(crate) const SEEN_SLACK_MS: i64 = 250;
/// Allowed difference between periodic refreshes and lifetime divided by age, because other requests reset the age.
pub(crate) const REQUESTS_SLACK: u64 = 1;

/// A run in which a topic grew, and when its producers saw the new partitions.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct GrowthRow {
    pub(crate) run: String,
    pub(crate) age_ms: u64,
    pub(crate) verdict: &'static str,
    pub(crate) producers: u64,
    /// Producers that never saw them.
    pub(crate) never: u64,
    /// Measured from when the probe observed the change. Negative if a client saw it first.
    pub(crate) seen_min_ms: i64,
    pub(crate) seen_median_ms: i64,
    pub(crate) seen_max_ms: i64,
    pub(crate) bound_ms: i64,
    pub(crate) requests_per_second_per_1000_clients: f64,
}

/// The outages of one group's producer-partition pairs in a run whose leader was paused.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct PauseRow {
    pub(crate) run: String,
    pub(crate) age_ms: u64,
    pub(crate) verdict: &'static str,
    pub(crate) group: String,
    pub(crate) pairs: u64,
    pub(crate) stalled: u64,
    pub(crate) never: u64,
    pub(crate) outage_median_ms: i64,
    pub(crate) outage_p99_ms: i64,
    pub(crate) outage_max_ms: i64,
    pub(crate) bound_ms: i64,
    /// How long the leader was paused. A longer bound is not tested by this run.
    pub(crate) frozen_ms: i64,
    pub(crate) requests_per_second_per_1000_clients: f64,
}

impl PauseRow {
    /// Whether the leader was paused for longer than the bound.
    pub(crate) fn tests_bound(&self) -> bool {
        self.frozen_ms > self.bound_ms
    }
}

/// The periodic refreshes of one group's producers in one run.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct RequestRow {
    pub(crate) plan: String,
    pub(crate) run: String,
    /// Whether a broker was paused. A pending request to it blocks periodic refreshes, and resets the age when it ends.
    pub(crate) is_disturbed: bool,
    pub(crate) group: String,
    pub(crate) age_ms: u64,
    pub(crate) producers: usize,
    pub(crate) life_min_ms: u64,
    pub(crate) life_max_ms: u64,
    pub(crate) by_age_min: u64,
    pub(crate) by_age_max: u64,
    /// Producers whose periodic refreshes differ from lifetime divided by age by more than `REQUESTS_SLACK`.
    pub(crate) astray: usize,
}

#[derive(Debug)]
pub(crate) struct MaxAge {
    pub(crate) growth: Vec<GrowthRow>,
    pub(crate) pause: Vec<PauseRow>,
    pub(crate) requests: Vec<RequestRow>,
    /// A description of the versions and the machine.
    pub(crate) about: String,
}

/// Writes the page and its tables.
///
/// # Errors
/// A comparison cannot be read, the page cannot be written, or a claim does not hold.
pub(crate) fn write(chaos: &Path, growth: &Path, pause: &Path, out: &Path) -> anyhow::Result<()> {
    let [of_growth, of_pause] = [growth, pause];
    let (growth, pause) = (gather::runs(of_growth)?, gather::runs(of_pause)?);
    let about = page::about(growth.iter().chain(&pause))?;
    let mut all = MaxAge { growth: Vec::new(), pause: Vec::new(), requests: Vec::new(), about };
    for run in &growth {
        all.growth.push(growth_row(run)?);
    }
    for run in &pause {
        all.pause.extend(pause_rows(run)?);
    }
    for run in growth.iter().chain(&pause) {
        all.requests.extend(request_rows(run)?);
    }
    fs::create_dir_all(out).with_context(|| format!("cannot create {}", out.display()))?;
    published::write(chaos, of_growth, &out.join(page::max_age::GROWTH_COMPARED))?;
    published::write(chaos, of_pause, &out.join(page::max_age::PAUSE_COMPARED))?;
    table::write(&out.join("growth.csv"), &all.growth)?;
    table::write(&out.join("pause.csv"), &all.pause)?;
    table::write(&out.join("requests.csv"), &all.requests)?;
    page::max_age::write(&all, out)
}

fn growth_row(run: &Run) -> anyhow::Result<GrowthRow> {
    let growth = run.findings.growth.first().with_context(|| format!("{}: no partitions were added", run.name))?;
    let seen = growth.cached_ms.with_context(|| format!("{}: no producer discovered the new partitions", run.name))?;
    let age_ms = run.property_ms(&growth.group, AGE, AGE_DEFAULT_MS)?;
    Ok(GrowthRow {
        run: run.name.clone(),
        age_ms,
        verdict: run.findings.verdict.word(),
        producers: growth.producers,
        never: growth.never,
        seen_min_ms: seen.min,
        seen_median_ms: seen.median,
        seen_max_ms: seen.max,
        bound_ms: i64::try_from(age_ms)? + SEEN_SLACK_MS,
        requests_per_second_per_1000_clients: requests_per_second(run.lifetimes_of(&growth.group)),
    })
}

fn pause_rows(run: &Run) -> anyhow::Result<Vec<PauseRow>> {
    let of = |action: &str| run.findings.steps.iter().find(|step| step.action == action);
    let step = of("pause").with_context(|| format!("{}: no broker was paused", run.name))?;
    let resumed = of("unpause").with_context(|| format!("{}: the paused broker was never resumed", run.name))?;
    let frozen_ms = resumed.requested_ms - step.requested_ms;
    let row = |outage: &kafka_chaos::analyze::findings::OutageFigures| {
        let spread = outage.outage_ms.with_context(|| format!("{}: `{}` had no pairs in use", run.name, outage.group))?;
        let age_ms = run.property_ms(&outage.group, AGE, AGE_DEFAULT_MS)?;
        let timeout_ms = run.property_ms(&outage.group, "request.timeout.ms", REQUEST_TIMEOUT_DEFAULT_MS)?;
        Ok(PauseRow {
            run: run.name.clone(),
            age_ms,
            verdict: run.findings.verdict.word(),
            group: outage.group.clone(),
            pairs: outage.pairs,
            stalled: outage.stalled,
            never: outage.never_recovered,
            outage_median_ms: spread.median,
            outage_p99_ms: spread.p99,
            outage_max_ms: spread.max,
            bound_ms: i64::try_from(age_ms + timeout_ms)?,
            frozen_ms,
            requests_per_second_per_1000_clients: requests_per_second(run.lifetimes_of(&outage.group)),
        })
    };
    step.outages.iter().map(row).collect()
}

/// One row per group.
fn request_rows(run: &Run) -> anyhow::Result<Vec<RequestRow>> {
    let mut groups: BTreeMap<&str, Vec<&Lifetime>> = BTreeMap::new();
    run.lifetimes.iter().for_each(|lifetime| groups.entry(&lifetime.group).or_default().push(lifetime));
    let row = |(group, lifetimes): (&str, Vec<&Lifetime>)| {
        let age_ms = run.property_ms(group, AGE, AGE_DEFAULT_MS)?;
        let millis = |length: Option<Duration>| u64::try_from(length.unwrap_or_default().as_millis());
        Ok(RequestRow {
            plan: run.started.plan.clone(),
            run: run.name.clone(),
            is_disturbed: run.findings.steps.iter().any(|step| step.action == "pause"),
            group: group.to_owned(),
            age_ms,
            producers: lifetimes.len(),
            life_min_ms: millis(lifetimes.iter().map(|lifetime| lifetime.length).min())?,
            life_max_ms: millis(lifetimes.iter().map(|lifetime| lifetime.length).max())?,
            by_age_min: lifetimes.iter().map(|lifetime| lifetime.by_age).min().unwrap_or(0),
            by_age_max: lifetimes.iter().map(|lifetime| lifetime.by_age).max().unwrap_or(0),
            astray: lifetimes.iter().filter(|lifetime| is_out_of_range(lifetime, age_ms)).count(),
        })
    };
    groups.into_iter().map(row).collect()
}

/// Whether a producer's periodic refreshes differ from its lifetime divided by the age by more than `REQUESTS_SLACK`.
fn is_out_of_range(lifetime: &Lifetime, age_ms: u64) -> bool {
    let ages = lifetime.length.as_millis() / u128::from(age_ms.max(1));
    u128::from(lifetime.by_age).abs_diff(ages) > u128::from(REQUESTS_SLACK)
}

/// Metadata requests for any reason, per second, scaled to 1,000 clients.
fn requests_per_second<'a>(lifetimes: impl Iterator<Item = &'a Lifetime>) -> f64 {
    let (mut requests, mut seconds) = (0.0, 0.0);
    for lifetime in lifetimes {
        requests += lifetime.requests as f64;
        seconds += lifetime.length.as_secs_f64();
    }
    if seconds > 0.0 { (requests / seconds * 1e6).round() / 1e3 } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lifetime(seconds: u64, requests: u64, by_age: u64) -> Lifetime {
        Lifetime { group: "g".to_owned(), length: Duration::from_secs(seconds), requests, by_age }
    }

    #[test]
    fn a_producer_two_refreshes_off_is_out_of_range() {
        let astray: Vec<bool> = (0..=6).map(|by_age| is_out_of_range(&lifetime(31, 0, by_age), 10_000)).collect();
        assert_eq!(astray, [true, true, false, false, false, true, true]);
    }

    #[test]
    fn the_rate_is_over_the_sum_of_lifetimes() {
        let rate = requests_per_second([lifetime(10, 3, 2), lifetime(30, 5, 4)].iter());
        assert!((rate - 200.0).abs() < 1e-9, "{rate}");
        assert!(requests_per_second(std::iter::empty()).abs() < 1e-9);
    }
}
