//! The stalls of an instance's writes that were open when its process ended. Pure.
//!
//! Neither that end nor a restart ends a stall. It lasts until a later process writes, and on its
//! own partition while a batch waits.

use std::collections::BTreeMap;
use std::time::Duration;

use super::outbox::Gap;
use super::timing::RESOLUTION;
use chaos_common::clock::Moment;
use chaos_common::ids::TopicPartition;

/// A wait that begins within this time of a new process's first write continues the stall of its
/// partition.
const CONTINUES_WITHIN: Duration = RESOLUTION;

pub(super) type Stalls = Vec<(TopicPartition, Gap)>;

#[derive(Clone, Copy, Debug)]
struct OpenStall {
    gap: Gap,
    exited_at: Moment,
    /// Another instance has written to the partition since.
    replaced_at: Option<Moment>,
    /// When the next batch for the partition was created, and whether one has been acknowledged.
    created: Option<Moment>,
    is_written: bool,
}

#[derive(Debug, Default)]
pub(super) struct Downtime {
    stalls: BTreeMap<TopicPartition, OpenStall>,
    /// The first progress of a later process.
    resumed_at: Option<Moment>,
}

impl Downtime {
    pub(super) fn is_open(&self) -> bool {
        !self.stalls.is_empty() && self.resumed_at.is_none()
    }

    /// A process has ended with these stalls. Returns those of earlier processes that it had ended.
    pub(super) fn begin(&mut self, at: Moment, stalls: Stalls) -> Stalls {
        let ended = if self.resumed_at.is_some() {
            self.end(None)
        } else {
            Vec::new()
        };
        for (partition, gap) in stalls {
            self.stalls.entry(partition).or_insert(OpenStall {
                gap,
                exited_at: at,
                replaced_at: None,
                created: None,
                is_written: false,
            });
        }
        ended
    }

    pub(super) fn sent(&mut self, partition: &TopicPartition, created: Moment) {
        if let Some(stall) = self.stalls.get_mut(partition) {
            stall.created.get_or_insert(created);
        }
    }

    /// Takes the stall that the new process itself has had until this acknowledgement, and returns
    /// the one to record.
    pub(super) fn acknowledged(
        &mut self,
        at: Moment,
        partition: &TopicPartition,
        new_gap: Option<Gap>,
    ) -> Option<Gap> {
        let Some(stall) = self.stalls.get_mut(partition) else {
            return new_gap;
        };
        let is_first = !std::mem::replace(&mut stall.is_written, true);
        // A client that knows of no leader sends nothing, so only the age of the batch shows its
        // wait.
        let held = stall
            .created
            .zip(self.resumed_at)
            .map(|(created, resumed_at)| created.max(resumed_at));
        let held = held.filter(|from| {
            is_first && at.since(*from) > CONTINUES_WITHIN && self.is_continued_at(*from)
        });
        Some(self.continued(
            partition,
            held.map(|from| Gap::silence(from, Some(at))).or(new_gap)?,
        ))
    }

    fn is_continued_at(&self, from: Moment) -> bool {
        self.resumed_at
            .is_none_or(|resumed_at| from.since(resumed_at) <= CONTINUES_WITHIN)
    }

    /// A stall of the new process, joined with the one that it continues.
    pub(super) fn continued(&mut self, partition: &TopicPartition, gap: Gap) -> Gap {
        let earlier = if self.is_continued_at(gap.from) {
            self.stalls.remove(partition)
        } else {
            None
        };
        earlier
            .map(|earlier| earlier.gap)
            .filter(|earlier| earlier.from < gap.from)
            .map_or(gap, |earlier| Gap {
                until: gap.until,
                ..earlier
            })
    }

    /// The new process has made progress. Returns the stalls that are over for certain.
    pub(super) fn resumed(&mut self, at: Moment) -> Stalls {
        if self.stalls.is_empty() {
            self.resumed_at = None;
            return Vec::new();
        }
        let until = Some(*self.resumed_at.get_or_insert(at));
        let written = Vec::from_iter(
            self.stalls
                .iter()
                .filter(|(_, stall)| stall.is_written)
                .map(|(name, stall)| (name.clone(), stall.gap)),
        );
        self.stalls.retain(|_, stall| !stall.is_written);
        written
            .into_iter()
            .map(|(name, gap)| (name, Gap { until, ..gap }))
            .collect()
    }

    /// Another instance has written to the partition. If they share their input, it has taken over,
    /// and the stall is returned.
    pub(super) fn replaced(
        &mut self,
        at: Moment,
        partition: &TopicPartition,
        shares_input: bool,
    ) -> Option<Gap> {
        let stall = self
            .stalls
            .get_mut(partition)
            .filter(|stall| stall.gap.from < stall.exited_at)?;
        stall.replaced_at.get_or_insert(at);
        if shares_input {
            self.stalls.remove(partition).map(|stall| Gap {
                until: Some(at),
                ..stall.gap
            })
        } else {
            None
        }
    }

    /// Ends all stalls at the first progress of a later process, or else at this time. `None`: they
    /// never ended.
    pub(super) fn end(&mut self, until: Option<Moment>) -> Stalls {
        let Self { stalls, resumed_at } = std::mem::take(self);
        stalls
            .into_iter()
            .map(|(name, stall)| {
                (
                    name,
                    Gap {
                        until: resumed_at.or(until),
                        ..stall.gap
                    },
                )
            })
            .collect()
    }

    /// The same for an instance that stays down while others run. Its stalls last until one of
    /// those has written to their partitions.
    pub(super) fn end_beside_others(&mut self) -> Stalls {
        let Self { stalls, resumed_at } = std::mem::take(self);
        let until = |stall: &OpenStall| resumed_at.or(stall.replaced_at).unwrap_or(stall.exited_at);
        stalls
            .into_iter()
            .map(|(name, stall)| {
                (
                    name,
                    Gap {
                        until: Some(until(&stall)),
                        ..stall.gap
                    },
                )
            })
            .collect()
    }
}
