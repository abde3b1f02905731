//! Fixtures for waterfall tests: a cluster whose layers agree, and a broker kill that propagates
//! through them.

use super::layers::{PartitionSpec, fenced, succeeded};
use super::{Pair, Sample};

/// `orders/0` is led by 2 in epoch 4, `orders/1` by 1, `orders/2` by 3.
pub const BEFORE: [PartitionSpec; 3] = [
    PartitionSpec(0, 2, 4, &[1, 2, 3]),
    PartitionSpec(1, 1, 4, &[1, 2, 3]),
    PartitionSpec(2, 3, 4, &[1, 2, 3]),
];
/// `orders/0` after broker 2 has failed.
pub const MOVED: PartitionSpec = PartitionSpec(0, 3, 5, &[1, 3]);
const SHRUNK: PartitionSpec = PartitionSpec(1, 1, 4, &[1, 3]);

/// A producer of `steady` on `orders/0`.
pub const STEADY: Pair = Pair("steady", 0, 0);

/// Three brokers and one group of two producers, all with the same metadata.
pub fn cluster() -> Sample {
    let mut stream = Sample::new(&[("steady", 2)])
        .image(&BEFORE, -1_500)
        .pairs("steady", 2, 3)
        .load("steady", -2, 40);
    for node in 1..=3 {
        stream = stream.reports_count(node, 3, -1_400);
        stream = BEFORE.iter().fold(stream, |stream, spec| {
            stream.reports_partition(node, *spec, -1_400)
        });
    }
    for producer in 0..2 {
        let pair = Pair("steady", producer, 0);
        stream = stream
            .requested(pair, succeeded(1, "start", 2), -1_300)
            .counted(pair, (0, 3), "start", 2, -1_300);
        stream = BEFORE.iter().fold(stream, |stream, spec| {
            stream.learned(pair, *spec, 1, 2, -1_300)
        });
    }
    stream
}

/// Broker 2 is killed at 10 s and fenced at 19 s. Leadership of `orders/0` moves to 3 and the ISR
/// of `orders/1` shrinks. Only the metadata log shows this so far.
pub fn detected_kill() -> Sample {
    let stream = cluster()
        .step(1, "kill", "2", 10_000)
        .silent(2, 10_050)
        .record(501, SHRUNK.changed(), 19_001);
    // The controller writes the partition changes before the fencing record, in one batch.
    stream
        .record(502, MOVED.changed(), 19_001)
        .record(503, fenced(2), 19_001)
}

/// The change is committed, `nodes` fetch and report it, and the new leader starts serving.
pub fn propagated(stream: Sample, nodes: &[i32], at_ms: i64) -> Sample {
    let stream = stream.committed(503, at_ms);
    let stream = nodes.iter().fold(stream, |stream, node| {
        stream
            .fetched(*node, 503, at_ms + 2)
            .reports_partition(*node, MOVED, at_ms + 8)
            .reports_partition(*node, SHRUNK, at_ms + 8)
    });
    stream.serves(3, MOVED, None, at_ms + 15)
}

pub fn killed() -> Sample {
    let stream = propagated(detected_kill(), &[1, 3], 19_012);
    stream
        .requested(STEADY, succeeded(1, "disconnect", 3), 10_010)
        .requested(STEADY, succeeded(1, "no_leader", 4), 19_040)
        .learned(STEADY, MOVED, 1, 4, 19_040)
        .routed(STEADY, 3, 19_045)
        .delivered(STEADY, 3, 10_020, 19_300)
        .gap(STEADY, 10_020, Some(19_300))
        .gap(Pair("steady", 1, 1), 10_030, Some(19_060))
}
