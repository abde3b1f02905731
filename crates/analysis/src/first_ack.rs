//! The time from a producer's construction to its first acknowledged record, by stage.

use std::collections::BTreeMap;

use crate::findings::StageFinding;
use crate::spread::Spread;
use chaos_model::Stage;
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::files::millis;

#[derive(Clone, Debug, Default)]
pub(crate) struct FirstAcks {
    /// By group and stage, the time of each producer that reported it.
    times_us: BTreeMap<String, BTreeMap<Stage, Vec<u64>>>,
}

impl FirstAcks {
    pub(crate) fn fold(&mut self, timed: &TimedEvent) {
        if let Event::FirstAck {
            group,
            connected_us,
            ready_us,
            metadata_us,
            producer_id_us,
            ack_us,
            ..
        } = &timed.event
        {
            let stages = self.times_us.entry(group.clone()).or_default();
            let mut add = |stage, us: Option<u64>| stages.entry(stage).or_default().extend(us);
            add(Stage::Connected, *connected_us);
            add(Stage::Ready, *ready_us);
            add(Stage::Metadata, *metadata_us);
            add(Stage::ProducerId, *producer_id_us);
            add(Stage::Acknowledged, Some(*ack_us));
        }
    }

    /// The time to one stage over these groups' producers, in milliseconds. `None` if no producer
    /// reported it.
    pub(crate) fn over<'n>(
        &self,
        groups: impl IntoIterator<Item = &'n str>,
        stage: Stage,
    ) -> Option<Spread> {
        let values_us = groups
            .into_iter()
            .filter_map(|group| self.times_us.get(group)?.get(&stage))
            .flatten();
        Spread::of(values_us.map(|us| millis(i64::try_from(*us).unwrap_or(i64::MAX - 1000))))
    }

    pub(crate) fn finding(&self, group: &str) -> StageFinding {
        StageFinding {
            connected: self.over([group], Stage::Connected),
            ready: self.over([group], Stage::Ready),
            metadata: self.over([group], Stage::Metadata),
            producer_id: self.over([group], Stage::ProducerId),
            acknowledged: self.over([group], Stage::Acknowledged),
        }
    }
}
