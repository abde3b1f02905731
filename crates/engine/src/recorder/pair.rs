//! Detects outages of one producer-partition pair.
//!
//! An outage runs from the due time of the first record that was due after the last ack until the
//! next ack. The time between two acks is not enough: sparse keys leave gaps by themselves, and
//! records that were due before the last ack were merely late.
//!
//! After an outage, waiting records are acknowledged batch by batch, not always in due order. The
//! first batch need not hold the record that waited longest, and may hold only records from before
//! the outage. An outage therefore stays *open* until a record that was due after its end
//! completes, or the run ends. Until then, its start can still move earlier. It is then reported
//! with its original times.

use std::collections::VecDeque;
use std::time::Duration;

use chaos_audit::Outcomes;
use chaos_common::clock::Moment;
use chaos_common::ids::BrokerId;
use chaos_recording::event::GAP_MIN;

/// Maximum open outages per pair. More means that some records wait for over this many `GAP_MIN`s
/// while others are acknowledged, which the response times show. The oldest is then reported with
/// what is known.
const MAX_OPEN: usize = 256;

/// Without idempotence, new records can overtake a batch that waits for its retry. This exceeds the
/// default `retry.backoff.max.ms`.
const RETRY_WINDOW: Duration = Duration::from_secs(2);

/// An event of a pair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PairEvent {
    /// An outage.
    Gap {
        last_ok: Option<Moment>,
        first_due: Moment,
        first_error: Option<Moment>,
        /// `None`: the pair never recovered.
        first_ok: Option<Moment>,
    },
    /// Acknowledgements without an outage between them.
    Run(Run),
}

/// A run of acknowledgements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Run {
    pub(crate) first_ok: Moment,
    pub(crate) last_ok: Moment,
    pub(crate) records: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Pair {
    /// The current run; `records` is 0 before the first ack.
    run: Run,
    /// The node that its requests go to, if known.
    route: Option<BrokerId>,
    /// Its leader or route has changed since the last ack.
    is_changed: bool,
    /// Each record's outcome, for the audit.
    pub(crate) outcomes: Outcomes,
    /// `None` while all is well, as it is for most pairs of a large fleet.
    trouble: Option<Box<Trouble>>,
}

/// The state that a pair needs only around an error or an outage.
#[derive(Clone, Debug, Default)]
struct Trouble {
    /// Earliest due time among unsuccessful records that were due after the last ack.
    unserved: Option<Moment>,
    /// The partition's first error since the last ack.
    first_error: Option<Moment>,
    open: VecDeque<OpenOutage>,
}

/// An outage that has ended, but whose start may still move earlier.
#[derive(Clone, Copy, Debug)]
struct OpenOutage {
    /// The run before it; without records if there was none.
    before: Run,
    /// The earliest due time seen within it.
    first_due: Option<Moment>,
    first_error: Option<Moment>,
    first_ok: Moment,
}

impl OpenOutage {
    fn last_ok(&self) -> Option<Moment> {
        (self.before.records > 0).then_some(self.before.last_ok)
    }

    /// Whether the batch that had the first error may still arrive, given that a record with this
    /// due time has.
    fn awaits_retry(&self, due: Moment) -> bool {
        due < self.first_ok + RETRY_WINDOW
            && self
                .first_error
                .is_some_and(|error| self.first_due.is_none_or(|first| first > error))
    }

    /// Updates the start from these due times. Returns whether one of them is after the outage.
    fn apply_dues(&mut self, dues: impl Iterator<Item = Moment>) -> bool {
        let last_ok = self.last_ok();
        let mut is_past = false;
        for due in dues {
            if due >= self.first_ok {
                is_past = true;
            } else if is_after(due, last_ok) {
                self.first_due = Some(self.first_due.map_or(due, |first| first.min(due)));
            }
        }
        is_past
    }
}

fn is_after(due: Moment, last_ok: Option<Moment>) -> bool {
    last_ok.is_none_or(|last_ok| due > last_ok)
}

impl Pair {
    pub(crate) fn is_used(&self) -> bool {
        self.run.records > 0
    }

    pub(crate) fn last_ok(&self) -> Option<Moment> {
        self.is_used().then_some(self.run.last_ok)
    }

    /// Due time of the oldest unsuccessful record since the last ack.
    pub(crate) fn unserved(&self) -> Option<Moment> {
        self.trouble.as_ref()?.unserved
    }

    /// Records a new leader or epoch in the client's cache, or (`route`) a new destination node.
    pub(crate) fn changed(&mut self, route: Option<BrokerId>) {
        self.is_changed = self.is_used();
        self.route = route.or(self.route);
    }

    /// `Some` if there was a change since the last call, with the destination node if known.
    pub(crate) fn take_change(&mut self) -> Option<Option<BrokerId>> {
        std::mem::take(&mut self.is_changed).then_some(self.route)
    }

    /// Records a batch error, whether or not it is retried.
    pub(crate) fn error(&mut self, at: Moment) {
        self.trouble
            .get_or_insert_default()
            .first_error
            .get_or_insert(at);
    }

    /// Records an acknowledgement of records with these due times.
    pub(crate) fn ok(
        &mut self,
        at: Moment,
        dues: impl Iterator<Item = Moment> + Clone,
        events: &mut Vec<PairEvent>,
    ) {
        self.apply_dues(&dues, events);
        let last_ok = self.last_ok();
        let mut records = 0;
        let (mut first_due, first_error) = self.take_failures();
        for due in dues {
            records += 1;
            if is_after(due, last_ok) && first_due.is_none_or(|first| due < first) {
                first_due = Some(due);
            }
        }
        let is_outage = match (first_due, last_ok) {
            (Some(first_due), _) => at.since(first_due) >= GAP_MIN,
            (None, Some(last_ok)) => at.since(last_ok) >= GAP_MIN,
            (None, None) => false,
        } || first_error.is_some_and(|error| at.since(error) >= GAP_MIN);
        if is_outage {
            self.open_outage(
                OpenOutage {
                    before: self.run,
                    first_due,
                    first_error,
                    first_ok: at,
                },
                events,
            );
        }
        if is_outage || last_ok.is_none() {
            self.run = Run {
                first_ok: at,
                last_ok: at,
                records,
            };
        } else {
            self.run.last_ok = at.max(self.run.last_ok);
            self.run.records += records;
        }
    }

    /// Records a failed or indeterminate outcome of records with these due times.
    pub(crate) fn bad(
        &mut self,
        dues: impl Iterator<Item = Moment> + Clone,
        events: &mut Vec<PairEvent>,
    ) {
        self.apply_dues(&dues, events);
        let last_ok = self.last_ok();
        let earliest = dues.filter(|due| is_after(*due, last_ok)).min();
        let trouble = self.trouble.get_or_insert_default();
        trouble.unserved = trouble.unserved.into_iter().chain(earliest).min();
    }

    /// Ends the outage of records that never got a partition, after an ack on any partition.
    pub(crate) fn served(
        &mut self,
        at: Moment,
        last_ok: Option<Moment>,
        events: &mut Vec<PairEvent>,
    ) {
        let (unserved, first_error) = self.take_failures();
        if let Some(first_due) = unserved.filter(|due| at.since(*due) >= GAP_MIN) {
            events.push(PairEvent::Gap {
                last_ok,
                first_due,
                first_error,
                first_ok: Some(at),
            });
        }
    }

    pub(crate) fn finish(&mut self, at: Moment, events: &mut Vec<PairEvent>) {
        while self.settle_oldest(events) {}
        if self.is_used() {
            events.push(PairEvent::Run(self.run));
        }
        let last_ok = self.last_ok();
        let (unserved, first_error) = self.take_failures();
        if let Some(first_due) = unserved.filter(|due| at.since(*due) >= GAP_MIN) {
            events.push(PairEvent::Gap {
                last_ok,
                first_due,
                first_error,
                first_ok: None,
            });
        }
    }

    /// Takes the earliest unsuccessful record's due time and the time of the first error.
    fn take_failures(&mut self) -> (Option<Moment>, Option<Moment>) {
        let Some(trouble) = &mut self.trouble else {
            return (None, None);
        };
        let failures = (trouble.unserved.take(), trouble.first_error.take());
        if trouble.open.is_empty() {
            self.trouble = None;
        }
        failures
    }

    fn open_outage(&mut self, outage: OpenOutage, events: &mut Vec<PairEvent>) {
        let open = &mut self.trouble.get_or_insert_default().open;
        open.reserve_exact(1);
        open.push_back(outage);
        if open.len() > MAX_OPEN {
            self.settle_oldest(events);
        }
    }

    /// Applies due times to the open outages, and settles those that are now complete.
    fn apply_dues(
        &mut self,
        dues: &(impl Iterator<Item = Moment> + Clone),
        events: &mut Vec<PairEvent>,
    ) {
        let Some(Trouble { open, .. }) = self.trouble.as_deref_mut() else {
            return;
        };
        // A due time after one outage is also after all earlier ones.
        let past = open
            .iter_mut()
            .map(|outage| outage.apply_dues(dues.clone()))
            .take_while(|is_past| *is_past)
            .count();
        let known = open
            .iter()
            .take(past)
            .take_while(|outage| !dues.clone().all(|due| outage.awaits_retry(due)))
            .count();
        for _ in 0..known {
            self.settle_oldest(events);
        }
    }

    /// Reports the oldest open outage, or merges the runs around it if it was too short. Returns
    /// whether one was open.
    fn settle_oldest(&mut self, events: &mut Vec<PairEvent>) -> bool {
        let Some(Trouble { open, .. }) = self.trouble.as_deref_mut() else {
            return false;
        };
        let Some(outage) = open.pop_front() else {
            return false;
        };
        let last_ok = outage.last_ok();
        if let Some(first_due) = outage
            .first_due
            .filter(|due| outage.first_ok.since(*due) >= GAP_MIN)
        {
            if last_ok.is_some() {
                events.push(PairEvent::Run(outage.before));
            }
            events.push(PairEvent::Gap {
                last_ok,
                first_due,
                first_error: outage.first_error,
                first_ok: Some(outage.first_ok),
            });
        } else if last_ok.is_some() {
            let next = open
                .front_mut()
                .map_or(&mut self.run, |next| &mut next.before);
            next.first_ok = outage.before.first_ok;
            next.records += outage.before.records;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Times in milliseconds.
    fn ms(at: u64) -> Moment {
        Moment(at * 1_000)
    }

    #[derive(Clone, Copy)]
    enum ScriptStep {
        Ok(u64, &'static [u64]),
        Bad(&'static [u64]),
        Error(u64),
    }
    use ScriptStep::{Bad, Error, Ok};

    fn gap(
        last_ok: Option<u64>,
        first_due: u64,
        first_error: Option<u64>,
        first_ok: Option<u64>,
    ) -> PairEvent {
        PairEvent::Gap {
            last_ok: last_ok.map(ms),
            first_due: ms(first_due),
            first_error: first_error.map(ms),
            first_ok: first_ok.map(ms),
        }
    }

    fn run(first_ok: u64, last_ok: u64, records: u64) -> PairEvent {
        PairEvent::Run(Run {
            first_ok: ms(first_ok),
            last_ok: ms(last_ok),
            records,
        })
    }

    fn play(script: &[ScriptStep], end: u64) -> Vec<PairEvent> {
        let mut pair = Pair::default();
        let mut events = Vec::new();
        for step in script {
            match *step {
                Ok(at, dues) => pair.ok(ms(at), dues.iter().copied().map(ms), &mut events),
                Bad(dues) => pair.bad(dues.iter().copied().map(ms), &mut events),
                Error(at) => pair.error(ms(at)),
            }
        }
        pair.finish(ms(end), &mut events);
        events
    }

    #[test]
    fn a_pair_allocates_only_from_an_error_until_its_outage_is_reported() {
        let mut pair = Pair::default();
        let mut events = Vec::new();
        pair.ok(ms(10), [ms(5)].into_iter(), &mut events);
        assert!(pair.trouble.is_none());
        pair.error(ms(1_010));
        pair.ok(ms(3_000), [ms(1_000)].into_iter(), &mut events);
        assert!(pair.trouble.is_some());
        pair.ok(ms(9_010), [ms(9_000)].into_iter(), &mut events);
        assert!(pair.trouble.is_none());
        assert_eq!(
            events,
            [
                run(10, 10, 1),
                gap(Some(10), 1_000, Some(1_010), Some(3_000))
            ]
        );
    }

    #[test]
    fn the_oldest_open_outage_is_settled_at_the_limit() {
        let mut pair = Pair::default();
        let mut events = Vec::new();
        let open = |at: u64| OpenOutage {
            before: Run::default(),
            first_due: Some(ms(at)),
            first_error: None,
            first_ok: ms(at + 900),
        };
        for outage in 0..=MAX_OPEN as u64 {
            assert_eq!(events.len(), 0);
            pair.open_outage(open(outage * 1_000), &mut events);
        }
        assert_eq!(events, [gap(None, 0, None, Some(900))]);
    }

    #[test]
    fn outages_are_detected_from_acks_and_errors() {
        let table: [(&str, &[ScriptStep], u64, Vec<PairEvent>); 13] = [
            ("nothing sent", &[], 1_000, vec![]),
            (
                "steady",
                &[Ok(5, &[0]), Ok(55, &[50]), Ok(105, &[100])],
                200,
                vec![run(5, 105, 3)],
            ),
            (
                "sparse records make gaps by themselves",
                &[Ok(5, &[0]), Ok(5_005, &[5_000])],
                6_000,
                vec![run(5, 5_005, 2)],
            ),
            (
                "slow start",
                &[Ok(300, &[0, 50])],
                400,
                vec![gap(None, 0, None, Some(300)), run(300, 300, 2)],
            ),
            (
                "a stall counts from the first record due in it",
                &[
                    Ok(5, &[0]),
                    Error(60),
                    Error(70),
                    Ok(2_000, &[50, 100, 150]),
                ],
                3_000,
                vec![
                    run(5, 5, 1),
                    gap(Some(5), 50, Some(60), Some(2_000)),
                    run(2_000, 2_000, 3),
                ],
            ),
            (
                "failed records count too",
                &[Ok(5, &[0]), Bad(&[50, 100]), Ok(2_000, &[1_990])],
                3_000,
                vec![
                    run(5, 5, 1),
                    gap(Some(5), 50, None, Some(2_000)),
                    run(2_000, 2_000, 1),
                ],
            ),
            (
                "the delivery that ends it holds only older records",
                &[Ok(100, &[95]), Ok(1_000, &[50, 90]), Ok(1_001, &[150])],
                2_000,
                vec![
                    run(100, 100, 1),
                    gap(Some(100), 150, None, Some(1_000)),
                    run(1_000, 1_001, 3),
                ],
            ),
            (
                "the oldest record is not acknowledged first",
                &[
                    Ok(5, &[0]),
                    Ok(2_000, &[1_500]),
                    Ok(2_001, &[50, 100]),
                    Ok(2_050, &[2_045]),
                ],
                3_000,
                vec![
                    run(5, 5, 1),
                    gap(Some(5), 50, None, Some(2_000)),
                    run(2_000, 2_050, 4),
                ],
            ),
            (
                "the same, and nothing was due in between",
                &[Ok(100, &[95]), Ok(1_000, &[50, 90]), Ok(1_005, &[1_001])],
                2_000,
                vec![run(100, 1_005, 4)],
            ),
            (
                "late records of one batch each",
                &[
                    Ok(300, &[0]),
                    Ok(450, &[150]),
                    Ok(600, &[300]),
                    Ok(750, &[450]),
                ],
                800,
                {
                    // Each ack comes 300 ms after its record was due, so only the first interval is
                    // an outage.
                    vec![gap(None, 0, None, Some(300)), run(300, 750, 4)]
                },
            ),
            (
                "new records overtake the batch that waited",
                &[
                    Ok(5, &[0]),
                    Error(60),
                    Ok(8_000, &[7_990]),
                    Ok(8_100, &[8_090]),
                    Ok(8_900, &[50]),
                ],
                9_000,
                vec![
                    run(5, 5, 1),
                    gap(Some(5), 50, Some(60), Some(8_000)),
                    run(8_000, 8_900, 3),
                ],
            ),
            (
                "never served",
                &[Bad(&[100]), Bad(&[50])],
                5_000,
                vec![gap(None, 50, None, None)],
            ),
            (
                "lost at the end",
                &[Ok(5, &[0]), Error(60), Bad(&[50, 100])],
                5_000,
                vec![run(5, 5, 1), gap(Some(5), 50, Some(60), None)],
            ),
        ];
        for (name, script, end, events) in table {
            assert_eq!(play(script, end), events, "{name}");
        }
    }

    #[test]
    fn an_ack_on_any_partition_ends_the_outage_of_unpartitioned_records() {
        let mut pair = Pair::default();
        let mut events = Vec::new();
        pair.bad([ms(10)].into_iter(), &mut events);
        pair.served(ms(900), None, &mut events);
        pair.served(ms(950), None, &mut events);
        assert_eq!(events, [gap(None, 10, None, Some(900))]);
    }

    proptest! {
        /// For any delivery order, every acknowledged record is in exactly one run, runs do not
        /// overlap, and gaps lie between them.
        #[test]
        fn every_acknowledged_record_is_in_exactly_one_run(
            steps in prop::collection::vec(
                (0_u64..400, prop::collection::vec(0_u64..600, 1..4), 0_u8..4), 1..60
            )
        ) {
            let mut pair = Pair::default();
            let mut events = Vec::new();
            let mut at = 1_000;
            let mut oks = 0;
            for (wait, ages, kind) in steps {
                at += wait;
                let dues: Vec<Moment> = ages.iter().map(|age| ms(at - age)).collect();
                if kind == 0 {
                    pair.bad(dues.iter().copied(), &mut events);
                } else {
                    oks += dues.len() as u64;
                    pair.ok(ms(at), dues.iter().copied(), &mut events);
                }
            }
            pair.finish(ms(at), &mut events);
            let (mut records, mut last_ok) = (0, None);
            for event in events {
                match event {
                    PairEvent::Run(run) => {
                        prop_assert!(
                            run.first_ok <= run.last_ok
                                && last_ok.is_none_or(|last| last <= run.first_ok)
                        );
                        (records, last_ok) = (records + run.records, Some(run.last_ok));
                    }
                    PairEvent::Gap {
                        last_ok: before,
                        first_due,
                        first_ok,
                        ..
                    } => {
                        prop_assert_eq!(before, last_ok);
                        prop_assert!(before.is_none_or(|before| first_due > before));
                        if let Some(first_ok) = first_ok {
                            prop_assert!(first_ok.since(first_due) >= GAP_MIN);
                            prop_assert!(before.is_none_or(|before| before < first_ok));
                        }
                    }
                }
            }
            prop_assert_eq!(records, oks);
        }
    }
}
