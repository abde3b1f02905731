//! Checks that every input of a flow had its effect. No I/O.
//!
//! All inputs are read first, partition by partition, and then the outputs. An input takes 8 bytes,
//! and its generated ID 4 more.

mod findings;
mod ids;
mod inputs;
mod order;
mod readers;
#[cfg(test)]
mod tests;
mod topics;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

use rustc_hash::{FxHashMap, FxHashSet};

pub(crate) use self::findings::PendingExamples;
use self::findings::{FlowFindings, GAP_MS};
use self::ids::Id;
pub use self::ids::{generated_id, generated_ids, has_id, stale_ids};
use self::inputs::{InputState, Inputs, NO_TIME};
use self::order::{KeyOrder, Position};
pub use self::readers::{AppProgress, ReadPosition, Readers, on_path};
pub use self::topics::names_dead_letters;
use chaos_common::digits::counted;
use chaos_common::ids::{TopicName, TopicPartition};
use chaos_common::masking::{Masked, Masker};
use chaos_common::ordering::Order;
use chaos_kafka::wire::log::RecordEntry;
use chaos_kafka::wire::step_marker::StepMarker;
use chaos_model::{FlowSpec, IdSource, InputCondition};
use chaos_recording::effects::{
    Example, FindingKind, FlowCounts, FlowLatency, FlowOutcome, LossEvent, LossEventKind,
};
use chaos_recording::histogram::LatencyHistogram;

/// Fewer inputs do not prove a flow.
const PROOF_INPUTS_MIN: usize = 10;

/// The outputs of inputs that are this close in time can be written in either order.
const OUTPUT_ORDER_MS: i32 = 1_000;

#[derive(Debug)]
pub struct FlowSetup {
    pub spec: FlowSpec,
    pub seed: u64,
    /// The start of `steady`, in milliseconds since 1970.
    pub origin_ms: i64,
    pub readers: Readers,
    /// The hashes of the named IDs that a command printed before the run.
    pub stale: FxHashSet<u64>,
    /// Knows the secrets that the applications were given, which their records can hold.
    pub masker: Masker,
    /// Those of the readers' other outputs in which any ID is set aside. In the rest, a record needs
    /// the headers of a dead letter.
    pub set_aside: BTreeSet<TopicName>,
}

#[derive(Debug)]
pub struct FlowCheck {
    setup: FlowSetup,
    printer: ids::IdPrinter,
    inputs: Inputs,
    findings: FlowFindings,
    tally: FlowTally,
    /// Of the output partition that is being read.
    order: KeyOrder,
    output_partition: Option<TopicPartition>,
    latency: LatencyHistogram,
    /// The inputs that the current output names.
    named: Vec<u32>,
    /// Why some outputs may not have been seen.
    gaps: Vec<String>,
}

#[derive(Debug, Default)]
struct FlowTally {
    poison: u64,
    without_id: u64,
    /// Inputs with a value at the place of the condition.
    with_condition_value: u64,
    stale: u64,
    outputs: u64,
    hidden: u64,
    /// Inputs without an output, in partitions that the application did not read.
    unassigned: u64,
    without_input: u64,
    out_of_order: u64,
    /// Outputs that have their input's timestamp, as in Kafka Streams.
    copied_timestamps: u64,
    /// Outputs with the headers of a dead letter.
    dead_letters: u64,
    /// The topics in which a waiting record names no input.
    unidentified: BTreeSet<TopicName>,
}

fn location(partition: &TopicPartition, entry: &RecordEntry<'_>) -> String {
    format!("{partition}@{}", entry.record.offset)
}

impl FlowCheck {
    pub fn new(setup: FlowSetup) -> Self {
        Self {
            printer: ids::IdPrinter {
                seed: setup.seed,
                masker: setup.masker.clone(),
            },
            setup,
            inputs: Inputs::default(),
            findings: FlowFindings::default(),
            tally: FlowTally::default(),
            order: KeyOrder::default(),
            output_partition: None,
            latency: LatencyHistogram::new(),
            named: Vec::new(),
            gaps: Vec::new(),
        }
    }

    fn time_ms(&self, entry: &RecordEntry<'_>) -> i32 {
        entry
            .record
            .timestamp_ms
            .saturating_sub(self.setup.origin_ms)
            .clamp((NO_TIME + 1).into(), i32::MAX.into()) as i32
    }

    /// Ends the read at the input limit.
    pub fn input(
        &mut self,
        partition: &TopicPartition,
        entry: &RecordEntry<'_>,
    ) -> ControlFlow<()> {
        let mark = StepMarker::of(entry.headers);
        if mark == Some(StepMarker::Poison) {
            self.tally.poison += 1;
            return ControlFlow::Continue(());
        }
        let Some(id) = ids::input_id(&self.setup.spec.input_id, self.setup.seed, partition, entry)
        else {
            self.tally.without_id += 1;
            return ControlFlow::Continue(());
        };
        self.tally.stale +=
            u64::from(matches!(id, Id::Named(hash) if self.setup.stale.contains(&hash)));
        let state = self
            .inputs
            .state_at(&self.setup.readers, partition, entry.record.offset);
        let state = self.unless_filtered(state, |place| ids::named(place, partition, entry));
        // User data can reuse an ID for several events, but a generated ID belongs to one record.
        let is_copy = mark.is_some() || matches!(id, Id::Generated(_));
        self.inputs
            .add(id, self.time_ms(entry), entry.record.key, state, is_copy)
    }

    /// Processes one line of the command that prints the inputs. No offset shows how far the
    /// application is, so each needs its output.
    pub fn input_line(&mut self, line: &[u8]) {
        if line.trim_ascii().is_empty() || self.inputs.is_full() {
            return;
        }
        let Some(id) = ids::input_line_id(&self.setup.spec.input_id, line) else {
            self.tally.without_id += 1;
            return;
        };
        self.tally.stale +=
            u64::from(matches!(id, Id::Named(hash) if self.setup.stale.contains(&hash)));
        let state =
            self.unless_filtered(InputState::Passed, |place| ids::named_in_line(place, line));
        let _ = self
            .inputs
            .add(id, NO_TIME, None, state, matches!(id, Id::Generated(_)));
    }

    fn unless_filtered<'a>(
        &mut self,
        state: InputState,
        value_at: impl FnOnce(&IdSource) -> Option<Cow<'a, [u8]>>,
    ) -> InputState {
        let Some(condition) = &self.setup.spec.condition else {
            return state;
        };
        let value = value_at(&condition.place);
        self.tally.with_condition_value += u64::from(value.is_some());
        if condition.holds(value.as_deref()) {
            state
        } else {
            InputState::Filtered
        }
    }

    /// The condition, unless it names a place that no input has, which is probably a mistake.
    fn usable_condition(&self) -> Option<&InputCondition> {
        self.setup
            .spec
            .condition
            .as_ref()
            .filter(|condition| self.tally.with_condition_value > 0 || condition.tests_absence())
    }

    /// Fills `named`.
    fn look_up(&mut self, ids: impl FnOnce(&mut dyn FnMut(Id))) {
        self.named.clear();
        ids(&mut |id| self.named.extend(self.inputs.find(id)));
        self.named.sort_unstable();
        self.named.dedup();
    }

    fn look_up_record(
        &mut self,
        source: &IdSource,
        partition: &TopicPartition,
        entry: &RecordEntry<'_>,
    ) {
        let seed = self.setup.seed;
        self.look_up(|found| ids::find_output_ids(source, seed, partition, entry, found));
    }

    pub fn output(
        &mut self,
        source: &IdSource,
        partition: &TopicPartition,
        entry: &RecordEntry<'_>,
    ) {
        if self.output_partition.as_ref() != Some(partition) {
            self.output_partition = Some(partition.clone());
            self.order = KeyOrder::default();
        }
        self.tally.outputs += 1;
        self.tally.dead_letters += u64::from(topics::is_dead_letter(entry));
        self.look_up_record(source, partition, entry);
        let at_ms = self.time_ms(entry);
        if self.named.is_empty() {
            self.tally.without_input += 1;
            let example = || Example {
                id: self.printer.record(source, partition, entry),
                place: location(partition, entry),
            };
            self.findings.add_output(Some(at_ms), example);
        }
        for &slot in &self.named {
            let (input, is_first) = self.inputs.count_output(slot);
            let Some(input_ms) = input.time_ms() else {
                continue;
            };
            if !is_first {
                if at_ms > input_ms && self.inputs.has_surplus(slot) {
                    self.findings.add_repeat(input_ms, at_ms);
                }
                continue;
            }
            self.tally.copied_timestamps += u64::from(at_ms <= input_ms);
            self.latency
                .record(u64::from(at_ms.max(input_ms).abs_diff(input_ms)) * 1_000);
            let position = || Position {
                partition: self.inputs.partition_of(slot),
                slot,
                time_ms: input_ms,
            };
            if input
                .key()
                .is_some_and(|key| self.order.is_overtaken(key, position()))
            {
                self.tally.out_of_order += 1;
                self.findings
                    .add(FindingKind::OutOfOrder, Some(input_ms), slot);
            }
        }
    }

    /// An output behind an open transaction. Its input is lag, unless it has another output.
    pub fn hidden_output(
        &mut self,
        source: &IdSource,
        partition: &TopicPartition,
        entry: &RecordEntry<'_>,
    ) {
        self.tally.hidden += 1;
        self.look_up_record(source, partition, entry);
        for slot in &self.named {
            self.inputs.set_state(*slot, InputState::Unread);
        }
    }

    /// Processes one line of a command's output. It may contain a payload, so it is never quoted as
    /// an example.
    pub fn line(&mut self, source: &IdSource, number: u64, line: &[u8]) {
        if line.trim_ascii().is_empty() {
            return;
        }
        self.tally.outputs += 1;
        self.look_up(|found| ids::find_line_ids(source, line, found));
        if self.named.is_empty() {
            self.tally.without_input += 1;
            self.findings.add_output(None, || Example {
                id: None,
                place: format!("line {number}"),
            });
        }
        for slot in &self.named {
            self.inputs.count_output(*slot);
        }
    }

    /// A dead letter is usually the input record itself, so its ID is in the same location.
    pub fn dead_letter(
        &mut self,
        source: &IdSource,
        partition: &TopicPartition,
        entry: &RecordEntry<'_>,
    ) {
        self.look_up_record(source, partition, entry);
        for slot in &self.named {
            self.inputs.set_state(*slot, InputState::DeadLettered);
        }
    }

    /// The other topics that can show what became of an input without an output. Empty if every
    /// input has one.
    pub fn side_topics(&self) -> BTreeSet<TopicName> {
        let mut inputs = self.inputs.all();
        let lacks_outputs = inputs.any(|(_, input, outputs, _)| {
            outputs == 0
                && !matches!(
                    input.state,
                    InputState::Unread | InputState::Filtered | InputState::DeadLettered
                )
        });
        // An offset identifies a record only in its own topic.
        if !lacks_outputs || self.setup.spec.input_id == IdSource::Offset {
            return BTreeSet::new();
        }
        let Readers {
            deferred,
            other_outputs,
            ..
        } = &self.setup.readers;
        let mut topics = other_outputs.clone();
        topics.extend(deferred.keys().map(|partition| partition.topic.clone()));
        topics
    }

    /// A record of one of the [`Self::side_topics`].
    pub fn side_record(
        &mut self,
        source: &IdSource,
        partition: &TopicPartition,
        entry: &RecordEntry<'_>,
    ) {
        match self.setup.readers.deferred.get(partition).copied() {
            Some(waiting_from) if entry.record.offset >= waiting_from => {
                self.look_up_record(source, partition, entry);
                if self.named.is_empty() {
                    self.tally.unidentified.insert(partition.topic.clone());
                }
                for slot in &self.named {
                    self.inputs.defer(*slot);
                }
            }
            Some(_) => {}
            None if self.setup.set_aside.contains(&partition.topic)
                || topics::is_dead_letter(entry) =>
            {
                self.dead_letter(source, partition, entry);
            }
            None => {}
        }
    }

    /// Whether every input that the application had finished before this time has an output. Its
    /// outputs show how far that is, because it may have committed inputs that a fault then lost.
    pub fn proves_flow(&mut self, until_ms: i64) -> bool {
        self.inputs.infer_passed();
        let early = || {
            self.inputs.all().filter_map(|(_, input, outputs, _)| {
                let at_ms = input
                    .time_ms()
                    .filter(|at_ms| i64::from(*at_ms) < until_ms)?;
                Some((at_ms, input.state, outputs > 0))
            })
        };
        let processed_ms = || {
            early()
                .filter(|(_, _, has_output)| *has_output)
                .map(|(at_ms, ..)| at_ms)
        };
        let Some(last_ms) = processed_ms().max() else {
            return false;
        };
        let is_any_absent = early().any(|(at_ms, state, has_output)| {
            !has_output
                && state == InputState::Passed
                && at_ms < last_ms.saturating_sub(OUTPUT_ORDER_MS)
        });
        self.gaps.is_empty()
            && self.tally.dead_letters == 0
            && processed_ms().count() >= PROOF_INPUTS_MIN
            && !is_any_absent
    }

    /// By slot. Sends that follow each other closely are one event.
    fn loss_events(&mut self) -> FxHashMap<u32, LossEvent> {
        let mut sends = Vec::new();
        for (id, event) in &self.setup.readers.send_events {
            let slot = self.inputs.find(Id::Generated(*id));
            sends.extend(
                slot.filter(|slot| !self.inputs.has_output(*slot))
                    .map(|slot| (*event, slot)),
            );
        }
        sends.order_by_key(|(event, _)| *event);
        let is_same = |(earlier, _): &(LossEvent, u32), (later, _): &(LossEvent, u32)| {
            later.event == earlier.event && later.at_ms - earlier.at_ms <= GAP_MS
        };
        let mut events = FxHashMap::default();
        for series in sends.chunk_by(is_same) {
            events.extend(series.iter().map(|(_, slot)| (*slot, series[0].0)));
        }
        for (slot, at_ms) in self.inputs.unwritten_at_exits() {
            let was_written = events
                .get(&slot)
                .is_some_and(|sent| sent.event == LossEventKind::UnreplicatedWrite);
            if !was_written {
                events.insert(
                    slot,
                    LossEvent {
                        event: LossEventKind::Exit,
                        at_ms,
                    },
                );
            }
        }
        events
    }

    /// Some outputs may not have been seen, so an input without one is not known to be missing.
    pub fn note_gap(&mut self, why: String) {
        self.gaps.push(why);
    }

    /// The result, whose examples still need their IDs.
    pub fn finish(mut self) -> (FlowOutcome, PendingExamples) {
        self.inputs.infer_passed();
        let has_no_match = self.tally.outputs > 0 && self.tally.without_input == self.tally.outputs;
        let Readers {
            behind, deferred, ..
        } = &self.setup.readers;
        let is_identified = |topic: &TopicName| {
            deferred.keys().any(|partition| partition.topic == *topic)
                && !self.tally.unidentified.contains(topic)
        };
        let behind = behind
            .iter()
            .find(|topic| !is_identified(topic))
            .filter(|_| self.inputs.has_missing());
        if let Some(topic) = behind {
            self.gaps.push(format!(
                "inputs have no output, but records still waited in {topic}; raise \
                 `phases.settle`, or lower the rate"
            ));
        }
        if has_no_match && self.inputs.len() > 0 {
            let hint = match self.setup.spec.from.topic() {
                Some(_) => "put {id} into a field that reaches the output, or set `id`",
                None => "set `output-id` to its place in the outputs",
            };
            self.gaps
                .push(format!("no output has the ID of an input; {hint}"));
        }
        if let Some(condition) = self.setup.spec.condition.as_ref()
            && self.usable_condition().is_none()
            && self.inputs.len() > 0
        {
            self.gaps.push(format!(
                "no input has a value for the condition `{condition}`; compare its place with the \
                 records"
            ));
        }
        let (counts, ambiguous) = self.count();
        let unknown = self.unknown_reasons(&counts, ambiguous);
        let quantile = |quantile| Some(self.latency.quantile_us(quantile)? / 1_000);
        let latency = quantile(0.5)
            .zip(quantile(0.99))
            .filter(|_| 2 * self.tally.copied_timestamps <= self.latency.count());
        let max_ms = self.latency.max_us() / 1_000;
        let latency = latency.map(|(p50_ms, p99_ms)| FlowLatency {
            p50_ms: p50_ms.min(max_ms),
            p99_ms: p99_ms.min(max_ms),
            max_ms,
        });
        let unread_from_ms = self
            .times_ms(&[InputState::Unread, InputState::Unseen])
            .min();
        let before_start_until_ms = self.times_ms(&[InputState::BeforeStart]).max();
        let (findings, wanted) = self.findings.finish();
        let examples = PendingExamples {
            inputs: self.inputs,
            source: self.setup.spec.input_id,
            printer: self.printer,
            wanted,
        };
        (
            FlowOutcome {
                counts,
                latency,
                findings,
                unknown,
                unread_from_ms,
                before_start_until_ms,
            },
            examples,
        )
    }

    /// Of the inputs without an output that have one of these states.
    fn times_ms(&self, states: &[InputState]) -> impl Iterator<Item = i64> {
        let selected = self
            .inputs
            .all()
            .filter(|(_, input, outputs, _)| *outputs == 0 && states.contains(&input.state));
        selected
            .filter_map(|(_, input, ..)| input.time_ms())
            .map(i64::from)
    }

    /// Also returns how many IDs have some outputs, but fewer than inputs.
    fn count(&mut self) -> (FlowCounts, u64) {
        let [
            mut delivered,
            mut missing,
            mut duplicated,
            mut surplus,
            mut ambiguous,
        ] = [0; 5];
        let [
            mut dead_lettered,
            mut unread,
            mut unconfirmed,
            mut before_start,
            mut filtered,
            mut unexpected,
        ] = [0; 6];
        let has_condition = self.usable_condition().is_some();
        let loss_events = self.loss_events();
        for (slot, input, outputs, sends) in self.inputs.all() {
            let mut find = |kind, count: &mut u64| {
                *count += 1;
                let lost_at = if kind == FindingKind::Missing {
                    loss_events.get(&slot).copied()
                } else {
                    None
                };
                self.findings
                    .add_input(kind, lost_at, input.time_ms(), slot);
            };
            delivered += u64::from(outputs > 0);
            match (outputs, input.state) {
                (0, InputState::Filtered) => filtered += 1,
                (_, InputState::Filtered) if has_condition => {
                    find(FindingKind::Unexpected, &mut unexpected);
                }
                (0, InputState::DeadLettered) => {
                    find(FindingKind::DeadLettered, &mut dead_lettered);
                }
                (0, InputState::Passed) if self.gaps.is_empty() => {
                    find(FindingKind::Missing, &mut missing);
                }
                (0, InputState::Passed | InputState::Fetched) => unconfirmed += 1,
                (0, InputState::Unassigned) => self.tally.unassigned += 1,
                (0, InputState::Unread | InputState::Unseen | InputState::Deferred) => unread += 1,
                (0, InputState::BeforeStart) => before_start += 1,
                _ if outputs > sends.all => {
                    surplus += outputs - sends.all;
                    find(FindingKind::Duplicated, &mut duplicated);
                }
                _ => ambiguous += u64::from(outputs < sends.passed),
            }
        }
        unconfirmed += self.tally.unassigned;
        let if_certain =
            |count: u64, is_complete: bool| Some(count).filter(|count| *count > 0 || is_complete);
        let has_order = self
            .setup
            .spec
            .from
            .topic()
            .and(self.setup.spec.to.topic())
            .is_some()
            && self.inputs.has_all_keys();
        let counts = FlowCounts {
            inputs: Some(self.inputs.len()),
            outputs: Some(self.tally.outputs),
            delivered: Some(delivered),
            missing: if_certain(missing, unconfirmed + ambiguous + self.tally.stale == 0),
            duplicated: if_certain(duplicated, self.gaps.is_empty())
                .filter(|_| self.tally.stale == 0),
            surplus_outputs: if_certain(surplus, self.gaps.is_empty())
                .filter(|_| self.tally.stale == 0),
            dead_lettered: Some(dead_lettered),
            out_of_order: if_certain(self.tally.out_of_order, has_order && self.gaps.is_empty()),
            without_input: Some(self.tally.without_input),
            unread: Some(unread),
            unconfirmed: Some(unconfirmed),
            before_start: Some(before_start),
            repeated_inputs: Some(self.inputs.repeated),
            poison: Some(self.tally.poison),
            filtered: has_condition.then_some(filtered),
            unexpected: if_certain(unexpected, self.gaps.is_empty()).filter(|_| has_condition),
        };
        (counts, ambiguous)
    }

    fn unknown_reasons(&self, counts: &FlowCounts, ambiguous: u64) -> Vec<Masked> {
        let from = self
            .setup
            .spec
            .from
            .topic()
            .map_or("`source`", TopicName::as_str);
        let keeps_order = self.setup.spec.keeps_order;
        let feed_hint = if self.setup.spec.from.topic().is_some() {
            "feed it with a producer or --feed"
        } else {
            "check its query"
        };
        let phrase = |count: u64, noun, rest: &str| {
            (count > 0).then(|| format!("{} {rest}", counted(count as usize, noun)))
        };
        let when = |holds: bool, text: String| holds.then_some(text);
        let is_explained =
            !self.gaps.is_empty() || counts.missing > Some(0) || self.tally.without_id > 0;
        let unconfirmed = counts
            .unconfirmed
            .filter(|_| self.gaps.is_empty())
            .map_or(0, |all| all - self.tally.unassigned);
        let hint = if self.tally.hidden > 0 {
            " outside an open transaction; raise `phases.settle`"
        } else {
            ""
        };
        let unknown_reasons = [
            phrase(
                self.tally.without_id,
                "record",
                &format!("of {from} had no ID; use a template with {{id}}, or set `id`"),
            ),
            phrase(
                self.tally.stale,
                "input",
                "had an ID that the command printed before the run; empty the sink with `before`",
            ),
            phrase(
                ambiguous,
                "ID",
                "had several inputs and fewer outputs, which can be deduplication or loss; use a \
                 longer file, or a template",
            ),
            phrase(
                unconfirmed,
                "input",
                "had been fetched and had no output; the application had committed no offset, so \
                 that can be lag or loss",
            ),
            phrase(
                self.tally.unassigned,
                "input",
                &format!(
                    "had no output, in partitions of {from} that the application did not read"
                ),
            ),
            when(
                self.inputs.is_full(),
                format!("{from} exceeds the limit of {} inputs", inputs::INPUTS_MAX),
            ),
            when(
                self.inputs.len() == 0 && !is_explained,
                format!("{from} has no input; {feed_hint}"),
            ),
            when(
                self.inputs.len() > 0 && counts.delivered == Some(0) && !is_explained,
                format!("no input had an output{hint}"),
            ),
            when(
                keeps_order && !self.inputs.has_all_keys(),
                format!("the order was checked for only {} keys", u16::MAX),
            ),
        ];
        self.gaps
            .iter()
            .cloned()
            .chain(unknown_reasons.into_iter().flatten())
            .map(|why| Masked::new(&why))
            .collect()
    }
}
