//! Estimates a run's records, connections, Metadata requests and memory from the plan alone, for
//! `chaos run --dry-run`.
//!
//! It uses the timeline's expected times and ignores the effects of steps.

use std::num::NonZeroU32;
use std::time::Duration;

use super::Scenario;
use chaos_model::{Active, EngineKind, Load, LoadProfile, ProducerSpec, RequesterGroup};

/// `metadata.max.age.ms` where a group does not set it.
const METADATA_MAX_AGE_MS: u64 = 300_000;

/// Estimates for a plan, before it runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Forecast {
    /// Number of nodes to start, including those that join later.
    pub nodes: usize,
    /// Sum of the nodes' memory limits, in bytes.
    pub memory_bytes: u64,
    /// Producer groups, in plan order.
    pub groups: Vec<GroupForecast>,
    /// Requester groups, in plan order.
    pub requesters: Vec<RequesterForecast>,
    /// Number of consumers, including the members of consumer groups.
    pub(crate) consumers: u64,
    /// Maximum number of consumer connections, for fetching and for metadata.
    pub(crate) consumer_connections_max: u64,
}

/// Estimates for a producer group.
#[derive(Clone, Debug, PartialEq)]
pub struct GroupForecast {
    /// The group's name.
    pub name: String,
    /// Number of producers.
    pub producers: u32,
    /// Number of clients that the producers send through.
    pub clients: u32,
    /// Records per second while the group sends; an upper bound in a closed loop. `None` if the
    /// rate is unlimited.
    pub records_per_second: Option<f64>,
    /// Value bytes per second. `None` if the rate is unlimited or the value size is unknown.
    pub bytes_per_second: Option<f64>,
    /// Expected duration of sending.
    pub sends_for: Duration,
    /// Records scheduled in that time. `None` if the number depends on throughput.
    pub records: Option<f64>,
    /// Maximum number of connections: each client may have one per broker, plus a bootstrap
    /// connection.
    pub connections_max: u64,
    /// Metadata requests in steady state, from each client's start to the end of the run: one per
    /// topic, plus the refreshes for `metadata.max.age.ms`. `None` if the client follows other
    /// rules.
    pub metadata_requests: Option<u64>,
}

/// Estimates for a requester group.
#[derive(Clone, Debug, PartialEq)]
pub struct RequesterForecast {
    /// The group's name.
    pub name: String,
    /// Number of requesters, each with one connection.
    pub requesters: u32,
    /// Metadata requests per second while the group is active.
    pub requests_per_second: f64,
    /// Metadata requests scheduled during the run.
    pub metadata_requests: f64,
}

impl Forecast {
    pub fn new(plan: &Scenario) -> Self {
        Self::until(plan, plan.timeline().end_at.expected)
    }

    /// For a load that ends after this time.
    pub fn until(plan: &Scenario, end: Duration) -> Self {
        let nodes = plan.cluster.layout.nodes().len() + usize::from(plan.cluster.joining);
        let brokers =
            (plan.cluster.layout.brokers().len() + usize::from(plan.cluster.joining)) as u64;
        // A member with `output` has a second client.
        let members: u64 = plan
            .groups
            .iter()
            .map(|group| u64::from(group.count) * (1 + u64::from(group.output.is_some())))
            .sum();
        let consumers: u64 = plan
            .consumers
            .iter()
            .map(|consumer| u64::from(consumer.clients()))
            .sum();
        Self {
            nodes,
            memory_bytes: plan.cluster.memory_bytes.saturating_mul(nodes as u64),
            groups: plan
                .producers
                .iter()
                .map(|group| producers(group, brokers, end))
                .collect(),
            requesters: plan
                .requesters
                .iter()
                .map(|group| requesters(group, end))
                .collect(),
            consumers: consumers + members,
            consumer_connections_max: consumers * brokers * 2 + members * (brokers + 2),
        }
    }

    /// Total number of clients of all kinds.
    pub fn clients(&self) -> u64 {
        let producers: u64 = self
            .groups
            .iter()
            .map(|group| u64::from(group.clients))
            .sum();
        producers
            + self.consumers
            + self
                .requesters
                .iter()
                .map(|group| u64::from(group.requesters))
                .sum::<u64>()
    }

    /// Maximum number of connections of all clients.
    pub fn connections_max(&self) -> u64 {
        let producers: u64 = self.groups.iter().map(|group| group.connections_max).sum();
        producers
            + self.consumer_connections_max
            + self
                .requesters
                .iter()
                .map(|group| u64::from(group.requesters))
                .sum::<u64>()
    }
}

fn producers(group: &ProducerSpec, brokers: u64, end: Duration) -> GroupForecast {
    let profile = &group.profile;
    let clients = group
        .share
        .map_or(group.count, |share| group.count.div_ceil(share.get()));
    let count = f64::from(group.count);
    let sends_for = within(&group.active, end);
    let sending = producer_seconds(group, profile, sends_for);
    let records_per_second = match group.load {
        Load::Open {
            rate_per_second, ..
        } => Some(rate_per_second * count),
        Load::Closed { every, .. } if !every.is_zero() => Some(count / every.as_secs_f64()),
        Load::Closed { .. } | Load::Max => None,
    };
    let scheduled = records_per_second
        .filter(|_| matches!(group.load, Load::Open { .. }))
        .map(|rate| rate / count * sending);
    GroupForecast {
        name: group.name.clone(),
        producers: group.count,
        clients,
        records_per_second,
        bytes_per_second: records_per_second
            .zip(group.mean_value_bytes())
            .map(|(rate, bytes)| rate * bytes),
        sends_for,
        records: scheduled
            .into_iter()
            .chain(profile.records.map(|records| records as f64))
            .reduce(f64::min),
        connections_max: u64::from(clients).saturating_mul(brokers + 1),
        metadata_requests: metadata_requests(
            group,
            profile.per_topic.map_or(group.topics.len() as u64, |_| 1),
            clients,
            end,
        ),
    }
}

/// When a producer starts, relative to the group's first producer.
fn start_of(group: &ProducerSpec, producer: u32) -> Duration {
    group
        .ramp
        .mul_f64(f64::from(producer) / f64::from(group.count.max(1)))
}

/// Total sending time of the group's producers at their full rate, in seconds.
fn producer_seconds(group: &ProducerSpec, profile: &LoadProfile, sends_for: Duration) -> f64 {
    if group.ramp.is_zero() {
        return f64::from(group.count) * profile.seconds_at_full_rate(sends_for);
    }
    (0..group.count)
        .map(|producer| {
            profile.seconds_at_full_rate(sends_for.saturating_sub(start_of(group, producer)))
        })
        .sum()
}

/// In steady state, a client sends one request per new topic and another whenever its metadata
/// expires, even if it is idle. It lives from the start of its first producer to the end of the
/// run.
fn metadata_requests(
    group: &ProducerSpec,
    topics: u64,
    clients: u32,
    end: Duration,
) -> Option<u64> {
    if group.engine == EngineKind::Librdkafka {
        return None;
    }
    let age_ms = match group.config.get("metadata.max.age.ms") {
        Some(text) => text.parse::<u64>().ok().filter(|age_ms| *age_ms > 0)?,
        None => METADATA_MAX_AGE_MS,
    };
    let of_client = |client: u32| {
        let created_at =
            group.active.from + start_of(group, client * group.share.map_or(1, NonZeroU32::get));
        let life = end.checked_sub(created_at).filter(|life| !life.is_zero())?;
        Some(u64::try_from(life.as_millis()).unwrap_or(u64::MAX) / age_ms + topics)
    };
    Some((0..clients).filter_map(of_client).sum())
}

fn requesters(group: &RequesterGroup, end: Duration) -> RequesterForecast {
    let requests_per_second = group.rate_per_second * f64::from(group.count);
    RequesterForecast {
        name: group.name.clone(),
        requesters: group.count,
        requests_per_second,
        metadata_requests: requests_per_second * within(&group.active, end).as_secs_f64(),
    }
}

/// How long a group is active during the run.
fn within(active: &Active, end: Duration) -> Duration {
    active
        .until
        .unwrap_or(end)
        .min(end)
        .saturating_sub(active.from)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 5 s + 10 s + 30 s without a step: 45 s of load.
    fn forecast(more: &str) -> Forecast {
        let topic = "[[topic]]\nname = \"orders\"\ncount = 2\npartitions = 1\nreplication = 1\n";
        let text = format!("name = \"x\"\n{topic}{more}");
        Forecast::new(
            &crate::read("x.toml", &text)
                .unwrap_or_else(|problems| panic!("{problems}"))
                .plan,
        )
    }

    fn group(more: &str) -> GroupForecast {
        forecast(&format!(
            "[[producers]]\nname = \"g\"\ntopics = [\"orders\"]\n{more}"
        ))
        .groups
        .remove(0)
    }

    #[test]
    fn an_open_loop_is_known() {
        let group = group(
            "count = 10\nshare = 4\nrate = \"20/s\"\nactive = { from = \"5s\", until = \"25s\" }\n",
        );
        assert_eq!((group.producers, group.clients), (10, 3));
        assert_eq!(
            (group.records_per_second, group.bytes_per_second),
            (Some(200.0), Some(20_000.0))
        );
        assert_eq!(
            (group.sends_for, group.records),
            (Duration::from_secs(20), Some(4_000.0))
        );
        assert_eq!(
            group.connections_max,
            3 * 4,
            "three brokers and the bootstrap list"
        );
    }

    #[test]
    fn what_depends_on_the_brokers_is_unknown() {
        let fast = group("rate = \"max\"\n");
        assert_eq!(
            (fast.records_per_second, fast.bytes_per_second, fast.records),
            (None, None, None)
        );
        let closed = group("count = 2\nclosed = { wait = \"4s\", every = \"100ms\" }\n");
        assert_eq!(
            (closed.records_per_second, closed.records),
            (Some(20.0), None),
            "an upper bound, and no count"
        );
        assert_eq!(
            group("closed = { wait = \"4s\" }\n").records_per_second,
            None
        );
    }

    #[test]
    fn each_client_requests_its_topics_and_refreshes_periodically() {
        assert_eq!(
            group("rate = \"1/s\"\n").metadata_requests,
            Some(2),
            "two topics, and 45 s are less than five minutes"
        );
        let often =
            group("count = 3\nrate = \"1/s\"\nconfig = { \"metadata.max.age.ms\" = 2000 }\n");
        assert_eq!(often.metadata_requests, Some(3 * (2 + 22)));
        assert_eq!(
            group("engine = \"librdkafka\"\nrate = \"1/s\"\n").metadata_requests,
            None
        );
    }

    #[test]
    fn producers_that_start_later_send_fewer_records_and_requests() {
        let late = "active = { from = \"25s\" }\nconfig = { \"metadata.max.age.ms\" = 2000 }\n";
        let group = group(&format!("count = 4\nrate = \"5/s\"\nramp = \"8s\"\n{late}"));
        // They live for 20, 18, 16 and 14 s of the 45 s.
        assert_eq!(
            (group.sends_for, group.records),
            (Duration::from_secs(20), Some(5.0 * 68.0))
        );
        assert_eq!(group.metadata_requests, Some(10 + 9 + 8 + 7 + 4 * 2));
        // The last two would start after the end.
        let beyond = self::group(&format!(
            "count = 4\nrate = \"5/s\"\nramp = \"40s\"\n{late}"
        ));
        assert_eq!(
            (beyond.records, beyond.metadata_requests),
            (Some(5.0 * 30.0), Some(10 + 5 + 2 * 2))
        );
    }

    #[test]
    fn requesters_and_added_nodes_are_counted() {
        let producers = "[[producers]]\nname = \"g\"\ntopics = [\"orders\"]\nrate = \"1/s\"\n";
        let requesters = "[[requesters]]\nname = \"storm\"\ncount = 4\nrate = \"5/s\"\nlist = \
                          \"all\"\nactive = { from = \"40s\" }\n";
        let step = "[[step]]\nat = \"0s\"\nadd-broker = {}\n";
        let forecast = forecast(&format!("{producers}{requesters}{step}"));
        assert_eq!(
            (forecast.nodes, forecast.memory_bytes),
            (4, 4 * (768 << 20))
        );
        assert_eq!((forecast.clients(), forecast.connections_max()), (5, 5 + 4));
        let storm = &forecast.requesters[0];
        // The new broker is seen after 8 s.
        assert_eq!(
            (storm.requests_per_second, storm.metadata_requests),
            (20.0, 20.0 * 13.0)
        );
    }
}
