//! The groups during the load: reporting, draining and stopping.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::POLL_INTERVAL;
use super::group::Group;
use crate::dedicated::TaskThread;
use crate::{EngineContext, GroupHandle};
use chaos_audit::consumed::GroupHistory;
use chaos_common::clock::Moment;
use chaos_recording::event::Event;
use chaos_recording::second::each_second;

/// Producers have finished when no record is overdue and no high watermark moves for this long.
const QUIET: Duration = Duration::from_secs(1);

/// Time for members to commit and leave at the end.
const GRACE: Duration = Duration::from_secs(5);

/// Time for the exit of a killed member to be seen.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct RunningGroups {
    groups: Vec<Arc<Group>>,
    context: EngineContext,
    closed: CancellationToken,
    reporting: tokio::task::JoinHandle<()>,
    _thread: TaskThread,
}

impl RunningGroups {
    pub(super) fn start(
        thread: TaskThread,
        groups: Vec<Arc<Group>>,
        context: &EngineContext,
    ) -> Self {
        for group in &groups {
            let mut tracker = group.tracker();
            let now = context.clock.now();
            tracker.begin(now, context.steady, &group.id);
            tracker
                .evidence
                .begin(now.max(context.load_start), context.steady);
        }
        let closed = CancellationToken::new();
        let reporting =
            thread
                .runtime
                .spawn(report(groups.clone(), context.clone(), closed.clone()));
        Self {
            groups,
            context: context.clone(),
            closed,
            reporting,
            _thread: thread,
        }
    }

    async fn drained(&self) {
        let mut sending_at = self.context.clock.now();
        let is_drained = |group: &Arc<Group>, sending_at| {
            let tracker = group.tracker();
            tracker.is_drained()
                && self.context.clock.now() >= tracker.written_at.max(sending_at) + QUIET
        };
        while !self
            .groups
            .iter()
            .all(|group| is_drained(group, sending_at))
        {
            if self.context.ledger.service.has_overdue_records() {
                sending_at = self.context.clock.now();
            }
            sleep(POLL_INTERVAL / 4).await;
        }
    }
}

async fn report(
    groups: Vec<Arc<Group>>,
    EngineContext {
        clock,
        events,
        load_start,
        steady,
        ledger,
        ..
    }: EngineContext,
    closed: CancellationToken,
) {
    let flush = |group: &Group| {
        for (at, event) in group.tracker().events.drain(..) {
            events.emit(at, event.of(&group.spec.name));
        }
    };
    let samples = closed.run_until_cancelled(async {
        loop {
            sleep(POLL_INTERVAL).await;
            for group in &groups {
                group.tracker().take_sample(clock.now());
                flush(group);
            }
        }
    });
    let seconds = each_second(
        &clock,
        clock.now().max(load_start),
        steady,
        &closed,
        |second, at, _| {
            for group in &groups {
                let mut tracker = group.tracker();
                for evidence in tracker.evidence.take(&group.spec.name, second) {
                    events.emit(at, evidence.into_event());
                }
                events.emit(
                    at,
                    Event::ConsumerSecond(Box::new(tracker.take_second(second, at))),
                );
            }
        },
    );
    tokio::join!(samples, seconds);
    for group in &groups {
        let history = GroupHistory {
            has_transactions: group.has_transactions,
            ..group.tracker().finish(clock.now())
        };
        ledger.claims().groups.push(history);
        flush(group);
    }
}

impl GroupHandle for RunningGroups {
    /// Members keep reading: records sent before the end must still arrive.
    fn stop_sending(&self, _: Moment) {}

    fn finish(mut self: Box<Self>, drain: Duration) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            // Records that are unread after the drain count as lag.
            let _ = timeout(drain / 2, self.drained()).await;
            for group in &self.groups {
                group.tracker().close(self.context.clock.now());
            }
            let grace = GRACE.min(drain / 2);
            let _ = timeout(
                grace + KILL_TIMEOUT,
                join_all(self.groups.iter().map(|group| group.stop_all(grace))),
            )
            .await;
            // The poller reads the last commits.
            sleep(drain.min(2 * POLL_INTERVAL)).await;
            self.closed.cancel();
            let _ = (&mut self.reporting).await;
        })
    }
}
