//! Synthetic event streams for tests of the code that reads events.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod audit;
pub mod layers;
pub mod scenarios;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::OnceLock;
use std::time::Duration;

use crate::broker_second::BrokerSecond;
use crate::event::{
    ConsumerInfo, ConsumerSecond, Event, GeneratorSecond, GroupInfo, GroupSecond, Phase,
    RequesterInfo, RequesterSecond, RunStarted, StepOutcome, TimedEvent, Totals,
};
use crate::evidence::{Observations, Signal, Source};
use crate::histogram::LatencyHistogram;
use crate::step::StepLedger;
use crate::steps::{Criteria, RunEvent};
use chaos_common::ids::{
    BrokerId, PartitionIndex, ProducerIndex, StepNumber, TopicName, UpdateVersion,
};

/// A producer's partition in a sample; the topic is always `orders`.
#[derive(Clone, Copy, Debug)]
pub struct Pair(pub &'static str, pub u32, pub i32);

/// A signal, its broker, its count in each second, its longest duration in milliseconds, and its
/// message.
pub type SignalRow = (Signal, i32, u64, u64, &'static str);

/// A builder of an event stream. Times are in milliseconds since the start of `steady`.
#[derive(Clone, Debug)]
pub struct Sample {
    pub events: Vec<TimedEvent>,
}

impl Sample {
    /// A run with 2 s of warm-up, 10 s of steady load and these groups.
    pub fn new(groups: &[(&str, u32)]) -> Self {
        let groups = groups.iter().map(|(name, producers)| GroupInfo {
            name: (*name).to_owned(),
            engine: "native".to_owned(),
            producers: *producers,
            share: None,
        });
        let run = RunStarted {
            run_id: "5f1c".to_owned(),
            plan: "sample".to_owned(),
            plan_text: "name = \"sample\"\n".to_owned(),
            plan_sha256: "ab".repeat(32),
            plan_path: "plans/sample.toml".to_owned(),
            seed: 7,
            steady_at: "2026-11-29T10:00:02Z".to_owned(),
            versions: BTreeMap::from([
                ("chaos".to_owned(), "0.1.0".to_owned()),
                ("kafka".to_owned(), "4.3.0".to_owned()),
            ]),
            machine: BTreeMap::from([("cores".to_owned(), "2".to_owned())]),
            phases_us: [2_000_000, 10_000_000, 30_000_000],
            groups: groups.collect(),
            requesters: Vec::new(),
            consumers: Vec::new(),
            warnings: Vec::new(),
            unapplied: Vec::new(),
            file_value_bytes: std::collections::BTreeMap::new(),
        };
        Self { events: Vec::new() }
            .at(-2_000, Event::RunStarted(Box::new(run)))
            .at(
                -2_000,
                RunEvent::Criteria(Criteria {
                    is_built_in_code: true,
                    ..Criteria::default()
                })
                .into_event(),
            )
            .at(
                -2_000,
                Event::PhaseStarted {
                    phase: Phase::Warmup,
                },
            )
            .at(
                0,
                Event::PhaseStarted {
                    phase: Phase::Steady,
                },
            )
    }

    /// The client `steady` reports these in each of the seconds.
    pub fn observed(mut self, seconds: Range<i64>, signals: &[SignalRow]) -> Self {
        for second in seconds {
            let mut all = Observations::default();
            for (signal, node, count, ms, text) in signals {
                all.add(
                    signal.clone(),
                    Some(BrokerId(*node)),
                    *count,
                    Duration::from_millis(*ms),
                    || (*text).to_owned(),
                );
            }
            if let Some(evidence) = all.take(Source::Client("steady".to_owned()), second) {
                self = self.at((second + 1) * 1000, evidence.into_event());
            }
        }
        self
    }

    pub fn at(mut self, time_ms: i64, event: Event) -> Self {
        self.events.push(TimedEvent {
            time_us: time_ms * 1000,
            worker: 0,
            event,
        });
        self
    }

    /// Passes each event to `fold`, with the steps up to and including it, and returns all steps.
    pub fn replay(&self, mut fold: impl FnMut(&TimedEvent, &StepLedger)) -> StepLedger {
        let mut steps = StepLedger::default();
        for event in &self.events {
            steps.fold(event);
            fold(event, &steps);
        }
        steps
    }

    pub fn started(mut self, change: impl FnOnce(&mut RunStarted)) -> Self {
        let Event::RunStarted(run) = &mut self.events[0].event else {
            panic!("the first event is RunStarted")
        };
        change(run);
        self
    }

    pub fn expect(self, metric: &str, comparison: &str, value: f64) -> Self {
        let metric = metric.to_owned();
        let comparison = comparison.to_owned();
        self.at(
            -2_000,
            Event::Expected {
                metric,
                group: None,
                window: None,
                except: Vec::new(),
                comparison,
                value,
            },
        )
    }

    /// A top-level step that is acknowledged after 100 ms and observed after 200 ms.
    pub fn step(self, step: u32, action: &str, target: &str, at_ms: i64) -> Self {
        self.child(step, None, None, action, target, at_ms).done(
            step,
            at_ms + 100,
            StepOutcome::Done,
        )
    }

    /// The request of a step; a container stays open until [`Self::done`].
    pub fn child(
        self,
        step: u32,
        parent: Option<u32>,
        round: Option<u32>,
        action: &str,
        target: &str,
        at_ms: i64,
    ) -> Self {
        let (effect, subject) = super::migrate::step(action, target);
        let event = Event::StepRequested {
            effect,
            subject,
            step: StepNumber(step),
            parent: parent.map(StepNumber),
            round,
            action: action.to_owned(),
            target: target.to_owned(),
            nodes: target.parse().map(BrokerId).into_iter().collect(),
            was_controller: target.parse::<i32>().ok().map(|node| node == 1),
        };
        self.at(at_ms, event)
    }

    pub fn done(self, step: u32, at_ms: i64, outcome: StepOutcome) -> Self {
        let step = StepNumber(step);
        self.at(at_ms, Event::StepAcknowledged { step })
            .at(
                at_ms + 100,
                Event::StepObserved {
                    step,
                    detail: "seen".to_owned(),
                },
            )
            .at(
                at_ms + 100,
                Event::StepFinished {
                    step,
                    outcome,
                    detail: String::new(),
                },
            )
    }

    /// Producers `0..producers` use partitions `0..partitions` from -1 s on.
    pub fn pairs(mut self, group: &'static str, producers: u32, partitions: i32) -> Self {
        for producer in 0..producers {
            for partition in 0..partitions {
                self = self.first_used(Pair(group, producer, partition), -1_000);
            }
        }
        self
    }

    pub fn first_used(self, pair: Pair, due_ms: i64) -> Self {
        let event = Event::PartitionFirstUsed {
            group: pair.0.to_owned(),
            producer: ProducerIndex(pair.1),
            topic: TopicName::from("orders"),
            partition: PartitionIndex(pair.2),
            due_us: due_ms * 1000,
        };
        self.at(due_ms + 5, event)
    }

    /// An outage; `until_ms` is `None` if the run ended first.
    pub fn gap(self, pair: Pair, from_ms: i64, until_ms: Option<i64>) -> Self {
        let event = Event::Gap {
            group: pair.0.to_owned(),
            producer: ProducerIndex(pair.1),
            topic: TopicName::from("orders"),
            partition: PartitionIndex(pair.2),
            last_ok_us: Some((from_ms - 45) * 1000),
            first_due_us: from_ms * 1000,
            first_error_us: Some((from_ms + 2) * 1000),
            first_ok_us: until_ms.map(|ms| ms * 1000),
        };
        self.at(until_ms.unwrap_or(60_000), event)
    }

    /// Seconds `from..until`, each with 100 records due and acknowledged within 3 ms.
    pub fn load(mut self, group: &str, from: i64, until: i64) -> Self {
        for second in from..until {
            self = self.second(group, second, |_| {});
        }
        self
    }

    pub fn second(self, group: &str, second: i64, change: impl FnOnce(&mut GroupSecond)) -> Self {
        // Cached, because histograms are slow in debug builds.
        static LATENCY: OnceLock<String> = OnceLock::new();
        let latency = LATENCY.get_or_init(|| {
            let mut latency = LatencyHistogram::new();
            latency.record_n(2_000, 99);
            latency.record(3_000);
            latency.encode().unwrap()
        });
        let mut metrics = GroupSecond {
            group: group.to_owned(),
            second,
            counts: Totals {
                due: 100,
                sent: 100,
                ok: 100,
                failed: 0,
                indeterminate: 0,
            },
            blocked_metadata: Some(0),
            blocked_memory: Some(0),
            buffer_free_bytes: Some(33_554_432),
            metadata_requests: Some(BTreeMap::new()),
            metadata_request_bytes: Some(0),
            metadata_response_bytes: Some(0),
            metadata_age_max_ms: Some(0),
            cached_partitions_min: Some(6),
            cached_partitions_max: Some(6),
            stalled_pairs: Some(0),
            stalled_max_ms: Some(0),
            partitions_used_max: 6,
            ..GroupSecond::default()
        };
        for name in ["response_ok", "service_ok"] {
            metrics.histograms.insert(name.to_owned(), latency.clone());
            metrics.histogram_max_us.insert(name.to_owned(), 3_000);
        }
        change(&mut metrics);
        self.at((second + 1) * 1000, Event::Second(Box::new(metrics)))
    }

    /// A second of load with this number of Metadata requests. Each has 40 bytes and gets a
    /// 400-byte response in 5 ms.
    pub fn metadata_second(self, group: &str, second: i64, requests: u32) -> Self {
        let mut round_trip = LatencyHistogram::new();
        round_trip.record_n(5_000, requests);
        self.second(group, second, |metrics| {
            let count = u64::from(requests);
            metrics.metadata_requests = Some(BTreeMap::from([("disconnect".to_owned(), count)]));
            metrics.metadata_request_bytes = Some(40 * count);
            metrics.metadata_response_bytes = Some(400 * count);
            metrics
                .put_histogram("metadata_round_trip", &round_trip)
                .unwrap();
        })
    }

    /// A group of 20 requesters of all topics. Each second in `from..until` has 100 successful
    /// requests, before `change` is applied.
    pub fn requesters(
        mut self,
        group: &str,
        from: i64,
        until: i64,
        change: impl Fn(&mut RequesterSecond),
    ) -> Self {
        let info = RequesterInfo {
            name: group.to_owned(),
            requesters: 20,
            list: "all".to_owned(),
        };
        self = self.started(|run| run.requesters.push(info));
        let mut times = LatencyHistogram::new();
        times.record_n(4_000, 99);
        times.record(9_000);
        for second in from..until {
            let mut metrics = RequesterSecond {
                group: group.to_owned(),
                second,
                due: 100,
                sent: 100,
                ok: 100,
                connected: 20,
                request_bytes: 3_000,
                response_bytes: 500_000,
                topics_max: Some(10),
                partitions_max: Some(100),
                by_node: BTreeMap::from([("1".to_owned(), 50), ("2".to_owned(), 50)]),
                ..RequesterSecond::default()
            };
            metrics.put_times(&times, &times).unwrap();
            change(&mut metrics);
            self = self.at(
                (second + 1) * 1000,
                Event::RequesterSecond(Box::new(metrics)),
            );
        }
        self
    }

    /// A consumer. Each second in `from..until` has 100 records of 200 B, one without a timestamp,
    /// before `change` is applied.
    pub fn consumer(
        mut self,
        group: &str,
        from: i64,
        until: i64,
        change: impl Fn(&mut ConsumerSecond),
    ) -> Self {
        let info = ConsumerInfo {
            name: group.to_owned(),
            topics: vec!["orders".to_owned()],
        };
        self = self.started(|run| run.consumers.push(info));
        let mut times = LatencyHistogram::new();
        times.record_n(4_000, 98);
        times.record(9_000);
        for second in from..until {
            let group = group.to_owned();
            let behind = Some(5);
            let mut metrics = ConsumerSecond {
                group,
                second,
                records: 100,
                undated: 1,
                bytes: 20_000,
                behind,
                ..ConsumerSecond::default()
            };
            metrics.put_times(&times).unwrap();
            change(&mut metrics);
            self = self.at(
                (second + 1) * 1000,
                Event::ConsumerSecond(Box::new(metrics)),
            );
        }
        self
    }

    /// Seconds of a generator that is `lateness_us` late and uses a tenth of a core.
    pub fn generator(mut self, from: i64, until: i64, lateness_us: u64) -> Self {
        let mut lateness = LatencyHistogram::new();
        lateness.record_n(lateness_us, 100);
        for second in from..until {
            self = self.generator_second(second, |metrics| {
                metrics.cpu_us_total = u64::try_from((second + 10) * 100_000).unwrap();
                metrics.rss_bytes = 40_000_000;
                metrics.threads = 3;
                metrics.put_lateness(&lateness).unwrap();
            });
        }
        self
    }

    /// A second of a generator with nothing due.
    pub fn generator_second(self, second: i64, change: impl FnOnce(&mut GeneratorSecond)) -> Self {
        let mut metrics = GeneratorSecond {
            second,
            ..GeneratorSecond::default()
        };
        change(&mut metrics);
        self.at((second + 1) * 1000, Event::Generator(Box::new(metrics)))
    }

    /// One second of a node, with every value unknown unless `change` sets it.
    pub fn broker(self, node: i32, second: i64, change: impl FnOnce(&mut BrokerSecond)) -> Self {
        let mut broker = BrokerSecond {
            second,
            node: BrokerId(node),
            state: None,
            usage: None,
            led: None,
        };
        change(&mut broker);
        self.at((second + 1) * 1000, Event::Broker(Box::new(broker)))
    }

    pub fn request(self, group: &str, producer: u32, reason: &str, at_ms: i64) -> Self {
        let event = Event::MetadataRequest {
            group: group.to_owned(),
            producer: ProducerIndex(producer),
            reason: reason.to_owned(),
            code: None,
            full: Some(true),
            topics: Some(1),
            request_bytes: Some(40),
            response_bytes: Some(400),
            round_trip_us: 1_500,
            node: BrokerId(1),
            update_version: UpdateVersion(2),
            outcome: "updated".to_owned(),
        };
        self.at(at_ms, event)
    }

    /// A producer's final totals: records by outcome and Metadata requests by reason.
    pub fn totals(
        self,
        group: &str,
        producer: u32,
        totals: Totals,
        requests: &[(&str, u64)],
        partitions: u32,
    ) -> Self {
        let event = Event::ProducerTotals {
            group: group.to_owned(),
            producer: ProducerIndex(producer),
            totals,
            metadata_requests: Some(
                requests
                    .iter()
                    .map(|(reason, count)| ((*reason).to_owned(), *count))
                    .collect(),
            ),
            blocked_metadata_us: Some(0),
            blocked_memory_us: Some(0),
            cached_partitions: Some(BTreeMap::from([("orders".to_owned(), partitions)])),
        };
        self.at(60_000, event)
    }

    pub fn end(self, at_ms: i64) -> Self {
        self.at(at_ms, Event::PhaseStarted { phase: Phase::End })
            .at(
                at_ms,
                Event::RunEnded {
                    interrupted: None,
                    cause: Default::default(),
                },
            )
    }
}
