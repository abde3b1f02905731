//! Totals for each requester group over the whole run.

use crate::findings::RequesterFinding;
use crate::histograms::merge;
use crate::load::quantiles;
use crate::peak::PeakSecond;
use crate::window::Window;
use chaos_recording::counts::add_all;
use chaos_recording::event::{Event, RequesterInfo, RequesterSecond, TimedEvent};
use chaos_recording::histogram::{HistogramError, LatencyHistogram};

/// All requester groups, in plan order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Requesters {
    groups: Vec<RequesterTotals>,
    steady_us: i64,
    /// Number of histograms that could not be decoded, as in a corrupt or foreign file.
    pub(crate) unreadable: u64,
}

#[derive(Clone, Debug)]
struct RequesterTotals {
    finding: RequesterFinding,
    /// Warm-up, baseline and after.
    round_trips: [Option<LatencyHistogram>; 3],
    response: Option<LatencyHistogram>,
    sent: PeakSecond,
}

impl Requesters {
    pub(crate) fn fold(&mut self, timed: &TimedEvent) {
        match &timed.event {
            Event::RunStarted(run) => {
                self.steady_us = run.phases_us[1];
                self.groups
                    .extend(run.requesters.iter().map(RequesterTotals::new));
            }
            Event::RequesterSecond(second) => {
                let steady_us = self.steady_us;
                let group = self
                    .groups
                    .iter_mut()
                    .find(|group| group.finding.name == second.group);
                if group.is_some_and(|group| group.add(second, steady_us).is_err()) {
                    self.unreadable += 1;
                }
            }
            _ => {}
        }
    }

    pub(crate) fn findings(&self) -> Vec<RequesterFinding> {
        self.groups.iter().map(RequesterTotals::finding).collect()
    }
}

impl RequesterTotals {
    fn new(info: &RequesterInfo) -> Self {
        let RequesterInfo {
            name,
            requesters,
            list,
        } = info.clone();
        let finding = RequesterFinding {
            name,
            requesters,
            list,
            ..RequesterFinding::default()
        };
        Self {
            finding,
            round_trips: [None, None, None],
            response: None,
            sent: PeakSecond::default(),
        }
    }

    fn add(&mut self, second: &RequesterSecond, steady_us: i64) -> Result<(), HistogramError> {
        let finding = &mut self.finding;
        finding.due += second.due;
        finding.sent += second.sent;
        finding.ok += second.ok;
        finding.failed += second.failed;
        self.sent.add(second.second, second.sent);
        finding.request_bytes += second.request_bytes;
        finding.response_bytes += second.response_bytes;
        finding.topics_max = finding.topics_max.max(second.topics_max);
        finding.partitions_max = finding.partitions_max.max(second.partitions_max);
        add_all(&mut finding.by_node, &second.by_node);
        add_all(&mut finding.errors, &second.errors);
        merge(
            &mut self.round_trips[Window::of(second.second, steady_us) as usize],
            second.round_trips()?,
        )?;
        merge(&mut self.response, second.responses()?)
    }

    fn finding(&self) -> RequesterFinding {
        let [warmup, baseline, after] = self
            .round_trips
            .each_ref()
            .map(|histogram| quantiles(histogram.as_ref()));
        RequesterFinding {
            bytes_per_response: self.finding.response_bytes.checked_div(self.finding.ok),
            sent_per_second_max: self.sent.max(),
            warmup_round_trip: warmup,
            baseline_round_trip: baseline,
            after_round_trip: after,
            response: quantiles(self.response.as_ref()),
            ..self.finding.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_recording::sample::Sample;

    #[test]
    fn a_group_is_summarised_by_window() {
        let sample = Sample::new(&[]).requesters("storm", -1, 12, |second| {
            if second.second >= 10 {
                second.sent = 150;
                second.ok = 140;
                second.failed = 10;
                second.errors.insert("disconnected".to_owned(), 10);
            }
        });
        let mut requesters = Requesters::default();
        for event in &sample.events {
            requesters.fold(event);
        }
        let [storm] = &requesters.findings()[..] else {
            panic!()
        };
        assert_eq!(
            (storm.due, storm.sent, storm.ok, storm.failed),
            (1_300, 1_400, 1_380, 20)
        );
        assert_eq!(
            (storm.sent_per_second_max, storm.bytes_per_response),
            (150, Some(13 * 500_000 / 1_380))
        );
        assert_eq!(
            (storm.topics_max, storm.partitions_max),
            (Some(10), Some(100))
        );
        assert_eq!(storm.errors, [("disconnected".to_owned(), 20)].into());
        let counts = [
            storm.warmup_round_trip,
            storm.baseline_round_trip,
            storm.after_round_trip,
        ]
        .map(|window| window.unwrap().count);
        assert_eq!(counts, [100, 1_000, 200]);
        assert_eq!(requesters.unreadable, 0);
    }
}
