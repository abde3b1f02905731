//! Limits inside the cluster: a broker's properties, its responses against its peers', and its own
//! metrics.

use super::metrics::BrokerUse;
use super::{Change, EXHAUSTED, Evidence, FEW_IN_FLIGHT, OFTEN, from_to, millis, percent};
use crate::incident::advice::topic_path;
use crate::load_test::model::{Limit, LimitKind};
use chaos_common::digits::named;
use chaos_common::ids::BrokerId;
use chaos_common::ordering::Order;
use chaos_recording::load_test::FOLLOWER_DELAY;

/// A broker stalls if the load adds this much to a request that needs no log.
const STALL_US: f64 = 10_000.0;
/// A broker stands out if it is this many times as slow as every other.
const OUTLIER: f64 = 3.0;
/// Flushes can limit a load if there is one for this many seconds of it.
const FLUSH_INTERVAL_SECONDS: f64 = 0.1;

/// The broker with the highest value, that value, and the highest of the others, if it stands out.
fn outlier(values: impl Iterator<Item = (BrokerId, f64)>) -> Option<(BrokerId, f64, f64)> {
    let mut values = Vec::from_iter(values);
    values.order_by(|first, other| other.1.total_cmp(&first.1));
    let [(node, highest), (_, next), ..] = values[..] else {
        return None;
    };
    (highest >= OUTLIER * next).then_some((node, highest, next))
}

impl Evidence<'_> {
    pub(super) fn cpu_limit(&self) -> Option<Limit> {
        let limits = self.analysis.load_test.configuration.broker_cpus.iter();
        let usages = limits.filter_map(|(node, cpus)| {
            Some((*node, self.observed().brokers.get(node)?.cores()?, cpus))
        });
        let exhausted =
            Vec::from_iter(usages.filter(|(_, cores, cpus)| *cores >= EXHAUSTED * **cpus));
        let (node, cores, cpus) = *exhausted.first()?;
        let raised = |(node, _, cpus): &(BrokerId, f64, &f64)| {
            let (_, path, _) = self
                .planned("limit", "cpus")
                .filter(|(nodes, ..)| nodes.contains(node))
                .last()?;
            Some(from_to(path, cpus, 4.0 * **cpus))
        };
        let mut changes = Vec::from_iter(exhausted.iter().filter_map(raised));
        changes.dedup_by(|first, other| first.0 == other.0);
        let evidence = format!("it used {cores:.2} cores, and its limit is {cpus}");
        let texts = [
            "Give it more CPU time.",
            "Spare capacity is idle at a lower load.",
        ];
        Some(Limit {
            broker: Some(node),
            ..self.found(
                LimitKind::BrokerCpu,
                evidence,
                "broker CPU limit",
                &changes,
                texts,
            )
        })
    }

    /// The brokers on which a topic property has a costly value, and the first such value.
    fn costly(
        &self,
        name: &str,
        is_costly: impl Fn(&str) -> bool,
    ) -> Option<(Vec<BrokerId>, &str)> {
        let (brokers, values): (Vec<_>, Vec<_>) = self
            .property(name)
            .filter(|(_, value)| is_costly(value))
            .unzip();
        Some((brokers, values.first()?))
    }

    /// `None` for a topic that the run has not created.
    fn topic_change(&self, name: &str, from: &str, to: &str) -> Option<Change> {
        let settings = &self.analysis.settings;
        let topic = settings.topic(self.group.topics.first()?.as_str())?;
        Some(from_to(
            format!(
                "{}.config.\"{name}\"",
                topic_path(settings, topic.name.as_str())
            ),
            from,
            to,
        ))
    }

    pub(super) fn recompression(&self) -> Option<Limit> {
        const NAME: &str = "compression.type";
        let client_codec = if self.group.compresses() {
            [NAME, "compression.codec"]
                .iter()
                .find_map(|name| self.group.config.get(*name))
        } else {
            None
        };
        let client_codec = client_codec.map_or("uncompressed", String::as_str);
        let (brokers, codec) =
            self.costly(NAME, |codec| codec != "producer" && codec != client_codec)?;
        let evidence = format!(
            "{NAME} is {codec} on {}, and the producers' batches are {client_codec}",
            named("broker", &brokers)
        );
        Some(
            self.lifted_by(
                LimitKind::Recompression,
                evidence,
                self.topic_change(NAME, codec, "producer").as_slice(),
            )
            .probable(),
        )
    }

    pub(super) fn flush(&self) -> Option<Limit> {
        let often = [
            ("flush.messages", self.test.written_per_second?),
            ("flush.ms", 1e3),
        ]
        .map(|(name, per_second)| {
            let is_often = |value: &str| {
                value
                    .parse()
                    .is_ok_and(|value: f64| value <= (FLUSH_INTERVAL_SECONDS * per_second).max(1.0))
            };
            Some((name, self.costly(name, is_often)?))
        });
        let (name, (brokers, value)) = often.iter().flatten().next()?;
        let never = i64::MAX.to_string();
        let changes = Vec::from_iter(
            often
                .iter()
                .flatten()
                .filter_map(|(name, (_, value))| self.topic_change(name, value, &never)),
        );
        let evidence = format!("{name} is {value} on {}", named("broker", brokers));
        Some(
            self.lifted_by(LimitKind::Flush, evidence, &changes)
                .probable(),
        )
    }

    /// The mean round trip of ApiVersions requests under load.
    fn loaded_round_trip_us(&self, node: BrokerId) -> Option<f64> {
        self.observed()
            .round_trips
            .get(&node)
            .filter(|(count, _)| *count > 0)
            .map(|(count, sum_us)| *sum_us as f64 / *count as f64)
    }

    /// What the load has added to each broker's round trip.
    fn delays_us(&self) -> impl Iterator<Item = (BrokerId, f64)> {
        let nodes = self.observed().round_trips.keys();
        nodes.filter_map(|node| {
            Some((
                *node,
                (self.loaded_round_trip_us(*node)? - self.idle_round_trip_us(*node)?).max(0.0),
            ))
        })
    }

    fn stall(&self, node: BrokerId) -> Option<String> {
        let loaded_us = self.loaded_round_trip_us(node)?;
        let idle_us = self.idle_round_trip_us(node)?;
        (loaded_us - idle_us >= STALL_US).then(|| {
            format!(
                "its ApiVersions responses took {} under load and {} idle",
                millis(loaded_us),
                millis(idle_us)
            )
        })
    }

    /// One broker is much slower than its peers, although the records are spread over all.
    pub(super) fn slow_broker(&self) -> Option<Limit> {
        if self
            .hot_partition()
            .or_else(|| self.few_partitions())
            .is_some()
        {
            return None;
        }
        let (node, _, others_us) = outlier(self.delays_us())?;
        let evidence = format!(
            "{}, while the load added at most {} on the others",
            self.stall(node)?,
            millis(others_us)
        );
        // The probe does not test the direction of the Fetch responses.
        if self.may_be_link_to(node) || self.unread().is_some() {
            let limit = Limit::of(
                LimitKind::Broker,
                format!("{evidence}; it could also be the link to it"),
            );
            return Some(Limit {
                broker: Some(node),
                ..limit.probable()
            });
        }
        Some(self.broker(node, evidence))
    }

    fn behind(&self, node: BrokerId) -> f64 {
        self.observed().behind.get(&node).copied().unwrap_or(0) as f64
            / self.observed().comparisons.max(1) as f64
    }

    /// The followers that were behind in most comparisons.
    pub(super) fn replication(&self) -> Option<Limit> {
        let brokers = Vec::from_iter(
            self.observed()
                .behind
                .keys()
                .copied()
                .filter(|node| self.behind(*node) >= 1.0 - OFTEN),
        );
        let least = brokers
            .iter()
            .map(|node| self.observed().behind[node])
            .min()?;
        let delay = FOLLOWER_DELAY.as_millis();
        let all = self.observed().comparisons;
        let evidence = format!(
            "the followers on {} were over {delay} ms behind in {least} of {all} checks",
            named("broker", &brokers)
        );
        let is_awaited = self.analysis.settings.waits_for_followers(&self.group.name)
            || self.test.read_per_second.is_some();
        let broker = if brokers.len() == 1 {
            brokers.first().copied()
        } else {
            None
        };
        is_awaited.then(|| Limit {
            broker,
            ..Limit::of(LimitKind::Replication, evidence)
        })
    }

    pub(super) fn slow_follower(&self) -> Option<Limit> {
        let (node, ..) = outlier(
            self.observed()
                .round_trips
                .keys()
                .map(|node| (*node, self.behind(*node))),
        )?;
        self.replication()
            .filter(|limit| limit.broker == Some(node))
    }

    fn use_of(&self, node: BrokerId) -> Option<BrokerUse> {
        BrokerUse::between(self.analysis.load_test.metrics.get(&node)?)
    }

    /// The requests waited inside the cluster, since the clients, their machine and the links are
    /// ruled out.
    pub(super) fn brokers(&self) -> Option<Limit> {
        let nodes = || self.observed().round_trips.keys().copied();
        let is_exhausted = |node: &BrokerId| {
            self.use_of(*node)
                .is_some_and(|used| used.has_exhausted_threads())
        };
        if let Some(node) = nodes().find(is_exhausted) {
            return Some(self.broker(node, String::new()));
        }
        let stalled = Vec::from_iter(nodes().filter_map(|node| Some((node, self.stall(node)?))));
        if let Some((node, evidence)) = stalled.first()
            && self.is_link_ruled_out()
        {
            let others = Vec::from_iter(stalled[1..].iter().map(|(node, _)| *node));
            let others = if others.is_empty() {
                String::new()
            } else {
                format!("; {} also responded slowly", named("broker", &others))
            };
            let limit = self.broker(*node, evidence.clone());
            return Some(Limit {
                evidence: format!("{}{others}", limit.evidence),
                ..limit
            });
        }
        if let Some(limit) = self.replication() {
            return Some(limit);
        }
        let (node, share) = self
            .in_flight()
            .filter(|(_, share)| *share >= FEW_IN_FLIGHT && self.is_link_ruled_out())?;
        if let Some(remote) = self
            .use_of(node)
            .and_then(|used| used.remote_share())
            .filter(|remote| *remote >= 1.0 - OFTEN)
        {
            let evidence = format!(
                "Produce requests on broker {node} waited for followers for {} of their time",
                percent(remote)
            );
            return Some(Limit::of(LimitKind::Replication, evidence));
        }
        let took = millis(self.produce_round_trip_us()?);
        let idle = millis(self.idle_round_trip_us(node)?);
        let evidence = format!(
            "Produce requests took {took}, against an idle round trip of {idle}, and broker \
             {node} had {} of the allowed ones in flight",
            percent(share)
        );
        // A leader also waits for its followers, so its requests do not show which broker is slow.
        Some(Limit {
            broker: if nodes().count() == 1 {
                Some(node)
            } else {
                None
            },
            ..self.broker(node, evidence).probable()
        })
    }

    /// A broker that is known to be slow, with the resource if its metrics show one.
    fn broker(&self, node: BrokerId, seen: String) -> Limit {
        let used = self.use_of(node).unwrap_or_default();
        let mut clauses = Vec::from_iter(
            Some(seen)
                .filter(|seen| !seen.is_empty())
                .into_iter()
                .chain(used.describe()),
        );
        let others = self
            .analysis
            .load_test
            .metrics
            .keys()
            .filter(|other| **other != node);
        let of_others = others
            .filter_map(|other| self.use_of(*other)?.handlers)
            .reduce(f64::max);
        clauses.extend(of_others.map(|share| {
            format!(
                "the others' request handlers were at most {} busy",
                percent(share)
            )
        }));
        let evidence = clauses.join("; ");
        let is_idle = |share: Option<f64>| share.is_some_and(|share| share < 1.0 - OFTEN);
        let has_idle_threads = is_idle(used.handlers) && is_idle(used.busiest_network_thread);
        let limit = match used.gc.filter(|share| *share >= OFTEN) {
            Some(share) => Limit::of(
                LimitKind::Broker,
                format!(
                    "garbage collection took {} of its time; {evidence}",
                    percent(share)
                ),
            ),
            None if used.has_exhausted_threads() => Limit::of(LimitKind::Broker, evidence),
            // A request that needs no disk has waited beside idle threads, so the process was not
            // running.
            None if has_idle_threads && self.stall(node).is_some() && self.is_link_ruled_out() => {
                Limit::of(LimitKind::BrokerCpu, evidence).probable()
            }
            None => {
                let hint = if used == BrokerUse::default() {
                    " without the broker's metrics"
                } else {
                    ""
                };
                Limit::of(
                    LimitKind::Broker,
                    format!("{evidence}; the resource is unknown{hint}"),
                )
            }
        };
        Limit {
            broker: Some(node),
            ..limit
        }
    }
}
