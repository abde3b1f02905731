//! Each rule with its observation, and with a similar one that must not trigger it. No plan has a
//! step.

use crate::Analysis;
use crate::load_test::model::Limit;
use crate::load_test::model::LimitKind::*;
use chaos_common::ids::BrokerId;
use chaos_recording::consumers::{ConsumerInfo, ConsumerSecond};
use chaos_recording::event::{Event, GeneratorSecond, Totals};
use chaos_recording::load_test::{
    BrokerMetrics, Configuration, LinkProbe, LoadEvent, ProduceCounts,
};
use chaos_recording::sample::Sample;

/// Each second of ten, in which each of three brokers gets 1,000 records of 1,000 bytes in 20
/// requests.
#[derive(Clone, Copy)]
struct Seconds {
    /// Of producers and consumers.
    throttle_ms: [u64; 2],
    quotas: &'static [(&'static str, f64)],
    property: (&'static str, &'static str),
    requests_in_flight: f64,
    generator_cores: f64,
    own_cpus: Option<f64>,
    busy_us: u64,
    /// In even and odd seconds.
    machine_percent: [u64; 2],
    read: u64,
    acks: i8,
    /// For each broker, in small and large requests.
    link_kb: [[u64; 2]; 3],
    idle_ms: [u64; 3],
    loaded_ms: [u64; 3],
    behind: &'static [i32],
    /// The busy share of each broker's request handlers, if it has metrics.
    handlers: Option<[f64; 3]>,
    /// The same for the two network threads of the clients' listener. Those for replication are
    /// idle.
    network: Option<[f64; 2]>,
}

const FAST: [u64; 2] = [30_000, 100_000];
const WAITING: Seconds = Seconds {
    throttle_ms: [0, 0],
    quotas: &[],
    property: ("compression.type", "producer"),
    requests_in_flight: 5.0,
    generator_cores: 0.1,
    own_cpus: None,
    busy_us: 50_000,
    machine_percent: [20; 2],
    read: 3_000,
    acks: -1,
    link_kb: [FAST; 3],
    idle_ms: [1; 3],
    loaded_ms: [2; 3],
    behind: &[],
    handlers: None,
    network: Some([0.1; 2]),
};

fn limit(seconds: Seconds) -> Limit {
    let plan = "name = 'p'\nphases = { warmup = '0s', steady = '10s', recovery = '0s' }\ntopic = \
                [{ name = 't', partitions = 6, replication = 3 }]\nproducers = [{ name = 'g', \
                topics = ['t'], rate = 'max', config.acks = ACKS, record = { size = '1000 B' } \
                }]\nconsumers = [{ name = 'c', topics = ['t'] }]\n";
    let mut sample = Sample::new(&[("g", 1)]).started(|run| {
        run.plan_text = plan.replace("ACKS", &seconds.acks.to_string());
        run.phases_us = [0, 10_000_000, 0];
        run.consumers = vec![ConsumerInfo {
            name: "c".to_owned(),
            topics: vec!["t".to_owned()],
        }];
    });
    let configuration = Configuration {
        properties: vec![(
            BrokerId(1),
            [(seconds.property.0.to_owned(), seconds.property.1.to_owned())].into(),
        )],
        quotas: seconds
            .quotas
            .iter()
            .map(|(name, value)| ((*name).to_owned(), *value))
            .collect(),
        own_cpus: seconds.own_cpus,
        ..Configuration::default()
    };
    sample = sample
        .at(0, LoadEvent::Started.into_event())
        .at(0, LoadEvent::Configured(configuration).into_event());
    for (second, elapsed) in (0..10).zip(1_u64..) {
        let [round_trips_us, bytes_by_broker] = [seconds.requests_in_flight, 1.0]
            .map(|each| (1..=3).map(|id| (id, (each * 1e6) as u64)).collect());
        let requests = ProduceCounts {
            requests: 60,
            batches: 180,
            bytes: 3_000_000,
            round_trips_us,
            bytes_by_broker,
            busy_us: Some(seconds.busy_us),
        };
        let mut events = vec![
            LoadEvent::Produce {
                group: "g".to_owned(),
                second,
                throttle_ms: seconds.throttle_ms[0],
                requests,
            },
            LoadEvent::Fetch {
                consumer: "c".to_owned(),
                second,
                throttle_ms: seconds.throttle_ms[1],
                last_arrival_us: None,
            },
            LoadEvent::Machine {
                second,
                busy_ticks: seconds.machine_percent[usize::from(second % 2 == 1)],
                all_ticks: 100,
            },
            LoadEvent::Followers {
                second,
                behind: seconds.behind.iter().copied().map(BrokerId).collect(),
            },
        ];
        for (at, node) in (1..=3).map(BrokerId).enumerate() {
            let link = LinkProbe {
                idle_round_trip_us: 1_000 * seconds.idle_ms[at],
                bytes_per_second: Some(seconds.link_kb[at].map(|kb| 1_000 * kb)),
            };
            events.extend([
                LoadEvent::RoundTrips {
                    second,
                    node,
                    times_us: vec![1_000 * seconds.loaded_ms[at]],
                },
                LoadEvent::LinkProbed { node, link },
            ]);
            events.extend(seconds.handlers.map(|busy| {
                let handler_idle_seconds = Some(500.0 + (1.0 - busy[at]) * elapsed as f64);
                // 100 earlier requests took 1 ms in each part, and the 20 of each second take 4 ms.
                let count = 100.0 + 20.0 * elapsed as f64;
                let mean_ms = [Some((100.0 + 80.0 * elapsed as f64) / count); 5];
                let listeners = seconds
                    .network
                    .into_iter()
                    .flat_map(|busy| [("CLIENT", busy), ("REPLICATION", [0.0; 2])]);
                let network_idle_seconds = listeners
                    .map(|(name, busy)| {
                        (
                            name.to_owned(),
                            busy.map(|share| (1.0 - share) * elapsed as f64).to_vec(),
                        )
                    })
                    .collect();
                LoadEvent::Metrics {
                    node,
                    sample: Box::new(BrokerMetrics {
                        handler_idle_seconds,
                        network_idle_seconds,
                        produce_requests: Some(count),
                        mean_ms,
                        ..Default::default()
                    }),
                }
            }));
        }
        let cpu_us_total = (seconds.generator_cores * 1e6) as u64 * elapsed;
        let others = [
            Event::Generator(Box::new(GeneratorSecond {
                second,
                cpu_us_total,
                ..GeneratorSecond::default()
            })),
            Event::ConsumerSecond(Box::new(ConsumerSecond {
                group: "c".to_owned(),
                second,
                records: seconds.read,
                ..Default::default()
            })),
        ];
        sample = sample.second("g", second, |row| {
            row.counts = Totals {
                due: 3_000,
                sent: 3_000,
                ok: 3_000,
                ..Totals::default()
            };
            row.blocked_memory = Some(1);
        });
        for event in events.into_iter().map(LoadEvent::into_event).chain(others) {
            sample = sample.at((second + 1) * 1_000, event);
        }
    }
    Analysis::of_sample(&sample)
        .load_test()
        .unwrap()
        .limit
        .unwrap()
}

#[test]
fn each_limit_is_named_only_with_its_own_evidence() {
    let busy_generator = Seconds {
        generator_cores: 1.0,
        requests_in_flight: 0.2,
        ..WAITING
    };
    let stalling = Seconds {
        loaded_ms: [2, 40, 3],
        ..WAITING
    };
    let some_broker = (Broker, false, None);
    for (name, seconds, expected) in [
        ("waiting requests", WAITING, some_broker),
        (
            "no probe of the links",
            Seconds {
                link_kb: [[0; 2]; 3],
                ..WAITING
            },
            (Unknown, false, None),
        ),
        (
            "full links",
            Seconds {
                link_kb: [[1_020, 1_050]; 3],
                ..WAITING
            },
            (Link, true, None),
        ),
        (
            "one full link",
            Seconds {
                link_kb: [FAST, FAST, [1_020, 1_050]],
                ..WAITING
            },
            (Link, true, Some(3)),
        ),
        (
            "a probe that a CPU limits",
            Seconds {
                link_kb: [[400, 1_050]; 3],
                ..WAITING
            },
            some_broker,
        ),
        (
            "a TCP window",
            Seconds {
                idle_ms: [100; 3],
                loaded_ms: [100; 3],
                ..WAITING
            },
            (SocketBuffers, false, None),
        ),
        (
            "only distance",
            Seconds {
                idle_ms: [240; 3],
                loaded_ms: [240; 3],
                ..WAITING
            },
            (Batching, true, None),
        ),
        (
            "lag",
            Seconds {
                read: 1_500,
                ..WAITING
            },
            (Consumers, false, None),
        ),
        (
            "unreadable records",
            Seconds {
                read: 1_500,
                acks: 1,
                behind: &[2],
                ..WAITING
            },
            (Replication, true, Some(2)),
        ),
        (
            "lag without a slow follower",
            Seconds {
                read: 1_500,
                acks: 1,
                ..WAITING
            },
            (Consumers, false, None),
        ),
        (
            "lag of replicated records",
            Seconds {
                read: 1_500,
                behind: &[2],
                ..WAITING
            },
            (Consumers, false, None),
        ),
        ("idle connections", busy_generator, (Generator, true, None)),
        (
            "busy producers",
            Seconds {
                generator_cores: 1.0,
                busy_us: 950_000,
                ..WAITING
            },
            (Generator, true, None),
        ),
        (
            "a cgroup",
            Seconds {
                own_cpus: Some(0.1),
                ..WAITING
            },
            (Generator, true, None),
        ),
        (
            "a wide cgroup",
            Seconds {
                own_cpus: Some(1.0),
                ..WAITING
            },
            some_broker,
        ),
        (
            "a busy machine",
            Seconds {
                machine_percent: [99; 2],
                ..busy_generator
            },
            (MachineCpu, false, None),
        ),
        (
            "a machine that others keep busy",
            Seconds {
                machine_percent: [99; 2],
                generator_cores: 0.01,
                ..WAITING
            },
            some_broker,
        ),
        (
            "gzip",
            Seconds {
                property: ("compression.type", "gzip"),
                ..WAITING
            },
            (Recompression, false, None),
        ),
        (
            "the same codec",
            Seconds {
                property: ("compression.type", "uncompressed"),
                ..WAITING
            },
            some_broker,
        ),
        (
            "flushes",
            Seconds {
                property: ("flush.messages", "1"),
                ..WAITING
            },
            (Flush, false, None),
        ),
        (
            "rare flushes",
            Seconds {
                property: ("flush.ms", "60000"),
                ..WAITING
            },
            some_broker,
        ),
        ("a slow broker", stalling, (Broker, true, Some(2))),
        (
            "a distant broker",
            Seconds {
                idle_ms: [1, 39, 1],
                ..stalling
            },
            some_broker,
        ),
        (
            "idle handlers",
            Seconds {
                handlers: Some([0.1; 3]),
                ..stalling
            },
            (BrokerCpu, false, Some(2)),
        ),
        (
            "a slow follower",
            Seconds {
                behind: &[3],
                ..WAITING
            },
            (Replication, true, Some(3)),
        ),
        (
            "slow followers",
            Seconds {
                behind: &[1, 2, 3],
                ..WAITING
            },
            (Replication, true, None),
        ),
    ] {
        let limit = limit(seconds);
        assert_eq!(
            (
                limit.kind,
                limit.is_confirmed,
                limit.broker.map(|broker| broker.0)
            ),
            expected,
            "{name}: {}",
            limit.sentence()
        );
        assert_eq!(
            limit.advice.is_some(),
            matches!(limit.kind, Link | Batching),
            "{name}: only these have an experiment"
        );
    }
}

#[test]
fn a_machine_that_is_busy_at_times_is_reported_with_those_seconds() {
    let sentence = limit(Seconds {
        machine_percent: [100, 20],
        ..WAITING
    })
    .sentence();
    assert!(
        sentence.contains("60 % busy, but at least 85 % in 5 of 10 seconds"),
        "{sentence}"
    );
}

#[test]
fn metrics_count_only_what_happened_under_the_load() {
    let sentence = limit(Seconds {
        handlers: Some([0.4, 0.96, 0.3]),
        ..WAITING
    })
    .sentence();
    assert!(
        sentence.starts_with("broker 2: its request handlers were 96 % busy"),
        "{sentence}"
    );
    assert!(
        sentence.contains("local 4.0 ms") && sentence.contains("at most 40 % busy"),
        "{sentence}"
    );
}

#[test]
fn the_kind_of_a_quota_is_that_which_the_load_can_have_reached() {
    const ALL: &[(&str, f64)] = &[
        ("consumer_byte_rate", 1e6),
        ("producer_byte_rate", 1e9),
        ("request_percentage", 5.0),
    ];
    let advice = |throttle_ms, read, quotas| {
        limit(Seconds {
            throttle_ms,
            read,
            quotas,
            ..WAITING
        })
        .advice
        .unwrap()
    };
    assert_eq!(advice([9, 0], 3_000, ALL).setting, "request_percentage");
    assert_eq!(
        advice([9, 9], 2_900, &ALL[..2]).setting,
        "consumer_byte_rate"
    );
    assert!(advice([9, 0], 3_000, &[]).change.contains("unknown"));
}

#[test]
fn a_busy_listener_is_not_a_lack_of_cpu() {
    for (network, kind) in [
        (Some([0.1, 0.2]), BrokerCpu),
        (Some([0.98, 0.96]), Broker),
        (Some([0.98, 0.0]), Broker),
        (None, Broker),
    ] {
        assert_eq!(
            limit(Seconds {
                loaded_ms: [2, 40, 3],
                handlers: Some([0.1; 3]),
                network,
                ..WAITING
            })
            .kind,
            kind
        );
    }
}

#[test]
fn advice_stays_within_the_message_limit() {
    let distant = |size| {
        limit(Seconds {
            idle_ms: [240; 3],
            loaded_ms: [240; 3],
            property: ("max.message.bytes", size),
            ..WAITING
        })
    };
    assert!(distant("40000").changes[0].ends_with("\"batch.size\"=40000"));
    assert!(distant("16384").advice.is_none());
}
