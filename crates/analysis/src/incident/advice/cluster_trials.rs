//! The conditions and trials of the rules that change brokers or topics.

use super::{
    Case, Proven, Trial, VariedKey, change, if_lower, lowered, planned, third, topic_path,
};
use crate::settings::{
    HEARTBEAT_INTERVAL, MIN_ISR, Property, QUORUM_FETCH_TIMEOUT, REPLICA_LAG, UNCLEAN_ELECTIONS,
    property,
};
use chaos_causes::Why;
use chaos_common::ids::{BrokerId, GroupProtocol};
use chaos_model::{Layout, Replication};
use chaos_recording::steps::InternalTopic;

/// A broker is short of CPU time if it uses this share of its limit.
const BUSY_SHARE: f64 = 0.7;

/// New clusters have eligible leader replicas from this release series on.
const ELR_SINCE: [u32; 2] = [4, 1];
const WITH_ELR: &str = "4.3.0";

/// Kafka's default for the offsets topic.
const OFFSETS_REPLICAS: usize = 3;

impl Case<'_> {
    fn on_brokers(&self, property: Property, lower: impl Fn(i64) -> i64) -> Trial {
        lowered(
            "cluster",
            property,
            self.analysis.settings.of_brokers(property),
            lower,
        )
    }

    fn topic(&self) -> &str {
        self.partition
            .as_ref()
            .map_or("", |partition| partition.topic.as_str())
    }

    fn on_topic(&self, setting: &'static str, from: &str, to: &str) -> Vec<VariedKey> {
        let settings = &self.analysis.settings;
        let path = format!(
            "{}.config.\"{setting}\"",
            topic_path(settings, self.topic())
        );
        Vec::from_iter(
            settings
                .topic(self.topic())
                .map(|_| change(&path, from, to)),
        )
    }

    fn planned(&self, action: &str) -> Option<(usize, &toml::Value)> {
        planned(
            &self.analysis.settings,
            &self.analysis.steps,
            self.step?,
            action,
        )
    }
}

pub(super) fn clean_elections(case: &Case<'_>) -> Option<Trial> {
    let changes = case.on_topic(UNCLEAN_ELECTIONS, "true", "false");
    let trial =
        Trial::new(UNCLEAN_ELECTIONS, Some("true".to_owned()), changes).with_new_value(false);
    case.analysis
        .settings
        .allows_unclean_elections(case.topic())
        .then_some(trial)
}

pub(super) fn eligible_leaders(case: &Case<'_>) -> Option<Trial> {
    let settings = &case.analysis.settings;
    let kafka = &settings
        .plan
        .as_ref()
        .filter(|plan| !plan.cluster.uses_zookeeper)?
        .cluster
        .kafka;
    let is_before_elr = kafka
        .split('.')
        .filter_map(|part| part.parse::<u32>().ok())
        .lt(ELR_SINCE);
    let trial = Trial::new(
        "Kafka version",
        Some(kafka.clone()),
        vec![change("cluster.kafka", kafka, WITH_ELR)],
    );
    // A replica is eligible only if it left an ISR that was at its minimum.
    (is_before_elr && settings.of_topic(case.topic(), MIN_ISR) > Some(1)).then_some(trial)
}

pub(super) fn flush_every_write(case: &Case<'_>) -> Option<Trial> {
    const FLUSH: &str = "flush.messages";
    let value = case
        .analysis
        .settings
        .topic(case.topic())
        .and_then(|topic| topic.config.get(FLUSH))
        .cloned();
    let changes = case.on_topic(
        FLUSH,
        value.as_deref().unwrap_or("9223372036854775807"),
        "1",
    );
    (value.as_deref() != Some("1")).then_some(Trial::new(FLUSH, value, changes).with_new_value(1))
}

/// Only for a partition that cannot lose a single replica. With more, several had failed, and one
/// more may not be enough.
pub(super) fn spare_replica(case: &Case<'_>) -> Option<Trial> {
    let settings = &case.analysis.settings;
    let name = case.topic();
    let observed = case
        .analysis
        .layers
        .replicas_of(case.partition.as_ref()?)
        .len();
    let factor = settings
        .topic(name)
        .map_or(observed, |topic| topic.replication.count());
    let needed = if case.proofs.contains(&Proven::Outage(Why::BelowMinIsr)) {
        settings.of_topic(name, MIN_ISR)?
    } else {
        1
    };
    if i64::try_from(factor) != Ok(needed) {
        return None;
    }
    let mut trial = Trial::new("replication factor", Some(factor.to_string()), Vec::new())
        .with_new_value(factor + 1);
    let Some((plan, topic)) = settings.plan.as_ref().zip(settings.topic(name)) else {
        return Some(trial);
    };
    trial.changes.push(match &topic.replication {
        Replication::Factor(_) => change(
            &format!("{}.replication", topic_path(settings, name)),
            factor,
            factor + 1,
        ),
        Replication::Assignment(rows) => {
            let ids = |row: &Vec<BrokerId>| row.iter().map(|broker| broker.0).collect::<Vec<_>>();
            let extended = |row: &Vec<i32>| {
                row.iter()
                    .copied()
                    .chain((1..).find(|id| !row.contains(id)))
                    .collect::<Vec<_>>()
            };
            let now: Vec<_> = rows.iter().map(ids).collect();
            let [then, now] = [now.iter().map(extended).collect(), now]
                .map(|rows: Vec<_>| format!("{rows:?}").replace(' ', ""));
            change(
                &format!("{}.assignment", topic_path(settings, name)),
                now,
                then,
            )
        }
    });
    let brokers = plan.cluster.layout.brokers().len();
    // A further replica needs a further broker.
    if factor >= brokers {
        trial.changes.push(match plan.cluster.layout {
            // The next odd number, so that the quorum also survives one more failure.
            Layout::Combined { .. } => change("cluster.nodes", brokers, (brokers + 1) | 1),
            Layout::Dedicated { .. } if !settings.counts_roles() => {
                change("cluster.nodes", brokers, brokers + 1)
            }
            Layout::Dedicated { .. } => change("cluster.brokers", brokers, brokers + 1),
        });
    }
    Some(trial)
}

pub(super) fn offsets_replicas(case: &Case<'_>) -> Option<Trial> {
    const FACTOR: &str = "offsets.topic.replication.factor";
    let plan = case.analysis.settings.plan.as_ref()?;
    let replicas = case
        .analysis
        .layers
        .internal_replicas(InternalTopic::Offsets)?;
    let brokers = plan.existing.as_ref().map_or_else(
        || plan.cluster.layout.brokers().len(),
        |existing| existing.brokers.len(),
    );
    let changes = vec![change(
        &format!("cluster.config.\"{FACTOR}\""),
        replicas,
        OFFSETS_REPLICAS,
    )];
    (replicas < OFFSETS_REPLICAS && brokers >= OFFSETS_REPLICAS)
        .then(|| Trial::new(FACTOR, Some(replicas.to_string()), changes))
}

pub(super) fn session_timeout(case: &Case<'_>) -> Option<Trial> {
    let settings = &case.analysis.settings;
    if settings.uses_zookeeper() {
        return None;
    }
    let halved = |now: i64| (now / 2).max(2_000);
    let mut trial = if_lower(case.on_brokers(settings.session_timeout(), halved))?;
    if let Some(session) = settings.of_brokers(settings.session_timeout()).map(halved) {
        trial.changes.extend(
            case.on_brokers(HEARTBEAT_INTERVAL, |now| {
                if 2 * now > session { session / 4 } else { now }
            })
            .changes,
        );
    }
    Some(trial)
}

pub(super) fn controlled_shutdown(case: &Case<'_>) -> Option<Trial> {
    let path = [("restart", "how"), ("rolling", "restart")]
        .into_iter()
        .find_map(|(action, key)| {
            let (at, arguments) = case.planned(action)?;
            let is_kill = arguments.get(key).is_none_or(|how| {
                how.as_str()
                    .is_some_and(|how| how.eq_ignore_ascii_case("kill"))
            });
            is_kill.then(|| format!("step.{at}.{action}.{key}"))
        })?;
    Some(Trial::new(
        "restart procedure",
        Some("kill".to_owned()),
        vec![change(&path, "kill", "stop")],
    ))
}

/// In ZooKeeper mode no setting governs the election: the first broker to create `/controller`
/// wins.
pub(super) fn quorum_fetch_timeout(case: &Case<'_>) -> Option<Trial> {
    if case.analysis.settings.uses_zookeeper() {
        return None;
    }
    if_lower(case.on_brokers(QUORUM_FETCH_TIMEOUT, |now| (now / 2).max(1_000)))
}

pub(super) fn more_controllers(case: &Case<'_>) -> Option<Trial> {
    let (voters, down) = case
        .analysis
        .layers
        .voters_down(&case.analysis.settings, &case.during_us);
    let path = match case.analysis.settings.plan.as_ref()?.cluster.layout {
        Layout::Combined { .. } => "cluster.nodes",
        Layout::Dedicated { .. } => "cluster.controllers",
    };
    let changes = vec![change(path, voters, 2 * down + 1)];
    (voters <= 2 * down).then(|| Trial::new("controllers", Some(voters.to_string()), changes))
}

pub(super) fn replica_lag(case: &Case<'_>) -> Option<Trial> {
    let settings = &case.analysis.settings;
    // Without a replica to spare, the removal only turns the wait into errors.
    let replicas = case
        .analysis
        .layers
        .replicas_of(case.partition.as_ref()?)
        .len();
    let has_spare = settings
        .of_topic(case.topic(), MIN_ISR)
        .is_none_or(|min_isr| replicas as i64 > min_isr);
    if !has_spare {
        return None;
    }
    if_lower(case.on_brokers(REPLICA_LAG, third))
}

pub(super) fn more_cpu(case: &Case<'_>) -> Option<Trial> {
    let (at, arguments) = case.planned("limit")?;
    let cpus = arguments.get("cpus")?.clone().try_into::<f64>().ok()?;
    let limited = &case.analysis.steps.get(case.step?)?.nodes;
    let used = case.analysis.signals.cores_used(case.node, &case.during_us);
    let changes = vec![change(
        &format!("step.{at}.limit.cpus"),
        cpus,
        (2.0 * cpus).max(0.5),
    )];
    let is_busy = used
        .iter()
        .any(|(node, used)| limited.contains(node) && *used >= BUSY_SHARE * cpus);
    is_busy.then(|| Trial::new("broker CPU limit", Some(cpus.to_string()), changes))
}

pub(super) fn larger_disk(case: &Case<'_>) -> Option<Trial> {
    let disk = case
        .analysis
        .settings
        .plan
        .as_ref()?
        .cluster
        .disk
        .filter(|disk| Some(disk.broker) == case.node)?;
    let mib = disk.size_bytes.div_ceil(1 << 20);
    let changes = vec![change(
        "cluster.disk.size",
        format!("{mib}MiB"),
        format!("{}MiB", 8 * mib),
    )];
    Some(Trial::new("disk size", Some(format!("{mib} MiB")), changes))
}

/// With the consumer protocol, the brokers have the timeout and its minimum. A session must hold
/// two heartbeats.
pub(super) fn group_session_timeout(case: &Case<'_>) -> Option<Trial> {
    const TIMEOUT: Property = property("group.consumer.session.timeout.ms", 45_000);
    const MINIMUM: Property = property("group.consumer.min.session.timeout.ms", 45_000);
    const HEARTBEAT: Property = property("group.consumer.heartbeat.interval.ms", 5_000);
    if case.protocol() != Some(GroupProtocol::Consumer) || !case.has_lost_member() {
        return None;
    }
    let settings = &case.analysis.settings;
    let lower = |now: i64| {
        (now / 3_000 * 1_000).max(settings.of_brokers(HEARTBEAT).map_or(now, |ms| 2 * ms))
    };
    let mut trial = if_lower(case.on_brokers(TIMEOUT, lower))?;
    trial.changes.extend(
        case.on_brokers(MINIMUM, |minimum| {
            settings.of_brokers(TIMEOUT).map_or(minimum, lower)
        })
        .changes,
    );
    Some(trial)
}
