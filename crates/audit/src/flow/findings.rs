//! Groups the affected records of a flow by kind and time, with a few examples each. No I/O.
//!
//! The check does not store the text of IDs, so the examples get it from a second read of the
//! input.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use super::inputs::Inputs;
use super::{ids, location};
use chaos_common::ids::TopicPartition;
use chaos_kafka::wire::log::RecordEntry;
use chaos_model::IdSource;
use chaos_recording::effects::{Example, FindingKind, FlowFinding, LossEvent};

const EXAMPLES_MAX: usize = 3;

/// Maximum findings per kind. If there are more, they are merged across wider gaps.
const FINDINGS_MAX: usize = 20;
pub(super) const GAP_MS: i64 = 3_000;

/// Replayed timestamps can span weeks. Beyond this many distinct seconds, a record joins the
/// nearest earlier second.
const SECONDS_MAX: usize = 100_000;

#[derive(Debug, Default)]
struct FindingSpan {
    count: u64,
    times_ms: Option<(i64, i64)>,
    slots: Vec<u32>,
    outputs: Vec<Example>,
}

impl FindingSpan {
    fn widen(&mut self, count: u64, times_ms: Option<(i64, i64)>) {
        self.count += count;
        self.times_ms = self
            .times_ms
            .zip(times_ms)
            .map(|(known, other)| (known.0.min(other.0), known.1.max(other.1)))
            .or(times_ms);
    }

    fn absorb(&mut self, later: Self) {
        self.widen(later.count, later.times_ms);
        self.slots.extend(
            later
                .slots
                .into_iter()
                .take(EXAMPLES_MAX - self.slots.len()),
        );
        self.outputs.extend(
            later
                .outputs
                .into_iter()
                .take(EXAMPLES_MAX - self.outputs.len()),
        );
    }
}

#[derive(Debug, Default)]
pub(super) struct FlowFindings {
    /// By kind, the event at which they were lost, and second.
    spans: BTreeMap<(FindingKind, Option<LossEvent>), BTreeMap<i64, FindingSpan>>,
    /// The time of the last surplus output, by the second of its input.
    repeats: BTreeMap<i64, i32>,
}

/// For each input slot, the findings that use it as an example.
pub(super) type ExampleSlots = BTreeMap<u32, Vec<usize>>;

impl FlowFindings {
    fn count(
        &mut self,
        kind: FindingKind,
        lost_at: Option<LossEvent>,
        at_ms: Option<i32>,
    ) -> &mut FindingSpan {
        let seconds = self.spans.entry((kind, lost_at)).or_default();
        let second = second_in(seconds, at_ms.unwrap_or(0));
        let span = seconds.entry(second).or_default();
        span.widen(1, at_ms.map(|ms| (ms.into(), ms.into())));
        span
    }

    pub(super) fn add(&mut self, kind: FindingKind, at_ms: Option<i32>, slot: u32) {
        self.add_input(kind, None, at_ms, slot);
    }

    pub(super) fn add_input(
        &mut self,
        kind: FindingKind,
        lost_at: Option<LossEvent>,
        at_ms: Option<i32>,
        slot: u32,
    ) {
        let slots = &mut self.count(kind, lost_at, at_ms).slots;
        if slots.len() < EXAMPLES_MAX {
            slots.push(slot);
        }
    }

    pub(super) fn add_repeat(&mut self, input_ms: i32, output_ms: i32) {
        let second = second_in(&self.repeats, input_ms);
        let last_ms = self.repeats.entry(second).or_insert(output_ms);
        *last_ms = output_ms.max(*last_ms);
    }

    pub(super) fn add_output(&mut self, at_ms: Option<i32>, example: impl FnOnce() -> Example) {
        let outputs = &mut self.count(FindingKind::WithoutInput, None, at_ms).outputs;
        if outputs.len() < EXAMPLES_MAX {
            outputs.push(example());
        }
    }

    pub(super) fn finish(self) -> (Vec<FlowFinding>, ExampleSlots) {
        let mut findings = Vec::new();
        let mut wanted = ExampleSlots::new();
        for ((kind, lost_at), seconds) in self.spans {
            let mut spans = merged(seconds.into_values(), GAP_MS);
            let mut gap_ms = GAP_MS;
            while spans.len() > FINDINGS_MAX {
                gap_ms *= 2;
                spans = merged(spans, gap_ms);
            }
            for FindingSpan {
                count,
                times_ms,
                slots,
                outputs,
            } in spans
            {
                for slot in slots {
                    wanted.entry(slot).or_default().push(findings.len());
                }
                let (first_ms, last_ms) = times_ms.unzip();
                let repeated_ms = match times_ms {
                    Some((first_ms, last_ms)) if kind == FindingKind::Duplicated => self
                        .repeats
                        .range(first_ms.div_euclid(1_000)..=last_ms.div_euclid(1_000))
                        .map(|(_, ms)| i64::from(*ms))
                        .max(),
                    _ => None,
                };
                findings.push(FlowFinding {
                    kind,
                    count,
                    first_ms,
                    last_ms,
                    repeated_ms,
                    lost_at,
                    examples: outputs,
                });
            }
        }
        (findings, wanted)
    }
}

/// The key under which a time is counted.
fn second_in<T>(seconds: &BTreeMap<i64, T>, at_ms: i32) -> i64 {
    let second = i64::from(at_ms).div_euclid(1_000);
    seconds
        .range(..=second)
        .next_back()
        .filter(|_| seconds.len() >= SECONDS_MAX)
        .map_or(second, |(earlier, _)| *earlier)
}

fn merged(spans: impl IntoIterator<Item = FindingSpan>, gap_ms: i64) -> Vec<FindingSpan> {
    let mut merged: Vec<FindingSpan> = Vec::new();
    for span in spans {
        let is_near = |last: &&mut FindingSpan| {
            last.times_ms
                .zip(span.times_ms)
                .is_none_or(|(last, next)| next.0 - last.1 <= gap_ms)
        };
        match merged.last_mut().filter(is_near) {
            Some(last) => last.absorb(span),
            None => merged.push(span),
        }
    }
    merged
}

#[derive(Debug)]
pub struct PendingExamples {
    pub(super) inputs: Inputs,
    pub(super) source: IdSource,
    pub(super) printer: ids::IdPrinter,
    pub(super) wanted: ExampleSlots,
}

impl PendingExamples {
    pub fn is_empty(&self) -> bool {
        self.wanted.is_empty()
    }

    /// Processes an input during the second read. Ends the read when every example is complete.
    pub fn input(
        &mut self,
        partition: &TopicPartition,
        entry: &RecordEntry<'_>,
        findings: &mut [FlowFinding],
    ) -> ControlFlow<()> {
        let slot = ids::input_id(&self.source, self.printer.seed, partition, entry)
            .and_then(|id| self.inputs.find(id));
        for finding in slot
            .and_then(|slot| self.wanted.remove(&slot))
            .unwrap_or_default()
        {
            let id = self.printer.record(&self.source, partition, entry);
            findings[finding].examples.push(Example {
                id,
                place: location(partition, entry),
            });
        }
        if self.is_empty() {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }

    /// The same for a line of a command's output.
    pub fn input_line(&mut self, number: u64, line: &[u8], findings: &mut [FlowFinding]) {
        let slot = ids::input_line_id(&self.source, line).and_then(|id| self.inputs.find(id));
        for finding in slot
            .and_then(|slot| self.wanted.remove(&slot))
            .unwrap_or_default()
        {
            findings[finding].examples.push(Example {
                id: self.printer.line(&self.source, line),
                place: format!("line {number}"),
            });
        }
    }
}
