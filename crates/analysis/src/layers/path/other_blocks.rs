//! The blocks of all partitions that an application waited for. One blocked partition can stop a
//! whole application, as when it is part of a transaction.

use std::collections::BTreeMap;
use std::ops::Range;

use super::Wait;
use crate::layers::index::ProducerKey;
use chaos_causes::OutageSegment;
use chaos_common::ordering::Order;

/// A fault blocks many partitions in the same way, so each distinct block is kept once.
#[derive(Debug, Default)]
pub(super) struct OtherBlocks {
    /// By start and end.
    blocks: BTreeMap<(i64, i64), Vec<SharedBlock>>,
    waits: usize,
}

#[derive(Debug)]
struct SharedBlock {
    segment: OutageSegment,
    /// Each producer's waits for the partitions with this block. A wait that lies within an earlier
    /// one is left out, so both their starts and their ends are in order.
    waits: Vec<(ProducerKey, Vec<NumberedWait>)>,
}

#[derive(Debug)]
struct NumberedWait {
    number: usize,
    during: Range<i64>,
}

impl OtherBlocks {
    /// Adds a wait with the blocks of its partition. The waits of one producer must come together,
    /// in the order of their start.
    pub(super) fn add(&mut self, wait: &Wait, blocks: &[OutageSegment]) {
        self.waits += 1;
        for segment in blocks {
            let numbered = NumberedWait {
                number: self.waits,
                during: wait.from_us..wait.ended_us().unwrap_or(i64::MAX),
            };
            let block = self.shared(segment);
            match block.waits.last_mut() {
                Some((producer_key, waits)) if *producer_key == wait.producer_key => {
                    if (waits.last()).is_none_or(|last| last.during.end < numbered.during.end) {
                        waits.push(numbered);
                    }
                }
                _ => block.waits.push((wait.producer_key, vec![numbered])),
            }
        }
    }

    fn shared(&mut self, segment: &OutageSegment) -> &mut SharedBlock {
        let simultaneous = self
            .blocks
            .entry((segment.from_us, segment.until_us))
            .or_default();
        let known = simultaneous.iter().position(|block| {
            (block.segment.reason, block.segment.origin) == (segment.reason, segment.origin)
        });
        let position = known.unwrap_or(simultaneous.len());
        if known.is_none() {
            simultaneous.push(SharedBlock {
                segment: *segment,
                waits: Vec::new(),
            });
        }
        &mut simultaneous[position]
    }

    /// The blocks within an outage of the partitions that were waited for at some time during it,
    /// in the order in which those waits were added.
    pub(super) fn during(&self, outage: &Range<i64>) -> Vec<OutageSegment> {
        let mut found = Vec::new();
        for (_, simultaneous) in self.blocks.range(..(outage.end, i64::MIN)) {
            for block in simultaneous {
                if let Some(segment) = block.segment.clipped(outage.start, outage.end)
                    && let Some(number) = block.first_wait_during(outage)
                {
                    found.push((number, segment));
                }
            }
        }
        found.order_by_key(|(number, _)| *number);
        found.into_iter().map(|(_, segment)| segment).collect()
    }
}

impl SharedBlock {
    fn first_wait_during(&self, outage: &Range<i64>) -> Option<usize> {
        self.waits.iter().find_map(|(_, waits)| {
            let wait = waits.get(waits.partition_point(|wait| wait.during.end <= outage.start))?;
            (wait.during.start < outage.end).then_some(wait.number)
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::Analysis;
    use crate::layers::path::OutageExplainer;
    use chaos_recording::sample::layers::{PartitionSpec, fenced};
    use chaos_recording::sample::{Pair, Sample};

    /// The numbers of blocks for each of these periods, after the leader of all partitions was
    /// killed at 10 s and fenced at 19 s. The outages last from 12 s to about 20 s.
    fn blocks(partitions: i32, periods_s: [(i64, i64); 3]) -> [usize; 3] {
        let led_by_2 = |index| PartitionSpec(index, 2, 4, &[1, 2, 3]);
        let mut stream = Sample::new(&[("steady", 1)])
            .image(&Vec::from_iter((0..partitions).map(led_by_2)), -1_500)
            .pairs("steady", 1, partitions)
            .load("steady", -2, 40)
            .step(1, "kill", "2", 10_000)
            .silent(2, 10_050);
        for index in 0..partitions {
            let moved = PartitionSpec(index, 3, 5, &[1, 3]);
            stream = stream.record(501 + i64::from(index), moved.changed(), 19_001);
        }
        stream = stream.record(501 + i64::from(partitions), fenced(2), 19_001);
        for index in 0..partitions {
            let pair = Pair("steady", 0, index);
            let delay_ms = i64::from(index);
            stream = stream
                .learned(pair, PartitionSpec(index, 3, 5, &[1, 3]), 1, 4, 19_040)
                .gap(pair, 12_000 + delay_ms, Some(20_000 + delay_ms));
        }
        let analysis = Analysis::of_sample(&stream.end(40_000));
        let explainer = OutageExplainer::new(&analysis, &analysis.attribution().outages);
        let other_blocks = explainer.other_blocks_of("steady");
        periods_s.map(|(from, until)| {
            other_blocks
                .during(&(from * 1_000_000..until * 1_000_000))
                .len()
        })
    }

    #[test]
    fn an_outage_gets_each_block_once_however_many_partitions_have_it() {
        // Before the first wait, during the waits, and after the block.
        let periods_s = [(10, 12), (11, 25), (20, 25)];
        assert_eq!(blocks(1, periods_s), [0, 1, 0]);
        assert_eq!(blocks(100, periods_s), [0, 1, 0]);
    }
}
