//! A group's counts and histograms for the current second, in one shard per core.
//!
//! A client locks its thread's shard once per batch, never per record. Once a second, all shards
//! are swapped for empty ones.

use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::{Mutex, MutexGuard};

use crate::recorder::evidence::MemoryWaits;
use crate::recorder::supported::SupportedMetrics;
use chaos_common::ids::PartitionIndex;
use chaos_common::ordering::CollectTree;
use chaos_kafka::event::UpdateReason;
use chaos_recording::event::{GroupSecond, Totals, UNKNOWN_REASON};
use chaos_recording::evidence::Observations;
use chaos_recording::histogram::LatencyHistogram;
use chaos_recording::load_test::ProduceCounts;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Series {
    ResponseOk,
    ResponseBad,
    ServiceOk,
    ServiceBad,
    MetadataRoundTrip,
}

impl Series {
    const ALL: [(Self, &'static str); 5] = [
        (Self::ResponseOk, "response_ok"),
        (Self::ResponseBad, "response_bad"),
        (Self::ServiceOk, "service_ok"),
        (Self::ServiceBad, "service_bad"),
        (Self::MetadataRoundTrip, "metadata_round_trip"),
    ];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OutcomeKind {
    Ok,
    Failed,
    Indeterminate,
}

impl OutcomeKind {
    pub(crate) fn count(self, totals: &mut Totals, records: u64) {
        *match self {
            Self::Ok => &mut totals.ok,
            Self::Failed => &mut totals.failed,
            Self::Indeterminate => &mut totals.indeterminate,
        } += records;
    }
}

pub(crate) const REASONS: [&str; 12] = [
    "start",
    "new_topic",
    "age",
    "disconnect",
    "produce_error",
    "metadata_error",
    "no_leader",
    "rebootstrap",
    "producer_id",
    "connected",
    "leader_query",
    UNKNOWN_REASON,
];

/// Indexes into [`REASONS`] of the reasons that third-party clients report.
#[cfg(feature = "librdkafka")]
pub(crate) mod reason {
    pub(crate) const AGE: usize = 2;
    pub(crate) const DISCONNECT: usize = 3;
    pub(crate) const CONNECTED: usize = 9;
    pub(crate) const LEADER_QUERY: usize = 10;
    pub(crate) const UNKNOWN: usize = 11;
}

/// A reason's index in [`REASONS`], and the error code that caused it.
pub(crate) fn reason_index(reason: UpdateReason) -> (usize, Option<i16>) {
    match reason {
        UpdateReason::Start => (0, None),
        UpdateReason::NewTopic => (1, None),
        UpdateReason::Age => (2, None),
        UpdateReason::Disconnect => (3, None),
        UpdateReason::ProduceError(code) => (4, Some(code.0)),
        UpdateReason::MetadataError(code) => (5, Some(code.0)),
        UpdateReason::NoLeader => (6, None),
        UpdateReason::Rebootstrap => (7, None),
        UpdateReason::ProducerId => (8, None),
    }
}

/// Counts and histograms. Histograms are allocated on first use, because most groups never see a
/// failure.
#[derive(Debug, Default)]
pub(crate) struct GroupMetrics {
    /// Only the outcomes; `due` and `sent` are counted elsewhere.
    pub(crate) totals: Totals,
    pub(crate) blocked_metadata: u64,
    pub(super) blocked_memory: MemoryWaits,
    pub(crate) partitions_used_max: u32,
    pub(crate) metadata_requests: [u64; REASONS.len()],
    pub(crate) metadata_request_bytes: u64,
    pub(crate) metadata_response_bytes: u64,
    pub(crate) produce: ProduceCounts,
    pub(crate) observed: Observations,
    histograms: [Option<Box<LatencyHistogram>>; Series::ALL.len()],
}

impl GroupMetrics {
    pub(crate) fn series(&mut self, series: Series) -> &mut LatencyHistogram {
        self.histograms[series as usize].get_or_insert_with(Box::default)
    }

    pub(crate) fn latencies(
        &mut self,
        kind: OutcomeKind,
    ) -> (&mut LatencyHistogram, &mut LatencyHistogram) {
        let [response_ok, response_bad, service_ok, service_bad, _] = &mut self.histograms;
        let (response, service) = match kind {
            OutcomeKind::Ok => (response_ok, service_ok),
            OutcomeKind::Failed | OutcomeKind::Indeterminate => (response_bad, service_bad),
        };
        (
            response.get_or_insert_with(Box::default),
            service.get_or_insert_with(Box::default),
        )
    }

    pub(crate) fn note_partition(&mut self, partition: PartitionIndex) {
        self.partitions_used_max = self
            .partitions_used_max
            .max(u32::try_from(partition.0 + 1).unwrap_or(0));
    }

    fn merge(&mut self, other: &mut Self) {
        self.observed.add_all(other.observed.take_all());
        self.totals.add(&other.totals);
        self.blocked_metadata += other.blocked_metadata;
        self.blocked_memory
            .add(other.blocked_memory.count, other.blocked_memory.longest);
        self.partitions_used_max = self.partitions_used_max.max(other.partitions_used_max);
        for (sum, part) in self
            .metadata_requests
            .iter_mut()
            .zip(other.metadata_requests)
        {
            *sum += part;
        }
        self.metadata_request_bytes += other.metadata_request_bytes;
        self.metadata_response_bytes += other.metadata_response_bytes;
        self.produce.add(&other.produce);
        for (sum, part) in self.histograms.iter_mut().zip(&other.histograms) {
            if let Some(part) = part.as_deref().filter(|part| !part.is_empty()) {
                // Both histograms have the same bounds, so the merge cannot fail.
                let _ = sum.get_or_insert_with(Box::default).merge(part);
            }
        }
    }

    /// Clears all values but keeps the allocations.
    pub(crate) fn reset(&mut self) {
        let histograms = std::mem::take(&mut self.histograms);
        *self = Self {
            histograms,
            ..Self::default()
        };
        for histogram in self
            .histograms
            .iter_mut()
            .flatten()
            .filter(|histogram| !histogram.is_empty())
        {
            histogram.reset();
        }
    }

    /// Copies the metrics that the group's clients support into a second's event.
    pub(crate) fn put_into(&self, second: &mut GroupSecond, supported: SupportedMetrics) {
        second.counts = Totals {
            due: second.counts.due,
            sent: second.counts.sent,
            ..self.totals
        };
        second.blocked_metadata = supported
            .waits_for_metadata
            .then_some(self.blocked_metadata);
        second.blocked_memory = supported
            .waits_for_memory
            .then_some(self.blocked_memory.count);
        second.partitions_used_max = self.partitions_used_max;
        second.metadata_request_bytes = supported
            .metadata_bytes
            .then_some(self.metadata_request_bytes);
        second.metadata_response_bytes = supported
            .metadata_bytes
            .then_some(self.metadata_response_bytes);
        second.metadata_requests = supported
            .metadata_requests
            .then(|| by_reason(&self.metadata_requests));
        for ((_, name), histogram) in Series::ALL.iter().zip(&self.histograms) {
            if let Some(histogram) = histogram {
                // Encoding into memory cannot fail. If it did, the histogram would be reported as
                // missing.
                let _ = second.put_histogram(name, histogram);
            }
        }
    }
}

/// The nonzero counts by reason name.
pub(crate) fn by_reason(counts: &[u64; REASONS.len()]) -> std::collections::BTreeMap<String, u64> {
    REASONS
        .iter()
        .zip(counts)
        .filter(|(_, count)| **count > 0)
        .map(|(reason, count)| ((*reason).to_owned(), *count))
        .collect_tree()
}

/// Metrics in one shard per core. Threads are spread over the shards.
#[derive(Debug)]
pub(crate) struct Shards(Box<[Shard]>);

/// Aligned so that two cores do not share a cache line.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Shard(Mutex<GroupMetrics>);

/// More shards would cost memory (histograms) and gain little.
const MAX_SHARDS: usize = 16;

static NEXT_THREAD: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static THREAD: usize = NEXT_THREAD.fetch_add(1, Ordering::Relaxed);
}

/// The calling thread's number, assigned in order of first use.
pub(crate) fn thread_number() -> usize {
    THREAD.with(|number| *number)
}

pub(crate) fn shard_count() -> usize {
    std::thread::available_parallelism()
        .map_or(1, std::num::NonZero::get)
        .min(MAX_SHARDS)
}

impl Shards {
    pub(crate) fn new() -> Self {
        Self((0..shard_count()).map(|_| Shard::default()).collect())
    }

    /// The calling thread's shard, locked.
    pub(crate) fn local(&self) -> MutexGuard<'_, GroupMetrics> {
        self.0[thread_number() % self.0.len()].0.lock()
    }

    /// Adds all shards to `sum` and clears them. `spare` is empty before and after.
    pub(crate) fn take_into(&self, sum: &mut GroupMetrics, spare: &mut GroupMetrics) {
        for shard in &self.0 {
            std::mem::swap(&mut *shard.0.lock(), spare);
            sum.merge(spare);
            spare.reset();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn taking_moves_everything_once() {
        let shards = Shards::new();
        for value in [10, 20] {
            let mut local = shards.local();
            OutcomeKind::Ok.count(&mut local.totals, 1);
            local.metadata_requests[2] += 1;
            local.latencies(OutcomeKind::Ok).0.record(value);
        }
        let mut sum = GroupMetrics::default();
        let mut spare = GroupMetrics::default();
        shards.take_into(&mut sum, &mut spare);
        shards.take_into(&mut sum, &mut spare);
        let mut second = GroupSecond::default();
        sum.put_into(&mut second, SupportedMetrics::ALL);
        assert_eq!(second.counts.ok, 2);
        assert_eq!(
            second.metadata_requests.as_ref().unwrap().get("age"),
            Some(&2)
        );
        assert_eq!(
            second.histogram("response_ok").unwrap().unwrap().max_us(),
            20
        );
        assert!(second.histogram("response_bad").unwrap().is_none());
        sum.reset();
        assert_eq!(
            (sum.totals.ok, sum.series(Series::ResponseOk).count()),
            (0, 0)
        );
    }
}
