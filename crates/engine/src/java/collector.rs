//! Turns the Java driver's output into the group's metrics and events, and its timestamps into this
//! process's clock.
//!
//! A line with an unknown ID fails the group, because the driver's metrics can then not be trusted.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use crate::evidence::warning_observations;
use crate::generator::Generator;
use crate::java::clock_offset::moment;
use crate::java::driver::DriverError;
use crate::java::line::{
    ABANDONED, ErrorLine, ErrorOutcome, Line, MetadataKind, MetadataLine, OK, RecordLine, WaitLine,
};
use crate::recorder::client::ClientRecorder;
use crate::recorder::second::{ClientMetrics, ClientSnapshot, SecondReporter};
use crate::recorder::supported::SupportedMetrics;
use crate::recorder::{Blocked, GroupRecorder, SenderProgress, mark};
use crate::{EngineContext, schedule};
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, PartitionIndex, ProducerIndex, UpdateVersion};
use chaos_common::ordering::CollectTree;
use chaos_kafka::event::{
    BatchDelivery, BlockedOn, ClientEvent, ClientObserver, Failure, MetadataOutcome, Outcome,
    RecordTag,
};
use chaos_kafka::wire::error::ErrorCode;
use chaos_model::ProducerSpec;
use chaos_recording::event::{ClientProcess, Event};
use chaos_recording::second::{second_end, second_of};

#[derive(Debug)]
pub(super) struct LineCollector {
    recorder: Arc<GroupRecorder>,
    pub(super) senders: Arc<[Arc<SenderProgress>]>,
    generator: Arc<Generator>,
    /// First moment at which a record may be due.
    pub(super) active_from: Moment,
    /// No record is due at or after it. If the stop command arrives late, the driver reports a
    /// later end, so that every sent record was due.
    end: Moment,
    next_second: i64,
    clients: Vec<Option<KnownClient>>,
    errors: HashMap<i64, (ErrorOutcome, Failure)>,
    reporter: SecondReporter,
    process: Option<(u64, u64, u64)>,
    throttle_ms: u64,
    /// Whether every client writes to all topics, so that it should have all of them in its cache.
    uses_all_topics: bool,
}

#[derive(Debug)]
struct KnownClient {
    recorder: Arc<ClientRecorder>,
    cached: Vec<u32>,
    last_node: Option<BrokerId>,
    metadata_age_ms: Option<u64>,
    buffer_free_bytes: Option<u64>,
}

fn unknown(what: &str, number: impl std::fmt::Display) -> DriverError {
    DriverError::Unknown(format!("{what} {number} does not exist"))
}

impl LineCollector {
    pub(super) fn new(
        group: &ProducerSpec,
        supported: SupportedMetrics,
        context: &EngineContext,
    ) -> Self {
        let recorder = Arc::new(GroupRecorder::new(
            group,
            context.events.clone(),
            Arc::clone(&context.ledger),
            supported,
        ));
        let senders = schedule::senders(group, 0..group.count);
        let active_from = context.load_start + group.active.from;
        let due_counts = schedule::due_counts(group, context.seed, &senders);
        let reporter = SecondReporter::new(
            Arc::clone(&recorder),
            Arc::clone(&senders),
            due_counts,
            active_from,
        );
        Self {
            uses_all_topics: group.profile.per_topic.is_none(),
            throttle_ms: 0,
            recorder,
            senders,
            generator: Arc::clone(&context.generator),
            active_from,
            end: group
                .active
                .until
                .map_or(Moment(u64::MAX), |until| context.load_start + until),
            next_second: second_of(
                context.clock.now().max(context.load_start),
                context.events.origin(),
            ),
            clients: (0..schedule::clients(group)).map(|_| None).collect(),
            errors: HashMap::new(),
            reporter: reporter.for_load_test(context.is_load_test),
            process: None,
        }
    }

    pub(super) fn process_line(&mut self, line: Line) -> Result<(), DriverError> {
        for (producer, sent) in line.sent {
            self.senders
                .get(producer as usize)
                .ok_or_else(|| unknown("producer", producer))?
                .set_sent(sent);
        }
        self.errors.extend(line.errors.into_iter().map(error));
        for (client, at) in line.created {
            self.client_created(client, self.at(at))?;
        }
        for event in line.metadata {
            self.metadata(event)?;
        }
        for wait in line.waits {
            self.waited(&wait)?;
        }
        if let Some((producer, transaction)) = line.transaction {
            self.recorder.ledger.claims().transactions.record(
                &self.recorder.name,
                ProducerIndex(producer),
                transaction,
            );
        }
        self.late(&line.late);
        self.records(&line.records)?;
        let lost = line.unreported + line.metadata_lost;
        if lost > 0 {
            self.recorder.events.emit(
                self.at(line.t.map_or(0, |(until, _)| until)),
                Event::EventsLost { count: lost },
            );
        }
        if let Some(blocked) = line.blocked {
            self.blocked(&blocked)?;
        }
        for (client, age, free) in line.clients {
            let state = self.client_state(client)?;
            state.metadata_age_ms = age;
            state.buffer_free_bytes = free;
        }
        self.recorder.observe(
            line.observations
                .into_iter()
                .chain(warning_observations(line.warnings))
                .collect(),
        );
        self.process = line.process.or(self.process);
        self.throttle_ms = line.throttle.unwrap_or(self.throttle_ms);
        self.end = line.end.map_or(self.end, |end| self.at(end));
        if let Some((until, present)) = &line.t {
            self.report_seconds(self.at(*until), self.at(*present));
        }
        Ok(())
    }

    /// Reports the incomplete second after the driver's last line, and returns each client's final
    /// events.
    pub(super) fn close(mut self, at: Moment) -> Vec<Event> {
        self.report_second(at, at);
        let counts = self.reporter.counts();
        let mut events = Vec::new();
        for (index, state) in self.clients.iter().enumerate() {
            let Some(state) = state else { continue };
            let first = self.senders.partition_point(|sender| sender.client < index);
            let topics = self.recorder.topics.iter().zip(&state.cached);
            let cached: BTreeMap<String, u32> = topics
                .map(|(topic, count)| (topic.to_string(), *count))
                .collect_tree();
            events.extend(state.recorder.finish(
                at,
                &counts[first..],
                self.uses_all_topics.then_some(&cached),
            ));
        }
        events
    }

    fn at(&self, micros: i64) -> Moment {
        moment(self.active_from, micros)
    }

    fn client_created(&mut self, client: usize, at: Moment) -> Result<(), DriverError> {
        let first = self
            .senders
            .partition_point(|sender| sender.client < client);
        let count = self.senders[first..]
            .iter()
            .take_while(|sender| sender.client == client)
            .count();
        let slot = self
            .clients
            .get_mut(client)
            .ok_or_else(|| unknown("client", client))?;
        let producer = ProducerIndex(u32::try_from(first).unwrap_or(u32::MAX));
        let recorder = ClientRecorder::new(
            Arc::clone(&self.recorder),
            producer,
            u32::try_from(count).unwrap_or(u32::MAX),
            at,
        );
        *slot = Some(KnownClient {
            recorder: Arc::new(recorder),
            cached: vec![0; self.recorder.topics.len()],
            last_node: None,
            metadata_age_ms: None,
            buffer_free_bytes: None,
        });
        Ok(())
    }

    fn client_state(&mut self, client: usize) -> Result<&mut KnownClient, DriverError> {
        self.clients
            .get_mut(client)
            .and_then(Option::as_mut)
            .ok_or_else(|| unknown("client", client))
    }

    fn metadata(
        &mut self,
        MetadataLine(kind, client, at, number, changes): MetadataLine,
    ) -> Result<(), DriverError> {
        let at = self.at(at);
        let group = Arc::clone(&self.recorder);
        let state = self.client_state(client)?;
        match kind {
            MetadataKind::Sent => {
                state.last_node = Some(BrokerId(number));
                state.recorder.metadata_request_sent(at, BrokerId(number));
            }
            MetadataKind::CutOff => {
                state
                    .recorder
                    .metadata_request_done(at, MetadataOutcome::Disconnected, None);
            }
            MetadataKind::Updated => {
                let update_version = UpdateVersion(u64::try_from(number).unwrap_or(0));
                for (index, to) in changes {
                    let cached = state
                        .cached
                        .get_mut(index)
                        .ok_or_else(|| unknown("topic", index))?;
                    let from = std::mem::replace(cached, to);
                    let topic = group.topics[index].clone();
                    let node = state.last_node;
                    let topic_id = None;
                    state.recorder.event(
                        at,
                        &ClientEvent::PartitionCountChanged {
                            topic,
                            topic_id,
                            from,
                            to,
                            node,
                            update_version,
                        },
                    );
                }
                state.recorder.metadata_request_done(
                    at,
                    MetadataOutcome::Updated,
                    Some(update_version),
                );
            }
        }
        Ok(())
    }

    fn waited(
        &mut self,
        &WaitLine(client, on, at, took_us, satisfied): &WaitLine,
    ) -> Result<(), DriverError> {
        let at = self.at(at);
        let on = if on == 0 {
            BlockedOn::Metadata
        } else {
            BlockedOn::Memory
        };
        let event = ClientEvent::Blocked {
            on,
            took: Duration::from_micros(took_us),
            satisfied: satisfied == 1,
        };
        self.client_state(client)?.recorder.event(at, &event);
        Ok(())
    }

    fn late(&self, late: &[(i64, u32)]) {
        for (micros, count) in late {
            let micros = u64::try_from(*micros).unwrap_or(0);
            for _ in 0..*count {
                self.generator.late(&[micros]);
            }
        }
    }

    fn blocked(&self, blocked: &[(u32, usize, i64)]) -> Result<(), DriverError> {
        for sender in self.senders.iter() {
            sender.unblock();
        }
        for (producer, topic, due) in blocked {
            let sender = self
                .senders
                .get(*producer as usize)
                .ok_or_else(|| unknown("producer", producer))?;
            let due = self.at(*due);
            // `on` and `sent_at` are placeholders: the client's snapshot shows what the send waits
            // for, and the driver reports the record's outcome.
            sender.block(Blocked {
                due,
                sent_at: due,
                topic: *topic,
                on: BlockedOn::Metadata,
            });
        }
        Ok(())
    }

    fn records(&mut self, records: &[RecordLine]) -> Result<(), DriverError> {
        // Records of a batch share an outcome, so those that completed in the same microsecond are
        // recorded together.
        let is_same = |left: &RecordLine, right: &RecordLine| {
            (left.0, left.1, left.2, left.5, left.6)
                == (right.0, right.1, right.2, right.5, right.6)
        };
        for batch in records.chunk_by(is_same) {
            self.record_batch(batch)?;
        }
        Ok(())
    }

    /// Records the outcome of records with the same producer, partition, completion time and error.
    fn record_batch(&self, records: &[RecordLine]) -> Result<(), DriverError> {
        let Some(&RecordLine(producer, topic, partition, _, _, completed, error, _)) =
            records.first()
        else {
            return Ok(());
        };
        let sender = self
            .senders
            .get(producer as usize)
            .ok_or_else(|| unknown("producer", producer))?;
        let client = self
            .clients
            .get(sender.client)
            .and_then(Option::as_ref)
            .ok_or_else(|| unknown("client", sender.client))?;
        let name = self
            .recorder
            .topics
            .get(topic)
            .ok_or_else(|| unknown("topic", topic))?;
        let at = self.at(completed);
        let tag = |record: &RecordLine| RecordTag {
            mark: mark::pack(sender.slot, self.at(record.3)),
            number: record.7,
            sent_at: self.at(record.4),
        };
        let tags: Vec<RecordTag> = records.iter().map(tag).collect();
        if error == ABANDONED {
            for tag in tags {
                // The driver reports this afterwards, so the wait begins and ends here.
                let _ = client.recorder.begin_wait(tag.mark);
                client.recorder.give_up(at, tag);
            }
            return Ok(());
        }
        let outcome = match self.errors.get(&error) {
            _ if error == OK => Outcome::Ok { base_offset: -1 },
            Some((ErrorOutcome::Failed, failure)) => Outcome::Failed(failure.clone()),
            Some((ErrorOutcome::Indeterminate, failure)) => Outcome::Indeterminate(failure.clone()),
            None => return Err(unknown("error", error)),
        };
        match &outcome {
            Outcome::Failed(failure) if partition < 0 => {
                for tag in tags {
                    client.recorder.not_appended(at, topic, tag, failure);
                }
            }
            _ => {
                let partition = PartitionIndex(partition);
                client.recorder.delivered(
                    at,
                    &BatchDelivery {
                        topic: name,
                        partition,
                        records: &tags,
                        outcome: &outcome,
                        sends: 1,
                    },
                );
            }
        }
        Ok(())
    }

    /// Reports the seconds that ended by `until`, up to which the data is complete. No data is
    /// newer than `present`.
    fn report_seconds(&mut self, until: Moment, present: Moment) {
        let steady = self.recorder.events.origin();
        while second_end(self.next_second, steady) <= until {
            self.report_second(second_end(self.next_second, steady), present);
        }
    }

    fn report_second(&mut self, at: Moment, present: Moment) {
        let Self {
            end,
            next_second: second,
            ..
        } = *self;
        let snapshots = self
            .clients
            .iter()
            .enumerate()
            .filter_map(|(index, state)| Some(self.snapshot(state.as_ref()?, index)))
            .collect::<Vec<_>>();
        self.reporter
            .report_as_of(|| present, at, second, end, &snapshots);
        if let Some((cpu_us_total, rss_bytes, threads)) = self.process {
            let process = ClientProcess {
                group: self.recorder.name.clone(),
                second,
                cpu_us_total,
                rss_bytes,
                threads,
            };
            self.recorder
                .events
                .emit(at, Event::ClientProcess(Box::new(process)));
        }
        self.next_second += 1;
    }

    fn snapshot(&self, client: &KnownClient, index: usize) -> ClientSnapshot {
        let metrics = ClientMetrics {
            metadata_age: client.metadata_age_ms.map(Duration::from_millis),
            cached: self.uses_all_topics.then(|| client.cached.clone()),
            buffer_free_bytes: client.buffer_free_bytes,
            throttle_ms: self.throttle_ms,
            ..ClientMetrics::default()
        };
        ClientSnapshot {
            index,
            recorder: Arc::clone(&client.recorder),
            metrics,
        }
    }
}

fn error(
    ErrorLine(number, outcome, kind, code, text): ErrorLine,
) -> (i64, (ErrorOutcome, Failure)) {
    (
        number,
        (
            outcome,
            Failure {
                kind,
                code: code.map(ErrorCode),
                text,
            },
        ),
    )
}
