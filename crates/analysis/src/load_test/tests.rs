use super::results::growth;
use super::window::{Decision, Measurement, WindowChoice};
use crate::Analysis;
use chaos_recording::event::{Event, GroupSecond, Phase, TimedEvent, Totals};
use chaos_recording::evidence::{Evidence, Observation, Signal, Source, Stage};
use chaos_recording::load_test::{LoadEvent, ProduceCounts};
use chaos_recording::sample::Sample;

#[test]
fn a_queue_grows_only_if_it_does_not_recover() {
    let growth_of =
        |left: [u32; 6]| growth(left.into_iter().map(|left| (1_000.0, f64::from(left))));
    assert_eq!(growth_of([900; 6]), Some(100.0));
    assert_eq!(growth_of([990; 6]), None, "1 % is within the margin");
    assert_eq!(growth_of([1_000, 1_000, 0, 2_000, 1_000, 1_000]), None);
    assert_eq!(
        growth_of([1_000, 1_000, 1_000, 1_000, 1_000, 0]),
        None,
        "a pause at the end is no trend"
    );
    assert_eq!(
        growth_of([1_500, 900, 900, 900, 900, 1_000]),
        None,
        "the queue of the warm-up has shrunk"
    );
    assert_eq!(
        growth([(5.0, 4.0); 6].into_iter()),
        None,
        "a few records are no trend"
    );
}

/// Runs a measurement against a cluster that takes `capacity` records in each second. Returns the
/// window, and whether it was sustained.
fn measure(
    measurement: Measurement,
    is_throttled: bool,
    capacity: impl Fn(i64) -> u64,
) -> (i64, i64, Option<bool>) {
    measure_with(None, measurement, is_throttled, capacity)
}

/// The producers report this signal in each second.
fn measure_with(
    signal: Option<&Signal>,
    measurement: Measurement,
    is_throttled: bool,
    capacity: impl Fn(i64) -> u64,
) -> (i64, i64, Option<bool>) {
    let is_max = matches!(measurement, Measurement::Maximum(_));
    let plan = format!(
        "name = 'p'\nphases = {{ warmup = '2s', steady = '200s', recovery = '0s' }}\ntopic = [{{ \
         name = 't', partitions = 1, replication = 1 }}]\nproducers = [{{ name = 'g', topics = \
         ['t'], rate = '{}' }}]\n",
        if is_max { "max" } else { "1000/s" }
    );
    let sample = Sample::new(&[("g", 1)]).started(|run| {
        run.plan_text = plan;
        run.phases_us = [2_000_000, 200_000_000, 0];
    });
    let mut analysis = Analysis::of_sample(&sample.at(0, LoadEvent::Started.into_event()));
    let mut choice = WindowChoice::new(measurement);
    let mut events = vec![(
        0,
        Event::PhaseStarted {
            phase: Phase::Steady,
        },
    )];
    let mut queue = 0;
    for second in -2..=measurement.longest() {
        let due = if is_max { capacity(second) } else { 1_000 };
        let ok = capacity(second).min(queue + due);
        queue = queue + due - ok;
        let group = "g".to_owned();
        let counts = Totals {
            due,
            sent: due,
            ok,
            ..Totals::default()
        };
        let requests = LoadEvent::Produce {
            group: group.clone(),
            second,
            throttle_ms: is_throttled.into(),
            requests: ProduceCounts::default(),
        };
        let row = Event::Second(Box::new(GroupSecond {
            group,
            second,
            counts,
            ..GroupSecond::default()
        }));
        if let Some(signal) = signal {
            let observations = vec![Observation {
                signal: signal.clone(),
                node: None,
                count: 1,
                max_us: 0,
                text: "".into(),
            }];
            events.push((
                1_000_000 * (second + 1),
                Evidence {
                    source: Source::Client("g".to_owned()),
                    second,
                    observations,
                }
                .into_event(),
            ));
        }
        events.extend([requests.into_event(), row].map(|event| (1_000_000 * (second + 1), event)));
    }
    for (time_us, event) in events {
        let timed = TimedEvent {
            time_us,
            worker: 0,
            event,
        };
        match choice.before(&timed, &analysis) {
            Some(Decision::Measure(window)) => {
                analysis.fold(&TimedEvent {
                    event: LoadEvent::Window {
                        from: window.start,
                        until: window.end,
                    }
                    .into_event(),
                    ..timed
                });
            }
            Some(Decision::Done) => {
                let test = analysis.load_test().unwrap();
                return (
                    test.from_second,
                    test.from_second + test.seconds as i64,
                    test.is_sustained,
                );
            }
            None => {}
        }
        analysis.fold(&timed);
    }
    panic!("the measurement took longer than it had announced");
}

#[test]
fn a_maximum_is_measured_once_it_has_stopped_rising_or_falling() {
    let maximum = Measurement::Maximum(6);
    assert_eq!(
        measure(maximum, false, |second| [600, 1_400]
            [second.rem_euclid(2) as usize]),
        (0, 6, None),
        "noise"
    );
    assert_eq!(
        measure(maximum, false, |second| if second < 2 {
            9_000
        } else {
            500
        }),
        (6, 12, None),
        "a burst"
    );
    assert_eq!(
        measure(maximum, false, |second| 100 * (second + 3).min(15) as u64),
        (12, 18, None),
        "a warm-up"
    );
    assert_eq!(
        measure(maximum, false, |second| if second % 4 == 0 {
            8_000
        } else {
            0
        }),
        (6, 39, None),
        "rare responses"
    );
    assert_eq!(
        measure(maximum, true, |_| 500),
        (6, 39, None),
        "three windows of a quota"
    );
    let closed = Signal::Failed {
        stage: Stage::Established,
    };
    assert_eq!(
        [None, Some(&closed)].map(|signal| measure_with(signal, maximum, false, |_| 0).1),
        [39, 6],
        "nothing but errors"
    );
}

#[test]
fn a_fixed_rate_is_measured_until_it_is_clear_whether_its_queue_recovers() {
    let [short, long] = [4, 60].map(Measurement::Hold);
    assert_eq!(measure(long, false, |_| 1_100), (0, 60, Some(true)));
    assert_eq!(measure(long, false, |_| 500), (0, 16, Some(false)));
    assert_eq!(measure(long, false, |_| 970), (0, 60, Some(false)));
    assert_eq!(
        measure(long, false, |second| if second < 55 { 2_000 } else { 100 }).2,
        Some(false),
        "a burst that ends late"
    );
    let stalling = |second| {
        if second == 59 || second > 90 {
            0
        } else {
            1_000
        }
    };
    assert_eq!(
        measure(long, false, stalling),
        (0, 96, Some(false)),
        "a long queue at the end of the longest window"
    );
    assert_eq!(
        measure(short, false, |second| if second == 2 { 0 } else { 1_250 }),
        (0, 8, Some(true)),
        "a pause"
    );
    assert_eq!(
        measure(short, false, |second| if second < 0 { 0 } else { 1_500 }),
        (4, 8, Some(true)),
        "the queue of the warm-up"
    );
}

/// Each of two groups has 1,000 records due per second. `outcomes` are its acknowledged and failed
/// records per second, and their error.
fn names_a_limit(outcomes: [(u64, u64, &str); 2]) -> bool {
    let plan = "name = 'p'\nphases = { warmup = '0s', steady = '10s', recovery = '0s' }\ntopic = \
                [{ name = 't', partitions = 6, replication = 3 }]\nproducers = [{ name = 'a', \
                topics = ['t'], rate = '1000/s' }, { name = 'b', topics = ['t'], rate = '1000/s' \
                }]\n";
    let mut sample = Sample::new(&[("a", 1), ("b", 1)]).started(|run| {
        run.plan_text = plan.to_owned();
        run.phases_us = [0, 10_000_000, 0];
    });
    sample = sample.at(0, LoadEvent::Started.into_event());
    for second in 0..10 {
        for (group, (ok, failed, kind)) in ["a", "b"].into_iter().zip(outcomes) {
            sample = sample.second(group, second, |row| {
                row.counts = Totals {
                    due: 1_000,
                    sent: 1_000,
                    ok,
                    failed,
                    ..Totals::default()
                }
            });
            if failed > 0 {
                let [group, outcome, kind, text] = [group, "failed", kind, ""].map(str::to_owned);
                let at_us = second * 1_000_000;
                let errors = Event::RecordErrors {
                    group,
                    outcome,
                    kind,
                    code: None,
                    text,
                    count: failed,
                    first_us: at_us,
                    last_us: at_us,
                };
                sample = sample.at((second + 1) * 1_000, errors);
            }
        }
    }
    let test = Analysis::of_sample(&sample).load_test().unwrap();
    assert_eq!(test.is_sustained, Some(false));
    test.limit.is_some()
}

#[test]
fn only_records_that_wait_for_a_working_topic_show_a_limit() {
    let healthy = (1_000, 0, "");
    let queueing = (700, 0, "");
    let missing_topic = (0, 1, "TimeoutException");
    assert!(names_a_limit([healthy, queueing]));
    assert!(names_a_limit([healthy, (700, 300, "TimeoutException")]));
    assert!(names_a_limit([missing_topic, queueing]));
    assert!(!names_a_limit([missing_topic, healthy]));
    assert!(!names_a_limit([
        healthy,
        (700, 300, "RecordTooLargeException")
    ]));
}

#[test]
fn failures_in_the_warm_up_are_errors_but_no_shortfall() {
    let plan = "name = 'p'\nphases = { warmup = '2s', steady = '10s', recovery = '0s' }\ntopic = \
                [{ name = 't', partitions = 6, replication = 3 }]\nproducers = [{ name = 'a', \
                topics = ['t'], rate = '100/s' }]\n";
    let sample = Sample::new(&[("a", 1)]).started(|run| {
        run.plan_text = plan.to_owned();
        run.phases_us = [2_000_000, 10_000_000, 0];
    });
    let sample = (-2..10).fold(
        sample.at(-2_000, LoadEvent::Started.into_event()),
        |sample, second| {
            let failed = if second < 0 { 7 } else { 0 };
            sample.second("a", second, |row| {
                row.counts = Totals {
                    due: 100,
                    sent: 100,
                    ok: 100 - failed,
                    failed,
                    ..Totals::default()
                }
            })
        },
    );
    let test = Analysis::of_sample(&sample).load_test().unwrap();
    assert!(
        test.errors
            .unwrap()
            .starts_with("in the warm-up, 14 records failed")
    );
    assert_eq!(test.is_sustained, Some(true));
}

#[test]
fn records_that_the_end_offsets_do_not_show_were_not_written() {
    let plan = "name = 'p'\nphases = { warmup = '2s', steady = '10s', recovery = '0s' }\ntopic = \
                [{ name = 't', partitions = 1, replication = 1 }]\nproducers = [{ name = 'g', \
                topics = ['t'], rate = '100/s', config.acks = 0 }]";
    // 1,200 records are sent, 1,000 of them in the measured time.
    for (records, written, is_failure, has_problem) in [
        (Some(0), 0, true, true),
        (Some(1_199), 999, true, true),
        (Some(1_200), 1_000, false, false),
        (Some(5_000), 1_000, false, false),
        (None, 1_000, false, true),
    ] {
        let sample = Sample::new(&[("g", 1)])
            .started(|run| run.plan_text = plan.to_owned())
            .at(-2_000, LoadEvent::Started.into_event())
            .load("g", -2, 10)
            .at(11_000, LoadEvent::Stored { records }.into_event())
            .end(12_000);
        let mut run = crate::bench::BenchRun::default();
        run.complete(&Analysis::of_sample(&sample).finish());
        let is_named = run
            .problem
            .as_ref()
            .is_some_and(|why| why.contains("acks=0"));
        assert_eq!(
            (run.has_unstored_records(), is_named),
            (is_failure, has_problem),
            "{records:?}"
        );
        assert_eq!(run.load_test.unwrap().written, Some(written));
    }
}
