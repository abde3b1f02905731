//! Holds a consumer back until its topics have a backlog, and reports when it has caught up.
//!
//! Both moments come from the leaders' high watermarks, so they mean the same for every engine.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

use super::{ConsumerState, Offsets};
use chaos_common::ids::{BrokerId, HostPort, TopicName, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::{Admin, End};
use chaos_recording::load_test::LoadEvent;

/// The shortest time between two polls of the high watermarks.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// With many partitions, the pause after a poll is this multiple of its duration.
const PAUSE_PER_POLL: u32 = 4;
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// This end of every partition. `None` unless all of them are known.
pub(super) async fn offsets(
    admin: &Admin,
    brokers: &[(BrokerId, HostPort)],
    topics: &[TopicName],
    end: End,
) -> Option<Offsets> {
    let view = admin.metadata(Some(topics)).await.ok()?;
    let mut partitions = Vec::new();
    for name in topics {
        let of_topic = view.topic(name)?.partitions.iter();
        partitions.extend(of_topic.map(|seen| {
            (
                seen.leader,
                TopicPartition {
                    topic: name.clone(),
                    partition: seen.partition,
                },
            )
        }));
    }
    let of_leader = async |(node, listener): &(BrokerId, HostPort)| {
        let led = partitions
            .iter()
            .filter(|(leader, _)| *leader == Some(*node))
            .map(|(_, partition)| (partition.clone(), None));
        admin
            .ends_of(listener, end, &Vec::from_iter(led))
            .await
            .unwrap_or_default()
    };
    let found: Offsets = join_all(brokers.iter().map(of_leader))
        .await
        .into_iter()
        .flatten()
        .collect_tree();
    partitions
        .iter()
        .all(|(_, partition)| found.contains_key(partition))
        .then_some(found)
}

fn sum(offsets: &Offsets) -> u64 {
    offsets.values().map(|offset| offset.unsigned_abs()).sum()
}

pub(super) async fn follow(consumer: Arc<ConsumerState>, records: u64) {
    let ConsumerState {
        spec,
        brokers,
        context,
        metrics,
        ..
    } = &*consumer;
    let clock = &context.clock;
    let name = || spec.name.clone();
    let admin = Admin::new(
        context.bootstrap.clone(),
        context.security.named(&spec.name),
        clock.clone(),
    )
    .with_retry_timeout(Duration::ZERO);
    // The sum of the high watermarks, and the time of the next poll.
    let poll = async || {
        let began = clock.now();
        let ends = offsets(&admin, brokers, &spec.topics, End::HighWatermark).await;
        (
            ends.as_ref().map(sum),
            clock.now() + POLL_INTERVAL.max(clock.now().since(began) * PAUSE_PER_POLL),
        )
    };
    clock.sleep_until(Some(context.load_start)).await;
    let first = sum(&consumer.starts);
    let (mut end, mut next_poll) = loop {
        match poll().await {
            (Some(end), next_poll) if end >= first + records => break (end, next_poll),
            (_, next_poll) => clock.sleep_until(Some(next_poll)).await,
        }
    };
    let began = clock.now();
    context.events.emit(
        began,
        LoadEvent::BacklogStarted {
            consumer: name(),
            records: end - first,
        }
        .into_event(),
    );
    consumer.begin.cancel();
    while consumer.position() < end * u64::from(consumer.spec.fan_out) {
        if clock.now() >= next_poll {
            let (polled, next) = poll().await;
            // Without producers of the run, the backlog is what the topics held at the start.
            end = polled.filter(|_| consumer.has_producers).unwrap_or(end);
            next_poll = next;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    let (records, bytes) = metrics.totals();
    context.events.emit(
        metrics.last_arrival().max(began),
        LoadEvent::BacklogDrained {
            consumer: name(),
            records,
            bytes,
        }
        .into_event(),
    );
}
