//! Limits inside the cluster: a broker's properties, its responses against its peers', and its own metrics.

use super::metrics::BrokerUse;
use super::{Change, EXHAUSTED, Evidence, FEW_IN_FLIGHT, OFTEN, from_to, millis, percent};
use crate::analyze::incident::advice::topic_path;
use crate::analyze::load_test::model::{Limit, LimitKind};
use crate::digits::named;
use crate::ids::BrokerId;
use crate::ordering::Order;
use crate::record::load_test::FOLLOWER_DELAY;

/// A broker stalls if the load adds this much to a request that needs no log.
const STALL_US: f64 = 10_000.0;
/// A broker stands out if it is this many times as slow as every other.
const OUTLIER: f64 = 3.0;
/// Flushes can limit a load if there is one for this many seconds of it.
const FLUSH_INTERVAL_SECONDS: f64 = 0.1;

/// The broker with the highest value, that value, and the highest of the others, if it stands out.
fn outlier(values: impl Iterator<Item = (BrokerId, f64)>) -> Option<(BrokerId, f64, f64)> {
    let mut values = Vec::from_iter(values);
    values.order_by(|one, other| other.1.total_cmp(&one.1));
    let [(node, highest), (_, next), ..] = values[..] else { return None };
    (highest >= OUTLIER * next).then_some((node, highest, next))
}

impl Evidence<'_> {
    pub(super) fn cpu_limit(&self) -> Option<Limit> {
        let limits = self.analysis.load_test.configuration.broker_cpus.iter();
        let usages = limits.filter_map(|(node, cpus)| Some((*node, self.observed().brokers.get(node)?.cores()?, cpus)));
        let exhausted = Vec::from_iter(usages.filter(|(_, cores, cpus)| *cores >= EXHAUSTED * **cpus));
        let (node, cores, cpus) = *exhausted.first()?;
        let raised = |(node, _, cpus): &(BrokerId, f64, &f64)| {
            let (_, path, _) = self.planned("limit", "cpus").filter(|(nodes, ..)| nodes.contains(node)).last()?;
            Some(from_to(path, cpus, 4.0 * **cpus))
        };
        let mut changes = Vec::from_iter(exhausted.iter().filter_map(raised));
        changes.dedup_by(|one, other| one.0 == other.0);
        let evidence = format!("it used {cores:.2} cores, and its limit is {cpus}");
        let texts = ["Give it more CPU time, or send larger batches.", "Spare capacity is idle at a lower load."];
        let limit = self.found(LimitKind::BrokerCpu, evidence, "broker CPU limit", &changes, texts);
        Some(Limit { broker: Some(node), ..limit.suggesting(LimitKind::Batching, Some("Give it more CPU time.")) })
    }

    /// The brokers on which a topic property has a costly value, and the first such value.
    fn costly(&self, name: &str, is_costly: impl Fn(&str) -> bool) -> Option<(Vec<BrokerId>, &str)> {
        let (brokers, values): (Vec<_>, Vec<_>) = self.property(name).filter(|(_, value)| is_costly(value)).unzip();
        Some((brokers, values.first()?))
    }

    /// `None` for a topic that the run has not created.
    fn topic_change(&self, name: &str, from: &str, to: &str) -> Option<Change> {
        let settings = &self.analysis.settings;
        let topic = settings.topic(self.group.topics.first()?.as_str())?;
        Some(from_to(format!("{}.config.\"{name}\"", topic_path(settings, topic.name.as_str())), from, to))
    }

    pub(super) fn recompression(&self) -> Option<Limit> {
        const NAME: &str = "compression.type";
        let own =
            if self.group.compresses() { [NAME, "compression.codec"].iter().find_map(|name| self.group.config.get(*name)) } else { None };
        let own = own.map_or("uncompressed", String::as_str);
        let (brokers, codec) = self.costly(NAME, |codec| codec != "producer" && codec != own)?;
        let evidence = format!("{NAME} is {codec} on {}, and the producers' batches are {own}", named("broker", &brokers));
        let texts = ["Set it to `producer`, or use the same codec in the producers.", "The producers then pay for any compression."];
        Some(self.found(LimitKind::Recompression, evidence, NAME, self.topic_change(NAME, codec, "producer").as_slice(), texts).probable())
    }

    pub(super) fn flush(&self) -> Option<Limit> {
        let often = [("flush.messages", self.test.written_per_second?), ("flush.ms", 1e3)].map(|(name, per_second)| {
            let is_often = |value: &str| value.parse().is_ok_and(|value: f64| value <= (FLUSH_INTERVAL_SECONDS * per_second).max(1.0));
            Some((name, self.costly(name, is_often)?))
        });
        let (name, (brokers, value)) = often.iter().flatten().next()?;
        let never = i64::MAX.to_string();
        let changes = Vec::from_iter(often.iter().flatten().filter_map(|(name, (_, value))| self.topic_change(name, value, &never)));
        let evidence = format!("{name} is {value} on {}", named("broker", brokers));
        let texts = [
            "Use faster disks or larger batches. Raise it only if replication alone may protect the records.",
            "Without flushes, a power loss on all replicas loses acknowledged records.",
        ];
        let otherwise = "Use faster disks. Raise it only if replication alone may protect the records.";
        Some(self.found(LimitKind::Flush, evidence, name, &changes, texts).suggesting(LimitKind::Batching, Some(otherwise)).probable())
    }

    /// The mean round trip of ApiVersions requests under load.
    fn loaded_round_trip_us(&self, node: BrokerId) -> Option<f64> {
        self.observed().round_trips.get(&node).filter(|(count, _)| *count > 0).map(|(count, sum_us)| *sum_us as f64 / *count as f64)
    }

    /// What the load has added to each broker's round trip.
    fn delays_us(&self) -> impl Iterator<Item = (BrokerId, f64)> {
        let nodes = self.observed().round_trips.keys();
        nodes.filter_map(|node| Some((*node, (self.loaded_round_trip_us(*node)? - self.idle_round_trip_us(*node)?).max(0.0))))
    }

    fn stall(&self, node: BrokerId) -> Option<String> {
        let (loaded_us, idle_us) = (self.loaded_round_trip_us(node)?, self.idle_round_trip_us(node)?);
        (loaded_us - idle_us >= STALL_US)
            .then(|| format!("its ApiVersions responses took {} under load and {} idle", millis(loaded_us), millis(idle_us)))
    }

    /// One broker is much slower than its peers, although the records are spread over all.
    pub(super) fn slow_broker(&self) -> Option<Limit> {
        if self.hot_partition().or_else(|| self.few_partitions()).is_some() {
            return None;
        }
        let (node, _, others_us) = outlier(self.delays_us())?;
        let evidence = format!("{}, while the load added at most {} on the others", self.stall(node)?, millis(others_us));
        // The probe does not test the direction of the Fetch responses.
        if self.may_be_link_to(node) || self.unread().is_some() {
            let limit = Limit::of(LimitKind::Broker, format!("{evidence}; it could also be the link to it"));
            return Some(Limit { broker: Some(node), ..limit.probable() });
        }
        Some(self.broker(node, evidence))
    }

    fn behind(&self, node: BrokerId) -> f64 {
        self.observed().behind.get(&node).copied().unwrap_or(0) as f64 / self.observed().comparisons.max(1) as f64
    }

    /// The followers that were behind in most comparisons.
    pub(super) fn replication(&self) -> Option<Limit> {
        let brokers = Vec::from_iter(self.observed().behind.keys().copied().filter(|node| self.behind(*node) >= 1.0 - OFTEN));
        let least = brokers.iter().map(|node| self.observed().behind[node]).min()?;
        let (delay, all) = (FOLLOWER_DELAY.as_millis(), self.observed().comparisons);
        let evidence = format!("the followers on {} were over {delay} ms behind in {least} of {all} checks", named("broker", &brokers));
        let is_awaited = self.analysis.settings.waits_for_followers(&self.group.name) || self.test.read_per_second.is_some();
        is_awaited.then(|| Limit { broker: if brokers.len() == 1 { brokers.first().copied() } else { None }, ..self.followers(evidence) })
    }

    fn followers(&self, evidence: String) -> Limit {
        let texts = [
            "Check their links, disks, replication throttles and replica.fetch settings, or raise num.replica.fetchers.",
            "Each fetcher is a thread and a connection on the follower.",
        ];
        self.found(LimitKind::Replication, evidence, "followers", &[], texts)
    }

    pub(super) fn slow_follower(&self) -> Option<Limit> {
        let (node, ..) = outlier(self.observed().round_trips.keys().map(|node| (*node, self.behind(*node))))?;
        self.replication().filter(|limit| limit.broker == Some(node))
    }

    fn use_of(&self, node: BrokerId) -> Option<BrokerUse> {
        BrokerUse::between(self.analysis.load_test.metrics.get(&node)?)
    }

    /// The requests waited inside the cluster, since the clients, their machine and the links are ruled out.
    pub(super) fn brokers(&self) -> Option<Limit> {
        let nodes = || self.observed().round_trips.keys().copied();
        let is_exhausted = |node: &BrokerId| self.use_of(*node).is_some_and(|used| exhausted_threads(&used).is_some());
        if let Some(node) = nodes().find(is_exhausted) {
            return Some(self.broker(node, String::new()));
        }
        let stalled = Vec::from_iter(nodes().filter_map(|node| Some((node, self.stall(node)?))));
        if let Some((node, evidence)) = stalled.first()
            && self.is_link_ruled_out()
        {
            let others = Vec::from_iter(stalled[1..].iter().map(|(node, _)| *node));
            let others = if others.is_empty() { String::new() } else { format!("; {} also responded slowly", named("broker", &others)) };
            let limit = self.broker(*node, evidence.clone());
            return Some(Limit { evidence: format!("{}{others}", limit.evidence), ..limit });
        }
        if let Some(limit) = self.replication() {
            return Some(limit);
        }
        let (node, share) = self.in_flight().filter(|(_, share)| *share >= FEW_IN_FLIGHT && self.is_link_ruled_out())?;
        if let Some(remote) = self.use_of(node).and_then(|used| used.remote_share()).filter(|remote| *remote >= 1.0 - OFTEN) {
            return Some(
                self.followers(format!("Produce requests on broker {node} waited for followers for {} of their time", percent(remote))),
            );
        }
        let (took, idle) = (millis(self.produce_round_trip_us()?), millis(self.idle_round_trip_us(node)?));
        let evidence = format!(
            "Produce requests took {took}, against an idle round trip of {idle}, and broker {node} had {} of the allowed ones in flight",
            percent(share)
        );
        // A leader also waits for its followers, so its requests do not show which broker is slow.
        Some(Limit {
            broker: if nodes().count() == 1 { Some(node) } else { None },
            ..self.with_larger_batches(self.broker(node, evidence).probable())
        })
    }

    /// A broker that is known to be slow, with the resource if its metrics show one.
    fn broker(&self, node: BrokerId, seen: String) -> Limit {
        let used = self.use_of(node).unwrap_or_default();
        let mut clauses = Vec::from_iter(Some(seen).filter(|seen| !seen.is_empty()).into_iter().chain(used.describe()));
        let others = self.analysis.load_test.metrics.keys().filter(|other| **other != node);
        let of_others = others.filter_map(|other| self.use_of(*other)?.handlers).reduce(f64::max);
        clauses.extend(of_others.map(|share| format!("the others' request handlers were at most {} busy", percent(share))));
        let evidence = clauses.join("; ");
        let limit = if let Some(share) = used.gc.filter(|share| *share >= OFTEN) {
            let texts = ["Check its heap size and its CPU limit.", "A larger heap leaves less memory for the page cache."];
            self.found(LimitKind::Broker, format!("garbage collection took {} of its time; {evidence}", percent(share)), "heap", &[], texts)
        } else if let Some(setting) = exhausted_threads(&used) {
            let texts =
                ["Raise it if the broker has idle cores and disks, and otherwise add brokers.", "More threads compete for the same CPUs."];
            self.found(LimitKind::Broker, evidence, setting, &[], texts)
        } else if self.stall(node).is_some() && used.handlers.is_some_and(|share| share < 1.0 - OFTEN) && self.is_link_ruled_out() {
            if used.busiest_network_thread.is_some_and(|share| share < 1.0 - OFTEN) {
                // A request that needs no disk has waited beside idle threads, so the process was not running.
                let texts = ["Check its CPU limit, and what else runs on its machine.", "Spare capacity is idle at a lower load."];
                self.found(LimitKind::BrokerCpu, evidence, "broker CPU", &[], texts).probable()
            } else {
                let texts = [
                    "Check its CPU limit, and whether a network thread of the clients' listener is always busy.",
                    "A connection uses one thread, so more num.network.threads help only with several clients.",
                ];
                self.found(LimitKind::Broker, evidence, "CPU or network threads", &[], texts)
            }
        } else {
            let hint = if used == BrokerUse::default() { " without the broker's metrics" } else { "" };
            Limit::of(LimitKind::Broker, format!("{evidence}; the resource is unknown{hint}"))
        };
        Limit { broker: Some(node), ..limit }
    }
}

/// The property that sizes a thread pool without idle time.
fn exhausted_threads(used: &BrokerUse) -> Option<&'static str> {
    let pools = [("num.io.threads", used.handlers), ("num.network.threads", used.network_threads)];
    pools.into_iter().find(|(_, share)| share.is_some_and(|share| share >= EXHAUSTED)).map(|(setting, _)| setting)
}
