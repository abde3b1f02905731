//! Detects external maintenance of a cluster during a watch, from the brokers' Metadata responses.
//! Pure.
//!
//! Its findings are written into the run's events as steps, dated back to when they began.

use std::collections::{BTreeMap, BTreeSet};

use chaos_common::clock::SECOND_US;
use chaos_common::digits::joined;
use chaos_common::ids::{BrokerId, LeaderEpoch, PartitionIndex, StepNumber, TopicName};
use chaos_common::ordering::{CollectTree, Order};
use chaos_recording::detected::Detected;
use chaos_recording::event::{Event, Phase, StepOutcome, TimedEvent};
use chaos_recording::layer_events::BrokerReport;
use chaos_recording::steps::{RunEvent, Subject};

/// A broker that closed one connection accepts the next sooner than this.
const DOWN_AFTER_US: i64 = SECOND_US;
/// Longer than an ordinary GC pause.
const UNRESPONSIVE_AFTER_US: i64 = 3 * SECOND_US;
/// The probes report a silent broker at most this long after its last response.
const REPORTED_WITHIN_US: i64 = 2 * SECOND_US;
/// A controlled shutdown moves the leaders first, and closes the listener within this time.
const SHUTDOWN_US: i64 = 10 * SECOND_US;
/// Leaders that move within this time are one move.
const SIMULTANEOUS_US: i64 = 2 * SECOND_US;

#[derive(Debug)]
struct PendingSilence {
    since_us: i64,
    /// When it is long enough to be reported.
    due_us: i64,
    kind: Detected,
    why: String,
    is_reported: bool,
}

#[derive(Debug)]
struct Move {
    time_us: i64,
    partition: String,
    from: BrokerId,
    to: BrokerId,
}

#[derive(Debug, Default)]
pub struct Detector {
    is_watching: bool,
    steps: u32,
    /// Steps must be in order of time, and after the baseline.
    last_us: i64,
    silent: BTreeMap<BrokerId, PendingSilence>,
    leaders: BTreeMap<(TopicName, PartitionIndex), (LeaderEpoch, Option<BrokerId>)>,
    /// Moves that may yet turn out to be the start of a shutdown, in order.
    moves: Vec<Move>,
    found: Vec<TimedEvent>,
}

impl Detector {
    /// Applies an event, and returns the events of any steps that it confirms.
    pub fn fold(&mut self, TimedEvent { time_us, event, .. }: &TimedEvent) -> Vec<TimedEvent> {
        match event {
            Event::PhaseStarted {
                phase: Phase::Steps,
            } => {
                self.is_watching = true;
                self.last_us = *time_us;
                self.moves.clear();
            }
            Event::PhaseStarted {
                phase: Phase::Drain | Phase::End,
            } if self.is_watching => {
                self.report_moves(i64::MAX);
                self.is_watching = false;
            }
            Event::BrokerReported {
                node,
                not_before_us,
                report,
            } => self.observe(*node, *not_before_us, *time_us, report),
            _ => {}
        }
        if self.is_watching {
            self.report_silences(*time_us);
            let undecided_us = self
                .silent
                .values()
                .filter(|silence| !silence.is_reported)
                .map(|silence| silence.since_us)
                .min();
            self.report_moves(undecided_us.unwrap_or(*time_us) - SHUTDOWN_US);
        }
        std::mem::take(&mut self.found)
    }

    fn observe(
        &mut self,
        node: BrokerId,
        not_before_us: Option<i64>,
        time_us: i64,
        report: &BrokerReport,
    ) {
        if let BrokerReport::Nothing { why, is_timeout } = report {
            let since_us = not_before_us
                .unwrap_or(time_us)
                .max(time_us - REPORTED_WITHIN_US);
            let (kind, due_us) = if *is_timeout {
                (Detected::Unresponsive, since_us + UNRESPONSIVE_AFTER_US)
            } else {
                (Detected::Down, time_us + DOWN_AFTER_US)
            };
            self.silent.entry(node).or_insert(PendingSilence {
                since_us,
                due_us,
                kind,
                why: why.clone(),
                is_reported: false,
            });
            return;
        }
        if self.is_watching {
            self.report_silences(time_us);
        }
        if self
            .silent
            .remove(&node)
            .is_some_and(|silence| silence.is_reported)
            && self.is_watching
        {
            self.report_moves(time_us);
            self.report(
                Detected::Up,
                node.to_string(),
                vec![node],
                time_us,
                "it responds again".to_owned(),
            );
        }
        let BrokerReport::Partition {
            topic,
            partition,
            leader,
            leader_epoch: Some(epoch),
            ..
        } = report
        else {
            return;
        };
        let known = self
            .leaders
            .entry((topic.clone(), *partition))
            .or_insert((*epoch, *leader));
        if *epoch > known.0
            && let ((_, Some(from)), Some(to)) =
                (std::mem::replace(known, (*epoch, *leader)), *leader)
            && from != to
            && !self
                .silent
                .get(&from)
                .is_some_and(|silence| silence.is_reported)
        {
            self.moves.push(Move {
                time_us,
                partition: format!("{topic}/{partition}"),
                from,
                to,
            });
        }
    }

    fn report_silences(&mut self, now_us: i64) {
        let due = self
            .silent
            .iter_mut()
            .filter(|(_, silence)| !silence.is_reported && silence.due_us <= now_us);
        let mut due: Vec<_> = due
            .map(|(node, silence)| {
                silence.is_reported = true;
                (silence.since_us, *node, silence.kind, silence.why.clone())
            })
            .collect();
        due.order_by_key(|(since_us, ..)| *since_us);
        for (since_us, node, kind, why) in due {
            let node_moves = self.moves.extract_if(.., |moved| {
                moved.from == node && moved.time_us >= since_us - SHUTDOWN_US
            });
            let began_us = node_moves
                .map(|moved| moved.time_us)
                .fold(since_us, i64::min);
            self.report_moves(began_us);
            self.report(kind, node.to_string(), vec![node], began_us, why);
        }
    }

    /// Reports the moves that began before a time.
    fn report_moves(&mut self, before_us: i64) {
        while let Some(began_us) = self
            .moves
            .first()
            .map(|first| first.time_us)
            .filter(|began_us| *began_us < before_us)
        {
            let simultaneous: Vec<Move> = self
                .moves
                .extract_if(.., |moved| moved.time_us <= began_us + SIMULTANEOUS_US)
                .collect();
            let nodes: Vec<BrokerId> = simultaneous
                .iter()
                .map(|moved| moved.to)
                .collect_tree::<BTreeSet<_>>()
                .into_iter()
                .collect();
            let target = format!(
                "to broker{} {}",
                if nodes.len() > 1 { "s" } else { "" },
                joined(&nodes, ", ")
            );
            let moves = simultaneous.iter().map(
                |Move {
                     partition,
                     from,
                     to,
                     ..
                 }| format!("{partition}: {from} -> {to}"),
            );
            self.report(
                Detected::LeaderMove,
                target,
                nodes,
                began_us,
                joined(moves, ", "),
            );
        }
    }

    fn report(
        &mut self,
        kind: Detected,
        target: String,
        nodes: Vec<BrokerId>,
        time_us: i64,
        detail: String,
    ) {
        self.steps += 1;
        self.last_us = self.last_us.max(time_us);
        let step = StepNumber(self.steps);
        let action = kind.name().to_owned();
        let events = [
            RunEvent::Step {
                step,
                effect: kind.effect(),
                subject: Subject::Cluster,
            }
            .into_event(),
            Event::StepRequested {
                step,
                parent: None,
                round: None,
                action,
                target,
                nodes,
                was_controller: None,
                effect: kind.effect(),
                subject: Subject::Cluster,
            },
            Event::StepObserved {
                step,
                detail: String::new(),
            },
            Event::StepFinished {
                step,
                outcome: StepOutcome::Done,
                detail,
            },
        ];
        self.found.extend(events.map(|event| TimedEvent {
            time_us: self.last_us,
            worker: 0,
            event,
        }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_recording::sample::Sample;
    use chaos_recording::sample::layers::PartitionSpec;

    #[derive(Clone, Copy)]
    enum Seen {
        RefusesConnection(i32),
        TimesOut(i32),
        Responds(i32),
        /// Broker 9 reports this epoch and leader.
        Leader(i32, i32),
    }
    use Seen::*;

    /// The steps detected in a watch from second 10 to second 100, with an unrelated event every
    /// second.
    fn detected(seen: &[(i64, Seen)]) -> Vec<String> {
        let report = |node, report| Event::BrokerReported {
            node: BrokerId(node),
            not_before_us: None,
            report,
        };
        let event = |seen| match seen {
            RefusesConnection(node) | TimesOut(node) => report(
                node,
                BrokerReport::Nothing {
                    why: String::new(),
                    is_timeout: matches!(seen, TimesOut(_)),
                },
            ),
            Responds(node) => report(
                node,
                BrokerReport::Brokers {
                    brokers: Vec::new(),
                },
            ),
            Leader(epoch, leader) => {
                Sample { events: Vec::new() }
                    .reports_partition(9, PartitionSpec(0, leader, epoch, &[]), 0)
                    .events
                    .remove(0)
                    .event
            }
        };
        let mut events = vec![(0, event(Leader(0, 1)))];
        events.extend(
            [(10_000, Phase::Steps), (100_000, Phase::Drain)]
                .map(|(ms, phase)| (ms, Event::PhaseStarted { phase })),
        );
        events.extend((0..100).map(|second| (second * 1_000, Event::EventsLost { count: 0 })));
        for &(ms, seen) in seen {
            events.push((ms, event(seen)));
        }
        events.sort_by_key(|(ms, _)| *ms);
        let mut detector = Detector::default();
        let steps = events.into_iter().flat_map(|(ms, event)| {
            detector.fold(&TimedEvent {
                time_us: ms * 1_000,
                worker: 0,
                event,
            })
        });
        let line = |step: TimedEvent| match step.event {
            Event::StepRequested { action, target, .. } => {
                Some(format!("{} {action} {target}", step.time_us / 1_000))
            }
            _ => None,
        };
        steps.filter_map(line).collect()
    }

    #[test]
    fn a_restart_includes_the_leader_moves_that_it_causes() {
        let crash = [
            (20_100, RefusesConnection(1)),
            (29_000, Leader(1, 2)),
            (35_000, Responds(1)),
            (60_000, Leader(2, 1)),
        ];
        assert_eq!(
            detected(&crash),
            [
                "20100 down 1",
                "35000 up 1",
                "60000 leader-move to broker 1"
            ]
        );
        let shutdown = [
            (20_000, Leader(1, 2)),
            (20_300, Leader(0, 1)),
            (23_000, RefusesConnection(1)),
            (35_000, Responds(1)),
        ];
        assert_eq!(detected(&shutdown), ["20000 down 1", "35000 up 1"]);
    }

    #[test]
    fn brief_silences_and_the_baseline_yield_nothing() {
        let seen = [
            (3_000, Leader(1, 2)),
            (20_100, RefusesConnection(1)),
            (20_200, Responds(1)),
            (30_000, TimesOut(2)),
            (32_000, Responds(2)),
        ];
        assert_eq!(detected(&seen), [""; 0]);
    }

    #[test]
    fn steps_are_in_order_and_none_is_left_pending() {
        let seen = [
            (5_000, TimesOut(3)),
            (20_000, Leader(1, 2)),
            (22_000, RefusesConnection(4)),
            (99_500, Leader(2, 1)),
        ];
        let expected = [
            "10000 unresponsive 3",
            "20000 leader-move to broker 2",
            "22000 down 4",
            "99500 leader-move to broker 1",
        ];
        assert_eq!(detected(&seen), expected);
    }
}
