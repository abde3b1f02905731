//! The outage that a client has just recovered from, measured as the summary will measure it.

use std::ops::Range;

use super::attribution::OutageShare;
use crate::Analysis;
use chaos_recording::apps::owner_of;
use chaos_recording::files::millis;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LatestOutage {
    /// The client's longest outage in that incident.
    pub longest_ms: i64,
    /// Such as `the kill of broker 3`. `None`: no step explains the outage.
    pub step: Option<String>,
}

impl Analysis {
    /// Of the last incident in which the client had an outage within `during_us`.
    pub fn latest_outage(&self, client: &str, during_us: Range<i64>) -> Option<LatestOutage> {
        let attribution = self.attribution();
        let is_of_client = |share: &&OutageShare| {
            let group = self.intervals.intervals[share.interval].pair.group;
            owner_of(self.intervals.groups.name(group)) == client
        };
        let is_recent =
            |share: &OutageShare| share.until_us > during_us.start && share.from_us < during_us.end;
        let shares = attribution.shares.iter().filter(is_of_client);
        let episode = shares
            .clone()
            .filter(|share| is_recent(share))
            .max_by_key(|share| share.until_us)?
            .episode;
        // Outages without a step can be anywhere in the run, so only the recent ones count.
        let longest_us = shares
            .filter(|share| share.episode == episode && (episode.is_some() || is_recent(share)))
            .map(OutageShare::for_us)
            .max()?;
        Some(LatestOutage {
            longest_ms: millis(longest_us),
            step: episode.map(|at| attribution.episodes[at].phrase(&self.layers, self.run())),
        })
    }
}
