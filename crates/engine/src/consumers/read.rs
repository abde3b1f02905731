//! A consumer's tasks: refreshing metadata, and fetching from each leader.

use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::ApiKey;

use super::ConsumerState;
use super::cursor::Cursor;
use super::evidence::BrokerEvidence;
use super::metrics::Arrival;
use super::positions::Positions;
use chaos_common::clock::{Moment, millis};
use chaos_common::ids::{BrokerId, HostPort, LeaderEpoch, TopicPartition};
use chaos_kafka::admin::{Caller, End, ErrorCode, FetchBounds, FetchPosition, Fetched, Traffic};
use chaos_kafka::wire::log::{LogError, next_unpacked};
use chaos_load::payload;
use chaos_model::ConsumerSpec;

/// Request timeout of a Fetch, which the leader may hold for half a second.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
const BOUNDS: FetchBounds = FetchBounds {
    partition_bytes: 1 << 20,
    bytes: 8 << 20,
    wait: Duration::from_millis(500),
};
/// Metadata refresh intervals: normally, and while a leader is missing.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
const REFRESH_BACKOFF: Duration = Duration::from_millis(50);
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
const THROTTLE_REPORT_INTERVAL: Duration = Duration::from_millis(500);
const OFFSET_OUT_OF_RANGE: ErrorCode = ErrorCode(1);

/// Refreshes metadata until it is dropped. Brokers are queried in turn, so an isolated one cannot
/// mislead the consumer for long.
pub(super) async fn refresh_metadata(consumer: Arc<ConsumerState>, copy: usize) {
    let positions = &consumer.positions[copy];
    let ConsumerState {
        spec,
        context,
        evidence,
        ..
    } = &*consumer;
    let connect = |(node, listener): &(BrokerId, HostPort)| {
        let identity = context.security.named(&spec.name);
        (
            evidence.of(*node, &context.clock),
            Caller::new(
                listener.clone(),
                identity,
                REFRESH_TIMEOUT,
                context.clock.clone(),
                Traffic::default(),
            ),
        )
    };
    let mut brokers = Vec::from_iter(consumer.brokers.iter().map(connect));
    for turn in (0..brokers.len()).cycle() {
        let (broker, caller) = &mut brokers[turn];
        if let Ok(request) = broker.begin(ApiKey::Metadata, caller).await
            && let Ok(view) = request.end(
                caller
                    .metadata(&spec.topics)
                    .await
                    .and_then(|response| response.read()),
            )
        {
            broker.errors_in(&view);
            positions.apply_metadata(&view, &spec.topics);
        }
        let pause = if positions.needs_refresh() {
            REFRESH_BACKOFF
        } else {
            REFRESH_INTERVAL
        };
        let invalidated = async {
            positions.invalidated.notified().await;
            tokio::time::sleep(REFRESH_BACKOFF).await;
        };
        let _ = tokio::time::timeout(pause.max(REFRESH_BACKOFF), invalidated).await;
    }
}

/// The limits of a Fetch request, and the bytes that it waits for.
fn bounds(spec: &ConsumerSpec) -> (FetchBounds, i32) {
    // The plan's checks have rejected other values.
    let property = |name: &str| {
        spec.config
            .get(name)
            .and_then(|value| value.parse::<i32>().ok())
    };
    let bounds = FetchBounds {
        partition_bytes: property("max.partition.fetch.bytes").unwrap_or(BOUNDS.partition_bytes),
        bytes: property("fetch.max.bytes").unwrap_or(BOUNDS.bytes),
        wait: property("fetch.max.wait.ms").map_or(BOUNDS.wait, |ms| {
            Duration::from_millis(ms.unsigned_abs().into())
        }),
    };
    (bounds, property("fetch.min.bytes").unwrap_or(1))
}

/// Fetches one client's share of the partitions that a broker leads, until it is dropped.
pub(super) async fn read(
    consumer: Arc<ConsumerState>,
    copy: usize,
    client: usize,
    node: BrokerId,
    listener: HostPort,
) {
    let ConsumerState {
        spec,
        context,
        metrics,
        ..
    } = &*consumer;
    let clients = spec.count as usize;
    let id = if spec.clients() == 1 {
        spec.name.clone()
    } else {
        format!("{}-{}", spec.name, copy * clients + client)
    };
    let (bounds, min_bytes) = bounds(spec);
    let timeout = FETCH_TIMEOUT + bounds.wait.saturating_sub(BOUNDS.wait);
    let caller = Caller::new(
        listener,
        context.security.named(&id),
        timeout,
        context.clock.clone(),
        Traffic::default(),
    );
    let broker = consumer.evidence.of(node, &context.clock);
    let mut reader = Reader {
        consumer: &consumer,
        positions: &consumer.positions[copy],
        broker,
        caller,
        received: Received::default(),
    };
    let positions = reader.positions;
    consumer.begin.cancelled().await;
    for turn in 0_usize.. {
        // Register before reading the positions, so that no update is missed.
        let moved = positions.moved.notified();
        let requested = positions.led_by(node, client, clients, turn);
        if requested.is_empty() {
            moved.await;
            continue;
        }
        let from: Vec<FetchPosition> = requested.iter().map(|(_, from)| from.clone()).collect();
        let response = match broker.begin(ApiKey::Fetch, &mut reader.caller).await {
            Ok(request) => {
                request.end(reader.caller.fetch_at_least(min_bytes, &from, bounds).await)
            }
            Err(error) => Err(error),
        };
        match response {
            Ok((fetched, throttle)) => {
                let at = context.clock.now();
                broker.throttled(ApiKey::Fetch, throttle);
                for code in fetched.iter().filter_map(|(fetched, _)| fetched.error) {
                    broker.error(ApiKey::Fetch, code);
                }
                for ((key, from), (fetched, divergence)) in requested.iter().zip(fetched) {
                    match divergence {
                        Some(divergence) => {
                            reader.seek(key, from, fetched.high_watermark, |cursor| {
                                cursor.rewind(divergence);
                            });
                        }
                        None => reader.process(at, key, from, &fetched),
                    }
                    if fetched.error == Some(OFFSET_OUT_OF_RANGE)
                        && reader.reset(key, from).await.is_none()
                    {
                        positions.invalidate_leader(key, from);
                    }
                }
                // A broker reads no request of a throttled client. Each second of the wait is
                // reported as throttled.
                while context.clock.now() < at + throttle {
                    metrics.throttled(millis(throttle));
                    context
                        .clock
                        .sleep_until(Some(
                            (at + throttle).min(context.clock.now() + THROTTLE_REPORT_INTERVAL),
                        ))
                        .await;
                }
            }
            Err(error) => {
                metrics.failed(&error);
                for (key, from) in &requested {
                    positions.invalidate_leader(key, from);
                }
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
        }
    }
}

struct Reader<'a> {
    consumer: &'a ConsumerState,
    positions: &'a Positions,
    broker: BrokerEvidence<'a>,
    caller: Caller,
    /// Kept for its allocations.
    received: Received,
}

impl Reader<'_> {
    /// Moves a position that is outside the log to its nearer end. The Fetch response has -1 for
    /// both ends, so this uses ListOffsets.
    async fn reset(&mut self, key: &TopicPartition, requested: &FetchPosition) -> Option<()> {
        let start = self.offset_at(End::Start, key, requested).await?;
        let end = self.offset_at(End::HighWatermark, key, requested).await?;
        self.seek(key, requested, end, |cursor| cursor.reset(start, end));
        Some(())
    }

    async fn offset_at(
        &mut self,
        end: End,
        key: &TopicPartition,
        requested: &FetchPosition,
    ) -> Option<i64> {
        let request = self
            .broker
            .begin(ApiKey::ListOffsets, &mut self.caller)
            .await
            .ok()?;
        let mut offsets = request
            .end(
                self.caller
                    .ends(end, &[(key.clone(), requested.from.leader_epoch)])
                    .await,
            )
            .ok()?;
        offsets
            .remove(key)?
            .inspect_err(|code| self.broker.error(ApiKey::ListOffsets, *code))
            .ok()
    }

    /// Moves a position without reading. A move backwards means that records already read were
    /// truncated.
    fn seek(
        &self,
        key: &TopicPartition,
        requested: &FetchPosition,
        end: i64,
        change: impl FnOnce(&mut Cursor),
    ) {
        if self
            .positions
            .update(key, requested, end, change)
            .is_some_and(|offset| offset < requested.from.offset)
        {
            self.consumer.metrics.truncated();
        }
    }

    fn process(
        &mut self,
        at: Moment,
        key: &TopicPartition,
        requested: &FetchPosition,
        fetched: &Fetched,
    ) {
        let Self {
            consumer,
            positions,
            received,
            ..
        } = self;
        match fetched.error {
            None => {}
            Some(OFFSET_OUT_OF_RANGE) => return consumer.metrics.code(OFFSET_OUT_OF_RANGE),
            Some(code) => {
                consumer.metrics.code(code);
                return positions.invalidate_leader(key, requested);
            }
        }
        let now_us = consumer
            .has_producers
            .then(|| consumer.context.events.time_us(at));
        let is_read = received
            .read(fetched, requested.from.offset, now_us)
            .is_ok();
        let advance = |cursor: &mut Cursor| {
            for (epoch, next) in &received.batches {
                cursor.advance(*epoch, *next);
            }
        };
        if positions
            .update(key, requested, fetched.high_watermark, advance)
            .is_none()
        {
            return;
        }
        consumer
            .metrics
            .arrived(at, &received.arrival, fetched.records.len() as u64);
        if !is_read {
            consumer.metrics.error("malformed");
        }
    }
}

#[derive(Default)]
struct Received {
    /// The leader epoch and end offset of each batch.
    batches: Vec<(LeaderEpoch, i64)>,
    arrival: Arrival,
}

impl Received {
    /// Replaces its content with the records from offset `next` on. Without `now_us`, no record has
    /// a latency.
    fn read(
        &mut self,
        fetched: &Fetched,
        mut next: i64,
        now_us: Option<i64>,
    ) -> Result<(), LogError> {
        let Self { batches, arrival } = self;
        batches.clear();
        arrival.latencies_us.clear();
        arrival.undated = 0;
        arrival.value_bytes = 0;
        let mut log = fetched.records.clone();
        while let Some(batch) = next_unpacked(&mut log)? {
            for entry in batch.entries() {
                let entry = entry?;
                // The first batch may begin before the requested offset.
                if entry.record.offset < next || batch.is_control {
                    continue;
                }
                arrival.value_bytes += entry.value().len() as u64;
                let Some((now_us, due_us)) = now_us.zip(payload::due_us_of(&entry)) else {
                    arrival.undated += 1;
                    continue;
                };
                let latency_us = now_us.saturating_sub(due_us).max(0).unsigned_abs();
                match arrival.latencies_us.last_mut() {
                    Some((last_us, count)) if *last_us == latency_us => *count += 1,
                    _ => arrival.latencies_us.push((latency_us, 1)),
                }
            }
            next = next.max(batch.next_offset);
            batches.push((LeaderEpoch(batch.leader_epoch), next));
        }
        Ok(())
    }
}
