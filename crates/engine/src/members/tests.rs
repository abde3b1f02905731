//! The tracker and the output reader, on scripted events.

use std::time::Duration;

use super::output::OutputParser;
use super::tracker::GroupTracker;
use crate::offset_poller::Ends;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, PartitionIndex, TopicPartition};
use chaos_kafka::admin::GroupView;
use chaos_member::protocol::{Consumed, MemberEvent};
use chaos_model::{Commit, EngineKind, GroupSpec};
use chaos_recording::groups::{GroupEvent, Pause, ProcessState, Sample};

fn at(ms: u64) -> Moment {
    Moment(1_000_000_000 + ms * 1_000)
}

fn partition() -> TopicPartition {
    TopicPartition {
        topic: "t".into(),
        partition: PartitionIndex(0),
    }
}

/// Two running members, of which the first owns the only partition.
fn tracker() -> GroupTracker {
    let spec = GroupSpec {
        name: "g".to_owned(),
        count: 2,
        topics: vec!["t".into()],
        engine: EngineKind::Librdkafka,
        config: Default::default(),
        process: Default::default(),
        on_assign: Default::default(),
        commit: Commit::Auto,
        output: Default::default(),
        transaction: Default::default(),
        bootstrap: None,
    };
    let mut tracker = GroupTracker::new(spec, &[partition()], Duration::from_millis(500));
    for member in 0..2 {
        let process = tracker.add_process(at(0), member);
        tracker.report(
            at(0),
            process,
            MemberEvent::StartupComplete { version: None },
        );
    }
    tracker.assign(0, 0);
    tracker.begin(at(0), at(0), "g");
    tracker
}

impl GroupTracker {
    fn assign(&mut self, ms: u64, process: usize) {
        self.report(
            at(ms),
            process,
            MemberEvent::PartitionsAssigned {
                partitions: vec![partition()],
                loading: false,
            },
        );
    }

    fn consume(
        &mut self,
        ms: u64,
        process: usize,
        (min_offset, max_offset): (i64, i64),
        due_ms: i64,
    ) {
        let TopicPartition { topic, partition } = partition();
        let due_us = vec![(due_ms * 1_000, 1)];
        let range = Consumed {
            topic,
            partition,
            min_offset,
            max_offset,
            bytes: 0,
            fingerprints: None,
            due_us,
        };
        self.report(
            at(ms),
            process,
            MemberEvent::RecordsConsumed {
                count: 1,
                partitions: vec![range],
            },
        );
    }

    fn ends(&mut self, ms: u64, high_watermark: i64, last_stable: i64) {
        self.observe_ends(
            at(ms),
            &[(
                partition(),
                Ends {
                    high_watermark,
                    last_stable,
                },
            )]
            .into(),
        );
    }

    fn lists(&mut self, ms: u64, members: &[(&str, &str)]) -> Result<(), String> {
        let members = members
            .iter()
            .map(|(id, client)| ((*id).to_owned(), (*client).to_owned()))
            .collect();
        self.observe_group(
            (at(ms), at(ms)),
            Some((
                BrokerId(1),
                GroupView {
                    state: "Stable".to_owned(),
                    members,
                    ..GroupView::default()
                },
            )),
        );
        self.stable_since(at(0))
    }

    fn pauses(&self) -> Vec<&Pause> {
        self.events
            .iter()
            .filter_map(|(_, event)| {
                if let GroupEvent::Pause(pause) = event {
                    Some(pause)
                } else {
                    None
                }
            })
            .collect()
    }

    fn sampled(&mut self, ms: u64) -> Sample {
        self.take_sample(at(ms));
        let Some((_, GroupEvent::Sample(sample))) = self.events.pop() else {
            panic!("no sample")
        };
        sample
    }
}

#[test]
fn an_idle_partition_has_no_pause_and_one_range() {
    let mut tracker = tracker();
    for offset in 0..1_000 {
        tracker.consume(
            offset as u64 * 5_000 + 20,
            0,
            (offset, offset),
            offset * 5_000,
        );
    }
    tracker.ends(6_000_000, 1_000, 1_000);
    tracker.close(at(6_000_000));
    assert!(tracker.pauses().is_empty());
    let history = tracker.finish(at(6_000_000));
    assert!(matches!(
        &history.partitions[&partition()].segments[..], [only] if only.offsets == (0..1_000)
    ));
}

#[test]
fn a_pause_starts_with_its_oldest_record_even_if_newer_ones_overtook_it() {
    let mut tracker = tracker();
    for (ms, offset, due_ms) in [
        (20, 0, 0),
        (9_000, 1, 8_990),
        (9_100, 2, 9_090),
        (9_200, 3, 1_000),
        (9_210, 4, 2_000),
        (9_300, 0, 0),
    ] {
        tracker.consume(ms, 0, (offset, offset), due_ms);
    }
    assert_eq!(
        tracker
            .pauses()
            .iter()
            .map(|pause| pause.for_us)
            .collect::<Vec<_>>(),
        [8_000_000]
    );
}

#[test]
fn a_former_owner_that_keeps_processing_is_a_second_owner() {
    let mut tracker = tracker();
    tracker.consume(100, 0, (0, 9), 90);
    tracker.assign(7_000, 1);
    tracker.consume(7_100, 1, (5, 19), 50);
    tracker.consume(9_000, 0, (10, 12), 110);
    tracker.ends(9_000, 25, 25);
    let sample = tracker.sampled(9_000);
    assert_eq!(
        (
            sample.processed,
            sample.two_owners,
            sample.reread,
            sample.lag
        ),
        (28, 3, 8, Some(5))
    );
    assert_eq!(
        tracker
            .pauses()
            .iter()
            .map(|pause| pause.for_us)
            .collect::<Vec<_>>(),
        [7_000_000]
    );
}

#[test]
fn a_new_owner_starts_at_the_committed_offset() {
    let mut tracker = tracker();
    tracker.consume(100, 0, (0, 3), 90);
    tracker.ends(200, 10, 10);
    tracker.assign(7_000, 1);
    tracker.observe_committed(at(7_100), &[(partition(), 10)].into());
    tracker.ends(7_200, 10, 10);
    tracker.close(at(7_300));
    assert_eq!(
        (tracker.sampled(7_300).lag, tracker.pauses().len()),
        (Some(0), 0),
        "skipped records are not lag"
    );
}

#[test]
fn lag_is_unknown_without_a_leader_or_coordinator() {
    let mut tracker = tracker();
    tracker.consume(100, 0, (0, 9), 90);
    tracker.observe_committed(at(100), &[(partition(), 4)].into());
    tracker.ends(900, 12, 12);
    let lags = [1_000, 1_500, 2_000]
        .map(|ms| tracker.sampled(ms))
        .map(|sample| (sample.lag, sample.committed_lag));
    assert_eq!(lags, [(Some(2), Some(8)), (Some(2), None), (None, None)]);
}

#[test]
fn a_transaction_that_stays_open_blocks_until_the_end() {
    let mut tracker = tracker();
    tracker.consume(100, 0, (0, 9), 90);
    for poll in 1..=16 {
        tracker.ends(poll * 250, 10 + poll as i64, 10);
    }
    tracker.close(at(4_000));
    assert!(matches!(
        tracker.pauses()[..],
        [Pause {
            for_us: 3_750_000,
            blocked_us: 3_750_000,
            resumed: false,
            ..
        }]
    ));
    assert!(tracker.events.contains(&(
        at(4_000),
        GroupEvent::Blocked {
            partition: partition(),
            for_us: 3_750_000
        }
    )));
}

#[test]
fn a_group_is_not_stable_while_it_lists_a_killed_process() {
    let mut tracker = tracker();
    let before = [("a", "g-0"), ("b", "g-1")];
    assert_eq!(
        [100, 800].map(|ms| tracker.lists(ms, &before).is_ok()),
        [false, true]
    );
    tracker.set_state(at(900), 0, ProcessState::Exited);
    let successor = tracker.add_process(at(900), 0);
    tracker.report(
        at(950),
        successor,
        MemberEvent::StartupComplete { version: None },
    );
    assert!(tracker.lists(3_000, &before).is_err());
    let after = [("c", "g-0"), ("b", "g-1")];
    assert_eq!(
        tracker.lists(4_000, &after),
        Err("t/0 has no running owner".to_owned())
    );
    tracker.assign(4_100, successor);
    assert_eq!(tracker.lists(5_000, &after), Ok(()));
}

#[test]
fn output_survives_split_invalid_and_endless_lines() {
    let mut output = OutputParser::default();
    let mut times = Vec::new();
    let mut feed = |ms, text: &str| output.events(at(ms), text.as_bytes(), |at, _| times.push(at));
    assert_eq!(
        feed(
            10,
            "{\"name\":\"heartbeat\",\"clockUs\":0}\r\n\n{\"name\":\"heart"
        ),
        Ok(())
    );
    let error = feed(
        900,
        "beat\",\"clockUs\":5000}\n\x1b[31mboom\n{\"name\":\"heartbeat\"}\n",
    )
    .unwrap_err();
    assert!(error.ends_with("): boom"), "{error}");
    assert!(
        feed(901, &"x".repeat(9 << 20))
            .unwrap_err()
            .contains("longer than 8 MiB")
    );
    assert_eq!(feed(902, "{\"name\":\"records_con"), Ok(()));
    assert_eq!(
        times,
        [at(10), at(15), at(900)],
        "a line that arrives late keeps its own time"
    );
    assert!(
        output.has_partial_line()
            && !output.errors(b"first\nsec")
            && output.errors(b"ond\nchaos: signal confirmed\n")
    );
    assert_eq!(
        output.last_lines()[1..],
        ["{\"name\":\"records_con", "first", "second"]
    );
}
