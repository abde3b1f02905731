//! Metadata requests of each group in each part of the run.

use std::collections::BTreeMap;

use super::aggregate::spread;
use super::findings::ClientFinding;
use super::peak::Peak;
use crate::coverage::{Coverage, length_us};
use crate::histograms::merge;
use crate::known::Known;
use crate::load::quantiles;
use crate::parts::{RunPart, RunParts};
use crate::peak::PeakSecond;
use chaos_common::clock::SECOND_US;
use chaos_common::ids::ProducerIndex;
use chaos_recording::counts::add_all;
use chaos_recording::event::{GroupSecond, RequesterSecond, RunStarted, UNKNOWN_REASON};
use chaos_recording::histogram::{HistogramError, LatencyHistogram};

/// All groups, in plan order.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientTraffic {
    pub(super) groups: Vec<GroupTraffic>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct GroupTraffic {
    pub(super) name: String,
    pub(super) is_requesters: bool,
    pub(super) clients: u32,
    pub(super) parts: BTreeMap<RunPart, Sums>,
    pub(super) coverage: Coverage,
    /// The last second that the group reported. The part of every second up to it is known.
    reported_until: Option<i64>,
    /// Requests in later seconds, in which a step may still start.
    waiting: BTreeMap<i64, BTreeMap<ProducerIndex, Sent>>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Sums {
    pub(super) requests: Known<(u64, PeakSecond)>,
    pub(super) by_reason: Known<BTreeMap<String, u64>>,
    pub(super) request_bytes: Known<u64>,
    pub(super) response_bytes: Known<(u64, PeakSecond)>,
    pub(super) round_trips: Option<LatencyHistogram>,
    /// Only producers that sent requests and report each one.
    pub(super) by_client: BTreeMap<ProducerIndex, Sent>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sent {
    pub(super) requests: u64,
    pub(super) by_age: u64,
    pub(super) peak: Peak,
}

impl Sent {
    fn request(&mut self, reason: &str, second: i64) {
        self.requests += 1;
        self.by_age += u64::from(reason == "age");
        self.peak.add(second, 1);
    }

    /// Adds the same producer's counts from another part.
    pub(super) fn add(&mut self, other: Self) {
        self.requests += other.requests;
        self.by_age += other.by_age;
        self.peak = self.peak.greater(other.peak);
    }
}

/// One second's contribution to `Sums`.
#[derive(Clone, Copy, Debug)]
struct SecondCounts<'a> {
    second: i64,
    reported_us: i64,
    requests: Option<u64>,
    by_reason: Option<&'a BTreeMap<String, u64>>,
    request_bytes: Option<u64>,
    response_bytes: Option<u64>,
}

impl ClientTraffic {
    pub(super) fn begin(&mut self, run: &RunStarted) {
        let group = |name: &str, is_requesters, clients| GroupTraffic {
            name: name.to_owned(),
            is_requesters,
            clients,
            ..GroupTraffic::default()
        };
        self.groups.extend(
            run.groups
                .iter()
                .map(|info| group(&info.name, false, info.clients())),
        );
        self.groups.extend(
            run.requesters
                .iter()
                .map(|info| group(&info.name, true, info.requesters)),
        );
    }

    pub(super) fn producers(
        &mut self,
        parts: &RunParts,
        reported_us: i64,
        second: &GroupSecond,
    ) -> Result<(), HistogramError> {
        let more = SecondCounts {
            second: second.second,
            reported_us,
            requests: second
                .metadata_requests
                .as_ref()
                .map(|by_reason| by_reason.values().sum()),
            by_reason: second
                .metadata_requests
                .as_ref()
                .filter(|by_reason| !by_reason.contains_key(UNKNOWN_REASON)),
            request_bytes: second.metadata_request_bytes,
            response_bytes: second.metadata_response_bytes,
        };
        let round_trips = second.histogram("metadata_round_trip")?;
        self.add(parts, (&second.group, false), more, round_trips)?;
        if let Some(group) = self.group(&second.group, false) {
            group.assign_pending(second.second, parts);
        }
        Ok(())
    }

    pub(super) fn requesters(
        &mut self,
        parts: &RunParts,
        reported_us: i64,
        second: &RequesterSecond,
    ) -> Result<(), HistogramError> {
        let more = SecondCounts {
            second: second.second,
            reported_us,
            requests: Some(second.sent),
            by_reason: None,
            request_bytes: Some(second.request_bytes),
            response_bytes: Some(second.response_bytes),
        };
        self.add(parts, (&second.group, true), more, second.round_trips()?)
    }

    fn add(
        &mut self,
        parts: &RunParts,
        (name, is_requesters): (&str, bool),
        more: SecondCounts<'_>,
        round_trips: Option<LatencyHistogram>,
    ) -> Result<(), HistogramError> {
        let Some(group) = self.group(name, is_requesters) else {
            return Ok(());
        };
        let part = parts.of(more.second);
        group
            .coverage
            .add(part, parts.covered_us(more.second, more.reported_us));
        let sums = group.parts.entry(part).or_default();
        let count = |(sum, peak): &mut (u64, PeakSecond), count| {
            *sum += count;
            peak.add(more.second, count);
        };
        sums.requests.add(more.requests, count);
        sums.by_reason.add(more.by_reason, add_all);
        sums.request_bytes
            .add(more.request_bytes, |sum, bytes| *sum += bytes);
        sums.response_bytes.add(more.response_bytes, count);
        merge(&mut sums.round_trips, round_trips)
    }

    /// Counts a producer's request in the second in which it was sent.
    pub(super) fn request(
        &mut self,
        parts: &RunParts,
        (group, producer): (&str, ProducerIndex),
        reason: &str,
        second: i64,
    ) {
        let Some(group) = self.group(group, false) else {
            return;
        };
        let by_client = if group.reported_until.is_some_and(|until| second <= until) {
            &mut group.parts.entry(parts.of(second)).or_default().by_client
        } else {
            group.waiting.entry(second).or_default()
        };
        by_client
            .entry(producer)
            .or_default()
            .request(reason, second);
    }

    /// A producer group and a requester group may have the same name.
    fn group(&mut self, name: &str, is_requesters: bool) -> Option<&mut GroupTraffic> {
        self.groups
            .iter_mut()
            .find(|known| known.name == name && known.is_requesters == is_requesters)
    }

    /// The parts that a group has reported, with repeats.
    pub(crate) fn parts(&self) -> impl Iterator<Item = RunPart> {
        self.groups
            .iter()
            .flat_map(|group| group.parts.keys().copied())
    }

    /// Number of reported seconds in a part, including partial ones.
    pub(crate) fn seconds(&self, part: RunPart) -> u64 {
        let ranges_us = self
            .groups
            .iter()
            .flat_map(|group| group.coverage.ranges_us(move |other| other == part));
        let seconds = ranges_us.map(|range| {
            range.start.div_euclid(SECOND_US)..(range.end + SECOND_US - 1).div_euclid(SECOND_US)
        });
        length_us(seconds).unsigned_abs()
    }

    /// Findings for the groups that reported in this part.
    pub(crate) fn findings(&self, part: RunPart) -> Vec<ClientFinding> {
        self.groups
            .iter()
            .filter_map(|group| Some(group.finding(group.parts.get(&part)?)))
            .collect()
    }
}

impl GroupTraffic {
    /// Assigns pending requests to parts. Once a second is reported, all steps that started in it
    /// are known.
    fn assign_pending(&mut self, second: i64, parts: &RunParts) {
        self.reported_until = self.reported_until.max(Some(second));
        let later = self.waiting.split_off(&(second + 1));
        for (second, by_client) in std::mem::replace(&mut self.waiting, later) {
            let known = &mut self.parts.entry(parts.of(second)).or_default().by_client;
            for (client, sent) in by_client {
                known.entry(client).or_default().add(sent);
            }
        }
    }

    /// Bytes are known only for clients that report every request.
    pub(super) fn reports_each(&self, sums: &Sums) -> bool {
        !self.is_requesters && sums.requests.get().is_some() && sums.request_bytes.get().is_some()
    }

    fn finding(&self, sums: &Sums) -> ClientFinding {
        let stats = self.aggregate(&[sums], Vec::new());
        ClientFinding {
            group: self.name.clone(),
            is_requesters: self.is_requesters,
            clients: self.clients,
            requests: stats.requests,
            requests_per_second_max: stats.per_second_max,
            per_client: stats.per_client.and_then(spread),
            per_client_second_max: stats.per_client_second_max,
            request_bytes: stats.request_bytes,
            response_bytes: stats.response_bytes,
            response_bytes_per_second_max: sums.response_bytes.get().map(|(_, peak)| peak.max()),
            round_trip: quantiles(sums.round_trips.as_ref()),
        }
    }
}
