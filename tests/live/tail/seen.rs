//! Collects a tailer's events, applies truncations, and lets tests wait for a state of the log.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::net::traffic::Traffic;
use chaos_kafka::raft::image::{Change, Image};
use chaos_kafka::raft::{ImageReason, Tail, TailConfig, TailEvent, TailObserver, TailRecord};

/// A record, with the arrival times of its Fetch response and of the first response that showed it
/// as committed.
#[derive(Clone, Debug)]
pub(crate) struct SeenRecord {
    pub(crate) record: TailRecord,
    pub(crate) arrived: Moment,
    pub(crate) committed: Option<Moment>,
}

/// Everything that the tailer has reported.
#[derive(Debug, Default)]
pub(crate) struct Seen(Mutex<SeenState>);

#[derive(Debug, Default)]
struct SeenState {
    records: BTreeMap<i64, SeenRecord>,
    images: Vec<(ImageReason, i64, Image)>,
    /// The latest image, with all later records applied.
    image: Image,
    followed: Vec<(Moment, Option<BrokerId>, String)>,
    truncated: Vec<(i64, u64)>,
    /// Events that a correct tailer never reports.
    violations: Vec<String>,
}

impl TailObserver for Seen {
    fn event(&self, at: Moment, event: &TailEvent<'_>) {
        let mut state = self.0.lock().unwrap();
        match event {
            TailEvent::Image {
                image, offset, why, ..
            } => {
                state.image = Image::clone(image);
                state.images.push((*why, *offset, Image::clone(image)));
            }
            TailEvent::Record(record) => state.record(at, record),
            TailEvent::Committed {
                high_watermark,
                not_before,
            } => {
                if not_before.is_some_and(|before| before > at) {
                    state.violations.push(format!(
                        "committed to {high_watermark} before it was known not to be"
                    ));
                }
                for (_, seen) in state
                    .records
                    .range_mut(..high_watermark)
                    .rev()
                    .take_while(|(_, seen)| seen.committed.is_none())
                {
                    seen.committed = Some(at);
                }
            }
            TailEvent::Truncated { to_offset, records } => {
                let gone = state.records.split_off(to_offset).len() as u64;
                if gone != *records {
                    state.violations.push(format!(
                        "{records} records from {to_offset} on are said to be gone, {gone} were \
                         known"
                    ));
                }
                state.truncated.push((*to_offset, *records));
            }
            TailEvent::Followed {
                controller, detail, ..
            } => {
                eprintln!("follows {controller:?}: {detail}");
                state.followed.push((at, *controller, (*detail).to_owned()));
            }
        }
    }
}

impl SeenState {
    fn record(&mut self, at: Moment, record: &TailRecord) {
        let awaited = self.records.last_key_value().map(|(last, _)| last + 1);
        if awaited.is_some_and(|awaited| record.offset != awaited) {
            self.violations.push(format!(
                "offset {} follows, {awaited:?} was awaited",
                record.offset
            ));
        }
        if let Change::Refused { reason } = &record.change {
            self.violations
                .push(format!("offset {} is refused: {reason}", record.offset));
        }
        if let chaos_kafka::raft::LogEntry::Metadata(metadata) = &record.entry {
            self.image.replay(metadata).unwrap();
        }
        self.records.insert(
            record.offset,
            SeenRecord {
                record: record.clone(),
                arrived: at,
                committed: None,
            },
        );
    }
}

impl Seen {
    pub(crate) fn start(
        controllers: Vec<HostPort>,
        clock: &Clock,
        traffic: &Traffic,
        reports_history: bool,
    ) -> (Arc<Self>, Tail) {
        let config = TailConfig {
            controllers,
            client: "chaos-tail".into(),
            reports_history,
        };
        let seen = Arc::new(Self::default());
        let tail = Tail::start(
            config,
            clock.clone(),
            traffic.clone(),
            Arc::<Self>::clone(&seen),
        );
        (seen, tail)
    }

    /// The records, by offset.
    pub(crate) fn records(&self) -> Vec<SeenRecord> {
        self.0.lock().unwrap().records.values().cloned().collect()
    }

    /// The latest image, with all later records applied.
    pub(crate) fn image(&self) -> Image {
        self.0.lock().unwrap().image.clone()
    }

    /// The reason and last offset of each reported image.
    pub(crate) fn images(&self) -> Vec<(ImageReason, i64)> {
        self.0
            .lock()
            .unwrap()
            .images
            .iter()
            .map(|(why, offset, _)| (*why, *offset))
            .collect()
    }

    /// The controllers that were followed, in order.
    pub(crate) fn followed(&self) -> Vec<(Moment, Option<BrokerId>, String)> {
        self.0.lock().unwrap().followed.clone()
    }

    /// The first offset and record count of each truncation.
    pub(crate) fn truncated(&self) -> Vec<(i64, u64)> {
        self.0.lock().unwrap().truncated.clone()
    }

    /// Asserts that the tailer reported nothing invalid.
    pub(crate) fn assert_no_violations(&self) {
        assert_eq!(self.0.lock().unwrap().violations, Vec::<String>::new());
    }

    /// Waits until the image satisfies `is_reached` and all its records are committed.
    pub(crate) async fn until(&self, what: &str, is_reached: impl Fn(&Image) -> bool) {
        self.until_state(what, |state| {
            is_reached(&state.image)
                && state
                    .records
                    .last_key_value()
                    .is_none_or(|(_, last)| last.committed.is_some())
        })
        .await;
    }

    /// Waits until a record with a matching change is committed.
    pub(crate) async fn until_change(&self, what: &str, is_wanted: impl Fn(&Change) -> bool) {
        let is_match =
            |seen: &SeenRecord| seen.committed.is_some() && is_wanted(&seen.record.change);
        self.until_state(what, |state| state.records.values().any(is_match))
            .await;
    }

    /// Waits until the record at this offset is committed.
    pub(crate) async fn until_offset(&self, offset: i64) {
        self.until_state("the log's end", |state| {
            state
                .records
                .get(&offset)
                .is_some_and(|seen| seen.committed.is_some())
        })
        .await;
    }

    async fn until_state(&self, what: &str, is_reached: impl Fn(&SeenState) -> bool) {
        for _ in 0..12_000 {
            if is_reached(&self.0.lock().unwrap()) {
                return;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let state = self.0.lock().unwrap();
        let last: Vec<_> = state.records.values().rev().take(5).collect();
        panic!(
            "within 120 s: not {what}; the last records are {last:#?}, followed {:?}",
            state.followed
        );
    }
}
