//! The plan of `chaos bench`: one group of producers, and consumers that follow them. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use toml_edit::{InlineTable, Value};

use super::Scenario;
use super::units::{RATE_MAX, show_duration, show_size};
use chaos_common::ids::BrokerId;
use chaos_config::properties::{Scope, consumer_config, is_security, producer_config};
use chaos_model::EngineKind;
use chaos_model::secret::is_secret;

const TOPIC: &str = "bench";
const PRODUCERS: &str = "writer";
const CONSUMERS: &str = "reader";
const PARTITIONS_PER_BROKER: usize = 2;
const REPLICAS: usize = 3;
/// What the benchmark tries. The largest batch is below a broker's default `message.max.bytes`.
const TRIED_BATCH_BYTES: [u32; 2] = [262_144, 1_000_000];
const TRIED_FETCH_BYTES: u32 = 8 << 20;
const TRIED_CLIENTS: [u32; 6] = [2, 4, 8, 16, 32, 64];
const TRIED_PARTITIONS_PER_BROKER: [usize; 2] = [8, 32];
/// A JVM needs about this long to compile the code that serves the load.
const WARMUP: Duration = Duration::from_secs(12);
const DURATION: Duration = Duration::from_secs(5);
/// A fixed rate must last longer to show a queue that grows slowly.
const DURATION_AT_FIXED_RATE: Duration = Duration::from_secs(20);
/// For a run that ends with its work.
const UNLIMITED: Duration = Duration::from_secs(12 * 3_600);

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum TotalRate {
    Max,
    PerSecond(f64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Owner {
    Producer,
    Consumer,
    Topic,
}

#[derive(Clone, Debug)]
pub struct Workload {
    pub name: String,
    pub(crate) topics: u32,
    /// Replaces the topics that the run would create.
    pub existing_topic: Option<String>,
    pub partitions: Option<u32>,
    pub(crate) replicas: Option<usize>,
    /// For each topic.
    pub producers: u32,
    /// For each topic and group.
    pub consumers: u32,
    pub groups: u32,
    pub engine: EngineKind,
    pub size_bytes: u64,
    /// Its lines are the values, in place of random ones of `size_bytes`.
    pub payload_file: Option<String>,
    pub keys: Option<u32>,
    pub(crate) compression_ratio: Option<f64>,
    /// `None`: the benchmark searches for it, and begins at the maximum.
    pub rate: Option<TotalRate>,
    pub records: Option<u64>,
    pub backlog_bytes: Option<u64>,
    pub warmup: Option<Duration>,
    pub duration: Option<Duration>,
    /// Whether the user has chosen the number of producers, and that of consumers.
    pub has_given_counts: [bool; 2],
    properties: BTreeMap<(Owner, String), String>,
}

impl Default for Workload {
    fn default() -> Self {
        Self {
            name: TOPIC.to_owned(),
            topics: 1,
            existing_topic: None,
            partitions: None,
            replicas: None,
            producers: 1,
            consumers: 1,
            groups: 1,
            engine: EngineKind::Native,
            size_bytes: 1_024,
            payload_file: None,
            keys: None,
            compression_ratio: None,
            rate: None,
            records: None,
            backlog_bytes: None,
            warmup: None,
            duration: None,
            has_given_counts: [false; 2],
            properties: BTreeMap::new(),
        }
    }
}

impl Workload {
    /// A name without `producer.`, `consumer.` or `topic.` before it goes to the producers, unless
    /// only consumers have it or run. `client.rack` goes to both.
    ///
    /// # Errors
    /// Why the property cannot be set here. The text does not contain the value.
    pub fn set_property(&mut self, name: &str, value: &str) -> Result<(), String> {
        let prefixes = [
            ("producer.", Owner::Producer),
            ("consumer.", Owner::Consumer),
            ("topic.", Owner::Topic),
        ];
        let is_librdkafka =
            self.engine == EngineKind::Librdkafka && name.starts_with("topic.metadata.");
        let prefixed = prefixes.into_iter().find_map(|(prefix, owner)| {
            Some((owner, name.strip_prefix(prefix).filter(|_| !is_librdkafka)?))
        });
        let is_of_consumers =
            self.producers == 0 || (consumer_config::exists(name) && !self.producers_have(name));
        let (owner, name) = prefixed.unwrap_or((
            if is_of_consumers {
                Owner::Consumer
            } else {
                Owner::Producer
            },
            name,
        ));
        if is_security(name) || is_secret(name) {
            return Err(format!(
                "`{name}` is a security setting; put it in the file of --command-config"
            ));
        } else if name == "bootstrap.servers" {
            return Err(format!("`{name}` selects no cluster; use --bootstrap"));
        } else if name == "client.id" || name.ends_with("serializer") {
            return Err(format!("`{name}` is set by chaos"));
        }
        self.properties
            .insert((owner, name.to_owned()), value.to_owned());
        // It says where all clients are, and consumers need it to fetch from followers.
        if name == "client.rack" && prefixed.is_none() {
            self.properties
                .insert((Owner::Consumer, name.to_owned()), value.to_owned());
        }
        Ok(())
    }

    /// librdkafka's producers also accept some names that only Java's consumers have.
    pub(super) fn producers_have(&self, name: &str) -> bool {
        let scope = Scope::Producer(self.engine);
        let (name, _) = scope.canonical(name, "");
        producer_config::setting(&name).is_some() || scope.unavailable(&name, "").is_none()
    }

    /// Whether the run ends when its records are sent or read, and not after a time.
    pub fn ends_with_its_work(&self) -> bool {
        self.records.is_some() || self.backlog_bytes.is_some() || self.producers == 0
    }

    /// Whether it leaves nothing to search for.
    pub fn is_one_run(&self) -> bool {
        self.ends_with_its_work() || matches!(self.rate, Some(TotalRate::PerSecond(_)))
    }

    /// The warm-up and the measured time of the plan.
    pub fn phases(&self) -> [Duration; 2] {
        match self.rate {
            _ if self.ends_with_its_work() && self.backlog_bytes.is_none() => {
                [Duration::ZERO, self.duration.unwrap_or(UNLIMITED)]
            }
            _ if self.ends_with_its_work() => [
                self.warmup.unwrap_or(Duration::ZERO),
                self.duration.unwrap_or(UNLIMITED),
            ],
            Some(TotalRate::PerSecond(_)) => [
                self.warmup.unwrap_or(WARMUP),
                self.duration.unwrap_or(DURATION_AT_FIXED_RATE),
            ],
            _ => [
                self.warmup.unwrap_or(WARMUP),
                self.duration.unwrap_or(DURATION),
            ],
        }
    }

    /// The plan of one run. With steps, which set limits, the time is measured after them.
    pub fn text(
        &self,
        brokers: usize,
        rate: TotalRate,
        [warmup, duration]: [Duration; 2],
        has_steps: bool,
    ) -> String {
        let mut text = format!("name = {}\n\n[cluster]\n", Value::from(&self.name));
        text += "# The brokers free the disk space of one run before the next.\nconfig = { \
                 \"log.segment.delete.delay.ms\" = 1000 }\n";
        let topics = match &self.existing_topic {
            Some(name) => format!("existing-topics = [{}]", Value::from(name)),
            None => {
                text += &self.topic(brokers);
                format!("topics = [\"{TOPIC}\"]")
            }
        };
        if self.producers > 0 {
            text.push_str(&self.producers(&topics, rate));
        }
        if self.consumers > 0 && self.groups > 0 {
            text.push_str(&self.consumers(&topics));
        }
        let second = Duration::from_secs(1);
        let phases = if has_steps {
            [warmup, second, (duration * 3 / 2 + second).min(UNLIMITED)]
        } else {
            [warmup, duration, Duration::ZERO]
        };
        let [warmup, steady, recovery] = phases.map(show_duration);
        text + &format!(
            "\n[phases]\nwarmup = \"{warmup}\"\nsteady = \"{steady}\"\nrecovery = \"{recovery}\"\n"
        )
    }

    fn topic(&self, brokers: usize) -> String {
        let replicas = self.replicas.unwrap_or(brokers.min(REPLICAS));
        let partitions = self
            .partitions
            .map_or(PARTITIONS_PER_BROKER * brokers, |partitions| {
                partitions as usize
            });
        let count = if self.topics == 1 {
            String::new()
        } else {
            format!("count = {}\n", self.topics)
        };
        format!(
            "\n[[topic]]\nname = \"{TOPIC}\"\n{count}partitions = {partitions}\nreplication = \
             {replicas}\n{}",
            self.config(Owner::Topic)
        )
    }

    fn producers(&self, topics: &str, rate: TotalRate) -> String {
        let clients = f64::from(self.producers) * f64::from(self.topics);
        let (share, rate) = match rate {
            TotalRate::Max => (1, "max".to_owned()),
            TotalRate::PerSecond(rate) => divide(rate / clients),
        };
        let mut record = InlineTable::new();
        if let Some(path) = &self.payload_file {
            record.extend([("file", path.as_str()), ("format", "lines")]);
        } else {
            record.extend([("size", show_size(self.size_bytes))]);
            record.extend(
                self.compression_ratio
                    .map(|ratio| ("compression-ratio", ratio)),
            );
        }
        record.extend(self.keys.map(|keys| ("keys", i64::from(keys))));
        let lines = [
            Some(format!(
                "{} = {}",
                if self.topics == 1 {
                    "count"
                } else {
                    "per-topic"
                },
                u64::from(self.producers) * u64::from(share)
            )),
            (share > 1).then(|| format!("share = {share}")),
            (self.engine != EngineKind::Native)
                .then(|| format!("engine = \"{}\"", self.engine.name())),
            Some(format!("{topics}\nrate = \"{rate}\"")),
            self.records.map(|records| format!("records = {records}")),
            Some(format!("record = {record}")),
        ];
        format!(
            "\n[[producers]]\nname = \"{PRODUCERS}\"\n{}{}",
            joined(lines),
            self.config(Owner::Producer)
        )
    }

    fn consumers(&self, topics: &str) -> String {
        let lines = [
            Some(format!(
                "count = {}\n{topics}",
                u64::from(self.consumers) * u64::from(self.topics)
            )),
            (self.groups > 1).then(|| format!("fan-out = {}", self.groups)),
            (self.engine == EngineKind::Java).then(|| "engine = \"java\"".to_owned()),
            self.backlog_bytes
                .map(|bytes| format!("backlog = \"{}\"", show_size(bytes))),
        ];
        format!(
            "\n[[consumers]]\nname = \"{CONSUMERS}\"\n{}{}",
            joined(lines),
            self.config(Owner::Consumer)
        )
    }

    fn config(&self, owner: Owner) -> String {
        let owned = self
            .properties
            .iter()
            .filter(|((property_owner, _), _)| *property_owner == owner);
        let config = InlineTable::from_iter(owned.map(|((_, name), value)| (name, value)));
        if config.is_empty() {
            String::new()
        } else {
            format!("config = {config}\n")
        }
    }

    /// Rising batch sizes, fetch sizes, and numbers of clients and partitions, as assignments of
    /// `--set`. Given numbers stay.
    pub fn tunings(&self, brokers: usize) -> [Vec<Vec<String>>; 4] {
        // librdkafka's default is the largest size already.
        let has_size = self.engine == EngineKind::Librdkafka;
        let batches = TRIED_BATCH_BYTES.map(|size| {
            Vec::from_iter(
                (!has_size).then(|| format!("producers.{PRODUCERS}.config.\"batch.size\"={size}")),
            )
        });
        let clients = TRIED_CLIENTS.map(|count| {
            let producers =
                (!self.has_given_counts[0]).then(|| format!("producers.{PRODUCERS}.count={count}"));
            let consumers = (!self.has_given_counts[1] && self.groups > 0)
                .then(|| format!("consumers.{CONSUMERS}.count={count}"));
            producers.into_iter().chain(consumers).collect()
        });
        let is_open = self.partitions.is_none() && self.existing_topic.is_none();
        let partitions = TRIED_PARTITIONS_PER_BROKER.map(|each| {
            Vec::from_iter(is_open.then(|| format!("topic.{TOPIC}.partitions={}", each * brokers)))
        });
        let fetches = vec![format!(
            "consumers.{CONSUMERS}.config.\"max.partition.fetch.bytes\"={TRIED_FETCH_BYTES}"
        )];
        [
            batches.into(),
            vec![fetches],
            clients.into(),
            partitions.into(),
        ]
    }

    /// The properties of clients or topics that the plan does not have.
    pub fn unused_properties(&self) -> impl Iterator<Item = &str> {
        let is_unused = |owner: Owner| match owner {
            Owner::Producer => self.producers == 0,
            Owner::Consumer => self.consumers == 0 || self.groups == 0,
            Owner::Topic => self.existing_topic.is_some(),
        };
        self.properties
            .keys()
            .filter(move |(owner, _)| is_unused(*owner))
            .map(|(_, name)| name.as_str())
    }
}

/// A producer's rate has a maximum, so several share a client for a higher one. Returns their
/// number, and the rate of each.
fn divide(rate_of_client: f64) -> (u32, String) {
    let producers = (rate_of_client / RATE_MAX).ceil();
    (
        producers as u32,
        format!(
            "{}/s",
            ((rate_of_client / producers * 1e6).round() / 1e6).max(1e-6)
        ),
    )
}

fn joined<const N: usize>(lines: [Option<String>; N]) -> String {
    lines
        .into_iter()
        .flatten()
        .map(|line| line + "\n")
        .collect()
}

/// The assignments that divide a total rate among the clients of a plan's producers, whatever has
/// set their number.
pub fn total_rate(plan: &Scenario, rate: u64) -> Vec<String> {
    let Some(group) = plan.producers.first() else {
        return Vec::new();
    };
    let (factor, rate) = divide(rate as f64 / f64::from(group.count));
    let mut assignments = vec![format!("rate={rate}")];
    if factor > 1 {
        let (key, count) = group
            .profile
            .per_topic
            .map_or(("count", group.count), |count| ("per-topic", count.get()));
        assignments.extend([
            format!("{key}={}", count * factor),
            format!("share={}", group.share.map_or(1, u32::from) * factor),
        ]);
    }
    assignments
        .iter()
        .map(|assignment| format!("producers.0.{assignment}"))
        .collect()
}

/// The assignments that stop a broker for a while, and then wait for it to catch up.
pub fn broker_down(broker: BrokerId, down: Duration, catch_up: Option<Duration>) -> [String; 2] {
    let down = show_duration(down);
    let restart = format!(
        "{{ at = '0s', restart = {{ broker = {broker}, how = 'stop', down = '{down}' }} }}"
    );
    let wait = catch_up.map(|within| {
        format!(
            ", {{ at = '{down}', wait = {{ for = 'isr-full', within = '{}' }} }}",
            show_duration(within)
        )
    });
    [
        format!("step=[{restart}{}]", wait.unwrap_or_default()),
        "phases.recovery=1s".to_owned(),
    ]
}

/// The assignment of `--set` that stops the producers after this many records.
pub fn record_limit(records: u64) -> String {
    format!("producers.{PRODUCERS}.records={records}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::forecast::Forecast;

    #[test]
    fn the_total_rate_is_divided_among_the_clients_of_all_topics() {
        for (topics, producers, rate) in [
            (1, 1, 50_000.0),
            (1, 2, 5_000_000.0),
            (10, 4, 1_000.0),
            (2, 1, 2_000_002.0),
        ] {
            let workload = Workload {
                topics,
                producers,
                ..Workload::default()
            };
            let text = workload.text(3, TotalRate::PerSecond(rate), workload.phases(), false);
            let plan = crate::read("p.toml", &text)
                .unwrap_or_else(|problems| panic!("{problems}"))
                .plan;
            let group = &Forecast::new(&plan).groups[0];
            assert!(
                (group.records_per_second.unwrap() - rate).abs() < 1e-3,
                "{text}"
            );
            assert_eq!(
                (group.clients, plan.topics.len() as u32, plan.is_load_test()),
                (topics * producers, topics, true),
                "{text}"
            );
        }
    }

    #[test]
    fn a_property_goes_to_its_owner_and_a_secret_is_refused_without_its_value() {
        let mut workload = Workload::default();
        for name in [
            "linger.ms",
            "fetch.min.bytes",
            "topic.min.insync.replicas",
            "consumer.fetch.max.wait.ms",
        ] {
            workload.set_property(name, "2").unwrap();
        }
        let plan = crate::read(
            "p.toml",
            &workload.text(3, TotalRate::Max, workload.phases(), false),
        )
        .unwrap()
        .plan;
        let names =
            |config: &BTreeMap<String, String>| Vec::from_iter(config.keys().cloned()).join(" ");
        assert_eq!(
            [
                &plan.producers[0].config,
                &plan.consumers[0].config,
                &plan.topics[0].config
            ]
            .map(names),
            [
                "linger.ms",
                "fetch.max.wait.ms fetch.min.bytes",
                "min.insync.replicas"
            ]
        );
        for name in [
            "sasl.jaas.config",
            "consumer.ssl.key.password",
            "bootstrap.servers",
        ] {
            assert!(
                !workload
                    .set_property(name, "hunter2")
                    .unwrap_err()
                    .contains("hunter2")
            );
        }
    }
}
