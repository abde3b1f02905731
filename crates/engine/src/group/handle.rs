//! The handle of a running group: its tasks and its shutdown.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::group::client::ClientFactory;
use crate::group::sender;
use crate::group::state::{CreatedClient, Group};
use crate::recorder::second::SecondReporter;
use crate::recorder::{Blocked, mark};
use crate::{GroupHandle, schedule};
use chaos_common::clock::Moment;
use chaos_common::ordering::CollectTree;
use chaos_kafka::event::{Failure, RecordTag};
use chaos_recording::bulk;
use chaos_recording::second::{second_end, second_of};

/// How long senders may take to end once their clients are closed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct RunningGroup<M: ClientFactory> {
    pub(super) group: Arc<Group<M>>,
    senders: JoinSet<()>,
    reporter: AbortOnDropHandle<(SecondReporter, i64)>,
    stop_reporting: CancellationToken,
}

impl<M: ClientFactory> RunningGroup<M> {
    /// Starts a group's tasks on the current tokio runtime.
    pub(crate) fn start(group: Group<M>, load_start: Moment) -> Self {
        let group = Arc::new(group);
        let mut senders = JoinSet::new();
        for progress in group.senders.iter() {
            senders.spawn(sender::run(Arc::clone(&group), Arc::clone(progress)));
        }
        let due_counts = schedule::due_counts(&group.spec, group.seed, &group.senders);
        let reporter = SecondReporter::new(
            Arc::clone(&group.recorder),
            Arc::clone(&group.senders),
            due_counts,
            group.active_from,
        );
        let reporter = reporter.for_load_test(group.is_load_test);
        let stop_reporting = CancellationToken::new();
        let reporter = tokio::spawn(report_seconds(
            Arc::clone(&group),
            reporter,
            load_start,
            stop_reporting.clone(),
        ));
        Self {
            group,
            senders,
            reporter: AbortOnDropHandle::new(reporter),
            stop_reporting,
        }
    }

    async fn end(mut self, drain: Duration) {
        let clock = self.group.clock.clone();
        let deadline = clock.now() + drain;
        self.group.stop_at(clock.now());
        // A sender that is behind stops before the deadline, so that its last record has time to be
        // acknowledged.
        let _ = tokio::time::timeout(drain - drain / 10, all_ended(&mut self.senders)).await;
        self.group.give_up();
        let _ =
            tokio::time::timeout_at(clock.instant_of(deadline), all_ended(&mut self.senders)).await;
        let cached = self
            .group
            .snapshots()
            .into_iter()
            .filter_map(|client| Some((client.index, client.metrics.cached?)))
            .collect_tree();
        self.group.close(deadline.since(clock.now())).await;
        let _ = tokio::time::timeout(EXIT_TIMEOUT, all_ended(&mut self.senders)).await;
        self.senders.shutdown().await;
        fail_blocked_records(&self.group);
        self.stop_reporting.cancel();
        let Ok((mut reporter, unreported)) = self.reporter.await else {
            return;
        };
        let now = clock.now();
        let steady = self.group.recorder.events.origin();
        let last = second_of(now, steady);
        // A second can have ended just before the reports stopped, and needs its own row.
        for second in unreported.min(last)..=last {
            reporter.report(
                second_end(second, steady).min(now),
                second,
                self.group.stop.borrow().end,
                &clock,
                &self.group.snapshots(),
            );
        }
        emit_final_events(&self.group, now, &reporter.counts(), &cached).await;
    }
}

impl<M: ClientFactory> GroupHandle for RunningGroup<M> {
    fn stop_sending(&self, end: Moment) {
        self.group.stop_at(end);
    }

    fn finish(self: Box<Self>, drain: Duration) -> BoxFuture<'static, ()> {
        Box::pin(self.end(drain))
    }
}

async fn all_ended(tasks: &mut JoinSet<()>) {
    while tasks.join_next().await.is_some() {}
}

/// Returns the reporter, and the first second that it has not reported.
async fn report_seconds<M: ClientFactory>(
    group: Arc<Group<M>>,
    mut reporter: SecondReporter,
    load_start: Moment,
    stop_reporting: CancellationToken,
) -> (SecondReporter, i64) {
    let steady = group.recorder.events.origin();
    let mut second = second_of(group.clock.now().max(load_start), steady);
    loop {
        let end = second_end(second, steady);
        tokio::select! {
            () = tokio::time::sleep_until(group.clock.instant_of(end)) => {}
            () = stop_reporting.cancelled() => return (reporter, second),
        }
        reporter = report_second(&group, reporter, end, second).await;
        second += 1;
    }
}

/// Samples every client and reports the second. This runs on a blocking thread: with thousands of
/// clients it takes milliseconds, which would delay the senders.
async fn report_second<M: ClientFactory>(
    group: &Arc<Group<M>>,
    mut reporter: SecondReporter,
    at: Moment,
    second: i64,
) -> SecondReporter {
    let group = Arc::clone(group);
    let task = tokio::task::spawn_blocking(move || {
        let load_end = group.stop.borrow().end;
        reporter.report(at, second, load_end, &group.clock, &group.snapshots());
        reporter
    });
    match task.await {
        Ok(reporter) => reporter,
        Err(ended) if ended.is_panic() => std::panic::resume_unwind(ended.into_panic()),
        // The runtime is shutting down and will drop this task.
        Err(_) => std::future::pending().await,
    }
}

/// Fails the records of senders that were cancelled while blocked. Those records never entered the
/// client.
fn fail_blocked_records<M: ClientFactory>(group: &Group<M>) {
    let now = group.clock.now();
    for sender in group.senders.iter() {
        let Some(Blocked {
            due,
            sent_at,
            topic,
            ..
        }) = sender.blocked()
        else {
            continue;
        };
        let tag = RecordTag {
            mark: mark::pack(sender.slot, due),
            number: sender.number(),
            sent_at,
        };
        let text = "Producer closed while send in progress".to_owned();
        let failure = Failure {
            kind: "KafkaException".to_owned(),
            code: None,
            text,
        };
        group
            .client_of(sender)
            .recorder
            .not_appended(now, topic, tag, &failure);
        sender.unblock();
    }
}

async fn emit_final_events<M: ClientFactory>(
    group: &Group<M>,
    at: Moment,
    counts: &[(u64, u64)],
    cached: &BTreeMap<usize, Vec<u32>>,
) {
    let of_client = |(index, created): (usize, CreatedClient<M::Client>)| {
        let first = group
            .senders
            .partition_point(|sender| sender.client < index);
        let partitions = cached.get(&index).map(|cached| by_topic(group, cached));
        created
            .recorder
            .finish(at, &counts[first..], partitions.as_ref())
    };
    bulk::emit_all(
        &group.recorder.events,
        at,
        group.created().into_iter().flat_map(of_client),
    )
    .await;
}

fn by_topic<M: ClientFactory>(group: &Group<M>, cached: &[u32]) -> BTreeMap<String, u32> {
    group
        .spec
        .topics
        .iter()
        .zip(cached)
        .map(|(topic, partitions)| (topic.to_string(), *partitions))
        .collect_tree()
}
