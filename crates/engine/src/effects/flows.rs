//! Reads the input and the outputs of a flow into its check.

use std::ops::ControlFlow;

use parking_lot::Mutex;
use rustc_hash::FxHashSet;

use super::command::Command;
use super::source::SourceLines;
use crate::workload::Progress;
use chaos_audit::committed::{CommittedReader, Extent};
use chaos_audit::flow::{FlowCheck, FlowSetup, stale_ids};
use chaos_common::digits::{counted, grouped};
use chaos_common::ids::{TopicName, TopicPartition};
use chaos_common::masking::Masked;
use chaos_kafka::wire::log::RecordEntry;
use chaos_model::{FlowEnd, FlowSpec, Guarantee};
use chaos_recording::effects::{FlowOutcome, FlowResult};

/// Limit of a command's standard output: about 200 million IDs.
const OUTPUT_BYTES_MAX: u64 = 8 << 30;

const PROGRESS_EVERY: u64 = 500_000;

pub(super) fn result(
    spec: &FlowSpec,
    apps: Vec<String>,
    outcome: FlowOutcome,
    took_ms: u64,
) -> FlowResult {
    FlowResult {
        name: spec.name.clone(),
        from: spec.from.topic().cloned(),
        to: spec.to.topic().cloned(),
        dead_letter: spec.dead_letter.clone(),
        is_exactly_once: spec.guarantee == Guarantee::ExactlyOnce,
        keeps_order: spec.keeps_order,
        apps,
        may_be_filter: false,
        is_inferred: false,
        outcome,
        took_ms,
    }
}

pub(super) async fn run_before(spec: &FlowSpec, command: &Command) -> Result<(), String> {
    let ended = command
        .run(spec.within, std::future::pending(), &mut |_| Ok(true))
        .await;
    if ended.exit == Ok(0) {
        Ok(())
    } else {
        Err(format!("`before` {}", ended.describe()))
    }
}

/// Rows from an earlier run would hide this run's losses. The command may fail, because the
/// application may not have created its table yet.
pub(super) async fn stale_sink_ids(
    spec: &FlowSpec,
    sink: &Command,
    seed: u64,
) -> Result<FxHashSet<u64>, String> {
    let mut named = FxHashSet::default();
    let mut generated = 0;
    let mut take = |_, line: &[u8]| {
        generated += usize::from(stale_ids(&spec.output_id, seed, line, &mut named));
    };
    let ended = sink.lines(spec.within, OUTPUT_BYTES_MAX, &mut take).await;
    match (&ended.exit, generated) {
        (Err(_), _) => Err(format!("before the run, the command {}", ended.describe())),
        (Ok(_), 0) => Ok(named),
        (Ok(_), _) => {
            let rows = counted(generated, "line");
            Err(format!(
                "the command already prints {rows} with IDs of this seed; empty the sink, as \
                 `before` can, or choose another --seed"
            ))
        }
    }
}

/// Counts the records of one read, and shows the count now and then.
struct Counter<'a> {
    what: String,
    records: u64,
    progress: Progress<'a>,
}

impl<'a> Counter<'a> {
    fn new(spec: &FlowSpec, source: impl std::fmt::Display, progress: Progress<'a>) -> Self {
        let what = format!("checking the flow {}: reading {source}", spec.name);
        progress(&what);
        Self {
            what,
            records: 0,
            progress,
        }
    }

    fn count(&mut self) {
        self.records += 1;
        if self.records.is_multiple_of(PROGRESS_EVERY) {
            (self.progress)(&format!("{}, {} records", self.what, grouped(self.records)));
        }
    }
}

fn gap(topic: &TopicName, read: Result<Extent, String>) -> Option<String> {
    match read {
        Ok(Extent::Complete) => None,
        Ok(Extent::Trimmed) => Some(format!(
            "retention, compaction or a deletion has removed records of {topic}"
        )),
        Ok(Extent::NoTopic) => Some(format!(
            "the topic {topic} does not exist; check its name, or create it with --create-topic \
             or [[topic]]"
        )),
        Err(reason) => Some(reason),
    }
}

/// `source` has the inputs of a flow with a command, if the run got as far as reading them.
/// `is_input_deleted`: a step removes inputs, so those that are left are all that can be checked.
pub(super) async fn check(
    setup: FlowSetup,
    is_input_deleted: bool,
    source: Option<&SourceLines>,
    reader: &CommittedReader,
    sink: Option<&Command>,
    progress: Progress<'_>,
) -> FlowOutcome {
    let spec = &setup.spec.clone();
    let (check, input_gap) = match read(setup, source, reader, sink, progress).await {
        Ok(read) => read,
        Err(reason) => return FlowOutcome::unknown(reason),
    };
    let (mut outcome, mut unnamed) = check.finish();
    if !is_input_deleted {
        outcome
            .unknown
            .extend(input_gap.as_deref().map(Masked::new));
    }
    if !unnamed.is_empty() {
        progress(&format!(
            "checking the flow {}: finding examples",
            spec.name
        ));
        // The counts are valid without examples.
        if let Some(topic) = spec.from.topic() {
            let _ = reader
                .read(topic, &mut |partition, entry| {
                    unnamed.input(partition, entry, &mut outcome.findings)
                })
                .await;
        }
        for (number, line) in source.into_iter().flat_map(SourceLines::lines) {
            unnamed.input_line(number, line, &mut outcome.findings);
        }
    }
    outcome
}

/// Returns the filled check, and why it lacks some inputs. It fails if it has none.
pub(super) async fn read(
    setup: FlowSetup,
    source: Option<&SourceLines>,
    reader: &CommittedReader,
    sink: Option<&Command>,
    progress: Progress<'_>,
) -> Result<(FlowCheck, Option<String>), String> {
    let spec = &setup.spec.clone();
    let mut check = FlowCheck::new(setup);
    let mut input_gap = None;
    match (&spec.from, source) {
        (FlowEnd::Topic(topic), _) => {
            let mut counter = Counter::new(spec, topic, progress);
            let mut take = |partition: &TopicPartition, entry: &RecordEntry<'_>| {
                counter.count();
                check.input(partition, entry)
            };
            let read = reader.read(topic, &mut take).await;
            let is_read = matches!(read, Ok(Extent::Complete | Extent::Trimmed));
            input_gap = match gap(topic, read) {
                Some(reason) if !is_read => return Err(reason),
                other => other,
            };
        }
        (
            FlowEnd::Command(_),
            Some(SourceLines {
                failure: Some(reason),
                ..
            }),
        ) => return Err(reason.clone()),
        (FlowEnd::Command(_), Some(source)) => {
            for (_, line) in source.lines() {
                check.input_line(line);
            }
            if source.is_lagging {
                check.note_gap(
                    "outputs were still arriving when the run ended; raise `phases.settle`, or \
                     lower the rate"
                        .to_owned(),
                );
            }
        }
        (FlowEnd::Command(_), None) => {
            return Err("the run ended before its inputs were read".to_owned());
        }
    }
    if let Some(topic) = spec.to.topic() {
        let mut counter = Counter::new(spec, topic, progress);
        let shared = Mutex::new(&mut check);
        let mut take = |partition: &TopicPartition, entry: &RecordEntry<'_>| {
            counter.count();
            shared.lock().output(&spec.output_id, partition, entry);
            ControlFlow::Continue(())
        };
        let mut take_hidden = |partition: &TopicPartition, entry: &RecordEntry<'_>| {
            shared
                .lock()
                .hidden_output(&spec.output_id, partition, entry);
            ControlFlow::Continue(())
        };
        let read = reader
            .read_with_hidden(topic, &mut take, Some(&mut take_hidden))
            .await;
        if let Some(reason) = gap(topic, read) {
            check.note_gap(reason);
        }
    }
    if let Some(command) = sink {
        let mut counter = Counter::new(spec, "its command's output", progress);
        let mut take = |number, line: &[u8]| {
            counter.count();
            check.line(&spec.output_id, number, line);
        };
        let ended = command
            .lines(spec.within, OUTPUT_BYTES_MAX, &mut take)
            .await;
        if ended.exit != Ok(0) {
            check.note_gap(format!("the command {}", ended.describe()));
        }
    }
    if let Some(topic) = &spec.dead_letter {
        let mut take = |partition: &TopicPartition, entry: &RecordEntry<'_>| {
            check.dead_letter(&spec.input_id, partition, entry);
            ControlFlow::Continue(())
        };
        let read = reader.read(topic, &mut take).await;
        // An application can create this topic with its first dead letter.
        let read = read.map(|extent| {
            if extent == Extent::NoTopic {
                Extent::Complete
            } else {
                extent
            }
        });
        if let Some(reason) = gap(topic, read) {
            check.note_gap(reason);
        }
    }
    for topic in check.side_topics() {
        let mut take = |partition: &TopicPartition, entry: &RecordEntry<'_>| {
            check.side_record(&spec.input_id, partition, entry);
            ControlFlow::Continue(())
        };
        // Kafka Streams trims its repartition topics, and their open transactions hold nothing that is committed.
        let read = reader
            .read_with_hidden(
                &topic,
                &mut take,
                Some(&mut |_, _| ControlFlow::Continue(())),
            )
            .await;
        if let Err(reason) = read {
            check.note_gap(reason);
        }
    }
    Ok((check, input_gap))
}
