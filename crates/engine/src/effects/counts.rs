//! Counts the records that no flow accounts for: inputs without a flow, and skipped ones.

use std::ops::{ControlFlow, Range};

use chaos_audit::committed::CommittedReader;
use chaos_audit::flow::AppProgress;
use chaos_common::ids::{TopicName, TopicPartition};
use chaos_kafka::wire::log::RecordEntry;
use chaos_recording::effects::{SkippedRecords, UncheckedInputs};

/// A reader can skip most of a large topic of the user's. Its count is then a lower bound.
const SKIPPED_MAX: u64 = 1_000_000;

/// `None` if the topic cannot be read, so that the counts stay unknown.
pub(super) async fn unchecked_inputs(
    app: &str,
    topic: &TopicName,
    progress: &AppProgress,
    reader: &CommittedReader,
) -> Option<UncheckedInputs> {
    let mut inputs = UncheckedInputs {
        app: app.to_owned(),
        topic: topic.clone(),
        records: 0,
        waiting: 0,
    };
    let mut count = |partition: &TopicPartition, entry: &RecordEntry<'_>| {
        let position = progress.positions.get(partition);
        let waiting_from = position.map(|position| position.committed.unwrap_or(position.fetched));
        inputs.records += 1;
        inputs.waiting +=
            u64::from(waiting_from.is_some_and(|offset| entry.record.offset >= offset));
        ControlFlow::Continue(())
    };
    reader
        .read_with_hidden(
            topic,
            &mut count,
            Some(&mut |_, _| ControlFlow::Continue(())),
        )
        .await
        .ok()?;
    Some(inputs)
}

pub(super) async fn skipped_records(
    app: &str,
    partition: &TopicPartition,
    offsets: &Range<i64>,
    reader: &CommittedReader,
) -> SkippedRecords {
    let mut records = 0;
    let mut count = |_: &TopicPartition, entry: &RecordEntry<'_>| {
        if entry.record.offset >= offsets.end || records == SKIPPED_MAX {
            return ControlFlow::Break(());
        }
        records += 1;
        ControlFlow::Continue(())
    };
    let read = reader.read_from(partition, offsets.start, &mut count).await;
    SkippedRecords {
        app: app.to_owned(),
        partition: partition.clone(),
        to: offsets.end,
        records,
        is_complete: read.is_ok() && records < SKIPPED_MAX,
    }
}
