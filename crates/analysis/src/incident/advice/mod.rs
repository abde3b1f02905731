//! Advice: the rows of one table (`rules`) whose proof and condition hold for a client. Each row
//! has passed an experiment. The names of a client's settings are in `libraries`, and an
//! application gets them through `mechanisms` and `app_fixes`.

mod app_fixes;
mod client_trials;
mod cluster_trials;
pub(crate) mod command;
mod libraries;
mod mechanisms;
mod rules;

use std::ops::Range;

pub(crate) use self::app_fixes::fix_for;
pub use self::command::Repetition;
pub(crate) use self::command::{Trial, VariedKey, change, entry, planned, topic_path};
use self::libraries::Library;
pub(crate) use self::mechanisms::{ClientCause, is_about, is_failover};
use self::rules::RULES;
use super::damage::model::DamageCause;
use crate::Analysis;
use crate::apps::model::App;
use crate::explanation::model::{Advice, Mechanism};
use crate::groups::model::GroupTotals;
use crate::settings::Property;
use chaos_causes::Cause;
use chaos_causes::Why;
use chaos_common::ids::{BrokerId, StepNumber, TopicPartition};
use chaos_model::EngineKind;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Proven {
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
    /// Records of a built-in producer timed out during an outage.
    Expired,
}

/// One client's problem.
#[derive(Clone)]
pub(crate) struct Case<'a> {
    pub(crate) analysis: &'a Analysis,
    pub(crate) client: &'a str,
    pub(crate) proofs: Vec<Proven>,
    pub(crate) partition: Option<TopicPartition>,
    pub(crate) node: Option<BrokerId>,
    /// Only locates the keys that a comparison varies.
    pub(crate) step: Option<StepNumber>,
    pub(crate) during_us: Range<i64>,
    /// How much of the outage or pause is attributed to its cause.
    pub(crate) cause_ms: i64,
    pub(crate) has_resumed: bool,
    /// The counts of its consumer group in the incident, and the group's partitions.
    pub(crate) group: Option<(&'a GroupTotals, u64)>,
}

enum Setting {
    /// A setting with the same name for every client: a property of the cluster, a procedure, or a
    /// key of the plan. The trial names it.
    Common,
    /// The setting that `libraries` has for a built-in client's engine.
    OfLibrary(Mechanism),
    /// Any other property of a client, with the name that the experiments' library has for it. For
    /// any other library, the advice uses the general term `idea`.
    Client {
        idea: &'static str,
        name: Option<(EngineKind, &'static str)>,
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
    pub(crate) fn new(analysis: &'a Analysis, client: &'a str, proofs: Vec<Proven>) -> Self {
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

    /// The most effective advice comes first. That for an application's own settings removes its
    /// harm, so it precedes that for the brokers.
    pub(crate) fn advice(&self) -> Vec<Advice> {
        let mut advice = Vec::new();
        if let Some(app) = self.app() {
            let mut proofs = self.proofs.iter();
            let cause = proofs.find_map(|proven| ClientCause::behind(*proven, self, app));
            advice.extend(cause.and_then(|cause| fix_for(app, &cause)));
        }
        for rule in RULES {
            if rule.proofs.iter().any(|proof| self.proofs.contains(proof)) {
                advice.extend(self.advice_of(rule));
            }
        }
        advice
    }

    fn advice_of(&self, rule: &Rule) -> Option<Advice> {
        let mut trial = (rule.trial)(self)?;
        match rule.setting {
            Setting::Common => {}
            Setting::OfLibrary(mechanism) => {
                trial.setting = Library::of_engine(self.engine()?)?
                    .fix(mechanism)?
                    .setting()?;
            }
            Setting::Client { idea, name } => {
                let named = name.filter(|(engine, _)| self.uses(*engine));
                trial.setting = named.map_or(idea, |(_, name)| name);
            }
        }
        Some(trial.advice(&self.analysis.settings, rule.change, rule.trade_off))
    }

    fn app(&self) -> Option<&App> {
        self.analysis.apps.process(self.client)
    }

    /// `None` for an application.
    fn engine(&self) -> Option<EngineKind> {
        let settings = &self.analysis.settings;
        let of_producers = settings.group(self.client).map(|group| group.engine);
        of_producers.or_else(|| Some(settings.consumer_group(self.client)?.engine))
    }

    fn uses(&self, engine: EngineKind) -> bool {
        match self.app() {
            Some(app) => {
                let library = Library::of_app(app, None).map(|library| &library.name);
                engine == EngineKind::Librdkafka && library.is_some_and(|name| name == "librdkafka")
            }
            None => self.engine() == Some(engine),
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
            include_str!("../../../../../tests/data/blind/scenarios.toml"),
            include_str!("../../../../../tests/data/advice.toml"),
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
