//! Reads the KRaft metadata log directly from a controller listener, which shows layers 0 and 1
//! independently of the brokers.
//!
//! The log is read once, and a tail keeps the image current between the rounds of a watch.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout_at;

use super::observation::{ControllerLog, FailureKind, ProbeFailure, ProbeResult};
use crate::CLIENT_ID;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::HostPort;
use chaos_kafka::net::security::Security;
use chaos_kafka::net::traffic::Traffic;
use chaos_kafka::raft::record::MetadataRecord;
use chaos_kafka::raft::{ImageReason, LogEntry, Tail, TailConfig, TailEvent, TailObserver};

#[derive(Debug)]
pub(super) struct MetadataLogReader {
    _tail: Tail,
    state: watch::Receiver<LogState>,
}

#[derive(Clone, Debug, Default)]
struct LogState {
    /// The committed part of the log, which is all that brokers apply.
    log: Option<ControllerLog>,
    /// Uncommitted records, in offset order. The tail bounds their number.
    pending: VecDeque<(i64, MetadataRecord)>,
    /// Why the log is no longer being followed. `None` if it is.
    lost: Option<String>,
}

impl LogState {
    fn current(&self) -> Option<ControllerLog> {
        let log = self.log.as_ref().filter(|_| self.lost.is_none())?;
        Some(ControllerLog {
            pending: self.pending.len(),
            ..log.clone()
        })
    }

    fn commit(&mut self, high_watermark: i64) {
        let Some(log) = &mut self.log else { return };
        let committed = self
            .pending
            .partition_point(|(offset, _)| *offset < high_watermark);
        for (_, record) in self.pending.drain(..committed) {
            // A record that cannot be applied is ignored, as it is on a broker.
            let _ = Arc::make_mut(&mut log.image).replay(&record);
        }
        log.offset = log.offset.max(high_watermark - 1);
    }

    fn truncate(&mut self, to_offset: i64) {
        self.pending.retain(|(offset, _)| *offset < to_offset);
        // If committed records were truncated, a new image follows once the log has been reread.
        self.log.take_if(|log| log.offset >= to_offset);
    }
}

impl MetadataLogReader {
    pub(super) fn start(controllers: Vec<HostPort>, security: &Security, clock: Clock) -> Self {
        let (sender, state) = watch::channel(LogState::default());
        let config = TailConfig {
            controllers,
            client: security.named(CLIENT_ID),
            reports_history: false,
        };
        Self {
            _tail: Tail::start(
                config,
                clock,
                Traffic::default(),
                Arc::new(ImageUpdater(sender)),
            ),
            state,
        }
    }

    /// The current log. Waits for the initial read, at most until `until`.
    pub(super) async fn current(&self, clock: &Clock, until: Moment) -> ProbeResult<ControllerLog> {
        let mut state = self.state.clone();
        let began = clock.now();
        // The channel cannot close, because the tail runs until it is dropped.
        let _ = timeout_at(
            clock.instant_of(until),
            state.wait_for(|state| state.current().is_some()),
        )
        .await;
        let state = state.borrow();
        state
            .current()
            .ok_or_else(|| not_read(&state, until.since(began)))
    }
}

fn not_read(state: &LogState, waited: Duration) -> ProbeFailure {
    match &state.lost {
        Some(why) => ProbeFailure {
            why: FailureKind::Unreachable,
            detail: why.clone(),
        },
        None => ProbeFailure {
            why: FailureKind::Silent,
            detail: format!("not fully read within {:.1} s", waited.as_secs_f64()),
        },
    }
}

#[derive(Debug)]
struct ImageUpdater(watch::Sender<LogState>);

impl TailObserver for ImageUpdater {
    fn event(&self, _at: Moment, event: &TailEvent<'_>) {
        match event {
            // This image includes uncommitted records. The committed state kept here is still
            // valid.
            TailEvent::Image {
                why: ImageReason::Truncated,
                ..
            } => {}
            TailEvent::Image {
                image,
                offset,
                controller,
                ..
            } => self.0.send_modify(|state| {
                let log = ControllerLog {
                    image: Arc::new((*image).clone()),
                    offset: *offset,
                    controller: *controller,
                    pending: 0,
                };
                *state = LogState {
                    log: Some(log),
                    ..LogState::default()
                };
            }),
            TailEvent::Record(record) => {
                if let LogEntry::Metadata(metadata) = &record.entry
                    && *metadata != MetadataRecord::NoOp
                {
                    self.0.send_modify(|state| {
                        state.pending.push_back((record.offset, metadata.clone()));
                    });
                }
            }
            TailEvent::Committed { high_watermark, .. } => {
                self.0.send_modify(|state| state.commit(*high_watermark));
            }
            TailEvent::Truncated { to_offset, .. } => {
                self.0.send_modify(|state| state.truncate(*to_offset));
            }
            TailEvent::Followed {
                controller: Some(controller),
                ..
            } => self.0.send_modify(|state| {
                state.lost = None;
                if let Some(log) = &mut state.log {
                    log.controller = *controller;
                }
            }),
            TailEvent::Followed {
                controller: None,
                detail,
                ..
            } => self
                .0
                .send_modify(|state| state.lost = Some((*detail).to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::ids::{BrokerId, LeaderEpoch, TopicId};
    use chaos_kafka::raft::TailRecord;
    use chaos_kafka::raft::image::{Change, Image};

    fn record(offset: i64, record: MetadataRecord) -> TailRecord {
        let entry = LogEntry::Metadata(record);
        TailRecord {
            offset,
            controller_epoch: LeaderEpoch(1),
            timestamp_ms: 0,
            entry,
            change: Change::Nothing,
        }
    }

    fn topic(offset: i64, name: &str) -> TailRecord {
        let id = TopicId(uuid::Uuid::from_u128(u128::try_from(offset).unwrap()));
        record(
            offset,
            MetadataRecord::Topic {
                name: name.into(),
                id,
            },
        )
    }

    fn committed(high_watermark: i64) -> TailEvent<'static> {
        TailEvent::Committed {
            high_watermark,
            not_before: None,
        }
    }

    /// A log that has been read to offset 7 and has no topics.
    fn read() -> (ImageUpdater, watch::Receiver<LogState>, Moment) {
        let (sender, state) = watch::channel(LogState::default());
        let updater = ImageUpdater(sender);
        let at = Clock::real().now();
        updater.event(
            at,
            &TailEvent::Image {
                image: &Image::default(),
                offset: 7,
                controller: BrokerId(3),
                why: ImageReason::First,
            },
        );
        (updater, state, at)
    }

    fn names(state: &watch::Receiver<LogState>) -> Vec<String> {
        state
            .borrow()
            .log
            .iter()
            .flat_map(|log| log.image.topics().values())
            .map(|topic| topic.name.to_string())
            .collect()
    }

    #[test]
    fn the_image_stays_current_and_is_withheld_without_a_leader() {
        let (updater, state, at) = read();
        let current = || state.borrow().current();
        let first = current().unwrap();
        updater.event(at, &TailEvent::Record(&record(8, MetadataRecord::NoOp)));
        updater.event(at, &committed(9));
        assert!(
            Arc::ptr_eq(&first.image, &current().unwrap().image),
            "nothing changed"
        );
        updater.event(at, &TailEvent::Record(&topic(9, "orders")));
        updater.event(at, &committed(10));
        let now = current().unwrap();
        assert_eq!(
            (now.offset, now.controller, names(&state)),
            (9, BrokerId(3), vec!["orders".to_owned()])
        );
        assert!(
            first.image.topics().is_empty(),
            "an earlier snapshot does not change"
        );
        updater.event(
            at,
            &TailEvent::Followed {
                controller: None,
                epoch: None,
                detail: "no leader",
            },
        );
        assert_eq!(current(), None);
        updater.event(
            at,
            &TailEvent::Followed {
                controller: Some(BrokerId(1)),
                epoch: None,
                detail: "",
            },
        );
        assert_eq!(current().unwrap().controller, BrokerId(1));
    }

    #[test]
    fn uncommitted_records_are_not_in_the_image() {
        let (updater, state, at) = read();
        updater.event(at, &TailEvent::Record(&topic(8, "orders")));
        updater.event(at, &TailEvent::Record(&topic(9, "payments")));
        assert_eq!(names(&state), [""; 0]);
        let pending = || state.borrow().current().unwrap().pending;
        assert_eq!(pending(), 2);
        updater.event(at, &committed(9));
        assert_eq!((names(&state), pending()), (vec!["orders".to_owned()], 1));
        // A new active controller does not have the second record.
        updater.event(
            at,
            &TailEvent::Truncated {
                to_offset: 9,
                records: 1,
            },
        );
        let uncommitted = Image::default();
        updater.event(
            at,
            &TailEvent::Image {
                image: &uncommitted,
                offset: 8,
                controller: BrokerId(1),
                why: ImageReason::Truncated,
            },
        );
        updater.event(at, &TailEvent::Record(&topic(9, "returns")));
        updater.event(at, &committed(10));
        assert_eq!(
            (names(&state), pending()),
            (vec!["orders".to_owned(), "returns".to_owned()], 0)
        );
        // Committed records are truncated too, so there is no result until the log has been reread.
        updater.event(
            at,
            &TailEvent::Truncated {
                to_offset: 5,
                records: 5,
            },
        );
        assert_eq!(state.borrow().current(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_for_an_unreachable_log_ends_at_the_deadline() {
        let clock = Clock::real();
        chaos_common::clock::loopback::pace_time();
        let (_socket, closed) = chaos_common::clock::loopback::closed_port();
        let reader =
            MetadataLogReader::start(vec![closed.clone()], &Security::plaintext(), clock.clone());
        let began = clock.now();
        let result = reader
            .current(&clock, began + Duration::from_millis(200))
            .await;
        assert!(
            result.unwrap_err().detail.contains(&closed.to_string()),
            "the queried addresses"
        );
        assert_eq!(clock.now().since(began), Duration::from_millis(200));
    }
}
