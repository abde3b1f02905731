//! A test observer that records events as text lines and rebuilds the log from them.

use std::collections::BTreeMap;
use std::sync::Mutex;

use crate::raft::image::{Change, Image};
use crate::raft::{ImageReason, LogEntry, TailEvent, TailObserver, TailRecord};
use chaos_common::clock::Moment;

#[derive(Debug, Default)]
pub(crate) struct EventRecorder(Mutex<Recorded>);

#[derive(Debug, Default)]
struct Recorded {
    lines: Vec<String>,
    records: BTreeMap<i64, TailRecord>,
    image: Image,
    /// The next expected offset, or `None` before an image.
    next: Option<i64>,
    committed: i64,
}

impl TailObserver for EventRecorder {
    fn event(&self, _at: Moment, event: &TailEvent<'_>) {
        let mut state = self.0.lock().unwrap();
        state.apply(event);
        let line = match event {
            TailEvent::Image {
                image,
                offset,
                controller,
                why,
            } => {
                format!(
                    "image {why:?} to {offset} from {controller}: {} topics",
                    image.topics().len()
                )
            }
            TailEvent::Record(record) => format!(
                "record {} of epoch {}: {}",
                record.offset,
                record.controller_epoch.0,
                describe(record)
            ),
            TailEvent::Committed {
                high_watermark,
                not_before,
            } => {
                format!(
                    "committed {high_watermark}{}",
                    if not_before.is_some() {
                        ""
                    } else {
                        " (first response)"
                    }
                )
            }
            TailEvent::Truncated { to_offset, records } => {
                format!("truncated {records} from {to_offset} on")
            }
            TailEvent::Followed {
                controller,
                epoch,
                detail,
            } => match (controller, epoch) {
                (Some(node), Some(epoch)) => format!("follows {node} in epoch {}", epoch.0),
                _ => format!("no leader: {detail}"),
            },
        };
        state.lines.push(line);
    }
}

fn describe(record: &TailRecord) -> String {
    match &record.change {
        Change::ControllerElected { node } => format!("{node} elected"),
        Change::TopicCreated { topic, .. } => format!("topic {topic}"),
        Change::Nothing => "nothing".to_owned(),
        Change::Refused { reason } => format!("refused, {reason}"),
        other => format!("{other:?}"),
    }
}

impl Recorded {
    /// Applies an event and checks the tail's invariants: no gaps, images that match the records,
    /// and a rising high watermark.
    fn apply(&mut self, event: &TailEvent<'_>) {
        match event {
            TailEvent::Image {
                image, offset, why, ..
            } => {
                if *why != ImageReason::Truncated {
                    self.committed = self.committed.max(offset + 1);
                }
                if self.next == Some(offset + 1) {
                    assert_eq!(
                        &self.image, *image,
                        "the image is that of the reported records"
                    );
                }
                self.image = Image::clone(image);
                self.next = Some(offset + 1);
            }
            // Only rejected records may precede an image.
            TailEvent::Record(record)
                if self.next.is_none() && matches!(record.change, Change::Refused { .. }) => {}
            TailEvent::Record(record) => {
                assert_eq!(
                    Some(record.offset),
                    self.next,
                    "records are reported without gaps, after an image"
                );
                self.next = Some(record.offset + 1);
                if let LogEntry::Metadata(metadata) = &record.entry {
                    let _ = self.image.replay(metadata);
                }
                self.records
                    .insert(record.offset, TailRecord::clone(record));
            }
            TailEvent::Committed { high_watermark, .. } => {
                assert!(*high_watermark > self.committed && Some(*high_watermark) <= self.next);
                self.committed = *high_watermark;
            }
            TailEvent::Truncated { to_offset, .. } => {
                self.records.split_off(to_offset);
                self.next = None;
                self.committed = self.committed.min(*to_offset);
            }
            TailEvent::Followed { .. } => {}
        }
    }
}

impl EventRecorder {
    /// Takes the lines recorded since the last call.
    pub(crate) fn lines(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().unwrap().lines)
    }

    /// The reported records that were not truncated.
    pub(crate) fn records(&self) -> Vec<TailRecord> {
        self.0.lock().unwrap().records.values().cloned().collect()
    }

    /// The last reported image, with later records applied.
    pub(crate) fn image(&self) -> Image {
        self.0.lock().unwrap().image.clone()
    }

    pub(crate) fn committed(&self) -> i64 {
        self.0.lock().unwrap().committed
    }
}
