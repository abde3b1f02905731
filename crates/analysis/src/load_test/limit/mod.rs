//! Names what kept the rate of a load test from being higher. `docs/reference/benchmark.md` lists
//! the rules.
//!
//! Each rule needs an observation. The plan's steps only supply the key that a suggested comparison
//! varies.

mod brokers;
mod clients;
mod metrics;
mod network;
mod quotas;
#[cfg(test)]
mod tests;

use std::fmt::Display;

use super::model::{Limit, LimitKind, LoadTest};
use super::observed::Observed;
use crate::Analysis;
use crate::incident::advice::{Trial, change, planned};
use crate::settings::MAX_IN_FLIGHT;
use chaos_common::ids::BrokerId;
use chaos_model::ProducerSpec;
use chaos_plan::Scenario;
use chaos_recording::load_test::ProduceCounts;

/// A condition that holds in this share of the seconds governs the rate.
const OFTEN: f64 = 1.0 / 3.0;
/// A resource is exhausted from this share of its capacity.
const EXHAUSTED: f64 = 0.85;
/// Below this share of the allowed requests in flight, the producers do not wait for the brokers.
const FEW_IN_FLIGHT: f64 = 0.3;

pub(super) struct Evidence<'a> {
    pub(super) analysis: &'a Analysis,
    pub(super) plan: &'a Scenario,
    /// The producers whose records waited.
    pub(super) group: &'a ProducerSpec,
    pub(super) test: &'a LoadTest,
    /// The producers sustained a fixed rate, and the consumers' lag grew.
    pub(super) only_consumers_are_behind: bool,
}

/// A key of the plan with its value, and a value that lifts a limit.
struct Change(String, String, String);

fn from_to(path: String, from: impl Display, to: impl Display) -> Change {
    Change(path, from.to_string(), to.to_string())
}

fn percent(share: f64) -> String {
    format!("{:.0} %", 100.0 * share)
}

fn millis(us: f64) -> String {
    format!("{:.*} ms", usize::from(us < 1e4), us / 1e3)
}

impl Limit {
    /// Without advice.
    pub(crate) fn of(kind: LimitKind, evidence: String) -> Self {
        let is_confirmed = kind != LimitKind::Unknown;
        Self {
            kind,
            is_confirmed,
            broker: None,
            evidence,
            advice: None,
            changes: Vec::new(),
            alternatives: Vec::new(),
        }
    }

    fn probable(self) -> Self {
        Self {
            is_confirmed: false,
            ..self
        }
    }
}

impl Evidence<'_> {
    pub(super) fn limit(&self) -> Limit {
        let machine_cpu = self.machine_cpu();
        let unread = self.unread();
        let has_spare_cores = machine_cpu.is_none();
        let mut fitting = vec![self.quota(), self.cpu_limit(), self.own_cpu_limit()];
        if unread.is_some() {
            // What limits the writes does not limit the rate.
            fitting.extend([self.slow_broker(), unread, machine_cpu]);
        } else {
            fitting.extend([
                self.link(),
                self.recompression(),
                self.flush(),
                self.slow_broker(),
                self.slow_follower(),
            ]);
            fitting.extend([
                self.hot_partition(),
                self.few_partitions(),
                self.socket_buffers(),
                self.distance(),
                machine_cpu,
            ]);
            // On a busy machine, any process may only have waited for a core.
            if has_spare_cores {
                fitting.extend([self.generator(), self.brokers()]);
            }
        }
        let mut alternatives =
            Vec::from_iter(fitting.into_iter().flatten().chain([self.unknown()]));
        let first = alternatives.remove(0);
        Limit {
            alternatives,
            ..first
        }
    }

    fn unknown(&self) -> Limit {
        let unseen =
            if self.observed().brokers.is_empty() && self.analysis.load_test.metrics.is_empty() {
                "; the brokers' CPU and disks are not visible from here"
            } else {
                ""
            };
        let seen = match self.unread() {
            Some(_) => {
                "fewer records were read than written, because of the consumers, the links to \
                 them, the brokers or their replication"
            }
            None => "the observations do not show it",
        };
        Limit::of(LimitKind::Unknown, format!("{seen}{unseen}"))
    }

    fn observed(&self) -> &Observed {
        &self.analysis.load_test.observed
    }

    /// A limit with advice. `make test-long ONLY=advice` applies the changes of each kind that has
    /// some.
    fn found(
        &self,
        kind: LimitKind,
        evidence: String,
        setting: &'static str,
        changes: &[Change],
        texts: [&str; 2],
    ) -> Limit {
        let value = changes.first().map(|Change(_, from, _)| from.clone());
        let trial = Trial::new(
            setting,
            value,
            changes
                .iter()
                .map(|Change(path, from, to)| change(path, from, to))
                .collect(),
        );
        Limit {
            advice: Some(trial.advice(&self.analysis.settings, texts[0], texts[1])),
            ..self.lifted_by(kind, evidence, changes)
        }
    }

    fn lifted_by(&self, kind: LimitKind, evidence: String, changes: &[Change]) -> Limit {
        let changes = changes
            .iter()
            .map(|Change(path, _, to)| format!("{}={to}", path.replace(&self.plan.prefix(), "")))
            .collect();
        Limit {
            changes,
            ..Limit::of(kind, evidence)
        }
    }

    /// The steps of an action that have a key: their nodes, the key's path and its value.
    fn planned(
        &self,
        action: &'static str,
        key: &str,
    ) -> impl Iterator<Item = (&[BrokerId], String, &toml::Value)> {
        let Analysis {
            settings, steps, ..
        } = self.analysis;
        steps.steps().filter_map(move |step| {
            let (at, arguments) = planned(settings, steps, step.step, action)?;
            Some((
                &step.nodes[..],
                format!("step.{at}.{action}.{key}"),
                arguments.get(key)?,
            ))
        })
    }

    /// Four times the byte rate of the last step that sets one.
    fn higher_rate(&self, action: &'static str, key: &str) -> Vec<Change> {
        let change = |(_, path, value): (_, String, &toml::Value)| {
            let rate = value.as_str()?.replace(' ', "");
            let (count, unit) =
                rate.split_at(rate.find(|character: char| !character.is_ascii_digit())?);
            Some(from_to(
                path,
                &rate,
                format!("{}{unit}", count.parse::<u64>().ok()?.saturating_mul(4)),
            ))
        };
        Vec::from_iter(self.planned(action, key).filter_map(change).last())
    }

    /// Each broker that has reported the property, with its value.
    fn property(&self, name: &str) -> impl Iterator<Item = (BrokerId, &str)> {
        let all = &self.analysis.load_test.configuration.properties;
        all.iter()
            .filter_map(move |(node, properties)| Some((*node, properties.get(name)?.as_str())))
    }

    fn clients(&self) -> f64 {
        self.group
            .share
            .map_or(self.group.count, |share| {
                self.group.count.div_ceil(share.get())
            })
            .into()
    }

    fn requests(&self) -> Option<&ProduceCounts> {
        self.observed()
            .requests
            .get(&self.group.name)
            .filter(|requests| requests.batches > 0)
    }

    /// The bytes per second that the group sent to a broker.
    fn sent_to(&self, node: BrokerId) -> Option<f64> {
        Some(*self.requests()?.bytes_by_broker.get(&node.0)? as f64 / self.test.seconds)
    }

    /// The broker with the most requests in flight, and their share of those that are allowed.
    fn in_flight(&self) -> Option<(BrokerId, f64)> {
        let (node, sum_us) = self
            .requests()?
            .round_trips_us
            .iter()
            .max_by_key(|(_, sum_us)| **sum_us)?;
        let allowed = self.clients()
            * self
                .analysis
                .settings
                .of_group(&self.group.name, MAX_IN_FLIGHT)? as f64;
        Some((
            BrokerId(*node),
            (*sum_us as f64 / 1e6 / self.test.seconds / allowed).min(1.0),
        ))
    }

    /// The mean over all brokers.
    fn produce_round_trip_us(&self) -> Option<f64> {
        self.requests().map(|counts| {
            counts.round_trips_us.values().sum::<u64>() as f64 / counts.requests as f64
        })
    }

    fn idle_round_trip_us(&self, node: BrokerId) -> Option<f64> {
        Some(self.analysis.load_test.links.get(&node)?.idle_round_trip_us as f64)
    }
}
