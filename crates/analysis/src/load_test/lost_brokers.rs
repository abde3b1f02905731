//! Finds the brokers that failed during a load test, from the probes' Metadata requests. No
//! container shows that on an existing cluster.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use chaos_common::clock::SECOND_US;
use chaos_common::digits::seconds;
use chaos_common::ids::BrokerId;
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::files::millis;
use chaos_recording::layer_events::BrokerReport;

/// A broker that closed one connection accepts the next sooner than this.
const DOWN_AFTER_US: i64 = SECOND_US;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostBroker {
    pub broker: BrokerId,
    pub(crate) at_ms: i64,
    /// Another broker no longer listed it. Otherwise it only refused or closed connections.
    pub(crate) has_left: bool,
}

impl LostBroker {
    pub(crate) fn describe(&self) -> String {
        let what = if self.has_left {
            "went down or was fenced"
        } else {
            "stopped accepting connections"
        };
        format!(
            "broker {} {what} at {} s",
            self.broker,
            seconds(self.at_ms * 1_000)
        )
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct LostBrokers {
    /// What each broker has listed last.
    listed: BTreeMap<BrokerId, Vec<BrokerId>>,
    refusing_since_us: BTreeMap<BrokerId, i64>,
    found: BTreeMap<BrokerId, LostBroker>,
    /// The nodes of the plan's steps.
    planned: BTreeSet<BrokerId>,
}

impl LostBrokers {
    pub(super) fn fold(&mut self, TimedEvent { time_us, event, .. }: &TimedEvent) {
        for (broker, since_us) in self
            .refusing_since_us
            .iter()
            .filter(|(_, since_us)| time_us - **since_us >= DOWN_AFTER_US)
        {
            self.found.entry(*broker).or_insert(LostBroker {
                broker: *broker,
                at_ms: millis(*since_us),
                has_left: false,
            });
        }
        match event {
            Event::StepRequested { nodes, .. } => self.planned.extend(nodes),
            Event::BrokerReported { node, report: BrokerReport::Nothing { is_timeout, .. }, .. }
                // A busy broker can be slow to respond, so a timeout alone is no failure.
                if !is_timeout && self.listed.contains_key(node) => {
                    self.refusing_since_us.insert(*node, *time_us);
                }
            Event::BrokerReported { node, report, .. } => {
                self.refusing_since_us.remove(node);
                let BrokerReport::Brokers { brokers } = report else { return };
                for broker in self.listed.insert(*node, brokers.clone()).into_iter().flatten().filter(|broker| !brokers.contains(broker)) {
                    self.found.entry(broker).or_insert(LostBroker { broker, at_ms: millis(*time_us), has_left: true }).has_left = true;
                }
            }
            _ => {}
        }
    }

    pub(super) fn findings(&self) -> Vec<LostBroker> {
        self.found
            .values()
            .filter(|lost| !self.planned.contains(&lost.broker))
            .copied()
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(node: i32, listed: Option<&[i32]>) -> Event {
        let brokers = listed.map(|listed| BrokerReport::Brokers {
            brokers: listed.iter().copied().map(BrokerId).collect(),
        });
        Event::BrokerReported {
            node: BrokerId(node),
            not_before_us: None,
            report: brokers.unwrap_or(BrokerReport::Nothing {
                why: String::new(),
                is_timeout: false,
            }),
        }
    }

    fn lost(events: impl IntoIterator<Item = (i64, Event)>) -> Vec<String> {
        let mut fold = LostBrokers::default();
        let all = [1, 3]
            .map(|node| (0, report(node, Some(&[1, 3]))))
            .into_iter()
            .chain(events)
            .chain([(20_000, Event::EventsLost { count: 0 })]);
        for (ms, event) in all {
            fold.fold(&TimedEvent {
                time_us: ms * 1_000,
                worker: 0,
                event,
            });
        }
        fold.findings().iter().map(LostBroker::describe).collect()
    }

    #[test]
    fn a_broker_is_lost_if_it_refuses_connections_or_is_no_longer_listed() {
        assert_eq!(
            lost([(8_000, report(3, None))]),
            ["broker 3 stopped accepting connections at 8.0 s"]
        );
        assert_eq!(
            lost([(8_000, report(3, None)), (17_000, report(1, Some(&[1])))]),
            ["broker 3 went down or was fenced at 8.0 s"]
        );
        assert_eq!(
            lost([(8_000, report(3, None)), (8_500, report(3, Some(&[1, 3])))]),
            [""; 0]
        );
        let timeout = BrokerReport::Nothing {
            why: String::new(),
            is_timeout: true,
        };
        assert_eq!(
            lost([(
                8_000,
                Event::BrokerReported {
                    node: BrokerId(3),
                    not_before_us: None,
                    report: timeout
                }
            )]),
            [""; 0]
        );
    }
}
