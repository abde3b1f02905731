//! Metadata requests of each group's producers over their lifetime.
//!
//! Counts come from the totals that each producer reports. Per-request events supply bytes and
//! outcomes, and the count for a producer that was terminated before it reported its totals.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use crate::findings::RequestFinding;
use crate::known::Known;
use crate::storm::aggregate::spread;
use chaos_common::ids::ProducerIndex;
use chaos_recording::counts::add_all;
use chaos_recording::event::{Event, GroupInfo, TimedEvent, UNKNOWN_REASON};

type ByReason = BTreeMap<String, u64>;

#[derive(Clone, Debug, Default)]
struct GroupRequests {
    /// Producers per client; `None` means one. Only the first producer of a shared client reports
    /// its requests.
    share: Option<NonZeroU32>,
    /// Whether the group reported any per-second metrics.
    has_seconds: bool,
    /// Totals that each producer reported at shutdown; `None` if it does not count requests.
    reported: BTreeMap<ProducerIndex, Option<ByReason>>,
    /// Counts from per-request events.
    from_events: BTreeMap<ProducerIndex, ByReason>,
    /// Sum of the per-second counts: the fallback for a terminated client that emits no per-request
    /// events.
    seconds: Known<ByReason>,
    /// Sum of the per-second request bytes, known only for clients that emit per-request events.
    bytes: Known<u64>,
    by_outcome: ByReason,
    request_bytes: u64,
    response_bytes: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Requests {
    groups: BTreeMap<String, GroupRequests>,
}

impl Requests {
    pub(crate) fn fold(&mut self, timed: &TimedEvent) {
        match &timed.event {
            Event::RunStarted(run) => {
                for GroupInfo { name, share, .. } in &run.groups {
                    self.groups.entry(name.clone()).or_default().share = *share;
                }
            }
            Event::MetadataRequest {
                group,
                producer,
                reason,
                request_bytes,
                response_bytes,
                outcome,
                ..
            } => {
                let group = self.groups.entry(group.clone()).or_default();
                *group
                    .from_events
                    .entry(*producer)
                    .or_default()
                    .entry(reason.clone())
                    .or_default() += 1;
                *group.by_outcome.entry(outcome.clone()).or_default() += 1;
                group.request_bytes += request_bytes.unwrap_or(0);
                group.response_bytes += response_bytes.unwrap_or(0);
            }
            Event::ProducerTotals {
                group,
                producer,
                metadata_requests,
                ..
            } => {
                self.groups
                    .entry(group.clone())
                    .or_default()
                    .reported
                    .insert(*producer, metadata_requests.clone());
            }
            Event::Second(second) => {
                let group = self.groups.entry(second.group.clone()).or_default();
                group.has_seconds = true;
                group
                    .seconds
                    .add(second.metadata_requests.as_ref(), add_all);
                group
                    .bytes
                    .add(second.metadata_request_bytes, |sum, bytes| *sum += bytes);
            }
            _ => {}
        }
    }

    pub(crate) fn finding(&self, group: &str) -> RequestFinding {
        let Some(group) = self.groups.get(group) else {
            return GroupRequests::default().finding();
        };
        group.finding()
    }

    /// Request count of each client. `None` if the client does not count requests or the group is
    /// unknown.
    pub(crate) fn per_producer(&self, group: &str) -> Option<Vec<u64>> {
        let group = self.groups.get(group)?;
        let counts: Option<Vec<u64>> = group.clients().map(|reasons| reasons.map(sum)).collect();
        counts.filter(|_| group.has_reported() && group.seconds.get().is_some())
    }

    /// Number of producers whose reported total differs from their per-request events. 0 for
    /// clients that emit no such events.
    pub(crate) fn disagreeing(&self, group: &str) -> usize {
        let Some(group) = self.groups.get(group).filter(|group| group.has_details()) else {
            return 0;
        };
        group
            .reported
            .iter()
            .filter(|(producer, reported)| {
                reported.as_ref().map_or(0, sum) != group.from_events.get(producer).map_or(0, sum)
            })
            .count()
    }
}

impl GroupRequests {
    fn finding(&self) -> RequestFinding {
        let mut by_reason = ByReason::new();
        for reasons in self.producers().filter_map(|(_, reasons)| reasons) {
            add_all(&mut by_reason, reasons);
        }
        let is_counted = self.has_reported()
            && self.seconds.get().is_some()
            && self.producers().all(|(_, reasons)| reasons.is_some());
        let has_details = self.has_details();
        if let Some(seconds) = self.seconds.get()
            && !has_details
            && self.reported.is_empty()
        {
            by_reason.clone_from(seconds);
        }
        let has_reasons = is_counted && !by_reason.contains_key(UNKNOWN_REASON);
        // A client that gives no reasons may still report every request.
        let reports_each =
            has_details || is_counted && self.by_outcome.values().sum::<u64>() == sum(&by_reason);
        let counts = |field: fn(&ByReason) -> u64| spread(self.clients().flatten().map(field));
        RequestFinding {
            total: is_counted.then(|| sum(&by_reason)),
            by_reason,
            per_producer: counts(sum).filter(|_| is_counted),
            by_age_per_producer: counts(|reasons| reasons.get("age").copied().unwrap_or(0))
                .filter(|_| has_reasons),
            request_bytes: has_details.then_some(self.request_bytes),
            response_bytes: has_details.then_some(self.response_bytes),
            by_outcome: reports_each.then(|| self.by_outcome.clone()),
        }
    }

    /// Whether the producers report every request with its bytes and outcome.
    fn has_details(&self) -> bool {
        self.has_reported() && self.seconds.get().is_some() && self.bytes.get().is_some()
    }

    /// Whether the group reported anything. If not, its request count is unknown rather than 0.
    fn has_reported(&self) -> bool {
        self.has_seconds || !self.reported.is_empty() || !self.from_events.is_empty()
    }

    /// The requests of each client.
    fn clients(&self) -> impl Iterator<Item = Option<&ByReason>> {
        let is_first =
            |producer: ProducerIndex| self.share.is_none_or(|share| producer.0 % share == 0);
        self.producers()
            .filter(move |(producer, _)| is_first(**producer))
            .map(|(_, reasons)| reasons)
    }

    fn producers(&self) -> impl Iterator<Item = (&ProducerIndex, Option<&ByReason>)> {
        let reported = self
            .reported
            .iter()
            .map(|(producer, reasons)| (producer, reasons.as_ref()));
        let only_events = self
            .from_events
            .iter()
            .filter(|(producer, _)| !self.reported.contains_key(producer));
        reported.chain(only_events.map(|(producer, reasons)| (producer, Some(reasons))))
    }
}

fn sum(reasons: &ByReason) -> u64 {
    reasons.values().sum()
}
