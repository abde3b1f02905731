//! The stored results: `runs.csv` has a row per run, and `figures.csv` a row per run, client, group
//! and metric. The pages are generated from these files.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use anyhow::Context as _;
use chaos_recording::files::replace;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A slow baseline raises a group's outage threshold. Above this, the clients' outages are not
/// comparable.
pub(crate) const OUTAGE_THRESHOLD_MAX_MS: u64 = 1_000;

/// Identifies a run by plan, Kafka version and repetition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct RunKey {
    pub(crate) plan: String,
    pub(crate) kafka: String,
    /// The repetition, from 1.
    pub(crate) repeat: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RunRow {
    pub(crate) plan: String,
    pub(crate) kafka: String,
    /// The repetition, from 1.
    pub(crate) repeat: u32,
    /// Start of the load, RFC 3339.
    pub(crate) started_at: String,
    pub(crate) verdict: String,
    pub(crate) reasons: String,
    /// Why its metrics are unreliable, apart from lateness; empty if they are reliable.
    pub(crate) distrust: String,
    /// The load generator's p99 lateness in the baseline, in milliseconds. Empty if it is unknown
    /// or records have no due times.
    pub(crate) late_ms: Option<u64>,
    pub(crate) attempts: u32,
    /// The groups that a client could not run, with the reasons.
    pub(crate) left_out: String,
    /// Whether a step takes a node down, which can cut off requests and make the counts differ.
    pub(crate) takes_nodes_down: bool,
    /// Version, and digest of the sources of the program that ran it.
    pub(crate) build: String,
    pub(crate) commit: String,
    /// Versions of the other client libraries.
    pub(crate) clients: String,
    /// A description of the machine and its software versions.
    pub(crate) machine: String,
    /// The highest of its groups. Older tables have it only if it was too high.
    #[serde(default)]
    pub(crate) outage_threshold_ms: Option<u64>,
}

impl RunRow {
    pub(crate) fn run_key(&self) -> RunKey {
        RunKey {
            plan: self.plan.clone(),
            kafka: self.kafka.clone(),
            repeat: self.repeat,
        }
    }

    /// Older tables have a high outage threshold as a reason to exclude the whole run.
    fn migrated(self) -> Self {
        let ms = self
            .distrust
            .strip_prefix("stalls of up to ")
            .and_then(|rest| rest.split_once(' ')?.0.parse().ok());
        if ms.is_some() {
            Self {
                distrust: String::new(),
                outage_threshold_ms: ms,
                ..self
            }
        } else {
            self
        }
    }

    /// Whether its outage threshold was too high for this metric.
    pub(crate) fn hides(&self, metric: Metric) -> bool {
        Metric::OF_OUTAGES.contains(&metric)
            && self.outage_threshold_ms > Some(OUTAGE_THRESHOLD_MAX_MS)
    }

    /// Why the run is excluded; `None` if it is used.
    pub(crate) fn exclusion_reason(&self, late_ms_max: u64) -> Option<String> {
        if !self.distrust.is_empty() {
            return Some(self.distrust.clone());
        }
        match self.late_ms {
            Some(late_ms) if late_ms > late_ms_max => Some(format!(
                "the load generator was late: p99 {late_ms} ms in the baseline"
            )),
            _ => None,
        }
    }
}

/// One metric of one group in one run: a value per producer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct MetricRow {
    pub(crate) plan: String,
    pub(crate) kafka: String,
    /// The repetition, from 1.
    pub(crate) repeat: u32,
    pub(crate) client: String,
    pub(crate) group: String,
    pub(crate) metric: Metric,
    /// The step, such as `1 kill 2`; empty: the whole run.
    pub(crate) step: String,
    /// A value per producer, in the order of producers.
    pub(crate) values: Values,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Metric {
    /// Metadata requests according to the brokers' logs.
    MetadataRequests,
    /// Metadata requests by the client's own count.
    MetadataRequestsOwn,
    /// The requests in the client's own count that got no response.
    MetadataRequestsCutOff,
    Failed,
    /// Records with an unknown outcome.
    Indeterminate,
    /// The longest outage of the producer's partitions, in milliseconds.
    OutageLongest,
    /// The mean over its partitions that had an outage; 0 without any.
    OutageMean,
    /// The percentage of its partitions in use that had an outage.
    PartitionsStalled,
    /// From a topic's growth to the first record acknowledged on a new partition, in milliseconds.
    FirstUse,
    /// The same, from the first Metadata response after the growth. This does not depend on the
    /// phase of the client's refresh period.
    FirstUseAfterRefresh,
}

impl Metric {
    pub(crate) const OF_OUTAGES: [Self; 3] = [
        Self::OutageLongest,
        Self::OutageMean,
        Self::PartitionsStalled,
    ];

    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::MetadataRequests => "Metadata requests",
            Self::MetadataRequestsOwn => "Metadata requests, own count",
            Self::MetadataRequestsCutOff => "Metadata requests cut off",
            Self::Failed => "failed records",
            Self::Indeterminate => "indeterminate records",
            Self::OutageLongest => "longest outage, ms",
            Self::OutageMean => "mean outage, ms",
            Self::PartitionsStalled => "partitions stalled, %",
            Self::FirstUse => "first use of a new partition, ms",
            Self::FirstUseAfterRefresh => "first use after the refresh, ms",
        }
    }
}

/// One producer's value of a metric.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum MetricValue {
    Number(f64),
    /// The event did not occur before the run ended.
    Never,
    Unknown,
}

/// The text is not a finite number, `never` or `unknown`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InvalidValue;

/// A value per producer.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Values(pub(crate) Vec<MetricValue>);

impl fmt::Display for MetricValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => write!(f, "{number}"),
            Self::Never => f.write_str("never"),
            Self::Unknown => f.write_str("unknown"),
        }
    }
}

impl FromStr for MetricValue {
    type Err = InvalidValue;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "never" => Ok(Self::Never),
            "unknown" => Ok(Self::Unknown),
            number => Ok(Self::Number(
                number
                    .parse()
                    .ok()
                    .filter(|number: &f64| number.is_finite())
                    .ok_or(InvalidValue)?,
            )),
        }
    }
}

impl Serialize for Values {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(
            &self
                .0
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>()
                .join(" "),
        )
    }
}

impl<'de> Deserialize<'de> for Values {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let values = text
            .split_whitespace()
            .map(str::parse)
            .collect::<Result<_, _>>();
        values
            .map(Self)
            .map_err(|_| D::Error::custom(format!("`{text}` is not a list of values")))
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Store {
    /// Runs are repeated or excluded if the generator's baseline p99 lateness exceeds this many
    /// milliseconds.
    pub(crate) late_ms_max: u64,
    pub(crate) runs: Vec<RunRow>,
    pub(crate) metrics: Vec<MetricRow>,
}

impl Store {
    /// Reads the tables of a folder; tables that do not exist are empty.
    ///
    /// # Errors
    /// A table cannot be read, or `figures.csv` refers to a run that `runs.csv` lacks.
    pub(crate) fn read(folder: &Path, late_ms_max: u64) -> anyhow::Result<Self> {
        let runs = read_table(&runs_file(folder))?
            .into_iter()
            .map(RunRow::migrated)
            .collect();
        let store = Self {
            late_ms_max,
            runs,
            metrics: read_table(&metrics_file(folder))?,
        };
        let keys: BTreeSet<RunKey> = store.runs.iter().map(RunRow::run_key).collect();
        let stray = store
            .metrics
            .iter()
            .find(|row| !keys.contains(&run_key_of(row)));
        anyhow::ensure!(
            stray.is_none(),
            "figures.csv refers to a run that is missing from runs.csv: {stray:?}"
        );
        Ok(store)
    }

    /// The reliable runs of the newest build.
    pub(crate) fn used(&self) -> impl Iterator<Item = &RunRow> {
        self.runs
            .iter()
            .filter(|run| self.exclusion_reason(run).is_none())
    }

    /// Why a run is excluded; `None` if it is used.
    pub(crate) fn exclusion_reason(&self, run: &RunRow) -> Option<String> {
        if Some(run.build.as_str()) != self.newest_build() {
            return Some(format!(
                "it was measured with an older build, {}",
                run.build
            ));
        }
        run.exclusion_reason(self.late_ms_max)
    }

    /// The build of the latest run. All times have the same UTC format, so they sort as text.
    pub(crate) fn newest_build(&self) -> Option<&str> {
        self.runs
            .iter()
            .max_by(|first, other| first.started_at.cmp(&other.started_at))
            .map(|run| run.build.as_str())
    }

    /// The requested runs that the tables lack.
    pub(crate) fn missing<'a>(&self, requested: &'a [RunKey]) -> Vec<&'a RunKey> {
        let measured: BTreeSet<RunKey> = self.runs.iter().map(RunRow::run_key).collect();
        requested
            .iter()
            .filter(|run_key| !measured.contains(*run_key))
            .collect()
    }

    /// Adds a run, replacing any with the same key, and keeps the rows sorted.
    pub(crate) fn put(&mut self, run: RunRow, metrics: Vec<MetricRow>) {
        let run_key = run.run_key();
        self.runs.retain(|row| row.run_key() != run_key);
        self.metrics.retain(|row| run_key_of(row) != run_key);
        self.runs.push(run);
        self.metrics.extend(metrics);
        self.runs.sort_by_key(RunRow::run_key);
        self.metrics.sort_by_key(run_key_of);
    }

    /// Writes both tables.
    ///
    /// # Errors
    /// If one cannot be written.
    pub(crate) fn write(&self, folder: &Path) -> anyhow::Result<()> {
        write_table(&runs_file(folder), &self.runs)?;
        write_table(&metrics_file(folder), &self.metrics)
    }
}

pub(crate) fn run_key_of(row: &MetricRow) -> RunKey {
    RunKey {
        plan: row.plan.clone(),
        kafka: row.kafka.clone(),
        repeat: row.repeat,
    }
}

fn runs_file(folder: &Path) -> PathBuf {
    folder.join("runs.csv")
}

fn metrics_file(folder: &Path) -> PathBuf {
    folder.join("figures.csv")
}

fn read_table<T: DeserializeOwned>(path: &Path) -> anyhow::Result<Vec<T>> {
    if !path.exists() {
        return Ok(Vec::new());
    }
    let mut reader =
        csv::Reader::from_path(path).with_context(|| format!("cannot read {}", path.display()))?;
    reader
        .deserialize()
        .collect::<Result<_, _>>()
        .with_context(|| format!("{} is damaged", path.display()))
}

fn write_table<T: Serialize>(path: &Path, rows: &[T]) -> anyhow::Result<()> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    for row in rows {
        writer.serialize(row)?;
    }
    Ok(replace(path, &writer.into_inner()?)?)
}
