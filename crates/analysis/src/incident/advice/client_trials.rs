//! The conditions and trials of the rules that change clients. chaos cannot change an application,
//! so its trials have no changes.

use std::time::Duration;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::ApiKey;

use super::mechanisms::retry_ms;
use super::{Case, Trial, change, entry, if_lower, lowered, third};
use crate::settings::{
    MAX_AGE, MAX_IN_FLIGHT, MIN_SESSION_TIMEOUT, Property, REQUEST_TIMEOUT, property,
};
use chaos_common::ids::GroupProtocol;
use chaos_model::units::show_duration;
use chaos_model::{Commit, EngineKind, GroupSpec, TransactionSpec};

/// A rebalance that takes longer than this many heartbeat intervals has waited for something else.
const REBALANCE_HEARTBEATS: i64 = 5;

const SESSION_TIMEOUT: Property = property("session.timeout.ms", 45_000);
const DELIVERY_TIMEOUT: Property = property("delivery.timeout.ms", 120_000);
const HEARTBEAT_INTERVAL: Property = property("heartbeat.interval.ms", 3_000);

impl Case<'_> {
    fn members(&self) -> Option<&GroupSpec> {
        self.analysis.settings.consumer_group(self.client)
    }

    pub(super) fn protocol(&self) -> Option<GroupProtocol> {
        match self.members() {
            Some(spec) => Some(if spec.uses_consumer_protocol() {
                GroupProtocol::Consumer
            } else {
                GroupProtocol::Classic
            }),
            None => self.app()?.group()?.protocol,
        }
    }

    /// Whether the plan took the member down. Otherwise a shorter timeout would only hide a crash,
    /// or expel a running member sooner.
    pub(super) fn has_lost_member(&self) -> bool {
        self.app().is_none_or(|app| {
            let mut earlier = app
                .exits
                .iter()
                .filter(|timed| timed.at_ms * 1_000 < self.during_us.end);
            earlier
                .next_back()
                .is_some_and(|timed| timed.what.exit.is_planned)
        })
    }

    fn lower_producer_property(
        &self,
        property: Property,
        lower: impl Fn(i64) -> i64,
    ) -> Option<Trial> {
        if_lower(lowered(
            &entry("producers", self.client),
            property,
            self.analysis.settings.of_group(self.client, property),
            lower,
        ))
    }

    /// `default` is the value where the plan sets none.
    fn set_producer_property(
        &self,
        setting: &'static str,
        default: Option<&str>,
        to: &str,
    ) -> Trial {
        let value = self
            .analysis
            .settings
            .group(self.client)
            .and_then(|spec| spec.config.get(setting).map(String::as_str).or(default));
        let path = format!("{}.config.\"{setting}\"", entry("producers", self.client));
        let changes = value
            .filter(|value| *value != to)
            .map(|value| change(&path, value, to));
        Trial::new(
            setting,
            value.map(str::to_owned),
            changes.into_iter().collect(),
        )
    }

    fn member_property(&self, property: Property) -> Option<i64> {
        self.members()?
            .property(property.name)
            .map_or(Some(property.default), |text| text.parse().ok())
    }

    fn lower_member_property(
        &self,
        property: Property,
        lower: impl Fn(i64) -> i64,
    ) -> Option<Trial> {
        if_lower(lowered(
            &entry("consumer-groups", self.client),
            property,
            self.member_property(property),
            lower,
        ))
    }

    /// `key` is below the group's entry in the plan.
    fn set_group_key(
        &self,
        setting: &'static str,
        key: &str,
        from: &str,
        to: &str,
    ) -> Option<Trial> {
        let path = format!("{}.{key}", entry("consumer-groups", self.client));
        (from != to).then(|| {
            Trial::new(
                setting,
                Some(from.to_owned()),
                vec![change(&path, from, to)],
            )
        })
    }

    fn set_member_property(&self, property: &'static str, from: &str, to: &str) -> Option<Trial> {
        self.set_group_key(property, &format!("config.\"{property}\""), from, to)
    }

    /// The plan's entry and the transactions of the slowest writer of the group's topics, and
    /// whether their duration explains the pause.
    fn slowest_transactions(&self) -> Option<(String, TransactionSpec, bool)> {
        let settings = &self.analysis.settings;
        let topics = &self.members()?.topics;
        let copiers = settings
            .consumer_groups()
            .iter()
            .filter(|group| group.output.iter().any(|topic| topics.contains(topic)));
        let writes = |name| {
            settings
                .group(name)
                .is_some_and(|group| group.topics.iter().any(|topic| topics.contains(topic)))
        };
        let producers = settings
            .plan
            .iter()
            .flat_map(|plan| plan.transactions())
            .filter(|(group, _)| writes(&group.name));
        let writers = copiers
            .filter_map(|group| Some((entry("consumer-groups", &group.name), group.transaction?)))
            .chain(producers.map(|(group, spec)| (entry("producers", &group.name), spec)));
        let (owner, spec) = writers.max_by_key(|(_, spec)| (spec.duration, spec.timeout))?;
        // A pause can reach into the next incident, which then owns the blocked time.
        Some((
            owner,
            spec,
            2 * spec.duration.as_millis() as i64
                >= self.group?.0.longest_blocked_ms.max(self.cause_ms),
        ))
    }
}

fn shortened(owner: &str, setting: &'static str, now: Duration, then: Duration) -> Option<Trial> {
    let changes = vec![change(
        &format!("{owner}.{setting}"),
        format!("{}ms", now.as_millis()),
        format!("{}ms", then.as_millis()),
    )];
    (then < now).then(|| Trial::new(setting, Some(show_duration(now)), changes))
}

pub(super) fn all_acks(case: &Case<'_>) -> Option<Trial> {
    (!case.analysis.settings.waits_for_followers(case.client))
        .then(|| case.set_producer_property("acks", None, "all"))
}

/// Only if the outage outlasted the timeout. Otherwise another one has expired.
pub(super) fn delivery_timeout(case: &Case<'_>) -> Option<Trial> {
    let present_ms = case
        .analysis
        .settings
        .of_group(case.client, DELIVERY_TIMEOUT)?;
    let present = present_ms.to_string();
    let advised = retry_ms(case.cause_ms).to_string();
    (present_ms < case.cause_ms)
        .then(|| case.set_producer_property(DELIVERY_TIMEOUT.name, Some(&present), &advised))
}

/// Also changes the settings that conflict with it.
pub(super) fn idempotence(case: &Case<'_>) -> Option<Trial> {
    if case
        .analysis
        .settings
        .group(case.client)
        .is_some_and(chaos_model::ProducerSpec::is_idempotent)
    {
        return None;
    }
    let mut trial = case.set_producer_property("enable.idempotence", Some("false"), "true");
    let number = |name: &str| {
        case.analysis
            .settings
            .group(case.client)?
            .config
            .get(name)?
            .trim()
            .parse::<i64>()
            .ok()
    };
    for (setting, conflicts, to) in [
        ("acks", number("acks") >= Some(0), "all"),
        ("retries", number("retries") == Some(0), "2147483647"),
        (
            MAX_IN_FLIGHT.name,
            number(MAX_IN_FLIGHT.name) > Some(5),
            "5",
        ),
    ] {
        if conflicts {
            trial
                .changes
                .extend(case.set_producer_property(setting, None, to).changes);
        }
    }
    Some(trial)
}

pub(super) fn one_request_in_flight(case: &Case<'_>) -> Option<Trial> {
    case.lower_producer_property(MAX_IN_FLIGHT, |_| 1)
}

pub(super) fn request_timeout(case: &Case<'_>) -> Option<Trial> {
    case.lower_producer_property(REQUEST_TIMEOUT, third)
}

pub(super) fn rebootstrap(case: &Case<'_>) -> Option<Trial> {
    let trial = case.set_producer_property("metadata.recovery.strategy", None, "rebootstrap");
    (trial.value.as_deref() == Some("none") && !case.has_resumed).then_some(trial)
}

pub(super) fn metadata_age(case: &Case<'_>) -> Option<Trial> {
    case.lower_producer_property(MAX_AGE, |now| (now / 2).clamp(1_000, 5_000))
}

pub(super) fn member_metadata_age(case: &Case<'_>) -> Option<Trial> {
    let is_librdkafka = case
        .members()
        .is_some_and(|spec| spec.engine == EngineKind::Librdkafka);
    let name = if is_librdkafka {
        "topic.metadata.refresh.interval.ms"
    } else {
        MAX_AGE.name
    };
    let now = case
        .members()
        .and_then(|spec| spec.property(name)?.parse().ok())
        .or(case.member_property(MAX_AGE));
    let trial = if_lower(lowered(
        &entry("consumer-groups", case.client),
        Property { name, ..MAX_AGE },
        now,
        |now| (now / 4).clamp(1_000, 5_000),
    ));
    trial.filter(|_| case.protocol() == Some(GroupProtocol::Classic))
}

pub(super) fn commit_after_processing(case: &Case<'_>) -> Option<Trial> {
    match case.members() {
        Some(spec) => case.set_group_key("commit", "commit", spec.commit.name(), "sync"),
        None => Some(Trial::new("commit", None, Vec::new())),
    }
}

pub(super) fn commit_each_batch(case: &Case<'_>) -> Option<Trial> {
    let spec = case.members().filter(|spec| spec.commit == Commit::Auto)?;
    case.set_group_key("commit", "commit", spec.commit.name(), "sync")
}

pub(super) fn reset_to_earliest(case: &Case<'_>) -> Option<Trial> {
    const RESET: &str = "auto.offset.reset";
    if case
        .members()?
        .property(RESET)
        .is_some_and(|reset| !reset.eq_ignore_ascii_case("latest"))
    {
        return None;
    }
    case.set_member_property(RESET, "latest", "earliest")
}

pub(super) fn smaller_polls(case: &Case<'_>) -> Option<Trial> {
    let interval_us = case.member_property(property("max.poll.interval.ms", 300_000))? * 1_000;
    let fitting = interval_us
        .checked_div(4 * case.members()?.process.as_micros() as i64)?
        .max(1);
    case.lower_member_property(property("max.poll.records", 500), |_| fitting)
}

/// A session must hold two heartbeats.
pub(super) fn member_session_timeout(case: &Case<'_>) -> Option<Trial> {
    if case.protocol()? != GroupProtocol::Classic {
        return None;
    }
    let minimum = case
        .member_property(HEARTBEAT_INTERVAL)
        .map(|ms| 2 * ms)
        .max(case.analysis.settings.of_brokers(MIN_SESSION_TIMEOUT));
    case.lower_member_property(SESSION_TIMEOUT, |now| {
        (now / 3_000 * 1_000).max(minimum.unwrap_or(now))
    })
}

pub(super) fn heartbeat_interval(case: &Case<'_>) -> Option<Trial> {
    let interval_ms = case
        .member_property(HEARTBEAT_INTERVAL)
        .unwrap_or(HEARTBEAT_INTERVAL.default);
    let learns_by_heartbeat = case.app().is_none_or(|app| {
        app.counts
            .responses_with(ApiKey::Heartbeat, ResponseError::RebalanceInProgress)
            > 0
    });
    let applies = case.protocol()? == GroupProtocol::Classic
        && learns_by_heartbeat
        && case.cause_ms <= REBALANCE_HEARTBEATS * interval_ms;
    if !applies {
        return None;
    }
    case.lower_member_property(HEARTBEAT_INTERVAL, |now| (now / 5).max(500))
}

pub(super) fn dynamic_membership(case: &Case<'_>) -> Option<Trial> {
    const ID: &str = "group.instance.id";
    case.set_member_property(
        ID,
        case.members().filter(|spec| spec.count > 1)?.property(ID)?,
        "\"\"",
    )
}

pub(super) fn cooperative_assignor(case: &Case<'_>) -> Option<Trial> {
    const STRATEGY: &str = "partition.assignment.strategy";
    let (totals, _) = case.group?;
    let spec = case
        .members()
        .filter(|spec| totals.revoked > totals.moved && !spec.uses_consumer_protocol())?;
    case.set_member_property(
        STRATEGY,
        spec.property(STRATEGY)
            .unwrap_or("range")
            .split(',')
            .next()?,
        "cooperative-sticky",
    )
}

pub(super) fn more_members(case: &Case<'_>) -> Option<Trial> {
    let (_, partitions) = case.group?;
    let count = Some(case.members()?.count).filter(|count| u64::from(*count) < partitions)?;
    case.set_group_key(
        "count",
        "count",
        &count.to_string(),
        &(2 * count.max(1)).to_string(),
    )
}

pub(super) fn shorter_transactions(case: &Case<'_>) -> Option<Trial> {
    let (owner, spec, _) = case
        .slowest_transactions()
        .filter(|(.., explains)| *explains)?;
    shortened(
        &owner,
        "transaction.duration",
        spec.duration,
        spec.duration / 4,
    )
}

pub(super) fn transaction_timeout(case: &Case<'_>) -> Option<Trial> {
    let (owner, spec, _) = case
        .slowest_transactions()
        .filter(|(.., explains)| !explains)?;
    shortened(
        &owner,
        "transaction.timeout",
        spec.timeout,
        (spec.timeout / 4)
            .max(2 * spec.duration)
            .max(Duration::from_secs(2)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Analysis;
    use crate::groups::model::History;
    use crate::incident::advice::Proven;
    use chaos_causes::Cause;

    const PLAN: &str = r#"
name = "sample"
topic = [{ name = "orders", partitions = 1, replication = 1 }]
producers = [{ name = "writer", engine = "java", topics = ["orders"], rate = "1/s", transaction = { duration = "1s" } }]
consumer-groups = [{ name = "reader", topics = ["orders"] }, { name = "other", engine = "java", topics = ["orders"] }]
cluster = { nodes = 1 }
"#;

    fn advised(client: &str, cause: Cause, cause_ms: i64) -> Vec<String> {
        let mut analysis = Analysis::new();
        analysis.settings.plan = Some(chaos_plan::read("plan.toml", PLAN).unwrap().plan.into());
        let totals = History::default().totals(&|_| true);
        let case = Case {
            cause_ms,
            group: Some((&totals, 1)),
            ..Case::new(&analysis, client, vec![Proven::Pause(cause)])
        };
        case.advice()
            .into_iter()
            .map(|advice| advice.setting)
            .collect()
    }

    #[test]
    fn shorter_transactions_are_advised_only_if_their_duration_explains_the_pause() {
        assert_eq!(
            [1_100, 9_200].map(|ms| advised("reader", Cause::OpenTransaction, ms)),
            [["transaction.duration"], ["transaction.timeout"]]
        );
    }

    #[test]
    fn each_library_gets_its_own_name_of_the_setting() {
        let settings =
            ["reader", "other"].map(|client| advised(client, Cause::StaleClientMetadata, 1_000));
        assert_eq!(
            settings,
            [
                ["topic.metadata.refresh.interval.ms"],
                ["metadata.max.age.ms"]
            ]
        );
    }
}
