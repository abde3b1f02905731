//! Compares the native producer with Java's, metric by metric: within the tolerance set by Java's own variation, outside it, or unknown.
//! Pure.
//!
//! All producers of a run see the same fault, so only values of the same run are paired. Both the median and the 95th percentile of the
//! native-Java differences are checked, so that a few outliers are not hidden. An event that never occurred has no value; the share of such
//! producers is checked separately.

use std::collections::{BTreeMap, BTreeSet};

use crate::rows::{FigureRow, Measured, Metric, RunRow, Store, cell_of};
use crate::stats::Spread;
use crate::variant::{CONTROL, OURS, REFERENCE};

/// Metrics on which the native producer is compared with Java's.
const JUDGED: [Metric; 7] = [
    Metric::MetadataRequests,
    Metric::Failed,
    Metric::Indeterminate,
    Metric::OutageLongest,
    Metric::OutageMean,
    Metric::PartitionsStalled,
    Metric::FirstUseAfterRefresh,
];
/// Metrics that are shown but not judged, because they depend on where in a client's refresh period the topic grew.
const SHOWN: [Metric; 1] = [Metric::FirstUse];

/// Minimum number of pairs on either side. With fewer, two Java producers that agree by chance would fail the native one.
pub(crate) const PAIRS_MIN: usize = 3;
/// How many times the tolerance the p95 of the native-Java differences may be. With 1, identical clients would fail more than half of all
/// comparisons: with three native producers among nine, one of the two extremes is usually native.
pub(crate) const FAR_MAX: f64 = 2.0;

/// Allowance for floating-point rounding when shares are compared.
const SHARE_ROUNDING: f64 = 1e-9;

/// The result for one metric.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Verdict {
    /// Within the tolerance.
    Within,
    /// The median difference is below the tolerance, or fewer producers have `never`.
    Below,
    /// The median difference is above the tolerance, or more producers have `never`.
    Above,
    /// The median is within the tolerance, but the p95 is too high.
    Scattered,
    /// One side has too few values.
    Unknown,
    /// Shown only.
    NotJudged,
}

/// The key of a comparison.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Subject {
    /// The plan's name.
    pub(crate) plan: String,
    /// Kafka's version.
    pub(crate) kafka: String,
    /// The plan's group.
    pub(crate) group: String,
    pub(crate) metric: Metric,
    /// The step; empty: the whole run.
    pub(crate) step: String,
}

/// The number of one client's producers with each kind of value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Said {
    /// Producers with a numeric value.
    pub(crate) numbers: usize,
    /// Producers for which the event never occurred.
    pub(crate) nevers: usize,
    /// Producers whose value is unknown.
    pub(crate) unknown: usize,
}

/// The measurements and the verdict for one subject.
#[derive(Clone, Debug)]
pub(crate) struct Comparison {
    pub(crate) subject: Subject,
    /// By client, over all producers and runs, with `never` as infinity. A client without a known value is absent.
    pub(crate) clients: BTreeMap<String, Spread>,
    /// By client, over all runs.
    pub(crate) said: BTreeMap<String, Said>,
    /// Native minus Java, over all pairs of numbers from the same run.
    pub(crate) ours: Option<Spread>,
    /// The 95th percentile of their absolute differences; `None` with too few pairs.
    pub(crate) far: Option<f64>,
    /// The second Java group minus the first, likewise.
    pub(crate) control: Option<Spread>,
    /// The 95th percentile of the absolute differences between Java producers; `None` with too few pairs.
    pub(crate) spread: Option<f64>,
    pub(crate) verdict: Verdict,
}

/// Compares all subjects of the usable runs, in subject order.
pub(crate) fn compare(store: &Store) -> Vec<Comparison> {
    let usable: BTreeSet<_> = store.used().map(RunRow::cell).collect();
    let mut subjects: BTreeMap<Subject, Vec<&FigureRow>> = BTreeMap::new();
    let is_compared = |metric| JUDGED.contains(metric) || SHOWN.contains(metric);
    for row in store.figures.iter().filter(|row| is_compared(&row.metric) && usable.contains(&cell_of(row))) {
        let subject = Subject {
            plan: row.plan.clone(),
            kafka: row.kafka.clone(),
            group: row.group.clone(),
            metric: row.metric,
            step: row.step.clone(),
        };
        subjects.entry(subject).or_default().push(row);
    }
    subjects.into_iter().map(|(subject, rows)| comparison(subject, &rows)).collect()
}

fn comparison(subject: Subject, rows: &[&FigureRow]) -> Comparison {
    let mut by_client: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    let mut said: BTreeMap<String, Said> = BTreeMap::new();
    let mut by_run: BTreeMap<u32, BTreeMap<&str, Vec<f64>>> = BTreeMap::new();
    for row in rows {
        let shown = row.values.0.iter().filter_map(|value| if *value == Measured::Never { Some(f64::INFINITY) } else { number(value) });
        by_client.entry(row.client.clone()).or_default().extend(shown);
        row.values.0.iter().for_each(|value| said.entry(row.client.clone()).or_default().count(*value));
        let numbers = row.values.0.iter().filter_map(number);
        by_run.entry(row.repeat).or_default().entry(row.client.as_str()).or_default().extend(numbers);
    }
    let (mut ours, mut pairs, mut control) = (Vec::new(), Vec::new(), Vec::new());
    for clients in by_run.values() {
        let of = |client: &str| clients.get(client).map_or(&[][..], Vec::as_slice);
        let java = [of(REFERENCE), of(CONTROL)].concat();
        ours.extend(differences(of(OURS), &java));
        control.extend(differences(of(CONTROL), of(REFERENCE)));
        for (place, value) in java.iter().enumerate() {
            pairs.extend(java[place + 1..].iter().map(|other| (value - other).abs()));
        }
    }
    let clients = by_client.into_iter().filter_map(|(client, values)| Some((client, Spread::of(values)?))).collect();
    let far = most_of(ours.iter().map(|difference| difference.abs()).collect());
    let spread = most_of(pairs).map(|spread| spread.max(least_spread(subject.metric)));
    let (ours, control) = (Spread::of(ours), Spread::of(control));
    let verdict = if JUDGED.contains(&subject.metric) { verdict(&said, ours, far, spread) } else { Verdict::NotJudged };
    Comparison { subject, clients, said, ours, far, control, spread, verdict }
}

/// The minimum tolerance: a periodic request can fit into the same interval once more or once less.
fn least_spread(metric: Metric) -> f64 {
    if metric == Metric::MetadataRequests { 1.0 } else { 0.0 }
}

fn verdict(said: &BTreeMap<String, Said>, ours: Option<Spread>, far: Option<f64>, spread: Option<f64>) -> Verdict {
    let of = |client: &str| said.get(client).copied().unwrap_or_default();
    let nevers = of_nevers(of(OURS), of(REFERENCE), of(CONTROL));
    if nevers != Verdict::Within {
        return nevers;
    }
    if [OURS, REFERENCE, CONTROL].map(of).iter().all(|said| said.numbers == 0 && said.nevers > 0) {
        return Verdict::Within;
    }
    of_numbers(ours, far, spread)
}

/// Judges the numeric values. A non-finite input gives `Unknown`, never `Within`.
fn of_numbers(ours: Option<Spread>, far: Option<f64>, spread: Option<f64>) -> Verdict {
    let (Some(ours), Some(far), Some(spread)) = (ours, far, spread) else { return Verdict::Unknown };
    if ![ours.median, far, spread].into_iter().all(f64::is_finite) {
        return Verdict::Unknown;
    }
    if ours.median < -spread {
        Verdict::Below
    } else if ours.median > spread {
        Verdict::Above
    } else if far > spread * FAR_MAX {
        Verdict::Scattered
    } else {
        Verdict::Within
    }
}

/// The native and Java shares of `never` may differ by as much as those of the two Java groups do.
fn of_nevers(ours: Said, java: Said, control: Said) -> Verdict {
    if ours.nevers + java.nevers + control.nevers == 0 {
        return Verdict::Within;
    }
    if ours.known() * (java.known() + control.known()) < PAIRS_MIN {
        return Verdict::Unknown;
    }
    let (Some(own), Some(both)) = (ours.share(), java.and(control).share()) else { return Verdict::Unknown };
    let (Some(one), Some(other)) = (java.share(), control.share()) else { return Verdict::Unknown };
    let spread = (one - other).abs() + SHARE_ROUNDING;
    if own < both - spread {
        Verdict::Below
    } else if own > both + spread {
        Verdict::Above
    } else {
        Verdict::Within
    }
}

impl Said {
    fn count(&mut self, value: Measured) {
        match value {
            Measured::Number(_) => self.numbers += 1,
            Measured::Never => self.nevers += 1,
            Measured::Unknown => self.unknown += 1,
        }
    }

    /// The sum of both.
    pub(crate) fn and(self, other: Self) -> Self {
        Self { numbers: self.numbers + other.numbers, nevers: self.nevers + other.nevers, unknown: self.unknown + other.unknown }
    }

    /// Producers that had a value.
    pub(crate) fn known(self) -> usize {
        self.numbers + self.nevers
    }

    /// The share of `never`; `None` without values.
    fn share(self) -> Option<f64> {
        (self.known() > 0).then(|| self.nevers as f64 / self.known() as f64)
    }
}

/// The 95th percentile by nearest rank, which is the maximum for fewer than 20 values; `None` with too few values.
fn most_of(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    let rank = (values.len() * 95).div_ceil(100);
    if values.len() < PAIRS_MIN { None } else { values.get(rank - 1).copied() }
}

/// Each value minus each of the others.
fn differences(values: &[f64], from: &[f64]) -> Vec<f64> {
    values.iter().flat_map(|value| from.iter().map(move |other| value - other)).collect()
}

fn number(value: &Measured) -> Option<f64> {
    match value {
        Measured::Number(number) => Some(*number),
        Measured::Never | Measured::Unknown => None,
    }
}

/// The brokers' and the client's count of one producer's Metadata requests in one run.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Counts {
    /// The plan's name.
    pub(crate) plan: String,
    /// Kafka's version.
    pub(crate) kafka: String,
    /// The repetition, from 1.
    pub(crate) repeat: u32,
    /// The client's name.
    pub(crate) client: String,
    /// The plan's group.
    pub(crate) group: String,
    /// The producer's index in its group.
    pub(crate) producer: usize,
    /// The count in the brokers' logs.
    pub(crate) brokers: f64,
    /// The client's own count, if it has one.
    pub(crate) own: Option<f64>,
    /// How many of `own` got no response, if the client reports that.
    pub(crate) cut_off: Option<f64>,
    /// Whether the counts agree; `None` if that cannot be determined.
    pub(crate) agree: Option<bool>,
}

/// Each producer's counts in each usable run. They are compared per producer, because errors could cancel out in a sum.
///
/// The counts agree if they are equal or, in a run that takes nodes down, if brokers <= own <= brokers + cut off.
pub(crate) fn counts(store: &Store) -> Vec<Counts> {
    store.used().flat_map(|run| counts_of(store, run)).collect()
}

fn counts_of(store: &Store, run: &RunRow) -> Vec<Counts> {
    let rows: Vec<&FigureRow> = store.figures.iter().filter(|row| cell_of(row) == run.cell()).collect();
    let mut all = Vec::new();
    for row in rows.iter().filter(|row| row.metric == Metric::MetadataRequests) {
        let of = |metric, producer: usize| {
            let same = rows.iter().find(|other| other.metric == metric && other.client == row.client && other.group == row.group)?;
            number(same.values.0.get(producer)?)
        };
        for (producer, brokers) in row.values.0.iter().enumerate() {
            let Some(brokers) = number(brokers) else { continue };
            let (own, cut_off) = (of(Metric::MetadataRequestsOwn, producer), of(Metric::MetadataRequestsCutOff, producer));
            let agree = match (own, cut_off) {
                (Some(own), _) if !run.takes_nodes_down || own < brokers => Some(own == brokers),
                (Some(own), Some(cut_off)) => Some(own <= brokers + cut_off),
                _ => None,
            };
            let (plan, kafka, client, group) = (run.plan.clone(), run.kafka.clone(), row.client.clone(), row.group.clone());
            all.push(Counts { plan, kafka, repeat: run.repeat, client, group, producer, brokers, own, cut_off, agree });
        }
    }
    all
}

#[cfg(test)]
mod tests;
