//! A member does not move its committed offset back, unless it has gone back to read from there, as
//! after restoring a checkpoint.

use std::ops::Range;

use chaos_common::clock::Moment;
use chaos_common::ids::TopicPartition;
use chaos_recording::apps::AppEvent;

/// Of one partition.
#[derive(Debug, Default)]
pub(crate) struct Rewinds {
    /// The lowest fetch offset since the last commit that advanced.
    lowest_fetch: Option<i64>,
    /// The first rewind, with its instance.
    rewind: Option<(Moment, u32, Range<i64>)>,
    is_read_again: bool,
    /// The member may have committed its position in a deleted topic of this name, and must then go
    /// back once.
    may_go_back: bool,
}

impl Rewinds {
    pub(crate) fn of_recreated_topic() -> Self {
        Self {
            may_go_back: true,
            ..Self::default()
        }
    }

    pub(crate) fn requested(&mut self, offset: i64) {
        self.is_read_again |= self
            .rewind
            .as_ref()
            .is_some_and(|(.., offsets)| offset < offsets.end);
        self.lowest_fetch = Some(
            self.lowest_fetch
                .map_or(offset, |lowest| lowest.min(offset)),
        );
    }

    /// `member` is the instance, if it commits as a member of the group. Instances that assign
    /// partitions to themselves can share one.
    pub(crate) fn committed(
        &mut self,
        at: Moment,
        before: Option<i64>,
        offset: i64,
        member: Option<u32>,
    ) {
        let has_gone_back = self.lowest_fetch.is_some_and(|lowest| lowest <= offset);
        match before.zip(member) {
            Some((before, _)) if offset < before && self.may_go_back => self.may_go_back = false,
            Some((before, instance))
                if offset < before && !has_gone_back && self.rewind.is_none() =>
            {
                self.rewind = Some((at, instance, offset..before));
            }
            _ if before < Some(offset) => {
                self.lowest_fetch = None;
                self.rewind
                    .take_if(|(.., offsets)| offset >= offsets.end && !self.is_read_again);
            }
            _ => {}
        }
    }

    /// The first rewind that was not corrected before it had an effect.
    pub(crate) fn finish(&mut self, partition: &TopicPartition) -> Option<(Moment, AppEvent)> {
        let (at, instance, offsets) = self.rewind.take()?;
        Some((
            at,
            AppEvent::CommitRewound {
                instance,
                partition: partition.clone(),
                from: offsets.end,
                to: offsets.start,
            },
        ))
    }
}

pub(super) fn evidence(app: &str, second: i64, event: &AppEvent) -> Option<String> {
    let AppEvent::CommitRewound {
        instance,
        partition,
        from,
        to,
    } = event
    else {
        return None;
    };
    Some(format!(
        "`{app}/{instance}` moved the committed offset of {partition} back from {from} to {to}, \
         at {second} s."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::ids::PartitionIndex;

    #[test]
    fn only_the_first_rewind_in_a_recreated_topic_is_necessary() {
        let partition = TopicPartition {
            topic: "orders".into(),
            partition: PartitionIndex(0),
        };
        let mut rewinds = Rewinds::of_recreated_topic();
        let at = Moment::default();
        rewinds.committed(at, Some(22), 0, Some(0));
        assert!(rewinds.finish(&partition).is_none());
        rewinds.committed(at, Some(40), 30, Some(0));
        assert!(matches!(
            rewinds.finish(&partition),
            Some((
                _,
                AppEvent::CommitRewound {
                    from: 40,
                    to: 30,
                    ..
                }
            ))
        ));
    }
}
