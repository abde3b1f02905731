//! Makes the plan of each run of a benchmark.

use std::path::Path;
use std::time::Duration;

use crate::cli::apps::planned_brokers;
use crate::cli::existing::read_plan;
use crate::run::Existing;
use chaos_analysis::bench::{Purpose, Tuning, Variation};
use chaos_analysis::load_test::model::LimitKind;
use chaos_plan::bench::{TotalRate, Workload, broker_down, total_rate};
use chaos_plan::command::{SET_MARK, without_marks};
use chaos_plan::{Parsed, PlanError, Scenario, config_files, vary};

/// For new clients on a cluster that is under load already.
const WARMUP: Duration = Duration::from_secs(2);
/// A load stays on for this long after its measured time, while the next run starts.
const HANDOVER_MAX: Duration = Duration::from_secs(15);
const CATCH_UP_MAX: Duration = Duration::from_secs(300);

pub(super) struct Plans<'a> {
    pub(super) workload: &'a Workload,
    pub(super) existing: Option<&'a Existing>,
    /// Assignments of `--set`.
    pub(super) sets: Vec<String>,
    pub(super) path: String,
    /// The copies of the properties files that `sets` name.
    pub(super) config_files: String,
}

/// A benchmark does not read its records back. The plan that the user gets does, because it is
/// meant to be run with faults.
const NO_AUDIT: &str = "audit.read=none";

impl Plans<'_> {
    /// Copies the properties files, so that every run has the same. Their paths start at the
    /// directory of `path`. Returns the full paths of the keys that `sets` change.
    pub(super) fn read_config_files(&mut self) -> anyhow::Result<Vec<String>> {
        let text = self.text()?;
        let complete =
            config_files::embed(Path::new(&self.path), &text).map_err(PlanError::from)?;
        self.config_files = complete[text.len()..].to_owned();
        let phases = self.workload.phases();
        let draft = self.workload.text(1, TotalRate::Max, phases, false);
        Ok(vary::set(&draft, &self.sets)?.1)
    }

    /// The plan as the user gets it.
    pub(super) fn text(&self) -> anyhow::Result<String> {
        self.text_with(self.workload.phases(), &self.sets)
    }

    fn text_with(&self, phases: [Duration; 2], sets: &[String]) -> anyhow::Result<String> {
        let rate = self.workload.rate.unwrap_or(TotalRate::Max);
        let text = |brokers, has_steps| {
            vary::set(&self.workload.text(brokers, rate, phases, has_steps), sets)
                .map(|(text, _)| text)
        };
        // The partitions, the replicas and the phases depend on what `--set` changes.
        let draft: toml::Table = text(1, false)?.parse()?;
        let brokers = self.existing.map_or_else(
            || planned_brokers(&draft),
            |existing| existing.survey.brokers.len(),
        );
        // The file has the assignments already, so a suggested comparison need not repeat them.
        let unmarked = without_marks(&text(brokers, draft.contains_key("step"))?);
        Ok(format!("{}\n{}", unmarked.trim_end(), self.config_files))
    }

    fn read(&self, text: &str) -> anyhow::Result<Parsed> {
        read_plan(self.existing, &self.path, text)
    }

    pub(super) fn parsed(
        &self,
        variation: &Variation,
        namespace: Option<&str>,
    ) -> anyhow::Result<Parsed> {
        let has_own_audit = self.text()?.parse::<toml::Table>()?.contains_key("audit");
        let changes = Vec::from_iter(
            (!has_own_audit)
                .then(|| NO_AUDIT.to_owned())
                .into_iter()
                .chain(variation.changes.iter().cloned()),
        );
        // The saved plan lacks these changes, so a suggested comparison must repeat them.
        let marks = String::from_iter(changes.iter().map(|change| format!("{SET_MARK}{change}\n")));
        let mut sets = [&self.sets[..], &changes].concat();
        let Some(measurement) = variation.measurement else {
            return self.read(&(self.text_with(self.workload.phases(), &sets)? + &marks));
        };
        let longest = Duration::from_secs(measurement.longest().unsigned_abs());
        let phases = [
            if variation.purpose == Purpose::Plan {
                self.workload.phases()[0]
            } else {
                WARMUP
            },
            longest + HANDOVER_MAX,
        ];
        if let Some(rate) = variation.rate {
            sets.extend(total_rate(
                &self.read(&self.text_with(phases, &sets)?)?.plan,
                rate,
            ));
        }
        if let Purpose::BrokerDown(broker) = variation.purpose {
            sets.extend(broker_down(
                broker,
                longest,
                variation.rate.map(|_| CATCH_UP_MAX),
            ));
        }
        sets.extend(namespace.map(|namespace| format!("namespace={namespace}")));
        self.read(&(self.text_with(phases, &sets)? + &marks))
    }

    /// The assignments for a trial with `acks=1`, if it could show something and the plan accepts
    /// them. Transactions do not.
    pub(super) fn leader_acks(&self, plan: &Scenario) -> Vec<String> {
        let is_replicated = plan.existing_topics.is_empty()
            && plan
                .topics
                .iter()
                .any(|topic| topic.replication.count() > 1);
        let waiting = plan
            .producers
            .iter()
            .filter(|group| is_replicated && group.waits_for_followers());
        let changes = Vec::from_iter(waiting.flat_map(|group| {
            let idempotence = group
                .config
                .contains_key("enable.idempotence")
                .then_some("\"enable.idempotence\"=false");
            ["acks=1"]
                .into_iter()
                .chain(idempotence)
                .map(|property| format!("producers.{}.config.{property}", group.name))
        }));
        let text = self.text_with(self.workload.phases(), &[&self.sets[..], &changes].concat());
        if text.and_then(|text| self.read(&text)).is_ok() {
            changes
        } else {
            Vec::new()
        }
    }

    /// The client settings that neither an option nor `--set` has chosen, with the values that the
    /// plan accepts.
    pub(super) fn tunings(&self, first: &Parsed) -> Vec<Tuning> {
        let before_sets = |changes: &[String]| {
            self.text_with(self.workload.phases(), &[changes, &self.sets].concat())
                .ok()
        };
        let table = |text: &String| text.parse::<toml::Table>().ok();
        let unchanged = before_sets(&[]).as_ref().and_then(table);
        let is_set = |kind| match kind {
            LimitKind::Batching => first
                .plan
                .producers
                .iter()
                .any(|group| group.config.contains_key("batch.size")),
            LimitKind::Consumers => first
                .plan
                .consumers
                .iter()
                .any(|consumer| consumer.config.contains_key("max.partition.fetch.bytes")),
            _ => false,
        };
        let is_open = |change: &String| {
            before_sets(std::slice::from_ref(change))
                .is_some_and(|text| table(&text) != unchanged && self.read(&text).is_ok())
        };
        let tuning = |(kind, mut values): (LimitKind, Vec<Vec<String>>)| {
            for changes in &mut values {
                changes.retain(is_open);
            }
            values.retain(|changes| !(changes.is_empty() || is_set(kind)));
            Tuning { kind, values }
        };
        let kinds = [
            LimitKind::Batching,
            LimitKind::Consumers,
            LimitKind::Generator,
            LimitKind::FewPartitions,
        ];
        kinds
            .into_iter()
            .zip(
                self.workload
                    .tunings(first.plan.cluster.layout.brokers().len()),
            )
            .map(tuning)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_analysis::bench::describe_changes;
    use chaos_analysis::load_test::window::Measurement;
    use chaos_plan::forecast::Forecast;

    fn plans<'a>(workload: &'a Workload, sets: &[&str]) -> Plans<'a> {
        Plans {
            workload,
            existing: None,
            sets: sets.iter().map(ToString::to_string).collect(),
            path: String::new(),
            config_files: String::new(),
        }
    }

    #[test]
    fn no_trial_changes_what_the_user_has_chosen() {
        let first_trials = |workload: &Workload, sets: &[&str]| {
            let plans = plans(workload, sets);
            let tunings = plans.tunings(&plans.parsed(&Variation::PLAN, None).unwrap());
            describe_changes(&Vec::from_iter(
                tunings
                    .iter()
                    .filter_map(|tuning| tuning.values.first())
                    .flatten()
                    .cloned(),
            ))
        };
        let mut workload = Workload::default();
        assert_eq!(
            first_trials(&workload, &[]),
            "batch.size=262144, max.partition.fetch.bytes=8388608, 2 producers, 2 consumers and \
             24 partitions"
        );
        workload
            .set_property("max.partition.fetch.bytes", "1000")
            .unwrap();
        assert_eq!(
            first_trials(
                &workload,
                &[
                    "producers.*.count=1",
                    "producers.0.config.batch.size=16384",
                    "topic.bench.partitions=6"
                ]
            ),
            "2 consumers"
        );
        workload.has_given_counts = [false, true];
        workload.partitions = Some(6);
        workload.set_property("batch.size", "16384").unwrap();
        assert_eq!(first_trials(&workload, &[]), "2 producers");
    }

    #[test]
    fn acks_are_lowered_only_where_producers_wait_for_followers() {
        let changes = |sets: &[&str]| {
            let workload = Workload::default();
            let plans = plans(&workload, sets);
            describe_changes(
                &plans.leader_acks(&plans.parsed(&Variation::PLAN, None).unwrap().plan),
            )
        };
        assert_eq!(changes(&[]), "acks=1");
        assert_eq!(
            changes(&["producers.0.config.enable.idempotence=true"]),
            "acks=1 and enable.idempotence=false"
        );
        assert_eq!(
            [
                changes(&["producers.0.config.acks=1"]),
                changes(&["cluster.nodes=1"])
            ],
            ["", ""]
        );
    }

    #[test]
    fn the_librdkafka_alias_of_acks_counts_as_acks_and_the_trial_replaces_it() {
        for (engine, name) in chaos_model::EngineKind::ALL {
            for (value, expected) in [("all", "acks=1"), ("1", "")] {
                let mut workload = Workload::default();
                workload.engine = engine;
                workload
                    .set_property("request.required.acks", value)
                    .unwrap();
                let plans = plans(&workload, &[]);
                let changes =
                    plans.leader_acks(&plans.parsed(&Variation::PLAN, None).unwrap().plan);
                assert_eq!(describe_changes(&changes), expected, "{name}");
                let trial = Variation {
                    changes,
                    measurement: Some(Measurement::Hold(4)),
                    ..Variation::PLAN
                };
                let Parsed { plan, warnings } = plans.parsed(&trial, None).unwrap();
                assert_eq!(
                    plan.producers[0].config,
                    [("acks".to_owned(), "1".to_owned())].into(),
                    "{name}"
                );
                assert!(!warnings.to_string().contains("acks"), "{warnings}");
            }
        }
    }

    #[test]
    fn a_searched_rate_is_the_total_of_any_number_of_producers() {
        for rate in [9_000, 9_000_000] {
            let variation = Variation {
                rate: Some(rate),
                measurement: Some(Measurement::Hold(4)),
                ..Variation::PLAN
            };
            let plan = plans(&Workload::default(), &["producers.writer.count=3"])
                .parsed(&variation, Some("run1-"))
                .unwrap()
                .plan;
            let group = &Forecast::new(&plan).groups[0];
            assert_eq!(
                (group.records_per_second, group.clients),
                (Some(rate as f64), 3)
            );
        }
    }
}
