//! Runs the sockets and timers of one producer in a single task.
//!
//! Each pass polls all sockets, runs the core and performs its actions; the core makes all protocol
//! decisions. Read buffers are shared per thread, so idle connections hold none.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Sleep;

use crate::core::connections::ConnectAttempt;
use crate::core::output::{Action, Output};
use crate::net::link::{Connecting, Link, LinkEvent};
use crate::net::shared::ProducerShared;
use chaos_common::clock::{Clock, Moment, micros};
use chaos_common::ids::HostPort;
use chaos_common::sorted_map::push_compact;

/// Starts a connection attempt, given the address and the number of earlier attempts.
pub(super) type Connect<S> = Box<dyn Fn(HostPort, u32) -> Connecting<S> + Send>;

pub(super) struct Driver<S> {
    shared: Arc<ProducerShared>,
    connect: Connect<S>,
    links: Vec<Link<S>>,
    timer: Option<Pin<Box<Sleep>>>,
    timer_at: Option<Moment>,
}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> Driver<S> {
    pub(super) fn new(shared: Arc<ProducerShared>, connect: Connect<S>) -> Self {
        Self {
            shared,
            connect,
            links: Vec::new(),
            timer: None,
            timer_at: None,
        }
    }

    pub(super) async fn run(mut self) {
        // Signal completion even if a pass panics, so that `close` does not wait forever.
        let _finished = self.shared.finished.clone().drop_guard();
        poll_fn(|context| self.poll(context)).await;
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let mut began = self.shared.clock.now();
        loop {
            // Any later `wake` causes another pass.
            self.shared.bell.listen(context.waker());
            let mut events = Vec::new();
            for link in &mut self.links {
                link.poll(context, &self.shared.clock, &mut events);
            }
            self.links.retain(|link| !link.is_closed());
            let (output, next, is_done) = self.run_core(events);
            let has_actions = !output.actions.is_empty();
            self.shared.dispatch(output, |actions| {
                perform(&self.connect, &mut self.links, &self.shared.clock, actions);
            });
            let ended = self.shared.clock.now();
            self.shared.busy_us.fetch_add(
                micros(ended.since(std::mem::replace(&mut began, ended))),
                Ordering::Relaxed,
            );
            if is_done {
                return Poll::Ready(());
            }
            if !has_actions
                && self.wait_until(next, context).is_pending()
                && !self.shared.bell.is_rung()
            {
                return Poll::Pending;
            }
        }
    }

    /// Passes the network events to the core and runs it.
    fn run_core(&mut self, events: Vec<LinkEvent>) -> (Output, Option<Moment>, bool) {
        let now = self.shared.clock.now();
        let mut core = self.shared.core();
        for event in events {
            if let LinkEvent::ConnectFailed(node, id, (at, message))
            | LinkEvent::AuthFailed(node, id, _, (at, message))
            | LinkEvent::Disconnected(node, id, (at, message)) = &event
            {
                core.note_failure(*node, *id, *at, message);
            }
            match event {
                LinkEvent::Connected(node, id) => core.on_connected(node, id, now),
                LinkEvent::ConnectFailed(node, id, _) => core.on_connect_failed(node, id, now),
                LinkEvent::AuthFailed(node, id, failure, _) => {
                    core.on_refused(node, id, failure, now);
                }
                LinkEvent::Disconnected(node, id, _) => core.on_disconnected(node, id, now),
                LinkEvent::Written(node, id) => core.on_written(node, id, now),
                LinkEvent::Frame(node, id, frame) => core.on_frame(node, id, frame, now),
                LinkEvent::Malformed(node, id) => core.on_malformed(node, id, now),
            }
        }
        let next = core.turn(now);
        let is_done = core.is_closing()
            && (core.is_drained()
                || self
                    .shared
                    .close_deadline()
                    .is_some_and(|deadline| now >= deadline));
        if is_done {
            core.shut_down(now);
        }
        (core.take_output(), next, is_done)
    }

    fn wait_until(&mut self, at: Option<Moment>, context: &mut Context<'_>) -> Poll<()> {
        let Some(at) = at.into_iter().chain(self.shared.close_deadline()).min() else {
            self.timer_at = None;
            return Poll::Pending;
        };
        let deadline = self.shared.clock.instant_of(at);
        let timer = self
            .timer
            .get_or_insert_with(|| Box::pin(tokio::time::sleep_until(deadline)));
        if self.timer_at != Some(at) {
            timer.as_mut().reset(deadline);
            self.timer_at = Some(at);
        }
        let result = timer.as_mut().poll(context);
        if result.is_ready() {
            self.timer_at = None;
        }
        result
    }
}

fn perform<S>(connect: &Connect<S>, links: &mut Vec<Link<S>>, clock: &Clock, actions: Vec<Action>)
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    for action in actions {
        match action {
            Action::Connect(ConnectAttempt {
                id,
                node,
                address,
                attempt,
            }) => {
                push_compact(links, Link::new(id, node, connect(address, attempt)));
            }
            Action::Write { connection, frame } => {
                if let Some(link) = links.iter_mut().find(|link| link.id == connection) {
                    link.send(frame, clock);
                }
            }
            Action::Close { connection } => links.retain(|link| link.id != connection),
        }
    }
}
