//! Converts audit results to events. No I/O.

use std::collections::BTreeMap;

use std::time::Duration;

use super::consumed::Logs;
use super::ledger::{Index, NO_PARTITION, PairOutcomes, ProducerEntry};
use super::reader::Reading;
use chaos_recording::audit::{AuditCounts, AuditEnded, AuditPair, AuditPartition};
use chaos_recording::event::Event;

/// Audit inputs other than the logs.
#[derive(Clone, Debug, Default)]
pub struct AuditContext {
    /// How long reading took.
    pub took: Duration,
    /// Number of records whose outcomes did not fit in the ledger.
    pub refused: u64,
    /// Groups whose records are too short to identify their producer.
    pub unidentified: Vec<String>,
}

/// Returns the events of an audit: each partition with its producers and lost records, then records
/// without a partition, then the totals. They are created one at a time, because there is one for
/// every producer and partition.
pub fn events(
    mut reading: Reading,
    index: &Index,
    context: AuditContext,
) -> impl Iterator<Item = Event> + Send {
    let mut shapes = BTreeMap::new();
    for (partition, findings) in &mut reading.read {
        if let Some(shape) = findings.shape.take() {
            shapes.insert(partition.clone(), shape);
        }
    }
    let mut claims = index.claims.events(&Logs {
        shapes: &shapes,
        unread: &reading.unread,
    });
    claims.extend(index.claims.apps.events(&reading.unread));
    let pairs = || {
        index
            .producers()
            .flat_map(|producer| producer.pairs.iter().map(move |pair| (producer, pair)))
    };
    let ended = AuditEnded {
        took_us: u64::try_from(context.took.as_micros()).unwrap_or(u64::MAX),
        bytes: reading.bytes,
        refused: context.refused,
        unidentified: context.unidentified,
        records: reading
            .read
            .values()
            .map(|findings| findings.partition.records)
            .sum(),
        lost_unlisted: reading
            .read
            .values()
            .map(|findings| findings.lost_unlisted)
            .sum(),
        sent: index.producers().map(|producer| producer.sent).sum(),
        outcomes: pairs().map(|(_, pair)| pair.outcomes.len()).sum(),
    };
    let read = reading.read.into_values().flat_map(|findings| {
        let pairs = findings
            .pairs
            .into_iter()
            .map(|pair| Event::AuditPair(Box::new(pair)));
        let lost = findings
            .lost
            .into_iter()
            .map(|lost| Event::LostRecords(Box::new(lost)));
        [Event::AuditPartition(Box::new(findings.partition))]
            .into_iter()
            .chain(pairs)
            .chain(lost)
    });
    let unread = reading.unread.into_iter().map(|(partition, why)| {
        Event::AuditPartition(Box::new(AuditPartition {
            unread: Some(why),
            ..AuditPartition::empty(partition, 0)
        }))
    });
    let unassigned: Vec<Event> = pairs()
        .filter(|(_, pair)| pair.partition == NO_PARTITION)
        .map(|(producer, pair)| unassigned(producer, pair))
        .collect();
    claims
        .into_iter()
        .chain(read)
        .chain(unread)
        .chain(unassigned)
        .chain([Event::AuditEnded(Box::new(ended))])
}

fn unassigned(producer: &ProducerEntry, pair: &PairOutcomes) -> Event {
    let outcomes = &pair.outcomes;
    Event::AuditPair(Box::new(AuditPair {
        group: producer.group.clone(),
        producer: producer.producer,
        topic: pair.topic.clone(),
        partition: NO_PARTITION,
        counts: AuditCounts {
            failed: outcomes.failed().len(),
            indeterminate: outcomes.indeterminate().len(),
            ..AuditCounts::default()
        },
    }))
}
