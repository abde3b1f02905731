//! Advice: the rows of one table (`rules`) whose proof and condition hold for a client. Each row
//! has passed an experiment.

mod client_trials;
mod cluster_trials;
mod command;
mod rules;

use std::ops::Range;

pub(in crate::analyze) use self::command::{Trial, VariedKey, change, entry, planned, topic_path};
use self::rules::RULES;
use super::damage::model::DamageCause;
use crate::analyze::Analysis;
use crate::analyze::explanation::model::Advice;
use crate::analyze::groups::model::GroupTotals;
use crate::analyze::settings::Property;
use crate::ids::{BrokerId, StepNumber, TopicPartition};
use crate::judge::cause::Cause;
use crate::judge::segment::Why;
use crate::model::EngineKind;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::analyze) enum Proven {
    /// The reason for the largest part of an outage.
    Outage(Why),
    /// The cause of a consumer group's pause.
    Pause(Cause),
    Damage(DamageCause),
    /// The outage ended with the first expiry of the client's request timeout.
    RequestTimeout,
    /// Only the periodic refresh told the client of the change.
    PeriodicRefresh,
    /// The coordinator's partition of `__consumer_offsets` has no replica to spare.
    OffsetsReplicas,
    Reprocessed,
}

/// One client's problem.
#[derive(Clone)]
pub(in crate::analyze) struct Case<'a> {
    pub(in crate::analyze) analysis: &'a Analysis,
    pub(in crate::analyze) client: &'a str,
    pub(in crate::analyze) proofs: Vec<Proven>,
    pub(in crate::analyze) partition: Option<TopicPartition>,
    pub(in crate::analyze) node: Option<BrokerId>,
    /// Only locates the keys that a comparison varies.
    pub(in crate::analyze) step: Option<StepNumber>,
    pub(in crate::analyze) during_us: Range<i64>,
    /// How much of the outage or pause is attributed to its cause.
    pub(in crate::analyze) cause_ms: i64,
    pub(in crate::analyze) has_resumed: bool,
    /// The counts of its consumer group in the incident, and the group's partitions.
    pub(in crate::analyze) group: Option<(&'a GroupTotals, u64)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Library {
    Native,
    Librdkafka,
}

enum Setting {
    /// A setting with the same name for every client: a property of the cluster, a procedure, or a
    /// key of the plan. The trial names it.
    Common,
    /// A client's property, with the name that the experiments' library has for it. For any other
    /// library, the advice uses the general term `idea`.
    Client {
        idea: &'static str,
        name: Option<(Library, &'static str)>,
    },
}

struct Rule {
    proofs: &'static [Proven],
    /// `None` unless its further conditions hold.
    trial: fn(&Case<'_>) -> Option<Trial>,
    setting: Setting,
    change: &'static str,
    trade_off: &'static str,
    /// The scenarios of `make test-long ONLY=advice` that apply it, each with the setting that is
    /// printed there.
    #[cfg_attr(not(test), expect(dead_code, reason = "a test checks that they exist"))]
    experiments: &'static [(&'static str, &'static str)],
}

impl<'a> Case<'a> {
    pub(in crate::analyze) fn new(
        analysis: &'a Analysis,
        client: &'a str,
        proofs: Vec<Proven>,
    ) -> Self {
        Self {
            analysis,
            client,
            proofs,
            partition: None,
            node: None,
            step: None,
            during_us: 0..0,
            cause_ms: 0,
            has_resumed: true,
            group: None,
        }
    }

    /// The most effective advice comes first.
    pub(in crate::analyze) fn advice(&self) -> Vec<Advice> {
        let rule_advice = |rule: &Rule| {
            let mut trial = (rule.trial)(self)?;
            if let Setting::Client { idea, name } = rule.setting {
                trial.setting = name
                    .filter(|(library, _)| self.library() == Some(*library))
                    .map_or(idea, |(_, name)| name);
            }
            Some(trial.advice(&self.analysis.settings, rule.change, rule.trade_off))
        };
        RULES
            .iter()
            .filter(|rule| rule.proofs.iter().any(|proof| self.proofs.contains(proof)))
            .filter_map(rule_advice)
            .collect()
    }

    fn library(&self) -> Option<Library> {
        let Analysis { settings, apps, .. } = self.analysis;
        if let Some(app) = apps.process(self.client) {
            let mut names = app
                .clients
                .iter()
                .filter_map(|client| client.software.as_ref());
            return names
                .any(|name| name.contains("rdkafka") || name.starts_with("confluent-kafka"))
                .then_some(Library::Librdkafka);
        }
        match settings
            .group(self.client)
            .map(|group| group.engine)
            .or_else(|| Some(settings.consumer_group(self.client)?.engine))?
        {
            EngineKind::Native => Some(Library::Native),
            EngineKind::Librdkafka => Some(Library::Librdkafka),
            EngineKind::Java => None,
        }
    }
}

/// A trial that lowers a property. It has no change unless `lower` returns a smaller value.
fn lowered(
    owner: &str,
    property: Property,
    value: Option<i64>,
    lower: impl Fn(i64) -> i64,
) -> Trial {
    let path = format!("{owner}.config.\"{}\"", property.name);
    let changes = value
        .filter(|value| lower(*value) < *value)
        .map(|value| change(&path, value, lower(value)));
    Trial::new(
        property.name,
        value.map(|value| value.to_string()),
        changes.into_iter().collect(),
    )
}

/// `None` if the value is known, and cannot be lowered.
fn if_lower(trial: Trial) -> Option<Trial> {
    (trial.value.is_none() || !trial.changes.is_empty()).then_some(trial)
}

/// A third of a timeout, in whole seconds.
fn third(timeout_ms: i64) -> i64 {
    (timeout_ms / 3_000).max(2) * 1_000
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::RULES;

    #[test]
    fn every_rule_has_an_experiment_and_every_experiment_a_rule() {
        let mut defined = BTreeSet::new();
        for text in [
            include_str!("../../../../tests/data/blind/scenarios.toml"),
            include_str!("../../../../tests/data/advice.toml"),
        ] {
            let table: toml::Table = text.parse().unwrap();
            for scenario in table.values().flat_map(|list| list.as_array().unwrap()) {
                let settings = scenario
                    .get("advice")
                    .into_iter()
                    .flat_map(|list| list.as_array().unwrap());
                defined.extend(settings.map(|setting| {
                    format!(
                        "{}: {}",
                        scenario["name"].as_str().unwrap(),
                        setting.as_str().unwrap()
                    )
                }));
            }
        }
        let mut named = BTreeSet::new();
        for rule in RULES {
            assert!(
                !rule.experiments.is_empty() && !rule.proofs.is_empty(),
                "{}",
                rule.change
            );
            if let super::Setting::Client { idea, name } = rule.setting {
                let printed = name.map_or(idea, |(_, name)| name);
                assert!(
                    rule.experiments
                        .iter()
                        .all(|(_, setting)| *setting == printed),
                    "no experiment has tested {printed}"
                );
            }
            for (scenario, setting) in rule.experiments {
                assert!(
                    named.insert(format!("{scenario}: {setting}")),
                    "{scenario}: {setting} tests only one rule"
                );
            }
        }
        assert_eq!(named, defined);
    }
}
