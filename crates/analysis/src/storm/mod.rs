//! Count, size and latency of all clients' Metadata requests in the baseline and after each step,
//! with the nodes' CPU usage.
//!
//! Metrics are reported per second, so step intervals are whole seconds (`parts::RunParts`).
//! `requests` has the counts over a producer's lifetime. Called by [`Analysis`](super::Analysis).

pub(crate) mod aggregate;
pub(crate) mod clients;
mod cpu;
pub mod findings;
mod peak;
#[cfg(test)]
mod tests;
pub mod text;

use std::collections::BTreeSet;

use self::findings::StormFinding;
use super::parts::{RunPart, RunParts};
use chaos_common::clock::SECOND_US;
use chaos_common::ordering::CollectTree;
use chaos_recording::event::{Event, TimedEvent};

#[derive(Clone, Debug, Default)]
pub(crate) struct Storm {
    pub(crate) clients: clients::ClientTraffic,
    pub(crate) cpu: cpu::Cpus,
    /// Number of histograms that could not be decoded, as in a corrupt or foreign file.
    pub(crate) unreadable: u64,
}

impl Storm {
    /// `parts` must already have processed the event.
    pub(crate) fn fold(&mut self, timed: &TimedEvent, parts: &RunParts) {
        match &timed.event {
            Event::RunStarted(run) => self.clients.begin(run),
            Event::Second(second) => {
                self.unreadable += u64::from(
                    self.clients
                        .producers(parts, timed.time_us, second)
                        .is_err(),
                );
            }
            Event::RequesterSecond(second) => {
                self.unreadable += u64::from(
                    self.clients
                        .requesters(parts, timed.time_us, second)
                        .is_err(),
                );
            }
            Event::MetadataRequest {
                group,
                producer,
                reason,
                round_trip_us,
                ..
            } => {
                let sent_us = timed
                    .time_us
                    .saturating_sub(i64::try_from(*round_trip_us).unwrap_or(i64::MAX));
                let second = sent_us.div_euclid(SECOND_US);
                self.clients
                    .request(parts, (group, *producer), reason, second);
            }
            Event::Broker(seen) => self.cpu.fold(parts.of(seen.second), seen),
            _ => {}
        }
    }

    /// Metrics of each part that has data, in order.
    pub(crate) fn findings(&self) -> Vec<StormFinding> {
        let parts: BTreeSet<RunPart> = self.clients.parts().chain(self.cpu.parts()).collect_tree();
        let finding = |part: RunPart| StormFinding {
            part: part.name().to_owned(),
            step: part.step().map(|step| step.0),
            seconds: self.clients.seconds(part),
            clients: self.clients.findings(part),
            brokers: self.cpu.findings(part),
        };
        parts.into_iter().map(finding).collect()
    }
}
