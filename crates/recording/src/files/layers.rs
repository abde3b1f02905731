//! `layers.csv`: one row per observation of a metadata layer, in event order, up to a limit per
//! layer and second.

use super::layer_cells::{Row, rows_of};
use super::metadata::RowBudget;
use crate::event::{Event, TimedEvent};
use crate::steps::Effect;
use chaos_common::ids::StepNumber;

pub(super) const COLUMNS: &str = "step,time_ms,not_before_ms,controller_time_ms,layer,source,node,\
                                  group,producer,topic,topic_id,partition,partition_count,offset,\
                                  leader,leader_epoch,partition_epoch,isr,elr,what";

/// Selects the observations that get a row, and assigns each to a step. The result depends only on
/// the events and their order.
#[derive(Debug, Default)]
pub struct LayerRows {
    /// Steps without parts that change something, with the time of their request.
    steps: Vec<(i64, StepNumber)>,
    budget: RowBudget,
}

impl LayerRows {
    /// The rows for an event.
    pub fn of(&mut self, timed: &TimedEvent) -> Vec<[String; 20]> {
        if let Event::StepRequested {
            step,
            parent,
            effect,
            ..
        } = &timed.event
        {
            self.requested(timed.time_us, *step, *parent, *effect);
        }
        let mut cells = Vec::new();
        rows_of(timed, |row: &Row<'_>| {
            if self.budget.admits(row.layer.name(), row.time_us) {
                cells.push(row.cells(self.step_at(row.time_us)));
            }
        });
        cells
    }

    /// The number of observations omitted because of the per-second limit.
    pub fn left_out(&self) -> u64 {
        self.budget.left_out()
    }

    /// A step is replaced by its parts once one of them starts. Waits are ignored.
    fn requested(
        &mut self,
        time_us: i64,
        step: StepNumber,
        parent: Option<StepNumber>,
        effect: Effect,
    ) {
        self.steps.retain(|(_, known)| Some(*known) != parent);
        if effect != Effect::Wait {
            self.steps.push((time_us, step));
        }
    }

    fn step_at(&self, time_us: i64) -> Option<StepNumber> {
        self.steps
            .iter()
            .rev()
            .find(|(requested_us, _)| *requested_us <= time_us)
            .map(|(_, step)| *step)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layer_events::{BrokerReport, ControllerChange};
    use crate::sample::layers::{PartitionSpec, fenced, registered, topic_id};
    use crate::sample::{Pair, Sample};

    #[test]
    fn each_layer_has_its_cells() {
        const ID: &str = "00000000-0000-0000-0000-000000000007";
        let pair = Pair("steady", 0, 3);
        let moved = PartitionSpec(3, 3, 5, &[1, 3]);
        let lost = PartitionSpec(3, 0, 6, &[]);
        let topic = chaos_common::ids::TopicName::from("orders");
        let removed = ControllerChange::TopicRemoved {
            topic: topic.clone(),
            topic_id: topic_id(),
        };
        let unknown = BrokerReport::Topic {
            topic,
            topic_id: None,
            partition_count: 0,
            error: Some(3),
        };
        let unreadable = ControllerChange::NotTakenIn {
            reason: "record of kind 5 ends early".into(),
        };
        let rows: [(Sample, &str); 17] = [
            (
                empty().record(511, fenced(2), 9_000),
                ",9000,,8995,detected,controller_log,2,,,,,,,511,,,,,,\"fenced, broker epoch 5\"",
            ),
            (
                empty().record(512, moved.changed(), 9_001),
                ",9001,,8996,detected,controller_log,,,,orders,ID,3,,512,3,5,52,1 3,,partition \
                 changed",
            ),
            (
                empty().record(513, lost.changed(), 9_001),
                ",9001,,8996,detected,controller_log,,,,orders,ID,3,,513,,6,60,,,\"partition \
                 changed, without a leader\"",
            ),
            (
                empty().record(514, registered(2), 9_001),
                ",9001,,8996,detected,controller_log,2,,,,,,,514,,,,,,\"registered: fenced, \
                 broker epoch 311\"",
            ),
            (
                empty().record(515, removed, 9_001),
                ",9001,,8996,detected,controller_log,,,,orders,ID,,,515,,,,,,topic removed",
            ),
            (
                empty().record(516, unreadable, 9_001),
                ",9001,,8996,detected,controller_log,,,,,,,,516,,,,,,cannot be taken in: record \
                 of kind 5 ends early",
            ),
            (
                empty().committed(512, 9_012),
                ",9012,9002,,committed,controller_log,,,,,,,,512,,,,,,committed up to here",
            ),
            (
                empty().followed(None, 9_013),
                ",9013,,,committed,controller_log,,,,,,,,,,,,,,no active controller: no \
                 controller responds",
            ),
            (
                empty().at(
                    9_013,
                    Event::ControllerTruncated {
                        end_offset: 510,
                        records: 3,
                    },
                ),
                ",9013,,,detected,controller_log,,,,,,,,510,,,,,,gone from here on: 3 records \
                 that were not committed",
            ),
            (
                empty().fetched(3, 512, 9_014),
                ",9014,9004,,fetched,describe_quorum,3,,,,,,,512,,,,,,voter has up to here",
            ),
            (
                empty().reports_partition(1, moved, 9_020),
                ",9020,9010,,broker_cache,metadata,1,,,orders,ID,3,,,3,5,,1 3,,partition",
            ),
            (
                empty().report(1, unknown, 9_020),
                ",9020,9010,,broker_cache,metadata,1,,,orders,,,0,,,,,,,topic: error 3",
            ),
            (
                empty().serves(3, moved, Some(74), 9_022),
                ",9022,9012,,servable,list_offsets,3,,,orders,,3,,,,5,,,,refuses: error 74",
            ),
            (
                empty().learned(pair, moved, 1, 4, 9_100),
                ",9100,,,client_cache,client,1,steady,0,orders,ID,3,,,3,5,,,,leader",
            ),
            (
                empty().routed(pair, 3, 9_101),
                ",9101,,,route,client,3,steady,0,orders,,3,,,,,,,,requests go here now",
            ),
            (
                empty().delivered(pair, 3, 40, 9_104),
                ",9104,,,delivery,client,3,steady,0,orders,,3,,,,,,,,first ack after a change; \
                 due at 40",
            ),
            (
                empty().gap(pair, 50, Some(9_104)),
                ",9104,5,,delivery,client,,steady,0,orders,,3,,,,,,,,served again; a record has \
                 waited since 50",
            ),
        ];
        for (stream, expected) in rows {
            let rows: Vec<_> = stream
                .events
                .iter()
                .flat_map(|event| LayerRows::default().of(event))
                .collect();
            let mut table = csv::Writer::from_writer(Vec::new());
            for row in &rows {
                table.write_record(row).unwrap();
            }
            let text = String::from_utf8(table.into_inner().unwrap()).unwrap();
            assert_eq!(text.trim_end(), expected.replace("ID", ID));
        }
    }

    #[test]
    fn an_image_has_a_row_per_broker_and_partition() {
        let rows: Vec<_> = empty()
            .image(&[PartitionSpec(0, 1, 4, &[1, 2])], -1_000)
            .events
            .iter()
            .flat_map(|f| LayerRows::default().of(f))
            .collect();
        let descriptions: Vec<&str> = rows
            .iter()
            .filter(|row| row[4] == "detected")
            .map(|row| row[19].as_str())
            .collect();
        assert_eq!(
            descriptions,
            [
                "image: unfenced, broker epoch 5",
                "image: unfenced, broker epoch 5",
                "image: unfenced, broker epoch 5",
                "image"
            ]
        );
    }

    fn empty() -> Sample {
        Sample { events: Vec::new() }
    }

    fn steps_of(stream: &Sample) -> Vec<String> {
        let mut rows = LayerRows::default();
        stream
            .events
            .iter()
            .flat_map(|event| rows.of(event))
            .map(|row| row[0].clone())
            .collect()
    }

    #[test]
    fn a_row_belongs_to_the_latest_leaf_step_that_changes_something() {
        let stream = empty()
            .committed(3, 9_000)
            .child(1, None, None, "rolling", "all", 10_000)
            .committed(4, 10_000)
            .child(2, Some(1), Some(1), "kill", "1", 10_000)
            .committed(5, 10_001)
            .child(3, Some(1), Some(1), "wait", "4s", 11_000)
            .committed(6, 12_000)
            .child(4, Some(1), Some(1), "start", "1", 15_000)
            .committed(7, 14_999)
            .committed(8, 15_000);
        assert_eq!(steps_of(&stream), ["", "1", "2", "2", "2", "4"]);
    }

    #[test]
    fn rows_are_bounded_per_layer_and_second_and_the_rest_is_counted() {
        const ROWS_MAX: i64 = super::super::metadata::ROWS_PER_SECOND_MAX as i64;
        let mut stream = empty();
        for offset in 0..ROWS_MAX + 7 {
            stream = stream.committed(offset, 500);
        }
        let stream = stream.fetched(1, 5, 500).committed(ROWS_MAX + 8, 1_000);
        let mut rows = LayerRows::default();
        let written: usize = stream.events.iter().map(|event| rows.of(event).len()).sum();
        assert_eq!((written as i64, rows.left_out()), (ROWS_MAX + 2, 7));
    }
}
