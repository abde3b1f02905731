//! Runs a workload on its own thread and runtime, so that its CPU use does not delay the producers.

use std::thread::JoinHandle;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::{EngineContext, EngineError, GroupHandle};
use chaos_common::clock::{Clock, Moment};
use chaos_recording::second::each_second;

const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Emits a group's metrics for one second. Called by [`each_second`].
pub(super) type Reporter = Box<dyn FnMut(i64, Moment, bool) + Send>;

pub(super) struct Work {
    pub(super) clients: Vec<BoxFuture<'static, ()>>,
    pub(super) reporters: Vec<Reporter>,
    /// What the drain waits for; `None`: the end of all clients.
    pub(super) drained: Option<BoxFuture<'static, ()>>,
    /// Publishes the earliest moment given to [`GroupHandle::stop_sending`].
    pub(super) end: watch::Sender<Moment>,
}

#[derive(Debug)]
pub(super) struct WorkHandle {
    clock: Clock,
    end: watch::Sender<Moment>,
    /// Starts the drain and passes its time limit.
    drain: Option<oneshot::Sender<Duration>>,
    /// Cancels all tasks immediately.
    cancel: CancellationToken,
    thread: Option<JoinHandle<()>>,
    done: oneshot::Receiver<()>,
}

impl Work {
    pub(super) fn new() -> Self {
        Self {
            clients: Vec::new(),
            reporters: Vec::new(),
            drained: None,
            end: watch::Sender::new(Moment(u64::MAX)),
        }
    }

    /// Starts the work on a new thread. The error names `group` if the thread cannot be started.
    pub(super) fn start(
        self,
        thread: &str,
        group: &str,
        context: &EngineContext,
    ) -> Result<Box<dyn GroupHandle>, EngineError> {
        let failed = |source| EngineError::Thread {
            group: group.to_owned(),
            source,
        };
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(failed)?;
        let (mut handle, work) = self.split(context.clone());
        handle.thread = Some(
            std::thread::Builder::new()
                .name(thread.to_owned())
                .spawn(move || runtime.block_on(work))
                .map_err(failed)?,
        );
        Ok(Box::new(handle))
    }

    /// The handle, and the future that runs all tasks until the drain ends or the handle is
    /// dropped.
    pub(super) fn split(
        mut self,
        context: EngineContext,
    ) -> (WorkHandle, impl Future<Output = ()>) {
        let (drain, draining) = oneshot::channel();
        let (finished, done) = oneshot::channel();
        let cancel = CancellationToken::new();
        let closed = CancellationToken::new();
        let handle = WorkHandle {
            clock: context.clock.clone(),
            end: self.end,
            drain: Some(drain),
            cancel: cancel.clone(),
            thread: None,
            done,
        };
        let work = async move {
            let clients = async {
                let mut clients = JoinSet::from_iter(self.clients);
                let drain = draining.await.unwrap_or_default();
                let all_ended = Box::pin(async { while clients.join_next().await.is_some() {} });
                let _ = tokio::time::timeout(drain, self.drained.unwrap_or(all_ended)).await;
                clients.shutdown().await;
                closed.cancel();
            };
            let report = |second, at, is_last| {
                for report in &mut self.reporters {
                    report(second, at, is_last);
                }
            };
            let seconds = each_second(
                &context.clock,
                context.clock.now().max(context.load_start),
                context.steady,
                &closed,
                report,
            );
            cancel
                .run_until_cancelled(async { tokio::join!(clients, seconds) })
                .await;
            // The receiver is gone if the run was aborted.
            let _ = finished.send(());
        };
        (handle, work)
    }
}

impl GroupHandle for WorkHandle {
    fn stop_sending(&self, end: Moment) {
        self.end.send_modify(|current| *current = end.min(*current));
    }

    fn finish(mut self: Box<Self>, drain: Duration) -> BoxFuture<'static, ()> {
        self.stop_sending(self.clock.now());
        Box::pin(async move {
            if let Some(drain_tx) = self.drain.take() {
                // It may have ended by itself.
                let _ = drain_tx.send(drain);
            }
            let _ = tokio::time::timeout(drain + EXIT_TIMEOUT, &mut self.done).await;
        })
    }
}

impl Drop for WorkHandle {
    fn drop(&mut self) {
        self.cancel.cancel();
        // The panic hook has reported any panic.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// A thread for the tasks that supervise processes. Dropping it drops every task, which kills the
/// processes that remain.
#[derive(Debug)]
pub(super) struct TaskThread {
    pub(super) runtime: Handle,
    stop: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

impl TaskThread {
    pub(super) fn start(name: &str) -> std::io::Result<Self> {
        let owned_runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let stop = CancellationToken::new();
        let runtime = owned_runtime.handle().clone();
        let stopped = stop.clone().cancelled_owned();
        let thread = std::thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || owned_runtime.block_on(stopped))?;
        Ok(Self {
            runtime,
            stop,
            thread: Some(thread),
        })
    }
}

impl Drop for TaskThread {
    fn drop(&mut self) {
        self.stop.cancel();
        // The panic hook has reported any panic.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}
