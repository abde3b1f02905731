//! A consumer's tasks: refreshing metadata, and fetching from each leader.

use std::sync::Arc;
use std::time::Duration;

use super::ConsumerState;
use super::cursor::Cursor;
use crate::clock::Moment;
use crate::ids::{BrokerId, HostPort, LeaderEpoch, TopicPartition};
use crate::kafka::admin::{Admin, Caller, End, ErrorCode, FetchBounds, FetchPosition, Fetched, Traffic};
use crate::kafka::wire::log::{LogError, next_unpacked};
use crate::load::payload;

/// Request timeout of a Fetch, which the leader may hold for half a second.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
const BOUNDS: FetchBounds = FetchBounds { partition_bytes: 1 << 20, bytes: 8 << 20, wait: Duration::from_millis(500) };
/// Metadata refresh intervals: normally, and while a leader is missing.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
const REFRESH_BACKOFF: Duration = Duration::from_millis(50);
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
const OFFSET_OUT_OF_RANGE: ErrorCode = ErrorCode(1);

/// Refreshes metadata until it is dropped. Brokers are queried in turn, so an isolated one cannot mislead the consumer for long.
pub(super) async fn refresh_metadata(consumer: Arc<ConsumerState>) {
    let new_admin = |listener: &HostPort| {
        let admin =
            Admin::new(vec![listener.clone()], consumer.context.security.named(&consumer.spec.name), consumer.context.clock.clone());
        admin.with_call_timeout(REFRESH_TIMEOUT).with_patience(Duration::ZERO)
    };
    let admins: Vec<(Admin, &HostPort)> = consumer.brokers.iter().map(|(_, listener)| (new_admin(listener), listener)).collect();
    for (admin, listener) in admins.iter().cycle() {
        if let Ok(view) = admin.metadata_of(listener, Some(&consumer.spec.topics)).await {
            consumer.positions.apply_metadata(&view, &consumer.spec.topics);
        }
        let pause = if consumer.positions.needs_refresh() { REFRESH_BACKOFF } else { REFRESH_INTERVAL };
        let invalidated = async {
            consumer.positions.invalidated.notified().await;
            tokio::time::sleep(REFRESH_BACKOFF).await;
        };
        let _ = tokio::time::timeout(pause.max(REFRESH_BACKOFF), invalidated).await;
    }
}

/// Fetches the partitions that a broker leads, until it is dropped.
pub(super) async fn read(consumer: Arc<ConsumerState>, node: BrokerId, listener: HostPort) {
    let mut caller = Caller::new(
        listener,
        consumer.context.security.named(&consumer.spec.name),
        FETCH_TIMEOUT,
        consumer.context.clock.clone(),
        Traffic::default(),
    );
    loop {
        // Register before reading the positions, so that no update is missed.
        let moved = consumer.positions.moved.notified();
        let requested = consumer.positions.led_by(node);
        if requested.is_empty() {
            moved.await;
            continue;
        }
        let from: Vec<FetchPosition> = requested.iter().map(|(_, from)| from.clone()).collect();
        match caller.fetch_validated(&from, BOUNDS).await {
            Ok(fetched) => {
                let at = consumer.context.clock.now();
                for ((key, from), (fetched, divergence)) in requested.iter().zip(fetched) {
                    match divergence {
                        Some(divergence) => seek(&consumer, key, from, fetched.high_watermark, |cursor| cursor.rewind(divergence)),
                        None => process(&consumer, at, key, from, &fetched),
                    }
                    if fetched.error == Some(OFFSET_OUT_OF_RANGE) && reset(&consumer, &mut caller, key, from).await.is_none() {
                        consumer.positions.invalidate_leader(key, from);
                    }
                }
            }
            Err(error) => {
                consumer.metrics.failed(&error);
                requested.iter().for_each(|(key, from)| consumer.positions.invalidate_leader(key, from));
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
        }
    }
}

/// Moves a position that is outside the log to its nearer end. The Fetch response has -1 for both ends, so this uses ListOffsets.
async fn reset(consumer: &ConsumerState, caller: &mut Caller, key: &TopicPartition, requested: &FetchPosition) -> Option<()> {
    let partition = [(key.clone(), requested.from.leader_epoch)];
    let start = caller.ends(End::Start, &partition).await.ok()?.remove(key)?.ok()?;
    let end = caller.ends(End::HighWatermark, &partition).await.ok()?.remove(key)?.ok()?;
    seek(consumer, key, requested, end, |cursor| cursor.reset(start, end));
    Some(())
}

/// Moves a position without reading. A move backwards means that records already read were truncated.
fn seek(consumer: &ConsumerState, key: &TopicPartition, requested: &FetchPosition, end: i64, change: impl FnOnce(&mut Cursor)) {
    if consumer.positions.update(key, requested, end, change).is_some_and(|offset| offset < requested.from.offset) {
        consumer.metrics.truncated();
    }
}

fn process(consumer: &ConsumerState, at: Moment, key: &TopicPartition, requested: &FetchPosition, fetched: &Fetched) {
    match fetched.error {
        None => {}
        Some(OFFSET_OUT_OF_RANGE) => return consumer.metrics.code(OFFSET_OUT_OF_RANGE),
        Some(code) => {
            consumer.metrics.code(code);
            return consumer.positions.invalidate_leader(key, requested);
        }
    }
    let mut received = Received { next: requested.from.offset, batches: Vec::new(), latencies_us: Vec::new(), undated: 0 };
    let is_read = received.read(fetched, consumer.context.facts.time_us(at)).is_ok();
    let advance = |cursor: &mut Cursor| received.batches.iter().for_each(|(epoch, next)| cursor.advance(*epoch, *next));
    if consumer.positions.update(key, requested, fetched.high_watermark, advance).is_none() {
        return;
    }
    consumer.metrics.arrived(at, &received.latencies_us, received.undated, fetched.records.len() as u64);
    if !is_read {
        consumer.metrics.malformed();
    }
}

struct Received {
    next: i64,
    /// The leader epoch and end offset of each batch.
    batches: Vec<(LeaderEpoch, i64)>,
    latencies_us: Vec<u64>,
    undated: u64,
}

impl Received {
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
                    Some(due_us) => self.latencies_us.push((now_us - due_us).max(0).unsigned_abs()),
                    None => self.undated += 1,
                }
            }
            self.next = self.next.max(batch.next_offset);
            self.batches.push((LeaderEpoch(batch.leader_epoch), self.next));
        }
        Ok(())
    }
}
