//! A consumer's tasks: refreshing metadata, and fetching from each leader.

use std::sync::Arc;
use std::time::Duration;

use super::Shared;
use super::cursor::Cursor;
use crate::clock::Moment;
use crate::ids::{BrokerId, HostPort, LeaderEpoch, TopicPartition};
use crate::kafka::admin::{Admin, Caller, End, ErrorCode, FetchBounds, FetchPosition, Fetched, Traffic};
use crate::kafka::wire::log::{LogError, next_unpacked};
use crate::load::payload;

/// Request timeout of a Fetch, which the leader may hold for half a second.
const WITHIN: Duration = Duration::from_secs(10);
const BOUNDS: FetchBounds = FetchBounds { partition_bytes: 1 << 20, bytes: 8 << 20, wait: Duration::from_millis(500) };
/// Metadata refresh intervals: normally, and while a leader is missing.
const LOOK_EVERY: Duration = Duration::from_secs(1);
const LOOK_SOON: Duration = Duration::from_millis(50);
const LOOK_WITHIN: Duration = Duration::from_secs(1);
/// Pause after a failed Fetch request.
const AGAIN: Duration = Duration::from_millis(100);
const OFFSET_OUT_OF_RANGE: ErrorCode = ErrorCode(1);

/// Refreshes metadata until it is dropped. Brokers are queried in turn, so an isolated one cannot mislead the consumer for long.
pub(super) async fn follow(consumer: Arc<Shared>) {
    let ask = |listener: &HostPort| {
        let admin =
            Admin::new(vec![listener.clone()], consumer.context.security.named(&consumer.spec.name), consumer.context.clock.clone());
        admin.with_call_timeout(LOOK_WITHIN).with_patience(Duration::ZERO)
    };
    let admins: Vec<(Admin, &HostPort)> = consumer.brokers.iter().map(|(_, listener)| (ask(listener), listener)).collect();
    for (admin, listener) in admins.iter().cycle() {
        if let Ok(view) = admin.metadata_of(listener, Some(&consumer.spec.topics)).await {
            consumer.positions.follow(&view, &consumer.spec.topics);
        }
        let pause = if consumer.positions.are_doubted() { LOOK_SOON } else { LOOK_EVERY };
        let doubted = async {
            consumer.positions.doubted.notified().await;
            tokio::time::sleep(LOOK_SOON).await;
        };
        let _ = tokio::time::timeout(pause.max(LOOK_SOON), doubted).await;
    }
}

/// Fetches the partitions that a broker leads, until it is dropped.
pub(super) async fn read(consumer: Arc<Shared>, node: BrokerId, listener: HostPort) {
    let mut caller = Caller::new(
        listener,
        consumer.context.security.named(&consumer.spec.name),
        WITHIN,
        consumer.context.clock.clone(),
        Traffic::default(),
    );
    loop {
        // Register before reading the positions, so that no update is missed.
        let moved = consumer.positions.moved.notified();
        let asked = consumer.positions.of(node);
        if asked.is_empty() {
            moved.await;
            continue;
        }
        let from: Vec<FetchPosition> = asked.iter().map(|(_, from)| from.clone()).collect();
        match caller.fetch_validated(&from, BOUNDS).await {
            Ok(fetched) => {
                let at = consumer.context.clock.now();
                for ((key, from), (fetched, divergence)) in asked.iter().zip(fetched) {
                    match divergence {
                        Some(divergence) => seek(&consumer, key, from, fetched.high_watermark, |cursor| cursor.rewind(divergence)),
                        None => take(&consumer, at, key, from, &fetched),
                    }
                    if fetched.error == Some(OFFSET_OUT_OF_RANGE) && reset(&consumer, &mut caller, key, from).await.is_none() {
                        consumer.positions.doubt(key, from);
                    }
                }
            }
            Err(error) => {
                consumer.gathered.failed(&error);
                asked.iter().for_each(|(key, from)| consumer.positions.doubt(key, from));
                tokio::time::sleep(AGAIN).await;
            }
        }
    }
}

/// Moves a position that is outside the log to its nearer end. The Fetch response has -1 for both ends, so this uses ListOffsets.
async fn reset(consumer: &Shared, caller: &mut Caller, key: &TopicPartition, asked: &FetchPosition) -> Option<()> {
    let partition = [(key.clone(), asked.from.leader_epoch)];
    let start = caller.ends(End::Start, &partition).await.ok()?.remove(key)?.ok()?;
    let end = caller.ends(End::HighWatermark, &partition).await.ok()?.remove(key)?.ok()?;
    seek(consumer, key, asked, end, |cursor| cursor.reset(start, end));
    Some(())
}

/// Moves a position without reading. A move backwards means that records already read were truncated.
fn seek(consumer: &Shared, key: &TopicPartition, asked: &FetchPosition, end: i64, change: impl FnOnce(&mut Cursor)) {
    if consumer.positions.update(key, asked, end, change).is_some_and(|offset| offset < asked.from.offset) {
        consumer.gathered.truncated();
    }
}

/// Processes one partition of a Fetch response.
fn take(consumer: &Shared, at: Moment, key: &TopicPartition, asked: &FetchPosition, fetched: &Fetched) {
    match fetched.error {
        None => {}
        Some(OFFSET_OUT_OF_RANGE) => return consumer.gathered.code(OFFSET_OUT_OF_RANGE),
        Some(code) => {
            consumer.gathered.code(code);
            return consumer.positions.doubt(key, asked);
        }
    }
    let mut arrived = Arrived { next: asked.from.offset, batches: Vec::new(), ages_us: Vec::new(), undated: 0 };
    let is_read = arrived.read(fetched, consumer.context.facts.time_us(at)).is_ok();
    let advance = |cursor: &mut Cursor| arrived.batches.iter().for_each(|(epoch, next)| cursor.advance(*epoch, *next));
    if consumer.positions.update(key, asked, fetched.high_watermark, advance).is_none() {
        return;
    }
    consumer.gathered.arrived(at, &arrived.ages_us, arrived.undated, fetched.records.len() as u64);
    if !is_read {
        consumer.gathered.malformed();
    }
}

/// The records of one partition in a response.
struct Arrived {
    next: i64,
    /// The leader epoch and end offset of each batch.
    batches: Vec<(LeaderEpoch, i64)>,
    ages_us: Vec<u64>,
    undated: u64,
}

impl Arrived {
    fn read(&mut self, fetched: &Fetched, now_us: i64) -> Result<(), LogError> {
        let mut log = fetched.records.clone();
        while let Some(batch) = next_unpacked(&mut log)? {
            for entry in batch.entries() {
                let entry = entry?;
                // The first batch may begin before the requested offset.
                if entry.record.offset < self.next || batch.is_control {
                    continue;
                }
                let identity = payload::identity(&entry).filter(|identity| identity.is_intact != Some(false));
                match identity.and_then(|identity| identity.due_us) {
                    Some(due_us) => self.ages_us.push((now_us - due_us).max(0).unsigned_abs()),
                    None => self.undated += 1,
                }
            }
            self.next = self.next.max(batch.next_offset);
            self.batches.push((LeaderEpoch(batch.leader_epoch), self.next));
        }
        Ok(())
    }
}
