//! Computes which bytes of a broker's partition logs a power loss can destroy. No I/O.
//!
//! Kafka records in `recovery-point-offset-checkpoint` up to which offset each log is flushed.
//! Everything from that offset on may exist only in the page cache. The metadata log is flushed on
//! every append, so it is left alone.

use std::collections::{BTreeMap, BTreeSet};

use chaos_common::ids::TopicName;
use chaos_common::ordering::{CollectTree, Order};

/// A script for the log directory that prints the input of [`tails`].
pub(super) const LISTING: &str = "cat recovery-point-offset-checkpoint 2>/dev/null; echo; find . \
                                  -name '*.log' -exec stat -c 'segment|%n|%s' {} +";

const METADATA_LOG: &str = "__cluster_metadata";

/// A batch begins with its base offset and the length of its remainder.
const HEADER_BYTES: usize = 12;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LogSegment {
    /// Relative to the log directory, without `.log`.
    pub(super) stem: String,
    pub(super) base_offset: i64,
    pub(super) bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct UnflushedTail {
    pub(super) recovery_point: i64,
    /// The segment that contains the recovery point. It is truncated.
    pub(super) first: LogSegment,
    /// The later segments, which are removed.
    pub(super) later: Vec<LogSegment>,
}

/// Directories that are being deleted or moved have a suffix, and are not partitions.
fn partition_of(directory: &str) -> Option<(&str, u32)> {
    let (topic, partition) = directory.rsplit_once('-')?;
    let is_name = topic
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    Some((topic, partition.parse().ok()?)).filter(|_| is_name)
}

/// A log that the checkpoint does not list has never been flushed.
pub(super) fn tails(listing: &str, flushed: &BTreeSet<TopicName>) -> Vec<UnflushedTail> {
    let point = |line| match Vec::from_iter(str::split(line, ' '))[..] {
        [topic, partition, offset] => Some((
            (topic, partition.parse::<u32>().ok()?),
            offset.parse::<i64>().ok()?,
        )),
        _ => None,
    };
    let points: BTreeMap<(&str, u32), i64> = listing.lines().filter_map(point).collect_tree();
    let segment = |line| {
        let (path, bytes) = str::strip_prefix(line, "segment|./")?.split_once('|')?;
        let stem = path.strip_suffix(".log")?;
        let (directory, base_offset) = stem.split_once('/')?;
        Some((
            partition_of(directory)?,
            LogSegment {
                stem: stem.to_owned(),
                base_offset: base_offset.parse().ok()?,
                bytes: bytes.parse().ok()?,
            },
        ))
    };
    let mut logs: BTreeMap<(&str, u32), Vec<LogSegment>> = BTreeMap::new();
    for (partition, segment) in listing.lines().filter_map(segment) {
        logs.entry(partition).or_default().push(segment);
    }
    logs.retain(|(topic, _), _| {
        *topic != METADATA_LOG && !flushed.contains(&TopicName::from(*topic))
    });
    let tail = |(partition, mut segments): (_, Vec<LogSegment>)| {
        let recovery_point = points.get(&partition).copied().unwrap_or(0);
        segments.order_by_key(|segment| segment.base_offset);
        let later = segments.split_off(
            segments
                .partition_point(|segment| segment.base_offset <= recovery_point)
                .max(1),
        );
        Some(UnflushedTail {
            recovery_point,
            first: segments.pop()?,
            later,
        })
    };
    logs.into_iter().filter_map(tail).collect()
}

/// Scans a streamed segment for the first batch that begins at or after the recovery point.
#[derive(Debug, Default)]
pub(super) struct BatchBoundary {
    recovery_point: i64,
    read: u64,
    /// Where the next batch begins.
    next: u64,
    header: Vec<u8>,
    is_found: bool,
}

impl BatchBoundary {
    pub(super) fn at(recovery_point: i64) -> Self {
        Self {
            recovery_point,
            ..Self::default()
        }
    }

    pub(super) fn read(&mut self, chunk: &[u8]) {
        let start = self.read;
        self.read += chunk.len() as u64;
        while !self.is_found && self.next < self.read {
            let rest = &chunk[self.next.saturating_sub(start) as usize..];
            self.header
                .extend(&rest[..rest.len().min(HEADER_BYTES - self.header.len())]);
            let Some((offset, length)) = self
                .header
                .first_chunk::<8>()
                .zip(self.header.get(8..).and_then(<[u8]>::first_chunk::<4>))
            else {
                return;
            };
            let length = u32::from_be_bytes(*length);
            // A preallocated segment ends in zeros.
            self.is_found = i64::from_be_bytes(*offset) >= self.recovery_point || length == 0;
            self.next += if self.is_found {
                0
            } else {
                HEADER_BYTES as u64 + u64::from(length)
            };
            self.header.clear();
        }
    }

    /// The number of bytes to keep.
    pub(super) fn position(&self) -> u64 {
        self.next.min(self.read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_follows_the_recovery_point_is_unflushed() {
        let listing = "0\n2\norders 0 150\nsynced 0 \
                       0\n\nsegment|./orders-0/00000000000000000200.log|30\nsegment|./orders-0/\
                       00000000000000000000.log|10\nsegment|./orders-0/00000000000000000100.\
                       log|20\nsegment|./new-topic-3/00000000000000000000.log|40\nsegment|./\
                       synced-0/00000000000000000000.log|50\nsegment|./__cluster_metadata-0/\
                       00000000000000000000.log|60\nsegment|./orders-1.0a1b-delete/\
                       00000000000000000000.log|70\n";
        let tails = tails(listing, &["synced".into()].into());
        let shown = |tail: &UnflushedTail| {
            (
                tail.recovery_point,
                tail.first.bytes,
                Vec::from_iter(tail.later.iter().map(|segment| segment.bytes)),
            )
        };
        assert_eq!(
            Vec::from_iter(tails.iter().map(shown)),
            [(0, 40, vec![]), (150, 20, vec![30])]
        );
        assert_eq!(tails[1].first.stem, "orders-0/00000000000000000100");
    }

    #[test]
    fn no_batch_with_a_flushed_record_is_cut() {
        let batch =
            |offset: i64| [&offset.to_be_bytes()[..], &8_u32.to_be_bytes(), &[0xff; 8]].concat();
        let segment = [batch(100), batch(110), batch(120)].concat();
        for (recovery_point, expected) in [(100, 0), (110, 20), (115, 40), (130, 60)] {
            for chunk in 1..=segment.len() {
                let mut boundary = BatchBoundary::at(recovery_point);
                for chunk in segment.chunks(chunk) {
                    boundary.read(chunk);
                }
                assert_eq!(
                    boundary.position(),
                    expected,
                    "{recovery_point}, pieces of {chunk}"
                );
            }
        }
    }
}
