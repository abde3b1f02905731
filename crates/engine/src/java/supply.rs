//! Generates the records of a Java group from templates or files, and passes them to the driver
//! ahead of their send times.
//!
//! A record is the line `record PRODUCER ID KEY VALUE NAME VALUE ...`, with its key, value and
//! headers in Base64 and `-` for null. The driver adds the ID header, because only it knows the
//! send time in a closed loop. A record that cannot be generated is `record PRODUCER`.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::recorder::SenderProgress;
use crate::{EngineContext, schedule};
use chaos_common::clock::{Clock, Moment};
use chaos_load::arrivals::DueTimes;
use chaos_load::content::{Content, Writer, Written};
use chaos_model::{Load, ProducerSpec};

/// The driver reports what it has sent five times a second.
const AHEAD_SECONDS: f64 = 2.0;
const AHEAD_MIN: u64 = 32;

/// Per-group limits on the records queued in the driver, and on the bytes of their lines.
const AHEAD_MAX: u64 = 100_000;
const AHEAD_BYTES_MAX: u64 = 64 << 20;

/// Approximate size of one write, which bounds how long a command waits behind records.
const TEXT_BYTES: usize = 256 << 10;

#[derive(Debug)]
struct Producer {
    progress: Arc<SenderProgress>,
    writer: Writer,
    due_times: Option<DueTimes>,
    supplied: u64,
    line_bytes: u64,
}

#[derive(Debug)]
pub(super) struct Supply {
    producers: Vec<Producer>,
    /// How many records to supply in advance, per producer.
    ahead: u64,
    clock: Clock,
    active_from: Moment,
}

impl Supply {
    pub(super) fn new(
        content: &Arc<Content>,
        group: &ProducerSpec,
        senders: &[Arc<SenderProgress>],
        context: &EngineContext,
    ) -> Self {
        let producer = |progress: &Arc<SenderProgress>| Producer {
            progress: Arc::clone(progress),
            writer: Writer::new(Arc::clone(content), context.seed, progress.producer),
            due_times: schedule::due_times(group, context.seed, progress.producer),
            supplied: 0,
            line_bytes: 1,
        };
        let wanted = match group.load {
            Load::Open {
                rate_per_second, ..
            } => rate_per_second * AHEAD_SECONDS,
            Load::Closed { every, .. } => AHEAD_SECONDS / every.as_secs_f64(),
            Load::Max => f64::INFINITY,
        };
        Self {
            producers: senders.iter().map(producer).collect(),
            ahead: (wanted as u64)
                .min(AHEAD_MAX / u64::from(group.count))
                .max(AHEAD_MIN),
            clock: context.clock.clone(),
            active_from: context.load_start + group.active.from,
        }
    }

    /// The next lines, for the producers in turn. Empty if each has enough.
    pub(super) fn lines(&mut self) -> String {
        let mut text = String::new();
        let now = self.clock.now();
        let bytes_max = AHEAD_BYTES_MAX / self.producers.len() as u64;
        loop {
            let before = text.len();
            for producer in &mut self.producers {
                let has_more = producer
                    .due_times
                    .as_ref()
                    .is_none_or(|times| times.next_us() < u64::MAX);
                if has_more
                    && producer.supplied
                        < producer.progress.sent()
                            + self.ahead.min(bytes_max / producer.line_bytes).max(2)
                {
                    let due = producer.due_times.as_ref().map_or(now, |times| {
                        self.active_from + Duration::from_micros(times.next_us())
                    });
                    producer.add_line(self.clock.unix_us_of(due) / 1_000, &mut text);
                }
            }
            if text.len() == before || text.len() >= TEXT_BYTES {
                return text;
            }
        }
    }
}

impl Producer {
    fn add_line(&mut self, unix_ms: i64, text: &mut String) {
        let start = text.len();
        // Writing to a string cannot fail.
        let _ = write!(text, "record {}", self.progress.producer.0);
        if self.writer.write(self.supplied, unix_ms, None).is_ok() {
            let Written {
                key,
                value,
                headers,
                id,
            } = self.writer.written();
            let headers = headers.iter().flat_map(|(name, value)| [Some(name), value]);
            for field in [id.map(|id| &id[..]), key, value]
                .into_iter()
                .chain(headers)
            {
                text.push(' ');
                match field {
                    Some(bytes) => BASE64.encode_string(bytes, text),
                    None => text.push('-'),
                }
            }
        }
        text.push('\n');
        if let Some(time) = &mut self.due_times {
            time.advance();
        }
        self.supplied += 1;
        self.line_bytes = (text.len() - start) as u64;
    }
}
