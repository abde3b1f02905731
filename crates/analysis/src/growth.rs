//! Partition growth: when each producer's cache shows a topic's new partitions, which request
//! caused that, and when one is first used.

use std::collections::BTreeMap;

use crate::findings::GrowthFinding;
use crate::spread::Spread;
use chaos_common::ids::ProducerIndex;
use chaos_recording::event::{Event, TimedEvent, UNKNOWN_REASON};
use chaos_recording::files::millis;
use chaos_recording::step::{StepLedger, StepRecord};
use chaos_recording::steps::{Subject, TopicChange};

/// A producer's view of a topic, by group and topic.
type CachedTopics = BTreeMap<(String, String), BTreeMap<ProducerIndex, CachedTopic>>;

#[derive(Clone, Debug, Default)]
struct CachedTopic {
    /// When the cache first held the topic, and with how many partitions.
    since_us: i64,
    first_count: u32,
    /// Every later count.
    increases: Vec<CountIncrease>,
    /// First acknowledgement on each partition after growth began.
    uses: Vec<(i64, u32)>,
}

#[derive(Clone, Debug)]
struct CountIncrease {
    time_us: i64,
    to: u32,
    reason: String,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Growth {
    views: CachedTopics,
    /// Whether a step has added partitions. First uses before that are ignored.
    begun: bool,
}

impl Growth {
    pub(crate) fn fold(&mut self, timed: &TimedEvent, steps: &StepLedger) {
        match &timed.event {
            Event::StepRequested { step, .. } => {
                self.begun |= steps
                    .get(*step)
                    .is_some_and(|step| TopicGrowth::of(&step.subject).is_some());
            }
            Event::PartitionCount {
                group,
                producer,
                topic,
                to,
                reason,
                ..
            } if *to > 0 => {
                let producers = self
                    .views
                    .entry((group.clone(), topic.to_string()))
                    .or_default();
                match producers.get_mut(producer) {
                    Some(view) => {
                        let reason = reason.clone().unwrap_or_else(|| "unknown".to_owned());
                        view.increases.push(CountIncrease {
                            time_us: timed.time_us,
                            to: *to,
                            reason,
                        });
                    }
                    None => {
                        producers.insert(
                            *producer,
                            CachedTopic {
                                since_us: timed.time_us,
                                first_count: *to,
                                ..CachedTopic::default()
                            },
                        );
                    }
                }
            }
            Event::PartitionFirstUsed {
                group,
                producer,
                topic,
                partition,
                ..
            } if self.begun => {
                let producers = self
                    .views
                    .entry((group.clone(), topic.to_string()))
                    .or_default();
                if let (Some(view), Ok(partition)) =
                    (producers.get_mut(producer), u32::try_from(partition.0))
                {
                    view.uses.push((timed.time_us, partition));
                }
            }
            _ => {}
        }
    }

    /// Findings for each step that added partitions, by step and group (in the given order).
    pub(crate) fn findings(&self, steps: &StepLedger, groups: &[String]) -> Vec<GrowthFinding> {
        let mut findings = Vec::new();
        for (step, change) in steps
            .steps()
            .filter_map(|step| Some((step, TopicGrowth::of(&step.subject)?)))
        {
            for group in groups {
                if let Some(producers) = self.views.get(&(group.clone(), change.topic.clone())) {
                    findings.extend(finding(step, &change, group, producers));
                }
            }
        }
        findings
    }
}

#[derive(Debug, PartialEq, Eq)]
struct TopicGrowth {
    topic: String,
    from: Option<u32>,
    to: u32,
}

impl TopicGrowth {
    fn of(subject: &Subject) -> Option<Self> {
        let Subject::Topic {
            name,
            change: TopicChange::Grow { from, to },
        } = subject
        else {
            return None;
        };
        Some(Self {
            topic: name.to_string(),
            from: *from,
            to: *to,
        })
    }
}

fn finding(
    step: &StepRecord,
    change: &TopicGrowth,
    group: &str,
    producers: &BTreeMap<ProducerIndex, CachedTopic>,
) -> Option<GrowthFinding> {
    let known: Vec<&CachedTopic> = producers
        .values()
        .filter(|view| view.since_us < step.requested_us)
        .collect();
    if known.is_empty() {
        return None;
    }
    let since_us = step
        .observed_us
        .or(step.acknowledged_us)
        .unwrap_or(step.requested_us);
    let learned: Vec<(&CachedTopic, &CountIncrease)> = known
        .iter()
        .filter_map(|view| Some((*view, view.increase(step, change)?)))
        .collect();
    let mut by_reason = BTreeMap::new();
    for (_, increase) in &learned {
        *by_reason.entry(increase.reason.clone()).or_insert(0) += 1;
    }
    let first_use = |(view, increase): &(&CachedTopic, &CountIncrease)| {
        let from = change
            .from
            .unwrap_or_else(|| view.count_before(step.requested_us));
        Some(view.first_use_us(from, increase.time_us)? - increase.time_us)
    };
    let from = change.from.or_else(|| {
        known
            .iter()
            .map(|view| view.count_before(step.requested_us))
            .min()
    });
    Some(GrowthFinding {
        step: step.step.0,
        topic: change.topic.clone(),
        from,
        to: change.to,
        group: group.to_owned(),
        producers: known.len() as u64,
        never: (known.len() - learned.len()) as u64,
        // A producer can see the change before the poll that confirms it.
        cached_ms: Spread::of(
            learned
                .iter()
                .map(|(_, increase)| millis(increase.time_us - since_us).max(0)),
        ),
        by_reason,
        first_use_ms: Spread::of(learned.iter().filter_map(first_use).map(millis)),
        used_ms: Spread::of(learned.iter().filter_map(|found| {
            Some(millis(found.1.time_us + first_use(found)? - since_us).max(0))
        })),
    })
}

impl CachedTopic {
    fn increase(&self, step: &StepRecord, change: &TopicGrowth) -> Option<&CountIncrease> {
        self.increases
            .iter()
            .find(|increase| increase.time_us >= step.requested_us && increase.to >= change.to)
    }

    fn count_before(&self, time_us: i64) -> u32 {
        self.increases
            .iter()
            .take_while(|increase| increase.time_us < time_us)
            .last()
            .map_or(self.first_count, |increase| increase.to)
    }

    fn first_use_us(&self, from: u32, after_us: i64) -> Option<i64> {
        self.uses
            .iter()
            .filter(|(time_us, partition)| *partition >= from && *time_us >= after_us)
            .map(|(time_us, _)| *time_us)
            .min()
    }
}

/// The producers that learned of growth for a reason other than age. They must not be mistaken for
/// the effect of a setting.
pub(crate) fn non_periodic(finding: &GrowthFinding) -> u64 {
    finding
        .by_reason
        .iter()
        .filter(|(reason, _)| *reason != "age" && *reason != UNKNOWN_REASON)
        .map(|(_, count)| count)
        .sum()
}

#[cfg(test)]
mod tests;
