//! Appends consecutive records without a key to the sticky partition's batch, and looks that batch
//! up only once.

use crate::core::batch::Batch;
use crate::core::client::ProducerCore;
use crate::core::topic_queues::TopicQueues;
use crate::event::RecordTag;
use crate::wire::batch::{BatchBuilder, value_record_bytes_max};
use crate::wire::headers::Headers;
use chaos_common::clock::Moment;
use chaos_common::ids::TopicName;

/// It takes only records that neither fill the batch nor change the partition, so the result is
/// that of appending them one by one.
#[derive(Debug)]
pub struct OpenBatch<'a> {
    builder: &'a mut BatchBuilder,
    tags: &'a mut Vec<RecordTag>,
    sticky_bytes: &'a mut usize,
    /// The batch has room while `sticky_bytes` is below this.
    sticky_bytes_max: usize,
}

impl OpenBatch<'_> {
    #[inline]
    pub fn has_room(&self) -> bool {
        *self.sticky_bytes < self.sticky_bytes_max
    }

    /// The batch must have room, and the value must not be longer than it was opened for.
    #[inline(always)]
    pub fn append(&mut self, timestamp_ms: i64, value: &[u8], tag: RecordTag) {
        let before = self.builder.plain_bytes();
        let is_appended =
            self.builder
                .try_append(timestamp_ms, None, Some(value), Headers::default());
        assert!(is_appended, "an open batch has room for the longest value");
        self.tags.push(tag);
        *self.sticky_bytes += self.builder.plain_bytes() - before;
    }
}

impl TopicQueues {
    fn open_batch(&mut self, batch_bytes: usize, record_bytes: usize) -> Option<OpenBatch<'_>> {
        let sticky = self.sticky.as_mut()?;
        let (builder, tags) = self
            .waiting
            .get_mut(&sticky.partition)?
            .back_mut()
            .and_then(Batch::open_parts)?;
        // The size of a compressed batch is an estimate, which a record can raise by more than its
        // own size.
        if builder.is_packed() {
            return None;
        }
        let when_full = sticky.produced_bytes + builder.free_bytes();
        let sticky_bytes_max = when_full.min(2 * batch_bytes).saturating_sub(record_bytes);
        Some(OpenBatch {
            builder,
            tags,
            sticky_bytes: &mut sticky.produced_bytes,
            sticky_bytes_max,
        })
    }
}

impl ProducerCore {
    /// For values of up to `value_bytes`. `None`: the next record needs [`Self::append`], and the
    /// checks before it.
    pub(crate) fn open_batch(
        &mut self,
        topic: &TopicName,
        value_bytes: usize,
        now: Moment,
    ) -> Option<OpenBatch<'_>> {
        let record_bytes = value_record_bytes_max(value_bytes);
        let is_too_large =
            record_bytes > self.config.request_bytes_max.min(self.config.buffer_bytes);
        if is_too_large || self.is_closing() || self.snapshot().topic(topic)?.partition_count() == 0
        {
            return None;
        }
        self.use_topic(topic, now);
        self.accumulator
            .queues_of(topic)
            .open_batch(self.config.batch_bytes, record_bytes)
    }
}
