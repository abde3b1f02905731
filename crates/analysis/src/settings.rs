//! The configuration of a run, read from the plan text in its first event.

use std::collections::BTreeMap;
use std::sync::Arc;

use chaos_common::ordering::Tree;
use chaos_model::{EngineKind, ExistingSpec, GroupSpec, ProducerSpec, Replication, TopicSpec};
use chaos_plan::Scenario;
use chaos_plan::command::FileSettings;
use chaos_recording::event::RunStarted;
use chaos_recording::steps::Criteria;
use chaos_recording::unapplied::{Found, TopicSetting, Unapplied};

#[derive(Clone, Copy, Debug)]
pub struct Property {
    pub(crate) name: &'static str,
    pub default: i64,
}

pub(crate) const fn property(name: &'static str, default: i64) -> Property {
    Property { name, default }
}

const SESSION_TIMEOUT: Property = property("broker.session.timeout.ms", 9_000);
const ZOOKEEPER_SESSION_TIMEOUT: Property = property("zookeeper.session.timeout.ms", 18_000);
pub(crate) const HEARTBEAT_INTERVAL: Property = property("broker.heartbeat.interval.ms", 2_000);
pub(crate) const QUORUM_FETCH_TIMEOUT: Property =
    property("controller.quorum.fetch.timeout.ms", 2_000);
pub(crate) const REPLICA_LAG: Property = property("replica.lag.time.max.ms", 30_000);
pub(crate) const MIN_SESSION_TIMEOUT: Property = property("group.min.session.timeout.ms", 6_000);
pub(crate) const MIN_ISR: Property = property("min.insync.replicas", 1);
pub(crate) const REQUEST_TIMEOUT: Property = property("request.timeout.ms", 30_000);
pub const MAX_AGE: Property = property("metadata.max.age.ms", 300_000);
pub(crate) const MAX_IN_FLIGHT: Property = property("max.in.flight.requests.per.connection", 5);
pub(crate) const UNCLEAN_ELECTIONS: &str = "unclean.leader.election.enable";

/// What the plan configured. Every value is `None` if this version cannot read the plan.
#[derive(Clone, Debug, Default)]
pub(crate) struct Settings {
    pub(crate) plan: Option<Arc<Scenario>>,
    /// The plan as it was written, for advice that names its keys.
    pub(crate) written: toml::Table,
    /// Why the plan cannot be read.
    pub(super) error: Option<String>,
    /// Used if the plan cannot be read. Runs before 0.3.0 did not record them.
    pub(super) criteria: Option<Criteria>,
}

impl Settings {
    pub(crate) fn of(run: &RunStarted) -> Self {
        let (plan, error) = match chaos_plan::read(&run.plan_path, &run.plan_text) {
            Ok(mut parsed) => {
                use_actual_values(&mut parsed.plan.topics, &run.unapplied);
                (Some(Arc::new(parsed.plan)), None)
            }
            Err(problems) => (None, Some(problems.first_error())),
        };
        // Text that is not TOML is among the problems.
        let written = run.plan_text.parse::<toml::Table>().ok();
        // A run before 0.3.0 does not say that its plan was built in code. A text with at most a
        // name holds no check that could be missed.
        let has_content = written
            .as_ref()
            .is_none_or(|table| table.keys().any(|key| key != "name"));
        Self {
            plan,
            written: written.unwrap_or_default(),
            error: error.filter(|_| has_content),
            criteria: None,
        }
    }

    /// Why the plan cannot be read, unless it never had a text.
    pub(crate) fn error(&self) -> Option<&str> {
        let is_built_in_code = self
            .criteria
            .as_ref()
            .is_some_and(|criteria| criteria.is_built_in_code);
        if is_built_in_code {
            None
        } else {
            self.error.as_deref()
        }
    }

    pub(crate) fn consumer_groups(&self) -> &[GroupSpec] {
        self.plan.as_ref().map_or(&[], |plan| &plan.groups)
    }

    /// Also `true` if that is unknown, because an exit then proves nothing.
    pub(crate) fn may_be_job(&self, app: &str) -> bool {
        match &self.plan {
            Some(plan) => plan.apps.iter().any(|spec| spec.name == app && spec.is_job),
            None => self
                .criteria
                .as_ref()
                .is_none_or(|criteria| criteria.jobs.iter().any(|job| job == app)),
        }
    }

    pub(crate) fn is_strict(&self) -> bool {
        match &self.plan {
            Some(plan) => plan.is_strict,
            None => self
                .criteria
                .as_ref()
                .is_some_and(|criteria| criteria.is_strict),
        }
    }

    pub(crate) fn existing(&self) -> Option<&ExistingSpec> {
        self.plan.as_ref()?.existing.as_ref()
    }

    pub(crate) fn uses_zookeeper(&self) -> bool {
        self.plan
            .as_ref()
            .is_some_and(|plan| plan.cluster.uses_zookeeper)
    }

    /// The timeout after which the cluster gives up on a silent broker.
    pub(crate) fn session_timeout(&self) -> Property {
        if self.uses_zookeeper() {
            ZOOKEEPER_SESSION_TIMEOUT
        } else {
            SESSION_TIMEOUT
        }
    }

    /// Whether the plan has `brokers` and `controllers`. In ZooKeeper mode, `nodes` gives a
    /// dedicated layout too.
    pub(crate) fn counts_roles(&self) -> bool {
        self.written
            .get("cluster")
            .is_some_and(|cluster| cluster.get("brokers").is_some())
    }

    pub(crate) fn consumer_group(&self, name: &str) -> Option<&GroupSpec> {
        self.consumer_groups()
            .iter()
            .find(|group| group.name == name)
    }

    pub(crate) fn outage_threshold_us(&self) -> Option<i64> {
        chaos_model::units::duration(self.written.get("outage-threshold")?.as_str()?)
            .ok()?
            .as_micros()
            .try_into()
            .ok()
    }

    pub(crate) fn group(&self, name: &str) -> Option<&ProducerSpec> {
        self.plan.as_ref()?.producer(name)
    }

    pub(crate) fn topic(&self, name: &str) -> Option<&TopicSpec> {
        self.plan
            .as_ref()?
            .topics
            .iter()
            .find(|topic| topic.name.as_str() == name)
    }

    /// A property that an existing cluster did not report is unknown.
    pub(crate) fn of_brokers(&self, property: Property) -> Option<i64> {
        number(
            self.plan.as_ref()?.cluster.config.get(property.name),
            self.existing().is_none().then_some(property.default),
        )
    }

    pub(crate) fn of_topic(&self, topic: &str, property: Property) -> Option<i64> {
        number(
            self.topic(topic)?.config.get(property.name),
            self.of_brokers(property),
        )
    }

    pub(crate) fn allows_unclean_elections(&self, topic: &str) -> bool {
        let of_brokers = || self.plan.as_ref()?.cluster.config.get(UNCLEAN_ELECTIONS);
        let value = self
            .topic(topic)
            .and_then(|topic| topic.config.get(UNCLEAN_ELECTIONS))
            .or_else(of_brokers);
        value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    }

    /// The defaults are the Java client's, so an unset property of librdkafka is unknown.
    pub(crate) fn of_group(&self, group: &str, property: Property) -> Option<i64> {
        let group = self.group(group)?;
        number(
            group.config.get(property.name),
            (group.engine != EngineKind::Librdkafka).then_some(property.default),
        )
    }

    /// A broker timeout in microseconds, as a bound on how long ago a failure began. Falls back to
    /// Kafka's default if unknown.
    pub(crate) fn timeout_us(&self, property: Property) -> i64 {
        self.of_brokers(property)
            .unwrap_or(property.default)
            .clamp(0, i32::MAX.into())
            * 1_000
    }

    /// The built-in producers with `acks=0`. They count a record as acknowledged once it is written
    /// to a socket, which a frozen broker still allows.
    pub(crate) fn unacknowledged(&self) -> impl Iterator<Item = &str> {
        let producers = self.plan.iter().flat_map(|plan| &plan.producers);
        producers
            .filter(|group| group.writes_without_acks())
            .map(|group| group.name.as_str())
    }

    pub(crate) fn file_settings(&self) -> &[FileSettings] {
        self.plan.as_ref().map_or(&[], |plan| &plan.file_settings)
    }

    pub(crate) fn waits_for_followers(&self, group: &str) -> bool {
        self.group(group)
            .is_none_or(ProducerSpec::waits_for_followers)
    }
}

/// The name of the Kafka property or environment variable at a path of the plan, or else the path.
pub fn setting_name(path: &str) -> &str {
    let name = ["config.", "env."].into_iter().find_map(|table| {
        let (before, name) = path.split_once(table)?;
        (before.is_empty() || before.ends_with('.')).then_some(name)
    });
    name.map_or(path, |name| name.trim_matches('"'))
}

/// No cause or advice may rest on a setting that the cluster ignored.
fn use_actual_values(topics: &mut [TopicSpec], unapplied: &[Unapplied]) {
    let mut by_name = BTreeMap::of(topics.iter_mut().map(|topic| (topic.name.clone(), topic)));
    for Unapplied {
        topics: names,
        planned,
        found,
    } in unapplied
    {
        for name in names {
            let Some(topic) = by_name.get_mut(name) else {
                continue;
            };
            match (planned, found) {
                (_, Found::Other(TopicSetting::Property { name, value })) => {
                    topic.config.insert(name.clone(), value.clone());
                }
                (_, Found::Other(TopicSetting::Partitions(count))) => topic.partitions = *count,
                (_, Found::Other(TopicSetting::Replication(factor))) => {
                    topic.replication = Replication::Factor(*factor);
                }
                (_, Found::Other(TopicSetting::Assignment(rows))) => {
                    topic.replication = Replication::Assignment(rows.clone());
                }
                (TopicSetting::Property { name, .. }, Found::Absent) => {
                    topic.config.remove(name);
                }
                (_, Found::Absent | Found::Unknown(_)) => {}
            }
        }
    }
}

fn number(set: Option<&String>, default: Option<i64>) -> Option<i64> {
    set.map_or(default, |text| text.trim().parse().ok())
}
