//! The output that has been read from a process and is not masked yet. Pure.

use std::collections::VecDeque;

use chaos_common::clock::Moment;
use chaos_common::masking::Skipped;

/// The rest of a longer line is dropped, if it spans several reads.
pub(in crate::apps) const LINE_BYTES_MAX: usize = 1 << 20;

/// Beyond this, the oldest output is dropped unread.
const BYTES_MAX: usize = 16 << 20;

/// A line is overdue once this much output has followed it. The log's file would soon have been
/// rotated anyway.
const OVERDUE_AFTER_BYTES: usize = 4 << 20;

/// The same, while a step waits for the last lines of a process.
const END_BYTES: usize = 256 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stream {
    Out,
    Err,
}

/// Whole lines of one stream.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) at: Moment,
    pub(super) stream: Stream,
    pub(super) lines: Vec<u8>,
}

/// The oldest batch of a backlog.
#[derive(Debug)]
pub(super) struct NextBatch {
    pub(super) batch: Batch,
    /// By stream, what was dropped since the previous one.
    pub(super) dropped: [Skipped; 2],
    /// There is no time to save all of it.
    pub(super) is_overdue: bool,
}

#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// By stream, the start of a line that has not ended yet.
    partial: [Vec<u8>; 2],
    batches: VecDeque<Batch>,
    bytes: usize,
    dropped: [Skipped; 2],
    /// All but the last lines are overdue, because something waits for those.
    pub(super) skips_to_end: bool,
    /// Nothing more is pushed.
    pub(super) is_closed: bool,
}

impl Batch {
    /// The overhead matters if a process writes each short line separately.
    fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.lines.len()
    }
}

impl Backlog {
    /// The lines that this chunk completes, each with its line break.
    pub(super) fn complete_lines(&mut self, stream: Stream, chunk: &[u8]) -> Option<Vec<u8>> {
        let partial = &mut self.partial[stream as usize];
        let Some((first_end, last_end)) =
            memchr::memchr(b'\n', chunk).zip(memchr::memrchr(b'\n', chunk))
        else {
            extend_line(partial, chunk);
            return None;
        };
        let mut lines = std::mem::take(partial);
        extend_line(&mut lines, &chunk[..first_end]);
        lines.extend_from_slice(&chunk[first_end..=last_end]);
        extend_line(partial, &chunk[last_end + 1..]);
        Some(lines)
    }

    pub(super) fn push(&mut self, at: Moment, stream: Stream, lines: Vec<u8>) {
        let batch = Batch { at, stream, lines };
        self.bytes += batch.memory_bytes();
        self.batches.push_back(batch);
        self.drop_beyond(BYTES_MAX);
    }

    /// Drops the oldest batches, but never the last.
    fn drop_beyond(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max
            && self.batches.len() > 1
            && let Some(oldest) = self.batches.pop_front()
        {
            self.bytes -= oldest.memory_bytes();
            self.dropped[oldest.stream as usize].add(&oldest.lines);
        }
    }

    /// The output can end without a line break.
    pub(super) fn end_partial_lines(&mut self, at: Moment) {
        for stream in [Stream::Out, Stream::Err] {
            let mut line = std::mem::take(&mut self.partial[stream as usize]);
            if !line.is_empty() {
                line.push(b'\n');
                self.push(at, stream, line);
            }
        }
    }

    pub(super) fn pop(&mut self) -> Option<NextBatch> {
        if self.skips_to_end {
            // Even searching a full backlog for errors would keep a step waiting.
            self.drop_beyond(OVERDUE_AFTER_BYTES);
        }
        let batch = self.batches.pop_front()?;
        self.bytes -= batch.memory_bytes();
        let limit = if self.skips_to_end {
            END_BYTES
        } else {
            OVERDUE_AFTER_BYTES
        };
        Some(NextBatch {
            batch,
            dropped: std::mem::take(&mut self.dropped),
            is_overdue: self.bytes > limit,
        })
    }
}

fn extend_line(line: &mut Vec<u8>, bytes: &[u8]) {
    let room = LINE_BYTES_MAX - line.len();
    line.extend_from_slice(&bytes[..bytes.len().min(room)]);
}
