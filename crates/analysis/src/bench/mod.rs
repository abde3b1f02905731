//! The runs of a benchmark, and what they show together. Pure. `search` has their order.

mod burst;
mod search;
pub mod stored;
#[cfg(test)]
mod tests;

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::findings::{StepFinding, Verdict};
use super::load_test::model::{Backlog, Limit, LimitKind, LoadTest, Storage};
use super::load_test::window::Measurement;
use super::verdict::{Class, DRAIN_CUT_SHORT, RECORDS_FAILED};
use crate::Findings;
use chaos_common::digits::{grouped, listed};
use chaos_common::ids::BrokerId;

/// The default of `batch.size`. The batch size is tuned only if the user has not set it.
pub const DEFAULT_BATCH_BYTES: u64 = 16_384;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "purpose", content = "of")]
pub enum Purpose {
    #[default]
    Plan,
    /// The maximum rate with the starting settings.
    Maximum,
    /// The maximum rate without a suspected limit.
    Trial(LimitKind),
    /// The maximum rate with smaller batches, which shows whether larger ones could be faster.
    SmallBatches,
    /// A fixed rate with the starting settings.
    Search,
    /// A percentage of the rate that the starting settings sustain.
    Level(u64),
    /// The maximum or a fixed rate with the settings of the best trial.
    Cluster,
    /// A percentage of the rate that those settings sustain.
    TunedLevel(u64),
    BrokerDown(BrokerId),
}

impl Purpose {
    /// Whether it is a trial that gives the brokers less work for each record. The other trials
    /// only tune the clients.
    pub fn relieves_brokers(self) -> bool {
        matches!(
            self,
            Self::Trial(LimitKind::Recompression | LimitKind::Flush | LimitKind::Replication)
        )
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// The plan alone.
    Run,
    /// Also the cluster's maximum rate, and its limit.
    Limit,
    /// Also the sustained rates, and the latency below them.
    SustainedRate,
}

/// How a run differs from the plan.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Variation {
    #[serde(flatten)]
    pub purpose: Purpose,
    /// Records per second. `None`: the plan's rate.
    pub rate: Option<u64>,
    /// Assignments of `--set`.
    pub changes: Vec<String>,
    /// `None`: the plan's phases.
    #[serde(skip)]
    pub measurement: Option<Measurement>,
    /// It reads the brokers' metrics, and the load pauses after it for the probe of the links.
    #[serde(skip)]
    pub names_limit: bool,
    /// The time without load before it.
    #[serde(skip)]
    pub pause: Duration,
}

impl Variation {
    pub const PLAN: Self = Self {
        purpose: Purpose::Plan,
        rate: None,
        changes: Vec::new(),
        measurement: None,
        names_limit: false,
        pause: Duration::ZERO,
    };

    pub fn describe(&self) -> String {
        let rate = self.rate.map_or("maximum rate".to_owned(), |rate| {
            format!("{} records/s", grouped(rate))
        });
        match self.purpose {
            Purpose::Plan => "the plan".to_owned(),
            Purpose::Level(percent) => format!("{rate} ({percent} %)"),
            Purpose::TunedLevel(percent) => format!("{rate} ({percent} %, tuned)"),
            Purpose::BrokerDown(broker) => format!("{rate} without broker {broker}"),
            _ if self.changes.is_empty() => rate,
            _ => format!("{rate} with {}", describe_changes(&self.changes)),
        }
    }
}

/// An argument of `--set`.
struct Assignment<'a> {
    path: &'a str,
    value: &'a str,
}

impl<'a> Assignment<'a> {
    fn of(text: &'a str) -> Self {
        let (path, value) = text.split_once('=').unwrap_or_default();
        Self { path, value }
    }

    fn table(&self) -> &'a str {
        self.path
            .split_once('.')
            .map_or(self.path, |(table, _)| table)
    }

    /// The Kafka property that it sets.
    fn property(&self) -> Option<&'a str> {
        Some(self.path.split_once(".config.")?.1.trim_matches('"'))
    }
}

/// The assignments without the paths to their keys.
pub fn describe_changes(changes: &[String]) -> String {
    let short = |change: &String| {
        let assignment @ Assignment { value, .. } = Assignment::of(change);
        match (assignment.property(), assignment.table()) {
            (Some(property), _) => format!("{property}={value}"),
            (None, "topic") => format!("{value} partitions"),
            (None, clients) => format!("{value} {clients}"),
        }
    };
    listed(&Vec::from_iter(changes.iter().map(short)))
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct BenchRun {
    /// Its directory, relative to that of the benchmark. `None`: the cluster refused this trial.
    pub run: Option<String>,
    #[serde(flatten)]
    pub variation: Variation,
    /// The end of its warm-up, from the start of the first run.
    #[serde(default)]
    pub start_ms: u64,
    /// The load of the run before it was still on when its own began.
    #[serde(default)]
    pub is_continuous: bool,
    /// A signal ended it. Its figures cover the time until then, and the search does not use them.
    #[serde(default)]
    pub is_interrupted: bool,
    /// The records that were acknowledged in the whole run, with its warm-up. `None` until it ends.
    pub acknowledged: Option<u64>,
    /// How long the controller's quota delayed the creation of its topics.
    #[serde(skip)]
    pub controller_wait_ms: u64,
    /// Why the run failed, or cannot be trusted.
    pub problem: Option<String>,
    /// The errors of its clients, if any had failures.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub errors: Option<String>,
    /// Other client settings would not remove its problem: the disks filled up, a broker failed, or
    /// records were damaged.
    #[serde(skip)]
    pub is_problem_of_cluster: bool,
    /// The generator sent late, which adds to the latency.
    pub is_late: bool,
    pub load_test: Option<LoadTest>,
    pub backlogs: Vec<Backlog>,
    #[serde(skip)]
    pub catch_up: Option<CatchUp>,
}

/// A stopped broker's way back into every ISR.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct CatchUp {
    pub down_ms: i64,
    /// From the request to start it. `None`: it had not caught up when the wait ended.
    pub duration_ms: Option<i64>,
    pub written_per_second: Option<f64>,
}

impl CatchUp {
    fn of(steps: &[StepFinding], test: &LoadTest) -> Option<Self> {
        let [stop, start, wait] = ["stop", "start", "wait"]
            .map(|action| steps.iter().rfind(|step| step.action == action));
        let started_ms = start
            .filter(|start| start.observed_ms.is_some())?
            .requested_ms;
        let ended_ms = wait?.observed_ms;
        let during = test.curves.timeline.iter().filter(|point| {
            (started_ms..ended_ms.unwrap_or(i64::MAX)).contains(&(1_000 * point.second))
        });
        let rates = Vec::from_iter(during.filter_map(|point| point.written_per_second));
        let written_per_second =
            (!rates.is_empty()).then(|| rates.iter().sum::<f64>() / rates.len() as f64);
        let duration_ms = ended_ms.map(|ended_ms| ended_ms - started_ms);
        // The ISRs stay full if the broker has no replica.
        if duration_ms.is_some_and(|ms| ms <= 0) {
            return None;
        }
        Some(Self {
            down_ms: started_ms - stop?.requested_ms,
            duration_ms,
            written_per_second,
        })
    }
}

impl BenchRun {
    pub fn new(run: String, variation: Variation) -> Self {
        Self {
            run: Some(run),
            variation,
            ..Self::default()
        }
    }

    /// Adds what is known once the run has ended. Rates that it has already stay, because later
    /// runs were chosen by them.
    pub fn complete(&mut self, findings: &Findings) {
        // Near its limit a machine is busy. The latency includes that lateness, and the rates are
        // still exact.
        let is_late = |class: Class| class == Class::GeneratorLate;
        let texts = if findings.verdict == Verdict::Pass {
            &[]
        } else {
            findings.reasons.as_slice()
        };
        // Failed records are in `errors`: they show an overload, which the search needs to see.
        let reasons = || {
            findings
                .reason_codes
                .iter()
                .zip(texts)
                .filter(|(code, _)| ![DRAIN_CUT_SHORT, RECORDS_FAILED].contains(code))
                .filter(|(code, _)| code.class != Class::Interrupted)
        };
        let is_measured = findings.load_test.is_some()
            || findings
                .backlogs
                .iter()
                .any(|backlog| backlog.drained.is_some());
        let unmeasured =
            (!is_measured).then(|| "the load ended before a whole second was measured".to_owned());
        let problem = reasons()
            .find(|(code, _)| !is_late(code.class))
            .map(|(_, reason)| reason.clone())
            .or(unmeasured);
        let lost = findings
            .load_test
            .as_ref()
            .and_then(LoadTest::describe_lost_brokers);
        let storage = findings.load_test.as_ref().and_then(|test| test.storage);
        let unstored = storage.and_then(Storage::problem);
        if unstored.is_some() {
            // The rates so far count every record that was sent.
            self.load_test = None;
        }
        let lost = lost.or(unstored);
        self.problem = lost
            .clone()
            .or(problem)
            .map(|problem| findings.with_errors(problem));
        self.errors = findings.errors();
        self.acknowledged = Some(
            findings
                .totals
                .ok
                .saturating_sub(storage.map_or(0, Storage::missing)),
        );
        self.is_problem_of_cluster = lost.is_some()
            || reasons().any(|(code, _)| {
                matches!(code.class, Class::Aborted | Class::Invalid | Class::Damage)
            });
        self.is_late = reasons().any(|(code, _)| is_late(code.class));
        self.backlogs.clone_from(&findings.backlogs);
        if let Some(test) = &findings.load_test {
            let merged = self.load_test.get_or_insert_with(|| test.clone());
            merged.curves = test.curves.clone();
            merged.storage = test.storage;
            merged.lost_brokers = test.lost_brokers.clone();
            self.catch_up = CatchUp::of(&findings.steps, test);
        }
    }

    pub fn records_per_second(&self) -> Option<f64> {
        self.load_test.as_ref()?.records_per_second()
    }

    /// Whether its load ended before half of a maximum's time was measured.
    pub fn is_too_short(&self) -> bool {
        let Some(Measurement::Maximum(seconds)) = self.variation.measurement else {
            return false;
        };
        self.run.is_some()
            && self
                .load_test
                .as_ref()
                .is_none_or(|test| 2.0 * test.seconds < seconds as f64)
    }

    /// `None` if the cluster refused the run, if it met errors, or if it was too short.
    pub fn clean_result(&self) -> Option<&LoadTest> {
        self.load_test
            .as_ref()
            .filter(|test| test.errors.is_none() && !self.is_too_short())
    }

    pub fn why_unusable(&self) -> &str {
        let errors = || self.load_test.as_ref()?.errors.as_deref();
        self.problem
            .as_deref()
            .or_else(errors)
            .unwrap_or("too little was written and read for a result")
    }

    /// Whether the brokers dropped records that were sent with `acks=0`.
    pub fn has_unstored_records(&self) -> bool {
        let storage = self.load_test.as_ref().and_then(|test| test.storage);
        storage.is_some_and(|storage| storage.missing() > 0)
    }

    pub fn is_sustained(&self) -> Option<bool> {
        self.load_test.as_ref()?.is_sustained
    }
}

/// Rising values of a client setting that the user has left open. Each is a list of assignments.
#[derive(Clone, Debug)]
pub struct Tuning {
    pub kind: LimitKind,
    pub values: Vec<Vec<String>>,
}

#[derive(Clone, Debug)]
pub struct Bench {
    pub plan: String,
    pub goal: Goal,
    /// How long the result is held, if the user chose that.
    pub duration: Option<Duration>,
    pub tunings: Vec<Tuning>,
    /// The topic properties that the user has set. No trial changes them.
    pub topic_properties: Vec<String>,
    /// The assignments that set `acks=1`. Empty if the producers wait for no follower, or write to
    /// an existing topic.
    pub leader_acks: Vec<String>,
    /// It is an existing cluster. No trial then drops `acks=all` or a default of the brokers: such
    /// a load is faster than any that the user asked for, and can outrun the followers.
    pub has_other_users: bool,
    /// The records of one run that fit on the brokers' disks.
    pub record_limit: Option<u64>,
    /// A run can start while the load of the one before it is on.
    pub can_overlap: bool,
    pub broker_down: Option<BrokerId>,
    /// In the order in which they ran.
    pub runs: Vec<BenchRun>,
}

/// What the runs with one choice of settings show.
#[derive(Clone, Debug, Default)]
pub struct Capacity<'a> {
    pub changes: Vec<String>,
    /// The runs at the maximum rate since that rate last changed.
    pub maxima: Vec<&'a LoadTest>,
    pub held: Option<Held<'a>>,
    /// The lowest rate that was not sustained.
    pub failed: Option<u64>,
}

impl<'a> Capacity<'a> {
    /// The runs at each percentage of the sustained rate.
    pub fn levels(&self) -> impl Iterator<Item = Level<'_, 'a>> {
        self.held
            .iter()
            .flat_map(|held| &held.levels)
            .map(|(percent, runs)| (*percent, &runs[..]))
    }

    /// The lowest and the highest of the maxima.
    pub fn maximum(&self) -> Option<[f64; 2]> {
        let rates = || {
            self.maxima
                .iter()
                .filter_map(|test| test.records_per_second())
        };
        Some([rates().reduce(f64::min)?, rates().reduce(f64::max)?])
    }

    pub fn rate(&self) -> Option<u64> {
        self.held.as_ref().map(|held| held.rate)
    }
}

/// A percentage of a sustained rate, and its runs.
pub type Level<'list, 'run> = (u64, &'list [&'run BenchRun]);

#[derive(Clone, Debug, Default)]
pub struct Held<'a> {
    pub rate: u64,
    /// The measured time of runs without a pause between them.
    pub seconds: i64,
    /// It ended early, because the load had to pause.
    pub is_cut_short: bool,
    pub runs: Vec<&'a BenchRun>,
    levels: std::collections::BTreeMap<u64, Vec<&'a BenchRun>>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Burst {
    pub records_per_second: f64,
    /// From the start of the first run.
    pub end_ms: i64,
}

#[derive(Debug, Default)]
pub struct Results<'a> {
    /// `None` if the benchmark has ended.
    pub next: Option<Variation>,
    /// The run that ended it early.
    pub unusable: Option<&'a BenchRun>,
    pub cluster: Capacity<'a>,
    /// `None` if the cluster was measured with the starting settings.
    starting: Option<Capacity<'a>>,
    /// The trials ended before the rate had stopped rising.
    pub is_still_rising: bool,
    pub limit: Option<Limit>,
    pub burst: Option<Burst>,
    /// The settings that met errors or that the cluster does not allow, each with the reason.
    pub dropped: Vec<String>,
    pub without_broker: Capacity<'a>,
}

impl<'a> Results<'a> {
    /// With the starting settings.
    pub fn starting(&self) -> &Capacity<'a> {
        self.starting.as_ref().unwrap_or(&self.cluster)
    }

    /// The levels of the tuned settings, and their hold as 100 %. Empty if they have no curve of
    /// their own.
    pub fn tuned_levels(&self) -> Vec<Level<'_, 'a>> {
        match &self.cluster.held {
            Some(held) if self.starting.is_some() && !held.levels.is_empty() => self
                .cluster
                .levels()
                .chain([(100, &held.runs[..])])
                .collect(),
            _ => Vec::new(),
        }
    }

    pub fn catch_up(&self) -> Option<CatchUp> {
        self.without_broker.held.as_ref()?.runs.last()?.catch_up
    }

    /// Whether other clients could get more from the cluster.
    pub fn is_lower_bound(&self) -> bool {
        let is_of_cluster = |limit: &Limit| {
            limit.is_confirmed && !matches!(limit.kind, LimitKind::Generator | LimitKind::Batching)
        };
        self.is_still_rising || !self.limit.as_ref().is_some_and(is_of_cluster)
    }
}
