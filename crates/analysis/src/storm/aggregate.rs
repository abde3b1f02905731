//! Aggregates one group's Metadata requests over several parts of the run, for per-window metrics.

use std::collections::BTreeMap;
use std::ops::Range;

use super::clients::{ClientTraffic, GroupTraffic, Sent, Sums};
use crate::histograms::merged;
use crate::parts::RunPart;
use crate::spread::Spread;
use chaos_recording::counts::add_all;
use chaos_recording::histogram::LatencyHistogram;

/// A group's Metadata traffic. `None` means that its client does not report the value.
#[derive(Clone, Debug)]
pub(crate) struct RequestStats {
    pub(crate) clients: u32,
    /// When the group ran.
    pub(crate) ranges_us: Vec<Range<i64>>,
    pub(crate) requests: Option<u64>,
    pub(crate) per_second_max: Option<u64>,
    pub(crate) by_reason: Option<BTreeMap<String, u64>>,
    pub(crate) request_bytes: Option<u64>,
    pub(crate) response_bytes: Option<u64>,
    /// Also `None` if there were no responses.
    pub(crate) round_trips: Option<LatencyHistogram>,
    /// Requests of each client; `None` for requesters.
    pub(crate) per_client: Option<Vec<u64>>,
    pub(crate) per_client_second_max: Option<u64>,
    /// The highest number of refreshes by metadata age in any client.
    pub(crate) by_age_per_client_max: Option<u64>,
}

impl ClientTraffic {
    /// Aggregates a group over the selected parts; `None` if it reported nothing in them.
    pub(crate) fn aggregate(
        &self,
        name: &str,
        is_requesters: bool,
        is_in: impl Fn(RunPart) -> bool,
    ) -> Option<RequestStats> {
        let group = self
            .groups
            .iter()
            .find(|group| group.name == name && group.is_requesters == is_requesters)?;
        let sums: Vec<&Sums> = group
            .parts
            .iter()
            .filter(|(part, _)| is_in(**part))
            .map(|(_, sums)| sums)
            .collect();
        (!sums.is_empty())
            .then(|| group.aggregate(&sums, group.coverage.ranges_us(&is_in).collect()))
    }

    /// Names of the requester groups or the producer groups, in plan order.
    pub(crate) fn names(&self, are_requesters: bool) -> impl Iterator<Item = &str> {
        self.groups
            .iter()
            .filter(move |group| group.is_requesters == are_requesters)
            .map(|group| group.name.as_str())
    }
}

impl GroupTraffic {
    pub(super) fn aggregate(&self, parts: &[&Sums], ranges_us: Vec<Range<i64>>) -> RequestStats {
        let sum = |field: fn(&Sums) -> Option<u64>| {
            parts.iter().map(|sums| field(sums)).sum::<Option<u64>>()
        };
        let reports_each = parts.iter().all(|sums| self.reports_each(sums));
        let by_reason = by_reason(parts);
        let by_client = self.by_client(parts);
        let age_max = by_client.iter().map(|sent| sent.by_age).max().unwrap_or(0);
        let second_max = by_client
            .iter()
            .map(|sent| sent.peak.max())
            .max()
            .unwrap_or(0);
        RequestStats {
            clients: self.clients,
            ranges_us,
            requests: sum(|sums| sums.requests.get().map(|(sum, _)| *sum)),
            per_second_max: parts
                .iter()
                .try_fold(0, |max, sums| Some(sums.requests.get()?.1.max().max(max))),
            by_age_per_client_max: (reports_each && by_reason.is_some()).then_some(age_max),
            by_reason,
            request_bytes: sum(|sums| sums.request_bytes.get().copied()),
            response_bytes: sum(|sums| sums.response_bytes.get().map(|(sum, _)| *sum)),
            round_trips: merged(parts.iter().filter_map(|sums| sums.round_trips.as_ref()))
                .map(std::borrow::Cow::into_owned),
            per_client: reports_each.then(|| by_client.iter().map(|sent| sent.requests).collect()),
            per_client_second_max: reports_each.then_some(second_max),
        }
    }

    /// Counts for every client, including those that sent nothing.
    fn by_client(&self, parts: &[&Sums]) -> Vec<Sent> {
        let mut clients: BTreeMap<_, Sent> = BTreeMap::new();
        for (client, sent) in parts.iter().flat_map(|sums| &sums.by_client) {
            clients.entry(*client).or_default().add(*sent);
        }
        let silent = usize::try_from(self.clients)
            .unwrap_or(usize::MAX)
            .saturating_sub(clients.len());
        clients
            .into_values()
            .chain(std::iter::repeat_n(Sent::default(), silent))
            .collect()
    }
}

fn by_reason(parts: &[&Sums]) -> Option<BTreeMap<String, u64>> {
    let mut all = BTreeMap::new();
    for sums in parts {
        add_all(&mut all, sums.by_reason.get()?);
    }
    Some(all)
}

pub(crate) fn spread(counts: impl IntoIterator<Item = u64>) -> Option<Spread> {
    Spread::of(
        counts
            .into_iter()
            .map(|count| i64::try_from(count).unwrap_or(i64::MAX)),
    )
}
