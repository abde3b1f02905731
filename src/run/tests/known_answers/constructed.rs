//! Cases whose events are constructed, because one programmed broker cannot produce them. A sample
//! has 2 s of warm-up and a baseline of 10 s, and its usual second has 100 records.

use std::collections::BTreeMap;

use super::{Answer, Case, Recording, is};
use chaos_common::ids::{BrokerId, ProducerIndex, orders};
use chaos_recording::apps::{
    APP_ENGINE, AppAudit, AppEnvelope, AppEvent, AppKind, AppSecond, GroupUse, Progress, Resumed,
    WireCounts,
};
use chaos_recording::broker_second::Usage;
use chaos_recording::effects::{FlowCounts, FlowLatency, FlowOutcome, FlowResult};
use chaos_recording::event::{Event, Totals};
use chaos_recording::groups::{
    Anomaly, AnomalyKind, CoordinatorView, GroupAudit, GroupEvent, Pause, ProcessState,
    Sample as GroupSample, TransactionCounts,
};
use chaos_recording::histogram::LatencyHistogram;
use chaos_recording::layer_events::BrokerReport;
use chaos_recording::load_test::LoadEvent;
use chaos_recording::sample::layers::succeeded;
use chaos_recording::sample::scenarios::{MOVED, STEADY, cluster, killed};
use chaos_recording::sample::{Pair, Sample};
use chaos_recording::steps::{RunEvent, Watched};

const PLAN: &str = "name = 'p'\ncluster = { nodes = 1 }\ntopic = [{ name = 'orders', partitions = \
                    2, replication = 1 }, { name = 'out', partitions = 1, replication = 1 \
                    }]\n[[producers]]\nname = 'steady'\ntopics = ['orders']\nrate = '100/s'\n";

fn recording(sample: Sample, end_ms: i64) -> Recording {
    Recording {
        events: sample.end(end_ms).events,
        ..Recording::default()
    }
}

fn points(family: &str, points: &[(&str, i32)]) -> Vec<Answer> {
    points
        .iter()
        .map(|(point, value)| is(&format!("{family}.{point}"), *value))
        .collect()
}

/// 100,000 times, in multiples of a unit. Each percentile but p95 is the last of its step, so one
/// more rank would give the next value.
fn staircase(unit_ms: u64) -> LatencyHistogram {
    let mut times = LatencyHistogram::new();
    for (step, count) in (1..).zip([50_000, 40_000, 9_000, 900, 90, 9, 1]) {
        times.record_n(step * unit_ms * 1_000, count);
    }
    times
}

pub(super) fn every_percentile() -> Case {
    let steps = [
        ("p50", 1),
        ("p90", 2),
        ("p95", 3),
        ("p99", 3),
        ("p99.9", 4),
        ("p99.99", 5),
        ("max", 7),
    ];
    let answers = |family: &str, unit_ms: i32| {
        let mut all = points(family, &steps.map(|(point, step)| (point, step * unit_ms)));
        let units = 50_000 + 2 * 40_000 + 3 * 9_000 + 4 * 900 + 5 * 90 + 6 * 9 + 7;
        let mean_ms = f64::from(units * unit_ms) / 100_000.0;
        all.push(is(&format!("{family}.mean"), mean_ms));
        all.into_iter()
            .filter(|answer| chaos_model::MetricId::find(&answer.metric).is_some())
    };
    let families = [
        ("latency", 10),
        ("service", 9),
        ("end-to-end", 20),
        ("metadata-requests.round-trip", 3),
        ("requesters.round-trip", 4),
        ("generator.lateness", 1),
    ];
    Case {
        record: || {
            let sample = Sample::new(&[("steady", 1)]).second("steady", 0, |second| {
                second.counts = Totals {
                    due: 100_000,
                    sent: 100_000,
                    ok: 100_000,
                    ..Totals::default()
                };
                for (name, unit_ms) in [
                    ("response_ok", 10),
                    ("service_ok", 9),
                    ("metadata_round_trip", 3),
                ] {
                    second.put_histogram(name, &staircase(unit_ms)).unwrap();
                }
            });
            let sample = sample
                .consumer("c", 0, 1, |second| {
                    second.put_times(&staircase(20)).unwrap();
                })
                .requesters("r", 0, 1, |second| {
                    second.put_times(&staircase(4), &staircase(5)).unwrap();
                })
                .generator_second(0, |second| second.put_lateness(&staircase(1)).unwrap());
            recording(sample, 1_000)
        },
        answers: families
            .into_iter()
            .flat_map(|(family, unit_ms)| answers(family, unit_ms))
            .collect(),
        summary: &[
            "Latency p50 10.0 ms, p99 30.0 ms, max 70.0 ms; end-to-end p99 60.0 ms in the baseline",
        ],
    }
}

const REASONS: [&str; 9] = [
    "start",
    "new_topic",
    "age",
    "disconnect",
    "produce_error",
    "metadata_error",
    "no_leader",
    "rebootstrap",
    "producer_id",
];

/// In second N, from 1, producer N % 3 sends N requests for the Nth reason: 18, 12 and 15 requests
/// in all.
pub(super) fn requests_by_reason() -> Case {
    let by_reason = REASONS.iter().zip(1..).map(|(reason, count)| {
        is(
            &format!("metadata-requests.by-{}", reason.replace('_', "-")),
            count,
        )
    });
    let others = [
        is("metadata-requests.total", 45),
        is("metadata-requests.per-second", 4.5),
        is("metadata-requests.per-second.max", 9),
        is("metadata-requests.per-second-per-1000-clients", 1_500),
        is("metadata-requests.per-producer", 18),
        is("metadata-requests.per-producer.median", 15),
        is("metadata-requests.per-producer-second.max", 9),
        is("metadata-requests.by-age.per-producer", 3),
        is("requesters.per-second.max", 100 + 9),
    ];
    Case {
        record: || {
            let mut sample = Sample::new(&[("steady", 3)]).load("steady", -2, 1);
            for (count, reason) in (1_u32..).zip(REASONS) {
                let second = i64::from(count);
                sample = (0..count).fold(sample, |sample, _| {
                    sample.request("steady", count % 3, reason, second * 1_000 + 500)
                });
                let requests = BTreeMap::from([(reason.to_owned(), u64::from(count))]);
                sample = sample.second("steady", second, |second| {
                    second.metadata_requests = Some(requests);
                });
            }
            recording(
                sample.requesters("r", 0, 10, |second| second.sent += second.second as u64),
                10_000,
            )
        },
        answers: by_reason.chain(others).collect(),
        summary: &[
            "Metadata 45 requests, peak 9/s; requesters sent 1,045 more and received 5.0 MB",
        ],
    }
}

/// Producer N of 200, from 1, reaches each stage after a multiple of N ms. The producer of `late`
/// never sees the partitions that are added at 12 s and confirmed 200 ms later.
pub(super) fn start_up_and_growth() -> Case {
    let families = [
        ("first-ack.connected", 1),
        ("first-ack.ready", 2),
        ("first-ack.metadata", 3),
        ("first-ack.producer-id", 4),
        ("first-ack", 5),
        ("growth.cached", 10),
        ("growth.first-use", 7),
    ];
    let answers = |(family, factor): (&str, i32)| {
        points(
            family,
            &[
                ("median", 100 * factor),
                ("p99", 198 * factor),
                ("max", 200 * factor),
            ],
        )
    };
    let of_steady = |answer| super::Answer {
        group: Some("steady"),
        ..answer
    };
    let others = [
        is("growth.never", 1),
        is("partitions.cached.min", 3),
        is("partitions.cached.max", 6),
    ];
    Case {
        record: || {
            let pair = |producer| Pair("steady", producer, 4);
            let sample = Sample::new(&[("steady", 200), ("late", 1)])
                .load("steady", -2, 12)
                .counted(Pair("late", 0, 4), (0, 3), "start", 2, -1_000);
            let sample = (0..200).fold(sample, |sample, producer| {
                sample.counted(pair(producer), (0, 3), "start", 2, -1_000)
            });
            let mut sample = sample
                .step(1, "add-partitions", "orders 3 -> 6", 12_000)
                .load("steady", 12, 20);
            for producer in 0..200 {
                let [connected_us, ready_us, metadata_us, producer_id_us] =
                    [1, 2, 3, 4].map(|factor| Some(factor * 1_000 * u64::from(producer + 1)));
                let group = "steady".to_owned();
                let ack_us = 5_000 * u64::from(producer + 1);
                let n = i64::from(producer + 1);
                let first = Event::FirstAck {
                    group,
                    producer: ProducerIndex(producer),
                    connected_us,
                    ready_us,
                    metadata_us,
                    producer_id_us,
                    ack_us,
                };
                // A record is acknowledged 5 ms after it is due.
                sample = sample.at(-1_000, first).counted(
                    pair(producer),
                    (3, 6),
                    "age",
                    3,
                    12_200 + 10 * n,
                );
                sample = sample.first_used(pair(producer), 12_200 + 17 * n - 5);
                sample = sample.totals(
                    "steady",
                    producer,
                    Totals {
                        due: 11,
                        sent: 11,
                        ok: 11,
                        ..Totals::default()
                    },
                    &[],
                    6,
                );
            }
            recording(sample.totals("late", 0, Totals::default(), &[], 3), 20_000)
        },
        answers: families
            .into_iter()
            .flat_map(answers)
            .map(of_steady)
            .chain(others)
            .collect(),
        summary: &[
            "discovered the 6 partitions of `orders` 0.0 to 2.0 s after the change (200 by age).",
            "The producer of `late` never discovered the 6 partitions of `orders`.",
        ],
    }
}

/// Pair N of 200, from 1, stalls for 1 s plus 10 N ms. The last one is still stalled when the run
/// ends, and 10 more pairs are not affected.
pub(super) fn outages_of_many_pairs() -> Case {
    Case {
        record: || {
            let sample = Sample::new(&[("steady", 210)])
                .pairs("steady", 210, 1)
                .load("steady", -2, 10)
                .step(1, "kill", "2", 10_000);
            let end_ms =
                |producer: u32| (producer < 200).then(|| 11_100 + 10 * i64::from(producer));
            let sample = (1..=200).fold(sample, |sample, producer| {
                sample.gap(Pair("steady", producer, 0), 10_100, end_ms(producer))
            });
            recording(sample.load("steady", 10, 13), 13_100)
        },
        answers: vec![
            is("outage.median", 2_000),
            is("outage.p99", 2_980),
            is("outage.max", 3_000),
            is("outage.stalled", 200),
            is("outage.hang", 1),
        ],
        summary: &[
            "sample HANG:",
            "200/210 > 3.0 s",
            "1 producer-partition pair of group `steady` had not recovered",
        ],
    }
}

/// The times are those of `scenarios::killed`, less the 10 s at which the broker is killed. A
/// second producer follows 100 ms after the first. A median of two is the lower one.
pub(super) fn the_layers_of_a_kill() -> Case {
    let layers = [
        ("detected", 9_001, 9_001),
        ("committed", 9_012, 9_012),
        ("fetched", 9_014, 9_014),
        ("broker-cache", 9_020, 9_020),
        ("servable", 9_027, 9_027),
        ("client-cache", 9_040, 9_140),
        ("route", 9_045, 9_145),
        // Of three pairs: the third has not changed its leader, and resumes after 9,060 ms.
        ("delivery", 9_300, 9_400),
    ];
    Case {
        record: || {
            let second = Pair("steady", 1, 0);
            let sample = killed()
                .requested(second, succeeded(1, "no_leader", 4), 19_140)
                .learned(second, MOVED, 1, 4, 19_140)
                .routed(second, 3, 19_145)
                .delivered(second, 3, 10_200, 19_400)
                .gap(second, 10_200, Some(19_400));
            recording(sample, 40_000)
        },
        answers: layers
            .iter()
            .flat_map(|(layer, median, max)| {
                points(
                    &format!("layer.{layer}"),
                    &[("median", *median), ("max", *max)],
                )
            })
            .collect(),
        // From 10,020 ms, the longest outage waits until 19,001 ms for the controller, and ends at
        // 19,300 ms.
        summary: &[
            "3/6 9.3 s session timeout 9.0 s + other 0.3 s",
            "waited 9.0 s",
        ],
    }
}

/// Node 1 uses a tenth of a core. Node 2 uses 0.3, and 0.9 in one of the ten seconds.
pub(super) fn a_stuck_batch_and_busy_brokers() -> Case {
    Case {
        record: || {
            let mut sample = [5_000, 6_000, 7_500, 9_000]
                .into_iter()
                .fold(cluster(), |sample, ms| sample.rejected(STEADY, 2, 45, ms));
            for second in -1..10_i64 {
                let elapsed = (second + 1).unsigned_abs();
                for (node, cpu_ms) in [
                    (1, 100 * elapsed),
                    (2, 300 * elapsed + if second >= 4 { 600 } else { 0 }),
                ] {
                    let usage = Usage {
                        read_at_us: (second + 1) * 1_000_000,
                        cpu_us_total: Some(cpu_ms * 1_000),
                        ..Usage::default()
                    };
                    sample = sample.broker(node, second, |seen| seen.usage = Some(usage));
                }
            }
            recording(sample, 40_000)
        },
        answers: vec![
            is("broker.cpu-percent", (10.0 + 36.0) / 2.0),
            is("broker.cpu-percent.max", 90),
        ],
        summary: &[
            "a batch of `steady` for orders/0 was retried for 4.0 s while later ones passed; \
             losses were not checked",
        ],
    }
}

/// Two members have one partition each. Both give it up at 10 s, and member 0 gets both at 14.5 s.
fn group_events() -> Vec<(i64, GroupEvent)> {
    use GroupEvent::*;
    let running = |process| Process {
        process,
        member: process as u32,
        state: ProcessState::Running,
    };
    let view = CoordinatorView {
        node: BrokerId(1),
        state: "Stable".to_owned(),
        epoch: None,
        processes: vec![0, 1],
    };
    let assigned = |process, partitions: &[i32]| Assigned {
        process,
        partitions: partitions.iter().copied().map(orders).collect(),
    };
    let pause = |partition, for_us, resumed| {
        let partition = orders(partition);
        Pause(self::Pause {
            partition,
            for_us,
            unavailable_us: 0,
            blocked_us: 0,
            busy_us: 0,
            was_polling: true,
            resumed,
        })
    };
    let anomaly = |kind, records| {
        Anomaly(self::Anomaly {
            kind,
            partition: orders(0),
            first_offset: 0,
            last_offset: 99,
            records,
            at_us: 0,
        })
    };
    let mut events = vec![
        (-1_800, running(0)),
        (-1_800, running(1)),
        (
            -1_500,
            Joined {
                process: 0,
                generation: 1,
            },
        ),
        (-1_500, assigned(0, &[0])),
        (-1_500, assigned(1, &[1])),
        (
            -1_500,
            Coordinator {
                for_us: 0,
                view: Some(view),
            },
        ),
        (
            -1_000,
            Formed {
                group_id: "g".to_owned(),
            },
        ),
        (
            10_000,
            Revoked {
                process: 0,
                partitions: vec![orders(0)],
            },
        ),
        (
            10_000,
            Revoked {
                process: 1,
                partitions: vec![orders(1)],
            },
        ),
        (
            14_500,
            Joined {
                process: 0,
                generation: 2,
            },
        ),
        (14_500, assigned(0, &[0, 1])),
        (15_000, pause(0, 5_000_000, true)),
        (15_200, pause(1, 5_200_000, true)),
        (
            20_000,
            PartitionAdded {
                partition: orders(2),
            },
        ),
        (
            21_700,
            FirstConsumed {
                partition: orders(2),
            },
        ),
        (
            25_000,
            Blocked {
                partition: orders(0),
                for_us: 2_300_000,
            },
        ),
    ];
    for second in 1..=29 {
        // The usual lag is 5. It peaks at 15 s, and is usual again at 18 s.
        let lag = [(15, 500), (16, 300), (17, 200), (29, 8)]
            .into_iter()
            .find(|(at, _)| *at == second)
            .map_or(5, |(_, lag)| lag);
        let sample = GroupSample {
            lag: Some(lag),
            committed_lag: Some(lag + 40),
            from_followers: Some(u64::from(second == 3) * 2),
            processed: 100,
            two_owners: if second == 15 { 6 } else { 0 },
            commit_failures: u64::from((11..=13).contains(&second)),
            ..GroupSample::default()
        };
        events.push((second * 1_000, Sample(sample)));
    }
    events.push((30_000, Closing));
    let kinds = [
        AnomalyKind::Skipped,
        AnomalyKind::Reprocessed,
        AnomalyKind::OutOfOrder,
        AnomalyKind::Truncated,
        AnomalyKind::AbortedSeen,
    ];
    events.extend(kinds.into_iter().zip(11..).flat_map(|(kind, records)| {
        [
            (31_000, anomaly(kind, records)),
            (31_000, anomaly(kind, 10)),
        ]
    }));
    events.push((
        31_000,
        Audited(GroupAudit {
            incomplete: None,
            unread: 8,
            output_duplicated: Some(31),
            output_lost: Some(32),
        }),
    ));
    events.push((
        31_000,
        Transactions(TransactionCounts {
            committed: 60,
            aborted: 4,
            ..TransactionCounts::default()
        }),
    ));
    events.sort_by_key(|(at_ms, _)| *at_ms);
    events
}

pub(super) fn a_consumer_group_and_transactions() -> Case {
    let of_group = [
        ("rebalances", 1),
        ("rebalance.max", 4_500),
        ("revoked", 2),
        ("moved", 1),
        ("pause.max", 5_200),
        ("paused", 2),
        ("paused-at-end", 0),
        ("lag.max", 500),
        ("lag.final", 8),
        ("committed-lag.max", 540),
        ("committed-lag.final", 48),
        ("catch-up.max", 18_000 - 15_200),
        ("commit-failures", 3),
        ("new-partition.max", 1_700),
        ("blocked.max", 2_300),
        ("follower-partitions", 2),
        ("processed", 2_900),
        ("skipped", 21),
        ("reprocessed", 22),
        ("out-of-order", 23),
        ("truncated", 24),
        ("aborted-seen", 25),
        ("two-owners", 6),
        ("unread", 8),
        ("output.duplicated", 31),
        ("output.lost", 32),
        ("transactions.committed", 60),
        ("transactions.aborted", 4),
    ];
    let of_producers = [
        ("committed", 90),
        ("aborted", 7),
        ("indeterminate", 2),
        ("not-atomic", 1),
        ("open.max", 850),
    ];
    Case {
        record: || {
            let plan = format!(
                "{PLAN}[[consumer-groups]]\nname = 'g'\ncount = 2\ntopics = ['orders']\noutput = \
                 'out'\n"
            );
            let sample = Sample::new(&[("steady", 1)])
                .started(|run| run.plan_text = plan)
                .load("steady", -2, 30)
                .consumer("g", 0, 29, |_| {});
            let sample = group_events()
                .into_iter()
                .fold(sample, |sample, (at_ms, event)| {
                    sample.at(at_ms, event.of("g"))
                });
            let counts = TransactionCounts {
                committed: 90,
                aborted: 7,
                indeterminate: 2,
                longest_ms: 850,
                not_atomic: Some(1),
                committed_records: None,
            };
            recording(
                sample.at(31_000, GroupEvent::Transactions(counts).of("steady")),
                31_000,
            )
        },
        answers: [
            points("group", &of_group),
            points("transactions", &of_producers),
        ]
        .concat(),
        summary: &[
            "Groups 2,900 processed, 21 skipped, 22 reprocessed, 32 lost in output, 31 duplicated \
             in output, 23 out of order, 24 read and later truncated, 6 processed by a former \
             owner, 25 read from aborted transactions",
            "Atomicity 150 transactions committed, 11 aborted, 2 indeterminate, 1 not atomic; \
             readers blocked for up to 2.30 s",
            "g 2,900 22 21 8 1 2 5.2 s",
        ],
    }
}

fn with_app_event(sample: Sample, at_ms: i64, event: AppEvent) -> Sample {
    sample.at(
        at_ms,
        Event::App(Box::new(AppEnvelope {
            app: "app".to_owned(),
            event,
        })),
    )
}

/// For 22 s, the feeder writes 100 records/s, and the application copies 60 of them. Its commits
/// fail in the `failing` seconds.
fn copying(failing: &[i64]) -> Recording {
    let mut sample = Sample::new(&[("steady", 1), ("app", 1)]).started(|run| {
        run.plan_text = format!("{PLAN}[[apps]]\nname = 'app'\ncommand = ['true']\n");
        APP_ENGINE.clone_into(&mut run.groups[1].engine);
    });
    sample = with_app_event(
        sample,
        -2_000,
        AppEvent::Started {
            kind: AppKind::Process,
            tracks_progress: true,
            has_history: false,
        },
    );
    sample = with_app_event(
        sample,
        -2_000,
        AppEvent::Process {
            instance: 0,
            state: chaos_recording::apps::ProcessState::Running,
        },
    );
    sample = with_app_event(
        sample,
        -2_000,
        AppEvent::Input {
            topic: "orders".into(),
        },
    );
    if !failing.is_empty() {
        sample = with_app_event(
            sample,
            -2_000,
            AppEvent::Group(GroupUse {
                id: Some("g".to_owned()),
                ..GroupUse::default()
            }),
        );
    }
    for (second, elapsed) in (-2..20).zip(1..) {
        sample = sample
            .second("steady", second, |_| {})
            .second("app", second, |second| {
                second.counts = Totals {
                    due: 60,
                    sent: 60,
                    ok: 60,
                    ..Totals::default()
                };
                second.histograms.clear();
            });
        let requests = ["Produce", "Fetch"].map(|api| (api.to_owned(), 6)).into();
        let counts = WireCounts {
            connections: 1,
            responses: 12,
            acknowledged: 60,
            fetched: 70,
            commits: u64::from(!failing.contains(&second)),
            failed_commits: u64::from(failing.contains(&second)),
            metadata_requests: 2,
            requests,
            ..WireCounts::default()
        };
        let at_ms = (second + 1) * 1_000;
        sample = with_app_event(
            sample,
            at_ms,
            AppEvent::Second(Box::new(AppSecond {
                second,
                counts,
                ..AppSecond::default()
            })),
        );
        let progress = Progress {
            input: Some(100 * elapsed),
            done: 60 * elapsed,
            unread: Some(30 * elapsed),
            ..Progress::default()
        };
        sample = with_app_event(sample, at_ms, AppEvent::Progress(progress));
    }
    let resumed = Resumed {
        instance: 0,
        partition: orders(0),
        offset: 400,
        previous_position: 470,
        committed: Some(450),
    };
    let audit = AppAudit {
        lost: Some(3),
        duplicated: Some(5),
        skipped: Some(0),
        reprocessed: Some(70),
        ..AppAudit::default()
    };
    sample = with_app_event(
        sample,
        5_000,
        AppEvent::Rebalance {
            instance: 0,
            took_us: 1_000,
        },
    );
    sample = with_app_event(sample, 6_000, AppEvent::Resumed(resumed));
    sample = with_app_event(
        sample,
        20_000,
        AppEvent::Rule {
            name: "r".to_owned(),
            description: "a delay".to_owned(),
            fired: 4,
        },
    );
    sample = with_app_event(sample, 20_000, AppEvent::Audit(audit));
    recording(
        sample.at(20_000, RunEvent::Flow(Box::new(flow())).into_event()),
        20_000,
    )
}

/// A commit succeeds in second 2, so the failure before it does not count.
pub(super) fn failing_commits() -> Case {
    Case {
        record: || copying(&[1, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14]),
        answers: vec![is("records.ok", 1_320).of("app")],
        summary: &["every commit of `app` failed from 3 s to 15 s"],
    }
}

pub(super) fn an_application_with_a_feeder() -> Case {
    Case {
        record: || copying(&[]),
        answers: vec![
            is("records.ok-per-second", 100),
            is("records.ok-per-second", 60).of("app"),
            is("records.ok", 1_320).of("app"),
            is("flow.missing", 0),
            is("flow.duplicated", 5),
            is("flow.out-of-order", 0),
        ],
        summary: &[
            "Application app: FAIL; 1,320 acknowledged, failed unknown, 3 lost, 5 duplicated, \
             1,540 fetched, 660 unread, 0 skipped, 70 reprocessed, 22 commits, 1 assignment, 44 \
             Metadata requests; no outage",
            "Rule `r` fired 4 times: a delay",
            "`app` fell behind its input: at 20.0 s, it had got through 1,320 of 2,200 offsets",
            "Offsets app/0 resumed orders/0 at 6.0 s from offset 400, 50 before the committed \
             offset",
            "Flow copy (at-least-once): PASS; 2,200 inputs, 1,325 outputs, 0 missing, 5 \
             duplicated, 880 unprocessed (lag); latency p50 4.40 s, p99 8.70 s, max 8.80 s",
            "Feeder 2,200 acknowledged, 0 failed;",
            "Throughput 100 records/s (10.0 kB/s) from the feeder in the baseline",
        ],
    }
}

/// The drain lasts from 5.5 to 9.5 s, and so overlaps five seconds. In those, the producers get
/// half as far.
pub(super) fn a_backlog() -> Case {
    Case {
        record: || {
            let mut sample = Sample::new(&[("steady", 1)]).started(|run| {
                run.plan_text = format!(
                    "{PLAN}[[consumers]]\nname = 'c'\ntopics = ['orders']\nbacklog = '75 kB'\n"
                );
                run.versions.insert("opt_level".to_owned(), "0".to_owned());
                run.consumers = vec![chaos_recording::event::ConsumerInfo {
                    name: "c".to_owned(),
                    topics: vec!["orders".to_owned()],
                }];
            });
            for second in -2..20 {
                let event = match second {
                    5 => Some(LoadEvent::BacklogStarted {
                        consumer: "c".to_owned(),
                        records: 750,
                    }),
                    9 => Some(LoadEvent::BacklogDrained {
                        consumer: "c".to_owned(),
                        records: 1_000,
                        bytes: 100_000,
                    }),
                    _ => None,
                };
                sample = event.into_iter().fold(sample, |sample, event| {
                    sample.at(second * 1_000 + 500, event.into_event())
                });
                sample = sample.second("steady", second, |row| {
                    let count = if (5..10).contains(&second) { 50 } else { 100 };
                    row.counts = Totals {
                        due: count,
                        sent: count,
                        ok: count,
                        ..Totals::default()
                    };
                    row.histograms.clear();
                });
            }
            recording(sample, 20_000)
        },
        answers: vec![
            is("backlog.drain", 4_000),
            is("backlog.records-per-second", 250),
            is("backlog.bytes-per-second", 25_000),
        ],
        summary: &[
            "Build chaos is not optimised; to measure throughput, use `cargo install --locked \
             --path .`",
            "Backlog 750 records drained in 4.00 s at 250 records/s (25.0 kB/s); producers \
             before: 100 records/s; meanwhile: 50 records/s",
        ],
    }
}

pub(super) fn a_watch_that_loses_a_broker_and_ends_early() -> Case {
    Case {
        record: || {
            let mut sample =
                Sample::new(&[("steady", 1)]).started(|run| PLAN.clone_into(&mut run.plan_text));
            sample = sample.at(-2_000, LoadEvent::Started.into_event());
            for second in -2..20 {
                if let Some((_, listed)) = [(0, &[1, 2][..]), (7, &[1])]
                    .into_iter()
                    .find(|(at, _)| *at == second)
                {
                    let shows = BrokerReport::Brokers {
                        brokers: listed.iter().copied().map(BrokerId).collect(),
                    };
                    sample = sample.at(
                        second * 1_000,
                        Event::BrokerReported {
                            node: BrokerId(1),
                            not_before_us: None,
                            report: shows,
                        },
                    );
                }
                sample = sample.second("steady", second, |_| {});
            }
            let watched = Watched {
                duration_ms: 10_000,
                planned_ms: Some(60_000),
                ended_by: Some("SIGTERM".to_owned()),
            };
            recording(
                sample.at(20_000, RunEvent::Watched(watched).into_event()),
                20_000,
            )
        },
        answers: Vec::new(),
        summary: &[
            "Watched 10.0 s of the planned 60.0 s, until SIGTERM",
            "Brokers broker 2 went down or was fenced at 7.0 s",
        ],
    }
}

fn flow() -> FlowResult {
    let counts = FlowCounts {
        inputs: Some(2_200),
        outputs: Some(1_325),
        delivered: Some(1_320),
        missing: Some(0),
        duplicated: Some(5),
        unread: Some(880),
        out_of_order: Some(0),
        ..FlowCounts::default()
    };
    FlowResult {
        is_inferred: false,
        name: "copy".to_owned(),
        from: Some("orders".into()),
        may_be_filter: false,
        to: Some("out".into()),
        dead_letter: None,
        is_exactly_once: false,
        keeps_order: false,
        apps: vec!["app".to_owned()],
        outcome: FlowOutcome {
            counts,
            latency: Some(FlowLatency {
                p50_ms: 4_400,
                p99_ms: 8_700,
                max_ms: 8_800,
            }),
            ..FlowOutcome::default()
        },
        took_ms: 0,
    }
}
