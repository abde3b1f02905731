//! Metadata request metrics of producers and requesters. The whole run uses the producers' own
//! totals; a window uses per-second counts.

use super::load::statistic_ms;
use super::scope::{Scope, count, float, seconds};
use super::{Selection, Unknown};
use crate::findings::{RequestFinding, RequesterFinding};
use crate::histograms::merged;
use crate::spread::Spread;
use crate::storm::aggregate::{RequestStats, spread};
use chaos_model::{RequestMeasure, RequestSource};
use chaos_recording::event::UNKNOWN_REASON;

impl Scope<'_> {
    pub(super) fn requests(
        &self,
        client_kind: RequestSource,
        what: RequestMeasure,
    ) -> Result<f64, Unknown> {
        match what {
            RequestMeasure::Total => {
                self.summed(client_kind, |finding| finding.total, |stats| stats.requests)
            }
            RequestMeasure::RequestBytes => self.summed(
                client_kind,
                |finding| finding.request_bytes,
                |stats| stats.request_bytes,
            ),
            RequestMeasure::ResponseBytes => self.summed(
                client_kind,
                |finding| finding.response_bytes,
                |stats| stats.response_bytes,
            ),
            RequestMeasure::PerSecond => Ok(
                self.sum(client_kind, |stats| stats.requests)? / self.seconds_of(client_kind)?
            ),
            RequestMeasure::ResponseBytesPerSecond => Ok(self
                .sum(client_kind, |stats| stats.response_bytes)?
                / self.seconds_of(client_kind)?),
            RequestMeasure::PerSecondMax => {
                self.max_over_groups(client_kind, |stats| stats.per_second_max)
            }
            RequestMeasure::PerSecondPer1000Clients => {
                let clients = self.sum(client_kind, |stats| Some(u64::from(stats.clients)))?;
                let per_second = self.sum(client_kind, |stats| stats.requests)?
                    / self.seconds_of(client_kind)?;
                if clients > 0.0 {
                    Ok(1000.0 * per_second / clients)
                } else {
                    Err(Unknown::NotSeen)
                }
            }
            RequestMeasure::RoundTrip(statistic) => {
                let times = merged(
                    self.stats(client_kind)?
                        .iter()
                        .filter_map(|stats| stats.round_trips.as_ref()),
                )
                .ok_or(Unknown::NotSeen)?;
                statistic_ms(&times, statistic).ok_or(Unknown::NotSeen)
            }
        }
    }

    pub(super) fn requests_by_reason(&self, reason: &str) -> Result<f64, Unknown> {
        let of_run = |finding: &RequestFinding| {
            let is_reported =
                finding.total.is_some() && !finding.by_reason.contains_key(UNKNOWN_REASON);
            is_reported.then(|| finding.by_reason.get(reason).copied().unwrap_or(0))
        };
        self.summed(RequestSource::Producers, of_run, |stats| {
            Some(stats.by_reason.as_ref()?.get(reason).copied().unwrap_or(0))
        })
    }

    pub(super) fn per_producer(&self) -> Result<Spread, Unknown> {
        let counts: Option<Vec<Vec<u64>>> = if self.is_whole_run()? {
            self.groups()
                .map(|group| self.measured.analysis.requests.per_producer(&group.name))
                .collect()
        } else {
            self.stats(RequestSource::Producers)?
                .iter()
                .map(|stats| stats.per_client.clone())
                .collect()
        };
        spread(counts.ok_or(Unknown::NotReported)?.into_iter().flatten())
            .ok_or(Unknown::NotReported)
    }

    pub(super) fn by_age_per_producer(&self) -> Result<f64, Unknown> {
        if !self.is_whole_run()? {
            return self.max_over_groups(RequestSource::Producers, |stats| {
                stats.by_age_per_client_max
            });
        }
        let spreads: Option<Vec<Spread>> = self
            .groups()
            .map(|group| group.metadata_requests.by_age_per_producer)
            .collect();
        spreads
            .and_then(|spreads| spreads.into_iter().map(|spread| spread.max).max())
            .map(float)
            .ok_or(Unknown::NotReported)
    }

    /// A count of requesters over the whole run.
    pub(super) fn of_requesters(
        &self,
        field: fn(&RequesterFinding) -> u64,
    ) -> Result<f64, Unknown> {
        let findings = self
            .measured
            .findings
            .requesters
            .iter()
            .filter(|finding| self.group.is_none_or(|name| finding.name == name));
        let counts: Vec<u64> = findings.map(field).collect();
        if counts.is_empty() {
            Err(Unknown::NotSeen)
        } else {
            Ok(count(counts.iter().sum()))
        }
    }

    pub(super) fn max_over_groups(
        &self,
        client_kind: RequestSource,
        field: fn(&RequestStats) -> Option<u64>,
    ) -> Result<f64, Unknown> {
        let values: Option<Vec<u64>> = self.stats(client_kind)?.iter().map(field).collect();
        values
            .and_then(|values| values.into_iter().max())
            .map(count)
            .ok_or(Unknown::NotReported)
    }

    /// The sum over groups, from producers' lifetime totals for the whole run and from per-second
    /// counts otherwise.
    fn summed(
        &self,
        client_kind: RequestSource,
        of_run: impl Fn(&RequestFinding) -> Option<u64>,
        of_window: impl Fn(&RequestStats) -> Option<u64>,
    ) -> Result<f64, Unknown> {
        if client_kind == RequestSource::Requesters || !self.is_whole_run()? {
            return self.sum(client_kind, of_window);
        }
        let values: Option<Vec<u64>> = self
            .groups()
            .map(|group| of_run(&group.metadata_requests))
            .collect();
        values
            .filter(|values| !values.is_empty())
            .map(|values| count(values.iter().sum()))
            .ok_or(Unknown::NotReported)
    }

    fn sum(
        &self,
        client_kind: RequestSource,
        field: impl Fn(&RequestStats) -> Option<u64>,
    ) -> Result<f64, Unknown> {
        let sum: Option<u64> = self.stats(client_kind)?.iter().map(field).sum();
        sum.map(count).ok_or(Unknown::NotReported)
    }

    /// How long these clients ran in the window. Other clients may have taken longer to drain.
    fn seconds_of(&self, client_kind: RequestSource) -> Result<f64, Unknown> {
        seconds(
            self.stats(client_kind)?
                .iter()
                .flat_map(|stats| stats.ranges_us.iter().cloned()),
        )
    }

    /// The statistics of each group that reported anything in the window.
    fn stats(&self, client_kind: RequestSource) -> Result<&[RequestStats], Unknown> {
        let selection = self.selection()?;
        let cell = &self.request_stats[client_kind as usize];
        cell.get_or_init(|| self.collect_stats(client_kind, selection))
            .as_deref()
            .map_err(Clone::clone)
    }

    fn collect_stats(
        &self,
        client_kind: RequestSource,
        selection: &Selection,
    ) -> Result<Vec<RequestStats>, Unknown> {
        let is_in = selection.parts()?;
        let clients = &self.measured.analysis.storm.clients;
        let are_requesters = client_kind == RequestSource::Requesters;
        let names = clients
            .names(are_requesters)
            .filter(|name| self.group.is_none_or(|group| group == *name));
        let stats: Vec<RequestStats> = names
            .filter_map(|name| clients.aggregate(name, are_requesters, is_in))
            .collect();
        if stats.is_empty() {
            Err(Unknown::NotSeen)
        } else {
            Ok(stats)
        }
    }
}
