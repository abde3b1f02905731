//! The invariants on random runs: any phases, workers, steps and ending.

use proptest::prelude::*;

use super::broker::Served;
use super::{analysed, is, unknown, wrong_answers};
use chaos_recording::event::{Event, Phase, Totals};
use chaos_recording::histogram::LatencyHistogram;
use chaos_recording::sample::Sample;

/// One acknowledgement: its time in milliseconds, its latency in microseconds, and which group on
/// which worker it belongs to.
type Ack = (i64, u64, usize);

const SOURCES: [(&str, u32); 3] = [("a", 1), ("a", 2), ("b", 1)];

fn with_second(mut sample: Sample, second: i64, acks: &[Ack], end_ms: i64) -> Sample {
    for (source, (group, worker)) in SOURCES.into_iter().enumerate() {
        let mut times = LatencyHistogram::new();
        for ack in acks
            .iter()
            .filter(|ack| ack.0.div_euclid(1_000) == second && ack.2 == source)
        {
            times.record(ack.1);
        }
        sample = sample.second(group, second, |second| {
            second.counts = Totals {
                due: times.count(),
                sent: times.count(),
                ok: times.count(),
                ..Totals::default()
            };
            second.histograms.clear();
            second.put_histogram("response_ok", &times).unwrap();
        });
        let event = sample.events.last_mut().unwrap();
        event.worker = worker;
        event.time_us = event.time_us.min(end_ms * 1_000);
    }
    sample
}

proptest! {
    // Each case writes a whole run.
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn totals_rates_and_percentiles_agree_with_the_files(
        phases_ms in prop::array::uniform4(prop_oneof![Just(0), Just(2_000), 0_i64..3_500]),
        has_step: bool,
        interrupted_at in prop::option::weighted(0.3, 0.0..1.0),
        acks in prop::collection::vec((0.0..1.0, 1_u64..5_000_000, 0..SOURCES.len()), 0..600),
    ) {
        let [warmup_ms, steady_ms, recovery_ms, drain_ms] = phases_ms;
        let between =
            |share: f64, until_ms: i64| -warmup_ms + (share * (warmup_ms + until_ms) as f64) as i64;
        let load_end_ms = interrupted_at.map_or(steady_ms + recovery_ms, |share| {
            between(share, steady_ms + recovery_ms)
        });
        let end_ms = load_end_ms
            + if interrupted_at.is_some() {
                0
            } else {
                drain_ms
            };
        let acks: Vec<Ack> = acks
            .into_iter()
            .map(|(share, us, source)| (between(share, end_ms), us, source))
            .collect();

        let phases_us = [warmup_ms, steady_ms, recovery_ms].map(|ms| ms * 1_000);
        let mut sample =
            Sample::new(&[("a", 2), ("b", 1)]).started(|run| run.phases_us = phases_us);
        if has_step && steady_ms < load_end_ms {
            sample = sample.step(1, "kill", "1", steady_ms);
        }
        sample = sample.at(
            load_end_ms,
            Event::PhaseStarted {
                phase: if interrupted_at.is_some() {
                    Phase::End
                } else {
                    Phase::Drain
                },
            },
        );
        sample = ((-warmup_ms).div_euclid(1_000)..=end_ms.div_euclid(1_000))
            .fold(sample, |sample, second| {
                with_second(sample, second, &acks, end_ms)
            });
        sample.events[1..].sort_by_key(|event| event.time_us);
        let (analysis, _) = analysed(&sample.end(end_ms).events);

        let whole = |ms: i64| ms.div_euclid(1_000) * 1_000;
        let rate = |window, from_ms: i64, until_ms: i64| {
            let until_ms = until_ms.min(whole(load_end_ms));
            let records = acks
                .iter()
                .filter(|ack| (from_ms..until_ms).contains(&ack.0))
                .count() as f64;
            let metric = "records.ok-per-second";
            if from_ms < until_ms {
                is(metric, 1e3 * records / (until_ms - from_ms) as f64)
            } else {
                unknown(metric)
            }
            .during(window)
        };
        let answers = [
            is("records.ok", acks.len() as f64),
            rate("warm-up", -warmup_ms, 0),
            rate("baseline", 0, whole(steady_ms)),
            rate("after", whole(steady_ms), i64::MAX),
            rate("run", -warmup_ms, i64::MAX),
        ];
        prop_assert_eq!(
            wrong_answers(&analysis, &answers, &Served::default()),
            [""; 0]
        );
    }
}
